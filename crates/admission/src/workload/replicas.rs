//! Denies changes to the replicas of the StatefulSets, Deployments and child LeaderWorkerSets that
//! a set manages.
//!
//! The controller would undo such a change, but only after Kubernetes has deleted groups. An
//! autoscaler with the wrong target would repeat the change at every poll, so that no group ever
//! finishes loading.

use lws_api::names::{ds_label, label};
use lws_model::json::raw;
use lws_model::{Kind, Meta, wire};
use serde::Deserialize;
use serde_json::Value;

/// Returns whether an update of an object or of its Scale changes `spec.replicas`.
pub fn is_changed(new: &Value, old: &Value) -> bool {
    // A Scale omits the field if it is 0.
    let replicas = |object| raw(object, "/spec/replicas").as_i64().unwrap_or_default();
    replicas(new) != replicas(old)
}

/// Returns the metadata of a submitted object, or `None` if it cannot be decoded.
pub fn metadata(object: &Value) -> Option<Meta> {
    let metadata = wire::Metadata::deserialize(object.get("metadata")?).ok()?;
    Some(metadata.meta)
}

/// Validates a change to the replicas of `object` by a client other than the lws manager. Orphaned
/// and terminating objects may be scaled.
///
/// # Errors
/// If a set manages the replicas, returns the denial message, which names the object to scale
/// instead.
pub fn validate(kind: Kind, object: &Meta) -> Result<(), String> {
    let is_controlled_by = |kind| object.controller_of_kind(kind).is_some();
    let (lws, ds) = (object.label(label::NAME), object.label(ds_label::NAME));
    let is_child = match kind {
        Kind::LeaderWorkerSet => is_controlled_by(Kind::DisaggregatedSet),
        _ => is_controlled_by(Kind::LeaderWorkerSet) || is_controlled_by(Kind::Pod),
    };
    if !is_child || object.is_terminating() {
        return Ok(());
    }
    let target = if ds.is_empty() {
        format!(
            "LeaderWorkerSet {lws} instead (apiVersion {})",
            Kind::LeaderWorkerSet.api_version()
        )
    } else {
        format!(
            "role {} of DisaggregatedSet {ds} instead, or its DisaggregatedSetRoleScaler if the \
             role has one. To make a rollout remove the groups of an old revision sooner, raise the \
             roles' maxUnavailable",
            object.label(ds_label::ROLE)
        )
    };
    Err(format!(
        "the replicas of {} {} are managed by its set, which would undo this change; scale {target}",
        kind.name(),
        object.key.name
    ))
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{controlled_by, merged};
    use serde_json::json;

    use super::*;

    #[test]
    fn only_live_children_of_a_set_are_denied() {
        let of = |kind| {
            merged(
                controlled_by(kind, "x", "u"),
                json!({"labels": {label::NAME: "llm"}}),
            )
        };
        let role = json!({"labels": {ds_label::NAME: "pd", ds_label::ROLE: "a"}});
        let deleted = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
        let (set, parent) = (
            Some("LeaderWorkerSet llm"),
            Some("role a of DisaggregatedSet pd"),
        );
        for (kind, object, target) in [
            (Kind::Deployment, of("LeaderWorkerSet"), set),
            (Kind::StatefulSet, of("Pod"), set),
            (Kind::StatefulSet, merged(of("Pod"), role.clone()), parent),
            (
                Kind::LeaderWorkerSet,
                merged(of("DisaggregatedSet"), role.clone()),
                parent,
            ),
            (Kind::LeaderWorkerSet, role, None),
            (Kind::LeaderWorkerSet, of("LLMInferenceService"), None),
            (Kind::Deployment, of("LLMInferenceService"), None),
            (Kind::StatefulSet, merged(of("Pod"), deleted), None),
        ] {
            let meta = metadata(&json!({"metadata": object})).unwrap();
            match (validate(kind, &meta), target) {
                (Ok(()), None) => {}
                (Err(denial), Some(target)) if denial.contains(target) => {}
                (result, _) => panic!("{object}: {result:?}"),
            }
        }
    }
}
