//! The controller of DisaggregatedSets (reconcile-disaggregatedset).
//!
//! [`observe`] takes a set from the cache, [`plan`] says what to write, [`report`] what follows from how that went.

pub mod children;
mod claims;
mod events;
pub mod max_unavailable;
mod plan;
pub mod planner;
pub mod readiness;
pub mod revision;
pub mod scalers;
pub mod slice;
mod snapshot;
mod status;
mod status_builder;
pub mod sub_roles;
pub mod targets;

pub use plan::{SetPlan, plan};
pub use snapshot::{Snapshot, observe};
pub(crate) use snapshot::{capture, resolve_target};
pub use status::report;

#[cfg(test)]
pub(crate) mod tests;
