//! A canary that stops a rollout, and the counts of slices in the status.

use lws_api::names::ds_annotation::{CANARY_ADMITTED_REPLICAS, CANARY_STABLE};
use lws_fixtures::{StepExt, annotated};
use lws_model::Ds;
use serde_json::{Value, json};

use super::fixture::{ds_with, nginx, patched, snapshot};
use super::reconcile::{HASH, Ready, children_at, planned, rolling, status_steps};
use crate::DsSnapshot;

fn with_canary(percent: Value) -> Ds {
    let patch = json!({"spec": {"rolloutStrategy": {"canary": {"percent": percent}}}});
    ds_with(
        "nginx-disagg",
        json!(nginx(json!({}), json!({})).spec),
        patch,
    )
}

/// Builds a rollout whose next step would retire old groups. `baseline` is the marked revision.
fn between(ds: &Ds, new_groups: i32, baseline: Option<&str>) -> DsSnapshot {
    let mut observed = rolling(
        ds,
        [1, 2].map(|old| Ready {
            old,
            new: new_groups,
        }),
    );
    for child in &mut observed.children.list {
        if Some(child.revision()) == baseline {
            *child = patched(child, annotated(CANARY_STABLE, "true"));
        }
    }
    observed
}

fn status(observed: &DsSnapshot) -> Value {
    let mut status = json!(observed.ds.status);
    for step in status_steps(observed) {
        json_patch::merge(&mut status, &step.body()["status"]);
    }
    status
}

#[test]
fn active_canary_stops_the_rollout_unless_it_returns_to_the_baseline() {
    for (percent, baseline, is_stopped) in [
        (json!(0), Some("old"), true),
        (json!(25), Some("old"), true),
        (json!(25), None, true),
        (json!(25), Some(HASH), false),
        (json!(100), Some("old"), false),
        (json!(null), Some("old"), false),
    ] {
        let observed = between(&with_canary(percent.clone()), 1, baseline);
        let steps = planned(&observed).plan.steps;
        assert_eq!(steps.is_empty(), is_stopped, "{percent} {baseline:?}");
        let has_status = status(&observed)["canary"].is_object();
        assert_eq!(has_status, is_stopped, "{percent} {baseline:?}");
    }
}

#[test]
fn status_names_the_baseline_and_the_remedy() {
    let status = status(&between(&with_canary(json!(25)), 1, Some("old")));
    let expected = json!({
        "percent": 25,
        "dimension": "Groups",
        "targetRevision": HASH,
        "baselineRevisions": ["old"],
        "settled": false,
    });
    assert_eq!(status["canary"], expected);
    let conditions = status["conditions"].to_string();
    assert!(
        conditions.contains("remove spec.rolloutStrategy.canary"),
        "{conditions}"
    );
}

#[test]
fn slices_are_counted_by_their_children() {
    let (plain, canary) = (nginx(json!({}), json!({})), with_canary(json!(0)));
    for (case, observed, updated, updating) in [
        (
            "at rest",
            snapshot(plain.clone(), children_at(&plain, HASH)),
            1,
            0,
        ),
        (
            "not started",
            snapshot(plain.clone(), children_at(&plain, "old")),
            0,
            0,
        ),
        ("empty new children", between(&plain, 0, None), 0, 1),
        (
            "canary without groups",
            between(&canary, 0, Some("old")),
            0,
            0,
        ),
        ("canary with groups", between(&canary, 1, Some("old")), 0, 1),
    ] {
        let status = status(&observed);
        let counts = ["updatedSlices", "updatingSlices"].map(|field| &status[field]);
        assert_eq!(counts, [updated, updating], "{case}");
    }
}

#[test]
fn former_baseline_loses_its_marks_after_a_rollback() {
    let ds = with_canary(json!(25));
    let mut children = children_at(&ds, HASH);
    children[0] = patched(&children[0], annotated(CANARY_STABLE, "true"));
    let steps = planned(&snapshot(ds, children)).plan.steps;
    let removed = json!({CANARY_STABLE: null, CANARY_ADMITTED_REPLICAS: null});
    assert_eq!(steps[0].body()["metadata"]["annotations"], removed);
}
