//! The logic of the lws controllers and webhooks, without I/O.
//!
//! Nothing in this crate uses a client, a clock, randomness or tasks. The manager binary and the
//! cluster simulator (`crates/sim`) supply those, and both drive the controllers through
//! [`runtime`].
//!
//! Each layer imports only from the layers listed before it:
//!
//! 1. [`model`]: the objects as they are cached
//! 2. [`plan`]: writes and events as data, and their executor
//! 3. [`cache`], `revision`, [`resources`], in this order: observed state, template hashes, desired
//!    objects
//! 4. [`status`]: conditions, rollout progress, revision history and template checks
//! 5. [`capacity`], [`faulty_nodes`]: which groups lack nodes or quota, and which nodes new pods
//!    avoid
//! 6. [`disruption`], [`gang_scheduling`]: node drains, and the objects for a gang scheduler
//! 7. [`admission`]: defaulting, validation and pod mutation
//! 8. [`controllers`]: from a snapshot to a plan and a status. They do not use `admission`
//! 9. [`forecast`]: what a drain, a rollout or a failure would cost
//! 10. [`runtime`]: work queues, the reconcile driver and leader election

#![deny(missing_docs)]

pub mod admission;
pub mod cache;
pub mod controllers;
pub mod forecast;
pub mod gang_scheduling;
pub mod model;
pub mod plan;
pub mod policies;
pub mod resources;
mod revision;
pub mod runtime;
pub mod status;
#[cfg(test)]
mod testing;
