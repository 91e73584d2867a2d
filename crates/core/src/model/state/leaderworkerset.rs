//! The state on a LeaderWorkerSet, and on its leader workload, ControllerRevisions and claims.

use jiff::Timestamp;
use lws_api::names::annotation;

use super::Annotation;
use crate::model::Meta;

/// Returns `spec.replicas` of the LeaderWorkerSet as of the last write of its leader workload. The
/// workload's own replica count can include surge groups.
pub fn applied_replicas(workload: &Meta) -> Option<u32> {
    workload.annotation(annotation::REPLICAS).parse().ok()
}

/// Encodes [`applied_replicas`].
pub fn encode_applied_replicas(replicas: u32) -> Annotation {
    (annotation::REPLICAS, replicas.to_string())
}

/// Returns the number of groups before the rollout of a leader workload.
pub fn rollout_baseline(workload: &Meta) -> Option<u32> {
    let value = workload.annotation(annotation::ROLLOUT_BASELINE);
    value.parse().ok()
}

/// Encodes [`rollout_baseline`].
pub fn encode_rollout_baseline(groups: u32) -> Annotation {
    (annotation::ROLLOUT_BASELINE, groups.to_string())
}

/// Returns the number of groups that a leader workload has added so that others can be evicted.
/// Its replicas cannot tell, because they also include the surge at the end of a rollout.
pub fn surge_eviction_replicas(workload: &Meta) -> u32 {
    let value = workload.annotation(annotation::SURGE_EVICTION_REPLICAS);
    value.parse().unwrap_or(0)
}

/// Encodes [`surge_eviction_replicas`].
pub fn encode_surge_eviction_replicas(groups: u32) -> Annotation {
    (annotation::SURGE_EVICTION_REPLICAS, groups.to_string())
}

/// Returns whether the user has paused the rollouts of a LeaderWorkerSet.
pub fn is_lws_paused(lws: &Meta) -> bool {
    lws.annotation(annotation::PAUSED) == "true"
}

/// Encodes [`is_lws_paused`].
pub fn encode_lws_paused() -> Annotation {
    (annotation::PAUSED, "true".to_owned())
}

/// Returns whether the last write of a leader workload kept its rollout stopped because of the
/// progress deadline.
pub fn is_rollout_stalled(workload: &Meta) -> bool {
    workload.annotation(annotation::ROLLOUT_STALLED) == "true"
}

/// Encodes [`is_rollout_stalled`].
pub fn encode_rollout_stalled() -> Annotation {
    (annotation::ROLLOUT_STALLED, "true".to_owned())
}

/// Returns the number of groups that the ReplicaSets without a ready group had before the scale-up
/// of a stopped rollout, until the leader Deployment has completed that scale-up.
/// If all have a ready group, it is the number that the new one had.
pub fn unready_limit(deployment: &Meta) -> Option<u32> {
    let value = deployment.annotation(annotation::ROLLOUT_UNREADY_LIMIT);
    value.parse().ok()
}

/// Encodes [`unready_limit`].
pub fn encode_unready_limit(groups: u32) -> Annotation {
    (annotation::ROLLOUT_UNREADY_LIMIT, groups.to_string())
}

/// Returns the generation that the LeaderWorkerSet had when the controller last restored the pod
/// template of its leader workload.
pub fn restored_generation(workload: &Meta) -> Option<i64> {
    let value = workload.annotation(annotation::TEMPLATE_RESTORED);
    value.split_once('/')?.0.parse().ok()
}

/// Encodes [`restored_generation`], followed by the generation of the workload, which makes the
/// value differ from the previous one.
pub fn encode_restoration(lws: &Meta, workload: &Meta) -> Annotation {
    let value = format!("{}/{}", lws.generation, workload.generation);
    (annotation::TEMPLATE_RESTORED, value)
}

/// Returns the stored result of [`encode_restoration`], if there is one.
pub fn copy_restoration(workload: &Meta) -> Option<Annotation> {
    let value = workload.annotations.get(annotation::TEMPLATE_RESTORED)?;
    Some((annotation::TEMPLATE_RESTORED, value.to_owned()))
}

/// Returns whether the data of a ControllerRevision includes `placementPolicy` if one was set.
pub fn records_placement(revision: &Meta) -> bool {
    revision.annotation(annotation::PLACEMENT_RECORDED) == "true"
}

/// Encodes [`records_placement`].
pub fn encode_records_placement() -> Annotation {
    (annotation::PLACEMENT_RECORDED, "true".to_owned())
}

/// Returns whether `set`, a LeaderWorkerSet or DisaggregatedSet, has marked a claim for deletion
/// on scale-down. The value is its UID, so a later set of the same name does not inherit the mark.
pub fn is_deleted_when_scaled(claim: &Meta, set: &Meta) -> bool {
    claim.annotation(annotation::DELETE_WHEN_SCALED) == set.uid.as_str()
}

/// Encodes [`is_deleted_when_scaled`].
pub fn encode_deleted_when_scaled(set: &Meta) -> Annotation {
    (annotation::DELETE_WHEN_SCALED, set.uid.to_string())
}

/// Returns whether a claim has received the labels of its template. As in a StatefulSet, that
/// happens once, so users can change them afterwards.
pub fn is_template_labeled(claim: &Meta) -> bool {
    claim.annotation(annotation::TEMPLATE_LABELED) == "true"
}

/// Encodes [`is_template_labeled`].
pub fn encode_template_labeled() -> Annotation {
    (annotation::TEMPLATE_LABELED, "true".to_owned())
}

/// Encodes the time at which a workload's controller was asked to retry the creation of its pods.
pub fn encode_create_retry(time: Timestamp) -> Annotation {
    (annotation::CREATE_RETRY, time.to_string())
}
