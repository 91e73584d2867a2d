//! Decides which gated leaders have a free place in their set, for `groupIdentity: Hash`.
//!
//! A ReplicaSet replaces a leader as soon as it starts terminating, while its group still occupies
//! resources. New leaders therefore start with a scheduling gate. All gated leaders are decided
//! from one snapshot, so two never take the same [slot](LeaderCounts::occupied).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::leaderworkerset::{GroupReplacementPolicy, MAX_UNREPLACED_GROUPS};
use lws_api::names::label;

use crate::controllers::hash_leaders::{LeaderCounts, LeaderState, age, replica_set_key};
use crate::controllers::leaderworkerset::start::{Start, Starts, WaitReason};
use crate::model::{FOREGROUND_FINALIZER, ObjectKey, Pod, state};

/// The pods and limits of a LeaderWorkerSet.
#[derive(Clone, Debug)]
pub(super) struct ReplacementInput<'a> {
    /// All leaders and workers.
    pub pods: &'a [Arc<Pod>],
    /// Those of them that are [stuck](crate::cache::Cache::stuck_at).
    pub stuck: BTreeSet<&'a ObjectKey>,
    /// Revision of the Deployment; empty if the LeaderWorkerSet controls none.
    pub revision: &'a str,
    /// Desired number of groups, and the spares that may start.
    pub replicas: usize,
    /// Desired groups plus `maxSurge`, or plus the spares if there are more of them.
    pub max_groups: usize,
    /// Number of groups that the Deployment keeps ready during a rollout.
    pub min_ready: usize,
    /// Determines whether a replacement waits until the group it replaces is gone.
    pub policy: GroupReplacementPolicy,
    /// The revisions of the groups that have yielded, by key. Their replacements stay gated.
    pub reclaimed: BTreeMap<&'a str, &'a str>,
    /// The stored result of [`unreplaced_groups`].
    pub unreplaced: &'a [String],
}

/// Returns whether the place of each gated leader is free, in order of priority. `is_shrinking`
/// tells whether a leader's ReplicaSet may be about to lose replicas.
///
/// For example, with 4 replicas and `PostTermination`, 2 groups run, 1 is terminating and 2 leaders
/// are gated. Both have a slot. The terminating group delays one of them, so the older one starts.
pub(super) fn start_decisions<'a>(
    input: &ReplacementInput<'a>,
    is_shrinking: impl Fn(&Pod) -> bool,
) -> Starts<'a> {
    let (gated, in_backoff) = gated_leaders(input.pods);
    let ranked = with_slots(input, gated);
    // Leaders of a ReplicaSet are interchangeable, so each terminating group that gets a
    // replacement keeps one leader at the end of the queue gated. The other leaders, such as those
    // of a scale-up, need not wait. Test: `leaders_wait_for_a_slot_and_for_terminating_groups`.
    let groups = blocking_groups(input);
    let free = ranked.len().saturating_sub(groups);
    // A group that has yielded keeps the last leader of its revision gated. Tests:
    // `each_yielded_group_blocks_one_leader`, `yield_delays_only_a_leader_of_its_revision`.
    let mut revisions = reclaimed_revisions(input);
    let mut reclaimed = Vec::new();
    for (rank, (leader, _)) in ranked.iter().enumerate().take(free).rev() {
        let revision = leader.meta.label(label::REVISION);
        if let Some(position) = revisions.iter().position(|it| *it == revision) {
            revisions.swap_remove(position);
            reclaimed.push(rank);
        }
    }
    let mut start_decisions = Starts::new();
    for (rank, (leader, slot)) in ranked.into_iter().enumerate() {
        let place = if slot == Slot::None {
            Start::Wait(WaitReason::Surplus)
        } else if rank >= free {
            Start::Wait(WaitReason::OldGroupTerminating { groups })
        } else if reclaimed.contains(&rank) {
            Start::Wait(WaitReason::Reclaimed)
        } else if is_shrinking(leader) {
            Start::Wait(WaitReason::ReplicaSetScaling)
        } else {
            Start::Now
        };
        start_decisions.push((leader, place));
    }
    for leader in in_backoff {
        start_decisions.push((leader, Start::Wait(WaitReason::RestartBackoff)));
    }
    start_decisions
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

/// Returns the gated leaders that are queued, oldest first, and those that wait for the backoff of
/// an exited leader.
///
/// The replacement of an exited leader is the newest leader of the same ReplicaSet. It is not
/// queued, or a terminating group would block it instead of a leader that could otherwise start.
// Test: `leaders_wait_for_a_slot_and_for_terminating_groups`.
fn gated_leaders(pods: &[Arc<Pod>]) -> (Vec<&Arc<Pod>>, Vec<&Arc<Pod>>) {
    let mut gated: Vec<_> = leaders(pods)
        .filter(|leader| LeaderState::from_pod(leader) == LeaderState::Gated)
        .collect();
    gated.sort_by_cached_key(|leader| age(leader));
    let mut in_backoff = Vec::new();
    for exited in leaders(pods).filter(|leader| stays_after_exit(leader)) {
        let is_sibling = |leader: &&Arc<Pod>| replica_set_key(leader) == replica_set_key(exited);
        if let Some(newest) = gated.iter().rposition(is_sibling) {
            in_backoff.push(gated.remove(newest));
        }
    }
    (gated, in_backoff)
}

/// Sorts the `gated` leaders by slot, then by age. By age alone, leaders that stay gated anyway
/// could starve those that have a slot.
// Test: `leaders_wait_for_a_slot_and_for_terminating_groups`.
fn with_slots<'a>(
    input: &ReplacementInput<'a>,
    gated: Vec<&'a Arc<Pod>>,
) -> Vec<(&'a Arc<Pod>, Slot)> {
    let mut by_replica_set: BTreeMap<(&str, &str), LeaderCounts> = BTreeMap::new();
    for leader in leaders(input.pods) {
        let state = LeaderState::from_pod(leader);
        if state != LeaderState::Gated {
            let counts = by_replica_set.entry(replica_set_key(leader)).or_default();
            counts.add(state);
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
/// The rule is the Deployment's own: it removes an old group only while it has more groups than the
/// floor plus the new ones that are still starting.
// Test: `failed_old_group_is_replaced_while_the_rollout_is_stuck`.
fn keeps_old_groups(input: &ReplacementInput<'_>) -> bool {
    let live = || leaders(input.pods).filter(|leader| LeaderState::from_pod(leader).is_live());
    let starting = live()
        .filter(|leader| is_desired(leader, input.revision))
        .filter(|leader| !leader.ready)
        .count();
    !input.revision.is_empty() && live().count() <= input.min_ready.saturating_add(starting)
}

fn leaders(pods: &[Arc<Pod>]) -> impl Iterator<Item = &Arc<Pod>> {
    pods.iter().filter(|pod| pod.is_leader())
}

/// Returns whether the leader is Failed or Succeeded, and is kept until its backoff ends.
fn stays_after_exit(leader: &Pod) -> bool {
    leader.is_terminal() && LeaderState::from_pod(leader) == LeaderState::Admitted
}

fn is_desired(leader: &Pod, revision: &str) -> bool {
    !revision.is_empty() && leader.meta.label(label::REVISION) == revision
}

/// Counts the groups that each block one replacement.
fn blocking_groups(input: &ReplacementInput<'_>) -> usize {
    match input.policy {
        // The ReplicaSet replaces an exhausted leader too, but that group must not start again
        // until the user acts. Test: `leaders_wait_for_a_slot_and_for_terminating_groups`.
        GroupReplacementPolicy::Immediate => leaders(input.pods)
            .filter(|leader| LeaderState::from_pod(leader) == LeaderState::Exhausted)
            .count(),
        GroupReplacementPolicy::PostTermination => {
            let terminating = terminating_groups(input);
            let replaced = terminating.keys().filter(|id| !id.is_in(input.unreplaced));
            replaced.count() + surplus_groups(input)
        }
    }
}

/// Returns the keys of the terminating groups that get no replacement, in a set that has
/// `start_decisions` for groups. They block no leader.
///
/// The result is stored in the status, because it cannot be derived later. For example, a set is
/// scaled from 3 groups to 1, and the remaining group fails. Once its pods are gone, its
/// replacement would seem to replace one of the two groups that are still terminating, and would
/// wait for it.
// Test: `replacement_waits_only_for_the_group_that_it_replaces`.
pub(super) fn unreplaced_groups(
    input: &ReplacementInput<'_>,
    start_decisions: usize,
) -> Vec<String> {
    if input.policy == GroupReplacementPolicy::Immediate {
        return Vec::new();
    }
    let (known, mut others): (Vec<_>, Vec<_>) = terminating_groups(input)
        .into_iter()
        .partition(|(id, _)| id.is_in(input.unreplaced));
    let admitted = leaders(input.pods).filter(|leader| {
        LeaderState::from_pod(leader) == LeaderState::Admitted
            && leader.meta.controller_ref.is_some()
            && !leader.is_terminal()
    });
    let vacancies = start_decisions.saturating_sub(admitted.count());
    // More groups may be terminating than there are vacant places. Those that have failed get the
    // places first, and then those that were deleted last. The rest get no replacement.
    // Test: `group_whose_place_is_vacant_gets_a_replacement`.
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

/// Returns the revision of each yielded group that its ReplicaSet replaces, because its leader was
/// deleted.
fn reclaimed_revisions<'a>(input: &ReplacementInput<'a>) -> Vec<&'a str> {
    let mut replaced = input.reclaimed.clone();
    for leader in leaders(input.pods) {
        if LeaderState::from_pod(leader).is_live() {
            replaced.remove(leader.meta.label(label::GROUP_INDEX));
        }
    }
    replaced.into_values().collect()
}

/// Counts the groups that are about to be deleted.
///
/// ReplicaSets scale concurrently, so a new leader can appear before the old one terminates.
/// Leaders without a controller are excluded because nothing will delete them, and exited ones
/// because their replacements count for them.
// Tests: `leaders_wait_for_a_slot_and_for_terminating_groups`,
// `leader_removed_from_its_replica_set_is_replaced`.
fn surplus_groups(input: &ReplacementInput<'_>) -> usize {
    leaders(input.pods)
        .filter(|leader| {
            LeaderState::from_pod(leader).is_live() && leader.meta.controller_ref.is_some()
        })
        .filter(|leader| !stays_after_exit(leader))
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

/// Returns the pods of each group that has no live leader, except for stuck pods.
/// [`reclaimed_revisions`] lists the groups that have yielded.
// Test: `replacement_waits_for_containers_but_not_for_stuck_pods`.
fn terminating_groups<'a>(input: &ReplacementInput<'a>) -> BTreeMap<GroupId<'a>, Vec<&'a Pod>> {
    let pods = input.pods;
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
    for pod in pods.iter().filter(|pod| !input.stuck.contains(pod.key())) {
        present.entry(group(pod)).or_default().push(pod);
    }
    for &index in input.reclaimed.keys() {
        present.remove(&GroupId::Index(index));
    }
    present.retain(|id, _| !live.contains(id));
    present
}

fn leader_name(pod: &Pod) -> &str {
    match state::leader_name(&pod.meta.annotations) {
        Some(name) if !pod.is_leader() => name,
        _ => &pod.key().name,
    }
}
