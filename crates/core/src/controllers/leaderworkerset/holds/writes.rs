//! Turns the verdicts about the holds of a LeaderWorkerSet (LWS) into writes.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use lws_api::node_hold::SuccessorReference;
use serde_json::{Map, Value, json};

use super::review::{HoldEnd, HoldVerdict};
use crate::controllers::leaderworkerset::builder::LwsPlanBuilder;
use crate::controllers::leaderworkerset::displacement;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::node_hold::{
    HeldRank, ObservedHold, POLL_INTERVAL, can_claim, is_live, steps,
};
use crate::model::{Kind, Lws, Pod};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::check_owner;
use crate::plan::{Intent, OnError, Reason, Step, Subresource};

/// The time for which a ResourceQuota may reject pods before all placeholders of the set give way.
/// Until then only those of the missing pods do, which is usually enough.
const QUOTA_PATIENCE: SignedDuration = SignedDuration::from_secs(10);

/// Appends the writes for all holds.
///
/// The status is written last. A gated leader is admitted once the status shows its claim, and by
/// then it is nominated.
pub(crate) fn emit(
    snapshot: &LwsSnapshot,
    verdicts: &[(&ObservedHold, HoldVerdict<'_>)],
    builder: &mut LwsPlanBuilder<'_>,
    now: Timestamp,
) {
    let lws = &*snapshot.lws;
    let leftovers = leftovers(snapshot);
    if verdicts.is_empty() && leftovers.is_empty() {
        return;
    }
    builder.requeue_after(POLL_INTERVAL);

    let mut all = Vec::new();
    // A placeholder can be cached before its record, and an admitted leader before its claim.
    let lacks_successor = verdicts
        .iter()
        .any(|(_, verdict)| matches!(verdict, HoldVerdict::End(HoldEnd::NoSuccessor)));
    if lacks_successor || !leftovers.is_empty() {
        let check = check_owner(Kind::LeaderWorkerSet, &lws.meta);
        all.push(check.on_error(OnError::TolerateAndSkipBatch));
    }
    for pod in leftovers {
        all.push(match pod.placeholder_for() {
            Some(_) => steps::delete_placeholder(pod, Reason::NodeReleased),
            None => steps::clear_nomination(pod),
        });
    }
    let (mut changes, mut events, mut guarded_batches) = (Map::new(), Vec::new(), Vec::new());
    for &(hold, verdict) in verdicts {
        match verdict {
            HoldVerdict::End(HoldEnd::NotReplaced) => guarded_batches.push(cancel(lws, hold)),
            HoldVerdict::End(end) => {
                all.extend(release(hold));
                changes.insert(hold.id.clone(), Value::Null);
                events.push(ended(lws, hold, end));
            }
            HoldVerdict::Claim(leader) => {
                all.extend(advance(snapshot, hold, Some(leader), now));
                let successor = SuccessorReference {
                    name: leader.key().name.to_string(),
                    uid: leader.meta.uid.to_string(),
                };
                changes.insert(hold.id.clone(), json!({"successor": successor}));
            }
            HoldVerdict::Displace {
                leader,
                unschedulable,
            } => guarded_batches.push(displace(lws, hold, leader, unschedulable)),
            HoldVerdict::AwaitSuccessor | HoldVerdict::AwaitRollout | HoldVerdict::HandOver => {
                all.extend(advance(snapshot, hold, None, now));
            }
        }
    }
    if !changes.is_empty() {
        let patch = steps::patch_holds(lws, changes.into(), Reason::StatusDiffers);
        all.push(patch.events_on_success(events));
    }
    push_batch(all, builder);
    for batch in guarded_batches {
        push_batch(batch, builder);
    }
}

fn push_batch(steps: Vec<Step>, builder: &mut LwsPlanBuilder<'_>) {
    let batch = builder.new_batch();
    for step in steps {
        builder.push(step.in_batch(batch));
    }
}

/// Builds the writes for a hold that continues. `claimant` is the leader that claims it now.
fn advance(
    snapshot: &LwsSnapshot,
    hold: &ObservedHold,
    claimant: Option<&Pod>,
    now: Timestamp,
) -> Vec<Step> {
    let leader = claimant.or(hold.successor.as_deref());
    let size = leader.and_then(Pod::group_size).unwrap_or(u32::MAX);
    let can_start = leader.is_some() && !hold.awaits_predecessor(now);
    let mut all = Vec::new();
    for (index, rank) in (0..).zip(&hold.ranks) {
        let (pod, is_due) = match index {
            0 => (leader, is_leader_due(hold)),
            _ => (rank.successor.as_deref(), hold.expects_workers),
        };
        let needs_quota = snapshot.holds.over_quota_since.is_some_and(|since| {
            (is_due && pod.is_none()) || now.duration_since(since) >= QUOTA_PATIENCE
        });
        match rank_change(rank, pod, index < size, needs_quota) {
            RankChange::Keep => {}
            RankChange::Release(placeholder) => {
                all.push(steps::delete_placeholder(placeholder, Reason::NodeReleased));
            }
            RankChange::FreeQuota(placeholder) => all.push(free_quota(&snapshot.lws, placeholder)),
            RankChange::HandOver(pod) => all.extend(steps::hand_over(rank, pod)),
        }
        if can_start && rank.is_overbooked() && !awaits_scheduler(rank) {
            for neighbor in &rank.neighbors {
                if neighbor.must_give_way(hold.since(), now) {
                    let placeholder = &neighbor.placeholder;
                    all.push(steps::delete_placeholder(placeholder, Reason::NodeReleased));
                }
            }
        }
    }
    all
}

/// Returns whether the scheduler may try to place the successor's pod at any moment.
///
/// A neighbor does not give way then. If the attempt came just before the deletion, the pod would
/// lose its nomination, and nothing would reserve the node.
fn awaits_scheduler(rank: &HeldRank) -> bool {
    rank.successor.as_deref().is_some_and(|pod| {
        let is_released = !pod.is_gated() || !pod.is_leader();
        is_released && pod.nominated_node == rank.node && !pod.is_unschedulable()
    })
}

/// Returns whether Kubernetes tries to create the successor's leader. A StatefulSet needs the name
/// of the old one, whereas a ReplicaSet only waits until it terminates.
fn is_leader_due(hold: &ObservedHold) -> bool {
    match hold.predecessor() {
        Some(leader) => hold.index.is_none() && !is_live(leader),
        None => true,
    }
}

/// The change to one rank of a hold that continues.
enum RankChange<'a> {
    Keep,
    /// The placeholder reserves a node that no successor will take over.
    Release(&'a Pod),
    /// The placeholder keeps a pod out of a ResourceQuota.
    FreeQuota(&'a Pod),
    HandOver(&'a Pod),
}

/// Decides about one rank. `pod` is the successor's pod of that rank, if it exists, and `is_needed`
/// says whether the successor is large enough to have one.
fn rank_change<'a>(
    rank: &'a HeldRank,
    pod: Option<&'a Pod>,
    is_needed: bool,
    needs_quota: bool,
) -> RankChange<'a> {
    let Some(placeholder) = rank.placeholder.as_deref() else {
        // Without a placeholder, the nomination is all that reserves the node.
        return match pod {
            _ if !rank.is_usable || rank.would_overbook() => RankChange::Keep,
            Some(pod) if pod.is_leader() && pod.is_gated() => RankChange::HandOver(pod),
            // Because of a neighbor, the scheduler has rejected the pod and cleared its nomination.
            Some(pod)
                if pod.is_unschedulable() && rank.predecessor.is_none() && rank.is_overbooked() =>
            {
                RankChange::HandOver(pod)
            }
            _ => RankChange::Keep,
        };
    };
    let is_placed_by_others = pod.is_some_and(|pod| pod.is_bound() || pod.has_foreign_gate());
    if !rank.is_usable || !is_needed || is_placed_by_others {
        return RankChange::Release(placeholder);
    }
    match pod {
        // The group controller hands over to a gated worker.
        Some(pod) if rank.predecessor.is_none() && (pod.is_leader() || !pod.is_gated()) => {
            RankChange::HandOver(pod)
        }
        _ if needs_quota => RankChange::FreeQuota(placeholder),
        _ => RankChange::Keep,
    }
}

fn free_quota(lws: &Lws, placeholder: &Pod) -> Step {
    let note = "Deleted a placeholder, because the quota has no room for a replacement pod";
    let event = Event::warning(lws, "FailedHoldNodes", Action::Delete, note);
    steps::delete_placeholder(placeholder, Reason::QuotaNeeded).event_on_success(event)
}

/// Builds the writes that remove everything that reserves a node for a hold.
fn release(hold: &ObservedHold) -> Vec<Step> {
    let mut all = Vec::new();
    for rank in &hold.ranks {
        if let Some(placeholder) = &rank.placeholder {
            all.push(steps::delete_placeholder(placeholder, Reason::NodeReleased));
        }
        if let Some(pod) = &rank.successor
            && !pod.nominated_node.is_empty()
            && pod.nominated_node == rank.node
        {
            all.push(steps::clear_nomination(pod));
        }
    }
    all
}

/// Builds the end of the hold of a group that keeps running, unless it only seems to in a stale
/// cache.
fn cancel(lws: &Lws, hold: &ObservedHold) -> Vec<Step> {
    let Some(leader) = hold.predecessor() else {
        return Vec::new();
    };
    let check = Intent::assert_unchanged(Kind::Pod, &leader.meta, Subresource::None);
    let mut all =
        vec![Step::new(Reason::NodeReleased, check).on_error(OnError::TolerateAndSkipBatch)];
    all.extend(release(hold));
    let removal = steps::patch_holds(lws, json!({&hold.id: null}), Reason::StatusDiffers);
    all.push(removal.event_on_success(ended(lws, hold, HoldEnd::NotReplaced)));
    all
}

/// Builds the deletion of an unplaced group. A stale cache could hide that the hold has been
/// claimed, so the LWS is checked too. Like the other writes of a hold, these are optional.
fn displace(lws: &Lws, hold: &ObservedHold, leader: &Pod, unschedulable: &Pod) -> Vec<Step> {
    let note = format!(
        "Deleted the unschedulable group of {}, so that its replacement gets the nodes of group {}",
        leader.key().name,
        hold.record.group
    );
    let is_unclaimed = check_owner(Kind::LeaderWorkerSet, &lws.meta);
    let [is_unbound, delete] = displacement::steps(lws, leader, unschedulable.key(), note);
    [is_unclaimed, is_unbound, delete]
        .map(|step| step.on_error(OnError::TolerateAndSkipBatch))
        .into()
}

/// Returns the placeholders and leaders that reserve a node although they are in no hold.
fn leftovers(snapshot: &LwsSnapshot) -> Vec<&Pod> {
    let holds = &snapshot.holds.state.list;
    let recorded: BTreeSet<_> = holds
        .iter()
        .flat_map(|hold| &hold.ranks)
        .filter_map(|rank| Some(&rank.placeholder.as_ref()?.meta.uid))
        .collect();
    let placeholders = snapshot
        .holds
        .placeholders
        .iter()
        .filter(|placeholder| !recorded.contains(&placeholder.meta.uid));
    // A leader is nominated before its claim is recorded, and may stay gated indefinitely.
    let leaders = snapshot.leaders.iter().filter(|leader| {
        holds.is_empty() && can_claim(leader) && !leader.nominated_node.is_empty()
    });
    placeholders.chain(leaders).map(|pod| &**pod).collect()
}

fn ended(lws: &Lws, hold: &ObservedHold, end: HoldEnd) -> Event {
    let is_back = |rank: &&HeldRank| {
        rank.successor
            .as_ref()
            .is_some_and(|pod| pod.node == rank.node)
    };
    let reason: &str = match end {
        HoldEnd::Scheduled => &format!(
            "its replacement is scheduled, with {} pod(s) on the same node",
            hold.ranks.iter().filter(is_back).count()
        ),
        HoldEnd::Disabled => "holdNodesSeconds no longer applies",
        HoldEnd::Expired => "holdNodesSeconds has passed",
        HoldEnd::NotReplaced => "it was not replaced",
        HoldEnd::Superseded => "its replacement has failed and holds them now",
        HoldEnd::NodesUnusable => "they are lost, cordoned or avoided, or reject pods",
        HoldEnd::DoesNotFit => "its replacement is unschedulable",
        HoldEnd::NoSuccessor => "no group replaces it",
    };
    let note = format!(
        "Stopped holding the nodes of group {}: {reason}",
        hold.record.group
    );
    match end {
        HoldEnd::Expired | HoldEnd::DoesNotFit => {
            Event::warning(lws, "NodeHoldEnded", Action::Delete, note)
        }
        _ => Event::normal(lws, "NodeHoldEnded", Action::Delete, note),
    }
}
