//! Decides which group of a namespace lws deletes next, so that other groups can use its capacity.
//!
//! Such a deletion is a *reclaim*. A *round* is a series of reclaims, during which the replacements
//! of the deleted groups keep a scheduling gate.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use lws_api::capacity::MAX_RECLAIMED_GROUPS;
use lws_api::leaderworkerset::GroupIdentity;
use lws_model::state::{self, reclaims};
use lws_model::{Group, Lws, Pod, Uid};
use lws_policies::capacity::pending_groups::{DeviceRequests, PendingGroup, Share};
use lws_policies::capacity::{Amounts, CapacityDemand, Lack, SETTLE_TIME};

use super::snapshot::{CapacitySnapshot, PendingSet, ReclaimStage};

/// Whether to delete a group of the namespace now, in order to reclaim its capacity.
#[derive(Debug)]
pub(super) enum ReclaimVerdict<'a> {
    /// Delete this group now.
    Reclaim(Choice<'a>),
    /// Another deletion is in progress or imminent, so the replacements of deleted groups keep
    /// their scheduling gates.
    Wait { until: Timestamp },
    /// Remove the scheduling gates from the replacements of all deleted groups, because deleting
    /// more groups would free no useful capacity.
    Ungate {
        /// The time at which to decide again, because a scheduling deadline or a backoff ends.
        recheck_at: Option<Timestamp>,
    },
}

/// The group that lws deletes to reclaim its capacity.
#[derive(Debug)]
pub(super) struct Choice<'a> {
    pub set: &'a Lws,
    pub leader: &'a Pod,
    /// The topology domain that the group's replacement should avoid.
    pub domain: Option<&'a String>,
    /// The name of a leader or set that could use the freed capacity, if one is known. The
    /// scheduler decides who actually gets the capacity.
    pub competitor: Option<&'a str>,
}

/// Decides whether to delete a group for its capacity, to wait, or to let the replacements of
/// deleted groups be scheduled. Uses only stored objects, so the decision survives a restart of the
/// manager.
pub(super) fn decide(snapshot: &CapacitySnapshot, now: Timestamp) -> ReclaimVerdict<'_> {
    let sets = &snapshot.pending_sets;

    // Wait for the previous reclaim to finish, because the capacity that it frees may be enough for
    // all other groups.
    // Test: `groups_are_reclaimed_one_at_a_time_and_ungated_together`.
    if let Some(until) = reclaim_awaited_until(snapshot, now) {
        return ReclaimVerdict::Wait { until };
    }

    // If a group cannot serve and another revision needs its capacity, reclaim that capacity
    // without waiting for `schedulingDeadlineSeconds`.
    // Test: `revision_that_cannot_serve_is_reclaimed_at_once_only_for_one_that_was_available`.
    if let Some(choice) = choose_non_serving_group(sets, now) {
        // Wait while the scheduler is still binding pods, because the waiting group may get its
        // nodes without a reclaim.
        // Test: `revision_that_cannot_serve_is_reclaimed_at_once_only_for_one_that_was_available`.
        return match settle_ends(sets, now).into_iter().max() {
            Some(until) if until > now => ReclaimVerdict::Wait { until },
            _ => ReclaimVerdict::Reclaim(choice),
        };
    }

    // Also consider the groups whose scheduling deadline ends within a few seconds. Groups that
    // start together reach their deadlines moments apart, and the choice should not depend on that
    // order.
    // Test: `choice_waits_for_a_deadline_that_is_about_to_end`.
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

    // Wait until every competing group has reached its deadline. Also wait while the scheduler is
    // binding pods, for example to new nodes, because no reclaim may be needed.
    // Test: `deadline_starts_with_the_first_binding_and_waits_for_the_scheduler`.
    let deadlines = competitors.iter().map(|group| group.deadline);
    match deadlines.chain(settle_ends(sets, now)).max() {
        Some(until) if until > now => ReclaimVerdict::Wait { until },
        _ => ReclaimVerdict::Reclaim(choice),
    }
}

/// Returns until when to wait for deleted groups to leave their nodes, and for the scheduler to
/// reuse those nodes. Returns `None` if there is nothing to wait for.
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
                // The nodes are free, but no group needs them, so do not wait for the scheduler.
                // Test: `replacement_is_ungated_if_the_reclaim_is_stuck_or_pointless`.
                (ReclaimStage::Vacated, _) if !is_capacity_wanted => {}
                (ReclaimStage::Vacated, Some(vacated)) => {
                    // Allow a wait shorter than `SETTLE_TIME` only if the scheduler has bound a pod
                    // since the group's deletion. Otherwise, the pending pods may still be in the
                    // scheduler's backoff, and the deleted group's replacement would take the nodes
                    // back.
                    let is_capacity_used = last_binding > group.time.as_ref().map(|time| time.0);
                    let wait = if is_capacity_used {
                        settle_time(set)
                    } else {
                        SETTLE_TIME
                    };
                    ends.push(after(vacated.0, wait).min(timeout));
                }
                // The group's pods are still leaving their nodes, so wait for them until the
                // timeout.
                _ => ends.push(timeout),
            }
        }
    }
    ends.into_iter().filter(|end| *end > now).max()
}

/// Returns the last time at which a pod was bound to a node, in any set with a scheduling deadline.
fn last_binding(snapshot: &CapacitySnapshot) -> Option<Timestamp> {
    snapshot
        .pending_sets
        .iter()
        .flat_map(|set| &set.pending)
        .flat_map(|group| binding_times(group.members()))
        .chain(snapshot.last_completion)
        .chain(snapshot.last_start)
        .max()
}

/// Returns until when the replacements of deleted groups keep their scheduling gates, because
/// another leader has taken the freed nodes and its workers are still to come.
///
/// With `startupPolicy: LeaderReady`, the workers are created only once the leader is ready.
/// Without their gates, the replacement leaders could take every node that lws frees meanwhile. No
/// group would ever be fully scheduled.
// Tests: `leader_that_takes_the_freed_nodes_is_reclaimed_in_the_same_round`,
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

/// Returns the time of the earliest deletion of a group whose replacement must still keep its
/// scheduling gate.
fn round_start(sets: &[PendingSet], now: Timestamp) -> Option<Timestamp> {
    sets.iter()
        .flat_map(|set| set.in_round(now))
        .filter_map(|(group, _)| Some(group.time.as_ref()?.0))
        .min()
}

/// Returns whether any pod may be waiting for the capacity of deleted groups. Besides pending
/// groups, that can be a leader that a quota rejects. It can also be another workload's pod, if the
/// surge group of an eviction took its node.
fn is_capacity_wanted(sets: &[PendingSet]) -> bool {
    sets.iter()
        .any(|set| !set.pending.is_empty() || set.lws.exceeds_quota() || set.has_eviction_surge)
}

/// Returns the times until which the scheduler may still be binding the pending groups: shortly
/// after each binding of one of their pods. The times can be in the past.
fn settle_ends(sets: &[PendingSet], now: Timestamp) -> Vec<Timestamp> {
    let mut times = Vec::new();
    for set in sets {
        let groups = set.pending.iter().map(PendingGroup::members);
        let bindings = groups.flat_map(binding_times);
        // Ignore a binding time far in the future, because it would block all reclaims.
        // Test: `binding_in_the_future_delays_no_reclaim`.
        let plausible = bindings.filter(|time| *time <= after(now, SETTLE_TIME));
        times.extend(plausible.map(|time| after(time, settle_time(set))));
    }
    times
}

/// A partially scheduled group, which competes with other groups for nodes or quota.
struct Competitor<'a> {
    set: &'a PendingSet,
    group: &'a PendingGroup,
    /// When the group's `schedulingDeadlineSeconds` ends.
    deadline: Timestamp,
    /// Whether lws may delete another group of this set now. False during the backoff after
    /// unsuccessful deletions, for example.
    can_reclaim: bool,
    /// The devices, such as GPUs, that the group's pods request.
    devices: Amounts,
}

/// A resource that groups compete for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Resource<'a> {
    /// A kind of device, such as `nvidia.com/gpu`.
    Device(&'a str),
    /// The node capacity for pods that request no device, measured in pods. Only the groups of this
    /// one LeaderWorkerSet or DisaggregatedSet compete for it.
    PodsOf(&'a Uid),
    /// Pods as a ResourceQuota counts them. Each pod counts as 1, whatever it requests.
    Pods,
}

/// The capacity that groups compete for: either nodes or quota.
#[derive(Clone, Copy)]
enum ScarceCapacity<'a> {
    /// The nodes that the pending groups of one set could use.
    Nodes(&'a CapacityDemand),
    /// The ResourceQuotas of the namespace.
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

    /// Returns, for each resource, how much of `capacity` the group occupies and how much it lacks.
    fn shares(&self, capacity: ScarceCapacity<'_>) -> Vec<(Resource<'_>, Share)> {
        let devices = self.devices.iter();
        let mut amounts = Vec::from_iter(devices.map(|(name, it)| (Resource::Device(name), *it)));
        match capacity {
            ScarceCapacity::Nodes(_) if !self.competes_for_nodes() => return Vec::new(),
            ScarceCapacity::Nodes(_) if amounts.is_empty() => {
                amounts.push((Resource::PodsOf(top_level_owner(&self.set.lws)), [1, 1]));
            }
            ScarceCapacity::Nodes(_) => {}
            ScarceCapacity::Quota => amounts.push((Resource::Pods, [1, 1])),
        }
        let shares = amounts.into_iter();
        Vec::from_iter(shares.map(|(resource, amounts)| (resource, self.share(amounts, capacity))))
    }

    /// Returns how much of one resource the group occupies and lacks. `amounts` are the requests of
    /// a leader and of a worker. Every pod on a node of `capacity` counts, even if the group's
    /// other pods could not run there.
    // Test: `group_on_a_wanted_node_is_reclaimed_although_its_workers_select_others`.
    fn share(&self, amounts: [u64; 2], capacity: ScarceCapacity<'_>) -> Share {
        let (group, shortage) = (self.group, &self.group.shortage);
        let (share, is_lacking) = match capacity {
            ScarceCapacity::Nodes(wanted) => (
                Share {
                    occupied: group.share(amounts, |it| wanted.has_node_of(it)).occupied,
                    missing: group.share(amounts, Pod::is_bound).missing,
                },
                shortage.lacks(Lack::Nodes) && self.set.wanted.competes_with(wanted),
            ),
            ScarceCapacity::Quota => (
                group.share(amounts, |pod| !pod.lacks_claim()),
                shortage.lacks(Lack::Quota),
            ),
        };
        Share {
            missing: if is_lacking { share.missing } else { 0 },
            ..share
        }
    }

    /// Returns whether the group competes with other groups for nodes. Two kinds of group do not:
    ///
    /// - A group with exclusive placement, because no other group can have pods in its topology
    ///   domain.
    /// - A gang, because the gang scheduler controls its placement.
    // Tests: `gang_is_reclaimed_only_for_quota`,
    // `exclusive_group_waits_for_its_backoff_and_causes_no_other_reclaim`.
    fn competes_for_nodes(&self) -> bool {
        let members = self.group.members();
        let is_exclusive = self.group.domain.is_some()
            && state::exclusive_topology(&members.leader.meta).is_some();
        !is_exclusive && !members.is_gang(&self.set.lws)
    }

    /// Returns whether this pending group was added to replace a group that awaits eviction. With
    /// Hash identity, that is assumed of any pending group once `spec.replicas` groups are
    /// scheduled.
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

/// Returns whether lws may delete another group of `set` for its capacity. It may not while it
/// backs off after unsuccessful deletions, or while `status.reclaims.groups` is full.
// Tests: `rounds_that_help_nobody_back_off_exponentially`,
// `no_group_is_reclaimed_if_the_status_list_is_full`.
fn can_reclaim(set: &PendingSet, now: Timestamp) -> bool {
    reclaims::backoff_end(&set.lws, now).is_none()
        && set.in_round(now).count() < MAX_RECLAIMED_GROUPS
}

/// Returns whether `status.reclaims` already lists the group of `leader`. A listed group is not
/// chosen again, even if its deletion has timed out.
// Test: `replacement_is_ungated_if_the_reclaim_is_stuck_or_pointless`.
fn is_listed(set: &PendingSet, leader: &Pod, now: Timestamp) -> bool {
    set.in_round(now)
        .any(|(reclaimed, _)| reclaims::names_leader(reclaimed, &leader.meta))
}

/// Chooses a group that cannot serve and occupies capacity that another revision needs.
fn choose_non_serving_group(sets: &[PendingSet], now: Timestamp) -> Option<Choice<'_>> {
    for set in sets {
        for (group, waiting) in &set.non_serving {
            let may_reclaim = can_reclaim(set, now) || may_have_new_capacity(set, group);
            if may_reclaim && !is_listed(set, &group.leader, now) {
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

/// Returns whether `group` may occupy a node that became free after lws last deleted groups of
/// `set`. Deleting `group` may then help, so the set's backoff between deletions does not apply.
// Test: `mistyped_surge_releases_capacity_that_appears_later`.
fn may_have_new_capacity(set: &PendingSet, group: &Group) -> bool {
    let Some(status) = reclaims::read(&set.lws).filter(|status| status.groups.is_empty()) else {
        return false;
    };
    let Some(round_end) = &status.round_end_time else {
        return false;
    };
    // If only one round (series of deletions) has been unsuccessful, always try again. A new node
    // may have appeared right after that round, which binding times cannot show.
    // Test: `group_that_cannot_serve_backs_off_only_after_two_rounds`.
    let mut bindings = binding_times(group);
    status.unsuccessful_rounds == 1 || bindings.any(|time| time > after(round_end.0, SETTLE_TIME))
}

/// Returns the time at which the `schedulingDeadlineSeconds` of a partially scheduled group ends.
///
/// While lws is deleting groups for their capacity (since `round_start`), the time that the group
/// waited without any node counts too. Otherwise, each group that takes some of the freed nodes
/// would delay the deleted groups' replacements by a whole deadline.
fn deadline(
    set: &PendingSet,
    group: &PendingGroup,
    round_start: Option<Timestamp>,
) -> Option<Timestamp> {
    let (leader, shortage) = (&group.members().leader, &group.shortage);
    let lacking_since = shortage.unschedulable_since.or(shortage.over_quota_since)?;
    let start = match round_start {
        None => partially_scheduled_since(group.members(), lacking_since),
        // The leader took some of the freed nodes, so count from when it began to wait for them.
        Some(round_start) if leader.conditions.scheduled_at() >= Some(round_start) => {
            leader_requested_at(leader, &set.lws, lacking_since)
        }
        // While lws is deleting groups for their capacity, count the deadline from when this group
        // first lacked capacity. With a later deadline, the deletions could end before this group
        // becomes a candidate.
        // Test: `deadline_includes_the_time_without_a_node_during_a_round`.
        Some(_) => lacking_since,
    };
    Some(after(start, reclaims::deadline(&set.lws)?))
}

/// Returns the time since which `group` has been partially scheduled: one pod is bound, and another
/// lacks capacity.
// Test: `deadline_starts_with_the_first_binding_and_waits_for_the_scheduler`.
fn partially_scheduled_since(group: &Group, lacking_since: Timestamp) -> Timestamp {
    let first_binding = binding_times(group).min();
    first_binding.map_or(lacking_since, |time| time.max(lacking_since))
}

/// Returns the time at which `leader` began to wait for capacity: its creation, or the earlier
/// rejection by a quota. The leader is now bound, so its conditions no longer show that time.
// Tests: `leader_that_takes_the_freed_nodes_is_reclaimed_in_the_same_round`,
// `rejected_leader_that_takes_the_freed_quota_is_reclaimed_in_the_same_round`.
fn leader_requested_at(leader: &Pod, lws: &Lws, lacking_since: Timestamp) -> Timestamp {
    let created = leader.meta.creation_timestamp.unwrap_or(lacking_since);
    created.min(lws.over_quota_since().unwrap_or(created))
}

fn binding_times(group: &Group) -> impl Iterator<Item = Timestamp> {
    group.pods().filter_map(|pod| pod.conditions.scheduled_at())
}

/// Returns the UID of the DisaggregatedSet that controls `lws`, or else its own.
fn top_level_owner(lws: &Lws) -> &Uid {
    match &lws.meta.controller_ref {
        Some(owner) if lws.meta.ds_key().is_some() => &owner.uid,
        _ => &lws.meta.uid,
    }
}

/// Chooses a partially scheduled group to delete, so that another set gets its quota. This helps a
/// set that has no group to compete with, because the quota rejects its leaders. It does not help a
/// set whose own group lws has just deleted.
// Test: `group_is_reclaimed_for_another_set_that_gets_no_quota_at_all`.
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

/// Chooses a group to reclaim although no other group is known to need its capacity:
///
/// - A group that must fit into one topology domain. The scheduler chose the domain for the leader,
///   without regard to the workers.
/// - The surge group of an eviction. It may have taken the nodes of any workload that restarted
///   meanwhile.
// Tests: `exclusive_group_is_reclaimed_without_a_competitor_and_tries_each_domain`,
// `partially_scheduled_surge_group_is_reclaimed_without_a_known_competitor`.
fn choose_alone<'a>(competitors: &[Competitor<'a>]) -> Option<Choice<'a>> {
    let chosen = competitors
        .iter()
        .filter(|it| it.can_reclaim && (it.group.domain.is_some() || it.is_surge_group()))
        .min_by_key(|it| it.deadline)?;
    Some(chosen.reclaim_for(None))
}

/// Chooses a group to reclaim so that another group can be fully scheduled. Tries nodes first and
/// quota last, one resource at a time, and returns the first choice.
fn choose_for_competitor<'a>(competitors: &[Competitor<'a>]) -> Option<Choice<'a>> {
    let mut wanted = Vec::from_iter(competitors.iter().map(|it| &it.set.wanted));
    wanted.dedup();
    let mut capacities = wanted
        .into_iter()
        .map(ScarceCapacity::Nodes)
        .chain([ScarceCapacity::Quota]);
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

#[derive(Clone, Copy)]
struct GroupShare<'c, 'a> {
    competitor: &'c Competitor<'a>,
    share: Share,
}

impl<'a> GroupShare<'_, 'a> {
    fn leader(&self) -> &'a Pod {
        &self.competitor.group.members().leader
    }

    /// Returns the amount that deleting the group would free, or 0 if it may not be deleted now.
    fn freeable(&self) -> u64 {
        if self.competitor.can_reclaim {
            self.share.occupied
        } else {
            0
        }
    }

    /// Returns a sort key for the cost of deleting the group. A group costs less if it occupies
    /// less. Among equals, the younger group costs less, because it has pulled less of its images.
    fn cost(&self) -> impl Ord + use<'a> {
        let leader = self.leader();
        let age = Reverse((leader.meta.creation_timestamp, leader.key()));
        (self.share.occupied, age)
    }
}

/// Chooses a group to delete among the groups that compete for one resource. Returns `None` unless
/// deletions could free enough to fully schedule another group.
///
/// The choice follows [`reclaim_order`], but skips the only group that could be fully scheduled.
/// With Ordinal identity, the highest index of the chosen set is deleted instead.
///
/// For example, four Hash groups of 3 pods occupy 2, 2, 1 and 1 nodes. A group with 1 node is
/// deleted, so that a group with 2 nodes can get its third.
// Test: `reclaim_must_be_able_to_complete_another_group`.
fn choose<'a>(shares: &[GroupShare<'_, 'a>]) -> Option<Choice<'a>> {
    let (completable, candidates) = (completable_leaders(shares), reclaim_order(shares));
    candidates.iter().find_map(|cheapest| {
        let candidate = highest_index(cheapest, &candidates);
        let own = &candidate.leader().meta.uid;
        let helped = completable.iter().find(|it| it.meta.uid != *own)?;
        Some(candidate.competitor.reclaim_for(Some(&helped.key().name)))
    })
}

/// Returns the leaders of the groups that would get all that they lack if the other groups were
/// deleted. The group that lacks the least comes first.
fn completable_leaders<'a>(shares: &[GroupShare<'_, 'a>]) -> Vec<&'a Pod> {
    let amounts = shares.iter().map(GroupShare::freeable);
    let freeable = amounts.fold(0, u64::saturating_add);
    let mut completable: Vec<_> = shares
        .iter()
        .filter(|it| (1..=freeable.saturating_sub(it.freeable())).contains(&it.share.missing))
        .collect();
    completable.sort_by_key(|it| it.share.missing);
    completable.into_iter().map(GroupShare::leader).collect()
}

/// Returns the groups whose deletion would free capacity, starting with the group that occupies the
/// least. The groups that a DisaggregatedSet needs most always come last.
fn reclaim_order<'s, 'c, 'a>(shares: &'s [GroupShare<'c, 'a>]) -> Vec<&'s GroupShare<'c, 'a>> {
    let reclaimed_last = reclaimed_last(shares);
    let mut candidates: Vec<_> = shares.iter().filter(|it| it.freeable() > 0).collect();
    candidates.sort_by_key(|it| (reclaimed_last.contains(&it.leader().meta.uid), it.cost()));
    candidates
}

/// With Ordinal identity, returns the candidate that has the highest index in the same set as
/// `candidate`. A scale-down removes the highest indexes, so the lowest indexes should get the
/// nodes. With Hash identity, returns `candidate`.
// Test: `highest_partially_scheduled_index_is_reclaimed_if_another_can_be_completed`.
fn highest_index<'s, 'c, 'a>(
    candidate: &'s GroupShare<'c, 'a>,
    candidates: &[&'s GroupShare<'c, 'a>],
) -> &'s GroupShare<'c, 'a> {
    let set = &candidate.competitor.set.lws;
    // With Hash identity, no index is better to delete than another, so delete the candidate, which
    // occupies the least capacity.
    // Test: `group_that_occupies_least_is_reclaimed_with_hash_identity`.
    if set.spec.group_identity() == GroupIdentity::Hash {
        return candidate;
    }
    candidates
        .iter()
        .filter(|other| other.competitor.set.lws.meta.uid == set.meta.uid)
        .max_by_key(|other| other.leader().meta.group_index())
        .unwrap_or(&candidate)
}

/// How much a DisaggregatedSet needs a partially scheduled group, from least to most. The set can
/// serve only if every role has a fully scheduled group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// Needed least: the group's role already has a fully scheduled group, or there is no
    /// DisaggregatedSet.
    Extra,
    /// The second choice for a role that has no fully scheduled group. Another group of the role
    /// occupies more capacity.
    Fallback,
    /// Needed most: the group's role has no fully scheduled group, and this group occupies the most
    /// capacity in that role.
    First,
}

/// Returns the leaders of the groups to delete last, because their DisaggregatedSet has a less
/// important group that lws could delete instead.
// Test: `role_without_a_scheduled_group_is_reclaimed_last`.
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

/// Returns how long to wait for the scheduler: [`SETTLE_TIME`], or the set's
/// `schedulingDeadlineSeconds` if that is shorter.
fn settle_time(set: &PendingSet) -> Duration {
    reclaims::deadline(&set.lws).map_or(SETTLE_TIME, |deadline| deadline.min(SETTLE_TIME))
}

fn after(start: Timestamp, delay: Duration) -> Timestamp {
    start.checked_add(delay).unwrap_or(Timestamp::MAX)
}
