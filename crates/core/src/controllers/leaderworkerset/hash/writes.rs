//! Plans the writes for a LeaderWorkerSet (LWS) with `groupIdentity: Hash`.
//!
//! Leader scheduling gates are removed here because groups are reconciled concurrently and could
//! each take the same free slot. Reconciles of one LWS are serialized, and each waits until the
//! cache has observed the writes of the previous one.
//!
//! A *slot* is one of the `spec.replicas` places for a group. To *admit* a leader is to remove its
//! gate.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::label;

use super::baseline::{apply_baseline, baseline, restored_groups};
use super::min_ready;
use super::replacement::{GateDecision, ReplacementInput, decide};
use super::restart_counts::{inherit, prune};
use crate::controllers::leaderworkerset::leader_workload::{LeaderWorkload, WorkloadOwnership};
use crate::controllers::leaderworkerset::plan::{Blocked, Emitted, WorkloadWrite};
use crate::controllers::leaderworkerset::plan_builder::{PlanBuilder, write_restart_counts};
use crate::controllers::leaderworkerset::rollout::RolloutLimits;
use crate::controllers::leaderworkerset::scheduling::GangReadiness;
use crate::controllers::leaderworkerset::snapshot::Snapshot;
use crate::model::{Kind, Pod, PodGroupRef, state};
use crate::plan::batch::{BATCH_SIZE, NEXT_BATCH_DELAY};
use crate::plan::ownership::check_owner;
use crate::plan::{OnError, Reason, scheduling_gate};
use crate::resources::leader_deployment::leader_deployment;

/// Requeue interval while a leader is gated, in case a watch event is missed.
const GATED_REQUEUE_DELAY: Duration = Duration::from_secs(10);

/// The Hash-specific input of the status.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::controllers::leaderworkerset) struct HashStatusInput {
    /// Desired number of groups.
    pub replicas: u32,
    /// The LWS controls, or is adopting, the Deployment in the snapshot.
    pub owns_deployment: bool,
}

/// The limits of the rollout, with the observations that they follow from.
pub(in crate::controllers::leaderworkerset) struct HashPlanner<'a> {
    pub builder: PlanBuilder<'a>,
    limits: RolloutLimits,
    /// The number of groups before the rollout; `None` without a rollout.
    baseline: Option<u32>,
    /// The number of groups that the Deployment must keep available.
    floor: u32,
    /// The ready leaders of new groups that are not available yet.
    unconfirmed: Vec<&'a Pod>,
}

impl<'a> HashPlanner<'a> {
    /// Determines how many groups must stay available.
    pub fn new(snapshot: &'a Snapshot, now: Timestamp) -> Result<Self, Blocked> {
        let deployment = snapshot.deployment.as_deref().map(LeaderWorkload::from);
        let found =
            WorkloadOwnership::classify(&snapshot.lws, deployment).ok_or(Blocked::Leftover)?;
        let limits = RolloutLimits::from_spec(&snapshot.lws.spec)?;
        let builder = PlanBuilder::new(snapshot, Kind::Deployment, found);
        let baseline = baseline(snapshot, limits, &builder.revision).or(builder.pending_baseline());
        let unconfirmed = min_ready::unconfirmed(snapshot, &builder.revision.key, now);
        let restored = restored_groups(snapshot, &builder.revision.key, unconfirmed.len());
        Ok(Self {
            baseline,
            floor: limits.floor(baseline).min(restored.unwrap_or(u32::MAX)),
            unconfirmed,
            builder,
            limits,
        })
    }

    pub fn status_input(&self) -> HashStatusInput {
        HashStatusInput {
            replicas: self.limits.desired_replicas,
            owns_deployment: self.builder.workload.owned().is_some(),
        }
    }

    /// Plans restart counts, scheduling gates, the revision, the gang scheduling objects, the
    /// Deployment and the Service.
    pub fn emit(mut self, now: Timestamp) -> Emitted<'a> {
        self.builder.reconcile_ownership();
        let admitted = self.admitted();
        let patches_counts = self.write_restart_counts(&admitted);
        for leader in &admitted {
            let step = scheduling_gate::remove_gate(self.builder.lws, leader);
            self.builder.push(step.on_error(OnError::Continue));
        }
        self.builder.check_template();
        self.builder.create_revision();
        let (readiness, scheduling) = self.builder.prepare_gangs(None, now);
        let workload = match readiness {
            GangReadiness::Ready(pod_group) => Some(self.write_leaders(pod_group.as_ref(), now)),
            GangReadiness::Blocked => None,
        };
        Emitted {
            builder: self.builder,
            patches_counts,
            workload,
            scheduling,
        }
    }

    /// Writes the Deployment and the shared Service.
    fn write_leaders(&mut self, pod_group: Option<&PodGroupRef>, now: Timestamp) -> WorkloadWrite {
        let leaders = self.builder.leader_template(pod_group);
        let mut desired = leader_deployment(&leaders, self.limits.desired_replicas);
        apply_baseline(&mut desired, self.limits, self.baseline, self.floor);
        // A higher `minReadySeconds` is needed only during a rollout.
        let unconfirmed: &[&Pod] = match self.baseline {
            Some(_) => &self.unconfirmed,
            None => &[],
        };
        min_ready::apply(&mut desired, self.builder.snapshot, unconfirmed, now);
        let deployment = self.builder.snapshot.deployment.as_ref();
        let scales_down =
            deployment.is_some_and(|stored| self.builder.lws.spec.replicas() < stored.replicas);
        // During a rollout, the limits decide how many old groups the Deployment removes.
        let removes_groups = scales_down || self.baseline.is_some();
        let workload = self
            .builder
            .write_workload(desired, Vec::new(), removes_groups);
        self.builder.ensure_service();
        workload
    }

    /// Returns the leaders to ungate, and emits an event for each that waits for terminating
    /// groups.
    fn admitted(&mut self) -> Vec<&'a Arc<Pod>> {
        let (snapshot, lws) = (self.builder.snapshot, self.builder.lws);
        let deployment = self.builder.workload.owned();
        let groups = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
        let decisions = decide(&ReplacementInput {
            pods: &snapshot.pods,
            revision: deployment.map_or("", |found| found.meta.label(label::REVISION)),
            replicas: groups(self.limits.desired_replicas),
            max_groups: groups(self.limits.max_replicas()),
            // The Deployment does not count new groups that are ready but not yet available, so it
            // keeps one more old group for each.
            min_ready: groups(self.floor).saturating_add(self.unconfirmed.len()),
            policy: lws.spec.group_replacement_policy(),
        });
        let mut admitted = Vec::new();
        for (leader, decision) in decisions {
            match decision {
                GateDecision::Admit if admitted.len() >= BATCH_SIZE => {
                    self.builder.requeue_after(NEXT_BATCH_DELAY)
                }
                GateDecision::Admit if is_prepared(snapshot, leader) => admitted.push(leader),
                GateDecision::Admit | GateDecision::Hold => {
                    self.builder.requeue_after(GATED_REQUEUE_DELAY)
                }
                GateDecision::Defer { groups } => {
                    self.builder.requeue_after(GATED_REQUEUE_DELAY);
                    let event = scheduling_gate::deferred(lws, leader, groups);
                    self.builder.plan.events.push(event);
                }
            }
        }
        admitted
    }

    /// Prunes restart counts and transfers them to `admitted`. Returns whether the LWS is patched.
    ///
    /// This must succeed before a gate is removed, or the group would start with a count of 0.
    fn write_restart_counts(&mut self, admitted: &[&Arc<Pod>]) -> bool {
        let (lws, leaders) = (self.builder.lws, &self.builder.snapshot.leaders);
        let Some(mut counts) = self.builder.restart_counts() else {
            return false;
        };
        let invalid_keys = counts.keys_without_revision();
        self.builder
            .plan
            .warnings
            .extend(invalid_keys.map(|key| format!("invalid group restart count key {key:?}")));
        let template = &lws.spec.leader_worker_template;
        let pruned = prune(
            &mut counts,
            leaders,
            &self.builder.revision.key,
            self.limits,
        );
        let mut inherited = false;
        let is_counting =
            template.max_group_restarts.is_some() || template.restart_backoff.is_some();
        if is_counting {
            for leader in admitted {
                inherited |= inherit(&mut counts, leaders, leader);
            }
        }
        let patch = if inherited {
            write_restart_counts(lws, &counts, Reason::CountInherited)
        } else if pruned {
            write_restart_counts(lws, &counts, Reason::CountsObsolete)
        } else if is_counting && !admitted.is_empty() {
            // The cached LWS may lack a count that the group controller has just stored, so check
            // that it is current.
            check_owner(Kind::LeaderWorkerSet, &lws.meta)
        } else {
            return false;
        };
        self.builder.push_counts_patch(patch);
        true
    }
}

/// Returns whether the leader belongs to the LWS's Deployment and has the Service and PodGroups
/// that it needs before it is scheduled.
fn is_prepared(snapshot: &Snapshot, leader: &Pod) -> bool {
    let is_owned = leader
        .meta
        .controller_ref
        .as_ref()
        .is_some_and(|owner| snapshot.replica_sets.contains(&owner.uid));
    let needs_service = state::has_own_service(&leader.meta);
    is_owned
        && (!needs_service || snapshot.leaders_with_service.contains(&leader.meta.uid))
        && snapshot.gangs.has_pod_groups(leader, &snapshot.lws)
}
