//! Limits the drain and the growth in a *rename*: an update that removes some roles and adds
//! others.
//!
//! On its own, a removed role has a floor of 0 and an added role has no old groups to wait for, so
//! the first would stop at once and the second start at full size. The spec does not say which role
//! takes over from which, so they are coupled by fractions: removed roles drain as the added ones
//! become ready, and the added ones grow as the removed ones drain.
//!
//! For example, `decode` with 4 groups becomes `generate`, with `maxSurge: 0` and
//! `maxUnavailable: 1`, next to a `prefill` role that keeps its name. While 3 `decode` groups
//! remain and 1 `generate` group serves:
//!
//! - 1/4 of `decode` is replaced, so its [floor](Rename::floor) is 4 - 1 - `maxUnavailable` = 2.
//! - 1/4 of `decode` is drained, so `generate` [may have](Rename::max_replicas) 1 + `maxSurge` = 1.
//!
//! The next step drains `decode` to 2, and the one after it grows `generate` to 2.

use std::iter::zip;

use super::state::{ReplicaCounts, RoleState, SliceRollout};
use super::window::{RoleProgress, Window};

/// The part that a role plays in a rename.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RenamePart {
    /// The role keeps its name, or the update is no rename.
    #[default]
    Unaffected,
    /// The update removes the role.
    Replaced(ReplacedRole),
    /// The update adds the role, as a *successor* that takes over from the replaced ones.
    Successor,
}

/// A role that a rename removes, over all old revisions that the rename applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplacedRole {
    /// Its largest baseline, above 0.
    pub size: u64,
    /// Replicas that have yet to be drained.
    pub replicas: u64,
    /// Its `maxUnavailable`, adjusted to the limits of the successors.
    pub max_unavailable: u64,
}

impl RenamePart {
    pub fn replaced(self) -> Option<ReplacedRole> {
        match self {
            Self::Replaced(replaced) => Some(replaced),
            Self::Unaffected | Self::Successor => None,
        }
    }

    pub fn is_replaced(self) -> bool {
        self.replaced().is_some()
    }

    pub fn is_successor(self) -> bool {
        self == Self::Successor
    }
}

/// The progress of a rename.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rename {
    /// Serving fraction of the least advanced successor.
    serving: RoleProgress,
    /// Drained fraction of the least advanced replaced role.
    drained: RoleProgress,
    /// Some replaced role has freed capacity.
    has_drained: bool,
    /// Every role of the target is a successor.
    is_total: bool,
}

impl Rename {
    /// Measures the rename that `parts` describes. Returns `None` if there is none, if the replaced
    /// roles are drained, or if all groups of the successors serve.
    pub fn detect(rollout: &SliceRollout, parts: &[RenamePart]) -> Option<Self> {
        let replaced: Vec<_> = parts.iter().filter_map(|part| part.replaced()).collect();
        if replaced.iter().all(|role| role.replicas == 0) {
            return None;
        }
        let successors = zip(zip(&rollout.roles, parts), rollout.target_serving())
            .filter(|((_, part), _)| part.is_successor())
            .map(|((role, _), serving)| (role.desired, serving));
        let serving = Window::new(successors)?.slowest;
        if serving.done >= serving.total {
            return None;
        }
        let drained = |role: &ReplacedRole| role.size.saturating_sub(role.replicas);
        Some(Self {
            serving,
            drained: Window::new(replaced.iter().map(|role| (role.size, drained(role))))?.slowest,
            has_drained: replaced.iter().any(|role| drained(role) > 0),
            is_total: zip(&rollout.roles, parts)
                .all(|(role, part)| part.is_successor() || role.desired == 0),
        })
    }

    /// Returns the groups of a replaced role that must stay available: those that no successor
    /// has taken over from, less `maxUnavailable`.
    pub fn floor(self, role: ReplacedRole) -> u64 {
        let unreplaced = role.size - self.serving_share(role.size);
        unreplaced.saturating_sub(role.max_unavailable)
    }

    /// Returns the replicas that a successor may grow to.
    pub fn max_replicas(self, successor: RoleState) -> u64 {
        let room = self.freed_plus_surge(successor);
        if !self.is_serving() {
            // One role must not take the capacity that the first group of another needs.
            room.min(1)
        } else if self.is_total {
            // Rounding can stop the drain, so always allow one group more than the serving
            // fraction.
            room.max(self.serving_share(successor.desired) + 1)
        } else {
            room
        }
    }

    /// Returns the replicas of a successor that the freed capacity and its surge allow.
    pub fn freed_plus_surge(self, successor: RoleState) -> u64 {
        let freed = (successor.desired * self.drained.done).div_ceil(self.drained.total);
        let allowed = freed + successor.max_surge;
        // The slowest replaced role may have freed nothing, although another one has.
        if self.has_drained {
            allowed.max(1)
        } else {
            allowed
        }
    }

    /// Checks whether the target serves.
    pub fn is_serving(self) -> bool {
        self.serving.done > 0
    }

    /// Returns the share of `size` that serving successors account for, rounded down.
    pub fn serving_share(self, size: u64) -> u64 {
        size * self.serving.done / self.serving.total
    }
}

/// Checks whether `revision` has replicas, and the target both drops one of its roles and adds
/// another one.
pub(super) fn is_renamed(rollout: &SliceRollout, revision: &[ReplicaCounts]) -> bool {
    let roles = || zip(&rollout.roles, revision);
    revision.iter().any(|old| old.replicas > 0)
        && roles().any(|(role, old)| old.baseline() > 0 && role.desired == 0)
        && roles().any(|(role, old)| old.baseline() == 0 && role.desired > 0)
}

/// Returns the part of each role.
pub(super) fn parts(rollout: &SliceRollout) -> Vec<RenamePart> {
    let renamed: Vec<_> = rollout
        .old
        .iter()
        .filter(|revision| is_renamed(rollout, revision))
        .collect();
    let old = |index: usize| {
        renamed
            .iter()
            .filter_map(move |revision| revision.get(index))
    };
    let is_successor = |index: usize, role: &RoleState| {
        role.desired > 0 && old(index).any(|old| old.baseline() == 0)
    };
    let successors: Vec<RoleState> = rollout
        .roles
        .iter()
        .enumerate()
        .filter(|(index, role)| is_successor(*index, role))
        .map(|(_, role)| *role)
        .collect();
    let part = |(index, role): (usize, &RoleState)| {
        let size = old(index).map(|old| old.baseline()).max().unwrap_or(0);
        if is_successor(index, role) {
            RenamePart::Successor
        } else if role.desired == 0 && size > 0 {
            RenamePart::Replaced(ReplacedRole {
                size,
                replicas: old(index).map(|old| old.replicas).sum(),
                max_unavailable: max_unavailable(*role, &successors),
            })
        } else {
            RenamePart::Unaffected
        }
    };
    rollout.roles.iter().enumerate().map(part).collect()
}

/// Returns the `maxUnavailable` of a replaced role. The spec can no longer change the value that
/// the role had before its removal, so the limits of the successors take precedence.
fn max_unavailable(replaced: RoleState, successors: &[RoleState]) -> u64 {
    if successors.iter().all(|role| role.max_unavailable == 0) {
        // The new spec accepts no loss of capacity.
        0
    } else if successors.iter().all(|role| role.max_surge == 0) {
        // Without surge, the successors can start only after an old group has stopped.
        replaced.max_unavailable.max(1)
    } else {
        replaced.max_unavailable
    }
}

/// Returns the ready groups that a successor must keep, because replaced roles have already been
/// drained in exchange for them. The result is at least 1.
///
/// `replaced` pairs each replaced role with its groups that still serve.
pub(super) fn successor_floor(successor: RoleState, replaced: &[(ReplacedRole, u64)]) -> u64 {
    replaced
        .iter()
        .map(|(role, serving)| {
            let missing = role.size.saturating_sub(role.max_unavailable + serving);
            (successor.desired * missing).div_ceil(role.size)
        })
        .fold(1, u64::max)
}
