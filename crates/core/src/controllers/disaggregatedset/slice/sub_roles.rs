//! Plans the next write that brings a child's sub-role labels and counts to their desired state.
//! This process, the *sync*, can take several reconciles.
//!
//! See `docs/design/disaggregatedset.md#terms` for *child*, *sub-role* and related terms.

use super::{Child, SliceAction, SliceError};
use crate::controllers::disaggregatedset::sub_roles::{SyncRequest, SyncResult, SyncStep, sync};

/// The result of syncing one child.
pub(super) enum SyncAction {
    /// The child neither has nor needs sub-roles.
    NoSubRoles,
    /// Labels and counts match the request.
    Converged,
    /// The sync is in progress, with an action unless it has to wait.
    InProgress(Option<SliceAction>),
    /// The sub-role annotations are invalid.
    Invalid(SliceError),
}

/// Plans the next sub-role change of `child`.
pub(super) fn sync_sub_roles(
    child: &Child,
    request: &SyncRequest,
    emits_event: bool,
) -> SyncAction {
    let synced = match &child.sub_role_state {
        None => return SyncAction::NoSubRoles,
        // The groups' labels are unknown or stale.
        Some(_) if child.readiness.is_none() => return SyncAction::InProgress(None),
        Some(Ok(state)) => sync(state, request),
        Some(Err(error)) => Err(*error),
    };
    match synced {
        Ok(SyncResult::NoSubRoles) => SyncAction::NoSubRoles,
        Ok(SyncResult::Converged) => SyncAction::Converged,
        Ok(SyncResult::InProgress(step)) => {
            let is_empty = step == SyncStep::default();
            SyncAction::InProgress((!is_empty).then(|| SliceAction::SyncSubRoles {
                child: child.name.clone(),
                step,
                emits_event,
            }))
        }
        Err(error) => SyncAction::Invalid(SliceError::Counts {
            child: child.name.clone(),
            error,
        }),
    }
}
