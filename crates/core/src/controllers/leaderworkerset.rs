//! The controller of LeaderWorkerSets (reconcile-ordinal sections 3 to 7, 10 and 11; reconcile-hash).
//!
//! [`observe`] takes a set from the cache, [`plan`] says what to write, [`report`] what follows from how that went. What differs by identity is in
//! `ordinal` with `rollout` and `groups`, and in `hash`; what a gang scheduler needs before there are leaders is in `scheduling`.

mod adoption;
pub(crate) mod claims;
mod events;
pub(crate) mod groups;
pub(crate) mod hash;
mod health;
pub(crate) mod leader_workload;
pub(crate) mod ordinal;
mod plan;
pub(crate) mod plan_builder;
pub mod revision;
pub mod rollout;
mod scheduling;
mod snapshot;
mod status;
mod status_builder;
mod template_check;

pub use health::{CreateFailure, incomplete_owners};
pub use leader_workload::Applied;
pub use plan::{SetPlan, plan};
pub use snapshot::{Snapshot, observe};
pub use status::{Report, report};

#[cfg(test)]
pub(crate) mod tests;
