//! Decides whether the groups on lost nodes could be scheduled on other nodes.
//!
//! GPU nodes often share a network, so they can all become unreachable while most of the cluster
//! looks healthy. Their pods keep running, so lws should not replace them with pods that cannot be
//! scheduled.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use lws_api::names::label;
use lws_api::template::PodTemplate;
use lws_cache::{Cache, RoleScope};
use lws_model::{Lws, Node, Pod};

use crate::capacity::{Pool, Shortages, competing_peers};

/// Whether the nodes that a pod could run on (its [`Pool`]) can take the pods of a lost node. Nodes
/// that are ready but cordoned are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PoolState {
    /// The pods can move to other nodes. Enough of those nodes have been ready since this time.
    Usable(Timestamp),
    /// The set's pods are on one lost node, and no other node of the pool is ready.
    NoOtherNode,
    /// The pods stay, because the outage is wide: the set has lost several nodes, and most nodes
    /// that could run its pods are lost.
    MostlyLost,
    /// No node is free, because another group is already unschedulable. If lws recreated this group
    /// too, the two could split the nodes once the lost node returns, and neither would serve.
    Full,
}

impl Default for PoolState {
    fn default() -> Self {
        Self::Usable(Timestamp::MIN)
    }
}

impl PoolState {
    /// Returns the time since which groups may leave their lost nodes, or `None` if they may not.
    pub fn usable_since(self) -> Option<Timestamp> {
        match self {
            Self::Usable(since) => Some(since),
            Self::NoOtherNode | Self::MostlyLost | Self::Full => None,
        }
    }
}

/// Whether the leaders and the workers of a LeaderWorkerSet could each run on other nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodePools {
    leaders: PoolState,
    workers: PoolState,
}

impl NodePools {
    /// Assesses the nodes for the leaders and for the workers. This visits all nodes and all pods
    /// of the set or role, so call it only if the set has lost a node.
    pub fn observe(lws: &Lws, cache: &Cache) -> Self {
        if lws.spec.failure_policy.is_none() || cache.are_most_nodes_lost() {
            return Self::default();
        }
        // If the user has set `nodeLost.afterSeconds`, let the group leave its lost node even if no
        // other node has free capacity.
        // Test: `group_stays_while_a_peer_is_unschedulable_unless_that_may_be_a_recovery`.
        if !has_explicit_delay(lws) && is_full(lws, cache) {
            return Self {
                leaders: PoolState::Full,
                workers: PoolState::Full,
            };
        }
        let (mut of_leaders, mut of_workers) = (NodesByName::new(), NodesByName::new());
        for set in RoleScope::of(lws, cache).sets {
            for pod in lost_pods(set, cache) {
                let Some(node) = cache.node(&pod.node) else {
                    continue;
                };
                if pod.is_leader() {
                    of_leaders.insert(&pod.node, node);
                } else {
                    of_workers.insert(&pod.node, node);
                }
            }
        }
        let mut names = of_leaders.keys().chain(of_workers.keys());
        let first = names.next();
        let is_one_node = names.all(|name| Some(name) == first);
        let template = &lws.spec.leader_worker_template;
        Self {
            leaders: assess(template.leader_template(), &of_leaders, is_one_node, cache),
            workers: assess(&template.worker_template, &of_workers, is_one_node, cache),
        }
    }

    /// Returns whether other nodes could run `pod`, which depends on whether it is a leader or a
    /// worker.
    pub fn of(&self, pod: &Pod) -> PoolState {
        if pod.is_leader() {
            self.leaders
        } else {
            self.workers
        }
    }
}

/// Returns the pods of `set` that are on lost nodes. Skips terminating pods, which no longer serve
/// but remain until their node returns.
// Test: `terminating_or_foreign_pod_on_another_lost_node_does_not_hold_a_group_back`.
fn lost_pods<'a>(set: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = &'a Pod> {
    cache
        .pods_on_lost_nodes(set.key())
        .map(|pod| &**pod)
        .filter(move |pod| !pod.meta.is_terminating() && cache.is_member(set, pod))
}

/// Returns whether the user has set `nodeLost.afterSeconds`. lws then recreates a group on a lost
/// node even if no other node has free capacity.
pub fn has_explicit_delay(lws: &Lws) -> bool {
    let policy = lws.spec.failure_policy.as_ref();
    let node_lost = policy.and_then(|it| it.node_lost.as_ref());
    node_lost.is_some_and(|it| it.after_seconds.is_some())
}

/// Returns whether a group that competes for the nodes of `lws` is unschedulable, which shows that
/// no node is free.
///
/// Once lws has moved a group off a lost node, only groups that were unschedulable before the loss
/// count. Otherwise, the first pending replacement would keep all other groups on their lost nodes.
// Tests: `group_stays_while_a_peer_is_unschedulable_unless_that_may_be_a_recovery`,
// `group_stays_for_another_role_only_if_that_needs_the_same_nodes`.
fn is_full(lws: &Lws, cache: &Cache) -> bool {
    let first_loss = lost_pods(lws, cache)
        .filter_map(|pod| cache.lost_node_of(pod)?.lost_since())
        .min();
    let Some(first_loss) = first_loss else {
        return false;
    };
    let peers = competing_peers(lws, cache);
    let has_group_left = peers
        .iter()
        .flat_map(|set| cache.pods_on_lost_nodes(set.key()))
        .any(|pod| pod.meta.is_terminating());
    let counts = |since: Timestamp| since < first_loss || !has_group_left;
    peers.into_iter().any(|set| {
        let lost_groups: BTreeSet<&str> = lost_pods(set, cache)
            .map(|pod| pod.meta.label(label::GROUP_INDEX))
            .collect();
        Shortages::observe(set, cache).groups.iter().any(|group| {
            let index = group.members.leader.meta.label(label::GROUP_INDEX);
            group.unschedulable_since.is_some_and(counts) && !lost_groups.contains(index)
        })
    })
}

type NodesByName<'a> = BTreeMap<&'a str, &'a Node>;

/// Decides whether the pods of `template` on the `lost` nodes could run elsewhere. At least half of
/// the suitable nodes must be ready. If the set or role has lost only one node (`is_one_node`), a
/// wider outage is unlikely, so one ready node is enough.
// Test: `group_on_lost_nodes_is_recreated_only_if_other_nodes_can_run_it`.
fn assess(
    template: &PodTemplate,
    lost: &NodesByName<'_>,
    is_one_node: bool,
    cache: &Cache,
) -> PoolState {
    if lost.is_empty() {
        return PoolState::default();
    }
    let used: Vec<&Node> = lost.values().copied().collect();
    let pool = Pool::new(template, &used, cache);
    let (mut ready_since, mut lost_count) = (Vec::new(), 0);
    for node in cache.all_nodes() {
        let name = &*node.meta.key.name;
        if !lost.contains_key(name) && !pool.contains(name) {
            continue;
        }
        match node.state.ready_since() {
            Some(_) if node.is_cordoned => {}
            Some(since) => ready_since.push(since),
            None => lost_count += 1,
        }
    }
    ready_since.sort_unstable();
    let half = usize::div_ceil(ready_since.len() + lost_count, 2);
    if let Some(since) = ready_since.get(half.saturating_sub(1)) {
        return PoolState::Usable(*since);
    }
    if !is_one_node {
        return PoolState::MostlyLost;
    }
    match ready_since.first() {
        Some(since) => PoolState::Usable(*since),
        None => PoolState::NoOtherNode,
    }
}
