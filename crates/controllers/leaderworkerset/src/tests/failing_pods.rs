//! The condition `PodsFailing`, the warnings for failures, and the state that they lead to.
//!
//! The fixture is [`default_lws`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods.

use std::sync::Arc;

use lws_cache::Cache;
use lws_fixtures::evictions::{cluster, with_surge_eviction};
use lws_fixtures::{Builder, CacheExt, NOW, at, default_lws, demo, key, worker};
use lws_model::Pod;
use lws_plan::events::EventType;
use lws_policies::disruption::surge_evictions::SurgeEvictions;
use lws_status::conditions::{PODS_FAILING, RECONCILING, find};
use serde_json::{Value, json};

use super::fixture::{Reconciled, Replicas, key_of, reconcile, running, store_status};
use crate::{LwsSnapshot, observe};

fn waiting(list: &str, reason: &str) -> Builder<Pod> {
    let state = json!({"waiting": {"reason": reason, "message": "why"}});
    let status = json!({list: [{"name": "c", "restartCount": 0, "state": state}]});
    worker("demo", 1, 2)
        .revision(&key_of(&default_lws()))
        .status(status)
}

/// Returns `Kind Reason: note` for each warning of the status write.
fn warnings(result: &Reconciled) -> Vec<String> {
    let steps = result.status_plan.steps.iter();
    steps
        .flat_map(|step| &step.on_success)
        .filter(|event| event.type_ == EventType::Warning)
        .map(|event| {
            let kind = event.regarding.target.kind.name();
            format!("{kind} {}: {}", event.reason, event.note)
        })
        .collect()
}

fn condition(kind: &str, status: &str, since: i64) -> Value {
    json!({"type": kind, "status": status, "reason": "Test", "message": "",
        "lastTransitionTime": at(since)})
}

fn crash(revision: &str, second: i64) -> Value {
    json!({"group": "1", "revision": revision, "pod": "demo-1-2", "node": "n", "container": "c",
        "reason": "OOMKilled", "exitCode": 137, "time": at(second)})
}

/// Returns a set that has been unavailable since second 10. Its group 1 is not ready.
fn unavailable(failures: &[Value]) -> LwsSnapshot {
    let status = json!({"conditions": [condition("Available", "False", 10)]});
    let mut snapshot = running(
        demo().status(status).build(),
        Replicas(2).partition(0),
        "Nn",
    );
    for leader in &mut snapshot.leaders {
        Arc::make_mut(leader).meta.creation_timestamp = Some(at(0));
    }
    snapshot.failures = serde_json::from_value(json!(failures)).unwrap();
    snapshot
}

#[test]
fn blocked_container_is_named_and_warned_of_once() {
    for (list, reason, state) in [
        ("containerStatuses", "ImagePullBackOff", "ImagePullError"),
        ("containerStatuses", "InvalidImageName", "ImagePullError"),
        ("initContainerStatuses", "ErrImagePull", "ImagePullError"),
        (
            "containerStatuses",
            "CreateContainerConfigError",
            "ContainerError",
        ),
    ] {
        let mut snapshot = unavailable(&[]);
        snapshot.blocked_pods = vec![waiting(list, reason).shared()];
        let result = reconcile(&snapshot);
        assert_eq!(result.status()["state"], state);
        assert_eq!(
            result.condition(PODS_FAILING),
            Some(format!("True {state}"))
        );
        let note = format!("Container c of pod demo-1-2 is waiting ({reason}): why");
        assert_eq!(
            warnings(&result),
            [format!("LeaderWorkerSet PodsFailing: {note}")]
        );
        store_status(&mut snapshot, &result);
        assert_eq!(reconcile(&snapshot).status_plan.steps, []);

        snapshot.blocked_pods.clear();
        let result = reconcile(&snapshot);
        assert_eq!(result.condition(PODS_FAILING), None);
        assert_eq!(result.status()["state"], "PartlyAvailable");
    }
}

#[test]
fn set_is_reconciled_whenever_the_cause_of_a_blocked_pod_changes() {
    let pod = |reason| waiting("containerStatuses", reason).version(1);
    let mut cache = Cache::default();
    cache.put(default_lws());
    cache.put(pod("PodInitializing"));
    for (pod, is_triggered, is_blocked) in [
        (pod("ContainerCreating"), false, false),
        (pod("ErrImagePull"), true, true),
        (pod("ErrImagePull").on_node("n"), false, true),
        (pod("ImagePullBackOff"), false, true),
        (pod("CreateContainerError"), true, true),
        (pod("ImagePullBackOff").terminating(), true, false),
    ] {
        let triggers = cache.put(pod.clone());
        assert_eq!(triggers.lws.contains(&key("demo")), is_triggered, "{pod:?}");
        let snapshot = observe(&key("demo"), &cache).unwrap();
        assert_eq!(!snapshot.blocked_pods.is_empty(), is_blocked, "{pod:?}");
    }
}

#[test]
fn crashes_are_a_loop_only_if_the_current_revision_repeats_them_without_recovering() {
    let current = &key_of(&default_lws());
    let twice = [crash(current, 20), crash(current, 30)];
    let without_exit = |reason: &str| {
        let patch = json!({"reason": reason, "container": null, "exitCode": null});
        twice
            .clone()
            .map(|it| lws_fixtures::merged(it, patch.clone()))
    };
    for (failures, expected) in [
        (twice.clone(), "CrashLoop"),
        (without_exit("StartupDeadlineExceeded"), "CrashLoop"),
        (without_exit("UnexpectedAdmissionError"), "CrashLoop"),
        (without_exit("Evicted"), "CrashLoop"),
        (without_exit("Deleted"), "PartlyAvailable"),
        (without_exit("NodeLost"), "PartlyAvailable"),
        (
            without_exit("WorkloadEvictedDueToPreempted"),
            "PartlyAvailable",
        ),
        (
            without_exit("WorkloadEvictedDueToDeactivated"),
            "PartlyAvailable",
        ),
        (
            without_exit("WorkloadEvictedDueToPodsReadyTimeout"),
            "CrashLoop",
        ),
        (without_exit("PreemptionByScheduler"), "PartlyAvailable"),
        // The set was available between the two.
        ([crash(current, 5), crash(current, 30)], "PartlyAvailable"),
        // The user has replaced the template that crashed.
        ([crash("old", 20), crash("old", 30)], "PartlyAvailable"),
    ] {
        let result = reconcile(&unavailable(&failures));
        assert_eq!(result.status()["state"], expected, "{failures:?}");
    }

    // Group 0 has replaced the crashed group, and group 1 is unready for another reason.
    let mut snapshot = unavailable(&twice);
    let replacement = Arc::make_mut(&mut snapshot.leaders[0]);
    replacement.meta.creation_timestamp = Some(at(31));
    assert_eq!(reconcile(&snapshot).condition(PODS_FAILING), None);
}

#[test]
fn ordinal_surge_group_does_not_hide_the_crashes_of_a_desired_group() {
    let conditions = [
        condition("Available", "True", -800),
        condition("SurgeEviction", "True", -50),
    ];
    let set = with_surge_eviction(1)
        .status(json!({"conditions": conditions}))
        .build();
    for (groups, crashed, seconds, expected) in [
        ("loading ready", "0", [-20, -10], "CrashLoop"),
        ("loading just-ready", "0", [-20, -10], "CrashLoop"),
        // One crash is from before the surge eviction.
        ("loading ready", "0", [-60, -10], "SurgeEviction"),
        // The group that crashed has recovered, or is only the surge group.
        ("just-ready ready", "0", [-20, -10], "SurgeEviction"),
        ("loading just-ready", "1", [-20, -10], "SurgeEviction"),
        ("ready@-50 loading", "1", [-20, -10], "SurgeEviction"),
    ] {
        let cache = cluster(&set, 1, groups);
        let mut snapshot = running(set.clone(), Replicas(2).partition(0), "");
        snapshot.leaders = cache.leaders_of(set.key()).cloned().collect();
        snapshot.surge_evictions = SurgeEvictions::observe(&set, &cache);
        for second in seconds {
            let mut failure = crash(&key_of(&set), second);
            failure["group"] = json!(crashed);
            snapshot
                .failures
                .push(serde_json::from_value(failure).unwrap());
        }
        let result = reconcile(&snapshot);
        assert_eq!(result.status()["state"], expected, "{groups} {seconds:?}");
        assert!(result.condition("Available").unwrap().starts_with("True"));
    }
}

#[test]
fn each_failure_except_an_eviction_leaves_one_warning_on_the_set_and_its_parent() {
    let eviction =
        json!({"group": "0", "pod": "demo-0", "reason": "EvictionByEvictionAPI", "time": at(21)});
    let mut snapshot = unavailable(&[crash("r", 20), eviction]);
    let child = demo().controlled_by("DisaggregatedSet", "pd", "pd-uid");
    Arc::make_mut(&mut snapshot.lws).meta.controller_ref = child.build().meta.controller_ref;
    let result = reconcile(&snapshot);
    let note = "Pod demo-1-2 on node n failed (OOMKilled, container c, exit code 137)";
    assert_eq!(
        warnings(&result),
        ["LeaderWorkerSet", "DisaggregatedSet"].map(|kind| format!("{kind} GroupFailed: {note}"))
    );
    let events = &result.status_plan.steps[0].on_success;
    let evicted = events
        .iter()
        .find(|it| it.reason == "GroupEvicted")
        .unwrap();
    assert_eq!(
        evicted.note,
        "An eviction was requested for group 0, and removed pod demo-0"
    );
    store_status(&mut snapshot, &result);
    snapshot.leaders.clear();
    assert_eq!(warnings(&reconcile(&snapshot)), [""; 0]);
}

#[test]
fn rollout_lasts_until_its_last_group_is_ready() {
    for (update_ended, expected) in [(20, "RollingOut"), (5, "PartlyAvailable")] {
        let mut snapshot = unavailable(&[]);
        let ended = condition("UpdateInProgress", "False", update_ended);
        let conditions = &mut Arc::make_mut(&mut snapshot.lws).status.conditions;
        conditions.push(serde_json::from_value(ended).unwrap());
        assert_eq!(reconcile(&snapshot).status()["state"], expected);
    }
}

#[test]
fn new_child_of_a_disaggregated_set_has_no_outage_while_it_starts() {
    let failure = [crash("r", 20)];
    for (is_child, created, failures, expected) in [
        (true, 10, &[][..], "Starting"),
        (true, 9, &[], "NotServing"),
        (true, 21, &failure, "NotServing"),
        (false, 10, &[], "NotServing"),
    ] {
        let status = json!({"conditions": [condition("Available", "False", 10)]});
        let mut lws = demo().status(status);
        if is_child {
            lws = lws.controlled_by("DisaggregatedSet", "pd", "pd-uid");
        }
        let mut snapshot = running(lws.build(), Replicas(2).partition(0), "nn");
        for leader in &mut snapshot.leaders {
            Arc::make_mut(leader).meta.creation_timestamp = Some(at(created));
        }
        snapshot.failures = serde_json::from_value(json!(failures)).unwrap();
        let state = reconcile(&snapshot).status()["state"].clone();
        assert_eq!(state, expected, "{is_child} {created}");
    }
}

#[test]
fn group_that_stops_being_ready_is_named() {
    let conditions = reconcile(&unavailable(&[])).conditions();
    let message = &find(&conditions, RECONCILING).unwrap().message;
    assert!(message.ends_with("; not ready: demo-1"), "{message}");
}

fn seconds_ago(seconds: i64) -> jiff::Timestamp {
    NOW - jiff::SignedDuration::from_secs(seconds)
}

#[test]
fn stuck_pod_is_named_a_minute_after_its_deadline_and_warned_of_once() {
    let running = worker("demo", 1, 2).on_node("n");
    let held_by_finalizer = running
        .clone()
        .phase("Failed")
        .metadata(json!({"finalizers": ["a.io/job"]}));
    for (pod, remedy) in [
        (running, "reboot the node"),
        (held_by_finalizer, "a.io/job"),
    ] {
        let mut cache = Cache::default();
        cache.put(default_lws());
        cache.put(pod.clone());
        let mut overdue_by = |seconds| {
            let triggers = cache.put(pod.clone().terminating_at(seconds_ago(seconds)));
            assert!(triggers.lws.contains(&key("demo")));
            observe(&key("demo"), &cache).unwrap().stuck_pods
        };
        let mut snapshot = unavailable(&[]);
        snapshot.stuck_pods = overdue_by(59);
        let delay = reconcile(&snapshot).status_plan.requeue_after;
        assert_eq!(delay.unwrap().as_secs(), 1);
        assert_eq!(reconcile(&snapshot).condition("PodsStuck"), None);

        snapshot.stuck_pods = overdue_by(60);
        let result = reconcile(&snapshot);
        assert_eq!(result.status()["state"], "PodsStuck");
        let warning = warnings(&result).concat();
        assert!(warning.contains("Pod demo-1-2 is stuck terminating on node n"));
        assert!(warning.contains(remedy), "{warning}");
        store_status(&mut snapshot, &result);
        assert_eq!(reconcile(&snapshot).status_plan.steps, []);
    }
}

#[test]
fn missing_sandbox_is_named_only_after_the_time_of_a_long_pull() {
    for (seconds, is_named) in [(599, false), (600, true)] {
        let conditions = json!([{"type": "PodReadyToStartContainers", "status": "False"}]);
        let pod = waiting("containerStatuses", "ContainerCreating")
            .on_node("n")
            .created_at(seconds_ago(seconds));
        let pod = pod.status(json!({"phase": "Pending", "conditions": conditions}));
        let mut snapshot = unavailable(&[]);
        snapshot.blocked_pods = vec![pod.shared()];
        let result = reconcile(&snapshot);
        assert_eq!(
            result.status().to_string().contains("no sandbox on node n"),
            is_named
        );
        assert!(warnings(&result).is_empty());
    }
}

#[test]
fn failing_revision_is_named_with_its_remedy_if_an_older_one_has_been_available() {
    let key = key_of(&default_lws());
    for (working, expected) in [(json!(["old"]), true), (json!([]), false)] {
        let failing = json!([{"revision": key, "reason": "ImagePullError", "time": at(0)}]);
        let lws = demo()
            .spec(json!({"capacityPolicy": {}}))
            .status(json!({"everAvailableRevisions": working, "failingRevisions": failing}));
        let mut snapshot = running(lws.build(), Replicas(2).partition(0), "nn");
        snapshot.blocked_pods = vec![waiting("containerStatuses", "ImagePullBackOff").shared()];

        let warnings = warnings(&reconcile(&snapshot)).concat();
        assert!(warnings.contains("ImagePullBackOff"), "{warnings}");
        let remedy = format!("Revision {key} is failing; fix or undo it");
        assert_eq!(warnings.contains(&remedy), expected, "{warnings}");
    }
}
