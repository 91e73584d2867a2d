//! The results of executing a plan, from which statuses and retries are derived.

use std::sync::Arc;
use std::time::Duration;

use lws_model::{Target, Uid};
use serde_json::Value;

use crate::denial::ApiDenial;
use crate::events::Event;
use crate::{OnError, Step};

/// The category of a failed request, which determines how it is retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ErrorKind {
    /// The object does not exist.
    NotFound,
    /// A UID or resourceVersion precondition failed.
    Conflict,
    /// A create found the name taken.
    AlreadyExists,
    /// Validation, admission or authorization rejected the request.
    Rejected,
    /// Too many requests.
    Throttled,
    /// A timeout, or a transport or server error. The write may have been committed.
    Unknown,
    /// The namespace is being deleted.
    NamespaceTerminating,
}

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The category, which selects the retry delay.
    pub kind: ErrorKind,
    /// The text from the API server or the client, for logs, events and conditions.
    pub message: String,
    /// The delay that the server requested with `Retry-After`, if any.
    pub retry_after: Option<Duration>,
}

/// A write that the cache must observe before the same set or group is reconciled again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written {
    /// The kind and name under which the cache stores the object.
    pub target: Target,
    /// The UID of the written object, which distinguishes it from a later object of the same name.
    pub uid: Uid,
    /// What the cache must show once it has observed the write.
    pub expectation: Expectation,
}

/// The cache state that shows that a write has been observed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expectation {
    /// The cache has this resourceVersion of the object, or a newer one.
    Version(Arc<str>),
    /// The cached object has a deletion timestamp, or no object has its UID.
    Deleted,
    /// The cache has any resourceVersion except this one, which caused a conflict.
    NotVersion(Arc<str>),
}

/// The result of executing a list of steps.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct Outcome {
    /// The writes that the cache must observe before the next reconcile.
    pub written: Vec<Written>,
    /// Events to post.
    pub events: Vec<Event>,
    /// The result of each step, in the order of the steps.
    pub results: Vec<StepResult>,
    /// The first failure, whose message starts with the [`Step::context`].
    pub failure: Option<Failure>,
    /// Whether a write conflicted because the cache was stale.
    pub conflict: bool,
    /// Whether the reconcile was aborted, in which case no status is written.
    pub aborted: bool,
}

impl Outcome {
    /// Returns whether the steps ran without a failure, a conflict or an abort. Failures of
    /// optional steps do not count.
    pub fn is_complete(&self) -> bool {
        self.failure.is_none() && !self.conflict && !self.aborted
    }

    /// Pairs each of the executed `steps` with its result.
    pub fn results_of<'a>(
        &'a self,
        steps: &'a [Step],
    ) -> impl Iterator<Item = (&'a Step, &'a StepResult)> {
        steps.iter().zip(&self.results)
    }

    /// Returns the step that caused [`Self::failure`]: the first one that failed and is not
    /// optional.
    pub fn first_failed<'a>(&'a self, steps: &'a [Step]) -> Option<&'a Step> {
        self.results_of(steps)
            .find(|(step, result)| result.error().is_some() && step.on_error != OnError::Tolerate)
            .map(|(step, _)| step)
    }
}

/// The result of one step.
#[derive(Clone, Debug, PartialEq)]
pub enum StepResult {
    /// The step was not reached, or ended without effect and without an error: for example, it
    /// conflicted, or the object to delete was already gone.
    Skipped,
    /// The request succeeded with this response, which is null for a verification and a dry run.
    Performed(Value),
    /// A create found that this object already existed, and accepted it. The object may differ from
    /// the desired one.
    Found(Value),
    /// The API server refused the request for this reason, with this message.
    Rejected(ApiDenial, String),
    /// The step failed for another reason, with this message. The write may still have been stored.
    Failed(String),
}

impl StepResult {
    /// Returns the object that the step wrote or accepted.
    pub fn response(&self) -> Option<&Value> {
        match self {
            Self::Performed(object) | Self::Found(object) => Some(object),
            Self::Skipped | Self::Rejected(..) | Self::Failed(_) => None,
        }
    }

    /// Returns the resourceVersion of [`Self::response`].
    pub fn resource_version(&self) -> Option<&str> {
        self.response()?
            .pointer("/metadata/resourceVersion")?
            .as_str()
    }

    /// Returns the error message of a failed step.
    pub fn error(&self) -> Option<&str> {
        match self {
            Self::Rejected(_, message) | Self::Failed(message) => Some(message),
            Self::Skipped | Self::Performed(_) | Self::Found(_) => None,
        }
    }

    /// Returns the reason for which the API server refused the step, if it did.
    pub fn denial(&self) -> Option<ApiDenial> {
        match self {
            Self::Rejected(denial, _) => Some(*denial),
            Self::Skipped | Self::Performed(_) | Self::Found(_) | Self::Failed(_) => None,
        }
    }
}
