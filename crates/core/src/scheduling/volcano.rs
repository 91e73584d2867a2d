//! Gang scheduling with Volcano: one PodGroup per group and revision, whose spec is never updated.
//!
//! With `spec.scheduling` and Ordinal identity, the LeaderWorkerSet owns the PodGroups and creates
//! them before the leaders. Otherwise each PodGroup is created for an existing leader, which owns
//! it.

pub(super) mod plan;
pub mod resources;

use std::sync::Arc;

use lws_api::leaderworkerset::{LeaderWorkerSetSpec, StartupPolicy};
use lws_api::names::label;
use lws_api::scheduling::Scheduling;

use super::{Fault, Reason};
use crate::model::{Kind, Level, Lws, Pod, Target, VolcanoGroup};
use crate::plan::events::{Action, Notice, Reference};
use crate::plan::ownership::{self, Expected, Ownership, controller};
use crate::plan::{Accept, Intent, Step, Why};
use crate::resources::group_size;
use crate::scheduling::volcano::resources::{VolcanoGroupBody, volcano_group};

/// Builds a PodGroup name from the name, group index and revision labels of its pods.
pub(crate) fn name(set: &str, group: &str, revision: &str) -> String {
    format!("{set}-{group}-{revision}")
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

/// Rejects settings that Volcano cannot express. It supports only one plain gang per group.
fn check(scheduling: &Scheduling) -> Result<(), Fault> {
    let unsupported = |what: &str| Err(Fault::new(Reason::Unsupported, what));
    match Level::of(scheduling) {
        None => return Err(Fault::no_level()),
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
struct Wanted<'a> {
    pub lws: &'a Lws,
    /// The spec at the group's revision.
    pub spec: &'a LeaderWorkerSetSpec,
    pub name: &'a str,
    /// The group index label of the pods.
    pub group: &'a str,
    /// The revision label of the pods.
    pub revision: &'a str,
    pub owner: Owner<'a>,
    /// The object that receives the event if a foreign PodGroup holds the name.
    pub regarding: Reference,
}

/// The controller of a PodGroup.
#[derive(Clone, Copy, Debug)]
enum Owner<'a> {
    /// The PodGroup is garbage collected with its leader.
    Leader(&'a Pod),
    /// The PodGroup is created before its leader.
    Set(&'a Lws),
}

impl Owner<'_> {
    pub fn expected(self) -> Expected {
        match self {
            Self::Leader(leader) => Expected {
                kind: Kind::Pod.name(),
                name: leader.key().name.to_string(),
                uid: leader.meta.uid.clone(),
            },
            Self::Set(lws) => controller(lws),
        }
    }
}

/// The reason why an existing PodGroup is unusable.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Blocked {
    /// It is terminating or awaits garbage collection.
    Leaving(Fault),
    /// It has another controller, or none.
    Foreign(Fault),
}

impl Blocked {
    /// Returns a warning unless the conflict resolves by itself.
    fn event(&self, regarding: Reference) -> Option<Notice> {
        match self {
            Self::Leaving(_) => None,
            Self::Foreign(error) => Some(unexpected_owner(regarding, error.message.clone())),
        }
    }

    fn into_error(self) -> Fault {
        match self {
            Self::Leaving(fault) | Self::Foreign(fault) => fault,
        }
    }
}

/// Checks that an existing PodGroup is controlled by `owner` and is not terminating.
fn judge(stored: &VolcanoGroup, owner: Owner<'_>) -> Result<(), Blocked> {
    let name = &stored.key().name;
    let expected = owner.expected();
    if stored.meta.is_terminating() {
        return Err(Blocked::Leaving(Fault::new(
            Reason::CleanupBlocked,
            format!("PodGroup {name} is being deleted"),
        )));
    }
    let fault = |message| Fault::new(Reason::PodGroupCreateFailed, message);
    match ownership::judge(&stored.meta, &expected) {
        Ownership::Ours => Ok(()),
        Ownership::Leftover => Err(Blocked::Leaving(fault(format!(
            "PodGroup {name} belongs to a previous {} {}",
            expected.kind, expected.name
        )))),
        Ownership::Foreign => Err(Blocked::Foreign(fault(foreign(name, &expected)))),
    }
}

fn foreign(name: &str, expected: &Expected) -> String {
    format!(
        "PodGroup {name} exists and is not controlled by {} {}",
        expected.kind, expected.name
    )
}

/// Builds the event for a foreign PodGroup that holds the desired name.
fn unexpected_owner(regarding: Reference, message: String) -> Notice {
    Notice::warning(
        regarding,
        "UnexpectedPodGroupOwner",
        Action::Create,
        message,
    )
}

/// Builds the step that creates the PodGroup. If it already exists, the executor applies the same
/// checks as [`judge`].
fn create(wanted: &Wanted<'_>) -> Step {
    let Wanted {
        lws,
        spec,
        name,
        group,
        revision,
        owner,
        regarding,
    } = wanted;
    // A leader that predates the provider never joins, so a full gang could not form. Its workers
    // are scheduled individually.
    let is_of_old_group = matches!(owner, Owner::Leader(leader) if !is_member(leader));
    let body = volcano_group(&VolcanoGroupBody {
        lws,
        spec,
        name,
        group,
        revision,
        min_member: if is_of_old_group { 1 } else { min_member(spec) },
        reserves: !is_of_old_group,
        owner: match owner {
            Owner::Leader(leader) => (Kind::Pod, &leader.meta),
            Owner::Set(lws) => (Kind::LeaderWorkerSet, &lws.meta),
        },
    });
    let by = owner.expected();
    let message = foreign(name, &by);
    let intent = Intent::Create {
        target: Target {
            kind: Kind::VolcanoPodGroup,
            key: lws.key().sibling(name),
        },
        body: Arc::new(body),
        accept: Accept::Staying {
            by,
            foreign: Box::new(unexpected_owner(regarding.clone(), message)),
        },
        claim: false,
    };
    Step::new(Why::PodGroupMissing, intent)
}

/// Returns `spec.minMember`.
///
/// If workers are created only once the leader is scheduled or ready, waiting for them would
/// deadlock. An explicit `spec.scheduling` always requests the full gang.
fn min_member(spec: &LeaderWorkerSetSpec) -> u32 {
    let is_leader_first =
        spec.startup_policy() == StartupPolicy::LeaderReady || spec.group_topology().is_some();
    if spec.scheduling.is_none() && is_leader_first {
        1
    } else {
        group_size(spec)
    }
}
