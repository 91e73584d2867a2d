//! Formats status reports as human-readable text.

use std::io::IsTerminal;

use jiff::Timestamp;
use lws_api::failure::RecentFailure;
use lws_model::EVICTED;

use super::causes::Causes;
use super::reason::Reason;
use super::replacements::Replacement;
use super::report::{Group, Member, Report, Summary};
use crate::cluster::Kind;
use crate::output::{self, Cell, Colors, Format, Style, Table, age, shortened, wrap};

/// The options of the text output.
#[derive(Clone, Copy, Debug)]
pub struct View {
    /// Whether `-o wide` is set. It adds columns, keeps rows on one line, and repeats shared
    /// causes.
    pub is_wide: bool,
    /// The line width at which messages are wrapped.
    pub width: usize,
    /// Whether stdout is a terminal. Only then are the rows of pods shortened to `width`.
    pub is_terminal: bool,
    pub colors: Colors,
}

impl View {
    pub fn new(format: Format, colors: Colors) -> Self {
        Self {
            is_wide: format == Format::Wide,
            width: output::width(),
            is_terminal: std::io::stdout().is_terminal(),
            colors,
        }
    }

    /// Renders `text` as wrapped lines, the first of which starts with `prefix`.
    pub fn paragraph(self, style: Style, prefix: &str, text: &str) -> String {
        let lines = wrap(text, prefix, "  ", self.width).into_iter();
        lines
            .map(|line| self.colors.paint(style, &line) + "\n")
            .collect()
    }

    /// Returns the text of `reason`, or `None` if the same cause was already shown for another
    /// object.
    fn explain(self, causes: &mut Causes, subject: &str, reason: &Reason) -> Option<String> {
        if self.is_wide {
            return Some(reason.text.clone());
        }
        causes.take(subject, reason)
    }
}

/// Renders one row per set, and then the waiting evictions and returning groups of all sets.
pub fn list(summaries: &[Summary], with_namespace: bool, view: View) -> String {
    if summaries.is_empty() {
        return "No LeaderWorkerSets or DisaggregatedSets found.\n".to_owned();
    }
    let mut heading = vec![
        "NAME",
        "READY",
        "DESIRED",
        "UP-TO-DATE",
        "IDENTITY",
        "STATUS",
    ];
    if with_namespace {
        heading.insert(0, "NAMESPACE");
    }
    let mut table = Table::new(&heading);
    let mut waits = String::new();
    for summary in summaries {
        let prefix = match summary.kind {
            Kind::LeaderWorkerSet => "",
            Kind::DisaggregatedSet => "dset/",
        };
        let mut row: Vec<Cell> = vec![
            format!("{prefix}{}", summary.name).into(),
            Cell::styled(
                Style::for_readiness(summary.ready, summary.desired),
                summary.ready.to_string(),
            ),
            summary.desired.to_string().into(),
            summary.updated.to_string().into(),
            summary.identity.as_deref().unwrap_or("-").into(),
            summary.state.as_str().into(),
        ];
        let mut subject = format!("{}: ", summary.name);
        if with_namespace {
            row.insert(0, summary.namespace.as_str().into());
            subject = format!("{}/{subject}", summary.namespace);
        }
        table.row(row);
        waits.push_str(&replacements(&summary.replacements, &subject, view));
        // If the user may not list the leader workloads, only the condition is known.
        if let (Some(message), []) = (&summary.surge_eviction, summary.replacements.as_slice()) {
            waits.push_str(&view.paragraph(Style::Plain, "", &format!("{subject}{message}")));
        }
    }
    let separator = if waits.is_empty() { "" } else { "\n" };
    table.render(view.colors) + separator + &waits
}

/// Renders each entry as a paragraph that starts with `subject`.
fn replacements(entries: &[Replacement], subject: &str, view: View) -> String {
    let paragraphs = entries.iter().map(|entry| {
        let style = if entry.lacks_capacity() {
            Style::Warning
        } else {
            Style::Plain
        };
        view.paragraph(style, "", &format!("{subject}{}", entry.describe()))
    });
    paragraphs.collect()
}

/// Renders the groups and pods of each LeaderWorkerSet, with an empty line between two of them.
pub fn trees(reports: &[Report], view: View) -> String {
    let mut causes = Causes::of(reports);
    let trees = reports.iter().map(|it| tree(it, &mut causes, view));
    trees.collect::<Vec<_>>().join("\n")
}

fn tree(report: &Report, causes: &mut Causes, view: View) -> String {
    let mut text = view.paragraph(Style::Plain, "", &heading(report));
    if let Some(surge_eviction) = &report.summary.surge_eviction {
        text.push_str(&view.paragraph(Style::Plain, "", surge_eviction));
    }
    text.push_str(&replacements(&report.summary.replacements, "- ", view));
    for reason in &report.reasons {
        if let Some(reason) = view.explain(causes, &report.summary.name, reason) {
            text.push_str(&view.paragraph(Style::Error, "! ", &reason));
        }
    }
    let mut columns = vec!["NAME", "READY", "STATUS", "REVISION", "RESTARTS", "NODE"];
    if view.is_wide {
        columns.push("AGE");
    }
    let mut table = Table::new(&columns);
    let last = report.groups.len().saturating_sub(1);
    for (position, group) in report.groups.iter().enumerate() {
        rows(&mut table, group, position == last, causes, view);
    }
    // If rows are too long, abbreviate the set's name in the pod names. The heading already shows
    // it.
    let prefix = format!("─ {}-", report.summary.name);
    if view.is_terminal && !view.is_wide && table.shorten(view.width, &prefix, "─ …-") {
        table.text(Style::Plain, "Use -o wide for whole rows.");
    }
    text.push_str(&table.render(view.colors));
    if let Some(omitted) = report.omitted_groups {
        text.push_str(&format!("... and {omitted} more groups without pods\n"));
    }
    for running in &report.revisions {
        let key = revision(&running.revision, running.revision == report.revision);
        let mut line = format!("Revision {key}");
        if let Some(seconds) = running.age_seconds {
            line.push_str(&format!(", created {} ago", age(seconds)));
        }
        // Do not wrap the line, so that an image can be copied.
        line.push_str(&format!(": {}", running.images.join(", ")));
        text.push_str(&view.colors.paint(Style::Plain, &line));
        text.push('\n');
    }
    for (title, is_eviction) in [("Recent failures", false), ("Recent evictions", true)] {
        let entries = report.recent_failures.iter();
        let entries = entries.filter(|it| (it.reason == EVICTED) == is_eviction);
        let entries: String = entries.map(|it| failure(it, report.now, view)).collect();
        if !entries.is_empty() {
            text.push_str(&format!("\n{title}:\n{entries}"));
        }
    }
    text
}

fn heading(report: &Report) -> String {
    let Summary {
        namespace,
        name,
        state,
        desired,
        ready,
        updated,
        ..
    } = &report.summary;
    let mut text = format!(
        "LeaderWorkerSet {namespace}/{name}: {ready} of {desired} groups ready, {updated} up to date"
    );
    if let Some(available) = report.summary.available {
        text.push_str(&format!(", {available} available"));
    }
    text.push_str(&format!(" ({state})"));
    if let Some(partition) = report.partition.filter(|partition| *partition > 0) {
        text.push_str(&format!(", partition {partition}"));
    }
    text
}

/// Renders a failure as a list item, because long pod and node names do not fit into columns.
fn failure(failure: &RecentFailure, now: Timestamp, view: View) -> String {
    let mut line = String::new();
    if let Some(time) = &failure.time {
        line = format!("{} ago: ", age(now.duration_since(time.0).as_secs()));
    }
    line.push_str(&failure.pod);
    if let Some(container) = &failure.container {
        line.push_str(&format!("/{container}"));
    }
    if let Some(node) = &failure.node {
        line.push_str(&format!(" on node {node}"));
    }
    if failure.reason != EVICTED {
        line.push_str(&format!(": {}", failure.reason));
    }
    if let Some(code) = failure.exit_code {
        line.push_str(&format!(", exit code {code}"));
    }
    let mut text = view.paragraph(Style::Plain, "- ", &line);
    if let Some(message) = &failure.message {
        text.push_str(&view.paragraph(Style::Plain, "  ", message));
    }
    text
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
fn rows(table: &mut Table, group: &Group, is_last: bool, causes: &mut Causes, view: View) {
    // A waiting group is no fault, because another group serves in its place.
    let (unready, marker) = if group.is_waiting {
        (Style::Plain, ' ')
    } else {
        (Style::Error, '!')
    };
    let mut explain = |table: &mut Table, indent: &str, subject: &str, reason: &Reason| {
        let Some(text) = view.explain(causes, subject, reason) else {
            return;
        };
        let (first, rest) = (format!("{indent}{marker} "), format!("{indent}  "));
        for line in wrap(&text, &first, &rest, view.width) {
            table.text(unready, line);
        }
    };
    let (branch, indent) = tree_prefixes(is_last);
    let role = group.surge_eviction_role.map(|role| format!(" ({role})"));
    let readiness = if group.is_waiting {
        Style::Plain
    } else {
        Style::for_readiness(group.ready, group.size)
    };
    table.row(vec![
        format!("{branch} {}{}", group.title(), role.unwrap_or_default()).into(),
        Cell::styled(readiness, format!("{}/{}", group.ready, group.size)),
        state(group).into(),
        revision(&group.revision, group.is_updated).into(),
        restarts(group).into(),
    ]);
    for reason in &group.reasons {
        explain(table, indent, &group.title(), reason);
    }
    let last = group.pods.len().saturating_sub(1);
    for (position, member) in group.pods.iter().enumerate() {
        let (branch, below) = tree_prefixes(position == last);
        table.row(pod(
            member,
            &format!("{indent}{branch} "),
            unready,
            view.is_wide,
        ));
        if let Some(reason) = &member.reason {
            explain(table, &format!("{indent}{below}"), &member.name, reason);
        }
    }
}

fn pod(member: &Member, branch: &str, unready: Style, wide: bool) -> Vec<Cell> {
    let mut row: Vec<Cell> = vec![
        format!("{branch}{}", member.name).into(),
        if member.is_ready {
            Cell::styled(Style::Success, "yes")
        } else {
            Cell::styled(unready, "no")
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
    if group.is_frozen {
        return "Frozen".to_owned();
    }
    match (group.backoff_seconds, group.ready >= group.size) {
        (Some(seconds), _) => format!("BackOff {seconds}s"),
        (None, true) => "Ready".to_owned(),
        (None, false) if group.is_waiting => "Waiting".to_owned(),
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
