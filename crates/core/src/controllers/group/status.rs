//! The `group-ready` readiness gate of Hash leaders.
//!
//! The leader Deployment only observes leaders. The gate keeps a leader unready until its workers
//! are ready, so that the Deployment paces a rollout by whole groups.

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::GROUP_READY;
use serde_json::json;

use super::{Group, steps, workers};
use crate::model::{Kind, StatefulSet};
use crate::plan::{Intent, Plan, Reason, Step, Subresource};

/// Updates the condition if it differs from the readiness of the workers.
pub(super) fn sync(group: &Group<'_>, now: Timestamp, plan: &mut Plan) {
    match group.lws.spec.group_identity() {
        GroupIdentity::Ordinal => return,
        GroupIdentity::Hash => {}
    }
    // A leader without workers has no readiness gate.
    if group.size() == 1 {
        return;
    }
    let workers = group
        .snapshot
        .worker_sts
        .as_ref()
        .filter(|sts| sts.meta.is_controlled_by(&group.leader.meta.uid));
    let is_created = workers::creates_sts(plan);
    let stored = group.leader.group_ready;
    let is_ready = match workers {
        Some(sts) => sts.is_ready(),
        // The StatefulSet may just be missing from the cache, so check the pods.
        None => stored == Some(true) && are_workers_ready(group),
    };
    match (stored, workers) {
        (Some(stored), _) if stored == is_ready => return,
        // The condition is first written when the workers are created.
        (None, None) if !is_created => return,
        (Some(true), Some(sts)) => plan.steps.push(confirm(group, sts)),
        _ => {}
    }
    plan.steps.push(write(group, is_ready, now));
}

fn are_workers_ready(group: &Group<'_>) -> bool {
    let workers = group
        .snapshot
        .workers
        .iter()
        .filter(|pod| group.snapshot.has_worker_name(pod));
    let ready = workers.filter(|pod| pod.ready && !pod.meta.is_terminating());
    usize::try_from(group.size()).is_ok_and(|size| ready.count() + 1 >= size)
}

/// Builds the step that ends the reconcile if the evidence of unreadiness is stale. A manager that
/// has just started may see a worker as it was before it became ready.
fn confirm(group: &Group<'_>, sts: &StatefulSet) -> Step {
    let mut workers = group.snapshot.workers.iter();
    let unready =
        workers.find(|pod| pod.meta.is_controlled_by(&sts.meta.uid) && !pod.is_running_and_ready());
    let intent = match unready {
        Some(pod) => Intent::assert_unchanged(Kind::Pod, &pod.meta, Subresource::None),
        None => Intent::assert_unchanged(Kind::StatefulSet, &sts.meta, Subresource::None),
    };
    Step::new(Reason::WorkersUnready, intent)
}

fn write(group: &Group<'_>, is_ready: bool, now: Timestamp) -> Step {
    let (status, reason) = if is_ready {
        ("True", "WorkerStatefulSetReady")
    } else {
        ("False", "WorkerStatefulSetNotReady")
    };
    // A stale snapshot must not mark a serving group as unready.
    let fence = (!is_ready).then(|| group.leader.meta.resource_version.clone());
    let intent = Intent::SetCondition {
        target: steps::pod(group.leader),
        uid: group.leader.meta.uid.clone(),
        resource_version: fence,
        condition: json!({
            "type": GROUP_READY,
            "status": status,
            "reason": reason,
            "lastTransitionTime": now.to_string(),
        }),
    };
    Step::new(Reason::GroupReadyDiffers, intent)
}
