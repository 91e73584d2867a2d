//! The output of a controller: an ordered list of writes and events, as data.
//!
//! Controllers perform no I/O. They return a [`Plan`], whose [`Step`]s the [`executor`] turns into
//! API requests. The process can stop after any step, so every prefix of a plan must be safe.
//!
//! This crate says how a write is made safe, with preconditions and ownership checks. The
//! controllers decide which writes to make.

#![deny(missing_docs)]

pub mod batch;
pub mod denial;
pub mod dropped_fields;
pub mod events;
pub mod executor;
mod expected_controller;
mod intent;
mod intervention;
pub mod metadata_patch;
pub mod outcome;
pub mod ownership;
pub mod quota;
mod reason;
mod recorded_failure;
mod requirement;
pub mod scheduling_gate;
mod step;

use std::time::Duration;

use lws_model::Target;

use self::denial::ApiDenial;
use self::events::Event;
pub use self::intent::{Intent, OnAlreadyExists, Precondition, Propagation, Subresource};
pub use self::intervention::Intervention;
pub use self::reason::Reason;
pub use self::recorded_failure::RecordedFailure;
pub use self::requirement::Requirement;
pub use self::step::{OnError, Purpose, Step};

/// The writes and events that a controller derived from one snapshot of the cache.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// Writes, in order.
    pub steps: Vec<Step>,
    /// The events to record whether or not the writes succeed.
    pub events: Vec<Event>,
    /// The delay until the next reconcile, unless a watch event arrives first.
    pub requeue_after: Option<Duration>,
    /// Errors found during planning. The first one is reported as the reconcile error.
    pub errors: Vec<PlanError>,
    /// Writes that are needed but cannot be attempted.
    pub blocked_writes: Vec<FailedWrite>,
    /// Log messages about input that was ignored.
    pub warnings: Vec<String>,
}

impl Plan {
    /// Requests another reconcile after at most `delay`, if there is one.
    pub fn requeue(&mut self, delay: impl Into<Option<Duration>>) {
        self.requeue_after = self.requeue_after.into_iter().chain(delay.into()).min();
    }

    /// Returns whether the plan has no writes, events, errors or warnings. This is used only to
    /// skip the cost of a tracing span.
    pub fn is_idle(&self) -> bool {
        self.steps.is_empty()
            && self.events.is_empty()
            && self.errors.is_empty()
            && self.warnings.is_empty()
    }
}

/// A write that failed or could not be attempted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedWrite {
    /// Identifies the write, so that its retries in later reconciles are recognized.
    pub id: WriteId,
    /// The event that reports the failure. Its note does not include `error` yet.
    pub event: Event,
    /// The message of the API server, or the reason why no request was sent.
    pub error: String,
    /// The reason for which the API server rejected the write, if it did.
    pub denial: Option<ApiDenial>,
}

/// Identifies a write across reconciles, regardless of its body and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteId {
    /// What the write is for, which decides how the status reports its failure.
    pub purpose: Purpose,
    /// The kind and name of the written object.
    pub target: Target,
    /// Whether the write creates the object, as opposed to changing or deleting it.
    pub is_create: bool,
}

/// An error found during planning. It is logged, and the object is reconciled again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanError {
    /// The text that is logged as the error of the reconcile.
    pub message: String,
    /// The retry delay, or `None` for exponential backoff.
    pub retry_after: Option<Duration>,
}

impl PlanError {
    /// Creates an error that is retried with the work queue's backoff.
    pub fn new(message: String) -> Self {
        Self {
            message,
            retry_after: None,
        }
    }

    /// Creates an error that is retried after a fixed `delay`, for a problem that only a user can
    /// resolve, such as a name conflict.
    pub fn with_retry_after(message: String, delay: Duration) -> Self {
        Self {
            message,
            retry_after: Some(delay),
        }
    }
}
