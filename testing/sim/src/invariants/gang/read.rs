//! Derives the expected Workload and PodGroups from `spec.scheduling`, without using the
//! controller's code.

use lws_api::names::label as labels;
use serde_json::Value;

use crate::actors::scheduler::pod_group_name;
use crate::actors::{label, number};

/// The scope of a PodGroup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// The whole LeaderWorkerSet.
    Lws,
    /// One leader and its workers.
    Group,
    /// Either the leader or the workers of a group.
    Role,
}

/// Returns the scheduling level, or `None` without `spec.scheduling`.
pub fn level(lws: &Value) -> Option<Level> {
    let scheduling = lws["spec"].get("scheduling").filter(|s| s.is_object())?;
    let has = |object: &Value, names: &[&str]| names.iter().any(|n| object.get(n).is_some());
    let top_level_fields = [
        "schedulingPolicy",
        "schedulingConstraints",
        "disruptionMode",
    ];
    if has(scheduling, &top_level_fields) {
        Some(Level::Lws)
    } else if has(&scheduling["replica"], &["leader", "worker"]) {
        Some(Level::Role)
    } else {
        Some(Level::Group)
    }
}

/// Returns whether a Workload template has the gang policy.
fn is_gang(lws: &Value, template: &str) -> bool {
    let scheduling = &lws["spec"]["scheduling"];
    let replica = &scheduling["replica"];
    let has_gang_policy = |block: &Value| block["schedulingPolicy"].get("gang").is_some();
    match template {
        "lws" => has_gang_policy(scheduling),
        "replica" => has_gang_policy(replica) || replica.get("schedulingPolicy").is_none(),
        role => has_gang_policy(&replica[role]),
    }
}

/// Returns whether any level has a topology constraint.
pub fn is_constrained(lws: &Value) -> bool {
    let scheduling = &lws["spec"]["scheduling"];
    let replica = &scheduling["replica"];
    let blocks = [scheduling, replica, &replica["leader"], &replica["worker"]];
    blocks
        .iter()
        .any(|block| block["schedulingConstraints"]["topology"].get(0).is_some())
}

/// Returns the expected Workload templates and their `minCount`, for `size` pods per group and
/// `total_min_count` pods in total.
pub fn templates(lws: &Value, size: i64, total_min_count: i64) -> Vec<(&'static str, Option<i64>)> {
    let all: &[(&'static str, i64)] = match level(lws) {
        None => &[],
        Some(Level::Lws) => &[("lws", total_min_count)],
        Some(Level::Group) => &[("replica", size)],
        Some(Level::Role) => &[("leader", 1), ("worker", size - 1)],
    };
    let min = |(name, count): &(&'static str, i64)| {
        (*name, is_gang(lws, name).then_some((*count).max(1)))
    };
    all.iter().map(min).collect()
}

/// Returns the `minCount` of a gang that spans the whole LeaderWorkerSet. During a resize, it
/// counts only the pods that are certain to exist, given the current sizes of the `groups`.
pub fn total_min_count(lws: &Value, groups: &[i64]) -> i64 {
    let desired = number(lws, "/spec/replicas");
    let size = number(lws, "/spec/leaderWorkerTemplate/size");
    let mut guaranteed: Vec<i64> = groups.iter().map(|group| size.min(*group)).collect();
    guaranteed.sort_unstable();
    let smallest = guaranteed.first().copied().unwrap_or(size);
    guaranteed.resize(usize::try_from(desired).unwrap_or(0), smallest);
    guaranteed.iter().sum::<i64>().max(1)
}

/// Returns the name of the workers' PodGroup at [`Level::Role`].
pub fn worker_pod_group_name(leader: &Value) -> Option<String> {
    let group = label(leader, labels::GROUP_INDEX);
    let revision = label(leader, labels::REVISION);
    let suffix = format!("-{group}-leader-{revision}");
    let workload = pod_group_name(leader)?.strip_suffix(&suffix)?;
    Some(format!("{workload}-{group}-worker-{revision}"))
}
