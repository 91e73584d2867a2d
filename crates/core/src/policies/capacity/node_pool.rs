//! Decides whether the groups on lost nodes could be scheduled on other nodes.
//!
//! Accelerator nodes are often a minority that shares a network, so they can all be cut off while
//! the cluster as a whole looks fine. Their pods keep running, and are worth more than
//! replacements that cannot be scheduled.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use lws_api::names::label;
use lws_api::template::PodTemplate;

use crate::cache::{Cache, RoleScope};
use crate::model::{Lws, Node, Pod};
use crate::policies::capacity::{Pool, Shortages, competing_peers};

/// The state of a [`Pool`], without the nodes that are ready but cordoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PoolState {
    /// Enough nodes have been ready since this time.
    Usable(Timestamp),
    /// The pods have lost one node, and no other is ready.
    NoOtherNode,
    /// The pods have lost several nodes, and most of the pool is lost.
    MostlyLost,
    /// Another group already finds no room, so a replacement would be unschedulable too. When the
    /// node returns, the two groups could each get part of the nodes, so that neither serves.
    Full,
}

impl Default for PoolState {
    fn default() -> Self {
        Self::Usable(Timestamp::MIN)
    }
}

impl PoolState {
    /// Returns the time since which groups may leave their lost nodes, or `None` if they may not.
    pub(crate) fn usable_since(self) -> Option<Timestamp> {
        match self {
            Self::Usable(since) => Some(since),
            Self::NoOtherNode | Self::MostlyLost | Self::Full => None,
        }
    }
}

/// The pools of the leaders and the workers of a LeaderWorkerSet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodePools {
    leaders: PoolState,
    workers: PoolState,
}

impl NodePools {
    /// Assesses both pools. This visits all nodes and all pods of the [scope](RoleScope), so call
    /// it only for a set that has lost a node.
    pub(crate) fn observe(lws: &Lws, cache: &Cache) -> Self {
        if lws.spec.failure_policy.is_none() || cache.are_most_nodes_lost() {
            return Self::default();
        }
        // A user who sets `afterSeconds` wants the group to leave even a full pool. Test:
        // `group_stays_while_a_peer_is_unschedulable_unless_that_may_be_a_recovery`.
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

    /// Returns the state of the pool that `pod` belongs in.
    pub(crate) fn of(&self, pod: &Pod) -> PoolState {
        if pod.is_leader() {
            self.leaders
        } else {
            self.workers
        }
    }
}

/// Returns the members of `set` that are on lost nodes. A terminating pod does not count: it stays
/// until its node returns, and no longer serves.
// Test: `terminating_or_foreign_pod_on_another_lost_node_does_not_hold_a_group_back`.
fn lost_pods<'a>(set: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = &'a Pod> {
    cache
        .pods_on_lost_nodes(set.key())
        .map(|pod| &**pod)
        .filter(move |pod| !pod.meta.is_terminating() && cache.is_member(set, pod))
}

/// Returns whether the user has set `nodeLost.afterSeconds`. The group then leaves its lost node
/// even if its replacement is expected to wait.
pub(crate) fn has_explicit_delay(lws: &Lws) -> bool {
    let policy = lws.spec.failure_policy.as_ref();
    let node_lost = policy.and_then(|it| it.node_lost.as_ref());
    node_lost.is_some_and(|it| it.after_seconds.is_some())
}

/// Returns whether a group that competes for the nodes of `lws` is unschedulable.
///
/// Recoveries must not wait for each other. So once another group has left a lost node, only the
/// groups that were unschedulable before the loss count.
// Tests:
// `group_stays_while_a_peer_is_unschedulable_unless_that_may_be_a_recovery`, `group_stays_for_another_role_only_if_that_needs_the_same_nodes`.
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

/// Assesses the pool of a template whose pods are on the `lost` nodes. `is_one_node` says whether
/// the whole scope has lost only one node, which is no sign of a shared cause.
// Test: `group_leaves_its_lost_nodes_only_if_it_has_somewhere_to_go`.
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
