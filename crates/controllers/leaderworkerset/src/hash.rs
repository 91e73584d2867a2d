//! Reconciles a LeaderWorkerSet with `groupIdentity: Hash`, whose leaders run in a Deployment.
//!
//! Groups have no order, and the Deployment scales and updates them. This module never deletes a
//! leader. Start at [`verdict`], which combines five decisions:
//!
//! - [`baseline`]: how many groups the Deployment must keep available.
//! - [`min_ready`]: when the Deployment may count a new group as available.
//! - [`replacement`]: which new leaders may be scheduled.
//! - [`restart_counts`]: which restart counts new leaders inherit.
//! - [`stopped`]: which revision is scaled while the rollout is paused or past its deadline.
//!
//! A rollout does not scale the ReplicaSets directly. Upstream's API requires a Deployment, and
//! even a paused Deployment redistributes replicas between its ReplicaSets.

pub(crate) mod baseline;
mod min_ready;
mod replacement;
pub(super) mod restart_counts;
pub(super) mod status;
mod stopped;
pub(super) mod verdict;

#[cfg(test)]
mod tests;
