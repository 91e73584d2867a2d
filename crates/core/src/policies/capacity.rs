//! Observes which groups lack room, and in which nodes.
//!
//! | Question | Answered by |
//! |---|---|
//! | Does this group lack room, since when, and why? | [`Shortage`] |
//! | Which groups of this set do? | [`Shortages`] |
//! | Has this role room for none of its groups? | [`UnscheduledRole`] |
//! | Which nodes could its pods use, and who else wants them? | [`Pool`] |
//! | Which group has such nodes, and cannot serve? | [`NonServingGroup`] |
//! | Does a new revision give way to the old one? | [`StableRevision`], [`has_unusable_role`] |
//!
//! This layer only answers these questions, and writes nothing. Rollouts, drains and the
//! [capacity controller](crate::controllers::capacity) act on the answers. See
//! `docs/design/capacity.md`.

pub(crate) mod node_pool;
mod pool;
mod precedence;
mod shortage;
mod stable;

pub use self::pool::{Pool, competing_peers};
pub use self::precedence::{CapacityDemand, NonServingGroup, cannot_serve};
pub use self::shortage::{Lack, Shortage, Shortages, UnscheduledRole};
pub use self::stable::{
    StableRevision, follows_failure_of, has_unusable_role, is_stalled, old_group_lacks_capacity_at,
    protects_old_groups,
};

#[cfg(test)]
mod tests;
