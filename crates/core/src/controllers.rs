//! The three controllers.
//!
//! In each, `snapshot` reads the cache, `plan` decides the writes, and `status` derives the status.
//!
//! No controller imports from another. What several of them need is in the other modules here.

mod claim_retention;
pub mod disaggregatedset;
pub mod disruption;
pub mod group;
mod hash_leaders;
pub mod leaderworkerset;
mod stored_revisions;
#[cfg(test)]
mod tests;
