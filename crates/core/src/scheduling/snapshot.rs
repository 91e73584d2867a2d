//! What is stored about the gang of one group, as the cache has it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Fault, Parent, Part, Source, carried, find_parent, volcano};
use crate::cache::Cache;
use crate::model::{Environment, Lws, Pod, PodGroup, SchedulerProvider, VolcanoGroup, Workload};

/// Who schedules a group, and what tells it of the gang.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct View {
    /// Configuration of this process, and what the API server serves.
    pub environment: Environment,
    /// Workloads that the set controls.
    pub workloads: Vec<Arc<Workload>>,
    /// The ancestor's Workload, if the set uses one.
    pub parent: Option<Parent>,
    /// PodGroups under the names that pods of the group name, by name.
    pub pod_groups: BTreeMap<Arc<str>, Arc<PodGroup>>,
    /// The PodGroup of Volcano under the name that pods of the group get now.
    pub volcano_group: Option<Arc<VolcanoGroup>>,
}

impl View {
    /// With the native scheduler nothing but the configuration is looked for without `spec.scheduling`.
    pub(crate) fn observe(lws: &Lws, leader: &Pod, cache: &Cache) -> Self {
        let environment = cache.environment();
        if environment.scheduler_provider == Some(SchedulerProvider::Volcano) {
            let key = leader.key().sibling(&volcano::name_for(leader));
            return Self {
                environment,
                volcano_group: cache.volcano_groups().get(&key).cloned(),
                ..Self::default()
            };
        }
        if lws.spec.scheduling.is_none() {
            return Self {
                environment,
                ..Self::default()
            };
        }
        let workloads: Vec<_> = cache.workloads_by(&lws.meta.uid).cloned().collect();
        let of_workers = workloads
            .first()
            .map(|workload| Part::Workers.of_group(carried(leader, &workload.key().name), leader));
        let names = [leader.scheduling_group.to_string()];
        let pod_groups = names
            .iter()
            .chain(&of_workers)
            .filter_map(|name| cache.pod_groups().get(&leader.key().sibling(name)))
            .map(|group| (group.key().name.clone(), group.clone()))
            .collect();
        Self {
            environment,
            workloads,
            parent: find_parent(lws, cache),
            pod_groups,
            volcano_group: None,
        }
    }

    /// What the PodGroups of the group are made from.
    pub(crate) fn source(&self, lws: &Lws) -> Result<Option<Source<'_>>, Fault> {
        Source::of(lws, &self.workloads, self.parent.as_ref())
    }
}
