//! Decides which nodes are avoided, and in which order.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use lws_api::capacity::{MAX_AVOIDED_NODES, NodeFailure};

use crate::model::KUEUE_TIMEOUT;
use crate::model::state::failure_log::FailureLog;
use crate::model::state::recent_failures::STARTUP_DEADLINE_EXCEEDED;

/// The *suspects* of a set: the nodes that its new pods avoid. The worst come first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeRanking<'a>(Vec<(&'a str, FailureScore)>);

/// The evidence against a node. The fields are compared in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailureScore {
    /// The failed starts since the last failure of a ready group. An earlier outage of the model
    /// store can have left many on healthy nodes, which would keep the group on a node that has
    /// just broken.
    // Test: `failed_starts_of_an_earlier_incident_only_break_ties`.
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

impl<'a> NodeRanking<'a> {
    /// Returns the suspects for a pod of `revision`, or with `None` those for any pod.
    ///
    /// A bad image fails everywhere, so the failures of a revision that has never worked steer only
    /// that revision.
    // Test: `revision_that_has_never_worked_steers_only_itself`.
    pub fn of(log: &'a FailureLog, revision: Option<&str>, now: Timestamp) -> Self {
        let applies = |it: &&NodeFailure| {
            it.revision.is_empty() || revision.is_none_or(|revision| revision == it.revision)
        };
        let mut ranking: BTreeMap<&str, FailureScore> = BTreeMap::new();
        for policy in &log.policies {
            let failures = log.failures.values().filter(applies);
            let recent = failures.filter(|it| !has_expired(it, policy.period(), now));
            let counts = counts(recent.clone());
            for (node, score) in scores(recent) {
                // Leaving costs a cold start, and a retry on the same nodes cures most failures.
                // Test: `every_failure_counts_once_and_a_missed_startup_deadline_twice`.
                if counts.get(node) >= Some(&policy.after_failures()) {
                    let highest = ranking.entry(node).or_default();
                    *highest = score.max(*highest);
                }
            }
        }
        Self::ranked(ranking)
    }

    pub(super) fn ranked(ranking: BTreeMap<&'a str, FailureScore>) -> Self {
        let mut ranking = Vec::from_iter(ranking);
        // The crash that began an incident would break every tie in the same way. With two faulty
        // nodes, the group would then alternate between the same two sets of nodes. So it breaks
        // a tie only until the second failed start, and only if it points to a node.
        // Test: `nodes_with_the_most_failures_are_the_worst`.
        for (_, score) in &mut ranking {
            match score.failed_starts.failures {
                0 => {}
                1 => score.others.failures = 0,
                _ => score.others = Tally::default(),
            }
        }
        ranking.sort_by_key(|(_, score)| Reverse(*score));
        ranking.truncate(MAX_AVOIDED_NODES);
        Self(ranking)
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

/// Returns the count of each node toward `afterFailures`. A missed startup deadline, also that of
/// Kueue, counts twice, because each attempt can cost an hour.
fn counts<'a>(failures: impl Iterator<Item = &'a NodeFailure>) -> BTreeMap<&'a str, i32> {
    let mut counts: BTreeMap<&str, i32> = BTreeMap::new();
    for failure in failures {
        let weight = match failure.reason.as_str() {
            STARTUP_DEADLINE_EXCEEDED | KUEUE_TIMEOUT => 2,
            _ => 1,
        };
        for node in failure.against() {
            *counts.entry(node).or_default() += weight;
        }
    }
    counts
}

/// Returns the evidence against each node of the `failures`.
pub(super) fn scores<'a>(
    failures: impl Iterator<Item = &'a NodeFailure> + Clone,
) -> BTreeMap<&'a str, FailureScore> {
    let time = |it: &NodeFailure| it.time.as_ref().map_or(Timestamp::MAX, |time| time.0);
    let last_crash = failures
        .clone()
        .filter(|it| !it.failed_start)
        .map(time)
        .max();
    let mut scores: BTreeMap<&str, FailureScore> = BTreeMap::new();
    for failure in failures {
        for node in failure.against() {
            let score = scores.entry(node).or_default();
            let began_here = *node == failure.node;
            if !failure.failed_start {
                score.others.add(began_here);
                continue;
            }
            score.failed_starts.add(began_here);
            if Some(time(failure)) >= last_crash {
                score.current_starts.add(began_here);
            }
        }
    }
    scores
}

/// Returns whether `period` has passed since a failure.
pub(crate) fn has_expired(failure: &NodeFailure, period: Duration, now: Timestamp) -> bool {
    failure.time.as_ref().is_some_and(|time| {
        Duration::try_from(now.duration_since(time.0)).is_ok_and(|age| age >= period)
    })
}
