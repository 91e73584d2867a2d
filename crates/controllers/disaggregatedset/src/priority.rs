//! Applies the [`priority()`] of revisions to the roles of a DisaggregatedSet: whether a rollout
//! halts for the old revision, and which old roles keep their capacity.

use jiff::Timestamp;
use lws_model::{Lws, Placement, Pod, Timers};
use lws_policies::capacity::{Priority, RevisionRecord, priority};

use crate::children::DsChild;
use crate::readiness::{ChildGroup, Observation};
use crate::snapshot::DsSnapshot;
use crate::targets::RoleTarget;
use crate::timing::has_lasted;

impl DsSnapshot {
    /// Returns whether the revision of `old` or the current one gets the capacity of its slice.
    fn priority(&self, old: &DsChild) -> Priority {
        let roles = || self.target_children().map(|it| &*it.lws);
        let in_slice = self.target_children().filter(|it| it.slice == old.slice);
        let new = match in_slice.min_by_key(|it| it.lws.meta.creation_timestamp) {
            Some(first) => RevisionRecord::of_role(&first.lws, roles()),
            // The slice has not begun to update, but the revision may be failing in another.
            None => RevisionRecord {
                failing_since: roles().filter_map(Lws::role_failing_since).min(),
                ..RevisionRecord::default()
            },
        };
        let is_down = self.observation(old).is_some_and(|it| it.is_down);
        priority(RevisionRecord::of_role(&old.lws, []), new, is_down)
    }

    /// Checks whether the revision of `child` was abandoned before it served in any slice: no group
    /// of this role has ever been available, and the revision before it is still there.
    ///
    /// The ready roles of a first revision keep their limits, because a router may use them alone.
    // Test: `one_broken_role`.
    pub(super) fn has_never_served(&self, child: &DsChild) -> bool {
        let mut children = self.children.list.iter();
        let was_available = |it: &DsChild| {
            (it.revision(), it.role()) == (child.revision(), child.role())
                && (it.lws.was_role_ever_available()
                    || self.observation(it).is_some_and(|it| it.ready() > 0))
        };
        let is_earlier = |it: &DsChild| {
            !self.is_target(it)
                && it.revision() != child.revision()
                && it.lws.was_role_ever_available()
        };
        child.full_size() > 0
            && !children.any(was_available)
            && self.children.in_slice(child.slice).any(is_earlier)
    }
}

/// Returns when the [outage](Priority::Outage) began that gives the current revision priority.
pub(super) fn outage_since(snapshot: &DsSnapshot) -> Option<Timestamp> {
    let children = snapshot.children.list.iter();
    children
        .filter_map(|it| Some((it, it.lws.role_failing_since()?)))
        .filter(|(it, _)| snapshot.priority(it) == Priority::Outage)
        .map(|(_, since)| since)
        .max()
}

/// Checks whether the new revision cannot serve, so that the rollout must halt and scale-ups must
/// go to the old revision. All of these must hold:
///
/// - Every role has `maxUnavailable: 0`.
/// - A progress deadline is set, or an old role has released its capacity.
/// - A role of the new revision has never been available.
/// - That role is failing, or blocks a scale-up because it cannot be scheduled.
pub(super) fn should_stop_for_target(
    snapshot: &DsSnapshot,
    targets: &[RoleTarget],
    timers: &Timers,
) -> bool {
    let mut units = targets.iter().flat_map(|role| &role.units);
    let has_released = |old: &DsChild| old.replicas() == 0 && old.full_size() > 0;
    if (snapshot.ds.status.rollout_progress.is_none()
        && !ever_available_old_children(snapshot).any(has_released))
        || units.any(|unit| unit.limits.max_unavailable > 0)
    {
        return false;
    }
    let cannot_serve = |new: &DsChild| {
        !was_available_in_target(snapshot, new.role())
            && (shows_failure(snapshot, targets, new)
                || blocks_scale_up(snapshot, targets, new, timers))
    };
    // Falling back helps only an old revision that has priority. But if a failing old role has
    // given up its groups, halting gives it another try.
    // Test: `fix_of_a_role_outlasts_an_outage_of_its_registry_and_waits_for_higher_limits`.
    let may_serve = |old: &DsChild| old.replicas() == 0 || snapshot.priority(old).is_old();
    snapshot.target_children().any(cannot_serve)
        && ever_available_old_children(snapshot).all(may_serve)
}

/// Checks whether `new`, a LeaderWorkerSet of the new revision, is failing, which can halt the
/// rollout.
///
/// With 0 replicas, `new` has no group that could recover. Its failure is therefore ignored once
/// the same role has a ready old group, so that the rollout tries again.
// Test: `old_revision_returns_from_0_replicas_beside_a_mistyped_tag`.
fn shows_failure(snapshot: &DsSnapshot, targets: &[RoleTarget], new: &DsChild) -> bool {
    let is_old_back = desired_replicas(targets, new) > 0
        && ever_available_old_children(snapshot).any(|old| {
            (old.slice, old.role()) == (new.slice, new.role()) && old.lws.status.ready_replicas > 0
        });
    new.lws.role_failing_since().is_some() && (new.replicas() > 0 || !is_old_back)
}

/// Checks whether the role of `new` keeps a scale-up from adding serving groups. All of these must
/// hold:
///
/// - The role has had no scheduled group for a minute.
/// - Other roles of the new revision have ready groups, which cannot serve without it.
/// - An old role has fewer replicas than desired.
fn blocks_scale_up(
    snapshot: &DsSnapshot,
    targets: &[RoleTarget],
    new: &DsChild,
    timers: &Timers,
) -> bool {
    let in_slice = |child: &&DsChild| child.slice == new.slice;
    let mut roles = snapshot.target_children().filter(in_slice);
    let mut old = ever_available_old_children(snapshot).filter(in_slice);
    let lacks_groups = |old: &DsChild| {
        (1..desired_replicas(targets, old)).contains(&old.replicas().into())
            && !targets
                .iter()
                .any(|role| snapshot.changes_group_size(new.slice, role))
    };
    snapshot
        .observation(new)
        .is_some_and(|it| it.is_unscheduled_role && has_lasted(it.unschedulable_since, timers))
        && roles.any(|role| role.lws.status.ready_replicas > 0)
        && old.any(lacks_groups)
}

fn ever_available_old_children(snapshot: &DsSnapshot) -> impl Iterator<Item = &DsChild> {
    let children = snapshot.children.list.iter();
    children.filter(|it| !snapshot.is_target(it) && it.lws.was_role_ever_available())
}

/// Checks whether `role` has ever been available in the new revision, in any slice.
fn was_available_in_target(snapshot: &DsSnapshot, role: &str) -> bool {
    let mut children = snapshot.target_children();
    children.any(|it| it.role() == role && it.lws.was_role_ever_available())
}

fn desired_replicas(targets: &[RoleTarget], child: &DsChild) -> u64 {
    let role = targets.iter().find(|it| *it.role == *child.role());
    role.map_or(0, |it| it.replicas)
}

/// Checks whether `maxUnavailable: 0` protects an unready group of `old` that is loading. It does
/// if the revision has served, unless the role is failing and has another group that is ready.
pub(super) fn protects_load(snapshot: &DsSnapshot, old: &DsChild) -> bool {
    snapshot.observation(old).is_some_and(|own| {
        own.groups.iter().any(|it| it.is_loading && !it.is_ready)
            && old.lws.starts_new_groups_first()
            && old.lws.was_role_ever_available()
            && !snapshot.has_never_served(old)
            && (old.lws.role_failing_since().is_none() || own.ready() == 0)
    })
}

/// Checks whether an old role is down only because its groups were recreated during the rollout.
/// This requires that lws reclaims the role's nodes, so that it can recover.
pub(super) fn is_restarting(snapshot: &DsSnapshot, old: &DsChild) -> bool {
    let new = || {
        snapshot
            .target_children()
            .filter(|it| it.slice == old.slice)
    };
    let (Some(first), Some(own)) = (
        new().find(|it| it.replicas() > 0),
        snapshot.observation(old),
    ) else {
        return false;
    };
    let began = first.lws.meta.creation_timestamp;
    let is_recreated = |it: &ChildGroup| {
        it.placement == Placement::Ended
            || (!it.is_ready && it.leader.meta.creation_timestamp > began)
    };
    let is_superseded =
        old.lws.role_failing_since().is_some() && new().any(|it| it.lws.was_role_ever_available());
    own.reclaims_capacity
        && old.replicas() > 0
        && old.lws.meta.creation_timestamp < began
        && own.groups.iter().all(is_recreated)
        && snapshot.priority(old).is_old()
        && !is_superseded
}

/// Checks whether the groups of an old `child` are not expected to serve again.
pub(super) fn is_down_for_good(snapshot: &DsSnapshot, child: &DsChild, timers: &Timers) -> bool {
    let own = snapshot.observation(child);
    // Give up on a failing old role only once the new revision serves in this slice. Until then,
    // the new revision may fail too.
    // Test: `failing_old_role_is_retired_only_once_the_target_serves`.
    let is_superseded = |own: &Observation| {
        let mut new = snapshot
            .target_children()
            .filter(|it| it.slice == child.slice);
        own.ready() == 0
            && has_lasted(child.lws.role_failing_since(), timers)
            && new.all(|it| it.full_size() == 0 || it.lws.status.available_replicas > 0)
    };
    let is_down = |own: &Observation| own.replicas > 0 && (own.cannot_serve || is_superseded(own));
    own.is_some_and(is_down) || snapshot.has_never_served(child)
}

/// Returns the new LeaderWorkerSet of the role of `old`, if `old` has caused an
/// [outage](Priority::Outage) and none of its groups is loading.
pub(super) fn awaited_fix<'a>(
    snapshot: &'a DsSnapshot,
    old: &DsChild,
    timers: &Timers,
) -> Option<&'a DsChild> {
    let own = snapshot.observation(old).filter(|it| it.is_down)?;
    // A container that cannot start gets a minute. A group between two starts gets none, because it
    // would be loading again by then.
    // Test: `fix_waits_for_one_startup_deadline_of_a_hang`.
    let cannot_start = own.groups.iter().any(|it| it.pods().any(Pod::cannot_start));
    if (cannot_start && !has_lasted(old.lws.role_failing_since(), timers))
        || own.groups.iter().any(|it| it.is_loading)
        || snapshot.priority(old) != Priority::Outage
    {
        return None;
    }
    let mut new = snapshot.target_children();
    new.find(|it| (it.slice, it.role()) == (old.slice, old.role()))
}
