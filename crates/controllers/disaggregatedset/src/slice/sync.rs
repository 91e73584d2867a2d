//! Plans the next write that [syncs](sync) the sub-role labels and counts of a LeaderWorkerSet.

use super::actions::{SliceAction, SliceError};
use super::state::ChildSummary;
use crate::sub_roles::{SyncRequest, SyncResult, sync};

/// What must happen next to give a LeaderWorkerSet the requested sub-role labels and counts.
pub(super) enum ChildSync {
    /// The child neither has nor needs sub-roles.
    NoSubRoles,
    /// The sub-role labels and counts need no change.
    Converged,
    /// This action is the next change to the labels or counts.
    Write(Box<SliceAction>),
    /// Wait until the child's cached pods, or its StatefulSet or Deployment, have caught up.
    Wait,
    /// The sub-role annotations are invalid.
    Invalid(SliceError),
}

/// Plans the next sub-role change of `child`. If `emits_event` is set, a change of replicas emits a
/// scaling event.
pub(super) fn sync_child(
    child: &ChildSummary,
    request: &SyncRequest,
    emits_event: bool,
) -> ChildSync {
    let result = match &child.sub_role_state {
        None => return ChildSync::NoSubRoles,
        // Wait while the cached pods are stale or unreadable, because the wrong groups could be
        // relabeled.
        // Test: `unknown_readiness_blocks_sub_role_changes`.
        Some(_) if child.counts.is_none() => return ChildSync::Wait,
        Some(Ok(state)) => sync(state, request),
        Some(Err(error)) => Err(*error),
    };
    match result {
        Ok(SyncResult::NoSubRoles) => ChildSync::NoSubRoles,
        Ok(SyncResult::Converged) => ChildSync::Converged,
        Ok(SyncResult::Wait) => ChildSync::Wait,
        Ok(SyncResult::InProgress(step)) => ChildSync::Write(Box::new(SliceAction::SyncSubRoles {
            child: child.name.clone(),
            step,
            emits_event,
        })),
        Err(error) => ChildSync::Invalid(SliceError::SubRoleCounts {
            child: child.name.clone(),
            error,
        }),
    }
}
