//! Decides when a set falls back to its old revision, because the new revision is failing. See
//! `docs/design/rollouts.md`.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::{ds_label, label};
use lws_api::record::RolloutPhase;
use lws_cache::{Cache, RoleScope};
use lws_model::numbers::{count, unsigned};
use lws_model::recovery::ROLLOUT_TOLERANCE;
use lws_model::{Group, Health, Lws, Pod, Revision, state};

use super::outage::{copy_of, is_down};
use super::priority::{Priority, RevisionRecord, priority};
use super::shortage::UnscheduledRole;

/// Returns whether the rollout of `lws`, or of its DisaggregatedSet, has exceeded
/// `progressDeadlineSeconds`.
pub fn is_stalled(lws: &Lws, cache: &Cache) -> bool {
    let record = match RoleScope::of(lws, cache).role {
        Some((ds, _)) => &ds.status.record,
        None => &lws.status.record,
    };
    record.phase == RolloutPhase::DeadlineExceeded
}

/// Returns whether the set is configured to lose no old group to a bad revision. That takes
/// `maxUnavailable: 0`, a `maxSurge` above 0, and `progressDeadlineSeconds`.
pub fn protects_old_groups(lws: &Lws) -> bool {
    lws.spec.progress_deadline_seconds.is_some() && lws.starts_new_groups_first()
}

/// The revision that a LeaderWorkerSet falls back to during a bad rollout: the one that was
/// available most recently. A rollout is bad if the new revision has never been available, and is
/// failing or stalled.
///
/// lws does not fall back to a revision that is failing too. If the stable revision starts to fail
/// after the fallback, it gets one minute to recover, so that a single failed image pull does not
/// end the fallback.
// Test: `surge_group_fails_one_pull_beside_a_mistyped_tag`.
#[derive(Clone, Debug, PartialEq)]
pub struct StableRevision {
    /// The key of the stable revision.
    pub revision: String,
    /// The key of the new revision.
    pub target: String,
    /// The time from which lws may restore the stable template to add a missing group. Usually,
    /// that is when the new revision will have been failing for one minute.
    pub due_at: Timestamp,
    /// When the stable revision will have been failing for one minute. lws then stops using its
    /// template.
    pub ends_at: Option<Timestamp>,
    /// Whether lws has restored the stable (old) template in the leaders' StatefulSet or
    /// Deployment.
    pub is_in_use: bool,
    /// Whether the set needs the stable (old) template, because old groups are missing or groups of
    /// the bad revision have yet to be removed.
    pub lacks_groups: bool,
}

impl StableRevision {
    /// Returns the stable revision of `lws`. Returns `None` unless all of these are true:
    ///
    /// - The set is configured to [protect its old groups](protects_old_groups). While nothing
    ///   serves, it needs no progress deadline, because the old revision may have released its
    ///   capacity to the new one.
    /// - The new revision has never been available, and is failing or stalled.
    /// - The stable template is already restored, or else the stable revision is not failing and
    ///   the set has no `partition`.
    /// - No other revision that has been available still has a group.
    pub fn observe(lws: &Lws, cache: &Cache) -> Option<Self> {
        if !lws.starts_new_groups_first() {
            return None;
        }
        let target = latest_revision(lws, cache)?.key();
        let record = |key| RevisionRecord::of(lws, key, cache.revisions_of(lws.key()));
        let mut new = record(target);
        let fails_during_outage = new.failing_since.is_some() && is_down(lws, cache);
        if !protects_old_groups(lws) && !fails_during_outage {
            return None;
        }
        let revision = lws.status.ever_available_revisions.first()?;
        let is_in_use = cache.leader_workload(lws)?.label(label::REVISION) == revision;
        // Pausing a rollout clears the `Stalled` condition. If lws has already restored the old
        // template, treat the paused rollout as stalled. Otherwise, the pause would bring back the
        // bad template.
        let is_paused = state::is_lws_paused(&lws.meta);
        new.is_stalled = is_stalled(lws, cache) || (is_paused && is_in_use);

        // A failure of the stable revision does not change the priority, but sets `ends_at`.
        let mut old = record(revision);
        let old_failure = old.failing_since.take();
        let cannot_restore = !is_in_use && (lws.spec.partition() > 0 || old_failure.is_some());
        if priority(old, new, fails_during_outage) != Priority::Fallback
            || cannot_restore
            || runs_other_available_revision(revision, lws, cache)
        {
            return None;
        }

        let rollout = if is_in_use {
            BadRollout::Reverted
        } else if new.is_stalled || is_paused {
            BadRollout::Halted
        } else {
            BadRollout::Running
        };
        let after_a_minute = |since: Option<Timestamp>| since?.checked_add(ROLLOUT_TOLERANCE).ok();
        Some(Self {
            revision: revision.clone(),
            target: target.to_owned(),
            due_at: if new.is_stalled || lws.spec.replicas() == 0 {
                Timestamp::MIN
            } else {
                after_a_minute(new.failing_since)?
            },
            ends_at: after_a_minute(old_failure),
            is_in_use,
            lacks_groups: lacks_groups(rollout, revision, target, lws, cache),
        })
    }
}

/// The state of a rollout whose new revision is failing or stalled.
#[derive(Clone, Copy)]
enum BadRollout {
    /// lws has restored the old (stable) template.
    Reverted,
    /// The new template is applied, but the rollout is stalled or paused.
    Halted,
    /// The new template is applied, and the rollout continues.
    Running,
}

/// Returns whether the set needs the template of its old `stable` revision to get enough groups.
fn lacks_groups(rollout: BadRollout, stable: &str, target: &str, lws: &Lws, cache: &Cache) -> bool {
    let replicas = lws.spec.replicas();
    let (old, new): (Vec<_>, Vec<_>) = cache
        .leaders_of(lws.key())
        .partition(|leader| leader.meta.label(label::REVISION) == stable);
    let present = count(old.iter().filter(|it| counts_as_replica(it, lws, cache)));
    let has_new_group = new.iter().any(|leader| !leader.meta.is_terminating());
    match rollout {
        // Let an old surge group finish its load first. The retried rollout would otherwise count
        // on that group, and replace a pending one that this function then misses again.
        // Test: `usual`, in which a set is scaled up beside a crashing revision.
        BadRollout::Reverted => {
            let mut groups = old.iter().map(|it| cache.group(it));
            let is_loading = |it: &Group| !it.is_ready && it.is_loading(lws);
            replicas == 0
                || present < unsigned(replicas)
                || has_new_group
                || groups.any(|it| is_surge_index(&it.leader, lws) && is_loading(&it))
        }
        // During a stalled or paused rollout, a scale-up adds old groups anyway. Restore the old
        // template only if the rollout has replaced the last old group, because nothing else would
        // bring that group back.
        // Test: `hang_while_the_old_group_restarts`.
        BadRollout::Halted => replicas > 0 && has_new_group && old.is_empty(),
        // At 0 replicas, keep the old template. Kubernetes would otherwise complete the rollout,
        // and a later scale-up would create only groups of the failing revision.
        // Test: `old_revision_returns_from_0_replicas_beside_a_mistyped_tag`.
        BadRollout::Running if replicas == 0 => true,
        // A group of the new revision is scheduled, and may be almost ready. Restoring the old
        // template would discard that group, so restore it only for the scale-up of a set that
        // serves.
        // Test: `new_group_finishes_its_third_start_while_the_old_group_restarts`.
        BadRollout::Running if is_loading(target, lws, cache) => {
            requested_groups(stable, lws, cache) < replicas && !is_down(lws, cache)
        }
        BadRollout::Running => present < unsigned(replicas),
    }
}

/// Returns whether the group of `leader` counts toward `spec.replicas`: the scheduler has tried its
/// pods, or it has exceeded `maxGroupRestarts` and is meant to stay down.
fn counts_as_replica(leader: &Arc<Pod>, lws: &Lws, cache: &Cache) -> bool {
    // A surge group (an index from `spec.replicas` up) stands in for a missing group only while it
    // serves.
    // Tests: `crashed_group_returns_beside_a_hang_after_old_failures`,
    // `bad_rollout_and_undo_while_a_node_is_away`.
    if is_surge_index(leader, lws) {
        return Health::of_leader(leader) == Health::Serving;
    }
    leader.is_exhausted() || !cache.group(leader).placement(lws).is_in_transit()
}

fn is_surge_index(leader: &Pod, lws: &Lws) -> bool {
    !leader.is_hash() && leader.meta.group_index() >= Some(unsigned(lws.spec.replicas()))
}

/// Returns whether a revision other than `stable` has been available and still has a group.
/// Restoring the template of `stable` would replace that group.
fn runs_other_available_revision(stable: &str, lws: &Lws, cache: &Cache) -> bool {
    cache
        .leaders_of(lws.key())
        .map(|leader| leader.meta.label(label::REVISION))
        .any(|key| key != stable && lws.was_ever_available(key))
}

/// Returns the newest ControllerRevision of `lws`. It matches the spec once the set has been
/// reconciled.
fn latest_revision<'a>(lws: &'a Lws, cache: &'a Cache) -> Option<&'a Arc<Revision>> {
    cache
        .revisions_of(lws.key())
        .filter(|revision| revision.meta.is_controlled_by(&lws.meta.uid))
        .max_by_key(|revision| revision.number)
}

/// Returns whether some group of `revision` is loading.
fn is_loading(revision: &str, lws: &Lws, cache: &Cache) -> bool {
    cache
        .leaders_of(lws.key())
        .filter(|leader| leader.meta.label(label::REVISION) == revision)
        .any(|leader| cache.group(leader).is_loading(lws))
}

/// Returns how many groups the leaders' StatefulSet or Deployment is configured to keep on the old
/// `revision`.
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

/// Returns whether the revision of a DisaggregatedSet's `child` has [`unusable_roles`].
pub fn has_unusable_role(child: &Lws, cache: &Cache) -> bool {
    !unusable_roles(child, cache).is_empty()
}

/// Returns the unusable roles in the revision of a DisaggregatedSet's `child`, provided that an
/// earlier revision in the same slice could serve. A role is unusable if it has no ready group, and
/// is failing, is stalled or lacks capacity.
///
/// The earlier revision may then reclaim capacity even from the ready groups of `child`, because
/// they serve nothing without that role.
pub fn unusable_roles<'a>(child: &'a Lws, cache: &'a Cache) -> Vec<&'a Lws> {
    let is_unusable = |role: &&Lws| {
        role.status.ready_replicas == 0
            && (role.role_failing_since().is_some()
                || (!role.was_role_ever_available() && is_stalled(role, cache))
                || UnscheduledRole::of(role, cache) == Some(UnscheduledRole::LacksCapacity))
    };
    let roles = Vec::from_iter(required_roles(child, cache).filter(is_unusable));
    if roles.is_empty() || stable_roles(child, cache).next().is_none() {
        return Vec::new();
    }
    roles
}

/// Lists the roles of each earlier revision in the slice of `child` that could serve again. Every
/// role of such a revision has replicas, and has [`priority()`] over `child`.
fn stable_roles<'a>(child: &'a Lws, cache: &'a Cache) -> impl Iterator<Item = &'a Lws> {
    let new = RevisionRecord::of_role(child, required_roles(child, cache));
    let is_intact = move |role: &Lws| {
        let old = RevisionRecord::of_role(role, []);
        role.spec.replicas() > 0 && priority(old, new, is_down(role, cache)).is_old()
    };
    cache.peers_of(child).filter(move |old| {
        has_same_label(ds_label::SLICE, old, child)
            && !has_same_label(ds_label::REVISION, old, child)
            && old.meta.creation_timestamp < child.meta.creation_timestamp
            && is_intact(old)
            && required_roles(old, cache).all(is_intact)
    })
}

/// Returns whether the revision `key` of `lws` has been available, and so has every role that it
/// needs.
pub fn has_served(lws: &Lws, key: &str, cache: &Cache) -> bool {
    lws.was_ever_available(key) && required_roles(lws, cache).all(Lws::was_role_ever_available)
}

/// Lists the roles that `child` needs in order to serve: the LeaderWorkerSets with its slice and
/// revision. Omits roles that are meant to have no replicas.
pub(super) fn required_roles<'a>(
    child: &'a Lws,
    cache: &'a Cache,
) -> impl Iterator<Item = &'a Lws> {
    let peers = cache.peers_of(child);
    peers.filter(move |it| copy_of(it) == copy_of(child) && it.full_size() > 0)
}

fn has_same_label(key: &str, one: &Lws, other: &Lws) -> bool {
    one.meta.label(key) == other.meta.label(key)
}
