//! Adds the gang scheduling provider's steps to the plan of a LeaderWorkerSet.

#[cfg(test)]
mod tests;

use jiff::Timestamp;
use lws_api::names::label;

use super::plan_builder::PlanBuilder;
use super::revision::{by_key, eligible, restore};
use super::rollout::RolloutStep;
pub(super) use crate::scheduling::condition::SchedulingStatus;
pub(super) use crate::scheduling::{GangReadiness, GangSnapshot};
use crate::scheduling::{LwsInput, Ordinals, SchedulingError, SchedulingReason};

impl PlanBuilder<'_> {
    /// Plans the objects that must precede the leader workload. Returns whether that workload may
    /// be written, and the input of the status condition if `spec.scheduling` is set.
    ///
    /// `rollout` is the desired state of the leader StatefulSet, or `None` with
    /// `groupIdentity: Hash`.
    pub fn prepare_gangs(
        &mut self,
        rollout: Option<RolloutStep>,
        now: Timestamp,
    ) -> (GangReadiness, Option<SchedulingStatus>) {
        let (snapshot, lws) = (self.snapshot, self.lws);
        let Some(scheduling) = &lws.spec.scheduling else {
            return (GangReadiness::Ready(None), None);
        };
        let current = self.revision.key.as_str();
        let spec_at = |key: &str| {
            if key == current {
                return Ok(None);
            }
            by_key(&snapshot.revisions, &lws.meta.uid, key)
                .map(|revision| restore(lws, revision))
                .transpose()
                .map_err(|error| SchedulingError::new(SchedulingReason::Invalid, error.to_string()))
        };
        let workload = self.workload.owned();
        // After a complete rollout the other revisions are kept only for rollbacks, and no new
        // leader uses them.
        let is_rolled_out = !self.revision.template_changed
            && snapshot
                .leader_sts
                .as_ref()
                .is_some_and(|sts| sts.is_rollout_complete())
            && snapshot
                .leaders
                .iter()
                .all(|leader| leader.meta.label(label::REVISION) == current);
        let input = LwsInput {
            lws,
            gangs: &snapshot.gangs,
            leaders: &snapshot.leaders,
            leader_sts: snapshot.leader_sts.as_deref(),
            stateful_sets: &snapshot.stateful_sets,
            leader_annotations: workload
                .map(|workload| workload.template_annotations)
                .or_else(|| snapshot.orphans.leader_annotations()),
            ordinals: rollout.map(|rollout| Ordinals {
                replicas: rollout.replicas,
                partition: rollout.partition,
                revision: current,
                previous_revision: eligible(&snapshot.revisions, &lws.meta.uid)
                    .filter(|revision| revision.key() != current && !is_rolled_out)
                    .max_by_key(|revision| revision.number)
                    .map_or(current, |revision| revision.key()),
                spec_at: &spec_at,
            }),
            now,
        };
        let planned = snapshot.gangs.provider().plan_lws(&input, scheduling);
        self.is_spec_checked |= planned.checks_lws;
        self.plan.steps.extend(planned.plan.steps);
        self.plan.events.extend(planned.plan.events);
        self.plan.errors.extend(planned.plan.errors);
        if let Some(delay) = planned.plan.requeue_after {
            self.requeue_after(delay);
        }
        (planned.readiness, Some(planned.status))
    }
}
