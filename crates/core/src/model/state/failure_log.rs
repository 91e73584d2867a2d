//! `status.nodeFailures` of a set. The module `faulty_nodes` has the rule that reads it.

use std::collections::{BTreeMap, BTreeSet};

use lws_api::capacity::{AvoidNodes, MAX_AVOIDED_NODES, NodeFailure};
use lws_api::names::label;

use super::recent_failures::truncate;
use crate::model::{Ds, Kind, Lws, Phase, Pod, Target, Uid};

/// The failures that count against nodes under `capacityPolicy.avoidNodes`.
///
/// Its *keeper* is the object whose status stores it: a LeaderWorkerSet, or else its
/// DisaggregatedSet, so that all roles and revisions share one log.
#[derive(Clone, Debug, PartialEq)]
pub struct FailureLog {
    /// The kind and name of the keeper.
    pub keeper: Target,
    /// The UID of the keeper.
    pub uid: Uid,
    /// The settings of the keeper, or those of each of its roles that has any.
    pub policies: Vec<AvoidNodes>,
    /// The failures by pod UID. One without a time has just happened, and is not stored yet.
    pub failures: BTreeMap<String, NodeFailure>,
    /// `status.avoidedNodes`, which only reports what follows from the failures.
    pub reported: Vec<String>,
}

impl FailureLog {
    /// Reads the log that a LeaderWorkerSet keeps.
    pub fn of_lws(lws: &Lws) -> Self {
        Self {
            keeper: Target::of(Kind::LeaderWorkerSet, &lws.meta),
            uid: lws.meta.uid.clone(),
            policies: lws.spec.avoid_nodes().into_iter().cloned().collect(),
            failures: lws.status.node_failures.clone(),
            reported: lws.status.avoided_nodes.clone(),
        }
    }

    /// Reads the log that a DisaggregatedSet keeps.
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

    /// Returns whether the log has no failure and reports no node.
    pub fn is_empty(&self) -> bool {
        self.failures.is_empty() && self.reported.is_empty()
    }
}

/// Describes a failed start of `pod` that counts only against its node, and is not stored yet.
pub(crate) fn failed_start_of(pod: &Pod, lws: &Lws, reason: &str) -> NodeFailure {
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

/// Describes a failed start that showed in `failed`, and that the node of any of the `pods` can
/// have caused. A very large group keeps the node of `failed`, and as many others as fit.
pub(crate) fn failed_start_among(
    pods: &[&Pod],
    failed: &Pod,
    lws: &Lws,
    reason: &str,
) -> NodeFailure {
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

/// Describes a deadline that the `pods` of a group have missed. It counts against the nodes of
/// those that have not started, if others have, and against all nodes if every pod runs. If none
/// has started, the cause is rather an image or a volume.
// Test: `missed_deadline_counts_against_the_nodes_that_can_have_caused_it`.
pub(crate) fn missed_deadline(
    pods: &[&Pod],
    late: &Pod,
    lws: &Lws,
    reason: &str,
) -> Option<NodeFailure> {
    let pending = Vec::from_iter(pods.iter().copied().filter(|it| it.phase == Phase::Pending));
    match pending[..] {
        _ if !pods.iter().all(|pod| pod.is_bound()) => None,
        [] => Some(failed_start_among(pods, late, lws, reason)),
        [_, _, ..] if pending.len() == pods.len() => None,
        // Without a peer that has started, or with an error of its own, the pod may just have a bad
        // template. Test: `pod_that_cannot_pull_its_image_makes_its_node_only_a_suspect`.
        [only] if pods.len() > 1 && only.blocked_container.is_none() => {
            Some(failed_start_of(only, lws, reason))
        }
        [first, ..] => Some(failed_start_among(&pending, first, lws, reason)),
    }
}
