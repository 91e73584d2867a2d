//! Builds the Kubernetes events of a DisaggregatedSet.

use lws_api::disaggregatedset::DisaggregatedSetStatus;
use lws_api::names::{ds_annotation, ds_label};
use lws_model::Ds;
use lws_plan::events::{Action, Event};
use lws_status::conditions::{NODE_LOST, PODS_FAILING, PODS_STUCK, REPLICA_FAILURE, find_changed};
use lws_status::progress::DEADLINE_EXCEEDED;

use super::children::DsChild;
use super::targets::ScalingUnit;

pub(super) fn rollout_started(ds: &Ds, slice: u32, revision: &str) -> Event {
    let message = format!("Started rolling update of slice {slice} to revision {revision}");
    Event::normal(ds, "RollingUpdateStarted", Action::Update, message)
}

pub(super) fn rollout_completed(ds: &Ds, slice: u32, revision: &str) -> Event {
    let message = format!("Completed rolling update of slice {slice} to revision {revision}");
    Event::normal(ds, "RollingUpdateCompleted", Action::Update, message)
}

pub(super) fn scaling(ds: &Ds, child: &DsChild, replicas: u64) -> Event {
    let from = u64::from(child.replicas());
    let (reason, direction) = if replicas > from {
        ("ScalingUp", "up")
    } else {
        ("ScalingDown", "down")
    };
    let message = format!(
        "Scaling {direction} role {} in LeaderWorkerSet {} from {from} to {replicas}",
        child.role(),
        child.name()
    );
    Event::normal(ds, reason, Action::Update, message)
}

/// Builds the event for scaling or creating the old LeaderWorkerSet `name` while the rollout is
/// paused or waiting.
pub(super) fn scaled_while_stopped(ds: &Ds, name: &str, is_paused: bool) -> Event {
    let state = if is_paused { "paused" } else { "waiting" };
    let message = format!("Scaling the old LeaderWorkerSet {name}, because its rollout is {state}");
    Event::normal(ds, "StoppedRolloutScaled", Action::Update, message)
}

/// Reports a step that exceeds `maxSurge` to break a deadlock.
pub(super) fn bootstrap_surge(ds: &Ds, slice: u32, roles: &[String]) -> Event {
    let message = format!(
        "Slice {slice}: the rollout cannot proceed within maxSurge, so one extra group is created for: {}",
        roles.join(", ")
    );
    Event::warning(ds, "BootstrapSurge", Action::Bootstrap, message)
}

pub(super) fn availability_fallback(
    ds: &Ds,
    slice: u32,
    revision: &str,
    roles: &[String],
) -> Event {
    let message = format!(
        "Slice {slice}: new pods cannot be scheduled, so revision {revision} is scaled down one group beyond maxUnavailable for: {}",
        roles.join(", ")
    );
    Event::warning(ds, "AvailabilityFallback", Action::ReleaseCapacity, message)
}

pub(super) fn releasing_capacity(
    ds: &Ds,
    slice: u32,
    retired: &[String],
    withdrawn: &[String],
    cannot_serve: bool,
) -> Event {
    let other_cause = if cannot_serve {
        " and an old role cannot serve"
    } else {
        ""
    };
    let (groups, roles) = if withdrawn.is_empty() {
        ("old", retired)
    } else {
        ("additional new", withdrawn)
    };
    let message = format!(
        "Slice {slice}: new pods lack capacity{other_cause}, so {groups} groups are removed for: {}",
        roles.join(", ")
    );
    Event::warning(ds, "ReleasingCapacity", Action::ReleaseCapacity, message)
}

pub(super) fn drain_blocked(ds: &Ds, slice: u32, reason: &str) -> Event {
    let message = format!("Slice {slice}: {reason}");
    Event::normal(ds, "RevisionDrainBlocked", Action::Wait, message)
}

/// Reports a repaired `initial-replicas` annotation. `found` is its invalid value, if any.
pub(super) fn initial_replicas_missing(
    ds: &Ds,
    child: &str,
    found: Option<&str>,
    replicas: u64,
) -> Event {
    let found = found.map_or_else(|| "missing".to_owned(), |found| format!("{found:?}"));
    let message = format!(
        "Annotation {} of LeaderWorkerSet {child} is {found}; using its current replica count, {replicas}",
        ds_annotation::INITIAL_REPLICAS
    );
    Event::warning(ds, "InitialReplicasMissing", Action::Recover, message)
}

pub(super) fn deleted_with_slice(ds: &Ds, child: &DsChild) -> Event {
    let message = format!(
        "Deleted LeaderWorkerSet {} of removed slice {}",
        child.name(),
        child.slice
    );
    Event::normal(ds, "LWSDeleted", Action::Delete, message)
}

pub(super) fn deleted_retired(ds: &Ds, child: &DsChild) -> Event {
    let message = format!("Deleted drained LeaderWorkerSet {}", child.name());
    Event::normal(ds, "LWSDeleted", Action::Delete, message)
}

pub(super) fn scaler_created(ds: &Ds, name: &str, unit: &ScalingUnit) -> Event {
    let message = format!("Created DisaggregatedSetRoleScaler {name} for role {unit}");
    Event::normal(ds, "ScalerCreated", Action::Create, message)
}

/// Builds the warning for a failed create. The API server's error is appended when it is emitted.
pub(super) fn scaler_not_created(ds: &Ds, name: &str) -> Event {
    let message = format!("Failed to create DisaggregatedSetRoleScaler {name}");
    Event::warning(ds, "ScalerCreateFailed", Action::Create, message)
}

pub(super) fn scaler_deleted(ds: &Ds, name: &str, unit: &ScalingUnit) -> Event {
    let message = format!("Deleted DisaggregatedSetRoleScaler {name} of role {unit}");
    Event::normal(ds, "ScalerDeleted", Action::Delete, message)
}

pub(super) fn scaler_conflict(ds: &Ds, name: &str) -> Event {
    Event::warning(
        ds,
        "ScalerConflict",
        Action::Conflict,
        foreign_scaler(ds, name),
    )
}

/// Returns the message for an existing scaler that has the name this set needs, but another owner.
pub(super) fn foreign_scaler(ds: &Ds, name: &str) -> String {
    format!(
        "DisaggregatedSetRoleScaler {name} already exists and does not belong to DisaggregatedSet {}",
        ds.key().name
    )
}

pub(super) fn child_conflict(ds: &Ds, message: String) -> Event {
    Event::warning(ds, "LWSConflict", Action::Conflict, message)
}

/// Describes an owned LeaderWorkerSet whose labels no longer match its name.
pub(super) fn mislabeled_child(name: &str) -> String {
    format!(
        "The labels {} of LeaderWorkerSet {name} were changed; restore them or delete the LeaderWorkerSet",
        ds_label::INJECTED.join(", ")
    )
}

/// Returns the message for an existing LeaderWorkerSet that has the name this set needs, but
/// another owner.
pub(super) fn foreign_child(ds: &Ds, name: &str) -> String {
    format!(
        "LeaderWorkerSet {name} already exists and is not controlled by DisaggregatedSet {}",
        ds.key().name
    )
}

/// Builds the warning for a failed create. The API server's error is appended when it is emitted.
pub(super) fn child_not_created(ds: &Ds, name: &str) -> Event {
    let message = format!("Failed to create LeaderWorkerSet {name}");
    Event::warning(ds, "LWSCreateFailed", Action::Create, message)
}

/// Builds the warning for a failed create. The API server's error is appended when it is emitted.
pub(super) fn revision_not_created(ds: &Ds, name: &str) -> Event {
    let message = format!("Failed to create ControllerRevision {name}");
    Event::warning(ds, "FailedCreate", Action::Create, message)
}

/// Returns a warning if the new `status` reports a missed progress deadline and the stored status
/// does not.
pub(super) fn deadline_exceeded(ds: &Ds, status: &DisaggregatedSetStatus) -> Option<Event> {
    let [old, new] = [&ds.status, status].map(|status| {
        status
            .conditions
            .iter()
            .find(|condition| condition.reason == DEADLINE_EXCEEDED)
    });
    if old.is_some() {
        return None;
    }
    let message = new?.message.clone();
    Some(Event::warning(ds, DEADLINE_EXCEEDED, Action::Wait, message))
}

/// Returns a warning event for each problem condition, such as `PodsFailing`, that is new in
/// `status`. The events go on the DisaggregatedSet, because a rollout may delete the child that had
/// the problem.
pub(super) fn problems(ds: &Ds, status: &DisaggregatedSetStatus) -> Vec<Event> {
    let mut events = Vec::new();
    for kind in [NODE_LOST, PODS_FAILING, PODS_STUCK, REPLICA_FAILURE] {
        if let Some(problem) = find_changed(&ds.status.conditions, &status.conditions, kind) {
            events.push(Event::warning(ds, kind, Action::Wait, &problem.message));
        }
    }
    events
}

pub(super) fn children_ignored(ds: &Ds, names: &[std::sync::Arc<str>]) -> Event {
    let message = format!(
        "Ignoring LeaderWorkerSets without a valid slice label: {}",
        names.join(", ")
    );
    Event::warning(ds, "LegacyChildIgnored", Action::Ignore, message)
}

/// Reports the claims of earlier revisions that no rollout deletes.
pub(super) fn claims_kept(ds: &Ds, child: &DsChild, claims: usize) -> Event {
    let note = format!(
        "Role {} keeps {claims} PersistentVolumeClaim(s) of earlier revisions in slice {}, because \
         they lack the annotation {}. Delete those that you no longer need",
        child.role(),
        child.slice,
        lws_api::names::annotation::DELETE_WHEN_REPLACED
    );
    Event::warning(ds, "ClaimsKept", Action::Ignore, note)
}
