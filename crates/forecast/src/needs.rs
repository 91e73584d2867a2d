//! Computes what an additional group requires, and which nodes could run its pods.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{annotation, label};
use lws_api::template::PodTemplate;
use lws_model::json::{CONTAINER_LISTS, list_at, list_at_mut, raw, str_at};
use lws_model::{MAX_CONSTRAINT_BYTES, NodeFilter};
use lws_resources::affinity::leader_topology;
use serde_json::{Value, json};

use super::cluster::{ANTI_AFFINITY, ClusterIndex, NodeUsage, TERMINATING};
use super::object::{annotation_of, label_of, namespace_of, node_of};
use super::resources::{ResourceAmounts, devices_of, requests_of};
use super::set::{Set, Unit};
use super::verdict::{MissingCapacity, UnknownReason};

const AFFINITY: &str = "/spec/affinity/podAffinity/requiredDuringSchedulingIgnoredDuringExecution";

/// The requirements of one additional group of a role or sub-role.
pub(crate) struct GroupNeeds<'a> {
    pub unit: &'a Unit<'a>,
    /// The requirements of the leader and of the workers, with the larger pod first.
    pub pods: Vec<PodNeeds<'a>>,
    /// With exclusive placement, the topology domains that already contain a group.
    pub occupied_domains: BTreeSet<&'a str>,
    /// A scheduling constraint of the group that the estimate does not model, if any.
    pub unknown_reason: Option<UnknownReason>,
    /// Whether a pod mounts a PersistentVolumeClaim whose volume could not be read.
    pub has_unknown_volume: bool,
    /// A PersistentVolumeClaim of the templates that is being deleted, if any.
    pub terminating_claim: Option<String>,
    /// Whether the role has several groups that do not run yet, and one node could get a pod of
    /// each. `None` if that depends on nodes that could not be listed.
    pub may_share_node: Option<bool>,
}

/// The requirements of the pods that are created from one template.
#[derive(Clone)]
pub(crate) struct PodNeeds<'a> {
    pub is_leader: bool,
    /// The number of these pods in a group.
    pub count: u64,
    /// The resource requests of one pod, including its host ports and 1 for the node's `pods`.
    pub requests: ResourceAmounts,
    /// The resource limits of one pod. They matter only for ResourceQuotas.
    pub limits: ResourceAmounts,
    /// The extended resources of one pod, such as GPUs.
    pub devices: BTreeMap<String, u64>,
    /// The pod can preempt the pods whose priority is below this value.
    pub preempts_below: i64,
    /// The indexes of the nodes on which one such pod fits, if necessary by preemption.
    pub pool: BTreeSet<usize>,
    /// The number of existing pods of this template on each node.
    pub hosts: BTreeMap<&'a str, u64>,
    /// Those `hosts` to which a recreated pod could not return, such as cordoned nodes.
    pub closed_hosts: BTreeSet<&'a str>,
    /// Whether a recreated pod needs a volume that is tied to the old pod's node.
    pub keeps_local_volume: bool,
    /// Whether the pods of an additional group need a volume that only the old pod's node can
    /// mount.
    pub shares_local_volume: bool,
}

impl<'a> GroupNeeds<'a> {
    pub fn new(set: &Set<'_>, unit: &'a Unit<'a>, snapshot: &'a ClusterIndex<'a>) -> Self {
        let namespace = namespace_of(set.subject.object);
        let templates = &unit.spec.leader_worker_template;
        let mut kinds = vec![(true, templates.leader_template(), &unit.leader)];
        if unit.workers() > 0 {
            kinds.push((false, &templates.worker_template, &unit.worker));
        }
        let domains = |topology| snapshot.domains_with_groups(namespace, topology);
        let mut group = Self {
            unit,
            pods: Vec::new(),
            occupied_domains: unit.topology().map(domains).unwrap_or_default(),
            unknown_reason: unknown_reason_of_unit(unit),
            has_unknown_volume: false,
            terminating_claim: None,
            may_share_node: Some(false),
        };
        for (is_leader, template, pod) in kinds {
            let template = template.to_value();
            let mut needs = PodNeeds::new(unit, is_leader, pod);
            let of_pod = unknown_reason_of_pod(&template, pod, namespace, snapshot);
            let of_nodes = needs.find_pool(set, unit, &template, pod, snapshot);
            group.unknown_reason = group.unknown_reason.or(of_pod).or(of_nodes);
            let is_terminating = |claim: &&str| snapshot.is_claim_terminating(namespace, claim);
            if let Some(claim) = claims_of(&template).find(is_terminating) {
                group.terminating_claim = Some(claim.to_owned());
            }
            for name in claims_of(pod) {
                let Some((claim, volume)) = snapshot.bound_claim(namespace, name) else {
                    group.has_unknown_volume = true;
                    continue;
                };
                // The template names a claim that all groups share. Any other claim comes from
                // `volumeClaimTemplates`, and follows the pod's name.
                let is_shared = claims_of(&template).any(|it| it == name);
                if is_local(volume, node_of(pod), snapshot) {
                    needs.shares_local_volume |= is_shared;
                    needs.keeps_local_volume |=
                        is_shared || unit.spec.group_identity() == GroupIdentity::Ordinal;
                }
                // A `ReadWriteOnce` volume moves only once its pod is gone. Some drivers do not
                // enforce that, as pods on several nodes would show.
                // Test: `surge_group_is_not_advised_beside_a_read_write_once_claim`.
                needs.shares_local_volume |=
                    is_shared && needs.hosts.len() <= 1 && !allows_several_nodes(claim);
            }
            group.pods.push(needs);
        }
        group.pods.sort_by_key(|needs| Reverse(needs.size()));
        group.may_share_node = group.may_share_node(set, snapshot);
        group
    }

    /// Describes that only `fitting` pods of the group fit on the nodes.
    pub fn lacks_nodes(&self, fitting: u64) -> MissingCapacity {
        let largest = self.pods.first().map(|it| it.devices.clone());
        MissingCapacity::Nodes {
            role: self.unit.name.clone(),
            pods: self.unit.workers() + 1,
            fitting,
            devices: largest.unwrap_or_default(),
        }
    }

    fn may_share_node(&self, set: &Set<'_>, snapshot: &ClusterIndex<'_>) -> Option<bool> {
        let groups = self.unit.replicas * set.slices;
        let is_spread = self.unit.topology().is_some()
            || self.unknown_reason == Some(UnknownReason::Affinity)
            || (set.slice_topology.is_some() && set.slices > 1);
        let missing: u64 = (0..set.slices).map(|it| self.unit.missing_groups(it)).sum();
        if set.subject.is_applied || groups == 1 || missing == 0 || is_spread {
            return Some(false);
        }
        snapshot.cluster.nodes.as_ref()?;
        Some(self.pods.iter().any(|pods| {
            let mut nodes = pods.pool.iter().filter_map(|&it| snapshot.nodes.get(it));
            nodes.any(|node| pods.slots(|resource| node.free(resource, i64::MIN)) >= missing.max(2))
        }))
    }
}

impl<'a> PodNeeds<'a> {
    /// Returns the requirements of the leader or the workers of a group, which are like `pod`.
    fn new(unit: &Unit<'a>, is_leader: bool, pod: &Value) -> Self {
        let mut hosts = BTreeMap::new();
        for pod in unit.groups.iter().flat_map(|it| it.members(is_leader)) {
            *hosts.entry(node_of(pod)).or_insert(0) += 1;
        }
        hosts.remove("");
        // To compute the pod's limits, remove its requests, which then default to the limits.
        let mut only_limits = pod.clone();
        for list in CONTAINER_LISTS {
            for container in list_at_mut(&mut only_limits, list) {
                if let Some(requests) = container.pointer_mut("/resources/requests") {
                    *requests = Value::Null;
                }
            }
        }
        let preempts_below = match raw(pod, "/spec/priority").as_i64() {
            _ if raw(pod, "/spec/preemptionPolicy") == "Never" => TERMINATING + 1,
            Some(priority) => priority,
            // A template has only the name of its PriorityClass, whose value may be any.
            None if raw(pod, "/spec/priorityClassName").is_string() => i64::MAX,
            None => 0,
        };
        Self {
            is_leader,
            count: if is_leader { 1 } else { unit.workers() },
            requests: requests_of(pod),
            limits: requests_of(&only_limits),
            devices: devices_of(pod),
            preempts_below,
            pool: BTreeSet::new(),
            hosts,
            closed_hosts: BTreeSet::new(),
            keeps_local_volume: false,
            shares_local_volume: false,
        }
    }

    /// Fills in `pool` and `closed_hosts`. Returns why the pool may contain nodes on which the pod
    /// cannot run.
    fn find_pool(
        &mut self,
        set: &Set<'_>,
        unit: &Unit<'_>,
        template: &Value,
        pod: &Value,
        snapshot: &ClusterIndex<'_>,
    ) -> Option<UnknownReason> {
        snapshot.cluster.nodes.as_ref()?;
        let mut unknown_reason = None;
        for device in self.devices.keys() {
            if !snapshot
                .nodes
                .iter()
                .any(|it| it.allocatable.contains_key(device))
            {
                // No node reports this device, but a DRA driver may provide it. Ignore the request,
                // and report the estimate as unknown.
                self.requests.remove(device);
                unknown_reason = Some(UnknownReason::Devices);
            }
        }
        let constraints = constraints(set, unit, template, pod);
        let devices = BTreeSet::from_iter(self.devices.keys().cloned());
        let strict = NodeFilter::new(&constraints, &[]);
        let lenient = NodeFilter::new(&constraints, &[]).requesting(&devices);
        let repelled = repelled_domains(set, unit, pod, snapshot);
        let mut pool = Vec::new();
        for (index, usage) in snapshot.nodes.iter().enumerate() {
            let Some(node) = &usage.if_open else { continue };
            let is_tolerated = strict.accepts(node);
            let mut domains = repelled.iter();
            if (is_tolerated || (!set.subject.is_applied && lenient.accepts(node)))
                && self.fits_on(usage)
                && !domains.any(|(key, values)| values.contains(label_of(usage.object, key)))
            {
                pool.push(index);
                if !is_tolerated {
                    unknown_reason = unknown_reason.or(Some(UnknownReason::Tolerations));
                }
            }
        }
        self.pool = BTreeSet::from_iter(pool);
        let is_closed = |host: &&str| {
            let usage = snapshot.node(host).filter(|_| set.subject.is_applied);
            usage.is_some_and(|it| !it.if_open.as_ref().is_some_and(|node| strict.accepts(node)))
        };
        self.closed_hosts = self.hosts.keys().copied().filter(is_closed).collect();
        unknown_reason
    }

    /// Returns whether one such pod fits on a node, if necessary by preemption.
    fn fits_on(&self, node: &NodeUsage<'_>) -> bool {
        let mut requests = self.requests.iter();
        requests.all(|(name, amount)| *amount <= node.free(name, self.preempts_below).max(0))
    }

    /// Returns the number of devices of one pod.
    pub fn size(&self) -> u64 {
        self.devices.values().copied().fold(0, u64::saturating_add)
    }

    /// Returns how many of these pods fit on a node. `free` returns the node's free amount of a
    /// resource.
    pub fn slots(&self, free: impl Fn(&str) -> i128) -> u64 {
        let requests = self.requests.iter();
        let slots = requests.filter_map(|(resource, amount)| free(resource).checked_div(*amount));
        u64::try_from(slots.min().unwrap_or(0)).unwrap_or(0)
    }
}

/// Returns a pod template with only the node constraints that a new pod would have. Most are read
/// from the running `pod` rather than the `template`, because admission can add constraints, for
/// example for a RuntimeClass.
fn constraints(set: &Set<'_>, unit: &Unit<'_>, template: &Value, pod: &Value) -> PodTemplate {
    let (own, admitted) = (&template["spec"], &pod["spec"]);
    // lws adds a node selector that ties a running worker to its leader's topology domain. Remove
    // that selector, because an additional group may use another domain.
    let followed = [leader_topology(&unit.spec), set.slice_topology.clone()];
    let mut selector = admitted["nodeSelector"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    for key in followed.iter().flatten() {
        if own["nodeSelector"].get(key).is_none() {
            selector.remove(key);
        }
    }
    PodTemplate::new(json!({"spec": {
        "affinity": admitted["affinity"],
        "nodeName": own["nodeName"],
        "nodeSelector": selector,
        "tolerations": admitted["tolerations"],
    }}))
}

/// Returns the topology domains, by key, that `pod` cannot use because of other pods'
/// anti-affinity.
fn repelled_domains<'a>(
    set: &Set<'_>,
    unit: &Unit<'_>,
    pod: &Value,
    snapshot: &ClusterIndex<'a>,
) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let (name_key, name) = set.subject.name_label();
    let namespace = namespace_of(set.subject.object);
    let value_of = |key: &str| match key {
        label::GROUP_KEY => Some("new"),
        key if key == name_key => Some(name),
        key => raw(pod, "/metadata/labels")[key].as_str(),
    };
    // Skip the anti-affinity that implements the set's own exclusive placement, because the
    // estimator models that placement separately.
    let placements = [unit.topology(), set.slice_topology.as_deref()];
    let mut domains: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for it in &snapshot.repulsions {
        let is_own_placement = || {
            placements.contains(&Some(it.topology))
                && namespace_of(it.pod) == namespace
                && label_of(it.pod, name_key) == name
        };
        if it.namespace.is_none_or(|selected| selected == namespace)
            && it.selector.matches(value_of)
            && !is_own_placement()
        {
            domains.entry(it.topology).or_default().insert(it.domain);
        }
    }
    domains
}

fn unknown_reason_of_unit(unit: &Unit<'_>) -> Option<UnknownReason> {
    let annotated = annotation_of(&unit.leader, annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY);
    if unit.is_queued || unit.spec.scheduling.is_some() {
        Some(UnknownReason::Scheduler)
    } else if unit.spec.subgroup_topology().or(annotated).is_some() {
        Some(UnknownReason::Affinity)
    } else if unit
        .spec
        .leader_worker_template
        .claim_templates()
        .is_empty()
    {
        None
    } else {
        Some(UnknownReason::Volumes)
    }
}

/// Finds a scheduling constraint that the capacity estimate does not model. Reads the scheduling
/// gates and the pod affinity from the `template`, because the running `pod` also has those that
/// lws added.
fn unknown_reason_of_pod(
    template: &Value,
    pod: &Value,
    namespace: &str,
    snapshot: &ClusterIndex<'_>,
) -> Option<UnknownReason> {
    let has = |object: &Value, list: &str| !list_at(object, list).is_empty();
    let mut spread = list_at(pod, "/spec/topologySpreadConstraints").iter();
    let mut volumes = list_at(pod, "/spec/volumes").iter();
    if !matches!(str_at(pod, "/spec/schedulerName"), "" | "default-scheduler")
        || has(template, "/spec/schedulingGates")
        || raw(pod, "/spec/schedulingGroup").is_object()
    {
        Some(UnknownReason::Scheduler)
    } else if has(pod, "/spec/resourceClaims") {
        Some(UnknownReason::Devices)
    } else if has(template, AFFINITY)
        || has(template, ANTI_AFFINITY)
        || spread.any(|it| it["whenUnsatisfiable"] == "DoNotSchedule")
        || raw(pod, "/spec/affinity").to_string().len() > MAX_CONSTRAINT_BYTES
    {
        Some(UnknownReason::Affinity)
    } else if claims_of(pod).any(|name| !is_mountable_everywhere(namespace, name, snapshot))
        || volumes.any(|it| it["ephemeral"].is_object())
    {
        Some(UnknownReason::Volumes)
    } else {
        None
    }
}

/// Returns whether every node can mount the named PersistentVolumeClaim. The access mode alone is
/// not enough, because a shared volume can still have a node affinity, for example to one zone.
fn is_mountable_everywhere(namespace: &str, name: &str, snapshot: &ClusterIndex<'_>) -> bool {
    let Some((claim, volume)) = snapshot.bound_claim(namespace, name) else {
        return false;
    };
    allows_several_nodes(claim) && raw(volume, "/spec/nodeAffinity").is_null()
}

fn allows_several_nodes(claim: &Value) -> bool {
    let mut modes = list_at(claim, "/spec/accessModes").iter();
    modes.any(|mode| matches!(mode.as_str(), Some("ReadWriteMany" | "ReadOnlyMany")))
}

/// Returns whether the node affinity of a PersistentVolume selects no usable node except `node`.
fn is_local(volume: &Value, node: &str, snapshot: &ClusterIndex<'_>) -> bool {
    let required = raw(volume, "/spec/nodeAffinity/required");
    if required.is_null() {
        return false;
    }
    let pod = PodTemplate::new(json!({"spec": {
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}},
        "tolerations": [{"operator": "Exists"}],
    }}));
    let filter = NodeFilter::new(&pod, &[]);
    let others = snapshot.nodes.iter().filter(|it| it.name != node);
    let selected = others
        .filter_map(|it| it.if_open.as_ref())
        .filter(|it| filter.accepts(it));
    // A pod template has no node yet, so its volume may be local to any one node.
    let allowed = usize::from(node.is_empty());
    snapshot.cluster.nodes.is_some() && selected.take(2).count() <= allowed
}

/// Iterates over the names of the PersistentVolumeClaims that a pod or a template mounts.
fn claims_of(pod: &Value) -> impl Iterator<Item = &str> {
    let volumes = list_at(pod, "/spec/volumes").iter();
    volumes.filter_map(|it| raw(it, "/persistentVolumeClaim/claimName").as_str())
}
