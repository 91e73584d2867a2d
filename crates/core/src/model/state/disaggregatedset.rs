//! The state on a DisaggregatedSet, its children and its ControllerRevisions.

use std::collections::BTreeMap;

use jiff::Timestamp;
use lws_api::names::ds_annotation;
use serde_json::json;

use super::Annotation;
use crate::model::Meta;

/// Returns the desired replicas of a child's role while the child's revision was the current one.
/// A rollout lowers the child's `spec.replicas`, but not this number.
///
/// Like `spec.replicas`, a valid value is a non-negative 32-bit signed integer.
pub fn initial_replicas(child: &Meta) -> Option<u32> {
    let value = child.annotation(ds_annotation::INITIAL_REPLICAS);
    let replicas: i32 = value.parse().ok()?;
    u32::try_from(replicas).ok()
}

/// Encodes [`initial_replicas`].
pub fn encode_initial_replicas(replicas: u64) -> Annotation {
    (ds_annotation::INITIAL_REPLICAS, replicas.to_string())
}

/// Returns the hash of the roles that a child or ControllerRevision was created or adopted for.
pub fn content_hash(object: &Meta) -> Option<&str> {
    object.annotations.get(ds_annotation::CONTENT_HASH)
}

/// Encodes [`content_hash`].
pub fn encode_content_hash(hash: &str) -> Annotation {
    (ds_annotation::CONTENT_HASH, hash.to_owned())
}

/// Returns the creation time of a child, or for a copy that of its original. Revisions are ordered
/// by it, so a late copy of an old revision must not make the target look like a rollback.
pub fn original_created(child: &Meta) -> Option<Timestamp> {
    let value = child.annotation(ds_annotation::ORIGINAL_CREATED);
    value.parse().ok().or(child.creation_timestamp)
}

/// Encodes [`original_created`].
pub fn encode_original_created(time: Timestamp) -> Annotation {
    (ds_annotation::ORIGINAL_CREATED, time.to_string())
}

/// Returns the last `maxUnavailable`, in groups, by `role` or `role/subRole`. Malformed JSON has no
/// entries, and negative values are left out.
pub fn max_unavailable(ds: &Meta) -> BTreeMap<String, u64> {
    let value = ds.annotation(ds_annotation::MAX_UNAVAILABLE);
    let entries: BTreeMap<String, i32> = serde_json::from_str(value).unwrap_or_default();
    entries
        .into_iter()
        .filter_map(|(role, groups)| Some((role, groups.try_into().ok()?)))
        .collect()
}

/// Encodes [`max_unavailable`] as a JSON object.
pub fn encode_max_unavailable(by_role: &BTreeMap<String, u64>) -> Annotation {
    (ds_annotation::MAX_UNAVAILABLE, json!(by_role).to_string())
}

/// Returns whether a DisaggregatedSet names a version of the revision hash. Any value counts,
/// because only one version has a name.
pub fn has_hash_version(ds: &Meta) -> bool {
    ds.annotations
        .get(ds_annotation::REVISION_HASH_VERSION)
        .is_some()
}

/// Encodes [`has_hash_version`] as the current version.
pub fn encode_hash_version() -> Annotation {
    (ds_annotation::REVISION_HASH_VERSION, "v2".to_owned())
}

/// Returns whether the user has paused the rollouts of a DisaggregatedSet.
pub fn is_ds_paused(ds: &Meta) -> bool {
    ds.annotation(ds_annotation::PAUSED) == "true"
}

/// Encodes [`is_ds_paused`].
pub fn encode_ds_paused() -> Annotation {
    (ds_annotation::PAUSED, "true".to_owned())
}
