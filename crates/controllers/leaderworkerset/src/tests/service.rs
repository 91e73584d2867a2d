//! The shared headless Service.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default.

use std::sync::Arc;
use std::time::Duration;

use lws_api::names::label;
use lws_fixtures::{controlled_by, demo_with, merged};
use lws_resources::service::shared_service;
use serde_json::{Value, json};

use super::fixture::{
    Replicas, converged, reconcile, steady_state, stored_service, two_ready_groups,
};
use crate::LwsSnapshot;

/// Returns a converged LWS whose Service has `patch` merged in.
fn with_service(patch: Value) -> LwsSnapshot {
    let mut snapshot = steady_state();
    let object = merged(shared_service(&snapshot.lws), patch);
    snapshot.service = Some(Arc::new(stored_service(object)));
    snapshot
}

#[test]
fn deleted_service_is_recreated() {
    let mut snapshot = steady_state();
    snapshot.service = None;
    let result = reconcile(&snapshot);
    assert_eq!(result.writes(), ["create Service service_missing"]);
    assert_eq!(result.body("Service"), shared_service(&snapshot.lws));
    assert!(result.events().is_empty());
}

#[test]
fn changed_service_is_repaired_with_preconditions() {
    for patch in [
        json!({"spec": {"publishNotReadyAddresses": false}}),
        json!({"spec": {"selector": {"app": "x"}}}),
    ] {
        let result = reconcile(&with_service(patch));
        assert_eq!(result.writes(), ["patch Service service_differs"]);
        let lws_plan::Intent::Patch { precondition, .. } = &result.plan.plan.steps[0].intent else {
            panic!("no patch")
        };
        assert_eq!(
            (
                precondition.uid.as_str(),
                precondition.resource_version.as_deref()
            ),
            ("service-uid", Some("60"))
        );
    }
    let patch = json!({"spec": {"ports": [{"port": 80}]}, "metadata": {"labels": {"a": "b"}}});
    assert!(reconcile(&with_service(patch)).writes().is_empty());
}

#[test]
fn foreign_service_is_left_alone_with_a_warning_if_workers_cannot_use_it() {
    for (spec, problem) in [
        (json!({}), None),
        (json!({"selector": {label::WORKER_INDEX: "0"}}), None),
        (json!({"clusterIP": "10.0.0.1"}), Some("is not headless")),
        (json!({"selector": {"other": "x"}}), Some("does not select")),
        (json!({"selector": null}), Some("does not select")),
        (
            json!({"publishNotReadyAddresses": false}),
            Some("lacks publish"),
        ),
    ] {
        let patch = json!({"metadata": {"ownerReferences": null}, "spec": spec});
        let result = reconcile(&with_service(patch));
        assert!(result.writes().is_empty() && result.plan.plan.errors.is_empty());
        match (result.events().as_slice(), problem) {
            ([], None) => {}
            ([event], Some(problem)) if event.contains(problem) => {}
            (events, _) => panic!("{spec}: {events:?}"),
        }
    }
}

#[test]
fn waits_for_a_leftover_service() {
    for patch in [
        json!({"metadata": controlled_by("LeaderWorkerSet", "demo", "predecessor")}),
        json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}),
    ] {
        let result = reconcile(&with_service(patch));
        assert_eq!(result.plan.plan.requeue_after, Some(Duration::from_secs(5)));
        assert!(result.writes().is_empty() && result.events().is_empty());
    }
}

#[test]
fn subdomain_policy_change_creates_but_never_deletes_the_service() {
    let with =
        |policy: &str| demo_with(json!({"spec": {"networkConfig": {"subdomainPolicy": policy}}}));
    for (old, new, writes) in [
        (
            "UniquePerReplica",
            "Shared",
            vec!["create Service service_missing"],
        ),
        ("Shared", "UniquePerReplica", vec![]),
    ] {
        let mut snapshot = converged(two_ready_groups(with(old)));
        if old == "UniquePerReplica" {
            snapshot.service = None;
        }
        snapshot.lws = Arc::new(with(new));
        let result = reconcile(&snapshot);
        assert_eq!(
            result.written_sts(),
            Replicas(2).partition(2),
            "a rollout to {new}"
        );
        assert_eq!(result.writes_to("Service"), writes, "to {new}");
    }
}

#[test]
fn unique_subdomains_need_no_shared_service() {
    let mut snapshot = converged(two_ready_groups(demo_with(
        json!({"spec": {"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}}),
    )));
    snapshot.service = None;
    assert!(reconcile(&snapshot).writes().is_empty());
}
