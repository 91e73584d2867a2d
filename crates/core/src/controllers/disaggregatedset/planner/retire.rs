//! Scales down the active revision as far as availability allows.

use std::iter::zip;

use super::bounds::Bounds;
use super::role_bounds::RoleBounds;
use super::state::{ReplicaCounts, SliceRollout};
use super::window::Window;
use crate::model::serving::revision_serves;

/// Returns the next replicas of the active revision, never more than it has.
///
/// It starts from the lowest counts that keep the floors, and each further rule only raises them:
/// [unready groups](unready_old_groups) may be kept, the roles stay in proportion, and the revision
/// keeps every role until its last step.
///
/// For example, prefill and decode have 8 and 4 groups and `maxUnavailable: 2`, so their floors are
/// 6 and 2. Once 2 new groups of each serve, 4 and 0 old groups would meet the floors. But prefill
/// would then be 2/4 retired and decode 4/4, and old prefill groups cannot serve without an old
/// decode group. The result is 4 and 1.
pub(super) fn next_replicas(rollout: &SliceRollout, bounds: &Bounds) -> Vec<u64> {
    let mut counts = lowest_safe(bounds);
    if unready_old_groups(rollout, bounds) == UnreadyOldGroups::Keep {
        keep_unready(bounds, &mut counts);
    }
    keep_within_window(bounds, &mut counts);
    keep_complete(bounds, &mut counts);
    // Keeping a role's last group reduces its progress, which moves the window back.
    keep_within_window(bounds, &mut counts);
    // The counts were derived per role, but whether the revision serves depends on all of them.
    // Retiring nothing is always safe.
    if is_safe(bounds, &counts) {
        counts
    } else {
        bounds.retiring_replicas()
    }
}

/// Returns the lowest count of each role that keeps the serving and ready groups that [`is_safe`]
/// requires.
pub(super) fn lowest_safe(bounds: &Bounds) -> Vec<u64> {
    let needed_serving = |row: &RoleBounds| {
        if bounds.allows_outage {
            return 0;
        }
        required_serving(row).saturating_sub(row.serving_elsewhere())
    };
    // If any role depends on this revision, every required role must keep a ready group in it.
    // Test: `role_whose_new_groups_meet_its_floor_keeps_a_ready_old_group_for_the_other_role`.
    let must_serve = bounds.rows.iter().any(|row| needed_serving(row) > 0);
    let lowest = |row: &RoleBounds| {
        let serving = if must_serve && row.baseline > 0 {
            needed_serving(row).max(1)
        } else {
            needed_serving(row)
        };
        let ready = required_ready(row).saturating_sub(row.committed_elsewhere());
        min_replicas(row.retiring, row.retiring_serving, serving)
            .max(min_replicas(row.retiring, row.retiring.committed, ready))
            .max(lowest_with_leader_only_ready(row))
    };
    bounds.rows.iter().map(lowest).collect()
}

/// Returns the serving groups that a role must keep over all revisions: its floor, or what it has
/// if that is less. The second case lets a rollout replace a revision that is already broken.
// Test: `unready_groups_can_be_retired`.
fn required_serving(row: &RoleBounds) -> u64 {
    row.floor.min(row.total_serving)
}

/// Returns the ready groups that a role must keep, even in revisions that do not serve. They can
/// take minutes to start, and serve again as soon as the missing role recovers.
// Test: `ready_old_groups_count_even_if_another_role_of_their_revision_has_no_groups`.
fn required_ready(row: &RoleBounds) -> u64 {
    row.floor.min(row.total_ready)
}

/// Returns the lowest count at which a role has its floor of Ready leaders, or loses none.
// Test: `old_groups_with_a_ready_leader_are_retired_only_down_to_the_floor`.
fn lowest_with_leader_only_ready(row: &RoleBounds) -> u64 {
    if row.retiring.leader_only_ready.count == 0 {
        return 0;
    }
    let retiring = row.retiring.with_leader_only_ready();
    let elsewhere = row.committed_elsewhere() + row.other_old_leader_only_ready;
    min_replicas(
        retiring,
        retiring.committed,
        row.floor.saturating_sub(elsewhere),
    )
}

/// Returns the lowest count that is sure to leave `needed` of the `ready` groups.
///
/// The StatefulSet or ReplicaSet picks the groups to remove. Beyond the unready tail, assume that
/// each is ready. To leave 2 ready groups of 3 replicas with 2 ready, the count is therefore 2 if
/// the unready group has the highest ordinal, and 3 otherwise.
// Test: `role_below_its_floor_retires_only_its_unready_tail_and_only_in_a_rollback`.
fn min_replicas(retiring: ReplicaCounts, ready: u64, needed: u64) -> u64 {
    if needed == 0 {
        return 0;
    }
    let removable = retiring.unready_tail + ready.saturating_sub(needed);
    retiring.replicas.saturating_sub(removable)
}

/// The treatment of unready old groups that a role would need for its floor if they were ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UnreadyOldGroups {
    Keep,
    Retire,
}

/// Decides whether unready old groups are more likely to serve again than their replacements.
///
/// Retiring an unready group costs nothing at that moment, but old revisions never grow again. A
/// stalled rollout would therefore lose a group for good with every crash, eviction or failed
/// probe.
// Tests: `unready_old_groups_are_kept_while_new_groups_are_unavailable`,
// `unready_old_groups_make_way_for_a_target_that_has_worked`.
fn unready_old_groups(rollout: &SliceRollout, bounds: &Bounds) -> UnreadyOldGroups {
    let roles = &rollout.roles;
    if !roles.iter().any(|role| role.is_starting()) {
        // No new group can still fail to start. This includes the first step of a rollout, so a fix
        // can replace a broken revision on a full cluster. Test: `unready_groups_can_be_retired`.
        return UnreadyOldGroups::Retire;
    }
    let target_serves = rollout.target_serves();
    let stays_down = bounds.was_rolled_back && !rollout.has_newly_unready_group;
    if (target_serves || stays_down) && rollout.is_unschedulable() {
        // The target is known to work, and needs their capacity.
        // Test: `pending_rollback_waits_for_a_role_that_has_just_become_unready`.
        return UnreadyOldGroups::Retire;
    }
    if bounds.was_rolled_back && target_serves {
        // After a rollback, the old revision is the broken one.
        return UnreadyOldGroups::Retire;
    }
    if bounds.was_rolled_back
        && roles.iter().any(|role| role.target.committed > 0)
        && rollout.old.iter().flatten().all(|old| old.ready == 0)
    {
        // The restored revision does not serve yet, but only it has any ready group.
        // Test: `rollback_retires_a_failed_revision_while_a_restored_role_is_unready`.
        return UnreadyOldGroups::Retire;
    }
    UnreadyOldGroups::Keep
}

/// Checks whether the first step has to wait, because it would retire a role that may only be busy.
///
/// The target does not grow meanwhile. Once it is starting, [unready groups](unready_old_groups)
/// are kept, and a fix on a full cluster would never get their room.
// Test: `first_step_waits_for_a_role_that_has_just_become_unready`.
pub(super) fn awaits_recovery(rollout: &SliceRollout) -> bool {
    if !rollout.has_newly_unready_group || rollout.target_serves() {
        return false;
    }
    rollout.candidates().into_iter().any(|retiring| {
        let bounds = Bounds::new(rollout, Some(retiring));
        if bounds.was_rolled_back || unready_old_groups(rollout, &bounds) == UnreadyOldGroups::Keep
        {
            return false;
        }
        let counts = next_replicas(rollout, &bounds);
        let mut kept = counts.clone();
        keep_unready(&bounds, &mut kept);
        kept != counts
    })
}

/// Keeps the replicas that each role needs for its floor, whether or not they are ready.
// Test: `target_that_does_not_serve_replaces_old_groups_only_if_they_can_never_serve_again`.
fn keep_unready(bounds: &Bounds, counts: &mut [u64]) {
    let is_complete = bounds
        .rows
        .iter()
        .all(|row| row.baseline == 0 || row.retiring.replicas > 0);
    for (row, count) in zip(&bounds.rows, counts) {
        let replacements = if is_complete && !bounds.allows_outage {
            // The old groups could serve again, so only groups that serve replace them.
            row.target_serving
        } else {
            row.target.committed
        };
        let inactive = row.old_replicas.saturating_sub(row.retiring.replicas);
        let needed = row.floor.saturating_sub(inactive + replacements);
        *count = (*count).max(needed.min(row.retiring.replicas));
    }
}

/// Keeps each role from retiring far ahead of the others, except for its excess.
// Test: `role_above_its_ceiling_retires_ahead_only_if_the_capacity_is_needed`.
fn keep_within_window(bounds: &Bounds, counts: &mut [u64]) {
    let window = window(bounds, counts);
    for (row, count) in zip(&bounds.rows, counts) {
        let in_window = lowest_in_window(window, row, row.excess);
        *count = (*count).max(in_window).min(row.retiring.replicas);
    }
}

/// Returns the window of a retirement to `counts`.
pub(super) fn window(bounds: &Bounds, counts: &[u64]) -> Option<Window> {
    let retired = zip(&bounds.rows, counts)
        .map(|(row, count)| (row.baseline, row.baseline.saturating_sub(*count)));
    Window::new(retired)
}

/// Returns the lowest count that `window` allows, if `exempt` groups may be retired in any case.
pub(super) fn lowest_in_window(window: Option<Window>, row: &RoleBounds, exempt: u64) -> u64 {
    let max_retired = window.map_or(0, |window| window.max_progress(row.baseline));
    u64::min(
        row.baseline.saturating_sub(max_retired),
        row.retiring.replicas.saturating_sub(exempt),
    )
}

/// Keeps one group of every required role until all roles can reach 0 together. Otherwise the
/// remaining groups would occupy capacity without serving.
// Test: `roles_give_up_their_last_groups_together`.
fn keep_complete(bounds: &Bounds, counts: &mut [u64]) {
    if bounds.allows_outage || counts.iter().all(|count| *count == 0) {
        return;
    }
    for (row, count) in zip(&bounds.rows, counts) {
        *count = (*count).max(row.retiring.replicas.min(1));
    }
}

/// Checks that a scale-down to `counts` leaves every role at its floor, or no worse off than it is.
///
/// The requirement counts all ready groups, but only committed ones can meet it, so a group that
/// the previous retirement is still removing cannot justify the next retirement.
// Tests: `terminating_groups_do_not_justify_a_retirement`,
// `uncommitted_target_groups_do_not_justify_a_retirement`.
pub(super) fn is_safe(bounds: &Bounds, counts: &[u64]) -> bool {
    if zip(&bounds.rows, counts).any(|(row, count)| *count < lowest_with_leader_only_ready(row)) {
        return false;
    }
    if zip(&bounds.rows, counts).all(|(row, count)| row.retiring.lost_at(*count) == 0) {
        return true;
    }
    let serving = serving_after(bounds, counts);
    zip(zip(&bounds.rows, counts), serving).all(|((row, count), serving)| {
        let lost = row.retiring.lost_at(*count);
        keeps_ready(row, lost) && (bounds.allows_outage || keeps_serving(row, lost, serving))
    })
}

/// Checks whether a role has enough ready groups after the active revision has `lost` some.
fn keeps_ready(row: &RoleBounds, lost: u64) -> bool {
    let left = row.retiring.committed.saturating_sub(lost);
    lost == 0 || row.committed_elsewhere() + left >= required_ready(row)
}

/// Checks whether a role has enough serving groups once the active revision has only `left`.
fn keeps_serving(row: &RoleBounds, lost: u64, left: u64) -> bool {
    // A role that loses no group itself is affected only if its revision stops serving.
    // Test: `role_that_loses_no_group_does_not_block_the_retirement_of_another`.
    if lost == 0 && left > 0 {
        return true;
    }
    row.serving_elsewhere() + left >= required_serving(row)
}

/// Returns the serving groups of the active revision at `counts`. All are 0 if a required role
/// loses its last ready group.
// Test: `retirement_that_takes_the_last_ready_group_of_a_required_role_is_unsafe`.
fn serving_after(bounds: &Bounds, counts: &[u64]) -> Vec<u64> {
    let left = |row: &RoleBounds, count| {
        row.retiring_serving
            .saturating_sub(row.retiring.lost_at(count))
    };
    let roles = || zip(&bounds.rows, counts.iter().copied());
    let after = roles().map(|(row, count)| (row.baseline > 0, count > 0 && left(row, count) > 0));
    if !revision_serves(after) {
        return vec![0; bounds.rows.len()];
    }
    roles().map(|(row, count)| left(row, count)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::slice::{SliceModel, replicas};

    #[test]
    fn retirement_that_takes_the_last_ready_group_of_a_required_role_is_unsafe() {
        let slice = SliceModel::desired([0, 2])
            .surge_only(1)
            .old(replicas([2, 2]).ready([1, 2]).baseline([2, 2]));
        let mut bounds = Bounds::new(&slice.rollout(), Some(0));
        assert!(!is_safe(&bounds, &[1, 2]));
        // A role without replicas has no ready group, whichever groups are known to be unready.
        bounds.rows[0].retiring.unready_tail = 2;
        bounds.rows[1].floor = 1;
        assert!(is_safe(&bounds, &[1, 1]));
        assert!(!is_safe(&bounds, &[0, 1]));
    }

    #[test]
    fn roles_give_up_their_last_groups_together() {
        let slice = SliceModel::template_change([2, 2]).surge_only(1);
        let bounds = Bounds::new(&slice.rollout(), Some(0));
        for (mut counts, expected) in [([1, 0], [1, 1]), ([0, 0], [0, 0])] {
            keep_complete(&bounds, &mut counts);
            assert_eq!(counts, expected);
        }
    }
}
