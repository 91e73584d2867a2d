//! The controllers, and the helper modules that they share.
//!
//! In each controller, `observe` takes a snapshot of the cache and `plan` decides the writes. For a
//! LeaderWorkerSet or DisaggregatedSet, `plan_status` then derives the status from the outcome of
//! those writes.
//!
//! No controller imports from another. Code that several controllers need is in a helper module.

pub mod awaited_domain;
pub mod capacity;
mod claim_retention;
pub mod compute_domain;
pub mod disaggregatedset;
pub mod group;
mod hash_leaders;
pub mod leaderworkerset;
mod pending_groups;
mod removal;
mod stored_revisions;
#[cfg(test)]
mod tests;

pub use self::removal::counted_recreations;
