//! The exact steps of DisaggregatedSet rollouts in which new groups become ready immediately.
//!
//! In the step `1/2 0/1`, two roles have 1 and 2 old replicas, and 0 and 1 new replicas. A pair
//! such as `(1, 0)` is `(maxSurge, maxUnavailable)`.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use lws_disaggregatedset::planner;

use super::ds::{first_child, steps};
use super::prelude::*;
use crate::stepping::slice::simulate;

#[rustfmt::skip]
pub fn scenarios() -> Vec<Scenario> {
    use DsEdit::*;
    vec![
        two_role_steps("single_replicas_without_surge", rollout(&[1, 1], (0, 1)),
            "1/1 0/0, 0/0 0/0, 0/0 1/1"),
        two_role_steps("single_replicas_with_surge", rollout(&[1, 1], (1, 0)),
            "1/1 0/0, 1/1 1/1, 0/0 1/1"),
        two_role_steps("roles_of_one_and_two_groups_without_surge", rollout(&[1, 2], (0, 1)),
            "1/2 0/0, 1/1 0/0, 1/1 0/1, 1/1 1/1, 0/0 1/1, 0/0 1/2"),
        two_role_steps("roles_of_different_sizes", rollout(&[3, 7], (1, 1)),
            "3/7 0/0, 2/6 1/1, 2/5 1/2, 1/4 2/3, 1/3 2/4, 1/2 3/5, 1/1 3/6, 0/0 3/7"),
        two_role_steps("roles_of_one_and_five_groups_without_surge", rollout(&[1, 5], (0, 1)),
            "1/5 0/0, 1/4 0/0, 1/4 0/1, 1/4 1/1, 1/3 1/1, 1/3 1/2, 1/2 1/2, 1/2 1/3, \
             1/1 1/3, 1/1 1/4, 0/0 1/4, 0/0 1/5"),
        expect_steps("single_role", rollout(&[3], (0, 1)), &["a"],
            "3 0, 2 0, 2 1, 1 1, 1 2, 0 2, 0 3"),
        two_role_steps("large_limits", rollout(&[8, 4], (2, 2)),
            "8/4 0/0, 6/2 2/2, 4/1 4/3, 2/1 6/4, 0/0 8/4"),
        two_role_steps("surge_of_two", rollout(&[4, 4], (2, 0)),
            "4/4 0/0, 4/4 2/2, 2/2 2/2, 2/2 4/4, 0/0 4/4"),
        two_role_steps("scale_up_with_new_image",
            edited(&[2, 4], [Images("v2"), Replicas(0, 4), Replicas(1, 8)]),
            "2/4 0/0, 2/4 1/1, 2/4 2/2, 2/4 2/3, 2/4 3/4, 1/4 3/5, 1/3 3/5, 1/3 4/6, \
             1/2 4/6, 1/2 4/7, 1/1 4/7, 1/1 4/8, 0/0 4/8"),
        two_role_steps("scale_down_with_new_image",
            edited(&[4, 8], [Images("v2"), Replicas(0, 2), Replicas(1, 4)]),
            "4/8 0/0, 2/4 1/1, 1/3 2/2, 1/2 2/3, 1/1 2/4, 0/0 2/4"),
        expect_steps("role_added", edited(&[2, 2], [Add("c", 2)]), &["a", "b", "c"],
            "2/2/0 0/0/0, 2/2/0 1/1/2, 1/1/0 1/1/2, 1/1/0 2/2/2, 0/0/0 2/2/2"),
        expect_steps("role_removed", edited(&[2, 2, 2], [Remove(2)]), &["a", "b", "c"],
            "2/2/2 0/0/0, 2/2/1 1/1/0, 1/1/1 1/1/0, 1/1/1 2/2/0, 0/0/0 2/2/0"),
        expect_steps("role_renamed", edited(&[2, 2], [Rename(1, "c")]), &["a", "c", "b"],
            "2/0/2 0/0/0, 2/0/2 1/1/0, 1/0/1 1/1/0, 1/0/1 2/2/0, 0/0/0 2/2/0"),
        expect_steps("all_roles_renamed",
            edited(&[2, 2], [Rename(0, "c"), Rename(1, "e")]),
            &["c", "e", "a", "b"],
            "0/0/2/2 0/0/0/0, 0/0/2/2 1/1/0/0, 0/0/1/1 1/1/0/0, 0/0/1/1 2/2/0/0, 0/0/0/0 2/2/0/0"),
        two_role_steps("second_update", interrupted("Deferred", 5, Images("v3")),
            "3/3 2/2 0/0, 3/3 1/1 0/0, 3/3 1/1 1/1, 3/3 0/0 1/1, 3/3 0/0 2/2, \
             2/2 0/0 2/2, 2/2 0/0 3/3, 1/1 0/0 3/3, 1/1 0/0 4/4, 0/0 0/0 4/4"),
        two_role_steps("rollback", interrupted("Deferred", 5, Images("v1")),
            "3/3 2/2, 3/3 1/1, 4/4 1/1, 4/4 0/0"),
        scale_down_of_all_roles("deferred_scale_down_of_all_roles", "Deferred"),
        scale_down_of_all_roles("immediate_scale_down_of_all_roles", "Immediate"),
        two_role_steps("deferred_scale_down", interrupted("Deferred", 7, Replicas(1, 1)),
            "2/2 3/3, 1/1 3/3, 1/1 4/3, 0/0 4/3, 0/0 4/1"),
        two_role_steps("immediate_scale_down", interrupted("Immediate", 7, Replicas(1, 1)),
            "2/2 3/3, 1/1 3/3, 1/1 4/1, 0/0 4/1"),
        Scenario::random("matches_the_planner", [100, 1_500], matches_the_planner),
    ]
}

/// Scales both roles from 4 to 1 replica during a rollout. The replica counts are the same under
/// both policies, because both remove old groups first, and here one step removes them all.
fn scale_down_of_all_roles(name: &str, policy: &'static str) -> Scenario {
    two_role_steps(
        name,
        interrupted(policy, 7, DsEdit::AllReplicas(1)),
        "4/4 0/0, 4/4 1/1, 3/3 1/1, 3/3 2/2, 2/2 2/2, 2/2 3/3, 0/0 3/3, 0/0 1/1",
    )
}

fn two_role_steps(name: &str, case: Case, expected: &'static str) -> Scenario {
    expect_steps(name, case, &["a", "b"], expected)
}

/// Expects a run to include the comma-separated steps, written as [`steps`] formats them.
fn expect_steps(
    name: &str,
    case: Case,
    roles: &'static [&str],
    expected: &'static str,
) -> Scenario {
    let expected: Vec<_> = expected.split(", ").collect();
    let case = case.check(move |world| {
        let actual = steps(world, roles)
            .into_iter()
            .skip_while(|step| step != expected[0]);
        equal(
            "steps",
            Vec::from_iter(actual.take(expected.len())),
            &expected[..],
        )
    });
    Scenario::random(name, [2, 2], move |_| case.clone())
}

/// Starts a DisaggregatedSet that is reconciled only while the rest of the cluster is idle.
fn lockstep(spec: &DsSpec) -> Case {
    Case::ds(spec.manifest())
        .with_ds(|ds| ds.lockstep = true)
        .then([Settle])
}

fn rollout(sizes: &[i64], limits: (i64, i64)) -> Case {
    lockstep(&DsSpec::uniform(sizes, limits)).then([images("v2")])
}

/// Applies edits that start a rollout, with `maxSurge: 1` and `maxUnavailable: 0`.
fn edited<const N: usize>(sizes: &[i64], edits: [DsEdit; N]) -> Case {
    lockstep(&DsSpec::uniform(sizes, (1, 0))).then(edits.map(EditDs))
}

/// Makes an edit at the given step of a rollout, under a `scaleDownDuringRollout` policy.
fn interrupted(policy: &'static str, step: usize, edit: DsEdit) -> Case {
    let mut spec = DsSpec::uniform(&[4, 4], (1, 0));
    spec.policy = policy;
    lockstep(&spec).then([images("v2"), UntilRolloutStep(step), EditDs(edit)])
}

/// Compares a random rollout with the steps of the planner alone. Sometimes a user first scales
/// an old role to zero.
fn matches_the_planner(rng: &mut Rng) -> Case {
    let names: &[&str] = &["a", "b", "d"][..rng.choose(&[1, 2, 3])];
    let (mut roles, mut planned, mut sizes) = (Vec::new(), Vec::new(), Vec::new());
    for name in names {
        let desired = 1 + rng.u64(..6);
        let (surge, unavailable) = rng.choose(&[(0, 1), (1, 0), (1, 1), (0, 2), (2, 0)]);
        planned.push(planner::RoleState {
            desired,
            max_surge: surge,
            max_unavailable: unavailable,
            ..Default::default()
        });
        roles.push(Role::new(
            name,
            desired as i64,
            (surge as i64, unavailable as i64),
        ));
        sizes.push(desired);
    }
    let spec = DsSpec::new(roles);
    let mut case = lockstep(&spec);
    let old = sizes.iter().copied().map(planner::ReplicaCounts::all_ready);
    let mut rollout = planner::SliceRollout {
        roles: planned,
        old: vec![old.collect()],
        ..Default::default()
    };
    if names.len() > 1 && rng.random_bool(0.3) {
        case = case.then([Patch(first_child(&spec), json!({"spec": {"replicas": 0}}))]);
        rollout.old[0][0] = planner::ReplicaCounts {
            initial: sizes[0],
            ..Default::default()
        };
        sizes[0] = 0;
    }
    let format = |old: &[u64], new: &[u64]| {
        [old, new]
            .map(|counts| Vec::from_iter(counts.iter().map(u64::to_string)).join("/"))
            .join(" ")
    };
    let mut expected = vec![format(&sizes, &vec![0; sizes.len()])];
    expected.extend(
        simulate(rollout)
            .iter()
            .map(|step| format(&step.old[0], &step.target)),
    );
    case.then([images("v2")]).check(move |world| {
        let actual = steps(world, names)
            .into_iter()
            .skip_while(|step| *step != expected[0]);
        equal("steps", Vec::from_iter(actual), &expected[..])
    })
}
