//! Draws rollouts from the output of the simulator's example `rollout_steps`, which runs the
//! controllers' own rollout planners.

use anyhow::{Context, Result};
use serde_json::Value;

use super::svg::{CellState, Svg};
use crate::repository;

/// The width of a group's cell in a timeline. All lengths in this file are in pixels.
const CELL: u32 = 34;
const ROW_HEIGHT: u32 = CELL - 8;
const COLUMN_WIDTH: u32 = CELL + 24;
/// The left edge of the bar chart.
const BARS_LEFT: u32 = 96;
/// The left edge of a timeline, whose row labels are longer.
const TIMELINE_LEFT: u32 = 140;

/// Renders a LeaderWorkerSet rollout for three settings of `maxSurge` and `maxUnavailable`.
pub fn rollout() -> Result<String> {
    let mut panels = Vec::new();
    let steps = &steps()?;
    for rollout in steps["lws"].as_array().context("no rollouts")? {
        let (surge, unavailable) = (
            number(&rollout["maxSurge"]),
            number(&rollout["maxUnavailable"]),
        );
        panels.push((surge, unavailable, Timeline::from_steps(rollout)?));
    }
    let width = panels.iter().map(|(.., timeline)| timeline.width()).max();
    let height: u32 = panels.iter().map(|(.., timeline)| timeline.height()).sum();
    let mut svg = Svg::new(
        "Rollouts of four groups with three settings of maxSurge and maxUnavailable",
        width.unwrap_or_default().max(560),
        height + 40,
    );
    svg.legend(&[
        (CellState::Old, "old, ready"),
        (CellState::New, "new, ready"),
        (CellState::Unready, "new, not ready yet"),
    ]);
    let mut top = 40;
    for (surge, unavailable, timeline) in &panels {
        let title = format!("maxSurge {surge}, maxUnavailable {unavailable}");
        timeline.draw(&title, top, &mut svg);
        top += timeline.height();
    }
    Ok(svg.finish())
}

/// Renders the group counts of each role during a DisaggregatedSet rollout.
pub fn roles() -> Result<String> {
    let steps = &steps()?;
    let bars = Bars::from_steps(&steps["ds"])?;
    let title =
        "A rollout of prefill 3 and decode 7: in every step both roles advance by the same share";
    let mut svg = Svg::new(title, bars.right() + 16, bars.height());
    svg.legend(&[
        (CellState::Old, "old groups"),
        (CellState::New, "new groups"),
    ]);
    bars.draw(&mut svg);
    Ok(svg.finish())
}

/// A bar chart of the old and new groups of each role, with one column per rollout step.
struct Bars {
    roles: Vec<String>,
    columns: Vec<Vec<(u32, u32)>>,
}

impl Bars {
    const GROUP_HEIGHT: u32 = 13;
    const WIDTH: u32 = 22;
    const GAP: u32 = 10;

    fn from_steps(slice: &Value) -> Result<Self> {
        let steps = slice["steps"].as_array().context("no steps")?;
        let roles = slice["roles"].as_array().context("no roles")?;
        let start = numbers(&slice["from"]).into_iter().map(|old| (old, 0));
        let mut columns = vec![start.collect()];
        for step in steps {
            let pairs = numbers(&step["old"]).into_iter().zip(numbers(&step["new"]));
            columns.push(pairs.collect());
        }
        let names = roles.iter().filter_map(Value::as_str).map(str::to_owned);
        Ok(Self {
            roles: names.collect(),
            columns,
        })
    }

    fn x(column: u32) -> u32 {
        BARS_LEFT + column * (Self::WIDTH + Self::GAP)
    }

    fn right(&self) -> u32 {
        Self::x(u32::try_from(self.columns.len()).unwrap_or_default())
    }

    /// Returns a role's peak number of groups.
    fn peak(&self, role: usize) -> u32 {
        let pairs = self.columns.iter().filter_map(|column| column.get(role));
        pairs.map(|(old, new)| old + new).max().unwrap_or_default()
    }

    fn height(&self) -> u32 {
        let rows = (0..self.roles.len()).map(|role| self.peak(role) * Self::GROUP_HEIGHT + 40);
        rows.sum::<u32>() + 66
    }

    fn draw(&self, svg: &mut Svg) {
        let mut baseline = 40;
        for (role, name) in self.roles.iter().enumerate() {
            baseline += self.peak(role) * Self::GROUP_HEIGHT + 20;
            svg.text(16, baseline - 6, name, "heading");
            svg.line(BARS_LEFT - 6, baseline, self.right());
            for (step, column) in (0..).zip(&self.columns) {
                let (old, new) = column.get(role).copied().unwrap_or_default();
                for level in 0..old + new {
                    let state = if level < old {
                        CellState::Old
                    } else {
                        CellState::New
                    };
                    let y = baseline - (level + 1) * Self::GROUP_HEIGHT;
                    svg.cell(Self::x(step), y, Self::WIDTH, Self::GROUP_HEIGHT - 2, state);
                }
            }
            baseline += 20;
        }
        for (index, _) in (0..).zip(&self.columns) {
            let label = match index {
                0 => "start".to_owned(),
                step => step.to_string(),
            };
            svg.centered(Self::x(index) + Self::WIDTH / 2, baseline + 4, &label);
        }
    }
}

fn numbers(list: &Value) -> Vec<u32> {
    let list = list.as_array().into_iter().flatten();
    list.map(number).collect()
}

/// Returns the steps of all rollouts that are drawn.
fn steps() -> Result<Value> {
    let arguments = ["run", "--quiet", "--example", "rollout_steps"];
    let output = repository::output(&mut repository::cargo(&arguments))?;
    serde_json::from_str(&output).context("the steps are not JSON")
}

/// A grid with one row per group and one column per rollout step.
struct Timeline {
    groups: u32,
    columns: Vec<Column>,
}

struct Column {
    label: String,
    ready: u32,
    /// Indexed by group; `None` if the group does not exist.
    cells: Vec<Option<CellState>>,
}

impl Timeline {
    fn from_steps(rollout: &Value) -> Result<Self> {
        let desired = number(&rollout["replicas"]);
        let steps = rollout["steps"].as_array().context("no steps")?;
        let peak = steps.iter().map(|step| number(&step["replicas"])).max();
        let peak = peak.unwrap_or_default().max(desired);
        let mut updated: Vec<u32> = Vec::new();
        let cells = (0..peak).map(|group| (group < desired).then_some(CellState::Old));
        let mut columns = vec![Column {
            label: "start".to_owned(),
            ready: desired,
            cells: cells.collect(),
        }];
        for step in steps {
            updated.extend(numbers(&step["replaced"]));
            updated.extend(numbers(&step["created"]));
            let not_ready = numbers(&step["notReady"]);
            let cell = |group: u32| {
                let state = match (updated.contains(&group), not_ready.contains(&group)) {
                    (true, true) => CellState::Unready,
                    (true, false) => CellState::New,
                    (false, _) => CellState::Old,
                };
                (group < number(&step["replicas"])).then_some(state)
            };
            columns.push(Column {
                label: format!("{}, {}", step["replicas"], step["partition"]),
                ready: number(&step["lowestReady"]),
                cells: (0..peak).map(cell).collect(),
            });
        }
        let cells = (0..peak).map(|group| (group < desired).then_some(CellState::New));
        columns.push(Column {
            label: "end".to_owned(),
            ready: desired,
            cells: cells.collect(),
        });
        Ok(Self {
            groups: peak,
            columns,
        })
    }

    fn width(&self) -> u32 {
        let columns = u32::try_from(self.columns.len()).unwrap_or_default();
        TIMELINE_LEFT + columns * COLUMN_WIDTH + 16
    }

    fn height(&self) -> u32 {
        self.groups * ROW_HEIGHT + 92
    }

    fn draw(&self, title: &str, top: u32, svg: &mut Svg) {
        svg.text(16, top + 16, title, "heading");
        let rows = top + 44;
        for group in 0..self.groups {
            let label = format!("group {group}");
            svg.text(16, rows + group * ROW_HEIGHT + 17, &label, "small");
        }
        let below = rows + self.groups * ROW_HEIGHT;
        svg.text(16, below + 18, "minimum ready", "small");
        svg.text(16, rows - 8, "replicas, partition", "small");
        for (index, column) in (0..).zip(&self.columns) {
            let x = TIMELINE_LEFT + index * COLUMN_WIDTH;
            svg.centered(x + CELL / 2, rows - 8, &column.label);
            for (group, state) in (0..).zip(&column.cells) {
                if let Some(state) = state {
                    svg.cell(x, rows + group * ROW_HEIGHT + 2, CELL, CELL - 12, *state);
                }
            }
            svg.centered(x + CELL / 2, below + 18, &column.ready.to_string());
        }
    }
}

fn number(value: &Value) -> u32 {
    value
        .as_u64()
        .and_then(|number| u32::try_from(number).ok())
        .unwrap_or_default()
}
