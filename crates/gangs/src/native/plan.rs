//! Plans the Workloads and PodGroups of `scheduling.k8s.io` for each [`Level`].
//!
//! The reconcile of a LeaderWorkerSet writes the Workload and the PodGroup that spans all groups.
//! The reconcile of a group writes the PodGroups of that group.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::scheduling::Scheduling;
use lws_model::{Kind, Level, Lws, Meta, Pod, PodGroupRef, StatefulSet, state};
use lws_plan::Purpose;
use lws_plan::ownership::adopt_by_lws;
use lws_resources::group_size;

use super::desired::{group_pod_groups, lws_pod_group};
use super::names::{PodGroupScope, pod_group_name, worker_annotation};
use super::parent::WorkloadSource;
use super::templates::{DesiredTemplate, sizes, templates};
use super::workload::WorkloadLookup;
use super::{pod_groups, workload};
use crate::error::{SchedulingError, SchedulingReason};
use crate::interface::{GangReadiness, GroupGangPlan, GroupInput, LwsGangPlan, LwsInput};
use crate::snapshot::GangSnapshot;

/// Plans the Workload, the PodGroup that spans all groups, and the cleanup of unused PodGroups.
pub(crate) fn plan_lws(
    input: &LwsInput<'_>,
    scheduling: &Scheduling,
    out: &mut LwsGangPlan,
) -> Result<(), SchedulingError> {
    check_served(input.gangs)?;
    // The webhook sets `spec.schedulingGroup` on every pod with the `workload-aware-scheduling`
    // annotation. If the field is missing, the API server has dropped it.
    let ungrouped = input
        .live_leaders()
        .find(|leader| is_annotated(leader) && leader.scheduling_group.is_empty());
    if let Some(leader) = ungrouped {
        return Err(SchedulingError::field_dropped(&leader.key().name));
    }
    let reference = match input.gangs.parent {
        Some(_) => use_parent_workload(input, scheduling, out)?,
        None => use_own_workload(input, scheduling, out)?,
    };
    if let Some(reference) = reference {
        let stored = input.gangs.pod_groups.values().map(|group| &group.meta);
        out.clean_up(
            input,
            Kind::PodGroup,
            stored,
            &reserved_names(input, &reference),
            superseded_check(input),
        );
        out.readiness = GangReadiness::Ready(Some(reference));
    }
    check_groups(input, scheduling)
}

/// Creates, adopts or updates the Workload. Returns `None` if the leader StatefulSet or Deployment
/// must not be written yet.
///
/// The Workload's name is part of the leaders' pod template, so a new name would replace every
/// group. If the Workload is missing, as after a restore from backup, this first tries to adopt an
/// orphan. Otherwise it reuses the name that the existing leaders have.
fn use_own_workload(
    input: &LwsInput<'_>,
    scheduling: &Scheduling,
    out: &mut LwsGangPlan,
) -> Result<Option<PodGroupRef>, SchedulingError> {
    let (lws, gangs) = (input.lws, input.gangs);
    let exhausted = input.leaders.iter().filter(|pod| pod.is_exhausted());
    let existing: Vec<_> = input
        .live_leaders()
        .filter_map(|leader| leader.group_size())
        .collect();
    let sizes = sizes(&lws.spec, &existing, exhausted.count());
    let (level, templates) = templates(&lws.spec, scheduling, sizes)?;
    let mut found = workload::find(lws, &gangs.workloads)?;
    if let WorkloadLookup::Missing(key) = &mut found {
        // Adopt an orphaned Workload only if its immutable fields match the spec.
        let orphan = gangs.adoptable_workloads(lws).find(|orphan| {
            workload::ensure(lws, &WorkloadLookup::Existing(orphan), &templates).is_ok()
        });
        if let Some(orphan) = orphan {
            out.needs_current_spec = true;
            let step = adopt_by_lws(Kind::Workload, &orphan.meta, lws);
            out.require(step, Purpose::GangWorkload);
            out.status.is_unfinished = true;
            return Ok(None);
        }
        if let Some(name) = gangs.inherited_workload_name(lws, input.leader_annotations) {
            *key = key.sibling(name);
        }
    }
    if let Some(step) = workload::ensure(lws, &found, &templates)? {
        out.require(step, Purpose::GangWorkload);
    }
    match gangs.source(lws)? {
        Some(source) => ensure_lws_pod_group(input, source, level, &templates, out)?,
        None if level == Level::Set
            || templates.iter().any(|it| !it.settings.topology.is_empty()) =>
        {
            // Wait for the stored Workload. The set's PodGroup needs its UID, and the API server
            // may drop its topology constraints.
            out.status.is_unfinished = true;
            return Ok(None);
        }
        None => {}
    }
    let workload = found.name().to_owned();
    Ok(Some(PodGroupRef { level, workload }))
}

/// Plans the PodGroup of a LeaderWorkerSet that uses the Workload of one of its owners.
fn use_parent_workload(
    input: &LwsInput<'_>,
    scheduling: &Scheduling,
    out: &mut LwsGangPlan,
) -> Result<Option<PodGroupRef>, SchedulingError> {
    let level = Level::from_spec(scheduling).ok_or_else(SchedulingError::ambiguous_level)?;
    if level == Level::Role {
        return Err(SchedulingError::roles_with_parent());
    }
    let Some(source) = input.gangs.source(input.lws)? else {
        return Ok(None);
    };
    ensure_lws_pod_group(input, source, level, &[], out)?;
    let workload = source.name(input.lws);
    Ok(Some(PodGroupRef { level, workload }))
}

/// Creates or updates the PodGroup that spans all groups, if the level has one.
fn ensure_lws_pod_group(
    input: &LwsInput<'_>,
    source: WorkloadSource<'_>,
    level: Level,
    templates: &[DesiredTemplate],
    out: &mut LwsGangPlan,
) -> Result<(), SchedulingError> {
    if let Some(desired) = lws_pod_group(input.lws, source, level, templates) {
        let stored = input.gangs.pod_groups.get(desired.name.as_str());
        if let Some(step) = pod_groups::ensure(&desired, stored)? {
            out.require(step, Purpose::GangPodGroup);
        }
    }
    Ok(())
}

/// Returns the PodGroups to keep even if no pod references them yet.
fn reserved_names(input: &LwsInput<'_>, reference: &PodGroupRef) -> BTreeSet<String> {
    let workload = &reference.workload;
    match reference.level {
        Level::Set if input.lws.spec.replicas() > 0 => {
            BTreeSet::from([pod_group_name(workload, PodGroupScope::Lws, "", "")])
        }
        // The PodGroup of a whole group needs no protection from cleanup, because the leader
        // references it even before it exists.
        Level::Set | Level::Replica => BTreeSet::new(),
        Level::Role => input
            .leaders
            .iter()
            .map(|leader| {
                PodGroupScope::Workers.name_for(worker_annotation(leader, workload), leader)
            })
            .collect(),
    }
}

/// Returns a predicate for whether an unused PodGroup can be deleted at once. That is the case if
/// it holds ResourceClaims and its leader has been replaced. Without claims, an empty PodGroup
/// reserves nothing.
///
/// A PodGroup is created after its leader, so a newer leader at the same index must be a
/// replacement.
fn superseded_check(input: &LwsInput<'_>) -> impl Fn(&Meta) -> bool {
    let leaders_created: BTreeMap<u32, _> = input
        .leaders
        .iter()
        .filter_map(|leader| Some((leader.meta.group_index()?, leader.meta.creation_timestamp?)))
        .collect();
    let pod_groups = &input.gangs.pod_groups;
    move |meta| {
        let stored = pod_groups.get(&meta.key.name);
        let has_claims = stored.is_some_and(|group| !group.settings.claims.is_empty());
        let leader = meta
            .group_index()
            .and_then(|index| leaders_created.get(&index));
        match (leader, &meta.creation_timestamp) {
            (Some(leader), Some(group)) => has_claims && leader > group,
            (None, _) | (_, None) => false,
        }
    }
}

/// Collects the errors of the groups' existing PodGroups for the status condition.
fn check_groups(input: &LwsInput<'_>, scheduling: &Scheduling) -> Result<(), SchedulingError> {
    let (lws, gangs) = (input.lws, input.gangs);
    let Some(source) = gangs.source(lws)? else {
        return Ok(());
    };
    let mut errors = Vec::new();
    for leader in input.live_leaders() {
        if leader.scheduling_group.is_empty() {
            continue;
        }
        match group_pod_groups(lws, scheduling, source, leader, size(leader, &lws.spec)) {
            Ok(desired) => {
                for group in &desired {
                    if let Some(stored) = gangs.pod_groups.get(group.name.as_str())
                        && let Err(error) = pod_groups::check_existing(group, stored)
                    {
                        errors.push(error);
                    }
                }
            }
            Err(error) => errors.push(error),
        }
    }
    SchedulingError::combine(errors)
}

/// Creates or updates the PodGroups of one group.
pub(crate) fn plan_group(
    input: &GroupInput<'_>,
    scheduling: &Scheduling,
    out: &mut GroupGangPlan,
) -> Result<(), SchedulingError> {
    let (lws, gangs, leader) = (input.lws, input.gangs, input.leader);
    check_served(gangs)?;
    if leader.scheduling_group.is_empty() {
        return Err(SchedulingError::field_dropped(&leader.key().name));
    }
    let Some(source) = gangs.source(lws)? else {
        let message = "the Workload of the LeaderWorkerSet does not exist yet";
        out.blocked = Some(SchedulingError::new(
            SchedulingReason::WorkloadCreateFailed,
            message,
        ));
        return Ok(());
    };
    // Continue after an error, because the leader and the workers can have separate PodGroups, and
    // pods may be waiting for the other one.
    let mut errors = Vec::new();
    for desired in group_pod_groups(lws, scheduling, source, leader, size(leader, input.spec))? {
        let note = format!("Failed to write PodGroup {}", desired.name);
        let event = input.warning(SchedulingReason::PodGroupCreateFailed, note);
        match pod_groups::ensure(&desired, gangs.pod_groups.get(desired.name.as_str())) {
            Ok(Some(step)) => out.steps.push(step.event_on_failure(event)),
            Ok(None) => {}
            Err(error) => errors.push(error),
        }
    }
    SchedulingError::combine(errors)
}

/// Returns whether all PodGroups of the leader's group exist and are usable.
pub(crate) fn has_pod_groups(
    gangs: &GangSnapshot,
    lws: &Lws,
    scheduling: &Scheduling,
    leader: &Pod,
) -> bool {
    let Ok(Some(source)) = gangs.source(lws) else {
        return false;
    };
    let size = size(leader, &lws.spec);
    let Ok(desired) = group_pod_groups(lws, scheduling, source, leader, size) else {
        return false;
    };
    desired.iter().all(|group| {
        let stored = gangs.pod_groups.get(group.name.as_str());
        stored.is_some_and(|stored| pod_groups::check_existing(group, stored).is_ok())
    })
}

/// Returns the PodGroup annotations for the workers, or `None` while there is no Workload.
pub(crate) fn worker_pod_group(input: &GroupInput<'_>) -> Option<PodGroupRef> {
    let level = Level::from_spec(input.lws.spec.scheduling.as_ref()?)?;
    let name = input.gangs.source(input.lws).ok()??.name(input.lws);
    let workload = worker_annotation(input.leader, &name).to_owned();
    Some(PodGroupRef { level, workload })
}

/// Returns whether the `workers` reference a different PodGroup than their leader. This happens if
/// an older upstream release created them without the random suffix of the leader's PodGroup name.
/// Always false with `groupIdentity: Hash`, which uses no suffix.
pub(crate) fn is_split(input: &GroupInput<'_>, workers: &StatefulSet) -> bool {
    let current = state::workload_name(&workers.template_annotations).unwrap_or_default();
    is_annotated(input.leader)
        && !input.leader.is_hash()
        && worker_pod_group(input).is_some_and(|desired| desired.workload != current)
}

fn check_served(gangs: &GangSnapshot) -> Result<(), SchedulingError> {
    let served = gangs.capabilities.served;
    if served.workload && served.pod_group {
        Ok(())
    } else {
        Err(SchedulingError::not_served())
    }
}

fn is_annotated(pod: &Pod) -> bool {
    state::scheduling_level(&pod.meta).is_some()
}

/// Returns the group size. Prefers the leader's annotation, which is correct even if the leader's
/// revision is not cached.
fn size(leader: &Pod, spec: &LeaderWorkerSetSpec) -> u32 {
    leader.group_size().unwrap_or_else(|| group_size(spec))
}
