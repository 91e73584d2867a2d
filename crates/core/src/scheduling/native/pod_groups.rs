//! Creates a PodGroup and updates its labels, owners and `minCount`.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::drift::{Difference, compare, drift_error};
use crate::model::{Kind, Lws, Meta, PodGroup, PodGroupSettings, Target};
use crate::plan::ownership::controller;
use crate::plan::{Intent, OnAlreadyExists, Reason, Step};
use crate::resources::string_map;
use crate::scheduling::native::resources::{
    merge_patch, pod_group, pod_group_policy_patch, workload_reference,
};
use crate::scheduling::{SchedulingError, SchedulingReason};

/// A desired PodGroup.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct DesiredPodGroup<'a> {
    pub lws: &'a Lws,
    pub name: String,
    pub labels: Vec<(&'static str, String)>,
    /// The Workload as an additional owner. `None` if the LeaderWorkerSet does not own it.
    pub workload: Option<&'a Meta>,
    /// The Workload name and template name in `spec.workloadRef`.
    pub workload_ref: (String, String),
    pub settings: PodGroupSettings,
}

impl DesiredPodGroup<'_> {
    fn display_name(&self) -> String {
        format!("PodGroup {}", self.name)
    }

    fn conflict_message(&self) -> String {
        format!(
            "{} exists and is not controlled by LeaderWorkerSet {}",
            self.display_name(),
            self.lws.key().name
        )
    }
}

/// Returns the step, if any, that creates or updates the PodGroup.
pub(crate) fn ensure(
    desired: &DesiredPodGroup<'_>,
    stored: Option<&Arc<PodGroup>>,
) -> Result<Option<Step>, SchedulingError> {
    let Some(stored) = stored else {
        return Ok(Some(create(desired)));
    };
    let count_differs = check_existing(desired, stored)?;
    let spec = count_differs.then(|| pod_group_policy_patch(desired.settings.policy));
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

/// Returns whether `minCount` needs an update. Fails if the PodGroup is terminating, has another
/// owner, or differs in an immutable field.
pub(crate) fn check_existing(
    desired: &DesiredPodGroup<'_>,
    stored: &PodGroup,
) -> Result<bool, SchedulingError> {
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
        .map(|difference| difference == Difference::MinCount)
}

/// Returns the labels that differ, and all owner references if that of the Workload is missing.
fn changed_metadata(desired: &DesiredPodGroup<'_>, stored: &PodGroup) -> ObjectMeta {
    let labels = desired.labels.iter().cloned();
    let labels = string_map(labels.filter(|(key, value)| stored.meta.label(key) != value.as_str()));
    let missing_owner = desired.workload.map(workload_reference).filter(|workload| {
        let mut owners = stored.owners.iter();
        owners.all(|owner| owner.uid != workload.uid)
    });
    ObjectMeta {
        labels: Some(labels).filter(|labels| !labels.is_empty()),
        owner_references: missing_owner.map(|owner| [stored.owners.clone(), vec![owner]].concat()),
        ..Default::default()
    }
}
