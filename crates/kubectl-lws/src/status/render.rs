//! Formats status reports as human-readable text.

use lws_api::failure::RecentFailure;

use super::report::{Group, Member, Report, Summary};
use crate::output::{Cell, Colors, SHORT_KEY_LEN, Style, Table, age, one_line};

/// Renders one row per LeaderWorkerSet.
pub fn list(summaries: &[Summary], with_namespace: bool, colors: Colors) -> String {
    if summaries.is_empty() {
        return "No LeaderWorkerSets found.\n".to_owned();
    }
    let mut heading = vec![
        "NAME",
        "READY",
        "DESIRED",
        "UP-TO-DATE",
        "IDENTITY",
        "CONDITIONS",
    ];
    if with_namespace {
        heading.insert(0, "NAMESPACE");
    }
    let mut table = Table::new(&heading);
    for summary in summaries {
        let mut row: Vec<Cell> = vec![
            summary.name.as_str().into(),
            Cell::styled(
                Style::for_readiness(summary.ready, summary.desired),
                summary.ready.to_string(),
            ),
            summary.desired.to_string().into(),
            summary.updated.to_string().into(),
            summary.identity.as_str().into(),
            summary.conditions.join(",").into(),
        ];
        if with_namespace {
            row.insert(0, summary.namespace.as_str().into());
        }
        table.row(row);
    }
    table.render(colors)
}

/// Renders the groups and pods of a LeaderWorkerSet.
pub fn tree(report: &Report, wide: bool, colors: Colors) -> String {
    let Summary {
        namespace,
        name,
        desired,
        ready,
        updated,
        conditions,
        ..
    } = &report.summary;
    let mut text = format!(
        "LeaderWorkerSet {namespace}/{name}: {ready} of {desired} groups ready, {updated} up to date"
    );
    if let Some(available) = report.summary.available {
        text.push_str(&format!(", {available} available"));
    }
    if !conditions.is_empty() {
        text.push_str(&format!(" ({})", conditions.join(", ")));
    }
    if let Some(partition) = report.partition.filter(|partition| *partition > 0) {
        text.push_str(&format!(", partition {partition}"));
    }
    let mut text = one_line(&text) + "\n";
    if let Some(moving) = &report.moving {
        text.push_str(&one_line(moving));
        text.push('\n');
    }
    for reason in &report.reasons {
        text.push_str(&colors.paint(Style::Error, &format!("! {reason}")));
        text.push('\n');
    }
    let mut heading = vec!["NAME", "READY", "STATUS", "REVISION", "RESTARTS", "NODE"];
    if wide {
        heading.push("AGE");
    }
    let mut table = Table::new(&heading);
    let last = report.groups.len().saturating_sub(1);
    for (position, group) in report.groups.iter().enumerate() {
        rows(&mut table, group, position == last, wide);
    }
    text.push_str(&table.render(colors));
    if let Some(omitted) = report.omitted_groups {
        text.push_str(&format!("... and {omitted} more groups without pods\n"));
    }
    if !report.recent_failures.is_empty() {
        text.push_str("\nRecent failures:\n");
        text.push_str(&failures(&report.recent_failures).render(colors));
    }
    text
}

fn failures(failures: &[RecentFailure]) -> Table {
    let mut table = Table::new(&[
        "TIME",
        "POD",
        "CONTAINER",
        "NODE",
        "REASON",
        "EXIT",
        "MESSAGE",
    ]);
    for failure in failures {
        let cells = [
            failure.time.as_ref().map(|time| time.0.to_string()),
            Some(failure.pod.clone()),
            failure.container.clone(),
            failure.node.clone(),
            Some(failure.reason.clone()),
            failure.exit_code.map(|code| code.to_string()),
            failure.message.clone(),
        ];
        let cell = |text: Option<String>| text.as_deref().unwrap_or("-").into();
        table.row(cells.map(cell).into());
    }
    table
}

/// Returns the tree prefix of an item's row, and that of the rows below it.
fn tree_prefixes(is_last: bool) -> (&'static str, &'static str) {
    if is_last {
        ("└─", "   ")
    } else {
        ("├─", "│  ")
    }
}

/// Adds the rows of a group and its pods.
fn rows(table: &mut Table, group: &Group, is_last: bool, wide: bool) {
    let (branch, indent) = tree_prefixes(is_last);
    table.row(vec![
        format!("{branch} group {}", shortened(&group.index)).into(),
        Cell::styled(
            Style::for_readiness(group.ready, group.size),
            format!("{}/{}", group.ready, group.size),
        ),
        state(group).into(),
        revision(&group.revision, group.is_updated).into(),
        restarts(group).into(),
    ]);
    for reason in &group.reasons {
        table.text(Style::Error, format!("{indent}! {reason}"));
    }
    let last = group.pods.len().saturating_sub(1);
    for (position, member) in group.pods.iter().enumerate() {
        let (branch, below) = tree_prefixes(position == last);
        table.row(pod(member, &format!("{indent}{branch} "), wide));
        if let Some(reason) = &member.reason {
            table.text(Style::Error, format!("{indent}{below}! {reason}"));
        }
    }
}

fn pod(member: &Member, branch: &str, wide: bool) -> Vec<Cell> {
    let mut row: Vec<Cell> = vec![
        format!("{branch}{}", member.name).into(),
        if member.is_ready {
            Cell::styled(Style::Success, "yes")
        } else {
            Cell::styled(Style::Error, "no")
        },
        member.phase.as_str().into(),
        shortened(&member.revision).into(),
        member.restarts.to_string().into(),
        member.node.as_str().into(),
    ];
    if wide {
        row.push(age(member.age_seconds).into());
    }
    row
}

/// Formats the STATUS column. `Exhausted` means that the group exceeded `maxGroupRestarts`.
fn state(group: &Group) -> String {
    if group.is_exhausted {
        return "Exhausted".to_owned();
    }
    match (group.backoff_seconds, group.ready >= group.size) {
        (Some(seconds), _) => format!("BackOff {seconds}s"),
        (None, true) => "Ready".to_owned(),
        (None, false) => "NotReady".to_owned(),
    }
}

fn restarts(group: &Group) -> String {
    match group.budget_left {
        Some(left) => format!("{}, {left} left", group.restarts),
        None => group.restarts.to_string(),
    }
}

fn revision(key: &str, is_current: bool) -> String {
    let key = shortened(key);
    if key.is_empty() || is_current {
        key
    } else {
        format!("{key} (old)")
    }
}

fn shortened(key: &str) -> String {
    key.chars().take(SHORT_KEY_LEN).collect()
}
