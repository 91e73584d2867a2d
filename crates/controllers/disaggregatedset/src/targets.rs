//! Resolves the desired replicas and rollout limits of each role from the spec and the scalers.

use std::fmt;
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::disaggregatedset::{DisaggregatedSetSpec, Role, ScalingMode, SubRole};
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_model::{IntOrPercent, Round};

use super::sub_roles::SubRoleCounts;

/// A part of the set that has its own replica count: a sub-role, or a role without sub-roles.
/// Displayed as `role[/subRole]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ScalingUnit {
    /// The name of the role in the spec.
    pub role: Arc<str>,
    /// The sub-role; `None` if the role has none.
    pub sub_role: Option<Arc<str>>,
}

impl ScalingUnit {
    /// Names a role, or one of its sub-roles.
    pub fn new(role: &str, sub_role: Option<&str>) -> Self {
        Self {
            role: role.into(),
            sub_role: sub_role.map(Into::into),
        }
    }
}

impl fmt::Display for ScalingUnit {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.sub_role {
            Some(sub_role) => write!(to, "{}/{sub_role}", self.role),
            None => self.role.fmt(to),
        }
    }
}

/// The desired replicas of a role per slice.
///
/// They are unknown (*unresolved*) if a scaler is missing, a count is negative or the sum exceeds
/// `int32`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredRole {
    /// The name of the role in the spec.
    pub role: Arc<str>,
    /// The role's total replicas; `None` if they are unknown, for example because a scaler is
    /// missing.
    pub replicas: Option<u64>,
    /// The sub-roles in spec order, or one entry for the role itself.
    pub units: Vec<DesiredUnit>,
}

/// The desired replicas per slice of a sub-role, or of a role without sub-roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredUnit {
    /// The sub-role, or the role if it has none, that the count belongs to.
    pub key: ScalingUnit,
    /// Groups per slice; `None` if the scaler is missing or the count is negative.
    pub replicas: Option<u64>,
    /// Whether the count comes from a DisaggregatedSetRoleScaler rather than the spec.
    pub is_external: bool,
}

/// The desired replicas and rollout limits of a role, once all its counts are known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleTarget {
    /// The name of the role in the spec.
    pub role: Arc<str>,
    /// Groups per slice, summed over the sub-roles.
    pub replicas: u64,
    /// The sub-roles in spec order, or one entry for the role itself.
    pub units: Vec<UnitTarget>,
}

impl RoleTarget {
    /// Returns the replicas per sub-role, which is empty for a role without sub-roles.
    pub fn sub_role_counts(&self) -> SubRoleCounts {
        self.units
            .iter()
            .filter_map(|unit| Some((unit.key.sub_role.clone()?, unit.replicas)))
            .collect()
    }
}

/// The desired replicas and rollout limits of a sub-role, or of a role without sub-roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnitTarget {
    /// The sub-role, or the role if it has none, that the count belongs to.
    pub key: ScalingUnit,
    /// Groups per slice.
    pub replicas: u64,
    /// Whether the count comes from a DisaggregatedSetRoleScaler rather than the spec.
    pub is_external: bool,
    /// `maxSurge` and `maxUnavailable` in groups. Percentages refer to `replicas`.
    pub limits: RoleLimits,
}

/// `maxSurge` and `maxUnavailable` of a role or sub-role in one slice. At least one is above 0,
/// unless the role was removed from the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoleLimits {
    /// `maxSurge`, in groups.
    pub max_surge: u64,
    /// `maxUnavailable`, in groups.
    pub max_unavailable: u64,
}

impl RoleLimits {
    /// The limits of a role that sets none. They also apply if both limits resolve to 0, which
    /// would deadlock the rollout.
    pub const DEFAULT: Self = Self {
        max_surge: 0,
        max_unavailable: 1,
    };

    /// Resolves the limits of a role. Percentages refer to `replicas`.
    pub fn resolve(spec: Option<&LeaderWorkerSetSpec>, replicas: u64) -> Self {
        Self::resolve_unit(spec, None, replicas)
    }

    /// Resolves the limits of a sub-role, which inherits from its role each limit that it does not
    /// set. Malformed values count as 0.
    ///
    /// As for a Deployment, `maxSurge` rounds up and `maxUnavailable` down: 25% of 6 replicas gives
    /// 2 and 1. If both resolve to 0, the result is [`Self::DEFAULT`].
    pub fn resolve_unit(
        spec: Option<&LeaderWorkerSetSpec>,
        sub_role: Option<&SubRole>,
        replicas: u64,
    ) -> Self {
        let strategy = spec.and_then(|spec| spec.rollout_strategy.as_ref());
        let limits = strategy.and_then(|strategy| strategy.rolling_update_configuration.as_ref());
        let total = u32::try_from(replicas).unwrap_or(u32::MAX);
        let number = |value: Option<&IntOrString>, default, round| {
            value.map_or(default, |value| {
                u64::from(IntOrPercent::resolve(value, total, round).unwrap_or_default())
            })
        };
        let surge = sub_role
            .and_then(|sub_role| sub_role.max_surge.as_ref())
            .or_else(|| limits?.max_surge.as_ref());
        let unavailable = sub_role
            .and_then(|sub_role| sub_role.max_unavailable.as_ref())
            .or_else(|| limits?.max_unavailable.as_ref());
        let max_surge = number(surge, 0, Round::Up);
        let max_unavailable = number(unavailable, 1, Round::Down);
        if max_surge == 0 && max_unavailable == 0 {
            return Self::DEFAULT;
        }
        Self {
            max_surge,
            max_unavailable,
        }
    }
}

/// Lists the externally scaled roles and sub-roles in spec order.
pub fn external_units(spec: &DisaggregatedSetSpec) -> Vec<ScalingUnit> {
    spec.roles
        .iter()
        .flat_map(units)
        .filter(|(_, source)| *source == ReplicaSource::Scaler)
        .map(|(key, _)| key)
        .collect()
}

/// Returns the desired replicas of each role. `scaler` looks up `spec.replicas` of a role's or
/// sub-role's scaler.
pub fn desired_roles(
    spec: &DisaggregatedSetSpec,
    scaler: impl Fn(&ScalingUnit) -> Option<i32>,
) -> Vec<DesiredRole> {
    let resolve_unit = |(key, source): (ScalingUnit, ReplicaSource)| {
        let replicas = match source {
            ReplicaSource::Spec(replicas) => Some(replicas),
            ReplicaSource::Scaler => scaler(&key),
        };
        DesiredUnit {
            key,
            replicas: replicas.and_then(|replicas| u64::try_from(replicas).ok()),
            is_external: source == ReplicaSource::Scaler,
        }
    };
    let resolve_role = |role: &Role| {
        let units: Vec<DesiredUnit> = units(role).into_iter().map(resolve_unit).collect();
        let sum: Option<u64> = units.iter().map(|unit| unit.replicas).sum();
        DesiredRole {
            role: role.name.as_str().into(),
            replicas: sum.filter(|sum| i32::try_from(*sum).is_ok()),
            units,
        }
    };
    spec.roles.iter().map(resolve_role).collect()
}

/// Returns the names of the roles whose desired replicas are unknown.
pub fn unresolved(desired: &[DesiredRole]) -> Vec<Arc<str>> {
    desired
        .iter()
        .filter(|role| role.replicas.is_none())
        .map(|role| role.role.clone())
        .collect()
}

/// Adds the rollout limits to each role. Returns `None` if any role's replicas are unknown, because
/// a guessed count could remove groups that are needed.
pub fn targets(spec: &DisaggregatedSetSpec, desired: &[DesiredRole]) -> Option<Vec<RoleTarget>> {
    let mut targets = Vec::new();
    for (role, desired) in spec.roles.iter().zip(desired) {
        let mut units = Vec::new();
        for (index, unit) in desired.units.iter().enumerate() {
            let replicas = unit.replicas?;
            let sub_role = role.sub_roles().get(index);
            units.push(UnitTarget {
                key: unit.key.clone(),
                replicas,
                is_external: unit.is_external,
                limits: RoleLimits::resolve_unit(role.spec.as_ref(), sub_role, replicas),
            });
        }
        targets.push(RoleTarget {
            role: desired.role.clone(),
            replicas: desired.replicas?,
            units,
        });
    }
    Some(targets)
}

/// Where the replica count of a role or sub-role comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReplicaSource {
    Spec(i32),
    Scaler,
}

impl ReplicaSource {
    fn new(mode: ScalingMode, replicas: i32) -> Self {
        match mode {
            ScalingMode::Static => Self::Spec(replicas),
            ScalingMode::External => Self::Scaler,
        }
    }
}

fn units(role: &Role) -> Vec<(ScalingUnit, ReplicaSource)> {
    if !role.has_sub_roles() {
        let replicas = role.spec.as_ref().map_or(1, LeaderWorkerSetSpec::replicas);
        let source = ReplicaSource::new(role.scaling_mode(), replicas);
        return vec![(ScalingUnit::new(&role.name, None), source)];
    }
    let unit = |sub_role: &SubRole| {
        let source = ReplicaSource::new(sub_role.scaling_mode(), sub_role.replicas());
        (ScalingUnit::new(&role.name, Some(&sub_role.name)), source)
    };
    role.sub_roles().iter().map(unit).collect()
}

#[cfg(test)]
mod tests;
