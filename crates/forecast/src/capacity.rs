//! Estimates whether additional groups fit, by placing each pod on the first node that can take it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;

use lws_api::template::PodTemplate;
use lws_model::NodeFilter;
use lws_model::json::raw;
use lws_model::numbers::count;
use serde_json::{Value, json};

use super::cluster::{ClusterIndex, NodeUsage, TERMINATING};
use super::needs::{GroupNeeds, PodNeeds};
use super::object::{label_of, namespace_of, node_of};
use super::quota;
use super::resources::{ResourceAmounts, requests_of};
use super::set::Set;
use super::verdict::{Capacity, MissingCapacity, UnknownReason};

/// Estimates the free capacity for the groups that a rollout, a drain or a lost node would add to a
/// set. The estimates do not depend on the set's policies. Only the capacity that `drain` reserves
/// does.
pub(crate) struct Capacities<'a> {
    set: &'a Set<'a>,
    pub snapshot: &'a ClusterIndex<'a>,
    /// The requirements of one group of each entry of `Set::units`.
    pub needs: Vec<GroupNeeds<'a>>,
    /// The topology domain of each slice, if `placementPolicy` limits a slice to one domain and the
    /// slice has scheduled pods.
    slice_domains: BTreeMap<u64, &'a str>,
    /// The nodes on which any pod of the set fits.
    candidates: Vec<Candidate<'a>>,
    /// The `candidates` in each of the `slice_domains`.
    domain_candidates: BTreeMap<&'a str, Vec<Candidate<'a>>>,
    /// Whether the desired groups that do not run yet fit, for example those of a manifest.
    pub of_missing_groups: Capacity,
    /// The capacity that those groups take.
    reserved: Reserved<'a>,
    /// For each entry of `Set::units`, the free capacity after one of its nodes is drained or lost.
    pub without_node: Vec<CapacityWithoutNodes>,
    /// For each entry of `Set::units`, whether its groups fit again after they are recreated. That
    /// a pod runs on a node does not mean that the node accepts its successor.
    pub after_restart: Vec<Capacity>,
}

/// The free capacity that remains after nodes are drained or lost.
#[derive(Clone)]
pub(crate) struct CapacityWithoutNodes {
    /// Whether whole replacement groups fit while the old groups still run.
    pub surge_group: Capacity,
    /// Whether the pods of those nodes fit elsewhere. Assumes that the other pods of their groups
    /// reuse their nodes, and that the groups need no more quota.
    pub replacement: Capacity,
    /// Whether a group with exclusive placement may not fit in its old topology domain, although
    /// its new leader can still be scheduled there.
    pub may_stay_in_domain: bool,
}

/// The capacity that an estimate has assigned to new pods, or has removed from the cluster.
#[derive(Clone, Default)]
pub(crate) struct Reserved<'a> {
    /// The assigned resources, by node name.
    resources: BTreeMap<&'a str, ResourceAmounts>,
    /// The topology domains, as (node label, value), that were assigned to exclusive groups.
    domains: BTreeSet<(&'a str, &'a str)>,
    /// The assigned quota, by namespace and entry.
    quota: BTreeMap<&'a str, ResourceAmounts>,
    /// The nodes that are drained or lost.
    removed: BTreeSet<&'a str>,
}

/// A group that the estimate tries to place, and the index of its slice.
type Added<'a> = (&'a GroupNeeds<'a>, u64);

/// A group that has pods on a drained or lost node.
struct Evicted<'a> {
    group: Added<'a>,
    /// One of the group's nodes, or empty if the group does not run yet.
    node: &'a str,
    /// The number of the group's pods of each template that must move.
    displaced: Vec<(&'a PodNeeds<'a>, u64)>,
}

/// Whose capacity new pods may take.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Preemption {
    Never,
    IfTerminating,
    IfLowerPriority,
}

impl<'a> Capacities<'a> {
    pub fn estimate(set: &'a Set<'a>, snapshot: &'a ClusterIndex<'a>) -> Self {
        let units = set.units.iter();
        let needs = Vec::from_iter(units.map(|unit| GroupNeeds::new(set, unit, snapshot)));
        let mut slice_domains = BTreeMap::new();
        if let Some(topology) = &set.slice_topology {
            for group in set.units.iter().flat_map(|unit| &unit.groups) {
                let domain = snapshot.domain(node_of(group.leader), topology);
                if !domain.is_empty() {
                    slice_domains.insert(group.slice, domain);
                }
            }
        }
        let templates = needs.iter().flat_map(|group| &group.pods);
        let indexes = BTreeSet::from_iter(templates.flat_map(|it| &it.pool).copied());
        let candidates = Vec::from_iter(
            indexes
                .into_iter()
                .filter_map(|index| Some((index, snapshot.nodes.get(index)?))),
        );
        let mut domain_candidates =
            BTreeMap::from_iter(slice_domains.values().map(|domain| (*domain, Vec::new())));
        if let Some(topology) = &set.slice_topology {
            for &(index, node) in &candidates {
                if let Some(nodes) = domain_candidates.get_mut(label_of(node.object, topology)) {
                    nodes.push((index, node));
                }
            }
        }
        let mut capacities = Self {
            set,
            snapshot,
            needs,
            slice_domains,
            candidates,
            domain_candidates,
            of_missing_groups: Capacity::Yes,
            reserved: Reserved::default(),
            without_node: Vec::new(),
            after_restart: Vec::new(),
        };
        let mut reserved = Reserved::default();
        capacities.of_missing_groups = capacities.add_missing_groups(&mut reserved);
        capacities.reserved = reserved;
        let needs = capacities.needs.iter();
        capacities.without_node = needs.map(|it| capacities.without_worst_node(it)).collect();
        let needs = capacities.needs.iter();
        capacities.after_restart = needs.map(|it| capacities.restart(it)).collect();
        capacities
    }

    /// Estimates whether the role's pods that cannot return to their nodes fit elsewhere.
    fn restart(&self, needs: &GroupNeeds<'a>) -> Capacity {
        let closed = needs.pods.iter().flat_map(|it| &it.closed_hosts);
        let mut evicted = self.groups_on(&closed.copied().collect());
        evicted.retain(|it| it.group.0.unit.name == needs.unit.name);
        self.evict(&evicted, &mut self.reserved.clone()).replacement
    }

    /// Estimates whether one more group of each role and sub-role fits, in `at_once` slices at a
    /// time.
    pub fn each_unit_in(&self, at_once: u64) -> Capacity {
        self.in_slices(at_once, &vec![true; self.needs.len()])
    }

    /// Estimates whether one more group fits for each role, in `at_once` slices at a time.
    /// `is_wanted` says for each entry of `Set::units` whether it gets a group.
    pub fn in_slices(&self, at_once: u64, is_wanted: &[bool]) -> Capacity {
        let mut capacity = self.of_missing_groups.clone();
        let slices = self.distinct_slices();
        for first in slices.filter(|slice| slice.is_multiple_of(at_once)) {
            let mut groups = Vec::new();
            for slice in first..(first + at_once).min(self.set.slices) {
                let wanted = zip(&self.needs, is_wanted).filter(|(_, is_wanted)| **is_wanted);
                groups.extend(wanted.map(|(group, _)| (group, slice)));
            }
            capacity = capacity.max(self.add_groups(&mut self.reserved.clone(), &groups));
        }
        capacity
    }

    /// Estimates whether the set's groups can leave the `drained` nodes, and adds the capacity that
    /// the replacements take to `reserved`.
    pub fn drain(
        &self,
        drained: &BTreeSet<&'a str>,
        reserved: &mut Reserved<'a>,
    ) -> CapacityWithoutNodes {
        reserved.removed.extend(drained);
        let of_missing_groups = self.add_missing_groups(reserved);
        let capacity = self.evict(&self.groups_on(drained), reserved);
        capacity.at_best(&of_missing_groups)
    }

    /// Returns whether a node could run new pods of both sets, or the sets share a ResourceQuota.
    pub fn competes_with(&self, other: &Self) -> bool {
        let namespace = namespace_of(self.set.subject.object);
        let indexes = BTreeSet::from_iter(self.candidates.iter().map(|(index, _)| index));
        other.candidates.iter().any(|(it, _)| indexes.contains(it))
            || (namespace == namespace_of(other.set.subject.object)
                && quota::exists(self.snapshot.cluster, namespace))
    }

    /// Returns whether the `competitors` still fit on this set's nodes. Considers only the pods
    /// that request the same devices as this set, and that fit there if this set takes nothing.
    pub fn leaves_devices_for(&self, competitors: &[&Value], reserved: &Reserved<'a>) -> bool {
        let mut reserved = reserved.clone();
        // No slice has this index, so the list is not limited to the domain of a slice.
        let nodes = self.nodes_for(&reserved, u64::MAX);
        competitors.iter().all(|pod| {
            let requests = requests_of(pod);
            let mut templates = self.needs.iter().flat_map(|group| &group.pods);
            let rival =
                templates.find(|it| it.devices.keys().any(|name| requests.contains_key(name)));
            rival.is_none_or(|rival| {
                let needs = PodNeeds {
                    requests,
                    ..rival.clone()
                };
                let nodes = accepting(pod, &nodes);
                let fits = |reserved: &mut Reserved<'a>| {
                    take(reserved, &[(&needs, 1)], &nodes, Preemption::Never).is_ok()
                };
                fits(&mut reserved) || !fits(&mut Reserved::default())
            })
        })
    }

    /// Estimates the free capacity after one of the role's nodes is removed. Assumes the worst
    /// case: the node with the most pods of the set, and among those the node with the most free
    /// capacity.
    fn without_worst_node(&self, group: &GroupNeeds<'a>) -> CapacityWithoutNodes {
        let mut worst = CapacityWithoutNodes {
            surge_group: self.of_missing_groups.clone(),
            replacement: self.of_missing_groups.clone(),
            may_stay_in_domain: false,
        };
        for slice in self.distinct_slices() {
            for pods in &group.pods {
                let hosts = pods.hosts.keys().copied();
                let node = hosts
                    .filter(|node| self.is_in_slice(node, slice))
                    .max_by_key(|node| (self.pods_on(node), self.free_slots(pods, node)))
                    .unwrap_or_default();
                let mut reserved = self.reserved.clone();
                reserved.removed.insert(node);
                let evicted = if node.is_empty() {
                    vec![Evicted {
                        group: (group, slice),
                        node,
                        displaced: vec![(pods, 1)],
                    }]
                } else {
                    self.groups_on(&reserved.removed)
                };
                let capacity = self.evict(&evicted, &mut reserved);
                worst = CapacityWithoutNodes {
                    surge_group: worst.surge_group.max(capacity.surge_group),
                    replacement: worst.replacement.max(capacity.replacement),
                    may_stay_in_domain: worst.may_stay_in_domain || capacity.may_stay_in_domain,
                };
            }
        }
        worst
    }

    /// Lists the set's groups that have pods on any of these nodes. If a group is recreated as a
    /// whole, its pods on closed nodes are displaced too.
    fn groups_on(&self, nodes: &BTreeSet<&str>) -> Vec<Evicted<'_>> {
        let mut evicted = Vec::new();
        for needs in &self.needs {
            let is_recreated = needs.unit.spec.leader_worker_template.recreates_groups();
            for group in needs.unit.groups.iter().filter(|it| it.is_on(nodes)) {
                let mut displaced = Vec::new();
                for pods in &needs.pods {
                    let hosts = group.members(pods.is_leader).iter().map(|pod| node_of(pod));
                    let on_nodes = count(hosts.filter(|node| {
                        nodes.contains(node) || (is_recreated && pods.closed_hosts.contains(node))
                    }));
                    if on_nodes > 0 {
                        displaced.push((pods, on_nodes.into()));
                    }
                }
                if !displaced.is_empty() {
                    evicted.push(Evicted {
                        group: (needs, group.slice),
                        node: node_of(group.leader),
                        displaced,
                    });
                }
            }
        }
        evicted
    }

    /// Estimates whether the `evicted` groups can be replaced. If the set starts surge groups and
    /// they fit, reserves capacity for them. Otherwise, reserves capacity for the displaced pods.
    fn evict(&self, evicted: &[Evicted<'_>], reserved: &mut Reserved<'a>) -> CapacityWithoutNodes {
        let groups = Vec::from_iter(evicted.iter().map(|it| it.group));
        let mut with_surge_groups = reserved.clone();
        let mut capacity = CapacityWithoutNodes {
            surge_group: self.add_groups(&mut with_surge_groups, &groups),
            replacement: Capacity::Yes,
            may_stay_in_domain: false,
        };
        for it in evicted {
            let (group, slice) = it.group;
            let mut near = self.nodes_for(reserved, slice);
            if let Some(topology) = group.unit.topology() {
                let domain = self.snapshot.domain(it.node, topology);
                near.retain(|(_, node)| label_of(node.object, topology) == domain);
            }
            let mut replacement =
                self.try_placing(reserved, &[it.group], |reserved, preemption| {
                    take(reserved, &it.displaced, &near, preemption)
                        .map_err(|n| group.lacks_nodes(n))
                });
            if group.unit.topology().is_some() && replacement != Capacity::Yes {
                // The displaced pods may not fit on their own, but the whole group may still fit
                // into another topology domain.
                replacement = replacement.min(self.place_groups(reserved, &[it.group]));
                capacity.may_stay_in_domain |=
                    it.displaced.iter().map(|(_, n)| n).sum::<u64>() <= group.unit.workers();
            }
            let local_volume = Capacity::No {
                lack: MissingCapacity::LocalVolume,
            };
            for (pods, _) in &it.displaced {
                if pods.shares_local_volume {
                    capacity.surge_group = local_volume.clone();
                }
                if pods.keeps_local_volume {
                    replacement = local_volume.clone();
                }
            }
            capacity.replacement = capacity.replacement.max(replacement);
        }
        let starts_surge_groups = groups
            .iter()
            .any(|(it, _)| it.unit.wait_seconds().is_some());
        if starts_surge_groups && capacity.surge_group.fits(true) {
            *reserved = with_surge_groups;
        }
        capacity
    }

    /// Places the desired groups that do not run yet. Returns `Yes` if there are none.
    fn add_missing_groups(&self, reserved: &mut Reserved<'a>) -> Capacity {
        let mut missing = Vec::new();
        for group in &self.needs {
            for slice in 0..self.set.slices {
                missing.extend((0..group.unit.missing_groups(slice)).map(|_| (group, slice)));
            }
        }
        self.add_groups(reserved, &missing)
    }

    /// Estimates whether new groups fit on the nodes and in the quotas, and reserves both.
    fn add_groups(&self, reserved: &mut Reserved<'a>, groups: &[Added<'_>]) -> Capacity {
        if groups.is_empty() {
            return Capacity::Yes;
        }
        let namespace = namespace_of(self.set.subject.object);
        let on_nodes = self.place_groups(reserved, groups);
        let demand = reserved.quota.entry(namespace).or_default();
        for (group, _) in groups {
            quota::add_demand(demand, group);
        }
        on_nodes.max(quota::check(self.snapshot.cluster, namespace, demand))
    }

    /// Estimates whether whole groups fit on the nodes. Starts with the largest pods.
    fn place_groups(&self, reserved: &mut Reserved<'a>, groups: &[Added<'_>]) -> Capacity {
        let mut sorted = groups.to_vec();
        sorted.sort_by_key(|(group, _)| Reverse(group.pods.first().map(PodNeeds::size)));
        self.try_placing(reserved, groups, |reserved, preemption| {
            for &(group, slice) in &sorted {
                self.place_group(reserved, group, slice, preemption)?;
            }
            Ok(())
        })
    }

    /// Runs `place`, which places pods of the `groups`, and repeats it with preemption if it fails.
    /// Changes `reserved` only if the pods fit.
    fn try_placing(
        &self,
        reserved: &mut Reserved<'a>,
        groups: &[Added<'_>],
        place: impl Fn(&mut Reserved<'a>, Preemption) -> Result<(), MissingCapacity>,
    ) -> Capacity {
        let unknown = |reason| Capacity::Unknown { reason };
        if let Some(name) = groups
            .iter()
            .find_map(|(it, _)| it.terminating_claim.clone())
        {
            let lack = MissingCapacity::TerminatingClaim { name };
            return Capacity::No { lack };
        }
        if self.snapshot.cluster.nodes.is_none() {
            return unknown(UnknownReason::Cluster);
        }
        let mut attempt = |preemption| {
            let mut changed = reserved.clone();
            place(&mut changed, preemption).map(|()| *reserved = changed)
        };
        match attempt(Preemption::Never) {
            Ok(()) => self.unknown_reason(groups).map_or(Capacity::Yes, unknown),
            // Test: `capacity_of_a_terminating_pod_is_neither_free_nor_lacking`.
            Err(_) if attempt(Preemption::IfTerminating).is_ok() => {
                unknown(UnknownReason::Termination)
            }
            Err(_) if attempt(Preemption::IfLowerPriority).is_ok() => {
                unknown(UnknownReason::Preemption)
            }
            Err(_) if self.may_get_devices_from_dra(groups) => unknown(UnknownReason::Devices),
            Err(lack) => Capacity::No { lack },
        }
    }

    // Test: `devices_that_a_dra_driver_can_provide_are_not_known_to_be_lacking`.
    fn may_get_devices_from_dra(&self, groups: &[Added<'_>]) -> bool {
        let templates = groups.iter().flat_map(|(group, _)| &group.pods);
        let mut devices = templates.flat_map(|it| it.devices.keys());
        devices.any(|it| self.snapshot.is_backed_by_dra(it))
    }

    /// Finds a constraint of the groups that the estimate does not model.
    fn unknown_reason(&self, groups: &[Added<'_>]) -> Option<UnknownReason> {
        groups.iter().find_map(|(group, slice)| {
            let lacks_domain =
                self.set.slice_topology.is_some() && !self.slice_domains.contains_key(slice);
            let of_slice = lacks_domain.then_some(UnknownReason::Affinity);
            group.unknown_reason.or(of_slice)
        })
    }

    /// Places one group. With exclusive placement, it needs a domain that contains no other group.
    fn place_group(
        &self,
        reserved: &mut Reserved<'a>,
        group: &GroupNeeds<'_>,
        slice: u64,
        preemption: Preemption,
    ) -> Result<(), MissingCapacity> {
        let pods = Vec::from_iter(group.pods.iter().map(|it| (it, it.count)));
        let nodes = self.nodes_for(reserved, slice);
        let Some(topology) = group.unit.topology() else {
            return take(reserved, &pods, &nodes, preemption).map_err(|n| group.lacks_nodes(n));
        };
        let mut domains: BTreeMap<(&'a str, &'a str), Vec<Candidate<'a>>> = BTreeMap::new();
        for (index, node) in nodes {
            let labels = raw(node.object, "/metadata/labels").as_object();
            if let Some((key, value)) = labels.and_then(|it| it.get_key_value(topology))
                && let Some(domain) = value.as_str()
                && !group.occupied_domains.contains(domain)
                && !reserved.domains.contains(&(key, domain))
            {
                domains
                    .entry((key, domain))
                    .or_default()
                    .push((index, node));
            }
        }
        for (domain, members) in domains {
            if take(reserved, &pods, &members, preemption).is_ok() {
                reserved.domains.insert(domain);
                return Ok(());
            }
        }
        Err(MissingCapacity::Domain {
            role: group.unit.name.clone(),
            topology: topology.to_owned(),
        })
    }

    /// Counts the set's pods on a node.
    fn pods_on(&self, node: &str) -> u64 {
        let templates = self.needs.iter().flat_map(|group| &group.pods);
        templates.filter_map(|it| it.hosts.get(node)).sum()
    }

    fn free_slots(&self, pods: &PodNeeds<'_>, node: &str) -> u64 {
        let node = self.snapshot.node(node);
        node.map_or(0, |it| pods.slots(|resource| it.free(resource, i64::MIN)))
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
            (Some(topology), Some(domain)) => self.snapshot.domain(node, topology) == *domain,
            _ => true,
        }
    }

    /// Lists the candidate nodes that a slice may use, except the drained or lost ones.
    fn nodes_for(&self, reserved: &Reserved<'_>, slice: u64) -> Vec<Candidate<'a>> {
        let domain = self.slice_domains.get(&slice);
        let in_domain = domain.and_then(|it| self.domain_candidates.get(it));
        let nodes = in_domain.unwrap_or(&self.candidates).iter().copied();
        nodes
            .filter(|(_, it)| !reserved.removed.contains(it.name))
            .collect()
    }
}

impl CapacityWithoutNodes {
    /// Replaces each estimate with `limit` if `limit` is worse.
    fn at_best(self, limit: &Capacity) -> Self {
        Self {
            surge_group: self.surge_group.max(limit.clone()),
            replacement: self.replacement.max(limit.clone()),
            ..self
        }
    }
}

/// A node, with its index in `ClusterIndex::nodes`.
type Candidate<'a> = (usize, &'a NodeUsage<'a>);

/// Lists the `nodes` that suit the node selector, the node affinity and the tolerations of a pod.
fn accepting<'a>(pod: &Value, nodes: &[Candidate<'a>]) -> Vec<Candidate<'a>> {
    let spec = &pod["spec"];
    let constraints = PodTemplate::new(json!({"spec": {
        "affinity": spec["affinity"],
        "nodeSelector": spec["nodeSelector"],
        "tolerations": spec["tolerations"],
    }}));
    let filter = NodeFilter::new(&constraints, &[]);
    let accepts =
        |(_, it): &Candidate<'a>| it.if_open.as_ref().is_some_and(|it| filter.accepts(it));
    nodes.iter().copied().filter(accepts).collect()
}

/// Reserves resources on `nodes` for the given number of pods of each template. If not all pods
/// fit, reserves nothing, and the error is the number of pods that would fit.
fn take<'a>(
    reserved: &mut Reserved<'a>,
    pods: &[(&PodNeeds<'_>, u64)],
    nodes: &[Candidate<'a>],
    preemption: Preemption,
) -> Result<(), u64> {
    let mut changed: BTreeMap<&'a str, ResourceAmounts> = BTreeMap::new();
    let (mut fitting, mut is_complete) = (0, true);
    for &(needs, count) in pods {
        let priority = match preemption {
            Preemption::Never => i64::MIN,
            Preemption::IfTerminating => TERMINATING + 1,
            Preemption::IfLowerPriority => needs.preempts_below,
        };
        let mut left = count;
        for (_, node) in nodes.iter().filter(|(index, _)| needs.pool.contains(index)) {
            if left == 0 {
                break;
            }
            let assigned = changed.get(node.name).or(reserved.resources.get(node.name));
            let slots = needs.slots(|resource| {
                let amount = assigned.and_then(|it| it.get(resource));
                node.free(resource, priority)
                    .saturating_sub(*amount.unwrap_or(&0))
            });
            let taken = slots.min(left);
            if taken > 0 {
                let mut assigned = assigned.cloned().unwrap_or_default();
                for (resource, amount) in &needs.requests {
                    let sum = assigned.entry(resource.clone()).or_default();
                    *sum = sum.saturating_add(amount.saturating_mul(taken.into()));
                }
                changed.insert(node.name, assigned);
                left -= taken;
            }
        }
        fitting += count - left;
        is_complete &= left == 0;
    }
    if !is_complete {
        return Err(fitting);
    }
    reserved.resources.extend(changed);
    Ok(())
}
