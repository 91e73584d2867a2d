//! Retries and reports while groups wait for capacity.
//!
//! A group is a word with one letter per pod, leader first: `b` is bound, `u` is unschedulable and
//! `-` is missing. All pods have been in that state since [`NOW`].

use std::sync::Arc;

use lws_api::names::annotation;
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, NOW, assert_requires_current, at, default_lws, deletes_only_if_unchanged,
    demo, key, leader, leader_sts, worker, worker_sts,
};
use lws_model::{Kind, Pod, Timers};
use lws_plan::{Reason, Step};
use lws_status::conditions::find_true;
use serde_json::{Value, json};

use super::fixture::{Reconciled, key_of, limits_for, reconcile_at, running};
use crate::ordinal::groups::sts_state;
use crate::snapshot::shortfall::Shortfall;
use crate::{CreateFailure, LwsSnapshot, observe};

const OVER_QUOTA: (&str, &str, &str) = ("QuotaExceeded", "True", "QuotaExceeded");
const FAILING: (&str, &str, &str) = ("ReplicaFailure", "True", "FailedCreate");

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
    snapshot.shortfall = Shortfall::observe(lws, cache);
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

#[test]
fn exceeded_quota_is_timed_anew_once_a_wrong_clock_is_corrected() {
    let mut snapshot = snapshot(&cluster("bb- ---", &[FAILING, OVER_QUOTA]));
    let message = "exceeded quota: gpus".to_owned();
    snapshot.create_failure = Some(CreateFailure::new(Kind::Pod, message));
    for (seconds, expected) in [(60, NOW), (-300, NOW), (-301, at(-301))] {
        let result = reconcile_at(&snapshot, seconds, |_| None);
        // The status is written in any case, because the message of `ReplicaFailure` is new.
        let since = &result.status()["record"]["overQuotaTime"];
        assert_eq!(*since, json!(expected), "{seconds}");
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
            Reason::Removal("group_scaled_down"),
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
    assert!(written(&result, Reason::Removal("group_scaled_down")).is_empty());
}

#[test]
fn scaled_down_leader_is_deleted_only_if_it_is_ours_and_the_cache_is_current() {
    let cache = || cluster("--- bbb bbb", &[FAILING]);
    let deletion = |cache: &Cache| {
        steps_for(
            &reconcile_after_apply(cache),
            Reason::Removal("group_scaled_down"),
        )
    };
    let steps = deletion(&cache());
    assert_requires_current(
        Kind::StatefulSet,
        &steps,
        Reason::Removal("group_scaled_down"),
    );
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
fn status_names_the_unready_groups_of_a_rollout_starting_with_old_ones() {
    for (groups, end) in [
        ("nO", "1 ready; not ready: demo-0"),
        ("nN", "1 ready"),
        ("no", "0 ready; not ready: demo-1, demo-0"),
    ] {
        let result = reconcile_at(&running(default_lws(), (2, 0), groups), 0, |_| None);
        let conditions = result.conditions();
        let reconciling = conditions.iter().find(|c| c.type_ == "Reconciling");
        assert!(
            reconciling.unwrap().message.ends_with(end),
            "{reconciling:?}"
        );
    }
}

#[test]
fn surge_lacks_capacity_only_if_its_new_groups_lack_nodes_or_quota() {
    let surge = |revision: &str| owned_leader(2).revision(revision);
    for (pod, conditions, expected) in [
        (Some(unschedulable(surge("new"))), vec![], true),
        (Some(unschedulable(surge("old"))), vec![], false),
        (Some(surge("new").on_node("node")), vec![], false),
        (None, vec![], false),
        (None, vec![OVER_QUOTA], true),
    ] {
        let mut cache = cluster("bbb bbb", &conditions);
        if let Some(pod) = pod.clone() {
            cache.put(pod);
        }
        let snapshot = observe(&key("demo"), &cache).unwrap();
        let sts = snapshot.leader_sts.as_deref().unwrap();
        let state = sts_state(&snapshot, sts, limits_for(2), "new", &Timers::new(NOW));
        assert_eq!(
            state.surge_lacks_capacity, expected,
            "{pod:?} {conditions:?}"
        );
    }
}

#[test]
fn old_group_keeps_its_nodes_during_its_first_unready_minute() {
    // The group has been unready since second 0. The last one has never finished loading.
    for (created, now, wait) in [(-600, 10, Some(50)), (-600, 60, None), (-5, 10, None)] {
        let mut cache = cluster("bbb", &[]);
        let old = owned_leader(0).on_node("node").created_at(at(created));
        cache.put(old.unready_since(NOW));
        cache.put(unschedulable(owned_leader(2).revision("new")));
        let snapshot = observe(&key("demo"), &cache).unwrap();
        let sts = snapshot.leader_sts.as_deref().unwrap();
        let timers = Timers::new(at(now));
        let state = sts_state(&snapshot, sts, limits_for(2), "new", &timers);
        assert_eq!(
            state.surge_lacks_capacity,
            wait.is_none(),
            "{created} {now}"
        );
        let delay = timers.requeue_after();
        assert_eq!(delay.map(|it| it.as_secs()), wait);
    }
}

#[test]
fn missing_claim_of_the_surge_replaces_no_revision_that_has_been_available() {
    for (was_available, expected) in [("old", false), ("new", true)] {
        let mut cache = cluster("bbb bbb", &[("ReplicaFailure", "True", "ClaimMissing")]);
        let claims = json!({"resourceClaims": [{"name": "c", "resourceClaimTemplateName": "t"}]});
        cache.put(owned_leader(2).revision("new").spec(claims));
        let mut snapshot = observe(&key("demo"), &cache).unwrap();
        Arc::make_mut(&mut snapshot.lws)
            .status
            .ever_available_revisions = vec![was_available.to_owned()];
        let sts = snapshot.leader_sts.as_deref().unwrap();
        let state = sts_state(&snapshot, sts, limits_for(2), "new", &Timers::new(NOW));
        assert_eq!(state.surge_lacks_capacity, expected, "{was_available}");
    }
}

#[test]
fn surge_group_without_capacity_is_reported_with_the_remedy() {
    let surge_evictions = json!({"disruptionPolicy": {"waitForReplacementSeconds": 100}});
    for (replicas, spec, eviction_surge, has_remedy) in [
        (1, json!({}), 0, true),
        (2, json!({}), 0, false),
        (1, surge_evictions.clone(), 0, true),
        (1, surge_evictions, 1, false),
    ] {
        let mut cache = cluster("bbb uuu", &[]);
        cache.put(demo().replicas(replicas).max_surge(1).spec(spec));
        let sts = leader_sts("demo").replicas(2);
        cache.put(sts.annotation(annotation::SURGE_EVICTION_REPLICAS, eviction_surge));
        let result = reconcile_at(&observe(&key("demo"), &cache).unwrap(), 0, |_| None);
        let conditions = result.conditions();
        let message = &find_true(&conditions, "Progressing").unwrap().message;
        assert_eq!(
            message.contains("set maxSurge to 0"),
            has_remedy,
            "{message}"
        );
        assert_eq!(message.split(". ").count(), 3, "{message}");
    }
}

#[test]
fn failing_revision_is_not_advised_to_replace_old_groups() {
    let mut cache = cluster("bbb uuu", &[]);
    let set = demo().replicas(1).max_surge(1);
    cache.put(set.clone());
    cache.put(leader_sts("demo").replicas(2));
    let mut snapshot = observe(&key("demo"), &cache).unwrap();
    let revision = key_of(&snapshot.lws);
    let failing = json!([{"revision": revision, "reason": "ImagePullError"}]);
    snapshot.lws = set
        .status(json!({"failingRevisions": failing}))
        .build()
        .into();
    let conditions = reconcile_at(&snapshot, 0, |_| None).conditions();
    let message = &find_true(&conditions, "Progressing").unwrap().message;
    assert!(message.contains("correct its template"), "{message}");
}

#[test]
fn larger_groups_are_not_advised_to_replace_old_ones_under_a_quota() {
    for (is_larger, expected) in [(false, "at least 1"), (true, "or undo the rollout")] {
        let mut snapshot = running(default_lws(), (2, 2), "OO");
        snapshot.non_serving_groups.needs_more_capacity = is_larger;
        let denial = "pods \"demo-2\" is forbidden: exceeded quota: gpus".to_owned();
        snapshot.create_failure = Some(CreateFailure::new(Kind::Pod, denial));
        let conditions = reconcile_at(&snapshot, 0, |_| None).conditions();
        let message = &find_true(&conditions, "QuotaExceeded").unwrap().message;
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn only_a_lasting_rejection_moves_a_missing_leader_to_the_new_template() {
    let unreachable = "failed calling webhook \"policy\": timeout";
    for (groups, conditions, message, was_available, expected) in [
        ("--- ---", vec![FAILING], "denied", "old", true),
        ("--- ---", vec![], "", "old", false),
        ("bbb ---", vec![FAILING], "denied", "old", false),
        ("--- ---", vec![FAILING], unreachable, "old", false),
        ("--- ---", vec![FAILING, OVER_QUOTA], "", "old", false),
        ("--- ---", vec![FAILING, OVER_QUOTA], "", "new", true),
    ] {
        let mut cache = cluster(groups, &conditions);
        let strategy = json!({"updateStrategy": {"rollingUpdate": {"partition": 1}}});
        cache.put(leader_sts("demo").replicas(2).spec(strategy));
        let mut snapshot = observe(&key("demo"), &cache).unwrap();
        let status = &mut Arc::make_mut(&mut snapshot.lws).status;
        status.ever_available_revisions = vec![was_available.to_owned()];
        if status.record.write_failure.is_some() {
            let failure = lws_status::conditions::ConditionDetail::new("FailedCreate", message);
            status.record.write_failure = Some(lws_status::record::write_failure(&failure));
        }
        let sts = snapshot.leader_sts.as_deref().unwrap();
        let state = sts_state(&snapshot, sts, limits_for(2), "new", &Timers::new(NOW));
        assert_eq!(
            state.rejects_old_leaders, expected,
            "{groups} {conditions:?} {message}"
        );
    }
}

#[test]
fn pod_that_lacks_its_claim_is_annotated_once_per_interval() {
    let mut cache = cluster("bbb bbb", &[("ReplicaFailure", "True", "ClaimMissing")]);
    let claims = json!({"resourceClaims": [{"name": "c", "resourceClaimTemplateName": "gpus"}]});
    let pod = worker("demo", 1, 2).size(3).spec(claims);
    let stamped = pod.clone().annotation(annotation::CREATE_RETRY, NOW);
    for (pod, seconds, is_due) in [(&pod, 0, true), (&stamped, 9, false), (&stamped, 10, true)] {
        cache.put(pod.clone());
        let mut snapshot = snapshot(&cache);
        snapshot.blocked_pods = cache.blocked_pods(cache.lws(&key("demo")).unwrap());
        let result = reconcile_at(&snapshot, seconds, |_| None);
        let expected = Vec::from_iter(is_due.then_some("Pod demo-1-2"));
        assert_eq!(
            written(&result, Reason::CreateRetried),
            expected,
            "{seconds}"
        );
    }
}
