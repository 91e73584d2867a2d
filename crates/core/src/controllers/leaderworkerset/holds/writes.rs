//! Turns the verdicts about the holds of a LeaderWorkerSet (LWS) into writes.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use lws_api::node_hold::SuccessorReference;
use serde_json::{Map, Value, json};

use super::review::{HoldEnd, HoldVerdict};
use crate::controllers::leaderworkerset::builder::LwsPlanBuilder;
use crate::controllers::leaderworkerset::snapshot::LwsSnapshot;
use crate::controllers::node_hold::{HeldRank, ObservedHold, POLL_INTERVAL, steps};
use crate::model::{Kind, Lws, Pod};
use crate::plan::events::{Action, Event};
use crate::plan::ownership::check_owner;
use crate::plan::{Intent, OnError, Reason, Step, Subresource};

/// Groups whose holds start within this time are replaced together, and wait for each other.
const TOGETHER: SignedDuration = SignedDuration::from_secs(10);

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
    if !verdicts.is_empty() || !snapshot.holds.placeholders.is_empty() {
        builder.requeue_after(POLL_INTERVAL);
    }
    delete_unrecorded(snapshot, builder);
    let (mut changes, mut events) = (Map::new(), Vec::new());
    for (hold, verdict) in verdicts {
        match *verdict {
            HoldVerdict::End(HoldEnd::NotReplaced) => cancel(lws, hold, builder),
            HoldVerdict::End(end) => {
                for step in release(hold) {
                    builder.push(step);
                }
                changes.insert(hold.id.clone(), Value::Null);
                events.push(ended(lws, hold, end));
            }
            HoldVerdict::Claim(leader) => {
                advance(hold, Some(leader), builder, now);
                let successor = SuccessorReference {
                    name: leader.key().name.to_string(),
                    uid: leader.meta.uid.to_string(),
                };
                changes.insert(hold.id.clone(), json!({"successor": successor}));
            }
            HoldVerdict::AwaitSuccessor | HoldVerdict::AwaitRollout | HoldVerdict::HandOver => {
                advance(hold, None, builder, now);
            }
        }
    }
    if !changes.is_empty() {
        let patch = steps::patch_holds(lws, changes.into(), Reason::StatusDiffers);
        builder.push(patch.events_on_success(events));
    }
}

/// The change to one rank of a hold that continues.
enum RankChange<'a> {
    Keep,
    /// The placeholder reserves a node that no successor will take over.
    Release(&'a Pod),
    HandOver(&'a Pod),
}

/// Appends the writes for a hold that continues. `claimant` is the leader that claims it now.
fn advance(
    hold: &ObservedHold,
    claimant: Option<&Pod>,
    builder: &mut LwsPlanBuilder<'_>,
    now: Timestamp,
) {
    let successor = claimant.or(hold.successor.as_deref());
    let size = successor.and_then(Pod::group_size).unwrap_or(u32::MAX);
    let is_vacated = hold.is_vacated(now);
    for (index, rank) in (0..).zip(&hold.ranks) {
        let claimant = if index == 0 { claimant } else { None };
        match rank_change(rank, claimant, index < size, is_vacated) {
            RankChange::Keep => {}
            RankChange::Release(placeholder) => {
                builder.push(steps::delete_placeholder(placeholder, Reason::NodeReleased));
            }
            RankChange::HandOver(pod) => {
                for step in steps::hand_over(rank, pod) {
                    builder.push(step);
                }
            }
        }
        // A group that leaves the node much later must not delay this one, so it loses the node.
        if successor.is_some() && is_vacated && rank.has_neighbors() {
            for neighbor in &rank.neighbors {
                let created = neighbor.meta.creation_timestamp.unwrap_or_default();
                if created.duration_since(hold.since()).abs() > TOGETHER {
                    builder.push(steps::delete_placeholder(neighbor, Reason::NodeReleased));
                }
            }
        }
    }
}

/// Decides about one rank. `is_needed` says whether the successor has a pod of this rank.
fn rank_change<'a>(
    rank: &'a HeldRank,
    claimant: Option<&'a Pod>,
    is_needed: bool,
    is_vacated: bool,
) -> RankChange<'a> {
    let Some(placeholder) = &rank.placeholder else {
        // The placeholder was refused, so the nomination is all that reserves the node.
        return match claimant {
            Some(leader) if rank.is_usable => RankChange::HandOver(leader),
            _ => RankChange::Keep,
        };
    };
    if !rank.is_usable || !is_needed {
        return RankChange::Release(placeholder);
    }
    let Some(pod) = claimant.or(rank.successor.as_deref()) else {
        return RankChange::Keep;
    };
    if !pod.node.is_empty() || pod.has_foreign_gate() {
        return RankChange::Release(placeholder);
    }
    // The group controller hands over to a gated worker, together with the removal of its gate.
    let is_gated_worker = pod.is_gated() && !pod.is_leader();
    if is_gated_worker || (rank.predecessor.is_some() && !is_vacated) {
        return RankChange::Keep;
    }
    RankChange::HandOver(pod)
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

/// Ends the hold of a group that keeps running, unless it only seems to in a stale cache.
fn cancel(lws: &Lws, hold: &ObservedHold, builder: &mut LwsPlanBuilder<'_>) {
    let Some(leader) = hold.predecessor() else {
        return;
    };
    let check = Intent::assert_unchanged(Kind::Pod, &leader.meta, Subresource::None);
    let mut all =
        vec![Step::new(Reason::NodeReleased, check).on_error(OnError::TolerateAndSkipBatch)];
    all.extend(release(hold));
    let removal = steps::patch_holds(lws, json!({&hold.id: null}), Reason::StatusDiffers);
    all.push(removal.event_on_success(ended(lws, hold, HoldEnd::NotReplaced)));
    let batch = builder.new_batch();
    for step in all {
        builder.push(step.in_batch(batch));
    }
}

/// Deletes the placeholders that belong to no hold, such as those whose deletion has failed.
fn delete_unrecorded(snapshot: &LwsSnapshot, builder: &mut LwsPlanBuilder<'_>) {
    let recorded: BTreeSet<_> = snapshot
        .holds
        .state
        .list
        .iter()
        .flat_map(|hold| &hold.ranks)
        .filter_map(|rank| Some(&rank.placeholder.as_ref()?.meta.uid))
        .collect();
    let unrecorded: Vec<_> = snapshot
        .holds
        .placeholders
        .iter()
        .filter(|placeholder| !recorded.contains(&placeholder.meta.uid))
        .collect();
    if unrecorded.is_empty() {
        return;
    }
    // The cache can show a new placeholder before the record that was written first.
    let check = check_owner(Kind::LeaderWorkerSet, &snapshot.lws.meta);
    let batch = builder.new_batch();
    builder.push(
        check
            .in_batch(batch)
            .on_error(OnError::TolerateAndSkipBatch),
    );
    for placeholder in unrecorded {
        builder.push(steps::delete_placeholder(placeholder, Reason::NodeReleased).in_batch(batch));
    }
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
        HoldEnd::NodesUnusable => "they are lost, cordoned or avoided",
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
