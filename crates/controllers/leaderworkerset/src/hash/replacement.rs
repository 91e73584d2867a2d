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
use lws_model::{FOREGROUND_FINALIZER, ObjectKey, Pod, state};
use lws_policies::hash_leaders::{LeaderCounts, LeaderState, age, replica_set_key};

use crate::start::{Start, Starts, WaitReason};

/// The pods and limits of a LeaderWorkerSet.
#[derive(Clone, Debug)]
pub(super) struct ReplacementInput<'a> {
    /// All leaders and workers.
    pub pods: &'a [Arc<Pod>],
    /// The pods that are [stuck](lws_cache::Cache::stuck_at) terminating. No replacement waits
    /// for them.
    pub stuck: BTreeSet<&'a ObjectKey>,
    /// Revision of the Deployment; empty if the LeaderWorkerSet controls none.
    pub revision: &'a str,
    /// `spec.replicas`, plus the groups that may start early to replace groups awaiting eviction.
    pub replicas: usize,
    /// `spec.replicas`, plus the larger of `maxSurge` and the number of surge groups for evictions.
    pub max_groups: usize,
    /// Number of groups that the Deployment keeps ready during a rollout.
    pub min_ready: usize,
    /// Determines whether a replacement waits until the group it replaces is gone.
    pub policy: GroupReplacementPolicy,
    /// The revision of each group that lws deleted to free its nodes or quota, by group key. The
    /// replacements of these groups keep their scheduling gate.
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
    // For each terminating group, keep one leader at the end of the queue gated, because the group
    // still occupies its nodes. The other leaders, such as those of a scale-up, need not wait.
    // Test: `leaders_wait_for_a_slot_and_for_terminating_groups`.
    let groups = blocking_groups(input);
    let free = ranked.len().saturating_sub(groups);
    // If lws deleted a group to free its nodes for other groups, the replacement must not take them
    // back. So for each such group, keep the last queued leader of the same revision gated.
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

/// Whether the ReplicaSet of a gated leader needs another group, and of which revision. Leaders
/// start in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    /// The leader has the current revision, and its ReplicaSet needs another group.
    New,
    /// The leader replaces a failed old group that the rollout may not remove yet.
    Old,
    /// The leader is not needed: its ReplicaSet is full, or the rollout is scaling that ReplicaSet
    /// down.
    None,
}

/// Splits the gated leaders into the start queue, oldest first, and the replacements that wait for
/// `restartBackoff`.
///
/// For each Failed or Succeeded leader, the newest gated leader of the same ReplicaSet counts as
/// the replacement. It is left out of the queue, or it could be chosen to wait for a terminating
/// group, and another leader would start too early.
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

/// Decides for each `gated` leader whether its ReplicaSet needs it (see [`Slot`]). Returns the
/// needed leaders first, so that an older but unneeded leader cannot delay them.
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
        // `counts.gated` covers the older gated leaders of this ReplicaSet, which take precedence
        // over `leader`.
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

/// Counts the groups whose replacement must not start yet under `groupReplacementPolicy`. One new
/// leader stays gated for each.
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

    // Replace only as many terminating groups as the set is short of. The remaining groups, those
    // with the lowest priority, get no replacement.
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

/// Returns how many more groups the set needs in order to run `slots` groups. Gated and exited
/// leaders do not count as running.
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

/// Counts the groups in excess of `max_groups`, which a ReplicaSet is about to delete. In a
/// rollout, a new leader can appear before the old leader starts terminating.
///
/// Leaders without a controller are not counted, because nothing will delete them. Exited leaders
/// are not counted, because their replacements are.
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

/// Returns the pods of each group whose leader is terminating or gone. Leaves out pods that are
/// stuck terminating, and groups that lws deleted to free their nodes or quota (see
/// [`reclaimed_revisions`]).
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
