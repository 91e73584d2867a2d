//! Decides what each slice needs.

use std::collections::BTreeSet;
use std::iter::zip;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_model::Timers;
use lws_model::recovery::ROLLOUT_TOLERANCE;
use lws_model::{Placement, Pod};
use lws_plan::batch::CreateBatch;
use lws_policies::capacity::{GroupRequests, Priority, completes};
use lws_resources::requests::Requests;
use lws_status::message::{LARGER_GROUP_REMEDY, LAST_SLICE_REMEDY, NO_NODE_REMEDY};
use serde_json::json;

use super::copies::{self, ChildCopy};
use super::creations::SliceCreations;
use super::template_check::DsTemplateCheck;
use crate::children::DsChild;
use crate::max_unavailable::MaxUnavailable;
use crate::planner::{LeaderOnlyReadyGroups, ReplicaCounts};
use crate::readiness::{ChildGroup, Observation};
use crate::slice::{
    self, ChildSummary, Slice, SliceConcurrency, SliceError, SlicePacing, SlicePlan, SliceStop,
    SliceVerdict,
};
use crate::snapshot::DsSnapshot;
use crate::sub_roles::{SubRoleCountsError, SubRoleState};
use crate::targets::RoleTarget;
use crate::timing::{awaits_min_ready, is_past_deadline, slice_awaits_min_ready};

/// The decision for one slice in this reconcile.
pub(crate) struct SliceDecision<'a> {
    pub index: u32,
    pub plan: SlicePlan,
    pub creations: SliceCreations<'a>,
    /// The children of an old revision to create, because the slice lacks them and must stay on
    /// that revision for now, as during a pause.
    pub copies: Vec<ChildCopy>,
    /// Whether the slice waits for other slices to finish before it starts updating.
    pub awaits_other_slices: bool,
    /// Advice for the user on which spec change would unblock the rollout.
    pub remedy: Option<String>,
}

impl SliceDecision<'_> {
    pub fn is_in_progress(&self) -> bool {
        self.plan.verdict.needs_requeue() || self.creations.is_deferred
    }

    /// Returns whether the slice counts for the alert about blocked rollouts. Waiting for
    /// `minReadySeconds` does not count.
    pub fn is_blocked(&self) -> bool {
        self.plan.verdict == SliceVerdict::Blocked
    }

    /// Returns an error message if the slice has invalid or too many children.
    pub fn invalid_children(&self) -> Option<String> {
        let error = self
            .plan
            .errors
            .iter()
            .find(|error| !matches!(error, SliceError::Step(_)))?;
        Some(format!("Slice {}: {error}", self.index))
    }
}

/// Decides which slices continue their rollout and which children may be created. Then plans each
/// slice independently.
pub(super) fn decide<'a>(
    snapshot: &'a DsSnapshot,
    targets: &[RoleTarget],
    timers: &Timers,
) -> (Vec<SliceDecision<'a>>, DsTemplateCheck) {
    let max_unavailable = Arc::new(MaxUnavailable::recorded(&snapshot.ds));
    let is_rollout = snapshot.has_old_children();
    let indexes = Vec::from_iter(snapshot.children.slices_to_reconcile(snapshot.slices()));
    let observed: Vec<Slice> = indexes
        .iter()
        .map(|&index| Slice {
            policy: snapshot.ds.spec.scale_down_policy(),
            scale_up_policy: snapshot.ds.spec.scale_up_policy(),
            revision: snapshot.target.revision.as_str().into(),
            roles: targets.to_vec(),
            max_unavailable: max_unavailable.clone(),
            children: snapshot
                .children
                .in_slice(index)
                .map(|child| summarize(snapshot, child, timers))
                .collect(),
            awaits_min_ready: is_rollout && slice_awaits_min_ready(snapshot, index, timers),
            stop: None,
        })
        .collect();
    let pacing = pacing(snapshot, targets, timers);
    let concurrency = SliceConcurrency::decide(&observed, pacing);
    let is_capacity_split = slice::have_split_capacity(&observed);
    let is_last_slice_needed =
        pacing.keeps_one_serving && observed.iter().any(Slice::lacks_capacity);

    let mut new = snapshot
        .target_children()
        .filter_map(|it| snapshot.observation(it));
    let selects_no_node = is_rollout && new.any(|it| it.selects_no_node);

    let is_past_deadline = pacing.awaits_target && is_past_deadline(snapshot, timers);
    let baselines = snapshot.canary_baselines();
    let mut batch = CreateBatch::default();
    let mut slices = Vec::new();
    for (position, (&index, mut slice)) in zip(&indexes, observed).enumerate() {
        slice.stop = concurrency.stops.get(&position).copied();
        // Stop a slice even if its baseline has no groups left, because a rollback needs the
        // baseline.
        let has_baseline = baselines.contains_key(&index);
        if has_baseline {
            slice.stop = Some(SliceStop::Paused);
        }
        let is_waiting = matches!(
            slice.stop,
            Some(SliceStop::AwaitingOtherSlices | SliceStop::AwaitingTarget)
        );
        // A rejected template is a paused rollout that has not begun. Its children are still built,
        // because the dry runs need them.
        // Test: `rejected_template_blocks_no_scaling`.
        let is_rejected = pacing.is_rejected && !slice.has_target_child();
        let mut creations = None;
        if is_rejected {
            creations = Some(SliceCreations::decide(snapshot, index, &slice, &mut batch));
            slice.stop = Some(SliceStop::Paused);
        }
        if is_rejected || pacing.awaits_surge_eviction || (is_waiting && !is_past_deadline) {
            // While the slice waits to update, do not scale a role whose group size also changes.
            // Its new `replicas` are meant for groups of the new size. Omitting the role keeps its
            // current replicas.
            slice
                .roles
                .retain(|role| !changes_group_size(snapshot, index, role));
        }
        let is_over_limit = pacing.max_updating.is_some() && concurrency.queue.contains(&position);
        if has_baseline || (is_over_limit && !is_past_deadline) {
            slice::defer_scaling(&mut slice);
        }
        let creations = creations
            .unwrap_or_else(|| SliceCreations::decide(snapshot, index, &slice, &mut batch));
        let mut copies = Vec::new();
        if slice.stop.is_some()
            && let Some((source, revision)) = &concurrency.copy_source
            && let Some(&from) = indexes.get(*source)
        {
            copies = copies::decide(snapshot, revision, from, index, &mut batch);
        }
        slices.push((index, slice, creations, copies));
    }

    let new_children = slices
        .iter()
        .flat_map(|(_, _, creations, _)| &creations.new_children);
    let templates = DsTemplateCheck::decide(snapshot, new_children);
    let decisions = slices
        .into_iter()
        .enumerate()
        .map(|(position, (index, slice, creations, copies))| {
            let plan = slice::plan(&slice, &creations.deferred(&templates));
            SliceDecision {
                index,
                remedy: match plan.verdict {
                    // Any other remedy would stop old groups in vain.
                    // Test: `mistyped_selector_of_roles`.
                    _ if selects_no_node => Some(NO_NODE_REMEDY.to_owned()),
                    SliceVerdict::Blocked if has_larger_groups(snapshot, index) => {
                        Some(LARGER_GROUP_REMEDY.to_owned())
                    }
                    SliceVerdict::Blocked => slice::remedy(&slice, is_capacity_split),
                    _ if is_last_slice_needed && concurrency.queue.contains(&position) => {
                        Some(LAST_SLICE_REMEDY.to_owned())
                    }
                    _ => None,
                },
                plan,
                creations,
                copies,
                awaits_other_slices: concurrency.queue.contains(&position),
            }
        })
        .collect();
    (decisions, templates)
}

/// Collects the reasons to halt a slice's rollout, such as a pause or a missed progress deadline.
/// Outside a rollout, there are none.
fn pacing(snapshot: &DsSnapshot, targets: &[RoleTarget], timers: &Timers) -> SlicePacing {
    if !snapshot.has_old_children() {
        return SlicePacing::default();
    }
    SlicePacing {
        is_paused: snapshot.is_paused(),
        awaits_target: is_past_deadline(snapshot, timers)
            || should_stop_for_target(snapshot, targets, timers),
        awaits_surge_eviction: snapshot.awaits_surge_eviction(timers),
        is_rejected: DsTemplateCheck::recorded(snapshot).is_some(),
        ..SlicePacing::from_spec(&snapshot.ds.spec)
    }
}

/// Checks whether the new revision cannot serve, so that the rollout must halt and scale-ups must
/// go to the old revision. All of these must hold:
///
/// - Every role has `maxUnavailable: 0`.
/// - A progress deadline is set, or an old role has released its capacity.
/// - A role of the new revision has never been available.
/// - That role is failing, or blocks a scale-up because it cannot be scheduled.
fn should_stop_for_target(snapshot: &DsSnapshot, targets: &[RoleTarget], timers: &Timers) -> bool {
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
                .any(|role| changes_group_size(snapshot, new.slice, role))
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

/// Checks whether at least [`ROLLOUT_TOLERANCE`] (60 seconds) has passed since `since`.
pub(super) fn has_lasted(since: Option<Timestamp>, timers: &Timers) -> bool {
    since.is_some_and(|since| timers.has_expired(since, ROLLOUT_TOLERANCE))
}

/// Checks whether the spec changes both the replicas of `role` and the size or requests of its
/// groups, compared with the children in `slice`.
///
/// If so, a slice that waits to update must not scale its old groups. For example, the spec goes
/// from 1 group with 4 GPUs to 2 groups with 2 GPUs each. Two old groups would need 8 GPUs.
// Test: `waiting_slice_is_scaled_only_if_its_groups_keep_their_size`.
fn changes_group_size(snapshot: &DsSnapshot, slice: u32, role: &RoleTarget) -> bool {
    let Some(spec) = snapshot
        .role(&role.role)
        .and_then(|role| role.spec.as_ref())
    else {
        return false;
    };
    let size = |spec: &LeaderWorkerSetSpec| (spec.size(), json!(Requests::for_group(spec)));
    snapshot.children.in_slice(slice).any(|child| {
        child.role() == &*role.role
            && u64::from(child.replicas()) != role.replicas
            && size(&child.lws.spec) != size(spec)
    })
}

/// Converts a child and the observed state of its pods into the input of slice planning.
fn summarize(snapshot: &DsSnapshot, child: &DsChild, timers: &Timers) -> ChildSummary {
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

/// Checks whether `maxUnavailable: 0` protects an unready group of `old` that is loading. It does
/// if the revision has served, unless the role is failing and has another group that is ready.
fn protects_load(snapshot: &DsSnapshot, old: &DsChild) -> bool {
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
fn is_restarting(snapshot: &DsSnapshot, old: &DsChild) -> bool {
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
fn is_down_for_good(snapshot: &DsSnapshot, child: &DsChild, timers: &Timers) -> bool {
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

/// Checks whether a new group lacks capacity, and requests more than an old group of its role.
// Test: `load_outlasts_an_update`.
fn has_larger_groups(snapshot: &DsSnapshot, slice: u32) -> bool {
    let children = || snapshot.children.in_slice(slice);
    let requests = |child: &DsChild| GroupRequests::of(&child.lws.spec);
    let is_unscheduled = |it| {
        snapshot
            .observation(it)
            .is_some_and(|it| it.is_unscheduled_role)
    };
    let mut new = children().filter(|it| snapshot.is_target(it) && is_unscheduled(it));
    new.any(|new| {
        let mut old = children().filter(|it| it.role() == new.role() && it.replicas() > 0);
        old.any(|old| requests(new).exceeds(&requests(old)))
    })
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

/// Returns the new LeaderWorkerSet of the role of `old`, if `old` has caused an
/// [outage](Priority::Outage) and none of its groups is loading.
fn awaited_fix<'a>(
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
