//! Maintains the `group-ready` condition of the pods that list it as a readiness gate.
//!
//! The gate keeps an incomplete group out of the endpoints of Services. Leaders with
//! `groupIdentity: Hash` always have it, so that their Deployment paces a rollout by whole groups.
//!
//! A gate is *open* while its condition is True, and *closed* otherwise.

use jiff::Timestamp;
use lws_api::names::GROUP_READY;
use serde_json::json;

use super::context::GroupContext;
use super::node_loss::LostPod;
use super::snapshot::GroupSnapshot;
use crate::model::membership::{is_leader, is_worker};
use crate::model::{Kind, Pod, StatefulSet, Target};
use crate::plan::{Intent, Precondition, Reason, Step, Subresource};

/// Updates the conditions that differ from the readiness of the group. `creates_workers` says
/// whether the same reconcile creates the worker StatefulSet.
pub(super) fn sync(group: &GroupContext<'_>, creates_workers: bool, now: Timestamp) -> Vec<Step> {
    let (snapshot, leader) = (group.snapshot, group.leader);
    let sts = snapshot.owned_worker_sts();
    if !can_serve(snapshot) {
        let mut steps = close_if_broken(snapshot, now);
        // An absent condition also closes the gate, so only the leader gets an initial value. With
        // `groupIdentity: Ordinal`, that waits for the next reconcile, because this one may remove
        // the scheduling gate and so change the resourceVersion.
        let has_workers = sts.is_some() || (leader.is_hash() && creates_workers);
        if leader.has_group_gate && leader.group_ready.is_none() && has_workers {
            steps.push(set_condition(leader, false, now));
        }
        return steps;
    }
    // The workers of a previous leader have the same names, so only owned ones can open a gate. An
    // open gate does not depend on owners, which may be uncached or awaiting adoption.
    let is_owned = |pod: &Pod| sts.is_some_and(|sts| pod.meta.is_controlled_by(&sts.meta.uid));
    if !named_workers(snapshot).all(is_owned) {
        return Vec::new();
    }
    // The leader is last, because its readiness lets a rollout continue. Only the leader's gate
    // waits for a rolling update of the worker StatefulSet, because that update cannot proceed
    // until the workers are ready.
    let mut pods: Vec<&Pod> = named_workers(snapshot).collect();
    if sts.is_none_or(StatefulSet::has_one_revision) {
        pods.push(leader);
    }
    pods.into_iter()
        .filter(|pod| pod.has_group_gate && pod.group_ready != Some(true))
        .map(|pod| set_condition(pod, true, now))
        .collect()
}

/// Closes the open gates of a group that cannot serve, even if its leader is terminating or gone.
pub(super) fn close_if_broken(snapshot: &GroupSnapshot, now: Timestamp) -> Vec<Step> {
    let Some(lws) = snapshot.owning_lws() else {
        return Vec::new();
    };
    // A terminating pod has already left the endpoints.
    let open: Vec<_> = snapshot
        .pods()
        .filter(|pod| pod.has_group_gate && pod.group_ready == Some(true))
        .filter(|pod| !pod.meta.is_terminating())
        .filter(|pod| is_leader(lws, &pod.meta) || is_worker(lws, &pod.meta))
        .collect();
    if open.is_empty() || can_serve(snapshot) {
        return Vec::new();
    }
    let mut steps = Vec::from_iter(verify_unready(snapshot, &open));
    steps.extend(open.iter().map(|pod| set_condition(pod, false, now)));
    steps
}

/// Returns whether the group has a leader and [can serve](crate::model::GroupView::can_serve).
fn can_serve(snapshot: &GroupSnapshot) -> bool {
    let Some(group) = snapshot.view() else {
        return false;
    };
    let is_on_lost_node = |pod: &Pod| snapshot.lost_nodes.get(pod).is_some();
    group.can_serve(&snapshot.workers, is_on_lost_node)
}

/// Returns the pods that have the name of one of the leader's workers, whatever their owner.
fn named_workers(snapshot: &GroupSnapshot) -> impl Iterator<Item = &Pod> {
    let workers = snapshot.workers.iter().map(|pod| &**pod);
    workers.filter(|pod| snapshot.has_worker_name(pod))
}

/// Builds the step that aborts the reconcile if the cached pod or node that makes the group unready
/// is stale. A manager that has just started may see a pod or node as it was before it became
/// ready.
fn verify_unready(snapshot: &GroupSnapshot, open: &[&Pod]) -> Option<Step> {
    let leader = snapshot.leader.as_deref()?;
    let members = || std::iter::once(leader).chain(named_workers(snapshot));
    // A terminating pod needs no check, because a deletion cannot be undone.
    if members().any(|pod| pod.meta.is_terminating()) {
        return None;
    }
    let Some(unready) = members().find(|pod| !pod.is_running_and_ready_without_group()) else {
        let lost = members().find_map(|pod| LostPod::find(snapshot, pod))?;
        return Some(lost.verify_node());
    };
    // The first write already has a precondition on its own pod.
    if open.first()?.key() == unready.key() {
        return None;
    }
    let intent = Intent::assert_unchanged(Kind::Pod, &unready.meta, Subresource::None);
    Some(Step::new(Reason::WorkersUnready, intent))
}

fn set_condition(pod: &Pod, is_ready: bool, now: Timestamp) -> Step {
    let (status, reason) = if is_ready {
        ("True", "WorkerStatefulSetReady")
    } else {
        ("False", "WorkerStatefulSetNotReady")
    };
    // A stale snapshot must not mark a serving group as unready.
    let precondition = if is_ready {
        Precondition::same_object(&pod.meta)
    } else {
        Precondition::unchanged(&pod.meta)
    };
    let condition = json!({
        "type": GROUP_READY,
        "status": status,
        "reason": reason,
        "lastTransitionTime": now.to_string(),
    });
    let intent = Intent::set_condition(Target::of(Kind::Pod, &pod.meta), precondition, condition);
    Step::new(Reason::GroupReadyDiffers, intent)
}
