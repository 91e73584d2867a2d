//! Reconciles a LeaderWorkerSet with `groupIdentity: Ordinal`, whose leaders run in a StatefulSet.
//!
//! [`rollout`] chooses the next step. This module turns it into writes.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::groups::OrdinalGroup;
use super::leader_workload::{LeaderWorkload, WorkloadOwnership, record_baseline};
use super::plan::{Blocked, Emitted, WorkloadWrite};
use super::plan_builder::{PlanBuilder, write_restart_counts};
use super::rollout::{GroupStates, RolloutLimits, RolloutStep};
use super::scheduling::GangReadiness;
use super::snapshot::Snapshot;
use super::{claims, events, groups, rollback, rollout};
use crate::model::{Kind, Pod, PodGroupRef, StatefulSet};
use crate::plan::events::Event;
use crate::plan::{Intent, OnError, Reason, Step, Subresource};
use crate::resources::leader_sts::{LeaderSts, leader_sts};

/// The Ordinal-specific input of the status.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct OrdinalStatusInput {
    /// The groups, compared with the current revision.
    pub groups: Vec<OrdinalGroup>,
    pub limits: RolloutLimits,
    /// `status.replicas` of the leader StatefulSet in the snapshot.
    pub replicas: i32,
}

/// The next rollout step, with the observations that it follows from.
pub(super) struct OrdinalPlanner<'a> {
    pub builder: PlanBuilder<'a>,
    sts: Option<&'a StatefulSet>,
    limits: RolloutLimits,
    groups: Vec<OrdinalGroup>,
    states: GroupStates,
    current: Option<rollout::StsState>,
    next: RolloutStep,
}

impl<'a> OrdinalPlanner<'a> {
    /// Chooses the next rollout step.
    pub fn new(snapshot: &'a Snapshot, now: Timestamp) -> Result<Self, Blocked> {
        let stored = snapshot.leader_sts.as_deref();
        let found = WorkloadOwnership::classify(&snapshot.lws, stored.map(LeaderWorkload::from))
            .ok_or(Blocked::Leftover)?;
        let limits = RolloutLimits::from_spec(&snapshot.lws.spec)?;
        let sts = match found {
            WorkloadOwnership::Owned(_) => stored,
            WorkloadOwnership::Missing | WorkloadOwnership::Foreign => None,
        };
        let builder = PlanBuilder::new(snapshot, Kind::StatefulSet, found);
        let is_waiting = |leader: &Pod| snapshot.availability.is_waiting(leader, now);
        let groups = groups::groups(snapshot, &builder.revision.key, is_waiting);
        let current = sts.map(|sts| sts_state(snapshot, sts, limits, &builder.revision.key));
        let replicas = current.map_or(limits.desired_replicas, |current| current.replicas);
        let states = groups::states(&groups, replicas);
        let next = rollout::next_step(limits, current, builder.revision.template_changed, &states);
        Ok(Self {
            builder,
            sts,
            limits,
            groups,
            states,
            current,
            next,
        })
    }

    pub fn status_input(&self) -> OrdinalStatusInput {
        OrdinalStatusInput {
            groups: self.groups.clone(),
            limits: self.limits,
            replicas: self.sts.map_or(0, |sts| sts.status.replicas),
        }
    }

    /// Plans the revision, restart counts, the gang scheduling objects, the leader StatefulSet and
    /// the Service.
    pub fn emit(mut self, now: Timestamp) -> Emitted<'a> {
        self.builder.reconcile_ownership();
        self.builder
            .plan
            .warnings
            .extend(groups::mislabeled_leaders(self.builder.snapshot));
        self.builder.check_template();
        self.builder.create_revision();
        let patches_counts = self.prune_restart_counts();
        let (readiness, scheduling) = self.builder.prepare_gangs(Some(self.next), now);
        let workload = match readiness {
            GangReadiness::Ready(pod_group) => Some(self.write_leaders(pod_group.as_ref())),
            GangReadiness::Blocked => None,
        };
        Emitted {
            builder: self.builder,
            patches_counts,
            workload,
            scheduling,
        }
    }

    /// Writes the leader StatefulSet and the shared Service, and replaces the old groups that the
    /// StatefulSet controller skips.
    fn write_leaders(&mut self, pod_group: Option<&PodGroupRef>) -> WorkloadWrite {
        let mut desired = leader_sts(&LeaderSts {
            leaders: self.builder.leader_template(pod_group),
            desired_replicas: self.limits.desired_replicas,
            replicas: self.next.replicas,
            partition: self.next.partition,
            max_unavailable: self.limits.sts_max_unavailable(),
        });
        let mut on_update = self.update_events();
        if let Some(sts) = self.sts {
            on_update.extend(claims::keep_templates(self.builder.lws, sts, &mut desired));
        }
        record_baseline(
            &mut desired,
            self.next.baseline.or(self.builder.pending_baseline()),
        );
        // The server-side apply only preserves `OnDelete`. See `switch_to_on_delete` for the switch
        // itself.
        if self.next.on_delete && self.sts.is_some_and(|sts| sts.on_delete) {
            json_patch::merge(&mut desired, &on_delete_patch());
        }
        let removes_groups = self.current.is_some_and(|current| {
            self.next.replicas < current.replicas || self.next.partition < current.partition
        });
        let workload = self
            .builder
            .write_workload(desired, on_update, removes_groups);
        self.builder.ensure_service();
        // Delete leaders only once the StatefulSet is known to have this step's template and
        // strategy. Otherwise they could be recreated from the old template.
        if !workload.is_planned {
            self.replace_blocked_groups();
        }
        workload
    }

    /// Drops the restart counts of scaled-down groups, so that a later scale-up starts them with a
    /// count of 0. Returns whether they are patched.
    fn prune_restart_counts(&mut self) -> bool {
        let Some(mut counts) = self.builder.restart_counts() else {
            return false;
        };
        self.builder.plan.warnings.extend(
            counts
                .invalid_keys()
                .map(|key| format!("invalid group restart count key {key:?}")),
        );
        let active = self.next.replicas.max(self.limits.desired_replicas);
        if !counts.keep_groups_below(active) {
            return false;
        }
        let step = write_restart_counts(self.builder.lws, &counts, Reason::CountsObsolete);
        self.builder.push_counts_patch(step);
        true
    }

    /// Replaces old groups that are due for an update but that the StatefulSet controller skips.
    ///
    /// That controller waits while leaders are unready or cannot be created, even if they need the
    /// resources of the old groups. It also never updates a leader below the partition.
    fn replace_blocked_groups(&mut self) {
        let Some(sts) = self.sts else {
            return;
        };
        if !sts.is_observed() {
            return;
        }
        if self.next.on_delete && !sts.on_delete {
            self.builder.push(switch_to_on_delete(sts));
            return;
        }
        let blocked = self.blocked_groups(sts);
        if blocked.is_empty() {
            return;
        }
        self.builder.require_current_spec();
        // A stale StatefulSet in the cache would make newer leaders look outdated.
        let confirm = Intent::assert_unchanged(Kind::StatefulSet, &sts.meta, Subresource::Status);
        self.builder
            .push(Step::new(Reason::GroupBlocksRollout, confirm).on_error(OnError::SkipToStatus));
        for (index, leader) in blocked {
            let event = events::replacing(self.builder.lws, leader, index);
            self.builder
                .push(delete_leader(leader).event_on_success(event));
        }
    }

    /// Returns the index and leader of each old group that the controller has to delete itself.
    fn blocked_groups(&self, sts: &StatefulSet) -> Vec<(u32, &'a Pod)> {
        let leaders = self.builder.snapshot.leaders.iter().filter(|leader| {
            leader.meta.is_controlled_by(&sts.meta.uid) && !leader.meta.is_terminating()
        });
        let ready = leaders
            .clone()
            .filter(|leader| leader.is_running_and_ready());
        // While all leaders are ready, the StatefulSet controller makes progress by itself.
        if !sts.on_delete && i32::try_from(ready.count()) == Ok(sts.replicas) {
            return Vec::new();
        }
        let indexes =
            BTreeSet::from_iter(rollout::replaceable(self.limits, self.next, &self.states));
        let mut blocked = Vec::new();
        for leader in leaders {
            // The group controller itself removes a group that has exceeded `maxGroupRestarts`.
            if !leader.is_exhausted()
                && let Some(index) = leader.meta.group_index()
                && indexes.contains(&index)
            {
                blocked.push((index, &**leader));
            }
        }
        blocked
    }

    /// Returns the events to emit once the StatefulSet has been updated.
    fn update_events(&self) -> Vec<Event> {
        let (lws, next) = (self.builder.lws, self.next);
        let Some(current) = self.current else {
            return Vec::new();
        };
        let mut on_update: Vec<_> = events::scaling_down(lws, current, next)
            .into_iter()
            .collect();
        // Only a lower partition under `RollingUpdate` makes Kubernetes update groups.
        if !self.builder.revision.template_changed && !current.on_delete {
            on_update.extend(events::updating(
                lws,
                current,
                next,
                self.builder.revision_reference(),
            ));
        }
        on_update
    }
}

fn on_delete_patch() -> Value {
    json!({"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}})
}

/// Switches the update strategy to `OnDelete` with a merge patch. Server-side apply cannot remove
/// `rollingUpdate` if another field manager shares it, such as the tool that restored the
/// StatefulSet from a backup.
fn switch_to_on_delete(sts: &StatefulSet) -> Step {
    let intent = Intent::patch_unchanged(Kind::StatefulSet, &sts.meta, on_delete_patch());
    Step::new(Reason::GroupBlocksRollout, intent).on_error(OnError::SkipToStatus)
}

/// Deletes a leader as the StatefulSet controller does: its workers stop after it.
fn delete_leader(leader: &Pod) -> Step {
    let intent = Intent::delete_unchanged(Kind::Pod, &leader.meta);
    Step::new(Reason::GroupBlocksRollout, intent).on_error(OnError::SkipToStatus)
}

/// Returns the lowest index that Kubernetes updates. Under `OnDelete` it updates no leader.
pub(super) fn effective_partition(sts: &StatefulSet) -> i32 {
    if sts.on_delete {
        sts.replicas
    } else {
        sts.partition
    }
}

/// Reads the state of the rollout from the leader StatefulSet.
pub(crate) fn sts_state(
    snapshot: &Snapshot,
    sts: &StatefulSet,
    limits: RolloutLimits,
    revision_key: &str,
) -> rollout::StsState {
    let number = |number: i32| u32::try_from(number).unwrap_or_default();
    let workload = LeaderWorkload::from(sts);
    rollout::StsState {
        replicas: number(sts.replicas),
        partition: number(effective_partition(sts)),
        desired_replicas: workload
            .desired_replicas()
            .unwrap_or(limits.desired_replicas),
        baseline: workload.baseline(),
        on_delete: sts.on_delete,
        is_unobserved: !sts.is_observed(),
        is_edited: groups::is_edited(snapshot, revision_key),
        is_rollback: rollback::is_rollback(snapshot, revision_key),
    }
}
