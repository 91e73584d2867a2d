//! Decides which nodes are avoided, and in which order.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use lws_api::capacity::{MAX_AVOIDED_NODES, NodeFailure};
use lws_model::state::failure_log::FailureLog;
use lws_model::{FailureClass, KUEUE_TIMEOUT, Timers};

/// The nodes that the new pods of a set avoid, sorted by failure score, worst first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeRanking<'a>(Vec<(&'a str, FailureScore)>);

/// The failures that count against a node. Scores are compared field by field, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailureScore {
    /// The failed starts since a ready group last crashed or hung. They weigh most, so that a node
    /// that has just broken ranks worst. Older failed starts may stem from an outage of the model
    /// store.
    // Test: `failed_starts_of_an_earlier_incident_only_break_ties`.
    current_starts: Tally,
    failed_starts: Tally,
    /// The crashes and hangs of groups that had been ready.
    others: Tally,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Tally {
    failures: i32,
    /// The failures in which the pod on this node was the first of its group to fail.
    began_here: i32,
}

impl Tally {
    fn add(&mut self, began_here: bool) {
        self.failures += 1;
        self.began_here += i32::from(began_here);
    }
}

impl<'a> NodeRanking<'a> {
    /// Ranks the nodes that a pod of `revision` should avoid. With `None`, the failures of all
    /// revisions count.
    ///
    /// The failures of a revision that has never been available apply only to its own pods, because
    /// a bad image fails on every node.
    // Test: `failures_of_a_never_available_revision_apply_only_to_that_revision`.
    pub fn of(log: &'a FailureLog, revision: Option<&str>, timers: &Timers) -> Self {
        let applies = |it: &&NodeFailure| {
            it.revision.is_empty() || revision.is_none_or(|revision| revision == it.revision)
        };
        let mut ranking: BTreeMap<&str, FailureScore> = BTreeMap::new();
        for policy in &log.policies {
            let failures = log.failures.values().filter(applies);
            let recent = failures.filter(|it| !has_expired(it, policy.period(), timers));
            let counts = counts(recent.clone());
            for (node, score) in scores(recent) {
                // Avoid a node only after `afterFailures` failures. A retry on the same nodes
                // usually succeeds, and other nodes need a cold start.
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
        // The more failed starts a node has, the less its crashes count. After one failed start,
        // only the crashes that began on the node count, and after two, none do. Otherwise, with
        // two faulty nodes, the group would alternate between two placements that both fail.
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

    /// Returns the names of the avoided nodes in alphabetical order.
    pub fn names(&self) -> BTreeSet<&'a str> {
        self.0.iter().map(|(node, _)| *node).collect()
    }

    /// Returns the names of the avoided nodes, grouped into tiers with the same score, worst first.
    pub fn tiers(&self) -> impl Iterator<Item = Vec<&'a str>> {
        let tiers = self.0.chunk_by(|(_, one), (_, other)| one == other);
        tiers.map(|tier| tier.iter().map(|(node, _)| *node).collect())
    }
}

/// Returns how many failures of each node count toward `afterFailures`. A missed startup deadline
/// or a Kueue timeout counts twice, because each such start can take an hour.
fn counts<'a>(failures: impl Iterator<Item = &'a NodeFailure>) -> BTreeMap<&'a str, i32> {
    let mut counts: BTreeMap<&str, i32> = BTreeMap::new();
    for failure in failures {
        let is_slow = FailureClass::of_reason(&failure.reason) == FailureClass::SlowStart
            || failure.reason == KUEUE_TIMEOUT;
        let weight = if is_slow { 2 } else { 1 };
        for node in failure.against() {
            *counts.entry(node).or_default() += weight;
        }
    }
    counts
}

/// Returns the score of each node that one of the `failures` counts against.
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
pub fn has_expired(failure: &NodeFailure, period: Duration, timers: &Timers) -> bool {
    let period = SignedDuration::try_from(period).unwrap_or(SignedDuration::MAX);
    let time = failure.time.as_ref();
    time.is_some_and(|time| timers.has_expired(time.0, period))
}
