//! Resolves the rollout limits that are written to a child.

use lws_api::disaggregatedset::Role;
use lws_resources::child_lws::ChildLimits;

use crate::snapshot::DsSnapshot;
use crate::targets::{RoleLimits, RoleTarget};

/// Returns a role of the spec and its desired replicas.
pub(crate) fn role_and_replicas<'a>(
    snapshot: &'a DsSnapshot,
    targets: &[RoleTarget],
    name: &str,
) -> Option<(&'a Role, u64)> {
    let role = snapshot.role(name)?;
    let target = targets.iter().find(|target| *target.role == *name)?;
    Some((role, target.replicas))
}

/// Resolves the rollout limits for a role and its desired replicas. A removed role
/// (`None`) gets the defaults.
pub(crate) fn resolve_limits(role: Option<(&Role, u64)>) -> ChildLimits {
    let limits = role.map_or(RoleLimits::DEFAULT, |(role, desired)| {
        RoleLimits::resolve(role.spec.as_ref(), desired)
    });
    ChildLimits {
        max_surge: saturating_u32(limits.max_surge),
        max_unavailable: saturating_u32(limits.max_unavailable),
    }
}

pub(crate) fn saturating_u32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
