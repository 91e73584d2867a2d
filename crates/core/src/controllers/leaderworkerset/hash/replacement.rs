//! Which gated leaders of a Hash set may be scheduled (HASH-40).
//!
//! Decides on all of them at once, from all pods of the set: decisions made one by one from old snapshots could let two leaders go where one may
//! (HASH-44). Says nothing about how a leader is let go.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::leaderworkerset::GroupReplacementPolicy;
use lws_api::names::{annotation, label};

use super::leaders::{Standing, Tally, age, made_by};
use crate::model::Pod;

/// What the decision goes by.
#[derive(Clone, Copy, Debug)]
pub(super) struct Question<'a> {
    /// All pods of the set.
    pub pods: &'a [Arc<Pod>],
    /// Revision of the Deployment, empty if there is none of ours.
    pub revision: &'a str,
    /// Wanted groups.
    pub replicas: usize,
    /// Most groups that the Deployment lets live at once: the wanted ones and the surge.
    pub most: usize,
    /// Fewest ready groups that it leaves: the wanted ones without those that may be missing.
    pub fewest: usize,
    /// When a replacement may compete with what it replaces.
    pub policy: GroupReplacementPolicy,
}

/// What is decided about a gated leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It may be scheduled.
    Admit,
    /// Steps A and B: it is of another revision and about to be removed, or its ReplicaSet has enough groups.
    Hold,
    /// Step C: it waits until groups are gone.
    Defer {
        /// How many groups are in the way.
        groups: usize,
    },
}

/// HASH-40: a verdict on each gated leader, by rank.
pub(super) fn decide<'a>(question: &Question<'a>) -> Vec<(&'a Arc<Pod>, Verdict)> {
    let ranked = ranked(question);
    if ranked.is_empty() {
        return Vec::new();
    }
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

/// What steps A and B give a gated leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    /// It is of the wanted revision.
    New,
    /// It replaces an old group that stays for the time being.
    Old,
    /// It has none.
    None,
}

/// All gated leaders, those first that pass steps A and B, then by age. HASH-55: without the first, leaders that are held anyway could take the
/// ranks of those that need to go.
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

/// HASH-58: as long as new groups do not become ready, the Deployment takes no old one away, and one that fails is replaced. Else a rollout that is stuck
/// would lose one old group after the other. (better than upstream, which holds all leaders of other revisions)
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

/// B of HASH-40 step C.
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

/// Groups that are about to end: a ReplicaSet makes new leaders before another one, told at the same time, has ended old ones. Nobody ends a leader that
/// was taken out of its ReplicaSet.
fn surplus_groups(question: &Question<'_>) -> usize {
    leaders(question.pods)
        .filter(|leader| Standing::of(leader).is_live() && leader.meta.owner.is_some())
        .count()
        .saturating_sub(question.most)
}

/// Groups that have a pod but no live leader.
fn torn_down_groups(pods: &[Arc<Pod>]) -> usize {
    let by_name: BTreeMap<&str, &str> = leaders(pods)
        .map(|leader| (&*leader.key().name, leader.meta.label(label::GROUP_INDEX)))
        .collect();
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

/// The leader that a pod names.
fn leader_name(pod: &Pod) -> &str {
    let named = pod.meta.annotation(annotation::LEADER_NAME);
    if pod.is_leader() || named.is_empty() {
        &pod.key().name
    } else {
        named
    }
}
