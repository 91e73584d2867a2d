//! Plans the PodGroups of the Volcano provider.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::names::label;
use lws_api::scheduling::Scheduling;

use super::names::{is_member, name, name_for};
use super::pod_groups::{check_existing, complete, create};
use super::resources::{DesiredVolcanoGroup, Owner, volcano_group};
use crate::gang_scheduling::error::{SchedulingError, SchedulingReason};
use crate::gang_scheduling::interface::{
    GangReadiness, GroupGangPlan, GroupInput, LwsGangPlan, LwsInput, Ordinals,
};
use crate::gang_scheduling::snapshot::GangSnapshot;
use crate::model::{Kind, Level, Lws, Meta, Pod};
use crate::plan::Purpose;
use crate::plan::batch::{CreateBatch, NEXT_BATCH_DELAY};
use crate::plan::events::Reference;
use crate::resources::group_size;

/// The number of leaders whose PodGroups are created before the leader exists.
///
/// Any further leader gets its PodGroup after it is created, and Volcano keeps it pending until
/// then. If a quota blocks new pods, PodGroups therefore do not pile up.
const LOOKAHEAD: usize = 16;

/// A group index that needs a PodGroup.
struct ExpectedGroup<'a> {
    index: u32,
    /// The revision that the leader has, or will be created from.
    revision: &'a str,
    leader: Option<&'a Pod>,
}

/// Plans the PodGroups that the LeaderWorkerSet owns, and collects the errors of individual groups.
pub(crate) fn plan_lws(
    input: &LwsInput<'_>,
    scheduling: &Scheduling,
    out: &mut LwsGangPlan,
) -> Result<(), SchedulingError> {
    if !input.gangs.capabilities.served.pod_group {
        return Err(SchedulingError::volcano_not_served());
    }
    check_supported(scheduling)?;
    if let Some(ordinals) = &input.ordinals {
        ensure_pod_groups(input, ordinals, out)?;
    }
    out.readiness = GangReadiness::Ready(None);

    let mut errors = Vec::new();
    for leader in input.live_leaders() {
        if !is_member(leader) {
            errors.push(SchedulingError::not_a_member(&leader.key().name));
        } else if let Some(stored) = input.gangs.volcano_groups.get(leader.volcano_group())
            && let Err(unusable) = check_existing(stored, owner(input.lws, leader))
        {
            errors.push(unusable.into_error());
        }
    }
    SchedulingError::combine(errors)
}

/// Creates one batch of the missing PodGroups of an Ordinal set, and deletes unused PodGroups.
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
                        gangs: input.gangs,
                        spec: spec.as_ref().unwrap_or(&lws.spec),
                        name: &name,
                        group,
                        revision: expected.revision,
                        owner,
                        regarding,
                    };
                    let body = volcano_group(&pod_group);
                    batch.record(&body);
                    out.require(create(&pod_group, body), Purpose::GangPodGroup);
                }
                Err(error) => errors.push(error),
            },
        }
        desired.insert(name);
    }
    let stored = input.gangs.volcano_groups.values().map(|group| &group.meta);
    let is_superseded = superseded_check(input, ordinals);
    out.clean_up(
        input,
        Kind::VolcanoPodGroup,
        stored,
        &desired,
        is_superseded,
    );
    SchedulingError::combine(errors)
}

/// Returns a predicate for whether an unused PodGroup can be deleted at once. That is the case if
/// the leader at its index has the new revision, or if a scale-down removed that index.
///
/// Volcano reserves `minResources` even for an empty PodGroup. On a full cluster, that would keep
/// the replacement group waiting.
fn superseded_check(input: &LwsInput<'_>, ordinals: &Ordinals<'_>) -> impl Fn(&Meta) -> bool {
    let updated: BTreeSet<u32> = input
        .leaders
        .iter()
        .filter(|leader| leader.meta.label(label::REVISION) == ordinals.revision)
        .filter_map(|leader| leader.meta.group_index())
        .collect();
    let applied = input.leader_sts.map(|sts| i64::from(sts.replicas));
    move |group| {
        group.group_index().is_some_and(|index| {
            updated.contains(&index) || applied.is_some_and(|count| i64::from(index) >= count)
        })
    }
}

/// Lists the group indexes below `replicas` that have a leader or a PodGroup, or are among the
/// first [`LOOKAHEAD`] indexes without a leader.
///
/// For example, with 100 replicas and the leaders 0 to 9, these are the indexes 0 to 25.
fn expected_groups<'a>(input: &LwsInput<'a>, ordinals: &Ordinals<'a>) -> Vec<ExpectedGroup<'a>> {
    let leaders: BTreeMap<u32, &Pod> = input
        .leaders
        .iter()
        .rev()
        .filter_map(|leader| Some((leader.meta.group_index()?, &**leader)))
        .collect();
    let stored = input
        .gangs
        .volcano_groups
        .values()
        .filter_map(|group| group.meta.group_index());
    let indexes: BTreeSet<u32> = (0..ordinals.replicas)
        .filter(|index| !leaders.contains_key(index))
        .take(LOOKAHEAD)
        .chain(leaders.keys().copied())
        .chain(stored)
        .collect();
    let expected = |&index: &u32| {
        let leader = leaders.get(&index).copied();
        let current = leader.map_or("", |leader| leader.meta.label(label::REVISION));
        let revision = if index >= ordinals.partition {
            // At or above the partition, the leader has the new revision or is about to be replaced
            // by a leader that has it.
            ordinals.revision
        } else if current.is_empty() {
            ordinals.previous_revision
        } else {
            current
        };
        ExpectedGroup {
            index,
            revision,
            leader,
        }
    };
    indexes.range(..ordinals.replicas).map(expected).collect()
}

/// Plans the PodGroup of one group. Checks an existing PodGroup and adds its missing fields.
/// Creates a missing PodGroup if the leader is its owner.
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
    let (name, owner) = (&name_for(leader), owner(lws, leader));
    let pod_group = DesiredVolcanoGroup {
        lws,
        gangs: input.gangs,
        spec,
        name,
        group: leader.meta.label(label::GROUP_INDEX),
        revision: leader.meta.label(label::REVISION),
        owner,
        regarding: leader.into(),
    };
    match input.gangs.volcano_groups.get(name.as_str()) {
        Some(stored) => match check_existing(stored, owner) {
            Ok(()) => out.optional_step = complete(&pod_group, stored),
            Err(blocked) => {
                out.event = blocked.event(leader.into());
                out.blocked = Some(blocked.into_error());
            }
        },
        // Wait for the LeaderWorkerSet controller, which creates the PodGroups that the set owns.
        None if matches!(owner, Owner::Lws(_)) => {
            out.blocked = Some(SchedulingError::pod_group_missing(name))
        }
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
    stored.is_some_and(|stored| check_existing(stored, owner(lws, leader)).is_ok())
}

/// Returns the controller of a group's PodGroup. The index of a Hash group is not known in advance,
/// so its PodGroup cannot be created before its leader.
fn owner<'a>(lws: &'a Lws, leader: &'a Pod) -> Owner<'a> {
    if lws.spec.scheduling.is_some() && !leader.is_hash() {
        Owner::Lws(lws)
    } else {
        Owner::Leader(leader)
    }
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
