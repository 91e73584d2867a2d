//! The DisaggregatedSet controller.
//!
//! It manages one [child](children::DsChild) LeaderWorkerSet per slice, revision and role. It
//! scales them, and leaves their groups to the LeaderWorkerSet controller.
//!
//! [`observe`] takes a snapshot of the cache, [`plan()`] decides the writes, and [`plan_status`]
//! derives the status from their outcome. See `docs/design/disaggregatedset.md` for examples.
//!
//! # Reading order
//!
//! To follow one reconcile:
//!
//! 1. `reconcile.rs` lists all writes in order.
//! 2. `snapshot.rs` reads the cache, and `readiness.rs` counts the ready groups.
//! 3. `verdict.rs` decides. `revision/` names the target (new) revision, `targets.rs` and
//!    `scalers.rs` give the desired replicas, and `slice/` chooses the actions for each slice.
//! 4. `writes.rs` turns the decisions into API writes, and `status.rs` reports the result.
//!
//! To predict the next step of a rollout, once `slice/rollout.rs` has created the new children:
//!
//! 1. `planner/state.rs`: the counts that go in and come out.
//! 2. `planner/attempts.rs`: the steps that are tried, in order, and the limits that each relaxes.
//! 3. `planner/step.rs`: the change that each attempt proposes.
//! 4. `planner/role_bounds.rs`: the fewest and the most groups of each role.
//! 5. `planner/retire.rs`: how far an old revision shrinks, and whether its unready groups stay.
//! 6. `planner/scale_up.rs`: how far the new revision grows.
//! 7. `planner/window.rs`: the proportion between the roles.
//! 8. `planner/rename.rs`: the pairing of removed roles with added ones.
//!
//! `rollout.rs` says whether the rollout is held. `slice/concurrency.rs` decides which slices stop,
//! and `planner/stopped.rs` scales those slices. `canary.rs` reports a canary that holds a rollout.
//!
//! `priority.rs` decides which old roles keep their capacity.
//!
//! `sub_roles/` and `scale_delay.rs` matter only for roles that have sub-roles.

#![deny(missing_docs)]

mod canary;
pub mod children;
mod claims;
mod events;
pub mod max_unavailable;
mod output;
pub mod planner;
mod priority;
pub mod readiness;
mod reconcile;
mod replicas;
pub mod revision;
mod rollout;
mod scale_delay;
pub mod scalers;
mod services;
pub mod slice;
mod snapshot;
mod status;
pub mod sub_roles;
pub mod targets;
mod timing;
mod verdict;
mod writes;

pub use output::DsPlan;
pub use reconcile::plan;
pub use scale_delay::ScaleDelays;
pub use snapshot::{DsSnapshot, capture, observe, resolve_target};
pub use status::plan_status;

#[cfg(test)]
pub(crate) mod tests;
