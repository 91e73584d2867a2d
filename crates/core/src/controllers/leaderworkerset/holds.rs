//! The part of a LeaderWorkerSet (LWS) in its [holds](crate::controllers::node_hold).
//!
//! `start` reserves the nodes of the groups that a rollout replaces. `review` assigns each hold to
//! a successor or ends it, and `writes` carries that out. `restore` brings back the
//! placeholders that have given way to another successor.

pub(super) mod restore;
pub(super) mod review;
pub(super) mod start;
#[cfg(test)]
mod tests;
pub(super) mod writes;
