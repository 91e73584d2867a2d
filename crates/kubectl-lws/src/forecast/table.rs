//! Formats the forecasts of several sets, with one row per set.

use lws_forecast::{Forecast, Manager, NoForecast};

use crate::cluster::Kind;
use crate::output::{Cell, Colors, Table, age};
use crate::prediction::outcome::{brief, describe, style, with_arrow};
use crate::prediction::render::{self, Page};
use crate::prediction::{Entry, Prediction, Report};

const DETAILS: &str =
    "For the details and the remedies, run kubectl lws forecast NAME -n NAMESPACE.";

/// Formats the four outcomes of each set.
pub fn list(report: &Report, with_namespace: bool, width: usize, colors: Colors) -> String {
    if report.sets.is_empty() {
        return "No LeaderWorkerSets or DisaggregatedSets found.\n".to_owned();
    }
    let heading = [
        "NAMESPACE",
        "NAME",
        "GROUPS",
        "LOAD",
        "NODE DRAIN",
        "ROLLOUT",
        "CRASH",
        "LOST NODE",
    ];
    let skipped = usize::from(!with_namespace);
    let mut table = Table::new(&Vec::from_iter(heading.into_iter().skip(skipped)));
    let mut depends_on_capacity = false;
    for entry in &report.sets {
        let mut row: Vec<Cell> = vec![entry.namespace.as_str().into(), name(entry).into()];
        match &entry.prediction {
            Prediction::Forecast(forecast) => {
                row.push(forecast.groups.to_string().into());
                row.push(
                    forecast
                        .load_seconds
                        .map_or("unknown".to_owned(), age)
                        .into(),
                );
                for (_, now, with_policies) in render::events(forecast) {
                    let text = with_arrow(brief(now), now, with_policies, report.manager);
                    depends_on_capacity |= text.contains(" / ");
                    row.push(Cell::styled(style(now), text));
                }
            }
            Prediction::NoForecast(reason) => {
                row.extend(["-".into(), "-".into(), brief_reason(*reason).into()]);
            }
        }
        table.row(row.split_off(skipped));
    }
    let mut page = Page::new(report.manager, width, colors);
    page.text += &table.render(colors);
    if depends_on_capacity {
        page.line(
            "A / B is the result with / without free capacity, which could not be estimated.",
        );
    }
    page.line(DETAILS);
    page.text
}

/// Formats the outcome of draining `nodes`. The report has only the sets on those nodes.
pub fn drain(report: &Report, nodes: &[String], width: usize, colors: Colors) -> String {
    let mut page = Page::new(report.manager, width, colors);
    if report.sets.is_empty() {
        page.line(&format!(
            "No selected set has a pod on {}.",
            nodes.join(" or ")
        ));
        return page.text;
    }
    page.line(&format!("If you drained {} now:", nodes.join(", ")));
    let mut table = Table::new(&["NAMESPACE", "NAME", "RESULT"]);
    for entry in &report.sets {
        let result = match &entry.prediction {
            Prediction::Forecast(forecast) => drain_result(forecast, report.manager),
            Prediction::NoForecast(reason) => brief_reason(*reason).into(),
        };
        table.row(vec![
            entry.namespace.as_str().into(),
            name(entry).into(),
            result,
        ]);
    }
    page.text += &table.render(colors);
    page.line(DETAILS);
    page.text
}

fn drain_result(forecast: &Forecast, manager: Manager) -> Cell {
    let (now, with_policies) = (&forecast.outcomes.drain, &forecast.with_policies.drain);
    let text = with_arrow(describe(now), now, with_policies, manager);
    Cell::styled(style(now), text)
}

fn name(entry: &Entry) -> String {
    match entry.kind {
        Kind::LeaderWorkerSet => entry.name.clone(),
        Kind::DisaggregatedSet => format!("dset/{}", entry.name),
    }
}

fn brief_reason(reason: NoForecast) -> &'static str {
    match reason {
        NoForecast::Malformed => "Invalid spec",
        NoForecast::Child => "Part of a DisaggregatedSet",
        NoForecast::NoGroups => "Scaled to 0",
        NoForecast::TooManyGroups => "Too many groups",
        NoForecast::NotServing => "Not serving now",
        NoForecast::NotOnDrainedNodes => "Not affected",
    }
}
