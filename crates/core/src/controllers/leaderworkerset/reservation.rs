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
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::builder::LwsPlanBuilder;
use super::snapshot::LwsSnapshot;
use super::snapshot::contention::{Contender, Contention};
use crate::controllers::hash_leaders::age;
use crate::model::{Kind, Lws, Target};
use crate::plan::batch::BATCH_SIZE;
use crate::plan::events::{Action, Event};
use crate::plan::{Intent, OnError, Precondition, Propagation, Reason, Step, Subresource};
use crate::status::conditions::{ConditionDetail, QUOTA_EXCEEDED, announce, find_true};
use crate::status::reservation::{CAPACITY_RESERVED, held_since};

/// The time for which a ResourceQuota must have kept a group incomplete.
const QUOTA_DELAY: SignedDuration = SignedDuration::from_secs(10);
/// The time for which a pod must have been unschedulable. A node autoscaler has seen it by then.
const SCHEDULING_DELAY: SignedDuration = SignedDuration::from_secs(30);
/// The time that the holder gets to take the freed capacity.
const PLACEMENT_TIME: SignedDuration = SignedDuration::from_secs(20);
/// The time for which the condition stays false. If the reservation did not help, the next one
/// waits for this long, so that a node autoscaler sees all pending pods most of the time.
const COOLDOWN: SignedDuration = SignedDuration::from_secs(120);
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
    /// The reservation of this LWS is over.
    End { timed_out: bool },
    /// The cooldown after it has passed.
    Forget,
}

/// A change of the condition `CapacityReserved`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ReservationUpdate {
    Unchanged,
    Set {
        is_true: bool,
        detail: ConditionDetail,
    },
    Remove,
}

/// Decides whether a reservation begins, continues or ends.
pub(super) fn assess(snapshot: &LwsSnapshot, now: Timestamp) -> ReservationVerdict<'_> {
    let (lws, contention) = (&*snapshot.lws, &snapshot.contention);
    let conditions = &lws.status.conditions;
    let stored = conditions.iter().find(|c| c.type_ == CAPACITY_RESERVED);
    let is_stored_true = find_true(conditions, CAPACITY_RESERVED).is_some();
    let active = contention
        .reservations
        .iter()
        .find_map(|(peer, _)| Some((&**peer, held_since(peer, now)?)));
    match active {
        Some((peer, since)) if peer.meta.uid == lws.meta.uid => {
            return assess_own(lws, contention, since, now);
        }
        // It has expired, or two peers began at the same time.
        _ if is_stored_true => return ReservationVerdict::End { timed_out: false },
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
    match stored {
        Some(ended) if has_cooled_down(ended, now) => ReservationVerdict::Forget,
        Some(_) => ReservationVerdict::Watch,
        None if contention.is_rolling && waits => ReservationVerdict::Watch,
        None => ReservationVerdict::Idle,
    }
}

/// Continues or ends the reservation that `lws` has held `since` that time.
fn assess_own<'a>(
    lws: &Lws,
    contention: &'a Contention,
    since: Timestamp,
    now: Timestamp,
) -> ReservationVerdict<'a> {
    let Some(holder) = holder_in(lws, contention, now) else {
        return ReservationVerdict::End { timed_out: false };
    };
    let is_room_free = contention.contenders.len() == 1 && !is_freeing_capacity(contention, now);
    // The scheduler reacts to a deleted pod at once. A quota and a StatefulSet take a while, and
    // nothing records when the last pod exited, so the whole grace period is allowed for.
    let limit = if is_room_free && holder.incomplete_since.is_none() {
        PLACEMENT_TIME
    } else {
        let grace = SignedDuration::from_secs(holder.leader.grace_period_seconds.into());
        PLACEMENT_TIME.saturating_add(grace)
    };
    if now.duration_since(since) >= limit && !is_freeing_capacity(contention, now) {
        return ReservationVerdict::End { timed_out: true };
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
    let has_just_failed = contention
        .reservations
        .iter()
        .any(|(_, ended)| ended.reason == TIMED_OUT && !has_cooled_down(ended, now));
    if !contention.is_rolling || has_just_failed || is_freeing_capacity(contention, now) {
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
    if !starved.iter().any(holds_room) {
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
        .is_some_and(|until| now.duration_since(until) < PLACEMENT_TIME)
}

fn has_cooled_down(ended: &Condition, now: Timestamp) -> bool {
    now.duration_since(ended.last_transition_time.0) >= COOLDOWN
}

impl ReservationVerdict<'_> {
    /// Appends the deletions, and schedules the next reconcile.
    pub(super) fn emit(&self, builder: &mut LwsPlanBuilder<'_>) {
        match self {
            Self::Idle | Self::Forget => return,
            Self::Watch | Self::Begin(_) | Self::End { .. } => {}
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
        let set = |is_true, reason: &str, message: String| ReservationUpdate::Set {
            is_true,
            detail: ConditionDetail::new(reason, message),
        };
        match self {
            Self::Idle | Self::Watch | Self::MakeRoom { .. } => ReservationUpdate::Unchanged,
            Self::Begin(holder) => {
                let name = &holder.leader.key().name;
                let message = format!(
                    "Incomplete groups block each other. The others make room for that of {name}"
                );
                set(true, "GroupsCompete", message)
            }
            Self::End { timed_out: true } => {
                let message = "The group did not get its pods although the others made room";
                set(false, TIMED_OUT, message.to_owned())
            }
            Self::End { timed_out: false } => {
                set(false, "Released", "New groups may start again".to_owned())
            }
            Self::Forget => ReservationUpdate::Remove,
        }
    }
}

impl ReservationUpdate {
    pub(super) fn apply(&self, conditions: &mut Vec<Condition>, generation: i64, now: Timestamp) {
        match self {
            Self::Unchanged => {}
            Self::Set { is_true, detail } => {
                announce(
                    conditions,
                    CAPACITY_RESERVED,
                    *is_true,
                    detail,
                    generation,
                    now,
                );
            }
            Self::Remove => conditions.retain(|condition| condition.type_ != CAPACITY_RESERVED),
        }
    }
}

/// Deletes the leader and, at the same time, its workers.
fn displace(group: &Contender, holder: &Contender, builder: &mut LwsPlanBuilder<'_>) {
    let step = |intent| Step::new(Reason::GroupDisplaced, intent).on_error(OnError::SkipToStatus);
    // With stale pods in the cache, the group may in fact be ready. Its StatefulSet has changed
    // then, even if its leader has not.
    if let Some(sts) = &group.worker_sts {
        let confirm = Intent::assert_unchanged(Kind::StatefulSet, &sts.meta, Subresource::Status);
        builder.push(step(confirm));
    }
    let leader = &*group.leader;
    let note = format!(
        "Deleted the incomplete group of {} to make room for that of {}",
        leader.key().name,
        holder.leader.key().name
    );
    let event = Event::normal(&*group.lws, "GroupDisplaced", Action::Delete, note).related(leader);
    let delete = Intent::delete(
        Target::of(Kind::Pod, &leader.meta),
        Precondition::unchanged(&leader.meta),
        Propagation::Foreground,
    );
    builder.push(step(delete).event_on_success(event));
}
