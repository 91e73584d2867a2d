//! The annotations on a DisaggregatedSet, its child LeaderWorkerSets and its ControllerRevisions.

use std::collections::BTreeMap;

use jiff::Timestamp;
use lws_api::names::ds_annotation;
use serde_json::json;

use super::Annotation;
use crate::Meta;

/// Returns how many groups a DisaggregatedSet's child LeaderWorkerSet was meant to have while its
/// revision was the newest. A rollout lowers the child's `spec.replicas`, but not this number.
///
/// Like `spec.replicas`, a valid value is a non-negative 32-bit signed integer.
pub fn initial_replicas(child: &Meta) -> Option<u32> {
    let value = child.annotation(ds_annotation::INITIAL_REPLICAS);
    let replicas: i32 = value.parse().ok()?;
    u32::try_from(replicas).ok()
}

/// Encodes the `initial-replicas` annotation: the number of groups that a DisaggregatedSet's
/// LeaderWorkerSet has when no rollout is scaling it.
pub fn encode_initial_replicas(replicas: u64) -> Annotation {
    (ds_annotation::INITIAL_REPLICAS, replicas.to_string())
}

/// Returns the `content-hash` annotation of a DisaggregatedSet's LeaderWorkerSet or
/// ControllerRevision: the hash of the roles from which the object was created.
pub fn content_hash(object: &Meta) -> Option<&str> {
    object.annotations.get(ds_annotation::CONTENT_HASH)
}

/// Encodes the hash of a DisaggregatedSet's roles as an annotation.
pub fn encode_content_hash(hash: &str) -> Annotation {
    (ds_annotation::CONTENT_HASH, hash.to_owned())
}

/// Returns the creation time of a child LeaderWorkerSet. For a child that was copied from another
/// slice, returns that of the original.
///
/// Revisions are ordered by this time. If a recent copy of an old revision counted as new, the
/// rollout would be mistaken for a rollback.
pub fn original_created(child: &Meta) -> Option<Timestamp> {
    let value = child.annotation(ds_annotation::ORIGINAL_CREATED);
    value.parse().ok().or(child.creation_timestamp)
}

/// Encodes the annotation that gives a LeaderWorkerSet, copied from another slice, the creation
/// time of its original.
pub fn encode_original_created(time: Timestamp) -> Annotation {
    (ds_annotation::ORIGINAL_CREATED, time.to_string())
}

/// Returns whether upstream has marked a child's revision as the baseline of a canary.
pub fn is_canary_baseline(child: &Meta) -> bool {
    child.annotation(ds_annotation::CANARY_STABLE) == "true"
}

/// Returns the last recorded `maxUnavailable` of each `role` or `role/subRole`, in groups. Negative
/// values are left out, and malformed JSON gives an empty map.
pub fn max_unavailable(ds: &Meta) -> BTreeMap<String, u64> {
    let value = ds.annotation(ds_annotation::MAX_UNAVAILABLE);
    let entries: BTreeMap<String, i32> = serde_json::from_str(value).unwrap_or_default();
    entries
        .into_iter()
        .filter_map(|(role, groups)| Some((role, groups.try_into().ok()?)))
        .collect()
}

/// Encodes the `maxUnavailable` of each role as an annotation with a JSON object.
pub fn encode_max_unavailable(by_role: &BTreeMap<String, u64>) -> Annotation {
    (ds_annotation::MAX_UNAVAILABLE, json!(by_role).to_string())
}

/// Returns whether a DisaggregatedSet has the `revision-hash-version` annotation. The value is not
/// checked, because only one hash version writes the annotation.
pub fn has_hash_version(ds: &Meta) -> bool {
    ds.annotations
        .get(ds_annotation::REVISION_HASH_VERSION)
        .is_some()
}

/// Encodes the `revision-hash-version` annotation with the current version.
pub fn encode_hash_version() -> Annotation {
    (ds_annotation::REVISION_HASH_VERSION, "v2".to_owned())
}

/// Returns whether the user has paused the rollouts of a DisaggregatedSet.
pub fn is_ds_paused(ds: &Meta) -> bool {
    ds.annotation(ds_annotation::PAUSED) == "true"
}

/// Encodes the annotation that pauses the rollouts of a DisaggregatedSet.
pub fn encode_ds_paused() -> Annotation {
    (ds_annotation::PAUSED, "true".to_owned())
}
