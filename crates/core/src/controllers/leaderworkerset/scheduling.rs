//! What there must be before leaders are applied, when the set asks to be scheduled in gangs (ORD-20 step 10, HASH-12 step 4, gang-scheduling.md E.1).
//!
//! Decides from the spec, the leaders and the stored Workloads and PodGroups. Whatever is wrong keeps the leaders from being applied, since pods
//! without their objects would run ungrouped; findings about single groups do not (NAT-60). The condition that tells of it is in `condition`.

mod cleanup;
mod volcano;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::annotation;
use lws_api::scheduling::Scheduling;

use super::adoption::{adopt_by_set, inherited_workload_name};
use super::plan_builder::Pass;
use super::rollout::Parameters;
use crate::cache::Cache;
use crate::model::{
    Environment, Kind, Level, Lws, Membership, Pod, PodGroup, SchedulerProvider, VolcanoGroup,
    Workload,
};
use crate::plan::ownership::check_owner;
use crate::plan::{IfFailed, PlanError, Step};
use crate::resources::group_size;
use crate::scheduling;
pub(super) use crate::scheduling::condition::Prepared;
use crate::scheduling::{
    Fault, FoundWorkload, Reason, ensure_pod_group, ensure_workload, find_workload,
    judge_pod_group, templates,
};

/// Who schedules, and what tells it of the gangs of a set.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct Gangs {
    /// Configuration of this process, and what the API server serves.
    pub environment: Environment,
    /// Workloads that the set controls.
    pub workloads: Vec<Arc<Workload>>,
    /// The ancestor's Workload, if the set uses one.
    pub parent: Option<scheduling::Parent>,
    /// PodGroups that carry the name of the set or are named by its leaders, by name.
    pub pod_groups: BTreeMap<Arc<str>, Arc<PodGroup>>,
    /// The same of Volcano, if that schedules.
    pub volcano_groups: BTreeMap<Arc<str>, Arc<VolcanoGroup>>,
    /// Those of them that a pod names.
    pub named: BTreeSet<Arc<str>>,
    /// Since when one of them has not been needed, as far as that is known.
    pub unneeded: BTreeMap<Arc<str>, Timestamp>,
}

impl Gangs {
    /// With the native scheduler nothing but the configuration is looked for without `spec.scheduling`.
    pub(super) fn observe(lws: &Lws, cache: &Cache) -> Self {
        let environment = cache.environment();
        if environment.scheduler_provider == Some(SchedulerProvider::Volcano) {
            return Self::of_volcano(lws, cache);
        }
        if lws.spec.scheduling.is_none() {
            return Self {
                environment,
                ..Self::default()
            };
        }
        let (key, uid) = (lws.key(), &lws.meta.uid);
        let all = cache.pod_groups();
        let named_by_leaders = cache
            .leaders_of(key)
            .filter_map(|leader| all.get(&leader.key().sibling(&leader.scheduling_group)));
        let pod_groups: BTreeMap<_, _> = all
            .of(key)
            .chain(named_by_leaders)
            .map(|group| (group.key().name.clone(), group.clone()))
            .collect();
        let since = |group: &PodGroup| {
            let since = all.unneeded_since(group.key(), &group.meta.uid)?;
            Some((group.key().name.clone(), since))
        };
        let is_named = |name: &&Arc<str>| all.is_named(&key.sibling(name));
        Self {
            environment,
            workloads: cache.workloads_by(uid).cloned().collect(),
            parent: scheduling::find_parent(lws, cache),
            volcano_groups: BTreeMap::new(),
            named: pod_groups.keys().filter(is_named).cloned().collect(),
            unneeded: pod_groups
                .values()
                .filter_map(|group| since(group))
                .collect(),
            pod_groups,
        }
    }

    /// GATE-4: the PodGroups that a leader needs before it is scheduled are there.
    pub(super) fn has_groups_of(&self, leader: &Pod, lws: &Lws) -> bool {
        if self.environment.scheduler_provider == Some(SchedulerProvider::Volcano) {
            return self.has_volcano_group_of(leader, lws);
        }
        let Some(scheduling) = &lws.spec.scheduling else {
            return true;
        };
        let Ok(Some(source)) = self.source(lws) else {
            return false;
        };
        let wanted = scheduling::of_group(lws, scheduling, source, leader, size_of(leader, lws));
        wanted.is_ok_and(|wanted| {
            wanted.iter().all(|group| {
                let stored = self.pod_groups.get(group.name.as_str());
                stored.is_some_and(|stored| judge_pod_group(group, stored).is_ok())
            })
        })
    }

    /// What the PodGroups of the set are made from.
    fn source(&self, lws: &Lws) -> Result<Option<scheduling::Source<'_>>, Fault> {
        scheduling::Source::of(lws, &self.workloads, self.parent.as_ref())
    }
}

/// What leaders are applied with, once that may be.
pub(super) enum Clearance {
    /// They may be applied; pods are told of their gang if they have one.
    Given(Option<Membership>),
    /// They may not.
    Refused,
}

impl Pass<'_> {
    /// NAT-36: Workload, PodGroup of the whole set, cleanup; then the leaders may follow. `slots` is how leaders with an index are about to be.
    pub fn prepare_gangs(
        &mut self,
        slots: Option<Parameters>,
        now: Timestamp,
    ) -> (Clearance, Option<Prepared>) {
        let lws = self.lws;
        let Some(scheduling) = &lws.spec.scheduling else {
            return (Clearance::Given(None), None);
        };
        let mut prepared = Prepared::default();
        let outcome = match self.snapshot.gangs.environment.scheduler_provider {
            None => Err(Fault::no_provider()),
            Some(SchedulerProvider::Volcano) => self
                .volcano(scheduling, slots, now, &mut prepared)
                .map(|()| (Clearance::Given(None), self.volcano_findings())),
            Some(SchedulerProvider::Kubernetes) => self
                .native(scheduling, now, &mut prepared)
                .map(|clearance| (clearance, self.findings(scheduling))),
        };
        let clearance = match outcome {
            Ok((clearance, findings)) => {
                prepared.fault = findings;
                clearance
            }
            Err(fault) => {
                prepared.fault = Some(fault);
                Clearance::Refused
            }
        };
        let error = prepared.fault.as_ref().map(|fault| PlanError {
            message: fault.message.clone(),
            retry_after: None,
        });
        self.plan.errors.extend(error);
        (clearance, Some(prepared))
    }

    fn native(
        &mut self,
        scheduling: &Scheduling,
        now: Timestamp,
        prepared: &mut Prepared,
    ) -> Result<Clearance, Fault> {
        let gangs = &self.snapshot.gangs;
        let served = gangs.environment.served;
        if !served.workload || !served.pod_group {
            return Err(Fault::not_served());
        }
        self.check_leaders()?;
        let prepared_from = match gangs.parent {
            Some(_) => self.use_parent(scheduling, prepared)?,
            None => self.use_own(scheduling, prepared)?,
        };
        let Some(membership) = prepared_from else {
            return Ok(Clearance::Refused);
        };
        let desired = self.desired(membership.level, &membership.workload);
        let stored = gangs.pod_groups.values().map(|group| &group.meta);
        self.clean_up(Kind::PodGroup, stored, &desired, now, prepared);
        Ok(Clearance::Given(Some(membership)))
    }

    /// NAT-37 … NAT-42: the set's own Workload, and with it the PodGroup of the whole set; `None` if that has to wait.
    fn use_own(
        &mut self,
        scheduling: &Scheduling,
        prepared: &mut Prepared,
    ) -> Result<Option<Membership>, Fault> {
        let (lws, gangs) = (self.lws, &self.snapshot.gangs);
        let leaders = self.snapshot.leaders.iter();
        let exhausted = leaders.filter(|leader| leader.is_exhausted()).count();
        let sizes = scheduling::sizes(&lws.spec, &self.group_sizes(), exhausted);
        let (level, templates) = templates(&lws.spec, scheduling, sizes)?;
        let mut found = find_workload(lws, &gangs.workloads)?;
        if let FoundWorkload::Missing(key) = &mut found {
            if self.adopt_workload(&templates, prepared) {
                return Ok(None);
            }
            let annotations = self
                .workload
                .ours()
                .map(|leaders| leaders.template_annotations);
            if let Some(name) = inherited_workload_name(self.snapshot, annotations) {
                *key = key.sibling(name);
            }
        }
        let step = ensure_workload(lws, &found, &templates)?;
        self.push_prepared(step, Reason::WorkloadCreateFailed, prepared);
        let workload = found.name().to_owned();
        match gangs.source(lws)? {
            Some(source) => self.whole_set(source, level, &templates, prepared)?,
            None if level == Level::Set => {
                // Its PodGroup is owned by it, so that comes in the pass that it wakes.
                prepared.is_unfinished = true;
                return Ok(None);
            }
            None => {}
        }
        Ok(Some(Membership { level, workload }))
    }

    /// Adopts an ownerless Workload whose immutable fields match. Returns whether there is one.
    fn adopt_workload(
        &mut self,
        templates: &[scheduling::Template],
        prepared: &mut Prepared,
    ) -> bool {
        let (snapshot, lws) = (self.snapshot, self.lws);
        let orphan = snapshot.orphans.workloads(lws).find(|orphan| {
            ensure_workload(lws, &FoundWorkload::Existing(orphan), templates).is_ok()
        });
        let Some(orphan) = orphan else {
            return false;
        };
        self.push(check_owner(Kind::LeaderWorkerSet, &lws.meta));
        let step = adopt_by_set(Kind::Workload, &orphan.meta, lws);
        self.push_prepared(Some(step), Reason::WorkloadCreateFailed, prepared);
        prepared.is_unfinished = true;
        true
    }

    /// NAT-55, NAT-56: nothing but PodGroups, from a template of an ancestor's Workload.
    fn use_parent(
        &mut self,
        scheduling: &Scheduling,
        prepared: &mut Prepared,
    ) -> Result<Option<Membership>, Fault> {
        let level = Level::of(scheduling).ok_or_else(Fault::no_level)?;
        if level == Level::Role {
            return Err(Fault::no_roles_of_parent());
        }
        let Some(source) = self.snapshot.gangs.source(self.lws)? else {
            return Ok(None);
        };
        self.whole_set(source, level, &[], prepared)?;
        let workload = source.name(self.lws);
        Ok(Some(Membership { level, workload }))
    }

    /// The PodGroup of the whole set, at that level.
    fn whole_set(
        &mut self,
        source: scheduling::Source<'_>,
        level: Level,
        templates: &[scheduling::Template],
        prepared: &mut Prepared,
    ) -> Result<(), Fault> {
        let Some(wanted) = scheduling::of_set(self.lws, source, level, templates) else {
            return Ok(());
        };
        let stored = self.snapshot.gangs.pod_groups.get(wanted.name.as_str());
        let step = ensure_pod_group(&wanted, stored)?;
        self.push_prepared(step, Reason::PodGroupCreateFailed, prepared);
        Ok(())
    }

    fn push_prepared(&mut self, step: Option<Step>, reason: Reason, prepared: &mut Prepared) {
        if let Some(step) = step {
            let at = self.push(step.if_failed(IfFailed::Report));
            prepared.steps.push((at, reason));
        }
    }

    fn live_leaders(&self) -> impl Iterator<Item = &Arc<Pod>> + use<'_> {
        let leaders = self.snapshot.leaders.iter();
        leaders.filter(|leader| !leader.meta.is_terminating())
    }

    /// NAT-59.
    fn check_leaders(&self) -> Result<(), Fault> {
        let lacks_group = |leader: &&Arc<Pod>| {
            let mode = leader
                .meta
                .annotation(annotation::WORKLOAD_AWARE_SCHEDULING);
            !mode.is_empty() && leader.scheduling_group.is_empty()
        };
        match self.live_leaders().find(lacks_group) {
            Some(leader) => Err(Fault::field_dropped(&leader.key().name)),
            None => Ok(()),
        }
    }

    /// NAT-42: the sizes that the live leaders were made with.
    fn group_sizes(&self) -> Vec<u32> {
        self.live_leaders()
            .filter_map(|leader| leader.group_size())
            .collect()
    }

    /// NAT-60: what is wrong with the PodGroups of single groups, in their order.
    fn findings(&self, scheduling: &Scheduling) -> Option<Fault> {
        let gangs = &self.snapshot.gangs;
        let source = gangs.source(self.lws).ok().flatten()?;
        let mut leaders: Vec<_> = self
            .live_leaders()
            .filter(|leader| !leader.scheduling_group.is_empty())
            .collect();
        leaders.sort_by_key(|leader| leader.meta.group_index());
        let mut faults = Vec::new();
        for leader in leaders {
            let size = size_of(leader, self.lws);
            let wanted = scheduling::of_group(self.lws, scheduling, source, leader, size);
            let judged = wanted.map(|wanted| {
                wanted
                    .iter()
                    .filter_map(|group| {
                        let stored = gangs.pod_groups.get(group.name.as_str())?;
                        judge_pod_group(group, stored).err()
                    })
                    .collect::<Vec<_>>()
            });
            match judged {
                Ok(found) => faults.extend(found),
                Err(fault) => faults.push(fault),
            }
        }
        Fault::joined(faults)
    }
}

/// Pods of the group of a leader.
fn size_of(leader: &Pod, lws: &Lws) -> u32 {
    leader.group_size().unwrap_or_else(|| group_size(&lws.spec))
}
