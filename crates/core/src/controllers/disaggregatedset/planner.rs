//! Chooses the next replica counts of one slice during a rollout.
//!
//! The planner sees only the numbers in a [`Rollout`]. Every vector has one entry per role, and a
//! sub-role counts as a role. Its modules use these terms:
//!
//! - The *target* is the revision of the current spec. A step *drains* (scales down) at most one
//!   old revision, the *active* one. The other old revisions are *parked*.
//! - A ready group is *committed* unless a scale-down or deletion in flight may remove it.
//! - A revision *requires* the roles whose full size is above 0. It *serves* while each of them has
//!   a ready group.
//! - A role's *floor* is `replicas - maxUnavailable`, and its *ceiling* `replicas + maxSurge`.
//! - The *window* limits how far one role may get ahead of the others.
//! - A *rename* removes some roles and adds others, their *successors*.
//! - A *baseline* is the full size of a role in a revision, before any drain.
//! - A role's *limits* are its `maxSurge` and `maxUnavailable`.
//!
//! A drain never relies on groups that the same step creates, and growth never relies on capacity
//! that the same step frees. The two can therefore be written separately, and a crash between them
//! breaks neither limit. `docs/design/disaggregatedset.md` has a worked example.

pub(crate) mod bounds;
mod check;
mod drain;
mod rename;
mod scale_down;
mod scale_up;
mod selection;
mod step;
mod window;

pub use check::{Violation, check, finalize};
use lws_api::disaggregatedset::ScaleDownPolicy;
pub use selection::{Decision, decide};

/// The desired size, limits and target groups of one role in one slice.
///
/// Counts are wider than the API's `int32`, so that sums over revisions do not overflow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// Desired replicas; 0 for a role that was removed from the spec.
    pub desired: u64,
    /// `maxSurge`, in groups.
    pub max_surge: u64,
    /// `maxUnavailable`, in groups.
    pub max_unavailable: u64,
    /// A pod of the target has been unschedulable or over quota for at least 60 seconds.
    pub is_unschedulable: bool,
    /// Every pod of the target exists and none is bound to a node, so removing groups discards no
    /// startup progress.
    pub is_unscheduled: bool,
    /// Groups of the target revision.
    pub target: Groups,
}

impl Role {
    /// Checks whether `maxUnavailable` covers every group of the role.
    pub(crate) fn allows_outage(self) -> bool {
        (1..=self.max_unavailable).contains(&self.desired)
    }
}

/// Groups of one role in one revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Groups {
    /// The child's `spec.replicas`.
    pub replicas: u64,
    /// Ready groups, including those that are about to be removed.
    pub ready: u64,
    /// Ready groups that no scale-down or deletion in flight can remove. Groups of the target
    /// revision count only after `minReadySeconds`.
    pub committed: u64,
    /// Replicas that are missing, unready or terminating.
    pub unready: u64,
    /// Unready groups that a scale-down removes before it reaches a ready one.
    pub unready_tail: u64,
}

impl Groups {
    /// Returns how many ready groups a scale-down to `replicas` removes at most.
    fn lost_at(self, replicas: u64) -> u64 {
        self.replicas.saturating_sub(replicas + self.unready_tail)
    }

    /// Checks whether some ready groups are not committed, which happens until the workload
    /// controller has observed the last change of replicas.
    fn has_unobserved_write(self) -> bool {
        self.committed + self.unready < self.replicas
    }
}

/// One role of an old revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OldRole {
    /// The `initial-replicas` annotation: the desired size when the revision was last the target.
    pub initial: u64,
    /// Current groups.
    pub groups: Groups,
}

impl OldRole {
    /// Returns the full size of the role, against which the progress of the drain is measured.
    pub fn baseline(self) -> u64 {
        self.initial.max(self.groups.replicas)
    }
}

/// One slice in a rollout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rollout {
    /// The policy for a scale-down that is requested during the rollout.
    pub policy: ScaleDownPolicy,
    /// The roles of the spec and the removed roles that old revisions still have.
    pub roles: Vec<Role>,
    /// Old revisions, newest first, each indexed like `roles`.
    pub old: Vec<Vec<OldRole>>,
    /// The target was created before one of the old revisions.
    pub is_rollback: bool,
}

/// Returns the desired replicas of an externally scaled role under the `Deferred` policy.
///
/// The autoscaler counts old and new groups together, so its scale-down does not apply to the
/// target until the role has no old replicas.
pub fn deferred_replicas(desired: u64, target_replicas: u64, old_replicas: u64) -> u64 {
    if old_replicas > 0 {
        desired.max(target_replicas)
    } else {
        desired
    }
}

/// The kind of a step, which determines the limits that it may exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "camelCase")]
pub enum StepKind {
    /// Stays within `maxSurge`, `maxUnavailable` and the window.
    Ordinary,
    /// Drains one group more than the window allows, which avoids a [`Self::Bootstrap`] step.
    Release,
    /// Adds one group above `maxSurge`, because no old group can be drained safely.
    Bootstrap,
    /// Drains one group beyond `maxUnavailable`, because new pods cannot be scheduled.
    Fallback,
    /// Scales the target to its full size once no old replicas remain.
    GrowOnly,
}

/// The next replica counts of a slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The kind of step.
    pub kind: StepKind,
    /// Position in [`Rollout::old`] of the one old revision that may change.
    pub active: Option<usize>,
    /// Replicas of the active revision per role. Not meaningful if `active` is `None`.
    pub old: Vec<u64>,
    /// Replicas of the target per role.
    pub target: Vec<u64>,
}

#[cfg(test)]
mod tests;
