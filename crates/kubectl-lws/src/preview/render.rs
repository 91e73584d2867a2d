//! Formats previews as human-readable text.

use std::iter::zip;

use super::report::{Against, Groups, HashGroups, Report, Slice};
use crate::output::{Cell, Colors, Style, Table, one_line};

pub fn render(reports: &[Report], colors: Colors) -> String {
    let reports: Vec<String> = reports
        .iter()
        .map(|report| render_report(report, colors))
        .collect();
    reports.join("\n")
}

fn render_report(report: &Report, colors: Colors) -> String {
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
    if let Some(error) = &report.preview_error {
        text.push_str(&format!("Cannot preview: {}\n", one_line(error)));
    }
    let desired = match (&report.groups, &report.hash_groups) {
        (Some(groups), _) => Some(groups.desired),
        (None, Some(groups)) => Some(groups.desired),
        (None, None) => None,
    };
    match (&report.against, desired) {
        (Against::Nothing, Some(1)) => text.push_str("1 group is created.\n"),
        (Against::Nothing, Some(count)) => text.push_str(&format!("{count} groups are created.\n")),
        _ => {
            if let Some(preview) = &report.groups {
                text.push_str(&groups(preview, colors));
            }
            if let Some(preview) = &report.hash_groups {
                text.push_str(&hash_groups(preview));
            }
        }
    }
    text.push_str(&slice_order(&report.slices));
    for preview in &report.slices {
        text.push_str(&slice(preview, colors));
    }
    if let Some(seconds) = report.min_ready_seconds {
        text.push_str(&format!(
            "A new group is available once it has been ready for {seconds}s.\n"
        ));
    }
    if let Some(seconds) = report.progress_deadline_seconds {
        text.push_str(&format!(
            "The rollout is reported as stalled after {seconds}s without progress.\n"
        ));
    }
    for (role, seconds) in &report.role_progress_deadline_seconds {
        let role = one_line(role);
        text.push_str(&format!(
            "A rollout that waits only for {role} is reported as stalled after {seconds}s without progress.\n"
        ));
    }
    text
}

fn groups(groups: &Groups, colors: Colors) -> String {
    let mut text = match (groups.template_changed, groups.replaced.as_slice()) {
        (true, []) => "The template changes, but no group is recreated yet.\n".to_owned(),
        (true, [one]) => format!("The template changes: group {one} is recreated.\n"),
        (true, replaced) => format!(
            "The template changes: groups {} are recreated, in this order.\n",
            numbers(replaced)
        ),
        (false, []) if groups.steps.is_empty() => return "No groups change.\n".to_owned(),
        (false, []) => "No group is recreated.\n".to_owned(),
        (false, [one]) => format!("The rollout continues: group {one} is recreated.\n"),
        (false, replaced) => format!(
            "The rollout continues: groups {} are recreated.\n",
            numbers(replaced)
        ),
    };
    let mut table = Table::new(&[
        "STEP",
        "REPLICAS",
        "PARTITION",
        "REPLACED",
        "CREATED",
        "REMOVED",
        "MIN READY",
    ]);
    for (position, step) in groups.steps.iter().enumerate() {
        let style = Style::for_readiness(step.lowest_ready, groups.desired);
        table.row(vec![
            (position + 1).to_string().into(),
            step.replicas.to_string().into(),
            step.partition.to_string().into(),
            numbers(&step.replaced).into(),
            numbers(&step.created).into(),
            numbers(&step.removed).into(),
            Cell::styled(style, step.lowest_ready.to_string()),
        ]);
    }
    if !groups.steps.is_empty() {
        text.push_str(&table.render(colors));
    }
    text.push_str(&format!(
        "At least {} of {} groups are ready at any time; {} are ready now.\n",
        groups.lowest_ready, groups.desired, groups.ready
    ));
    text
}

fn hash_groups(groups: &HashGroups) -> String {
    let mut parts = Vec::new();
    for (count, what) in [
        (groups.replaced, "recreated"),
        (groups.created, "added"),
        (groups.removed, "removed"),
    ] {
        if count > 0 {
            parts.push(format!("{count} {what}"));
        }
    }
    if parts.is_empty() {
        return "No groups change.\n".to_owned();
    }
    format!(
        "Groups: {}, in an order that their Deployment chooses.\nAt least {} of {} groups are ready at any time, and at most {} exist; {} are ready now.\n",
        parts.join(", "),
        groups.lowest_ready,
        groups.desired,
        groups.max_groups,
        groups.ready
    )
}

fn numbers<T: ToString>(list: &[T]) -> String {
    let list: Vec<String> = list.iter().map(ToString::to_string).collect();
    list.join(" ")
}

/// Describes the order of the updates, if some slice waits for its turn.
fn slice_order(slices: &[Slice]) -> String {
    let mut updated: Vec<&Slice> = slices
        .iter()
        .filter(|slice| !slice.steps.is_empty())
        .collect();
    updated.sort_by_key(|slice| slice.queue_position);
    let (first, waiting): (Vec<&Slice>, Vec<&Slice>) = updated
        .into_iter()
        .partition(|slice| slice.queue_position.is_none());
    let indexes = |slices: &[&Slice]| numbers(&Vec::from_iter(slices.iter().map(|s| s.slice)));
    let mut text = String::new();
    if waiting.is_empty() {
        return text;
    }
    if !first.is_empty() {
        text += &format!("Slices that are updated first: {}\n", indexes(&first));
    }
    text += &format!(
        "Slices that wait for their turn, in order: {}\n",
        indexes(&waiting)
    );
    text
}

fn slice(slice: &Slice, colors: Colors) -> String {
    let heading = format!("Slice {}", slice.slice);
    let counts = |counts: &[u64]| {
        let pairs: Vec<String> = zip(&slice.roles, counts)
            .map(|(role, count)| format!("{role} {count}"))
            .collect();
        one_line(&pairs.join(", "))
    };
    match slice.outcome {
        "created" => return format!("{heading} is created: {}\n", counts(&slice.to)),
        "removed" => return format!("{heading} is removed\n"),
        "scaled" => {
            return format!(
                "{heading} is scaled: {} -> {}\n",
                counts(&slice.from),
                counts(&slice.to)
            );
        }
        "unchanged" => return format!("{heading} is unchanged\n"),
        _ => {}
    }
    let mut columns = vec!["STEP".to_owned(), "KIND".to_owned()];
    for role in &slice.roles {
        columns.push(format!("{} OLD+NEW (SERVING)", role.to_uppercase()));
    }
    let mut table = Table::new(&columns.iter().map(String::as_str).collect::<Vec<_>>());
    for (position, step) in slice.steps.iter().enumerate() {
        let mut row: Vec<Cell> = vec![(position + 1).to_string().into(), step.kind.into()];
        for ((old, new), serving) in zip(&step.old, &step.new).zip(&step.serving) {
            row.push(format!("{old}+{new} ({serving})").into());
        }
        table.row(row);
    }
    format!(
        "{heading} is updated in {} steps, from {}\n{}Minimum serving groups: {}\n{}",
        slice.steps.len(),
        counts(&slice.from),
        table.render(colors),
        minimum_serving(slice),
        min_ready_seconds_line(slice)
    )
}

/// Lists the minimum number of serving groups of each role. A role that is added or removed, as in
/// a rename, gets no number, because its minimum of 0 would look like an outage.
fn minimum_serving(slice: &Slice) -> String {
    let mut parts = Vec::new();
    for (index, (role, minimum)) in zip(&slice.roles, &slice.lowest_serving).enumerate() {
        let (from, to) = (slice.from.get(index).copied(), slice.to.get(index).copied());
        parts.push(match (from, to) {
            (Some(0), Some(1..)) => format!("{role} n/a (scales from 0)"),
            (Some(1..), Some(0)) => format!("{role} n/a (scales to 0)"),
            _ => format!("{role} {minimum}"),
        });
    }
    one_line(&parts.join(", "))
}

fn min_ready_seconds_line(slice: &Slice) -> String {
    let waits: Vec<String> = zip(&slice.roles, &slice.min_ready_seconds)
        .map(|(role, seconds)| format!("{role} {seconds}s"))
        .collect();
    if waits.is_empty() {
        return String::new();
    }
    format!(
        "A new group is available once it has been ready for minReadySeconds: {}\n",
        one_line(&waits.join(", "))
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{ds_manifest, lws_manifest};
    use crate::manifest::Manifest;
    use crate::preview::report::offline;
    use crate::validate::AssumedConfig;

    fn preview(new: &Manifest, old: Option<&Manifest>) -> String {
        let report = offline(new, old, AssumedConfig::default()).unwrap();
        render(&[report], Colors::default())
    }

    #[test]
    fn min_ready_seconds_and_deadlines_are_shown_only_for_a_rollout() {
        let shared = "minReadySeconds: 30, progressDeadlineSeconds: 90";
        for (decode, expected) in [
            ("", "The rollout is reported as stalled after 90s"),
            (
                "minReadySeconds: 60",
                "minReadySeconds: prefill 30s, decode 60s\n",
            ),
            (
                "progressDeadlineSeconds: 600",
                "decode is reported as stalled after 600s",
            ),
        ] {
            let [old, new] = ["old", "new"].map(|image| ds_manifest(image, shared, "", decode));
            let text = preview(&new, Some(&old));
            assert!(text.contains(expected), "{text}");
            assert!(!preview(&old, Some(&old)).contains(expected), "{expected}");
        }
    }

    #[test]
    fn slices_are_updated_in_order_or_can_all_be_down_at_once() {
        let update = |spec: &str| {
            let [old, new] = ["old", "new"].map(|image| ds_manifest(image, spec, "", ""));
            preview(&new, Some(&old))
        };
        let (warning, order) = (
            "all 3 slices can be down at once",
            "updated first: 0\nSlices that wait for their turn, in order: 1 2\n",
        );
        for (spec, waits) in [
            ("slices: 3", false),
            ("slices: 3, maxConcurrentSliceUpdates: 3", false),
            ("slices: 3, maxConcurrentSliceUpdates: 1", true),
        ] {
            let text = update(spec);
            assert_eq!(text.contains(order), waits, "{text}");
            assert_eq!(text.contains(warning), !waits, "{text}");
        }
    }

    #[test]
    fn renamed_role_shows_no_minimum_of_serving_groups() {
        let [old, mut new] = ["old", "new"].map(|image| ds_manifest(image, "", "", ""));
        let text = preview(&new, Some(&old));
        assert!(text.contains("groups: prefill 0, decode 0\n"), "{text}");
        new.object["spec"]["roles"][1]["name"] = "generate".into();
        let text = preview(&new, Some(&old));
        let expected = ", generate n/a (scales from 0), decode n/a (scales to 0)\n";
        assert!(text.contains(expected), "{text}");
    }

    #[test]
    fn renders_update_no_op_and_creation() {
        let [old, new] = ["old", "new"].map(|image| lws_manifest(image, "replicas: 2"));
        let expected = "LeaderWorkerSet llm, against the other file: valid
Changes: spec.leaderWorkerTemplate.workerTemplate
The template changes: groups 1 0 are recreated, in this order.
STEP   REPLICAS   PARTITION   REPLACED   CREATED   REMOVED   MIN READY
1      2          2                                          2
2      2          1           1                              1
3      2          0           0                              1
At least 1 of 2 groups are ready at any time; 2 are ready now.
";
        assert_eq!(preview(&new, Some(&old)), expected);
        assert!(preview(&old, Some(&old)).ends_with("valid\nNo groups change.\n"));
        assert!(preview(&new, None).ends_with("valid\n2 groups are created.\n"));
    }
}
