//! Plans the PodGroups of the Volcano provider.

use std::collections::BTreeSet;

use lws_api::scheduling::Scheduling;
use lws_model::{Kind, Level, Lws, Pod};
use lws_resources::group_size;

use super::names::{is_member, name_for};
use super::pod_groups::{UnusablePodGroup, check_existing, complete, create};
use super::resources::{DesiredVolcanoGroup, volcano_group};
use crate::error::{SchedulingError, SchedulingReason};
use crate::interface::{GangReadiness, GroupGangPlan, GroupInput, LwsGangPlan, LwsInput};
use crate::snapshot::GangSnapshot;

/// Deletes the unused PodGroups that the LeaderWorkerSet owns, and collects the errors of
/// individual groups.
pub(crate) fn plan_lws(
    input: &LwsInput<'_>,
    scheduling: &Scheduling,
    out: &mut LwsGangPlan,
) -> Result<(), SchedulingError> {
    if !input.gangs.capabilities.served.pod_group {
        return Err(SchedulingError::volcano_not_served());
    }
    check_supported(scheduling)?;
    // Skip the grace period, because Volcano reserves `minResources` even for an empty PodGroup. A
    // leader that needs the PodGroup later creates its own.
    let stored = input.gangs.volcano_groups.values().map(|group| &group.meta);
    out.clean_up(
        input,
        Kind::VolcanoPodGroup,
        stored,
        &BTreeSet::new(),
        |_| true,
    );
    out.readiness = GangReadiness::Ready(None);

    let mut errors = Vec::new();
    for leader in input.live_leaders() {
        if !is_member(leader) {
            errors.push(SchedulingError::not_a_member(&leader.key().name));
        } else if let Some(stored) = input.gangs.volcano_groups.get(leader.volcano_group()) {
            match check_existing(stored, input.lws, leader) {
                // Every recreated Ordinal leader briefly finds the PodGroup of its predecessor.
                Ok(()) | Err(UnusablePodGroup::Leftover(_)) => {}
                Err(unusable) => errors.push(unusable.into_error()),
            }
        }
    }
    SchedulingError::combine(errors)
}

/// Creates the PodGroup of one group, or checks an existing one and adds its missing fields.
pub(crate) fn plan_group(
    input: &GroupInput<'_>,
    out: &mut GroupGangPlan,
) -> Result<(), SchedulingError> {
    let (lws, leader, spec) = (input.lws, input.leader, input.spec);
    let is_served = input.gangs.capabilities.served.pod_group;
    // A group that was created before Volcano was enabled must keep running. Plan no PodGroup for
    // it if Volcano's API is missing. Also plan none if the group has no workers, because only new
    // workers would join the PodGroup.
    let predates_provider = lws.spec.scheduling.is_none() && !is_member(leader);
    if predates_provider && (group_size(spec) < 2 || !is_served) {
        return Ok(());
    }
    if !is_served {
        return Err(SchedulingError::volcano_not_served());
    }
    if let Some(scheduling) = &lws.spec.scheduling {
        check_supported(scheduling)?;
        if !is_member(leader) {
            return Err(SchedulingError::not_a_member(&leader.key().name));
        }
    }
    let name = &name_for(leader);
    let pod_group = DesiredVolcanoGroup {
        lws,
        gangs: input.gangs,
        spec,
        name,
        leader,
    };
    match input.gangs.volcano_groups.get(name.as_str()) {
        Some(stored) => match check_existing(stored, lws, leader) {
            Ok(()) => out.optional_step = complete(&pod_group, stored),
            Err(blocked) => {
                out.event = blocked.event(leader.into());
                out.blocked = Some(blocked.into_error());
            }
        },
        None => {
            let step = create(&pod_group, volcano_group(&pod_group));
            let note = format!("Failed to create PodGroup {name}");
            let event = input.warning(SchedulingReason::PodGroupCreateFailed, note);
            out.steps.push(step.event_on_failure(event));
        }
    }
    Ok(())
}

/// Returns whether the leader's PodGroup is usable, or the leader needs none.
pub(crate) fn has_pod_group(gangs: &GangSnapshot, lws: &Lws, leader: &Pod) -> bool {
    // A leader created before Volcano was enabled may run without a gang, unless `spec.scheduling`
    // requests one.
    if !is_member(leader) {
        return lws.spec.scheduling.is_none();
    }
    let stored = gangs.volcano_groups.get(leader.volcano_group());
    stored.is_some_and(|stored| check_existing(stored, lws, leader).is_ok())
}

/// Rejects settings that Volcano cannot express. It supports only one gang per group, without
/// constraints or a disruption mode.
fn check_supported(scheduling: &Scheduling) -> Result<(), SchedulingError> {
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
