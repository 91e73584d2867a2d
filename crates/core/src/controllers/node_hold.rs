//! Keeps the nodes of a replaced group for its replacement: `capacityPolicy.holdNodesSeconds`.
//!
//! A *hold* is an entry of `status.nodeHolds`. It lists the node of each *rank* (worker index) of
//! the *predecessor*, the group that is replaced. It has these stages:
//!
//! 1. Whichever controller is about to remove the predecessor records the hold and creates a
//!    [placeholder](crate::model::Pod::placeholder_for) on each node (`reserve`).
//! 2. The LeaderWorkerSet controller assigns the hold to a leader whose group needs nodes. That
//!    leader *claims* it, and its group is the *successor*.
//! 3. Each pod of the successor is nominated to the node of its rank, the placeholder is deleted,
//!    and the pod's gate is removed, in that order. This is the *handover*.
//! 4. The LeaderWorkerSet controller ends the hold, at the latest when its time is up.
//!
//! Every write but the removal of a gate is optional: if it fails, the group is replaced as it
//! would be without the policy. See `docs/design/capacity.md`.

mod neighbors;
mod observed;
mod reserve;
pub(super) mod steps;

use std::time::Duration;

pub(super) use self::neighbors::waits_its_turn;
pub use self::observed::NodeHolds;
pub(super) use self::observed::{
    HeldRank, ObservedHold, can_claim, has_surge, is_live, is_unplaced, other_revisions,
};
pub(super) use self::reserve::{Departure, NewHold, NewPlaceholder};

/// The interval at which a hold is checked again. It depends on the time, on nodes and on the pods
/// of other sets, and lasts only while a group is replaced.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);
