//! Computes what an additional group requires, and which nodes could run its pods.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use lws_api::names::{annotation, label};
use lws_api::template::PodTemplate;
use serde::Deserialize;
use serde_json::{Value, json};

use super::set::{Set, Unit, annotation_of, label_of, name_of, node_of};
use super::verdict::UnknownReason;
use crate::model::json::{CONTAINER_LISTS, list_at, list_at_mut, raw, str_at};
use crate::model::wire::WireNode;
use crate::model::{MAX_CONSTRAINT_BYTES, Node, NodeFilter, PodSelector, Quantity};
use crate::resources::affinity::leader_topology;
use crate::resources::requests::Requests;

const AFFINITY: &str = "/spec/affinity/podAffinity/requiredDuringSchedulingIgnoredDuringExecution";
const ANTI_AFFINITY: &str =
    "/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution";

/// Amounts by resource name, in units of 10^-9.
pub(super) type ResourceAmounts = BTreeMap<String, i128>;

/// The Kubernetes objects from which free capacity is estimated, as JSON.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// All nodes.
    pub nodes: Vec<Value>,
    /// The pods that have not finished, in all namespaces.
    pub pods: Vec<Value>,
    /// The ResourceQuotas of the set's namespace, or `None` if they could not be listed.
    pub quotas: Option<Vec<Value>>,
    /// The PersistentVolumeClaims of the set's namespace. May be incomplete.
    pub claims: Vec<Value>,
    /// The PersistentVolumes. May be incomplete.
    pub volumes: Vec<Value>,
}

/// The nodes of a cluster.
pub(super) struct Nodes<'a> {
    by_name: BTreeMap<&'a str, &'a Value>,
    /// The nodes that accept new pods.
    open: Vec<(&'a Value, Node)>,
    /// The required anti-affinity terms of existing pods that can apply to the set's namespace.
    repulsions: Vec<Repulsion<'a>>,
}

/// A required anti-affinity term of a running pod.
struct Repulsion<'a> {
    topology: &'a str,
    domain: &'a str,
    selector: PodSelector,
    /// Whether the pod that has this term belongs to the set.
    is_own: bool,
}

impl<'a> Nodes<'a> {
    pub fn new(set: &Set<'_>, cluster: &'a Cluster) -> Self {
        let all = cluster.nodes.iter();
        let mut nodes = Self {
            by_name: all.clone().map(|node| (name_of(node), node)).collect(),
            open: all.filter_map(|it| Some((it, if_open(it)?))).collect(),
            repulsions: Vec::new(),
        };
        let (name_key, name) = set.name_label();
        for pod in &cluster.pods {
            for term in list_at(pod, ANTI_AFFINITY) {
                let is_near = set.shares_namespace(pod);
                let names_others =
                    term["namespaces"].is_array() || term["namespaceSelector"].is_object();
                let topology = str_at(term, "/topologyKey");
                let domain = nodes.domain(node_of(pod), topology);
                if (is_near || names_others)
                    && !domain.is_empty()
                    && let Ok(selector) = LabelSelector::deserialize(&term["labelSelector"])
                {
                    nodes.repulsions.push(Repulsion {
                        topology,
                        domain,
                        selector: PodSelector(selector),
                        is_own: is_near && label_of(pod, name_key) == name,
                    });
                }
            }
        }
        nodes
    }

    /// Returns the allocatable resources of the node with this name.
    pub fn allocatable(&self, node: &str) -> ResourceAmounts {
        let node = self.by_name.get(node);
        node.map(|it| amounts(raw(it, "/status/allocatable")))
            .unwrap_or_default()
    }

    /// Returns the value that the node with this name has for the label `topology`.
    pub fn domain(&self, node: &str, topology: &str) -> &'a str {
        let node = self.by_name.get(node).copied();
        node.map_or("", |node| label_of(node, topology))
    }

    fn report(&self, resource: &str) -> bool {
        let mut nodes = self.by_name.values();
        nodes.any(|node| !raw(node, "/status/allocatable")[resource].is_null())
    }
}

/// Decodes a node. Returns `None` if the node is cordoned, is not ready, or has a taint for a node
/// condition such as memory pressure.
fn if_open(object: &Value) -> Option<Node> {
    let node = Node::from(serde_json::from_str::<WireNode>(&object.to_string()).ok()?);
    // `Node::taints` omits the taints for node conditions, so detect them by comparing the counts.
    let taints = list_at(object, "/spec/taints").iter();
    let repelling = taints
        .filter(|it| it["effect"] != "PreferNoSchedule")
        .count();
    let is_healthy = node.state.ready_since().is_some() && repelling == node.taints.len();
    (is_healthy && !node.is_cordoned).then_some(node)
}

/// The requirements of one additional group of a role or sub-role.
pub(super) struct GroupNeeds<'a> {
    pub unit: &'a Unit<'a>,
    /// The requirements of the leader and of the workers, with the larger pod first.
    pub pods: Vec<PodNeeds<'a>>,
    /// A scheduling constraint of the group that the estimate does not model, if any.
    pub unknown_reason: Option<UnknownReason>,
}

/// The requirements of the pods that are created from one template.
pub(super) struct PodNeeds<'a> {
    /// The number of these pods in a group.
    pub count: u64,
    /// The resource requests of one pod, including 1 for the node's `pods` resource.
    pub requests: ResourceAmounts,
    /// The resource limits of one pod. They matter only for ResourceQuotas.
    pub limits: ResourceAmounts,
    /// The extended resources of one pod, such as GPUs.
    pub devices: BTreeMap<String, u64>,
    /// The nodes that satisfy the pod's scheduling constraints, regardless of free resources.
    pub pool: BTreeSet<&'a str>,
    /// The number of existing pods of this template on each node.
    pub hosts: BTreeMap<&'a str, u64>,
}

impl<'a> GroupNeeds<'a> {
    pub fn new(set: &Set<'_>, unit: &'a Unit<'a>, cluster: &Cluster, nodes: &Nodes<'a>) -> Self {
        let templates = &unit.spec.leader_worker_template;
        let leaders = Vec::from_iter(unit.groups.iter().map(|group| group.leader));
        let workers = Vec::from_iter(unit.groups.iter().flat_map(|group| group.workers.clone()));
        let mut kinds = vec![(1, templates.leader_template(), &unit.leader, leaders)];
        if unit.workers() > 0 {
            kinds.push((
                unit.workers(),
                &templates.worker_template,
                &unit.worker,
                workers,
            ));
        }
        let (mut pods, mut unknown_reason) = (Vec::new(), unknown_reason_of_unit(unit));
        for (count, template, pod, running) in kinds {
            let template = template.to_value();
            unknown_reason = unknown_reason.or(unknown_reason_of_pod(&template, pod, cluster));
            let mut needs = PodNeeds::new(count, pod, &running);
            for device in needs.devices.keys().filter(|it| !nodes.report(it)) {
                // No node reports this device, but a DRA driver may provide it. Ignore the request,
                // and report the estimate as unknown.
                needs.requests.remove(device);
                unknown_reason = unknown_reason.or(Some(UnknownReason::Devices));
            }
            let template = constraints(set, unit, &template, pod);
            let devices = BTreeSet::from_iter(needs.devices.keys().cloned());
            let strict = NodeFilter::new(&template, &[]);
            let lenient = NodeFilter::new(&template, &[]).requesting(&devices);
            let repelled = repelled_domains(set, unit, pod, nodes);
            for &(object, ref node) in &nodes.open {
                let mut domains = repelled.iter();
                if domains.any(|(key, values)| values.contains(label_of(object, key))) {
                    continue;
                }
                if strict.accepts(node) {
                    needs.pool.insert(name_of(object));
                } else if !set.subject.is_applied && lenient.accepts(node) {
                    needs.pool.insert(name_of(object));
                    unknown_reason = unknown_reason.or(Some(UnknownReason::Tolerations));
                }
            }
            pods.push(needs);
        }
        pods.sort_by_key(|needs| Reverse(needs.size()));
        Self {
            unit,
            pods,
            unknown_reason,
        }
    }
}

impl<'a> PodNeeds<'a> {
    /// Returns the requirements of `count` pods like `pod`. The caller fills in `pool`.
    fn new(count: u64, pod: &Value, running: &[&'a Value]) -> Self {
        let mut hosts = BTreeMap::new();
        for &pod in running {
            *hosts.entry(node_of(pod)).or_insert(0) += 1;
        }
        // To compute the pod's limits, remove its requests, which then default to the limits.
        let mut only_limits = pod.clone();
        for list in CONTAINER_LISTS {
            for container in list_at_mut(&mut only_limits, list) {
                if let Some(requests) = container.pointer_mut("/resources/requests") {
                    *requests = Value::Null;
                }
            }
        }
        Self {
            count,
            requests: requests_of(pod),
            limits: requests_of(&only_limits),
            devices: devices_of(pod),
            pool: BTreeSet::new(),
            hosts,
        }
    }

    /// Returns the number of devices of one pod.
    pub fn size(&self) -> u64 {
        self.devices.values().copied().fold(0, u64::saturating_add)
    }

    /// Returns how many of these pods fit into the `free` resources of a node.
    pub fn slots(&self, free: &ResourceAmounts) -> u64 {
        let slots = self
            .requests
            .iter()
            .filter_map(|(resource, amount)| free.get(resource).unwrap_or(&0).checked_div(*amount));
        u64::try_from(slots.min().unwrap_or(0)).unwrap_or(0)
    }
}

/// Returns the effective resource requests of a pod. Copies only the relevant fields, because this
/// runs for every pod on the candidate nodes.
fn effective_requests(pod: &Value) -> Requests {
    let spec = &pod["spec"];
    let reduce =
        |it: &Value| json!({"resources": it["resources"], "restartPolicy": it["restartPolicy"]});
    let containers =
        |list: &str| Vec::from_iter(spec[list].as_array().into_iter().flatten().map(reduce));
    Requests::for_pod(&PodTemplate::new(json!({"spec": {
        "containers": containers("containers"),
        "initContainers": containers("initContainers"),
        "overhead": spec["overhead"],
        "resources": spec["resources"],
    }})))
}

/// Returns the extended resources that a pod or a template requests.
pub(super) fn devices_of(pod: &Value) -> BTreeMap<String, u64> {
    let requests = effective_requests(pod);
    let devices = requests.extended();
    devices
        .map(|(name, amount)| (name.to_owned(), amount))
        .collect()
}

/// Returns what a pod takes from the allocatable resources of its node.
pub(super) fn requests_of(pod: &Value) -> ResourceAmounts {
    let mut requests = amounts(&json!(effective_requests(pod)));
    requests.insert("pods".to_owned(), 1_000_000_000);
    requests
}

/// Parses a Kubernetes `ResourceList`.
pub(super) fn amounts(list: &Value) -> ResourceAmounts {
    let entries = list.as_object().into_iter().flatten();
    entries
        .filter_map(|(name, value)| Some((name.clone(), Quantity::parse(value)?.nanos()?)))
        .collect()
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
    nodes: &Nodes<'a>,
) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let (name_key, name) = set.name_label();
    let value_of = |key: &str| match key {
        label::GROUP_KEY => Some("new"),
        key if key == name_key => Some(name),
        key => raw(pod, "/metadata/labels")[key].as_str(),
    };
    // Skip the anti-affinity that implements the set's own exclusive placement, because the
    // estimator models that placement separately.
    let placements = [unit.topology(), set.slice_topology.as_deref()];
    let mut domains: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for it in &nodes.repulsions {
        let is_own_placement = it.is_own && placements.contains(&Some(it.topology));
        if !is_own_placement && it.selector.matches(value_of) {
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
    cluster: &Cluster,
) -> Option<UnknownReason> {
    let has = |object: &Value, list: &str| !list_at(object, list).is_empty();
    let mut spread = list_at(pod, "/spec/topologySpreadConstraints").iter();
    let mut volumes = list_at(pod, "/spec/volumes").iter();
    let mut claims = volumes
        .clone()
        .filter_map(|it| raw(it, "/persistentVolumeClaim/claimName").as_str());
    let containers = list_at(pod, "/spec/containers").iter();
    let mut ports = containers.flat_map(|container| list_at(container, "/ports"));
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
    } else if claims.any(|name| !is_shared(name, cluster))
        || volumes.any(|it| it["ephemeral"].is_object())
    {
        Some(UnknownReason::Volumes)
    } else if ports
        .any(|port| raw(pod, "/spec/hostNetwork") == true || port["hostPort"].is_number())
    {
        Some(UnknownReason::HostPorts)
    } else {
        None
    }
}

/// Returns whether every node can mount the named PersistentVolumeClaim. The access mode alone is
/// not enough, because a shared volume can still have a node affinity, for example to one zone.
fn is_shared(name: &str, cluster: &Cluster) -> bool {
    let Some(claim) = cluster.claims.iter().find(|it| name_of(it) == name) else {
        return false;
    };
    let mut modes = list_at(claim, "/spec/accessModes").iter();
    let bound = str_at(claim, "/spec/volumeName");
    let volume = cluster.volumes.iter().find(|it| name_of(it) == bound);
    modes.any(|mode| matches!(mode.as_str(), Some("ReadWriteMany" | "ReadOnlyMany")))
        && volume.is_some_and(|it| raw(it, "/spec/nodeAffinity").is_null())
}
