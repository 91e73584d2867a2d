//! The capacity controller, which applies `capacityPolicy`. See `docs/design/capacity.md`.
//!
//! It reconciles a whole namespace at once, because the partially scheduled groups of all sets
//! there compete for the same nodes. It writes only status fields. The other controllers and the
//! pod webhook act on those fields.
//!
//! # Reading order
//!
//! 1. `verdict` reads the `snapshot`, and chooses a group to delete in order to reclaim its
//!    capacity.
//! 2. `reclaims` turns that verdict into `status.reclaims` of each set.
//! 3. `failure_expiry` removes old node failures, and reports the nodes that new pods avoid.
//! 4. `reconcile` builds the writes.

#![deny(missing_docs)]

mod failure_expiry;
mod reclaims;
mod reconcile;
mod snapshot;
mod verdict;

pub use self::reconcile::plan;
pub use self::snapshot::{CapacitySnapshot, observe};
