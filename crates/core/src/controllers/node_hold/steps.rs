//! Builders for the writes of a hold. All of them tolerate a failure.

use lws_api::names::label;
use serde_json::{Value, json};

use super::observed::HeldRank;
use crate::model::{Kind, Lws, Pod, Target};
use crate::plan::{Intent, OnError, Precondition, Propagation, Reason, Step};

/// Builds the handover of a rank to `pod`. The nomination comes first, so that the node is never
/// without a reservation.
pub(crate) fn hand_over(rank: &HeldRank, pod: &Pod) -> Vec<Step> {
    let mut steps = Vec::new();
    if pod.nominated_node != rank.node {
        // Only the manager ends a nomination, so this restores the label of its watch in case the
        // pod has just lost it. Once the pod is nominated, admission protects that label.
        let mut patch = json!({"metadata": {"labels": {label::NAME: pod.meta.label(label::NAME)}}});
        json_patch::merge(&mut patch, &nomination(Some(&rank.node)));
        steps.push(patch_status(pod, patch, Reason::NodeHandedOver));
    }
    if let Some(placeholder) = &rank.placeholder {
        // Behind a finalizer, it would keep its nomination and block the successor.
        if !placeholder.meta.finalizers.is_empty() {
            steps.push(clear_nomination(placeholder));
        }
        steps.push(delete_placeholder(placeholder, Reason::NodeHandedOver));
    }
    steps
}

/// Removes the nomination of a pod. The scheduler does that only for a pod that it has tried to
/// place, and not always then.
pub(crate) fn clear_nomination(pod: &Pod) -> Step {
    patch_status(pod, nomination(None), Reason::NodeReleased)
}

fn patch_status(pod: &Pod, patch: Value, reason: Reason) -> Step {
    let intent = Intent::patch_status(
        Target::of(Kind::Pod, &pod.meta),
        Precondition::same_object(&pod.meta),
        patch,
    );
    Step::new(reason, intent).on_error(OnError::Tolerate)
}

/// Returns the merge patch that nominates a pod to `node`, or to none.
pub(super) fn nomination(node: Option<&str>) -> Value {
    json!({"status": {"nominatedNodeName": node}})
}

/// Deletes a placeholder. The API server removes an unscheduled pod without a grace period.
pub(crate) fn delete_placeholder(placeholder: &Pod, reason: Reason) -> Step {
    let intent = Intent::delete_pod(placeholder, Propagation::Background, None);
    Step::new(reason, intent).on_error(OnError::Tolerate)
}

/// Merges `holds` into `status.nodeHolds`. Each hold has its own key, so the patch needs no
/// resourceVersion, and groups that fail together do not conflict.
pub(crate) fn patch_holds(lws: &Lws, holds: Value, reason: Reason) -> Step {
    let intent = Intent::patch_status(
        Target::of(Kind::LeaderWorkerSet, &lws.meta),
        Precondition::same_object(&lws.meta),
        json!({"status": {"nodeHolds": holds}}),
    );
    Step::new(reason, intent).on_error(OnError::Tolerate)
}
