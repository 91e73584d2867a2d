//! Applies `failurePolicy.terminationGracePeriodSeconds` to a group in which a container crashed.
//!
//! A second deletion does not shorten a termination that the kubelet has started. The workers are
//! therefore deleted before their leader, whose deletion starts the garbage collector.

use serde_json::json;

use super::decision::Decision;
use super::{Group, steps};
use crate::model::{Kind, Pod};
use crate::plan::{CauseEvent, Intent, OnError, Plan, Propagation, Reason, Step};

/// Applies the failure policy's grace period to the planned deletion of a crashed group's leader,
/// and inserts deletions of the workers before it. A shorter grace period is never extended.
pub(super) fn shorten(group: &Group<'_>, plan: &mut Plan) {
    let Some(seconds) = period(group) else { return };
    let is_longer = |pod: &Pod| pod.grace_period_seconds > seconds && !pod.meta.is_terminating();
    for mut step in std::mem::take(&mut plan.steps) {
        if let Intent::Delete {
            uid,
            grace_period_seconds,
            ..
        } = &mut step.intent
            && *uid == group.leader.meta.uid
            && !group.leader.meta.is_terminating()
        {
            *grace_period_seconds = is_longer(group.leader).then_some(seconds);
            let workers = || {
                group
                    .members()
                    .filter(|pod| !pod.is_leader() && is_longer(pod))
            };
            if workers().next().is_some() {
                plan.steps.extend(shorten_replacements(group, seconds));
            }
            plan.steps
                .extend(workers().map(|pod| delete_worker(pod, seconds)));
        }
        plan.steps.push(step);
    }
}

fn period(group: &Group<'_>) -> Option<u32> {
    let seconds = group
        .lws
        .spec
        .failure_policy
        .as_ref()?
        .termination_grace_period_seconds?;
    let has_crashed = Decision::read(group.leader)?.cause.event == CauseEvent::Restarted;
    // With 0, the pods would be removed while their containers still run.
    has_crashed.then_some(seconds.max(1).unsigned_abs())
}

/// Shortens the grace period in the worker StatefulSet's template, because it may replace deleted
/// workers before the leader is deleted. `OnDelete` keeps this change from starting a rolling
/// update.
fn shorten_replacements(group: &Group<'_>, seconds: u32) -> Option<Step> {
    let sts = group.snapshot.owned_worker_sts()?;
    let body = json!({"spec": {
        "updateStrategy": {"type": "OnDelete", "rollingUpdate": null},
        "template": {"spec": {"terminationGracePeriodSeconds": seconds}},
    }});
    let step = steps::patch(Kind::StatefulSet, &sts.meta, body, Reason::GroupCrashed);
    // An admission policy that rejects the patch must not prevent the recovery.
    Some(step.on_error(OnError::Continue))
}

fn delete_worker(pod: &Pod, seconds: u32) -> Step {
    let intent = Intent::Delete {
        target: steps::pod(pod),
        uid: pod.meta.uid.clone(),
        resource_version: None,
        propagation: Propagation::Background,
        grace_period_seconds: Some(seconds),
    };
    Step::new(Reason::GroupCrashed, intent)
}
