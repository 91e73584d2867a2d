//! Reconciles that cannot write the leader StatefulSet.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;
use std::time::Duration;

use lws_api::names::label;
use lws_fixtures::{
    cached_map, controlled_by, decode, deletes_only_if_unchanged, demo, demo_with, deployment,
    leader_claim, leader_sts, merged, stateful_set,
};
use lws_plan::ownership::leader_selector;
use serde_json::{Value, json};

use super::fixture::{Replicas, as_stored, reconcile, running, without_children};
use crate::LwsSnapshot;

/// Returns an LWS whose name is taken by a StatefulSet.
fn with_sts(metadata: Value, selector: Value) -> LwsSnapshot {
    let sts = stateful_set("demo")
        .of_lws("demo")
        .replicas(2)
        .selector(selector)
        .current(2)
        .metadata(metadata);
    let edited = json!({"metadata": {"generation": 2}, "status": {"observedGeneration": 1}});
    let mut snapshot = without_children(demo_with(edited));
    snapshot.leader_sts = Some(Arc::new(decode(as_stored(sts.json()))));
    snapshot
}

fn matching_selector() -> Value {
    json!(leader_selector(&lws_model::ObjectKey::new("ns", "demo")))
}

#[test]
fn waits_silently_for_a_leftover_stateful_set() {
    let deleted = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
    let owned = controlled_by("LeaderWorkerSet", "demo", "demo-uid");
    for metadata in [
        deleted.clone(),
        merged(owned, deleted),
        controlled_by("LeaderWorkerSet", "demo", "predecessor"),
    ] {
        let result = reconcile(&with_sts(metadata, matching_selector()));
        assert_eq!(result.plan.plan.requeue_after, Some(Duration::from_secs(5)));
        assert!(result.writes().is_empty() && result.status_writes().is_empty());
        assert!(result.events().is_empty() && result.plan.plan.errors.is_empty());
    }
}

#[test]
fn orphaned_stateful_set_is_adopted() {
    let result = reconcile(&with_sts(json!({}), matching_selector()));
    // The first patch fails if the LWS was just deleted with `--cascade=orphan`.
    assert_eq!(
        result.writes()[..3],
        [
            "patch LeaderWorkerSet owner_check",
            "create ControllerRevision revision_missing",
            "upgrade-managed-fields+apply StatefulSet leader_workload_differs"
        ]
    );
    let owner = &result.body("StatefulSet")["metadata"]["ownerReferences"][0];
    assert_eq!(owner["uid"], "demo-uid");
    assert_eq!(owner["controller"], true);
    assert_eq!(owner["blockOwnerDeletion"], true);
    let lws_plan::Intent::Apply { precondition, .. } = &result.plan.plan.steps[2].intent else {
        panic!("no apply")
    };
    assert_eq!(precondition.uid.as_str(), "demo-workload-uid");
}

#[test]
fn foreign_stateful_set_is_reported_and_left_unchanged() {
    for (metadata, selector) in [
        (json!({}), json!({"app": "x"})),
        (json!({"labels": null}), matching_selector()),
        (
            controlled_by("Deployment", "demo", "other"),
            matching_selector(),
        ),
        (
            controlled_by("LeaderWorkerSet", "other", "other"),
            matching_selector(),
        ),
    ] {
        let result = reconcile(&with_sts(metadata, selector));
        assert_eq!(
            result.writes(),
            [
                "create ControllerRevision revision_missing",
                "create Service service_missing"
            ]
        );
        let reason =
            "statefulset ns/demo already exists and is not controlled by LeaderWorkerSet demo";
        assert_eq!(
            result.events()[0],
            format!("Warning FailedCreate Failed to create leader statefulset demo: {reason}")
        );
        let error = &result.plan.plan.errors[0];
        assert_eq!(
            (error.message.as_str(), error.retry_after),
            (reason, Some(Duration::from_secs(30)))
        );
        let status = result.status();
        assert_eq!(status["replicas"], Value::Null);
        assert_eq!(status["observedGeneration"], 1);
    }
}

#[test]
fn invalid_percentage_blocks_all_writes() {
    let object = demo().replicas(2).max_unavailable("some").build();
    let result = reconcile(&without_children(object));
    assert!(result.writes().is_empty() && result.status_writes().is_empty());
    assert_eq!(
        result.plan.plan.errors[0].message,
        r#"maxUnavailable: invalid value "some": neither a number nor a percentage"#
    );
}

#[test]
fn terminating_lws_leaves_its_pods_to_the_garbage_collector() {
    // With another finalizer, the LWS outlives the one that shows how it was deleted.
    for (finalizer, policy, stops_groups) in [
        ("orphan", "Parallel", false),
        ("foregroundDeletion", "Parallel", false),
        ("example.com/other", "Sequential", false),
        ("example.com/other", "Parallel", true),
    ] {
        for identity in ["Ordinal", "Hash"] {
            let lws = demo_with(json!({
                "metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": [finalizer]},
                "spec": {"podTerminationPolicy": policy, "groupIdentity": identity},
            }));
            let mut snapshot = running(lws, Replicas(2).partition(0), "NN");
            let labels = cached_map(json!({label::NAME: "demo", label::ROLE: "worker"}));
            for workers in snapshot.stateful_sets.values_mut() {
                Arc::make_mut(workers).meta.labels = labels.clone();
            }
            let result = reconcile(&snapshot);
            let writes = [result.writes(), result.status_writes()].concat();
            let expected = usize::from(stops_groups && identity == "Ordinal");
            assert_eq!(writes.len(), expected, "{finalizer} {identity}: {writes:?}");
        }
    }
}

/// Returns a DisaggregatedSet's deleted child that has these finalizers and its leader workload.
fn deleted_child(identity: &str, finalizers: &[&str]) -> LwsSnapshot {
    let lws = demo()
        .spec(json!({"groupIdentity": identity}))
        .controlled_by("DisaggregatedSet", "pd", "pd-uid")
        .metadata(json!({"finalizers": finalizers}))
        .terminating();
    let mut snapshot = without_children(lws.build());
    snapshot.leader_sts = Some(Arc::new(leader_sts("demo").build()));
    snapshot.deployment = Some(Arc::new(deployment("demo").build()));
    snapshot
}

#[test]
fn deleted_child_stops_its_groups_while_only_another_program_keeps_it() {
    let other = "example.com/other";
    for (identity, kind) in [("Ordinal", "StatefulSet"), ("Hash", "Deployment")] {
        let result = reconcile(&deleted_child(identity, &[other]));
        assert_eq!(
            result.writes(),
            [format!("delete {kind} owner_held_by_finalizer")]
        );
        assert!(deletes_only_if_unchanged(&result.plan.plan.steps[0]));
        for finalizer in ["orphan", "foregroundDeletion"] {
            let result = reconcile(&deleted_child(identity, &[other, finalizer]));
            assert!(result.writes().is_empty(), "{identity} {finalizer}");
        }
    }
}

#[test]
fn deleted_child_keeps_a_workload_that_is_orphaned_or_terminating_or_owns_a_claim() {
    let held_by_finalizer = || deleted_child("Ordinal", &["example.com/other"]);
    for sts in [
        leader_sts("demo").orphaned(),
        leader_sts("demo").terminating(),
    ] {
        let mut snapshot = held_by_finalizer();
        snapshot.leader_sts = Some(Arc::new(sts.build()));
        assert!(reconcile(&snapshot).writes().is_empty());
    }
    let mut snapshot = held_by_finalizer();
    let claim = leader_claim("demo").controlled_by("StatefulSet", "demo", "leaders");
    snapshot.claims = vec![Arc::new(claim.build())];
    assert!(reconcile(&snapshot).writes().is_empty());
}

#[test]
fn deleted_set_without_a_parent_keeps_its_groups() {
    let mut snapshot = deleted_child("Ordinal", &["example.com/other"]);
    Arc::make_mut(&mut snapshot.lws).meta.controller_ref = None;
    assert!(reconcile(&snapshot).writes().is_empty());
}

#[test]
fn workload_that_would_adopt_leaders_is_created_only_for_a_current_lws() {
    for identity in ["Ordinal", "Hash"] {
        let lws = demo_with(json!({"spec": {"groupIdentity": identity}}));
        let mut snapshot = running(lws, Replicas(2).partition(0), "NN");
        snapshot.leader_sts = None;
        let writes = reconcile(&snapshot).writes();
        assert_eq!(writes[0], "patch LeaderWorkerSet owner_check", "{identity}");
    }
}

#[test]
fn workload_that_would_create_claims_is_created_only_for_a_current_lws() {
    let template = json!({"volumeClaimTemplates": [{"metadata": {"name": "data"}}]});
    let lws = demo_with(json!({"spec": {"leaderWorkerTemplate": template}}));
    let writes = reconcile(&without_children(lws)).writes();
    assert_eq!(writes[0], "patch LeaderWorkerSet owner_check");
}
