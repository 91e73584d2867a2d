//! Converts a snapshot of the cache to the input of [`super::budget`], which defines the rollout
//! terms, without using the controller's own conversion.
//!
//! A child is the LeaderWorkerSet of one role, revision and slice (a copy of all roles). A scaler
//! is a DisaggregatedSetRoleScaler.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::{Role, ScaleDownPolicy, ScalingMode};
use lws_core::controllers::disaggregatedset::Snapshot;
use lws_core::controllers::disaggregatedset::children::Child;

use super::budget::{Revision, RoleLimits, Slice};

/// The time after which an unschedulable pod allows a rollout to exceed `maxUnavailable`.
const UNSCHEDULABLE_TIMEOUT: SignedDuration = SignedDuration::from_secs(60);

/// Returns a role's desired replicas per slice, or `None` while a scaler is missing.
pub fn desired(snapshot: &Snapshot, role: &Role) -> Option<i64> {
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

fn scaler_replicas(snapshot: &Snapshot, role: &str, sub_role: &str) -> Option<i64> {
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

/// Returns the non-terminating children of a slice, by revision and role.
fn by_revision(snapshot: &Snapshot, slice: u32) -> BTreeMap<&str, BTreeMap<&str, &Child>> {
    let mut all: BTreeMap<&str, BTreeMap<&str, &Child>> = BTreeMap::new();
    let children = snapshot.children.list.iter();
    for child in children.filter(|child| child.slice == slice && !child.is_terminating()) {
        let by_role = all.entry(child.revision()).or_default();
        by_role.insert(child.role(), child);
    }
    all
}

/// Returns whether a slice has children of an old revision.
pub fn is_rolling(snapshot: &Snapshot, slice: u32) -> bool {
    let revisions = by_revision(snapshot, slice);
    revisions
        .keys()
        .any(|name| *name != snapshot.target.revision)
}

/// Returns the state of a slice, or `None` if it has sub-roles or the cache lacks some of its
/// groups.
pub fn slice(snapshot: &Snapshot, slice: u32, now: Timestamp) -> Option<Slice> {
    let spec = &snapshot.ds.spec;
    let mut revisions = by_revision(snapshot, slice);
    let target = revisions
        .remove(&*snapshot.target.revision)
        .unwrap_or_default();
    let current = spec.roles.iter().map(|role| role.name.as_str());
    let mut names: Vec<&str> = current.collect();
    let old_roles = revisions.values().flat_map(BTreeMap::keys).copied();
    let removed: BTreeSet<&str> = old_roles.filter(|role| !names.contains(role)).collect();
    names.extend(removed);
    let mut all = revisions.values().flat_map(BTreeMap::values).copied();
    if spec.roles.iter().any(Role::has_sub_roles) || all.any(Child::has_sub_role_state) {
        return None;
    }
    let old: Option<Vec<Revision>> = revisions
        .iter()
        .map(|(name, children)| revision(snapshot, name, children, &names, now))
        .collect();
    let mut old = old?;
    old.sort_by(|a, b| (b.created, &a.name).cmp(&(a.created, &b.name)));
    let new = revision(snapshot, &snapshot.target.revision, &target, &names, now)?;
    let is_deferred = spec.scale_down_policy() == ScaleDownPolicy::Deferred;
    let recorded = snapshot
        .ds
        .meta
        .annotation(lws_api::names::ds_annotation::MAX_UNAVAILABLE);
    let recorded: serde_json::Value = serde_json::from_str(recorded).unwrap_or_default();
    let mut roles = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let role = spec.roles.iter().find(|role| role.name == **name);
        let Some(role) = role else {
            roles.push(RoleLimits {
                name: (*name).to_owned(),
                unavailable: recorded[*name].as_i64().unwrap_or(1),
                ..RoleLimits::default()
            });
            continue;
        };
        let mut desired_replicas = desired(snapshot, role)?;
        let (surge, unavailable) = limits(role, desired_replicas);
        let old_groups: i64 = old.iter().filter_map(|old| old.spec.get(index)).sum();
        if is_deferred && role.scaling_mode() == ScalingMode::External && old_groups > 0 {
            desired_replicas = desired_replicas.max(new.spec.get(index).copied().unwrap_or(0));
        }
        roles.push(RoleLimits {
            name: (*name).to_owned(),
            desired: desired_replicas,
            surge,
            unavailable,
            is_unschedulable: target
                .get(name)
                .is_some_and(|child| is_unschedulable(snapshot, child, now)),
        });
    }
    Some(Slice {
        is_immediate: !is_deferred,
        roles,
        old,
        target: new,
    })
}

fn is_unschedulable(snapshot: &Snapshot, child: &Child, now: Timestamp) -> bool {
    let observation = snapshot
        .observations
        .get(child.name())
        .and_then(|result| result.as_ref().ok());
    let since = observation.and_then(|observation| observation.unschedulable_since);
    since.is_some_and(|since| now.duration_since(since) >= UNSCHEDULABLE_TIMEOUT)
}

fn revision(
    snapshot: &Snapshot,
    name: &str,
    children: &BTreeMap<&str, &Child>,
    roles: &[&str],
    now: Timestamp,
) -> Option<Revision> {
    let mut revision = Revision {
        name: name.to_owned(),
        created: children
            .values()
            .filter_map(|child| child.lws.meta.creation_timestamp)
            .max(),
        ..Revision::default()
    };
    for role in roles {
        let Some(child) = children.get(role) else {
            for list in [
                &mut revision.baseline,
                &mut revision.spec,
                &mut revision.ready,
                &mut revision.committed,
                &mut revision.unready_tail,
            ] {
                list.push(0);
            }
            continue;
        };
        let observation = snapshot.observations.get(child.name())?.as_ref().ok()?;
        let spec = i64::from(child.replicas());
        if i64::from(observation.ready()) < reported_ready(child) {
            return None;
        }
        let initial = child.initial_replicas().map_or(spec, i64::from);
        revision.baseline.push(initial.max(spec));
        revision.spec.push(spec);
        revision.unready_tail.push(
            observation
                .unready_tail(child.lws.spec.group_identity())
                .into(),
        );
        revision.ready.push(observation.ready().into());
        let min_ready = child
            .lws
            .spec
            .min_ready_seconds
            .filter(|_| name == snapshot.target.revision);
        let committed = observation.committed_where(|group| {
            min_ready.is_none_or(|seconds| {
                let has_passed = |since| now.duration_since(since).as_secs() >= i64::from(seconds);
                group
                    .pods()
                    .all(|pod| pod.ready_transition.is_some_and(has_passed))
            })
        });
        revision.committed.push(committed.into());
    }
    Some(revision)
}

/// Returns the ready groups in a child's status, minus those that a scale-down may remove.
fn reported_ready(child: &Child) -> i64 {
    let (status, desired) = (&child.lws.status, i64::from(child.replicas()));
    let leaving = (i64::from(status.replicas) - desired).max(0);
    desired.min((i64::from(status.ready_replicas) - leaving).max(0))
}
