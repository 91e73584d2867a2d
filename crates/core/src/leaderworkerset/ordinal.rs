//! The pass over a set with Ordinal identity, whose leaders a StatefulSet runs (ORD-20).

use jiff::Timestamp;
use lws_api::leaderworkerset::SubdomainPolicy;
use lws_api::names::{annotation, label};

use super::groups::{self, Group};
use super::observe::Snapshot;
use super::pass::{Pass, write_counts};
use super::plan::{self, Basis, Obstacle, SetPlan, Written};
use super::rollout::{self, Budget, GroupStates, Parameters};
use super::scheduling::Clearance;
use super::workload::{Found, Workload};
use super::{claims, events};
use crate::build::leader_set::{LeaderSet, leader_set};
use crate::gang::Membership;
use crate::group::steps;
use crate::intent::{IfFailed, Kind, Why};
use crate::model::StatefulSet;
use crate::notice::Notice;

/// What the status counts.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Counted {
    /// The groups as of the current revision.
    pub groups: Vec<Group>,
    /// The budget.
    pub budget: Budget,
    /// ORD-100: pods of the leader set as of the snapshot.
    pub replicas: i32,
}

/// ORD-20 steps 4 to 13.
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
    /// ORD-20 step 8: everything that is decided before something is written.
    fn new(pass: Pass<'a>, set: Option<&'a StatefulSet>, budget: Budget) -> Self {
        let groups = groups::groups(pass.snapshot, &pass.revision.key);
        let have = set.map(|set| have(set, budget));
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
        self.pass.create_revision();
        let set_step = self.forget_counts();
        self.make_way();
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

    /// ORD-20 steps 11 to 13.
    fn write_leaders(&mut self, membership: Option<&Membership>) -> Written {
        let mut desired = leader_set(&self.desired(membership));
        let mut told = self.told();
        if let Some(set) = self.set {
            told.extend(claims::keep_templates(self.pass.lws, set, &mut desired));
        }
        let workload = self.pass.write_workload(desired, told);
        match self.pass.lws.spec.subdomain_policy() {
            SubdomainPolicy::Shared => self.pass.ensure_service(),
            SubdomainPolicy::UniquePerReplica => {}
        }
        workload
    }

    /// FAIL-76: restart counts of groups that are scaled away.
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

    /// After a rollback a rollout would wait for ever for a group that the template in between broke: it uses up what may be missing, and the partition
    /// does not reach it as long as one above it serves. So its leader goes. Kubernetes makes it anew of the wanted template, since it has no other left
    /// to make leaders of. (better than upstream, where somebody has to delete it)
    fn make_way(&mut self) {
        let (Some(set), Some(have), false) =
            (self.set, self.have, self.pass.revision.template_changed)
        else {
            return;
        };
        if !set.has_rolled() {
            return;
        }
        for index in rollout::in_the_way(self.budget, have, self.want, &self.states) {
            let lws = self.pass.lws;
            let mut leaders = self.pass.snapshot.leaders.iter();
            let given_up = leaders.find(|leader| {
                leader.meta.group_index() == Some(index)
                    && leader.meta.label(label::REVISION) != self.pass.revision.key
                    && !leader.meta.is_terminating()
                    && !leader.is_exhausted()
            });
            if let Some(leader) = given_up {
                let notice = events::making_way(lws, leader, index);
                let step = steps::delete_pod(leader, Why::GroupInTheWay);
                self.pass.push(step.then(notice));
            }
        }
    }

    /// ORD-63: Kubernetes replaces fewer leaders for each one that is not ready. Those below the partition have no part in that: it would wait for them
    /// for ever. They are counted only while there is something to replace, so that nothing is written for them at rest.
    fn replaced_at_once(&self) -> u32 {
        let partition = self.want.partition;
        let mut from_partition = self.states.range(partition..);
        let unready = self.groups.iter().filter(|group| {
            group.index < partition && group.is_in_place && !group.has_ready_leader
        });
        let unready = if from_partition.any(|(_, group)| !group.is_updated) {
            unready.count()
        } else {
            0
        };
        let unready = u32::try_from(unready).unwrap_or(u32::MAX);
        self.budget
            .replaced_at_once()
            .saturating_add(unready)
            .min(rollout::API_MAX)
    }

    fn desired<'s>(&'s self, membership: Option<&'s Membership>) -> LeaderSet<'s> {
        LeaderSet {
            lws: self.pass.lws,
            revision_key: &self.pass.revision.key,
            desired_replicas: self.budget.desired_replicas,
            replicas: self.want.replicas,
            partition: self.want.partition,
            max_unavailable: self.replaced_at_once(),
            parallel_hint: self.pass.parallel_hint(),
            membership,
        }
    }

    /// What is told of an update.
    fn told(&self) -> Vec<Notice> {
        let (lws, want) = (self.pass.lws, self.want);
        let Some(have) = self.have else {
            return Vec::new();
        };
        let mut told: Vec<_> = events::reclaiming(lws, have, want).into_iter().collect();
        if !self.pass.revision.template_changed {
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

/// ORD-54: an annotation that is no number reads as the wanted replicas.
pub(super) fn have(set: &StatefulSet, budget: Budget) -> rollout::Current {
    let number = |number: i32| u32::try_from(number).unwrap_or_default();
    rollout::Current {
        replicas: number(set.replicas),
        partition: number(set.partition),
        desired_replicas: set
            .meta
            .annotation(annotation::REPLICAS)
            .parse()
            .unwrap_or(budget.desired_replicas),
    }
}
