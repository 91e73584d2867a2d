//! The properties that every step of a DisaggregatedSet rollout must satisfy.
//!
//! Source: "Roll out a change" in `docs/tasks/prefill-decode.md`. That a rollout finishes is
//! checked on [convergence](super::check_converged).

use super::rollout_step::{Revision, Role, RolloutStep};
use crate::invariants::Invariant::{RoleLimits, RolesAdvanceTogether, WholeRevisions};
use crate::invariants::Violation;

/// The check of one property.
pub type Property = fn(&RolloutStep) -> Result<(), Violation>;

const PROPERTIES: [Property; 10] = [
    old_revisions_shrink_one_at_a_time,
    old_revisions_keep_all_roles_or_none,
    roles_keep_their_floor,
    roles_stay_within_their_ceiling,
    availability_fallback_lowers_the_floor_by_one_group,
    bootstrap_surge_adds_one_group,
    capacity_is_released_only_for_pods_that_lack_it,
    roles_retire_in_proportion,
    scale_downs_are_deferred,
    immediate_scale_ups_do_not_wait,
];

/// Checks a step against all properties.
///
/// # Errors
/// The first violated property.
pub fn check(step: &RolloutStep) -> Result<(), Violation> {
    let step = &step.with_new_names();
    for property in PROPERTIES {
        if let Err(Violation { invariant, message }) = property(step) {
            return invariant.fail(format!("{message}: {step:?}"));
        }
    }
    Ok(())
}

/// An old revision never grows, and a step scales down at most one.
pub fn old_revisions_shrink_one_at_a_time(step: &RolloutStep) -> Result<(), Violation> {
    let mut old_groups = step.old.iter().flat_map(|old| old.0.values());
    if old_groups.any(|groups| groups.replicas.added() > 0) {
        return RolesAdvanceTogether.fail("an old revision grows");
    }
    if step.retired().count() > 1 {
        return RolesAdvanceTogether.fail("more than one old revision shrinks");
    }
    Ok(())
}

/// The last groups of an old revision's roles stop together, because none can serve without the
/// others. Limits that allow an outage waive this.
pub fn old_revisions_keep_all_roles_or_none(step: &RolloutStep) -> Result<(), Violation> {
    for old in step.retired() {
        let replicas = || old.0.values().map(|groups| groups.replicas);
        let loses_role = replicas().any(|count| count.before > 0 && count.after == 0);
        let keeps_role = replicas().any(|count| count.after > 0);
        if loses_role && keeps_role && !allows_outage(step) {
            return WholeRevisions.fail("an old revision keeps only some of its roles");
        }
    }
    Ok(())
}

/// No step takes the ready or the serving groups of a role below its `floor`. A role that is
/// already below it loses no further group. Any exception is announced by `AvailabilityFallback`.
pub fn roles_keep_their_floor(step: &RolloutStep) -> Result<(), Violation> {
    for role in &step.roles {
        let floor = floor(step, role);
        if falls_below(step, role, floor) && !step.announces_fallback {
            return RoleLimits.fail(format!("{} falls below {floor} groups", role.name));
        }
    }
    Ok(())
}

/// No step grows a role beyond its `ceiling`, or the new revision beyond the role's `replicas`.
/// Any exception to the ceiling is announced by `BootstrapSurge`.
pub fn roles_stay_within_their_ceiling(step: &RolloutStep) -> Result<(), Violation> {
    for role in &step.roles {
        let new = step.new.groups(role).replicas;
        if new.added() > 0 && new.after > role.replicas {
            return RoleLimits.fail(format!("{} has more new groups than replicas", role.name));
        }
        if added_above_ceiling(step, role) > 0 && !step.announces_bootstrap {
            return RoleLimits.fail(format!("{} exceeds maxSurge", role.name));
        }
    }
    Ok(())
}

/// `AvailabilityFallback` occurs only after new pods have lacked capacity for a minute. It lowers
/// each floor by one group, and keeps the last serving group of a role.
pub fn availability_fallback_lowers_the_floor_by_one_group(
    step: &RolloutStep,
) -> Result<(), Violation> {
    if !step.announces_fallback {
        return Ok(());
    }
    if !step.lacks_capacity {
        return RoleLimits.fail("AvailabilityFallback although new pods do not lack capacity");
    }
    for role in &step.roles {
        let floor = floor(step, role);
        let lowered = if !step.is_serving() {
            // There is no service to protect, and it returns only if capacity is freed.
            floor.min(step.ready(role).before) - 1
        } else if floor > 1 {
            floor - 1
        } else {
            floor
        };
        if falls_below(step, role, lowered) {
            let name = &role.name;
            return RoleLimits.fail(format!("AvailabilityFallback takes {name} below {lowered}"));
        }
    }
    Ok(())
}

/// Each `BootstrapSurge` adds at most one group per role above the ceiling, and only if
/// waiting would not help. Several can therefore add up.
pub fn bootstrap_surge_adds_one_group(step: &RolloutStep) -> Result<(), Violation> {
    if !step.announces_bootstrap {
        return Ok(());
    }
    for role in &step.roles {
        let allowed = i64::from(has_nothing_to_wait_for(step, role));
        if added_above_ceiling(step, role) > allowed {
            let name = &role.name;
            return RoleLimits.fail(format!("BootstrapSurge adds too many groups to {name}"));
        }
    }
    Ok(())
}

/// `ReleasingCapacity` occurs only after new pods have lacked capacity for a minute.
fn capacity_is_released_only_for_pods_that_lack_it(step: &RolloutStep) -> Result<(), Violation> {
    if step.releases_capacity && !step.lacks_capacity {
        return RoleLimits.fail("ReleasingCapacity although new pods do not lack capacity");
    }
    Ok(())
}

/// No role of an old revision is scaled down far ahead of the others. These groups are exempt:
///
/// - Groups above `replicas + maxSurge`.
/// - A single group that is retired to free capacity, if waiting would not help or the step emits
///   `ReleasingCapacity`.
pub fn roles_retire_in_proportion(step: &RolloutStep) -> Result<(), Violation> {
    let is_stuck = step
        .roles
        .iter()
        .all(|role| step.new.groups(role).replicas.added() == 0)
        && step
            .roles
            .iter()
            .any(|role| has_nothing_to_wait_for(step, role));
    for old in step.retired() {
        for role in &step.roles {
            let surplus = match role.replicas {
                0 => 0,
                replicas => step.replicas(role).before - (replicas + role.max_surge),
            };
            let exempt = surplus.max((is_stuck || step.releases_capacity).into());
            if old.groups(role).replicas.removed() > exempt && is_far_ahead(old, role) {
                return RolesAdvanceTogether.fail(format!("{} retires too far ahead", role.name));
            }
        }
    }
    Ok(())
}

/// The new revision does not shrink during a rollout, unless a role was scaled down with
/// `scaleDownDuringRollout: Immediate`. `ReleasingCapacity` withdraws only groups that were added
/// to the old ones.
pub fn scale_downs_are_deferred(step: &RolloutStep) -> Result<(), Violation> {
    for role in &step.roles {
        let new = step.new.groups(role).replicas;
        let is_requested = step.scales_down_immediately && new.before > role.replicas;
        let is_withdrawn =
            step.releases_capacity && step.replicas(role).after >= size_in_place(step, role);
        if new.removed() > 0 && !is_requested && !is_withdrawn {
            return RolesAdvanceTogether.fail(format!("{} loses new groups", role.name));
        }
    }
    Ok(())
}

/// With `scaleUpDuringRollout: Immediate`, a step gives each role the groups that it lacks over all
/// revisions. The exception is a cluster that is full.
pub fn immediate_scale_ups_do_not_wait(step: &RolloutStep) -> Result<(), Violation> {
    if !step.scales_up_immediately || step.lacks_capacity {
        return Ok(());
    }
    for role in &step.roles {
        let new = step.new.groups(role).replicas;
        let old = step.replicas(role).before - new.before;
        if old + new.after < role.replicas {
            return RoleLimits.fail(format!("{} waits for its scale-up", role.name));
        }
    }
    Ok(())
}

/// Returns the smaller of a role's old and new size.
fn size_in_place(step: &RolloutStep, role: &Role) -> i64 {
    let old_sizes = step.running().map(|old| old.groups(role).full_size);
    old_sizes.max().unwrap_or(0).min(role.replicas)
}

/// Returns the size that `maxUnavailable` refers to. With `ReleasingCapacity`, a scale-up does not
/// count.
fn protected_size(step: &RolloutStep, role: &Role) -> i64 {
    match size_in_place(step, role) {
        size @ 1.. if step.releases_capacity => size,
        _ => role.replicas,
    }
}

/// Returns the groups that a role keeps available: its [`protected_size`] less `maxUnavailable`.
fn floor(step: &RolloutStep, role: &Role) -> i64 {
    protected_size(step, role) - role.max_unavailable
}

/// Returns whether the step takes the ready or the serving groups of a role below `limit`.
fn falls_below(step: &RolloutStep, role: &Role, limit: i64) -> bool {
    step.ready(role).falls_below(limit)
        || (step.serving(role).falls_below(limit) && !allows_outage(step))
}

/// Returns whether the retired revision may stop serving.
///
/// A floor of 0 allows an outage only of its own role. The other roles may stop serving only if new
/// pods lack capacity. If a role has `maxUnavailable: 0`, some role must also stay down anyway.
fn allows_outage(step: &RolloutStep) -> bool {
    step.retired().any(|old| {
        let roles = || step.roles.iter().filter(|role| old.has(role));
        let kept = || roles().filter(|role| role.replicas > 0);
        let may_stop = |role: &Role| size_in_place(step, role) <= role.max_unavailable;
        let is_lost = roles().any(|role| old.groups(role).replicas.before == 0);
        let is_down = roles().any(|role| old.groups(role).stays_down);
        let needs_capacity =
            step.lacks_capacity && (is_down || kept().all(|it| it.max_unavailable > 0));
        is_lost
            || (kept().any(may_stop) && (kept().all(|it| floor(step, it) <= 0) || needs_capacity))
    })
}

/// Returns the most groups that a role has over all revisions: `replicas + maxSurge`. While a
/// scale-down is deferred, the role's old size takes the place of `replicas`.
fn ceiling(step: &RolloutStep, role: &Role) -> i64 {
    if step.scales_down_immediately {
        return role.replicas + role.max_surge;
    }
    let old_sizes = step.running().map(|old| old.groups(role).full_size);
    old_sizes.fold(role.replicas, i64::max) + role.max_surge
}

/// Returns how many of the groups that the step adds to a role are above its ceiling. Groups that
/// the same step removes still count against the ceiling, because their removal can fail.
fn added_above_ceiling(step: &RolloutStep, role: &Role) -> i64 {
    let below_ceiling = (ceiling(step, role) - step.replicas(role).before).max(0);
    (step.new.groups(role).replicas.added() - below_ceiling).max(0)
}

/// Returns whether a role has no new group yet, or all new groups of the slice are ready.
fn has_nothing_to_wait_for(step: &RolloutStep, role: &Role) -> bool {
    if role.replicas > 0 && step.new.groups(role).replicas.before == 0 {
        return true;
    }
    let mut new = step.new.0.values();
    new.all(|groups| groups.ready.before >= groups.replicas.before)
}

/// Returns whether the fraction of a role that remains after the step is more than 1/n below that
/// of another role, where n is the size of the revision's smallest role.
fn is_far_ahead(old: &Revision, role: &Role) -> bool {
    let roles = || old.0.values().filter(|groups| groups.full_size > 0);
    let n = roles().map(|groups| groups.full_size).min().unwrap_or(1);
    let own = old.groups(role);
    // other.after / other.size - own.after / own.size > 1 / n, without division.
    roles().any(|other| {
        let lead = other.replicas.after * own.full_size - own.replicas.after * other.full_size;
        lead * n > own.full_size * other.full_size
    })
}
