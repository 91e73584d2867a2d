//! Defines [`Reason`], the explanation of why a set, group or pod is not ready.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_model::Cause;
use lws_plan::denial::lasting_reason;
use lws_status::conditions::FAILED_CREATE;
use serde::Serialize;

/// Why a set, group or pod is not ready. It is serialized as its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Reason {
    pub text: String,
    /// The key that identifies reasons with the same cause, which are shown once. If it is `None`,
    /// the text is the key.
    #[serde(skip)]
    origin: Option<Origin>,
}

/// The key by which equal reasons are merged.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    Pod(Cause),
    /// The API server rejected a pod or workload. Holds its message without the pod's name (see
    /// [`lasting_reason`]), so that the same rejection of several pods is shown once.
    Denial(String),
    /// A condition with this reason and message.
    Condition(String, String),
    /// The text of the reason, without the name of the affected object.
    Text(String),
}

impl<T: Into<String>> From<T> for Reason {
    fn from(text: T) -> Self {
        let text = text.into();
        Self { text, origin: None }
    }
}

impl Reason {
    /// Creates the reason of a pod with this `cause`.
    pub fn of_pod(cause: Cause, text: String) -> Self {
        let origin = Some(Origin::Pod(cause));
        Self { text, origin }
    }

    /// Creates the reason `<what>: <message>` from the message of a `FailedCreate` event.
    pub fn of_denial(what: &str, message: &str) -> Self {
        let origin = Some(Origin::Denial(lasting_reason(message)));
        let text = format!("{what}: {message}");
        Self { text, origin }
    }

    /// Creates a reason that repeats the message of `condition`.
    pub fn of_condition(condition: &Condition) -> Self {
        let text = condition.message.clone();
        let origin = Some(Origin::Condition(condition.reason.clone(), text.clone()));
        Self { text, origin }
    }

    /// Returns whether this reason, reported by a child LeaderWorkerSet, already explains a
    /// `condition` of its DisaggregatedSet.
    pub fn explains(&self, condition: &Condition) -> bool {
        match &self.origin {
            Some(Origin::Condition(reason, _)) => *reason == condition.reason,
            Some(Origin::Denial(_)) => condition.reason == FAILED_CREATE,
            Some(Origin::Pod(_) | Origin::Text(_)) | None => false,
        }
    }

    pub(super) fn origin(&self, subject: &str) -> Origin {
        let text = || Origin::Text(self.text.replace(subject, ""));
        self.origin.clone().unwrap_or_else(text)
    }
}
