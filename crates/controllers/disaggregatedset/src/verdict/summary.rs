//! Summarizes each child and its groups for the planning of its slice.

use std::collections::BTreeSet;

use lws_model::{Placement, Timers};
use lws_policies::capacity::{GroupRequests, completes};

use crate::children::DsChild;
use crate::planner::{LeaderOnlyReadyGroups, ReplicaCounts};
use crate::priority::{awaited_fix, is_down_for_good, is_restarting, protects_load};
use crate::readiness::{ChildGroup, Observation};
use crate::slice::ChildSummary;
use crate::snapshot::DsSnapshot;
use crate::sub_roles::{SubRoleCountsError, SubRoleState};
use crate::timing::{awaits_min_ready, has_lasted};

/// Converts a child and the observed state of its pods into the input of slice planning.
pub(super) fn summarize(snapshot: &DsSnapshot, child: &DsChild, timers: &Timers) -> ChildSummary {
    let observation = snapshot.observation(child);
    let unschedulable_since = observation.and_then(|observed| observed.unschedulable_since);
    // Omit the counts if the cached pods are stale, because a ready revision would look unready.
    // Test: `stale_cache_blocks_the_rollout`.
    let known = observation.filter(|observed| !observed.is_stale);
    let identity = child.lws.spec.group_identity();
    let fix = awaited_fix(snapshot, child, timers);
    let counts = known.map(|observed| ReplicaCounts {
        initial: child.full_size().into(),
        replicas: child.replicas().into(),
        ready: observed.ready().into(),
        committed: observed
            .committed(|group| awaits_min_ready(snapshot, child, group, timers))
            .into(),
        unready: observed.unready().into(),
        unready_tail: observed.unready_tail(identity).into(),
        // An unready old group with a Ready leader may still serve, so `maxUnavailable` protects
        // it. A new group counts only if all its pods are ready.
        leader_only_ready: if snapshot.is_target(child) {
            LeaderOnlyReadyGroups::default()
        } else {
            observed.leader_only_ready(identity)
        },
    });
    let has_timed_out = |since| has_lasted(since, timers);
    let is_new = |group: &ChildGroup| !has_timed_out(group.leader.meta.creation_timestamp);
    let groups = || {
        let all = observation.iter().flat_map(|observed| &observed.groups);
        all.filter(|group| group.placement != Placement::Ended)
    };
    let is_loading = |group: &ChildGroup| {
        group.placement.is_scheduled()
            && (!group.is_ready || awaits_min_ready(snapshot, child, group, timers))
    };
    let ready_sub_roles: BTreeSet<Option<&str>> = groups()
        .filter(|group| group.is_ready)
        .map(ChildGroup::sub_role)
        .collect();
    ChildSummary {
        counts,
        first_unready_index: known.and_then(|observed| observed.first_unready_index(identity)),
        awaits_claims: snapshot.claims.block_deletion(child),
        has_deletable_claims: !snapshot
            .claims
            .after_rollout(&snapshot.ds, child)
            .is_empty(),
        is_unscheduled: known.is_some_and(Observation::is_unscheduled),
        has_unschedulable_pod: has_timed_out(unschedulable_since),
        has_queued_group: groups()
            .any(|group| group.placement == Placement::Queued && !is_new(group)),
        awaits_scheduler: child.replicas() > 0
            && !has_timed_out(unschedulable_since)
            && groups()
                .all(|group| is_new(group) && !group.is_ready && !group.placement.is_scheduled()),
        // Wait for a group that just became unready only if its role or sub-role has no ready
        // group. In a large role some group may always be unready, which would block the rollout.
        has_newly_unready_group: groups().any(|group| {
            group.is_newly_unready(timers) && !ready_sub_roles.contains(&group.sub_role())
        }) || (fix.is_none() && is_restarting(snapshot, child)),
        protects_load: protects_load(snapshot, child),
        has_loading_group: groups().any(is_loading)
            && !may_wait_for_unscheduled_role(snapshot, child),
        holds_unused_capacity: groups().any(|group| {
            group.is_partially_scheduled
                || (group.placement == Placement::Queued && group.leader.is_bound())
        }),
        // Ignore pods that are stuck terminating, because a rollout that waited for their capacity
        // might never continue.
        // Test: `retirement_exceeds_max_unavailable_once_pods_are_unschedulable_for_a_minute`.
        has_exiting_pod: observation
            .and_then(|observed| observed.terminating_until)
            .is_some_and(|until| timers.is_before(until)),
        is_in_other_pool: is_in_other_pool(snapshot, child),
        fits_no_old_node: unschedulable_since.is_some()
            && observation.is_some_and(|it| !it.demand.is_unknown)
            && !could_use_capacity_of(snapshot, child, |it| !snapshot.is_target(it)),
        // The ready roles of a failing revision stay until the new revision has shown that it
        // repairs the failing role.
        is_abandoned: !snapshot.is_target(child)
            && (snapshot.has_never_served(child)
                || fix.is_some_and(|it| it.lws.status.available_replicas > 0)),
        must_release_capacity: ((fix.is_some() && completes_target(snapshot, child))
            || is_down_for_good(snapshot, child, timers))
            && occupies_needed_capacity(snapshot, child),
        sub_role_state: sub_role_state(snapshot, child, timers),
        ..ChildSummary::new(child)
    }
}

/// Checks whether `child` is old, and its revision occupies nodes or quota that the new revision
/// needs.
// Test: `broken_revision_releases_capacity_only_if_the_target_can_use_its_nodes`.
fn occupies_needed_capacity(snapshot: &DsSnapshot, child: &DsChild) -> bool {
    let is_own_revision = |old: &DsChild| old.revision() == child.revision();
    let mut new = snapshot
        .target_children()
        .filter(|it| it.slice == child.slice);
    !snapshot.is_target(child)
        && new.any(|new| could_use_capacity_of(snapshot, new, is_own_revision))
}

/// Checks whether the revision of `old` occupies all that the new roles of its slice lack.
// Test: `missing_image_frees_nothing_for_an_update_that_does_not_fit`.
fn completes_target(snapshot: &DsSnapshot, old: &DsChild) -> bool {
    let slice = snapshot.children.in_slice(old.slice);
    let observed = Vec::from_iter(slice.filter_map(|it| Some((it, snapshot.observation(it)?))));
    let demands = observed
        .iter()
        .filter(|(it, own)| snapshot.is_target(it) && own.is_unscheduled_role)
        .map(|(_, own)| &own.demand);
    let roles = observed
        .iter()
        .filter(|(it, _)| it.revision() == old.revision());
    let roles = Vec::from_iter(roles.map(|(it, own)| (own, GroupRequests::of(&it.lws.spec))));
    let holders = roles
        .iter()
        .flat_map(|(own, requests)| own.groups.iter().map(move |it| (&it.group, requests)));
    completes(&Vec::from_iter(demands), &Vec::from_iter(holders))
}

/// Checks whether the pending groups of `new` could use nodes or quota of the `selected` children
/// of its slice.
fn could_use_capacity_of(
    snapshot: &DsSnapshot,
    new: &DsChild,
    selected: impl Fn(&DsChild) -> bool,
) -> bool {
    let children = snapshot
        .children
        .in_slice(new.slice)
        .filter(|it| selected(it));
    let mut pods = children
        .filter_map(|it| snapshot.observation(it))
        .flat_map(|it| &it.groups)
        .flat_map(|it| it.pods());
    // If the new revision exceeds a quota, removing old pods helps on any node, even if they are
    // Pending.
    // Test: `corrected_selector_gets_the_quota`.
    new.lws.exceeds_quota()
        || snapshot
            .observation(new)
            .is_some_and(|new| pods.any(|pod| new.demand.has_node_of(pod)))
}

/// Checks whether scaling down `child` would be useless to the new revision, because no new role is
/// waiting for quota or for the nodes that `child` can use.
fn is_in_other_pool(snapshot: &DsSnapshot, child: &DsChild) -> bool {
    let Some(own) = snapshot.observation(child) else {
        return false;
    };
    let could_use_capacity = |role: &DsChild| {
        let needs_same_nodes = |other: &Observation| {
            other.unschedulable_since.is_some() && other.pool.competes_with(&own.pool)
        };
        role.lws.exceeds_quota() || snapshot.observation(role).is_some_and(needs_same_nodes)
    };
    let mut roles = snapshot
        .target_children()
        .filter(|it| it.slice == child.slice);
    !roles.any(could_use_capacity)
}

/// Checks whether the unready groups of `child` may depend on another role that has no scheduled
/// group. For example, a router is ready only once its model servers run. The rollout must then
/// free capacity for that role without waiting for `child` to become ready.
///
/// Returns false if both roles compete for the same nodes. Waiting then helps: once `child` is
/// ready, the rollout can free nodes by scaling down `child` instead of an old group.
// Test: `capacity_is_freed_although_a_role_on_other_nodes_waits_for_the_unscheduled_one`.
fn may_wait_for_unscheduled_role(snapshot: &DsSnapshot, child: &DsChild) -> bool {
    let Some(own) = snapshot.observation(child) else {
        return false;
    };
    snapshot
        .children
        .in_slice(child.slice)
        .filter(|other| other.revision() == child.revision() && other.name() != child.name())
        .filter_map(|other| snapshot.observation(other))
        .any(|other| other.is_unscheduled_role && !own.pool.competes_with(&other.pool))
}

/// Reads the sub-role state of `child`. Returns `None` if the child has no sub-roles and the spec
/// requests none.
fn sub_role_state(
    snapshot: &DsSnapshot,
    child: &DsChild,
    timers: &Timers,
) -> Option<Result<SubRoleState, SubRoleCountsError>> {
    if !snapshot.has_sub_roles(child) && !child.has_sub_role_state() {
        return None;
    }
    let empty = Observation::default();
    let observation = snapshot.observation(child).unwrap_or(&empty);
    let not_yet_available = SubRoleState::keyed(child, observation)
        .filter(|(_, group)| awaits_min_ready(snapshot, child, group, timers))
        .map(|(key, _)| key)
        .collect();
    Some(
        SubRoleState::new(child, observation).map(|state| SubRoleState {
            not_yet_available,
            ..state
        }),
    )
}
