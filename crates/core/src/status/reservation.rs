//! The condition that reserves free capacity for one group.
//!
//! The new groups of a rollout can divide the room of an old group among themselves, so that none
//! of them is complete and no further old group may go. A *reservation* ends that deadlock. While
//! it lasts, the other incomplete groups are deleted, and the pod webhook denies their new leaders.
//! A scheduling gate would not be enough, because a gated pod counts against a ResourceQuota.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::cache::Cache;
use crate::model::Lws;

/// The condition of the LeaderWorkerSet whose group holds the reservation.
///
/// It is `Unknown` while the other groups are removed, and `True` once their room is free. Nothing
/// else records when their last pod exited, which can take seconds or the whole grace period.
pub const CAPACITY_RESERVED: &str = "CapacityReserved";

/// The age at which the condition is void, even if no controller has changed it.
const MAX_AGE: SignedDuration = SignedDuration::from_mins(10);

/// Returns the condition unless it is false.
pub fn unfinished(conditions: &[Condition]) -> Option<&Condition> {
    conditions
        .iter()
        .find(|condition| condition.type_ == CAPACITY_RESERVED && condition.status != "False")
}

/// Returns the time of the condition's last transition while a group of `lws` holds a reservation.
pub(crate) fn reserved_since(lws: &Lws, now: Timestamp) -> Option<Timestamp> {
    let since = unfinished(&lws.status.conditions)?.last_transition_time.0;
    if lws.meta.is_terminating() || now.duration_since(since).abs() >= MAX_AGE {
        return None;
    }
    Some(since)
}

/// Returns the *peers* of `lws`, to which a reservation applies: all children of its
/// DisaggregatedSet, or else only itself.
pub(crate) fn peers<'a>(lws: &'a Arc<Lws>, cache: &'a Cache) -> Vec<&'a Arc<Lws>> {
    if lws.meta.ds_key().is_none() || lws.meta.controller_ref.is_none() {
        return vec![lws];
    }
    cache.siblings_of(lws).collect()
}
