//! Finds the groups that have a pod on a lost (not ready or deleted) node, and the terminating pods
//! that are stuck on such a node.
//!
//! The pods on a lost node may still be serving, so these precautions apply:
//!
//! - The Node is read from the API server before each deletion, in case it is Ready again.
//! - Nothing is deleted while most nodes are lost, because the cause is then probably the control
//!   plane or the network.
//! - A group that has not failed is kept while most of its [node
//!   pool](lws_policies::capacity::node_pool) is lost.
//! - By default, such a group is also kept if its replacement [would have to
//!   wait](LostPod::blocks_replacement) for the lost node.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::failure::FailurePolicy;
use lws_api::leaderworkerset::GroupIdentity;
use lws_model::membership::{is_leader, is_worker};
use lws_model::{
    FOREGROUND_FINALIZER, FailureKind, Lws, NODE_LOST, NodeState, Phase, Pod, PodFailureCause,
    StatefulSet, Timers,
};
use lws_plan::{OnError, Reason, Requirement, Step};
use lws_policies::capacity::node_pool::has_explicit_delay;
use lws_policies::removal::{Removal, verify_node};

use super::context::GroupContext;
use super::snapshot::GroupSnapshot;
use super::steps;

/// A pod on a *lost* node: one that is not Ready or was deleted.
#[derive(Clone, Copy)]
pub(super) struct LostPod<'a> {
    pod: &'a Pod,
    node: NodeState,
}

impl<'a> LostPod<'a> {
    /// Returns the pod with the state of its node, or `None` if the node is ready.
    pub(super) fn find(snapshot: &GroupSnapshot, pod: &'a Pod) -> Option<Self> {
        let node = snapshot.lost_nodes.get(pod)?;
        Some(Self { pod, node })
    }

    /// Returns the [`Removal`] that recreates this pod's group because of the lost node.
    pub(super) fn removal(self) -> Removal<'a> {
        let cause = PodFailureCause {
            pod: self.pod.key().name.clone(),
            node: self.pod.node.clone(),
            kind: FailureKind::Disrupted(NODE_LOST.into()),
            container: None,
            message: Box::default(),
        };
        Removal::NodeLost(cause, self.node)
    }

    /// Builds the step that asks the API server whether the node is still lost.
    pub(super) fn verify_node(self) -> Step {
        verify_node(&self.pod.node, self.node)
    }

    /// Returns whether a replacement group could not start until this node returns. With Ordinal
    /// identity, the replacement needs the old pod's name. Only the kubelet, the deletion of the
    /// Node or a force deletion can free that name.
    // Test: `default_recreates_only_a_group_that_can_be_replaced`.
    pub(super) fn blocks_replacement(self, lws: &Lws) -> bool {
        if lws.spec.group_identity() == GroupIdentity::Hash || self.node == NodeState::Deleted {
            return false;
        }
        let template = &lws.spec.leader_worker_template;
        let mut claims = template.volume_claim_templates.iter().flatten();
        policy(lws).is_none_or(|policy| policy.force_delete_after_seconds().is_none())
            || claims.any(|claim| !Requirement::SharedClaim.is_met_by(Some(&claim.to_value())))
    }

    /// Returns the time since which the node is lost. For a deleted node, that is the time of the
    /// first reconcile that found the deletion.
    fn since(self, snapshot: &GroupSnapshot, now: Timestamp) -> Timestamp {
        snapshot.lost_nodes.since(self.pod).unwrap_or(now)
    }

    /// Returns whether the pod was running on a node whose kubelet now reports NotReady, as in a
    /// graceful node shutdown.
    ///
    /// That report is the only early sign of a shutdown. The pod gets the condition
    /// `DisruptionTarget` only after its containers have exited, and its peers have crashed by
    /// then.
    ///
    /// Returns false for a pod that was created after the report, which can happen if it tolerates
    /// the node's taints. Otherwise all crashes of its group would be blamed on the node, and no
    /// backoff or restart limit would ever apply.
    // Tests: `crash_during_the_shutdown_of_a_peers_node_is_not_counted`,
    // `crash_is_counted_if_the_node_was_not_ready_before_the_pod_existed`.
    fn is_interrupted_by_kubelet(self) -> bool {
        let NodeState::NotReady(since) = self.node else {
            return false;
        };
        !self.pod.is_rejected && self.pod.meta.creation_timestamp <= Some(since)
    }

    /// Returns whether `delay` has passed since `start`, and otherwise requeues for that moment.
    ///
    /// `start` is moved forward to the loss of the node or the end of a cluster-wide outage, if
    /// those are later. Nodes return one by one after an outage, so this gives the last ones time
    /// to come back.
    // Test: `delay_restarts_after_a_cluster_wide_outage`.
    fn is_due(
        self,
        snapshot: &GroupSnapshot,
        start: Timestamp,
        delay: SignedDuration,
        timers: &Timers,
    ) -> bool {
        let Some(stable_since) = snapshot.lost_nodes.cluster_stable_since else {
            return false;
        };
        let lost_since = self.since(snapshot, timers.now);
        timers.has_expired(start.max(lost_since).max(stable_since), delay)
    }
}

/// Returns `failurePolicy`, unless the spec has settings that this version cannot interpret.
// Test: `pod_is_not_force_deleted_while_the_failure_handling_is_not_understood`.
fn policy(lws: &Lws) -> Option<&FailurePolicy> {
    if lws.unsupported.is_undecodable() || lws.unsupported.blocks_recreation() {
        return None;
    }
    lws.spec.failure_policy.as_ref()
}

/// Returns a pod whose lost node requires the group to be recreated, normally after
/// `nodeLost.afterSeconds`.
///
/// If the group `has_failed`, the pod is returned at once. Pods often crash soon after a peer's
/// node is lost, and such a crash must not count as a restart. Without a `failurePolicy`, a pod is
/// returned only if the group has failed and the node is [shutting
/// down](LostPod::is_interrupted_by_kubelet).
// Test: `pod_that_crashes_after_the_loss_uses_no_restart_limit`.
pub(super) fn lost_member<'a>(
    group: &GroupContext<'a>,
    has_failed: bool,
    timers: &Timers,
) -> Option<LostPod<'a>> {
    let snapshot = group.snapshot;
    if snapshot.lost_nodes.is_empty() {
        return None;
    }
    let template = &group.spec.leader_worker_template;
    let after = match (policy(group.lws), snapshot.lost_nodes.cluster_stable_since) {
        (Some(policy), Some(_)) => policy.node_lost_after_seconds(template).map(seconds),
        (None, _) | (_, None) => None,
    };
    let mut pods: Vec<&Pod> = group.members().collect();
    if has_failed {
        // Also check deleted workers, because the failure may be the deletion of a pod whose node
        // is lost.
        // Test: `pod_that_is_removed_with_its_node_uses_no_restart_limit`.
        pods.extend(group.deleted_workers());
    }
    for pod in pods {
        let Some(lost) = LostPod::find(snapshot, pod) else {
            continue;
        };
        // A Pending pod never ran, so the loss of its node cannot have caused the group's failure.
        // Test: `crash_is_not_blamed_on_a_node_that_cannot_have_caused_it`.
        let explains_failure = has_failed && pod.phase != Phase::Pending;
        let is_due = match after {
            Some(after) => {
                explains_failure
                    || (may_recreate(group.lws, lost) && has_waited(snapshot, lost, after, timers))
            }
            None => explains_failure && lost.is_interrupted_by_kubelet(),
        };
        if !is_due {
            continue;
        }
        // If the API server shows that the node is Ready again, the recreation is aborted and the
        // group needs another reconcile. Node updates trigger none if the group has no pod left on
        // the node, so requeue.
        // Test: `check_of_a_deleted_workers_node_requeues_the_group`.
        if snapshot.pods().all(|other| other.node != pod.node) {
            timers.requeue(Duration::from_secs(1));
        }
        return Some(lost);
    }
    None
}

/// Returns whether a group that has not failed may be recreated because of a lost node. True if the
/// user set `afterSeconds`, or if a replacement can start without that node. Otherwise the group is
/// kept, and serves again when the node returns.
// Test: `default_recreates_only_a_group_that_can_be_replaced`.
fn may_recreate(lws: &Lws, lost: LostPod<'_>) -> bool {
    has_explicit_delay(lws) || !lost.blocks_replacement(lws)
}

/// Returns whether the pod's node has been lost long enough (`afterSeconds`) to recreate the group.
///
/// A replacement that tolerates the node's taints can be scheduled on the same lost node. It then
/// waits as long as the node had already been lost, which doubles the delay each time. For example,
/// with `afterSeconds: 60` and a node that is lost at 0 s, the group is recreated at about 60 s,
/// 120 s and 240 s.
// Test: `pod_that_was_placed_on_a_lost_node_backs_off`.
fn has_waited(
    snapshot: &GroupSnapshot,
    lost: LostPod<'_>,
    after: SignedDuration,
    timers: &Timers,
) -> bool {
    let since = lost.since(snapshot, timers.now);
    let start = lost.pod.meta.creation_timestamp.unwrap_or(since).max(since);
    let delay = after.max(start.duration_since(since));
    // If the Node was deleted, do not wait for other nodes to be usable. Its pods cannot return,
    // and a node autoscaler adds a node only once there are pending pods.
    // Test: `deleted_node_ends_the_wait_for_a_lost_pool`.
    if lost.node == NodeState::Deleted {
        return lost.is_due(snapshot, start, delay, timers);
    }
    // Keep the group while no other node could run its replacement, because its pods may still be
    // serving.
    // Tests: `group_on_lost_nodes_is_recreated_only_if_other_nodes_can_run_it`,
    // `delay_restarts_when_the_pool_returns`.
    let Some(usable_since) = snapshot.pools.of(lost.pod).usable_since() else {
        return false;
    };
    lost.is_due(snapshot, start.max(usable_since), delay, timers)
}

/// A pod on a lost node that keeps a deletion from finishing, because no kubelet can confirm its
/// exit.
pub(super) enum StuckPod<'a> {
    /// The workers must be deleted now. Their leader is terminating, and the garbage collector
    /// would delete this StatefulSet, and so free their accelerators, only once the leader is gone.
    /// The first field is the leader or worker whose node is lost.
    BlocksWorkers(LostPod<'a>, &'a StatefulSet),
    /// A pod on an unreachable or deleted node that is due for a force deletion.
    Unreachable(LostPod<'a>, &'a Lws),
}

/// Returns the deletions that lost nodes make necessary:
///
/// - The workers of a terminating leader, unless that would also delete their
///   PersistentVolumeClaims.
/// - Force deletions of terminating pods.
// Test: `workers_of_a_stuck_leader_are_kept_while_their_deletion_would_delete_claims`.
pub(super) fn stuck_pods<'a>(snapshot: &'a GroupSnapshot, timers: &Timers) -> Vec<StuckPod<'a>> {
    let mut stuck = Vec::new();
    if let Some(sts) = snapshot.worker_sts_awaiting_collection()
        && !snapshot.endangers_claims
        && let Some(lost) = due_leader(snapshot, timers).or_else(|| due_member(snapshot, timers))
    {
        stuck.push(StuckPod::BlocksWorkers(lost, sts));
    }
    for pod in snapshot.pods() {
        if let Some(unreachable) = unreachable_pod(snapshot, pod, timers) {
            stuck.push(unreachable);
        }
    }
    stuck
}

/// Returns the terminating leader if it is on a lost node and it is time to delete its workers,
/// normally at the end of its grace period. Returns `None` if the Node was deleted, because
/// Kubernetes then removes the leader.
// Tests: `workers_of_a_leader_terminating_on_a_lost_node_are_deleted_without_a_policy`,
// `workers_do_not_wait_for_a_leader_that_was_deleted_while_unreachable`,
// `workers_are_left_to_kubernetes_if_it_is_about_to_delete_them`.
fn due_leader<'a>(snapshot: &'a GroupSnapshot, timers: &Timers) -> Option<LostPod<'a>> {
    let leader = LostPod::find(snapshot, snapshot.leader.as_ref()?)?;
    let deadline = leader.pod.meta.deletion_timestamp?;
    let deleted_at = leader.pod.deleted_at()?;
    let due = match leader.node {
        NodeState::Deleted => return None,
        // The node was already unreachable when the leader was deleted. No kubelet has started a
        // graceful shutdown, so do not wait for the grace period.
        // Test: `workers_do_not_wait_for_a_leader_that_was_deleted_while_unreachable`.
        NodeState::Unreachable(since) if since <= deleted_at => deleted_at,
        _ => deadline,
    };
    leader
        .is_due(snapshot, due, SignedDuration::ZERO, timers)
        .then_some(leader)
}

/// For a group whose leader is already terminating, returns a pod whose node has been lost for
/// `nodeLost.afterSeconds`. The caller then deletes the workers, so that the group recovers from
/// the lost node as fast as a running group would.
// Test: `workers_of_an_evicted_leader_stop_when_a_lost_node_would_recreate_the_group`.
fn due_member<'a>(snapshot: &'a GroupSnapshot, timers: &Timers) -> Option<LostPod<'a>> {
    let (lws, leader) = (snapshot.owning_lws()?, snapshot.leader.as_ref()?);
    // If the leader is being deleted in the foreground, the garbage collector already deletes the
    // workers.
    // Test: `workers_are_left_to_kubernetes_if_it_is_about_to_delete_them`.
    if leader.meta.has_finalizer(FOREGROUND_FINALIZER) {
        return None;
    }
    let after = seconds(policy(lws)?.node_lost_after_seconds(&lws.spec.leader_worker_template)?);
    snapshot
        .pods()
        .filter_map(|pod| LostPod::find(snapshot, pod))
        .filter(|lost| lost.pod.is_leader() || snapshot.is_worker_of(&leader.meta, lost.pod))
        .find(|lost| may_recreate(lws, *lost) && has_waited(snapshot, *lost, after, timers))
}

/// Returns `pod` if it is due for a force deletion.
fn unreachable_pod<'a>(
    snapshot: &'a GroupSnapshot,
    pod: &'a Pod,
    timers: &Timers,
) -> Option<StuckPod<'a>> {
    let deadline = pod.meta.deletion_timestamp?;
    let lws = snapshot.owning_lws()?;
    let policy = policy(lws)?;
    let lost = LostPod::find(snapshot, pod)?;
    // Do not force-delete a pod whose kubelet is still reachable, because that kubelet can finish
    // the deletion.
    // Test: `pod_is_not_force_deleted_unless_it_is_safe_and_enabled`.
    if !matches!(lost.node, NodeState::Unreachable(_) | NodeState::Deleted) {
        return None;
    }
    // Skip a pod that was already force-deleted. Also skip a pod that was deleted with
    // `--cascade=orphan`, because a second deletion would override that choice.
    // Tests: `pod_is_not_force_deleted_unless_it_is_safe_and_enabled`,
    // `orphaning_pod_and_pod_outside_the_group_are_not_force_deleted`.
    let is_forced = pod.awaits_only_finalizers && !pod.meta.has_finalizer(FOREGROUND_FINALIZER);
    if is_forced || pod.meta.orphans_dependents() {
        return None;
    }
    // Check the pod's name and owner, because anyone can copy a group's labels to an unrelated pod.
    // Test: `pod_of_an_unrelated_workload_is_not_force_deleted`.
    let is_member = is_leader(lws, &pod.meta) || is_worker(lws, &pod.meta);
    if !is_member || snapshot.has_foreign_controller(lws, pod) {
        return None;
    }
    if let Some(delay) = policy.force_delete_after_seconds()
        && lost.is_due(snapshot, deadline, seconds(delay), timers)
    {
        return Some(StuckPod::Unreachable(lost, lws));
    }
    // If the Node was deleted and the user set `nodeLost`, force-delete the pod after
    // `afterSeconds`. Kubernetes would do so only about a minute later, which delays the
    // replacement. The grace period is skipped, because the kubelet is gone.
    // Test: `pod_on_a_deleted_node_is_force_deleted_only_under_a_policy_and_after_its_delay`.
    if lost.node == NodeState::Deleted
        && policy.node_lost.is_some()
        && let Some(delay) = policy.node_lost_after_seconds(&lws.spec.leader_worker_template)
        && lost.is_due(snapshot, Timestamp::MIN, seconds(delay), timers)
    {
        return Some(StuckPod::Unreachable(lost, lws));
    }
    None
}

/// Builds the deletions for stuck pods. Each has its own batch of steps, so that a failed check
/// skips only that deletion.
// Test: `each_force_deletion_depends_only_on_its_own_checks`.
pub(super) fn remove(lws: Option<&Lws>, stuck_pods: &[StuckPod<'_>]) -> Vec<Step> {
    let mut all = Vec::new();
    for (batch, stuck) in (1..).zip(stuck_pods) {
        let steps = match *stuck {
            StuckPod::BlocksWorkers(lost, sts) => vec![
                lost.verify_node(),
                steps::delete_stateful_set(lws, sts, Reason::LeaderStuck),
            ],
            StuckPod::Unreachable(lost, lws) => {
                Removal::Unreachable(lost.pod, lost.node).steps(lws, &[lost.pod])
            }
        };
        for step in steps {
            all.push(step.in_batch(batch).on_error(OnError::SkipBatch));
        }
    }
    all
}

fn seconds(seconds: i32) -> SignedDuration {
    SignedDuration::from_secs(seconds.max(0).into())
}
