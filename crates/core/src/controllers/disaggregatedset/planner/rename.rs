//! Limits the drain and the growth in a rollout that removes some roles and adds others.
//!
//! The spec does not say which new role (a *successor*) takes over from which removed role, so
//! they are coupled by fractions: removed roles drain as the successors become ready, and the
//! successors grow as the removed roles drain.
//!
//! See `docs/design/disaggregatedset.md#terms` for *drain*, *serving* and related terms.

use super::bounds::{Revision, RoleBounds};
use super::window::{Progress, Window};

/// The state of a rename.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rename {
    /// Serving fraction of the least advanced successor.
    ready: Progress,
    /// Drained fraction of the least advanced removed role.
    drained: Progress,
    /// Some removed role has freed capacity.
    has_drained: bool,
    /// Every role of the target is a successor.
    is_total: bool,
}

impl Rename {
    /// Identifies the removed roles and their successors in `rows`, which has one entry per role,
    /// and sets the removed roles' `maxUnavailable`.
    ///
    /// Returns `None` once the removed roles have no replicas or all groups of the successors
    /// serve.
    pub fn detect<'a>(
        rows: &mut [RoleBounds],
        renamed: impl Iterator<Item = &'a Revision>,
    ) -> Option<Self> {
        for revision in renamed {
            for ((row, size), groups) in rows
                .iter_mut()
                .zip(&revision.baselines)
                .zip(&revision.groups)
            {
                if row.role.desired == 0 {
                    row.replaced_size = row.replaced_size.max(*size);
                    row.replaced_replicas += groups.replicas;
                } else if *size == 0 {
                    row.is_successor = true;
                }
            }
        }
        adjust_max_unavailable(rows);
        let successors = rows.iter().filter(|row| row.is_successor);
        let ready =
            Window::new(successors.map(|row| (row.role.desired, row.target_serving)))?.slowest;
        let drained = |row: &RoleBounds| row.replaced_size.saturating_sub(row.replaced_replicas);
        let rename = Self {
            ready,
            drained: Window::new(rows.iter().map(|row| (row.replaced_size, drained(row))))?.slowest,
            has_drained: rows.iter().any(|row| drained(row) > 0),
            is_total: rows
                .iter()
                .all(|row| row.is_successor || row.role.desired == 0),
        };
        let has_replicas = rows.iter().any(|row| row.replaced_replicas > 0);
        (has_replicas && ready.done < ready.total).then_some(rename)
    }

    /// Checks whether the target serves.
    pub fn is_serving(self) -> bool {
        self.ready.done > 0
    }

    /// Returns the share of `size` that serving successors account for.
    pub fn replaced(self, size: u64) -> u64 {
        size * self.ready.done / self.ready.total
    }

    /// Returns the groups of a removed role that must stay available.
    pub fn floor(self, row: &RoleBounds) -> u64 {
        let unreplaced = row.replaced_size - self.replaced(row.replaced_size);
        unreplaced.saturating_sub(row.role.max_unavailable)
    }

    /// Returns the replicas of a successor that the freed capacity and its surge allow.
    pub fn headroom(self, row: &RoleBounds) -> u64 {
        let freed = (row.role.desired * self.drained.done).div_ceil(self.drained.total);
        (freed + row.role.max_surge).max(self.has_drained.into())
    }

    /// Returns the replicas that a successor may grow to.
    pub fn limit(self, row: &RoleBounds) -> u64 {
        if !self.is_serving() {
            // One role must not take the capacity that the first group of another needs.
            self.headroom(row).min(1)
        } else if self.is_total {
            // Rounding can stop the drain, so always allow one group more than the serving
            // fraction.
            self.headroom(row).max(self.replaced(row.role.desired) + 1)
        } else {
            self.headroom(row)
        }
    }

    /// Returns the ready groups that a successor must keep, because removed roles have already been
    /// drained in exchange for them. The result is at least 1.
    pub fn successor_floor(successor: &RoleBounds, rows: &[RoleBounds]) -> u64 {
        let removed = rows.iter().filter(|row| row.replaced_size > 0);
        let needed = removed.map(|row| {
            let missing = row
                .replaced_size
                .saturating_sub(row.role.max_unavailable + row.parked_serving);
            (successor.role.desired * missing).div_ceil(row.replaced_size)
        });
        needed.fold(1, u64::max)
    }
}

/// Adjusts the `maxUnavailable` that the removed roles had before their removal to the limits of
/// their successors.
fn adjust_max_unavailable(rows: &mut [RoleBounds]) {
    let successors = || rows.iter().filter(|row| row.is_successor);
    let forbids_loss = successors().all(|row| row.role.max_unavailable == 0);
    let forbids_surge = successors().all(|row| row.role.max_surge == 0);
    for row in rows.iter_mut().filter(|row| row.replaced_size > 0) {
        if forbids_loss {
            row.role.max_unavailable = 0;
        } else if forbids_surge {
            // Without surge, the successors can start only after an old group has stopped.
            row.role.max_unavailable = row.role.max_unavailable.max(1);
        }
    }
}
