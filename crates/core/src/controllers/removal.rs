//! Builds every deletion of a leader pod.
//!
//! The garbage collector then deletes the workers, and the leader's StatefulSet or ReplicaSet
//! creates a new leader. [`Removal`] lists the reasons and who decides each. [`Removal::rule`] is
//! the table of how each is carried out.
//!
//! Others can delete a leader too, which never counts as a restart:
//!
//! - The StatefulSet and ReplicaSet controllers delete leaders in rollouts and scale-downs.
//! - With a `disruptionPolicy`, `disruption::eviction` evicts the leader in place of a worker.
//! - A user or another controller can delete or evict it, as any pod.

#[cfg(test)]
mod tests;

use lws_api::failure::FailureAction;
use lws_api::names::label;

use crate::model::{Kind, Lws, NodeState, ObjectKey, Pod, StatefulSet, Target};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::check_owner;
use crate::plan::scheduling_gate::WAITING;
use crate::plan::{
    Intent, Intervention, PodFailureCause, Precondition, Propagation, Reason, RecordedFailure,
    Requirement, Step, Subresource,
};

/// A reason to delete a leader. Only `PodFailed` can count against `maxGroupRestarts`.
#[derive(Clone, Debug)]
pub(super) enum Removal<'a> {
    /// A pod crashed, was deleted or missed a deadline. Decided in `group::verdict`, like the next
    /// seven.
    PodFailed(PodFailureCause),
    /// A worker was replaced while no controller ran, and the group is serving again. Its
    /// recreation counts against the `disruptionPolicy`, so the leader is evicted.
    WorkerReplaced(PodFailureCause),
    /// A pod failed, and the group has no restart left. A finalizer keeps its
    /// [exhausted](Pod::is_exhausted) leader, so the group is not replaced.
    Exhausted(Option<PodFailureCause>),
    /// A Hash leader is Failed or Succeeded, and that does not count as `PodFailed`. Its ReplicaSet
    /// replaces it but never deletes it, so its workers would keep running.
    LeaderExited(PodFailureCause),
    /// A pod is on a node that is in this state.
    NodeLost(PodFailureCause, NodeState),
    /// The workers join another gang than their leader, as those of older upstream releases did.
    SplitGang,
    /// The group is partial, and `status.reclaims` tells it to give up its room.
    Reclaim(UnscheduledPart<'a>, ReclaimPurpose<'a>),
    /// The group [cannot serve](crate::policies::capacity::cannot_serve), and `status.reclaims`
    /// tells it to give up its nodes.
    ReclaimNonServing {
        /// A member that is not ready, or the leader if another role keeps the group from serving.
        unready: &'a Pod,
        /// The leader or the set that waits for the room.
        waiting: &'a str,
    },
    /// An old Ordinal group is due for its update, but the controller of this StatefulSet skips it.
    /// Decided in `leaderworkerset::ordinal::verdict`.
    BlocksRollout(&'a StatefulSet),
    /// The index is above the replicas of this StatefulSet, whose controller deletes no pod while
    /// it fails to create one. Decided in `leader_workload::create_retry`.
    ScaledDown(&'a StatefulSet),
    /// The leader is gated, and earlier groups need its share of a ResourceQuota.
    /// Decided in `leaderworkerset::start`.
    QuotaNeeded,
    /// This pod is already terminating, and stuck on a node in this state. The same applies to
    /// workers. Decided in `group::node_loss`.
    Unreachable(&'a Pod, NodeState),
    /// The leader is already terminating, and waits only for an empty StatefulSet that another
    /// program's finalizer keeps. Decided in `group::held_by_finalizer`.
    WorkerStsHeldByFinalizer,
}

/// The part of a partial group that has got no room.
#[derive(Clone, Copy, Debug)]
pub(super) enum UnscheduledPart<'a> {
    /// This pod is unschedulable, or lacks its claim.
    Pod(&'a Pod),
    /// A quota rejects a pod of this StatefulSet.
    WorkerOf(&'a StatefulSet),
}

/// The reason for which a partial group yields.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReclaimPurpose<'a> {
    /// The group of the leader with this name can use the room.
    Competitor(&'a str),
    /// The group is tied to a topology domain that is too small.
    OtherDomain,
    /// The group is a spare, and may have the room of a workload that lws does not see.
    OtherWorkloads,
}

/// How one kind of [`Removal`] is carried out.
struct Rule<'a> {
    guards: Vec<Guard<'a>>,
    deletion: Deletion,
    record: Record,
}

/// A cached fact that is checked against the API server before a deletion. With a stale cache, the
/// reason for the deletion may no longer apply.
#[derive(Clone, Copy)]
enum Guard<'a> {
    /// The LeaderWorkerSet has not changed.
    SetUnchanged,
    /// The set's `failurePolicy` has not changed. Other changes, such as an autoscaler's, do not
    /// matter.
    FailurePolicyUnchanged,
    /// The StatefulSet has not changed, and so has the same template, replicas and pods.
    WorkloadUnchanged(&'a StatefulSet),
    /// The pod has not changed.
    PodUnchanged(&'a Pod),
    /// The node with this name is still in this state.
    NodeIs(&'a str, NodeState),
    /// Several nodes may mount this claim of the pod, which may still be running.
    ClaimIsShared(&'a Pod, &'a str),
}

/// The options of the DELETE. Each requires the UID of the leader, so its replacement is safe.
#[derive(Clone, Copy)]
enum Deletion {
    /// Foreground propagation: all pods stop at once, and the leader stays until the others are
    /// gone.
    WithWorkers,
    /// Background propagation, as in the StatefulSet controller: the workers stop after the leader.
    /// The leader must be unchanged, because the decision depends on its state.
    IfUnchanged,
    /// No grace period, and background propagation. After a foreground deletion, a pod waits for
    /// its ResourceClaims, which stay until that pod has exited or is gone. The replacement of an
    /// Ordinal leader still waits for the old workers, behind its gate.
    // Test: `force_deletion_does_not_wait_for_the_dependents_of_the_pod`.
    Force,
    /// An eviction, which the API server counts against the PodDisruptionBudget.
    Eviction,
}

/// The way in which a removal appears in logs and metrics.
enum Record {
    Counted(Intervention),
    Logged(Reason),
}

impl Removal<'_> {
    /// Returns how this removal is carried out.
    // Test: `each_removal_checks_its_guards_before_it_deletes`.
    fn rule(&self) -> Rule<'_> {
        match self {
            // No guard is needed, because the pod has failed even if the cache is stale.
            Self::PodFailed(cause) => Rule {
                guards: vec![],
                deletion: Deletion::WithWorkers,
                record: Record::Counted(Intervention::RecreationAfterFailure(cause.kind.clone())),
            },
            Self::WorkerReplaced(cause) => Rule {
                guards: vec![],
                deletion: Deletion::Eviction,
                record: Record::Counted(Intervention::RecreationAfterFailure(cause.kind.clone())),
            },
            // The restart count was checked before the leader was marked as exhausted.
            Self::Exhausted(_) => Rule {
                guards: vec![],
                deletion: Deletion::WithWorkers,
                record: Record::Counted(Intervention::Exhaustion),
            },
            Self::LeaderExited(cause) => Rule {
                guards: vec![],
                deletion: Deletion::WithWorkers,
                record: Record::Counted(Intervention::RecreationAfterLeaderExit(
                    cause.kind.clone(),
                )),
            },
            Self::NodeLost(cause, state) => Rule {
                guards: vec![
                    Guard::FailurePolicyUnchanged,
                    Guard::NodeIs(&cause.node, *state),
                ],
                deletion: Deletion::WithWorkers,
                record: Record::Counted(Intervention::RecreationAfterNodeLoss),
            },
            Self::SplitGang => Rule {
                guards: vec![],
                deletion: Deletion::WithWorkers,
                record: Record::Counted(Intervention::RecreationOfSplitGang),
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
                record: Record::Counted(match purpose {
                    ReclaimPurpose::Competitor(_) | ReclaimPurpose::OtherWorkloads => {
                        Intervention::ReclaimForCompetitor
                    }
                    ReclaimPurpose::OtherDomain => Intervention::ReclaimForOtherDomain,
                }),
            },
            // The pod may have become ready since. Test: `group_that_cannot_serve_gives_way`.
            Self::ReclaimNonServing { unready, .. } => Rule {
                guards: vec![Guard::SetUnchanged, Guard::PodUnchanged(unready)],
                deletion: Deletion::WithWorkers,
                record: Record::Counted(Intervention::ReclaimForCompetitor),
            },
            // The reconcile also checks the spec first, as for any step of a rollout.
            Self::BlocksRollout(sts) => Rule {
                guards: vec![Guard::WorkloadUnchanged(sts)],
                deletion: Deletion::IfUnchanged,
                record: Record::Logged(Reason::GroupBlocksRollout),
            },
            Self::ScaledDown(sts) => Rule {
                guards: vec![Guard::WorkloadUnchanged(sts)],
                deletion: Deletion::IfUnchanged,
                record: Record::Logged(Reason::GroupScaledDown),
            },
            // An unchanged leader is still gated, so no work is lost.
            Self::QuotaNeeded => Rule {
                guards: vec![],
                deletion: Deletion::IfUnchanged,
                record: Record::Logged(Reason::QuotaNeeded),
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
                record: Record::Logged(Reason::PodUnreachable),
            },
            // The leader must be unchanged, because this deletion would override a later request to
            // orphan its dependents.
            Self::WorkerStsHeldByFinalizer => Rule {
                guards: vec![],
                deletion: Deletion::IfUnchanged,
                record: Record::Logged(Reason::WorkerStsHeldByFinalizer),
            },
        }
    }

    /// Builds the guards, and then the deletion of each of the `leaders` of `lws`.
    ///
    /// A failed step aborts the reconcile. A caller that chooses another error policy must still
    /// skip the deletions after a failed guard.
    pub fn steps(&self, lws: &Lws, leaders: &[&Pod]) -> Vec<Step> {
        let mut steps = self.guards(lws);
        steps.extend(self.deletions(lws, leaders, None));
        steps
    }

    /// Builds the checks that must precede the deletion of any pod.
    pub fn guards(&self, lws: &Lws) -> Vec<Step> {
        let rule = self.rule();
        let reason = match &rule.record {
            Record::Counted(intervention) => intervention.reason(),
            Record::Logged(reason) => *reason,
        };
        rule.guards.iter().map(|it| it.step(lws, reason)).collect()
    }

    /// Builds the deletions that follow the [guards](Self::guards). A grace period in `seconds`
    /// replaces that of the pod spec.
    pub fn deletions(&self, lws: &Lws, leaders: &[&Pod], seconds: Option<u32>) -> Vec<Step> {
        let rule = self.rule();
        let mut steps = Vec::new();
        for leader in leaders {
            let intent = rule.deletion.intent(leader, seconds);
            let step = match &rule.record {
                Record::Counted(intervention) => Step::intervene(intervention.clone(), intent),
                Record::Logged(reason) => Step::new(*reason, intent),
            };
            let event = self.event(lws, leader).map(|event| event.related(*leader));
            steps.push(
                step.events_on_success(event)
                    .caused_by(self.cause().cloned()),
            );
        }
        steps
    }

    /// Returns the pod failure behind the removal, if there is one. An eviction can be refused, so
    /// it is reported only once the leader is terminating.
    pub fn cause(&self) -> Option<&PodFailureCause> {
        match self {
            Self::PodFailed(cause) | Self::LeaderExited(cause) | Self::NodeLost(cause, _) => {
                Some(cause)
            }
            Self::Exhausted(cause) => cause.as_ref(),
            _ => None,
        }
    }

    fn event(&self, lws: &Lws, leader: &Pod) -> Option<Event> {
        let (name, index) = (&leader.key().name, leader.meta.label(label::GROUP_INDEX));
        let normal = |reason, note: String| Some(Event::normal(lws, reason, Action::Delete, note));
        let warning =
            |reason, note: String| Some(Event::warning(lws, reason, Action::Delete, note));
        match self {
            // The note says "Worker pod" even for a failed leader, as in the upstream Go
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
                            "free its {capacity} for other partial groups, such as that of {other}"
                        )
                    }
                    ReclaimPurpose::OtherDomain => "try another topology domain".to_owned(),
                    ReclaimPurpose::OtherWorkloads => {
                        format!(
                            "free its {capacity} for other workloads, because it is only a spare"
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
                    "Group {index} cannot serve, deleted leader pod {name} to free its room for \
                     {waiting}"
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
            Self::ScaledDown(_) => {
                let note = format!("Deleted leader pod {name}, because its group was scaled down");
                normal("GroupsProgressing", note)
            }
            // The leader is already terminating, and an earlier event has reported the cause.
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
            Self::WithWorkers => (same_pod, Propagation::Foreground, seconds),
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
    /// Builds the check. `reason` is that of the write that depends on it.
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

/// Checks that a node is still in the cached `state`.
pub(super) fn verify_node(name: &str, state: NodeState) -> Step {
    let node = Target::new(Kind::Node, ObjectKey::new("", name));
    Step::new(
        Reason::NodeLost,
        Intent::verify(node, Requirement::NodeState(state)),
    )
}

/// Checks that the cached `failurePolicy` is current, before a write that it alone justifies. If it
/// is not, the watch event of the new policy triggers the next reconcile.
// Tests: `action_of_an_outdated_rule_is_not_recorded`, `outdated_policy_force_deletes_no_pod`.
pub(super) fn verify_failure_policy(lws: &Lws) -> Step {
    let requirement = Requirement::FailurePolicy {
        generation: lws.meta.generation,
        policy: lws.spec.failure_policy.clone().map(Box::new),
    };
    let intent = Intent::verify(Target::of(Kind::LeaderWorkerSet, &lws.meta), requirement);
    Step::new(Reason::OwnerCheck, intent)
}

/// Builds the check that several nodes may mount a PersistentVolumeClaim. It is read from the API
/// server, because only claims from `volumeClaimTemplates` are cached.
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
    Step::new(Reason::PodUnreachable, intent).event_on_failure(event)
}
