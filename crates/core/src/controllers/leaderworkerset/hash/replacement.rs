//! Decides which new leaders may lose their scheduling gate, for `groupIdentity: Hash`.
//!
//! A ReplicaSet replaces a leader as soon as it starts terminating, while its group still occupies
//! nodes. New leaders therefore start with a scheduling gate. Each needs a free
//! [slot](LeaderCounts::occupied): one of the `spec.replicas` places in its ReplicaSet. All leaders
//! are decided from one snapshot, so two never take the same slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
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
    /// The pods that are [stuck](crate::cache::Cache::stuck_at) terminating. No replacement waits
    /// for them.
    pub stuck: BTreeSet<&'a ObjectKey>,
    /// Revision of the Deployment; empty if the LeaderWorkerSet controls none.
    pub revision: &'a str,
    /// `spec.replicas`, plus the surge groups that may start for evictions.
    pub replicas: usize,
    /// `spec.replicas`, plus the larger of `maxSurge` and the number of surge groups for evictions.
    pub max_groups: usize,
    /// Number of groups that the Deployment keeps ready during a rollout.
    pub min_ready: usize,
    /// Determines whether a replacement waits until the group it replaces is gone.
    pub policy: GroupReplacementPolicy,
    /// The revision of each group that lws deleted to reclaim its capacity, by group key. The
    /// replacements of these groups stay gated.
    pub reclaimed: BTreeMap<&'a str, &'a str>,
    /// `status.unreplacedGroups`: the terminating groups that get no replacement.
    pub unreplaced: &'a [String],
}

/// Decides for each gated leader whether it may start or must wait, in order of priority.
/// `is_shrinking` tells whether a leader's ReplicaSet may be about to lose replicas.
///
/// For example, with 4 replicas and `PostTermination`, 2 groups run, 1 is terminating and 2 leaders
/// are gated. One leader must wait for the terminating group, so only the older leader starts.
pub(super) fn start_decisions<'a>(
    input: &ReplacementInput<'a>,
    is_shrinking: impl Fn(&Pod) -> bool,
) -> Starts<'a> {
    let (gated, in_backoff) = gated_leaders(input.pods);
    let ranked = with_slots(input, gated);
    // Each terminating group delays one replacement. Leaders of a ReplicaSet are interchangeable,
    // so keep that many leaders gated at the end of the queue. The rest, such as those of a
    // scale-up, need not wait.
    // Test: `leaders_wait_for_a_slot_and_for_terminating_groups`.
    let groups = blocking_groups(input);
    let free = ranked.len().saturating_sub(groups);
    // For each group that was deleted to reclaim its capacity, keep the last queued leader of that
    // revision gated.
    // Tests: `each_reclaimed_group_blocks_one_leader`,
    // `reclaim_delays_only_a_leader_of_its_revision`.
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
        let decision = if slot == Slot::None {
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
        start_decisions.push((leader, decision));
    }
    for leader in in_backoff {
        start_decisions.push((leader, Start::Wait(WaitReason::RestartBackoff)));
    }
    start_decisions
}

/// Which replica slot of its ReplicaSet a gated leader can take. Earlier variants start first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    /// A slot in the current revision.
    New,
    /// The slot of a failed old group, which is recreated because the rollout cannot remove it yet.
    Old,
    /// The ReplicaSet is full, or is being scaled down by the rollout.
    None,
}

/// Returns two lists of gated leaders: the queue of leaders to start, oldest first, and those that
/// wait for the restart backoff of an exited leader.
///
/// The newest gated leader in the ReplicaSet of an exited leader counts as its replacement. It is
/// left out of the queue, so that a terminating group delays a leader that could otherwise start.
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

/// Assigns a replica slot to each `gated` leader, and sorts by slot and then by age. Sorted by age
/// alone, leaders without a slot could block the leaders that have one.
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
        // The counts include the older gated leaders of this ReplicaSet, which get their slots
        // first.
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
/// If so, a failed old group is recreated on its old revision. Otherwise a stuck rollout would lose
/// its serving groups one by one.
///
/// This mirrors the Deployment controller, which removes an old pod only while there are more pods
/// than the required minimum plus the unready new pods.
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

/// Counts the groups that each keep one new leader gated, as `groupReplacementPolicy` requires.
fn blocking_groups(input: &ReplacementInput<'_>) -> usize {
    match input.policy {
        // The ReplicaSet also replaces the leader of a group that exceeded its restart limit. Keep
        // that replacement gated until the user recovers the group.
        // Test: `leaders_wait_for_a_slot_and_for_terminating_groups`.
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

/// Returns the keys of the terminating groups that get no replacement, if the set may run `slots`
/// groups. No new leader has to wait for these groups.
///
/// The result is stored in the status, because it cannot be derived later. For example, a set is
/// scaled from 3 groups to 1, and the remaining group fails. Without the list, its replacement
/// would wait for the two scaled-down groups to finish terminating.
// Test: `replacement_waits_only_for_the_group_that_it_replaces`.
pub(super) fn unreplaced_groups(input: &ReplacementInput<'_>, slots: usize) -> Vec<String> {
    if input.policy == GroupReplacementPolicy::Immediate {
        return Vec::new();
    }
    let (recorded, mut candidates): (Vec<_>, Vec<_>) = terminating_groups(input)
        .into_iter()
        .partition(|(id, _)| id.is_in(input.unreplaced));

    // Each vacant slot allows one replacement. If more groups are terminating than slots are
    // vacant, the groups with the lowest priority get no replacement.
    // Test: `group_whose_slot_is_vacant_gets_a_replacement`.
    let excess = candidates.len().saturating_sub(vacant_slots(input, slots));
    candidates.sort_by_cached_key(|(_, members)| ReplacementPriority::of(members));
    let lowest_priority = candidates.into_iter().take(excess);

    let mut keys = Vec::new();
    for (id, members) in recorded.into_iter().chain(lowest_priority) {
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

/// Counts how many of the set's `slots` for groups are not taken by an ungated, active leader.
fn vacant_slots(input: &ReplacementInput<'_>, slots: usize) -> usize {
    let admitted = leaders(input.pods).filter(|leader| {
        LeaderState::from_pod(leader) == LeaderState::Admitted
            && leader.meta.controller_ref.is_some()
            && !leader.is_terminal()
    });
    slots.saturating_sub(admitted.count())
}

/// Ranks terminating groups for getting a replacement. From highest to lowest: groups that exceeded
/// their restart limit, other failed groups, and then the most recently deleted groups.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ReplacementPriority {
    is_exhausted: bool,
    has_failed: bool,
    deleted_at: Option<Timestamp>,
}

impl ReplacementPriority {
    fn of(members: &[&Pod]) -> Self {
        let pods = || members.iter().map(|pod| &pod.meta);
        Self {
            is_exhausted: is_exhausted(members),
            has_failed: pods().any(|pod| pod.has_finalizer(FOREGROUND_FINALIZER)),
            deleted_at: pods().filter_map(|pod| pod.deletion_timestamp).min(),
        }
    }
}

fn is_exhausted(members: &[&Pod]) -> bool {
    members.iter().any(|pod| pod.is_exhausted())
}

/// Returns the revision of each group whose leader lws has already deleted to reclaim its capacity.
/// The ReplicaSet creates a replacement for each of these leaders.
fn reclaimed_revisions<'a>(input: &ReplacementInput<'a>) -> Vec<&'a str> {
    let mut replaced = input.reclaimed.clone();
    for leader in leaders(input.pods) {
        if LeaderState::from_pod(leader).is_live() {
            replaced.remove(leader.meta.label(label::GROUP_INDEX));
        }
    }
    replaced.into_values().collect()
}

/// Counts the groups above `max_groups`, which their ReplicaSet is about to delete.
///
/// ReplicaSets scale concurrently, so a new leader can appear before the old one terminates.
/// Leaders without a controller do not count, because nothing will delete them. Exited leaders do
/// not count, because their replacements already do.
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

/// Identifies a group by its index label, or by the name of its leader if the label is missing.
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

/// Returns the pods of each group whose leader is terminating or gone. Leaves out stuck pods, and
/// groups that lws deleted to reclaim their capacity (see [`reclaimed_revisions`]).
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
