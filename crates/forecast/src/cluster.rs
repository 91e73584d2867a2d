//! The objects from which forecasts are made, and an index of them that all sets share.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use lws_api::names::{ds_label, label};
use lws_model::json::{list_at, raw, str_at};
use lws_model::wire::WireNode;
use lws_model::{Node, PodSelector, Service};
use serde::Deserialize;
use serde_json::Value;

use super::object::{is_terminating, label_of, name_of, namespace_of, node_of};
use super::resources::{HOST_PORT, ONE, ResourceAmounts, amounts, devices_of, requests_of};
use super::set::{Manager, Subject};

/// The JSON pointer to the required anti-affinity terms of a pod.
pub(crate) const ANTI_AFFINITY: &str =
    "/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution";

/// The Kubernetes objects from which forecasts are made, as JSON.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The controller that manages the sets.
    pub controller: Manager,
    /// All nodes, or `None` if the nodes or the pods of all namespaces could not be listed.
    pub nodes: Option<Vec<Value>>,
    /// The pods that have not finished. Without `nodes`, the pods of the sets are enough.
    pub pods: Vec<Value>,
    /// The requests of the pods that [`Self::add_pod`] has not kept, by node.
    pub other_requests: BTreeMap<String, RequestsByPriority>,
    /// The PodDisruptionBudgets of the sets' namespaces, or `None` if they could not be listed.
    pub budgets: Option<Vec<Value>>,
    /// The ResourceQuotas of the sets' namespaces, or `None` if they could not be listed.
    pub quotas: Option<Vec<Value>>,
    /// The PersistentVolumeClaims of the sets' namespaces. May be incomplete.
    pub claims: Vec<Value>,
    /// The PersistentVolumes. May be incomplete.
    pub volumes: Vec<Value>,
    /// The StatefulSets of the leaders. May be incomplete.
    pub leader_stateful_sets: Vec<Value>,
    /// The Services of the sets' namespaces. May be incomplete.
    pub services: Vec<Value>,
    /// The DeviceClasses. May be incomplete.
    pub device_classes: Vec<Value>,
}

/// The priority under which terminating pods count. It is below that of any pod, because their
/// resources become free without a preemption.
pub(crate) const TERMINATING: i64 = i64::MIN;

/// The summed requests of pods, by the priority of the pods.
#[derive(Clone, Debug, Default)]
pub struct RequestsByPriority(BTreeMap<i64, ResourceAmounts>);

impl RequestsByPriority {
    fn add(&mut self, pod: &Value) {
        let priority = if is_terminating(pod) {
            TERMINATING
        } else {
            raw(pod, "/spec/priority").as_i64().unwrap_or(0)
        };
        let requested = self.0.entry(priority).or_default();
        for (resource, amount) in requests_of(pod) {
            let sum = requested.entry(resource).or_default();
            *sum = sum.saturating_add(amount);
        }
    }
}

impl Cluster {
    /// Adds a pod. If only its requests can affect a forecast, keeps only their sum per node, so
    /// that the memory does not grow with the pods of other workloads.
    pub fn add_pod(&mut self, pod: Value) {
        let node = node_of(&pod);
        if node.is_empty()
            || !label_of(&pod, label::NAME).is_empty()
            || !list_at(&pod, ANTI_AFFINITY).is_empty()
            || !devices_of(&pod).is_empty()
        {
            self.pods.push(pod);
        } else {
            self.other_requests
                .entry(node.to_owned())
                .or_default()
                .add(&pod);
        }
    }
}

/// An index of a [`Cluster`].
pub(crate) struct ClusterIndex<'a> {
    pub cluster: &'a Cluster,
    /// All nodes. Other types refer to a node by its index in this list.
    pub nodes: Vec<NodeUsage<'a>>,
    /// The required anti-affinity terms of the existing pods.
    pub repulsions: Vec<Repulsion<'a>>,
    /// The Services that may select a single group.
    pub services: Vec<Service>,
    node_indexes: BTreeMap<&'a str, usize>,
    /// The pods of each set, by namespace and by the key and value of the set's name label.
    set_pods: BTreeMap<(&'a str, &'a str, &'a str), Vec<&'a Value>>,
    /// The nodes on which the groups of each namespace have pods.
    group_nodes: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The PersistentVolumeClaims by namespace and name.
    claims: BTreeMap<(&'a str, &'a str), &'a Value>,
    volumes: BTreeMap<&'a str, &'a Value>,
}

/// A node, and the resources that its pods request.
pub(crate) struct NodeUsage<'a> {
    pub name: &'a str,
    pub object: &'a Value,
    /// The decoded node, or `None` if it accepts no new pods.
    pub if_open: Option<Node>,
    pub allocatable: ResourceAmounts,
    requested: RequestsByPriority,
}

/// A required anti-affinity term of a running pod.
pub(crate) struct Repulsion<'a> {
    pub pod: &'a Value,
    /// The namespace of the pods that the term applies to, or `None` if it may apply to any.
    pub namespace: Option<&'a str>,
    pub topology: &'a str,
    pub domain: &'a str,
    pub selector: PodSelector,
}

impl<'a> ClusterIndex<'a> {
    pub fn new(cluster: &'a Cluster) -> Self {
        let nodes = Vec::from_iter(
            cluster
                .nodes
                .iter()
                .flatten()
                .map(|it| NodeUsage::new(it, cluster)),
        );
        let indexes = nodes.iter().enumerate().map(|(index, it)| (it.name, index));
        let claims = cluster.claims.iter();
        let services = cluster.services.iter().flat_map(core::Service::deserialize);
        let mut snapshot = Self {
            cluster,
            node_indexes: indexes.collect(),
            nodes,
            repulsions: Vec::new(),
            services: services
                .map(Service::from)
                .filter(Service::may_select_one_group)
                .collect(),
            set_pods: BTreeMap::new(),
            group_nodes: BTreeMap::new(),
            claims: claims
                .map(|it| ((namespace_of(it), name_of(it)), it))
                .collect(),
            volumes: cluster.volumes.iter().map(|it| (name_of(it), it)).collect(),
        };
        for pod in &cluster.pods {
            snapshot.add_pod(pod);
        }
        snapshot
    }

    /// Returns whether Karpenter manages the node with this name, or any node if the name is empty.
    pub fn has_karpenter_node(&self, name: &str) -> bool {
        let mut nodes = self
            .nodes
            .iter()
            .filter(|it| name.is_empty() || it.name == name);
        nodes.any(|it| !label_of(it.object, "karpenter.sh/nodepool").is_empty())
    }

    fn add_pod(&mut self, pod: &'a Value) {
        let (namespace, node) = (namespace_of(pod), node_of(pod));
        for key in [label::NAME, ds_label::NAME] {
            let name = label_of(pod, key);
            if !name.is_empty() {
                let pods = self.set_pods.entry((namespace, key, name)).or_default();
                pods.push(pod);
            }
        }
        if !label_of(pod, label::GROUP_KEY).is_empty() {
            self.group_nodes.entry(namespace).or_default().insert(node);
        }
        let index = self.node_indexes.get(node);
        if let Some(usage) = index.and_then(|&index| self.nodes.get_mut(index)) {
            usage.requested.add(pod);
        }
        for term in list_at(pod, ANTI_AFFINITY) {
            let topology = str_at(term, "/topologyKey");
            let domain = self.domain(node, topology);
            let names_others =
                term["namespaces"].is_array() || term["namespaceSelector"].is_object();
            if !domain.is_empty()
                && let Ok(selector) = LabelSelector::deserialize(&term["labelSelector"])
            {
                self.repulsions.push(Repulsion {
                    pod,
                    namespace: (!names_others).then_some(namespace),
                    topology,
                    domain,
                    selector: PodSelector(selector),
                });
            }
        }
    }

    /// Returns the pods that have the set's name as a label.
    pub fn pods_of(&'a self, subject: Subject<'a>) -> &'a [&'a Value] {
        let (key, name) = subject.name_label();
        let pods = self
            .set_pods
            .get(&(namespace_of(subject.object), key, name));
        pods.map_or(&[], Vec::as_slice)
    }

    pub fn node(&self, name: &str) -> Option<&NodeUsage<'a>> {
        self.nodes.get(*self.node_indexes.get(name)?)
    }

    /// Returns the value that the node with this name has for the label `topology`.
    pub fn domain(&self, node: &str, topology: &str) -> &'a str {
        self.node(node)
            .map_or("", |it| label_of(it.object, topology))
    }

    /// Returns the topology domains in which any group of a namespace has a pod.
    pub fn domains_with_groups(&self, namespace: &str, topology: &str) -> BTreeSet<&'a str> {
        let nodes = self.group_nodes.get(namespace).into_iter().flatten();
        nodes.map(|node| self.domain(node, topology)).collect()
    }

    /// Returns whether a DRA driver can provide an extended resource, which its nodes then do not
    /// report as allocatable.
    pub fn is_backed_by_dra(&self, resource: &str) -> bool {
        let mut classes = self.cluster.device_classes.iter();
        classes.any(|it| str_at(it, "/spec/extendedResourceName") == resource)
    }

    /// Returns whether a PersistentVolumeClaim is being deleted, so that no new pod can mount it.
    pub fn is_claim_terminating(&self, namespace: &str, name: &str) -> bool {
        let claim = BTreeMap::<(&str, &str), _>::get(&self.claims, &(namespace, name));
        claim.is_some_and(|claim| is_terminating(claim))
    }

    /// Returns a PersistentVolumeClaim and its PersistentVolume, if both were listed.
    pub fn bound_claim(&self, namespace: &str, name: &str) -> Option<(&'a Value, &'a Value)> {
        let claim = *BTreeMap::<(&str, &str), _>::get(&self.claims, &(namespace, name))?;
        Some((claim, self.volumes.get(str_at(claim, "/spec/volumeName"))?))
    }
}

impl<'a> NodeUsage<'a> {
    fn new(object: &'a Value, cluster: &Cluster) -> Self {
        let requested = cluster.other_requests.get(name_of(object));
        Self {
            name: name_of(object),
            object,
            if_open: if_open(object),
            allocatable: amounts(raw(object, "/status/allocatable")),
            requested: requested.cloned().unwrap_or_default(),
        }
    }

    /// Returns the free amount of a resource. The requests of pods with a priority below `priority`
    /// do not count.
    pub fn free(&self, resource: &str, priority: i64) -> i128 {
        let total = match self.allocatable.get(resource) {
            Some(&amount) => amount,
            None if resource.starts_with(HOST_PORT) => ONE,
            None => 0,
        };
        let staying = self.requested.0.range(priority..);
        let requested = staying.filter_map(|(_, requests)| requests.get(resource));
        requested.fold(total, |left, amount| left.saturating_sub(*amount))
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
