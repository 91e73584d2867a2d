//! Reservations and retries while the groups of a rollout wait for capacity.
//!
//! A group is a word with one letter per pod, leader first: `b` is bound, `u` is unschedulable and
//! `-` is missing. All pods have been in that state since [`NOW`].

use std::sync::Arc;

use lws_api::names::{annotation, ds_label};
use serde_json::{Value, json};

use super::fixture::{Reconciled, reconcile_at, running};
use crate::admission::reservation::{applies_to, denial};
use crate::cache::Cache;
use crate::controllers::leaderworkerset::snapshot::contention::Contention;
use crate::controllers::leaderworkerset::{CreateFailure, LwsSnapshot};
use crate::model::{Kind, Lws, Pod, StatefulSet};
use crate::plan::{Intent, OnError, Reason, Step};
use crate::status::conditions::find_true;
use crate::testing::{
    Builder, CacheExt, NOW, assert_requires_current, at, default_lws, deletes_only_if_unchanged,
    demo, key, leader, leader_sts, lws, worker, worker_sts,
};

const ROLLING: (&str, &str, &str) = ("UpdateInProgress", "True", "GroupsUpdating");
const OVER_QUOTA: (&str, &str, &str) = ("QuotaExceeded", "True", "QuotaExceeded");
const FAILING: (&str, &str, &str) = ("ReplicaFailure", "True", "FailedCreate");
const RESERVED: (&str, &str, &str) = ("CapacityReserved", "Unknown", "GroupsCompete");
const OFFERED: (&str, &str, &str) = ("CapacityReserved", "True", "RoomFreed");
const TIMED_OUT: (&str, &str, &str) = ("CapacityReserved", "False", "TimedOut");

/// Builds the cache of `demo`, which has `conditions` since [`NOW`].
fn cluster(groups: &str, conditions: &[(&str, &str, &str)]) -> Cache {
    let condition = |(kind, status, reason): &(&str, &str, &str)| json!({"type": kind, "status": status, "reason": reason, "message": "", "lastTransitionTime": NOW});
    let mut cache = Cache::default();
    cache.put(
        demo().status(json!({"conditions": Value::from_iter(conditions.iter().map(condition))})),
    );
    cache.put(leader_sts("demo").replicas(2));
    for (group, pods) in groups.split(' ').enumerate() {
        if !pods.starts_with('-') {
            cache.put(worker_sts("demo", group).replicas(2).created_at(NOW));
        }
        for (index, letter) in (0..).zip(pods.chars()) {
            let pod = match index {
                0 => owned_leader(group),
                _ => worker("demo", group, index),
            };
            match letter {
                'b' => drop(cache.put(pod.size(3).on_node("node"))),
                'u' => drop(cache.put(unschedulable(pod.size(3)))),
                _ => {}
            }
        }
    }
    cache
}

fn owned_leader(group: usize) -> Builder<Pod> {
    leader("demo", group)
        .size(3)
        .controlled_by("StatefulSet", "demo", "demo-sts")
}

fn unschedulable(pod: Builder<Pod>) -> Builder<Pod> {
    pod.condition(json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "lastTransitionTime": NOW}))
}

fn snapshot(cache: &Cache) -> LwsSnapshot {
    let lws = cache.lws(&key("demo")).unwrap();
    let mut snapshot = running(default_lws(), (2, 0), "nn");
    Arc::make_mut(&mut snapshot.lws).status = lws.status.clone();
    snapshot.contention = Contention::observe(lws, cache);
    snapshot.leader_sts = cache.stateful_set(lws.key()).cloned();
    snapshot.leaders = cache.leaders_of(lws.key()).cloned().collect();
    snapshot
}

fn reconcile(cache: &Cache, seconds: i64) -> Reconciled {
    reconcile_at(&snapshot(cache), seconds, |_| None)
}

/// Reconciles once more after the leader StatefulSet has been applied.
fn reconcile_after_apply(cache: &Cache) -> Reconciled {
    let mut snapshot = snapshot(cache);
    let sts = cache.stateful_set(&key("demo")).unwrap();
    snapshot.applied = reconcile(cache, 0).status_plan.applied;
    if let Some(applied) = &mut snapshot.applied {
        applied.generation = sts.meta.generation;
        applied.metadata_hash = sts.metadata_hash;
    }
    reconcile_at(&snapshot, 0, |_| None)
}

/// Returns the kind and name of the objects that are written for `reason`.
fn written(result: &Reconciled, reason: Reason) -> Vec<String> {
    let steps = result.plan.plan.steps.iter();
    steps
        .filter(|step| step.reason == reason)
        .map(|step| step.intent.target())
        .map(|target| format!("{} {}", target.kind.name(), target.key.name))
        .collect()
}

fn steps_for(result: &Reconciled, reason: Reason) -> Vec<Step> {
    let mut steps = result.plan.plan.steps.clone();
    steps.retain(|step| step.reason == reason);
    steps
}

fn reserves(result: &Reconciled) -> bool {
    result.condition("CapacityReserved").as_deref() == Some("Unknown GroupsCompete")
}

#[test]
fn capacity_is_reserved_only_for_groups_of_a_rollout_that_block_each_other() {
    for (groups, conditions, seconds, expected) in [
        ("bb- b--", vec![ROLLING, OVER_QUOTA], 10, true),
        ("bb- b--", vec![ROLLING, OVER_QUOTA], 9, false),
        ("bb- b--", vec![ROLLING], 60, false),
        ("bb- b--", vec![OVER_QUOTA], 60, false),
        ("bb- ---", vec![ROLLING, OVER_QUOTA], 60, false),
        ("bb- bbb", vec![ROLLING, OVER_QUOTA], 60, false),
        ("bbu buu", vec![ROLLING], 30, true),
        ("bbu buu", vec![ROLLING], 29, false),
        // The pending group holds nothing, and a node autoscaler must see it.
        ("bbu uuu", vec![ROLLING], 600, false),
        ("bbu buu", vec![ROLLING, TIMED_OUT], 119, false),
        ("bbu buu", vec![ROLLING, TIMED_OUT], 120, true),
    ] {
        let result = reconcile(&cluster(groups, &conditions), seconds);
        assert_eq!(
            reserves(&result),
            expected,
            "{groups} {conditions:?} {seconds}"
        );
        assert!(written(&result, Reason::GroupDisplaced).is_empty());
    }
}

#[test]
fn pause_after_a_timeout_grows_with_the_wait_of_the_group() {
    for (waited, pause) in [(60, 120), (300, 300), (3_600, 600)] {
        let mut cache = cluster("bbu buu", &[ROLLING, TIMED_OUT]);
        cache.put(owned_leader(0).on_node("node").created_at(at(-waited)));
        let early = reconcile(&cache, pause - 1).condition("CapacityReserved");
        assert_eq!(early.unwrap(), "False TimedOut", "{waited}");
        assert!(reserves(&reconcile(&cache, pause)), "{waited}");
    }
}

#[test]
fn timeout_that_a_wrong_clock_has_recorded_is_forgotten() {
    let cache = cluster("bbu buu", &[ROLLING, TIMED_OUT]);
    for (seconds, is_kept) in [(-300, true), (-301, false)] {
        let condition = reconcile(&cache, seconds).condition("CapacityReserved");
        assert_eq!(condition.is_some(), is_kept, "{seconds}");
    }
}

#[test]
fn exceeded_quota_is_timed_anew_once_a_wrong_clock_is_corrected() {
    let mut snapshot = snapshot(&cluster("bb- ---", &[FAILING, OVER_QUOTA]));
    let message = "exceeded quota: gpus".to_owned();
    snapshot.create_failure = Some(CreateFailure::new(Kind::Pod, message));
    for (seconds, expected) in [(60, NOW), (-300, NOW), (-301, at(-301))] {
        let conditions = reconcile_at(&snapshot, seconds, |_| None).conditions();
        let since = |kind| find_true(&conditions, kind).unwrap().last_transition_time.0;
        assert_eq!(since("QuotaExceeded"), expected, "{seconds}");
        assert_eq!(since("ReplicaFailure"), NOW, "{seconds}");
    }
}

#[test]
fn reservation_waits_for_a_terminating_pod_unless_it_is_stuck() {
    let mut cache = cluster("bbu buu", &[ROLLING]);
    cache.put(worker("demo", 7, 1).terminating_at(at(100)));
    assert!(!reserves(&reconcile(&cache, 100)));
    assert!(reserves(&reconcile(&cache, 120)));
}

#[test]
fn reservation_displaces_only_the_other_groups_that_are_not_placed() {
    // Each deletion follows the check of a pod that keeps the group incomplete.
    let result = reconcile(&cluster("buu bbu bbb uuu", &[ROLLING, RESERVED]), 30);
    assert_eq!(
        written(&result, Reason::GroupDisplaced),
        ["Pod demo-0-1", "Pod demo-0", "Pod demo-3-1", "Pod demo-3"]
    );
    let result = reconcile(&cluster("bb- b--", &[ROLLING, RESERVED]), 30);
    assert_eq!(
        written(&result, Reason::GroupDisplaced),
        ["Pod demo-1-1", "Pod demo-1"]
    );
}

#[test]
fn failed_or_foreign_group_is_not_displaced() {
    let other = || owned_leader(1).on_node("node");
    for (leader, expected) in [
        (other(), true),
        (other().exhausted(), false),
        (
            other().annotation(annotation::GROUP_RECREATE_PENDING, "now"),
            false,
        ),
        (other().phase("Failed"), false),
        (other().terminating(), false),
        (other().orphaned(), false),
        (other().controller_uid("other"), false),
    ] {
        let mut cache = cluster("bb- b--", &[ROLLING, RESERVED]);
        cache.put(leader);
        let displaced = written(&reconcile(&cache, 15), Reason::GroupDisplaced);
        assert_eq!(!displaced.is_empty(), expected, "{displaced:?}");
    }
}

#[test]
fn group_is_not_displaced_if_it_serves_or_its_workers_must_not_be_deleted() {
    let workers = || worker_sts("demo", 1).replicas(2).created_at(NOW);
    let deleting_claims = workers().spec(json!({
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"},
    }));
    let cases: [(&str, Builder<StatefulSet>, bool); 5] = [
        ("incomplete", workers(), true),
        (
            "ready, but its pods are not cached",
            workers().available(2),
            false,
        ),
        ("claims would be lost", deleting_claims, false),
        ("workers are leaving", workers().terminating(), false),
        (
            "replacement is not ours",
            leader_sts("demo").replicas(2).controller_uid("other"),
            false,
        ),
    ];
    for (name, sts, expected) in cases {
        let mut cache = cluster("bb- b--", &[ROLLING, RESERVED]);
        cache.put(owned_leader(1).on_node("node").ready());
        cache.put(sts);
        let displaced = written(&reconcile(&cache, 15), Reason::GroupDisplaced);
        assert_eq!(!displaced.is_empty(), expected, "{name}");
    }
}

#[test]
fn displacement_needs_an_unbound_pod_and_an_unchanged_leader() {
    let result = reconcile(&cluster("bbu buu", &[ROLLING, RESERVED]), 30);
    let steps = steps_for(&result, Reason::GroupDisplaced);
    assert!(matches!(steps[0].intent, Intent::Verify { .. }));
    assert_eq!(steps[0].on_error, OnError::SkipToStatus);
    assert!(deletes_only_if_unchanged(&steps[1]));
}

#[test]
fn set_displaces_only_its_own_groups_and_only_for_a_role_with_the_same_owner() {
    let role = |set: Builder<Lws>, owner: &str| {
        set.label(ds_label::NAME, "pd")
            .controlled_by("DisaggregatedSet", "pd", owner)
    };
    let reserved = json!({"type": "CapacityReserved", "status": "Unknown", "reason": "GroupsCompete",
        "message": "", "lastTransitionTime": NOW});
    for (owner, expected) in [
        ("pd-uid", vec!["Pod demo-1-1", "Pod demo-1"]),
        ("other", vec![]),
    ] {
        let mut cache = cluster("bbb b--", &[]);
        cache.put(role(demo(), "pd-uid"));
        cache.put(role(lws("peer").size(3), owner).status(json!({"conditions": [reserved]})));
        cache.put(leader_sts("peer").replicas(2));
        for group in 0..2 {
            let first = leader("peer", group).size(3).on_node("node");
            cache.put(first.controlled_by("StatefulSet", "peer", "peer-sts"));
            cache.put(worker_sts("peer", group).replicas(2).created_at(NOW));
        }
        let displaced = written(&reconcile(&cache, 15), Reason::GroupDisplaced);
        assert_eq!(displaced, expected, "{owner}");
    }
}

#[test]
fn queued_group_is_displaced_only_if_it_lacks_pods() {
    for (groups, expected) in [("bb- u--", true), ("bb- uuu", false)] {
        let mut cache = cluster(groups, &[ROLLING, RESERVED]);
        cache.put(owned_leader(1).scheduling_gates(&["kueue.x-k8s.io/admission"]));
        let displaced = written(&reconcile(&cache, 15), Reason::GroupDisplaced);
        assert_eq!(!displaced.is_empty(), expected, "{groups}");
    }
}

#[test]
fn reservation_ends_once_the_group_is_placed_or_has_not_taken_the_free_room() {
    for (groups, stored, seconds, expected) in [
        ("bbb", RESERVED, 15, "False Released"),
        ("bb- b--", RESERVED, 599, "Unknown GroupsCompete"),
        ("bb- b--", RESERVED, 600, "False TimedOut"),
        ("bb-", RESERVED, 300, "True RoomFreed"),
        ("bb-", OFFERED, 29, "True RoomFreed"),
        ("bb-", OFFERED, 30, "False TimedOut"),
        ("bbb", OFFERED, 30, "False Released"),
    ] {
        let result = reconcile(&cluster(groups, &[ROLLING, stored]), seconds);
        assert_eq!(
            result.condition("CapacityReserved").unwrap(),
            expected,
            "{groups} {seconds}"
        );
    }
}

#[test]
fn room_is_not_free_before_the_displaced_pods_have_exited() {
    let mut cache = cluster("bb-", &[ROLLING, RESERVED]);
    cache.put(worker("demo", 1, 1).terminating_at(at(300)));
    assert!(reserves(&reconcile(&cache, 299)));
}

#[test]
fn only_a_leader_with_a_controller_is_denied_and_only_during_a_reservation() {
    let controlled = leader("demo", 1).controlled_by("StatefulSet", "demo", "demo-sts");
    assert!(applies_to(&controlled.json()));
    assert!(!applies_to(&leader("demo", 1).json()));
    for (condition, seconds, is_denied) in [
        (RESERVED, 599, true),
        (RESERVED, 600, false),
        (OFFERED, 0, true),
        (TIMED_OUT, 0, false),
    ] {
        let cache = cluster("bb-", &[condition]);
        assert_eq!(
            denial(cache.lws(&key("demo")).unwrap(), &cache, at(seconds)).is_some(),
            is_denied
        );
    }
}

#[test]
fn workloads_are_asked_to_retry_once_per_interval_while_pods_are_rejected() {
    let retried =
        |cache: &Cache, seconds| written(&reconcile(cache, seconds), Reason::CreateRetried);
    assert!(retried(&cluster("bb- ---", &[]), 61).is_empty());
    let mut cache = cluster("bb- ---", &[FAILING]);
    assert_eq!(retried(&cache, 61), ["StatefulSet demo-0"]);
    let leaders = reconcile(&cache, 61).body("StatefulSet");
    assert_eq!(
        leaders["metadata"]["annotations"][annotation::CREATE_RETRY],
        at(60).to_string()
    );

    let workers = worker_sts("demo", 0).replicas(2).created_at(NOW);
    cache.put(workers.annotation(annotation::CREATE_RETRY, at(60)));
    assert!(retried(&cache, 119).is_empty());
    assert_eq!(retried(&cache, 120), ["StatefulSet demo-0"]);
}

#[test]
fn scaled_down_group_is_deleted_only_while_its_stateful_set_cannot_create_a_leader() {
    let deleted = |groups, conditions: &[_]| {
        written(
            &reconcile_after_apply(&cluster(groups, conditions)),
            Reason::GroupScaledDown,
        )
    };
    assert_eq!(
        deleted("--- bbb bbb", &[FAILING]),
        ["StatefulSet demo", "Pod demo-2"]
    );
    assert!(deleted("--- bbb bbb", &[]).is_empty());
    assert!(deleted("bb- bbb bbb", &[FAILING]).is_empty());
}

#[test]
fn scaled_down_leader_is_not_deleted_by_a_reconcile_that_writes_its_stateful_set() {
    let result = reconcile(&cluster("--- bbb bbb", &[FAILING]), 0);
    assert_eq!(
        written(&result, Reason::LeaderWorkloadDiffers),
        ["StatefulSet demo"]
    );
    assert!(written(&result, Reason::GroupScaledDown).is_empty());
}

#[test]
fn scaled_down_leader_is_deleted_only_if_it_is_ours_and_the_cache_is_current() {
    let cache = || cluster("--- bbb bbb", &[FAILING]);
    let deletion =
        |cache: &Cache| steps_for(&reconcile_after_apply(cache), Reason::GroupScaledDown);
    let steps = deletion(&cache());
    assert_requires_current(Kind::StatefulSet, &steps, Reason::GroupScaledDown);
    assert!(deletes_only_if_unchanged(&steps[1]));

    let changes: [fn(&mut Cache); 4] = [
        |it| drop(it.put(owned_leader(2).orphaned())),
        |it| drop(it.put(owned_leader(2).controller_uid("other"))),
        |it| drop(it.put(owned_leader(2).terminating())),
        |it| drop(it.put(leader_sts("demo").replicas(2).controller_uid("other"))),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut changed = cache();
        change(&mut changed);
        assert!(deletion(&changed).is_empty(), "{index}");
    }
}

#[test]
fn status_names_the_updated_groups_that_old_ones_wait_for() {
    for (groups, end) in [("nO", "1 ready; not ready: demo-0"), ("nN", "1 ready")] {
        let result = reconcile_at(&running(default_lws(), (2, 0), groups), 0, |_| None);
        let conditions = result.conditions();
        let reconciling = conditions.iter().find(|c| c.type_ == "Reconciling");
        assert!(
            reconciling.unwrap().message.ends_with(end),
            "{reconciling:?}"
        );
    }
}
