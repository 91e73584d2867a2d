//! Reads the [`StartOrder`], which limits how many new groups start at once, from the cache.
//!
//! After a leader election, a lagging pod cache can make the new manager start too many groups. If
//! they block each other, lws deletes one after `schedulingDeadlineSeconds`.

use std::collections::BTreeSet;

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::ScaleUpPolicy;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_label, label};
use lws_cache::Cache;
use lws_model::numbers::{count, unsigned};
use lws_model::{Ds, Group, GroupView, IntOrPercent, Lws, Placement, Pod, Round, state};
use lws_policies::capacity::{Lack, Shortage};
use lws_resources::requests::devices;

use super::StartOrder;
use crate::limits::RolloutLimits;

/// If a leader is bound within this time of the start of a rollout, its node was already free.
const IMMEDIATE_BINDING: SignedDuration = SignedDuration::from_secs(2);

impl StartOrder {
    /// Returns the state that orders the starts of new groups. Returns `None` unless `lws` is in a
    /// rollout with both `maxSurge` and `maxUnavailable` above 0, or has [stopped its last
    /// group](RolloutScope::of_outage) for one that is still pending.
    pub fn observe(lws: &Lws, cache: &Cache) -> Option<Self> {
        let limits = RolloutLimits::from_spec(&lws.spec).ok()?;
        let has_surge = has_surge_and_unavailable(lws, limits, cache);
        if !has_surge && !cache.may_lack_capacity(lws) {
            return None;
        }
        let template = NewTemplate::observe(lws, cache)?;
        let of_rollout = || {
            RolloutScope::of_slice(lws, cache)
                .or_else(|| RolloutScope::of_set(lws, limits, &template, cache))
        };
        let scope = has_surge
            .then(of_rollout)
            .flatten()
            .or_else(|| RolloutScope::of_outage(lws, &template, cache))?;
        let groups = template.groups(lws, cache);
        Some(Self {
            freed: scope.freed,
            reused_indexes: scope.reused_indexes,
            started: StartedGroups::count(lws, &groups, cache),
            pending_gangs: groups
                .iter()
                .filter(|group| !group.leader.is_gated() && group.placed_at().is_none())
                .filter_map(|group| group.leader.gang().map(Box::from))
                .collect(),
            role_limit: scope.role_limit,
            template,
        })
    }
}

/// Returns whether `maxSurge` and `maxUnavailable` are both above 0, for `lws` or for one of its
/// sub-roles.
// Test: `limits_of_sub_roles_override_those_of_their_child`.
fn has_surge_and_unavailable(lws: &Lws, limits: RolloutLimits, cache: &Cache) -> bool {
    let roles = parent(lws, cache).map_or(&[][..], |ds| &ds.spec.roles);
    let role = roles
        .iter()
        .find(|it| it.name == lws.meta.label(ds_label::ROLE));
    let Some(role) = role.filter(|role| role.has_sub_roles()) else {
        return limits.max_surge > 0 && limits.max_unavailable > 0;
    };
    let is_positive = |own: Option<&IntOrString>, inherited: u32| match own {
        Some(limit) => IntOrPercent::resolve(limit, 1, Round::Up) > Some(0),
        None => inherited > 0,
    };
    role.sub_roles().iter().any(|sub_role| {
        is_positive(sub_role.max_surge.as_ref(), limits.max_surge)
            && is_positive(sub_role.max_unavailable.as_ref(), limits.max_unavailable)
    })
}

fn parent<'a>(child: &Lws, cache: &'a Cache) -> Option<&'a Ds> {
    let ds = cache.disaggregated_set(&child.meta.ds_key()?)?;
    Some(&**ds).filter(|ds| child.meta.is_controlled_by(&ds.meta.uid))
}

/// The fields of a [`StartOrder`] that are computed differently for the rollout of a
/// LeaderWorkerSet and that of a DisaggregatedSet.
struct RolloutScope {
    freed: u32,
    reused_indexes: u32,
    role_limit: Option<(u32, Box<str>)>,
}

impl RolloutScope {
    /// Describes the LeaderWorkerSet's own rollout, or returns `None` if it has none.
    fn of_set(
        lws: &Lws,
        limits: RolloutLimits,
        template: &NewTemplate,
        cache: &Cache,
    ) -> Option<Self> {
        let identity = lws.spec.group_identity();
        let (workload, has_surge_indexes) = match identity {
            GroupIdentity::Ordinal => {
                let sts = cache.stateful_set(lws.key())?;
                // Extra replicas that replace groups before an eviction do not indicate a rollout.
                // Counting them as one could make a failed group wait its turn to restart.
                // Test: `surge_groups_of_an_eviction_delay_no_recovery`.
                let is_surge_eviction = state::surge_eviction_replicas(&sts.meta) > 0;
                (
                    &sts.meta,
                    !is_surge_eviction && sts.replicas > lws.spec.replicas(),
                )
            }
            GroupIdentity::Hash => (&cache.deployment(lws.key())?.meta, false),
        };
        let old = template.old_groups(lws, cache);
        // After the last old group is gone, surge groups can still take the nodes of a desired
        // group. So limit how many groups start at once until the surge groups are gone too.
        // Test: `surge_indexes_keep_their_order_after_the_last_old_group`.
        if old == 0 && !has_surge_indexes {
            return None;
        }
        let size = match state::rollout_baseline(workload) {
            Some(baseline) if old > limits.user_partition => baseline.min(limits.desired_replicas),
            // A rollout can stay at the partition in the spec for days. In that state, let the
            // groups of a scale-up start together rather than one at a time.
            // Test: `scale_up_does_not_wait_for_a_rollout_that_has_reached_its_partition`.
            _ => limits.desired_replicas,
        };
        Some(Self {
            freed: size.saturating_sub(old),
            reused_indexes: match identity {
                GroupIdentity::Ordinal => size,
                GroupIdentity::Hash => 0,
            },
            role_limit: None,
        })
    }

    /// Describes a rollout that has stopped the last old group while a new one is unschedulable, as
    /// after an edit that also adds replicas. The freed nodes must all go to that new group.
    // Test: `scale_up_with_a_new_image_on_a_full_pool`.
    fn of_outage(lws: &Lws, template: &NewTemplate, cache: &Cache) -> Option<Self> {
        let is_down = lws.was_role_ever_available()
            && !lws.was_ever_available(&template.revision)
            && template.old_groups(lws, cache) == 0
            && cache
                .unschedulable_groups(lws)
                .any(|it| template.describes(it));
        is_down.then_some(Self {
            freed: 0,
            reused_indexes: 0,
            role_limit: None,
        })
    }

    /// Describes the rollout of the DisaggregatedSet slice that `child` belongs to. Returns `None`
    /// without a rollout, or if `child` is not of the new revision.
    fn of_slice(child: &Lws, cache: &Cache) -> Option<Self> {
        let rollout = cache.slice_rollout(child, |it| !it.meta.is_terminating());
        if !rollout.has_begun() || !has_target_revision(child, cache) {
            return None;
        }
        let shares = |key, other: &Lws| other.meta.label(key) == child.meta.label(key);
        let (new, old): (Vec<&Lws>, Vec<&Lws>) = cache
            .peers_of(child)
            .filter(|peer| shares(ds_label::SLICE, peer) && !peer.meta.is_terminating())
            .partition(|peer| shares(ds_label::REVISION, peer));
        let other_roles = new.iter().filter(|peer| !shares(ds_label::ROLE, peer));
        Some(Self {
            freed: freed_by_role(child, &old, cache),
            reused_indexes: 0,
            role_limit: other_roles
                .filter(|other| needs_capacity(other, &old, cache))
                .filter_map(|other| {
                    let limit = limit_from_role(child, other, cache)?;
                    Some((limit, other.meta.label(ds_label::ROLE).into()))
                })
                .min(),
        })
    }
}

/// Returns how many groups of `child`, the new LeaderWorkerSet of a role, can use the capacity
/// freed by scaling down the role's `old` LeaderWorkerSets.
fn freed_by_role(child: &Lws, old: &[&Lws], cache: &Cache) -> u32 {
    let role = child.meta.label(ds_label::ROLE);
    let replaced = || {
        old.iter()
            .filter(|it| it.meta.label(ds_label::ROLE) == role)
    };
    let old_size = replaced().map(|peer| peer.full_size()).max().unwrap_or(0);
    let remaining = replaced()
        .map(|peer| unsigned(peer.spec.replicas()))
        .fold(0, u32::saturating_add);
    let size = match parent(child, cache).map(|ds| ds.spec.scale_up_policy()) {
        Some(ScaleUpPolicy::Immediate) => child.full_size(),
        Some(ScaleUpPolicy::Deferred) | None => old_size.min(child.full_size()),
    };
    size.saturating_sub(remaining)
}

/// Returns whether `child`, the new LeaderWorkerSet of a role, still needs capacity. It needs none
/// while all its current replicas are ready, because its next scale-up may be waiting for another
/// role.
// Test: `role_waits_neither_for_one_that_is_ready_nor_for_another_slice`.
fn needs_capacity(child: &Lws, old: &[&Lws], cache: &Cache) -> bool {
    match child.spec.replicas() {
        // If the role's old groups are already being removed, `child` is about to be scaled up from
        // 0, and will need their capacity.
        // Test: `role_leaves_the_capacity_of_one_that_has_yet_to_be_scaled_up`.
        0 => freed_by_role(child, old, cache) > 0,
        replicas => child.status.ready_replicas < replicas,
    }
}

/// Returns whether the LeaderWorkerSet `child` runs the latest ControllerRevision of its
/// DisaggregatedSet. Its age cannot tell, because a rollback reuses older LeaderWorkerSets.
// Test: `groups_of_an_old_child_recover_in_any_order`.
fn has_target_revision(child: &Lws, cache: &Cache) -> bool {
    let (Some(ds), Some(owner)) = (child.meta.ds_key(), &child.meta.controller_ref) else {
        return false;
    };
    let hash = state::content_hash(&child.meta).unwrap_or(child.meta.label(ds_label::REVISION));
    cache
        .ds_revisions(&ds)
        .filter(|revision| revision.meta.is_controlled_by(&owner.uid))
        .max_by_key(|revision| revision.number)
        .is_some_and(|latest| state::content_hash(&latest.meta) == Some(hash))
}

/// Returns how many groups of `child`, a role's new LeaderWorkerSet, may start without taking
/// capacity that the `other` role needs.
///
/// A DisaggregatedSet scales down its old roles in proportion, and any pending group can take the
/// freed nodes. So limit `child` to the fraction of groups that `other` can reach in its next
/// rollout step.
///
/// For example, 2 of 8 new prefill groups are scheduled, with `maxUnavailable: 2`. Prefill reaches
/// 4 of 8 next, so 2 of 4 decode groups may start.
// Test: `role_does_not_take_the_capacity_that_another_frees`.
fn limit_from_role(child: &Lws, other: &Lws, cache: &Cache) -> Option<u32> {
    let template = NewTemplate::observe(other, cache);
    let groups = template.map_or_else(Vec::new, |template| template.groups(other, cache));
    let placed = StartedGroups::count(other, &groups, cache).placed;
    // If the other role has no scheduled new group, let `child` start only one. The rollout removes
    // no further old groups until every role of the new revision serves.
    if placed == 0 {
        return Some(1);
    }
    let step = RolloutLimits::from_spec(&other.spec).ok()?.max_unavailable;
    let freed_next = u64::from(placed.saturating_add(step.max(1)));
    let limit =
        (freed_next * u64::from(child.full_size())).checked_div(other.full_size().into())?;
    u32::try_from(limit.max(1)).ok()
}

/// The labels of the leaders that have the current template of their workload.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct NewTemplate {
    revision: Box<str>,
    /// The `controller-revision-hash` or `pod-template-hash` label, if its value is known. Unlike
    /// `revision`, it also changes with `kubectl rollout restart`.
    hash: Option<(&'static str, Box<str>)>,
}

impl NewTemplate {
    fn observe(lws: &Lws, cache: &Cache) -> Option<Self> {
        match lws.spec.group_identity() {
            GroupIdentity::Ordinal => {
                let sts = cache.stateful_set(lws.key())?;
                let mut hash = None;
                if sts.is_observed() {
                    let value = Box::from(&*sts.status.update_revision);
                    hash = Some((label::CONTROLLER_REVISION_HASH, value));
                }
                let revision = sts.meta.label(label::REVISION).into();
                Some(Self { revision, hash })
            }
            GroupIdentity::Hash => {
                let revision = cache.deployment(lws.key())?.meta.label(label::REVISION);
                let newest = cache
                    .replica_sets_of(lws.key())
                    .filter(|it| it.replicas > 0 && it.meta.label(label::REVISION) == revision)
                    .max_by_key(|it| it.meta.creation_timestamp);
                let key = label::POD_TEMPLATE_HASH;
                Some(Self {
                    revision: revision.into(),
                    hash: newest.map(|it| (key, it.meta.label(key).into())),
                })
            }
        }
    }

    /// Returns whether an object has this template. `label` looks up its labels.
    pub fn matches<'a>(&self, label: impl Fn(&str) -> &'a str) -> bool {
        let hash = self.hash.as_ref();
        label(label::REVISION) == &*self.revision
            && hash.is_none_or(|(key, value)| label(key) == &**value)
    }

    pub fn describes(&self, leader: &Pod) -> bool {
        self.matches(|key| leader.meta.label(key))
    }

    /// Returns the groups of the new template, except those that are terminating or have exited.
    fn groups(&self, lws: &Lws, cache: &Cache) -> Vec<Group> {
        cache
            .leaders_of(lws.key())
            .filter(|leader| self.describes(leader))
            .map(|leader| cache.group(leader))
            .filter(|group| group.placement(lws) != Placement::Ended)
            .collect()
    }

    fn old_leaders<'a>(&self, lws: &Lws, cache: &'a Cache) -> impl Iterator<Item = &'a Pod> {
        let leaders = cache.leaders_of(lws.key()).map(|leader| &**leader);
        leaders.filter(|leader| !self.describes(leader) && GroupView::of_leader(leader).is_active())
    }

    /// Counts the old groups that the StatefulSet or Deployment still maintains. A failed group
    /// counts even while its leader is missing, because its replacement will need the same
    /// capacity.
    // Test: `failed_group_recovers_ahead_of_the_new_groups_that_wait`.
    fn old_groups(&self, lws: &Lws, cache: &Cache) -> u32 {
        let existing = count(self.old_leaders(lws, cache));
        match lws.spec.group_identity() {
            GroupIdentity::Ordinal => {
                // Count the missing leaders below the partition as old, because they are recreated
                // from the old template.
                let partition = match cache.stateful_set(lws.key()) {
                    Some(sts) if !sts.has_one_revision() => sts.partition.min(sts.replicas),
                    _ => 0,
                };
                let present: BTreeSet<u32> = cache
                    .leaders_of(lws.key())
                    .filter(|leader| GroupView::of_leader(leader).is_active())
                    .filter_map(|leader| leader.meta.group_index())
                    .collect();
                let missing = unsigned(partition) - count(present.range(..unsigned(partition)));
                existing.saturating_add(missing)
            }
            GroupIdentity::Hash => cache
                .replica_sets_of(lws.key())
                .filter(|replica_set| !self.matches(|key| replica_set.meta.label(key)))
                .map(|replica_set| unsigned(replica_set.replicas))
                .fold(0, u32::saturating_add)
                .max(existing),
        }
    }

    /// Returns whether the workload has yet to create the leader of a failed old group.
    pub fn lacks_old_leader(&self, lws: &Lws, cache: &Cache) -> bool {
        count(self.old_leaders(lws, cache)) < self.old_groups(lws, cache)
    }
}

/// Counts of a rollout's new groups whose scheduling gate has been removed.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct StartedGroups {
    /// The groups that the next group need not wait for, usually because they are scheduled.
    pub placed: u32,
    /// The groups that still need nodes.
    pub pending: u32,
    /// The pending groups that are unschedulable because of a volume.
    pub lacking_volumes: u32,
}

impl StartedGroups {
    fn count(lws: &Lws, groups: &[Group], cache: &Cache) -> Self {
        let mut counts = Self::default();
        let mut awaiting_leader = 0;
        for group in groups {
            let shortage = Shortage::of(group, lws, cache);
            match group.placement(lws) {
                Placement::Ended | Placement::Gated => {}
                Placement::Placed | Placement::Queued => counts.placed += 1,
                // This group is unschedulable only because its bound pods restrict the others, for
                // example by pod affinity. Do not count it as pending, because the next group could
                // use other nodes.
                // Test: `no_group_waits_for_one_whose_bound_pods_keep_it_from_free_capacity`.
                Placement::Unschedulable
                    if shortage.as_ref().is_some_and(Shortage::is_confined) => {}
                Placement::AwaitingLeader => awaiting_leader += 1,
                Placement::Preempting
                | Placement::OverQuota
                | Placement::Unschedulable
                | Placement::Scheduling => {
                    counts.pending += 1;
                    counts.lacking_volumes +=
                        u32::from(shortage.is_some_and(|it| it.lacks(Lack::Volumes)));
                }
            }
        }
        if awaiting_leader > 0 && had_free_capacity(lws, groups) {
            counts.placed += awaiting_leader;
        } else {
            counts.pending += awaiting_leader;
        }
        counts
    }

    pub fn total(self) -> u32 {
        self.placed + self.pending
    }
}

/// Returns whether the cluster had free capacity when the rollout began, judging by a leader that
/// was bound at once.
///
/// With `startupPolicy: LeaderReady`, workers are created only once their leader is ready. On a
/// full cluster, the next group must wait for those workers, or its leader could take their nodes.
/// With free capacity, waiting would only slow the rollout.
// Test: `loading_leader_delays_the_next_group_only_on_a_full_cluster`.
fn had_free_capacity(lws: &Lws, groups: &[Group]) -> bool {
    let began = match &lws.status.record.update_start_time {
        Some(time) => Some(time.0),
        // A DisaggregatedSet creates a new LeaderWorkerSet for each rollout, so its creation marks
        // the start.
        None => lws.meta.creation_timestamp,
    };
    let is_immediate = |group: &Group| match (began, group.leader.conditions.scheduled_at()) {
        (Some(began), Some(bound)) => bound.duration_since(began).abs() <= IMMEDIATE_BINDING,
        _ => false,
    };
    groups.iter().any(is_immediate) && leader_needs_worker_capacity(lws)
}

/// Returns whether the leader requests every kind of device that the workers request. A leader
/// without devices finds a node even on a full cluster, so its binding does not indicate free
/// capacity.
fn leader_needs_worker_capacity(lws: &Lws) -> bool {
    let template = &lws.spec.leader_worker_template;
    let leader = devices(template.leader_template());
    let mut needed = devices(&template.worker_template).into_keys();
    needed.all(|name| leader.contains_key(&name))
}
