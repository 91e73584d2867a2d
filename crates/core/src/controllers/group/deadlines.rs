//! The startup and unready deadlines of `failurePolicy`.
//!
//! Both use the pod condition `ContainersReady`. `Ready` also depends on readiness gates and the
//! node's heartbeat, so with it a control plane outage could cause every group to be recreated.

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::FailurePolicy;
use lws_api::leaderworkerset::StartupPolicy;

use super::context::GroupContext;
use super::detect::{FailureKind, PodFailure};
use super::steps;
use super::timers::Timers;
use crate::model::{Kind, Pod, state};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Reason, Step};

/// Returns the pod that exceeded a deadline, or else requeues for the time at which the current
/// deadline expires.
pub(super) fn exceeded<'a>(
    group: &GroupContext<'a>,
    timers: &mut Timers,
) -> Option<PodFailure<'a>> {
    let policy = group.policy()?;
    if awaits_node(group, policy) {
        return None;
    }
    let unready = group.members().filter(|pod| !pod.containers_ready);
    let pod = unready.min_by_key(|pod| pod.conditions.containers_unready_since())?;
    let unready_since = pod.conditions.containers_unready_since();
    let (kind, seconds, start) = if state::was_ready(&group.leader.meta) {
        let seconds = policy.unready_deadline_seconds?;
        (FailureKind::UnreadyDeadline, seconds, unready_since?)
    } else {
        // The group may have been ready before it had a deadline, or while no manager ran. It then
        // gets the whole period from when it became unready.
        let start = Some(bound_at(group)?).max(unready_since)?;
        let seconds = policy.startup_deadline_seconds?;
        (FailureKind::StartupDeadline, seconds, start)
    };
    if !timers.has_expired(start, SignedDuration::from_secs(seconds.into())) {
        return None;
    }
    Some(PodFailure::new(pod, kind))
}

/// Returns whether the group has a lost node and either `nodeLost` handles it or most of the
/// cluster's nodes are lost. The deadlines do not apply in either case.
fn awaits_node(group: &GroupContext<'_>, policy: &FailurePolicy) -> bool {
    let nodes = &group.snapshot.lost_nodes;
    let is_handled = policy
        .node_lost
        .as_ref()
        .is_some_and(|lost| lost.after_seconds.is_some());
    (is_handled || nodes.cluster_stable_since.is_none())
        && group.members().any(|pod| nodes.get(pod).is_some())
}

/// Returns when the last pod was bound to a node, or `None` while a pod is missing or unscheduled.
fn bound_at(group: &GroupContext<'_>) -> Option<Timestamp> {
    // With `startupPolicy: LeaderReady`, a leader that hangs never gets workers, so its startup
    // deadline runs without waiting for them.
    let starts_alone = group.spec.startup_policy() == StartupPolicy::LeaderReady
        && group.snapshot.worker_sts.is_none();
    if !(starts_alone || is_complete(group)) || group.members().any(|pod| pod.node.is_empty()) {
        return None;
    }
    // A pod that is created with a node name bypasses the scheduler.
    let bound_at = |pod: &Pod| {
        pod.conditions
            .scheduled_at()
            .or(pod.meta.creation_timestamp)
    };
    group.members().filter_map(bound_at).max()
}

/// Returns the patch that annotates the leader once all pods are ready for the first time. From
/// then on, the unready deadline applies instead of the startup deadline.
pub(super) fn record_ready(group: &GroupContext<'_>) -> Option<Step> {
    let leader = group.leader;
    let is_due = group.policy()?.has_deadline()
        && !state::was_ready(&leader.meta)
        && is_complete(group)
        && group.members().all(|pod| pod.containers_ready);
    if !is_due {
        return None;
    }
    let body = MetadataPatch::annotations([state::encode_was_ready(&leader.meta)]).body();
    Some(steps::patch(
        Kind::Pod,
        &leader.meta,
        body,
        Reason::StartupCompleted,
    ))
}

fn is_complete(group: &GroupContext<'_>) -> bool {
    let size = group.annotated_size(group.leader);
    u32::try_from(group.members().count()).is_ok_and(|members| members >= size)
}
