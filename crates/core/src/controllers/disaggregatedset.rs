//! The DisaggregatedSet controller.
//!
//! It manages one *child* LeaderWorkerSet per slice, revision and role. [`observe`] takes a
//! snapshot of the cache, [`plan()`] decides the writes, and [`plan_status`] derives the status
//! from their outcome. `docs/design/disaggregatedset.md` has the design and defines its terms.

pub mod children;
mod claims;
mod events;
pub mod history;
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
mod timing;

pub use plan::{DsPlan, plan};
pub use snapshot::{Snapshot, observe};
pub(crate) use snapshot::{capture, resolve_target};
pub use status::plan_status;

#[cfg(test)]
pub(crate) mod tests;
