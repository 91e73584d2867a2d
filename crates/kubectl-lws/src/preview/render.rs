//! Formats previews as human-readable text.

use super::report::{Against, Report};
use crate::output::{Colors, Style, one_line};

pub fn render(report: &Report, colors: Colors) -> String {
    let against = match report.against {
        Against::Nothing => "as a new object",
        Against::LiveObject => "against the live object",
        Against::OtherFile => "against the other file",
    };
    let mut text = one_line(&format!("{} {}, {against}: ", report.kind, report.name));
    match &report.denial {
        Some(denial) => text.push_str(&colors.paint(Style::Error, &format!("denied: {denial}"))),
        None => text.push_str(&colors.paint(Style::Success, "valid")),
    }
    text.push('\n');
    for warning in &report.warnings {
        text.push_str(&colors.paint(Style::Warning, &format!("warning: {warning}")));
        text.push('\n');
    }
    if !report.changes.is_empty() {
        text.push_str(&format!(
            "Changes: {}\n",
            one_line(&report.changes.join(", "))
        ));
    }
    match report.restarts_pods {
        Some(true) => text.push_str("Pods restart: a rollout replaces the groups.\n"),
        Some(false) => text.push_str("No pod restarts: no group runs other templates.\n"),
        None => {}
    }
    text
}
