//! A minimal SVG writer whose output follows the reader's light or dark color scheme.

const STYLE: &str = "  <style>
    .background { fill: #ffffff; }
    .heading { font-weight: bold; fill: #1f2937; }
    .small { font-size: 12px; fill: #4a5568; }
    .line { stroke: #9aa5b8; fill: none; }
    .frame { stroke: #9aa5b8; fill: none; stroke-dasharray: 5 4; }
    .card { fill: #eef2f8; stroke: #9aa5b8; }
    .old { fill: #b8c4d8; }
    .new { fill: #2d8a5f; }
    .unready { fill: #ffffff; stroke: #2d8a5f; stroke-width: 1.5; stroke-dasharray: 4 3; }
    @media (prefers-color-scheme: dark) {
      .background { fill: #0d1117; }
      .heading { fill: #e6edf3; }
      .small { fill: #9da7b3; }
      .line, .frame { stroke: #484f58; }
      .card { fill: #1c2430; stroke: #484f58; }
      .old { fill: #56657f; }
      .new { fill: #3fb27f; }
      .unready { fill: #0d1117; stroke: #3fb27f; }
    }
  </style>
";

/// The state of the group that a cell represents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CellState {
    Old,
    New,
    Unready,
}

impl CellState {
    fn class(self) -> &'static str {
        match self {
            Self::Old => "old",
            Self::New => "new",
            Self::Unready => "unready",
        }
    }
}

/// An SVG document under construction. Coordinates are in pixels.
pub struct Svg(String);

impl Svg {
    /// Creates an empty document.
    pub fn new(title: &str, width: u32, height: u32) -> Self {
        Self(format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\" font-family=\"Helvetica, Arial, sans-serif\" font-size=\"14\" role=\"img\" aria-labelledby=\"title\">
  <title id=\"title\">{title}</title>
{STYLE}  <rect class=\"background\" width=\"{width}\" height=\"{height}\"/>
"
        ))
    }

    /// Draws a box with rounded corners.
    pub fn cell(&mut self, x: u32, y: u32, width: u32, height: u32, state: CellState) {
        self.rectangle(state.class(), x, y, width, height);
    }

    fn rectangle(&mut self, class: &str, x: u32, y: u32, width: u32, height: u32) {
        self.0.push_str(&format!(
            "  <rect class=\"{class}\" x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\" rx=\"3\"/>\n"
        ));
    }

    /// Draws a horizontal line.
    pub fn line(&mut self, from: u32, y: u32, to: u32) {
        self.0.push_str(&format!(
            "  <path class=\"line\" d=\"M{from} {y}H{to}\"/>\n"
        ));
    }

    /// Connects the right edge of one card to the left edge of another.
    pub fn link(&mut self, from: (u32, u32), to: (u32, u32)) {
        let middle = from.0.midpoint(to.0);
        self.0.push_str(&format!(
            "  <path class=\"line\" d=\"M{} {}H{middle}V{}H{}\"/>\n",
            from.0, from.1, to.1, to.0
        ));
    }

    /// Draws a box with an object's kind and name.
    pub fn card(&mut self, x: u32, y: u32, (width, height): (u32, u32), kind: &str, name: &str) {
        self.rectangle("card", x, y, width, height);
        self.centered(x + width / 2, y + height / 2 - 4, kind);
        let middle = x + width / 2;
        let baseline = y + height - 7;
        self.0.push_str(&format!(
            "  <text class=\"heading\" x=\"{middle}\" y=\"{baseline}\" text-anchor=\"middle\">{name}</text>\n"
        ));
    }

    /// Draws a dashed outline.
    pub fn frame(&mut self, x: u32, y: u32, width: u32, height: u32) {
        self.rectangle("frame", x, y, width, height);
    }

    /// Draws left-aligned text.
    pub fn text(&mut self, x: u32, y: u32, text: &str, class: &str) {
        self.0.push_str(&format!(
            "  <text class=\"{class}\" x=\"{x}\" y=\"{y}\">{text}</text>\n"
        ));
    }

    /// Draws small centered text.
    pub fn centered(&mut self, x: u32, y: u32, text: &str) {
        self.0.push_str(&format!(
            "  <text class=\"small\" x=\"{x}\" y=\"{y}\" text-anchor=\"middle\">{text}</text>\n"
        ));
    }

    /// Draws a horizontal legend at the top left.
    pub fn legend(&mut self, states: &[(CellState, &str)]) {
        let (mut x, y) = (16, 16);
        for (state, label) in states {
            self.cell(x, y - 8, 18, 12, *state);
            self.text(x + 24, y + 3, label, "small");
            x += 150;
        }
    }

    /// Returns the complete document.
    pub fn finish(self) -> String {
        self.0 + "</svg>\n"
    }
}
