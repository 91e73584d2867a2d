//! Computes which nodes a pod template can use, and whether two templates compete for nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::names::ds_label;
use lws_api::template::PodTemplate;
use lws_cache::Cache;
use lws_model::{Lws, Node, NodeFilter};
use lws_resources::requests::{CLAIMED_DEVICES, devices};
use serde_json::Value;

/// The nodes on which the pods of a template could run, if the nodes were ready and had free
/// capacity.
///
/// The pool follows from the template's node selector, required node affinity, tolerations and
/// extended resources. Volumes, resource claims and other pods, which can exclude further nodes,
/// are ignored.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pool {
    nodes: BTreeSet<Arc<str>>,
    /// The kinds of [devices] that the template requests.
    resources: BTreeSet<String>,
    /// The template's node selector and node affinity. They are compared instead of the nodes if a
    /// pool has no node yet.
    // Test: `pools_compete_if_they_share_a_node_and_a_resource`.
    constraints: [Option<Value>; 2],
}

impl Pool {
    /// Computes the pool of `template` by visiting every node. `used` lists nodes to which pods of
    /// the template are already bound.
    pub fn new(template: &PodTemplate, used: &[&Node], cache: &Cache) -> Self {
        let resources = BTreeSet::from_iter(devices(template).into_keys());
        let filter = node_filter(template, resources.clone(), used);
        let accepted = cache.all_nodes().filter(|node| filter.accepts(node));
        let affinity = template.spec_field("affinity");
        Self {
            nodes: accepted.map(|node| node.meta.key.name.clone()).collect(),
            resources,
            constraints: [
                template.spec_field("nodeSelector"),
                affinity.and_then(|it| it.get("nodeAffinity").cloned()),
            ],
        }
    }

    /// Returns the nodes that could run the workers of `lws`. Ignores the leaders, because the
    /// workers need most of the nodes.
    pub fn of(lws: &Lws, cache: &Cache) -> Self {
        let template = &lws.spec.leader_worker_template.worker_template;
        Self::of_template(template, lws, cache)
    }

    /// Returns a value that is equal for two sets whose workers select the same nodes, so that
    /// their pool needs to be computed only once.
    pub fn key(lws: &Lws) -> (Vec<String>, [Option<String>; 3]) {
        let template = &lws.spec.leader_worker_template.worker_template;
        let fields = ["nodeSelector", "affinity", "tolerations"];
        (
            devices(template).into_keys().collect(),
            fields.map(|name| template.spec_field(name).map(|it| it.to_string())),
        )
    }

    /// Returns the nodes that could run the pods of `template`, a leader or worker template from
    /// any revision of `lws`.
    pub fn of_template(template: &PodTemplate, lws: &Lws, cache: &Cache) -> Self {
        Self::new(template, &used_nodes(lws, cache), cache)
    }

    /// Returns the names of the nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().map(Arc::as_ref)
    }

    /// Returns whether the node with this name is in the pool.
    pub fn contains(&self, node: &str) -> bool {
        self.nodes.contains(node)
    }

    /// Returns whether the pods of two pools compete for capacity. They must be able to use the
    /// same node, and must request the same kind of device, or both no device. For example, a GPU
    /// server does not compete with a router that needs only CPU.
    // Test: `pools_compete_if_they_share_a_node_and_a_resource`.
    pub fn competes_with(&self, other: &Self) -> bool {
        let shares_resource =
            self.resources == other.resources || !self.resources.is_disjoint(&other.resources);
        let shares_node = if self.nodes.is_empty() || other.nodes.is_empty() {
            self.constraints == other.constraints
        } else {
            !self.nodes.is_disjoint(&other.nodes)
        };
        shares_resource && shares_node
    }
}

/// Returns whether a template of `lws` selects no node, so that stopping other groups cannot help
/// its pods. Returns false if the manager does not watch Nodes.
pub fn selects_no_node(lws: &Lws, cache: &Cache) -> bool {
    let template = &lws.spec.leader_worker_template;
    let mut templates = template
        .leader_template
        .iter()
        .chain([&template.worker_template]);
    let used = used_nodes(lws, cache);
    let selects_a_node = |template| {
        let filter = node_filter(template, devices(template).into_keys().collect(), &used);
        cache.all_nodes().any(|node| filter.accepts(node))
    };
    cache.all_nodes().next().is_some() && !templates.all(selects_a_node)
}

fn node_filter<'a>(
    template: &PodTemplate,
    mut devices: BTreeSet<String>,
    used: &[&'a Node],
) -> NodeFilter<'a> {
    devices.remove(CLAIMED_DEVICES);
    NodeFilter::new(template, used).requesting(&devices)
}

/// Returns the nodes of the pods of `lws`. The new revision of a role may have no bound pod yet, so
/// this includes the old ones.
fn used_nodes<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<&'a Node> {
    let role = lws.meta.label(ds_label::ROLE);
    let sets = cache
        .peers_of(lws)
        .filter(|it| it.meta.label(ds_label::ROLE) == role);
    let pods = sets.flat_map(|it| cache.pods_of(it.key()));
    Vec::from_iter(pods.filter_map(|pod| cache.node(&pod.node).map(Arc::as_ref)))
}

/// Returns `lws`, and the other children of its DisaggregatedSet that compete with it for nodes.
pub fn competing_peers<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<&'a Lws> {
    let mut peers = Vec::from_iter(cache.peers_of(lws));
    if peers.len() > 1 {
        let pool = Pool::of(lws, cache);
        // The slices of a role have the same pool, and computing one visits every node.
        let mut competes = BTreeMap::new();
        peers.retain(|peer| {
            let key = (peer.meta.label(ds_label::ROLE), Pool::key(peer));
            let compare = || pool.competes_with(&Pool::of(peer, cache));
            peer.key() == lws.key() || *competes.entry(key).or_insert_with(compare)
        });
    }
    peers
}
