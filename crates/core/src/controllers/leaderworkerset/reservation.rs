//! Completes one group when the incomplete groups of a rollout block each other.
//!
//! For example, a ResourceQuota fits 3 groups of 3 pods, with `maxSurge: 1` and
//! `maxUnavailable: 1`. One old group is deleted. Its successor gets 2 pods and the surge group 1,
//! so neither becomes ready. The successor then holds a [reservation](crate::status::reservation):
//! the surge group is deleted, and its leader is denied until the successor has its third pod.
//!
//! The roles of a DisaggregatedSet compete too. Each LeaderWorkerSet (LWS) computes the same
//! *holder* from the cache, and deletes only its own groups.

use std::cmp::Reverse;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::builder::LwsPlanBuilder;
use super::displacement;
use super::snapshot::LwsSnapshot;
use super::snapshot::contention::{Contender, Contention};
use crate::controllers::hash_leaders::age;
use crate::model::{Lws, clock};
use crate::plan::OnError;
use crate::plan::batch::BATCH_SIZE;
use crate::status::conditions::{ConditionDetail, QUOTA_EXCEEDED, find_true, put};
use crate::status::reservation::{CAPACITY_RESERVED, reserved_since, unfinished};

/// The time for which a ResourceQuota must have kept a group incomplete.
const QUOTA_DELAY: SignedDuration = SignedDuration::from_secs(10);
/// The time for which a pod must have been unschedulable. A node autoscaler has seen it by then.
const SCHEDULING_DELAY: SignedDuration = SignedDuration::from_secs(30);
/// The time that the holder gets to take the freed capacity. Under a ResourceQuota, that needs a
/// [retry](super::create_retry) of its StatefulSet.
const PLACEMENT_TIME: SignedDuration = SignedDuration::from_secs(30);
/// The time after the end of its grace period at which a pod counts as stuck.
const EXIT_TOLERANCE: SignedDuration = SignedDuration::from_secs(20);
/// The bounds of the [cooldown](has_cooled_down) after a reservation that did not help.
const MIN_COOLDOWN: SignedDuration = SignedDuration::from_mins(2);
const MAX_COOLDOWN: SignedDuration = SignedDuration::from_mins(10);
/// The interval between reconciles while groups compete. Most changes of a worker trigger none.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

const TIMED_OUT: &str = "TimedOut";

/// The part of one LWS in a reservation.
pub(super) enum ReservationVerdict<'a> {
    /// There is nothing to do.
    Idle,
    /// Groups may come to block each other, or the condition has yet to be removed.
    Watch,
    /// A group of this LWS becomes the holder. Nothing is deleted until that is stored, because the
    /// deleted groups would come back at once.
    Begin(&'a Contender),
    /// The `displaced` groups of this LWS make room for the holder, which may belong to a peer.
    MakeRoom {
        holder: &'a Contender,
        displaced: Vec<&'a Contender>,
    },
    /// The other groups are gone, so the time of this holder starts to run.
    OfferRoom(&'a Contender),
    /// The reservation of this LWS is over.
    End { timed_out: bool },
    /// Nothing depends on the false condition any more.
    Forget,
}

/// A change of the condition `CapacityReserved`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ReservationUpdate {
    Unchanged,
    Set {
        status: &'static str,
        detail: ConditionDetail,
    },
    Remove,
}

/// Decides whether a reservation begins, continues or ends.
pub(super) fn assess(snapshot: &LwsSnapshot, now: Timestamp) -> ReservationVerdict<'_> {
    let (lws, contention) = (&*snapshot.lws, &snapshot.contention);
    let conditions = &lws.status.conditions;
    let active = contention
        .reservations
        .iter()
        .find_map(|(peer, _)| Some((&**peer, reserved_since(peer, now)?)));
    match active {
        Some((peer, since)) if peer.meta.uid == lws.meta.uid => {
            return assess_own(lws, contention, since, now);
        }
        // It has expired, or two peers began at the same time.
        _ if unfinished(conditions).is_some() => {
            let timed_out = reserved_since(lws, now).is_none();
            return ReservationVerdict::End { timed_out };
        }
        Some((peer, _)) => {
            return match holder_in(peer, contention, now) {
                Some(holder) => make_room(lws, contention, holder),
                None => ReservationVerdict::Watch,
            };
        }
        None => {}
    }
    if let Some(holder) = next_holder(contention, now)
        && holder.lws.meta.uid == lws.meta.uid
    {
        return ReservationVerdict::Begin(holder);
    }
    let waits = contention.lacks_leaders || !contention.contenders.is_empty();
    match conditions.iter().find(|c| c.type_ == CAPACITY_RESERVED) {
        Some(ended) if is_obsolete(ended, contention, now) => ReservationVerdict::Forget,
        Some(_) => ReservationVerdict::Watch,
        None if contention.is_rolling && waits => ReservationVerdict::Watch,
        None => ReservationVerdict::Idle,
    }
}

/// Continues or ends the reservation of `lws`, whose condition has been unchanged `since` then.
fn assess_own<'a>(
    lws: &Lws,
    contention: &'a Contention,
    since: Timestamp,
    now: Timestamp,
) -> ReservationVerdict<'a> {
    let Some(holder) = holder_in(lws, contention, now) else {
        return ReservationVerdict::End { timed_out: false };
    };
    if find_true(&lws.status.conditions, CAPACITY_RESERVED).is_some() {
        if now.duration_since(since) >= PLACEMENT_TIME {
            return ReservationVerdict::End { timed_out: true };
        }
    } else if contention.contenders.len() == 1 && !is_freeing_capacity(contention, now) {
        return ReservationVerdict::OfferRoom(holder);
    }
    make_room(lws, contention, holder)
}

/// Displaces every other contender of `lws`. Even one that holds nothing would take the freed room.
fn make_room<'a>(
    lws: &Lws,
    contention: &'a Contention,
    holder: &'a Contender,
) -> ReservationVerdict<'a> {
    let displaced = contention
        .contenders
        .iter()
        .filter(|other| other.lws.meta.uid == lws.meta.uid)
        .filter(|other| other.leader.meta.uid != holder.leader.meta.uid)
        .collect();
    ReservationVerdict::MakeRoom { holder, displaced }
}

/// Returns the group for which a reservation begins, if groups block each other in a rollout.
fn next_holder(contention: &Contention, now: Timestamp) -> Option<&Contender> {
    if !contention.is_rolling || is_freeing_capacity(contention, now) {
        return None;
    }
    // Pods are also missing while a webhook is down, and deleting others would not help then.
    let exceeds_quota = |contender: &Contender| {
        find_true(&contender.lws.status.conditions, QUOTA_EXCEEDED).is_some()
    };
    let starved: Vec<&Contender> = contention
        .contenders
        .iter()
        .filter(|contender| is_starved(contender, now))
        .filter(|contender| contender.incomplete_since.is_none() || exceeds_quota(contender))
        .collect();
    let holder = best(starved.iter().copied())?;
    let holds_room = |other: &&Contender| {
        other.leader.meta.uid != holder.leader.meta.uid
            && (holder.incomplete_since.is_some() || other.bound > 0)
    };
    let has_just_failed = contention
        .reservations
        .iter()
        .any(|(_, ended)| ended.reason == TIMED_OUT && !has_cooled_down(ended, holder, now));
    if has_just_failed || !starved.iter().any(holds_room) {
        return None;
    }
    Some(holder)
}

/// Returns the group of `lws` that holds its reservation, or `None` once that group is placed.
fn holder_in<'a>(lws: &Lws, contention: &'a Contention, now: Timestamp) -> Option<&'a Contender> {
    best(
        contention.contenders.iter().filter(|contender| {
            contender.lws.meta.uid == lws.meta.uid && is_starved(contender, now)
        }),
    )
}

/// Prefers the role with the fewest ready groups, because a DisaggregatedSet revision serves only
/// with all its roles. Within a role, it prefers the group that is closest to being placed.
fn best<'a>(contenders: impl Iterator<Item = &'a Contender>) -> Option<&'a Contender> {
    contenders.min_by_key(|&contender| {
        (
            contender.lws.status.ready_replicas,
            Reverse((contender.pods, contender.bound)),
            age(&contender.leader),
        )
    })
}

/// Returns whether the group has waited for so long that it is not merely starting.
fn is_starved(contender: &Contender, now: Timestamp) -> bool {
    match (contender.incomplete_since, contender.unschedulable_since) {
        (Some(since), _) => now.duration_since(since) >= QUOTA_DELAY,
        (None, Some(since)) => now.duration_since(since) >= SCHEDULING_DELAY,
        (None, None) => false,
    }
}

/// Returns whether a pod is about to exit. One that is stuck on a lost node is not.
fn is_freeing_capacity(contention: &Contention, now: Timestamp) -> bool {
    contention
        .terminating_until
        .is_some_and(|until| now.duration_since(until) < EXIT_TOLERANCE)
}

/// Returns whether `holder` may get a reservation after the one that timed out and `ended`.
///
/// The pause is as long as the group had waited by then, so it doubles with each attempt. In a
/// rollout that cannot finish, a node autoscaler thus sees all pending pods most of the time.
fn has_cooled_down(ended: &Condition, holder: &Contender, now: Timestamp) -> bool {
    let end = ended.last_transition_time.0;
    let waited = end.duration_since(holder.leader.meta.creation_timestamp.unwrap_or(end));
    now.duration_since(end) >= waited.clamp(MIN_COOLDOWN, MAX_COOLDOWN)
}

/// Returns whether a false condition can be removed. While it exists, the leaders that were denied
/// are [retried](super::create_retry).
fn is_obsolete(ended: &Condition, contention: &Contention, now: Timestamp) -> bool {
    let lifetime = if ended.reason == TIMED_OUT && contention.is_rolling {
        MAX_COOLDOWN
    } else {
        MIN_COOLDOWN
    };
    let end = ended.last_transition_time.0;
    now.duration_since(end) >= lifetime || clock::is_implausible(end, now)
}

impl ReservationVerdict<'_> {
    /// Appends the deletions, and schedules the next reconcile.
    pub(super) fn emit(&self, builder: &mut LwsPlanBuilder<'_>) {
        match self {
            Self::Idle | Self::Forget => return,
            Self::Watch | Self::Begin(_) | Self::OfferRoom(_) | Self::End { .. } => {}
            Self::MakeRoom { holder, displaced } => {
                for group in displaced.iter().take(BATCH_SIZE) {
                    displace(group, holder, builder);
                }
            }
        }
        builder.requeue_after(POLL_INTERVAL);
    }

    /// Returns the change of the condition.
    pub(super) fn update(&self) -> ReservationUpdate {
        let set = |status: &'static str, reason: &str, message: String| ReservationUpdate::Set {
            status,
            detail: ConditionDetail::new(reason, message),
        };
        match self {
            Self::Idle | Self::Watch | Self::MakeRoom { .. } => ReservationUpdate::Unchanged,
            Self::Begin(holder) => {
                let name = &holder.leader.key().name;
                let message = format!(
                    "Incomplete groups block each other. The others make room for that of {name}"
                );
                set("Unknown", "GroupsCompete", message)
            }
            Self::OfferRoom(holder) => {
                let name = &holder.leader.key().name;
                let message = format!("New groups wait until that of {name} has its pods");
                set("True", "RoomFreed", message)
            }
            Self::End { timed_out: true } => {
                let message = "The group did not get its pods although the others made room";
                set("False", TIMED_OUT, message.to_owned())
            }
            Self::End { timed_out: false } => {
                set("False", "Released", "New groups may start again".to_owned())
            }
            Self::Forget => ReservationUpdate::Remove,
        }
    }
}

impl ReservationUpdate {
    pub(super) fn apply(&self, conditions: &mut Vec<Condition>, generation: i64, now: Timestamp) {
        match self {
            Self::Unchanged => {}
            Self::Set { status, detail } => {
                let condition = Condition {
                    type_: CAPACITY_RESERVED.to_owned(),
                    status: (*status).to_owned(),
                    reason: detail.reason.clone(),
                    message: detail.message.clone(),
                    observed_generation: Some(generation),
                    last_transition_time: Time(now),
                };
                put(conditions, condition);
            }
            Self::Remove => conditions.retain(|condition| condition.type_ != CAPACITY_RESERVED),
        }
    }
}

/// Appends the deletion of a group.
fn displace(group: &Contender, holder: &Contender, builder: &mut LwsPlanBuilder<'_>) {
    let note = format!(
        "Deleted the incomplete group of {} to make room for that of {}",
        group.leader.key().name,
        holder.leader.key().name
    );
    for step in displacement::steps(&group.lws, &group.leader, &group.unplaced, note) {
        builder.push(step.on_error(OnError::SkipToStatus));
    }
}
