//! The result of planning a reconcile, which the runtime executes and the status reports on.

use std::sync::Arc;

use lws_plan::Plan;
use lws_status::template_check::Rejection;

use super::scale_delay::ScaleDelays;
use super::scalers::Scalers;
use super::targets::DesiredRole;

/// The writes of one reconcile, and the input for the status that follows them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DsPlan {
    /// The writes in the order of their execution, with the events, errors and requeue delay.
    pub plan: Plan,
    /// The indexes of the slices whose rollout is blocked, because no role can be scaled safely.
    pub blocked: Vec<u32>,
    /// The input for computing the status; `None` if this reconcile writes no status.
    pub(super) status_input: Option<DsStatusInput>,
    /// The names of the children without a valid slice label, if that list has changed. The runtime
    /// remembers it, to avoid repeating the warning.
    pub ignored_children: Option<Vec<Arc<str>>>,
    /// The unexpired `subRoleScaleDelaySeconds` timers, which the runtime passes to the next
    /// reconcile.
    pub scale_delays: ScaleDelays,
}

/// Results of planning that the status depends on.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct DsStatusInput {
    /// Desired replicas of each role.
    pub desired: Vec<DesiredRole>,
    /// The scalers of externally scaled roles.
    pub scalers: Scalers,
    /// Whether scalers are being created. If so, the status update is skipped unless a write fails.
    pub awaits_scalers: bool,
    /// The API server's error from an earlier dry run of the new revision's templates.
    pub rejection: Option<Rejection>,
    /// Describes the first scaler or child that cannot be created because its name is taken.
    pub name_conflict: Option<String>,
    /// The error message for a slice that has invalid or too many children.
    pub invalid_children: Option<String>,
    /// Advice for the user on which spec change would unblock the rollout.
    pub remedy: Option<String>,
    /// The removed slice that stays, because it is the last one that serves.
    pub kept_slice: Option<u32>,
    /// The indexes of the slices that wait for other slices to finish updating.
    pub waiting_slices: Vec<i32>,
}
