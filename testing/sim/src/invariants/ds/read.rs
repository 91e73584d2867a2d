//! Reads the desired replicas and the [`RolloutStep`] from a snapshot of the cache, without the
//! controller's own conversion.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::{Role, ScaleDownPolicy, ScaleUpPolicy, ScalingMode};
use lws_api::leaderworkerset::GroupIdentity;
use lws_api::names::ds_annotation;
use lws_disaggregatedset::DsSnapshot;
use lws_disaggregatedset::children::DsChild;
use lws_disaggregatedset::readiness::{ChildGroup, Observation};
use lws_plan::events::{Event, EventType};
use serde_json::Value;

use super::rollout_step::{self, Count, Groups, Revision, RolloutStep};

/// The time after which an unschedulable pod allows a rollout to exceed `maxUnavailable`.
const UNSCHEDULABLE_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);
/// The time for which an unready pod may still recover.
const UNREADY_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// Returns a role's desired replicas per slice, or `None` while a scaler is missing.
pub fn desired(snapshot: &DsSnapshot, role: &Role) -> Option<i64> {
    if role.has_sub_roles() {
        let children = role.sub_roles().iter();
        let counts = children.map(|child| match child.scaling_mode() {
            ScalingMode::Static => Some(i64::from(child.replicas())),
            ScalingMode::External => scaler_replicas(snapshot, &role.name, &child.name),
        });
        return counts.sum();
    }
    match role.scaling_mode() {
        ScalingMode::Static => Some(role.spec.as_ref().map_or(1, |spec| spec.replicas().into())),
        ScalingMode::External => scaler_replicas(snapshot, &role.name, ""),
    }
}

fn scaler_replicas(snapshot: &DsSnapshot, role: &str, sub_role: &str) -> Option<i64> {
    let scaler = snapshot.scalers.iter().find(|scaler| {
        scaler.meta.is_controlled_by(&snapshot.ds.meta.uid)
            && !scaler.meta.is_terminating()
            && scaler.target() == (role, sub_role)
    });
    scaler.map(|scaler| scaler.replicas.into())
}

/// Resolves `maxSurge` and `maxUnavailable`. If both are 0, `maxUnavailable` is 1.
pub fn limits(role: &Role, replicas: i64) -> (i64, i64) {
    let strategy = role
        .spec
        .as_ref()
        .and_then(|spec| spec.rollout_strategy.as_ref());
    let limits = strategy.and_then(|strategy| strategy.rolling_update_configuration.as_ref());
    // Percentages round up for `maxSurge` and down for `maxUnavailable`.
    let resolve = |value: Option<&IntOrString>, default: i64, rounding: i64| match value {
        None => default,
        Some(IntOrString::Int(number)) => i64::from(*number),
        Some(IntOrString::String(percent)) => {
            let percent: i64 = percent.trim_end_matches('%').parse().unwrap_or(0);
            (replicas * percent + rounding) / 100
        }
    };
    let surge = resolve(limits.and_then(|limits| limits.max_surge.as_ref()), 0, 99);
    let unavailable = resolve(
        limits.and_then(|limits| limits.max_unavailable.as_ref()),
        1,
        0,
    );
    if surge == 0 && unavailable == 0 {
        (0, 1)
    } else {
        (surge, unavailable)
    }
}

/// Lists the non-terminating children of a slice.
pub fn children(snapshot: &DsSnapshot, slice: u32) -> impl Iterator<Item = &DsChild> {
    snapshot
        .children
        .in_slice(slice)
        .filter(|child| !child.is_terminating())
}

/// Returns whether a child belongs to another revision than that of the current spec.
pub fn is_old(snapshot: &DsSnapshot, child: &DsChild) -> bool {
    child.revision() != snapshot.target.revision
}

/// Returns whether a slice has children of an old revision.
pub fn is_rolling(snapshot: &DsSnapshot, slice: u32) -> bool {
    children(snapshot, slice).any(|child| is_old(snapshot, child))
}

/// Returns whether the user has paused the DisaggregatedSet, or has set a canary.
pub fn is_paused(snapshot: &DsSnapshot) -> bool {
    snapshot.ds.meta.annotation(ds_annotation::PAUSED) == "true"
        || snapshot.ds.spec.active_canary().is_some()
}

/// Returns whether some slice has only old groups, as the last serving slice has while it waits.
fn children_await_their_update(snapshot: &DsSnapshot) -> bool {
    let children = || snapshot.children.list.iter();
    let has_new_groups = |it: &DsChild| !is_old(snapshot, it) && it.replicas() > 0;
    let mut old = children().filter(|it| is_old(snapshot, it));
    old.any(|one| !children().any(|it| it.slice == one.slice && has_new_groups(it)))
}

/// Returns whether a pause, a surge eviction, a limit on slices, a failed dry run or a running
/// deadline can stop a rollout.
pub fn may_stop(snapshot: &DsSnapshot) -> bool {
    let progress = snapshot.ds.status.rollout_progress.as_ref();
    let mut children = snapshot.children.list.iter();
    let has_begun = children.any(|child| !is_old(snapshot, child));
    is_paused(snapshot)
        || (!snapshot.surge_evictions.is_empty() && !has_begun)
        || snapshot.ds.spec.max_concurrent_slices().is_some()
        || (snapshot.ds.spec.slices() > 1 && children_await_their_update(snapshot))
        || snapshot.ds.status.dry_run_failure.is_some()
        || progress.is_some_and(|progress| progress.last_progress_time.is_some())
}

/// Returns the observed groups of a child, or `None` if the cache lacks some of them.
pub fn observation<'a>(snapshot: &'a DsSnapshot, child: &DsChild) -> Option<&'a Observation> {
    let observation = snapshot.observations.get(child.name())?.as_ref().ok()?;
    // A pending scale-down may already have removed groups that the status still counts.
    let (status, replicas) = (&child.lws.status, i64::from(child.replicas()));
    let leaving = (i64::from(status.replicas) - replicas).max(0);
    let reported = replicas.min(i64::from(status.ready_replicas) - leaving);
    if i64::from(observation.ready()) < reported {
        return None;
    }
    Some(observation)
}

/// Describes the step that scales the children of a slice to `replicas`, by child name.
///
/// Returns `None` if the cache lacks a scaler or some groups.
pub fn rollout_step(
    snapshot: &DsSnapshot,
    slice: u32,
    replicas: &BTreeMap<&str, i64>,
    events: &[Event],
    now: Timestamp,
) -> Option<RolloutStep> {
    let mut old: BTreeMap<&str, Revision> = BTreeMap::new();
    let mut new = Revision::default();
    let mut lacks_capacity = false;
    for child in children(snapshot, slice) {
        let observation = observation(snapshot, child)?;
        let before = i64::from(child.replicas());
        let after = replicas.get(&**child.name()).copied().unwrap_or(before);
        let (revision, min_ready_seconds) = if is_old(snapshot, child) {
            (old.entry(child.revision()).or_default(), None)
        } else {
            lacks_capacity |= observation
                .unschedulable_since
                .is_some_and(|since| now.duration_since(since) >= UNSCHEDULABLE_TIMEOUT);
            (&mut new, child.lws.spec.min_ready_seconds)
        };
        let ready = |replicas| ready_at(replicas, child, observation, min_ready_seconds, now);
        let groups = Groups {
            full_size: child.initial_replicas().map_or(0, i64::from).max(before),
            replicas: Count { before, after },
            ready: Count {
                before: ready(before),
                after: ready(after.min(before)),
            },
            stays_down: ready(before) == 0 && has_lasting_fault(child, observation, now),
        };
        revision.0.insert(child.role().to_owned(), groups);
    }
    let old: Vec<Revision> = old.into_values().collect();
    let mut roles = current_roles(snapshot, &old, &new)?;
    for role in &roles {
        new.0.entry(role.name.clone()).or_default().full_size = role.replicas;
    }
    roles.extend(removed_roles(snapshot, &old));
    Some(RolloutStep {
        roles,
        old,
        new,
        scales_down_immediately: snapshot.ds.spec.scale_down_policy() == ScaleDownPolicy::Immediate,
        scales_up_immediately: snapshot.ds.spec.scale_up_policy() == ScaleUpPolicy::Immediate,
        lacks_capacity,
        announces_bootstrap: has_warning(events, "BootstrapSurge", slice),
        announces_fallback: has_warning(events, "AvailabilityFallback", slice),
        releases_capacity: has_warning(events, "ReleasingCapacity", slice),
    })
}

/// Returns whether a child has failed repeatedly, its pods are rejected, or each of its groups has
/// a pod that cannot start or has been unready for a minute.
fn has_lasting_fault(child: &DsChild, observation: &Observation, now: Timestamp) -> bool {
    let is_broken = |group: &ChildGroup| {
        group.pods().filter(|pod| !pod.ready).any(|pod| {
            let since = pod.ready_transition.or(pod.meta.creation_timestamp);
            pod.blocked_container.is_some()
                || since.is_some_and(|since| now.duration_since(since) >= UNREADY_TIMEOUT)
        })
    };
    let (status, groups) = (&child.lws.status, &observation.groups);
    let mut conditions = status.conditions.iter();
    status.recent_failures.len() > 1
        || conditions.any(|it| it.type_ == "ReplicaFailure" && it.status == "True")
        || (!groups.is_empty() && groups.iter().all(is_broken))
}

/// Counts the ready groups that are sure to remain if a child has `replicas`.
fn ready_at(
    replicas: i64,
    child: &DsChild,
    observation: &Observation,
    min_ready_seconds: Option<i32>,
    now: Timestamp,
) -> i64 {
    let has_aged = |group: &ChildGroup| {
        min_ready_seconds.is_none_or(|seconds| {
            let is_old_enough = |since| now.duration_since(since).as_secs() >= i64::from(seconds);
            group
                .pods()
                .all(|pod| pod.ready_transition.is_some_and(is_old_enough))
        })
    };
    let counts = |group: &ChildGroup| group.is_ready && group.will_remain && has_aged(group);
    let count = |predicate: &dyn Fn(&ChildGroup) -> bool| {
        let groups = observation.groups.iter().filter(|group| predicate(group));
        i64::try_from(groups.count())
            .unwrap_or(i64::MAX)
            .min(child.replicas().into())
    };
    match child.lws.spec.group_identity() {
        // A StatefulSet removes the highest ordinals.
        GroupIdentity::Ordinal => count(&|group| {
            counts(group)
                && group
                    .ordinal
                    .is_some_and(|index| i64::from(index) < replicas)
        }),
        // A ReplicaSet removes unready leaders first, and then any others.
        GroupIdentity::Hash => {
            let removed = (count(&|group| group.leader.ready) - replicas).max(0);
            (count(&counts) - removed).max(0)
        }
    }
}

fn current_roles(
    snapshot: &DsSnapshot,
    old: &[Revision],
    new: &Revision,
) -> Option<Vec<rollout_step::Role>> {
    let is_deferred = snapshot.ds.spec.scale_down_policy() == ScaleDownPolicy::Deferred;
    let mut roles = Vec::new();
    for spec in &snapshot.ds.spec.roles {
        let replicas = desired(snapshot, spec)?;
        let (max_surge, max_unavailable) = limits(spec, replicas);
        let mut role = rollout_step::Role {
            name: spec.name.clone(),
            replicas,
            max_surge,
            max_unavailable,
        };
        // An autoscaler's scale-down applies to the new groups only once the old ones are gone.
        let has_old_groups = old.iter().any(|old| old.groups(&role).replicas.before > 0);
        if is_deferred && spec.scaling_mode() == ScalingMode::External && has_old_groups {
            role.replicas = replicas.max(new.groups(&role).replicas.before);
        }
        roles.push(role);
    }
    Some(roles)
}

/// Lists the roles that only old revisions have, with the `maxUnavailable` that they last had.
fn removed_roles(snapshot: &DsSnapshot, old: &[Revision]) -> Vec<rollout_step::Role> {
    let recorded = snapshot.ds.meta.annotation(ds_annotation::MAX_UNAVAILABLE);
    let recorded: Value = serde_json::from_str(recorded).unwrap_or_default();
    let names: BTreeSet<&String> = old.iter().flat_map(|old| old.0.keys()).collect();
    names
        .into_iter()
        .filter(|name| {
            snapshot
                .ds
                .spec
                .roles
                .iter()
                .all(|role| role.name != **name)
        })
        .map(|name| rollout_step::Role {
            name: name.clone(),
            replicas: 0,
            max_surge: 0,
            max_unavailable: recorded[name].as_i64().unwrap_or(1),
        })
        .collect()
}

/// Returns whether a user would see a Warning event with this reason that names the slice.
fn has_warning(events: &[Event], reason: &str, slice: u32) -> bool {
    events.iter().any(|event| {
        event.type_ == EventType::Warning
            && event.reason == reason
            && event.note.starts_with(&format!("Slice {slice}:"))
    })
}
