//! The PodGroup of Volcano of one group (ORD-80 step 13, VOL-3, VOL-15).
//!
//! That of an Ordinal set with `spec.scheduling` is the set controller's; here it is only looked at (VOL-14).

use std::ops::ControlFlow;

use lws_api::names::label;

use super::notice;
use crate::controllers::group::{Group, error};
use crate::plan::{Plan, Step};
use crate::scheduling::volcano::{
    Blocked, Owner, Wanted, check, create, judge, name_for, unexpected_owner,
};
use crate::scheduling::{Fault, Reason};

/// Why a group gets no workers.
struct Refusal {
    fault: Fault,
    told: Told,
}

/// What an event about a refusal is about.
enum Told {
    /// There is none: it passes by itself.
    Nothing,
    /// The set, as of all faults of its gangs (NAT-60).
    Set,
    /// VOL-8.
    Leader,
}

/// A group whose PodGroup is not good gets no workers.
pub(super) fn ensure(group: &Group<'_>, plan: &mut Plan) -> ControlFlow<()> {
    let Refusal { fault, told } = match step(group) {
        Ok(step) => {
            plan.steps.extend(step);
            return ControlFlow::Continue(());
        }
        Err(refusal) => refusal,
    };
    let message = fault.message;
    plan.notices.extend(match told {
        Told::Nothing => None,
        Told::Set => Some(notice(group, fault.reason, message.clone())),
        Told::Leader => Some(unexpected_owner(
            group.leader.as_ref().into(),
            message.clone(),
        )),
    });
    plan.errors.push(error(message));
    ControlFlow::Break(())
}

fn step(group: &Group<'_>) -> Result<Option<Step>, Refusal> {
    let (view, leader) = (&group.snapshot.gangs, &**group.leader);
    let asked = group.lws.spec.scheduling.as_ref();
    let name = &name_for(leader);
    let is_member = leader.volcano_group() == name;
    // Made before Volcano was configured, the group may have run for long. Only workers to come need the PodGroup.
    let needs_none = group.size() < 2 || !view.environment.served.pod_group;
    if asked.is_none() && !is_member && needs_none {
        return Ok(None);
    }
    let told = |fault| Refusal {
        fault,
        told: Told::Set,
    };
    if !view.environment.served.pod_group {
        return Err(told(Fault::volcano_not_served()));
    }
    if let Some(asked) = asked {
        check(asked).map_err(told)?;
        if !is_member {
            return Err(told(Fault::names_no_group(&leader.key().name)));
        }
    }
    let is_made_by_set = asked.is_some() && !leader.is_hash();
    let owner = if is_made_by_set {
        Owner::Set(group.lws)
    } else {
        Owner::Leader(leader)
    };
    match &view.volcano_group {
        Some(stored) => match judge(stored, owner) {
            Ok(()) => Ok(None),
            Err(blocked) => Err(blocked.into()),
        },
        None if is_made_by_set => Err(Refusal {
            fault: Fault::no_group_yet(name),
            told: Told::Nothing,
        }),
        None => Ok(Some(create_for(group, name, owner))),
    }
}

fn create_for(group: &Group<'_>, name: &str, owner: Owner<'_>) -> Step {
    let leader = group.leader;
    let wanted = Wanted {
        lws: group.lws,
        spec: &group.spec,
        name,
        group: leader.meta.label(label::GROUP_INDEX),
        revision: leader.meta.label(label::REVISION),
        owner,
        regarding: leader.as_ref().into(),
    };
    let failed = format!("Failed to create PodGroup {name}");
    create(&wanted).or_else(notice(group, Reason::PodGroupCreateFailed, failed))
}

impl From<Blocked> for Refusal {
    fn from(blocked: Blocked) -> Self {
        let (fault, told) = match blocked {
            Blocked::Leaving(fault) => (fault, Told::Nothing),
            Blocked::Foreign(fault) => (fault, Told::Leader),
        };
        Self { fault, told }
    }
}
