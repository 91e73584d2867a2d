//! The group controller, which reconciles one leader pod and its workers.
//!
//! It creates the group's Service, PodGroups and worker StatefulSet. It recreates a failed group by
//! deleting the leader, which the leader StatefulSet or ReplicaSet then replaces. How many groups
//! run, and on which revision, is up to the LeaderWorkerSet controller.
//!
//! A reconcile has three parts: [`observe`] takes a snapshot from the cache, `verdict` decides what
//! the group needs, and [`plan`] turns that verdict into writes.
//!
//! To learn why and how a group is recreated, read these modules in order:
//!
//! 1. `verdict`, whose `assess_live` lists every reason.
//! 2. `detect` finds the pod that restarted, was deleted or missed a deadline. If many groups miss
//!    a deadline together, `pacing` spreads out their recreations.
//! 3. `node_loss` finds the pod whose node is lost.
//! 4. `respond` applies `maxGroupRestarts` and `restartBackoff`. `rejection` handles pods that a
//!    kubelet refuses to run, and `leader_exit` handles leaders that a kubelet evicts.
//! 5. `blame` counts a crash or a missed deadline against the group's nodes.
//! 6. `recreate` deletes the group's pods, through [`lws_policies::removal`].
//!
//! The other modules are:
//!
//! - `rules` selects the action of `failurePolicy` for a failure.
//! - `exhausted` stops a group that may not be recreated again.
//! - `sync` updates a group that is not recreated, including its `children` and `readiness_gate`.
//! - `held_by_finalizer` finishes a deletion that another program's finalizer blocks.
//! - `snapshot`, `context`, `failure` and `steps` contain shared types and helpers.
//!
//! See `docs/design/failure-handling.md`.
//!
//! A failed group gets new pods instead of restarted containers. A restart in place would only keep
//! files such as model weights, which a cache on a volume keeps too.

#![deny(missing_docs)]

mod blame;
mod children;
mod context;
mod detect;
mod exhausted;
mod failure;
mod held_by_finalizer;
mod leader_exit;
mod node_loss;
mod pacing;
mod readiness_gate;
mod reconcile;
mod recreate;
mod rejection;
mod respond;
mod rules;
mod snapshot;
mod steps;
mod sync;
mod verdict;

#[cfg(test)]
mod tests;

pub use self::reconcile::{GroupPlan, plan};
pub use self::respond::remaining_backoff;
pub use self::snapshot::{GroupSnapshot, observe};
