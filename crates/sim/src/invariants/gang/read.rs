//! What a set asks of the scheduler, and what that comes to (C.2, C.3, D.1, NAT-42, NAT-47): a second reading of the rules.

use lws_api::names::{annotation as names, label as labels};
use serde_json::Value;

use crate::actors::scheduler::group_of;
use crate::actors::{annotation, label, number};

/// What one PodGroup covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// The whole set.
    Set,
    /// A group.
    Group,
    /// A leader, and its workers.
    Role,
}

/// The level of a set that is scheduled in gangs.
pub fn level(lws: &Value) -> Option<Level> {
    let scheduling = lws["spec"].get("scheduling").filter(|s| s.is_object())?;
    let has = |object: &Value, names: &[&str]| names.iter().any(|n| object.get(n).is_some());
    let own = [
        "schedulingPolicy",
        "schedulingConstraints",
        "disruptionMode",
    ];
    if has(scheduling, &own) {
        Some(Level::Set)
    } else if has(&scheduling["replica"], &["leader", "worker"]) {
        Some(Level::Role)
    } else {
        Some(Level::Group)
    }
}

/// Whether the pods of a template of the set's Workload are scheduled together.
pub fn is_gang(lws: &Value, template: &str) -> bool {
    let scheduling = &lws["spec"]["scheduling"];
    let replica = &scheduling["replica"];
    let asks = |of: &Value| of["schedulingPolicy"].get("gang").is_some();
    match template {
        "lws" => asks(scheduling),
        "replica" => asks(replica) || replica.get("schedulingPolicy").is_none(),
        role => asks(&replica[role]),
    }
}

/// Pods of a PodGroup must be near each other.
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

/// Templates of the Workload with the least numbers of pods, in which groups have `size` pods and the whole set is sure to have `whole`.
pub fn templates(lws: &Value, size: i64, whole: i64) -> Vec<(&'static str, Option<i64>)> {
    let all: &[(&'static str, i64)] = match level(lws) {
        None => &[],
        Some(Level::Set) => &[("lws", whole)],
        Some(Level::Group) => &[("replica", size)],
        Some(Level::Role) => &[("leader", 1), ("worker", size - 1)],
    };
    let least = |(name, count): &(&'static str, i64)| {
        (*name, is_gang(lws, name).then_some((*count).max(1)))
    };
    all.iter().map(least).collect()
}

/// Pods of a group, as its leader says.
pub fn size_of(leader: &Value) -> i64 {
    annotation(leader, names::SIZE).parse().unwrap_or(1)
}

/// The pod is a leader.
pub fn is_leader(pod: &Value) -> bool {
    label(pod, labels::WORKER_INDEX) == "0"
}

/// NAT-42: what is sure to exist of the whole set, beside groups of these sizes.
pub fn whole(lws: &Value, groups: &[i64]) -> i64 {
    let wanted = number(lws, "/spec/replicas");
    let size = number(lws, "/spec/leaderWorkerTemplate/size");
    let mut sure: Vec<i64> = groups.iter().map(|group| size.min(*group)).collect();
    sure.sort_unstable();
    let smallest = sure.first().copied().unwrap_or(size);
    let mut sum = 0;
    for number in 0..usize::try_from(wanted).unwrap_or(0) {
        sum += sure.get(number).copied().unwrap_or(smallest);
    }
    sum.max(1)
}

/// The PodGroup of the workers of a leader, at the level of roles.
pub fn group_of_workers(leader: &Value) -> Option<String> {
    let group = label(leader, labels::GROUP_INDEX);
    let revision = label(leader, labels::REVISION);
    let of_leader = format!("-{group}-leader-{revision}");
    let workload = group_of(leader)?.strip_suffix(&of_leader)?;
    Some(format!("{workload}-{group}-worker-{revision}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn levels_are_read_as_the_table_has_them() {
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
            (Some(Level::Set), vec![("lws", None)])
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
    fn the_whole_is_counted_as_the_table_has_it() {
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
        for (replicas, size, groups, sure) in table {
            let lws =
                json!({"spec": {"replicas": replicas, "leaderWorkerTemplate": {"size": size}}});
            assert_eq!(whole(&lws, groups), sure, "{replicas} × {size}, {groups:?}");
        }
    }
}
