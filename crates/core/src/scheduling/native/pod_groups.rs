//! Creates a PodGroup and updates its labels, owners and `minCount`.

use std::sync::Arc;

use serde_json::{Value, json};

use super::drift::{Difference, compare, drift_error};
use crate::model::{Kind, Lws, Meta, PodGroup, PodGroupSettings, Target};
use crate::plan::ownership::controller;
use crate::plan::{Intent, OnAlreadyExists, Reason, Step};
use crate::scheduling::native::resources::{pod_group, pod_group_policy_patch, workload_reference};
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
    let body = changes(desired, stored, count_differs);
    let is_same = body == json!({});
    let intent = Intent::patch_unchanged(Kind::PodGroup, &stored.meta, body);
    Ok((!is_same).then(|| Step::new(Reason::PodGroupDiffers, intent)))
}

fn create(desired: &DesiredPodGroup<'_>) -> Step {
    let intent = Intent::Create {
        target: Target::new(Kind::PodGroup, desired.lws.key().sibling(&desired.name)),
        body: Arc::new(pod_group(desired)),
        on_already_exists: OnAlreadyExists::AcceptIfControlled {
            controller: controller(desired.lws),
            foreign: desired.conflict_message(),
        },
        upgrade_managed_fields: false,
    };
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
        .map(|difference| difference == Difference::Count)
}

fn changes(desired: &DesiredPodGroup<'_>, stored: &PodGroup, count_differs: bool) -> Value {
    let mut body = json!({});
    for (key, value) in &desired.labels {
        if stored.meta.label(key) != value {
            let label = json!({"metadata": {"labels": {*key: value}}});
            json_patch::merge(&mut body, &label);
        }
    }
    if let Some(workload) = desired.workload {
        let mut owners = stored.owners.iter();
        if !owners.any(|owner| owner.uid == workload.uid.as_str()) {
            let mut owners = stored.owners.clone();
            owners.push(workload_reference(workload));
            let owners = json!({"metadata": {"ownerReferences": owners}});
            json_patch::merge(&mut body, &owners);
        }
    }
    if count_differs {
        json_patch::merge(&mut body, &pod_group_policy_patch(desired.settings.policy));
    }
    body
}
