//! Detection of the failures that recreate a group.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`. The n-th pod created has the UID `<name>#<n>`. In test
//! names, `after_start` is the restart policy `RecreateGroupAfterStart`.

use lws_api::names::{EXHAUSTED_FINALIZER, annotation, label};
use lws_fixtures::{CacheExt, owner};
use lws_model::{Kind, Uid};
use lws_plan::Reason;
use lws_resources::service::replica_service;
use serde_json::{Value, json};

use super::fixture::{
    Fixture, Reconciled, assert_no_op, assert_waits, restarted, running_group, time,
};

fn policy(policy: &str) -> Value {
    json!({"leaderWorkerTemplate": {"restartPolicy": policy}})
}

fn after_start() -> Fixture {
    Fixture::running(policy("RecreateGroupAfterStart"))
}

/// Asserts that group 0 is recreated because of `pod`.
#[track_caller]
fn assert_recreated(result: &Reconciled, pod: &str) {
    assert_eq!(result.writes(), ["delete Pod x-0"]);
    let events = result.events();
    assert_eq!(events.len(), 1, "{events:?}");
    let expected = format!(
        "RecreateGroup: Worker pod {pod} failed, deleted leader pod x-0 to recreate group 0: "
    );
    assert!(events[0].starts_with(&expected), "{events:?}");
}

#[test]
fn terminating_worker_deletes_the_leader_in_the_foreground() {
    let mut fixture = running_group();
    fixture.terminate(Kind::Pod, "x-0-1");
    let result = fixture.reconcile("x-0");
    assert_recreated(&result, "x-0-1");
    assert_eq!(result.foreground_deletion(), Some("x-0#1"));
}

#[test]
fn default_policy_does_not_wait_for_pending_workers() {
    let mut fixture = running_group();
    fixture.set_phase("x-0-2", "Pending");
    fixture.restart("x-0-1");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
}

#[test]
fn after_start_waits_for_a_pending_worker() {
    let mut fixture = after_start();
    fixture.set_phase("x-0-2", "Pending");
    fixture.restart("x-0-1");
    assert_waits(&fixture.reconcile("x-0"), 10);
    fixture.set_phase("x-0-2", "Running");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
}

#[test]
fn deleted_worker_of_a_released_group_is_no_failure() {
    for (released_at, is_failure) in [(-5, false), (-600, true)] {
        let mut fixture = running_group();
        let (since, released) = (time(-900).to_string(), time(released_at).to_string());
        let entries = json!([{
            "group": "x-1", "replacement": "x-0", "cause": "Eviction", "state": "WaitingForTurn",
            "since": since, "progressTime": since, "reached": "Scheduled", "releaseTime": released,
        }]);
        let annotations = json!({annotation::REPLACEMENTS: entries.to_string()});
        fixture.edit(
            Kind::StatefulSet,
            "x",
            json!({"metadata": {"annotations": annotations}}),
        );
        fixture.terminate(Kind::Pod, "x-0-1");
        let result = fixture.reconcile("x-0");
        assert_eq!(!result.steps().is_empty(), is_failure);
    }
}

/// Reports the `count`-th restart of the init container `download` or `sidecar` of worker 1, which
/// failed at second 0.
fn restart_init(fixture: &mut Fixture, container: &str, count: i32) {
    let declared = json!([{"name": "sidecar", "restartPolicy": "Always"}, {"name": "download"}]);
    let status = json!({"initContainerStatuses": [restarted(container, count)]});
    let patch = json!({"spec": {"initContainers": declared}, "status": status});
    fixture.edit_pod("x-0-1", patch);
}

/// Asserts that a reconcile only records the restarts of worker 1 as ignored.
#[track_caller]
fn assert_forgiven(result: &Reconciled) {
    assert_eq!(result.writes(), ["patch Pod x-0-1"]);
    assert_eq!(result.steps()[0].reason, Reason::RestartIgnored);
}

#[test]
fn after_start_forgives_init_retries_only_before_the_start() {
    for container in ["download", "sidecar"] {
        let mut fixture = after_start();
        fixture.set_phase("x-0-1", "Pending");
        restart_init(&mut fixture, container, 1);
        assert_forgiven(&fixture.reconcile("x-0"));
        fixture.set_phase("x-0-1", "Running");
        // The first reconcile records the start.
        assert_no_op(&fixture.reconcile("x-0"));
        assert_no_op(&fixture.reconcile("x-0"));
        restart_init(&mut fixture, container, 2);
        assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
    }
}

#[test]
fn after_start_forgives_init_retries_that_no_manager_observed() {
    // The regular container of the pod has run since the second `start`.
    for (restart_policy, container, start, is_forgiven) in [
        ("RecreateGroupAfterStart", "download", 0, true),
        ("RecreateGroupAfterStart", "sidecar", 5, true),
        ("RecreateGroupAfterStart", "sidecar", 0, false),
        ("RecreateGroupOnPodRestart", "download", 5, false),
    ] {
        let mut fixture = Fixture::running(policy(restart_policy));
        let state = json!({"running": {"startedAt": time(start).to_string()}});
        let running = json!([{"name": "c", "restartCount": 0, "state": state}]);
        fixture.edit_pod("x-0-1", json!({"status": {"containerStatuses": running}}));
        restart_init(&mut fixture, container, 1);
        let result = fixture.reconcile("x-0");
        if is_forgiven {
            assert_forgiven(&result);
        } else {
            assert_recreated(&result, "x-0-1");
        }
    }
}

#[test]
fn init_retries_are_not_recorded_for_a_group_that_is_never_recreated() {
    let mut fixture = Fixture::running(policy("None"));
    fixture.annotate_lws(annotation::RECREATE_AFTER_START, "true");
    restart_init(&mut fixture, "download", 1);
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn after_start_counts_a_terminating_worker_as_present() {
    let mut fixture = after_start();
    fixture.terminate(Kind::Pod, "x-0-1");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
}

#[test]
fn after_start_counts_a_deleted_worker_unless_it_was_replaced() {
    let mut fixture = after_start();
    fixture.remove(Kind::Pod, "x-0-1");
    assert_recreated(&fixture.clone().reconcile("x-0"), "x-0-1");
    fixture.add_worker(0, 1);
    fixture.set_phase("x-0-1", "Pending");
    let result = fixture.reconcile("x-0");
    assert_no_op(&result);
    assert_eq!(result.requeue_seconds(), None, "the failed pod is gone");
    assert_eq!(fixture.snapshot("x-0").tombstones, []);
}

#[test]
fn after_start_ignores_pending_pods_of_another_leader_or_revision() {
    for metadata in [
        json!({"ownerReferences": owner("StatefulSet", "x-0", "older")}),
        json!({"labels": {label::REVISION: "older"}}),
    ] {
        let mut fixture = after_start();
        fixture.add_worker_with(0, 3, "r", 4);
        fixture.edit_pod(
            "x-0-3",
            json!({"metadata": metadata, "status": {"phase": "Pending"}}),
        );
        fixture.restart("x-0-1");
        assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
    }
}

#[test]
fn skipped_recreation_warns_of_an_unschedulable_pod() {
    let warning = "GroupUnschedulable: Group 0 is not recreated until all its pods have started, \
                   and pod x-0-2 is unschedulable";
    for (reason, events) in [
        ("Unschedulable", vec![warning]),
        ("SchedulerError", vec![warning]),
        ("SchedulingGated", vec![]),
    ] {
        let mut fixture = after_start();
        let conditions = json!([{"type": "PodScheduled", "status": "False", "reason": reason}]);
        fixture.edit_pod(
            "x-0-2",
            json!({"status": {"phase": "Pending", "conditions": conditions}}),
        );
        assert_no_op(&fixture.reconcile("x-0"));
        fixture.restart("x-0-1");
        assert_eq!(fixture.reconcile("x-0").events(), events, "{reason}");
    }
}

#[test]
fn annotation_with_any_value_enables_after_start() {
    for value in ["true", "false", ""] {
        let mut fixture = running_group();
        fixture.annotate_lws(annotation::RECREATE_AFTER_START, value);
        fixture.set_phase("x-0-2", "Pending");
        fixture.restart("x-0-1");
        assert_waits(&fixture.reconcile("x-0"), 10);
    }
}

#[test]
fn after_start_uses_the_size_of_the_group() {
    let mut fixture = Fixture::new(
        json!({"leaderWorkerTemplate": {"restartPolicy": "RecreateGroupAfterStart", "size": 4}}),
    );
    fixture.add_group_with(0, "r", 4);
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"size": 2}}));
    fixture.terminate(Kind::Pod, "x-0-3");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-3");
}

#[test]
fn malformed_size_annotation_falls_back_to_the_revision() {
    let mut fixture = after_start();
    fixture.annotate("x-0-1", annotation::SIZE, "many");
    fixture.restart("x-0-1");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
}

#[test]
fn worker_of_another_revision_is_ignored() {
    let mut fixture = running_group();
    fixture.add_revision("r2", 2);
    fixture.label("x-0", label::REVISION, "r2");
    fixture.terminate(Kind::Pod, "x-0-1");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn worker_of_the_previous_leader_is_ignored() {
    let mut fixture = running_group();
    fixture.terminate(Kind::StatefulSet, "x-0");
    fixture.terminate(Kind::Pod, "x-0-1");
    fixture.add_leader(0);
    // The old worker StatefulSet still exists.
    assert_waits(&fixture.reconcile("x-0"), 1);
}

#[test]
fn failures_are_ignored_while_the_leader_terminates() {
    let mut fixture = running_group();
    fixture.terminate(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.terminate(Kind::Pod, "x-0-1");
    fixture.restart("x-0-2");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn leader_restart_recreates_a_single_pod_group() {
    let mut fixture = Fixture::new(json!({"leaderWorkerTemplate": {"size": 1}}));
    fixture.add_group_with(0, "r", 1);
    fixture.restart("x-0");
    assert_recreated(&fixture.reconcile("x-0"), "x-0");
}

#[test]
fn policy_none_ignores_failures() {
    for name in ["None", "Default"] {
        let mut fixture = Fixture::running(policy(name));
        fixture.terminate(Kind::Pod, "x-0-1");
        fixture.restart("x-0-2");
        fixture.restart("x-0");
        assert_no_op(&fixture.reconcile("x-0"));
        fixture.remove(Kind::Pod, "x-0-1");
        let result = fixture.reconcile("x-0");
        assert_no_op(&result);
        assert_eq!(
            result.plan.handled_tombstones.len(),
            1,
            "the tombstone is handled"
        );
    }
}

#[test]
fn unknown_restart_policy_recreates_no_group() {
    let mut fixture = Fixture::running(policy("Future"));
    let mut lws = (*fixture.snapshot("x-0").lws.unwrap()).clone();
    lws.unsupported = lws_model::unsupported::Unsupported::find(&policy("Future"), &lws.spec);
    lws.meta.resource_version = "1000".into();
    fixture.cache.put(lws);
    fixture.restart("x-0-2");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn restart_policy_comes_from_the_group_revision() {
    let mut fixture = Fixture::running(policy("None"));
    fixture.edit_spec(policy("RecreateGroupOnPodRestart"));
    fixture.restart("x-0-1");
    assert_no_op(&fixture.reconcile("x-0"));

    let mut fixture = running_group();
    fixture.edit_spec(policy("None"));
    fixture.restart("x-0-1");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
}

#[test]
fn restart_policy_of_the_spec_applies_if_the_revision_is_unknown() {
    let mut fixture = running_group();
    fixture.remove(Kind::ControllerRevision, "x-r-1");
    fixture.restart("x-0-1");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
}

#[test]
fn only_restarts_and_worker_deletions_are_failures() {
    let containers = |count: i32| json!({"containerStatuses": [restarted("c", count)]});
    let init = json!({"phase": "Pending", "initContainerStatuses": [restarted("i", 1)]});
    let failed = json!({"phase": "Failed", "containerStatuses": [restarted("c", 3)]});
    let evicted = json!({"phase": "Failed", "reason": "Evicted"});
    let unready = json!({"conditions": [{"type": "Ready", "status": "False"}]});
    for (pod, status, deleted, recreated) in [
        ("x-0-1", containers(0), false, false),
        ("x-0-1", containers(1), false, true),
        ("x-0-1", init, false, true),
        ("x-0-1", failed, false, false),
        ("x-0-1", evicted, false, false),
        ("x-0-1", unready, false, false),
        ("x-0-1", json!({"phase": "Failed"}), true, true),
        ("x-0-1", containers(0), true, true),
        ("x-0", containers(1), false, true),
        ("x-0", containers(1), true, false),
    ] {
        let mut fixture = running_group();
        fixture.edit_pod(pod, json!({"status": status}));
        if deleted {
            fixture.terminate(Kind::Pod, pod);
        }
        let writes = fixture.reconcile("x-0").writes();
        assert_eq!(
            writes.len(),
            usize::from(recreated),
            "{pod} {status} {deleted}"
        );
    }
}

#[test]
fn worker_counts_only_if_its_owner_chain_ends_at_the_leader() {
    for (owners, recreated) in [
        (owner("Pod", "x-0", "x-0#1"), true),
        (owner("Pod", "x-0", "x-0#0"), false),
        (owner("ReplicaSet", "x-0", "x-0#1"), false),
        (owner("StatefulSet", "x-0", "deleted"), false),
        (Value::Null, false),
    ] {
        let mut fixture = running_group();
        fixture.set_owners(Kind::Pod, "x-0-1", &owners);
        fixture.terminate(Kind::Pod, "x-0-1");
        let writes = fixture.reconcile("x-0").writes();
        assert_eq!(writes.len(), usize::from(recreated), "{owners}");
    }
}

#[test]
fn tombstone_detects_a_worker_that_was_already_replaced() {
    let mut fixture = running_group();
    fixture.remove(Kind::Pod, "x-0-1");
    fixture.add_worker(0, 1);
    let result = fixture.reconcile("x-0");
    assert_recreated(&result, "x-0-1");
    assert_eq!(result.plan.handled_tombstones, [Uid::from("x-0-1#2")]);
    assert_eq!(fixture.snapshot("x-0").tombstones, []);
}

#[test]
fn tombstone_is_handled_once() {
    let mut fixture = running_group();
    fixture.set_owners(Kind::Pod, "x-0-1", &Value::Null);
    fixture.remove(Kind::Pod, "x-0-1");
    let result = fixture.reconcile("x-0");
    assert_no_op(&result);
    assert_eq!(result.plan.handled_tombstones, [Uid::from("x-0-1#2")]);
    assert_eq!(
        fixture.reconcile("x-0").plan.handled_tombstones,
        Vec::<Uid>::new()
    );
}

#[test]
fn tombstone_is_kept_until_the_set_is_cached() {
    let mut fixture = running_group();
    let lws = fixture.object(Kind::LeaderWorkerSet, "x").unwrap().clone();
    fixture.remove(Kind::LeaderWorkerSet, "x");
    fixture.remove(Kind::Pod, "x-0-1");
    fixture.add_worker(0, 1);
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.put(Kind::LeaderWorkerSet, lws);
    assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
}

#[test]
fn tombstone_of_an_orphaned_group_is_dropped() {
    let mut fixture = running_group();
    fixture.set_owners(Kind::StatefulSet, "x", &Value::Null);
    fixture.remove(Kind::LeaderWorkerSet, "x");
    fixture.remove(Kind::Pod, "x-0-1");
    assert_no_op(&fixture.reconcile("x-0"));
    assert_eq!(fixture.snapshot("x-0").tombstones, []);
}

#[test]
fn tombstone_is_kept_while_recreation_fails() {
    let mut fixture = Fixture::running(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 3}}));
    fixture.annotate_lws(annotation::GROUP_RESTART_COUNTS, "null");
    fixture.remove(Kind::Pod, "x-0-1");
    let result = fixture.reconcile("x-0");
    assert_eq!(
        (result.writes(), result.plan.handled_tombstones.len()),
        (vec![], 0)
    );
    assert_eq!(fixture.snapshot("x-0").tombstones.len(), 1);
}

#[test]
fn several_failures_cause_one_recreation() {
    let mut fixture = running_group();
    fixture.restart("x-0-2");
    fixture.terminate(Kind::Pod, "x-0-1");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-1");
    for _ in 0..3 {
        assert_no_op(&fixture.reconcile("x-0"));
    }
}

#[test]
fn lowest_failed_ordinal_is_reported() {
    let mut fixture = Fixture::new(json!({"leaderWorkerTemplate": {"size": 12}}));
    fixture.add_group_with(0, "r", 12);
    fixture.restart("x-0-10");
    fixture.restart("x-0-2");
    assert_recreated(&fixture.reconcile("x-0"), "x-0-2");
}

#[test]
fn workers_without_a_leader_are_ignored() {
    let mut fixture = running_group();
    fixture.restart("x-0-1");
    fixture.remove(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn failed_worker_without_a_leader_name_is_reported() {
    for (restart, errors) in [
        (
            "RecreateGroupOnPodRestart",
            vec!["parsing pod name for pod x"],
        ),
        ("None", vec![]),
    ] {
        let mut fixture = Fixture::new(policy(restart));
        fixture.put(Kind::Pod, json!({"metadata": {"name": "x", "uid": "w", "labels": {label::NAME: "x", label::WORKER_INDEX: "1"}},
            "spec": {"containers": []}, "status": {"phase": "Running"}}));
        assert_no_op(&fixture.reconcile("x"));
        fixture.restart("x");
        let result = fixture.reconcile("x");
        assert_eq!(
            (result.errors(), result.writes()),
            (errors, vec![]),
            "{restart}"
        );
    }
}

#[test]
fn pods_without_required_labels_are_reported() {
    let mut fixture = running_group();
    fixture.label("x-0-1", label::NAME, "");
    fixture.edit_pod(
        "x-0-2",
        json!({"metadata": {"labels": {label::WORKER_INDEX: null}}}),
    );
    let result = fixture.reconcile("x-0");
    assert_eq!(
        result.errors(),
        [
            "leaderworkerset.sigs.k8s.io/name label is unexpected missing",
            "leaderworkerset.sigs.k8s.io/worker-index label is unexpected missing",
        ]
    );
    fixture.restart("x-0");
    let result = fixture.reconcile("x-0");
    assert_eq!(
        (result.writes().len(), result.errors().len()),
        (1, 2),
        "the rest of the group is still reconciled"
    );
}

#[test]
fn foreign_leader_is_ignored() {
    for owner in [
        Value::Null,
        owner("StatefulSet", "other", "other"),
        owner("StatefulSet", "x", "older leaders"),
    ] {
        let mut fixture = running_group();
        fixture.set_owners(Kind::Pod, "x-0", &owner);
        fixture.restart("x-0");
        fixture.restart("x-0-1");
        assert_no_op(&fixture.reconcile("x-0"));
        fixture.remove(Kind::StatefulSet, "x-0");
        assert_no_op(&fixture.reconcile("x-0"));
    }
}

#[test]
fn leaders_of_an_adoptable_sts_are_reconciled() {
    for (selector, recreated) in [(label::WORKER_INDEX, true), ("app", false)] {
        let mut fixture = running_group();
        let mut sts = fixture.object(Kind::StatefulSet, "x").unwrap().clone();
        sts["spec"]["selector"]["matchLabels"] = json!({label::NAME: "x", selector: "0"});
        fixture.put(Kind::StatefulSet, sts);
        fixture.set_owners(Kind::StatefulSet, "x", &Value::Null);
        fixture.restart("x-0-1");
        let writes = fixture.reconcile("x-0").writes();
        assert_eq!(writes.len(), usize::from(recreated), "{selector}");
    }
}

/// Controllers such as Kueue add their own metadata and scheduling fields to pods.
#[test]
fn changes_by_other_controllers_are_ignored() {
    let mut fixture = running_group();
    for pod in ["x-0", "x-0-1"] {
        fixture.edit_pod(
            pod,
            json!({
                "metadata": {"labels": {"kueue.x-k8s.io/managed": "true"}, "annotations": {"kueue.x-k8s.io/role-hash": "1"}, "finalizers": ["kueue.x-k8s.io/managed"]},
                "spec": {"nodeSelector": {"pool": "a"}, "schedulingGates": [{"name": "kueue.x-k8s.io/topology"}], "tolerations": [{"operator": "Exists"}]},
            }),
        );
    }
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn failed_leader_is_left_to_its_stateful_set() {
    let mut fixture = running_group();
    fixture.restart("x-0");
    fixture.set_phase("x-0", "Failed");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn after_start_waits_for_a_worker_that_was_never_created() {
    let mut fixture = Fixture::new(policy("RecreateGroupAfterStart"));
    fixture.add_leader(0);
    fixture.add_worker_sts(0);
    fixture.add_worker(0, 1);
    fixture.restart("x-0");
    assert_waits(&fixture.reconcile("x-0"), 10);
}

#[test]
fn deleted_worker_of_another_revision_is_not_a_failure() {
    let mut fixture = running_group();
    fixture.label("x-0-1", label::REVISION, "other");
    fixture.remove(Kind::Pod, "x-0-1");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn recreation_drops_only_the_tombstone_that_caused_it() {
    let mut fixture = running_group();
    let first = fixture.uid(Kind::Pod, "x-0-1");
    fixture.remove(Kind::Pod, "x-0-1");
    fixture.remove(Kind::Pod, "x-0-2");
    let handled = fixture.reconcile("x-0").plan.handled_tombstones;
    assert_eq!(handled, [Uid::from(first.as_str())]);
}

#[test]
fn worker_whose_owner_has_only_the_uid_of_the_leader_is_ignored() {
    let mut fixture = running_group();
    let leader = fixture.uid(Kind::Pod, "x-0");
    fixture.set_owners(Kind::StatefulSet, "x-0", &owner("Pod", "other", &leader));
    fixture.restart("x-0-1");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn abandoned_finalizer_is_removed_before_a_failure_is_handled() {
    let mut fixture = running_group();
    fixture.edit_pod(
        "x-0-1",
        json!({"metadata": {"finalizers": [EXHAUSTED_FINALIZER]}}),
    );
    fixture.restart("x-0");
    fixture.assert_writes("x-0", ["patch Pod x-0-1"]);
    fixture.assert_writes("x-0", ["delete Pod x-0"]);
}

#[test]
fn workers_of_a_terminating_pod_that_only_resembles_a_leader_are_kept() {
    let mut fixture = Fixture::running(json!({"podTerminationPolicy": "Parallel"}));
    fixture.set_owners(Kind::Pod, "x-0", &owner("Job", "job", "job"));
    fixture.terminate(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn leader_that_is_older_than_the_lws_belongs_to_it_only_once_adopted() {
    // The LeaderWorkerSet was created at second -100.
    for (created, sts, expected) in [
        (-101, "leaders", true),
        (-101, "earlier", false),
        (-100, "earlier", true),
    ] {
        let mut fixture = running_group();
        let metadata = json!({
            "creationTimestamp": time(created).to_string(), "ownerReferences": owner("StatefulSet", "x", sts),
        });
        fixture.edit_pod("x-0", json!({"metadata": metadata}));
        let snapshot = fixture.snapshot("x-0");
        assert_eq!(snapshot.owning_lws().is_some(), expected, "{created} {sts}");
    }
}

#[test]
fn group_beyond_the_replicas_is_still_recreated_while_it_has_workers() {
    let mut fixture = running_group();
    fixture.add_group(2);
    fixture.restart("x-2");
    fixture.assert_writes("x-2", ["delete Pod x-2"]);
}

#[test]
fn recreation_waits_until_claims_are_safe_and_orphans_are_adopted() {
    for (case, waits) in [
        ("claims", true),
        ("claims of a terminating StatefulSet", false),
        ("claims of another leader", false),
        ("orphaned StatefulSet", true),
        ("orphaned Service", true),
    ] {
        let mut fixture = running_group();
        fixture.label_worker_sts();
        if case.starts_with("claims") {
            fixture.endanger_claims();
        }
        match case {
            "claims" => {}
            "claims of a terminating StatefulSet" => fixture.terminate(Kind::StatefulSet, "x-0"),
            "claims of another leader" => {
                fixture.set_owners(Kind::StatefulSet, "x-0", &owner("Pod", "x-0", "earlier"))
            }
            "orphaned StatefulSet" => fixture.set_owners(Kind::StatefulSet, "x-0", &Value::Null),
            _ => {
                fixture.edit_pod("x-0", json!({"spec": {"subdomain": "x-0"}}));
                let snapshot = fixture.snapshot("x-0");
                let service = replica_service(&snapshot.lws.unwrap(), &snapshot.leader.unwrap());
                fixture.put(Kind::Service, service);
                fixture.set_owners(Kind::Service, "x-0", &Value::Null);
            }
        }
        fixture.restart("x-0");
        fixture.reconcile("x-0");
        assert_eq!(fixture.is_terminating(Kind::Pod, "x-0"), !waits, "{case}");
    }
}
