//! `status.reclaims` of a LeaderWorkerSet, and the times after which its parts expire.
//!
//! The capacity controller writes it. Every reader applies the expiry itself, so no group
//! waits forever if that controller cannot update the status.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::{ReclaimStatus, ReclaimedGroup};
use lws_api::names::label;

use super::UidBinding;
use crate::model::{Lws, Meta, clock};

/// The time within which a group must be deleted and leave its nodes. A pod that is stuck
/// terminating then no longer delays the next yield.
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(600);
/// The longest time for which the replacement of a yielded group stays gated.
const MAX_GATED_TIME: Duration = Duration::from_secs(3600);
/// The longest backoff, unless the deadline itself is longer.
const MAX_BACKOFF: Duration = Duration::from_secs(3600);
/// The time after a round for which new leaders avoid the domains that were too small. It also
/// ends the attempts if an admission policy rejects their affinity.
const AVOIDANCE_PERIOD: Duration = Duration::from_secs(600);

/// Returns `schedulingDeadlineSeconds` if the groups of `lws` take part in yielding.
pub fn deadline(lws: &Lws) -> Option<Duration> {
    if lws.meta.is_terminating() || lws.unsupported.is_undecodable() {
        return None;
    }
    lws.spec.scheduling_deadline()
}

/// Returns the stored status, which has no effect once the deadline is removed.
pub fn read(lws: &Lws) -> Option<&ReclaimStatus> {
    deadline(lws)?;
    lws.status.reclaims.as_ref()
}

/// Returns the yielded groups that are *in the round*: the leaders of their replacements keep the
/// scheduling gate, and so get no workers.
pub fn in_round(lws: &Lws, now: Timestamp) -> impl Iterator<Item = &ReclaimedGroup> {
    read(lws)
        .into_iter()
        .flat_map(|status| &status.groups)
        .filter(move |group| pending_end(group.time.as_ref(), MAX_GATED_TIME, now).is_some())
}

/// Returns whether `leader` replaces a group [`in_round`] with `groupIdentity: Ordinal`.
pub fn gates_replacement(lws: &Lws, leader: &Meta, now: Timestamp) -> bool {
    in_round(lws, now).any(|reclaimed| {
        reclaimed.group == leader.label(label::GROUP_INDEX) && !is_about(reclaimed, leader)
    })
}

/// Returns the entry that tells the group of `leader` to yield now.
pub fn due<'a>(lws: &'a Lws, leader: &Meta, now: Timestamp) -> Option<&'a ReclaimedGroup> {
    in_round(lws, now)
        .find(|reclaimed| is_about(reclaimed, leader) && timeout(reclaimed, now).is_some())
}

/// Returns whether `leader` is the leader of the group that yields, and not its replacement.
pub fn is_about(reclaimed: &ReclaimedGroup, leader: &Meta) -> bool {
    UidBinding::new(&leader.uid).matches(&reclaimed.leader_uid)
}

/// Returns the time at which an unfinished yield is given up, or `None` if it has passed.
pub fn timeout(reclaimed: &ReclaimedGroup, now: Timestamp) -> Option<Timestamp> {
    pending_end(reclaimed.time.as_ref(), RECLAIM_TIMEOUT, now)
}

/// Returns the time before which no group of `lws` yields again, or `None` if it has passed. The
/// delay is the deadline, doubled for each consecutive round that helped nobody.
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

/// Returns the topology domains that a leader should avoid if it is admitted now.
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
