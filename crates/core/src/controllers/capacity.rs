//! The capacity controller, which applies `capacityPolicy`. See `docs/design/capacity.md`.
//!
//! Its key is a namespace, because the partial groups of all sets in a namespace compete for the
//! same nodes. It writes only status fields, on which the other controllers and the pod webhook
//! act.
//!
//! # Reading order
//!
//! 1. `verdict` chooses the group that gives up its nodes, from the `snapshot`.
//! 2. `reclaims` turns that verdict into the status of each set.
//! 3. `failure_expiry` removes node failures, and reports the nodes that new pods avoid.
//! 4. `reconcile` builds the writes.

mod failure_expiry;
mod reclaims;
mod reconcile;
mod snapshot;
mod verdict;

pub use self::reconcile::plan;
pub use self::snapshot::{CapacitySnapshot, observe};
