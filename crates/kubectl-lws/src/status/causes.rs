//! Finds the reasons that several sets, groups or pods share, so that the text gives each once.

use std::collections::BTreeMap;

use lws_core::status::conditions::name_first_few;

use super::reasons::NOT_SCHEDULED;
use super::report::Report;

/// The *subjects* of each cause that has not been printed yet: the names of the sets, groups or
/// pods that it affects.
pub struct Causes(BTreeMap<String, Vec<String>>);

impl Causes {
    /// Collects the reasons of `reports`.
    pub fn of(reports: &[Report]) -> Self {
        let mut causes: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut add = |cause: String, subject: &str| {
            causes.entry(cause).or_default().push(subject.to_owned());
        };
        for report in reports {
            let set = &report.summary.name;
            for reason in &report.reasons {
                add(cause(set, reason), set);
            }
            for group in &report.groups {
                let title = group.title();
                // Several sets can each have a group 0.
                let subject = match reports {
                    [_] => title.clone(),
                    _ => format!("{title} of {set}"),
                };
                for reason in &group.reasons {
                    add(cause(&title, reason), &subject);
                }
                for pod in &group.pods {
                    if let Some(reason) = &pod.reason {
                        add(cause(&pod.name, reason), &pod.name);
                    }
                }
            }
        }
        Self(causes)
    }

    /// Returns `reason` and its other subjects, or `None` if its cause was taken before.
    pub fn take(&mut self, subject: &str, reason: &str) -> Option<String> {
        let subjects = self.0.remove(&cause(subject, reason))?;
        Some(match subjects.as_slice() {
            [] | [_] => reason.to_owned(),
            [_, others @ ..] => format!("{reason} (also {})", name_first_few(others)),
        })
    }
}

/// Returns the part of a reason that does not depend on its subject.
fn cause(subject: &str, reason: &str) -> String {
    // The scheduler counts the nodes at the time of each attempt.
    if reason.starts_with(NOT_SCHEDULED) {
        return reason.replace(subject, "").replace(char::is_numeric, "");
    }
    // Before its denial, the API server names the pod. A quota then gives the usage at that time.
    if let Some((_, denial)) = reason.split_once(" is forbidden: ") {
        let without_usage = denial.split_once(", requested: ");
        return without_usage.map_or(denial, |(quota, _)| quota).to_owned();
    }
    // Kubernetes' own part of these messages names the pod, or changes with each attempt.
    let details = [" pod=", " cannot be pulled", ": create Pod", ": Create Pod"];
    let detail = details.iter().find_map(|start| reason.split_once(start));
    let reason = detail.map_or(reason, |(summary, _)| summary);
    reason.replace(subject, "")
}
