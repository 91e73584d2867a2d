//! Reconciles a LeaderWorkerSet with `groupIdentity: Hash`, whose leaders run in a Deployment.
//!
//! Groups have no order, and the Deployment scales and updates them. This module never deletes a
//! leader. It decides which new leaders may be scheduled ([`replacement`]), which restart counts
//! they inherit ([`restart_counts`]), and what the [`status`] reports.

pub(crate) mod baseline;
mod leaders;
mod min_ready;
mod plan;
mod replacement;
mod restart_counts;
mod status;

pub(crate) use leaders::{is_replaced, is_surplus};
pub(super) use plan::{HashPlanner, HashStatusInput};
pub(super) use status::summarize;

#[cfg(test)]
mod tests;
