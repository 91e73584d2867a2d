//! Finds the reasons that several sets, groups or pods share, so that the text gives each once.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_core::model::Cause;
use lws_core::plan::denial::lasting_reason;
use lws_core::status::conditions::{FAILED_CREATE, name_first_few};
use serde::Serialize;

use super::report::Report;

/// Why a set, group or pod is not ready. It is serialized as its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Reason {
    pub text: String,
    /// Reasons with the same origin are shown once. Without one, their texts must be equal.
    #[serde(skip)]
    origin: Option<Origin>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    Pod(Cause),
    /// The API server rejects an object, for this [`lasting_reason`].
    Denial(String),
    /// A condition with this reason and message.
    Condition(String, String),
    /// A text without the name of its subject.
    Text(String),
}

impl From<String> for Reason {
    fn from(text: String) -> Self {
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

    /// Returns whether this reason in the report of a child covers a `condition` of its parent.
    pub fn explains(&self, condition: &Condition) -> bool {
        match &self.origin {
            Some(Origin::Condition(reason, _)) => *reason == condition.reason,
            Some(Origin::Denial(_)) => condition.reason == FAILED_CREATE,
            Some(Origin::Pod(_) | Origin::Text(_)) | None => false,
        }
    }

    fn origin(&self, subject: &str) -> Origin {
        let text = || Origin::Text(self.text.replace(subject, ""));
        self.origin.clone().unwrap_or_else(text)
    }
}

/// The *subjects* of each cause that has not been printed yet: the names of the sets, groups or
/// pods that it affects.
pub struct Causes(BTreeMap<Origin, Vec<String>>);

impl Causes {
    /// Collects the reasons of `reports`.
    pub fn of(reports: &[Report]) -> Self {
        let mut causes: BTreeMap<Origin, Vec<String>> = BTreeMap::new();
        let mut add = |cause: Origin, subject: &str| {
            causes.entry(cause).or_default().push(subject.to_owned());
        };
        for report in reports {
            let set = &report.summary.name;
            for reason in &report.reasons {
                add(reason.origin(set), set);
            }
            for group in &report.groups {
                let title = group.title();
                // Several sets can each have a group 0.
                let subject = match reports {
                    [_] => title.clone(),
                    _ => format!("{title} of {set}"),
                };
                for reason in &group.reasons {
                    add(reason.origin(&title), &subject);
                }
                for pod in &group.pods {
                    if let Some(reason) = &pod.reason {
                        add(reason.origin(&pod.name), &pod.name);
                    }
                }
            }
        }
        Self(causes)
    }

    /// Returns `reason` and its other subjects, or `None` if its cause was taken before.
    pub fn take(&mut self, subject: &str, reason: &Reason) -> Option<String> {
        let subjects = self.0.remove(&reason.origin(subject))?;
        Some(match subjects.as_slice() {
            [] | [_] => reason.text.clone(),
            [_, others @ ..] => format!("{} (also {})", reason.text, name_first_few(others)),
        })
    }
}
