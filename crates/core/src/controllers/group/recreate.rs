//! Takes a failed group down, with the shorter grace period of a crash.

use serde_json::json;

use super::context::GroupContext;
use super::steps;
use crate::controllers::removal::Removal;
use crate::model::{Kind, Pod};
use crate::plan::{Intent, OnError, PodFailureKind, Propagation, Reason, RecordedFailure, Step};

/// Builds the `removal` of a group in which a pod failed.
///
/// After a crash, `failurePolicy.crashGracePeriodSeconds` shortens the grace period of the pods. A
/// second deletion does not shorten a termination that the kubelet has started, so the workers are
/// then deleted before their leader, whose deletion starts the garbage collector. Test:
/// `crash_deletes_workers_first_and_never_extends_a_grace_period`.
pub(super) fn after_failure(group: &GroupContext<'_>, removal: &Removal<'_>) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut leader_grace_period = None;
    if let Some(seconds) = crash_grace_period(group) {
        let is_longer =
            |pod: &Pod| pod.grace_period_seconds > seconds && !pod.meta.is_terminating();
        let workers: Vec<_> = group
            .members()
            .filter(|pod| !pod.is_leader() && is_longer(pod))
            .collect();
        if !workers.is_empty() {
            steps.extend(shorten_replacements(group, seconds));
        }
        for pod in workers {
            let delete = Intent::delete_pod(pod, Propagation::Background, Some(seconds));
            steps.push(Step::new(Reason::GroupCrashed, delete));
        }
        if is_longer(group.leader) {
            leader_grace_period = Some(seconds);
        }
    }
    steps.extend(removal.steps_with_grace_period(group.lws, &[group.leader], leader_grace_period));
    steps
}

/// Returns the grace period of the failure policy, in seconds, if a container has crashed. Test:
/// `crash_during_the_backoff_of_an_eviction_changes_neither_count_nor_grace_period`.
fn crash_grace_period(group: &GroupContext<'_>) -> Option<u32> {
    let policy = group.lws.spec.failure_policy.as_ref()?;
    let seconds = policy.crash_grace_period_seconds()?;
    if RecordedFailure::read(group.leader)?.cause.kind != PodFailureKind::Restarted {
        return None;
    }
    Some(seconds.unsigned_abs())
}

/// Shortens the grace period in the worker StatefulSet's template, because it may replace deleted
/// workers before the leader is deleted. `OnDelete` keeps this change from starting a rolling
/// update. Test: `only_longer_grace_periods_are_shortened`.
fn shorten_replacements(group: &GroupContext<'_>, seconds: u32) -> Option<Step> {
    let sts = group.snapshot.owned_worker_sts()?;
    let body = json!({"spec": {
        "updateStrategy": {"type": "OnDelete", "rollingUpdate": null},
        "template": {"spec": {"terminationGracePeriodSeconds": seconds}},
    }});
    let step = steps::patch(Kind::StatefulSet, &sts.meta, body, Reason::GroupCrashed);
    // An admission policy that rejects the patch must not prevent the recovery. Test:
    // `recreation_continues_if_the_grace_period_cannot_be_shortened`.
    Some(step.on_error(OnError::Continue))
}
