//! Prints reports as tables, JSON or YAML.

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use anstream::{AutoStream, ColorChoice};
use anstyle::AnsiColor;
use anyhow::Result;
use clap::ValueEnum;
use lws_runtime::error_chain;
use serde::Serialize;
use textwrap::WordSplitter;

/// Length to which revision hashes and group keys (the hashes that identify groups) are shortened.
pub const SHORT_KEY_LEN: usize = 8;
/// The maximum width to which a column is padded, so that one huge cell does not widen every other
/// row.
const MAX_COLUMN_WIDTH: usize = 256;
/// The spaces between two columns, as in kubectl.
const COLUMN_GAP: usize = 3;
/// The width to which text is wrapped if stdout is not a terminal.
pub const DEFAULT_WIDTH: usize = 100;

/// The value of `--output`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text.
    #[default]
    Table,
    /// Text with additional columns.
    Wide,
    /// Machine-readable JSON.
    Json,
    /// Machine-readable YAML.
    Yaml,
}

impl Format {
    /// Returns the string between two reports.
    pub fn separator(self) -> &'static str {
        match self {
            Self::Table | Self::Wide => "\n",
            Self::Json => "",
            Self::Yaml => "---\n",
        }
    }
}

/// The color setting of the output.
#[derive(Clone, Copy, Debug, Default)]
pub struct Colors {
    enabled: bool,
}

/// The meaning of a piece of output, which selects its color.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    Success,
    Warning,
    Error,
    Plain,
}

impl Style {
    /// Returns the style of a number of ready groups or pods.
    pub fn for_readiness<T: Ord + Default>(ready: T, desired: T) -> Self {
        if ready >= desired {
            Self::Success
        } else if ready > T::default() {
            Self::Warning
        } else {
            Self::Error
        }
    }
}

impl Colors {
    /// Detects color support from the terminal, `TERM`, `NO_COLOR` and `CLICOLOR_FORCE`.
    pub fn detect() -> Self {
        Self {
            enabled: AutoStream::choice(&std::io::stdout()) != ColorChoice::Never,
        }
    }

    /// Makes `text` [one line](one_line), and colors it if colors are enabled.
    pub fn paint(self, style: Style, text: &str) -> String {
        let text = one_line(text);
        let style = match style {
            Style::Success => AnsiColor::Green.on_default(),
            Style::Warning => AnsiColor::Yellow.on_default(),
            Style::Error => AnsiColor::Red.on_default(),
            Style::Plain => return text,
        };
        if self.enabled && !text.is_empty() {
            format!("{style}{text}{style:#}")
        } else {
            text
        }
    }
}

/// Replaces the characters that could end a line or control a terminal with spaces.
///
/// Logs, events, messages and annotations are untrusted. Every line of text output passes through
/// this function, so that a tenant cannot forge a line or change what an administrator sees.
pub fn one_line(text: &str) -> String {
    text.replace(is_unprintable, " ")
}

/// Returns the number of columns that text may fill.
pub fn width() -> usize {
    if std::io::stdout().is_terminal() {
        textwrap::termwidth()
    } else {
        DEFAULT_WIDTH
    }
}

/// Breaks `text` into lines of at most `width` columns. The first line starts with `prefix`. Later
/// lines start with `indent`, so that they cannot be mistaken for another message.
pub fn wrap(text: &str, prefix: &str, indent: &str, width: usize) -> Vec<String> {
    let options = textwrap::Options::new(width)
        .initial_indent(prefix)
        .subsequent_indent(indent)
        // Do not break pod and node names at their hyphens.
        .word_splitter(WordSplitter::NoHyphenation);
    let text = one_line(text);
    let lines = textwrap::wrap(&text, options).into_iter();
    lines.map(String::from).collect()
}

/// Returns whether `c` is a C0 or C1 control, or a Unicode line separator or bidirectional control.
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        )
}

/// A cell of a table.
#[derive(Clone, Debug)]
pub struct Cell(String, Style);

impl Cell {
    pub fn styled(style: Style, text: impl Into<String>) -> Self {
        Self(text.into(), style)
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Self {
        Self(text.to_owned(), Style::Plain)
    }
}

impl From<String> for Cell {
    fn from(text: String) -> Self {
        Self(text, Style::Plain)
    }
}

/// Rows in columns, with lines of text between them.
#[derive(Debug, Default)]
pub struct Table {
    lines: Vec<Line>,
}

#[derive(Debug)]
enum Line {
    Row(Vec<Cell>),
    Text(Style, String),
}

impl Table {
    pub fn new(heading: &[&str]) -> Self {
        let row = heading.iter().map(|text| Cell::from(*text)).collect();
        Self {
            lines: vec![Line::Row(row)],
        }
    }

    pub fn row(&mut self, cells: Vec<Cell>) {
        self.lines.push(Line::Row(cells));
    }

    /// Adds a line that spans all columns.
    pub fn text(&mut self, style: Style, text: impl Into<String>) {
        self.lines.push(Line::Text(style, text.into()));
    }

    /// Renders the table. A row continues on the next line only after a cell that is wider than
    /// [`MAX_COLUMN_WIDTH`].
    pub fn render(&self, colors: Colors) -> String {
        let widths = self.widths(MAX_COLUMN_WIDTH);
        let mut text = String::new();
        for line in &self.lines {
            match line {
                Line::Row(cells) => text.push_str(&render_row(cells, &widths, colors)),
                Line::Text(style, line) => text.push_str(&colors.paint(*style, line)),
            }
            text.push('\n');
        }
        text
    }

    /// Shortens each row to fit `max_width`, and returns whether any row was too long. If the first
    /// column is wide, replaces `long` with `short` in it. Then drops the columns that still do not
    /// fit.
    pub fn shorten(&mut self, max_width: usize, long: &str, short: &str) -> bool {
        let widths = self.widths(MAX_COLUMN_WIDTH);
        if fitting_columns(&widths, max_width) == widths.len() {
            return false;
        }
        if widths.first().is_some_and(|width| *width > max_width / 3) {
            for line in &mut self.lines {
                if let Line::Row(cells) = line
                    && let Some(Cell(text, _)) = cells.first_mut()
                {
                    *text = text.replacen(long, short, 1);
                }
            }
        }
        let columns = fitting_columns(&self.widths(MAX_COLUMN_WIDTH), max_width);
        for line in &mut self.lines {
            if let Line::Row(cells) = line {
                cells.truncate(columns.max(1));
            }
        }
        true
    }

    /// Returns the width of each column, which is at most `limit`.
    fn widths(&self, limit: usize) -> Vec<usize> {
        let mut widths: Vec<usize> = Vec::new();
        for line in &self.lines {
            let Line::Row(cells) = line else { continue };
            widths.resize(widths.len().max(cells.len()), 0);
            for (width, Cell(text, _)) in widths.iter_mut().zip(cells) {
                *width = (*width).max(text.chars().take(limit).count());
            }
        }
        widths
    }
}

/// Counts the leading columns that fit into `max_width`.
fn fitting_columns(widths: &[usize], max_width: usize) -> usize {
    let mut start = 0;
    for (index, width) in widths.iter().enumerate() {
        if start + width > max_width {
            return index;
        }
        start += width + COLUMN_GAP;
    }
    widths.len()
}

fn render_row(cells: &[Cell], widths: &[usize], colors: Colors) -> String {
    let mut row = String::new();
    let (mut column_start, mut line_end) = (0, 0);
    for (Cell(text, style), width) in cells.iter().zip(widths) {
        let length = text.chars().count();
        let start = column_start;
        column_start += width + COLUMN_GAP;
        if text.is_empty() {
            continue;
        }
        if line_end > 0 && start < line_end + COLUMN_GAP {
            row.push('\n');
            line_end = 0;
        }
        row.extend(std::iter::repeat_n(' ', start - line_end));
        row.push_str(&colors.paint(*style, text));
        line_end = start + length;
    }
    row
}

/// Formats `report` as JSON or YAML, or calls `render` for the human-readable formats.
pub fn format(
    report: &impl Serialize,
    format: Format,
    render: impl FnOnce() -> String,
) -> Result<String> {
    Ok(match format {
        Format::Table | Format::Wide => render(),
        Format::Json => json(report)?,
        Format::Yaml => yaml(report)?,
    })
}

/// Serializes JSON in which every [unprintable](is_unprintable) character is escaped. serde_json
/// escapes only the C0 controls.
fn json(report: &impl Serialize) -> Result<String> {
    let mut text = String::new();
    for c in serde_json::to_string_pretty(report)?.chars() {
        if c != '\n' && is_unprintable(c) {
            text.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            text.push(c);
        }
    }
    Ok(text + "\n")
}

/// Serializes YAML. If that would contain an [unprintable](is_unprintable) character, the result is
/// escaped JSON, which is valid YAML with the same content.
pub fn yaml(report: &impl Serialize) -> Result<String> {
    let text = serde_saphyr::to_string(report)?;
    if text.contains(|c| is_unprintable(c) && !matches!(c, '\n' | '\t')) {
        return json(report);
    }
    Ok(text)
}

/// Writes `text` to stdout as [one line](one_line).
pub fn print_line(text: &str) -> Result<()> {
    print(&(one_line(text) + "\n"))
}

/// Writes to stdout. Text from the cluster must have passed through [`one_line`] or [`format()`].
pub fn print(text: &str) -> Result<()> {
    // `text` has color codes only if they are enabled. `AutoStream` makes them work on Windows.
    let mut out = AutoStream::always(std::io::stdout().lock());
    out.write_all(text.as_bytes())?;
    out.flush()?;
    Ok(())
}

/// Writes a message to stderr. Ignores a write error, as there is nowhere to report it.
pub fn print_stderr(message: &str) {
    let _ = writeln!(std::io::stderr(), "{}", indented(message));
}

/// Indents all lines but the first, so that they cannot be mistaken for another message. For
/// example, a parse error has several lines because it quotes the manifest.
fn indented(message: &str) -> String {
    let lines: Vec<String> = message.lines().map(one_line).collect();
    lines.join("\n    ")
}

/// Formats an error and its causes without repetitions. Shows only the message of an API error.
pub fn format_error(error: &anyhow::Error) -> String {
    error_chain(error.as_ref())
}

/// Reports an error after which the command continues.
pub fn warn(error: &anyhow::Error) {
    print_stderr(&format!("warning: {}", format_error(error)));
}

/// Returns whether the reader of stdout has exited, as `head` does.
pub fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<std::io::Error>()
        .is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

/// Returns the exit code 1 if the command failed, and 0 otherwise.
pub fn exit_code(failed: bool) -> ExitCode {
    ExitCode::from(u8::from(failed))
}

/// Shortens a revision hash or a group key to [`SHORT_KEY_LEN`].
pub fn shortened(key: &str) -> String {
    key.chars().take(SHORT_KEY_LEN).collect()
}

/// Formats an age like kubectl: 12s, 5m, 3h, 2d.
pub fn age(seconds: i64) -> String {
    let (minute, hour, day) = (60, 3600, 86400);
    match seconds.max(0) {
        s if s < 2 * minute => format!("{s}s"),
        s if s < 2 * hour => format!("{}m", s / minute),
        s if s < 2 * day => format!("{}h", s / hour),
        s => format!("{}d", s / day),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn color_codes_do_not_affect_column_alignment() {
        let mut table = Table::new(&["NAME", "READY"]);
        table.row(vec!["├─ a".into(), Cell::styled(Style::Success, "1/1")]);
        table.text(Style::Error, "   note");
        table.row(vec!["longer-name".into(), "0/1".into()]);
        let expected = "NAME          READY\n├─ a          1/1\n   note\nlonger-name   0/1\n";
        assert_eq!(table.render(Colors { enabled: false }), expected);
        let painted = table.render(Colors { enabled: true });
        assert!(
            painted.contains("├─ a          \u{1b}[32m1/1\u{1b}[0m\n"),
            "{painted}"
        );
    }

    #[test]
    fn table_content_cannot_control_the_terminal_or_add_lines() {
        let mut table = Table::new(&["a\u{1b}[2J\nx"]);
        table.text(Style::Error, "b\r\u{9b}c\n\u{8}\u{202e}d");
        assert_eq!(table.render(Colors::default()), "a [2J x\nb  c   d\n");
    }

    #[test]
    fn further_lines_of_an_error_are_indented() {
        assert_eq!(indented("error: a\n[p] b\rc"), "error: a\n    [p] b c");
    }

    #[test]
    fn json_and_yaml_escape_controls_and_keep_their_content() {
        for c in ['\u{1b}', '\r', '\u{7f}', '\u{9b}', '\u{2028}', '\u{202e}'] {
            let report = serde_json::json!({"a": format!("x{c}y"), "b": format!("x\ny{c}z\n")});
            for kind in [Format::Json, Format::Yaml] {
                let text = format(&report, kind, String::new).unwrap();
                assert!(!text.contains(c), "{text:?}");
                let parsed: serde_json::Value = serde_saphyr::from_str(&text).unwrap();
                assert_eq!(parsed, report);
            }
        }
    }

    #[test]
    fn huge_cell_does_not_inflate_other_rows() {
        let mut table = Table::new(&["A", "B"]);
        table.row(vec!["x".repeat(100_000).into(), "y".into()]);
        let text = table.render(Colors::default());
        assert_eq!(text.find('B'), Some(MAX_COLUMN_WIDTH + 3));
    }

    #[test]
    fn error_lists_each_cause_once() {
        let error = anyhow::anyhow!("no file").context("cannot read x: no file");
        let error = error.context("no cluster");
        assert_eq!(format_error(&error), "no cluster: cannot read x: no file");
    }

    #[test]
    fn api_error_shows_only_its_message() {
        let status = kube::core::Status::failure("sets \"x\" not found", "NotFound");
        let error = anyhow::Error::new(kube::Error::Api(status.boxed()));
        let error = error.context("cannot read x");
        assert_eq!(format_error(&error), "cannot read x: sets \"x\" not found");
    }

    #[test]
    fn formats_ages_like_kubectl() {
        for (seconds, text) in [
            (-5, "0s"),
            (119, "119s"),
            (120, "2m"),
            (7200, "2h"),
            (172_800, "2d"),
        ] {
            assert_eq!(age(seconds), text);
        }
    }

    #[test]
    fn serializes_json_and_yaml() {
        let report = serde_json::json!({"a": [1], "b": []});
        let output = |kind| format(&report, kind, || "table".to_owned()).unwrap();
        assert_eq!(output(Format::Table), "table");
        assert_eq!(
            output(Format::Json),
            "{\n  \"a\": [\n    1\n  ],\n  \"b\": []\n}\n"
        );
        assert_eq!(output(Format::Yaml), "a:\n- 1\nb: []\n");
    }
}
