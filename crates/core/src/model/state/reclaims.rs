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
use lws_api::capacity::{ReclaimStatus, ReclaimedGroup};
use lws_api::names::label;

use super::UidBinding;
use crate::model::{Lws, Meta, clock};

/// How long the pods of a group that is deleted for its capacity may take to disappear. After that,
/// a pod that is stuck terminating no longer delays the deletion of the next group.
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(600);
/// The longest time for which a new leader keeps its scheduling gate after lws has deleted the
/// previous group to free its capacity.
const MAX_GATED_TIME: Duration = Duration::from_secs(3600);
/// The longest backoff before lws deletes another group for its capacity, unless
/// `schedulingDeadlineSeconds` is longer.
const MAX_BACKOFF: Duration = Duration::from_secs(3600);
/// How long new leaders avoid the topology domains that were too small for a deleted group. The
/// limit also ends the retries if an admission policy rejects the added node affinity.
const AVOIDANCE_PERIOD: Duration = Duration::from_secs(600);

/// Returns `schedulingDeadlineSeconds`, after which lws may delete a partially scheduled group to
/// free its capacity. Returns `None` if the set is terminating or its spec cannot be decoded.
pub fn deadline(lws: &Lws) -> Option<Duration> {
    if lws.meta.is_terminating() || lws.unsupported.is_undecodable() {
        return None;
    }
    lws.spec.scheduling_deadline()
}

/// Returns `status.reclaims`. Returns `None` if `schedulingDeadlineSeconds` is unset, so removing
/// that field disables the stored entries.
pub fn read(lws: &Lws) -> Option<&ReclaimStatus> {
    deadline(lws)?;
    lws.status.reclaims.as_ref()
}

/// Returns the groups that lws deletes for their capacity in the current *round* (a series of such
/// deletions in the namespace). Until the round ends, their new leaders keep the scheduling gate
/// and get no workers.
pub fn in_round(lws: &Lws, now: Timestamp) -> impl Iterator<Item = &ReclaimedGroup> {
    read(lws)
        .into_iter()
        .flat_map(|status| &status.groups)
        .filter(move |group| pending_end(group.time.as_ref(), MAX_GATED_TIME, now).is_some())
}

/// Returns whether `leader` must keep its scheduling gate, because lws deleted the previous group
/// with its index to free capacity for other groups. This applies only to `groupIdentity: Ordinal`.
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

/// Returns whether an entry of `status.reclaims` refers to this very leader pod, and not to its
/// replacement.
pub fn names_leader(reclaimed: &ReclaimedGroup, leader: &Meta) -> bool {
    UidBinding::new(&leader.uid).matches(&reclaimed.leader_uid)
}

/// Returns when lws stops waiting for the deletion of a group in `status.reclaims`, or `None` if
/// that time has passed.
pub fn timeout(reclaimed: &ReclaimedGroup, now: Timestamp) -> Option<Timestamp> {
    pending_end(reclaimed.time.as_ref(), RECLAIM_TIMEOUT, now)
}

/// Returns the time before which no further group of `lws` is deleted to free its capacity, or
/// `None` if that time has passed.
///
/// The delay is `schedulingDeadlineSeconds`, doubled for each consecutive round (series of
/// deletions) that let no group become fully scheduled.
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

/// Returns the topology domains that were recently too small for a group. A leader whose scheduling
/// gate is removed now should avoid them.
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
