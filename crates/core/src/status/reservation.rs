//! The condition that reserves free capacity for one group.
//!
//! The new groups of a rollout can divide the room of an old group among themselves, so that none
//! of them is complete and no further old group may go. A *reservation* ends that deadlock. While
//! it lasts, the other incomplete groups are deleted, and the pod webhook denies their new leaders.
//! A scheduling gate would not be enough, because a gated pod counts against a ResourceQuota.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};

use crate::cache::Cache;
use crate::model::Lws;
use crate::status::conditions::find_true;

/// The condition of the LeaderWorkerSet whose group holds the reservation.
pub const CAPACITY_RESERVED: &str = "CapacityReserved";

/// The age at which a reservation is void, even if no controller has ended it.
const MAX_AGE: SignedDuration = SignedDuration::from_mins(10);

/// Returns the time since which a group of `lws` holds a reservation.
pub(crate) fn held_since(lws: &Lws, now: Timestamp) -> Option<Timestamp> {
    let condition = find_true(&lws.status.conditions, CAPACITY_RESERVED)?;
    let since = condition.last_transition_time.0;
    if lws.meta.is_terminating() || now.duration_since(since).abs() >= MAX_AGE {
        return None;
    }
    Some(since)
}

/// Returns the *peers* of `lws`, to which a reservation applies: all children of its
/// DisaggregatedSet, or else only itself.
pub(crate) fn peers<'a>(lws: &'a Arc<Lws>, cache: &'a Cache) -> Vec<&'a Arc<Lws>> {
    let (Some(ds), Some(owner)) = (lws.meta.ds_key(), &lws.meta.controller_ref) else {
        return vec![lws];
    };
    cache
        .children_of(&ds)
        .filter(|child| child.meta.is_controlled_by(&owner.uid))
        .collect()
}
