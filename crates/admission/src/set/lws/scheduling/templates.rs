//! Validates that the pod templates are consistent with their PodGroups.

use std::collections::HashSet;

use lws_api::scheduling::SharedResourceClaim;
use lws_model::ErrorList;
use serde::Deserialize;
use serde_json::Value;

use super::PATH;
use super::policy::{CoveredPods, PodGroupConfig};
use crate::set::lws::view::LwsView;

pub(super) fn check(lws: &LwsView<'_>, configs: &[PodGroupConfig], errors: &mut ErrorList) {
    if common_priority_class(lws).is_none() {
        let detail = "leader and worker templates must have the same priorityClassName";
        errors.invalid(PATH, Value::Null, detail);
    }
    let [leader, worker] = lws.pod_templates();
    for template in [leader, worker] {
        if template.has_scheduling_group() {
            errors.forbidden(PATH, "pod templates must not set schedulingGroup");
        }
    }
    // A PodGroup reserves ResourceClaims for its pods, so their template must reference the same
    // claims.
    for config in configs {
        let template = match config.scope {
            CoveredPods::Leader => leader,
            CoveredPods::Workers => worker,
            CoveredPods::Lws | CoveredPods::Group => continue,
        };
        let pod_claims: HashSet<_> = template
            .resource_claims()
            .iter()
            .flat_map(SharedResourceClaim::deserialize)
            .collect();
        for (path, claim) in config.claims() {
            if !pod_claims.contains(claim) {
                errors.invalid(
                    path,
                    &claim.name,
                    "the pod template must have an identical claim",
                );
            }
        }
    }
}

/// Returns the priority class of both templates (empty if unset), or `None` if they differ.
pub(super) fn common_priority_class<'a>(lws: &'a LwsView<'_>) -> Option<&'a str> {
    let [leader, worker] = lws.pod_templates().map(|pod| pod.priority_class_name());
    if leader != worker {
        return None;
    }
    Some(leader.unwrap_or_default())
}
