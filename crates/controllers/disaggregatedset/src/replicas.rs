//! Counts the groups of each role and sub-role over all slices and revisions.

use std::collections::BTreeMap;
use std::iter::zip;

use lws_api::disaggregatedset::{ReplicaStatus, RoleStatus};
use lws_model::Timers;
use lws_model::serving::revision_serves;

use crate::children::DsChild;
use crate::snapshot::DsSnapshot;
use crate::sub_roles;
use crate::targets::{self, DesiredRole, RoleTarget};

/// Group counts of one child, or of one sub-role in it.
#[derive(Clone, Copy, Default)]
struct ReportedCounts {
    replicas: i32,
    ready: i32,
    available: i32,
    updated: i32,
}

/// Builds the status of every role, in spec order.
///
/// A group is available only if its revision has a ready group of every role. For example, prefill
/// has 2 old and 1 new ready group, but no new decode group is ready. Prefill then has 3 ready
/// groups, of which 2 are available.
pub(super) fn role_statuses(
    snapshot: &DsSnapshot,
    desired: &[DesiredRole],
    timers: &Timers,
) -> Vec<RoleStatus> {
    let serving = serving_children(snapshot, desired, timers);
    let over_slices = |count: u64| {
        i32::try_from(count.saturating_mul(snapshot.slices().into())).unwrap_or(i32::MAX)
    };
    let observed = |role: &str, sub_role: Option<&str>| {
        let all = sum(snapshot, &snapshot.children.list, role, sub_role, timers)?;
        let serving = sum(snapshot, serving.iter().copied(), role, sub_role, timers)?;
        Some(ReplicaStatus {
            replicas: all.replicas,
            ready_replicas: all.ready,
            updated_replicas: all.updated,
            available_replicas: serving.available,
            ..ReplicaStatus::default()
        })
    };
    let entry =
        |role: &str, sub_role: Option<&str>, desired: Option<u64>, minimum: u64| ReplicaStatus {
            name: sub_role.unwrap_or(role).to_owned(),
            desired_replicas: desired.map(over_slices),
            min_available_replicas: if desired.is_some() {
                Some(over_slices(minimum))
            } else {
                None
            },
            ..observed(role, sub_role)
                .or_else(|| stored(snapshot, role, sub_role))
                .unwrap_or_default()
        };
    let mut statuses = Vec::new();
    for (role, target) in zip(desired, targets_or_zero(snapshot, desired)) {
        let mut role_minimum = 0;
        let mut sub_role_statuses = Vec::new();
        for (unit, resolved) in zip(&role.units, &target.units) {
            let minimum = resolved
                .replicas
                .saturating_sub(resolved.limits.max_unavailable);
            role_minimum += minimum;
            if let Some(name) = unit.key.sub_role.as_deref() {
                sub_role_statuses.push(entry(&role.role, Some(name), unit.replicas, minimum));
            }
        }
        statuses.push(RoleStatus {
            total: entry(&role.role, None, role.replicas, role_minimum),
            sub_role_statuses,
        });
    }
    statuses
}

/// Counts the existing groups of a role or sub-role. Returns `None` if they cannot be observed.
pub(super) fn existing(
    snapshot: &DsSnapshot,
    role: &str,
    sub_role: Option<&str>,
    timers: &Timers,
) -> Option<i32> {
    Some(sum(snapshot, &snapshot.children.list, role, sub_role, timers)?.replicas)
}

/// Resolves the rollout limits, treating unknown replica counts as 0, so that
/// `minAvailableReplicas` can still be reported for the other roles.
fn targets_or_zero(snapshot: &DsSnapshot, desired: &[DesiredRole]) -> Vec<RoleTarget> {
    let mut desired = desired.to_vec();
    for role in &mut desired {
        role.replicas.get_or_insert(0);
        for unit in &mut role.units {
            unit.replicas.get_or_insert(0);
        }
    }
    targets::targets(&snapshot.ds.spec, &desired).unwrap_or_default()
}

/// Returns the previous status of a role or sub-role, for use while its groups cannot be read.
fn stored(snapshot: &DsSnapshot, role: &str, sub_role: Option<&str>) -> Option<ReplicaStatus> {
    let roles = &snapshot.ds.status.role_statuses;
    let role = roles.iter().find(|entry| entry.total.name == role)?;
    match sub_role {
        Some(name) => role
            .sub_role_statuses
            .iter()
            .find(|entry| entry.name == name)
            .cloned(),
        None => Some(role.total.clone()),
    }
}

/// Lists the children whose revision can serve in their slice, because every required role has a
/// ready group there.
pub(super) fn serving_children<'a>(
    snapshot: &'a DsSnapshot,
    desired: &[DesiredRole],
    timers: &Timers,
) -> Vec<&'a DsChild> {
    let mut revisions = by_revision(snapshot.children.list.iter());
    revisions.retain(|(_, revision), children| {
        let has_ready = |role: &str, sub_role: Option<&str>| {
            sum(snapshot, children.iter().copied(), role, sub_role, timers)
                .is_some_and(|counts| counts.ready > 0)
        };
        if *revision == snapshot.target.revision {
            let units = desired.iter().flat_map(|role| &role.units);
            return revision_serves(units.map(|unit| {
                let has_group = has_ready(&unit.key.role, unit.key.sub_role.as_deref());
                (unit.replicas != Some(0), has_group)
            }));
        }
        revision_serves(children.iter().flat_map(|child| {
            match sub_roles::recorded_baseline(child) {
                Some(baseline) => baseline
                    .iter()
                    .map(|(name, count)| (count > 0, has_ready(child.role(), Some(name))))
                    .collect(),
                None => vec![(child.full_size() > 0, has_ready(child.role(), None))],
            }
        }))
    });
    revisions.into_values().flatten().collect()
}

/// Groups `children` by their slice and revision.
pub(super) fn by_revision<'a>(
    children: impl Iterator<Item = &'a DsChild>,
) -> BTreeMap<(u32, &'a str), Vec<&'a DsChild>> {
    let mut revisions: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for child in children {
        let roles = revisions.entry((child.slice, child.revision()));
        roles.or_default().push(child);
    }
    revisions
}

/// Sums the group counts of `role` over `children`. Returns `None` if a child's groups cannot be
/// read.
fn sum<'a>(
    snapshot: &DsSnapshot,
    children: impl IntoIterator<Item = &'a DsChild>,
    role: &str,
    sub_role: Option<&str>,
    timers: &Timers,
) -> Option<ReportedCounts> {
    let mut total = ReportedCounts::default();
    for child in children.into_iter().filter(|child| child.role() == role) {
        let counts = count(snapshot, child, sub_role, timers)?;
        total.replicas = total.replicas.saturating_add(counts.replicas);
        total.ready = total.ready.saturating_add(counts.ready);
        total.available = total.available.saturating_add(counts.available);
        if snapshot.is_target(child) {
            total.updated = total.updated.saturating_add(counts.updated);
        }
    }
    Some(total)
}

/// Takes the counts from the status of `child`, or from its pods if sub-role labels matter.
fn count(
    snapshot: &DsSnapshot,
    child: &DsChild,
    sub_role: Option<&str>,
    timers: &Timers,
) -> Option<ReportedCounts> {
    // Count no groups for a deleted child that is held by another program's finalizer. Its pods are
    // stopping, but its status is no longer updated.
    if child.lws.meta.stalls_collection() {
        return Some(ReportedCounts::default());
    }
    // To count a whole role, use the child's status if the child is old or has no sub-roles.
    // Counting labeled pods would miss old groups, which lose their sub-role label before they
    // stop.
    let is_old = !snapshot.is_target(child);
    if sub_role.is_none() && (is_old || !snapshot.has_sub_roles(child)) {
        let status = &child.lws.status;
        return Some(ReportedCounts {
            replicas: status.replicas,
            ready: status.ready_replicas,
            available: child.available_replicas(),
            updated: status.updated_replicas,
        });
    }
    let mut counts = ReportedCounts::default();
    for group in &snapshot.observation(child)?.groups {
        // With Hash identity, skip a terminating or finished leader, because its ReplicaSet has
        // already replaced it.
        let is_replaced = group.leader.is_hash() && !group.view().is_active();
        let is_member = group
            .sub_role()
            .is_some_and(|label| sub_role.is_none_or(|name| name == label));
        if is_member && !is_replaced {
            counts.replicas += 1;
            counts.ready += i32::from(group.is_ready);
            counts.available +=
                i32::from(group.is_available(child.lws.spec.min_ready_seconds, timers));
            counts.updated += 1;
        }
    }
    Some(counts)
}
