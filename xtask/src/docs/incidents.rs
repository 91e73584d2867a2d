//! Draws the serving time that each row of the simulator's table of incidents costs.

use anyhow::{Result, bail};

use super::svg::{CellState, Svg};
use crate::{repository, simulate};

/// The left edge of the bars. All lengths in this file are in pixels.
const BARS: u32 = 270;
const MINUTE: u32 = 4;
const TOP: u32 = 62;
const ROW: u32 = 31;

/// The row that sums several models, and so can exceed the observed time.
const FLEET: &str = "fleet_upgrade";

/// The name of a row, and the seconds lost without and with policies.
type Row = (String, [u32; 2]);

/// Renders the chart as SVG.
pub fn chart() -> Result<String> {
    let output = repository::output(simulate::example("incidents").arg(repository::OPTIMIZED))?;
    let (load, observed, rows): (u32, u32, Vec<Row>) = serde_json::from_str(&output)?;
    let (load, observed) = (minutes(load), minutes(observed));
    let title = format!("Minutes of serving lost (simulated, with a load of {load} minutes)");
    let height = TOP + ROW * u32::try_from(rows.len())?;
    let mut svg = Svg::new(&title, BARS + MINUTE * observed + 130, height);
    svg.legend(&[
        (CellState::Old, "without policies"),
        (CellState::New, "with policies"),
    ]);
    svg.text(16, 46, &title, "heading");
    for (index, (name, [without, with])) in (0..).zip(rows) {
        let top = TOP + ROW * index;
        svg.text(16, top + 16, label(&name)?, "small");
        for (y, seconds, state) in [
            (top, without, CellState::Old),
            (top + 12, with, CellState::New),
        ] {
            let lost = minutes(seconds);
            let text = if lost >= observed && name != FLEET {
                format!("still down after {observed}")
            } else if lost == 0 && seconds > 0 {
                "under 1".to_owned()
            } else {
                lost.to_string()
            };
            let width = (MINUTE * lost.min(observed)).max(2);
            svg.cell(BARS, y, width, 11, state);
            svg.text(BARS + width + 6, y + 10, &text, "small");
        }
    }
    Ok(svg.finish())
}

/// Rounds to whole minutes, so that a shift of the simulator's seeds rarely changes the picture.
fn minutes(seconds: u32) -> u32 {
    (seconds + 30) / 60
}

fn label(name: &str) -> Result<&'static str> {
    Ok(match name {
        "good_rollout" => "A good rollout",
        "bad_rollout" => "A bad rollout",
        "drain" => "A node is drained",
        "crash" => "A crash",
        "crash_under_a_full_quota" => "A crash while a scale-up waits for quota",
        "crash_in_a_bad_rollout" => "A crash while a bad rollout lacks quota",
        "hang" => "A hang",
        "lost_node" => "A node is lost",
        "deleted_node" => "A node is lost, and its cloud deletes it",
        "node_away_for_15_seconds" => "A node is away for 15 seconds",
        "faulty_gpu_ends_its_pod" => "A faulty GPU crashes its pod",
        "faulty_gpu_ends_leader" => "A worker's faulty GPU crashes the leader",
        "faulty_gpu_hangs_starts" => "A faulty GPU hangs each start",
        "faulty_gpu_hangs_later" => "A faulty GPU hangs each ready group",
        FLEET => "A pool upgrade, summed over four models",
        _ => bail!("the incident {name} has no label"),
    })
}
