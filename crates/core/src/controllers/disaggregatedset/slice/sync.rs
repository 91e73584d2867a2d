//! Turns the next step of a child's sub-role [`sync`] into an action.

use super::actions::{SliceAction, SliceError};
use super::state::ChildSummary;
use crate::controllers::disaggregatedset::sub_roles::{SyncRequest, SyncResult, sync};

/// The result of syncing one child.
pub(super) enum ChildSync {
    /// The child neither has nor needs sub-roles.
    NoSubRoles,
    /// Labels and counts match the request.
    Converged,
    /// The sync continues with this action.
    Write(Box<SliceAction>),
    /// The sync continues once the child's pods or its workload controller have caught up.
    Wait,
    /// The sub-role annotations are invalid.
    Invalid(SliceError),
}

/// Plans the next sub-role change of `child`. `emits_event` is set during a rollout.
pub(super) fn sync_child(
    child: &ChildSummary,
    request: &SyncRequest,
    emits_event: bool,
) -> ChildSync {
    let result = match &child.sub_role_state {
        None => return ChildSync::NoSubRoles,
        // The groups' labels are unknown or stale, so the sync could pick the wrong groups.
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
