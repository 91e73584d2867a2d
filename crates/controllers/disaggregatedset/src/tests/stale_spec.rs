//! A manager that takes over while its cache lacks an edit that its predecessor has applied.

use std::sync::Arc;

use lws_api::names::{annotation, ds_annotation, ds_label};
use lws_cache::Cache;
use lws_fixtures::{CacheExt, annotated, assert_requires_current, executed, leader_claim};
use lws_model::{Ds, Kind};
use lws_plan::Reason;
use serde_json::json;

use super::fixture::{built_child, nginx, patched, scaler, snapshot, with_template};
use super::reconcile::{HASH, Ready, checked_steps, children_at, external, rolling};
use crate::DsSnapshot;
use crate::claims::DsClaims;

fn cached() -> Ds {
    nginx(json!({}), json!({}))
}

/// Also checks a reconcile that patches the annotations of the DisaggregatedSet.
#[track_caller]
fn assert_requires_current_spec(mut observed: DsSnapshot, reason: Reason) {
    let kind = Kind::DisaggregatedSet;
    assert_requires_current(kind, &checked_steps(&observed), reason);
    Arc::make_mut(&mut observed.ds).meta.annotations = Default::default();
    assert_requires_current(kind, &checked_steps(&observed), reason);
}

/// Builds a role whose child has `replicas` of its `baseline`, and whose scaler asks for `desired`.
fn externally_scaled(replicas: u32, baseline: u32, desired: i32) -> DsSnapshot {
    let revision = snapshot(external(), vec![]).target.hash;
    let mut patch = annotated(ds_annotation::INITIAL_REPLICAS, &baseline.to_string());
    patch["spec"] = json!({"replicas": replicas});
    let child = patched(&built_child(&external(), 0, &revision, "a"), patch);
    let mut observed = snapshot(external(), vec![child]);
    observed.scalers = vec![scaler("pd", "a", "", desired)];
    observed
}

#[test]
fn added_slice_is_not_deleted() {
    let mut children = children_at(&cached(), HASH);
    children.push(built_child(&cached(), 1, HASH, "decode"));
    assert_requires_current_spec(snapshot(cached(), children), Reason::SliceRemoved);
}

#[test]
fn claim_of_an_added_slice_is_not_deleted() {
    let policy = json!({"whenDeleted": "Delete", "whenScaled": "Delete"});
    let template = json!({"persistentVolumeClaimRetentionPolicy": policy});
    let ds = nginx(json!({}), json!({"leaderWorkerTemplate": template}));
    let claim = leader_claim("child")
        .controlled_by("DisaggregatedSet", "nginx-disagg", "nginx-disagg-uid")
        .labels(json!({ds_label::NAME: "nginx-disagg", ds_label::ROLE: "decode"}))
        .label(ds_label::SLICE, 1)
        .annotation(annotation::DELETE_WHEN_SCALED, "nginx-disagg-uid");
    let mut cache = Cache::default();
    cache.put(claim);
    let mut observed = snapshot(ds, Vec::new());
    observed.claims = DsClaims::observe(&observed.ds, &observed.children, &cache);
    assert_requires_current_spec(observed, Reason::ClaimScaledDown);
}

#[test]
fn child_with_claims_is_not_created_for_a_deleted_set() {
    let ds = with_template(json!({"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}));
    let steps = checked_steps(&snapshot(ds, Vec::new()));
    assert_requires_current(Kind::DisaggregatedSet, &steps, Reason::ChildMissing);
}

#[test]
fn added_scaler_is_not_deleted() {
    let mut observed = snapshot(cached(), children_at(&cached(), HASH));
    observed.scalers = vec![scaler("nginx-disagg", "decode", "", 4)];
    assert_requires_current_spec(observed, Reason::ScalerObsolete);
}

#[test]
fn scale_up_is_not_reverted() {
    let children = children_at(&nginx(json!({"replicas": 8}), json!({})), HASH);
    assert_requires_current_spec(snapshot(cached(), children), Reason::ChildDiffers);
}

#[test]
fn settings_of_children_are_not_reverted() {
    let children = children_at(&with_template(json!({"maxGroupRestarts": 9})), HASH);
    assert_requires_current_spec(snapshot(cached(), children), Reason::ChildDiffers);
}

#[test]
fn empty_children_of_a_newer_revision_are_not_deleted() {
    let observed = rolling(
        &cached(),
        [Ready { old: 0, new: 1 }, Ready { old: 0, new: 2 }],
    );
    assert_requires_current_spec(observed, Reason::RevisionRetired);
}

#[test]
fn scale_up_by_a_scaler_is_not_reverted() {
    // A lower baseline alone lets `whenScaled: Delete` remove claims.
    for (replicas, baseline) in [(8, 8), (8, 2), (2, 8)] {
        let steps = checked_steps(&externally_scaled(replicas, baseline, 2));
        assert_requires_current(Kind::RoleScaler, &steps, Reason::ChildDiffers);
    }
}

#[test]
fn scale_up_does_not_wait_for_a_scaler_that_changed_again() {
    let steps = checked_steps(&externally_scaled(2, 2, 8));
    assert!(executed(&steps, &[Kind::RoleScaler]).contains(&Reason::ChildDiffers));
}
