//! Validates the placement policy of a DisaggregatedSet.

use lws_api::disaggregatedset::{DisaggregatedSetSpec, PlacementType};
use lws_api::names::annotation::{EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY};

use super::role::RoleView;
use crate::admission::lws::{GROUP_PLACEMENT_PATH, SUBGROUP_PLACEMENT_PATH, check_topology_key};
use crate::model::ErrorList;

const TOPOLOGY_PATH: &str = "spec.placementPolicy.topology";

pub(super) fn check(spec: &DisaggregatedSetSpec, roles: &[RoleView<'_>], errors: &mut ErrorList) {
    let (type_, topology) = (spec.placement_type(), spec.placement_topology());
    if type_ == PlacementType::None {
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
    }
}

/// Checks the format of the topology key if placement is enabled.
pub(super) fn check_key(spec: &DisaggregatedSetSpec, errors: &mut ErrorList) {
    if spec.placement_type() != PlacementType::None {
        check_topology_key(TOPOLOGY_PATH, spec.placement_topology(), errors);
    }
}

/// Returns the setting that gives each group or subgroup of a role its own domain of `topology`.
/// Those groups could not share that domain with the rest of their slice.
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
