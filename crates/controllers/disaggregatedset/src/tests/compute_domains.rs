//! The request for a ComputeDomain per slice as a part of the revision.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::ds_annotation::{AUTO_COMPUTE_DOMAIN, COMPUTE_DOMAIN_REQUESTED, PAUSED};
use lws_api::names::{GPU_RESOURCE, annotation};
use lws_fixtures::StepExt;
use lws_model::DomainSupport::{self, Disabled, Served};
use lws_model::{ComputeDomain, Ds, Kind};
use lws_resources::templates::ds_hash;
use serde_json::{Value, json};

use super::fixture::{built_child, ds_with, snapshot};
use super::reconcile::planned;
use crate::children::DsChild;
use crate::revision::{history, undo_patch};
use crate::{DsSnapshot, plan, resolve_target};

const ROLES: [&str; 3] = ["decode", "encode", "prefill"];

/// Builds a set with these annotations whose roles all have GPUs. `encode` opts out.
fn set(image: &str, annotations: Value) -> Ds {
    let resources = json!({"limits": {GPU_RESOURCE: "4"}});
    let pod =
        json!({"spec": {"containers": [{"name": "c", "image": image, "resources": resources}]}});
    let spec = json!({"replicas": 1, "leaderWorkerTemplate": {"workerTemplate": pod}});
    let mut roles = ROLES.map(|name| json!({"name": name, "spec": spec}));
    roles[1]["metadata"] = json!({"annotations": {AUTO_COMPUTE_DOMAIN: "disabled"}});
    let patch = json!({"metadata": {"annotations": annotations}});
    ds_with("pd", json!({"roles": roles}), patch)
}

fn plain(image: &str) -> Ds {
    set(image, json!({}))
}

fn annotated(image: &str) -> Ds {
    set(image, json!({AUTO_COMPUTE_DOMAIN: "enabled"}))
}

fn requested(image: &str) -> Ds {
    let annotations = json!({AUTO_COMPUTE_DOMAIN: "enabled", COMPUTE_DOMAIN_REQUESTED: "true"});
    set(image, annotations)
}

fn children(ds: &Ds) -> Vec<DsChild> {
    let revision = ds_hash::hash(&ds.spec.roles);
    ROLES.map(|role| built_child(ds, 0, &revision, role)).into()
}

/// Returns the snapshot after the set that runs as `running` has become `desired`.
fn observed(running: &Ds, desired: Ds, support: DomainSupport) -> DsSnapshot {
    let mut observed = snapshot(running.clone(), children(running));
    observed.ds = Arc::new(desired);
    observed.domain_support = support;
    resolve_target(&mut observed);
    observed
}

#[test]
fn roles_share_one_domain_per_slice_and_revision_unless_they_opt_out() {
    let ds = annotated("v1");
    let domain = |slice, revision, role| built_child(&ds, slice, revision, role).lws.slice_domain();
    let name = format!("{}-s0-a", ComputeDomain::prefix("pd", "pd-uid"));
    assert_eq!(domain(0, "a", "decode"), Some(name.clone()));
    assert_eq!(domain(0, "a", "prefill"), Some(name.clone()));
    assert_eq!(domain(0, "a", "encode"), None);
    assert_ne!(domain(1, "a", "decode"), Some(name.clone()));
    assert_ne!(domain(0, "b", "decode"), Some(name));
}

#[test]
fn only_an_edit_by_the_user_starts_a_rollout() {
    let disabled = set("v1", json!({AUTO_COMPUTE_DOMAIN: "disabled"}));
    // The running and the desired set, the support, and whether the target is new and has domains.
    for (index, (running, desired, support, expected)) in [
        (plain("v1"), requested("v1"), Served, (true, true)),
        (annotated("v1"), plain("v1"), Served, (true, false)),
        (plain("v1"), disabled, Served, (false, false)),
        // The annotation is older than the support for it.
        (plain("v1"), annotated("v1"), Served, (false, false)),
        (plain("v1"), annotated("v1"), Disabled, (false, false)),
        (plain("v1"), annotated("v2"), Served, (true, true)),
        (plain("v1"), annotated("v2"), Disabled, (true, false)),
        // The feature gate was disabled afterwards.
        (annotated("v1"), annotated("v1"), Disabled, (false, true)),
    ]
    .into_iter()
    .enumerate()
    {
        let observed = observed(&running, desired, support);
        let has_domains = observed.ds.shares_slice_domain(&observed.ds.spec.roles[0]);
        assert_eq!(
            (observed.has_old_children(), has_domains),
            expected,
            "{index}"
        );
    }
}

#[test]
fn disabled_on_a_role_equals_no_annotation() {
    let running = plain("v1");
    let mut roles = json!(running.spec.roles);
    roles[0]["metadata"] = json!({"annotations": {annotation::AUTO_COMPUTE_DOMAIN: "disabled"}});
    let desired = ds_with("pd", json!({"roles": roles}), json!({}));
    assert!(!observed(&running, desired.clone(), Served).has_old_children());
    assert!(!observed(&desired, running, Served).has_old_children());
}

#[test]
fn recreated_child_joins_the_domain_of_adopted_ones() {
    let mut earlier = annotated("v1");
    earlier.meta.uid = "earlier-uid".into();
    let mut adopted = children(&earlier);
    let lost = adopted.pop().unwrap();
    let steps = plan(&snapshot(annotated("v1"), adopted), Timestamp::UNIX_EPOCH)
        .plan
        .steps;
    let creation = steps.iter().find(|step| {
        let target = step.intent.target();
        target.kind == Kind::LeaderWorkerSet && target.key.name == *lost.name()
    });
    let pod = creation.unwrap().body()["spec"]["leaderWorkerTemplate"]["workerTemplate"].take();
    let claimed = &pod["spec"]["resourceClaims"][0]["resourceClaimTemplateName"];
    assert_eq!(*claimed, json!(lost.lws.slice_domain().unwrap()));
}

#[test]
fn slice_that_is_added_during_a_pause_has_a_domain_only_if_the_old_revision_does() {
    for (running, value) in [
        (annotated("v1"), "enabled"),
        (annotated("v1"), "disabled"),
        (plain("v1"), "enabled"),
    ] {
        let mut desired = set("v2", json!({AUTO_COMPUTE_DOMAIN: value, PAUSED: "true"}));
        desired.spec.slices = Some(2);
        let steps = planned(&observed(&running, desired, Served)).plan.steps;
        for role in ROLES {
            let expected = built_child(&running, 1, &ds_hash::hash(&running.spec.roles), role);
            let copy = steps.iter().find(|step| {
                let target = step.intent.target();
                target.kind == Kind::LeaderWorkerSet && target.key.name == *expected.name()
            });
            let pod = copy.unwrap().body()["spec"]["leaderWorkerTemplate"]["workerTemplate"].take();
            let claimed = &pod["spec"]["resourceClaims"][0]["resourceClaimTemplateName"];
            assert_eq!(
                *claimed,
                json!(expected.lws.slice_domain()),
                "{value} {role}"
            );
        }
    }
}

#[test]
fn undo_restores_the_annotation_of_the_set() {
    for (earlier, live, expected) in [
        (annotated("v1"), plain("v1"), json!("enabled")),
        (plain("v1"), requested("v1"), Value::Null),
    ] {
        let observed = observed(&earlier, live, Served);
        let entries = history::list(&observed.ds, &observed.children, &observed.revisions);
        let patch = undo_patch(&observed.ds, &observed.children, &entries[0]).unwrap();
        let annotations = &patch["metadata"]["annotations"];
        assert_eq!(annotations.get(AUTO_COMPUTE_DOMAIN), Some(&expected));
        assert_eq!(patch["spec"]["roles"], json!(plain("v1").spec.roles));
    }
}
