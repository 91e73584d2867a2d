//! The group controller, which reconciles one leader pod and its workers.
//!
//! It creates the group's Service, PodGroups and worker StatefulSet, and recreates a failed group
//! by deleting the leader, which the leader StatefulSet or ReplicaSet then replaces.
//!
//! A reconcile has three parts: [`observe`] takes a snapshot from the cache, `verdict` decides what
//! the group needs, and [`plan`] turns that verdict into writes.
//!
//! To learn why and how a group is recreated, read these modules in order:
//!
//! 1. `verdict`, whose `assess_live` lists every reason.
//! 2. `detect` finds the pod that restarted, was deleted or exceeded a deadline. `pacing` keeps
//!    groups that miss a deadline together from being recreated together.
//! 3. `node_loss` finds the pod whose node is lost.
//! 4. `respond` applies `maxGroupRestarts` and `restartBackoff`, with `rejection` for the pods that
//!    a kubelet refuses to run, and `leader_exit` for the leaders that it evicts.
//! 5. `blame` counts a crash or a missed deadline against the nodes of the group.
//! 6. `recreate` takes the group down, through the shared module `removal`.
//!
//! `rules` selects the action of `failurePolicy` for a failure, and `exhausted` handles a group
//! that may not be recreated. `sync` updates a group that keeps its pods, including its `children`
//! and its `readiness_gate`. `held_by_finalizer` finishes a deletion that a finalizer of another
//! program stalls. `snapshot`, `context`, `failure` and `steps` hold what these modules share. See
//! `docs/design/failure-handling.md`.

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
