//! Groups that are serving although a worker was replaced while no controller was running.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has the leaders `x-0` and `x-1`.

use lws_fixtures::key;
use lws_model::Kind;
use serde_json::{Value, json};

use super::fixture::Fixture;

/// Builds two groups, of which the first has a ready worker that is not the recorded one.
fn after_outage(policy: &Value) -> Fixture {
    let mut fixture = Fixture::new(json!({"replicas": 2, "disruptionPolicy": policy}));
    fixture.set_leader_sts(2, "r");
    for index in 0..2 {
        fixture.add_group(index);
    }
    fixture.reconcile("x-0");
    fixture.remove(Kind::Pod, "x-0-1");
    fixture.add_worker(0, 1);
    for tombstone in fixture.snapshot("x-0").tombstones {
        fixture
            .cache
            .remove_tombstone(&key("x-0"), &tombstone.pod.meta.uid);
    }
    fixture
}

fn is_deleted(mut fixture: Fixture) -> bool {
    for _ in 0..2 {
        fixture.reconcile("x-0");
    }
    fixture.is_terminating(Kind::Pod, "x-0")
}

#[test]
fn whole_group_is_evicted_until_the_budget_allows_it() {
    let mut fixture = after_outage(&json!({"maxUnavailable": 1}));
    for _ in 0..2 {
        fixture.assert_writes("x-0", ["evict Pod x-0"]);
    }
}

#[test]
fn group_is_deleted_without_a_policy_or_if_its_budget_can_never_open() {
    for policy in [
        Value::Null,
        json!({"maxUnavailable": 0}),
        json!({"minAvailable": 2}),
    ] {
        assert!(is_deleted(after_outage(&policy)), "{policy}");
    }
}

#[test]
fn group_is_deleted_if_the_manager_may_not_evict() {
    let mut fixture = after_outage(&json!({"maxUnavailable": 1}));
    let mut capabilities = fixture.cache.capabilities();
    capabilities.disabled.disruption_policy = true;
    fixture.cache.set_capabilities(capabilities);
    assert!(is_deleted(fixture));
}

#[test]
fn group_that_is_unready_or_has_crashed_is_deleted() {
    let [mut unready, mut crashed] = [(); 2].map(|()| after_outage(&json!({"maxUnavailable": 1})));
    let conditions = json!([{"type": "Ready", "status": "False"}]);
    unready.edit_pod("x-0-1", json!({"status": {"conditions": conditions}}));
    crashed.restart("x-0");
    assert!(is_deleted(unready) && is_deleted(crashed));
}
