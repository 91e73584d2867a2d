//! Decides which new leaders may be scheduled, for `groupIdentity: Hash`.
//!
//! A ReplicaSet replaces a leader as soon as it starts terminating, while its group still holds
//! resources. New leaders therefore start with a scheduling gate. All gated leaders are decided
//! from one snapshot, so two never take the same [slot](LeaderCounts::occupied).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::leaderworkerset::{GroupReplacementPolicy, MAX_UNREPLACED_GROUPS};
use lws_api::names::label;

use crate::controllers::hash_leaders::{LeaderCounts, LeaderState, age, replica_set_key};
use crate::model::{FOREGROUND_FINALIZER, GroupView, Pod, state};

/// The pods and limits of a LeaderWorkerSet.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReplacementInput<'a> {
    /// All leaders and workers.
    pub pods: &'a [Arc<Pod>],
    /// Revision of the Deployment; empty if the LeaderWorkerSet controls none.
    pub revision: &'a str,
    /// Desired number of groups.
    pub replicas: usize,
    /// Desired groups plus `maxSurge`.
    pub max_groups: usize,
    /// Number of groups that the Deployment keeps ready during a rollout.
    pub min_ready: usize,
    /// Determines whether a replacement waits until the group it replaces is gone.
    pub policy: GroupReplacementPolicy,
    /// The keys of the groups that have yielded, and whose successors stay gated.
    pub yielded: &'a [&'a str],
    /// The stored result of [`unreplaced_groups`].
    pub unreplaced: &'a [String],
}

/// The decision about one gated leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GateDecision {
    /// Remove the gate.
    Admit,
    /// Keep the gate: the leader is outdated and about to be deleted, has no free slot, or succeeds
    /// a group that has yielded.
    Hold,
    /// Keep the gate until other groups are gone.
    Defer {
        /// Number of blocking groups.
        groups: usize,
    },
}

/// Returns a decision for each gated leader, in order of priority. A leader is admitted if:
///
/// 1. its revision is current, or the rollout still depends on old groups,
/// 2. its ReplicaSet has a free slot,
/// 3. it does not have to wait for another group to release its resources, and
/// 4. it is not the successor of a group that has yielded.
///
/// For example, with 4 replicas and `PostTermination`, 2 groups run, 1 is terminating and 2 leaders
/// are gated. Both have a slot. The terminating group holds back one of them, so the older leader
/// is admitted and the other is deferred.
pub(super) fn decide<'a>(input: &ReplacementInput<'a>) -> Vec<(&'a Arc<Pod>, GateDecision)> {
    let ranked = ranked(input);
    if ranked.is_empty() {
        return Vec::new();
    }
    // Leaders of a ReplicaSet are interchangeable, so each group that gets a replacement holds back
    // one from the end of the queue. The others, such as those of a scale-up, need not wait.
    let blocking = blocking_groups(input);
    let free = ranked.len().saturating_sub(blocking);
    let admissible = free.saturating_sub(gated_successors(input));
    ranked
        .into_iter()
        .enumerate()
        .map(|(rank, (leader, slot))| {
            let decision = if slot == Slot::None || (admissible..free).contains(&rank) {
                GateDecision::Hold
            } else if rank < free {
                GateDecision::Admit
            } else {
                GateDecision::Defer { groups: blocking }
            };
            (leader, decision)
        })
        .collect()
}

/// The replica slot available to a gated leader, in order of priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    /// A slot in the current revision.
    New,
    /// The slot of a failed old group that the rollout still depends on.
    Old,
    /// The ReplicaSet is full, or is being scaled down by the rollout.
    None,
}

/// Sorts the gated leaders by slot, then by age. By age alone, leaders that stay gated anyway could
/// starve those that have a slot.
fn ranked<'a>(input: &ReplacementInput<'a>) -> Vec<(&'a Arc<Pod>, Slot)> {
    let mut by_replica_set: BTreeMap<(&str, &str), LeaderCounts> = BTreeMap::new();
    let mut gated = Vec::new();
    for leader in leaders(input.pods) {
        let state = LeaderState::from_pod(leader);
        if state == LeaderState::Gated {
            gated.push(leader);
        } else {
            by_replica_set
                .entry(replica_set_key(leader))
                .or_default()
                .add(state);
        }
    }
    gated.sort_by_cached_key(|leader| age(leader));
    // The newest leader of its ReplicaSet succeeds a rejected one, and gets no decision until that
    // one is deleted. In the queue, it would shield another leader from a terminating group.
    for rejected in leaders(input.pods).filter(|leader| stays_after_rejection(leader)) {
        let is_sibling = |leader: &&Arc<Pod>| replica_set_key(leader) == replica_set_key(rejected);
        if let Some(successor) = gated.iter().rposition(is_sibling) {
            gated.remove(successor);
        }
    }
    let keeps_old = keeps_old_groups(input);
    let mut ranked = Vec::new();
    for leader in gated {
        // The older gated leaders of the same ReplicaSet have already claimed their slots.
        let counts = by_replica_set.entry(replica_set_key(leader)).or_default();
        let slot = if counts.occupied().saturating_add(counts.gated) >= input.replicas {
            Slot::None
        } else if is_desired(leader, input.revision) {
            Slot::New
        } else if keeps_old {
            Slot::Old
        } else {
            Slot::None
        };
        counts.add(LeaderState::Gated);
        ranked.push((leader, slot));
    }
    ranked.sort_by_key(|(_, slot)| *slot);
    ranked
}

/// Returns whether the Deployment must keep all old groups until more new ones are ready.
///
/// A failed old group is then replaced on its own revision. Otherwise a stuck rollout would lose
/// its serving groups one by one.
///
/// The test is the Deployment's own: it removes an old group only while it has more groups than the
/// floor plus the new ones that are still starting.
fn keeps_old_groups(input: &ReplacementInput<'_>) -> bool {
    let live = || leaders(input.pods).filter(|leader| LeaderState::from_pod(leader).is_live());
    let starting = live()
        .filter(|leader| is_desired(leader, input.revision))
        .filter(|leader| !GroupView::of_leader(leader).has_ready_leader())
        .count();
    !input.revision.is_empty() && live().count() <= input.min_ready.saturating_add(starting)
}

fn leaders(pods: &[Arc<Pod>]) -> impl Iterator<Item = &Arc<Pod>> {
    pods.iter().filter(|pod| pod.is_leader())
}

/// Returns whether the leader is [rejected](Pod::is_rejected) and still stays, for its backoff.
fn stays_after_rejection(leader: &Pod) -> bool {
    leader.is_rejected && LeaderState::from_pod(leader) == LeaderState::Admitted
}

fn is_desired(leader: &Pod, revision: &str) -> bool {
    !revision.is_empty() && leader.meta.label(label::REVISION) == revision
}

/// Counts the groups that each hold back one replacement.
fn blocking_groups(input: &ReplacementInput<'_>) -> usize {
    match input.policy {
        GroupReplacementPolicy::Immediate => leaders(input.pods)
            .filter(|leader| LeaderState::from_pod(leader) == LeaderState::Exhausted)
            .count(),
        GroupReplacementPolicy::PostTermination => {
            let terminating = terminating_groups(input.pods, input.yielded);
            let replaced = terminating.keys().filter(|id| !id.is_in(input.unreplaced));
            replaced.count() + surplus_groups(input)
        }
    }
}

/// Returns the keys of the terminating groups that get no replacement, in a set that has `places`
/// for groups. They hold back no leader.
///
/// The result has to be stored. After a scale-down from 3 groups to 1, the remaining one may fail.
/// Once its pods are gone, nothing else shows that its successor does not replace one of the other
/// two.
pub(super) fn unreplaced_groups(input: &ReplacementInput<'_>, places: usize) -> Vec<String> {
    if input.policy == GroupReplacementPolicy::Immediate {
        return Vec::new();
    }
    let (known, mut others): (Vec<_>, Vec<_>) = terminating_groups(input.pods, input.yielded)
        .into_iter()
        .partition(|(id, _)| id.is_in(input.unreplaced));
    let admitted = leaders(input.pods).filter(|leader| {
        LeaderState::from_pod(leader) == LeaderState::Admitted
            && leader.meta.controller_ref.is_some()
            && !leader.is_terminal()
    });
    let vacancies = places.saturating_sub(admitted.count());
    // The vacancies are those of the groups that have failed, or else of the last to be deleted.
    others.sort_by_cached_key(|(_, members)| {
        let has_failed = members
            .iter()
            .any(|pod| pod.meta.has_finalizer(FOREGROUND_FINALIZER));
        let deleted = members
            .iter()
            .filter_map(|pod| pod.meta.deletion_timestamp)
            .min();
        (is_exhausted(members), has_failed, deleted)
    });
    others.truncate(others.len().saturating_sub(vacancies));
    let mut keys = Vec::new();
    for (id, members) in known.into_iter().chain(others) {
        if let GroupId::Index(key) = id
            && !is_exhausted(&members)
            && keys.len() < MAX_UNREPLACED_GROUPS
        {
            keys.push(key.to_owned());
        }
    }
    keys.sort_unstable();
    keys
}

fn is_exhausted(members: &[&Pod]) -> bool {
    members.iter().any(|pod| pod.is_exhausted())
}

/// Counts the yielded groups that the ReplicaSet replaces, because their leader was deleted.
fn gated_successors(input: &ReplacementInput<'_>) -> usize {
    let mut replaced: BTreeSet<&str> = input.yielded.iter().copied().collect();
    for leader in leaders(input.pods) {
        if LeaderState::from_pod(leader).is_live() {
            replaced.remove(leader.meta.label(label::GROUP_INDEX));
        }
    }
    replaced.len()
}

/// Counts the groups that are about to be deleted.
///
/// ReplicaSets scale concurrently, so a new leader can appear before the old one terminates.
/// Leaders without a controller are excluded because nothing will delete them, and rejected ones
/// because their successors count for them.
fn surplus_groups(input: &ReplacementInput<'_>) -> usize {
    leaders(input.pods)
        .filter(|leader| {
            LeaderState::from_pod(leader).is_live() && leader.meta.controller_ref.is_some()
        })
        .filter(|leader| !stays_after_rejection(leader))
        .count()
        .saturating_sub(input.max_groups)
}

/// The identity of a group: its index label, or without one the name of its leader.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum GroupId<'a> {
    Index(&'a str),
    LeaderName(&'a str),
}

impl GroupId<'_> {
    fn is_in(&self, keys: &[String]) -> bool {
        match self {
            Self::Index(index) => keys.iter().any(|key| key.as_str() == *index),
            Self::LeaderName(_) => false,
        }
    }
}

/// Returns the pods of each group that has no live leader, except for groups that have stopped and
/// are only [lingering](Pod::is_lingering). [`gated_successors`] counts the `yielded` ones.
fn terminating_groups<'a>(
    pods: &'a [Arc<Pod>],
    yielded: &[&'a str],
) -> BTreeMap<GroupId<'a>, Vec<&'a Pod>> {
    let by_name: BTreeMap<&str, &str> = leaders(pods)
        .map(|leader| (&*leader.key().name, leader.meta.label(label::GROUP_INDEX)))
        .collect();
    let group = |pod: &'a Arc<Pod>| {
        let leader = leader_name(pod);
        match (
            pod.meta.label(label::GROUP_INDEX),
            by_name.get(leader).copied(),
        ) {
            ("", None | Some("")) => GroupId::LeaderName(leader),
            ("", Some(index)) | (index, _) => GroupId::Index(index),
        }
    };
    let live: BTreeSet<_> = leaders(pods)
        .filter(|leader| LeaderState::from_pod(leader).is_live())
        .map(group)
        .collect();
    let mut present: BTreeMap<_, Vec<&Pod>> = BTreeMap::new();
    for pod in pods {
        present.entry(group(pod)).or_default().push(pod);
    }
    for &index in yielded {
        present.remove(&GroupId::Index(index));
    }
    present.retain(|id, members| !live.contains(id) && !GroupView::is_only_lingering(members));
    present
}

fn leader_name(pod: &Pod) -> &str {
    match state::leader_name(&pod.meta.annotations) {
        Some(name) if !pod.is_leader() => name,
        _ => &pod.key().name,
    }
}
