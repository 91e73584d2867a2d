//! Derives `status.reclaims` of each LeaderWorkerSet from the verdict for its namespace.
//!
//! The group controller deletes a group that is listed there, and the LeaderWorkerSet controller
//! leaves the gate of its replacement in place.
//!
//! A *round* starts with the first yield, and ends when no further one is possible. All
//! replacements are then ungated.

#[cfg(test)]
mod tests;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::{MAX_AVOIDED_DOMAINS, ReclaimStatus, ReclaimedGroup};
use lws_api::names::label;

use super::snapshot::{CapacitySnapshot, PendingSet, ReclaimStage};
use super::verdict::{Choice, ReclaimVerdict};
use crate::model::state::{UidBinding, reclaims};

/// Returns the next `status.reclaims` of the set `own`.
pub(super) fn next_status(
    snapshot: &CapacitySnapshot,
    own: &PendingSet,
    verdict: &ReclaimVerdict<'_>,
    now: Timestamp,
) -> Option<ReclaimStatus> {
    let stored = reclaims::read(&own.lws).cloned().unwrap_or_default();
    let round_start = stored.groups.first().map(|group| group.time.clone());
    let mut status = ReclaimStatus {
        groups: groups_in_round(own, now),
        ..stored
    };
    match verdict {
        ReclaimVerdict::Reclaim(choice) if choice.set.meta.uid == own.lws.meta.uid => {
            record(&mut status, choice, now);
        }
        ReclaimVerdict::Reclaim(_) | ReclaimVerdict::Wait { .. } => {}
        ReclaimVerdict::Ungate { .. } => status.groups.clear(),
    }
    if let Some(start) = round_start
        && status.groups.is_empty()
    {
        let has_helped = snapshot.last_completion >= start.map(|time| time.0);
        end_round(&mut status, has_helped, now);
    }
    // The status outlasts the round until all groups have nodes. Until then, a replacement that the
    // scheduler has yet to try must still count as lacking capacity, or its revision would take the
    // nodes back. Test: `spare_keeps_the_nodes_that_a_new_revision_has_yielded`.
    let is_needed =
        !status.groups.is_empty() || (status.round_end_time.is_some() && !own.is_placed);
    is_needed.then_some(status)
}

/// Returns the entries that still apply, with the time at which each group had left its nodes.
fn groups_in_round(own: &PendingSet, now: Timestamp) -> Vec<ReclaimedGroup> {
    let mut groups = Vec::new();
    for (stored, stage) in own.in_round(now) {
        let mut group = stored.clone();
        if stage != ReclaimStage::Vacated {
            // The time is reset, because a pending worker of the group can still take a freed node
            // before that worker is deleted. Test:
            // `group_has_not_left_while_one_of_its_workers_takes_a_node`.
            group.vacated_time = None;
        } else if group.vacated_time.is_none() {
            group.vacated_time = Some(stored_time(now));
        }
        groups.push(group);
    }
    groups
}

fn record(status: &mut ReclaimStatus, choice: &Choice<'_>, now: Timestamp) {
    let leader = &choice.leader.meta;
    status.groups.push(ReclaimedGroup {
        group: leader.label(label::GROUP_INDEX).to_owned(),
        revision: leader.label(label::REVISION).to_owned(),
        leader_uid: UidBinding::new(&leader.uid).encode(),
        competitor: choice.competitor.map(str::to_owned),
        time: Some(stored_time(now)),
        vacated_time: None,
    });
    let Some(domain) = choice.domain else {
        return;
    };
    // A group lands in a listed domain if it has tried all others. One of those may have room by
    // now, so the search starts over. Test:
    // `exclusive_group_yields_alone_and_tries_each_domain_in_sequence`.
    let avoided = &mut status.avoided_domains;
    if avoided.contains(domain) || avoided.len() >= MAX_AVOIDED_DOMAINS {
        avoided.clear();
    }
    avoided.push(domain.clone());
}

fn end_round(status: &mut ReclaimStatus, has_helped: bool, now: Timestamp) {
    status.round_end_time = Some(stored_time(now));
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
