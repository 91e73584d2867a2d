//! Draws the ownership tree of a LeaderWorkerSet that runs in the simulator.

use anyhow::{Context, Result};
use serde_json::Value;

use super::svg::Picture;
use crate::repository;
use crate::simulate;

const WIDTH: u32 = 150;
const HEIGHT: u32 = 38;
/// The column and row pitch, in pixels.
const STEP: (u32, u32) = (WIDTH + 40, HEIGHT + 18);
const MARGIN: u32 = 20;
/// The object's name in the simulator and in the diagram.
const NAMES: (&str, &str) = ("demo", "llm");

/// Renders the diagram as SVG.
pub fn picture() -> Result<String> {
    let objects: Vec<Value> = serde_json::from_str(&repository::output(&mut simulate::objects())?)?;
    let root = objects
        .iter()
        .find(|object| object["kind"] == "LeaderWorkerSet")
        .context("the simulator printed no LeaderWorkerSet")?;
    let tree = Node::of(root, &objects);
    let title = "The objects of a LeaderWorkerSet with two groups of three pods";
    let width = tree.depth() * STEP.0 - (STEP.0 - WIDTH) + 2 * MARGIN;
    let mut picture = Picture::new(title, width, tree.rows() * STEP.1 + 2 * MARGIN);
    tree.draw(MARGIN, MARGIN + 8, &mut picture);
    Ok(picture.finish())
}

/// An object and its dependents.
struct Node {
    kind: String,
    name: String,
    below: Vec<Self>,
}

impl Node {
    fn of(object: &Value, all: &[Value]) -> Self {
        let text = |member: &str| object[member].as_str().unwrap_or_default().to_owned();
        // Omit the ControllerRevisions that the StatefulSet controller creates.
        let is_ours = |other: &Value| {
            other["kind"] != "ControllerRevision" || object["kind"] == "LeaderWorkerSet"
        };
        let is_below = |other: &&Value| {
            let owner = &other["owner"];
            owner[0] == object["kind"] && owner[1] == object["name"] && is_ours(other)
        };
        Self {
            kind: text("kind"),
            name: text("name").replace(NAMES.0, NAMES.1),
            below: all
                .iter()
                .filter(is_below)
                .map(|other| Self::of(other, all))
                .collect(),
        }
    }

    fn rows(&self) -> u32 {
        self.below.iter().map(Self::rows).sum::<u32>().max(1)
    }

    fn depth(&self) -> u32 {
        1 + self.below.iter().map(Self::depth).max().unwrap_or_default()
    }

    /// Returns whether this is a leader pod, whose subtree is a group.
    fn leads(&self) -> bool {
        self.kind == "Pod" && !self.below.is_empty()
    }

    fn draw(&self, x: u32, y: u32, picture: &mut Picture) {
        if self.leads() {
            let width = self.depth() * STEP.0 - (STEP.0 - WIDTH) + 16;
            picture.frame(x - 8, y - 8, width, self.rows() * STEP.1 - 6);
            let group = self.name.rsplit('-').next().unwrap_or_default();
            picture.text(x, y + HEIGHT + 22, &format!("group {group}"), "small");
        }
        let mut row = y;
        for node in &self.below {
            picture.link((x + WIDTH, y + HEIGHT / 2), (x + STEP.0, row + HEIGHT / 2));
            node.draw(x + STEP.0, row, picture);
            row += node.rows() * STEP.1;
        }
        picture.card(x, y, (WIDTH, HEIGHT), &self.kind, &self.name);
    }
}
