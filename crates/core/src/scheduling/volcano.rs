//! Gang scheduling with Volcano: one PodGroup per group and revision, whose spec is never updated.
//!
//! With `spec.scheduling` and `groupIdentity: Ordinal`, the LeaderWorkerSet owns the PodGroups and
//! creates them before the leaders. Otherwise each PodGroup is created for an existing leader,
//! which owns it.

pub(super) mod plan;
mod resources;

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::label;
use lws_api::scheduling::Scheduling;
use serde_json::Value;

use super::{SchedulingError, SchedulingReason};
use crate::model::{Kind, Level, Lws, Pod, Target, VolcanoGroup};
use crate::plan::events::{Action, Event, Reference};
use crate::plan::ownership::{self, ExpectedController, Ownership, controller};
use crate::plan::{Intent, OnAlreadyExists, Reason, Step};

/// Builds a PodGroup name from the name, group index and revision labels of its pods.
pub(crate) fn name(lws_name: &str, group: &str, revision: &str) -> String {
    format!("{lws_name}-{group}-{revision}")
}

/// Returns the name of the PodGroup for the pod's group.
pub(crate) fn name_for(pod: &Pod) -> String {
    name(
        pod.meta.label(label::NAME),
        pod.meta.label(label::GROUP_INDEX),
        pod.meta.label(label::REVISION),
    )
}

/// Returns whether the pod references its group's PodGroup. A pod created before the provider was
/// configured references none, or one that Volcano generated.
fn is_member(pod: &Pod) -> bool {
    pod.volcano_group() == name_for(pod)
}

/// Rejects settings that Volcano cannot express. It supports only one gang per group, without
/// constraints or a disruption mode.
fn check(scheduling: &Scheduling) -> Result<(), SchedulingError> {
    let unsupported =
        |message: &str| Err(SchedulingError::new(SchedulingReason::Unsupported, message));
    match Level::from_spec(scheduling) {
        None => return Err(SchedulingError::ambiguous_level()),
        Some(Level::Set | Level::Role) => {
            return unsupported("Volcano supports the replica level only");
        }
        Some(Level::Replica) => {}
    }
    let Some(replica) = &scheduling.replica else {
        return Ok(());
    };
    let policy = replica.scheduling_policy.as_ref();
    if policy.is_some_and(|policy| policy.basic.is_some()) {
        return unsupported("Volcano supports the gang policy only");
    }
    if replica.scheduling_constraints.is_some() {
        return unsupported("Volcano does not support schedulingConstraints");
    }
    if replica.disruption_mode.is_some() {
        return unsupported("Volcano does not support disruptionMode");
    }
    Ok(())
}

/// A desired PodGroup.
#[derive(Clone, Debug)]
struct DesiredVolcanoGroup<'a> {
    pub lws: &'a Lws,
    /// The spec at the group's revision.
    pub spec: &'a LeaderWorkerSetSpec,
    pub name: &'a str,
    /// The group index label of the pods.
    pub group: &'a str,
    /// The revision label of the pods.
    pub revision: &'a str,
    pub owner: Owner<'a>,
    /// The object that receives the event if a PodGroup of another owner holds the name.
    pub regarding: Reference,
}

/// The controller of a PodGroup.
#[derive(Clone, Copy, Debug)]
enum Owner<'a> {
    /// The PodGroup is garbage collected with its leader.
    Leader(&'a Pod),
    /// The PodGroup is created before its leader.
    Lws(&'a Lws),
}

impl Owner<'_> {
    pub fn expected(self) -> ExpectedController {
        match self {
            Self::Leader(leader) => ExpectedController {
                kind: Kind::Pod.name(),
                name: leader.key().name.to_string(),
                uid: leader.meta.uid.clone(),
            },
            Self::Lws(lws) => controller(lws),
        }
    }
}

/// The reason why an existing PodGroup is unusable.
#[derive(Clone, Debug, PartialEq, Eq)]
enum UnusablePodGroup {
    /// It is terminating or awaits garbage collection.
    Terminating(SchedulingError),
    /// It has another controller, or none.
    Foreign(SchedulingError),
}

impl UnusablePodGroup {
    /// Returns a warning unless the conflict resolves by itself.
    fn event(&self, regarding: Reference) -> Option<Event> {
        match self {
            Self::Terminating(_) => None,
            Self::Foreign(error) => Some(unexpected_owner(regarding, error.message.clone())),
        }
    }

    fn into_error(self) -> SchedulingError {
        match self {
            Self::Terminating(error) | Self::Foreign(error) => error,
        }
    }
}

/// Checks that an existing PodGroup is controlled by `owner` and is not terminating.
fn check_existing(stored: &VolcanoGroup, owner: Owner<'_>) -> Result<(), UnusablePodGroup> {
    let name = &stored.key().name;
    let expected = owner.expected();
    if stored.meta.is_terminating() {
        return Err(UnusablePodGroup::Terminating(SchedulingError::new(
            SchedulingReason::CleanupBlocked,
            format!("PodGroup {name} is being deleted"),
        )));
    }
    let error = |message| SchedulingError::new(SchedulingReason::PodGroupCreateFailed, message);
    match ownership::classify(&stored.meta, &expected) {
        Ownership::Owned => Ok(()),
        Ownership::Leftover => Err(UnusablePodGroup::Terminating(error(format!(
            "PodGroup {name} belongs to a previous {} {}",
            expected.kind, expected.name
        )))),
        Ownership::Foreign => Err(UnusablePodGroup::Foreign(error(conflict_message(
            name, &expected,
        )))),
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

/// Builds the step that creates the PodGroup `body`. If it already exists, the executor applies the
/// same checks as [`check_existing`].
fn create(desired: &DesiredVolcanoGroup<'_>, body: Value) -> Step {
    let controller = desired.owner.expected();
    let message = conflict_message(desired.name, &controller);
    let target = Target::new(
        Kind::VolcanoPodGroup,
        desired.lws.key().sibling(desired.name),
    );
    let on_already_exists = OnAlreadyExists::AcceptUnlessTerminating {
        controller,
        foreign: Box::new(unexpected_owner(desired.regarding.clone(), message)),
    };
    let intent = Intent::create(target, body, on_already_exists);
    Step::new(Reason::PodGroupMissing, intent)
}
