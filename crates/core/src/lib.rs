//! The logic of the lws controllers and webhooks, without I/O.
//!
//! Nothing in this crate uses a client, a clock, randomness or tasks. The manager binary and the
//! cluster simulator (`crates/sim`) supply those, and both drive the controllers through
//! [`runtime`].
//!
//! The modules form layers. Each imports only from the modules above it in this table. "Upstream's
//! API" is the behavior of LeaderWorkerSet and DisaggregatedSet without any policy of lws.
//!
//! | Module | Implements | Content |
//! |---|---|---|
//! | [`model`] | Shared | The objects as they are cached |
//! | [`plan`] | Shared | Writes and events as data, and their executor |
//! | [`cache`] | Shared | The watched objects, with indexes |
//! | `revision`, [`resources`] | Upstream's API | Template hashes, and the desired objects |
//! | [`status`] | Shared | Conditions, rollout progress, revision history and template checks |
//! | [`policies`] | The policies of lws | Capacity, faulty nodes and node drains |
//! | [`gang_scheduling`] | Upstream's API | The objects for a gang scheduler |
//! | [`admission`] | Upstream's API | Defaulting, validation and pod mutation |
//! | [`controllers`] | Upstream's API | From a snapshot to a plan and a status, without `admission` |
//! | [`restart`] | The kubectl plugin | Whether applying a manifest starts a rollout |
//! | [`runtime`] | Shared | Work queues, the reconcile driver and leader election |
//!
//! `ARCHITECTURE.md` gives a reading path, and lists the places where each policy attaches.

#![deny(missing_docs)]

pub mod admission;
pub mod cache;
pub mod controllers;
pub mod gang_scheduling;
pub mod model;
pub mod plan;
pub mod policies;
pub mod resources;
pub mod restart;
mod revision;
pub mod runtime;
pub mod status;
#[cfg(test)]
mod testing;
