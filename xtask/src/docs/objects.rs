//! Draws the ownership tree of a LeaderWorkerSet that runs in the cluster simulator, `testing/sim`.

use anyhow::{Context, Result};
use serde_json::Value;

use super::svg::Svg;
use crate::{repository, simulate};

/// The size of an object's box. All lengths in this file are in pixels.
const WIDTH: u32 = 150;
const HEIGHT: u32 = 38;
/// The distances between the origins of neighboring boxes.
const COLUMN_STEP: u32 = WIDTH + 40;
const ROW_STEP: u32 = HEIGHT + 18;
const MARGIN: u32 = 20;
const NAME_IN_SIMULATOR: &str = "demo";
const NAME_IN_DIAGRAM: &str = "llm";

/// Renders the diagram as SVG.
pub fn diagram() -> Result<String> {
    let objects: Vec<Value> =
        serde_json::from_str(&repository::output(&mut simulate::example("objects"))?)?;
    let root = objects
        .iter()
        .find(|object| object["kind"] == "LeaderWorkerSet")
        .context("the simulator printed no LeaderWorkerSet")?;
    let tree = Node::new(root, &objects);
    let title = "The objects of a LeaderWorkerSet with two groups of three pods";
    let width = tree.depth() * COLUMN_STEP - (COLUMN_STEP - WIDTH) + 2 * MARGIN;
    let mut svg = Svg::new(title, width, tree.rows() * ROW_STEP + 2 * MARGIN);
    tree.draw(MARGIN, MARGIN + 8, false, &mut svg);
    Ok(svg.finish())
}

/// An object and its dependents.
struct Node {
    kind: String,
    name: String,
    children: Vec<Self>,
}

impl Node {
    fn new(object: &Value, all: &[Value]) -> Self {
        let text = |field: &str| object[field].as_str().unwrap_or_default().to_owned();
        // Omit the ControllerRevisions that the StatefulSet controller creates.
        let is_shown = |other: &Value| {
            other["kind"] != "ControllerRevision" || object["kind"] == "LeaderWorkerSet"
        };
        let is_child = |other: &&Value| {
            // The kind and name of the first owner reference.
            let owner = &other["owner"];
            owner[0] == object["kind"] && owner[1] == object["name"] && is_shown(other)
        };
        Self {
            kind: text("kind"),
            name: text("name").replace(NAME_IN_SIMULATOR, NAME_IN_DIAGRAM),
            children: all
                .iter()
                .filter(is_child)
                .map(|other| Self::new(other, all))
                .collect(),
        }
    }

    fn rows(&self) -> u32 {
        self.children.iter().map(Self::rows).sum::<u32>().max(1)
    }

    fn depth(&self) -> u32 {
        1 + self
            .children
            .iter()
            .map(Self::depth)
            .max()
            .unwrap_or_default()
    }

    /// Returns whether this is a leader pod, whose subtree is a group.
    fn is_leader(&self) -> bool {
        self.kind == "Pod" && !self.children.is_empty()
    }

    /// Returns the text above the name: the kind, with "Leader" or "Worker" where one applies.
    fn caption(&self, is_below_leader: bool) -> &str {
        match (self.kind.as_str(), is_below_leader) {
            ("StatefulSet", false) => "Leader StatefulSet",
            ("StatefulSet", true) => "Worker StatefulSet",
            ("Pod", false) => "Leader pod",
            ("Pod", true) => "Worker pod",
            (kind, _) => kind,
        }
    }

    fn draw(&self, x: u32, y: u32, is_below_leader: bool, svg: &mut Svg) {
        if self.is_leader() {
            let width = self.depth() * COLUMN_STEP - (COLUMN_STEP - WIDTH) + 16;
            svg.frame(x - 8, y - 8, width, self.rows() * ROW_STEP - 6);
            let group = self.name.rsplit('-').next().unwrap_or_default();
            svg.text(x, y + HEIGHT + 22, &format!("group {group}"), "small");
        }
        let is_in_group = is_below_leader || self.is_leader();
        let mut row = y;
        for node in &self.children {
            svg.link(
                (x + WIDTH, y + HEIGHT / 2),
                (x + COLUMN_STEP, row + HEIGHT / 2),
            );
            node.draw(x + COLUMN_STEP, row, is_in_group, svg);
            row += node.rows() * ROW_STEP;
        }
        let caption = self.caption(is_below_leader);
        svg.card(x, y, (WIDTH, HEIGHT), caption, &self.name);
    }
}
