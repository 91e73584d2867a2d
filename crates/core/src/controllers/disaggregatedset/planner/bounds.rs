//! The limits of one step. The step is built from them, and then checked against them.

use lws_api::disaggregatedset::ScaleUpPolicy;

use super::outage::{self, Outage};
use super::role_bounds::RoleBounds;
use super::state::SliceRollout;

/// A limit that an [attempt](super::attempts) relaxes, and how far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relax {
    /// A role may retire one group ahead of the window.
    WindowByOne,
    /// The window does not apply.
    Window,
    /// A role may add one group, even if it is at or above its ceiling.
    CeilingByOne,
    /// The target may lose groups that it will need, for a role that is owed room.
    TargetSize,
    /// The floor of a growing role is based on its old size, as in a LeaderWorkerSet.
    FloorToOldSize,
    /// The floor falls by one group in each role that is unschedulable and above its ceiling.
    UnschedulableFloorsByOne,
    /// The floor falls by one group in every role.
    AllFloorsByOne,
    /// The active revision may stop serving, if the roles allow that on a full cluster.
    Outage,
    /// The active revision may lose its [broken](RoleBounds::is_broken) roles and their sub-roles.
    BrokenRoles,
}

/// The bounds of all roles.
#[derive(Clone, Debug)]
pub(super) struct Bounds {
    /// Position of the active revision in [`SliceRollout::old`].
    pub retiring: Option<usize>,
    /// The active revision is [given up](SliceRollout::rolled_back).
    pub was_rolled_back: bool,
    /// One row per role, indexed like [`SliceRollout::roles`].
    pub rows: Vec<RoleBounds>,
    /// The active revision may stop serving. Each role still keeps its own floor of ready groups.
    pub allows_outage: bool,
    /// The number of roles that are [owed room](RoleBounds::needs_capacity_from_other_roles).
    pub roles_needing_capacity: usize,
    /// Whether the groups that a role lacks over all revisions wait for the rollout.
    pub scale_up_policy: ScaleUpPolicy,
}

impl Bounds {
    /// Computes the bounds for retiring the old revision at index `retiring`, if any.
    pub fn new(rollout: &SliceRollout, retiring: Option<usize>) -> Self {
        let rows = RoleBounds::rows(rollout, retiring);
        Self {
            retiring,
            was_rolled_back: retiring.is_some_and(|index| index < rollout.rolled_back),
            allows_outage: Outage::of_retiring(rollout, &rows) == Outage::AtOnce,
            roles_needing_capacity: rows
                .iter()
                .filter(|row| row.needs_capacity_from_other_roles())
                .count(),
            scale_up_policy: rollout.scale_up_policy,
            rows,
        }
    }

    /// Computes the bounds with relaxed limits, which are applied in order.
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
                Relax::BrokenRoles => {
                    bounds.allows_outage = true;
                    for row in bounds
                        .rows
                        .iter_mut()
                        .filter(|row| row.is_broken(bounds.was_rolled_back))
                    {
                        row.floor = 0;
                    }
                }
                // The check reads these directly.
                Relax::WindowByOne | Relax::Window | Relax::CeilingByOne | Relax::TargetSize => {}
            }
        }
        bounds
    }

    /// Gives up no more than one group, because a percentage was resolved against the new size.
    // Test: `only_old_group_makes_room_for_several_smaller_ones_if_the_limits_let_it_go`.
    fn base_floors_on_old_size(&mut self) {
        for row in &mut self.rows {
            if row.old_size > 0 && row.role.desired > row.old_size {
                let floor = row.old_size - row.role.max_unavailable.min(1);
                row.floor = row.floor.min(floor);
            }
        }
    }

    /// Lowers the floors of the selected roles by one group, but normally not to 0.
    // Test: `fallback_lowers_a_floor_to_zero_only_to_end_an_outage`.
    fn lower_floors(&mut self, is_selected: fn(&RoleBounds) -> bool) {
        let is_down = self.allows_outage && self.rows.iter().all(|row| row.total_serving == 0);
        for row in self.rows.iter_mut().filter(|row| is_selected(row)) {
            if is_down && row.has_unschedulable_surge() {
                // Keeping even the last ready group would make the outage permanent.
                row.floor = row.floor.min(row.total_ready).saturating_sub(1);
            } else if row.floor > 1 {
                row.floor -= 1;
            }
        }
    }

    /// Computes the bounds for shrinking the target. It takes the place of the active revision, so
    /// that the availability rules of a retirement apply to it.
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

    /// Returns the current replicas of the active revision.
    pub fn retiring_replicas(&self) -> Vec<u64> {
        self.rows.iter().map(|row| row.retiring.replicas).collect()
    }

    /// Returns the current replicas of the target.
    pub fn target_replicas(&self) -> Vec<u64> {
        self.rows.iter().map(|row| row.target.replicas).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controllers::disaggregatedset::planner::state::ReplicaCounts;
    use crate::testing::slice::{SliceModel, ready};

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
