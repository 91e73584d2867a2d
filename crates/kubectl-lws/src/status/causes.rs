//! Finds the causes that several sets, groups or pods share, so that each cause is printed only
//! once.

use std::collections::BTreeMap;

use lws_status::conditions::name_first_few;

use super::reason::{Origin, Reason};
use super::report::Report;

/// Maps each cause that has not been printed yet to the names of the affected sets, groups or pods.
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
                // Add the set's name if there are several sets, because each can have a group 0.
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

    /// Returns the text of `reason`, followed by the other objects with the same cause. Returns
    /// `None` if this cause was already returned.
    pub fn take(&mut self, subject: &str, reason: &Reason) -> Option<String> {
        let subjects = self.0.remove(&reason.origin(subject))?;
        Some(match subjects.as_slice() {
            [] | [_] => reason.text.clone(),
            [_, others @ ..] => format!("{} (also {})", reason.text, name_first_few(others)),
        })
    }
}
