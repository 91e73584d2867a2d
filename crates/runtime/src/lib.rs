//! The controller runtime, as state machines without I/O.
//!
//! The manager drives these types against an API server, and the simulator (`testing/sim`) drives
//! the same types against a fake one. Start with [`Runtime`]; `docs/design/runtime.md` explains the
//! design.
//!
//! A `now` of type [`Duration`](std::time::Duration) is monotonic time since the process started.
//!
//! lws uses the watches of kube, but not its `Controller` and `Recorder`. A `Controller` skips
//! deleted objects, does not wait for its own writes, is not fair between namespaces, and cannot be
//! simulated step by step. With those types, lws would also lose its bounds on memory and its rate
//! limits.
//!
//! When a controller runs belongs here, and what it decides does not.

#![deny(missing_docs)]

mod driver;
mod errors;
mod expectations;
pub mod fair_queue;
pub mod leader_election;
mod reconcile;
#[cfg(feature = "watch")]
pub mod watch;
pub mod workqueue;

pub use driver::{COOLDOWN, Config, Controller, Dequeued, Runtime};
pub use errors::{api_status, error_chain, with_address};
pub use reconcile::{
    Completed, NextAction, Observed, Planned, Reconcile, ReconcileOutcome, Snapshot,
};

/// The `timeoutSeconds` of each watch request.
///
/// If no object of a kind changes, its watch receives nothing, not even bookmarks. The watch must
/// end before the client or a load balancer mistakes the silence for a dead connection.
pub const WATCH_TIMEOUT_SECONDS: u32 = 90;
