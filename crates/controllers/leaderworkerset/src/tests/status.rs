//! Group states and conditions with `groupIdentity: Ordinal`.
//!
//! The fixture is [`default_lws`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;

use lws_api::names::annotation;
use lws_cache::Cache;
use lws_fixtures::{CacheExt, NOW, StepExt, cached_map, default_lws, demo, pod, rejecting};
use lws_model::{Kind, Phase, Pod, StatefulSet, Timers};
use lws_plan::outcome::{Outcome, StepResult};
use lws_status::conditions::find_true;
use serde_json::{Value, json};

use super::fixture::{
    Replicas, add_group, converged, key_of, reconcile, reconcile_at, reconcile_with, running,
    steady_state, store_status, two_ready_groups,
};
use crate::ordinal::groups::{self, OrdinalGroup};
use crate::{CreateFailure, LwsSnapshot, observe, plan, plan_status};

fn groups_of(snapshot: &LwsSnapshot) -> Vec<OrdinalGroup> {
    groups::groups(
        snapshot,
        &key_of(&snapshot.lws),
        |_| false,
        &Timers::new(NOW),
    )
}

fn exhaust(leader: &mut Arc<Pod>) {
    let annotations = json!({annotation::RESTART_BUDGET_EXHAUSTED: "true"});
    Arc::make_mut(leader).meta.annotations = cached_map(annotations);
}

#[test]
fn group_state_depends_on_leader_and_workers() {
    let ready_and_updated = |change: fn(&mut Pod, &mut StatefulSet)| {
        let mut snapshot = running(default_lws(), Replicas(1).partition(1), "N");
        let workers = Arc::make_mut(snapshot.stateful_sets.values_mut().next().unwrap());
        change(Arc::make_mut(&mut snapshot.leaders[0]), workers);
        let group = groups_of(&snapshot)[0];
        (group.is_ready, group.is_updated)
    };
    assert_eq!(ready_and_updated(|_, _| {}), (true, true));
    let recreated = ready_and_updated(|leader, _| leader.meta.uid = "recreated".into());
    assert_eq!(recreated, (false, false), "workers of a previous leader");
    let unready: [fn(&mut Pod, &mut StatefulSet); 4] = [
        |_, workers| workers.status.available = 1,
        |_, workers| workers.status.update_revision = "x".into(),
        |leader, _| leader.phase = Phase::Pending,
        |leader, _| leader.ready = false,
    ];
    for (row, change) in unready.into_iter().enumerate() {
        assert_eq!(ready_and_updated(change), (false, true), "row {row}");
    }
}

#[test]
fn only_a_leader_created_with_size_one_needs_no_workers() {
    for (size, expected) in [("3", false), ("1", true)] {
        let mut snapshot = running(default_lws(), Replicas(1).partition(1), "N");
        snapshot.stateful_sets.clear();
        let annotations = cached_map(json!({annotation::SIZE: size}));
        Arc::make_mut(&mut snapshot.leaders[0]).meta.annotations = annotations;
        let group = groups_of(&snapshot)[0];
        let state = [group.is_ready, group.is_updated, group.is_complete];
        assert_eq!(state, [expected; 3], "size {size}");
    }
}

#[test]
fn mislabeled_leaders_are_ignored_and_logged() {
    let mut snapshot = steady_state();
    for (name, index) in [
        ("demo-7", "7"),
        ("demo-x", "x"),
        ("demo-n", "-1"),
        ("stray", "1"),
    ] {
        let labels = json!({"leaderworkerset.sigs.k8s.io/name": "demo", "leaderworkerset.sigs.k8s.io/group-index": index});
        snapshot
            .leaders
            .push(Arc::new(pod(name).labels(labels).size(3).unready().build()));
    }
    let states = groups::states(&groups_of(&snapshot), 2);
    assert_eq!(Vec::from_iter(states.into_keys()), [0, 1]);
    let result = reconcile(&snapshot);
    assert_eq!(
        result.plan.plan.warnings,
        [
            r#"leader pod ns/demo-x has group index "x""#,
            r#"leader pod ns/demo-n has group index "-1""#
        ]
    );
    assert!(result.writes().is_empty() && result.status_writes().is_empty());
}

#[test]
fn replicas_come_from_the_write_response() {
    let snapshot = two_ready_groups(default_lws());
    let replicas = |response: Option<Value>| {
        let outcome = Outcome {
            results: vec![response.map_or(StepResult::Skipped, StepResult::Performed)],
            ..Outcome::default()
        };
        let status_plan = plan_status(&snapshot, &plan(&snapshot, NOW), &outcome, NOW);
        status_plan.steps[0].body()["status"]["replicas"].clone()
    };
    assert_eq!(replicas(None), 2, "as of the snapshot");
    assert_eq!(replicas(Some(json!({"status": {"replicas": 7}}))), 7);
    assert_eq!(
        replicas(Some(json!({}))),
        Value::Null,
        "a new StatefulSet has no status"
    );
    assert_eq!(
        replicas(Some(json!({"status": {"replicas": i64::MAX}}))),
        Value::Null
    );
}

/// Returns the types of the true conditions that tools such as Helm and Flux read.
fn health(status: &Value) -> Vec<&str> {
    let conditions = status["conditions"].as_array().unwrap().iter();
    conditions
        .filter(|condition| condition["status"] == "True")
        .filter_map(|condition| condition["type"].as_str())
        .filter(|kind| ["Available", "ReplicaFailure", "Reconciling", "Stalled"].contains(kind))
        .collect()
}

#[test]
fn lws_is_reconciling_until_available_or_stalled() {
    for (groups, partition, exhausted, expected) in [
        ("", 0, None, "Reconciling"),
        ("Nn", 0, None, "Reconciling"),
        ("ON", 0, None, "Reconciling"),
        ("NN", 0, None, "Available"),
        ("ON", 1, None, "Available"),
        ("OO", 2, None, "Available"),
        ("Nn", 0, Some(1), "Stalled"),
        ("On", 0, Some(1), "Stalled"),
        ("oN", 1, Some(0), "Stalled"),
        // The rollout or the scale-down removes the exhausted group.
        ("oO", 0, Some(0), "Reconciling"),
        ("Nnn", 0, Some(2), "Reconciling"),
    ] {
        let object = demo().replicas(2).partition(partition).build();
        let mut snapshot = running(object, Replicas(2).partition(partition), groups);
        if let Some(index) = exhausted {
            exhaust(&mut snapshot.leaders[index]);
        }
        assert_eq!(
            health(&reconcile(&snapshot).status()),
            [expected],
            "{groups}"
        );
    }
}

#[test]
fn rejected_children_are_a_replica_failure() {
    let new = super::fixture::without_children(default_lws());
    let mut ready = two_ready_groups(default_lws());
    ready.service = None;
    for (snapshot, kind) in [
        (&new, "ControllerRevision"),
        (&new, "StatefulSet"),
        (&ready, "Service"),
    ] {
        let status = reconcile_with(snapshot, rejecting(kind)).status();
        assert_eq!(health(&status), ["ReplicaFailure", "Reconciling"], "{kind}");
    }
}

#[test]
fn varying_error_messages_do_not_rewrite_the_status() {
    let mut snapshot = steady_state();
    snapshot.service = None;
    let first = reconcile_with(&snapshot, rejecting("Service"));
    store_status(&mut snapshot, &first);
    snapshot.reported_write = first.status_plan.reported_write;
    let retry = |snapshot: &LwsSnapshot| {
        reconcile_with(snapshot, |request| {
            let mut failure = rejecting("Service")(request)?;
            failure.message = "request 2 denied".to_owned();
            Some(failure)
        })
    };
    assert!(retry(&snapshot).status_writes().is_empty());
    assert_eq!(health(&reconcile(&snapshot).status()), ["Available"]);

    let reports_latest_error = |snapshot: &LwsSnapshot| {
        retry(snapshot)
            .status()
            .to_string()
            .contains("request 2 denied")
    };
    let mut edited = snapshot.clone();
    Arc::make_mut(&mut edited.lws).meta.generation += 1;
    assert!(reports_latest_error(&edited));
    let mut other_write = snapshot.clone();
    other_write.reported_write = reconcile_with(
        &super::fixture::without_children(default_lws()),
        rejecting("StatefulSet"),
    )
    .status_plan
    .reported_write;
    assert!(reports_latest_error(&other_write));
}

#[test]
fn exceeded_quota_is_timed_apart_from_other_failures() {
    let mut snapshot = steady_state();
    for (second, pod_error, is_service_denied, expected) in [
        (0, "denied by a webhook", false, None),
        (60, "exceeded quota: gpus", false, Some(60)),
        (70, "exceeded quota: memory", false, Some(60)),
        (80, "exceeded quota: memory", true, Some(60)),
        (90, "denied by a webhook", true, None),
    ] {
        snapshot.create_failure = Some(CreateFailure::new(Kind::Pod, pod_error.to_owned()));
        if is_service_denied {
            snapshot.service = None;
        }
        let result = reconcile_at(&snapshot, second, rejecting("Service"));
        store_status(&mut snapshot, &result);
        let quota = find_true(&snapshot.lws.status.conditions, "QuotaExceeded");
        let since = quota.map(|quota| quota.last_transition_time.0.as_second());
        assert_eq!(since, expected, "at {second}s");
    }
}

#[test]
fn exhausted_group_sets_degraded() {
    let mut snapshot = converged(running(default_lws(), Replicas(2).partition(0), "N"));
    add_group(&mut snapshot, 1, "old", false);
    exhaust(&mut snapshot.leaders[1]);
    let degraded = reconcile(&snapshot).condition("Degraded").unwrap();
    assert_eq!(degraded, "True ReplicaRestartBudgetExceeded");
}

#[test]
fn groups_beyond_the_replica_count_are_ignored() {
    for (indexes, expected) in [
        (vec![3, 1, 0], vec![0, 1, 3]),
        (vec![3, 0, 2, 5, 6, 7, 4], vec![0, 2, 3]),
    ] {
        let mut snapshot = running(default_lws(), Replicas(4).partition(0), "");
        for index in indexes {
            add_group(&mut snapshot, index, "old", true);
        }
        let groups = groups::groups(&snapshot, "old", |_| false, &Timers::new(NOW));
        let states = groups::states(&groups, 4);
        assert_eq!(states.into_keys().collect::<Vec<_>>(), expected);
    }
}

#[test]
fn unschedulable_leaders_are_reported_whenever_their_number_changes() {
    let mut snapshot = steady_state();
    let ready = snapshot.leaders.clone();
    for (count, status, reason, warnings) in [
        (2, "True", "GroupUnschedulable", 1),
        (2, "True", "GroupUnschedulable", 0),
        (1, "True", "GroupUnschedulable", 1),
        (0, "False", "GroupsProgressing", 0),
    ] {
        snapshot.leaders.clone_from(&ready);
        for leader in snapshot.leaders.iter_mut().take(count).map(Arc::make_mut) {
            leader.phase = Phase::Pending;
            leader.scheduling_failed = true;
        }
        let mut cache = Cache::default();
        cache.put(&snapshot.lws);
        cache.relist(&snapshot.leaders);
        snapshot.pending = observe(snapshot.lws.key(), &cache).unwrap().pending;
        let result = reconcile(&snapshot);
        let steps = result.status_plan.steps.iter();
        let events = steps.flat_map(|step| &step.on_success);
        let events = events.filter(|event| event.reason == "GroupUnschedulable");
        assert_eq!(events.count(), warnings);
        let conditions = &mut Arc::make_mut(&mut snapshot.lws).status.conditions;
        if !result.status_plan.steps.is_empty() {
            *conditions = result.conditions();
        }
        let found = conditions
            .iter()
            .find(|c| c.type_ == "Progressing")
            .unwrap();
        assert_eq!((&*found.status, &*found.reason), (status, reason));
        assert_eq!(found.message.contains(&format!("{count} group")), count > 0);
    }
}

#[test]
fn only_a_failure_to_create_pods_is_repeated_as_an_event() {
    for (kind, expected) in [(Kind::Pod, true), (Kind::StatefulSet, false)] {
        let mut snapshot = steady_state();
        let message = "exceeded quota".to_owned();
        snapshot.create_failure = Some(CreateFailure::new(kind, message));
        let result = reconcile(&snapshot);
        let mut events = result.status_plan.steps[0].on_success.iter();
        assert_eq!(events.any(|event| event.reason == "FailedCreate"), expected);
    }
}
