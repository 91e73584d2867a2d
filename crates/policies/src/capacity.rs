//! Observes which groups lack capacity (nodes or quota), and which groups could release it.
//!
//! | Question | Answered by |
//! |---|---|
//! | Does this group lack capacity, since when, and why? | [`Shortage`] |
//! | Which groups of this set lack capacity? | [`Shortages`] |
//! | Does this role wait without any scheduled group? | [`UnscheduledRole`] |
//! | Which nodes could a pod use, and who else needs them? | [`Pool`] |
//! | Which groups occupy capacity, but do not serve? | [`NonServingGroup`] |
//! | Would their capacity be enough for a waiting group? | [`completes`] |
//! | Which of two revisions gets the capacity? | [`priority()`] |
//! | Which template does a set fall back to, and when? | [`StableRevision`], [`has_unusable_role`] |
//!
//! This module writes nothing. Rollouts, drains and the capacity
//! controller act on the answers. See `docs/design/capacity.md`.
//!
//! lws does not reserve a failed group's nodes for its replacement, because one tenant could then
//! block the nodes of another. Pod priority solves most of that problem.

mod amounts;
pub mod node_pool;
mod outage;
pub mod pending_groups;
mod pool;
mod precedence;
mod priority;
mod shortage;
mod stable;

use std::time::Duration;

pub(crate) use self::amounts::PODS;
pub use self::amounts::{Amounts, GroupRequests};
pub use self::outage::{copy_of, is_down, lacks_released_capacity, serving_copies};
pub use self::pool::{Pool, competing_peers, selects_no_node};
pub use self::precedence::{CapacityDemand, NonServingGroup, cannot_serve, completes};
pub use self::priority::{Priority, RevisionRecord, priority};
pub use self::shortage::{Lack, Shortage, Shortages, UnscheduledRole};
pub use self::stable::{
    StableRevision, has_served, has_unusable_role, is_stalled, protects_old_groups, unusable_roles,
};

/// How long lws waits for the scheduler to use free capacity. By default, kube-scheduler retries a
/// pod within 10 seconds.
pub const SETTLE_TIME: Duration = Duration::from_secs(15);

#[cfg(test)]
mod tests;
