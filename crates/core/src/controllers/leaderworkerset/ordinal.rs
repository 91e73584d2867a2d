//! Reconciles a LeaderWorkerSet with Ordinal identity, whose leaders run in a StatefulSet.
//!
//! [`rollout`] chooses the next step. This module turns it into writes.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::groups::Group;
use super::leader_workload::{Found, Workload, record_baseline};
use super::plan::{self, Basis, Obstacle, SetPlan, Written};
use super::plan_builder::{Pass, write_counts};
use super::rollout::{Budget, GroupStates, Parameters};
use super::scheduling::Clearance;
use super::snapshot::Snapshot;
use super::{claims, events, groups, rollout};
use crate::model::{Kind, Membership, Pod, StatefulSet};
use crate::plan::events::Notice;
use crate::plan::{IfFailed, Intent, Step, Subresource, Why};
use crate::resources::leader_sts::{LeaderSet, leader_set};

/// The Ordinal-specific input of the status.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Counted {
    /// The groups, compared with the current revision.
    pub groups: Vec<Group>,
    pub budget: Budget,
    /// `status.replicas` of the leader StatefulSet in the snapshot.
    pub replicas: i32,
}

/// Plans the revision, restart counts, gang objects, the leader StatefulSet and the Service.
pub(super) fn plan(snapshot: &Snapshot, now: Timestamp) -> Result<SetPlan, Obstacle> {
    let set = snapshot.leader_set.as_deref();
    let found = Found::judge(&snapshot.lws, set.map(Workload::from)).ok_or(Obstacle::Leftover)?;
    let budget = Budget::of(&snapshot.lws.spec)?;
    let set = set.filter(|_| found.ours().is_some());
    let pass = Pass::new(snapshot, Kind::StatefulSet, found);
    Ok(Ordinal::new(pass, set, budget).plan(now))
}

struct Ordinal<'a> {
    pass: Pass<'a>,
    set: Option<&'a StatefulSet>,
    budget: Budget,
    groups: Vec<Group>,
    states: GroupStates,
    have: Option<rollout::Current>,
    want: Parameters,
}

impl<'a> Ordinal<'a> {
    fn new(pass: Pass<'a>, set: Option<&'a StatefulSet>, budget: Budget) -> Self {
        let groups = groups::groups(pass.snapshot, &pass.revision.key);
        let have = set.map(|set| have(pass.snapshot, set, budget, &pass.revision.key));
        let replicas = have.map_or(budget.desired_replicas, |have| have.replicas);
        let states = groups::states(&groups, replicas);
        let want = rollout::parameters(budget, have, pass.revision.template_changed, &states);
        Self {
            pass,
            set,
            budget,
            groups,
            states,
            have,
            want,
        }
    }

    fn plan(mut self, now: Timestamp) -> SetPlan {
        self.pass.reconcile_ownership();
        self.pass
            .plan
            .remarks
            .extend(groups::misfits(self.pass.snapshot));
        self.pass.check_template();
        self.pass.create_revision();
        let set_step = self.forget_counts();
        let (clearance, prepared) = self.pass.prepare_gangs(Some(self.want), now);
        let workload = match clearance {
            Clearance::Given(membership) => Some(self.write_leaders(membership.as_ref())),
            Clearance::Refused => None,
        };
        let counted = Counted {
            groups: self.groups,
            budget: self.budget,
            replicas: self.set.map_or(0, |set| set.status.replicas),
        };
        let Pass { revision, plan, .. } = self.pass;
        let basis = Basis {
            revision_key: revision.key,
            counted: plan::Counted::Ordinal(counted),
            set_step,
            workload,
            prepared,
        };
        SetPlan::new(plan, basis)
    }

    /// Writes the leader StatefulSet and the shared Service, and replaces blocked groups.
    fn write_leaders(&mut self, membership: Option<&Membership>) -> Written {
        let mut desired = leader_set(&self.desired(membership));
        let mut told = self.told();
        if let Some(set) = self.set {
            told.extend(claims::keep_templates(self.pass.lws, set, &mut desired));
        }
        record_baseline(
            &mut desired,
            self.want.baseline.or(self.pass.pending_baseline()),
        );
        // The apply only preserves `OnDelete`. See `switch_to_on_delete` for the switch itself.
        if self.want.on_delete && self.set.is_some_and(|set| set.on_delete) {
            json_patch::merge(&mut desired, &on_delete_patch());
        }
        let workload = self.pass.write_workload(desired, told);
        self.pass.ensure_service();
        // Delete leaders only once the StatefulSet is known to have this step's template and
        // strategy. Otherwise they could be recreated from the old template.
        if workload.step.is_none() {
            self.replace_blocked_groups();
        }
        workload
    }

    /// Drops the restart counts of scaled-down groups, so that a later scale-up starts them with a
    /// full budget. Returns the index of the step.
    fn forget_counts(&mut self) -> Option<usize> {
        let mut counts = self.pass.counts()?;
        self.pass.plan.remarks.extend(
            counts
                .invalid_keys()
                .map(|key| format!("invalid group restart count key {key:?}")),
        );
        let active = self.want.replicas.max(self.budget.desired_replicas);
        if !counts.keep_groups_below(active) {
            return None;
        }
        let step = write_counts(self.pass.lws, &counts, Why::CountsObsolete);
        Some(self.pass.push(step.if_failed(IfFailed::Report)))
    }

    /// Replaces the old groups that the limits release but the StatefulSet controller leaves.
    ///
    /// That controller waits while leaders are unready or cannot be created, even if they need the
    /// resources of the old groups. It also never updates a leader below the partition.
    fn replace_blocked_groups(&mut self) {
        let Some(set) = self.set.filter(|set| set.is_observed()) else {
            return;
        };
        if self.want.on_delete && !set.on_delete {
            self.pass.push(switch_to_on_delete(set));
            return;
        }
        let leaders = self.pass.snapshot.leaders.iter().filter(|leader| {
            leader.meta.is_controlled_by(&set.meta.uid) && !leader.meta.is_terminating()
        });
        let ready = leaders
            .clone()
            .filter(|leader| leader.is_running_and_ready());
        // While all leaders are ready, the StatefulSet controller makes progress by itself.
        if !set.on_delete && i32::try_from(ready.count()) == Ok(set.replicas) {
            return;
        }
        let indexes =
            BTreeSet::from_iter(rollout::replaceable(self.budget, self.want, &self.states));
        // The group controller releases the leader of an exhausted group.
        let deletions: Vec<Step> = leaders
            .filter(|leader| !leader.is_exhausted())
            .filter_map(|leader| {
                let index = leader
                    .meta
                    .group_index()
                    .filter(|at| indexes.contains(at))?;
                Some(delete_leader(leader).then(events::replacing(self.pass.lws, leader, index)))
            })
            .collect();
        if !deletions.is_empty() {
            // A stale StatefulSet in the cache would make newer leaders look outdated.
            let confirm = Intent::confirm(Kind::StatefulSet, &set.meta, Subresource::Status);
            self.pass
                .push(Step::new(Why::GroupInTheWay, confirm).if_failed(IfFailed::Report));
            self.pass.plan.steps.extend(deletions);
        }
    }

    fn desired<'s>(&'s self, membership: Option<&'s Membership>) -> LeaderSet<'s> {
        LeaderSet {
            lws: self.pass.lws,
            revision_key: &self.pass.revision.key,
            desired_replicas: self.budget.desired_replicas,
            replicas: self.want.replicas,
            partition: self.want.partition,
            max_unavailable: self.budget.replaced_at_once(),
            parallel_hint: self.pass.parallel_hint(),
            membership,
        }
    }

    /// Returns the events to emit once the StatefulSet has been updated.
    fn told(&self) -> Vec<Notice> {
        let (lws, want) = (self.pass.lws, self.want);
        let Some(have) = self.have else {
            return Vec::new();
        };
        let mut told: Vec<_> = events::reclaiming(lws, have, want).into_iter().collect();
        if !self.pass.revision.template_changed && !have.on_delete {
            told.extend(events::updating(
                lws,
                have,
                want,
                self.pass.revision_reference(),
            ));
        }
        told
    }
}

fn on_delete_patch() -> Value {
    json!({"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}})
}

/// Switches the strategy with a merge patch. An apply cannot remove `rollingUpdate` if another
/// field manager shares it, as one does after a restore.
fn switch_to_on_delete(set: &StatefulSet) -> Step {
    let intent = Intent::patch_unchanged(Kind::StatefulSet, &set.meta, on_delete_patch());
    Step::new(Why::GroupInTheWay, intent).if_failed(IfFailed::Report)
}

/// Deletes a leader as the StatefulSet controller does: its workers stop after it.
fn delete_leader(leader: &Pod) -> Step {
    let intent = Intent::delete_unchanged(Kind::Pod, &leader.meta);
    Step::new(Why::GroupInTheWay, intent).if_failed(IfFailed::Report)
}

/// Reads the state of the rollout from the leader StatefulSet.
pub(crate) fn have(
    snapshot: &Snapshot,
    set: &StatefulSet,
    budget: Budget,
    revision_key: &str,
) -> rollout::Current {
    let number = |number: i32| u32::try_from(number).unwrap_or_default();
    let workload = Workload::from(set);
    rollout::Current {
        replicas: number(set.replicas),
        partition: number(if set.on_delete {
            set.replicas
        } else {
            set.partition
        }),
        desired_replicas: workload
            .desired_replicas()
            .unwrap_or(budget.desired_replicas),
        baseline: workload.baseline(),
        on_delete: set.on_delete,
        is_unobserved: !set.is_observed(),
        is_edited: groups::is_edited(snapshot, revision_key),
    }
}
