//! Decides about each hold of a LeaderWorkerSet (LWS): who claims it, and when it ends.
//!
//! Only this controller assigns holds, because the reconciles of one LWS are serialized.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::names::label;

use crate::controllers::hash_leaders::age;
use crate::controllers::leaderworkerset::limits::RolloutLimits;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::leaderworkerset::snapshot::holds::final_replicas;
use crate::controllers::node_hold::{HeldRank, ObservedHold, can_claim, is_live};
use crate::model::Pod;

/// The time within which the predecessor must start to terminate. A hold starts before Kubernetes
/// acts on a rollout step, and a Deployment can choose another group than expected.
const START_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);
/// The time after the start of a hold in which a new leader can be admitted without claiming it,
/// because the cache lacks the hold.
const CACHE_DELAY: SignedDuration = SignedDuration::from_secs(5);

/// The decision about one hold.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum HoldVerdict<'a> {
    /// The hold waits for its successor, which Kubernetes creates as soon as it can, or which is
    /// unplaced and has no use for the nodes until they are free.
    AwaitSuccessor,
    /// The hold waits for a successor that a later step of the rollout adds.
    AwaitRollout,
    /// This leader claims the hold.
    Claim(&'a Pod),
    /// An unplaced group is deleted, so that its gated replacement can claim the hold.
    Displace {
        leader: &'a Pod,
        /// A member that the scheduler has rejected.
        unschedulable: &'a Pod,
    },
    /// The successor has yet to be scheduled completely.
    HandOver,
    End(HoldEnd),
}

/// The reason why a hold ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HoldEnd {
    /// Every pod of the successor that has a held rank is scheduled.
    Scheduled,
    /// The policy was removed or no longer applies.
    Disabled,
    /// `holdNodesSeconds` has passed.
    Expired,
    /// The predecessor keeps running.
    NotReplaced,
    /// The successor has failed, and its own hold includes these nodes.
    Superseded,
    /// No node is left, or the exclusive domain has lost one.
    NodesUnusable,
    /// A pod of the successor is unschedulable in spite of its nomination. It may need the nodes of
    /// the other placeholders.
    DoesNotFit,
    /// No group replaces the predecessor, as after a scale-down.
    NoSuccessor,
}

/// Returns the verdict about each hold, oldest first.
pub(crate) fn review(
    snapshot: &LwsSnapshot,
    now: Timestamp,
) -> Vec<(&ObservedHold, HoldVerdict<'_>)> {
    let mut verdicts = Vec::new();
    let mut unclaimed = Vec::new();
    for hold in &snapshot.holds.state.list {
        if let Some(end) = end_of(snapshot, hold, now) {
            verdicts.push((hold, HoldVerdict::End(end)));
        } else if hold.successor.is_some() {
            verdicts.push((hold, HoldVerdict::HandOver));
        } else {
            unclaimed.push(hold);
        }
    }
    if unclaimed.is_empty() {
        return verdicts;
    }
    // A hold that needs one particular leader chooses first.
    unclaimed.sort_by_key(|hold| hold.index.is_none());
    let mut vacancies = Vacancies::new(snapshot, now);
    for hold in unclaimed {
        verdicts.push((hold, vacancies.assign(snapshot, hold, now)));
    }
    verdicts
}

/// Returns why a hold ends, apart from the lack of a successor.
fn end_of(snapshot: &LwsSnapshot, hold: &ObservedHold, now: Timestamp) -> Option<HoldEnd> {
    let holds = &snapshot.holds.state;
    if holds.period.is_none() {
        return Some(HoldEnd::Disabled);
    }
    if is_scheduled(hold) {
        return Some(HoldEnd::Scheduled);
    }
    if holds.is_expired(hold, now) {
        return Some(HoldEnd::Expired);
    }
    if hold.predecessor().is_some_and(is_live) && now.duration_since(hold.since()) > START_TIMEOUT {
        return Some(HoldEnd::NotReplaced);
    }
    if hold.successor.is_none()
        && let Some(claim) = &hold.record.successor
        && snapshot.lws.status.node_holds.contains_key(&claim.uid)
    {
        return Some(HoldEnd::Superseded);
    }
    let is_exclusive = snapshot.lws.spec.placement_policy.is_some();
    let has_lost_node = |rank: &HeldRank| !rank.node.is_empty() && !rank.is_usable;
    if !hold.ranks.iter().any(|rank| rank.is_usable)
        || (is_exclusive && hold.ranks.iter().any(has_lost_node))
    {
        return Some(HoldEnd::NodesUnusable);
    }
    let does_not_fit = |rank: &HeldRank| {
        let Some(pod) = &rank.successor else {
            return false;
        };
        // A pod that has not waited for its predecessor is unschedulable until its handover, and
        // keeps that condition until the scheduler tries again and clears the nomination.
        let has_had_its_turn = !rank.is_usable
            || (rank.predecessor.is_none()
                && rank.placeholder.is_none()
                && !rank.is_overbooked()
                && pod.nominated_node != rank.node);
        pod.is_unschedulable() && has_had_its_turn
    };
    // While the predecessor terminates, a hold that has ended would start again.
    if hold.ranks.iter().any(does_not_fit) && !hold.awaits_predecessor(now) {
        return Some(HoldEnd::DoesNotFit);
    }
    None
}

fn is_scheduled(hold: &ObservedHold) -> bool {
    let Some(leader) = &hold.successor else {
        return false;
    };
    (0..leader.group_size().unwrap_or(1))
        .zip(&hold.ranks)
        .all(|(_, rank)| rank.successor.as_ref().is_some_and(|pod| pod.is_bound()))
}

/// The groups that an LWS has yet to place, and that have no hold.
struct Vacancies<'a> {
    /// The gated leaders in the order in which they are admitted: by revision, then by age.
    leaders: Vec<&'a Pod>,
    /// The number of leaders that are missing from `spec.replicas`.
    missing: usize,
    /// The leaders of [unplaced](crate::controllers::node_hold::is_unplaced) groups, in the same
    /// order. They cannot be gated again, so they are the second choice.
    unplaced: Vec<&'a Pod>,
    /// The number of further leaders that a rollout can add: up to the final size of the role in a
    /// DisaggregatedSet, and otherwise up to `maxSurge`.
    planned: usize,
}

impl<'a> Vacancies<'a> {
    fn new(snapshot: &'a LwsSnapshot, now: Timestamp) -> Self {
        let lws = &*snapshot.lws;
        let has_hold = |leader: &Pod| lws.status.node_holds.contains_key(leader.meta.uid.as_str());
        let mut staying: Vec<&Pod> = snapshot
            .leaders
            .iter()
            .map(Arc::as_ref)
            .filter(|leader| leader.is_exhausted() || (is_live(leader) && !has_hold(leader)))
            .collect();
        let deployment = snapshot.deployment.as_deref();
        let current = deployment.map(|found| found.meta.label(label::REVISION));
        let is_outdated = |leader: &Pod| Some(leader.meta.label(label::REVISION)) != current;
        staying.sort_by_cached_key(|leader| (is_outdated(leader), age(leader)));
        let replicas = usize::try_from(lws.spec.replicas()).unwrap_or_default();
        let revision = |leader: &Pod| leader.meta.label(label::REVISION).to_owned();
        let first = snapshot.leaders.first().map(|leader| revision(leader));
        let is_rolling = snapshot
            .leaders
            .iter()
            .any(|leader| Some(revision(leader)) != first);
        let most = match RolloutLimits::from_spec(&lws.spec) {
            Ok(limits) if is_rolling => usize::try_from(limits.max_replicas()).unwrap_or(replicas),
            _ => final_replicas(lws),
        };
        let missing = replicas.saturating_sub(staying.len());
        let planned = most.saturating_sub(replicas.max(staying.len()));
        staying.retain(|leader| snapshot.holds.state.claimed_by(leader, now).is_none());
        let (leaders, mut unplaced): (Vec<&Pod>, Vec<&Pod>) =
            staying.into_iter().partition(|leader| can_claim(leader));
        unplaced.retain(|leader| snapshot.holds.unplaced.contains(&leader.meta.uid));
        Self {
            leaders,
            missing,
            unplaced,
            planned,
        }
    }

    /// Gives an unclaimed hold the best vacancy that is left.
    fn assign(
        &mut self,
        snapshot: &'a LwsSnapshot,
        hold: &ObservedHold,
        now: Timestamp,
    ) -> HoldVerdict<'a> {
        if let Some(leader) = self.take_leader(hold) {
            return HoldVerdict::Claim(leader);
        }
        if let Some(index) = hold.index {
            let is_taken = snapshot.leaders.iter().any(|leader| {
                leader.meta.group_index() == Some(index)
                    && leader.meta.uid.as_str() != hold.id
                    && (is_live(leader) || leader.is_exhausted())
            });
            if is_taken || i64::from(index) >= i64::from(snapshot.lws.spec.replicas()) {
                return HoldVerdict::End(HoldEnd::NoSuccessor);
            }
            self.missing = self.missing.saturating_sub(1);
            return HoldVerdict::AwaitSuccessor;
        }
        if self.missing > 0 {
            self.missing -= 1;
            return HoldVerdict::AwaitSuccessor;
        }
        if !self.unplaced.is_empty() {
            return assign_unplaced(snapshot, hold, self.unplaced.remove(0), now);
        }
        // The next step of a rollout may wait for the very pod that needs these nodes.
        let is_needed = snapshot.holds.has_unschedulable_pod && !hold.awaits_predecessor(now);
        // An old revision of a DisaggregatedSet never grows again.
        let is_drained = hold.record.source.is_none() && snapshot.lws.meta.ds_key().is_some();
        if self.planned == 0 || is_needed || is_drained {
            return HoldVerdict::End(HoldEnd::NoSuccessor);
        }
        self.planned -= 1;
        HoldVerdict::AwaitRollout
    }

    /// Removes the leader that claims `hold`. One that is nominated to the hold's first node has
    /// precedence, because a manager has stopped between the handover and the record of its claim.
    fn take_leader(&mut self, hold: &ObservedHold) -> Option<&'a Pod> {
        let node = &hold.ranks.first()?.node;
        let (position, _) = self
            .leaders
            .iter()
            .enumerate()
            .filter(|(_, leader)| hold.is_open_to(leader))
            .min_by_key(|(_, leader)| {
                (
                    leader.nominated_node != *node,
                    !leader.nominated_node.is_empty(),
                )
            })?;
        Some(self.leaders.remove(position))
    }
}

/// Decides how the unplaced group of `leader` gets the nodes of `hold`.
///
/// A handover to a pod without a gate is a race. The deletion of one placeholder makes the
/// scheduler try all waiting pods. One that is nominated to the node of another placeholder then
/// loses its nomination, and nothing reserves that node once that placeholder is deleted too.
fn assign_unplaced<'a>(
    snapshot: &'a LwsSnapshot,
    hold: &ObservedHold,
    leader: &'a Pod,
    now: Timestamp,
) -> HoldVerdict<'a> {
    // Meanwhile the group may find other nodes, or the rollout may add a gated leader.
    if hold.awaits_predecessor(now) {
        return HoldVerdict::AwaitSuccessor;
    }
    let mut members = vec![leader];
    if let Some(workers) = snapshot.holds.workers.get(&leader.meta.uid) {
        members.extend(workers.iter().map(Arc::as_ref));
    }
    let Some(unschedulable) = members.iter().copied().find(|pod| pod.is_unschedulable()) else {
        return HoldVerdict::Claim(leader);
    };
    // A newer leader could not claim the hold while it was gated, and neither could the next one.
    let created = leader.meta.creation_timestamp;
    let is_newer = created.is_some_and(|time| time.duration_since(hold.since()) > CACHE_DELAY);
    let is_preempting = members
        .iter()
        .any(|pod| !pod.is_bound() && !pod.nominated_node.is_empty());
    // The deletion of a failed group would bypass its backoff.
    let may_delete =
        snapshot.holds.displaceable.contains(&leader.meta.uid) && !leader.is_recreate_pending();
    if is_newer || is_preempting || !may_delete {
        return HoldVerdict::Claim(leader);
    }
    HoldVerdict::Displace {
        leader,
        unschedulable,
    }
}
