//! Chooses the initial replicas of a new scaler, so that creating it does not resize a running
//! role.
//!
//! This takes two steps, first for the role and then for any sub-role:
//!
//! 1. Find the previous name. The spec does not record a rename, so [`previous_names`] infers it.
//! 2. Read the size under that name from the previous scaler, or else from the children.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::disaggregatedset::{Role, ScalingMode};
use lws_model::Ds;
use lws_model::numbers::unsigned;
use lws_model::rename::{RoleContent, has_scaler, previous_names};

use crate::children::{DsChild, DsChildren};
use crate::sub_roles::{self, SubRoleCounts, distribute};
use crate::targets::ScalingUnit;

/// Returns the initial replicas of a new scaler. `scaler` looks up `spec.replicas` of a role's or
/// sub-role's previous scaler.
///
/// A running role keeps its size, even if it is renamed or its scaler is at 0. A new role starts at
/// 1, because a HorizontalPodAutoscaler does not scale up from 0.
///
/// For example, `decode` has 6 groups, and one edit renames it to `generate` and makes it
/// `External`. The scaler of `generate` starts at 6. If several old roles could be the one that was
/// renamed, the largest size is used. Admission denies an ambiguous edit, but the controller can
/// observe two edits as one.
pub fn initial_replicas(
    ds: &Ds,
    children: &DsChildren,
    revision: &str,
    unit: &ScalingUnit,
    scaler: impl Fn(&ScalingUnit) -> Option<i32>,
) -> u32 {
    let role = ds.spec.roles.iter().find(|role| role.name == *unit.role);
    let size = |previous: &PreviousRole<'_>| match (role, unit.sub_role.as_deref()) {
        (Some(role), Some(sub_role)) => sub_role_size(role, previous, revision, sub_role),
        _ => role_size(&unit.role, previous, revision),
    };
    // Ignore removed slices. Their groups would otherwise be added to those of the remaining slice.
    // Test: `removed_slices_do_not_add_to_the_size_of_a_new_scaler`.
    let mut children = children.clone();
    children
        .list
        .retain(|child| i64::from(child.slice) < ds.spec.slices().into());
    let candidates = previous_roles(&unit.role, ds, &children, scaler);
    candidates.iter().map(size).max().unwrap_or(1)
}

/// Returns the running roles from which `role` may inherit its size: itself, or the roles that may
/// have been renamed to it.
fn previous_roles<'a>(
    role: &str,
    ds: &Ds,
    children: &'a DsChildren,
    scaler: impl Fn(&ScalingUnit) -> Option<i32>,
) -> Vec<PreviousRole<'a>> {
    // Look for renamed roles only in the newest revision, because older ones may have names from
    // before an earlier rename.
    let newest = newest(&children.list).map(DsChild::revision);
    let running: BTreeMap<_, _> = children
        .list
        .iter()
        .filter(|child| Some(child.revision()) == newest || child.role() == role)
        .map(|child| (child.role(), Some(RoleContent::new(&child.lws.spec))))
        .collect();
    let previous = |name: &str| PreviousRole::new(name, children, &scaler);
    let desired = RoleContent::of_roles(&ds.spec);
    let is_scaled = |name: &str| has_scaler(&ds.spec, name) || !previous(name).scalers.is_empty();
    let names = previous_names(role, &running, &desired, is_scaled);
    names.into_iter().map(previous).collect()
}

/// Returns the replicas that `role` inherits from the `previous` role.
fn role_size(role: &str, previous: &PreviousRole<'_>, revision: &str) -> u32 {
    if let Some(scaled) = previous.scalers.get(&None) {
        return *scaled;
    }
    match current_size(&previous.children, revision) {
        Some(size) if previous.name == role => size,
        // Start a renamed role with at least 1 replica, because its autoscaler may be unable to
        // scale up from 0.
        Some(size) => size.max(1),
        None => 1,
    }
}

/// A running role from which a new scaler takes its size.
struct PreviousRole<'a> {
    name: String,
    children: Vec<&'a DsChild>,
    /// The replicas of the role's scalers, by sub-role. They can be more recent than the children's
    /// replicas.
    scalers: BTreeMap<Option<Arc<str>>, u32>,
}

impl<'a> PreviousRole<'a> {
    fn new(name: &str, all: &'a DsChildren, scaler: impl Fn(&ScalingUnit) -> Option<i32>) -> Self {
        let children: Vec<&DsChild> = all
            .list
            .iter()
            .filter(|child| child.role() == name)
            .collect();
        let mut units = vec![ScalingUnit::new(name, None)];
        for counts in children
            .iter()
            .filter_map(|child| sub_roles::recorded_replicas(child))
        {
            units.extend(
                counts
                    .iter()
                    .map(|(sub_role, _)| ScalingUnit::new(name, Some(&**sub_role))),
            );
        }
        let scalers = units
            .into_iter()
            .filter_map(|unit| {
                let replicas = u32::try_from(scaler(&unit)?).ok()?;
                Some((unit.sub_role, replicas))
            })
            .collect();
        Self {
            name: name.to_owned(),
            children,
            scalers,
        }
    }

    fn scaler_of(&self, sub_role: &str) -> Option<u32> {
        self.scalers.get(&Some(Arc::from(sub_role))).copied()
    }
}

fn newest<'a>(children: impl IntoIterator<Item = &'a DsChild>) -> Option<&'a DsChild> {
    children
        .into_iter()
        .max_by_key(|child| child.lws.meta.creation_timestamp)
}

/// Returns the replicas that a role has outside a rollout, or `None` if it has no child.
///
/// Prefers the `initial-replicas` annotation of the current revision, then that of the newest one.
/// The sum of `spec.replicas` is the last resort, because it fluctuates during a rollout.
fn current_size(role_children: &[&DsChild], revision: &str) -> Option<u32> {
    let newest = newest(role_children.iter().copied())?;
    let intended = |revision| {
        let baselines: Vec<u32> = role_children
            .iter()
            .filter(|child| child.revision() == revision)
            .filter_map(|child| child.initial_replicas())
            .collect();
        if baselines.is_empty() {
            return None;
        }
        Some(sum(baselines.into_iter()))
    };
    let current = || sum(role_children.iter().map(|child| child.replicas()));
    let intended = intended(revision).or_else(|| intended(newest.revision()));
    Some(intended.unwrap_or_else(current))
}

/// Returns the initial replicas of a sub-role's new scaler, based on the `previous` role. The
/// result is 0 only if the previous scaler was at 0, because a HorizontalPodAutoscaler does not
/// scale up from 0.
fn sub_role_size(role: &Role, previous: &PreviousRole<'_>, revision: &str, sub_role: &str) -> u32 {
    let recorded = recorded_sub_roles(&previous.children, revision);
    if recorded.is_empty() {
        let size = current_size(&previous.children, revision);
        return size.map_or(1, |size| initial_split(role, size, sub_role));
    }
    let size = |name: &str| {
        let counts = recorded.iter().map(|counts| counts.get(name));
        let counts = counts.map(|count| u32::try_from(count).unwrap_or(u32::MAX));
        previous
            .scaler_of(name)
            .unwrap_or_else(|| sum(counts).max(1))
    };
    let names = previous_sub_roles(sub_role, role, previous, &recorded);
    names.into_iter().map(size).max().unwrap_or(1)
}

/// Returns the sub-role sizes from the annotations of each child. The list is empty if the role had
/// no sub-roles.
fn recorded_sub_roles(role_children: &[&DsChild], revision: &str) -> Vec<SubRoleCounts> {
    let children = || role_children.iter().copied();
    // Prefer the current revision's `initial-subrole-replicas`, which holds the full size even
    // during a rollout.
    let target = children().filter(|child| child.revision() == revision);
    let baselines = Vec::from_iter(target.filter_map(sub_roles::recorded_baseline));
    if !baselines.is_empty() {
        return baselines;
    }
    // The current revision has no sub-roles yet, so use the replicas of the old revisions.
    children()
        .filter_map(sub_roles::recorded_replicas)
        .collect()
}

/// Returns the `recorded` sub-roles from which `sub_role` may inherit its size: itself, or those
/// that may have been renamed to it.
fn previous_sub_roles<'a>(
    sub_role: &'a str,
    role: &'a Role,
    previous: &PreviousRole<'_>,
    recorded: &'a [SubRoleCounts],
) -> Vec<&'a str> {
    let desired: BTreeMap<&str, ()> = role
        .sub_roles()
        .iter()
        .map(|entry| (&*entry.name, ()))
        .collect();
    let is_scaled = |name: &str| previous.scaler_of(name).is_some();
    // A removed sub-role stays in the annotation with a count of 0 and no scaler. Do not treat it
    // as running, even if the spec adds a sub-role of that name again.
    let running = recorded
        .iter()
        .flat_map(SubRoleCounts::iter)
        .map(|(name, count)| (&**name, count))
        .filter(|(name, count)| {
            *count > 0 || is_scaled(name) || (*name != sub_role && desired.contains_key(name))
        })
        .map(|(name, _)| (name, ()))
        .collect();
    previous_names(sub_role, &running, &desired, is_scaled)
}

/// Returns the initial replicas of an externally scaled sub-role when a role first gets sub-roles.
///
/// Each such sub-role gets one group. The first by name also gets the rest of the role's `size`
/// groups, so that the role does not shrink. For example, 7 groups with a static sub-role of 2 and
/// the external sub-roles `x` and `y` give 4 to `x` and 1 to `y`.
fn initial_split(role: &Role, size: u32, sub_role: &str) -> u32 {
    let (external, fixed): (Vec<_>, Vec<_>) = role
        .sub_roles()
        .iter()
        .partition(|entry| entry.scaling_mode() == ScalingMode::External);
    let fixed = sum(fixed.iter().map(|entry| unsigned(entry.replicas())));
    let one_each: SubRoleCounts = external
        .iter()
        .map(|entry| (entry.name.as_str().into(), 1))
        .collect();
    let share = distribute(&one_each, size.saturating_sub(fixed).into()).get(sub_role);
    u32::try_from(share).unwrap_or(size).max(1)
}

/// Adds up replicas, to at most the largest `int32`.
fn sum(numbers: impl Iterator<Item = u32>) -> u32 {
    numbers
        .fold(0, u32::saturating_add)
        .min(i32::MAX.unsigned_abs())
}
