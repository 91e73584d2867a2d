//! Makes partial groups yield their nodes to each other, for
//! `capacityPolicy.schedulingDeadlineSeconds`. See `docs/design/capacity.md`.
//!
//! Every LeaderWorkerSet of a namespace computes the same verdict with [`decide`], and stores its
//! own part in `status.yields`. The group controller deletes a group that is listed there, and
//! [`start`](super::start) leaves the gate of its successor in place.
//!
//! A *round* starts with the first yield, and ends when no further one is possible. All successors
//! are then released.

mod contest;

#[cfg(test)]
mod tests;

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::{MAX_AVOIDED_DOMAINS, YieldStatus, YieldedGroup};
use lws_api::names::label;

use self::contest::{Choice, YieldVerdict, decide};
use super::snapshot::LwsSnapshot;
use super::snapshot::capacity::{Contestant, YieldStage};
use crate::model::state::{UidBinding, yields};

/// The longest requeue delay of a set that competes. The revisions, StatefulSets and nodes of other
/// sets trigger no reconcile of this one.
const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The part of one LeaderWorkerSet in the verdict for its namespace.
#[derive(Debug, Default)]
pub(super) struct Yielding {
    /// The next `status.yields`.
    pub status: Option<YieldStatus>,
    /// The delay after which the verdict can change without a watch event.
    pub requeue_after: Option<Duration>,
}

/// Decides whether a group of the set yields, and whether its successors stay gated.
pub(super) fn assess(snapshot: &LwsSnapshot, now: Timestamp) -> Yielding {
    let (lws, capacity) = (&snapshot.lws, &snapshot.capacity);
    let sets = &capacity.contestants;
    let Some(own) = sets.iter().find(|set| set.lws.meta.uid == lws.meta.uid) else {
        return Yielding::default();
    };
    let stored = yields::read(&own.lws).cloned().unwrap_or_default();
    let round_start = stored.groups.first().map(|group| group.time.clone());
    let mut status = YieldStatus {
        groups: unreleased_groups(own, now),
        ..stored
    };
    let recheck_at = match decide(capacity, now) {
        YieldVerdict::Yield(choice) => {
            if choice.set.meta.uid == lws.meta.uid {
                record(&mut status, &choice, now);
            }
            None
        }
        YieldVerdict::Wait { until } => Some(until),
        YieldVerdict::Release { recheck_at } => {
            status.groups.clear();
            recheck_at
        }
    };
    if let Some(start) = round_start
        && status.groups.is_empty()
    {
        let has_helped = capacity.last_completion >= start.map(|time| time.0);
        end_round(&mut status, has_helped, now);
    }
    // The successor of a surge group needs the record too, and may not exist yet.
    let needs_no_room = capacity.is_placed && !snapshot.shortfall.lacks_leaders;
    let is_obsolete = status.groups.is_empty()
        && (needs_no_room
            || (status.unsuccessful_rounds == 0 && status.avoided_domains.is_empty()));
    let delay = recheck_at.map_or(RECHECK_INTERVAL, |time| {
        time.duration_since(now).unsigned_abs()
    });
    Yielding {
        status: if is_obsolete { None } else { Some(status) },
        requeue_after: Some(delay.min(RECHECK_INTERVAL)),
    }
}

/// Returns the entries that still apply, with the time at which each group had left its nodes.
fn unreleased_groups(own: &Contestant, now: Timestamp) -> Vec<YieldedGroup> {
    let mut groups = Vec::new();
    for (stored, stage) in own.unreleased(now) {
        let mut group = stored.clone();
        if stage != YieldStage::Vacated {
            // One of its own pending workers can take a freed node before it is deleted.
            group.vacated_time = None;
        } else if group.vacated_time.is_none() {
            group.vacated_time = Some(stored_time(now));
        }
        groups.push(group);
    }
    groups
}

fn record(status: &mut YieldStatus, choice: &Choice<'_>, now: Timestamp) {
    let leader = &choice.group.members.leader.meta;
    status.groups.push(YieldedGroup {
        group: leader.label(label::GROUP_INDEX).to_owned(),
        leader_uid: UidBinding::new(&leader.uid).encode(),
        competitor: choice.competitor.map(|pod| pod.key().name.to_string()),
        time: Some(stored_time(now)),
        vacated_time: None,
    });
    let Some(domain) = &choice.group.domain else {
        return;
    };
    // A group lands in a listed domain if it has tried all others. One of those may have room by
    // now, so the search starts over.
    let avoided = &mut status.avoided_domains;
    if avoided.contains(domain) || avoided.len() >= MAX_AVOIDED_DOMAINS {
        avoided.clear();
    }
    avoided.push(domain.clone());
}

fn end_round(status: &mut YieldStatus, has_helped: bool, now: Timestamp) {
    status.release_time = Some(stored_time(now));
    status.unsuccessful_rounds = if has_helped {
        0
    } else {
        status.unsuccessful_rounds.max(0).saturating_add(1)
    };
}

/// Rounds down to whole seconds, as the API server stores a time.
fn stored_time(now: Timestamp) -> Time {
    Time(Timestamp::from_second(now.as_second()).unwrap_or(now))
}
