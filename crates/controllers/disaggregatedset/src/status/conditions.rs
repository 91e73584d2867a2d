//! Derives the conditions of a DisaggregatedSet from its counts and its children.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::disaggregatedset::{ReplicaStatus, Role};
use lws_api::progress::RolloutProgress;
use lws_api::record::StatusRecord;
use lws_model::{Timers, state};
use lws_plan::batch::truncate_messages;
use lws_status::conditions::{
    AVAILABLE, ConditionDetail, NODE_LOST, PAUSED, PODS_FAILING, PODS_STUCK, PODS_WAITING,
    PROGRESSING, RECONCILING, RECREATION_DELAYED, REPLICA_FAILURE, ROLLOUT_PAUSED, STALLED,
    SURGE_EVICTION, UNSCHEDULABLE, WORKERS_NOT_READY, find, find_true, has_been_available, put,
    waiting_for,
};
use lws_status::message::{CANARY_STOP, MAX_SENTENCES, sentences, with_detail, with_effect};
use lws_status::progress::exceeded;
use lws_status::record::{Observations, Stall, last_two};
use lws_status::state::{SetFacts, SetState};

use crate::children::DsChild;
use crate::snapshot::DsSnapshot;
use crate::targets::{DesiredRole, unresolved};
use crate::{canary, sub_roles, timing};

/// The maximum number of children that one condition message quotes.
const MAX_CHILD_REPORTS: usize = 3;

/// The status and detail of a condition. `None` removes the condition.
type DsCondition = Option<(&'static str, ConditionDetail)>;

/// The inputs for the advice that is appended to the messages of conditions.
#[derive(Clone, Copy, Default)]
pub(super) struct Advice<'a> {
    /// The spec change that would unblock the rollout.
    pub remedy: Option<&'a str>,
    /// The removed slice that stays, because it is the last one that serves.
    pub kept_slice: Option<u32>,
}

impl Advice<'_> {
    fn message(self, snapshot: &DsSnapshot) -> Option<String> {
        if let Some(slice) = self.kept_slice {
            return Some(format!(
                "Slice {slice} stays until another serves; to remove it now, delete its \
                 LeaderWorkerSets"
            ));
        }
        // If new pods are failing, omit the advice to raise `maxUnavailable`. More capacity would
        // not fix them, so following it would only cause an outage.
        if first_condition(current_children(snapshot), PODS_FAILING).is_some() {
            return None;
        }
        self.remedy.map(str::to_owned)
    }
}

/// Why a DisaggregatedSet differs from its spec. Its conditions are derived from this.
///
/// For example, if a new child exceeds a quota, `pending` names the role that lacks groups and
/// `failure` repeats the child's `ReplicaFailure`. `Progressing`, `Reconciling` and
/// `ReplicaFailure` are then True. Once the progress deadline passes, `expired` and `stalled` are
/// set as well: `Progressing` becomes False, and `Stalled` replaces `Reconciling`.
pub(super) struct DsHealth {
    /// What the rollout is waiting for; `None` if it is complete.
    pending: Option<ConditionDetail>,
    /// Set if a write failed, either in this controller or for a LeaderWorkerSet of the current
    /// revision.
    failure: Option<ConditionDetail>,
    /// Set if the progress deadline has passed.
    expired: Option<ConditionDetail>,
    /// Set if the rollout is not expected to finish without the user's help.
    stalled: Option<Stall>,
    /// The next `status.rolloutProgress`.
    pub progress: Option<RolloutProgress>,
}

impl DsHealth {
    /// Derives the set's health from the role counts in `entries` and the `status.record` of the
    /// current revision's children, whose conditions supply only the messages. The `failure` and
    /// `stalled` arguments take precedence over those of the children.
    pub fn assess(
        snapshot: &DsSnapshot,
        entries: &[ReplicaStatus],
        desired: &[DesiredRole],
        failure: Option<ConditionDetail>,
        stalled: Option<Stall>,
        advice: Advice<'_>,
        timers: &Timers,
    ) -> Self {
        let stalled = stalled.or_else(|| current_children(snapshot).find_map(stall_of));
        let child_failure = current_children(snapshot).find_map(write_failure_of);
        let remedy = advice.message(snapshot);
        let remedy = remedy.as_deref();
        // Even if all counts match the spec, the rollout is not complete while it is stalled or a
        // child reports `ReplicaFailure`.
        let pending = pending(snapshot, entries, desired)
            .map(|detail| with_child_reports(detail, snapshot, remedy))
            .or_else(|| awaiting_min_ready(snapshot, entries))
            .or_else(|| stalled.as_ref().map(Stall::detail))
            .or_else(|| child_failure.clone());
        let pending = if snapshot.awaits_surge_eviction(timers) && !snapshot.is_paused() {
            Some(ConditionDetail::waiting_for_surge_eviction())
        } else {
            pending.map(|detail| with_remedy(detail, remedy))
        };
        let failure = failure.or(child_failure.map(|detail| with_remedy(detail, remedy)));

        // After a missed deadline, do not count the rollout as complete while old children exist.
        // Otherwise scaling to 0 would clear the deadline, and the failed rollout would resume.
        let is_stopped = snapshot.has_old_children() && timing::is_past_deadline(snapshot, timers);
        let progress = timing::track(snapshot, pending.is_none() && !is_stopped, timers);
        let mut expired = None;
        if let Some(missed) = exceeded(progress.as_ref(), timing::deadline(snapshot), timers)
            && let Some(detail) = failure.as_ref().or(pending.as_ref())
        {
            let message = with_effect(&missed.message, &detail.message);
            expired = Some(ConditionDetail::new(&missed.reason, message));
        }
        let missed = expired
            .clone()
            .map(|it| Stall::DeadlineExceeded(it.message));
        Self {
            stalled: stalled.or(missed),
            pending,
            failure,
            expired,
            progress,
        }
    }

    /// Returns the next `status.record`.
    pub fn record(&self, snapshot: &DsSnapshot, timers: &Timers) -> StatusRecord {
        let observed = Observations {
            stalled: self.stalled.as_ref(),
            awaits_surge_eviction: snapshot.awaits_surge_eviction(timers) && !snapshot.is_paused(),
            is_updating: snapshot.has_old_children(),
            is_held: snapshot.is_paused(),
            is_available: self.pending.is_none(),
            has_surge_eviction: snapshot
                .children
                .list
                .iter()
                .any(|it| it.lws.has_surge_eviction()),
        };
        let stored = &snapshot.ds.status.record;
        // At 0 replicas, even the rollout of a broken revision is done, and an undo must not return
        // to that revision.
        let (target, serving) = (snapshot.target.revision.as_str(), snapshot.serving_target());
        let is_finished = observed.is_available && !observed.is_updating && serving == Some(target);
        let finished = is_finished.then_some(target);
        StatusRecord {
            finished_revisions: last_two(finished, &stored.finished_revisions),
            served_revisions: last_two(serving, &stored.served_revisions),
            ..observed.record(stored, timers.now)
        }
    }

    fn progressing(&self, stored: &[Condition]) -> DsCondition {
        match (&self.expired, &self.pending) {
            (Some(expired), _) => Some(("False", expired.clone())),
            (None, Some(pending)) => Some(("True", pending.clone())),
            // Do not add `Progressing=False` unless the condition already exists. This matches the
            // upstream Go controller.
            (None, None) => find(stored, PROGRESSING).map(|_| ("False", all_roles_ready())),
        }
    }

    fn available(&self, stored: &[Condition]) -> DsCondition {
        match &self.pending {
            // `report_state` later replaces this reason and message with the set's overall state.
            Some(pending) if has_been_available(stored) => Some(("False", pending.clone())),
            Some(pending) => Some(("Unknown", pending.clone())),
            None => Some(("True", all_roles_ready())),
        }
    }

    fn reconciling(&self) -> DsCondition {
        // Omit `Reconciling` while `Stalled` is True. kstatus, the health check of Flux and Helm,
        // reads only whichever of the two comes first, so it could miss the failure.
        if self.stalled.is_some() {
            return None;
        }
        while_true(self.failure.as_ref().or(self.pending.as_ref()))
    }
}

/// Returns the stored conditions, updated for `health`.
pub(super) fn conditions(
    snapshot: &DsSnapshot,
    entries: &[ReplicaStatus],
    health: &DsHealth,
    now: Timestamp,
) -> Vec<Condition> {
    let stored = &snapshot.ds.status.conditions;
    let generation = snapshot.ds.meta.generation;
    // Take `NodeLost`, `PodsStuck` and `RecreationDelayed` from old children too, because their
    // groups may still be serving.
    let node_lost = first_condition(snapshot.children.list.iter(), NODE_LOST);
    let stuck = first_condition(snapshot.children.list.iter(), PODS_STUCK);
    let delayed = first_condition(snapshot.children.list.iter(), RECREATION_DELAYED);
    let surge_eviction = match blocked_surge_eviction(snapshot) {
        Some((_, blocked)) => Some(blocked),
        None => first_condition(snapshot.children.list.iter(), SURGE_EVICTION),
    };
    // Report `PodsFailing` only for the current revision, so that an old failure is not blamed on
    // the rollout that fixes it.
    let failing = first_condition(snapshot.target_children(), PODS_FAILING);
    let stalled = health.stalled.as_ref().map(Stall::detail);
    let mut conditions = stored.clone();
    for (kind, desired) in [
        (PROGRESSING, health.progressing(stored)),
        (AVAILABLE, health.available(stored)),
        ("SubRolesAssigned", assignment(snapshot)),
        ("MinimumReplicasAvailable", Some(minimum(entries))),
        (RECONCILING, health.reconciling()),
        (STALLED, while_true(stalled.as_ref())),
        (REPLICA_FAILURE, while_true(health.failure.as_ref())),
        (NODE_LOST, while_true(node_lost.as_ref())),
        (PODS_STUCK, while_true(stuck.as_ref())),
        (PODS_FAILING, while_true(failing.as_ref())),
        (RECREATION_DELAYED, while_true(delayed.as_ref())),
        (SURGE_EVICTION, while_true(surge_eviction.as_ref())),
        (PAUSED, paused(snapshot)),
    ] {
        match desired {
            Some((value, detail)) => {
                put(&mut conditions, kind, value, detail, generation, now);
            }
            None => conditions.retain(|condition| condition.type_ != kind),
        }
    }
    conditions
}

/// Returns the value of `status.state`, and updates `conditions` to match it.
pub(super) fn report_state(
    snapshot: &DsSnapshot,
    entries: &[ReplicaStatus],
    remedy: Option<&str>,
    conditions: &mut Vec<Condition>,
    timers: &Timers,
) -> String {
    // Report unschedulable pods of old children only while the rollout is paused. Otherwise the
    // rollout is about to replace them.
    let children = snapshot.children.list.iter();
    let needed = children.filter(|child| snapshot.is_paused() || snapshot.is_target(child));
    let unschedulable =
        child_report(needed, PROGRESSING, UNSCHEDULABLE).map(|it| with_remedy(it, remedy));
    let blocked = blocked_surge_eviction(snapshot);
    let facts = SetFacts {
        is_scaled_to_zero: entries.iter().all(|it| it.desired_replicas == Some(0)),
        // The set serves if any group is available, because a group counts as available only if its
        // revision has a ready group of every role.
        is_serving: entries.iter().any(|it| it.available_replicas > 0),
        is_first_start: false,
        is_rolling_out: snapshot.has_old_children(),
        awaits_returning_group: false,
        cause_of_child: blocked
            .as_ref()
            .map(|(state, it)| (*state, it.message.as_str())),
        is_node_lost: snapshot.children.list.iter().any(|child| {
            let is = |kind| find_true(&child.lws.status.conditions, kind).is_some();
            is(NODE_LOST) && !is(AVAILABLE)
        }),
        unschedulable: unschedulable.as_ref().map(|it| it.message.as_str()),
    };
    facts.report(conditions, snapshot.ds.meta.generation, timers.now)
}

/// Finds an available child whose replacement of an evicted group has a problem, such as
/// unschedulable pods. Returns that child's state and its `SurgeEviction` condition.
fn blocked_surge_eviction(snapshot: &DsSnapshot) -> Option<(SetState, ConditionDetail)> {
    snapshot.target_children().find_map(|child| {
        find_true(&child.lws.status.conditions, AVAILABLE)?;
        match child.lws.status.state.parse().ok()? {
            SetState::SurgeEviction | SetState::Stalled => None,
            state => Some((state, quote_condition(child, SURGE_EVICTION)?)),
        }
    })
}

fn paused(snapshot: &DsSnapshot) -> DsCondition {
    if state::is_ds_paused(&snapshot.ds.meta) {
        return Some(("True", ConditionDetail::paused()));
    }
    canary::status(snapshot)?;
    Some(("True", ConditionDetail::new(ROLLOUT_PAUSED, CANARY_STOP)))
}

fn while_true(detail: Option<&ConditionDetail>) -> DsCondition {
    Some(("True", detail?.clone()))
}

fn all_roles_ready() -> ConditionDetail {
    ConditionDetail::new(
        "AllRolesReady",
        "All roles have reached their desired replica count, ready and updated to the current revision",
    )
}

/// Explains why the group counts do not match the spec. Returns `None` if they do.
fn pending(
    snapshot: &DsSnapshot,
    entries: &[ReplicaStatus],
    desired: &[DesiredRole],
) -> Option<ConditionDetail> {
    let unresolved = unresolved(desired);
    if !unresolved.is_empty() {
        let roles = unresolved.join(", ");
        let message = format!(
            "DisaggregatedSetRoleScaler could not be created or adopted for roles: {roles}"
        );
        return Some(ConditionDetail::new("ReplicaTargetsUnresolved", message));
    }
    let roles = list(entries, |entry| {
        let desired = entry.desired_replicas?;
        let (total, ready, updated) =
            (entry.replicas, entry.ready_replicas, entry.updated_replicas);
        if [total, ready, updated] == [desired; 3] {
            return None;
        }
        Some(format!(
            "{desired} desired, {total} total, {ready} ready, {updated} updated"
        ))
    })?;
    let (reason, state) = if snapshot.is_paused() {
        (ROLLOUT_PAUSED, "The rollout is paused at")
    } else {
        ("RolloutInProgress", "Waiting for")
    };
    let groups = waiting_for(&awaited_groups(snapshot));
    Some(ConditionDetail::new(
        reason,
        format!("{state} {roles}{groups}"),
    ))
}

/// Lists the leader names of the unready groups during a rollout. Old groups come first, because an
/// unready new group may just be starting.
fn awaited_groups(snapshot: &DsSnapshot) -> Vec<Arc<str>> {
    if !snapshot.has_old_children() {
        return Vec::new();
    }
    let children = snapshot.children.list.iter();
    let (new, old): (Vec<_>, Vec<_>) = children.partition(|child| snapshot.is_target(child));
    old.into_iter()
        .chain(new)
        .filter_map(|child| snapshot.observation(child))
        .flat_map(|observed| &observed.groups)
        .filter(|group| group.view().is_active() && !group.is_ready)
        .map(|group| group.leader.key().name.clone())
        .collect()
}

/// Returns a message that names the roles with ready groups that are still waiting for
/// `minReadySeconds`, if there are any.
fn awaiting_min_ready(snapshot: &DsSnapshot, entries: &[ReplicaStatus]) -> Option<ConditionDetail> {
    let spec = &snapshot.ds.spec;
    let roles = list(entries, |entry| {
        let role = snapshot.role(&entry.name)?;
        let (available, ready) = (entry.available_replicas, entry.ready_replicas);
        if spec.min_ready_seconds_for(role)? <= 0 || available >= ready {
            return None;
        }
        Some(format!("{available} of {ready} available"))
    })?;
    let message = format!("Waiting for minReadySeconds of {roles}");
    Some(ConditionDetail::new("RolloutInProgress", message))
}

/// Returns the status and detail of the `MinimumReplicasAvailable` condition.
fn minimum(entries: &[ReplicaStatus]) -> (&'static str, ConditionDetail) {
    let below = list(entries, |entry| {
        let (available, minimum) = (entry.available_replicas, entry.min_available_replicas?);
        if available >= minimum {
            return None;
        }
        Some(format!("{available} of {minimum}"))
    });
    let (status, reason, message) = if let Some(roles) = below {
        let message = format!("Below minimum availability: {roles}");
        ("False", "MinimumReplicasUnavailable", message)
    } else if entries.iter().any(|it| it.min_available_replicas.is_none()) {
        let message = "The desired replica count of a role is unknown".to_owned();
        ("Unknown", "ReplicaTargetsUnresolved", message)
    } else {
        let message = "All roles have minimum availability".to_owned();
        ("True", "MinimumReplicasAvailable", message)
    };
    (status, ConditionDetail::new(reason, message))
}

/// Joins the messages that `describe` returns for the role statuses in `entries`. Returns `None` if
/// there are none.
fn list(
    entries: &[ReplicaStatus],
    describe: impl Fn(&ReplicaStatus) -> Option<String>,
) -> Option<String> {
    let mut items: Vec<String> = entries
        .iter()
        .filter_map(|entry| Some(format!("{} ({})", entry.name, describe(entry)?)))
        .collect();
    if items.is_empty() {
        return None;
    }
    truncate_messages(&mut items);
    Some(items.join(", "))
}

/// Appends the children's own explanations to the message in `detail`. Prefers a child with
/// unschedulable or waiting pods, and otherwise quotes the children that have lost a group.
///
/// If the result and `remedy` together would be too long, drops the original message and keeps only
/// the explanations.
fn with_child_reports(
    detail: ConditionDetail,
    snapshot: &DsSnapshot,
    remedy: Option<&str>,
) -> ConditionDetail {
    let report = child_report(snapshot.target_children(), PROGRESSING, UNSCHEDULABLE)
        .or_else(|| child_report(snapshot.target_children(), RECONCILING, PODS_WAITING))
        .or_else(|| child_report(snapshot.target_children(), RECONCILING, WORKERS_NOT_READY));
    let reports = match report {
        Some(report) => vec![report],
        None => lost_groups(snapshot),
    };
    let messages = reports.into_iter().map(|report| report.message);
    let Some(mut message) = messages.reduce(|all, next| with_detail(&all, &next)) else {
        return detail;
    };
    if sentences(&message) + remedy.map_or(0, sentences) < MAX_SENTENCES {
        message = format!("{}. {message}", detail.message);
    }
    ConditionDetail::new(&detail.reason, message)
}

fn with_remedy(detail: ConditionDetail, remedy: Option<&str>) -> ConditionDetail {
    let Some(remedy) = remedy else {
        return detail;
    };
    let cause = detail.message.trim_end_matches('.');
    ConditionDetail::new(&detail.reason, format!("{cause}. {remedy}"))
}

/// Quotes the `Reconciling` conditions of the first few children, which name their unready groups.
/// Returns nothing during a rollout, or if the set has never been available.
fn lost_groups(snapshot: &DsSnapshot) -> Vec<ConditionDetail> {
    if snapshot.has_old_children() || !snapshot.ds.status.record.has_been_available() {
        return Vec::new();
    }
    snapshot
        .target_children()
        .filter_map(|child| quote_condition(child, RECONCILING))
        .take(MAX_CHILD_REPORTS)
        .collect()
}

/// Returns the children of the current revision whose status is up to date. Old children are left
/// out, so that their failure is not blamed on the rollout that fixes it.
fn current_children(snapshot: &DsSnapshot) -> impl Iterator<Item = &DsChild> {
    let current = snapshot.target_children().filter(|child| {
        !child.is_terminating() && child.lws.status.observed_generation >= child.lws.meta.generation
    });
    // Ignore an available child that is starting a replacement for a group that is to be evicted.
    // If a quota rejects the replacement, the set still has all its groups.
    current.filter(|child| !(child.lws.has_surge_eviction() && child.lws.status.record.available))
}

// Test: `phase_follows_the_record_of_a_child_and_not_its_conditions`.
fn stall_of(child: &DsChild) -> Option<Stall> {
    let message = quote_condition(child, STALLED).map(|it| it.message);
    Stall::of(child.lws.status.record.phase, message.unwrap_or_default())
}

fn write_failure_of(child: &DsChild) -> Option<ConditionDetail> {
    let unexplained = || ConditionDetail::new(REPLICA_FAILURE, "");
    let detail = || quote_condition(child, REPLICA_FAILURE).unwrap_or_else(unexplained);
    child.lws.status.record.write_failure.map(|_| detail())
}

fn first_condition<'a>(
    mut children: impl Iterator<Item = &'a DsChild>,
    kind: &str,
) -> Option<ConditionDetail> {
    children.find_map(|child| quote_condition(child, kind))
}

/// Returns the first child's condition of type `kind` that is True with this `reason`, prefixed
/// with the child's name.
fn child_report<'a>(
    children: impl Iterator<Item = &'a DsChild>,
    kind: &str,
    reason: &str,
) -> Option<ConditionDetail> {
    let mut reports = children.filter_map(|child| quote_condition(child, kind));
    reports.find(|report| report.reason == reason)
}

/// Returns `child`'s condition of type `kind` if it is True, with the child's name prefixed to the
/// message.
fn quote_condition(child: &DsChild, kind: &str) -> Option<ConditionDetail> {
    let found = find_true(&child.lws.status.conditions, kind)?;
    let message = format!("LeaderWorkerSet {}: {}", child.name(), found.message);
    Some(ConditionDetail::new(&found.reason, message))
}

/// Returns the status and detail of the `SubRolesAssigned` condition, if a role has sub-roles.
fn assignment(snapshot: &DsSnapshot) -> DsCondition {
    if !snapshot.ds.spec.roles.iter().any(Role::has_sub_roles) {
        return None;
    }
    let is_pending =
        |child: &DsChild| snapshot.has_sub_roles(child) && !is_assigned(snapshot, child);
    if snapshot.children.list.iter().any(is_pending) {
        let message = "One or more live LWS groups are waiting for a valid sub-role assignment";
        Some(("False", ConditionDetail::new("AssignmentPending", message)))
    } else {
        let message = "Every live LWS group has a valid sub-role assignment";
        Some(("True", ConditionDetail::new("Assigned", message)))
    }
}

/// Checks that each active group has a valid sub-role label. In the current revision, the sub-role
/// must be in the spec. In an old revision, it must still have replicas.
fn is_assigned(snapshot: &DsSnapshot, child: &DsChild) -> bool {
    let recorded = sub_roles::recorded_replicas(child).unwrap_or_default();
    let is_valid = |label: &str| {
        if !snapshot.is_target(child) {
            return recorded.get(label) > 0;
        }
        snapshot
            .ds
            .spec
            .roles
            .iter()
            .filter(|role| role.name == child.role())
            .flat_map(Role::sub_roles)
            .any(|sub_role| sub_role.name == label)
    };
    snapshot.observation(child).is_some_and(|observation| {
        observation
            .groups
            .iter()
            .filter(|group| group.view().is_active())
            .all(|group| group.sub_role().is_some_and(is_valid))
    })
}
