//! Lets the pods that share a node take turns.
//!
//! The scheduler counts one rank twice against its node while the placeholder exists next to the
//! replaced pod, and again between the two writes of a handover. Another successor that it tries to
//! place on that node just then does not fit, and loses its nomination. So all handovers on a node
//! precede the removal of the gates, first for the leaders and then for the workers.
//!
//! Only pods of one namespace wait for each other, and every wait is bounded.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::node_hold::NodeHold;

use crate::cache::Cache;
use crate::model::{Lws, Pod, Uid, state};

/// The time past its grace period after which a successor no longer waits for a pod.
pub(super) const STUCK_AFTER: SignedDuration = SignedDuration::from_secs(30);
/// Groups whose holds start within this time are replaced together, and wait for each other.
const TOGETHER: SignedDuration = SignedDuration::from_secs(10);
/// The age up to which a new pod waits for the handovers of others, which take milliseconds once
/// their successors exist.
const TURN_WAIT: SignedDuration = SignedDuration::from_secs(5);

/// The placeholder of another hold on the same node.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Neighbor {
    pub placeholder: Arc<Pod>,
    stage: NeighborStage,
}

#[derive(Clone, Debug, PartialEq)]
enum NeighborStage {
    /// The replaced pod still occupies the node.
    Occupied(Arc<Pod>),
    /// The node is about to be handed over to a leader that has claimed the hold.
    LeaderClaimed,
    AwaitsLeader,
    AwaitsWorker,
}

impl Neighbor {
    /// Finds the neighbors on `node` of the hold `own` of `lws`.
    pub(super) fn observe(lws: &Lws, own: &NodeHold, node: &str, cache: &Cache) -> Vec<Self> {
        let mut neighbors = Vec::new();
        for placeholder in nominated_in_namespace(lws, node, cache) {
            let Some(holder) = placeholder.placeholder_for() else {
                continue;
            };
            let replaced = state::replaced_pod(&placeholder.meta);
            if own.nodes.iter().any(|node| node.pod_uid == replaced) {
                continue;
            }
            // The key of a hold is the UID of the replaced leader.
            let led = cache
                .lws(&holder)
                .and_then(|holder| holder.status.node_holds.get(replaced));
            let has_successor = |hold: &NodeHold| {
                hold.successor.as_ref().is_some_and(|claim| {
                    let leader = cache.pod(&holder.sibling(&claim.name));
                    leader.is_some_and(|leader| leader.meta.uid.as_str() == claim.uid)
                })
            };
            let stage = match (cache.occupant(node, replaced), led) {
                (Some(pod), _) => NeighborStage::Occupied(pod.clone()),
                (None, Some(hold)) if has_successor(hold) => NeighborStage::LeaderClaimed,
                (None, Some(_)) => NeighborStage::AwaitsLeader,
                (None, None) => NeighborStage::AwaitsWorker,
            };
            neighbors.push(Self {
                placeholder: placeholder.clone(),
                stage,
            });
        }
        neighbors
    }

    /// Returns whether the placeholder and the replaced pod both count against the node.
    pub fn counts_twice(&self) -> bool {
        matches!(self.stage, NeighborStage::Occupied(_))
    }

    /// Returns whether the node is handed over to another leader before `leader` may be scheduled.
    pub fn precedes(&self, leader: &Pod, now: Timestamp) -> bool {
        match self.stage {
            NeighborStage::LeaderClaimed => true,
            NeighborStage::AwaitsLeader => waits_its_turn(leader, now),
            NeighborStage::Occupied(_) | NeighborStage::AwaitsWorker => false,
        }
    }

    /// Returns whether the placeholder counts twice for too long, so that a hold that started at
    /// `since` deletes it instead of waiting.
    pub fn must_give_way(&self, since: Timestamp, now: Timestamp) -> bool {
        let NeighborStage::Occupied(pod) = &self.stage else {
            return false;
        };
        let created = self.placeholder.meta.creation_timestamp.unwrap_or_default();
        // The grace period of a worker can start at the end of its leader's.
        let termination = SignedDuration::from_secs(2 * i64::from(pod.grace_period_seconds));
        created.duration_since(since).abs() > TOGETHER
            || now.duration_since(created) > termination.saturating_add(STUCK_AFTER)
            || pod.is_lingering()
    }
}

/// Returns whether the scheduler may try to place a leader on `node` at any moment. That of a gang
/// is placed only together with its workers.
pub(super) fn has_pending_leader(lws: &Lws, node: &str, cache: &Cache) -> bool {
    nominated_in_namespace(lws, node, cache)
        .any(|pod| pod.is_leader() && pod.scheduling_group.is_empty())
}

/// Returns whether a successor other than the pods `own` is nominated to `node`.
pub(super) fn has_other_successor(lws: &Lws, node: &str, own: &[Uid], cache: &Cache) -> bool {
    nominated_in_namespace(lws, node, cache)
        .any(|pod| pod.placeholder_for().is_none() && !own.contains(&pod.meta.uid))
}

/// Returns when a pod of the namespace that the hold `own` does not replace was last bound to
/// `node`.
pub(super) fn last_binding(
    lws: &Lws,
    own: &NodeHold,
    node: &str,
    cache: &Cache,
) -> Option<Timestamp> {
    let is_replaced = |pod: &Pod| {
        own.nodes
            .iter()
            .any(|it| it.pod_uid == pod.meta.uid.as_str())
    };
    cache
        .occupants(node)
        .filter(|pod| pod.key().namespace == lws.key().namespace && !is_replaced(pod))
        .filter_map(|pod| pod.conditions.scheduled_at())
        .max()
}

/// Returns whether a pod of a successor is new enough to wait for the handovers of others.
pub(crate) fn waits_its_turn(pod: &Pod, now: Timestamp) -> bool {
    let created = pod.meta.creation_timestamp;
    created.is_some_and(|created| now.duration_since(created).abs() < TURN_WAIT)
}

fn nominated_in_namespace<'a>(
    lws: &'a Lws,
    node: &str,
    cache: &'a Cache,
) -> impl Iterator<Item = &'a Arc<Pod>> + use<'a> {
    cache
        .nominated_to(node)
        .filter(move |pod| pod.key().namespace == lws.key().namespace && !pod.meta.is_terminating())
}
