//! Creates a Volcano PodGroup, or checks and completes an existing one.

use lws_model::{Kind, Lws, Pod, Target, VolcanoGroup};
use lws_plan::events::{Action, Event, Reference};
use lws_plan::ownership::{self, ExpectedController, Ownership};
use lws_plan::{Intent, OnAlreadyExists, OnError, Precondition, Reason, Step};
use serde_json::Value;

use super::resources::{DesiredVolcanoGroup, missing_fields};
use crate::error::{SchedulingError, SchedulingReason};

/// Checks that an existing PodGroup is not terminating, and is controlled by `leader`, or by `lws`
/// if that has `spec.scheduling`.
pub(super) fn check_existing(
    stored: &VolcanoGroup,
    lws: &Lws,
    leader: &Pod,
) -> Result<(), UnusablePodGroup> {
    let name = &stored.key().name;
    let is_of_a_set = stored
        .meta
        .controller_of_kind(Kind::LeaderWorkerSet)
        .is_some();
    let expected = if is_of_a_set && lws.spec.scheduling.is_some() {
        ownership::controller(lws)
    } else {
        ExpectedController::of(Kind::Pod, &leader.meta)
    };
    if stored.meta.is_terminating() {
        return Err(UnusablePodGroup::Terminating(SchedulingError::new(
            SchedulingReason::CleanupBlocked,
            format!("PodGroup {name} is being deleted"),
        )));
    }
    let error = |message| SchedulingError::new(SchedulingReason::PodGroupCreateFailed, message);
    match ownership::classify(&stored.meta, &expected) {
        Ownership::Owned => Ok(()),
        Ownership::Leftover => Err(UnusablePodGroup::Leftover(error(format!(
            "PodGroup {name} belongs to a previous {} {}",
            expected.kind, expected.name
        )))),
        Ownership::Foreign => Err(UnusablePodGroup::Foreign(error(conflict_message(
            name, &expected,
        )))),
    }
}

/// Builds the step that creates the PodGroup `body`. If it already exists, the executor applies the
/// same checks as [`check_existing`].
pub(super) fn create(desired: &DesiredVolcanoGroup<'_>, body: Value) -> Step {
    let controller = ExpectedController::of(Kind::Pod, &desired.leader.meta);
    let message = conflict_message(desired.name, &controller);
    let target = Target::new(
        Kind::VolcanoPodGroup,
        desired.lws.key().sibling(desired.name),
    );
    let on_already_exists = OnAlreadyExists::AcceptUnlessTerminating {
        controller,
        foreign: Box::new(unexpected_owner(desired.leader.into(), message)),
    };
    let intent = Intent::create(target, body, on_already_exists);
    Step::new(Reason::PodGroupMissing, intent)
}

/// Builds the step that adds a missing priority class or `minResources` to an owned PodGroup, if
/// needed.
pub(super) fn complete(desired: &DesiredVolcanoGroup<'_>, stored: &VolcanoGroup) -> Option<Step> {
    // Require only the same UID. Volcano keeps writing the status, so a resourceVersion
    // precondition would cause conflicts.
    let intent = Intent::patch(
        Target::of(Kind::VolcanoPodGroup, &stored.meta),
        Precondition::same_object(&stored.meta),
        missing_fields(desired, stored)?,
    );
    Some(Step::new(Reason::PodGroupDiffers, intent).on_error(OnError::Continue))
}

/// The reason why an existing PodGroup is unusable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum UnusablePodGroup {
    /// The PodGroup is terminating.
    Terminating(SchedulingError),
    /// The PodGroup belongs to an earlier owner of the same name, and awaits garbage collection.
    Leftover(SchedulingError),
    /// The PodGroup has another controller, or none.
    Foreign(SchedulingError),
}

impl UnusablePodGroup {
    /// Returns a warning event for a PodGroup of another owner. Any other needs none, because it
    /// disappears by itself.
    pub(super) fn event(&self, regarding: Reference) -> Option<Event> {
        match self {
            Self::Terminating(_) | Self::Leftover(_) => None,
            Self::Foreign(error) => Some(unexpected_owner(regarding, error.message.clone())),
        }
    }

    pub(super) fn into_error(self) -> SchedulingError {
        match self {
            Self::Terminating(error) | Self::Leftover(error) | Self::Foreign(error) => error,
        }
    }
}

fn conflict_message(name: &str, expected: &ExpectedController) -> String {
    format!(
        "PodGroup {name} exists and is not controlled by {} {}",
        expected.kind, expected.name
    )
}

/// Builds the event for a PodGroup that has the desired name but another owner.
fn unexpected_owner(regarding: Reference, message: String) -> Event {
    Event::warning(
        regarding,
        "UnexpectedPodGroupOwner",
        Action::Create,
        message,
    )
}
