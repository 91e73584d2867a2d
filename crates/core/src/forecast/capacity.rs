//! Estimates whether additional groups fit, by placing each pod on the first node that can take it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use lws_api::names::label;

use super::needs::{Cluster, GroupNeeds, Nodes, PodNeeds, ResourceAmounts, requests_of};
use super::quota;
use super::set::{Set, Unit, label_of, node_of};
use super::verdict::{Capacity, MissingCapacity, UnknownReason};

/// The estimates of free capacity for the groups that a rollout, a drain or a lost node would add.
pub(super) struct Capacities {
    /// Whether one more group of each role and sub-role fits, in one slice at a time.
    pub each_unit: Capacity,
    /// Whether one more group of each role and sub-role fits in all slices that a rollout updates
    /// at once.
    pub each_unit_at_once: Capacity,
    /// Whether one more group fits for each role that [needs one](Unit::needs_added_group) to keep
    /// serving during a rollout, in one slice at a time.
    pub rollout: Capacity,
    /// Whether the extra groups that a rollout needs fit in all slices that it updates at once.
    pub rollout_at_once: Capacity,
    /// For each entry of `Set::units`, the free capacity after one of its nodes is drained or lost.
    pub without_node: Vec<CapacityWithoutNode>,
}

/// The free capacity that remains after a node is drained or lost.
#[derive(Clone)]
pub(super) struct CapacityWithoutNode {
    /// Whether a whole replacement group fits while the old group still runs.
    pub surge_group: Capacity,
    /// Whether the pods of the drained or lost node fit elsewhere. Assumes that the other pods of
    /// their group reuse their nodes, and that the group needs no more quota.
    pub replacement: Capacity,
}

impl Capacities {
    pub fn estimate(set: &Set<'_>, cluster: Option<&Cluster>) -> Self {
        let Some(cluster) = cluster else {
            return Self::uniform(
                set,
                Capacity::Unknown {
                    reason: UnknownReason::Cluster,
                },
            );
        };
        let nodes = Nodes::new(set, cluster);
        let units = set.units.iter();
        let needs = Vec::from_iter(units.map(|unit| GroupNeeds::new(set, unit, cluster, &nodes)));
        let estimator = match Estimator::new(set, cluster, &nodes, &needs) {
            Ok(estimator) => estimator,
            Err(lack) => return Self::uniform(set, Capacity::No { lack }),
        };
        Self {
            each_unit: estimator.in_slices(1, |_| true),
            each_unit_at_once: estimator.in_slices(set.updating_slices, |_| true),
            rollout: estimator.in_slices(1, |unit| unit.needs_added_group()),
            rollout_at_once: estimator
                .in_slices(set.updating_slices, |unit| unit.needs_added_group()),
            without_node: needs.iter().map(|it| estimator.without_node(it)).collect(),
        }
    }

    fn uniform(set: &Set<'_>, capacity: Capacity) -> Self {
        let without_node = CapacityWithoutNode {
            surge_group: capacity.clone(),
            replacement: capacity.clone(),
        };
        Self {
            each_unit: capacity.clone(),
            each_unit_at_once: capacity.clone(),
            rollout: capacity.clone(),
            rollout_at_once: capacity,
            without_node: vec![without_node; set.units.len()],
        }
    }
}

/// A group that the estimate tries to place, and the index of its slice.
type Added<'a> = (&'a GroupNeeds<'a>, u64);

struct Estimator<'a> {
    set: &'a Set<'a>,
    cluster: &'a Cluster,
    nodes: &'a Nodes<'a>,
    needs: &'a [GroupNeeds<'a>],
    /// The topology domain of each slice, if `placementPolicy` limits a slice to one domain and the
    /// slice has scheduled pods.
    slice_domains: BTreeMap<u64, &'a str>,
    /// The desired groups that do not exist yet, for example because the manifest is not applied.
    /// The estimate places them first.
    missing: Vec<Added<'a>>,
    /// The free capacity after the `missing` groups are placed.
    free: Free<'a>,
}

impl<'a> Estimator<'a> {
    /// Places the desired groups that do not exist yet. Fails if they do not fit.
    fn new(
        set: &'a Set<'a>,
        cluster: &'a Cluster,
        nodes: &'a Nodes<'a>,
        needs: &'a [GroupNeeds<'a>],
    ) -> Result<Self, MissingCapacity> {
        let (mut slice_domains, mut missing) = (BTreeMap::new(), Vec::new());
        for group in needs {
            for slice in 0..set.slices {
                missing.extend((0..group.unit.missing_groups(slice)).map(|_| (group, slice)));
            }
            if let Some(topology) = &set.slice_topology {
                for running in &group.unit.groups {
                    let domain = nodes.domain(node_of(running.leader), topology);
                    if !domain.is_empty() {
                        slice_domains.insert(running.slice, domain);
                    }
                }
            }
        }
        let free = Free::observe(set, cluster, nodes, needs);
        let mut estimator = Self {
            set,
            cluster,
            nodes,
            needs,
            slice_domains,
            missing,
            free,
        };
        estimator.free = estimator.place(estimator.free.clone(), &estimator.missing)?;
        Ok(estimator)
    }

    /// Estimates whether one more group fits for each role that `is_wanted` selects, in `at_once`
    /// slices at a time.
    fn in_slices(&self, at_once: u64, is_wanted: impl Fn(&Unit<'_>) -> bool) -> Capacity {
        let mut capacity = Capacity::Yes;
        for first in self
            .distinct_slices()
            .filter(|slice| slice.is_multiple_of(at_once))
        {
            let mut groups = Vec::new();
            for slice in first..(first + at_once).min(self.set.slices) {
                let wanted = self.needs.iter().filter(|it| is_wanted(it.unit));
                groups.extend(wanted.map(|it| (it, slice)));
            }
            let on_nodes = self.on_nodes(self.free.clone(), &groups);
            capacity = capacity.max(on_nodes).max(self.in_quota(&groups));
        }
        capacity
    }

    /// Estimates the free capacity after one of the role's nodes is removed. Removes the node
    /// that runs pods of the most pod templates of the set, and among those the node with the most
    /// free capacity.
    fn without_node(&self, group: &'a GroupNeeds<'a>) -> CapacityWithoutNode {
        let (mut surge_group, mut replacement) = (Capacity::Yes, Capacity::Yes);
        for slice in self.distinct_slices() {
            for pods in &group.pods {
                let hosts = pods.hosts.keys().copied();
                let node = hosts
                    .filter(|node| self.is_in_slice(node, slice))
                    .max_by_key(|node| (self.pods_on(node).len(), self.free.slots(pods, node)))
                    .unwrap_or_default();
                let mut free = self.free.clone();
                free.resources.remove(node);

                let mut evicted = Vec::new();
                for other in self.needs {
                    let is_on_node = other.pods.iter().any(|it| it.hosts.contains_key(node));
                    if is_on_node || other.unit.name == group.unit.name {
                        evicted.push((other, slice));
                    }
                }
                let on_nodes = self.on_nodes(free.clone(), &evicted);
                surge_group = surge_group
                    .max(on_nodes.clone())
                    .max(self.in_quota(&evicted));

                let mut displaced = self.pods_on(node);
                if displaced.is_empty() {
                    displaced.push((pods, 1));
                }
                let mut near = self.nodes_for(&free, slice);
                if let Some(topology) = group.unit.topology() {
                    let domain = self.nodes.domain(node, topology);
                    near.retain(|other| self.nodes.domain(other, topology) == domain);
                }
                replacement = match free.take(&displaced, &near) {
                    Ok(()) => replacement.max(self.yes_unless_unknown(&evicted)),
                    // The displaced pods do not fit on their own, but the whole group may still fit
                    // into another topology domain.
                    Err(_) => replacement.max(on_nodes),
                };
            }
        }
        CapacityWithoutNode {
            surge_group,
            replacement,
        }
    }

    /// Lists the set's pods on a node, by template and with their number.
    fn pods_on(&self, node: &str) -> Vec<(&'a PodNeeds<'a>, u64)> {
        let pods = self.needs.iter().flat_map(|group| &group.pods);
        pods.filter_map(|it| Some((it, *it.hosts.get(node)?)))
            .collect()
    }

    /// Returns the slices that need their own estimate. Slice 0 represents all slices, unless each
    /// slice is limited to one topology domain.
    fn distinct_slices(&self) -> std::ops::Range<u64> {
        match self.set.slice_topology {
            Some(_) => 0..self.set.slices,
            None => 0..1,
        }
    }

    fn is_in_slice(&self, node: &str, slice: u64) -> bool {
        match (&self.set.slice_topology, self.slice_domains.get(&slice)) {
            (Some(topology), Some(domain)) => self.nodes.domain(node, topology) == *domain,
            _ => true,
        }
    }

    /// Lists the nodes with free capacity that a slice may use.
    fn nodes_for(&self, free: &Free<'a>, slice: u64) -> Vec<&'a str> {
        let nodes = free.resources.keys().copied();
        nodes.filter(|node| self.is_in_slice(node, slice)).collect()
    }

    fn on_nodes(&self, free: Free<'a>, groups: &[Added<'a>]) -> Capacity {
        match self.place(free, groups) {
            Ok(_) => self.yes_unless_unknown(groups),
            Err(lack) => Capacity::No { lack },
        }
    }

    fn in_quota(&self, groups: &[Added<'a>]) -> Capacity {
        let all = self.missing.iter().chain(groups).map(|(group, _)| *group);
        quota::check(self.cluster.quotas.as_deref(), &Vec::from_iter(all))
    }

    /// Returns `Yes` for groups that were placed successfully, or `Unknown` if a group has a
    /// constraint that the estimate does not model.
    fn yes_unless_unknown(&self, groups: &[Added<'a>]) -> Capacity {
        for (group, slice) in groups {
            if let Some(reason) = group.unknown_reason {
                return Capacity::Unknown { reason };
            }
            if self.set.slice_topology.is_some() && !self.slice_domains.contains_key(slice) {
                return Capacity::Unknown {
                    reason: UnknownReason::Affinity,
                };
            }
        }
        Capacity::Yes
    }

    /// Places the groups, starting with the largest pods, and returns the remaining free capacity.
    fn place(&self, mut free: Free<'a>, groups: &[Added<'a>]) -> Result<Free<'a>, MissingCapacity> {
        let mut groups = groups.to_vec();
        groups.sort_by_key(|(group, _)| Reverse(group.pods.first().map(PodNeeds::size)));
        for (group, slice) in groups {
            let pods = Vec::from_iter(group.pods.iter().map(|it| (it, it.count)));
            let (role, nodes) = (group.unit.name.clone(), self.nodes_for(&free, slice));
            if let Some(topology) = group.unit.topology() {
                if !self.take_domain(&mut free, &pods, topology, &nodes) {
                    let topology = topology.to_owned();
                    return Err(MissingCapacity::Domain { role, topology });
                }
            } else if let Err(fitting) = free.take(&pods, &nodes) {
                let largest = group.pods.first().map(|it| it.devices.clone());
                return Err(MissingCapacity::Nodes {
                    role,
                    pods: group.unit.workers() + 1,
                    fitting,
                    devices: largest.unwrap_or_default(),
                });
            }
        }
        Ok(free)
    }

    /// Places the pods of a group in a topology domain that contains no other group. Returns
    /// whether such a domain was found.
    fn take_domain(
        &self,
        free: &mut Free<'a>,
        pods: &[(&'a PodNeeds<'a>, u64)],
        topology: &'a str,
        nodes: &[&'a str],
    ) -> bool {
        let mut domains: BTreeMap<&'a str, Vec<&'a str>> = BTreeMap::new();
        for &node in nodes {
            let domain = self.nodes.domain(node, topology);
            if !domain.is_empty() && !free.occupied.contains(&(topology, domain)) {
                domains.entry(domain).or_default().push(node);
            }
        }
        for (domain, members) in domains {
            if free.take(pods, &members).is_ok() {
                free.occupied.insert((topology, domain));
                return true;
            }
        }
        false
    }
}

/// The free capacity on the nodes that the set could use.
#[derive(Clone)]
struct Free<'a> {
    /// The unrequested resources by node. Omits the nodes on which no pod of the set fit when the
    /// estimate began. `Rc` makes cloning this map cheap.
    resources: BTreeMap<&'a str, Rc<ResourceAmounts>>,
    /// The topology domains, as (node label, value), in which any group of the namespace already
    /// has a pod.
    occupied: BTreeSet<(&'a str, &'a str)>,
}

impl<'a> Free<'a> {
    fn observe(
        set: &Set<'_>,
        cluster: &Cluster,
        nodes: &Nodes<'a>,
        needs: &'a [GroupNeeds<'a>],
    ) -> Self {
        let kinds = || needs.iter().flat_map(|group| &group.pods);
        let mut resources = BTreeMap::new();
        for &node in kinds().flat_map(|pods| &pods.pool) {
            resources
                .entry(node)
                .or_insert_with(|| nodes.allocatable(node));
        }
        let topologies = BTreeSet::from_iter(needs.iter().filter_map(|it| it.unit.topology()));
        let mut occupied = BTreeSet::new();
        for pod in &cluster.pods {
            if let Some(free) = resources.get_mut(node_of(pod)) {
                subtract(free, &requests_of(pod), 1);
            }
            if !label_of(pod, label::GROUP_KEY).is_empty() && set.shares_namespace(pod) {
                for &topology in &topologies {
                    occupied.insert((topology, nodes.domain(node_of(pod), topology)));
                }
            }
        }
        resources.retain(|_, free| kinds().any(|pods| pods.slots(free) > 0));
        Self {
            resources: resources
                .into_iter()
                .map(|(node, free)| (node, Rc::new(free)))
                .collect(),
            occupied,
        }
    }

    fn slots(&self, pods: &PodNeeds<'_>, node: &str) -> u64 {
        self.resources.get(node).map_or(0, |free| pods.slots(free))
    }

    /// Reserves resources on `nodes` for the given number of pods of each template. If not all pods
    /// fit, reserves nothing, and the error is the number of pods that would fit.
    fn take(&mut self, pods: &[(&'a PodNeeds<'a>, u64)], nodes: &[&'a str]) -> Result<(), u64> {
        let mut changed: BTreeMap<&'a str, Rc<ResourceAmounts>> = BTreeMap::new();
        let (mut fitting, mut is_complete) = (0, true);
        for &(needs, count) in pods {
            let mut left = count;
            for &name in nodes.iter().filter(|name| needs.pool.contains(*name)) {
                if left == 0 {
                    break;
                }
                let Some(free) = changed.get(name).or(self.resources.get(name)) else {
                    continue;
                };
                let taken = needs.slots(free).min(left);
                if taken > 0 {
                    let mut free = ResourceAmounts::clone(free);
                    subtract(&mut free, &needs.requests, taken);
                    changed.insert(name, Rc::new(free));
                    left -= taken;
                }
            }
            fitting += count - left;
            is_complete &= left == 0;
        }
        if !is_complete {
            return Err(fitting);
        }
        self.resources.extend(changed);
        Ok(())
    }
}

fn subtract(free: &mut ResourceAmounts, requests: &ResourceAmounts, pods: u64) {
    for (resource, amount) in requests {
        if let Some(left) = free.get_mut(resource) {
            *left = left.saturating_sub(amount.saturating_mul(pods.into()));
        }
    }
}
