//! Reports the pods on lost nodes.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::leaderworkerset::GroupIdentity;
use lws_cache::Cache;
use lws_model::{Lws, NodeState, Pod};
use lws_plan::events::{Action, Event};
use lws_policies::capacity::node_pool::{NodePools, PoolState};
use lws_status::conditions::{ConditionDetail, NODE_LOST};

use crate::steps::report_problem;

/// The maximum number of nodes that the `NodeLost` message lists.
const MAX_NAMED_NODES: usize = 3;

/// The effect on one LeaderWorkerSet of the nodes that are not Ready or were deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeLoss {
    /// The lost nodes that have a pod of the LeaderWorkerSet.
    nodes: BTreeSet<Box<str>>,
    /// Whether a group with a pod on a lost node has yet to be replaced. With
    /// `groupIdentity: Hash`, terminating pods are ignored, because a replacement group can start
    /// while they exist.
    pub(crate) has_unreplaced_group: bool,
    /// Whether the Node objects of all lost nodes were deleted.
    are_nodes_deleted: bool,
    /// Whether most nodes of the cluster are lost.
    is_cluster_wide: bool,
    /// The state of the nodes on which a replacement group could run. The `NodeLost` message uses
    /// it to explain why a group stays on its lost node.
    pool: PoolState,
}

impl NodeLoss {
    pub(crate) fn observe(lws: &Lws, cache: &Cache) -> Self {
        let pods: Vec<_> = cache
            .pods_on_lost_nodes(lws.key())
            .filter(|pod| cache.is_member(lws, pod))
            .collect();
        if pods.is_empty() {
            return Self::default();
        }
        let pools = NodePools::observe(lws, cache);
        let is_deleted = |pod: &Pod| cache.lost_node_of(pod) == Some(NodeState::Deleted);
        Self {
            nodes: pods.iter().map(|pod| pod.node.clone()).collect(),
            has_unreplaced_group: pods
                .iter()
                .any(|pod| !pod.is_hash() || !pod.meta.is_terminating()),
            are_nodes_deleted: pods.iter().all(|pod| is_deleted(pod)),
            is_cluster_wide: cache.are_most_nodes_lost(),
            pool: pods
                .iter()
                .filter(|pod| !pod.meta.is_terminating() && !is_deleted(pod))
                .map(|pod| pools.of(pod))
                .find(|pool| pool.usable_since().is_none())
                .unwrap_or_default(),
        }
    }

    /// Returns whether `pod` is on a lost node, so that its status is out of date.
    pub(crate) fn affects(&self, pod: &Pod) -> bool {
        self.nodes.contains(&pod.node)
    }

    /// Sets or removes the `NodeLost` condition. Returns an event if it is new or changed.
    pub(crate) fn report(
        &self,
        lws: &Lws,
        conditions: &mut Vec<Condition>,
        now: Timestamp,
    ) -> Option<Event> {
        let detail = (!self.nodes.is_empty()).then(|| self.detail(lws));
        report_problem(lws, NODE_LOST, Action::Update, detail, conditions, now)
    }

    fn detail(&self, lws: &Lws) -> ConditionDetail {
        let named: Vec<&str> = self
            .nodes
            .iter()
            .take(MAX_NAMED_NODES)
            .map(|name| &**name)
            .collect();
        let mut nodes = named.join(", ");
        if self.nodes.len() > MAX_NAMED_NODES {
            nodes.push_str(" and others");
        }
        if self.are_nodes_deleted {
            let message = format!(
                "Pods are on nodes that were deleted: {nodes}. Kubernetes removes these pods \
                 within about a minute"
            );
            return ConditionDetail::new(NODE_LOST, message);
        }
        let problem = format!("Pods are on nodes that are not ready: {nodes}.");
        if self.is_cluster_wide {
            let remedy = "Most nodes of the cluster are not ready, so no group is replaced. Check \
                          the network and the control plane";
            return ConditionDetail::new("MostNodesLost", format!("{problem} {remedy}"));
        }
        let remedy = "Once a machine is powered off, delete its Node or taint it with \
                      node.kubernetes.io/out-of-service=nodeshutdown:NoExecute";
        match self.pool {
            PoolState::MostlyLost => {
                let effect = "Most nodes that they can use are not ready, so their groups stay \
                              until Kubernetes evicts them.";
                let message = format!("{problem} {effect} {remedy}, or else check its network");
                return ConditionDetail::new("MostNodesLost", message);
            }
            PoolState::NoOtherNode => {
                let effect = "No other node that they can use is ready, so their groups stay \
                              until Kubernetes evicts them.";
                return ConditionDetail::new(NODE_LOST, format!("{problem} {effect} {remedy}"));
            }
            PoolState::Full => {
                let effect = "Another group already lacks nodes, so their groups stay until there \
                              is free capacity or Kubernetes evicts them.";
                return ConditionDetail::new(NODE_LOST, format!("{problem} {effect} {remedy}"));
            }
            PoolState::Usable(_) => {}
        }
        let template = &lws.spec.leader_worker_template;
        let hint = match &lws.spec.failure_policy {
            Some(policy) if policy.node_lost_after_seconds(template).is_none() => {
                ". To recover automatically, set afterSeconds and forceDeleteAfterSeconds in \
                 failurePolicy.nodeLost"
            }
            Some(policy) if policy.force_delete_after_seconds().is_some() => "",
            _ if lws.spec.group_identity() == GroupIdentity::Hash => "",
            Some(_) | None if lws.replacement_wait().is_some() => {
                ". Until then, an Ordinal group gets a surge group if there is free capacity"
            }
            Some(_) | None => {
                ". An Ordinal group cannot be replaced until then, unless you set \
                 failurePolicy.nodeLost.forceDeleteAfterSeconds"
            }
        };
        ConditionDetail::new(NODE_LOST, format!("{problem} {remedy}{hint}"))
    }
}

#[cfg(test)]
mod tests {
    use lws_fixtures::demo_with;
    use serde_json::json;

    use super::*;

    #[test]
    fn message_names_at_most_three_nodes() {
        for (nodes, expected) in [
            ("a b c", ": a, b, c."),
            ("a b c d", ": a, b, c and others."),
        ] {
            let loss = NodeLoss {
                nodes: nodes.split(' ').map(Box::<str>::from).collect(),
                ..NodeLoss::default()
            };
            let message = loss.detail(&demo_with(json!({}))).message;
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn condition_explains_why_groups_stay_on_their_nodes() {
        for (pool, reason, text) in [
            (PoolState::MostlyLost, "MostNodesLost", "Most nodes that"),
            (PoolState::NoOtherNode, NODE_LOST, "No other node that"),
            (PoolState::Full, NODE_LOST, "already lacks nodes"),
        ] {
            let loss = NodeLoss {
                nodes: ["lost".into()].into(),
                pool,
                ..NodeLoss::default()
            };
            let detail = loss.detail(&demo_with(json!({})));
            assert_eq!(detail.reason, reason);
            assert!(detail.message.contains(text), "{}", detail.message);
        }
    }
}
