//! Inheritance and pruning of restart counts, and removal of exhausted leaders.
//!
//! [`pods_from`] names the groups `g0`, `g1` and so on; `x`, `y` and `z` are deleted groups. Counts
//! are written as `<revision>/<group>=<count>`, and `r1` is the current revision.

use lws_model::state::RestartCounts;
use lws_policies::hash_leaders::{is_replaced, is_surplus};
use serde_json::Value;

use super::*;
use crate::hash::restart_counts::{inherit, prune};
use crate::limits::RolloutLimits;
use crate::tests::fixture::limits_for;

/// Parses counts that are written as `r1/g0=2 r1/g1=1`.
fn counts(text: &str) -> RestartCounts {
    let pairs = text.split_whitespace().map(|pair| {
        let (key, count) = pair.split_once('=').unwrap();
        (key, count.parse::<i32>().unwrap())
    });
    RestartCounts::parse(&pairs.collect::<Value>().to_string()).unwrap()
}

#[test]
fn replacement_inherits_the_highest_count_of_a_deleted_group() {
    for (states, before, after) in [
        ("1 terminating, 1 gated", "r1/g0=2", "r1/g1=2"),
        (
            "1 ready, 1 gated",
            "r1/g0=1 r1/x=3 r1/y=3",
            "r1/g0=1 r1/g1=3 r1/y=3",
        ),
        ("1 ready, 1 gated", "r1/g0=1", "r1/g0=1"),
        ("1 gated", "r0/x=2", "r0/x=2"),
        ("1 gated", "r1/g0=1 r1/x=5", "r1/g0=1 r1/x=5"),
        ("1 exhausted, 1 gated", "r1/g0=2", "r1/g0=2"),
    ] {
        let (mut actual, leaders) = (counts(before), pods_from(states));
        let changed = inherit(&mut actual, &leaders, leaders.last().unwrap());
        assert_eq!(actual, counts(after), "{states} {before}");
        assert_eq!(changed, before != after, "{states} {before}");
    }
}

#[test]
fn pruning_keeps_one_count_per_free_slot() {
    for (replicas, surge, states, before, after) in [
        (
            3,
            1,
            "1 ready, 1 exhausted, 1 gated",
            "r1/x=2 r1/y=1",
            "r1/x=2",
        ),
        (2, 0, "2 ready", "r1/x=5", ""),
        (2, 1, "2 ready, 1 gated", "r1/x=5 r1/y=1", "r1/x=5"),
        (
            4,
            0,
            "1 ready, 3 gated",
            "r1/x=1 r1/y=1 r1/z=1",
            "r1/x=1 r1/y=1 r1/z=1",
        ),
    ] {
        let (mut actual, leaders) = (counts(before), pods_from(states));
        let changed = prune(
            &mut actual,
            &leaders,
            REVISION,
            RolloutLimits {
                max_surge: surge,
                ..limits_for(replicas)
            },
        );
        assert_eq!(actual, counts(after), "{states}");
        assert_eq!(changed, before != after, "{states}");
    }
}

#[test]
fn pruning_ignores_other_revisions_and_invalid_keys() {
    let mut actual = counts("r1/g0=1 r1/g1=3 r0/x=9 invalid=1");
    assert!(prune(
        &mut actual,
        &pods_from("1 ready, 1 terminating"),
        REVISION,
        limits_for(1)
    ));
    assert_eq!(actual, counts("r1/g0=1 r0/x=9 invalid=1"));
    assert_eq!(Vec::from_iter(actual.keys_without_revision()), ["invalid"]);
}

#[test]
fn scale_down_removes_the_newest_exhausted_leaders() {
    for (replicas, states, expected) in [
        (3, "2 ready, 1 exhausted", ""),
        (2, "2 ready, 1 exhausted", "g2"),
        (3, "1 ready, 3 exhausted", "g3"),
        (0, "1 exhausted", "g0"),
    ] {
        let mut leaders = pods_from(states);
        leaders.push(labeled(admitted("other"), label::REVISION, "r0"));
        let surplus: Vec<_> = leaders
            .iter()
            .filter(|leader| is_surplus(&leaders, leader, replicas))
            .map(|leader| &*leader.key().name)
            .collect();
        assert_eq!(surplus.join(" "), expected, "{replicas} {states}");
    }
}

#[test]
fn only_a_newer_replica_set_supersedes_an_exhausted_leader() {
    let in_other_replica_set = |pod| labeled(pod, label::POD_TEMPLATE_HASH, "rs2");
    let exhausted_leader = exhausted("x", 10);
    let older = [
        in_other_replica_set(admitted("a")),
        in_other_replica_set(admitted("b")),
    ];
    assert!(
        !is_surplus(&older, &exhausted_leader, 2),
        "other ReplicaSets have their own slots"
    );
    assert!(!is_replaced(&older, &exhausted_leader));
    assert!(is_replaced(
        &[in_other_replica_set(gated("g", 20))],
        &exhausted_leader
    ));
    assert!(
        !is_replaced(&[gated("g", 20)], &exhausted_leader),
        "same ReplicaSet"
    );
}

#[test]
fn only_a_later_live_leader_of_the_same_revision_supersedes_an_exhausted_leader() {
    for newer in [
        exhausted("g", 20),
        // It was created in the same second.
        gated("g", 10),
        labeled(gated("g", 20), label::REVISION, "r0"),
    ] {
        let newer = labeled(newer, label::POD_TEMPLATE_HASH, "rs2");
        assert!(!is_replaced(&[newer], &exhausted("x", 10)));
    }
}
