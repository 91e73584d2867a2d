//! Retires (scales down) an old revision as far as availability allows.

use std::iter::zip;

use lws_model::serving::revision_serves;

use super::bounds::Bounds;
use super::role_bounds::RoleBounds;
use super::state::{ReplicaCounts, SliceRollout};
use super::window::Window;

/// Returns each role's next replicas in the old revision that is being scaled down.
///
/// It starts from the lowest counts that `maxUnavailable` allows. It then raises them to keep
/// [unready groups](may_retire_unready) that may recover, to keep the roles in proportion, and to
/// keep a group of every role.
///
/// For example, prefill and decode have 8 and 4 groups and `maxUnavailable: 2`, so 6 and 2 must
/// serve. Once 2 new groups of each serve, 4 and 0 old groups would be enough. But old prefill
/// groups cannot serve without an old decode group, so the result is 4 and 1.
pub(super) fn next_replicas(rollout: &SliceRollout, bounds: &Bounds) -> Vec<u64> {
    let mut counts = lowest_safe(bounds);
    if !may_retire_unready(rollout, bounds) {
        keep_unready(bounds, &mut counts);
    }
    keep_within_window(bounds, &mut counts);
    keep_complete(bounds, &mut counts);
    // Balance the roles again. Keeping one role's last group can put the other roles too far ahead.
    keep_within_window(bounds, &mut counts);
    // The counts were computed per role, so verify them together. If they are unsafe, keep the
    // current replicas.
    if is_safe(bounds, &counts) {
        counts
    } else {
        bounds.retiring_replicas()
    }
}

/// Returns each role's lowest old replica count that leaves enough ready and serving groups for
/// `maxUnavailable`.
pub(super) fn lowest_safe(bounds: &Bounds) -> Vec<u64> {
    let needed_serving = |row: &RoleBounds| {
        if bounds.allows_outage {
            return 0;
        }
        required_serving(row).saturating_sub(row.serving_elsewhere())
    };
    // A request needs all roles of one revision. So if any role needs its old groups to meet
    // `maxUnavailable`, every role keeps a ready old group.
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

/// Returns how many serving groups a role must keep over all revisions: normally
/// `replicas - maxUnavailable`. If fewer serve now, returns their number, or a rollout could never
/// replace a failed revision.
// Test: `unready_groups_can_be_retired`.
fn required_serving(row: &RoleBounds) -> u64 {
    row.floor.min(row.total_serving)
}

/// Returns how many ready groups a role must keep over all revisions. Ready groups are protected
/// even while another role of their revision is down: they serve again once that role recovers, and
/// take minutes to replace.
// Test: `ready_old_groups_count_even_if_another_role_of_their_revision_has_no_groups`.
fn required_ready(row: &RoleBounds) -> u64 {
    row.floor.min(row.total_ready)
}

/// Returns the lowest old replica count that leaves a role `replicas - maxUnavailable` Ready
/// leaders. An unready group with a Ready leader counts, because it may still answer requests.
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

/// Returns the lowest replica count that is sure to leave `needed` of the `ready` groups.
///
/// Assumes that every removed group is ready, except the unready groups that are known to be
/// removed first. For example, 2 of 3 groups are ready and both are needed. The result is 2 if the
/// unready group has the highest ordinal, and 3 otherwise.
// Test: `role_below_its_floor_retires_only_its_unready_tail_and_only_in_a_rollback`.
fn min_replicas(retiring: ReplicaCounts, ready: u64, needed: u64) -> u64 {
    if needed == 0 {
        return 0;
    }
    let removable = retiring.unready_tail + ready.saturating_sub(needed);
    retiring.replicas.saturating_sub(removable)
}

/// Checks whether unready old groups may be removed although their role has too few ready groups.
///
/// By default they are kept, because they may recover, whereas a rollout does not recreate a
/// removed old group. A stalled rollout would otherwise lose a group with every crash.
// Tests: `unready_old_groups_are_kept_while_new_groups_are_unavailable`,
// `unready_old_groups_are_retired_for_a_target_that_has_been_available`.
fn may_retire_unready(rollout: &SliceRollout, bounds: &Bounds) -> bool {
    if rollout.protects_load && !bounds.was_rolled_back {
        // Test: `old_group_that_loads_is_not_retired`.
        false
    } else if !rollout.roles.iter().any(|role| role.is_starting()) {
        // Every new group is available, or none exists yet. Removing the unready old groups lets a
        // corrected template start on a full cluster. Test: `unready_groups_can_be_retired`.
        true
    } else if bounds.was_rolled_back {
        may_retire_unready_in_rollback(rollout)
    } else {
        // Remove unready old groups only if the new revision serves and needs their capacity.
        rollout.target_serves() && rollout.is_unschedulable()
    }
}

/// Checks whether a rollback may remove the unready groups of the revision that it replaces. It may
/// in any of these cases:
///
/// - The restored revision serves.
/// - The restored revision is unschedulable, and the replaced one has no role that just became
///   unready and may recover.
/// - The restored revision is the only one with a ready group.
// Tests: `pending_rollback_waits_for_a_role_that_has_just_become_unready`,
// `rollback_retires_a_failed_revision_while_a_restored_role_is_unready`.
fn may_retire_unready_in_rollback(rollout: &SliceRollout) -> bool {
    let needs_capacity = rollout.is_unschedulable() && !rollout.has_newly_unready_group;
    let is_only_ready_revision = rollout.roles.iter().any(|role| role.target.committed > 0)
        && rollout.old.iter().flatten().all(|old| old.ready == 0);
    rollout.target_serves() || needs_capacity || is_only_ready_revision
}

/// Checks whether the rollout must delay its first step, because an old role has just become
/// unready and may recover.
///
/// The delay also applies to creating new groups. While those start, [unready old groups are
/// kept](may_retire_unready), so on a full cluster the new groups would stay Pending forever.
// Test: `first_step_waits_for_a_role_that_has_just_become_unready`.
pub(super) fn awaits_recovery(rollout: &SliceRollout) -> bool {
    if !rollout.has_newly_unready_group || rollout.target_serves() {
        return false;
    }
    rollout.candidates().into_iter().any(|retiring| {
        let bounds = Bounds::new(rollout, Some(retiring));
        if bounds.was_rolled_back || !may_retire_unready(rollout, &bounds) {
            return false;
        }
        let counts = next_replicas(rollout, &bounds);
        let mut kept = counts.clone();
        keep_unready(&bounds, &mut kept);
        kept != counts
    })
}

/// Raises `counts` so that each role keeps `replicas - maxUnavailable` groups over all revisions,
/// counting unready old groups too.
// Test: `target_that_does_not_serve_replaces_old_groups_only_if_they_can_never_serve_again`.
fn keep_unready(bounds: &Bounds, counts: &mut [u64]) {
    let is_complete = bounds
        .rows
        .iter()
        .all(|row| row.baseline == 0 || row.retiring.replicas > 0);
    for (row, count) in zip(&bounds.rows, counts) {
        let replacements = if is_complete && !bounds.allows_outage {
            // The old revision could serve again, so count new groups as replacements only if the
            // new revision serves.
            row.target_serving
        } else {
            row.target.committed
        };
        let other_old = row.old_replicas.saturating_sub(row.retiring.replicas);
        let needed = row.floor.saturating_sub(other_old + replacements);
        *count = (*count).max(needed.min(row.retiring.replicas));
    }
}

/// Raises `counts` so that no role scales down far ahead of the others. Groups above `maxSurge`
/// (`excess`) may be removed regardless.
// Test: `role_above_its_ceiling_retires_ahead_only_if_the_capacity_is_needed`.
fn keep_within_window(bounds: &Bounds, counts: &mut [u64]) {
    let window = window(bounds, counts);
    for (row, count) in zip(&bounds.rows, counts) {
        let in_window = lowest_in_window(window, row, row.excess);
        *count = (*count).max(in_window).min(row.retiring.replicas);
    }
}

/// Returns the [`Window`], which limits how far a role may be ahead of the others, for a scale-down
/// to `counts`.
pub(super) fn window(bounds: &Bounds, counts: &[u64]) -> Option<Window> {
    let retired = zip(&bounds.rows, counts)
        .map(|(row, count)| (row.baseline, row.baseline.saturating_sub(*count)));
    Window::new(retired)
}

/// Returns the lowest old replica count that keeps a role in proportion with the others. `exempt`
/// groups may be removed regardless.
pub(super) fn lowest_in_window(window: Option<Window>, row: &RoleBounds, exempt: u64) -> u64 {
    let max_retired = window.map_or(0, |window| window.max_progress(row.baseline));
    u64::min(
        row.baseline.saturating_sub(max_retired),
        row.retiring.replicas.saturating_sub(exempt),
    )
}

/// Keeps one old group of every running role until all roles can reach 0 together. Without one
/// role, the others would occupy capacity without serving.
// Test: `roles_give_up_their_last_groups_together`.
fn keep_complete(bounds: &Bounds, counts: &mut [u64]) {
    if bounds.allows_outage || counts.iter().all(|count| *count == 0) {
        return;
    }
    for (row, count) in zip(&bounds.rows, counts) {
        *count = (*count).max(row.retiring.replicas.min(1));
    }
}

/// Checks that scaling the old revision down to `counts` respects each role's `maxUnavailable`. A
/// role that already has too few ready groups must not lose any.
///
/// Groups that are already being removed do not count as ready.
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

/// Checks whether a role still has enough ready groups after `lost` ready old groups are removed.
fn keeps_ready(row: &RoleBounds, lost: u64) -> bool {
    let left = row.retiring.committed.saturating_sub(lost);
    lost == 0 || row.committed_elsewhere() + left >= required_ready(row)
}

/// Checks whether a role has enough serving groups if only `left` remain in the old revision.
fn keeps_serving(row: &RoleBounds, lost: u64, left: u64) -> bool {
    // A role that loses no group is unaffected, as long as its revision keeps serving.
    // Test: `role_that_loses_no_group_does_not_block_the_retirement_of_another`.
    if lost == 0 && left > 0 {
        return true;
    }
    row.serving_elsewhere() + left >= required_serving(row)
}

/// Returns each role's serving groups in the old revision after a scale-down to `counts`. All are 0
/// if a required role loses its last ready group.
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
    use crate::tests::slice_model::{SliceModel, replicas};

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
