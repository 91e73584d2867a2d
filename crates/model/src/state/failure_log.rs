//! Reads `status.nodeFailures` of a set. The module `faulty_nodes` decides from it which nodes to
//! avoid.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::capacity::{AvoidNodes, MAX_AVOIDED_NODES, NodeFailure};
use lws_api::names::label;

use crate::text::truncate;
use crate::{Ds, Kind, Lws, Phase, Pod, Target, Uid};

/// The recent pod failures from which `capacityPolicy.avoidNodes` decides which nodes to avoid.
///
/// The *keeper* is the object whose status stores the log. It is the LeaderWorkerSet, or its
/// DisaggregatedSet if it has one, so that all roles and revisions share one log.
#[derive(Clone, Debug, PartialEq)]
pub struct FailureLog {
    /// The kind and name of the set whose status stores the log.
    pub keeper: Target,
    /// The UID of the set whose status stores the log.
    pub uid: Uid,
    /// The `avoidNodes` settings of the LeaderWorkerSet, or of each role of the DisaggregatedSet
    /// that has them.
    pub policies: Vec<AvoidNodes>,
    /// The pod failures, by pod UID. An entry without a time is new, and has not been written to
    /// the status yet.
    pub failures: BTreeMap<String, NodeFailure>,
    /// `status.avoidedNodes`, which is derived from the failures and only informs users.
    pub reported: Vec<String>,
}

impl FailureLog {
    /// Reads the log from the status of a LeaderWorkerSet.
    pub fn of_lws(lws: &Lws) -> Self {
        Self {
            keeper: Target::of(Kind::LeaderWorkerSet, &lws.meta),
            uid: lws.meta.uid.clone(),
            policies: lws.spec.avoid_nodes().into_iter().cloned().collect(),
            failures: lws.status.node_failures.clone(),
            reported: lws.status.avoided_nodes.clone(),
        }
    }

    /// Reads the log from the status of a DisaggregatedSet.
    pub fn of_ds(ds: &Ds) -> Self {
        let roles = ds.spec.roles.iter();
        Self {
            keeper: Target::of(Kind::DisaggregatedSet, &ds.meta),
            uid: ds.meta.uid.clone(),
            policies: roles
                .filter_map(|role| role.spec.as_ref()?.avoid_nodes().cloned())
                .collect(),
            failures: ds.status.node_failures.clone(),
            reported: ds.status.avoided_nodes.clone(),
        }
    }

    /// Returns whether both `status.nodeFailures` and `status.avoidedNodes` are empty.
    pub fn is_empty(&self) -> bool {
        self.failures.is_empty() && self.reported.is_empty()
    }
}

/// Builds an entry of `status.nodeFailures` for a pod that failed to start. Only the pod's own node
/// is blamed.
pub fn failed_start_of(pod: &Pod, lws: &Lws, reason: &str) -> NodeFailure {
    let revision = Some(pod.meta.label(label::REVISION)).filter(|it| !lws.was_ever_available(it));
    NodeFailure {
        node: pod.node.to_string(),
        pod: pod.key().name.to_string(),
        reason: truncate(reason).to_owned(),
        failed_start: true,
        revision: revision.unwrap_or_default().to_owned(),
        ..NodeFailure::default()
    }
}

/// Builds an entry of `status.nodeFailures` for a pod, `failed`, that failed to start when it is
/// unclear which node is at fault. The entry lists the nodes of `failed` and of `pods`, up to a
/// limit.
pub fn failed_start_among(pods: &[&Pod], failed: &Pod, lws: &Lws, reason: &str) -> NodeFailure {
    let mut nodes = BTreeSet::new();
    for pod in std::iter::once(&failed).chain(pods) {
        if pod.is_bound() && nodes.len() < MAX_AVOIDED_NODES {
            nodes.insert(pod.node.to_string());
        }
    }
    NodeFailure {
        nodes: nodes.into_iter().collect(),
        node: String::new(),
        ..failed_start_of(failed, lws, reason)
    }
}

/// Builds an entry of `status.nodeFailures` for a group that has missed a deadline. The entry
/// blames the nodes of the Pending `pods`, or all nodes of the group if no pod is Pending.
///
/// Returns `None` if a pod is unscheduled. Also returns `None` if the group has several pods and
/// all are Pending, because an image or a volume is then the likelier cause.
// Test: `missed_deadline_counts_against_the_nodes_that_can_have_caused_it`.
pub fn missed_deadline(
    pods: &[&Pod],
    unready: &Pod,
    lws: &Lws,
    reason: &str,
) -> Option<NodeFailure> {
    let pending = Vec::from_iter(pods.iter().copied().filter(|it| it.phase == Phase::Pending));
    match pending[..] {
        _ if !pods.iter().all(|pod| pod.is_bound()) => None,
        [] => Some(failed_start_among(pods, unready, lws, reason)),
        [_, _, ..] if pending.len() == pods.len() => None,
        // Name this node as the certain cause only if it has the group's only Pending pod, and that
        // pod reports no container error. An error such as a failed image pull may be the
        // template's fault.
        // Test: `image_pull_failure_counts_against_its_node_without_singling_it_out`.
        [only] if pods.len() > 1 && only.blocked_container.is_none() => {
            Some(failed_start_of(only, lws, reason))
        }
        [first, ..] => Some(failed_start_among(&pending, first, lws, reason)),
    }
}
