//! Computes `status.reclaims`, which lists the groups that lws deletes to reclaim their capacity.
//!
//! The group controller deletes each listed group. The LeaderWorkerSet controller keeps the
//! scheduling gate on the group's replacement.
//!
//! A *round* is a series of such deletions in one namespace. It ends when no further deletion can
//! help. All replacements then lose their gates.

#[cfg(test)]
mod tests;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::{MAX_AVOIDED_DOMAINS, ReclaimStatus, ReclaimedGroup};
use lws_api::names::label;
use lws_model::state::{UidBinding, reclaims};

use super::snapshot::{CapacitySnapshot, PendingSet, ReclaimStage};
use super::verdict::{Choice, ReclaimVerdict};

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
    // Keep `status.reclaims` until all groups of the set are scheduled, because the field marks the
    // set as lacking capacity. Without it, a deleted group's replacement would look like a normal
    // start, and could take back the nodes that lws freed.
    // Test: `surge_group_keeps_the_nodes_reclaimed_from_a_new_revision`.
    let is_needed =
        !status.groups.is_empty() || (status.round_end_time.is_some() && !own.is_placed);
    is_needed.then_some(status)
}

/// Returns the entries of `status.reclaims.groups` that still apply, with an updated `vacatedTime`.
fn groups_in_round(own: &PendingSet, now: Timestamp) -> Vec<ReclaimedGroup> {
    let mut groups = Vec::new();
    for (stored, stage) in own.in_round(now) {
        let mut group = stored.clone();
        if stage != ReclaimStage::Vacated {
            // Clear `vacatedTime` if the deleted group occupies a node again. The scheduler can
            // still bind one of its pending workers before that worker is deleted.
            // Test: `group_has_not_left_while_one_of_its_workers_takes_a_node`.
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
    // If the group landed in a topology domain that it was meant to avoid, it has tried all other
    // domains. Clear the avoided domains then, because one may have free capacity by now.
    // Test: `exclusive_group_is_reclaimed_without_a_competitor_and_tries_each_domain`.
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
