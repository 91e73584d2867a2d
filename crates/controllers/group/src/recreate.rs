//! Deletes the pods of a failed group, with a shorter grace period if the requests that it is
//! serving can no longer finish.

use jiff::Timestamp;
use lws_api::failure::FailureAction;
use lws_model::{Kind, Pod};
use lws_plan::{Intent, OnError, Propagation, Reason, RecordedFailure, Step};
use lws_policies::removal::Removal;
use serde_json::json;

use super::context::GroupContext;
use super::{respond, steps};

/// Builds the steps that delete a group.
///
/// If `failurePolicy.crashGracePeriodSeconds` applies, the workers are deleted before the leader,
/// with that grace period. The garbage collector would give them their full grace period, which
/// cannot be shortened once the kubelet has begun to stop them.
// Test: `crash_deletes_workers_first_and_never_extends_a_grace_period`.
pub(super) fn steps(group: &GroupContext<'_>, removal: &Removal<'_>, now: Timestamp) -> Vec<Step> {
    let mut steps = removal.guards(group.lws);
    let mut leader_grace_period = None;
    if let Some(seconds) = crash_grace_period(group, removal) {
        // Do not shorten the grace period of a pod on a lost node. `forceDeleteAfterSeconds` counts
        // from the end of that period, so the pod would be force-deleted too early.
        // Test: `lost_node_shortens_the_grace_period_of_the_pods_on_other_nodes`.
        let is_shortened = |pod: &Pod| {
            pod.grace_period_seconds > seconds
                && !pod.meta.is_terminating()
                && group.snapshot.lost_nodes.get(pod).is_none()
        };
        let workers: Vec<_> = group
            .members()
            .filter(|pod| !pod.is_leader() && is_shortened(pod))
            .collect();
        if !workers.is_empty() {
            // Store the cause on the leader before deleting the workers. Otherwise, if the manager
            // stopped here and the node returned, the deleted workers would look like a new failure
            // and count as a restart.
            // Test: `interrupted_recreation_is_not_counted_if_the_node_returns`.
            if let Removal::NodeLost(cause, _) = removal {
                let action = FailureAction::RecreateGroupAndIgnoreMaxRestarts;
                steps.push(respond::store_failure(group, action, cause.clone(), now));
            }
            steps.extend(shorten_replacements(group, seconds));
        }
        for pod in workers {
            let delete = Intent::delete_pod(pod, Propagation::Background, Some(seconds));
            steps.push(Step::new(Reason::GroupCrashed, delete));
        }
        if is_shortened(group.leader) {
            leader_grace_period = Some(seconds);
        }
    }
    steps.extend(removal.deletions(group.lws, &[group.leader], leader_grace_period));
    steps
}

/// Returns `crashGracePeriodSeconds` if the group failed by a crash, a missed deadline or a lost
/// node. Returns `None` after a deletion or an eviction, because running requests can then still
/// finish.
// Tests: `grace_period_is_shortened_unless_a_pod_was_deleted_or_evicted`,
// `crash_during_the_backoff_of_an_eviction_changes_neither_count_nor_grace_period`.
fn crash_grace_period(group: &GroupContext<'_>, removal: &Removal<'_>) -> Option<u32> {
    if !removal.may_shorten_grace_period() {
        return None;
    }
    let seconds = group.failure_policy()?.crash_grace_period_seconds()?;
    let recorded = RecordedFailure::read(group.leader).map(|recorded| recorded.cause);
    let cause = recorded.as_ref().or(removal.cause())?;
    cause
        .kind
        .class()
        .ends_requests()
        .then_some(seconds.unsigned_abs())
}

/// Shortens the grace period in the worker StatefulSet's template, because the StatefulSet may
/// replace deleted workers before the leader is deleted. Also sets `OnDelete`, so that this change
/// starts no rolling update.
// Test: `only_longer_grace_periods_are_shortened`.
fn shorten_replacements(group: &GroupContext<'_>, seconds: u32) -> Option<Step> {
    let sts = group.snapshot.owned_worker_sts()?;
    let body = json!({"spec": {
        "updateStrategy": {"type": "OnDelete", "rollingUpdate": null},
        "template": {"spec": {"terminationGracePeriodSeconds": seconds}},
    }});
    let step = steps::patch(Kind::StatefulSet, &sts.meta, body, Reason::GroupCrashed);
    // Continue after an error, so that an admission policy that rejects the patch cannot prevent
    // the recreation.
    // Test: `recreation_continues_if_the_grace_period_cannot_be_shortened`.
    Some(step.on_error(OnError::Continue))
}
