//! Safety and termination of rollouts with random sizes, limits and interruptions.

use std::iter::zip;

use fastrand::Rng;
use lws_api::disaggregatedset::ScaleDownPolicy;

use crate::planner::bounds::Bounds;
use crate::planner::rename::Renames;
use crate::planner::{
    ReplicaCounts, ReplicaStep, RoleState, RolloutDecision, SliceRollout, StepKind, retire,
};
use crate::tests::slice_model::{SliceModel, ready};

#[test]
fn every_rollout_completes_in_bounded_steps() {
    for (seed, mut rng) in seeds() {
        let mut slice = random_slice(&mut rng);
        finish(&mut slice, seed);
        assert!(
            slice.old.iter().flatten().all(|old| old.replicas == 0),
            "seed {seed}"
        );
        assert!(
            slice
                .roles
                .iter()
                .all(|role| role.target.replicas >= role.desired),
            "seed {seed}"
        );
    }
}

/// The broken old groups have the lowest indexes, so a scale-down removes the ready groups first.
#[test]
fn rollouts_complete_despite_broken_old_groups() {
    for (seed, mut rng) in seeds() {
        let mut slice = random_slice(&mut rng);
        let broken = Vec::from_iter(
            slice
                .old
                .iter()
                .flatten()
                .map(|old| rng.u64(..=old.replicas)),
        );
        let start = slice.clone();
        let mut steps_left = 3 * max_steps(&start);
        loop {
            for (old, broken) in zip(slice.old.iter_mut().flatten(), &broken) {
                old.set_ready(old.replicas.saturating_sub(*broken));
            }
            match slice.decision() {
                RolloutDecision::Complete => break,
                RolloutDecision::Step(step) => {
                    slice.apply(&step);
                    slice.mark_target_ready();
                }
                RolloutDecision::AwaitingReadiness | RolloutDecision::Blocked => {
                    panic!("seed {seed}: {start:?} broken {broken:?} stops at {slice:?}")
                }
            }
            steps_left -= 1;
            assert!(
                steps_left > 0,
                "seed {seed}: {start:?} does not complete at {slice:?}"
            );
        }
    }
}

#[test]
fn limits_hold_while_groups_start_slowly() {
    for (seed, mut rng) in seeds() {
        let mut slice = random_slice(&mut rng);
        let start = slice.clone();
        let mut steps_left = 60 * max_steps(&start);
        loop {
            slice.delete_retired();
            match advance(&mut slice, seed) {
                RolloutDecision::Complete => break,
                RolloutDecision::Step(_) => {}
                RolloutDecision::AwaitingReadiness | RolloutDecision::Blocked => {
                    assert!(
                        !is_ready(&slice),
                        "seed {seed}: {start:?} stops at {slice:?}"
                    );
                }
            }
            mark_some_ready(&mut slice, &mut rng);
            steps_left -= 1;
            assert!(
                steps_left > 0,
                "seed {seed}: {start:?} does not complete at {slice:?}"
            );
        }
    }
}

#[test]
fn broken_target_preserves_availability_and_can_be_replaced() {
    for (seed, mut rng) in seeds() {
        let mut slice = random_slice(&mut rng);
        slice.old.truncate(1);
        let old_serving = |slice: &SliceModel| {
            let rows = Bounds::new(&slice.rollout(), None).rows;
            Vec::from_iter(rows.iter().map(|row| row.other_old_serving))
        };
        let before = old_serving(&slice);
        let bounds = Bounds::new(&slice.rollout(), Some(0));
        let mut steps_left = max_steps(&slice);
        while let RolloutDecision::Step(_) = advance(&mut slice, seed) {
            steps_left -= 1;
            assert!(steps_left > 0, "seed {seed}: {slice:?}");
        }
        for ((was, now), row) in zip(zip(before, old_serving(&slice)), bounds.rows) {
            assert!(
                bounds.allows_outage || now >= row.floor.min(was),
                "seed {seed}: {slice:?}"
            );
        }
        change_template(&mut slice);
        slice.delete_retired();
        finish(&mut slice, seed);
    }
}

/// Several revisions in a row each have a role that never becomes ready.
#[test]
fn stalled_rollouts_keep_their_floors_while_original_groups_fail_and_recover() {
    for (seed, mut rng) in seeds() {
        let sizes = [(); 3].map(|()| rng.u64(1..=8));
        let mut slice = with_random_limits(SliceModel::template_change(sizes), &mut rng);
        // If maxUnavailable allows an outage, the working roles of a broken revision replace
        // original groups. That revision then stays, and its unready groups count toward the
        // floors.
        let allows_outage = Bounds::new(&slice.rollout(), Some(0)).allows_outage;
        let revisions = if allows_outage { 1 } else { 3 };
        for _ in 0..revisions {
            let mut works = [(); 3].map(|()| rng.bool());
            works[rng.usize(..3)] = false;
            while let RolloutDecision::Step(step) = slice.decision() {
                slice.apply(&step);
                for (role, works) in zip(&mut slice.roles, works) {
                    if works {
                        role.target.set_ready(role.target.replicas);
                    }
                }
            }
            for _ in 0..20 {
                let mut failing = slice.clone();
                for old in failing.old.last_mut().unwrap() {
                    let failed = rng.u64(..=old.replicas);
                    old.set_ready(old.ready - failed);
                    old.unready_tail = failed;
                }
                if let RolloutDecision::Step(step) = failing.decision() {
                    slice.apply(&step);
                }
            }
            for (index, role) in slice.roles.iter().enumerate() {
                assert!(
                    ready_groups(&slice, index) + role.max_unavailable >= role.desired,
                    "seed {seed}: {slice:?}"
                );
            }
            change_template(&mut slice);
        }
    }
}

#[test]
fn rollouts_complete_after_interruptions() {
    for (seed, mut rng) in seeds() {
        let mut slice = random_slice(&mut rng);
        for _ in 0..=rng.u64(..=4) {
            for _ in 0..=rng.u64(..=6) {
                advance(&mut slice, seed);
                mark_some_ready(&mut slice, &mut rng);
                slice.delete_retired();
            }
            match rng.u64(..=3) {
                0 => change_template(&mut slice),
                1 if !slice.old.is_empty() => restore_previous_template(&mut slice),
                _ => {
                    for role in &mut slice.roles {
                        role.desired = rng.u64(..=12);
                    }
                }
            }
        }
        mark_all_ready(&mut slice);
        finish(&mut slice, seed);
    }
}

#[test]
fn template_change_and_scale_up_fit_into_replicas_plus_surge() {
    for (_, mut rng) in seeds() {
        let before = [(); 3].map(|()| rng.u64(1..=8));
        let desired = before.map(|size| size + rng.u64(..=8).saturating_sub(4));
        let slice = with_random_limits(
            SliceModel::template_change(before).scaled_to(desired),
            &mut rng,
        );
        let capacity = slice
            .roles
            .iter()
            .map(|role| role.desired + role.max_surge)
            .sum();
        finish_within(slice, capacity, &mut rng, |_| true);
    }
}

#[test]
fn any_resize_with_default_limits_needs_no_extra_capacity() {
    for (_, mut rng) in seeds() {
        let [before, desired] = [(); 2].map(|()| [(); 3].map(|()| rng.u64(1..=8)));
        let capacity = u64::max(before.iter().sum(), desired.iter().sum());
        let slice = SliceModel::template_change(before).scaled_to(desired);
        finish_within(slice, capacity, &mut rng, |_| true);
    }
}

#[test]
fn renamed_role_stays_within_max_surge_and_max_unavailable() {
    for (_, mut rng) in seeds() {
        let (kept, renamed) = (rng.u64(1..=8), rng.u64(2..=8));
        let (kept_surge, kept_unavailable) = random_limits(&mut rng);
        let (surge, unavailable) = random_limits(&mut rng);
        let slice = SliceModel::template_change([kept, 0, renamed])
            .scaled_to([kept, renamed, 0])
            .max_surges([kept_surge, surge, 0])
            .max_unavailables([kept_unavailable, unavailable, unavailable]);
        let capacity = kept + kept_surge + renamed + surge;
        finish_within(slice, capacity, &mut rng, |slice| {
            ready_groups(slice, 1) + ready_groups(slice, 2) + unavailable >= renamed
        });
    }
}

/// Returns the seeds, more of them with `LWS_TEST_LEVEL=full`.
fn seeds() -> impl Iterator<Item = (u64, Rng)> {
    let is_full = std::env::var("LWS_TEST_LEVEL").is_ok_and(|level| level == "full");
    let count = if is_full { 6_000 } else { 400 };
    (1..=count).map(|seed| (seed, Rng::with_seed(seed)))
}

fn one_in(count: u64, rng: &mut Rng) -> bool {
    rng.u64(..count) == 0
}

/// Generates a template change, possibly after interrupted rollouts.
fn random_slice(rng: &mut Rng) -> SliceModel {
    let roles = rng.usize(1..=4);
    let is_scaled_to_zero = one_in(20, rng);
    let size = |rng: &mut Rng| {
        if is_scaled_to_zero || one_in(6, rng) {
            0
        } else {
            rng.u64(1..=12)
        }
    };
    let desired = Vec::from_iter((0..roles).map(|_| size(rng)));
    let mut slice = SliceModel::desired(&desired);
    for role in &mut slice.roles {
        (role.max_surge, role.max_unavailable) = match (rng.u64(..=3), rng.u64(..=3)) {
            (0, 0) => (1, 0),
            limits => limits,
        };
    }
    for _ in 0..=rng.u64(..=2) {
        let baseline = if one_in(2, rng) {
            desired.clone()
        } else {
            Vec::from_iter((0..roles).map(|_| rng.u64(..=12).saturating_sub(2)))
        };
        let replicas = Vec::from_iter(
            baseline
                .iter()
                .map(|size| rng.u64(u64::from(*size > 0)..=*size)),
        );
        slice = slice.old(ready(replicas).baseline(baseline));
    }
    rename_old_groups(&mut slice);
    if one_in(3, rng) {
        slice = slice.immediate_scale_up();
    }
    if one_in(3, rng) {
        slice.immediate()
    } else {
        slice
    }
}

/// Returns a `maxSurge` and a `maxUnavailable` that are not both 0.
fn random_limits(rng: &mut Rng) -> (u64, u64) {
    let surge = rng.u64(..=2);
    (surge, rng.u64(..=2).max((surge == 0).into()))
}

fn with_random_limits(mut slice: SliceModel, rng: &mut Rng) -> SliceModel {
    for role in &mut slice.roles {
        (role.max_surge, role.max_unavailable) = random_limits(rng);
    }
    slice
}

fn all_counts(slice: &SliceModel) -> impl Iterator<Item = &ReplicaCounts> {
    let target = slice.roles.iter().map(|role| &role.target);
    slice.old.iter().flatten().chain(target)
}

fn all_counts_mut(slice: &mut SliceModel) -> impl Iterator<Item = &mut ReplicaCounts> {
    let target = slice.roles.iter_mut().map(|role| &mut role.target);
    slice.old.iter_mut().flatten().chain(target)
}

fn is_ready(slice: &SliceModel) -> bool {
    all_counts(slice).all(|counts| counts.unready == 0)
}

fn ready_groups(slice: &SliceModel, role: usize) -> u64 {
    slice.old.iter().map(|old| old[role].ready).sum::<u64>() + slice.roles[role].target.ready
}

fn mark_all_ready(slice: &mut SliceModel) {
    for counts in all_counts_mut(slice) {
        counts.set_ready(counts.replicas);
    }
}

fn mark_some_ready(slice: &mut SliceModel, rng: &mut Rng) {
    for counts in all_counts_mut(slice) {
        counts.set_ready(counts.ready + rng.u64(..=counts.unready));
    }
}

/// Turns the target into the newest old revision.
fn change_template(slice: &mut SliceModel) {
    let interrupted = slice.roles.iter_mut().map(|role| ReplicaCounts {
        initial: role.desired,
        ..std::mem::take(&mut role.target)
    });
    slice.old.insert(0, interrupted.collect());
}

/// Swaps the target with the newest old revision.
fn restore_previous_template(slice: &mut SliceModel) {
    let previous = slice.old.remove(0);
    change_template(slice);
    for (role, counts) in zip(&mut slice.roles, previous) {
        role.target = counts;
    }
}

/// Gives the old groups of renamed roles their new names, because the limits apply to both
/// together.
fn rename_old_groups(slice: &mut SliceModel) {
    let rollout = slice.rollout();
    slice.old = Renames::find(&rollout).with_new_names(&rollout).old;
}

/// Returns the planner's decision. If that is a step, checks its invariants and applies it.
fn advance(slice: &mut SliceModel, seed: u64) -> RolloutDecision {
    rename_old_groups(slice);
    let decision = slice.decision();
    if let RolloutDecision::Step(step) = &decision {
        assert_invariants(slice, step, seed);
        slice.apply(step);
    }
    decision
}

/// Runs the rollout, and asserts that it completes within [`max_steps`].
fn finish(slice: &mut SliceModel, seed: u64) {
    let start = slice.clone();
    for _ in 0..=max_steps(&start) {
        slice.delete_retired();
        match advance(slice, seed) {
            RolloutDecision::Complete => return,
            RolloutDecision::Step(_) => mark_all_ready(slice),
            RolloutDecision::AwaitingReadiness | RolloutDecision::Blocked => break,
        }
    }
    panic!("seed {seed}: {start:?} stops at {slice:?}");
}

fn max_steps(slice: &SliceModel) -> u64 {
    let old: u64 = slice.old.iter().flatten().map(|old| old.initial).sum();
    old + slice.roles.iter().map(|role| role.desired).sum::<u64>() + 10
}

/// Runs the rollout while groups become ready at random. Asserts that it never has more than
/// `capacity` groups, and that `holds` is true after every decision. Only a role that may lose all
/// its groups gets one more, so that the others keep serving.
fn finish_within(
    mut slice: SliceModel,
    capacity: u64,
    rng: &mut Rng,
    holds: impl Fn(&SliceModel) -> bool,
) {
    let extra_of = |role: &RoleState| u64::from((1..=role.max_unavailable).contains(&role.desired));
    let extra: u64 = slice.roles.iter().map(extra_of).sum();
    loop {
        match slice.decision() {
            RolloutDecision::Complete => break,
            RolloutDecision::Step(step) => {
                assert!(step.kind != StepKind::Bootstrap || extra > 0, "{slice:?}");
                slice.apply(&step);
            }
            RolloutDecision::AwaitingReadiness | RolloutDecision::Blocked => {
                assert!(!is_ready(&slice), "{slice:?}");
            }
        }
        let groups: u64 = all_counts(&slice).map(|counts| counts.replicas).sum();
        assert!(groups <= capacity + extra && holds(&slice), "{slice:?}");
        mark_some_ready(&mut slice, rng);
    }
}

/// Asserts the invariants of one step.
fn assert_invariants(before: &SliceModel, step: &ReplicaStep, seed: u64) {
    let rollout = before.rollout();
    let mut after = before.clone();
    after.apply(step);
    if before.policy == ScaleDownPolicy::Deferred {
        for (role, count) in zip(&before.roles, &step.target) {
            assert!(
                *count >= role.target.replicas,
                "target shrinks, seed {seed}"
            );
        }
    }
    let mut changed = 0;
    for (now, was) in zip(&after.old, &before.old) {
        let grew = zip(now, was).any(|(now, was)| now.replicas > was.replicas);
        assert!(!grew, "an old revision grew, seed {seed}");
        changed += u32::from(now != was);
    }
    assert!(changed <= 1, "several old revisions changed, seed {seed}");
    assert_retirement_order(&rollout, step, seed);
    for (index, role) in before.roles.iter().enumerate() {
        let floor = role.desired.saturating_sub(role.max_unavailable);
        assert!(
            ready_groups(&after, index) >= floor.min(ready_groups(before, index)),
            "seed {seed}: {before:?} {step:?}"
        );
    }
    if Bounds::new(&rollout, step.retiring).allows_outage {
        return;
    }
    for (now, was) in zip(&after.old, &before.old) {
        assert!(
            !is_incomplete(now) || is_incomplete(was),
            "only some roles of a revision reached 0, seed {seed}: {before:?} {step:?}"
        );
    }
    assert_available(before, after, step, seed);
}

/// Checks whether some, but not all, required roles have replicas.
fn is_incomplete(revision: &[ReplicaCounts]) -> bool {
    let required = || revision.iter().filter(|counts| counts.initial > 0);
    required().any(|counts| counts.replicas == 0) && required().any(|counts| counts.replicas > 0)
}

/// Asserts that no newer revision could have been retired instead. Revisions with ready groups are
/// compared only with each other, and so are those without.
fn assert_retirement_order(rollout: &SliceRollout, step: &ReplicaStep, seed: u64) {
    let Some(retiring) = step.retiring else {
        return;
    };
    let has_ready = |index: usize| rollout.old[index].iter().any(|old| old.ready > 0);
    for newer in (0..retiring).filter(|newer| has_ready(*newer) == has_ready(retiring)) {
        let bounds = Bounds::new(rollout, Some(newer));
        assert_eq!(
            retire::next_replicas(rollout, &bounds),
            bounds.retiring_replicas(),
            "wrong retirement order, seed {seed}: {rollout:?} {step:?}"
        );
    }
}

/// Asserts that, once new groups are ready, each role is at its floor or no worse off than before.
fn assert_available(before: &SliceModel, mut after: SliceModel, step: &ReplicaStep, seed: u64) {
    mark_all_ready(&mut after);
    let [was, now] =
        [before, &after].map(|slice| Bounds::new(&slice.rollout(), step.retiring).rows);
    for (was, now) in zip(was, now) {
        let required = was
            .floor
            .min(was.retiring_serving + was.serving_elsewhere());
        assert!(
            now.retiring_serving + now.serving_elsewhere() >= required,
            "too few serving groups, seed {seed}: {before:?} {step:?}"
        );
    }
}
