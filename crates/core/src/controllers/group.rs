//! The group controller, which reconciles one leader pod and its workers.
//!
//! It creates the group's Service, PodGroups and worker StatefulSet, and recreates a failed group
//! by deleting the leader, which the leader StatefulSet or ReplicaSet then replaces.
//!
//! A reconcile has three parts: [`observe`] takes a snapshot from the cache, `verdict` decides what
//! the group needs, and [`plan`] turns that verdict into writes. See
//! `docs/design/failure-handling.md`.

mod backoff;
mod children;
mod context;
mod deadlines;
mod detect;
mod exhausted;
mod node_loss;
mod readiness_gate;
mod recent_failure;
mod reconcile;
mod recorded_failure;
mod recreate;
mod respond;
mod rules;
mod snapshot;
mod steps;
mod timers;
mod verdict;
mod worker_uids;

#[cfg(test)]
mod tests;

pub use self::backoff::remaining_backoff;
pub use self::reconcile::{GroupPlan, plan};
pub use self::snapshot::{GroupSnapshot, observe};
