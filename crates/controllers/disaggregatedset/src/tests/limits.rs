//! Bounds on the size of a plan. One reconcile creates a limited number of children, however many
//! slices the spec requests.

use lws_fixtures::StepExt;
use lws_plan::{Reason, Step};
use serde_json::json;

use super::fixture::{built_child, child, huge, lws, snapshot};
use super::reconcile::{planned, status_steps};
use crate::children::DsChild;

fn created(steps: &[Step]) -> Vec<DsChild> {
    steps
        .iter()
        .filter(|step| step.reason == Reason::ChildMissing)
        .map(|step| DsChild::from_lws(&lws(&step.intent.target().key.name, step.body())).unwrap())
        .collect()
}

#[test]
fn creates_per_reconcile_are_limited_by_count_and_bytes() {
    for (slices, image_bytes, expected) in [(50, 1, 100), (i32::MAX, 1, 100), (100, 60_000, 20)] {
        let ds = huge(slices, &"x".repeat(image_bytes));
        let plan = planned(&snapshot(ds, vec![])).plan;
        assert_eq!(created(&plan.steps).len(), expected, "{slices} slices");
        assert!(plan.requeue_after.is_some());
    }
}

#[test]
fn successive_reconciles_create_every_child() {
    let mut children = Vec::new();
    for expected in [100, 200, 250, 250] {
        let plan = planned(&snapshot(huge(25, "a"), children.clone())).plan;
        children.extend(created(&plan.steps));
        assert_eq!(children.len(), expected);
    }
}

#[test]
fn limit_on_creates_does_not_delay_other_changes_in_later_slices() {
    let ds = huge(50, "a");
    let old = child("pd", 49, "old", "r0", json!({}));
    let steps = planned(&snapshot(ds, vec![old.clone()])).plan.steps;
    assert!(
        steps
            .iter()
            .any(|step| step.intent.target().key == *old.lws.key())
    );
}

#[test]
fn slice_with_too_many_revisions_is_reported_instead_of_planned() {
    let ds = huge(1, "a");
    let revision = snapshot(ds.clone(), vec![]).target.revision;
    // Each old revision adds a role. With 128 of them, only revisions times roles is too large.
    for count in [128, 200] {
        let roles = ds.spec.roles.iter();
        let current = roles.map(|role| built_child(&ds, 0, &revision, &role.name));
        let old = (0..count).map(|index| format!("f{index}"));
        let old = old.map(|name| child("pd", 0, &name, &name, json!({})));
        let snapshot = snapshot(ds.clone(), current.chain(old).collect());
        let status = status_steps(&snapshot);
        let status = status[0].body().to_string();
        assert!(
            status.contains("InvalidChildren")
                && status.contains(&format!("{count} old revisions")),
            "{status}"
        );
    }
}
