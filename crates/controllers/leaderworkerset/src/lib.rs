//! The LeaderWorkerSet (LWS) controller.
//!
//! It manages the ControllerRevisions, the shared Service and the StatefulSet or Deployment that
//! runs the leader pods. The group controller creates the workers of each leader. See
//! `docs/design/rollouts.md`.
//!
//! The controller of a group's ComputeDomain is here too, in [`compute_domain`].
//!
//! A reconcile has three pure stages: [`observe`] takes a snapshot from the cache, [`plan()`]
//! returns the writes, and [`plan_status`] derives the status and cleanup from their outcome.
//!
//! Each `groupIdentity` has its own rollout algorithm, because a partition and a Deployment have
//! only the minimum of ready groups in common. The StatefulSet does not always use `OnDelete`,
//! because an old group that fails during a rollout could then not be recreated on its old
//! revision.
//!
//! # Reading order
//!
//! 1. `verdict` makes every decision of a reconcile, and `reconcile` turns them into writes.
//! 2. `snapshot` is the input. `context` adds the rollout [`limits`] and the current revision.
//!    [`template`] selects that revision, or an earlier one to run instead.
//! 3. [`ordinal`] and `hash` decide how far a rollout advances, one for each `groupIdentity`. Both
//!    ask `stop` whether the rollout is paused or past its deadline, and `eviction_surge` how many
//!    groups to add for evictions. `priority` says which old groups give up their capacity, and
//!    `last_group` keeps the set serving.
//! 4. Both identities share `leader_workload`, `ownership`, `scheduling`, `restart_counts` and the
//!    writes in `children`.
//! 5. `start` decides which leaders lose their scheduling gate.
//! 6. `status` reports the result, from the `output` of planning.

#![deny(missing_docs)]

pub mod awaited_domain;
mod children;
pub mod compute_domain;
pub(crate) mod context;
mod events;
pub(crate) mod eviction_surge;
pub(crate) mod hash;
mod last_group;
pub(crate) mod leader_workload;
mod leftover_claims;
pub mod limits;
pub mod ordinal;
mod output;
mod ownership;
mod priority;
mod reconcile;
mod restart;
mod restart_counts;
mod scheduling;
mod snapshot;
mod start;
mod status;
mod steps;
mod stop;
pub mod template;
mod verdict;

pub use leader_workload::missing_pods::MissingPods;
pub use leader_workload::{Applied, MutatedField, TemplateHashes};
pub use leftover_claims::LeftoverClaims;
pub use output::LwsPlan;
pub use reconcile::plan;
pub use restart::differs_from_workload;
pub use snapshot::{CreateFailure, LwsSnapshot, ReportedWrite, observe};
pub use start::order::quota::LeaderDenial;
pub use status::health::incomplete_owners;
pub use status::{StatusPlan, plan_status};

#[cfg(test)]
pub(crate) mod tests;
