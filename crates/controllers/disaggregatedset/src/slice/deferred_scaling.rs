//! Applies `scalingPolicy` to a slice that waits for its turn to update, or that a canary stops.

use std::cmp::Ordering;

use lws_api::disaggregatedset::{ScaleDownPolicy, ScaleUpPolicy};

use super::running::has_unit;
use super::state::{ChildSummary, Slice};
use crate::targets::RoleTarget;

/// Keeps only those changes of replicas whose direction is `Immediate`. A role without such a
/// change is removed from [`Slice::roles`], so that its children stay as they are.
pub fn defer_scaling(slice: &mut Slice) {
    let scales_up = slice.scale_up_policy == ScaleUpPolicy::Immediate;
    let scales_down = slice.policy == ScaleDownPolicy::Immediate;
    slice.roles.retain_mut(|role| {
        let children = slice.children.iter();
        let children =
            Vec::from_iter(children.filter(|it| it.role == role.role && !it.is_terminating));
        if !children.iter().all(|child| has_sub_roles_of(child, role)) {
            return false;
        }
        let mut is_scaled = false;
        for unit in &mut role.units {
            let sub_role = unit.key.sub_role.as_deref();
            let current: u64 = children.iter().map(|it| it.replicas_of(sub_role)).sum();
            match unit.replicas.cmp(&current) {
                Ordering::Greater if scales_up => is_scaled = true,
                Ordering::Less if scales_down => is_scaled = true,
                Ordering::Greater | Ordering::Less | Ordering::Equal => unit.replicas = current,
            }
        }
        role.replicas = role.units.iter().map(|unit| unit.replicas).sum();
        is_scaled
    });
}

/// Checks whether `child` has every sub-role of `role`, and no groups of another.
fn has_sub_roles_of(child: &ChildSummary, role: &RoleTarget) -> bool {
    let names = || role.units.iter().map(|unit| unit.key.sub_role.as_deref());
    names().all(|name| has_unit(child, name))
        && names().map(|name| child.replicas_of(name)).sum::<u64>() == child.replicas
}
