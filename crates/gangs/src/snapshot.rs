//! The cached gang scheduling objects that a reconcile reads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use lws_cache::{Cache, PodGroups, PriorityClasses};
use lws_model::{
    Capabilities, Ds, Kind, Lws, Meta, Pod, PodGroup, SchedulerProvider, VolcanoGroup, Workload,
};

use super::error::SchedulingError;
use super::native::names::{PodGroupScope, worker_annotation};
use super::native::parent::{self, Parent, WorkloadSource};
use super::volcano::names as volcano;

/// The gang scheduling objects of a LeaderWorkerSet, or of one of its groups.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct GangSnapshot {
    /// The configured provider and the kinds that the API server serves.
    pub capabilities: Capabilities,
    /// The Workloads that the LeaderWorkerSet controls.
    pub workloads: Vec<Arc<Workload>>,
    /// The Workload of an owner, if the LeaderWorkerSet uses it instead of its own.
    pub parent: Option<Parent>,
    /// Native (`scheduling.k8s.io`) PodGroups by name, regardless of their owner.
    pub pod_groups: BTreeMap<Arc<str>, Arc<PodGroup>>,
    /// Volcano PodGroups by name, regardless of their owner.
    pub volcano_groups: BTreeMap<Arc<str>, Arc<VolcanoGroup>>,
    /// The names of the PodGroups that a pod references.
    pub referenced: BTreeSet<Arc<str>>,
    /// The time at which each unused PodGroup was first found unused.
    pub unused_since: BTreeMap<Arc<str>, Timestamp>,
    /// The DisaggregatedSet that controls the LeaderWorkerSet, if Volcano is the provider.
    pub(super) ds: Option<Arc<Ds>>,
    pub(super) priority_classes: Arc<PriorityClasses>,
    pub(super) orphaned_workloads: Vec<Arc<Workload>>,
    pub(super) orphaned_volcano_groups: Vec<Arc<VolcanoGroup>>,
}

impl GangSnapshot {
    /// Collects the objects that are labeled with the name of `lws` or that its leaders reference.
    pub fn observe(lws: &Lws, cache: &Cache) -> Self {
        let key = lws.key();
        let mut gangs = Self::new(lws, cache);
        if gangs.uses_volcano() {
            let all = cache.volcano_groups();
            let referenced = cache
                .leaders_of(key)
                .filter_map(|leader| all.get(&key.sibling(&volcano::name_for(leader))));
            for group in all.for_lws(key).chain(referenced) {
                let name = group.key().name.clone();
                gangs.volcano_groups.insert(name, group.clone());
                gangs.record_usage(all, &group.meta);
            }
        } else if lws.spec.scheduling.is_some() {
            let all = cache.pod_groups();
            let referenced = cache
                .leaders_of(key)
                .filter_map(|leader| all.get(&key.sibling(&leader.scheduling_group)));
            for group in all.for_lws(key).chain(referenced) {
                let name = group.key().name.clone();
                gangs.pod_groups.insert(name, group.clone());
                gangs.record_usage(all, &group.meta);
            }
        }
        gangs.orphaned_workloads = cache
            .orphans_of(key, Kind::Workload)
            .filter_map(|key| cache.workload(key).cloned())
            .collect();
        gangs.orphaned_volcano_groups = cache
            .volcano_groups()
            .for_lws(key)
            .filter(|group| group.meta.is_adoptable())
            .cloned()
            .collect();
        gangs
    }

    /// Collects only the Workload and the PodGroups that the group of `leader` needs.
    pub fn observe_group(lws: &Lws, leader: &Pod, cache: &Cache) -> Self {
        let mut gangs = Self::new(lws, cache);
        if gangs.uses_volcano() {
            let key = leader.key().sibling(&volcano::name_for(leader));
            if let Some(group) = cache.volcano_groups().get(&key) {
                gangs.volcano_groups.insert(key.name, group.clone());
            }
        } else if lws.spec.scheduling.is_some() {
            let mut names = vec![leader.scheduling_group.to_string()];
            if let Some(workload) = gangs.workloads.first() {
                let prefix = worker_annotation(leader, &workload.key().name);
                names.push(PodGroupScope::Workers.name_for(prefix, leader));
            }
            for name in names {
                if let Some(group) = cache.pod_groups().get(&leader.key().sibling(&name)) {
                    gangs
                        .pod_groups
                        .insert(group.key().name.clone(), group.clone());
                }
            }
        }
        gangs
    }

    fn new(lws: &Lws, cache: &Cache) -> Self {
        let mut gangs = Self {
            capabilities: cache.capabilities(),
            ..Self::default()
        };
        if gangs.uses_volcano() {
            gangs.ds = cache.controlling_ds(lws).cloned();
            gangs.priority_classes = cache.priority_classes().clone();
        } else if lws.spec.scheduling.is_some() {
            gangs.workloads = cache.workloads_by(&lws.meta.uid).cloned().collect();
            gangs.parent = parent::find(lws, cache);
        }
        gangs
    }

    fn uses_volcano(&self) -> bool {
        self.capabilities.scheduler_provider == Some(SchedulerProvider::Volcano)
    }

    fn record_usage<T>(&mut self, all: &PodGroups<T>, group: &Meta) {
        if all.is_referenced(&group.key) {
            self.referenced.insert(group.key.name.clone());
        }
        if let Some(since) = all.unneeded_since(&group.key, &group.uid) {
            self.unused_since.insert(group.key.name.clone(), since);
        }
    }

    /// Returns the Workload that native PodGroups are created from, or `None` if it does not exist
    /// yet.
    pub(super) fn source(&self, lws: &Lws) -> Result<Option<WorkloadSource<'_>>, SchedulingError> {
        WorkloadSource::resolve(lws, &self.workloads, self.parent.as_ref())
    }
}
