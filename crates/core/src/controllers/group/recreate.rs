//! The writes that take a group down. They delete the leader with foreground propagation, which
//! keeps it until its workers are gone.

use jiff::Timestamp;
use lws_api::capacity::YieldedGroup;
use serde_json::json;

use super::context::GroupContext;
use super::failure::{FailureKind, PodFailure};
use super::node_loss::LostPod;
use super::steps;
use crate::model::state::yields;
use crate::model::{Kind, Members, Pod};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::check_owner;
use crate::plan::{
    Intent, Intervention, OnError, PodFailureCause, PodFailureKind, Propagation, Reason,
    RecordedFailure, Step, Subresource,
};

/// A reason to recreate a group to which neither `maxGroupRestarts` nor the backoff applies.
pub(super) enum Recreation<'a> {
    /// A Hash leader is Failed or Succeeded. Its ReplicaSet creates a replacement but never deletes
    /// the old pod, whose workers would keep running while the replacement keeps its scheduling
    /// gate.
    LeaderTerminated,
    /// A pod is on a lost node.
    NodeLost(LostPod<'a>),
    /// The workers join another gang than their leader, as those of older upstream releases did.
    SplitGang,
    /// The group is partial, and its LeaderWorkerSet has chosen it to give up its nodes.
    Yield {
        entry: &'a YieldedGroup,
        /// A member that no node has room for.
        unplaced: &'a Pod,
    },
}

/// Returns the yield that the status of the LeaderWorkerSet asks for, unless the group has found
/// room or may not yield for another reason by now.
pub(super) fn due_yield<'a>(group: &GroupContext<'a>, now: Timestamp) -> Option<Recreation<'a>> {
    let entry = yields::due(group.lws, &group.leader.meta, now)?;
    let pods = group.snapshot.pods_with_index.iter();
    let members = Members {
        leader: group.leader.clone(),
        workers: pods.filter(|pod| group.has_worker(pod)).cloned().collect(),
    };
    if !members.may_yield(group.lws) {
        return None;
    }
    let unplaced = group.members().find(|pod| pod.is_unschedulable())?;
    Some(Recreation::Yield { entry, unplaced })
}

impl Recreation<'_> {
    /// Returns the pod failure behind the recreation, if there is one.
    pub(super) fn cause(&self, group: &GroupContext<'_>) -> Option<PodFailureCause> {
        match self {
            Self::LeaderTerminated => Some(terminal_cause(group)),
            Self::NodeLost(lost) => Some(lost.cause()),
            Self::SplitGang | Self::Yield { .. } => None,
        }
    }

    /// Builds the deletion, preceded by the checks that its reason still holds.
    pub(super) fn steps(&self, group: &GroupContext<'_>) -> Vec<Step> {
        match self {
            Self::LeaderTerminated => {
                let cause = terminal_cause(group);
                let intervention = Intervention::RecreationAfterLeaderExit(cause.kind.clone());
                after_failure(group, cause, intervention)
            }
            Self::NodeLost(lost) => {
                let mut steps = vec![steps::verify_failure_policy(group.lws), lost.verify_node()];
                steps.extend(after_failure(
                    group,
                    lost.cause(),
                    Intervention::RecreationAfterNodeLoss,
                ));
                steps
            }
            Self::SplitGang => {
                let sts = group.snapshot.owned_worker_sts();
                let note = format!(
                    "Worker statefulset {} was created by a previous LWS version and its workers do not join the PodGroups of leader pod {}, deleted the leader pod to recreate group {}",
                    sts.map_or("", |sts| &sts.key().name),
                    group.leader.key().name,
                    group.index()
                );
                let event = group.event("RecreateGroup", Action::Delete, note);
                delete_group(group, Intervention::RecreationOfSplitGang, event, None)
            }
            Self::Yield { entry, unplaced } => yield_nodes(group, entry, unplaced),
        }
    }
}

/// Recreates a partial group. A stale cache could hide that the policy was removed, or that the
/// group has become whole and ready, so both are checked first.
fn yield_nodes(group: &GroupContext<'_>, entry: &YieldedGroup, unplaced: &Pod) -> Vec<Step> {
    let (intervention, purpose) = match &entry.competitor {
        Some(leader) => (
            Intervention::YieldToCompetitor,
            format!("free its nodes for other partial groups, such as that of {leader}"),
        ),
        None => (
            Intervention::YieldOfDomain,
            "try another topology domain".to_owned(),
        ),
    };
    let note = format!(
        "Pod {} is unschedulable, deleted leader pod {} so that group {} can {purpose}",
        unplaced.key().name,
        group.leader.key().name,
        group.index()
    );
    let event = group.event("GroupYielded", Action::Delete, note);
    let is_unplaced = Intent::assert_unchanged(Kind::Pod, &unplaced.meta, Subresource::None);
    let mut steps = vec![
        check_owner(Kind::LeaderWorkerSet, &group.lws.meta),
        Step::new(Reason::GroupYields, is_unplaced),
    ];
    steps.extend(delete_group(group, intervention, event, None));
    steps
}

fn terminal_cause(group: &GroupContext<'_>) -> PodFailureCause {
    PodFailure::new(group.leader, FailureKind::Terminal).cause()
}

/// Recreates a group in which a pod failed.
pub(super) fn after_failure(
    group: &GroupContext<'_>,
    cause: PodFailureCause,
    intervention: Intervention,
) -> Vec<Step> {
    // The note says "Worker pod" even for a failed leader, as in the upstream Go controller,
    // because users match on that text.
    let note = format!(
        "Worker pod {} failed, deleted leader pod {} to recreate group {}: {cause}",
        cause.pod,
        group.leader.key().name,
        group.index()
    );
    let event = group.event("RecreateGroup", Action::Delete, note);
    delete_group(group, intervention, event, Some(cause))
}

/// Deletes the leader and emits `event`. This controller starts the deletion of a leader nowhere
/// else.
///
/// After a crash, `failurePolicy.terminationGracePeriodSeconds` shortens the grace period of the
/// pods. A second deletion does not shorten a termination that the kubelet has started, so the
/// workers are then deleted before their leader, whose deletion starts the garbage collector.
pub(super) fn delete_group(
    group: &GroupContext<'_>,
    intervention: Intervention,
    event: Event,
    cause: Option<PodFailureCause>,
) -> Vec<Step> {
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
    let delete = Intent::delete_pod(group.leader, Propagation::Foreground, leader_grace_period);
    steps.push(
        Step::intervene(intervention, delete)
            .event_on_success(event)
            .caused_by(cause),
    );
    steps
}

/// Returns the grace period of the failure policy, in seconds, if a container has crashed.
fn crash_grace_period(group: &GroupContext<'_>) -> Option<u32> {
    let policy = group.lws.spec.failure_policy.as_ref()?;
    let seconds = policy.termination_grace_period_seconds?;
    if RecordedFailure::read(group.leader)?.cause.kind != PodFailureKind::Restarted {
        return None;
    }
    // With 0, the pods would be removed while their containers still run.
    Some(seconds.max(1).unsigned_abs())
}

/// Shortens the grace period in the worker StatefulSet's template, because it may replace deleted
/// workers before the leader is deleted. `OnDelete` keeps this change from starting a rolling
/// update.
fn shorten_replacements(group: &GroupContext<'_>, seconds: u32) -> Option<Step> {
    let sts = group.snapshot.owned_worker_sts()?;
    let body = json!({"spec": {
        "updateStrategy": {"type": "OnDelete", "rollingUpdate": null},
        "template": {"spec": {"terminationGracePeriodSeconds": seconds}},
    }});
    let step = steps::patch(Kind::StatefulSet, &sts.meta, body, Reason::GroupCrashed);
    // An admission policy that rejects the patch must not prevent the recovery.
    Some(step.on_error(OnError::Continue))
}
