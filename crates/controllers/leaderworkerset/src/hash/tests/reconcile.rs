//! Complete reconciles of a LeaderWorkerSet (LWS) with `groupIdentity: Hash`.
//!
//! The [parent module](super) builds the pods; `r0` is an outdated revision.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default.

use std::sync::Arc;

use lws_api::names::{annotation, label};
use lws_fixtures::{
    NOW, StepExt, assert_requires_current, controlled_by, decode, demo_with, merged, rejecting,
};
use lws_model::{Kind, Lws, Phase, Uid};
use lws_plan::{Intent, Reason};
use lws_resources::leader_deployment::{DeploymentParameters, leader_deployment};
use lws_resources::leader_template::LeaderTemplate;
use lws_resources::service::shared_service;
use lws_status::conditions::find_true;
use serde_json::{Value, json};

use super::*;
use crate::tests::fixture::{
    Reconciled, as_stored, key_of, reconcile, reconcile_at, reconcile_with, revision, store_status,
    stored_service, without_children,
};
use crate::{LwsSnapshot, MutatedField};

pub(super) fn hash_lws(patch: Value) -> Lws {
    demo_with(merged(json!({"spec": {"groupIdentity": "Hash"}}), patch))
}

fn is_available(result: &Reconciled) -> bool {
    find_true(&result.conditions(), "Available").is_some()
}

fn stored_deployment(lws: &Lws) -> Value {
    let (key, replicas) = (key_of(lws), u32::try_from(lws.spec.replicas()).unwrap());
    let mut object = as_stored(leader_deployment(
        &LeaderTemplate::new(lws, &key),
        DeploymentParameters::new(replicas),
    ));
    object["status"] =
        json!({"replicas": 2, "readyReplicas": 2, "updatedReplicas": 2, "observedGeneration": 1});
    object
}

/// Returns an LWS with its revision, Service, Deployment and `pods`.
pub(super) fn running(lws: Lws, pods: Vec<Arc<Pod>>) -> LwsSnapshot {
    let mut snapshot = without_children(lws);
    let lws = snapshot.lws.clone();
    let key = key_of(&lws);
    let pods: Vec<_> = pods
        .into_iter()
        .map(|pod| {
            if pod.meta.label(label::REVISION) == REVISION {
                labeled(pod, label::REVISION, &key)
            } else {
                pod
            }
        })
        .collect();
    snapshot.deployment = Some(Arc::new(decode(stored_deployment(&lws))));
    snapshot.service = Some(Arc::new(stored_service(shared_service(&lws))));
    snapshot.revisions = vec![revision(&lws, &key, 1)];
    add_replica_set(&mut snapshot, "rs1", &key, 2);
    snapshot.leaders = pods.iter().filter(|pod| pod.is_leader()).cloned().collect();
    snapshot.pods = pods;
    snapshot
}

fn add_replica_set(snapshot: &mut LwsSnapshot, name: &str, revision_key: &str, replicas: i32) {
    let built = lws_fixtures::replica_set("demo", name)
        .uid(name)
        .revision(revision_key)
        .replicas(replicas);
    snapshot.replica_sets.insert(name.into(), built.shared());
}

/// Returns a set of 4 groups that is paused at 2 ready old groups and 2 unready new ones.
fn paused_halfway() -> LwsSnapshot {
    let metadata = json!({"annotations": {annotation::PAUSED: "true"}});
    let lws = hash_lws(json!({"metadata": metadata, "spec": {"replicas": 4}}));
    let old = |group| {
        let leader = hash_leader(group).revision("r0").ready();
        leader.controlled_by("ReplicaSet", "rs0", "rs0").shared()
    };
    let mut snapshot = running(lws, vec![old("a"), old("b"), admitted("c"), admitted("d")]);
    add_replica_set(&mut snapshot, "rs0", "r0", 2);
    snapshot
}

#[test]
fn scaling_of_a_paused_rollout_is_reported_with_its_cause() {
    for (replicas, is_reported) in [(4, false), (5, true)] {
        let mut snapshot = paused_halfway();
        Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(replicas);
        Arc::make_mut(snapshot.deployment.as_mut().unwrap()).is_paused = true;
        let events = reconcile(&snapshot).events();
        let end = "that serves, because the rollout is paused";
        assert_eq!(
            events.iter().any(|it| it.ends_with(end)),
            is_reported,
            "{events:?}"
        );
    }
}

#[test]
fn deployment_keeps_only_the_delegation_annotations_that_it_has() {
    let key = annotation::GROUP_TEMPLATE_NAME;
    let annotated = |value: Option<&str>| match value {
        Some(value) => json!({"metadata": {"annotations": {key: value}}}),
        None => json!({}),
    };
    for on_set in [None, Some("new")] {
        for stored in [None, Some("old")] {
            let mut snapshot = running(hash_lws(annotated(on_set)), Vec::new());
            let deployment = merged(stored_deployment(&snapshot.lws), annotated(stored));
            snapshot.deployment = Some(Arc::new(decode(deployment)));
            Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(3);
            let result = reconcile(&snapshot);
            let applied = result.body("Deployment");
            assert_eq!(applied["metadata"]["annotations"][key].as_str(), stored);
        }
    }
}

#[test]
fn deployment_is_paused_only_while_it_has_old_groups() {
    let mut snapshot = paused_halfway();
    let result = reconcile(&snapshot);
    assert_eq!(result.body("Deployment")["spec"]["paused"], true);
    assert_eq!(result.condition("Paused").unwrap(), "True RolloutPaused");

    snapshot.replica_sets.remove(&Uid::from("rs0"));
    assert!(reconcile(&snapshot).body("Deployment")["spec"]["paused"].is_null());
}

#[test]
fn paused_set_shrinks_its_unready_replica_set_before_its_deployment() {
    let mut snapshot = paused_halfway();
    Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(2);
    let pausing = reconcile(&snapshot);
    assert!(pausing.writes_to("ReplicaSet").is_empty());
    assert_eq!(pausing.body("Deployment")["spec"]["replicas"], 4);

    Arc::make_mut(snapshot.deployment.as_mut().unwrap()).is_paused = true;
    let shrinking = reconcile(&snapshot);
    assert_eq!(shrinking.body("ReplicaSet")["spec"]["replicas"], 0);
    assert_eq!(shrinking.body("Deployment")["spec"]["replicas"], 4);
    let steps = shrinking.plan.plan.steps;
    assert_requires_current(Kind::LeaderWorkerSet, &steps, Reason::ReplicaSetUnready);
    let shrink = steps
        .iter()
        .find(|it| it.reason == Reason::ReplicaSetUnready);
    assert!(matches!(
        &shrink.unwrap().intent,
        Intent::Patch { precondition, .. } if precondition.resource_version.is_some()
    ));
}

#[test]
fn unready_replica_set_shrinks_only_once_kubernetes_has_distributed_the_replicas() {
    for (generation, old_replicas, shrinks) in [(1, 2, true), (2, 2, false), (1, 3, false)] {
        let mut snapshot = paused_halfway();
        Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(2);
        let deployment = Arc::make_mut(snapshot.deployment.as_mut().unwrap());
        deployment.is_paused = true;
        deployment.meta.generation = generation;
        add_replica_set(&mut snapshot, "rs0", "r0", old_replicas);
        let writes = reconcile(&snapshot).writes_to("ReplicaSet");
        assert_eq!(!writes.is_empty(), shrinks, "{generation} {old_replicas}");
    }
}

#[test]
fn scale_down_is_left_to_kubernetes_after_a_mutated_write() {
    for is_paused in [true, false] {
        let mut snapshot = paused_halfway();
        Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(2);
        Arc::make_mut(snapshot.deployment.as_mut().unwrap()).is_paused = is_paused;
        snapshot.applied = reconcile(&snapshot).status_plan.applied;
        snapshot.applied.as_mut().unwrap().mutated_field = Some(MutatedField {
            field: "/spec/paused",
            message: String::new(),
            at: NOW,
        });
        let result = reconcile(&snapshot);
        assert!(result.writes_to("ReplicaSet").is_empty(), "{is_paused}");
        assert_eq!(result.body("Deployment")["spec"]["replicas"], 2);
    }
}

#[test]
fn unreplaced_groups_are_forgotten_after_a_scale_up_or_a_new_template() {
    for (spec, expected) in [
        (json!({}), "d"),
        (json!({"replicas": 3}), ""),
        (json!({"leaderWorkerTemplate": {"size": 4}}), ""),
    ] {
        let mut snapshot = running(hash_lws(json!({})), vec![admitted("a"), terminating("d")]);
        let edited = json!({"spec": spec, "status": {"unreplacedGroups": ["d"]}});
        snapshot.lws = Arc::new(hash_lws(edited));
        let result = reconcile(&snapshot);
        store_status(&mut snapshot, &result);
        let unreplaced = snapshot.lws.status.unreplaced_groups.join(" ");
        assert_eq!(unreplaced, expected, "{spec}");
    }
}

/// Returns an LWS with a gated leader, and merges `patch` into the metadata of its Deployment.
fn with_deployment_metadata(patch: Value) -> LwsSnapshot {
    let mut snapshot = running(hash_lws(json!({})), vec![gated("g", 10)]);
    let mut deployment = stored_deployment(&snapshot.lws);
    json_patch::merge(&mut deployment["metadata"], &patch);
    snapshot.deployment = Some(Arc::new(decode(deployment)));
    snapshot
}

#[test]
fn new_lws_gets_revision_deployment_and_service() {
    let result = reconcile(&without_children(hash_lws(json!({}))));
    assert_eq!(
        result.writes(),
        [
            "create ControllerRevision revision_missing",
            "create+upgrade-managed-fields Deployment leader_workload_missing",
            "create Service service_missing"
        ]
    );
    assert_eq!(
        result.status_writes(),
        ["patch LeaderWorkerSet status_differs"]
    );
    let created = "Normal GroupsProgressing Created leader deployment demo".to_owned();
    assert!(result.events().contains(&created), "{:?}", result.events());
    assert_eq!(
        result.status()["hpaPodSelector"],
        "leaderworkerset.sigs.k8s.io/name=demo,leaderworkerset.sigs.k8s.io/worker-index=0"
    );
}

#[test]
fn stale_spec_removes_no_group() {
    for (newer, pods) in [
        (json!({"replicas": 4}), "4 ready"),
        (json!({"leaderWorkerTemplate": {"size": 4}}), "2 ready"),
        (
            json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": 0, "maxSurge": 1}}}),
            "2 ready-outdated",
        ),
    ] {
        let mut snapshot = running(hash_lws(json!({"spec": newer})), pods_from(pods));
        snapshot.lws = Arc::new(hash_lws(json!({})));
        let steps = reconcile(&snapshot).plan.plan.steps;
        assert_requires_current(Kind::LeaderWorkerSet, &steps, Reason::LeaderWorkloadDiffers);
    }
}

#[test]
fn unique_subdomains_need_no_shared_service() {
    let spec = json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}});
    let result = reconcile(&without_children(hash_lws(json!({"spec": spec}))));
    assert!(result.writes_to("Service").is_empty());
}

#[test]
fn steady_state_causes_no_writes() {
    let mut snapshot = running(hash_lws(json!({})), vec![admitted("a"), admitted("b")]);
    let first = reconcile(&snapshot);
    assert_eq!(first.writes(), ["apply Deployment leader_workload_differs"]);
    snapshot.applied = first.status_plan.applied.clone();
    let again = reconcile(&snapshot);
    assert!(again.writes().is_empty());
}

#[test]
fn waits_for_a_leftover_deployment() {
    for change in [
        json!({"deletionTimestamp": "2026-01-01T00:00:00Z"}),
        controlled_by("LeaderWorkerSet", "demo", "old"),
    ] {
        let snapshot = with_deployment_metadata(change);
        let result = reconcile(&snapshot);
        assert!(result.writes().is_empty());
        assert_eq!(result.plan.plan.requeue_after.unwrap().as_secs(), 5);
    }
}

#[test]
fn foreign_deployment_is_reported_and_left_unchanged() {
    let snapshot = with_deployment_metadata(controlled_by("Other", "other", "other-uid"));
    let result = reconcile(&snapshot);
    assert!(result.writes().is_empty(), "no gate is removed");
    let message = "Warning FailedCreate Failed to create leader deployment demo: deployment ns/demo already exists and is not controlled by LeaderWorkerSet demo";
    assert_eq!(result.events(), [message]);
}

#[test]
fn orphaned_deployment_is_adopted() {
    let snapshot = with_deployment_metadata(json!({"ownerReferences": []}));
    assert_eq!(
        reconcile(&snapshot).writes(),
        [
            "patch Pod gate_removed",
            "patch LeaderWorkerSet owner_check",
            "upgrade-managed-fields+apply Deployment leader_workload_differs"
        ]
    );
}

#[test]
fn failed_deployment_writes_are_reported() {
    let existing = running(hash_lws(json!({})), Vec::new());
    let updated = reconcile_with(&existing, rejecting("Deployment"));
    assert_eq!(
        updated.events()[0],
        "Warning FailedUpdate Failed to update leader deployment demo: denied"
    );
    let mut changed = running(hash_lws(json!({})), vec![admitted("a"), admitted("b")]);
    assert!(is_available(&reconcile(&changed)), "steady state");
    let resized = json!({"spec": {"leaderWorkerTemplate": {"size": 4}}});
    changed.lws = Arc::new(hash_lws(resized));
    assert!(
        !is_available(&reconcile_with(&changed, rejecting("Deployment"))),
        "the Deployment still has the old template"
    );
    let mut new = existing;
    new.deployment = None;
    let created = reconcile_with(&new, rejecting("Deployment"));
    assert_eq!(
        created.events()[0],
        "Warning FailedCreate Failed to create leader deployment demo: denied"
    );
}

#[test]
fn admitted_leader_loses_its_gate_and_deletion_cost() {
    let snapshot = running(hash_lws(json!({})), vec![admitted("a"), gated("g", -10)]);
    let result = reconcile(&snapshot);
    assert_eq!(result.writes()[0], "patch Pod gate_removed");
    assert_eq!(
        result.body("Pod"),
        json!({"metadata": {"annotations": {annotation::POD_DELETION_COST: null}}, "spec": {"schedulingGates": []}})
    );
    let message = "Normal GroupReplacementAdmitted Leader pod g admitted for scheduling".to_owned();
    assert!(result.events().contains(&message));
    assert_eq!(result.plan.plan.requeue_after, None);
}

#[test]
fn leader_that_waits_for_a_terminating_group_emits_an_event_and_requeues() {
    let pods = vec![admitted("a"), terminating("d"), gated("g", 10)];
    let result = reconcile(&running(hash_lws(json!({})), pods));
    assert_eq!(
        result.writes(),
        ["apply Deployment leader_workload_differs"]
    );
    let message = "Normal GroupReplacementDeferred Leader pod g waits for 1 terminating group(s) to be removed before scheduling";
    assert_eq!(result.events()[0], message);
    assert_eq!(result.plan.plan.requeue_after.unwrap().as_secs(), 5);
}

#[test]
fn leader_that_waits_for_a_slot_requeues_without_an_event() {
    let pods = vec![admitted("a"), admitted("b"), gated("g", 10)];
    let result = reconcile(&running(hash_lws(json!({})), pods));
    assert_eq!(
        result.writes(),
        ["apply Deployment leader_workload_differs"]
    );
    assert!(result.plan.plan.events.is_empty());
    assert_eq!(result.plan.plan.requeue_after.unwrap().as_secs(), 5);
}

#[test]
fn leader_stays_gated_without_its_service_or_replica_set() {
    let unique = hash_leader("g")
        .annotation(annotation::SUBDOMAIN_POLICY, "UniquePerReplica")
        .gated()
        .shared();
    let mut snapshot = running(hash_lws(json!({})), vec![unique]);
    let removes_gate = |snapshot: &LwsSnapshot| {
        reconcile(snapshot)
            .writes()
            .contains(&"patch Pod gate_removed".to_owned())
    };
    assert!(!removes_gate(&snapshot), "there is no Service");
    snapshot.gates.with_service = [Uid::from("g")].into();
    assert!(removes_gate(&snapshot));
    snapshot.replica_sets.clear();
    assert!(!removes_gate(&snapshot), "its ReplicaSet is foreign");
}

#[test]
fn restart_count_is_stored_before_the_gate_is_removed() {
    let lws = |counts: String| {
        hash_lws(json!({
            "metadata": {"annotations": {annotation::GROUP_RESTART_COUNTS: counts}},
            "spec": {"leaderWorkerTemplate": {"maxGroupRestarts": 3}},
        }))
    };
    let key = key_of(&lws(String::new()));
    let counts = json!({format!("{key}/gone"): 2}).to_string();
    let snapshot = running(lws(counts), vec![admitted("a"), gated("g", 10)]);
    let inherited = reconcile(&snapshot);
    assert_eq!(
        inherited.writes()[..2],
        [
            "patch LeaderWorkerSet count_inherited",
            "patch Pod gate_removed"
        ]
    );
    let stored = json!({format!("{key}/g"): 2}).to_string();
    assert_eq!(
        inherited.body("LeaderWorkerSet")["metadata"]["annotations"]
            [annotation::GROUP_RESTART_COUNTS],
        stored
    );
    let not_stored = reconcile_with(&snapshot, rejecting("LeaderWorkerSet"));
    assert!(
        not_stored.outcome.written.is_empty(),
        "the gate must stay if the count is not stored"
    );
}

#[test]
fn lws_without_restart_counts_is_checked_for_staleness_before_the_gate_is_removed() {
    let lws = hash_lws(json!({"spec": {"leaderWorkerTemplate": {"maxGroupRestarts": 3}}}));
    let result = reconcile(&running(lws, vec![admitted("a"), gated("g", 10)]));
    assert_eq!(
        result.writes()[..2],
        [
            "patch LeaderWorkerSet owner_check",
            "patch Pod gate_removed"
        ]
    );
}

#[test]
fn restart_counts_are_pruned_without_max_group_restarts() {
    let key = key_of(&hash_lws(json!({})));
    let counts = json!({format!("{key}/gone"): 2}).to_string();
    let lws =
        hash_lws(json!({"metadata": {"annotations": {annotation::GROUP_RESTART_COUNTS: counts}}}));
    let result = reconcile(&running(lws, vec![admitted("a"), admitted("b")]));
    assert_eq!(result.writes()[0], "patch LeaderWorkerSet counts_obsolete");
    assert_eq!(
        result.body("LeaderWorkerSet")["metadata"]["annotations"][annotation::GROUP_RESTART_COUNTS],
        Value::Null
    );
}

#[test]
fn invalid_restart_counts_do_not_block_gate_removal() {
    let lws = hash_lws(json!({
        "metadata": {"annotations": {annotation::GROUP_RESTART_COUNTS: "x"}},
        "spec": {"leaderWorkerTemplate": {"maxGroupRestarts": 3}},
    }));
    let result = reconcile(&running(lws, vec![gated("g", 10)]));
    assert_eq!(result.writes()[0], "patch Pod gate_removed");
    assert_eq!(result.plan.plan.warnings.len(), 1);
}

#[test]
fn old_revisions_are_deleted_once_available() {
    let mut snapshot = running(hash_lws(json!({})), vec![admitted("a"), admitted("b")]);
    let old = revision(&snapshot.lws, "old", 0);
    snapshot.revisions.insert(0, old);
    let writes = reconcile(&snapshot).status_writes();
    assert_eq!(
        writes,
        [
            "patch LeaderWorkerSet status_differs",
            "delete ControllerRevision revision_obsolete"
        ]
    );
}

#[test]
fn fields_outside_the_revision_update_the_deployment_in_place() {
    let mut snapshot = running(hash_lws(json!({})), vec![admitted("a"), admitted("b")]);
    let changed = hash_lws(json!({"spec": {
        "replicas": 5,
        "groupReplacementPolicy": "Immediate",
        "rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": "50%", "maxSurge": 1}},
        "leaderWorkerTemplate": {"maxGroupRestarts": 3, "restartBackoff": {}},
    }}));
    snapshot.lws = Arc::new(changed);
    let result = reconcile(&snapshot);
    assert_eq!(
        result.writes(),
        ["apply Deployment leader_workload_differs"]
    );
    let step = &result.plan.plan.steps[0];
    let applied = step.body();
    assert_eq!(
        applied["metadata"]["labels"][label::REVISION],
        key_of(&hash_lws(json!({})))
    );
    assert_eq!(applied["spec"]["replicas"], 5);
    assert_eq!(
        applied["metadata"]["annotations"][annotation::REPLICAS],
        "5"
    );
    assert_eq!(
        applied["spec"]["strategy"]["rollingUpdate"],
        json!({"maxUnavailable": "50%", "maxSurge": 1})
    );
}

#[test]
fn scale_up_with_a_new_template_lets_added_groups_be_unavailable() {
    for (from, to, unavailable, surge, min_ready_groups) in [
        (1, 2, json!(1), 0, 0),
        (4, 8, json!(1), 0, 3),
        (4, 8, json!("25%"), 0, 3),
        (4, 8, json!(0), 1, 4),
    ] {
        let mut snapshot = running(hash_lws(json!({"spec": {"replicas": from}})), Vec::new());
        let limits = json!({"maxUnavailable": unavailable, "maxSurge": surge});
        snapshot.lws = Arc::new(hash_lws(json!({"spec": {
            "replicas": to,
            "leaderWorkerTemplate": {"size": 4},
            "rolloutStrategy": {"rollingUpdateConfiguration": limits},
        }})));
        let body = reconcile(&snapshot).body("Deployment");
        assert_eq!(
            body["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"],
            to - min_ready_groups
        );
        assert_eq!(
            body["metadata"]["annotations"][annotation::ROLLOUT_BASELINE],
            format!("{from}")
        );
    }
}

#[test]
fn rejected_spec_does_not_raise_max_unavailable() {
    let mut snapshot = running(hash_lws(json!({})), Vec::new());
    snapshot.lws = Arc::new(hash_lws(json!({"spec": {
        "replicas": 3,
        "leaderWorkerTemplate": {"size": 4},
        "rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": "100%"}},
    }})));
    for second in [-30, 0] {
        let denied = reconcile_at(&snapshot, second, rejecting("Pod"));
        store_status(&mut snapshot, &denied);
    }
    for _ in 0..2 {
        let written = reconcile(&snapshot).body("Deployment");
        // The previous `maxUnavailable` of 1, plus the added group.
        assert_eq!(
            written["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"],
            2
        );
        snapshot.deployment = Some(Arc::new(decode(as_stored(written))));
    }
}

/// Returns a rollout with `minReadySeconds` whose new group is ready now, and becomes available
/// after `seconds`.
fn with_new_group(min_ready: i32, seconds: u64, others: Vec<Arc<Pod>>) -> LwsSnapshot {
    let lws = hash_lws(json!({"spec": {"minReadySeconds": min_ready}}));
    let mut snapshot = running(lws, [vec![ready("new")], others].concat());
    let time = NOW + std::time::Duration::from_secs(seconds);
    snapshot.availability.0.insert("new".into(), Some(time));
    snapshot
}

#[test]
fn worker_that_became_ready_after_its_leader_raises_min_ready_seconds() {
    let old = labeled(admitted("other"), label::REVISION, "r0");
    let mut snapshot = with_new_group(30, 30, vec![old]);
    for leader in &mut snapshot.leaders {
        let leader = Arc::make_mut(leader);
        leader.phase = Phase::Running;
        leader.ready_transition = Some(NOW - std::time::Duration::from_secs(140));
    }
    let mut still_unready = snapshot.clone();
    still_unready.availability.0.insert("new".into(), None);
    for snapshot in [snapshot, still_unready] {
        let deployment = reconcile(&snapshot).body("Deployment");
        // The workers' delay, `minReadySeconds`, and the margin for a manager outage.
        assert_eq!(deployment["spec"]["minReadySeconds"], 140 + 30 + 120);
    }
}

#[test]
fn min_ready_seconds_is_raised_until_all_pods_of_a_new_group_are_available() {
    for (min_ready, seconds, other_revision, expected) in [
        (30, 5, "r0", 150),
        (30, 0, "r0", 30),
        (30, 5, REVISION, 30),
        (900, 0, "r0", 900),
        (i32::MAX, 5, "r0", i32::MAX - 1),
    ] {
        let other = labeled(admitted("other"), label::REVISION, other_revision);
        let result = reconcile(&with_new_group(min_ready, seconds, vec![other]));
        let spec = &result.body("Deployment")["spec"];
        assert_eq!(spec["minReadySeconds"], expected);
        assert!(spec["progressDeadlineSeconds"].as_i64() > Some(expected.into()));
        assert_eq!(result.status()["availableReplicas"] == 1, seconds == 0);
        assert!(!is_available(&result));
    }
}

#[test]
fn failed_old_group_is_replaced_while_the_new_one_is_not_available() {
    for (seconds, is_admitted) in [(5, true), (0, false)] {
        let old = labeled(gated("old", 1), label::REVISION, "r0");
        let writes = reconcile(&with_new_group(30, seconds, vec![old])).writes();
        assert_eq!(writes[0] == "patch Pod gate_removed", is_admitted);
    }
}

#[test]
fn only_ready_groups_raise_the_baseline() {
    let mut snapshot = running(hash_lws(json!({})), pods_from("3 ready, 1 gated"));
    let spec = json!({"replicas": 4, "leaderWorkerTemplate": {"size": 4}});
    snapshot.lws = Arc::new(hash_lws(json!({"spec": spec})));
    let metadata = &reconcile(&snapshot).body("Deployment")["metadata"];
    assert_eq!(metadata["annotations"][annotation::ROLLOUT_BASELINE], "3");
}

#[test]
fn baseline_is_kept_while_old_groups_may_exist() {
    // The Deployment has generation 1 and 4 replicas.
    for (recorded, pods, observed_generation, updated, expected) in [
        (Some("2"), "4 ready", 1, 4, None),
        (Some("2"), "4 ready, 1 terminating-outdated", 1, 4, None),
        // The pod cache may be missing an old leader.
        (Some("2"), "4 ready", 0, 4, Some("2")),
        (Some("2"), "3 ready", 1, 3, Some("2")),
        // The Deployment's status alone does not start a rollout.
        (None, "4 ready", 0, 3, None),
        // Only old groups raise the baseline during a rollout.
        (Some("2"), "3 ready-outdated, 1 ready", 1, 1, Some("3")),
    ] {
        let mut snapshot = running(hash_lws(json!({"spec": {"replicas": 4}})), pods_from(pods));
        let status = json!({"observedGeneration": observed_generation, "replicas": 4, "updatedReplicas": updated});
        let metadata = json!({"annotations": {annotation::ROLLOUT_BASELINE: recorded}});
        let patch = json!({"metadata": metadata, "status": status});
        let deployment = merged(stored_deployment(&snapshot.lws), patch);
        snapshot.deployment = Some(Arc::new(decode(deployment)));
        let metadata = &reconcile(&snapshot).body("Deployment")["metadata"];
        let baseline = metadata["annotations"][annotation::ROLLOUT_BASELINE].as_str();
        assert_eq!(baseline, expected, "{recorded:?}, {pods}, {status}");
    }
}

#[test]
fn groups_of_a_restored_revision_raise_the_baseline() {
    let mut snapshot = running(
        hash_lws(json!({"spec": {"replicas": 4}})),
        pods_from("3 ready"),
    );
    let undone = hash_lws(json!({"spec": {"leaderWorkerTemplate": {"size": 4}}}));
    snapshot.deployment = Some(Arc::new(decode(stored_deployment(&undone))));
    snapshot
        .revisions
        .push(revision(&undone, &key_of(&undone), 2));
    let metadata = &reconcile(&snapshot).body("Deployment")["metadata"];
    assert_eq!(metadata["annotations"][annotation::ROLLOUT_BASELINE], "3");
}

#[test]
fn min_ready_seconds_is_raised_only_for_a_live_ready_leader_with_workers() {
    for (leader, size, min_ready, expected) in [
        ("ready", 3, 30, Some(150)),
        ("ready", 1, 30, Some(30)),
        ("unready", 3, 30, Some(30)),
        ("terminating-ready", 3, 30, Some(30)),
        ("ready", 3, 0, None),
    ] {
        let spec = json!({"minReadySeconds": min_ready, "leaderWorkerTemplate": {"size": size}});
        let pods = pods_from(&format!("1 {leader}, 1 ready-outdated"));
        let mut snapshot = running(hash_lws(json!({"spec": spec})), pods);
        snapshot.availability.0.insert("g0".into(), None);
        let written = reconcile(&snapshot).body("Deployment")["spec"]["minReadySeconds"].as_i64();
        assert_eq!(written, expected, "{leader} of {size} pods");
    }
}

#[test]
fn terminating_group_is_not_available() {
    let lws = hash_lws(json!({"spec": {"minReadySeconds": 30}}));
    let snapshot = running(lws, pods_from("1 ready, 1 terminating-ready"));
    assert_eq!(reconcile(&snapshot).status()["availableReplicas"], 1);
}

#[test]
fn old_revision_is_pruned_only_while_no_group_is_exhausted() {
    for (pods, expected) in [("2 ready", true), ("2 ready, 1 exhausted", false)] {
        let mut snapshot = running(hash_lws(json!({})), pods_from(pods));
        snapshot.revisions.push(revision(&snapshot.lws, "r0", 0));
        snapshot.applied = reconcile(&snapshot).status_plan.applied;
        let deletion = "delete ControllerRevision revision_obsolete".to_owned();
        assert_eq!(
            reconcile(&snapshot).status_writes().contains(&deletion),
            expected,
            "{pods}"
        );
    }
}

#[test]
fn new_leader_stays_gated_while_a_stopped_rollout_is_scaled_up() {
    for (replicas, starts) in [(4, true), (8, false)] {
        let mut snapshot = paused_halfway();
        let leader = labeled(gated("d", 10), label::REVISION, &key_of(&snapshot.lws));
        snapshot.leaders[3] = leader;
        snapshot.pods = snapshot.leaders.clone();
        Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(replicas);
        let writes = reconcile(&snapshot).writes_to("Pod");
        assert_eq!(!writes.is_empty(), starts, "{replicas}");
    }
}

#[test]
fn failed_old_group_is_replaced_while_the_deployment_is_paused() {
    for is_paused in [true, false] {
        let mut snapshot = paused_halfway();
        let key = key_of(&snapshot.lws);
        let old = hash_leader("b").revision("r0").gated();
        snapshot.leaders[1] = old.controlled_by("ReplicaSet", "rs0", "rs0").shared();
        snapshot.leaders[2] = labeled(ready("c"), label::REVISION, &key);
        snapshot.leaders[3] = labeled(ready("d"), label::REVISION, &key);
        snapshot.pods = snapshot.leaders.clone();
        Arc::make_mut(snapshot.deployment.as_mut().unwrap()).is_paused = is_paused;
        let writes = reconcile(&snapshot).writes_to("Pod");
        assert_eq!(!writes.is_empty(), is_paused);
    }
}
