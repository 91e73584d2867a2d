//! An independent interpretation of `spec.scheduling`.

use lws_api::names::{annotation as names, label as labels};
use serde_json::Value;

use crate::actors::scheduler::pod_group_name;
use crate::actors::{annotation, label, number};

/// The scope of a PodGroup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// The whole LeaderWorkerSet.
    Lws,
    /// A group.
    Group,
    /// Either the leader or the workers of a group.
    Role,
}

/// Returns the scheduling level, or `None` without `spec.scheduling`.
pub fn level(lws: &Value) -> Option<Level> {
    let scheduling = lws["spec"].get("scheduling").filter(|s| s.is_object())?;
    let has = |object: &Value, names: &[&str]| names.iter().any(|n| object.get(n).is_some());
    let own = [
        "schedulingPolicy",
        "schedulingConstraints",
        "disruptionMode",
    ];
    if has(scheduling, &own) {
        Some(Level::Lws)
    } else if has(&scheduling["replica"], &["leader", "worker"]) {
        Some(Level::Role)
    } else {
        Some(Level::Group)
    }
}

/// Returns whether a Workload template has the gang policy.
pub fn is_gang(lws: &Value, template: &str) -> bool {
    let scheduling = &lws["spec"]["scheduling"];
    let replica = &scheduling["replica"];
    let has_gang_policy = |of: &Value| of["schedulingPolicy"].get("gang").is_some();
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
    let has_key = |block: &&Value| {
        let topology = block["schedulingConstraints"]["topology"].as_array();
        topology.is_some_and(|keys| !keys.is_empty())
    };
    blocks.iter().any(has_key)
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

/// Returns the group size recorded on a leader.
pub fn size_of(leader: &Value) -> i64 {
    annotation(leader, names::SIZE).parse().unwrap_or(1)
}

/// Returns the total number of pods that is guaranteed during a resize, given the current sizes.
pub fn total_min_count(lws: &Value, groups: &[i64]) -> i64 {
    let desired = number(lws, "/spec/replicas");
    let size = number(lws, "/spec/leaderWorkerTemplate/size");
    let mut guaranteed: Vec<i64> = groups.iter().map(|group| size.min(*group)).collect();
    guaranteed.sort_unstable();
    let smallest = guaranteed.first().copied().unwrap_or(size);
    let mut sum = 0;
    for number in 0..usize::try_from(desired).unwrap_or(0) {
        sum += guaranteed.get(number).copied().unwrap_or(smallest);
    }
    sum.max(1)
}

/// Returns the name of the workers' PodGroup at the role level.
pub fn group_of_workers(leader: &Value) -> Option<String> {
    let group = label(leader, labels::GROUP_INDEX);
    let revision = label(leader, labels::REVISION);
    let of_leader = format!("-{group}-leader-{revision}");
    let workload = pod_group_name(leader)?.strip_suffix(&of_leader)?;
    Some(format!("{workload}-{group}-worker-{revision}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn scheduling_determines_level_and_templates() {
        let of = |scheduling: Value| {
            let lws = json!({"spec": {"scheduling": scheduling}});
            let gangs = templates(&lws, 3, 6);
            (level(&lws), gangs)
        };
        assert_eq!(
            of(json!({})),
            (Some(Level::Group), vec![("replica", Some(3))])
        );
        assert_eq!(
            of(json!({"replica": {"schedulingPolicy": {"basic": {}}}})),
            (Some(Level::Group), vec![("replica", None)])
        );
        assert_eq!(
            of(json!({"schedulingConstraints": {}})),
            (Some(Level::Lws), vec![("lws", None)])
        );
        assert_eq!(
            of(json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}}}})),
            (
                Some(Level::Role),
                vec![("leader", None), ("worker", Some(2))]
            )
        );
        assert_eq!(level(&json!({"spec": {}})), None);
    }

    #[test]
    fn total_min_count_uses_the_smallest_groups() {
        let table: [(i64, i64, &[i64], i64); 9] = [
            (2, 3, &[], 6),
            (3, 3, &[3, 3], 9),
            (2, 3, &[2, 2], 4),
            (2, 3, &[2], 4),
            (2, 3, &[3, 2], 5),
            (2, 3, &[2, 3, 2], 4),
            (3, 4, &[4, 2, 3], 9),
            (2, 2, &[2, 3], 4),
            (0, 3, &[3], 1),
        ];
        for (replicas, size, groups, guaranteed) in table {
            let lws =
                json!({"spec": {"replicas": replicas, "leaderWorkerTemplate": {"size": size}}});
            assert_eq!(
                total_min_count(&lws, groups),
                guaranteed,
                "{replicas} × {size}, {groups:?}"
            );
        }
    }
}
