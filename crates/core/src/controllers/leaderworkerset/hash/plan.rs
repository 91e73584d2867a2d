//! Plans the writes for a LeaderWorkerSet with Hash identity.
//!
//! Leader scheduling gates are removed here because groups are reconciled concurrently and could
//! each take the same free slot. Reconciles of one LWS are serialized, and each waits until the
//! cache has observed the writes of the previous one.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use lws_api::names::{annotation, label};

use super::baseline::{apply_baseline, baseline};
use super::replacement::{Question, Verdict, decide};
use super::restart_counts::{hand_over, prune};
use crate::controllers::leaderworkerset::leader_workload::{Found, Workload};
use crate::controllers::leaderworkerset::plan::{self, Basis, Obstacle, SetPlan, Written};
use crate::controllers::leaderworkerset::plan_builder::{Pass, write_counts};
use crate::controllers::leaderworkerset::rollout::Budget;
use crate::controllers::leaderworkerset::scheduling::Clearance;
use crate::controllers::leaderworkerset::snapshot::Snapshot;
use crate::model::{Kind, Membership, Pod};
use crate::plan::batch::{BATCH_SIZE, NEXT_BATCH_DELAY};
use crate::plan::{IfFailed, Why, scheduling_gate};
use crate::resources::leader_deployment::{LeaderDeployment, leader_deployment};

/// Requeue interval while a leader is gated, in case a watch event is missed.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// The Hash-specific input of the status.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::controllers::leaderworkerset) struct Counted {
    /// Desired number of groups.
    pub replicas: u32,
    /// The LWS controls, or is adopting, the Deployment in the snapshot.
    pub is_deployment_ours: bool,
}

/// Plans restart counts, gates, the revision, gang objects, the Deployment and the Service.
pub(in crate::controllers::leaderworkerset) fn plan(
    snapshot: &Snapshot,
    now: Timestamp,
) -> Result<SetPlan, Obstacle> {
    let deployment = snapshot.deployment.as_deref().map(Workload::from);
    let found = Found::judge(&snapshot.lws, deployment).ok_or(Obstacle::Leftover)?;
    let budget = Budget::of(&snapshot.lws.spec)?;
    let pass = Pass::new(snapshot, Kind::Deployment, found);
    let hash = Hash {
        baseline: baseline(snapshot, budget, &pass.revision).or(pass.pending_baseline()),
        pass,
        budget,
    };
    Ok(hash.plan(now))
}

struct Hash<'a> {
    pass: Pass<'a>,
    budget: Budget,
    baseline: Option<u32>,
}

impl<'a> Hash<'a> {
    fn plan(mut self, now: Timestamp) -> SetPlan {
        self.pass.reconcile_ownership();
        let admitted = self.admitted();
        let set_step = self.write_counts(&admitted);
        for leader in &admitted {
            let step = scheduling_gate::lift(self.pass.lws, leader);
            self.pass.push(step.if_failed(IfFailed::Continue));
        }
        self.pass.check_template();
        self.pass.create_revision();
        let (clearance, prepared) = self.pass.prepare_gangs(None, now);
        let workload = match clearance {
            Clearance::Given(membership) => Some(self.write_leaders(membership.as_ref())),
            Clearance::Refused => None,
        };
        let counted = Counted {
            replicas: self.budget.desired_replicas,
            is_deployment_ours: self.pass.workload.ours().is_some(),
        };
        let Pass { revision, plan, .. } = self.pass;
        let basis = Basis {
            revision_key: revision.key,
            counted: plan::Counted::Hash(counted),
            set_step,
            workload,
            prepared,
        };
        SetPlan::new(plan, basis)
    }

    /// Writes the Deployment and the shared Service.
    fn write_leaders(&mut self, membership: Option<&Membership>) -> Written {
        let mut desired = leader_deployment(&LeaderDeployment {
            lws: self.pass.lws,
            revision_key: &self.pass.revision.key,
            replicas: self.budget.desired_replicas,
            parallel_hint: self.pass.parallel_hint(),
            membership,
        });
        apply_baseline(&mut desired, self.budget, self.baseline);
        let workload = self.pass.write_workload(desired, Vec::new());
        self.pass.ensure_service();
        workload
    }

    /// Returns the leaders to ungate, and emits an event for each that waits for terminating
    /// groups.
    fn admitted(&mut self) -> Vec<&'a Arc<Pod>> {
        let (snapshot, lws) = (self.pass.snapshot, self.pass.lws);
        let deployment = self.pass.workload.ours();
        let groups = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
        let verdicts = decide(&Question {
            pods: &snapshot.pods,
            revision: deployment.map_or("", |found| found.meta.label(label::REVISION)),
            replicas: groups(self.budget.desired_replicas),
            most: groups(self.budget.burst_replicas()),
            fewest: groups(self.budget.floor(self.baseline)),
            policy: lws.spec.group_replacement_policy(),
        });
        let mut admitted = Vec::new();
        for (leader, verdict) in verdicts {
            match verdict {
                Verdict::Admit if admitted.len() >= BATCH_SIZE => self.pass.wake(NEXT_BATCH_DELAY),
                Verdict::Admit if is_prepared(snapshot, leader) => admitted.push(leader),
                Verdict::Admit | Verdict::Hold => self.pass.wake(LOOK_AGAIN),
                Verdict::Defer { groups } => {
                    self.pass.wake(LOOK_AGAIN);
                    let notice = scheduling_gate::deferred(lws, leader, groups);
                    self.pass.plan.notices.push(notice);
                }
            }
        }
        admitted
    }

    /// Prunes restart counts and transfers them to `admitted`. Returns the index of the step.
    ///
    /// This must succeed before a gate is removed, or the group would start with a fresh budget.
    fn write_counts(&mut self, admitted: &[&Arc<Pod>]) -> Option<usize> {
        let (lws, leaders) = (self.pass.lws, &self.pass.snapshot.leaders);
        let mut counts = self.pass.counts()?;
        let strange = counts.keys_without_revision();
        self.pass
            .plan
            .remarks
            .extend(strange.map(|key| format!("invalid group restart count key {key:?}")));
        let template = &lws.spec.leader_worker_template;
        let pruned = prune(&mut counts, leaders, &self.pass.revision.key, self.budget);
        let mut handed_over = false;
        if template.max_group_restarts.is_some() || template.restart_backoff.is_some() {
            for leader in admitted {
                handed_over |= hand_over(&mut counts, leaders, leader);
            }
        }
        let why = match (handed_over, pruned) {
            (true, _) => Why::CountHandedOver,
            (false, true) => Why::CountsObsolete,
            (false, false) => return None,
        };
        let step = write_counts(lws, &counts, why).if_failed(IfFailed::Report);
        Some(self.pass.push(step))
    }
}

/// Returns whether the leader belongs to the LWS's Deployment and has the Service and PodGroups
/// that it needs before it is scheduled.
fn is_prepared(snapshot: &Snapshot, leader: &Pod) -> bool {
    let is_ours = leader
        .meta
        .owner
        .as_ref()
        .is_some_and(|owner| snapshot.replica_sets.contains(&owner.uid));
    let needs_service = leader.meta.annotation(annotation::SUBDOMAIN_POLICY) == "UniquePerReplica";
    is_ours
        && (!needs_service || snapshot.served.contains(&leader.meta.uid))
        && snapshot.gangs.has_groups_of(leader, &snapshot.lws)
}
