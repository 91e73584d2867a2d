//! Reads `status.reclaims` of a LeaderWorkerSet: the partially scheduled groups that lws deletes to
//! reclaim their capacity.
//!
//! A *round* is a series of reclaims in one namespace. The replacements of the deleted groups keep
//! their scheduling gate until it ends.
//!
//! The capacity controller writes the field. Every reader checks for expiry itself, so no group
//! waits forever if that controller cannot update the status.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::{CapacityPolicy, ReclaimStatus, ReclaimedGroup};
use lws_api::names::label;

use super::UidBinding;
use crate::{Lws, Meta, clock};

/// How long lws waits for a group's pods to disappear after deleting the group to free its
/// capacity. After that, a pod that is stuck terminating no longer delays the deletion of the next
/// group.
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(600);
/// The longest time for which a new leader keeps its scheduling gate after lws has deleted the
/// previous group to free its capacity.
const MAX_GATED_TIME: Duration = Duration::from_secs(3600);
/// The longest backoff before lws deletes another group to free its capacity, unless
/// `schedulingDeadlineSeconds` is longer.
pub const MAX_BACKOFF: Duration = Duration::from_secs(3600);
/// How long new leaders get a node affinity that avoids the topology domains which lacked capacity
/// for a whole group. If an admission policy rejects that affinity, lws also stops retrying it
/// after this time.
const AVOIDANCE_PERIOD: Duration = Duration::from_secs(600);

/// Returns `schedulingDeadlineSeconds`, after which lws may delete a partially scheduled group to
/// free its capacity. Returns `None` if the set is terminating or its spec cannot be decoded.
///
/// A set without a `capacityPolicy` has the default deadline if it reclaims capacity during its
/// rollouts, or if another role can make it do so.
pub fn deadline(lws: &Lws) -> Option<Duration> {
    if lws.meta.is_terminating() || lws.unsupported.is_undecodable() {
        return None;
    }
    let is_role = lws.meta.ds_key().is_some();
    if lws.spec.capacity_policy.is_none() && (is_role || lws.starts_new_groups_first()) {
        return CapacityPolicy::default().scheduling_deadline();
    }
    lws.spec.scheduling_deadline()
}

/// Returns `status.reclaims`, which lists the groups that lws deletes to free their capacity.
/// Returns `None` without a [`deadline`], so that turning it off cancels the deletions.
pub fn read(lws: &Lws) -> Option<&ReclaimStatus> {
    deadline(lws)?;
    lws.status.reclaims.as_ref()
}

/// Returns the groups that lws deletes to free their capacity in the current *round* (a series of
/// such deletions in the namespace). Until the round ends, the replacement leaders of these groups
/// keep their scheduling gate and get no workers.
pub fn in_round(lws: &Lws, now: Timestamp) -> impl Iterator<Item = &ReclaimedGroup> {
    read(lws)
        .into_iter()
        .flat_map(|status| &status.groups)
        .filter(move |group| pending_end(group.time.as_ref(), MAX_GATED_TIME, now).is_some())
}

/// Returns whether `leader` must keep its scheduling gate, because it replaces a group that lws
/// deleted to free capacity for other groups. This applies only to `groupIdentity: Ordinal`.
pub fn gates_replacement(lws: &Lws, leader: &Meta, now: Timestamp) -> bool {
    in_round(lws, now).any(|reclaimed| {
        reclaimed.group == leader.label(label::GROUP_INDEX) && !names_leader(reclaimed, leader)
    })
}

/// Returns the entry of `status.reclaims` that requests the deletion of this leader's group, unless
/// the request has timed out.
pub fn due<'a>(lws: &'a Lws, leader: &Meta, now: Timestamp) -> Option<&'a ReclaimedGroup> {
    in_round(lws, now)
        .find(|reclaimed| names_leader(reclaimed, leader) && timeout(reclaimed, now).is_some())
}

/// Returns whether `leader` is the pod that an entry of `status.reclaims` selects for deletion. A
/// replacement with the same name is not.
pub fn names_leader(reclaimed: &ReclaimedGroup, leader: &Meta) -> bool {
    UidBinding::new(&leader.uid).matches(&reclaimed.leader_uid)
}

/// Returns the time at which lws stops waiting for the pods of `reclaimed` to disappear, and may
/// delete the next group to free capacity. Returns `None` if that time has passed.
pub fn timeout(reclaimed: &ReclaimedGroup, now: Timestamp) -> Option<Timestamp> {
    pending_end(reclaimed.time.as_ref(), RECLAIM_TIMEOUT, now)
}

/// Returns the time until which lws pauses deleting groups of this set to free their capacity, or
/// `None` if that time has passed.
///
/// The pause is `schedulingDeadlineSeconds`. It doubles with each consecutive round (series of such
/// deletions) after which no group became fully scheduled.
pub fn backoff_end(lws: &Lws, now: Timestamp) -> Option<Timestamp> {
    let (deadline, status) = (deadline(lws)?, read(lws)?);
    let rounds = u32::try_from(status.unsuccessful_rounds).ok()?;
    if rounds == 0 {
        return None;
    }
    let delay = deadline
        .saturating_mul(2_u32.saturating_pow(rounds))
        .min(MAX_BACKOFF.max(deadline));
    pending_end(status.round_end_time.as_ref(), delay, now)
}

/// Returns the topology domains that recently lacked capacity for a whole group. When lws removes a
/// leader's scheduling gate, the leader should avoid these domains.
pub fn avoided_domains(lws: &Lws, now: Timestamp) -> &[String] {
    match read(lws) {
        Some(status)
            if pending_end(status.round_end_time.as_ref(), AVOIDANCE_PERIOD, now).is_some() =>
        {
            &status.avoided_domains
        }
        _ => &[],
    }
}

/// Returns the end of a period, or `None` if it has passed or its start is missing or invalid.
fn pending_end(start: Option<&Time>, length: Duration, now: Timestamp) -> Option<Timestamp> {
    let start = start?.0;
    let end = start.checked_add(length).ok()?;
    if end <= now || clock::is_implausible(start, now) {
        return None;
    }
    Some(end)
}
