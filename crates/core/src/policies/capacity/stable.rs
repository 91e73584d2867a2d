//! A new revision that fails gives way to the one that serves. See
//! `docs/design/failing-revisions.md`.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_label, label};

use super::shortage::UnscheduledRole;
use crate::cache::{Cache, RoleScope};
use crate::model::numbers::{count, unsigned};
use crate::model::recovery::ROLLOUT_TOLERANCE;
use crate::model::{
    Health, IntOrPercent, Lws, Members, Pod, Revision, Round, state, was_applied_after_failure,
    was_rolled_back,
};
use crate::status::conditions::{STALLED, availability, find_true};
use crate::status::progress::DEADLINE_EXCEEDED;

/// Returns whether the rollout of `lws` or of its DisaggregatedSet has stalled.
pub fn is_stalled(lws: &Lws, cache: &Cache) -> bool {
    let conditions = match RoleScope::of(lws, cache).role {
        Some((ds, _)) => &ds.status.conditions,
        None => &lws.status.conditions,
    };
    find_true(conditions, STALLED).is_some_and(|it| it.reason == DEADLINE_EXCEEDED)
}

/// Returns whether the user has asked that a bad revision cost no old group, with
/// `maxUnavailable: 0` and a progress deadline.
pub fn protects_old_groups(lws: &Lws) -> bool {
    let spec = &lws.spec;
    let resolve =
        |limit, round| IntOrPercent::resolve(&limit, unsigned(spec.replicas()).max(1), round);
    spec.progress_deadline_seconds.is_some()
        && resolve(spec.max_unavailable(), Round::Down) == Some(0)
        && resolve(spec.max_surge(), Round::Up) > Some(0)
}

/// The *stable revision* of a LeaderWorkerSet whose new revision has never worked, and is failing
/// or stalled: the revision that has served last, unless that is failing too.
///
/// Once its template is in use again, it gets a minute to recover, so that one failed pull of a
/// spare ends no move.
// Test: `spare_fails_one_pull_beside_a_mistyped_tag`.
#[derive(Clone, Debug, PartialEq)]
pub struct StableRevision {
    /// The key of that revision.
    pub revision: String,
    /// The key of the new revision.
    pub target: String,
    /// The time from which the fault has lasted long enough to act on it.
    pub due_at: Timestamp,
    /// The time at which it has itself been failing for too long.
    pub ends_at: Option<Timestamp>,
    /// The leader workload has the template of the stable revision.
    pub is_in_use: bool,
    /// Fewer of its groups than desired have had their answer from the scheduler, or the new groups
    /// that it replaces have yet to go.
    pub lacks_groups: bool,
}

impl StableRevision {
    /// Returns `None` unless `lws` has a stable revision.
    pub fn observe(lws: &Lws, cache: &Cache) -> Option<Self> {
        if !protects_old_groups(lws) {
            return None;
        }
        let target = latest_revision(lws, cache)?.key();
        let revision = lws.status.ever_available_revisions.first()?;
        if lws.was_ever_available(target) {
            return None;
        }
        let is_in_use = cache.leader_workload(lws)?.label(label::REVISION) == revision;
        if !is_in_use && (lws.spec.partition() > 0 || lws.is_failing(revision)) {
            return None;
        }
        // A pause clears the condition `Stalled`, but must not end the use of the stable template.
        let is_paused = state::is_lws_paused(&lws.meta);
        let is_stalled = is_stalled(lws, cache) || (is_paused && is_in_use);
        if !is_stalled && !lws.is_failing(target) {
            return None;
        }
        let needed = lws.spec.replicas();
        let (mut groups, mut has_new_group) = (0, false);
        for leader in cache.leaders_of(lws.key()) {
            let key = leader.meta.label(label::REVISION);
            if key == revision {
                // An Ordinal surge group makes up for a missing index only while it serves.
                // Tests: `crashed_group_returns_beside_a_hang_after_old_failures`,
                // `bad_rollout_and_undo_while_a_node_is_away`.
                let is_surge =
                    !leader.is_hash() && leader.meta.group_index() >= Some(unsigned(needed));
                let is_in_transit = cache.members(leader).placement(lws).is_in_transit();
                groups += i32::from(if is_surge {
                    Health::of_leader(leader) == Health::Serving
                } else {
                    leader.is_exhausted() || !is_in_transit
                });
            } else if lws.was_ever_available(key) {
                // Returning to one of two revisions that serve would replace the other.
                return None;
            } else {
                has_new_group |= !leader.meta.is_terminating();
            }
        }
        let lacks_groups = if is_in_use {
            needed == 0 || groups < needed || has_new_group
        } else if is_stalled || is_paused {
            // A stopped rollout adds old groups by itself. It does not bring back one that it has
            // replaced. Test: `hang_while_the_old_group_restarts`.
            needed > 0 && has_new_group && !has_ever_available_group(lws, cache)
        } else if needed == 0 {
            // Without any group, Kubernetes would regard the rollout as complete.
            // Test: `old_revision_returns_from_0_replicas_beside_a_mistyped_tag`.
            true
        } else if is_loading(target, lws, cache) {
            // An old group that is only being recreated is no reason to discard a new group that
            // has its own nodes, and may be almost ready.
            // Test: `new_group_finishes_its_third_start_while_the_old_group_restarts`.
            requested_groups(revision, lws, cache) < needed
        } else {
            groups < needed
        };
        let after_a_minute = |key| lws.failing_since(key)?.checked_add(ROLLOUT_TOLERANCE).ok();
        Some(Self {
            revision: revision.clone(),
            target: target.to_owned(),
            due_at: if is_stalled || needed == 0 {
                Timestamp::MIN
            } else {
                after_a_minute(target)?
            },
            ends_at: after_a_minute(revision),
            is_in_use,
            lacks_groups,
        })
    }
}

/// Returns the revision of the spec, once a reconcile has stored it.
fn latest_revision<'a>(lws: &'a Lws, cache: &'a Cache) -> Option<&'a Arc<Revision>> {
    cache
        .revisions_of(lws.key())
        .filter(|revision| revision.meta.is_controlled_by(&lws.meta.uid))
        .max_by_key(|revision| revision.number)
}

/// Returns whether a group of `revision` has all its nodes, and no container that cannot start.
fn is_loading(revision: &str, lws: &Lws, cache: &Cache) -> bool {
    cache
        .leaders_of(lws.key())
        .filter(|leader| leader.meta.label(label::REVISION) == revision)
        .map(|leader| cache.members(leader))
        .any(|group| group.placement(lws).has_nodes() && !group.pods().any(Pod::cannot_start))
}

/// Counts the groups that the leader workload keeps, or recreates, on the old `revision`.
fn requested_groups(revision: &str, lws: &Lws, cache: &Cache) -> i32 {
    match lws.spec.group_identity() {
        GroupIdentity::Ordinal => cache.stateful_set(lws.key()).map_or(0, |sts| sts.partition),
        GroupIdentity::Hash => cache
            .replica_sets_of(lws.key())
            .filter(|replica_set| replica_set.meta.label(label::REVISION) == revision)
            .fold(0, |sum, replica_set| {
                sum.saturating_add(replica_set.replicas)
            }),
    }
}

fn has_ever_available_group(lws: &Lws, cache: &Cache) -> bool {
    let mut leaders = cache.leaders_of(lws.key());
    leaders.any(|it| lws.was_ever_available(it.meta.label(label::REVISION)))
}

/// Returns the time from which a group of a revision that has worked lacks room, in `lws` or in
/// another child of its DisaggregatedSet. An Ordinal index that cannot return needs it for a spare.
pub fn old_group_lacks_capacity_at(lws: &Lws, cache: &Cache) -> Option<Timestamp> {
    if cache
        .leaders_of(lws.key())
        .all(|it| lws.was_ever_available(it.meta.label(label::REVISION)))
    {
        return None;
    }
    // An old revision loses its priority only if it was already failing when the new template was
    // applied. Test: `hung_group_releases_its_nodes_unless_the_old_revision_failed_first`.
    let applied = latest_revision(lws, cache).and_then(|it| it.meta.creation_timestamp);
    let mut times = Vec::new();
    for set in cache
        .peers_of(lws)
        .filter(|set| set.was_role_ever_available())
    {
        let is_old = |pod: &Pod| {
            let key = pod.meta.label(label::REVISION);
            set.was_ever_available(key)
                && !was_applied_after_failure(applied, set.failing_since(key))
        };
        // In the set itself, the quota may only reject a further new group.
        // Test: `slow_load_is_not_failing_while_a_quota_rejects_only_new_groups`.
        let lacks_quota = || {
            let old = cache.leaders_of(set.key()).filter(|it| is_old(it));
            let placed = old.filter(|it| cache.members(it).placement(set).has_nodes());
            set.key() != lws.key()
                || (protects_old_groups(set) && count(placed) < unsigned(set.spec.replicas()))
        };
        if (set.exceeds_quota() && lacks_quota())
            || cache.unschedulable_groups(set).any(|it| is_old(it))
        {
            return Some(Timestamp::MIN);
        }
        if set.spec.group_identity() == GroupIdentity::Ordinal {
            let pods = cache.pods_of(set.key()).filter(|it| is_old(it));
            times.extend(pods.filter_map(|pod| cache.blocks_replacement_at(set, pod)));
        }
    }
    times.into_iter().min()
}

/// Returns whether the child `new` may be the [fix](was_applied_after_failure) of the child `old`,
/// or its undo.
pub fn follows_failure_of(new: &Lws, old: &Lws) -> bool {
    let (applied, since) = (new.meta.creation_timestamp, old.role_failing_since());
    was_applied_after_failure(applied, since)
        || (since.is_some() && was_rolled_back(old.meta.creation_timestamp, applied))
}

/// Returns whether the revision of the DisaggregatedSet's `child` is *set aside*: it has a
/// stable revision, and a role without a ready group that is failing, refused or stalled.
/// Its groups then give way to those of the stable revision, even if they are ready.
pub fn has_unusable_role(child: &Lws, cache: &Cache) -> bool {
    let is_out = |role: &Lws| {
        role.status.ready_replicas == 0
            && (role.role_failing_since().is_some()
                || (!role.was_role_ever_available() && is_stalled(role, cache))
                || UnscheduledRole::of(role, cache) == Some(UnscheduledRole::LacksCapacity))
    };
    roles(child, cache).any(is_out) && stable_roles(child, cache).next().is_some()
}

/// Returns whether a role of the stable revision went down during the rollout, and `group` has got
/// its nodes since. If every other new role has worked, the group is about to end that outage.
// Test: `old_role_crashes_twice_beside_a_hang_on_a_full_pool`.
pub(super) fn took_nodes_of_old_role(group: &Members, child: &Lws, cache: &Cache) -> bool {
    let pending = child.meta.creation_timestamp..=group.placed_at();
    let went_down = |old: &Lws| {
        let since = availability(&old.status.conditions).map(|it| it.last_transition_time.0);
        old.status.ready_replicas == 0 && pending.contains(&since)
    };
    stable_roles(child, cache).any(went_down)
        && roles(child, cache)
            .any(|role| role.key() != child.key() && !role.was_role_ever_available())
}

/// Lists the roles of the earlier revisions in the slice of `child` that could serve again: every
/// role has replicas and has worked, and `child` is the fix of none.
fn stable_roles<'a>(child: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = &'a Lws> {
    let is_intact = move |role: &Lws| {
        role.spec.replicas() > 0
            && role.was_role_ever_available()
            && !follows_failure_of(child, role)
    };
    cache.peers_of(child).filter(move |old| {
        shares(ds_label::SLICE, old, child)
            && !shares(ds_label::REVISION, old, child)
            && old.meta.creation_timestamp < child.meta.creation_timestamp
            && is_intact(old)
            && roles(old, cache).all(is_intact)
    })
}

/// Lists the required roles of the slice and revision of `child`.
pub(super) fn roles<'a>(child: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = &'a Lws> {
    cache.peers_of(child).filter(move |it| {
        shares(ds_label::SLICE, it, child)
            && shares(ds_label::REVISION, it, child)
            && it.full_size() > 0
    })
}

fn shares(key: &str, one: &Lws, other: &Lws) -> bool {
    one.meta.label(key) == other.meta.label(key)
}
