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
    /// Whether a volume rules out a node that has room for the pod, or rules out all nodes.
    pub is_held_by_volume: bool,
    /// Whether other pods or a shared ResourceClaim rule out a node that has room for the pod.
    pub is_held_by_other_pods: bool,
    /// Whether no node could run the pod even if all its other pods left.
    pub fits_no_empty_node: bool,
    pub(crate) is_not_admitted: bool,
}

impl SchedulerReport {
    /// Parses a message such as
    /// `0/9 nodes are available: 4 Insufficient cpu, 5 node(s) were unschedulable. preemption: …`.
    /// Volcano's variant, `nodes are unavailable`, is accepted too.
    ///
    /// The scheduler reports only the first check that a node fails. It checks requests before
    /// volumes and other pods, but the devices of ResourceClaims last. So if the pod
    /// `claims_devices`, a reason about volumes or other pods does not prove that a node has room.
    // Test: `only_a_check_after_that_of_the_devices_proves_that_a_node_has_room`.
    pub(crate) fn parse(message: &str, claims_devices: bool) -> Self {
        let counted = message.split_once(" nodes are ");
        let list = counted.and_then(|(_, rest)| rest.split_once("available: "));
        let reasons = match list {
            Some((_, list)) => closest_reasons(list),
            None if message.contains(NOT_ADMITTED) => NOT_ADMITTED.to_owned(),
            None => without_counts(message),
        };
        let (filters, preemption) = message.split_once("preemption: ").unwrap_or((message, ""));
        let filters = filters.to_lowercase();
        let mentions = |texts: &[&str]| texts.iter().any(|text| filters.contains(text));
        // A plain request for an extended resource can be served by a ResourceClaim too.
        let lacks_devices = mentions(&["allocate all claims", "allocate devices"]);
        let proves_room = !claims_devices && !lacks_devices;
        let mentions_volume = mentions(&["volume", "enough free storage", "pvc(s)"]);
        let mentions_other_pods = mentions(&["affinity rules", "topology spread constraints"]);
        let lacks_shared_claim = mentions(&["resourceclaim not available on the node"]);
        // Preemption frees no devices and satisfies no pod affinity, but a deletion by lws can.
        let may_need_deletion = lacks_devices || lacks_shared_claim || mentions_other_pods;
        Self {
            reasons: reasons.chars().take(MAX_REASONS_CHARS).collect(),
            is_about_nodes: list.is_some() && !reasons.contains("pod group"),
            is_held_by_volume: mentions_volume && proves_room,
            is_held_by_other_pods: (mentions_other_pods && proves_room) || lacks_shared_claim,
            fits_no_empty_node: is_useless(preemption) && !may_need_deletion,
            is_not_admitted: message.starts_with(NOT_ADMITTED),
        }
    }
}

/// Returns whether the scheduler says of every node that preemption is not helpful.
fn is_useless(preemption: &str) -> bool {
    preemption
        .split_once("available: ")
        .is_some_and(|(_, list)| {
            without_counts(list.trim()) == "Preemption is not helpful for scheduling"
        })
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
    } else if mentions(&[
        "taint",
        "node affinity/selector",
        "scheduler-enforced",
        "didn't satisfy plugin",
        "requested node name",
        "required features",
    ]) {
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
    // Since Kubernetes 1.35, the message names no taint. Such nodes may be joining or leaving the
    // cluster, so they must not hide the nodes that are out of service.
    let is_unnamed = |reason: &str| reason.ends_with("taint(s)");
    let named = reasons.iter().filter(|reason| !is_unnamed(reason));
    let closest = named.map(|reason| fit(reason)).max();
    reasons.retain(|reason| Some(fit(reason)) >= closest);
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
                &format!("{cordoned}, 2 node(s) had untolerated taint(s)."),
                "node(s) had untolerated taint(s), node(s) were unschedulable",
            ),
            (
                "2 node(s) had untolerated taint(s), 1 Insufficient cpu.",
                "Insufficient cpu",
            ),
            (
                r#"persistentvolumeclaim "data-0" not found. preemption: not eligible"#,
                r#"persistentvolumeclaim "data-0" not found"#,
            ),
        ] {
            for start in ["0/9 nodes are available", "0/9 nodes are unavailable"] {
                let report = SchedulerReport::parse(&format!("{start}: {list}"), false);
                assert_eq!((&*report.reasons, report.is_about_nodes), (expected, true));
            }
        }
    }

    #[test]
    fn only_a_check_after_that_of_the_devices_proves_that_a_node_has_room() {
        let affinity = "4 node(s) didn't match pod affinity rules";
        let volume = "4 node(s) didn't match PersistentVolume's node affinity";
        for (list, claims_devices, expected) in [
            (affinity, false, true),
            (affinity, true, false),
            (
                &format!("1 cannot allocate all claims, {affinity}"),
                false,
                false,
            ),
            (volume, false, true),
            (volume, true, false),
            ("4 resourceclaim not available on the node", true, true),
        ] {
            let message = format!("0/5 nodes are available: {list}.");
            let report = SchedulerReport::parse(&message, claims_devices);
            let has_room = report.is_held_by_other_pods || report.is_held_by_volume;
            assert_eq!(has_room, expected, "{list}, {claims_devices}");
        }
    }

    #[test]
    fn pod_fits_no_empty_node_if_preemption_helps_nowhere_and_no_pod_is_in_its_way() {
        let useless = "5 Preemption is not helpful for scheduling";
        let mixed = format!("1 No preemption victims found for incoming pod, {useless}");
        for (reason, preemption, expected) in [
            ("Insufficient nvidia.com/gpu", useless, true),
            ("Insufficient nvidia.com/gpu", &mixed, false),
            ("cannot allocate all claims", useless, false),
            ("node(s) didn't match pod affinity rules", useless, false),
        ] {
            let start = "0/6 nodes are available:";
            let message = format!("{start} 6 {reason}. preemption: {start} {preemption}.");
            let report = SchedulerReport::parse(&message, false);
            assert_eq!(report.fits_no_empty_node, expected, "{message}");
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
            let report = SchedulerReport::parse(message, false);
            assert_eq!((&*report.reasons, report.is_about_nodes), (expected, false));
        }
    }
}
