//! Validates the placement policy of a DisaggregatedSet.

use lws_api::disaggregatedset::{DisaggregatedSetSpec, PlacementType, Role};
use lws_api::names::annotation::{EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY};
use lws_model::ErrorList;
use lws_model::numbers::unsigned;
use lws_policies::disruption::budget_spec::min_available;
use lws_resources::affinity::{has_own_affinity, has_subgroup_affinity};

use super::role::RoleView;
use crate::set::lws::{GROUP_PLACEMENT_PATH, SUBGROUP_PLACEMENT_PATH, check_topology_key};

const TOPOLOGY_PATH: &str = "spec.placementPolicy.topology";

pub(super) fn check(
    spec: &DisaggregatedSetSpec,
    old: Option<&DisaggregatedSetSpec>,
    roles: &[RoleView<'_>],
    errors: &mut ErrorList,
) {
    let (type_, topology) = (spec.placement_type(), spec.placement_topology());
    if type_ == PlacementType::None {
        if !topology.is_empty() {
            errors.warn(format!("{TOPOLOGY_PATH} is ignored with type None"));
        }
        return;
    }
    if topology.is_empty() {
        return errors.required(
            TOPOLOGY_PATH,
            format!("type {type_:?} requires a topology key"),
        );
    }
    for view in roles {
        if let Some(source) = exclusive_placement_source(view, topology) {
            let detail = format!(
                "{source} must not use the topology key of spec.placementPolicy.type {type_:?}"
            );
            errors.forbidden(&view.path, detail);
        }
        if allows_evicting_only_part_of_slice(view, spec.slices()) {
            errors.warn(format!(
                "{} allows evicting only part of a slice, so a drain cannot move the slice to \
                 another topology domain; use maxUnavailable instead",
                view.field_path("spec.disruptionPolicy.minAvailable")
            ));
        }
        if can_leave_slice(view.role) {
            report_subgroups(view, old, errors);
        }
        if view
            .pod_templates()
            .any(|(_, template)| has_own_affinity(&template.to_value()))
        {
            errors.warn(format!(
                "role {}: with spec.placementPolicy, only pods of the same slice can satisfy the \
                 required podAffinity of a pod template",
                view.role.name
            ));
        }
    }
}

/// Returns whether the role's `disruptionPolicy.minAvailable` allows the eviction of some groups of
/// a slice, but not of all.
fn allows_evicting_only_part_of_slice(view: &RoleView<'_>, slices: i32) -> bool {
    let policy = view.spec.disruption_policy.as_ref();
    let Some(policy) = policy.filter(|policy| policy.min_available.is_some()) else {
        return false;
    };
    let per_slice = unsigned(view.replicas());
    let total = per_slice.saturating_mul(unsigned(slices));
    min_available(policy, total)
        .is_some_and(|min| (1..per_slice).contains(&total.saturating_sub(min)))
}

/// Returns whether the subgroups of a role could be scheduled outside the topology domain of their
/// slice. That happens with `spec.scheduling`, if subgroups are placed exclusively and groups are
/// not. [`leader_topology`](lws_resources::affinity::leader_topology) explains why.
fn can_leave_slice(role: &Role) -> bool {
    let Some(spec) = role.spec.as_ref().filter(|spec| spec.scheduling.is_some()) else {
        return false;
    };
    let annotations = role.unpack_metadata().annotations;
    let spec = spec.clone().with_effective_placement(annotations.as_ref());
    has_subgroup_affinity(&spec) && spec.group_topology().is_none()
}

/// Denies a role whose subgroups could be scheduled outside the topology domain of their slice.
/// Only warns if the stored role already has this problem.
fn report_subgroups(
    view: &RoleView<'_>,
    old: Option<&DisaggregatedSetSpec>,
    errors: &mut ErrorList,
) {
    let path = view.field_path("spec.scheduling");
    let detail = "cannot be combined with both spec.placementPolicy and exclusive placement of \
                  subgroups, which could leave the topology domain of their slice";
    let is_stored = old.is_some_and(|old| {
        let mut roles = old.roles.iter();
        old.placement_type() != PlacementType::None
            && roles.any(|role| role.name == view.role.name && can_leave_slice(role))
    });
    if is_stored {
        errors.warn(format!("{path}: {detail}"));
    } else {
        errors.forbidden(path, detail);
    }
}

/// Checks the format of the topology key if placement is enabled.
pub(super) fn check_key(spec: &DisaggregatedSetSpec, errors: &mut ErrorList) {
    if spec.placement_type() != PlacementType::None {
        check_topology_key(TOPOLOGY_PATH, spec.placement_topology(), errors);
    }
}

/// Returns the field or annotation that gives each group or subgroup of a role its own domain of
/// `topology`. Those groups could not share a domain with the rest of their slice.
fn exclusive_placement_source(view: &RoleView<'_>, topology: &str) -> Option<String> {
    if view.spec.subgroup_topology() == Some(topology) {
        return Some(view.field_path(SUBGROUP_PLACEMENT_PATH));
    }
    if view.spec.group_topology() == Some(topology) {
        return Some(view.field_path(GROUP_PLACEMENT_PATH));
    }
    [EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY]
        .into_iter()
        .find(|key| view.has_annotation(key, topology))
        .map(|key| format!("the annotation {key}"))
}
