//! Pure decisions of the lws controllers.
//!
//! Everything here is a function of its arguments: no client, no clock, no randomness, no tasks. The shell (`lws`) feeds watch events into a
//! [`cache`], takes keys from the [`queue`], calls `observe` and `plan` of a controller, and performs the plan with a [`run::Run`]; the simulator
//! does the same without a cluster.

#![deny(missing_docs)]

pub mod admission;
mod batch;
pub mod build;
pub mod cache;
pub mod conditions;
pub mod disaggregatedset;
pub mod dry_run;
pub mod gang;
mod gate;
pub mod group;
pub mod guard;
pub mod identity;
pub mod intent;
pub mod leaderworkerset;
pub mod lease;
pub mod membership;
pub mod model;
pub mod notice;
pub mod ownership;
pub mod proxy;
pub mod queue;
pub mod restart_counts;
mod revision;
pub mod run;
pub mod unsupported;
mod version;
