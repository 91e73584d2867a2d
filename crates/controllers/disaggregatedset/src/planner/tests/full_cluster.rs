//! Rollouts whose new groups lack capacity.

use std::iter::zip;

use fastrand::Rng;

use crate::planner::RolloutDecision::{self, Blocked};
use crate::planner::{LeaderOnlyReadyGroups, StepKind};
use crate::tests::slice_model::{SliceModel, ready, release_capacity, replicas};

#[test]
fn only_the_roles_without_a_ready_leader_release_their_capacity() {
    let mut slice = SliceModel::desired([3, 1])
        .surge_only(1)
        .old(replicas([3, 1]).ready([3, 0]))
        .target(replicas([1, 1]));
    assert_eq!(slice.decision(), Blocked);
    slice.reclaimable = Some(0);
    assert_eq!(
        slice.next_step(),
        release_capacity().old([3, 0]).target([1, 1])
    );

    let mut undone = slice.clone();
    undone.is_rollback = true;
    assert_eq!(
        undone.next_step(),
        release_capacity().old([0, 0]).target([1, 1])
    );

    let mut unready = slice.clone();
    unready.old[0][0].set_ready(0);
    assert_eq!(
        unready.next_step(),
        release_capacity().old([0, 0]).target([1, 1])
    );
    unready.old[0][0].leader_only_ready.count = 3;
    assert_eq!(
        unready.next_step(),
        release_capacity().old([3, 0]).target([1, 1])
    );

    // A revision that serves is kept, whatever was observed about its pods.
    slice.old[0][1].set_ready(1);
    assert_eq!(slice.decision(), Blocked);
}

#[test]
fn old_groups_with_a_ready_leader_are_retired_only_down_to_the_floor() {
    // The role has 4 unready groups and a floor of 3.
    for (count, tail, expected) in [(0, 0, 0), (4, 0, 3), (2, 2, 2), (2, 1, 3)] {
        let mut slice = SliceModel::desired([4]).old(replicas([4]));
        slice.old[0][0].leader_only_ready = LeaderOnlyReadyGroups { count, tail };
        assert_eq!(slice.next_step().old, [expected], "{count} {tail}");
    }
}

#[test]
fn only_old_group_is_retired_for_several_smaller_ones_if_the_limits_allow_it() {
    let slice = SliceModel::desired([2, 2])
        .old(ready([1, 1]).baseline([1, 1]))
        .target(replicas([1, 1]));
    let unscheduled = slice.clone().unschedulable_role(0).unschedulable_role(1);
    assert_eq!(
        unscheduled.clone().at_standstill().next_step(),
        release_capacity().old([0, 0]).target([1, 1])
    );
    for waits in [
        slice.at_standstill(),
        unscheduled.clone(),
        unscheduled.clone().at_standstill().with_exiting_pod(),
        unscheduled.at_standstill().surge_only(1),
    ] {
        assert_eq!(waits.decision(), Blocked, "{waits:?}");
    }
}

#[test]
fn surge_group_releases_the_capacity_that_another_role_freed() {
    let with_target = |target| {
        SliceModel::desired([3, 3])
            .max_surge(1)
            .old(ready([2, 2]))
            .target(target)
            .unschedulable_role(1)
            .at_standstill()
    };
    assert_eq!(
        with_target(replicas([2, 2]).ready([2, 0])).next_step(),
        release_capacity().old([2, 2]).target([1, 2])
    );
    let withdrawn = with_target(replicas([1, 2]).ready([1, 0]));
    assert_eq!(withdrawn.decision(), Blocked, "it does not come back");
    let pending = with_target(replicas([2, 2]).ready([1, 0]).unready_at_the_end());
    assert_eq!(pending.decision(), Blocked, "a node autoscaler sees it");

    // The second role has a ready new group, but its last replica change is not observed yet.
    let mut unobserved = with_target(replicas([2, 2]).ready([2, 1]));
    unobserved.roles[1].target.committed = 0;
    assert_eq!(unobserved.decision(), Blocked);
}

#[test]
fn surge_group_is_withdrawn_for_a_role_without_a_ready_new_group() {
    // Two old groups of the second role are retired, and then the first role loses its new group.
    let with_target = |target| {
        SliceModel::desired([1, 3])
            .surge_only(1)
            .old(ready([1, 1]).baseline([1, 3]))
            .target(target)
            .unschedulable_role(0)
            .at_standstill()
    };
    assert_eq!(
        with_target(replicas([1, 3]).ready([0, 3])).next_step(),
        release_capacity().old([1, 1]).target([1, 2])
    );
    let mut in_other_pool = with_target(replicas([1, 3]).ready([0, 3]));
    in_other_pool.roles[1].is_in_other_pool = true;
    assert_eq!(in_other_pool.decision(), Blocked, "that would free nothing");
    let withdrawn = with_target(replicas([1, 2]).ready([0, 2]));
    assert_eq!(withdrawn.decision(), Blocked, "the floor needs the others");
}

/// All roles change their number of groups and the size of each group by the same factors.
#[test]
fn rollout_whose_end_state_fits_finishes_within_its_limits() {
    for seed in 0..2_500 {
        let mut rng = Rng::with_seed(seed);
        let (old_cost, new_cost, before, after) =
            [(2, 2, 1, 1), (2, 1, 1, 2), (1, 2, 2, 1), (2, 3, 1, 1)][rng.usize(..4)];
        let roles = Vec::from_iter((0..rng.usize(1..=3)).map(|_| (rng.u64(1..=5), rng.u64(1..=4))));
        let sizes = |factor: u64| Vec::from_iter(roles.iter().map(|(size, _)| size * factor));
        let cost = |counts: &[u64], factor: u64| -> u64 {
            zip(counts, &roles)
                .map(|(count, (_, cost))| count * cost * factor)
                .sum()
        };
        let capacity = cost(&sizes(after), new_cost) + rng.u64(..3);
        let mut slice = SliceModel::template_change(sizes(before)).scaled_to(sizes(after));
        for role in &mut slice.roles {
            (role.max_surge, role.max_unavailable) = (rng.u64(..=3), rng.u64(1..=2));
        }
        if seed >= 2_000 {
            slice = slice.immediate_scale_up();
        }
        let floors = Vec::from_iter(zip(&slice.roles, sizes(before)).map(|(role, before)| {
            before
                .min(role.desired)
                .saturating_sub(role.max_unavailable)
        }));
        let start = slice.clone();
        for steps in 0.. {
            assert!(steps < 300, "seed {seed}: {start:?} loops at {slice:?}");
            let old = Vec::from_iter(slice.old[0].iter().map(|old| old.replicas));
            let new = Vec::from_iter(slice.roles.iter().map(|role| role.target.ready));
            for (floor, (old, new)) in zip(&floors, zip(&old, &new)) {
                assert!(old + new >= *floor, "seed {seed}: {slice:?}");
            }
            // One of the pending groups that fit gets its pods.
            let free = capacity - cost(&old, old_cost) - cost(&new, new_cost);
            let fits = |index: &usize| {
                slice.roles[*index].is_starting() && roles[*index].1 * new_cost <= free
            };
            let placed = rng.choice(Vec::from_iter((0..roles.len()).filter(fits)));
            slice.has_loading_group = placed.is_some();
            for role in &mut slice.roles {
                role.target.unready_tail = role.target.unready;
                role.is_unschedulable =
                    role.is_starting() && (placed.is_none() || role.is_unschedulable);
            }
            match (slice.decision(), placed) {
                (RolloutDecision::Complete, _) => break,
                (RolloutDecision::Step(step), _) => {
                    assert_ne!(step.kind, StepKind::Fallback, "seed {seed}: {slice:?}");
                    slice.apply(&step);
                }
                (_, Some(index)) => {
                    let target = &mut slice.roles[index].target;
                    target.set_ready(target.ready + 1);
                }
                (_, None) => {
                    panic!("seed {seed}: {start:?} of {roles:?} in {capacity} stops at {slice:?}")
                }
            }
        }
    }
}
