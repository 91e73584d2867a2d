//! Groups that are whole although a worker was replaced while no controller was running.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has the leaders `x-0` to `x-3`.

use lws_api::names::{annotation, ds_label};
use serde_json::{Value, json};

use super::fixture::{Fixture, assert_waits, time};
use crate::admission::eviction::{EvictionDecision, EvictionRequest, decide};
use crate::model::Kind;
use crate::model::state::UidBinding;
use crate::testing::{disaggregated_set, key, lws, owner};

/// Builds 4 groups, of which those in `replaced` have a ready worker that is not the recorded one.
fn after_outage(policy: &Value, replaced: &[u32]) -> Fixture {
    let mut fixture = Fixture::new(json!({"replicas": 4, "disruptionPolicy": policy}));
    fixture.set_leader_sts(4, "r");
    for index in 0..4 {
        let leader = format!("x-{index}");
        fixture.add_group(index);
        fixture.reconcile(&leader);
        if replaced.contains(&index) {
            fixture.remove(Kind::Pod, &format!("{leader}-1"));
            fixture.add_worker(index, 1);
            for tombstone in fixture.snapshot(&leader).tombstones {
                let uid = &tombstone.pod.meta.uid;
                fixture.cache.remove_tombstone(&key(&leader), uid);
            }
        }
    }
    fixture
}

fn max_unavailable(groups: u32) -> Value {
    json!({"maxUnavailable": groups})
}

/// Reconciles all groups twice, from the last to the first, and returns the terminating ones.
fn recreated(fixture: &mut Fixture) -> Vec<u32> {
    for index in [3, 2, 1, 0, 3, 2, 1, 0] {
        fixture.reconcile(&format!("x-{index}"));
    }
    (0..4)
        .filter(|index| fixture.is_terminating(Kind::Pod, &format!("x-{index}")))
        .collect()
}

fn make_unready(fixture: &mut Fixture, pod: &str) {
    let conditions = json!([{"type": "Ready", "status": "False"}]);
    fixture.edit_pod(pod, json!({"status": {"conditions": conditions}}));
}

fn evict(fixture: &Fixture, pod: &str) -> EvictionDecision {
    let request = EvictionRequest {
        pod: key(pod),
        preconditions: Default::default(),
        is_node_draining: false,
    };
    decide(&request, &fixture.cache, time(100))
}

#[test]
fn only_as_many_groups_are_recreated_as_the_policy_can_spare() {
    for (policy, expected) in [
        (max_unavailable(0), vec![0]),
        (max_unavailable(1), vec![0]),
        (max_unavailable(2), vec![0, 1]),
        (json!({"minAvailable": 1}), vec![0, 1, 2]),
        (Value::Null, vec![0, 1, 2, 3]),
    ] {
        let mut fixture = after_outage(&policy, &[0, 1, 2, 3]);
        assert_eq!(recreated(&mut fixture), expected, "{policy}");
    }
}

#[test]
fn next_group_waits_without_a_write_until_the_previous_one_is_whole() {
    for groups in [0, 1] {
        let mut fixture = after_outage(&max_unavailable(groups), &[0, 1]);
        assert_eq!(recreated(&mut fixture), [0]);
        assert_waits(&fixture.reconcile("x-1"), 3);
        fixture.remove_group(0);
        assert_waits(&fixture.reconcile("x-1"), 3);
        fixture.add_group(0);
        assert_eq!(recreated(&mut fixture), [1]);
    }
}

#[test]
fn group_that_is_unready_or_has_crashed_does_not_wait() {
    let mut fixture = after_outage(&max_unavailable(1), &[0, 1, 2, 3]);
    make_unready(&mut fixture, "x-2-1");
    fixture.restart("x-3");
    assert_eq!(recreated(&mut fixture), [2, 3]);
}

#[test]
fn malformed_failure_record_does_not_take_a_group_out_of_the_queue() {
    let mut fixture = after_outage(&max_unavailable(1), &[0, 1]);
    let leader = fixture.snapshot("x-1").leader.unwrap();
    let record = json!({"leader": UidBinding::new(&leader.meta.uid).encode()});
    fixture.annotate("x-1", annotation::GROUP_FAILURE, &record.to_string());
    assert_eq!(recreated(&mut fixture), [0]);
}

#[test]
fn missing_group_of_another_child_of_the_role_counts_unless_that_child_is_deleted() {
    for (other, expected) in [(lws("y"), vec![]), (lws("y").terminating(), vec![0])] {
        let mut fixture = after_outage(&max_unavailable(1), &[0, 1]);
        let metadata = json!({
            "labels": {ds_label::NAME: "llm", ds_label::ROLE: "router"},
            "ownerReferences": owner("DisaggregatedSet", "llm", "llm-uid"),
        });
        fixture.add(disaggregated_set("llm"));
        fixture.add(other.replicas(1).metadata(metadata.clone()));
        fixture.edit(Kind::LeaderWorkerSet, "x", json!({"metadata": metadata}));
        assert_eq!(recreated(&mut fixture), expected);
    }
}

#[test]
fn eviction_of_a_whole_group_waits_for_the_recreations() {
    let mut fixture = after_outage(&max_unavailable(1), &[0]);
    assert_eq!(evict(&fixture, "x-3"), EvictionDecision::Wait);
    assert_eq!(recreated(&mut fixture), [0]);
    assert_eq!(evict(&fixture, "x-3"), EvictionDecision::Wait);
    fixture.remove_group(0);
    fixture.add_group(0);
    assert_eq!(evict(&fixture, "x-3"), EvictionDecision::Allow);
}

#[test]
fn eviction_of_a_broken_group_does_not_wait_for_the_recreations() {
    let mut fixture = after_outage(&max_unavailable(1), &[0]);
    make_unready(&mut fixture, "x-3");
    assert_eq!(evict(&fixture, "x-3"), EvictionDecision::Allow);
}
