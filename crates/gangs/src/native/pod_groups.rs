//! Creates a PodGroup and updates its labels, owners and `minCount`.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_model::{Kind, PodGroup, Target};
use lws_plan::ownership::controller;
use lws_plan::{Intent, OnAlreadyExists, Reason, Step};
use lws_resources::string_map;

use super::drift::{Difference, compare, drift_error};
use super::resources::{
    DesiredPodGroup, merge_patch, pod_group, pod_group_policy_patch, workload_reference,
};
use crate::error::{SchedulingError, SchedulingReason};

/// Returns the step, if any, that creates or updates the PodGroup.
pub(crate) fn ensure(
    desired: &DesiredPodGroup<'_>,
    stored: Option<&Arc<PodGroup>>,
) -> Result<Option<Step>, SchedulingError> {
    let Some(stored) = stored else {
        return Ok(Some(create(desired)));
    };
    let spec = match check_existing(desired, stored)? {
        Difference::None => None,
        Difference::MinCount => Some(pod_group_policy_patch(desired.settings.policy)),
    };
    let patch = merge_patch(changed_metadata(desired, stored), spec);
    Ok(patch.map(|body| {
        let intent = Intent::patch_unchanged(Kind::PodGroup, &stored.meta, body);
        Step::new(Reason::PodGroupDiffers, intent)
    }))
}

fn create(desired: &DesiredPodGroup<'_>) -> Step {
    let target = Target::new(Kind::PodGroup, desired.lws.key().sibling(&desired.name));
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller: controller(desired.lws),
        foreign: desired.conflict_message(),
    };
    let intent = Intent::create(target, pod_group(desired), on_already_exists);
    Step::new(Reason::PodGroupMissing, intent)
}

/// Returns the difference that a patch has to resolve. Fails if the PodGroup is terminating, has
/// another owner, or differs in an immutable field.
pub(super) fn check_existing(
    desired: &DesiredPodGroup<'_>,
    stored: &PodGroup,
) -> Result<Difference, SchedulingError> {
    if stored.meta.is_terminating() {
        return Err(SchedulingError::new(
            SchedulingReason::CleanupBlocked,
            format!("{} is being deleted", desired.display_name()),
        ));
    }
    if !stored.meta.is_controlled_by(&desired.lws.meta.uid) {
        return Err(SchedulingError::new(
            SchedulingReason::PodGroupCreateFailed,
            desired.conflict_message(),
        ));
    }
    let (workload, template) = &desired.workload_ref;
    let has_reference = stored
        .workload_ref
        .as_ref()
        .is_some_and(|names| *names.0 == **workload && *names.1 == **template);
    if !has_reference {
        return Err(drift_error(&desired.display_name()));
    }
    compare(&stored.settings, &desired.settings, &desired.display_name())
}

/// Returns the metadata to patch: the labels that differ, and the owner references if the Workload
/// is missing among them.
fn changed_metadata(desired: &DesiredPodGroup<'_>, stored: &PodGroup) -> ObjectMeta {
    let mut metadata = ObjectMeta::default();
    let labels = string_map(
        desired
            .labels
            .iter()
            .filter(|(key, value)| stored.meta.label(key) != value.as_str())
            .cloned(),
    );
    if !labels.is_empty() {
        metadata.labels = Some(labels);
    }
    let mut owners = stored.owners.unpack();
    if let Some(workload) = desired.workload.map(workload_reference)
        && owners.iter().all(|owner| owner.uid != workload.uid)
    {
        // Send the existing owners too, because a merge patch replaces the whole list.
        owners.push(workload);
        metadata.owner_references = Some(owners);
    }
    metadata
}
