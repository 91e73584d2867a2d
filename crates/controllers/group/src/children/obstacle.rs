//! The reasons why a group's Service or worker StatefulSet cannot be created yet.

use std::time::Duration;

use lws_model::Pod;
use lws_model::membership::is_group_name;
use lws_plan::events::Event;
use lws_plan::{Plan, PlanError};

use crate::context::GroupContext;

/// The retry interval after a name conflict. The deletion of the other object may not trigger a
/// reconcile.
const CONFLICT_RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Why a group's Service or worker StatefulSet cannot be created yet. Each variant is reported
/// differently.
pub(crate) enum Obstacle {
    /// A routine wait that is not reported. A watch event or a timer triggers the next attempt.
    Pending,
    /// A wait that is reported to the user with this event.
    Event(Box<Event>),
    /// An error that is logged and retried.
    Error(PlanError),
    /// An object with another owner already has the name that the group needs.
    NameConflict {
        /// The `FailedCreate` event, to which `message` is appended.
        failure: Box<Event>,
        message: String,
    },
}

impl Obstacle {
    pub(super) fn missing_address(leader: &Pod) -> Self {
        let message = format!("leader pod {} has no hostname or subdomain", leader.key());
        Self::Error(PlanError::new(message))
    }

    /// Reports the obstacle by adding an event, an error or both to `plan`. `Pending` is not
    /// reported.
    pub(crate) fn report(self, plan: &mut Plan) {
        match self {
            Self::Pending => {}
            Self::Event(event) => plan.events.push(*event),
            Self::Error(error) => plan.errors.push(error),
            Self::NameConflict { failure, message } => {
                plan.events.push(failure.with_error(&message));
                plan.errors.push(PlanError::with_retry_after(
                    message,
                    CONFLICT_RETRY_INTERVAL,
                ));
            }
        }
    }
}

/// Fails unless `name` is `<LeaderWorkerSet>-<group index>`.
///
/// `name` is the leader's hostname or subdomain, after which the worker StatefulSet or the Service
/// is named. Without this check, anyone who can create a pod could choose those names.
pub(super) fn check_child_name(
    group: &GroupContext<'_>,
    field: &str,
    name: &str,
) -> Result<(), Obstacle> {
    if is_group_name(name, &group.leader.meta) {
        return Ok(());
    }
    Err(Obstacle::Event(Box::new(group.failed_create(format!(
        "The {field} {name:?} of leader pod {} is not the name of its group",
        group.leader.key().name
    )))))
}
