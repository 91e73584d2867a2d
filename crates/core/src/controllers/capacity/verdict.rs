//! Decides which partial group of a namespace yields next.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use lws_api::capacity::MAX_RECLAIMED_GROUPS;
use lws_api::leaderworkerset::GroupIdentity;

use super::snapshot::{CapacitySnapshot, PendingSet, ReclaimStage};
use crate::controllers::pending_groups::{Amounts, DeviceRequests, PendingGroup, Share};
use crate::model::state::{self, reclaims};
use crate::model::{Lws, Members, Pod, Uid};
use crate::policies::capacity::{CapacityDemand, Lack};

/// The time that the scheduler gets to use free room. By default, kube-scheduler retries a pod
/// within 10 seconds.
const SETTLE_TIME: Duration = Duration::from_secs(15);

/// The next step for all groups of a namespace that take part in yielding.
#[derive(Debug)]
pub(super) enum ReclaimVerdict<'a> {
    /// A group yields now.
    Reclaim(Choice<'a>),
    /// A yield is in progress or imminent, so replacements stay gated.
    Wait { until: Timestamp },
    /// No yield is possible, so all replacements are ungated.
    Ungate {
        /// The next end of a deadline or of a backoff.
        recheck_at: Option<Timestamp>,
    },
}

/// The group that yields.
#[derive(Debug)]
pub(super) struct Choice<'a> {
    pub set: &'a Lws,
    pub leader: &'a Pod,
    /// The topology domain that its replacement avoids.
    pub domain: Option<&'a String>,
    /// The name of a leader or set that the yield can help, if one is known. The scheduler decides
    /// who gets the room.
    pub competitor: Option<&'a str>,
}

/// Decides the next step from stored objects alone, so a new manager continues the round.
pub(super) fn decide(snapshot: &CapacitySnapshot, now: Timestamp) -> ReclaimVerdict<'_> {
    let sets = &snapshot.pending_sets;

    // One group yields at a time, because its room may be enough for all others. Test:
    // `groups_yield_one_at_a_time_and_are_ungated_together`.
    if let Some(until) = reclaim_awaited_until(snapshot, now) {
        return ReclaimVerdict::Wait { until };
    }

    // A group that cannot serve has nothing to gain from a deadline. Test:
    // `revision_that_cannot_serve_yields_at_once_only_to_one_that_has_worked`.
    if let Some(choice) = choose_non_serving_group(sets, now) {
        // While the scheduler is binding pods, the waiting group may find room without a yield.
        // Test: `revision_that_cannot_serve_yields_at_once_only_to_one_that_has_worked`.
        return match settle_ends(sets, now).into_iter().max() {
            Some(until) if until > now => ReclaimVerdict::Wait { until },
            _ => ReclaimVerdict::Reclaim(choice),
        };
    }

    // Groups that start together reach their deadlines moments apart. The choice waits for the last
    // of them, so that it does not depend on which deadline happened to come first. Test:
    // `choice_waits_for_a_deadline_that_is_about_to_end`.
    let (competitors, later): (Vec<_>, Vec<_>) = partially_scheduled_groups(sets, now)
        .into_iter()
        .partition(|it| it.deadline <= after(now, settle_time(it.set)));
    let choice = choose_for_competitor(&competitors)
        .or_else(|| choose_for_rejected_set(&competitors, sets, now))
        .or_else(|| choose_alone(&competitors));
    let Some(choice) = choice else {
        if let Some(until) = start_awaited_until(snapshot, now) {
            return ReclaimVerdict::Wait { until };
        }
        let deadlines = later.iter().map(|group| group.deadline);
        let backoffs = sets
            .iter()
            .filter_map(|set| reclaims::backoff_end(&set.lws, now));
        return ReclaimVerdict::Ungate {
            recheck_at: deadlines.chain(backoffs).min(),
        };
    };

    // While the scheduler is binding pods, such as to new nodes, no yield may be needed at all.
    // Test: `deadline_starts_with_the_first_binding_and_waits_for_the_scheduler`.
    let deadlines = competitors.iter().map(|group| group.deadline);
    match deadlines.chain(settle_ends(sets, now)).max() {
        Some(until) if until > now => ReclaimVerdict::Wait { until },
        _ => ReclaimVerdict::Reclaim(choice),
    }
}

/// Returns the time until which an earlier yield is waited for, or `None` if all have finished.
// Test: `short_deadline_ends_the_wait_for_the_scheduler_only_once_it_has_bound_a_pod`.
fn reclaim_awaited_until(snapshot: &CapacitySnapshot, now: Timestamp) -> Option<Timestamp> {
    let sets = &snapshot.pending_sets;
    let last_binding = last_binding(snapshot);
    let is_capacity_wanted = is_capacity_wanted(sets);
    let mut ends = Vec::new();
    for set in sets {
        for (group, stage) in set.in_round(now) {
            let Some(timeout) = reclaims::timeout(group, now) else {
                continue;
            };
            match (stage, &group.vacated_time) {
                // No group wants the room, so there is nothing to wait for. Test:
                // `replacement_is_ungated_if_the_yield_is_stuck_or_pointless`.
                (ReclaimStage::Vacated, _) if !is_capacity_wanted => {}
                (ReclaimStage::Vacated, Some(vacated)) => {
                    // A short deadline must not end the wait before the scheduler has retried a pod
                    // that is in its backoff, or the replacement would get the room back.
                    let is_capacity_used = last_binding > group.time.as_ref().map(|time| time.0);
                    let wait = if is_capacity_used {
                        settle_time(set)
                    } else {
                        SETTLE_TIME
                    };
                    ends.push(after(vacated.0, wait).min(timeout));
                }
                // A watch event normally ends these waits.
                _ => ends.push(timeout),
            }
        }
    }
    ends.into_iter().filter(|end| *end > now).max()
}

/// Returns the last time at which a pod of a set that takes part was bound.
fn last_binding(snapshot: &CapacitySnapshot) -> Option<Timestamp> {
    snapshot
        .pending_sets
        .iter()
        .flat_map(|set| &set.pending)
        .flat_map(|group| group.members().pods())
        .filter_map(|pod| pod.conditions.scheduled_at())
        .chain(snapshot.last_completion)
        .chain(snapshot.last_start)
        .max()
}

/// Returns the time until which the round waits for a group that has taken freed room for its
/// leader, and has yet to ask for more.
///
/// With `startupPolicy: LeaderReady`, such a group becomes partial only once its leader is ready.
/// If the round ended before that, the ungated leaders could take the room of every later yield
/// too, and no group would ever be completed.
// Tests: `leader_that_takes_the_freed_room_yields_in_the_same_round`,
// `round_waits_for_a_starting_leader_only_while_that_can_help`.
fn start_awaited_until(snapshot: &CapacitySnapshot, now: Timestamp) -> Option<Timestamp> {
    let sets = &snapshot.pending_sets;
    if snapshot.last_start? < round_start(sets, now)? || !is_capacity_wanted(sets) {
        return None;
    }
    sets.iter()
        .flat_map(|set| set.in_round(now))
        .filter_map(|(group, _)| reclaims::timeout(group, now))
        .max()
}

/// Returns the time of the first yield of the current round, or `None` if no round is open.
fn round_start(sets: &[PendingSet], now: Timestamp) -> Option<Timestamp> {
    sets.iter()
        .flat_map(|set| set.in_round(now))
        .filter_map(|(group, _)| Some(group.time.as_ref()?.0))
        .min()
}

/// Returns whether anything may wait for freed room. That includes a leader that a quota rejects,
/// and the workload of another team, whose nodes a spare may have taken.
fn is_capacity_wanted(sets: &[PendingSet]) -> bool {
    sets.iter()
        .any(|set| !set.pending.is_empty() || set.lws.exceeds_quota() || set.has_eviction_surge)
}

/// Returns, for each recent binding of a pod in a pending group, when the scheduler has had time
/// for the rest of that group.
fn settle_ends(sets: &[PendingSet], now: Timestamp) -> Vec<Timestamp> {
    let mut times = Vec::new();
    for set in sets {
        let pods = set.pending.iter().flat_map(|group| group.members().pods());
        let bindings = pods.filter_map(|pod| pod.conditions.scheduled_at());
        // A time far in the future would stop all yields. Test:
        // `binding_in_the_future_delays_no_yield`.
        let plausible = bindings.filter(|time| *time <= after(now, SETTLE_TIME));
        times.extend(plausible.map(|time| after(time, settle_time(set))));
    }
    times
}

/// A partial group of a set that takes part in yielding.
struct Competitor<'a> {
    set: &'a PendingSet,
    group: &'a PendingGroup,
    /// The time from which the group competes.
    deadline: Timestamp,
    /// See [`can_reclaim`].
    can_reclaim: bool,
    /// The devices that its pods request.
    devices: Amounts,
}

/// A resource that groups compete for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Resource<'a> {
    /// A kind of device, such as `nvidia.com/gpu`.
    Device(&'a str),
    /// Room for the pods of one [`top_level_owner`] that request no device.
    PodsOf(&'a Uid),
    /// Any pods, which a quota can limit by their number or by what each requests.
    Pods,
}

/// The room that groups compete in.
#[derive(Clone, Copy)]
enum Contended<'a> {
    /// The nodes for which some groups wait.
    Nodes(&'a CapacityDemand),
    /// The quotas of the namespace.
    Quota,
}

impl<'a> Competitor<'a> {
    fn reclaim_for(&self, competitor: Option<&'a str>) -> Choice<'a> {
        Choice {
            set: &self.set.lws,
            leader: &self.group.members().leader,
            domain: self.group.domain.as_ref(),
            competitor,
        }
    }

    /// Returns what the group occupies of `capacity`, and what it lacks there, by resource.
    fn shares(&self, capacity: Contended<'_>) -> Vec<(Resource<'_>, Share)> {
        let devices = self.devices.iter();
        let mut amounts = Vec::from_iter(devices.map(|(name, it)| (Resource::Device(name), *it)));
        match capacity {
            Contended::Nodes(_) if !self.competes_for_nodes() => return Vec::new(),
            Contended::Nodes(_) if amounts.is_empty() => {
                amounts.push((Resource::PodsOf(top_level_owner(&self.set.lws)), [1, 1]));
            }
            Contended::Nodes(_) => {}
            Contended::Quota => amounts.push((Resource::Pods, [1, 1])),
        }
        let shares = amounts.into_iter();
        Vec::from_iter(shares.map(|(resource, amounts)| (resource, self.share(amounts, capacity))))
    }

    /// A group competes by the nodes that it holds, even if its other pods could not use them.
    // Test: `group_yields_a_wanted_node_although_its_workers_select_others`.
    fn share(&self, amounts: [u64; 2], capacity: Contended<'_>) -> Share {
        let (group, shortage) = (self.group, &self.group.shortage);
        let (share, is_lacking) = match capacity {
            Contended::Nodes(wanted) => (
                Share {
                    occupied: group.share(amounts, |it| wanted.has_node_of(it)).occupied,
                    missing: group.share(amounts, Pod::is_bound).missing,
                },
                shortage.lacks(Lack::Nodes) && self.set.wanted.competes_with(wanted),
            ),
            Contended::Quota => (
                group.share(amounts, |pod| !pod.lacks_claim()),
                shortage.lacks(Lack::Quota),
            ),
        };
        Share {
            missing: if is_lacking { share.missing } else { 0 },
            ..share
        }
    }

    /// No pod of another group can enter an exclusive group's domain, so a yield of another group
    /// frees nothing that it could use.
    // Tests: `gang_yields_only_for_quota`,
    // `exclusive_group_waits_for_its_backoff_and_makes_no_other_group_yield`.
    fn competes_for_nodes(&self) -> bool {
        let members = self.group.members();
        let is_exclusive = self.group.domain.is_some()
            && state::exclusive_topology(&members.leader.meta).is_some();
        !is_exclusive && !members.is_gang(&self.set.lws)
    }

    /// Returns whether the group is a spare. With Hash identity, any group beyond the desired
    /// number is one.
    fn is_surge_group(&self) -> bool {
        let (lws, members) = (&self.set.lws, self.group.members());
        let is_added = lws.spec.group_identity() == GroupIdentity::Hash
            || members.leader.meta.group_index() >= u32::try_from(lws.spec.replicas()).ok();
        self.set.has_eviction_surge && is_added
    }
}

fn partially_scheduled_groups(sets: &[PendingSet], now: Timestamp) -> Vec<Competitor<'_>> {
    let round_start = round_start(sets, now);
    let mut competitors = Vec::new();
    for set in sets {
        let can_reclaim = can_reclaim(set, now);
        let mut requests = DeviceRequests::new(&set.lws);
        for group in &set.pending {
            if group.is_reclaimable
                && !is_listed(set, &group.members().leader, now)
                && let Some(deadline) = deadline(set, group, round_start)
                && let Some(devices) = requests.of(group)
            {
                competitors.push(Competitor {
                    set,
                    group,
                    deadline,
                    can_reclaim,
                    devices: devices.clone(),
                });
            }
        }
    }
    competitors
}

/// Returns false if the set is in backoff or has too many gated replacements.
// Tests: `rounds_that_help_nobody_back_off_exponentially`,
// `no_group_yields_if_the_status_has_no_room_to_record_it`.
fn can_reclaim(set: &PendingSet, now: Timestamp) -> bool {
    reclaims::backoff_end(&set.lws, now).is_none()
        && set.in_round(now).count() < MAX_RECLAIMED_GROUPS
}

/// A group that could not be deleted in time is not chosen again in the same round.
// Test: `replacement_is_ungated_if_the_yield_is_stuck_or_pointless`.
fn is_listed(set: &PendingSet, leader: &Pod, now: Timestamp) -> bool {
    set.in_round(now)
        .any(|(reclaimed, _)| reclaims::is_about(reclaimed, &leader.meta))
}

/// Chooses a group that [gives way](PendingSet::reclaimable).
fn choose_non_serving_group(sets: &[PendingSet], now: Timestamp) -> Option<Choice<'_>> {
    for set in sets {
        for (group, waiting) in &set.reclaimable {
            let may_go = can_reclaim(set, now) || may_have_new_capacity(set, group);
            if may_go && !is_listed(set, &group.leader, now) {
                return Some(Choice {
                    set: &set.lws,
                    leader: &group.leader,
                    domain: None,
                    competitor: Some(waiting),
                });
            }
        }
    }
    None
}

/// Returns whether a group may have a node that no earlier round has offered. The backoff does not
/// apply then, because it is for nodes that were offered in vain.
// Test: `mistyped_surge_gives_up_room_that_appears_later`.
fn may_have_new_capacity(set: &PendingSet, group: &Members) -> bool {
    let Some(status) = reclaims::read(&set.lws).filter(|status| status.groups.is_empty()) else {
        return false;
    };
    let Some(released) = &status.round_end_time else {
        return false;
    };
    // A node that became free just after a round looks like one that was offered, so one more round
    // is tried. Test: `group_that_cannot_serve_backs_off_only_after_two_rounds`.
    let mut bindings = group.pods().filter_map(|pod| pod.conditions.scheduled_at());
    status.unsuccessful_rounds == 1 || bindings.any(|time| time > after(released.0, SETTLE_TIME))
}

/// Returns when a group has been partial for `schedulingDeadlineSeconds`.
///
/// During a round, the time that a group waited without any node counts too. If it takes part of
/// the freed room, the gated replacements would otherwise wait for another whole deadline.
fn deadline(
    set: &PendingSet,
    group: &PendingGroup,
    round_start: Option<Timestamp>,
) -> Option<Timestamp> {
    let (leader, members) = (&group.members().leader, group.members());
    let shortage = &group.shortage;
    let lacking_since = shortage.unschedulable_since.or(shortage.over_quota_since)?;
    let start = match round_start {
        None => {
            // Outside a round, the deadline starts no earlier than the first binding, because a
            // group without any node is not partial. Test:
            // `deadline_starts_with_the_first_binding_and_waits_for_the_scheduler`.
            let bindings = members.pods().filter_map(|it| it.conditions.scheduled_at());
            bindings.min().unwrap_or(lacking_since).max(lacking_since)
        }
        // A leader that was bound during the round has waited since its creation, or since a quota
        // first rejected it. Its conditions no longer show that, and its workers may be new. Tests:
        // `leader_that_takes_the_freed_room_yields_in_the_same_round`,
        // `rejected_leader_that_takes_the_freed_quota_yields_in_the_same_round`.
        Some(round_start) if leader.conditions.scheduled_at() >= Some(round_start) => {
            let created = leader.meta.creation_timestamp.unwrap_or(lacking_since);
            created.min(set.lws.over_quota_since().unwrap_or(created))
        }
        // A late first binding does not postpone the deadline, or the round could end without this
        // group. Test: `deadline_includes_the_time_without_a_node_during_a_round`.
        Some(_) => lacking_since,
    };
    Some(after(start, reclaims::deadline(&set.lws)?))
}

/// Returns the UID of the DisaggregatedSet that controls `lws`, or else its own.
fn top_level_owner(lws: &Lws) -> &Uid {
    match &lws.meta.controller_ref {
        Some(owner) if lws.meta.ds_key().is_some() => &owner.uid,
        _ => &lws.meta.uid,
    }
}

/// Chooses a group that holds part of a quota, while another set gets none of it. That set has no
/// partial group with which it could compete. A set that has just yielded does not count.
// Test: `group_yields_to_another_set_that_gets_no_quota_at_all`.
fn choose_for_rejected_set<'a>(
    competitors: &[Competitor<'a>],
    sets: &'a [PendingSet],
    now: Timestamp,
) -> Option<Choice<'a>> {
    let rejected = sets.iter().find(|set| {
        set.lws.exceeds_quota()
            && !set.pending.iter().any(|group| group.is_reclaimable)
            && set.in_round(now).next().is_none()
    })?;
    let chosen = competitors
        .iter()
        .filter(|it| it.can_reclaim && it.group.shortage.lacks(Lack::Quota))
        .max_by_key(|it| it.deadline)?;
    Some(Choice {
        domain: None,
        ..chosen.reclaim_for(Some(&rejected.lws.key().name))
    })
}

/// Chooses a group that yields even without a known competitor:
///
/// - A group that is tied to a topology domain, because its leader was placed without regard to the
///   workers.
/// - A spare, because it may have taken the room of any workload that has restarted meanwhile.
// Tests:
// `exclusive_group_yields_alone_and_tries_each_domain_in_sequence`, `partial_spare_yields_without_a_known_competitor`.
fn choose_alone<'a>(competitors: &[Competitor<'a>]) -> Option<Choice<'a>> {
    let chosen = competitors
        .iter()
        .filter(|it| it.can_reclaim && (it.group.domain.is_some() || it.is_surge_group()))
        .min_by_key(|it| it.deadline)?;
    Some(chosen.reclaim_for(None))
}

/// Chooses a group that yields to a competitor. It uses the first room and resource of which the
/// partial groups together occupy enough to complete one of them.
fn choose_for_competitor<'a>(competitors: &[Competitor<'a>]) -> Option<Choice<'a>> {
    let mut wanted = Vec::from_iter(competitors.iter().map(|it| &it.set.wanted));
    wanted.dedup();
    let mut capacities = wanted
        .into_iter()
        .map(Contended::Nodes)
        .chain([Contended::Quota]);
    capacities.find_map(|capacity| {
        let mut by_resource: BTreeMap<Resource<'_>, Vec<GroupShare<'_, 'a>>> = BTreeMap::new();
        for competitor in competitors {
            for (resource, share) in competitor.shares(capacity) {
                let shares = by_resource.entry(resource).or_default();
                shares.push(GroupShare { competitor, share });
            }
        }
        by_resource.values().find_map(|shares| choose(shares))
    })
}

/// The amount of one resource that one competitor occupies and lacks.
#[derive(Clone, Copy)]
struct GroupShare<'c, 'a> {
    competitor: &'c Competitor<'a>,
    share: Share,
}

impl<'a> GroupShare<'_, 'a> {
    fn leader(&self) -> &'a Pod {
        &self.competitor.group.members().leader
    }

    /// Returns the amount that a yield would free.
    fn freeable(&self) -> u64 {
        if self.competitor.can_reclaim {
            self.share.occupied
        } else {
            0
        }
    }

    /// Orders groups by the cost of deleting them. Of equal groups the younger one costs less,
    /// because it has pulled less of its images.
    fn cost(&self) -> impl Ord + use<'a> {
        let leader = self.leader();
        let age = Reverse((leader.meta.creation_timestamp, leader.key()));
        (self.share.occupied, age)
    }
}

/// Chooses the group that occupies least, among those without which another can be completed.
///
/// For example, four groups of 3 pods occupy 2, 2, 1 and 1 nodes. One of the last two yields. If
/// its node completes the first group, the two that remain occupy 2 and 1, and the last yields too.
// Test: `yield_must_be_able_to_complete_another_group`.
fn choose<'a>(shares: &[GroupShare<'_, 'a>]) -> Option<Choice<'a>> {
    let freeable = shares
        .iter()
        .map(GroupShare::freeable)
        .fold(0, u64::saturating_add);
    let mut completable: Vec<_> = shares
        .iter()
        .filter(|it| (1..=freeable.saturating_sub(it.freeable())).contains(&it.share.missing))
        .collect();
    completable.sort_by_key(|it| it.share.missing);
    let reclaimed_last = reclaimed_last(shares);
    let mut candidates: Vec<_> = shares.iter().filter(|it| it.freeable() > 0).collect();
    candidates.sort_by_key(|it| (reclaimed_last.contains(&it.leader().meta.uid), it.cost()));
    candidates.iter().find_map(|cheapest| {
        let candidate = highest_index(cheapest, &candidates);
        let mut leaders = completable.iter().map(|it| it.leader());
        let competitor = leaders.find(|leader| leader.meta.uid != candidate.leader().meta.uid)?;
        let name = &competitor.key().name;
        Some(candidate.competitor.reclaim_for(Some(name)))
    })
}

/// Returns the candidate with the highest index in the set of `candidate`, or `candidate` with Hash
/// identity.
///
/// A scale-down removes the highest indexes, so the groups that serve should be the lowest.
// Test: `highest_partial_index_yields_if_another_can_be_completed`.
fn highest_index<'s, 'c, 'a>(
    candidate: &'s GroupShare<'c, 'a>,
    candidates: &[&'s GroupShare<'c, 'a>],
) -> &'s GroupShare<'c, 'a> {
    let set = &candidate.competitor.set.lws;
    // A ReplicaSet does not scale down by index, so nothing is gained by deleting a group that
    // occupies more. Test: `group_that_occupies_least_yields_with_hash_identity`.
    if set.spec.group_identity() == GroupIdentity::Hash {
        return candidate;
    }
    candidates
        .iter()
        .filter(|other| other.competitor.set.lws.meta.uid == set.meta.uid)
        .max_by_key(|other| other.leader().meta.group_index())
        .unwrap_or(&candidate)
}

/// How much a DisaggregatedSet needs a partial group. The set can serve only if every role has a
/// placed group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// The role has a placed group, or the set is not part of a DisaggregatedSet.
    Extra,
    /// The role has no placed group, but another of its groups is closer to being placed.
    Fallback,
    /// The role has no placed group, and this group is the closest to being placed.
    First,
}

/// Returns the leaders of the groups that yield last, because their DisaggregatedSet can give up
/// one that it needs less.
// Test: `role_without_a_placed_group_yields_last`.
fn reclaimed_last<'a>(shares: &[GroupShare<'_, 'a>]) -> BTreeSet<&'a Uid> {
    let mut most_advanced: BTreeMap<&Uid, &GroupShare<'_, 'a>> = BTreeMap::new();
    for group in shares
        .iter()
        .filter(|it| it.competitor.set.is_unscheduled_role)
    {
        let role = &group.competitor.set.lws.meta.uid;
        let best = most_advanced.entry(role).or_insert(group);
        if group.cost() > best.cost() {
            *best = group;
        }
    }
    let need =
        |group: &GroupShare<'_, 'a>| match most_advanced.get(&group.competitor.set.lws.meta.uid) {
            None => Need::Extra,
            Some(best) if best.leader().meta.uid == group.leader().meta.uid => Need::First,
            Some(_) => Need::Fallback,
        };
    let mut least_needed: BTreeMap<&Uid, Need> = BTreeMap::new();
    for candidate in shares.iter().filter(|it| it.freeable() > 0) {
        let least = least_needed
            .entry(top_level_owner(&candidate.competitor.set.lws))
            .or_insert(Need::First);
        *least = need(candidate).min(*least);
    }
    let mut leaders = BTreeSet::new();
    for group in shares {
        if let Some(least) = least_needed.get(top_level_owner(&group.competitor.set.lws))
            && need(group) > *least
        {
            leaders.insert(&group.leader().meta.uid);
        }
    }
    leaders
}

/// Returns [`SETTLE_TIME`], or the deadline of `set` if that is shorter.
fn settle_time(set: &PendingSet) -> Duration {
    reclaims::deadline(&set.lws).map_or(SETTLE_TIME, |deadline| deadline.min(SETTLE_TIME))
}

fn after(start: Timestamp, delay: Duration) -> Timestamp {
    start.checked_add(delay).unwrap_or(Timestamp::MAX)
}
