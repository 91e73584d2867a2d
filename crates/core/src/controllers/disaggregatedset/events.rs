//! Builds the Kubernetes events of a DisaggregatedSet.

use lws_api::names::{ds_annotation, ds_label};

use super::children::Child;
use super::targets::LeafKey;
use crate::model::{Ds, Kind, RoleScaler, Target};
use crate::plan::events::{Action, Notice, Reference};

impl From<&RoleScaler> for Reference {
    fn from(scaler: &RoleScaler) -> Self {
        Self {
            target: Target {
                kind: Kind::RoleScaler,
                key: scaler.key().clone(),
            },
            uid: scaler.meta.uid.clone(),
        }
    }
}

impl From<&Ds> for Reference {
    fn from(set: &Ds) -> Self {
        Self {
            target: Target {
                kind: Kind::DisaggregatedSet,
                key: set.key().clone(),
            },
            uid: set.meta.uid.clone(),
        }
    }
}

pub(super) fn rollout_started(set: &Ds, slice: u32, revision: &str) -> Notice {
    let note = format!("Started rolling update of slice {slice} to revision {revision}");
    Notice::normal(set, "RollingUpdateStarted", Action::Update, note)
}

pub(super) fn rollout_completed(set: &Ds, slice: u32, revision: &str) -> Notice {
    let note = format!("Completed rolling update of slice {slice} to revision {revision}");
    Notice::normal(set, "RollingUpdateCompleted", Action::Update, note)
}

pub(super) fn scaling(set: &Ds, child: &Child, replicas: u64) -> Notice {
    let from = u64::from(child.replicas());
    let (reason, word) = if replicas > from {
        ("ScalingUp", "up")
    } else {
        ("ScalingDown", "down")
    };
    let note = format!(
        "Scaling {word} role {} in LeaderWorkerSet {} from {from} to {replicas}",
        child.role(),
        child.name()
    );
    Notice::normal(set, reason, Action::Update, note)
}

pub(super) fn bootstrap_surge(set: &Ds, slice: u32, roles: &[String]) -> Notice {
    let note = format!(
        "Slice {slice}: the rollout cannot proceed within maxSurge, so one extra group is created for: {}",
        roles.join(", ")
    );
    Notice::warning(set, "BootstrapSurge", Action::Bootstrap, note)
}

pub(super) fn availability_fallback(
    set: &Ds,
    slice: u32,
    revision: &str,
    roles: &[String],
) -> Notice {
    let note = format!(
        "Slice {slice}: new pods cannot be scheduled, so revision {revision} is scaled down one group beyond maxUnavailable for: {}",
        roles.join(", ")
    );
    Notice::warning(set, "AvailabilityFallback", Action::ReleaseCapacity, note)
}

pub(super) fn drain_blocked(set: &Ds, slice: u32, why: &str) -> Notice {
    let note = format!("Slice {slice}: {why}");
    Notice::normal(set, "RevisionDrainBlocked", Action::Wait, note)
}

/// Reports a repaired `initial-replicas` annotation. `found` is its invalid value, if any.
pub(super) fn initial_replicas_missing(
    set: &Ds,
    child: &str,
    found: Option<&str>,
    replicas: u64,
) -> Notice {
    let found = found.map_or_else(|| "missing".to_owned(), |found| format!("{found:?}"));
    let note = format!(
        "Annotation {} of LeaderWorkerSet {child} is {found}; using its current replica count, {replicas}",
        ds_annotation::INITIAL_REPLICAS
    );
    Notice::warning(set, "InitialReplicasMissing", Action::Recover, note)
}

pub(super) fn deleted_with_slice(set: &Ds, child: &Child) -> Notice {
    let note = format!(
        "Deleted LeaderWorkerSet {} of removed slice {}",
        child.name(),
        child.slice
    );
    Notice::normal(set, "LWSDeleted", Action::Delete, note)
}

pub(super) fn deleted_drained(set: &Ds, child: &Child) -> Notice {
    let note = format!("Deleted drained LeaderWorkerSet {}", child.name());
    Notice::normal(set, "LWSDeleted", Action::Delete, note)
}

pub(super) fn scaler_created(set: &Ds, name: &str, leaf: &LeafKey) -> Notice {
    let note = format!("Created DisaggregatedSetRoleScaler {name} for role {leaf}");
    Notice::normal(set, "ScalerCreated", Action::Create, note)
}

/// Reports a failed create. The executor appends the API server's message.
pub(super) fn scaler_not_created(set: &Ds, name: &str) -> Notice {
    let note = format!("Failed to create DisaggregatedSetRoleScaler {name}");
    Notice::warning(set, "ScalerCreateFailed", Action::Create, note)
}

pub(super) fn scaler_deleted(set: &Ds, name: &str, leaf: &LeafKey) -> Notice {
    let note = format!("Deleted DisaggregatedSetRoleScaler {name} of role {leaf}");
    Notice::normal(set, "ScalerDeleted", Action::Delete, note)
}

pub(super) fn scaler_conflict(set: &Ds, name: &str) -> Notice {
    Notice::warning(
        set,
        "ScalerConflict",
        Action::Conflict,
        foreign_scaler(set, name),
    )
}

pub(super) fn foreign_scaler(set: &Ds, name: &str) -> String {
    format!(
        "DisaggregatedSetRoleScaler {name} already exists and does not belong to DisaggregatedSet {}",
        set.key().name
    )
}

pub(super) fn child_conflict(set: &Ds, message: String) -> Notice {
    Notice::warning(set, "LWSConflict", Action::Conflict, message)
}

/// Describes an owned LeaderWorkerSet whose labels no longer match its name.
pub(super) fn unlabelled_child(name: &str) -> String {
    format!(
        "The labels {} of LeaderWorkerSet {name} were changed; restore them or delete the LeaderWorkerSet",
        ds_label::INJECTED.join(", ")
    )
}

pub(super) fn foreign_child(set: &Ds, name: &str) -> String {
    format!(
        "LeaderWorkerSet {name} already exists and is not controlled by DisaggregatedSet {}",
        set.key().name
    )
}

/// Reports a failed create. The executor appends the API server's message.
pub(super) fn child_not_created(set: &Ds, name: &str) -> Notice {
    let note = format!("Failed to create LeaderWorkerSet {name}");
    Notice::warning(set, "LWSCreateFailed", Action::Create, note)
}

pub(super) fn children_ignored(set: &Ds, names: &[std::sync::Arc<str>]) -> Notice {
    let note = format!(
        "Ignoring LeaderWorkerSets without a valid slice label: {}",
        names.join(", ")
    );
    Notice::warning(set, "LegacyChildIgnored", Action::Ignore, note)
}
