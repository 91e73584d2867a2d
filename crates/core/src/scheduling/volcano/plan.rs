//! Plans the PodGroups of the Volcano provider.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::label;
use lws_api::scheduling::Scheduling;

use super::resources::volcano_group;
use super::{DesiredVolcanoGroup, Owner, check, check_existing, create, is_member, name, name_for};
use crate::model::{Kind, Lws, Pod};
use crate::plan::Purpose;
use crate::plan::batch::{CreateBatch, NEXT_BATCH_DELAY};
use crate::plan::events::Reference;
use crate::resources::group_size;
use crate::scheduling::plan::{
    GangReadiness, GroupGangPlan, GroupInput, LwsGangPlan, LwsInput, Ordinals,
};
use crate::scheduling::{GangSnapshot, SchedulingError, SchedulingReason};

/// The number of missing leaders whose PodGroups are created in advance.
///
/// The others get a PodGroup once they exist, and Volcano keeps them pending until then. A pod
/// quota therefore also limits PodGroups.
const LOOKAHEAD: usize = 16;

/// A group index that needs a PodGroup.
struct ExpectedGroup<'a> {
    index: u32,
    /// The revision that the leader has, or will be created from.
    revision: &'a str,
    leader: Option<&'a Pod>,
}

/// Plans the PodGroups that the LeaderWorkerSet owns, and collects the errors of single groups.
pub(crate) fn plan_lws(
    input: &LwsInput<'_>,
    scheduling: &Scheduling,
    out: &mut LwsGangPlan,
) -> Result<(), SchedulingError> {
    if !input.gangs.capabilities.served.pod_group {
        return Err(SchedulingError::volcano_not_served());
    }
    check(scheduling)?;
    if let Some(ordinals) = &input.ordinals {
        ensure_pod_groups(input, ordinals, out)?;
    }
    out.readiness = GangReadiness::Ready(None);

    let errors = input.live_leaders().filter_map(|leader| {
        if !is_member(leader) {
            return Some(SchedulingError::not_a_member(&leader.key().name));
        }
        let stored = input.gangs.volcano_groups.get(leader.volcano_group())?;
        let blocked = check_existing(stored, owner(input.lws, leader)).err()?;
        Some(blocked.into_error())
    });
    SchedulingError::joined(errors.collect()).map_or(Ok(()), Err)
}

fn ensure_pod_groups(
    input: &LwsInput<'_>,
    ordinals: &Ordinals<'_>,
    out: &mut LwsGangPlan,
) -> Result<(), SchedulingError> {
    let (lws, owner) = (input.lws, Owner::Lws(input.lws));
    let (mut desired, mut errors) = (BTreeSet::new(), Vec::new());
    let mut batch = CreateBatch::default();
    for expected in expected_groups(input, ordinals) {
        let group = &expected.index.to_string();
        let name = name(&lws.key().name, group, expected.revision);
        let regarding: Reference = expected.leader.map_or_else(|| lws.into(), Into::into);
        let stored = input.gangs.volcano_groups.get(name.as_str());
        match stored.map(|stored| check_existing(stored, owner)) {
            Some(Ok(())) => {}
            Some(Err(blocked)) => {
                out.plan.events.extend(blocked.event(regarding));
                errors.push(blocked.into_error());
            }
            None if batch.is_full() => {
                out.status.is_unfinished = true;
                out.requeue(NEXT_BATCH_DELAY);
            }
            None => match (ordinals.spec_at)(expected.revision) {
                Ok(spec) => {
                    let pod_group = DesiredVolcanoGroup {
                        lws,
                        spec: spec.as_ref().unwrap_or(&lws.spec),
                        name: &name,
                        group,
                        revision: expected.revision,
                        owner,
                        regarding,
                    };
                    let body = volcano_group(&pod_group);
                    batch.record(&body);
                    out.require(Some(create(&pod_group, body)), Purpose::GangPodGroup);
                }
                Err(error) => errors.push(error),
            },
        }
        desired.insert(name);
    }
    let stored = input.gangs.volcano_groups.values().map(|group| &group.meta);
    out.clean_up(input, Kind::VolcanoPodGroup, stored, &desired);
    SchedulingError::joined(errors).map_or(Ok(()), Err)
}

/// Lists the group indexes below `replicas` that have a leader or a PodGroup, or are among the
/// first [`LOOKAHEAD`] indexes without a leader.
fn expected_groups<'a>(input: &LwsInput<'a>, ordinals: &Ordinals<'a>) -> Vec<ExpectedGroup<'a>> {
    let leaders: BTreeMap<u32, &Pod> = input
        .leaders
        .iter()
        .rev()
        .filter_map(|leader| Some((leader.meta.group_index()?, &**leader)))
        .collect();
    let stored = input.gangs.volcano_groups.values();
    let indexes: BTreeSet<u32> = (0..ordinals.replicas)
        .filter(|index| !leaders.contains_key(index))
        .take(LOOKAHEAD)
        .chain(leaders.keys().copied())
        .chain(stored.filter_map(|group| group.meta.group_index()))
        .collect();
    let expected = |&index: &u32| {
        let leader = leaders.get(&index).copied();
        let revision = match leader.map(|leader| leader.meta.label(label::REVISION)) {
            _ if index >= ordinals.partition => ordinals.revision,
            None | Some("") => ordinals.previous_revision,
            Some(own) => own,
        };
        ExpectedGroup {
            index,
            revision,
            leader,
        }
    };
    indexes.range(..ordinals.replicas).map(expected).collect()
}

/// Checks the PodGroup of one group, and creates it if the leader is to own it.
pub(crate) fn plan_group(
    input: &GroupInput<'_>,
    out: &mut GroupGangPlan,
) -> Result<(), SchedulingError> {
    let (lws, leader, spec) = (input.lws, input.leader, input.spec);
    let is_served = input.gangs.capabilities.served.pod_group;
    // A group created before Volcano was enabled must keep running. Only new workers need its
    // PodGroup.
    let predates_provider = lws.spec.scheduling.is_none() && !is_member(leader);
    if predates_provider && (group_size(spec) < 2 || !is_served) {
        return Ok(());
    }
    if !is_served {
        return Err(SchedulingError::volcano_not_served());
    }
    if let Some(scheduling) = &lws.spec.scheduling {
        check(scheduling)?;
        if !is_member(leader) {
            return Err(SchedulingError::not_a_member(&leader.key().name));
        }
    }
    let (name, owner) = (&name_for(leader), owner(lws, leader));
    let stored = input.gangs.volcano_groups.get(name.as_str());
    match stored.map(|stored| check_existing(stored, owner)) {
        Some(Ok(())) => {}
        Some(Err(blocked)) => {
            out.event = blocked.event(leader.into());
            out.blocked = Some(blocked.into_error());
        }
        None if matches!(owner, Owner::Lws(_)) => {
            out.blocked = Some(SchedulingError::pod_group_missing(name))
        }
        None => {
            let pod_group = DesiredVolcanoGroup {
                lws,
                spec,
                name,
                group: leader.meta.label(label::GROUP_INDEX),
                revision: leader.meta.label(label::REVISION),
                owner,
                regarding: leader.into(),
            };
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
    stored.is_some_and(|stored| check_existing(stored, Owner::Leader(leader)).is_ok())
}

fn owner<'a>(lws: &'a Lws, leader: &'a Pod) -> Owner<'a> {
    if lws.spec.scheduling.is_some() && !leader.is_hash() {
        Owner::Lws(lws)
    } else {
        Owner::Leader(leader)
    }
}
