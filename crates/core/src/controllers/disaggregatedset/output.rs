//! The result of planning a reconcile, which the runtime executes and the status reports on.

use std::sync::Arc;

use super::scale_delay::ScaleDelays;
use super::scalers::Scalers;
use super::targets::DesiredRole;
use crate::plan::Plan;
use crate::status::template_check::Rejection;

/// The writes of one reconcile, and the input for the status that follows them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DsPlan {
    /// The writes in the order of their execution, with the events, errors and requeue delay.
    pub plan: Plan,
    /// The indexes of the slices whose rollout has no safe step.
    pub blocked: Vec<u32>,
    /// `None` if this reconcile writes no status.
    pub(super) status_input: Option<DsStatusInput>,
    /// The new value of the snapshot's `reported_children`, if it changed.
    pub ignored_children: Option<Vec<Arc<str>>>,
    /// The `scale_delays` of the next snapshot.
    pub scale_delays: ScaleDelays,
}

/// Results of planning that the status depends on.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct DsStatusInput {
    /// Desired replicas of each role.
    pub desired: Vec<DesiredRole>,
    /// The scalers of externally scaled roles.
    pub scalers: Scalers,
    /// Scalers are being created. The status waits for them, unless that fails.
    pub awaits_scalers: bool,
    /// The API server's error from an earlier dry run of the target revision's templates.
    pub rejection: Option<Rejection>,
    /// Describes the first scaler or child that cannot be created because its name is taken.
    pub name_conflict: Option<String>,
    /// The reason why the existing children of a slice cannot be planned.
    pub invalid_children: Option<String>,
    /// The change of the spec with which a blocked rollout would go on.
    pub remedy: Option<String>,
    /// The indexes of the slices that wait for their turn.
    pub waiting_slices: Vec<i32>,
}
