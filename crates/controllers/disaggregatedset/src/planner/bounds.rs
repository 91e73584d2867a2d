//! Computes the limits of one rollout step. The planner uses them both to build the step and to
//! validate it.

use lws_api::disaggregatedset::ScaleUpPolicy;

use super::outage::{self, Outage};
use super::role_bounds::RoleBounds;
use super::state::SliceRollout;

/// A rollout limit that a step may exceed, and by how much.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relax {
    /// One role may lose one more old group than it could if all roles shrank in proportion.
    WindowByOne,
    /// The roles need not progress in proportion.
    Window,
    /// A role may add one group, even if that exceeds `maxSurge`.
    CeilingByOne,
    /// The new revision may shrink one role to free capacity for another role.
    TargetSize,
    /// A role that is being scaled up computes its minimum of ready groups from its old size, not
    /// its new size.
    FloorToOldSize,
    /// A role may exceed `maxUnavailable` by one group if it is unschedulable and above `maxSurge`.
    UnschedulableFloorsByOne,
    /// Every role may exceed `maxUnavailable` by one group.
    AllFloorsByOne,
    /// The old revision may stop serving to free capacity, if `maxUnavailable` lets a role lose all
    /// its groups.
    Outage,
    /// Old roles that [cannot serve](RoleBounds::cannot_serve) may be scaled to 0, with their
    /// sub-roles.
    NonServingRoles,
}

/// The limits and group counts of all roles, for one rollout step.
#[derive(Clone, Debug)]
pub(super) struct Bounds {
    /// The index in [`SliceRollout::old`] of the revision that this step scales down.
    pub retiring: Option<usize>,
    /// Whether the user has rolled back from the revision that this step scales down.
    pub was_rolled_back: bool,
    /// Whether the revision that this step scales down is not expected to serve, and its capacity
    /// is needed.
    will_not_serve: bool,
    pub rows: Vec<RoleBounds>,
    /// Whether the step may remove all old groups of one role, which stops the old revision from
    /// serving. Each role's `maxUnavailable` still applies to its ready groups.
    pub allows_outage: bool,
    /// The number of roles whose unschedulable new pods [limit the growth of the other
    /// roles](RoleBounds::needs_capacity_from_other_roles).
    pub roles_needing_capacity: usize,
    /// Whether a scale-up during the rollout applies at once or at the rollout's pace.
    pub scale_up_policy: ScaleUpPolicy,
}

impl Bounds {
    /// Computes the limits for scaling down the old revision at index `retiring`, if any.
    pub fn new(rollout: &SliceRollout, retiring: Option<usize>) -> Self {
        let rows = RoleBounds::rows(rollout, retiring);
        Self {
            retiring,
            was_rolled_back: retiring.is_some_and(|index| index < rollout.rolled_back),
            will_not_serve: rollout.is_reclaimable_abandoned && retiring == rollout.reclaimable,
            allows_outage: Outage::of_retiring(rollout, &rows) == Outage::AtOnce,
            roles_needing_capacity: rows
                .iter()
                .filter(|row| row.needs_capacity_from_other_roles())
                .count(),
            scale_up_policy: rollout.scale_up_policy,
            rows,
        }
    }

    /// Computes the limits of a step, and then loosens them by each of `relaxes` in order.
    pub fn relaxed(rollout: &SliceRollout, retiring: Option<usize>, relaxes: &[Relax]) -> Self {
        let mut bounds = Self::new(rollout, retiring);
        for relax in relaxes {
            match relax {
                Relax::FloorToOldSize => bounds.base_floors_on_old_size(),
                Relax::UnschedulableFloorsByOne => {
                    bounds.lower_floors(RoleBounds::has_unschedulable_surge)
                }
                Relax::AllFloorsByOne => bounds.lower_floors(|_| true),
                Relax::Outage => {
                    bounds.allows_outage = outage::without_capacity(rollout, &bounds.rows)
                }
                Relax::NonServingRoles => {
                    bounds.allows_outage = true;
                    let is_abandoned = bounds.is_abandoned();
                    for row in bounds
                        .rows
                        .iter_mut()
                        .filter(|row| row.cannot_serve(is_abandoned))
                    {
                        row.floor = 0;
                    }
                }
                // These variants change no stored limit. `check.rs` handles them when it validates
                // the step.
                Relax::WindowByOne | Relax::Window | Relax::CeilingByOne | Relax::TargetSize => {}
            }
        }
        bounds
    }

    /// Checks whether even the ready roles of the retiring revision count as not serving, because
    /// the user has rolled back from it, or it is not expected to serve.
    // Test: `fix_gets_the_nodes_of_a_revision_that_never_served`.
    pub fn is_abandoned(&self) -> bool {
        self.was_rolled_back || self.will_not_serve
    }

    /// Lowers the `floor` (minimum ready groups) of each growing role to its old size minus 1, or
    /// to its old size if `maxUnavailable` is 0. The full `maxUnavailable` could be too much,
    /// because a percentage refers to the larger, new size.
    // Test: `only_old_group_is_retired_for_several_smaller_ones_if_the_limits_allow_it`.
    fn base_floors_on_old_size(&mut self) {
        for row in &mut self.rows {
            if row.old_size > 0 && row.role.desired > row.old_size {
                let floor = row.old_size - row.role.max_unavailable.min(1);
                row.floor = row.floor.min(floor);
            }
        }
    }

    /// Lowers the `floor` (minimum ready groups) of the selected roles by one. It reaches 0 only if
    /// no revision serves.
    // Test: `fallback_lowers_a_floor_to_zero_only_to_end_an_outage`.
    fn lower_floors(&mut self, is_selected: fn(&RoleBounds) -> bool) {
        let is_down = self.allows_outage && self.rows.iter().all(|row| row.total_serving == 0);
        for row in self.rows.iter_mut().filter(|row| is_selected(row)) {
            if is_down && row.has_unschedulable_surge() {
                // Nothing serves, so let this role lose even its last ready group. Otherwise its
                // new pods would never get capacity.
                row.floor = row.floor.min(row.total_ready).saturating_sub(1);
            } else if row.floor > 1 {
                row.floor -= 1;
            }
        }
    }

    /// Computes the limits for shrinking the new revision. Its counts move into the `retiring`
    /// fields, so that the availability checks for old revisions apply to it.
    pub fn for_target(&self, rollout: &SliceRollout) -> Self {
        let mut bounds = Self::new(rollout, None);
        for (row, relaxed) in bounds.rows.iter_mut().zip(&self.rows) {
            row.floor = relaxed.floor;
            row.baseline = row.role.desired;
            row.retiring = std::mem::take(&mut row.target);
            row.retiring_serving = std::mem::take(&mut row.target_serving);
        }
        bounds
    }

    /// Returns each role's replicas in the old revision that is being scaled down.
    pub fn retiring_replicas(&self) -> Vec<u64> {
        self.rows.iter().map(|row| row.retiring.replicas).collect()
    }

    /// Returns each role's replicas in the new revision.
    pub fn target_replicas(&self) -> Vec<u64> {
        self.rows.iter().map(|row| row.target.replicas).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::state::ReplicaCounts;
    use crate::tests::slice_model::{SliceModel, ready};

    #[test]
    fn groups_of_roles_that_nothing_requires_do_not_count_as_serving() {
        let retired = ReplicaCounts {
            ready: 1,
            ..ReplicaCounts::default()
        };
        assert_eq!(
            ReplicaCounts::serving(&[retired], |counts| counts.ready),
            [0]
        );
        let removed = SliceModel::desired([0, 2])
            .surge_only(1)
            .old(ready([2, 2]).baseline([2, 2]));
        let rows = Bounds::new(&removed.rollout(), Some(0)).rows;
        assert_eq!(
            Vec::from_iter(rows.iter().map(|row| row.total_serving)),
            [0, 2]
        );
    }

    #[test]
    fn ceiling_of_a_shrinking_role_is_based_on_its_old_size_unless_the_capacity_is_needed() {
        let ceiling = |slice: SliceModel| Bounds::new(&slice.rollout(), Some(0)).rows[0].ceiling;
        let shrinks = SliceModel::desired([4, 4]).old(ready([8, 4]).baseline([8, 4]));
        let other_grows = SliceModel::desired([4, 6]).old(ready([8, 4]).baseline([8, 4]));
        assert_eq!(ceiling(shrinks.clone()), 8);
        assert_eq!(ceiling(shrinks.immediate()), 4);
        assert_eq!(ceiling(other_grows.clone()), 4);
        assert_eq!(ceiling(other_grows.max_surge(1)), 9);
    }
}
