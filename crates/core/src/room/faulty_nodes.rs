//! Finds the node that makes a group fail, although no pod may point to it.
//!
//! A broken GPU often shows only as a leader that exits, or as a start that hangs. So **a failure
//! counts against every node of its group, and new pods most avoid the nodes with the most
//! failures**. Each start then leaves out a node that was in all the earlier failures, until the
//! group works. See `docs/design/capacity.md`.
//!
//! The modules `faulty_nodes` of the group controller and of the cache add failures to the
//! [`FailureLog`], and that of the capacity controller removes them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use lws_api::capacity::{MAX_AVOIDED_NODES, NodeFailure};

use crate::model::state::faulty_nodes::FailureLog;

/// The number of nodes that a message names.
const NAMED_NODES: usize = 8;

/// The *suspects* of a set: the nodes that its new pods avoid. The worst come first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Suspects<'a>(Vec<(&'a str, Suspicion)>);

/// The evidence against a node. The fields are compared in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Suspicion {
    /// The failed starts since the last failure of a ready group. An earlier outage of the model
    /// store can have left many on healthy nodes, which would keep the group on a node that has just
    /// broken. Test: `failed_starts_of_an_earlier_incident_only_break_ties`.
    current_starts: Tally,
    failed_starts: Tally,
    /// The crashes and hangs of groups that had been ready.
    others: Tally,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Tally {
    failures: i32,
    /// Those of them in which the pod on this node was the first to fail.
    began_here: i32,
}

impl Tally {
    fn add(&mut self, began_here: bool) {
        self.failures += 1;
        self.began_here += i32::from(began_here);
    }
}

impl<'a> Suspects<'a> {
    /// Returns the suspects for a pod of `revision`, or with `None` those for any pod.
    ///
    /// A bad image fails everywhere, so the failures of a revision that has never worked steer only
    /// that revision. Test: `revision_that_has_never_worked_steers_only_itself`.
    pub fn of(log: &'a FailureLog, revision: Option<&str>, now: Timestamp) -> Self {
        let applies = |it: &&NodeFailure| {
            it.revision.is_empty() || revision.is_none_or(|revision| revision == it.revision)
        };
        let mut suspects: BTreeMap<&str, Suspicion> = BTreeMap::new();
        for policy in &log.policies {
            let failures = log.failures.values().filter(applies);
            let recent = failures.filter(|it| !has_expired(it, policy.period(), now));
            for (node, suspicion) in suspicions(recent) {
                // Leaving costs a cold start, and most crashes are the engine's. A first install
                // may also be resuming a download.
                // Test: `failed_start_steers_at_once_unless_the_set_has_never_served`.
                let starts = suspicion.failed_starts.failures;
                if (log.has_served && starts > 0)
                    || starts + suspicion.others.failures >= policy.after_failures()
                {
                    let highest = suspects.entry(node).or_default();
                    *highest = suspicion.max(*highest);
                }
            }
        }
        Self::ranked(suspects)
    }

    fn ranked(suspects: BTreeMap<&'a str, Suspicion>) -> Self {
        let mut suspects = Vec::from_iter(suspects);
        // The crash that began an incident would break every tie in the same way. With two faulty
        // nodes, the group would then alternate between the same two sets of nodes. So it breaks
        // only the first tie, and only if it points to a node.
        // Test: `nodes_with_the_most_failures_are_the_worst`.
        for (_, suspicion) in &mut suspects {
            match suspicion.failed_starts.failures {
                0 => {}
                1 => suspicion.others.failures = 0,
                _ => suspicion.others = Tally::default(),
            }
        }
        suspects.sort_by_key(|(_, suspicion)| Reverse(*suspicion));
        suspects.truncate(MAX_AVOIDED_NODES);
        Self(suspects)
    }

    /// Returns the names in alphabetical order.
    pub fn names(&self) -> BTreeSet<&'a str> {
        self.0.iter().map(|(node, _)| *node).collect()
    }

    /// Returns the names in *tiers* of equal suspicion, the worst first.
    pub fn tiers(&self) -> impl Iterator<Item = Vec<&'a str>> {
        let tiers = self.0.chunk_by(|(_, one), (_, other)| one == other);
        tiers.map(|tier| tier.iter().map(|(node, _)| *node).collect())
    }
}

fn suspicions<'a>(
    failures: impl Iterator<Item = &'a NodeFailure> + Clone,
) -> BTreeMap<&'a str, Suspicion> {
    let time = |it: &NodeFailure| it.time.as_ref().map_or(Timestamp::MAX, |time| time.0);
    let last_crash = failures
        .clone()
        .filter(|it| !it.failed_start)
        .map(time)
        .max();
    let mut suspicions: BTreeMap<&str, Suspicion> = BTreeMap::new();
    for failure in failures {
        for node in failure.against() {
            let suspicion = suspicions.entry(node).or_default();
            let began_here = *node == failure.node;
            if !failure.failed_start {
                suspicion.others.add(began_here);
                continue;
            }
            suspicion.failed_starts.add(began_here);
            if Some(time(failure)) >= last_crash {
                suspicion.current_starts.add(began_here);
            }
        }
    }
    suspicions
}

/// Returns whether `period` has passed since a failure.
pub(crate) fn has_expired(failure: &NodeFailure, period: Duration, now: Timestamp) -> bool {
    failure.time.as_ref().is_some_and(|time| {
        Duration::try_from(now.duration_since(time.0)).is_ok_and(|age| age >= period)
    })
}

/// Explains why new pods avoid the nodes `avoided`, in sentences that start in lower case.
///
/// A node that Kubernetes has named gets a text of its own. The others share one, which accuses
/// none of them. Test: `explanation_tells_this_node_from_one_of_these_nodes`.
pub fn explain_suspects(
    avoided: &[String],
    failures: &BTreeMap<String, NodeFailure>,
) -> Vec<String> {
    let (mut texts, mut unnamed) = (Vec::new(), BTreeSet::new());
    for node in avoided {
        let names_it = |it: &&NodeFailure| it.nodes.is_empty() && it.node == *node;
        let named = Vec::from_iter(failures.values().filter(names_it));
        if named.is_empty() {
            unnamed.insert(node.as_str());
        } else {
            let (count, details) = (named.len(), details(&named));
            texts.push(format!(
                "new pods avoid node {node}, where {count} failure(s) began, {details}"
            ));
        }
    }
    let involves = |it: &&NodeFailure| it.nodes.iter().any(|node| unnamed.contains(&**node));
    let shared = Vec::from_iter(failures.values().filter(involves));
    if !shared.is_empty() {
        let mut suspicions = suspicions(shared.iter().copied());
        suspicions.retain(|node, _| unnamed.contains(node));
        let (count, details) = (shared.len(), details(&shared));
        texts.push(format!(
            "new pods avoid {} after {count} failure(s) of a group, {details}. {}",
            name_nodes(&Vec::from_iter(unnamed.iter().copied())),
            likely_cause(&Suspects::ranked(suspicions)),
        ));
    }
    texts
}

/// Describes the last of the `failures`, and the last unhealthy device of any.
fn details(failures: &[&NodeFailure]) -> String {
    let time = |it: &&&NodeFailure| it.time.as_ref().map(|time| time.0);
    let Some(last) = failures.iter().max_by_key(time) else {
        return String::new();
    };
    let mut text = format!("the last in pod {} ({})", last.pod, last.reason);
    let with_device = failures.iter().filter(|it| !it.unhealthy_device.is_empty());
    if let Some(failure) = with_device.max_by_key(time) {
        let device = &failure.unhealthy_device;
        text.push_str(&format!(". Device {device} was reported as Unhealthy"));
    }
    if !last.revision.is_empty() {
        text.push_str(". That revision has never worked, so check its template first");
    }
    text
}

fn likely_cause(suspects: &Suspects<'_>) -> String {
    let tiers = Vec::from_iter(suspects.tiers());
    match &tiers[..] {
        [only] if only.len() == 1 => "That node is a suspect, but may be healthy".to_owned(),
        [worst, _, ..] => format!(
            "One of these nodes may be faulty, most likely {}{}",
            if worst.len() > 1 { "one of " } else { "" },
            name_nodes(worst)
        ),
        _ => "One of these nodes may be faulty".to_owned(),
    }
}

fn name_nodes(names: &[&str]) -> String {
    match (names, names.split_at_checked(NAMED_NODES)) {
        ([only], _) => format!("node {only}"),
        (_, Some((named, rest @ [_, ..]))) => {
            format!("nodes {} and {} more", named.join(", "), rest.len())
        }
        _ => format!("nodes {}", names.join(", ")),
    }
}

#[cfg(test)]
mod tests;
