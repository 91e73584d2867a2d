//! Counts a group's crash or missed deadline against its nodes, for `capacityPolicy.avoidNodes`.
//!
//! The [cache](lws_cache::Cache::failure_log_for) counts two other failures: pods that a kubelet
//! rejects, and groups that Kueue evicts because they did not start.
//! [`faulty_nodes`](lws_policies::faulty_nodes) uses all of them to choose the nodes to avoid.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::NodeFailure;
use lws_model::state::failure_log::{failed_start_among, missed_deadline};
use lws_model::state::{self, WorkerRecord};
use lws_model::{FailureClass, Phase, Pod, PodFailureCause};
use lws_plan::{OnError, Reason, RecordedFailure, Step};
use lws_status::patch::patch_failure_log;
use serde_json::json;

use super::context::GroupContext;
use super::rules;

/// Returns the write that adds the group's failure to the log of node failures, or `None` if no
/// node can be at fault.
///
/// Run this write before changing or deleting any pod, so that the failure is not lost if the
/// manager stops in between. The log is keyed by the leader's UID, so a group counts only once.
// Test: `crash_is_stored_between_the_restart_count_and_the_deletion`.
pub(super) fn record(
    group: &GroupContext<'_>,
    cause: &PodFailureCause,
    now: Timestamp,
) -> Option<Step> {
    let (log, leader) = (group.snapshot.failure_log.as_ref()?, group.leader);
    // Count the failure only in the first reconcile that sees it. Later reconciles also see the
    // crashes that it caused in other pods, and could blame the wrong node.
    // Test: `first_crash_counts_once_whatever_the_response`.
    if group.lws.spec.avoid_nodes().is_none()
        || log.failures.contains_key(leader.meta.uid.as_str())
        || leader.is_recreate_pending()
        || RecordedFailure::read(leader).is_some()
        || lacks_a_peer(group)
    {
        return None;
    }
    let pods = Vec::from_iter(group.members());
    let failed = || pods.iter().find(|pod| pod.key().name == cause.pod);
    let class = cause.kind.class();
    let failure = if class.is_deadline() {
        missed_deadline(&pods, failed()?, group.lws, cause.reason())?
    } else if class == FailureClass::Crash && cause.container.is_none() {
        failed_start_among(&pods, failed()?, group.lws, cause.reason())
    } else {
        crash(group)?
    };
    let failure = NodeFailure {
        failed_start: !state::was_ready(&leader.meta),
        unhealthy_device: unhealthy_device(group).unwrap_or_default(),
        time: Some(Time(now)),
        ..failure
    };
    let uid = leader.meta.uid.as_str();
    let intent = patch_failure_log(log, &json!({"nodeFailures": {uid: failure}}));
    // Tolerate an error in this write, so that the group is still recreated.
    Some(Step::new(Reason::NodeBlamed, intent).on_error(OnError::Tolerate))
}

/// Returns the group's first crash as a failure that counts against all the group's nodes. If a
/// worker crashed first, the result also names that worker's node. The leader's node is never
/// named, because a leader also exits when a worker's GPU fails.
// Test: `crash_counts_against_every_node_of_the_group`.
fn crash(group: &GroupContext<'_>) -> Option<NodeFailure> {
    let crashes: Vec<_> = group
        .members()
        .filter_map(|pod| Some((pod, rules::worst_restart(group, pod)?.1)))
        .collect();
    let &(first, restart) = crashes.iter().min_by_key(|(_, it)| it.finished)?;
    if !have_peers_started(group, first) {
        return None;
    }
    let reason = match &*restart.reason {
        "" => "Restarted",
        reason => reason,
    };
    let mut failure =
        failed_start_among(&Vec::from_iter(group.members()), first, group.lws, reason);
    let is_tied = crashes
        .iter()
        .any(|(other, it)| it.finished == restart.finished && other.node != first.node);
    if !first.is_leader() && !is_tied {
        failure.node = first.node.to_string();
    }
    Some(failure)
}

/// Returns the name and node of a device that a kubelet reports as Unhealthy. The result is only
/// informational, because that signal has false alarms.
// Test: `unhealthy_device_is_named_but_fails_no_group`.
fn unhealthy_device(group: &GroupContext<'_>) -> Option<String> {
    let mut pods = group.members();
    pods.find_map(|pod| {
        Some(format!(
            "{} of node {}",
            pod.unhealthy_device.as_ref()?,
            pod.node
        ))
    })
}

/// Returns whether a pod of the group was deleted, evicted or rejected, is on a lost node or is
/// unschedulable. The other pods then crash because that peer is missing, so their nodes are not at
/// fault.
// Tests: `crash_with_another_explanation_blames_no_node`,
// `crash_after_an_unwatched_deletion_blames_no_node`.
fn lacks_a_peer(group: &GroupContext<'_>) -> bool {
    let (snapshot, leader) = (group.snapshot, &group.leader.meta);
    let is_absent = |pod: &Pod| {
        pod.meta.is_terminating()
            || pod.is_terminal()
            || pod.conditions.is_disrupted()
            || pod.is_unschedulable()
            || snapshot.lost_nodes.get(pod).is_some()
    };
    group.members().any(is_absent)
        || group.deleted_workers().next().is_some()
        || WorkerRecord::read(leader)
            .is_some_and(|record| !record.matches(&group.first_workers(record.count)))
}

/// Returns whether all other pods of the group had started when `crashed` exited. If not, its node
/// is not at fault, because a process that cannot reach a peer would exit on any node.
// Test: `crash_with_another_explanation_blames_no_node`.
fn have_peers_started(group: &GroupContext<'_>, crashed: &Pod) -> bool {
    if group.size() <= 1 || group.starts_alone() {
        return true;
    }
    // `RecreateGroupAfterStart` acts on an early crash only after all pods have started, so the
    // current pod phases prove nothing. Use the `started` flag stored on the leader instead.
    // Test: `crash_that_was_postponed_until_the_start_blames_no_node`.
    if group.waits_for_start() {
        return WorkerRecord::read(&group.leader.meta).is_some_and(|record| record.started);
    }
    let mut peers = group.members().filter(|pod| pod.key() != crashed.key());
    group.is_complete() && peers.all(|pod| pod.phase != Phase::Pending)
}
