//! Computes the replica counts and conditions of a DisaggregatedSet and its scalers.
//!
//! See `docs/design/disaggregatedset.md#terms` for *child*, *scaler* and related terms.

mod replicas;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_api::disaggregatedset::{DisaggregatedSetStatus, ReplicaStatus, Role};
use lws_api::names::{ds_label, label};
use lws_api::rolescaler::DisaggregatedSetRoleScalerStatus;

use super::children::Child;
use super::snapshot::Snapshot;
use super::targets::{DesiredRole, LeafKey, unresolved};
use super::timing;
use crate::model::RoleScaler;
use crate::plan::batch::truncate_messages;
use crate::status::conditions;
use crate::status::conditions::{
    ConditionDetail, NODE_LOST, RECONCILING, REPLICA_FAILURE, STALLED, find_true,
};
use crate::status::progress::exceeded;

/// Computes the status. `failure` explains why this reconcile could not write a child or scaler,
/// and `stalled` why the rollout cannot start.
pub(super) fn ds_status(
    snapshot: &Snapshot,
    desired: &[DesiredRole],
    failure: Option<ConditionDetail>,
    stalled: Option<ConditionDetail>,
    now: Timestamp,
) -> DisaggregatedSetStatus {
    let generation = snapshot.ds.meta.generation;
    let role_statuses = replicas::role_statuses(snapshot, desired, now);
    let roles = || role_statuses.iter().map(|role| &role.total);
    let sum = |count: fn(&ReplicaStatus) -> i32| roles().map(count).fold(0, i32::saturating_add);
    let mut status = DisaggregatedSetStatus {
        observed_generation: generation,
        desired_replicas: sum(|role| role.desired_replicas.unwrap_or(0)),
        ready_replicas: sum(|role| role.ready_replicas),
        updated_replicas: sum(|role| role.updated_replicas),
        role_summary: roles().map(summarize).collect::<Vec<_>>().join(","),
        role_statuses,
        rollout_progress: None,
        dry_run_failure: None,
        conditions: snapshot.ds.status.conditions.clone(),
    };
    let entries = status.entries();
    let stalled = stalled.or_else(|| child_condition(snapshot, STALLED));
    let child_failure = child_condition(snapshot, REPLICA_FAILURE);
    let pending = pending(&entries, desired)
        .or_else(|| awaiting_min_ready(snapshot, &entries))
        .or_else(|| stalled.clone())
        .or_else(|| child_failure.clone());
    let failure = failure.or(child_failure);
    status.rollout_progress = timing::track(snapshot, pending.is_none(), now);
    let overdue = exceeded(
        status.rollout_progress.as_ref(),
        timing::deadline(snapshot),
        now,
    )
    .zip(failure.as_ref().or(pending.as_ref()))
    .map(|(cause, detail)| {
        ConditionDetail::new(
            &cause.reason,
            format!("{}. {}", cause.message, detail.message),
        )
    });
    let stalled = stalled.or_else(|| overdue.clone());
    // kstatus, the health check of Flux and Helm, stops at the first of Reconciling and Stalled
    // that is True, so they are exclusive.
    let reconciling = failure
        .clone()
        .or_else(|| pending.clone())
        .filter(|_| stalled.is_none());
    let (progressing, available, progress) = match pending {
        Some(cause) => ("True", "False", cause),
        None => (
            "False",
            "True",
            ConditionDetail::new(
                "AllRolesReady",
                "All roles have reached their desired replica count, ready and updated to the current revision",
            ),
        ),
    };
    // Like upstream (the Go controller), add Available and Progressing only when they first become
    // True.
    let progress = |kind: &str, value: &'static str| {
        let mut stored = snapshot.ds.status.conditions.iter();
        (value == "True" || stored.any(|condition| condition.type_ == kind))
            .then(|| (value, progress.clone()))
    };
    let progressing = match overdue {
        Some(cause) => Some(("False", cause)),
        None => progress("Progressing", progressing),
    };
    let while_true = |cause: Option<ConditionDetail>| cause.map(|cause| ("True", cause));
    for (kind, state) in [
        ("Progressing", progressing),
        ("Available", progress("Available", available)),
        ("SubRolesAssigned", assignment(snapshot)),
        ("MinimumReplicasAvailable", Some(minimum(&entries))),
        (RECONCILING, while_true(reconciling)),
        (STALLED, while_true(stalled)),
        (REPLICA_FAILURE, while_true(failure)),
        // The groups of old revisions may still be serving.
        (
            NODE_LOST,
            while_true(first_condition(snapshot.children.list.iter(), NODE_LOST)),
        ),
    ] {
        let conditions = &mut status.conditions;
        match state {
            Some((value, cause)) => put(conditions, kind, value, cause, generation, now),
            None => conditions.retain(|condition| condition.type_ != kind),
        }
    }
    status
}

/// Formats a role as `<name>=<ready>/<desired>`.
fn summarize(role: &ReplicaStatus) -> String {
    let desired = role
        .desired_replicas
        .map_or("?".to_owned(), |count| count.to_string());
    format!("{}={}/{desired}", role.name, role.ready_replicas)
}

/// Explains why the group counts do not match the spec. Returns `None` if they do.
fn pending(entries: &[ReplicaStatus], desired: &[DesiredRole]) -> Option<ConditionDetail> {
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
        ([total, ready, updated] != [desired; 3])
            .then(|| format!("{desired} desired, {total} total, {ready} ready, {updated} updated"))
    })?;
    Some(ConditionDetail::new(
        "RolloutInProgress",
        format!("Waiting for {roles}"),
    ))
}

/// Names the roles whose groups have not all been ready for `minReadySeconds`.
fn awaiting_min_ready(snapshot: &Snapshot, entries: &[ReplicaStatus]) -> Option<ConditionDetail> {
    let spec = &snapshot.ds.spec;
    let roles = list(entries, |entry| {
        let role = snapshot.role(&entry.name)?;
        let (available, ready) = (entry.available_replicas, entry.ready_replicas);
        (spec.min_ready_seconds_for(role)? > 0 && available < ready)
            .then(|| format!("{available} of {ready} available"))
    })?;
    let message = format!("Waiting for minReadySeconds of {roles}");
    Some(ConditionDetail::new("RolloutInProgress", message))
}

/// Returns the status and cause of the `MinimumReplicasAvailable` condition.
fn minimum(entries: &[ReplicaStatus]) -> (&'static str, ConditionDetail) {
    let below = list(entries, |entry| {
        let (available, minimum) = (entry.available_replicas, entry.min_available_replicas?);
        (available < minimum).then(|| format!("{available} of {minimum}"))
    });
    if let Some(roles) = below {
        let message = format!("Below minimum availability: {roles}");
        (
            "False",
            ConditionDetail::new("MinimumReplicasUnavailable", message),
        )
    } else if entries
        .iter()
        .any(|entry| entry.min_available_replicas.is_none())
    {
        let message = "The desired replica count of a role is unknown";
        (
            "Unknown",
            ConditionDetail::new("ReplicaTargetsUnresolved", message),
        )
    } else {
        let message = "All roles have minimum availability";
        (
            "True",
            ConditionDetail::new("MinimumReplicasAvailable", message),
        )
    }
}

/// Joins the entries for which `describe` returns a message. Returns `None` if there are none.
fn list(
    entries: &[ReplicaStatus],
    describe: impl Fn(&ReplicaStatus) -> Option<String>,
) -> Option<String> {
    let mut items: Vec<String> = entries
        .iter()
        .filter_map(|entry| Some(format!("{} ({})", entry.name, describe(entry)?)))
        .collect();
    truncate_messages(&mut items);
    (!items.is_empty()).then(|| items.join(", "))
}

/// Finds a True condition on a child of the target revision. Old children do not count, because
/// their failure must not be reported for the rollout that fixes it.
fn child_condition(snapshot: &Snapshot, kind: &str) -> Option<ConditionDetail> {
    let current = snapshot.target_children().filter(|child| {
        !child.is_terminating() && child.lws.status.observed_generation >= child.lws.meta.generation
    });
    first_condition(current, kind)
}

fn first_condition<'a>(
    mut children: impl Iterator<Item = &'a Child>,
    kind: &str,
) -> Option<ConditionDetail> {
    children.find_map(|child| {
        let found = find_true(&child.lws.status.conditions, kind)?;
        let message = format!("LeaderWorkerSet {}: {}", child.name(), found.message);
        Some(ConditionDetail::new(&found.reason, message))
    })
}

/// Returns the status and cause of the `SubRolesAssigned` condition, if a role has sub-roles.
fn assignment(snapshot: &Snapshot) -> Option<(&'static str, ConditionDetail)> {
    if !snapshot.ds.spec.roles.iter().any(Role::has_sub_roles) {
        return None;
    }
    let mut children = snapshot.children.list.iter();
    Some(
        if children.all(|child| !snapshot.has_sub_roles(child) || is_assigned(snapshot, child)) {
            let message = "Every live LWS group has a valid sub-role assignment";
            ("True", ConditionDetail::new("Assigned", message))
        } else {
            let message = "One or more live LWS groups are waiting for a valid sub-role assignment";
            ("False", ConditionDetail::new("AssignmentPending", message))
        },
    )
}

fn is_assigned(snapshot: &Snapshot, child: &Child) -> bool {
    let recorded = child.sub_role_replicas().unwrap_or_default();
    let is_valid = |label: &str| {
        if !snapshot.is_target(child) {
            return recorded.get(label) > 0;
        }
        let roles = snapshot.ds.spec.roles.iter();
        roles
            .filter(|role| role.name == child.role())
            .flat_map(Role::sub_roles)
            .any(|sub_role| sub_role.name == label)
    };
    snapshot.observation(child).is_some_and(|observation| {
        let mut active = observation.groups.iter().filter(|group| group.is_active());
        active.all(|group| group.sub_role().is_some_and(is_valid))
    })
}

fn put(
    conditions: &mut Vec<Condition>,
    kind: &str,
    status: &str,
    cause: ConditionDetail,
    generation: i64,
    now: Timestamp,
) {
    let new = Condition {
        type_: kind.to_owned(),
        status: status.to_owned(),
        reason: cause.reason,
        message: cause.message,
        observed_generation: Some(generation),
        last_transition_time: Time(now),
    };
    conditions::put(conditions, new);
}

/// Computes a scaler's status. `replicas` keeps its value while the groups cannot be read.
pub(super) fn scaler_status(
    snapshot: &Snapshot,
    leaf: &LeafKey,
    scaler: &RoleScaler,
    now: Timestamp,
) -> DisaggregatedSetRoleScalerStatus {
    let replicas = replicas::existing(snapshot, &leaf.role, leaf.sub_role.as_deref(), now);
    let mut conditions = scaler.status.conditions.clone();
    let cause = ConditionDetail::new("Bound", "Scaler bound to a live DisaggregatedSet role");
    let generation = scaler.meta.generation;
    put(&mut conditions, "Ready", "True", cause, generation, now);
    DisaggregatedSetRoleScalerStatus {
        replicas: replicas.unwrap_or(scaler.status.replicas),
        selector: selector(&snapshot.ds.key().name, leaf),
        observed_generation: generation,
        conditions,
    }
}

/// Selects only leader pods, so that an autoscaler sees one pod per replica.
fn selector(ds: &str, leaf: &LeafKey) -> String {
    let mut selector = format!(
        "{}={ds},{}={},{}=0",
        ds_label::NAME,
        ds_label::ROLE,
        leaf.role,
        label::WORKER_INDEX
    );
    if let Some(sub_role) = &leaf.sub_role {
        selector.push_str(&format!(",{}={sub_role}", ds_label::SUBROLE));
    }
    selector
}

#[cfg(test)]
mod tests;
