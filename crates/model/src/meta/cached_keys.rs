//! The label and annotation keys that the cache keeps.

use lws_api::names::{annotation, ds_label, label};

pub(crate) fn is_cached_key(key: &str) -> bool {
    key.starts_with("leaderworkerset.sigs.k8s.io/")
        || key.starts_with("disaggregatedset.x-k8s.io/")
        || key == annotation::CHANGE_CAUSE
        || key == annotation::POD_DELETION_COST
        || key == annotation::VOLCANO_GROUP_NAME
        || annotation::DELEGATION.contains(&key)
        || key == label::POD_TEMPLATE_HASH
        || key == label::CONTROLLER_REVISION_HASH
}

/// Frequent label keys, annotation keys and kinds. Cached objects share these strings to save
/// memory.
pub(crate) const INTERNED: &[&str] = &[
    label::NAME,
    label::WORKER_INDEX,
    label::GROUP_INDEX,
    label::GROUP_KEY,
    label::REVISION,
    label::ROLE,
    label::SUBGROUP_INDEX,
    label::SUBGROUP_KEY,
    ds_label::NAME,
    ds_label::ROLE,
    ds_label::SLICE,
    ds_label::REVISION,
    ds_label::SUBROLE,
    label::POD_TEMPLATE_HASH,
    label::CONTROLLER_REVISION_HASH,
    annotation::SIZE,
    annotation::LEADER_NAME,
    annotation::LEADER_ADDRESS,
    annotation::WORKER_UIDS,
    annotation::WORKER_UIDS_LEADER,
    annotation::SUBGROUP_SIZE,
    annotation::SUBGROUP_POLICY_TYPE,
    annotation::EXCLUSIVE_TOPOLOGY,
    annotation::REPLICAS,
    annotation::GROUP_IDENTITY,
    annotation::VOLCANO_GROUP_NAME,
    "apps/v1",
    "v1",
    "Pod",
    "StatefulSet",
    "ReplicaSet",
    "Deployment",
    "LeaderWorkerSet",
    "leaderworkerset.x-k8s.io/v1",
    "DisaggregatedSet",
    "disaggregatedset.x-k8s.io/v1",
];
