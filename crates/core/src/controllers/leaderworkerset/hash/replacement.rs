//! Decides which gated Hash leaders may be scheduled.
//!
//! A ReplicaSet replaces a leader as soon as it starts terminating, while its group still holds
//! resources. New leaders therefore start with a scheduling gate. One is admitted if:
//!
//! 1. its revision is current, or the rollout still depends on old groups,
//! 2. its ReplicaSet has a free slot, and
//! 3. it does not have to wait for another group to release its resources.
//!
//! All gated leaders are decided from one snapshot, so two never take the same slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::leaderworkerset::GroupReplacementPolicy;
use lws_api::names::{annotation, label};

use super::leaders::{Standing, Tally, age, made_by};
use crate::model::Pod;

/// The pods and limits of a LeaderWorkerSet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Question<'a> {
    /// All leaders and workers.
    pub pods: &'a [Arc<Pod>],
    /// Revision of the Deployment; empty if the LWS controls none.
    pub revision: &'a str,
    /// Desired number of groups.
    pub replicas: usize,
    /// Desired groups plus `maxSurge`.
    pub most: usize,
    /// Number of groups that the Deployment keeps ready during a rollout.
    pub fewest: usize,
    /// Determines whether a replacement waits until the group it replaces is gone.
    pub policy: GroupReplacementPolicy,
}

/// The decision about one gated leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Remove the gate.
    Admit,
    /// Keep the gate: the leader is outdated and about to be deleted, or has no free slot.
    Hold,
    /// Keep the gate until other groups are gone.
    Defer {
        /// Number of blocking groups.
        groups: usize,
    },
}

/// Returns a decision for each gated leader, in order of priority.
pub(super) fn decide<'a>(question: &Question<'a>) -> Vec<(&'a Arc<Pod>, Verdict)> {
    let ranked = ranked(question);
    if ranked.is_empty() {
        return Vec::new();
    }
    // A replacement is not tied to a particular predecessor, so each blocking group holds back one
    // leader from the end of the queue. The others, such as those of a scale-up, need not wait.
    let blocking = blocking_groups(question);
    let free = ranked.len().saturating_sub(blocking);
    let verdicts = ranked.into_iter().enumerate();
    verdicts
        .map(|(rank, (leader, place))| {
            let verdict = if place == Place::None {
                Verdict::Hold
            } else if rank < free {
                Verdict::Admit
            } else {
                Verdict::Defer { groups: blocking }
            };
            (leader, verdict)
        })
        .collect()
}

/// The replica slot available to a gated leader, in order of priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// A slot in the current revision.
    New,
    /// The slot of a failed old group that the rollout still depends on.
    Old,
    None,
}

/// Sorts the gated leaders by slot, then by age. By age alone, leaders that are held anyway could
/// starve those that have a slot.
fn ranked<'a>(question: &Question<'a>) -> Vec<(&'a Arc<Pod>, Place)> {
    let mut tallies: BTreeMap<(&str, &str), Tally> = BTreeMap::new();
    let mut gated = Vec::new();
    for leader in leaders(question.pods) {
        let standing = Standing::of(leader);
        if standing == Standing::Gated {
            gated.push(leader);
        } else {
            tallies.entry(made_by(leader)).or_default().add(standing);
        }
    }
    gated.sort_by_cached_key(|leader| age(leader));
    let keeps_old = keeps_old_groups(question);
    let mut ranked: Vec<_> = gated
        .into_iter()
        .map(|leader| {
            let tally = tallies.entry(made_by(leader)).or_default();
            let has_place = tally.occupied().saturating_add(tally.gated) < question.replicas;
            tally.gated += 1;
            let place = match (has_place, is_desired(leader, question.revision)) {
                (true, true) => Place::New,
                (true, false) if keeps_old => Place::Old,
                (true | false, _) => Place::None,
            };
            (leader, place)
        })
        .collect();
    ranked.sort_by_key(|(_, place)| *place);
    ranked
}

/// Returns whether the Deployment must keep all old groups until more new ones are ready.
///
/// A failed old group is then replaced on its own revision. Otherwise a stuck rollout would lose
/// its serving groups one by one.
fn keeps_old_groups(question: &Question<'_>) -> bool {
    let live = || leaders(question.pods).filter(|leader| Standing::of(leader).is_live());
    let coming = live()
        .filter(|leader| is_desired(leader, question.revision) && !leader.ready)
        .count();
    !question.revision.is_empty() && live().count() <= question.fewest.saturating_add(coming)
}

fn leaders(pods: &[Arc<Pod>]) -> impl Iterator<Item = &Arc<Pod>> {
    pods.iter().filter(|pod| pod.is_leader())
}

fn is_desired(leader: &Pod, revision: &str) -> bool {
    !revision.is_empty() && leader.meta.label(label::REVISION) == revision
}

/// Counts the groups that each hold back one replacement.
fn blocking_groups(question: &Question<'_>) -> usize {
    match question.policy {
        GroupReplacementPolicy::Immediate => leaders(question.pods)
            .filter(|leader| Standing::of(leader) == Standing::Exhausted)
            .count(),
        GroupReplacementPolicy::PostTermination => {
            torn_down_groups(question.pods) + surplus_groups(question)
        }
    }
}

/// Counts the groups that are about to be deleted.
///
/// ReplicaSets scale concurrently, so a new leader can appear before the old one terminates.
/// Leaders without a controller are excluded because nothing will delete them.
fn surplus_groups(question: &Question<'_>) -> usize {
    leaders(question.pods)
        .filter(|leader| Standing::of(leader).is_live() && leader.meta.owner.is_some())
        .count()
        .saturating_sub(question.most)
}

/// Counts the groups that still have a pod but no live leader.
fn torn_down_groups(pods: &[Arc<Pod>]) -> usize {
    let by_name: BTreeMap<&str, &str> = leaders(pods)
        .map(|leader| (&*leader.key().name, leader.meta.label(label::GROUP_INDEX)))
        .collect();
    // A group is identified by its index (`true`), or else by its leader's name (`false`).
    let group = |pod: &'_ Arc<Pod>| -> (String, bool) {
        let index = pod.meta.label(label::GROUP_INDEX);
        if !index.is_empty() {
            return (index.to_owned(), true);
        }
        let leader = leader_name(pod);
        match by_name.get(leader) {
            Some(index) if !index.is_empty() => ((*index).to_owned(), true),
            Some(_) | None => (leader.to_owned(), false),
        }
    };
    let live: BTreeSet<_> = leaders(pods)
        .filter(|leader| Standing::of(leader).is_live())
        .map(group)
        .collect();
    let present: BTreeSet<_> = pods.iter().map(group).collect();
    present.difference(&live).count()
}

fn leader_name(pod: &Pod) -> &str {
    let named = pod.meta.annotation(annotation::LEADER_NAME);
    if pod.is_leader() || named.is_empty() {
        &pod.key().name
    } else {
        named
    }
}
