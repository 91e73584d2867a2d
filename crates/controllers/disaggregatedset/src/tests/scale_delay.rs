//! The delay before the sub-roles of an externally scaled role are resized.

use std::sync::Arc;
use std::time::Duration;

use lws_api::names::ds_annotation;
use lws_fixtures::{StepExt, at};
use lws_plan::Reason;
use serde_json::{Value, json};

use super::fixture::{child, scaler};
use super::sub_roles::{count_annotations, current, sample_ds, sub_role_specs, with_groups};
use crate::{DsPlan, DsSnapshot, ScaleDelays, plan};

/// Builds a role whose External sub-roles `x` and `y` have these groups, by label.
fn running(groups: &[&str]) -> DsSnapshot {
    let external = |name: &str| json!({"name": name, "scaling": {"mode": "External"}});
    let ds = sample_ds(json!([external("x"), external("y")]), json!({}));
    let count = |name: &str| groups.iter().filter(|label| **label == name).count();
    let counts = json!({"x": count("x"), "y": count("y")}).to_string();
    let replicas = u32::try_from(groups.len()).unwrap();
    let child = current(&ds, replicas, count_annotations(&counts));
    with_groups(ds, child, groups)
}

/// Reconciles at `second` with these values of the scalers, and remembers the delays as the runtime
/// does.
fn reconcile(observed: &mut DsSnapshot, [x, y]: [i32; 2], second: i64) -> DsPlan {
    observed.scalers = vec![scaler("pd", "a", "x", x), scaler("pd", "a", "y", y)];
    let planned = plan(observed, at(second));
    observed.scale_delays = planned.scale_delays.clone();
    planned
}

/// Returns the counts with which a resize starts, which it records as the baseline.
fn resized_to(planned: &DsPlan) -> Option<Value> {
    let steps = &planned.plan.steps;
    let step = steps
        .iter()
        .find(|step| step.reason == Reason::ChildDiffers)?;
    Some(step.body()["metadata"]["annotations"][ds_annotation::INITIAL_SUBROLE_REPLICAS].clone())
}

fn set_delay(observed: &mut DsSnapshot, seconds: i32) {
    let policy = json!({"subRoleScaleDelaySeconds": seconds});
    Arc::make_mut(&mut observed.ds).spec.scaling_policy = serde_json::from_value(policy).unwrap();
}

#[test]
fn changes_are_applied_together_two_seconds_after_the_first() {
    let mut observed = running(&["x", "x", "y", "y"]);
    for (scalers, second, left) in [([1, 2], 10, 2), ([1, 3], 11, 1)] {
        let planned = reconcile(&mut observed, scalers, second);
        assert_eq!(planned.plan.steps, []);
        assert_eq!(planned.plan.requeue_after, Some(Duration::from_secs(left)));
    }
    // A write that fails is repeated without another delay.
    for second in [12, 13] {
        let planned = reconcile(&mut observed, [1, 3], second);
        assert_eq!(resized_to(&planned), Some(json!(r#"{"x":1,"y":3}"#)));
    }
}

#[test]
fn change_that_is_withdrawn_causes_no_write_and_ends_the_delay() {
    let mut observed = running(&["x", "y"]);
    for (scalers, second) in [([2, 1], 0), ([1, 1], 1), ([2, 1], 2), ([1, 1], 3)] {
        assert_eq!(reconcile(&mut observed, scalers, second).plan.steps, []);
    }
    assert_eq!(observed.scale_delays, ScaleDelays::default());
}

#[test]
fn change_that_follows_a_resize_gets_its_own_delay() {
    let mut before = running(&["x", "y"]);
    reconcile(&mut before, [2, 1], 0);
    let mut after = running(&["x", "y", "x"]);
    after.scale_delays = before.scale_delays;
    assert_eq!(resized_to(&reconcile(&mut after, [2, 2], 5)), None);
    assert!(resized_to(&reconcile(&mut after, [2, 2], 7)).is_some());
}

#[test]
fn shorter_delay_applies_to_a_change_that_is_waiting() {
    for (seconds, second) in [(0, 1), (3, 4)] {
        let mut observed = running(&["x", "y"]);
        set_delay(&mut observed, 60);
        assert_eq!(resized_to(&reconcile(&mut observed, [2, 1], 0)), None);
        set_delay(&mut observed, seconds);
        reconcile(&mut observed, [2, 1], 1);
        assert!(resized_to(&reconcile(&mut observed, [2, 1], second)).is_some());
    }
}

#[test]
fn sub_role_without_groups_is_scaled_up_at_once() {
    for groups in [&[][..], &["x"]] {
        let planned = reconcile(&mut running(groups), [1, 1], 0);
        assert_eq!(resized_to(&planned), Some(json!(r#"{"x":1,"y":1}"#)));
    }
}

#[test]
fn only_several_sub_roles_with_a_scaler_are_delayed() {
    let external = |name: &str| json!({"name": name, "scaling": {"mode": "External"}});
    for (sub_roles, groups, is_delayed) in [
        (sub_role_specs(2, 1), &["x", "y"][..], false),
        (json!([external("x")]), &["x"][..], false),
        (json!([external("x"), {"name": "y"}]), &["x", "y"][..], true),
        // The sub-role `y` is removed.
        (
            json!([external("x"), {"name": "z", "replicas": 0}]),
            &["x", "y"][..],
            false,
        ),
    ] {
        let mut observed = running(groups);
        Arc::make_mut(&mut observed.ds).spec.roles[0].sub_roles =
            serde_json::from_value(sub_roles.clone()).unwrap();
        let delays = reconcile(&mut observed, [2, 1], 0).scale_delays;
        assert_eq!(delays != ScaleDelays::default(), is_delayed, "{sub_roles}");
    }
}

#[test]
fn rollout_is_not_delayed() {
    let mut observed = running(&["x", "y"]);
    let old = child("pd", 0, "old", "a", json!({}));
    observed.children.list.push(old);
    let planned = reconcile(&mut observed, [2, 1], 0);
    assert_eq!(planned.scale_delays, ScaleDelays::default());
}
