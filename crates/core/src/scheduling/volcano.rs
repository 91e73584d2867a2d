//! PodGroups of Volcano: one a group and revision (gang-scheduling.md B).
//!
//! Decides what Volcano can do, and whether a stored PodGroup may stand for the one that is wanted. They are created and deleted, and their
//! spec never changes. Who makes them, and when, is decided by the controllers of sets and of groups.

pub mod resources;

use std::sync::Arc;

use lws_api::leaderworkerset::{LeaderWorkerSetSpec, StartupPolicy};
use lws_api::names::label;
use lws_api::scheduling::Scheduling;

use super::{Fault, Reason};
use crate::model::{Kind, Level, Lws, Pod, Target, VolcanoGroup};
use crate::plan::events::{Action, Notice, Reference};
use crate::plan::ownership::{Expected, Ownership, controller, judge as judge_owner};
use crate::plan::{Accept, Intent, Step, Why};
use crate::resources::group_size;
use crate::scheduling::volcano::resources::{VolcanoGroupBody, volcano_group};

/// VOL-1: the PodGroup of a group of the set `set`, all as pods carry them.
pub(crate) fn name(set: &str, group: &str, revision: &str) -> String {
    format!("{set}-{group}-{revision}")
}

/// VOL-1: the PodGroup of the group of a pod. One made before Volcano was configured is no member of it: it names none, or one that Volcano made for it.
pub(crate) fn name_for(pod: &Pod) -> String {
    name(
        pod.meta.label(label::NAME),
        pod.meta.label(label::GROUP_INDEX),
        pod.meta.label(label::REVISION),
    )
}

/// VOL-1: admission made the pod a member of its group's PodGroup.
pub(crate) fn is_member(pod: &Pod) -> bool {
    pod.volcano_group() == name_for(pod)
}

/// VOL-12, VOL-13: Volcano gets one plain gang for each group.
pub(crate) fn check(scheduling: &Scheduling) -> Result<(), Fault> {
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

/// A PodGroup as it is wanted.
#[derive(Clone, Debug)]
pub(crate) struct Wanted<'a> {
    /// The set.
    pub lws: &'a Lws,
    /// Its spec as of the revision of the group.
    pub spec: &'a LeaderWorkerSetSpec,
    /// Its name.
    pub name: &'a str,
    /// Label `lws/group-index` of the pods.
    pub group: &'a str,
    /// Label `lws/template-revision-hash` of the pods.
    pub revision: &'a str,
    /// Its controller.
    pub owner: Owner<'a>,
    /// What an event about a PodGroup of somebody else is about.
    pub regarding: Reference,
}

/// The controller of a PodGroup.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Owner<'a> {
    /// VOL-7, VOL-15: it goes with the leader.
    Leader(&'a Pod),
    /// VOL-14: it is there before the leader.
    Set(&'a Lws),
}

impl Owner<'_> {
    /// As it is judged by.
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

/// What keeps a stored PodGroup from being used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Blocked {
    /// It will be gone soon.
    Leaving(Fault),
    /// It is somebody else's.
    Foreign(Fault),
}

impl Blocked {
    /// As the set's condition tells it (VOL-16).
    pub fn fault(&self) -> &Fault {
        match self {
            Self::Leaving(fault) | Self::Foreign(fault) => fault,
        }
    }
}

/// VOL-8, VOL-16.
pub(crate) fn judge(stored: &VolcanoGroup, owner: Owner<'_>) -> Result<(), Blocked> {
    let name = &stored.key().name;
    let expected = owner.expected();
    if stored.meta.is_terminating() {
        return Err(Blocked::Leaving(Fault::new(
            Reason::CleanupBlocked,
            format!("PodGroup {name} is being deleted"),
        )));
    }
    let fault = |message| Fault::new(Reason::PodGroupCreateFailed, message);
    match judge_owner(&stored.meta, &expected) {
        Ownership::Ours => Ok(()),
        Ownership::Leftover => Err(Blocked::Leaving(fault(format!(
            "PodGroup {name} is of an earlier {} {}",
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

/// VOL-8: somebody else's PodGroup has the name.
pub(crate) fn unexpected_owner(regarding: Reference, message: String) -> Notice {
    Notice::warning(
        regarding,
        "UnexpectedPodGroupOwner",
        Action::Create,
        message,
    )
}

/// VOL-3, VOL-11: the write that makes it. One that turns out to be there is judged as by [`judge`].
pub(crate) fn create(wanted: &Wanted<'_>) -> Step {
    let Wanted {
        lws,
        spec,
        name,
        group,
        revision,
        owner,
        regarding,
    } = wanted;
    // A leader that is no member has its place, and its workers to come are scheduled one by one.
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

/// VOL-4: workers that are made once their leader has a node, or is ready, cannot be waited for. VOL-17: but with `spec.scheduling` nobody asked for a
/// gang of one.
fn min_member(spec: &LeaderWorkerSetSpec) -> u32 {
    let is_leader_first =
        spec.startup_policy() == StartupPolicy::LeaderReady || spec.group_topology().is_some();
    if spec.scheduling.is_none() && is_leader_first {
        1
    } else {
        group_size(spec)
    }
}
