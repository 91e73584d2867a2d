//! The LeaderWorkerSet (LWS) controller.
//!
//! A reconcile has three pure stages: [`observe`] takes a snapshot from the cache, [`plan()`]
//! returns the writes, and [`plan_status`] derives the status and cleanup from their outcome.
//!
//! The controller manages revisions, the shared Service and the *leader workload*, which runs the
//! leader pods: a StatefulSet for `groupIdentity: Ordinal` (modules `ordinal` and `rollout`), or a
//! Deployment for `groupIdentity: Hash` (module `hash`). The group controller creates the workers
//! of each leader. See `docs/design/rollouts.md`.

mod adoption;
mod availability;
pub(crate) mod claims;
mod events;
pub(crate) mod groups;
pub(crate) mod hash;
mod health;
pub mod history;
pub(crate) mod leader_workload;
mod node_loss;
pub(crate) mod ordinal;
mod plan;
pub(crate) mod plan_builder;
mod progress;
mod results;
pub mod revision;
mod rollback;
pub mod rollout;
mod scheduling;
mod snapshot;
mod status;
mod status_builder;
mod template_check;

pub use health::{CreateFailure, incomplete_owners};
pub use leader_workload::Applied;
pub use plan::{LwsPlan, plan};
pub use snapshot::{Snapshot, observe};
pub use status::{StatusPlan, plan_status};

#[cfg(test)]
pub(crate) mod tests;
