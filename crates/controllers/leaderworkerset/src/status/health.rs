//! Explains why a LeaderWorkerSet does not reach its desired state.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::leaderworkerset::LeaderWorkerSetStatus;
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::numbers::count;
use lws_model::{GroupView, Kind, Pod, Uid, state};
use lws_plan::denial::ApiDenial;
use lws_plan::events::{Action, Event, Reference};
use lws_plan::ownership::is_final_service;
use lws_plan::{FailedWrite, Purpose};
use lws_resources::affinity::leader_topology;
use lws_status::conditions::{
    CLAIM_MISSING, ConditionDetail, FAILED_CREATE, PAUSED, PODS_FAILING, PODS_WAITING,
    QUOTA_EXCEEDED, RECONCILING, REPLICA_FAILURE, ROLLOUT_PAUSED, STALLED, WORKERS_NOT_READY,
    availability, find, find_true, set_or_remove, waiting_for,
};
use lws_status::record::Stall;
use lws_status::state::SetFacts;

use super::causes::is_outdated;
use super::unschedulable::quota_remedy;
use crate::awaited_domain::AwaitedDomain;
use crate::snapshot::{LwsSnapshot, ReportedWrite};
use crate::status::summary::{AVAILABLE, PROGRESSING, StatusSummary, UPDATING};

/// Adds failed writes, and groups that exceeded their restart limit, to `summary`.
///
/// Replica counts alone cannot distinguish a set that is starting from one that never will. The
/// resulting conditions do:
///
/// | Observation | Conditions that are True |
/// |---|---|
/// | A group is starting | `Reconciling` |
/// | A ResourceQuota rejects its pods | `Reconciling`, `ReplicaFailure`, `QuotaExceeded` |
/// | A pod does not get its claim | `Reconciling`, `ReplicaFailure` |
/// | All groups are ready, but the Service is missing | `Reconciling`, `ReplicaFailure` |
/// | A desired group exceeded `maxGroupRestarts` | `Stalled` |
pub(super) fn diagnose(
    summary: &mut StatusSummary,
    snapshot: &LwsSnapshot,
    revision_key: &str,
    failed_writes: &[FailedWrite],
    reported_write: Option<&ReportedWrite>,
) {
    summary.awaited = awaited_groups(snapshot, revision_key);
    let other_failure = snapshot.create_failure.as_ref();
    // Prefer a failed write of this reconcile, which is more recent than another controller's
    // `FailedCreate` event.
    summary.failure = match reported_write {
        Some(ReportedWrite { write, .. }) => {
            let message = format!("{}: {}", write.event.note, write.error);
            Some(ConditionDetail::new(write.event.reason, message))
        }
        None => blocking_domain(snapshot)
            .or_else(|| missing_claim(summary))
            .or_else(|| other_failure.map(|it| ConditionDetail::new(FAILED_CREATE, &it.message))),
    };
    summary.exceeds_quota = failed_writes
        .iter()
        .any(|write| write.denial.is_some_and(ApiDenial::exceeds_quota))
        || other_failure.is_some_and(|failure| failure.denial.exceeds_quota());
    // Do not report `Available` while the Service is missing, because the pods cannot resolve each
    // other.
    let lacks_service = failed_writes
        .iter()
        .any(|write| write.id.purpose == Purpose::SharedService)
        || other_failure.is_some_and(|failure| failure.kind == Kind::Service);
    if lacks_service {
        for condition in summary.conditions.iter_mut().filter(|c| **c == AVAILABLE) {
            *condition = PROGRESSING;
        }
    }
    // Report a group that exceeded its restart limit as `Stalled`. Skip this if a rejected template
    // already stalls the set, or if the set is available without the group.
    if summary.stalled.is_none() && summary.is_degraded && !summary.conditions.contains(&AVAILABLE)
    {
        summary.stalled = exhausted(snapshot, revision_key, summary.desired);
    }
}

fn missing_claim(summary: &StatusSummary) -> Option<ConditionDetail> {
    let pod = summary.causes.claim.as_ref()?;
    Some(ConditionDetail::new(CLAIM_MISSING, &pod.message))
}

/// Describes a ComputeDomain problem that keeps a leader from starting until the user fixes it.
fn blocking_domain(snapshot: &LwsSnapshot) -> Option<ConditionDetail> {
    let mut domains = snapshot.awaited_domains.values();
    domains.find_map(|domain| Some(ConditionDetail::new(domain.problem()?, domain.to_string())))
}

/// Lists the leaders of the unready groups, for the status message. Empty for a new set, in which
/// no group is expected to be ready yet.
///
/// Old groups come first, because an updated group may be unready only because it is still
/// starting.
fn awaited_groups(snapshot: &LwsSnapshot, revision_key: &str) -> Vec<Arc<str>> {
    let (updated, old): (Vec<_>, Vec<_>) = snapshot
        .leaders
        .iter()
        .filter(|leader| !GroupView::of_leader(leader).is_recreating())
        .partition(|leader| leader.meta.label(label::REVISION) == revision_key);
    if old.is_empty() && !snapshot.lws.status.record.has_been_available() {
        return Vec::new();
    }
    old.into_iter()
        .chain(updated)
        .filter(|leader| !snapshot.is_group_ready(leader))
        .map(|leader| leader.key().name.clone())
        .collect()
}

/// Collects the facts from which `status.state` is derived.
pub(super) fn facts<'a>(
    snapshot: &LwsSnapshot,
    summary: &'a StatusSummary,
    status: &LeaderWorkerSetStatus,
) -> SetFacts<'a> {
    let conditions = &status.conditions;
    // `UpdateInProgress` ends when the last old group is gone, before its replacement is ready.
    // Keep reporting a rollout until the set is available again.
    let awaits_last_group = match (find(conditions, UPDATING.kind), availability(conditions)) {
        (Some(updated), Some(unavailable)) => {
            updated.last_transition_time > unavailable.last_transition_time
        }
        (None, _) | (_, None) => false,
    };
    let unschedulable = match summary.current(summary.causes.scheduling.as_ref()) {
        Some(_) => summary.unschedulable.as_deref(),
        None => None,
    };
    let is_failing = find_true(conditions, PODS_FAILING).is_some();
    // An invalid template makes `Available` false even in a new set, which is no outage.
    // Test: `invalid_template_is_reported_until_it_is_corrected`.
    let is_new = !status.record.has_been_available() && !summary.is_degraded;
    SetFacts {
        is_scaled_to_zero: summary.desired == 0,
        is_serving: summary.ready > 0,
        is_first_start: is_new || is_new_child(snapshot, status),
        is_rolling_out: summary.conditions.contains(&UPDATING) || awaits_last_group,
        awaits_returning_group: summary.relies_on_surge_group
            && (is_failing || summary.has_waiting_eviction),
        cause_of_child: None,
        is_node_lost: snapshot.node_loss.has_unreplaced_group,
        unschedulable,
    }
}

/// Returns whether the set belongs to a DisaggregatedSet and is starting its first groups: no group
/// has failed, and all were created after `Available` last changed.
///
/// A DisaggregatedSet creates its sets with 0 replicas, so they have been `Available` even if they
/// have never served.
fn is_new_child(snapshot: &LwsSnapshot, status: &LeaderWorkerSetStatus) -> bool {
    let changed_at = availability(&status.conditions).map(|it| it.last_transition_time.0);
    let is_new = |leader: &Arc<Pod>| leader.meta.creation_timestamp >= changed_at;
    Reference::parent_of(&snapshot.lws).is_some()
        && status.recent_failures.is_empty()
        && snapshot.leaders.iter().all(is_new)
}

/// Selects the failed write for the `ReplicaFailure` condition.
///
/// If the same write keeps failing, its first error is kept. Errors can differ on every attempt,
/// for example by a request ID. Each new message would cause a status write and another reconcile,
/// bypassing the backoff.
pub(super) fn write_to_report(
    snapshot: &LwsSnapshot,
    failed_writes: &[FailedWrite],
) -> Option<ReportedWrite> {
    let write = failed_writes.first()?;
    let generation = snapshot.lws.meta.generation;
    if let Some(reported) = &snapshot.reported_write
        && reported.generation == generation
        && reported.write.id == write.id
    {
        let mut reported = reported.clone();
        reported.write.denial = write.denial;
        return Some(reported);
    }
    Some(ReportedWrite {
        generation,
        write: write.clone(),
    })
}

/// Describes a group that exceeded its restart limit, and that neither a rollout nor a scale-down
/// will remove.
fn exhausted(snapshot: &LwsSnapshot, revision_key: &str, desired: u32) -> Option<Stall> {
    let serves = |it: &Pod| snapshot.group(it).health(it.ready).is_serving();
    let lacks_groups = count(snapshot.leaders.iter().filter(|it| serves(it))) < desired;
    let leader = snapshot.leaders.iter().find(|leader| {
        if !leader.is_exhausted() || is_outdated(&snapshot.lws, leader, revision_key) {
            return false;
        }
        // Ignore a group that the set does not need, because a scale-down will remove it.
        if leader.is_hash() {
            return lacks_groups;
        }
        leader.meta.group_index().is_some_and(|it| it < desired)
    })?;
    let name = &leader.key().name;
    let mut message = format!("The group of {name} has exhausted its restart budget");
    let group = leader.meta.label(label::GROUP_INDEX);
    let failures = snapshot.failures.iter();
    let of_group = failures
        .chain(&snapshot.lws.status.recent_failures)
        .filter(|failure| failure.group == group);
    if let Some(last) = of_group.max_by_key(|failure| &failure.time) {
        message.push_str(&format!(". {}", state::recent_failures::describe(last)));
    }
    Some(Stall::Exhausted(message))
}

/// Sets or removes `Paused`, `ReplicaFailure`, `QuotaExceeded`, `Stalled` and `Reconciling`.
pub(super) fn set_conditions(
    conditions: &mut Vec<Condition>,
    snapshot: &LwsSnapshot,
    summary: &StatusSummary,
    now: Timestamp,
) {
    let generation = snapshot.lws.meta.generation;
    let quota = if summary.exceeds_quota {
        let mut message = "A ResourceQuota rejects a pod or another object of the set".to_owned();
        if summary.conditions.contains(&UPDATING) {
            message.push_str(&format!(". {}", quota_remedy(snapshot)));
        }
        Some(ConditionDetail::new(QUOTA_EXCEEDED, message))
    } else {
        None
    };
    let paused = if summary.is_paused {
        Some(ConditionDetail::paused())
    } else {
        None
    };
    for (kind, detail) in [
        (PAUSED, paused),
        (REPLICA_FAILURE, summary.failure.clone()),
        (QUOTA_EXCEEDED, quota),
        (STALLED, summary.stalled.as_ref().map(Stall::detail)),
        (RECONCILING, reconciling(summary)),
    ] {
        set_or_remove(conditions, kind, detail, generation, now);
    }
}

/// Returns the detail of `Reconciling`, or `None` if the set is stalled or available.
fn reconciling(summary: &StatusSummary) -> Option<ConditionDetail> {
    // `Available` respects the partition, so a canary rollout stops being `Reconciling` once its
    // groups are ready.
    if summary.stalled.is_some() || summary.conditions.contains(&AVAILABLE) {
        return None;
    }
    if summary.awaits_surge_eviction {
        return Some(ConditionDetail::waiting_for_surge_eviction());
    }
    if let Some(failure) = &summary.failure {
        return Some(failure.clone());
    }
    let is_updating = summary.conditions.contains(&UPDATING);
    let activity = if is_updating { UPDATING } else { PROGRESSING };
    let (ready, updated, desired) = (summary.ready, summary.updated, summary.desired);
    let mut counts = format!("Groups: {desired} desired, {updated} updated, {ready} ready");
    if summary.available < ready {
        counts.push_str(&format!(", {} available", summary.available));
    }
    counts.push_str(&waiting_for(&summary.awaited));
    if is_updating && summary.is_paused {
        return Some(ConditionDetail::new(ROLLOUT_PAUSED, counts));
    }
    // Report a blocked pod before a leader that waits for its workers, because the blocked pod is
    // the root cause.
    let causes = &summary.causes;
    for (pod, reason) in [
        (&causes.wait, PODS_WAITING),
        (&causes.readiness, WORKERS_NOT_READY),
    ] {
        if let Some(pod) = summary.current(pod.as_ref())
            && summary.unschedulable.is_none()
        {
            return Some(ConditionDetail::new(reason, &pod.message));
        }
    }
    Some(ConditionDetail::new(activity.reason, counts))
}

/// Repeats a new failure to create pods as an event of the LeaderWorkerSet.
pub(super) fn pod_failure_event(snapshot: &LwsSnapshot) -> Option<Event> {
    let (lws, failure) = (&*snapshot.lws, snapshot.create_failure.as_ref()?);
    let is_new = !lws.has_failed_write();
    if !is_new || failure.kind != Kind::Pod {
        return None;
    }
    Some(Event::warning(
        lws,
        "FailedCreate",
        Action::Create,
        &failure.message,
    ))
}

/// Returns the StatefulSets, ReplicaSets and leader pods that have yet to get a pod, worker
/// StatefulSet, Service or ComputeDomain, each with the kind of the missing object.
///
/// Events are not cached, so the manager looks for a `FailedCreate` event only about these objects.
pub fn incomplete_owners(snapshot: &LwsSnapshot, cache: &Cache) -> BTreeMap<Uid, Kind> {
    let stateful_sets = snapshot
        .stateful_sets
        .values()
        .filter(|workload| {
            let lacks_leaders =
                workload.key() == snapshot.lws.key() && snapshot.shortfall.lacks_leaders;
            (lacks_leaders || workload.status.replicas < workload.replicas)
                && !workload.meta.is_terminating()
        })
        .map(|workload| &workload.meta.uid);
    let mut running: BTreeMap<&Uid, usize> = BTreeMap::new();
    let live = snapshot
        .leaders
        .iter()
        .filter(|pod| !pod.meta.is_terminating());
    for owner in live.filter_map(|pod| pod.meta.controller_ref.as_ref()) {
        *running.entry(&owner.uid).or_default() += 1;
    }
    let replica_sets = cache
        .replica_sets_of(snapshot.lws.key())
        .filter(|workload| {
            running.get(&workload.meta.uid).copied().unwrap_or_default()
                < usize::try_from(workload.replicas).unwrap_or_default()
        })
        .map(|workload| &workload.meta.uid);
    let leaders = snapshot.leaders.iter().filter_map(|leader| {
        let kind = missing_child(snapshot, leader, cache)?;
        Some((leader.meta.uid.clone(), kind))
    });
    stateful_sets
        .chain(replica_sets)
        .map(|uid| (uid.clone(), Kind::Pod))
        .chain(leaders)
        .collect()
}

/// Returns the kind of the object that the group controller should have created for `leader` by
/// now.
fn missing_child(snapshot: &LwsSnapshot, leader: &Pod, cache: &Cache) -> Option<Kind> {
    let (lws, uid) = (&snapshot.lws, &leader.meta.uid);
    if leader.meta.is_terminating() || leader.is_exhausted() {
        return None;
    }
    if state::has_own_service(&leader.meta) {
        let service = cache.service(&leader.key().sibling(&leader.subdomain));
        if !service.is_some_and(|service| is_final_service(service, leader, lws.key())) {
            return Some(Kind::Service);
        }
    }
    let awaited = snapshot.awaited_domains.get(uid);
    if awaited.is_some_and(AwaitedDomain::is_missing) {
        return Some(Kind::ComputeDomain);
    }
    if !cache.group_view(leader).lacks_worker_sts() {
        return None;
    }
    let is_followed =
        state::exclusive_topology(&leader.meta).is_some() || leader_topology(&lws.spec).is_some();
    let workers_wait = leader.is_gated()
        || (is_followed && leader.node.is_empty())
        || GroupView::of_leader(leader).waits_for_leader_containers(lws.spec.startup_policy());
    if workers_wait {
        return None;
    }
    Some(Kind::StatefulSet)
}
