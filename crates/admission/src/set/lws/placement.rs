//! Validates exclusive placement, which gives each group or subgroup a topology domain to itself.
//! It is set by `spec.placementPolicy` or by annotations.

use lws_api::names::annotation::{EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY};
use lws_api::placement::GroupPlacementType;
use lws_model::ErrorList;
use lws_model::state::Annotated as _;
use serde_json::Value;

use super::view::{LwsView, annotation_path};
use crate::formats::is_qualified_name;

pub(crate) const GROUP_PLACEMENT_PATH: &str = "spec.placementPolicy";
pub(crate) const SUBGROUP_PLACEMENT_PATH: &str = "spec.placementPolicy.subGroup";

pub(super) fn check(lws: &LwsView<'_>, errors: &mut ErrorList) {
    let spec = &lws.spec;
    let group = check_level(
        lws,
        GROUP_PLACEMENT_PATH,
        spec.group_topology(),
        EXCLUSIVE_TOPOLOGY,
        errors,
    );
    let subgroup = check_level(
        lws,
        SUBGROUP_PLACEMENT_PATH,
        spec.subgroup_topology(),
        SUBGROUP_EXCLUSIVE_TOPOLOGY,
        errors,
    );
    if spec.subgroup_topology().is_some() && lws.template().sub_group_policy.is_none() {
        errors.invalid(
            SUBGROUP_PLACEMENT_PATH,
            GroupPlacementType::ExclusiveTopology,
            "requires spec.leaderWorkerTemplate.subGroupPolicy",
        );
    } else if spec.placement_policy.is_some() && group.is_some() && group == subgroup {
        let path = match spec.subgroup_topology() {
            Some(_) => SUBGROUP_PLACEMENT_PATH,
            None => GROUP_PLACEMENT_PATH,
        };
        errors.invalid(
            format!("{path}.topology"),
            subgroup,
            "must differ from the topology key of the group",
        );
    }
    if group.or(subgroup).is_some()
        && let Some(key) = kueue_topology(lws)
    {
        errors.warn(format!(
            "exclusive placement can conflict with the pod template annotation {key} and leave \
             pods unschedulable"
        ));
    }
}

/// Warns of each annotation that `spec.placementPolicy` replaces, even if it is empty.
pub(crate) fn warn_of_deprecated_annotations(lws: &Value, errors: &mut ErrorList) {
    for (key, field) in [
        (EXCLUSIVE_TOPOLOGY, GROUP_PLACEMENT_PATH),
        (SUBGROUP_EXCLUSIVE_TOPOLOGY, SUBGROUP_PLACEMENT_PATH),
    ] {
        if lws.get_annotation(key).is_some() {
            errors.warn(format!(
                "annotation {key} is deprecated; use {field} instead"
            ));
        }
    }
}

/// Validates the topology key of groups or subgroups, in the field at `path` and in the annotation
/// `key`. Returns the key that applies.
fn check_level<'a>(
    lws: &LwsView<'a>,
    path: &str,
    topology: Option<&'a str>,
    key: &str,
    errors: &mut ErrorList,
) -> Option<&'a str> {
    let annotated = lws
        .metadata
        .annotation(key)
        .filter(|value| !value.is_empty());
    if let Some(value) = annotated {
        check_topology_key(&annotation_path(key), value, errors);
    }
    if let Some(topology) = topology {
        let path = format!("{path}.topology");
        check_topology_key(&path, topology, errors);
        if annotated.is_some_and(|value| value != topology) {
            errors.invalid(path, topology, format!("must match the annotation {key}"));
        }
    }
    topology.or(annotated)
}

/// Denies a topology key that Kubernetes would reject in the affinity of every pod.
pub(crate) fn check_topology_key(path: &str, key: &str, errors: &mut ErrorList) {
    if !key.is_empty() && !is_qualified_name(key) {
        errors.invalid(
            path,
            key,
            "must be a label key, such as topology.kubernetes.io/zone",
        );
    }
}

/// Returns a pod template annotation that requests Kueue's topology-aware scheduling, if any.
fn kueue_topology(lws: &LwsView<'_>) -> Option<String> {
    lws.pod_templates()
        .into_iter()
        .flat_map(|template| template.annotations().into_keys())
        .find(|key| key.starts_with("kueue.x-k8s.io/podset-") && key.contains("-topology"))
}
