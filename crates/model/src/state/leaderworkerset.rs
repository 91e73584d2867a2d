//! The annotations on a LeaderWorkerSet, its ControllerRevisions, its volume claims and its *leader
//! workload* (the StatefulSet or Deployment of the leader pods).

use jiff::Timestamp;
use lws_api::names::annotation;

use super::Annotation;
use crate::Meta;

/// Returns the `spec.replicas` that the LeaderWorkerSet had when lws last wrote the leaders'
/// StatefulSet or Deployment. That workload's own replica count can also include surge groups.
pub fn applied_replicas(workload: &Meta) -> Option<u32> {
    workload.annotation(annotation::REPLICAS).parse().ok()
}

/// Encodes the set's `spec.replicas` as an annotation for the leaders' StatefulSet or Deployment.
pub fn encode_applied_replicas(replicas: u32) -> Annotation {
    (annotation::REPLICAS, replicas.to_string())
}

/// Returns the number of groups before the current rollout, from the leaders' StatefulSet or
/// Deployment.
pub fn rollout_baseline(workload: &Meta) -> Option<u32> {
    let value = workload.annotation(annotation::ROLLOUT_BASELINE);
    value.parse().ok()
}

/// Encodes the number of groups before the rollout as an annotation.
pub fn encode_rollout_baseline(groups: u32) -> Annotation {
    (annotation::ROLLOUT_BASELINE, groups.to_string())
}

/// Returns how many surge groups the leaders' StatefulSet or Deployment runs to replace groups that
/// are being evicted. Its replica count does not show this, because a rollout adds surge groups
/// too.
pub fn surge_eviction_replicas(workload: &Meta) -> u32 {
    let value = workload.annotation(annotation::SURGE_EVICTION_REPLICAS);
    value.parse().unwrap_or(0)
}

/// Encodes the annotation that says how many groups run beyond `spec.replicas` to replace groups
/// that are being evicted.
pub fn encode_surge_eviction_replicas(groups: u32) -> Annotation {
    (annotation::SURGE_EVICTION_REPLICAS, groups.to_string())
}

/// Returns whether the user has paused the rollouts of a LeaderWorkerSet.
pub fn is_lws_paused(lws: &Meta) -> bool {
    lws.annotation(annotation::PAUSED) == "true"
}

/// Encodes the annotation that pauses the rollouts of a LeaderWorkerSet.
pub fn encode_lws_paused() -> Annotation {
    (annotation::PAUSED, "true".to_owned())
}

/// Returns whether the rollout was stopped for missing `progressDeadlineSeconds` when lws last
/// wrote the leaders' StatefulSet or Deployment.
pub fn is_rollout_stalled(workload: &Meta) -> bool {
    workload.annotation(annotation::ROLLOUT_STALLED) == "true"
}

/// Encodes the annotation which says that a rollout is stopped for missing its progress deadline.
pub fn encode_rollout_stalled() -> Annotation {
    (annotation::ROLLOUT_STALLED, "true".to_owned())
}

/// Returns the total size to which lws shrinks the ReplicaSets without a ready group, after a
/// scale-up during a paused or stalled rollout.
///
/// Kubernetes spreads a scale-up over all ReplicaSets, but the added groups should go to one that
/// works. So the limit is the size before the scale-up. If every ReplicaSet has a ready group, the
/// limit applies to the new ReplicaSet instead. The annotation is removed once the scale-up is
/// complete.
pub fn unready_limit(deployment: &Meta) -> Option<u32> {
    let value = deployment.annotation(annotation::ROLLOUT_UNREADY_LIMIT);
    value.parse().ok()
}

/// Encodes the annotation that limits the total size of the ReplicaSets without a ready group. See
/// [`unready_limit`].
pub fn encode_unready_limit(groups: u32) -> Annotation {
    (annotation::ROLLOUT_UNREADY_LIMIT, groups.to_string())
}

/// Returns the generation that the LeaderWorkerSet had when lws last overwrote the pod template of
/// the leaders' StatefulSet or Deployment to restore it.
pub fn restored_generation(workload: &Meta) -> Option<i64> {
    let value = workload.annotation(annotation::TEMPLATE_RESTORED);
    value.split_once('/')?.0.parse().ok()
}

/// Encodes the annotation which records that lws has restored the pod template of `workload`. The
/// value is `<set generation>/<workload generation>`, so it changes with each restoration.
pub fn encode_restoration(lws: &Meta, workload: &Meta) -> Annotation {
    let value = format!("{}/{}", lws.generation, workload.generation);
    (annotation::TEMPLATE_RESTORED, value)
}

/// Returns the workload's `template-restored` annotation unchanged, if it has one.
pub fn copy_restoration(workload: &Meta) -> Option<Annotation> {
    let value = workload.annotations.get(annotation::TEMPLATE_RESTORED)?;
    Some((annotation::TEMPLATE_RESTORED, value.to_owned()))
}

/// Returns whether a ControllerRevision is known to include the set's `placementPolicy`. A revision
/// without this annotation may omit the field although it was set.
pub fn records_placement(revision: &Meta) -> bool {
    revision.annotation(annotation::PLACEMENT_RECORDED) == "true"
}

/// Encodes the annotation which says that a ControllerRevision includes `placementPolicy`.
pub fn encode_records_placement() -> Annotation {
    (annotation::PLACEMENT_RECORDED, "true".to_owned())
}

/// Returns whether `set`, a LeaderWorkerSet or DisaggregatedSet, has annotated a volume claim for
/// deletion on scale-down. The value is the set's UID, so it does not apply to a later set of the
/// same name.
pub fn is_deleted_when_scaled(claim: &Meta, set: &Meta) -> bool {
    claim.annotation(annotation::DELETE_WHEN_SCALED) == set.uid.as_str()
}

/// Encodes the annotation that lets a scale-down of `set` delete a volume claim.
pub fn encode_deleted_when_scaled(set: &Meta) -> Annotation {
    (annotation::DELETE_WHEN_SCALED, set.uid.to_string())
}

/// Returns whether a later rollout of the DisaggregatedSet `set` may delete a volume claim of an
/// earlier revision. A claim that the set adopted without this annotation stays.
pub fn is_deleted_when_replaced(claim: &Meta, set: &Meta) -> bool {
    claim.annotation(annotation::DELETE_WHEN_REPLACED) == set.uid.as_str()
}

/// Encodes the annotation that lets later rollouts of `set` delete a volume claim.
pub fn encode_deleted_when_replaced(set: &Meta) -> Annotation {
    (annotation::DELETE_WHEN_REPLACED, set.uid.to_string())
}

/// Returns whether lws has copied the labels of a volume claim template to this claim. As in a
/// StatefulSet, the labels are copied only once, so users can change them afterwards.
pub fn is_template_labeled(claim: &Meta) -> bool {
    claim.annotation(annotation::TEMPLATE_LABELED) == "true"
}

/// Encodes the annotation which says that a volume claim has received the labels of its template.
pub fn encode_template_labeled() -> Annotation {
    (annotation::TEMPLATE_LABELED, "true".to_owned())
}

/// Encodes the `create-retry` annotation. Changing it makes the workload's controller retry the
/// creation of its pods.
pub fn encode_create_retry(time: Timestamp) -> Annotation {
    (annotation::CREATE_RETRY, time.to_string())
}
