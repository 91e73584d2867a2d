//! Builds the steps for every deletion of a leader pod by the controllers.
//!
//! After the deletion, the garbage collector deletes the workers, and the leader's StatefulSet or
//! ReplicaSet creates a new leader. [`Removal`] lists the reasons, and its method `rule` defines
//! how each one is carried out. [`check()`] decides whether it may be. A new reason needs a variant
//! here, and the place that decides on it.
//!
//! A leader can also be deleted in these ways, which never count as a restart:
//!
//! - The StatefulSet and ReplicaSet controllers delete leaders in rollouts and scale-downs.
//! - With a `disruptionPolicy`, `disruption::eviction` evicts the leader in place of a worker.
//! - A user or another controller can delete or evict it, like any pod.
//!
//! The deletions have no common limit. In a rollout, Kubernetes deletes most groups, and the groups
//! that lws deletes to free nodes do not serve.

mod check;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::failure::FailureAction;
use lws_api::names::label;
use lws_model::{
    FailureKind, Kind, Lws, NodeState, ObjectKey, Pod, PodFailureCause, StatefulSet, Target,
};
use lws_plan::events::{Action, Event};
use lws_plan::ownership::check_owner;
use lws_plan::scheduling_gate::WAITING;
use lws_plan::{
    Intent, Intervention, Precondition, Propagation, Reason, RecordedFailure, Requirement, Step,
    Subresource,
};
use strum::IntoEnumIterator;

pub use self::check::{Protection, Purpose, check, may_take_capacity};

/// A reason to delete a leader pod. Only `PodFailed` can count against `maxGroupRestarts`.
/// `group::verdict` makes the decision, unless the variant names another module.
#[derive(Clone, Debug)]
pub enum Removal<'a> {
    /// A pod crashed, was deleted or missed a deadline.
    PodFailed(PodFailureCause),
    /// A worker was evicted and replaced, and the group is serving again. The leader is evicted
    /// rather than deleted, so that the recreation respects the `disruptionPolicy`.
    WorkerReplaced(PodFailureCause),
    /// A pod failed, and `maxGroupRestarts` or a `FailGroup` rule forbids a restart. A finalizer
    /// keeps the leader pod, so the group is not replaced.
    Exhausted(Option<PodFailureCause>),
    /// A leader with Hash identity is Failed or Succeeded, and the exit does not count as a
    /// restart. Its ReplicaSet replaces it but never deletes it, so its workers would keep running.
    LeaderExited(PodFailureCause),
    /// A pod of the group is on a lost node. The second field is the cached state of that node.
    NodeLost(PodFailureCause, NodeState),
    /// The workers are in a different gang (PodGroup) from their leader. Older upstream releases
    /// created such groups.
    SplitGang,
    /// The group is only partially scheduled, and `status.reclaims` selects it to free its
    /// capacity.
    Reclaim(UnscheduledPart<'a>, ReclaimPurpose<'a>),
    /// The group [cannot serve](crate::capacity::cannot_serve), and `status.reclaims`
    /// selects it to free its capacity for another revision.
    ReclaimNonServing {
        /// An unready pod of the group. If only another role of the DisaggregatedSet keeps the
        /// group from serving, this is the leader.
        unready: &'a Pod,
        /// The unready pods that make a role of the group's revision unusable.
        other_roles: &'a [Arc<Pod>],
        /// The name of the leader or set that waits for the capacity.
        waiting: &'a str,
    },
    /// The set serves without the group, and a more urgent group needs its nodes, or it does not
    /// fit. The field is a pod that is not ready. Decided in `disruption::surge_evictions`.
    ExtraGroup(&'a Pod),
    /// The rollout must update an old group, but this leader StatefulSet will not delete it.
    /// Decided in `leaderworkerset::ordinal::verdict`.
    BlocksRollout(&'a StatefulSet),
    /// A scale-down removed the group, but this leader StatefulSet does not delete the leader: a
    /// StatefulSet deletes no pods while it fails to create one. Decided in
    /// `leader_workload::create_retry`.
    ScaledDown(&'a StatefulSet),
    /// A frozen leader with Hash identity has exited, and its ReplicaSet has been scaled down.
    ExitedSurplus,
    /// The leader still has its scheduling gate, but uses ResourceQuota that is needed by groups
    /// that start before it. Decided in `leaderworkerset::start`.
    QuotaNeeded,
    /// A terminating leader or worker is stuck on an unreachable or deleted node, so it is
    /// force-deleted. Decided in `group::node_loss`.
    Unreachable(&'a Pod, NodeState),
    /// The leader is already terminating, and waits only for an empty worker StatefulSet that is
    /// held by another program's finalizer. Decided in `group::held_by_finalizer`.
    WorkerStsHeldByFinalizer,
}

/// The part of a partially scheduled group that lacks nodes or quota.
#[derive(Clone, Copy, Debug)]
pub enum UnscheduledPart<'a> {
    /// This pod is unschedulable, or its ResourceClaim has not been created.
    Pod(&'a Pod),
    /// A quota rejects a pod of this StatefulSet.
    WorkerOf(&'a StatefulSet),
}

/// Why a partially scheduled group is deleted to reclaim its capacity.
#[derive(Clone, Copy, Debug)]
pub enum ReclaimPurpose<'a> {
    /// Another group can use the capacity. The field is the name of that group's leader.
    Competitor(&'a str),
    /// The group should try another topology domain (such as a rack), because it must fit into one
    /// and the current one is too small.
    OtherDomain,
    /// The group only exists to replace another group that is about to be evicted, and may occupy
    /// capacity that a workload outside lws needs.
    OtherWorkloads,
}

/// How one kind of [`Removal`] is carried out and reported.
struct Rule<'a> {
    guards: Vec<Guard<'a>>,
    deletion: Deletion,
    /// The reason in the log.
    reason: Reason,
    /// What the metrics count, if anything.
    counted_as: Option<Intervention>,
    /// The failure to list in `status.recentFailures`, if any.
    failure: Option<&'a PodFailureCause>,
}

/// A recreation that the metrics count, other than for a [`FailureKind`].
#[derive(Clone, Copy, strum::EnumIter)]
enum Recreation {
    NodeLost,
    SplitGang,
    ForCompetitor,
    ForOtherDomain,
}

impl From<Recreation> for Intervention {
    fn from(recreation: Recreation) -> Self {
        let (reason, cause) = match recreation {
            Recreation::NodeLost => ("NodeLost", "node_lost"),
            Recreation::SplitGang => ("UpgradeSplit", "gang_split"),
            Recreation::ForCompetitor => ("Reclaim", "competitor"),
            Recreation::ForOtherDomain => ("Reclaim", "domain_too_small"),
        };
        Self::Recreation { reason, cause }
    }
}

fn after_failure(kind: &FailureKind) -> Intervention {
    Intervention::Recreation {
        reason: "PodRestart",
        cause: kind.rule().metric_cause,
    }
}

/// Returns every kind of recreation that the metrics count, so that each counter can start at zero.
pub fn counted_recreations() -> BTreeSet<Intervention> {
    let failures = FailureKind::iter().map(|kind| after_failure(&kind));
    failures.chain(Recreation::iter().map(Into::into)).collect()
}

/// A cached fact that is verified with the API server before a deletion, because a stale cache
/// could show a reason that no longer applies.
#[derive(Clone, Copy)]
enum Guard<'a> {
    /// The LeaderWorkerSet has not changed.
    SetUnchanged,
    /// The set's `failurePolicy` has not changed. Other changes, such as an autoscaler's, do not
    /// matter.
    FailurePolicyUnchanged,
    /// The StatefulSet has not changed, so its cached template, replica count and status are
    /// current.
    WorkloadUnchanged(&'a StatefulSet),
    /// The pod has not changed.
    PodUnchanged(&'a Pod),
    /// The node with this name is still in this state.
    NodeIs(&'a str, NodeState),
    /// This PersistentVolumeClaim of the pod can be mounted by several nodes, so a replacement is
    /// safe even if the pod still runs.
    ClaimIsShared(&'a Pod, &'a str),
}

/// How a leader pod is deleted. Every variant has a UID precondition, so a replacement with the
/// same name is never deleted.
#[derive(Clone, Copy)]
enum Deletion {
    /// Foreground propagation: all pods stop at once, and the leader pod remains until its workers
    /// are gone.
    WithWorkers,
    /// Like `WithWorkers`, but after a crash the pods get `crashGracePeriodSeconds`.
    AfterFailure,
    /// A deletion with background propagation, as the StatefulSet controller uses: the workers stop
    /// after the leader. The leader must be unchanged, because the decision depends on its state.
    IfUnchanged,
    /// A force deletion, with no grace period and background propagation. Foreground propagation
    /// would deadlock: the pod would wait for its ResourceClaims, which wait for the pod. With
    /// Ordinal identity, the new leader still keeps its scheduling gate until the old workers are
    /// gone.
    // Test: `force_deletion_does_not_wait_for_the_dependents_of_the_pod`.
    Force,
    /// An eviction, which the API server counts against the PodDisruptionBudget.
    Eviction,
}

impl Removal<'_> {
    /// Returns how this removal is carried out.
    // Test: `each_removal_checks_its_guards_before_it_deletes`.
    fn rule(&self) -> Rule<'_> {
        match self {
            // Nothing needs verifying first, because the pod has failed even if the cache is stale.
            Self::PodFailed(cause) => Rule {
                guards: vec![],
                deletion: Deletion::AfterFailure,
                reason: Reason::GroupFailed,
                counted_as: Some(after_failure(&cause.kind)),
                failure: Some(cause),
            },
            // The API server may refuse the eviction, so the failure is listed only once the leader
            // is terminating.
            Self::WorkerReplaced(cause) => Rule {
                guards: vec![],
                deletion: Deletion::Eviction,
                reason: Reason::GroupFailed,
                counted_as: Some(after_failure(&cause.kind)),
                failure: None,
            },
            // Nothing needs verifying here. The restart count was verified before the leader was
            // annotated as exhausted (may not restart again).
            Self::Exhausted(cause) => Rule {
                guards: vec![],
                deletion: Deletion::AfterFailure,
                reason: Reason::LimitReached,
                counted_as: Some(Intervention::Exhaustion),
                failure: cause.as_ref(),
            },
            // The leader may have exited during the restart backoff after a crash.
            // Test: `grace_period_after_a_crash_applies_if_the_leader_exits_later`.
            Self::LeaderExited(cause) => Rule {
                guards: vec![],
                deletion: Deletion::AfterFailure,
                reason: Reason::Removal("leader_terminated"),
                counted_as: Some(after_failure(&cause.kind)),
                failure: Some(cause),
            },
            Self::NodeLost(cause, state) => Rule {
                guards: vec![
                    Guard::FailurePolicyUnchanged,
                    Guard::NodeIs(&cause.node, *state),
                ],
                deletion: Deletion::AfterFailure,
                reason: Reason::Removal("node_lost"),
                counted_as: Some(Recreation::NodeLost.into()),
                failure: Some(cause),
            },
            Self::SplitGang => Rule {
                guards: vec![],
                deletion: Deletion::WithWorkers,
                reason: Reason::Removal("group_split"),
                counted_as: Some(Recreation::SplitGang.into()),
                failure: None,
            },
            Self::Reclaim(unscheduled, purpose) => Rule {
                guards: vec![
                    Guard::SetUnchanged,
                    match unscheduled {
                        UnscheduledPart::Pod(pod) => Guard::PodUnchanged(pod),
                        UnscheduledPart::WorkerOf(sts) => Guard::WorkloadUnchanged(sts),
                    },
                ],
                deletion: Deletion::WithWorkers,
                reason: Reason::GroupReclaimed,
                counted_as: Some(match purpose {
                    ReclaimPurpose::Competitor(_) | ReclaimPurpose::OtherWorkloads => {
                        Recreation::ForCompetitor.into()
                    }
                    ReclaimPurpose::OtherDomain => Recreation::ForOtherDomain.into(),
                }),
                failure: None,
            },
            // Verify the unready pods, because they may have become ready since they were cached.
            // Test: `group_that_cannot_serve_is_deleted_to_reclaim_its_capacity`.
            Self::ReclaimNonServing {
                unready,
                other_roles,
                ..
            } => Rule {
                guards: [Guard::SetUnchanged, Guard::PodUnchanged(unready)]
                    .into_iter()
                    .chain(other_roles.iter().map(|pod| Guard::PodUnchanged(pod)))
                    .collect(),
                deletion: Deletion::WithWorkers,
                reason: Reason::GroupReclaimed,
                counted_as: Some(Recreation::ForCompetitor.into()),
                failure: None,
            },
            Self::ExtraGroup(unready) => Rule {
                guards: vec![Guard::PodUnchanged(unready)],
                deletion: Deletion::WithWorkers,
                reason: Reason::GroupReclaimed,
                counted_as: None,
                failure: None,
            },
            // The LeaderWorkerSet is not verified here, because the caller verifies it before every
            // step of a rollout.
            Self::BlocksRollout(sts) => Rule {
                guards: vec![Guard::WorkloadUnchanged(sts)],
                deletion: Deletion::IfUnchanged,
                reason: Reason::GroupBlocksRollout,
                counted_as: None,
                failure: None,
            },
            Self::ScaledDown(sts) => Rule {
                guards: vec![Guard::WorkloadUnchanged(sts)],
                deletion: Deletion::IfUnchanged,
                reason: Reason::Removal("group_scaled_down"),
                counted_as: None,
                failure: None,
            },
            Self::ExitedSurplus => Rule {
                guards: vec![],
                deletion: Deletion::WithWorkers,
                reason: Reason::Removal("group_scaled_down"),
                counted_as: None,
                failure: None,
            },
            // Nothing needs verifying first. The deletion requires an unchanged leader, which still
            // has its scheduling gate, so no work is lost.
            Self::QuotaNeeded => Rule {
                guards: vec![],
                deletion: Deletion::IfUnchanged,
                reason: Reason::Removal("quota_needed"),
                counted_as: None,
                failure: None,
            },
            Self::Unreachable(pod, state) => Rule {
                guards: pod
                    .claims
                    .iter()
                    .map(|claim| Guard::ClaimIsShared(pod, claim))
                    .chain([
                        Guard::FailurePolicyUnchanged,
                        Guard::NodeIs(&pod.node, *state),
                    ])
                    .collect(),
                deletion: Deletion::Force,
                reason: Reason::Removal("pod_unreachable"),
                counted_as: None,
                failure: None,
            },
            // The leader must be unchanged, so that a stale cache cannot make lws override a user's
            // deletion with `--cascade=orphan`.
            Self::WorkerStsHeldByFinalizer => Rule {
                guards: vec![],
                deletion: Deletion::IfUnchanged,
                reason: Reason::Removal("worker_sts_held_by_finalizer"),
                counted_as: None,
                failure: None,
            },
        }
    }

    /// Builds the checks against the API server, followed by the deletion of each of the `leaders`.
    ///
    /// A failed step aborts the reconcile. A caller that changes the error policy must still skip
    /// the deletions after a failed check.
    pub fn steps(&self, lws: &Lws, leaders: &[&Pod]) -> Vec<Step> {
        let mut steps = self.guards(lws);
        steps.extend(self.deletions(lws, leaders, None));
        steps
    }

    /// Builds the checks against the API server that must pass before any pod is deleted.
    pub fn guards(&self, lws: &Lws) -> Vec<Step> {
        let rule = self.rule();
        let steps = rule.guards.iter().map(|it| it.step(lws, rule.reason));
        steps.collect()
    }

    /// Builds the deletion of each leader that [`check()`] allows, to be run after the
    /// [guards](Self::guards). `seconds` overrides the grace period of the pod spec.
    pub fn deletions(&self, lws: &Lws, leaders: &[&Pod], seconds: Option<u32>) -> Vec<Step> {
        let rule = self.rule();
        let mut steps = Vec::new();
        for leader in leaders
            .iter()
            .filter(|it| check(self.purpose(), it).is_ok())
        {
            let intent = rule.deletion.intent(leader, seconds);
            let step = Step::new(rule.reason, intent).counted_as(rule.counted_as);
            let event = self.event(lws, leader).map(|event| event.related(*leader));
            steps.push(
                step.events_on_success(event)
                    .caused_by(rule.failure.cloned()),
            );
        }
        steps
    }

    fn purpose(&self) -> Purpose<'static> {
        match self {
            Self::BlocksRollout(_)
            | Self::ScaledDown(_)
            | Self::ExitedSurplus
            | Self::QuotaNeeded
            | Self::Unreachable(..)
            | Self::WorkerStsHeldByFinalizer => Purpose::Requested,
            _ => Purpose::Automatic,
        }
    }

    /// Returns the pod failure to report for this removal, if any.
    pub fn cause(&self) -> Option<&PodFailureCause> {
        self.rule().failure
    }

    /// Returns whether `crashGracePeriodSeconds` applies if the group has crashed.
    pub fn may_shorten_grace_period(&self) -> bool {
        matches!(self.rule().deletion, Deletion::AfterFailure)
    }

    fn event(&self, lws: &Lws, leader: &Pod) -> Option<Event> {
        let (name, index) = (&leader.key().name, leader.meta.label(label::GROUP_INDEX));
        let normal = |reason, note: String| Some(Event::normal(lws, reason, Action::Delete, note));
        let warning =
            |reason, note: String| Some(Event::warning(lws, reason, Action::Delete, note));
        match self {
            // The event says "Worker pod" even for a failed leader, as in the upstream Go
            // controller, because users match on that text.
            Self::PodFailed(cause)
            | Self::WorkerReplaced(cause)
            | Self::LeaderExited(cause)
            | Self::NodeLost(cause, _) => {
                let pod = &cause.pod;
                let note = format!(
                    "Worker pod {pod} failed, deleted leader pod {name} to recreate group {index}: \
                     {cause}"
                );
                normal("RecreateGroup", note)
            }
            Self::Exhausted(_) => {
                let summary = match RecordedFailure::read(leader).map(|recorded| recorded.action) {
                    Some(FailureAction::FailGroup) => "A FailGroup rule matched",
                    _ => "Restart budget exhausted",
                };
                let note =
                    format!("{summary}; terminated group {index} and stopped automatic recovery");
                warning("ReplicaRestartBudgetExceeded", note)
            }
            Self::SplitGang => {
                let note = format!(
                    "Worker statefulset {name} was created by a previous LWS version and its \
                     workers do not join the PodGroups of leader pod {name}, deleted the leader \
                     pod to recreate group {index}"
                );
                normal("RecreateGroup", note)
            }
            Self::Reclaim(unscheduled, purpose) => {
                let (problem, capacity) = match unscheduled {
                    UnscheduledPart::Pod(pod) if pod.lacks_claim() => {
                        (format!("Pod {} gets no claim", pod.key().name), "quota")
                    }
                    UnscheduledPart::Pod(pod) => {
                        (format!("Pod {} is unschedulable", pod.key().name), "nodes")
                    }
                    UnscheduledPart::WorkerOf(_) => {
                        ("A quota rejects a worker".to_owned(), "quota")
                    }
                };
                let purpose = match purpose {
                    ReclaimPurpose::Competitor(other) => {
                        format!(
                            "free its {capacity} for other partially scheduled groups, such as \
                             that of {other}"
                        )
                    }
                    ReclaimPurpose::OtherDomain => "try another topology domain".to_owned(),
                    ReclaimPurpose::OtherWorkloads => {
                        format!(
                            "free its {capacity} for other workloads, because it is only a surge \
                             group"
                        )
                    }
                };
                let note = format!(
                    "{problem}, deleted leader pod {name} so that group {index} can {purpose}"
                );
                normal("GroupReclaimed", note)
            }
            Self::ReclaimNonServing { waiting, .. } => {
                let note = format!(
                    "Group {index} cannot serve, deleted leader pod {name} to free its capacity \
                     for {waiting}"
                );
                normal("GroupReclaimed", note)
            }
            Self::ExtraGroup(_) => {
                let note = format!(
                    "Deleted leader pod {name} to free its nodes for more urgent groups, because \
                     another group serves in place of group {index}"
                );
                normal("GroupReclaimed", note)
            }
            Self::BlocksRollout(_) => {
                let state = if leader.ready { "" } else { "unready, " };
                let note = format!(
                    "Deleted the {state}outdated leader of replica {index} to continue the rollout"
                );
                normal("GroupsUpdating", note)
            }
            Self::QuotaNeeded => {
                let note = format!(
                    "Deleted leader pod {name}, which has not started, because earlier groups need \
                     its quota"
                );
                normal(WAITING, note)
            }
            Self::Unreachable(pod, state) => {
                let state = match state {
                    NodeState::Deleted => "deleted",
                    _ => "unreachable",
                };
                let note = format!("Force-deleted pod {name} on {state} node {}", pod.node);
                warning("PodForceDeleted", note)
            }
            Self::ScaledDown(_) | Self::ExitedSurplus => {
                let note = format!("Deleted leader pod {name}, because its group was scaled down");
                normal("GroupsProgressing", note)
            }
            // No event is needed: the leader is already terminating, and an earlier event reported
            // why.
            Self::WorkerStsHeldByFinalizer => None,
        }
    }
}

impl Deletion {
    fn intent(self, pod: &Pod, seconds: Option<u32>) -> Intent {
        let target = Target::of(Kind::Pod, &pod.meta);
        let same_pod = Precondition::same_object(&pod.meta);
        let (precondition, propagation, grace_period_seconds) = match self {
            Self::Eviction => {
                return Intent::Evict {
                    target,
                    uid: same_pod.uid,
                };
            }
            Self::WithWorkers | Self::AfterFailure => (same_pod, Propagation::Foreground, seconds),
            Self::IfUnchanged => (
                Precondition::unchanged(&pod.meta),
                Propagation::Background,
                seconds,
            ),
            Self::Force => (same_pod, Propagation::Background, Some(0)),
        };
        Intent::Delete {
            target,
            precondition,
            propagation,
            grace_period_seconds,
        }
    }
}

impl Guard<'_> {
    /// Builds the step that verifies this guard. `reason` is the log reason of the deletion that
    /// follows.
    fn step(self, lws: &Lws, reason: Reason) -> Step {
        match self {
            Self::SetUnchanged => check_owner(Kind::LeaderWorkerSet, &lws.meta),
            Self::FailurePolicyUnchanged => verify_failure_policy(lws),
            Self::WorkloadUnchanged(sts) => {
                let intent =
                    Intent::assert_unchanged(Kind::StatefulSet, &sts.meta, Subresource::Status);
                Step::new(reason, intent)
            }
            Self::PodUnchanged(pod) => {
                let intent = Intent::assert_unchanged(Kind::Pod, &pod.meta, Subresource::None);
                Step::new(reason, intent)
            }
            Self::NodeIs(node, state) => verify_node(node, state),
            Self::ClaimIsShared(pod, claim) => verify_claim(lws, pod, claim),
        }
    }
}

/// Builds the step that asks the API server whether a node is still in the cached `state`.
pub fn verify_node(name: &str, state: NodeState) -> Step {
    let node = Target::new(Kind::Node, ObjectKey::new("", name));
    Step::new(
        Reason::Removal("node_lost"),
        Intent::verify(node, Requirement::NodeState(state)),
    )
}

/// Builds the step that verifies that the cached `failurePolicy` is current. Use it before a write
/// that only the policy justifies. If the check fails, the watch event for the new policy triggers
/// another reconcile.
// Tests: `action_of_an_outdated_rule_is_not_recorded`, `outdated_policy_force_deletes_no_pod`.
pub fn verify_failure_policy(lws: &Lws) -> Step {
    let requirement = Requirement::FailurePolicy {
        generation: lws.meta.generation,
        policy: lws.spec.failure_policy.clone().map(Box::new),
    };
    let intent = Intent::verify(Target::of(Kind::LeaderWorkerSet, &lws.meta), requirement);
    Step::new(Reason::OwnerCheck, intent)
}

/// Builds the step that verifies that several nodes may mount a PersistentVolumeClaim. The claim is
/// read from the API server, because only claims from `volumeClaimTemplates` are cached.
// Test: `force_deletion_follows_checks_of_all_claims_and_the_node`.
fn verify_claim(lws: &Lws, pod: &Pod, claim: &str) -> Step {
    let target = Target::new(Kind::PersistentVolumeClaim, pod.key().sibling(claim));
    let intent = Intent::verify(target, Requirement::SharedClaim);
    let note = format!(
        "Pod {} is not force-deleted, because node {} may still have exclusive access to claim {claim}",
        pod.key().name,
        pod.node
    );
    let event = Event::warning(lws, "ForceDeleteSkipped", Action::Ignore, note).related(pod);
    Step::new(Reason::Removal("pod_unreachable"), intent).event_on_failure(event)
}
