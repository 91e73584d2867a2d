//! Parses the message of a pod's `PodScheduled` condition, which is the only place where a
//! scheduler says why it found no node. No other module depends on the wording.

use std::collections::BTreeSet;

/// The reasons are truncated to this many characters, to bound the cache's memory.
const MAX_REASONS_CHARS: usize = 500;
/// The message with which Volcano reports that it has not yet looked for nodes for a PodGroup.
const NOT_ADMITTED: &str = "pod group is not ready";

/// Why a scheduler found no node for a pod. Node counts are omitted, so the report does not change
/// when nodes are added or removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchedulerReport {
    /// Why the most suitable nodes cannot run the pod, as in
    /// `Insufficient cpu, Insufficient memory`.
    pub reasons: Box<str>,
    /// Whether the message says why nodes cannot run this pod. If a gang does not fit, some of its
    /// pods get only a message such as `parent pod group is unschedulable`.
    pub is_about_nodes: bool,
    pub(crate) mentions_volume: bool,
    pub(crate) mentions_other_pods: bool,
    pub(crate) is_not_admitted: bool,
}

impl SchedulerReport {
    /// Parses a message such as
    /// `0/9 nodes are available: 4 Insufficient cpu, 5 node(s) were unschedulable. preemption: …`.
    /// Volcano's variant, `nodes are unavailable`, is accepted too.
    pub(crate) fn parse(message: &str) -> Self {
        let counted = message.split_once(" nodes are ");
        let list = counted.and_then(|(_, rest)| rest.split_once("available: "));
        let reasons = match list {
            Some((_, list)) => closest_reasons(list),
            None if message.contains(NOT_ADMITTED) => NOT_ADMITTED.to_owned(),
            None => without_counts(message),
        };
        let other_pods = [
            "affinity rules",
            "topology spread constraints",
            "resourceclaim not available on the node",
        ];
        Self {
            reasons: reasons.chars().take(MAX_REASONS_CHARS).collect(),
            is_about_nodes: list.is_some() && !reasons.contains("pod group"),
            mentions_volume: message.to_lowercase().contains("volume"),
            mentions_other_pods: other_pods.iter().any(|it| message.contains(it)),
            is_not_admitted: message.starts_with(NOT_ADMITTED),
        }
    }
}

/// How close a node came to running the pod.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// The node is cordoned, or is joining or leaving the cluster.
    OutOfService,
    /// The node's labels or taints exclude the pod.
    Excluded,
    /// The pod may use the node, but the node lacks something, such as free GPUs.
    Eligible,
}

fn fit(reason: &str) -> Fit {
    let mentions = |texts: &[&str]| texts.iter().any(|text| reason.contains(text));
    if mentions(&["were unschedulable", "taint {node.", "taint {ToBeDeleted"]) {
        Fit::OutOfService
    } else if mentions(&["taint", "node affinity/selector", "didn't satisfy plugin"]) {
        Fit::Excluded
    } else {
        Fit::Eligible
    }
}

/// Returns the scheduler's reasons for the nodes that came closest to running the pod. They are
/// sorted by text, because the scheduler's order changes with the node counts.
fn closest_reasons(list: &str) -> String {
    // Keep only the first sentence. The others are about preemption.
    let (list, _) = list.split_once(". ").unwrap_or((list, ""));
    let mut reasons: BTreeSet<String> = list.split(", ").map(without_counts).collect();
    let closest = reasons.iter().map(|reason| fit(reason)).max();
    reasons.retain(|reason| Some(fit(reason)) == closest);
    Vec::from_iter(reasons).join(", ")
}

fn without_counts(text: &str) -> String {
    let is_count = |word: &str| word.chars().all(|c| c.is_ascii_digit() || c == '/');
    let words = text.trim_end_matches('.').split(' ');
    Vec::from_iter(words.filter(|word| !is_count(word))).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_those_of_the_closest_nodes_without_counts() {
        let cordoned = "1 node(s) were unschedulable";
        let joining = "2 node(s) had untolerated taint {node.kubernetes.io/not-ready: }";
        let tainted = "3 node(s) had untolerated taint {gpu: yes}";
        for (list, expected) in [
            (
                "10 Insufficient memory, 9 Insufficient cpu. preemption: 0/9 nodes are available: \
                 9 No preemption victims found for incoming pod.",
                "Insufficient cpu, Insufficient memory",
            ),
            (
                &format!("{cordoned}, {joining}, {tainted}, 4 Insufficient nvidia.com/gpu."),
                "Insufficient nvidia.com/gpu",
            ),
            (
                &format!("{cordoned}, {joining}, {tainted}."),
                "node(s) had untolerated taint {gpu: yes}",
            ),
            (cordoned, "node(s) were unschedulable"),
            (
                r#"persistentvolumeclaim "data-0" not found. preemption: not eligible"#,
                r#"persistentvolumeclaim "data-0" not found"#,
            ),
        ] {
            for start in ["0/9 nodes are available", "0/9 nodes are unavailable"] {
                let report = SchedulerReport::parse(&format!("{start}: {list}"));
                assert_eq!((&*report.reasons, report.is_about_nodes), (expected, true));
            }
        }
    }

    #[test]
    fn other_messages_lose_only_their_counts() {
        for (message, expected) in [
            (
                "pod group is not ready, 2 Pending, 3 minAvailable",
                NOT_ADMITTED,
            ),
            (
                "2/3 tasks in gang unschedulable.",
                "tasks in gang unschedulable",
            ),
            ("", ""),
        ] {
            let report = SchedulerReport::parse(message);
            assert_eq!((&*report.reasons, report.is_about_nodes), (expected, false));
        }
    }
}
