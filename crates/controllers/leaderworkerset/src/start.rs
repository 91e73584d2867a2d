//! Decides when a new group may start.
//!
//! Every leader is created with a scheduling gate, and gets neither a node nor workers until the
//! LeaderWorkerSet (LWS) controller removes that gate. [`WaitReason`] lists the reasons to keep the
//! gate. [`decide`] applies them, and [`all_wait`] applies those that block the whole reconcile.
//!
//! The group controller cannot decide this, because groups are reconciled concurrently and could
//! each take the same capacity. Reconciles of one LWS are serialized, and each waits until the
//! cache has observed the previous writes.

pub(super) mod order;
#[cfg(test)]
mod tests;
pub(super) mod writes;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::label;
use lws_model::state::reclaims;
use lws_model::state::replacements::State;
use lws_model::{Pod, state};
use lws_plan::RecordedFailure;
use lws_policies::hash_leaders::LeaderState;

use self::order::OrderLimit;
use super::snapshot::LwsSnapshot;
use crate::awaited_domain::AwaitedDomain;

/// The maximum number of scheduling gates that one reconcile removes from the leaders of one
/// revision.
///
/// Each removal is an API request. Without a limit, status updates and spec edits would wait for
/// all those requests.
///
/// The limit is per revision, because an admission policy can keep denying updates to one
/// revision's leaders. With a shared limit, those leaders would fill every batch, and no group of a
/// corrected template could start.
// Tests: `large_set_starts_in_batches_so_that_its_status_stays_current`,
// `corrected_template_starts_behind_a_full_batch_of_old_leaders`.
const STARTS_PER_REVISION: usize = 10;

/// Whether to remove a leader's scheduling gate now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    Now,
    Wait(WaitReason),
}

/// Why a leader keeps its scheduling gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WaitReason {
    /// The spec cannot be decoded or has an invalid rollout limit, which blocks the reconcile.
    // Test: `leader_waits_while_the_spec_is_invalid`.
    InvalidSpec,
    /// The leader StatefulSet or Deployment is being deleted, which blocks the reconcile.
    // Test: `leader_waits_while_the_leader_workload_is_deleted`.
    WorkloadTerminating,
    /// The leader is not needed. Either Kubernetes is about to delete it, or (with Hash identity)
    /// it would replace a group that [exceeded its restart limit](Pod::is_exhausted).
    // Test: `foreign_and_surplus_leaders_keep_their_gates`.
    Surplus,
    /// The previous leader has failed, and is frozen, or `restartBackoff` delays the next attempt.
    // Test: `leader_waits_for_the_backoff_of_a_rejected_one`.
    RestartBackoff,
    /// lws deleted the previous group to free its nodes or quota for other groups. This replacement
    /// would take them back.
    // Test: `replacement_of_a_reclaimed_group_waits_until_the_entry_or_the_policy_ends`.
    Reclaimed,
    /// Another group serves in place of this one, and more urgent groups need the nodes, or this
    /// group does not fit.
    // Test: `extra_groups_start_in_the_order_of_their_urgency`.
    ExtraGroup(State),
    /// The group that this leader replaces is still terminating and occupies its nodes. With Hash
    /// identity, the leader waits for that under `groupReplacementPolicy: PostTermination`.
    // Test: `leader_waits_for_the_workers_of_its_index_unless_nothing_deletes_them`.
    OldGroupTerminating { groups: usize },
    /// A paused or stalled rollout is being scaled, and the leader's ReplicaSet may be about to
    /// shrink.
    // Test: `new_leader_stays_gated_while_a_stopped_rollout_is_scaled_up`.
    ReplicaSetScaling,
    /// The leader or its workers have yet to be adopted, for example after a restore.
    // Test: `foreign_and_surplus_leaders_keep_their_gates`.
    NotOwned,
    /// The Service of `subdomainPolicy: UniquePerReplica` is missing, so workers could not resolve
    /// the leader.
    // Test: `leader_waits_for_its_own_service`.
    ServiceMissing,
    /// A PodGroup is missing or unusable, so the pods would not be scheduled as a gang.
    // Test: `leader_waits_for_its_pod_group`.
    PodGroupMissing,
    /// The ComputeDomain that the pods claim is missing or unusable.
    // Test: `domains_live_from_before_their_pods_start_until_they_are_gone`.
    ComputeDomain(AwaitedDomain),
    /// Other new groups of the rollout must be scheduled first. Otherwise several groups could each
    /// get only part of the freed capacity.
    // Test: `new_groups_take_the_freed_capacity_and_then_start_one_at_a_time`.
    Order(OrderLimit),
    /// The leader could start, but this reconcile has reached its limit of [`STARTS_PER_REVISION`]
    /// gate removals.
    BatchLimit,
}

/// The leaders that have a scheduling gate, each with the decision whether to remove it, in order
/// of priority.
pub(crate) type Starts<'a> = Vec<(&'a Arc<Pod>, Start)>;

/// Decides which leaders lose their scheduling gate now.
///
/// `start_decisions` holds the preliminary decisions that depend on `groupIdentity`, from
/// [`ordinal_start_decisions`] or `hash::replacement::start_decisions`. This function adds the
/// checks that both identities share. `extra_groups` names the leaders that must leave the nodes to
/// more urgent groups, with what each waits for.
pub(super) fn decide<'a>(
    snapshot: &LwsSnapshot,
    start_decisions: Starts<'a>,
    extra_groups: &BTreeMap<String, State>,
) -> Starts<'a> {
    let gates = &snapshot.gates;
    let mut order = gates.order.clone();
    let mut batches: BTreeMap<&str, usize> = BTreeMap::new();
    let mut starts = Starts::new();
    for (leader, decision) in start_decisions {
        let uid = &leader.meta.uid;
        let revision = leader.meta.label(label::REVISION);
        let batch_size = batches.entry(revision).or_default();
        let start = if let Start::Wait(reason) = decision {
            Start::Wait(reason)
        } else if let Some(state) = extra_groups.get(&*leader.key().name) {
            Start::Wait(WaitReason::ExtraGroup(*state))
        } else if !snapshot.owns_leader(leader) || gates.with_orphaned_workers.contains(uid) {
            Start::Wait(WaitReason::NotOwned)
        } else if state::has_own_service(&leader.meta) && !gates.with_service.contains(uid) {
            Start::Wait(WaitReason::ServiceMissing)
        } else if !snapshot.gangs.has_pod_groups(leader, &snapshot.lws) {
            Start::Wait(WaitReason::PodGroupMissing)
        } else if let Some(domain) = snapshot.awaited_domains.get(uid) {
            Start::Wait(WaitReason::ComputeDomain(domain.clone()))
        } else if let Some(order) = &mut order
            && let Err(limit) = order.try_start(leader)
        {
            Start::Wait(WaitReason::Order(limit))
        } else if *batch_size >= STARTS_PER_REVISION {
            Start::Wait(WaitReason::BatchLimit)
        } else {
            *batch_size += 1;
            Start::Now
        };
        starts.push((leader, start));
    }
    starts
}

/// Makes every gated leader wait for `reason`.
pub(super) fn all_wait<'a>(snapshot: &'a LwsSnapshot, reason: &WaitReason) -> Starts<'a> {
    snapshot
        .leaders
        .iter()
        .filter(|leader| LeaderState::from_pod(leader) == LeaderState::Gated)
        .map(|leader| (leader, Start::Wait(reason.clone())))
        .collect()
}

/// Returns the leaders whose gates this reconcile removes.
pub(crate) fn starting<'a>(starts: &Starts<'a>) -> Vec<&'a Arc<Pod>> {
    starts
        .iter()
        .filter(|(_, start)| *start == Start::Now)
        .map(|(leader, _)| *leader)
        .collect()
}

/// Decides for each gated leader of a StatefulSet whether it may start or must wait. Returns the
/// decisions in start order.
pub(super) fn ordinal_start_decisions(snapshot: &LwsSnapshot, now: Timestamp) -> Starts<'_> {
    let (lws, gates) = (&snapshot.lws, &snapshot.gates);
    let workload_replicas = snapshot.leader_sts.as_ref().map_or(0, |sts| sts.replicas);
    let replicas = u32::try_from(workload_replicas.max(lws.spec.replicas())).ok();
    let mut start_decisions = Starts::new();
    for leader in &snapshot.leaders {
        if LeaderState::from_pod(leader) != LeaderState::Gated {
            continue;
        }
        let uid = &leader.meta.uid;
        let decision = if leader.meta.group_index() >= replicas {
            Start::Wait(WaitReason::Surplus)
        } else if gates.after_failure.contains(uid) || RecordedFailure::read(leader).is_some() {
            Start::Wait(WaitReason::RestartBackoff)
        } else if reclaims::gates_replacement(lws, &leader.meta, now) {
            Start::Wait(WaitReason::Reclaimed)
        } else if gates.with_old_workers.contains(uid) {
            Start::Wait(WaitReason::OldGroupTerminating { groups: 1 })
        } else {
            Start::Now
        };
        start_decisions.push((leader, decision));
    }
    // First start the indexes that existed before the rollout, highest first, which is the order of
    // their update. Then start the added indexes, lowest first, because a scale-down removes those
    // last.
    // Test: `index_that_was_updated_first_recovers_first`.
    let reused = gates.order.as_ref().map_or(0, |order| order.reused_indexes);
    start_decisions.sort_by_key(|(leader, _)| match leader.meta.group_index() {
        Some(index) if index < reused => Some(reused - 1 - index),
        index => index,
    });
    start_decisions
}

/// Completes the sentence "Leader pod NAME waits ...".
impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidSpec => f.write_str("until the spec of its set is valid"),
            Self::WorkloadTerminating => {
                f.write_str("until the old StatefulSet or Deployment of its set is gone")
            }
            Self::Surplus => f.write_str(
                "because its revision needs no further group, or an exhausted group has its place",
            ),
            Self::RestartBackoff => f.write_str(
                "for restartBackoff or for unfreezing, because the previous leader has failed",
            ),
            Self::Reclaimed => f.write_str("until other groups use the reclaimed capacity"),
            Self::ExtraGroup(State::WaitingForTurn) => {
                f.write_str("until more urgent groups have their nodes")
            }
            Self::ExtraGroup(_) => f.write_str("for enough free nodes for its whole group"),
            // The wording is that of the upstream Go controller.
            Self::OldGroupTerminating { groups } => write!(
                f,
                "for {groups} terminating group(s) to be removed before scheduling"
            ),
            Self::ReplicaSetScaling => f.write_str("until the stopped rollout has been scaled"),
            Self::NotOwned => f.write_str("until the set owns its group"),
            Self::ServiceMissing => f.write_str("for its Service"),
            Self::PodGroupMissing => f.write_str("for its PodGroup"),
            Self::ComputeDomain(domain) => write!(f, "because {domain}"),
            Self::Order(OrderLimit::EarlierGroup) => f.write_str(
                "until an earlier new group is scheduled, because a rollout starts at most one \
                 group at a time beyond the capacity that it has freed",
            ),
            Self::Order(OrderLimit::Role(role)) => write!(
                f,
                "until more new groups of role {role} are scheduled, so that it does not take \
                 their capacity"
            ),
            Self::BatchLimit => f.write_str("for the next batch of starts"),
        }
    }
}
