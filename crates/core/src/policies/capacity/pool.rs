//! The one definition of "the same nodes".

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::template::PodTemplate;
use serde_json::Value;

use crate::cache::Cache;
use crate::model::{Lws, Node, NodeFilter};
use crate::resources::requests::{CLAIMED_DEVICES, devices};

/// A *pool*: the nodes on which the pods of a template could run, if those were ready and had room.
///
/// It follows from the node selector, the required node affinity, the tolerations and the extended
/// resources of the template. Volumes, resource claims and other pods can narrow it further.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pool {
    nodes: BTreeSet<Arc<str>>,
    /// The kinds of [devices] that the template requests.
    resources: BTreeSet<String>,
    /// The template's selector and affinity, which still tell pools apart that have no node yet.
    // Test: `pools_compete_if_they_share_a_node_and_a_resource`.
    constraints: [Option<Value>; 2],
}

impl Pool {
    /// Returns the pool of a template, some of whose pods are bound to the nodes in `used`. It
    /// visits every node.
    pub fn new(template: &PodTemplate, used: &[&Node], cache: &Cache) -> Self {
        let resources = BTreeSet::from_iter(devices(template).into_keys());
        let mut extended = resources.clone();
        extended.remove(CLAIMED_DEVICES);
        let filter = NodeFilter::new(template, used).requesting(&extended);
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

    /// Returns the pool of the workers of `lws`, which need most of its room.
    pub fn of(lws: &Lws, cache: &Cache) -> Self {
        let template = &lws.spec.leader_worker_template.worker_template;
        Self::of_template(template, lws, cache)
    }

    /// Returns the pool of a template that `lws` has in one of its revisions.
    pub fn of_template(template: &PodTemplate, lws: &Lws, cache: &Cache) -> Self {
        let pods = cache.pods_of(lws.key());
        let used = Vec::from_iter(pods.filter_map(|pod| cache.node(&pod.node).map(Arc::as_ref)));
        Self::new(template, &used, cache)
    }

    /// Returns whether the node with this name is in the pool.
    pub fn contains(&self, node: &str) -> bool {
        self.nodes.contains(node)
    }

    /// Returns whether the pods of two pools *compete*: they can use the same node, and ask for the
    /// same kind of device or both for none. Pending GPU engines, for example, say nothing about
    /// the room for a router.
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

/// Returns `lws` and those of its peers, the other children of its DisaggregatedSet, that
/// [compete](Pool::competes_with) with it.
pub fn competing_peers<'a>(lws: &'a Lws, cache: &'a Cache) -> Vec<&'a Lws> {
    let mut peers = Vec::from_iter(cache.peers_of(lws));
    if peers.len() > 1 {
        let pool = Pool::of(lws, cache);
        peers.retain(|peer| peer.key() == lws.key() || pool.competes_with(&Pool::of(peer, cache)));
    }
    peers
}
