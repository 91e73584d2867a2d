//! `scaleUpDuringRollout` and `subRoleScaleDelaySeconds` of a DisaggregatedSet.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::ds::{apply_spec, steps};
use super::generators;
use super::prelude::*;

pub fn scenarios() -> Vec<Scenario> {
    vec![
        scale_up_of_a_broken_rollout("Deferred", "4 1").named("deferred_scale_up_waits"),
        scale_up_of_a_broken_rollout("Immediate", "4 6").named("immediate_scale_up_does_not_wait"),
        Scenario::random(
            "random_immediate_scale_ups",
            [16, 1_000],
            generators::ds_immediate_scale_ups,
        ),
        group_changes_its_sub_role(Wait(5)).named("delay_lets_a_group_change_its_sub_role"),
        group_changes_its_sub_role(CrashManager).named("delay_begins_again_after_a_crash"),
    ]
}

/// Scales a role from 4 to 10 replicas while its only new group is unready. `expected` has the old
/// and the new replicas at the end.
fn scale_up_of_a_broken_rollout(policy: &str, expected: &'static str) -> Case {
    let mut manifest = DsSpec::uniform(&[4], (1, 0)).manifest();
    manifest["spec"]["scalingPolicy"]["scaleUpDuringRollout"] = json!(policy);
    Case::ds(manifest)
        .then([Settle, images(BROKEN), Settle])
        .then([EditDs(DsEdit::Replicas(0, 10))])
        .check(move |world: &World| {
            let last = steps(world, &["a"]).pop().unwrap_or_default();
            equal("replicas", last, expected)
        })
}

/// An autoscaler takes a group from the sub-role `l` and, after `pause`, gives one to `s`.
fn group_changes_its_sub_role(pause: UserAction) -> Case {
    let mut spec = DsSpec::uniform(&[1], (1, 0));
    spec.roles[0].sub_roles = vec![("l", 2), ("s", 2)];
    let mut external = spec.manifest();
    external["spec"]["scalingPolicy"]["subRoleScaleDelaySeconds"] = json!(60);
    external["spec"]["roles"][0]["subRoles"] = ["l", "s"]
        .into_iter()
        .map(|name| json!({"name": name, "scaling": {"mode": "External"}}))
        .collect();
    let scale = |sub_role: &str, replicas: i64| {
        let scaler = key(Kind::RoleScaler, &format!("demo-a-{sub_role}"));
        Patch(scaler, json!({"spec": {"replicas": replicas}}))
    };
    Case::ds(spec.manifest())
        .then([Settle, apply_spec(external), Settle])
        .then([scale("l", 1), pause, scale("s", 3)])
        .check(no_pod_deleted)
        .check(serving_pods(4))
}
