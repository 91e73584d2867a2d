//! The LeaderWorkerSet (LWS) controller.
//!
//! It manages the ControllerRevisions, the shared Service and the StatefulSet or Deployment that
//! runs the leader pods. The group controller creates the workers of each leader. See
//! `docs/design/rollouts.md`.
//!
//! A reconcile has three pure stages: [`observe`] takes a snapshot from the cache, [`plan()`]
//! returns the writes, and [`plan_status`] derives the status and cleanup from their outcome.
//!
//! # Reading order
//!
//! 1. `verdict` makes every decision of a reconcile, and `reconcile` turns them into writes.
//! 2. `snapshot` is the input. `context` adds what all decisions derive from it, above all the
//!    [`limits`] and the current revision, which [`revisions`] selects.
//! 3. [`ordinal`] and `hash` decide how far a rollout advances, one for each `groupIdentity`.
//!    `stop` tells both whether it is paused or has missed its deadline, and `parking` keeps it
//!    so at 0 replicas.
//! 4. Both identities share `ownership`, `claims`, `template_check`, `scheduling` and
//!    `workload_verdict`, and the writes in `children`. `create_retry` acts only while pods are
//!    rejected. `stored_template` and `overruled` deal with what other clients and webhooks do to
//!    the leader workload.
//! 5. `start` decides which gated leaders may start, with the `start_order` of a rollout.
//!    `yielding` chooses the partial groups that give up their nodes.
//! 6. `status` reports the result, from the `output` of planning and a `summary` of the groups.
//!    `missing_pods` finds the pods that a ResourceQuota keeps out, if no event reports them.
//!
//! [`history`] serves `kubectl lws rollout history` and `undo`, and takes no part in a reconcile.

mod children;
mod claims;
mod compute_domains;
pub(crate) mod context;
mod create_retry;
mod events;
pub(crate) mod hash;
pub mod history;
pub(crate) mod leader_workload;
pub mod limits;
mod missing_pods;
pub mod ordinal;
mod output;
mod overruled;
mod ownership;
mod parking;
mod reconcile;
mod restart_counts;
pub mod revisions;
mod scheduling;
mod snapshot;
mod start;
mod start_order;
mod status;
mod steps;
mod stop;
mod stop_cause;
mod stored_template;
mod summary;
mod template_check;
mod verdict;
mod workload_verdict;
mod yielding;

pub use leader_workload::{Applied, Overruled, TemplateHashes};
pub use missing_pods::MissingPods;
pub use output::LwsPlan;
pub use reconcile::plan;
pub use snapshot::{CreateFailure, LwsSnapshot, ReportedWrite, observe};
pub use start_order::LeaderDenial;
pub use status::health::incomplete_owners;
pub use status::{StatusPlan, plan_status};

#[cfg(test)]
pub(crate) mod tests;
