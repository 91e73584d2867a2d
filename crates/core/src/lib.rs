//! The logic of the lws controllers and webhooks, without I/O.
//!
//! Nothing in this crate uses a client, a clock, randomness or tasks. The manager and the simulator
//! supply those, and both drive the controllers through [`runtime`].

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
pub mod identity;
pub mod intent;
pub mod leaderworkerset;
pub mod membership;
pub mod model;
pub mod notice;
pub mod outcome;
pub mod ownership;
pub mod proxy;
pub mod restart_counts;
mod revision;
pub mod runtime;
pub mod unsupported;
mod version;
