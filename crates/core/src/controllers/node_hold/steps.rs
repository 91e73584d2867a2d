//! Builders for the writes of a hold. All of them tolerate a failure.

use serde_json::{Value, json};

use super::HeldRank;
use crate::model::{Kind, Lws, Pod, Target};
use crate::plan::{Intent, OnError, Precondition, Propagation, Reason, Step};

/// Builds the handover of a rank to `pod`. The nomination comes first, so that the node is never
/// without a reservation.
pub(crate) fn hand_over(rank: &HeldRank, pod: &Pod) -> Vec<Step> {
    let mut steps = Vec::new();
    if pod.nominated_node != rank.node {
        steps.push(nominate(pod, Some(&rank.node), Reason::NodeHandedOver));
    }
    if let Some(placeholder) = &rank.placeholder {
        steps.push(delete_placeholder(placeholder, Reason::NodeHandedOver));
    }
    steps
}

/// Removes the nomination of a pod. The scheduler does that only for a pod that it has tried to
/// place, and not always then.
pub(crate) fn clear_nomination(pod: &Pod) -> Step {
    nominate(pod, None, Reason::NodeReleased)
}

fn nominate(pod: &Pod, node: Option<&str>, reason: Reason) -> Step {
    let intent = Intent::patch_status(
        Target::of(Kind::Pod, &pod.meta),
        Precondition::same_object(&pod.meta),
        nomination(node),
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
