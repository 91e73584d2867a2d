//! The node history of a set: where it keeps failing, and where it has served.
//!
//! A node is *warm* for a set if one of its groups has served there, so that the node probably has
//! the image, the weights and the compiled kernels. A LeaderWorkerSet stores such nodes in
//! `status.warmNodes`. A DisaggregatedSet stores them per role, so they outlast its revisions. See
//! `docs/design/capacity.md`.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::capacity::MAX_WARM_NODES;
use lws_api::disaggregatedset::Role;
use lws_api::names::{ds_label, label};

use super::{domains, has_worked};
use crate::cache::Cache;
use crate::model::numbers::{count, unsigned};
use crate::model::state::recent_failures::STARTUP_DEADLINE_EXCEEDED;
use crate::model::{Ds, Kind, Lws, Node, Phase, Pod};

/// The existing nodes about which a new pod of a set has a preference.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeHistory {
    /// The nodes to which it prefers any other, under `capacityPolicy.avoidNodes`.
    pub avoided: Vec<Arc<Node>>,
    /// The nodes that it prefers, under `capacityPolicy.preferWarmNodes`. None of them is avoided,
    /// cordoned or lost, or runs an up-to-date group of the set or role.
    pub warm: Vec<Arc<Node>>,
}

impl NodeHistory {
    /// Returns the history for a pod of `lws` that is created at `now`.
    pub fn of(lws: &Lws, cache: &Cache, now: Timestamp) -> Self {
        let avoided = cache.nodes_to_avoid(lws, now);
        let mut warm = usable_warm_nodes(lws, cache);
        warm.retain(|node| !avoided.iter().any(|it| it.meta.key == node.meta.key));
        // Pods that are smaller than a node would otherwise all join the first group on its node. If
        // no group seems to be missing, the pod replaces one whose deletion the cache has yet to see.
        // Test: `node_of_a_group_that_stays_is_not_preferred`.
        if !warm.is_empty() && lacks_a_group(lws, cache) {
            warm.retain(|node| {
                let mut pods = cache.pods_on(&node.meta.key.name);
                !pods.any(|pod| is_settled_peer(pod, lws, cache))
            });
        }
        Self {
            warm: domains::with_room(warm, lws, cache),
            avoided,
        }
    }
}

fn lacks_a_group(lws: &Lws, cache: &Cache) -> bool {
    let leaders = cache.leaders_of(lws.key());
    let ready = leaders.filter(|leader| leader.ready && !leader.meta.is_terminating());
    count(ready) < unsigned(lws.spec.replicas())
}

/// Returns whether `pod` is in a placed group that has the newest template of `lws` or of its role.
/// An outdated group does not count, because its replacement can be created before it is deleted.
/// Test: `node_of_a_group_that_stays_is_not_preferred`.
fn is_settled_peer(pod: &Pod, lws: &Lws, cache: &Cache) -> bool {
    let shares = |key, set: &Lws| set.meta.label(key) == lws.meta.label(key);
    let mut peers = cache.peers_of(lws);
    let Some(set) = peers.find(|set| domains::is_of(set, pod)) else {
        return false;
    };
    let newest = cache
        .leader_workload(set)
        .map(|it| it.label(label::REVISION));
    shares(ds_label::ROLE, set)
        && shares(ds_label::REVISION, set)
        && newest == Some(pod.meta.label(label::REVISION))
        && cache
            .leader_of(pod)
            .is_some_and(|leader| domains::keeps_its_nodes(set, leader, cache))
}

/// Returns the warm nodes of `lws` or of its role that are ready and not cordoned.
pub fn usable_warm_nodes(lws: &Lws, cache: &Cache) -> Vec<Arc<Node>> {
    if !lws.spec.prefers_warm_nodes() {
        return Vec::new();
    }
    // A ReplicaSet replaces a leader before the status can record the nodes that its group leaves.
    // Test: `full_list_makes_room_for_the_nodes_of_a_leaving_group`.
    let names = match parent(lws, cache) {
        Some(ds) => WarmNodes::of_role(ds, lws.meta.label(ds_label::ROLE), cache).recall(cache),
        None => WarmNodes::of_set(lws).recall(cache),
    };
    let nodes = names.into_iter().filter_map(|name| cache.node(&name));
    nodes.filter(|node| node.is_usable()).cloned().collect()
}

/// Returns the next `status.warmNodes` of a LeaderWorkerSet.
pub fn warm_nodes_of_set(lws: &Lws, cache: &Cache) -> Vec<String> {
    if lws.spec.prefers_warm_nodes() && parent(lws, cache).is_none() {
        WarmNodes::of_set(lws).next(cache)
    } else {
        Vec::new()
    }
}

/// Returns the next `warmNodes` in the status of a role.
pub fn warm_nodes_of_role(ds: &Ds, role: &Role, cache: &Cache) -> Vec<String> {
    if role.spec.as_ref().is_some_and(|it| it.prefers_warm_nodes()) {
        WarmNodes::of_role(ds, &role.name, cache).next(cache)
    } else {
        Vec::new()
    }
}

fn parent<'a>(lws: &Lws, cache: &'a Cache) -> Option<&'a Ds> {
    let owner = lws.meta.controller_of_kind(Kind::DisaggregatedSet)?;
    let ds = cache.disaggregated_set(&lws.key().sibling(&owner.name))?;
    (ds.meta.uid == owner.uid).then_some(&**ds)
}

/// A stored list of warm nodes, and the sets whose groups it is about.
struct WarmNodes<'a> {
    stored: &'a [String],
    sets: Vec<&'a Lws>,
}

impl<'a> WarmNodes<'a> {
    fn of_set(lws: &'a Lws) -> Self {
        Self {
            stored: &lws.status.warm_nodes,
            sets: vec![lws],
        }
    }

    fn of_role(ds: &'a Ds, role: &str, cache: &'a Cache) -> Self {
        let mut statuses = ds.status.role_statuses.iter();
        let status = statuses.find(|status| status.total.name == role);
        let children = cache.children_of(ds.key()).filter(|child| {
            child.meta.is_controlled_by(&ds.meta.uid) && child.meta.label(ds_label::ROLE) == role
        });
        Self {
            stored: status.map_or(&[], |status| &status.warm_nodes),
            sets: children.map(Arc::as_ref).collect(),
        }
    }

    /// Returns the stored nodes that still exist, corrected for the groups that are leaving.
    fn recall(&self, cache: &Cache) -> Vec<String> {
        let (mut left, mut suspect) = (Vec::new(), BTreeSet::new());
        for (lws, leader) in self.leaders(cache) {
            if !leader.meta.is_terminating() || !has_worked(lws, leader) {
                continue;
            }
            let members = cache.members(leader);
            if has_missed_startup_deadline(lws, leader, cache) {
                // No node is blamed for a hang, so the replacement would return to a faulty one
                // forever. Test: `group_that_hangs_at_its_start_loses_its_warm_nodes`.
                suspect.extend(members.pods().map(|pod| pod.node.to_string()));
            } else if self.stored.len() >= MAX_WARM_NODES {
                // A large set has more nodes than the list, and needs those that become free.
                // Test: `full_list_makes_room_for_the_nodes_of_a_leaving_group`.
                let started = members.pods().filter(|pod| pod.phase != Phase::Pending);
                left.extend(started.map(|pod| pod.node.to_string()));
            }
        }
        let mut seen = suspect;
        left.into_iter()
            .chain(self.stored.iter().cloned())
            .filter(|name| cache.node(name).is_some() && seen.insert(name.clone()))
            .take(MAX_WARM_NODES)
            .collect()
    }

    /// Adds the nodes of the ready groups to [`Self::recall`], as far as they fit.
    fn next(&self, cache: &Cache) -> Vec<String> {
        let mut nodes = self.recall(cache);
        for (_, leader) in self.leaders(cache) {
            if nodes.len() >= MAX_WARM_NODES {
                break;
            }
            let group = cache.group_view(leader);
            if !group.is_active() || !group.is_ready() {
                continue;
            }
            for pod in cache.members(leader).pods() {
                if cache.node(&pod.node).is_some() && !nodes.iter().any(|it| **it == *pod.node) {
                    nodes.push(pod.node.to_string());
                }
            }
        }
        nodes.truncate(MAX_WARM_NODES);
        // Another order is not worth a write.
        if BTreeSet::from_iter(&nodes) == BTreeSet::from_iter(self.stored) {
            return self.stored.to_vec();
        }
        nodes
    }

    fn leaders<'c>(&'c self, cache: &'c Cache) -> impl Iterator<Item = (&'c Lws, &'c Arc<Pod>)> {
        self.sets.iter().flat_map(move |&lws| {
            let leaders = cache.leaders_of(lws.key());
            leaders
                .filter(move |leader| cache.is_member(lws, leader))
                .map(move |leader| (lws, leader))
        })
    }
}

fn has_missed_startup_deadline(lws: &Lws, leader: &Pod, cache: &Cache) -> bool {
    let stored = lws.status.recent_failures.iter();
    stored.chain(cache.observed_failures(lws)).any(|failure| {
        failure.reason == STARTUP_DEADLINE_EXCEEDED
            && failure.group == leader.meta.label(label::GROUP_INDEX)
            && failure.time.as_ref().map(|time| time.0) > leader.meta.creation_timestamp
    })
}

#[cfg(test)]
mod tests;
