//! Finds, creates and updates the Workload of a LeaderWorkerSet.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::names::{GROUP, label};
use lws_model::{Kind, Lws, ObjectKey, Target, Workload};
use lws_plan::ownership::controller;
use lws_plan::{Intent, OnAlreadyExists, Reason, Step};
use lws_resources::string_map;

use super::drift::{Difference, compare_template, drift_error};
use super::names::workload_name;
use super::resources as build;
use super::templates::DesiredTemplate;
use crate::error::{SchedulingError, SchedulingReason};

/// The result of looking up the Workload.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum WorkloadLookup<'a> {
    /// The Workload must be created with this key.
    Missing(ObjectKey),
    /// The Workload exists. It is found by owner, so it can have any name.
    Existing(&'a Arc<Workload>),
}

impl WorkloadLookup<'_> {
    /// Returns the Workload name, which is also the prefix of its PodGroup names.
    pub fn name(&self) -> &str {
        match self {
            Self::Missing(key) => &key.name,
            Self::Existing(workload) => &workload.key().name,
        }
    }
}

/// Selects the Workload among those that `lws` controls. Fails if there are several, or if
/// `spec.controllerRef` points elsewhere.
pub(crate) fn find<'a>(
    lws: &Lws,
    controlled: &'a [Arc<Workload>],
) -> Result<WorkloadLookup<'a>, SchedulingError> {
    match controlled {
        [] => Ok(WorkloadLookup::Missing(
            lws.key().sibling(&workload_name(lws)),
        )),
        [one] if has_controller_ref(one, lws) => Ok(WorkloadLookup::Existing(one)),
        [one] => Err(drift_error(&display_name(one.key()))),
        [_, _, ..] => {
            let names: Vec<&str> = controlled.iter().map(|one| &*one.key().name).collect();
            Err(SchedulingError::new(
                SchedulingReason::Invalid,
                format!(
                    "the LeaderWorkerSet controls multiple Workloads: {}",
                    names.join(", ")
                ),
            ))
        }
    }
}

/// Returns whether `spec.controllerRef` points to `lws`.
pub(crate) fn has_controller_ref(workload: &Workload, lws: &Lws) -> bool {
    workload.controller_ref.as_ref().is_some_and(|item| {
        *item.group == *GROUP
            && *item.kind == *Kind::LeaderWorkerSet.name()
            && *item.name == *lws.key().name
    })
}

fn display_name(key: &ObjectKey) -> String {
    format!("Workload {}", key.name)
}

/// Returns the step, if any, that creates the Workload or updates its label and `minCount`s. Fails
/// if it is terminating or an immutable field differs.
pub(crate) fn ensure(
    lws: &Lws,
    found: &WorkloadLookup<'_>,
    templates: &[DesiredTemplate],
) -> Result<Option<Step>, SchedulingError> {
    match found {
        WorkloadLookup::Missing(key) => Ok(Some(create(lws, key, templates))),
        WorkloadLookup::Existing(workload) => update(lws, workload, templates),
    }
}

fn create(lws: &Lws, key: &ObjectKey, templates: &[DesiredTemplate]) -> Step {
    let foreign = format!(
        "{} exists and is not controlled by LeaderWorkerSet {}",
        display_name(key),
        lws.key().name
    );
    let body = build::workload(lws, key, templates);
    let target = Target::new(Kind::Workload, key.clone());
    let on_already_exists = OnAlreadyExists::AcceptIfControlled {
        controller: controller(lws),
        foreign,
    };
    let intent = Intent::create(target, body, on_already_exists);
    Step::new(Reason::WorkloadMissing, intent)
}

fn update(
    lws: &Lws,
    stored: &Workload,
    desired: &[DesiredTemplate],
) -> Result<Option<Step>, SchedulingError> {
    let object = display_name(stored.key());
    if stored.meta.is_terminating() {
        return Err(SchedulingError::new(
            SchedulingReason::WorkloadCreateFailed,
            format!("{object} is being deleted"),
        ));
    }
    if stored.is_composite || stored.templates.len() != desired.len() {
        return Err(drift_error(&object));
    }
    let mut counts_differ = false;
    for template in desired {
        counts_differ |= compare_template(stored, template)? == Difference::MinCount;
    }
    let name = &*lws.key().name;
    let mut metadata = ObjectMeta::default();
    if stored.meta.label(label::NAME) != name {
        metadata.labels = Some(string_map([(label::NAME, name)]));
    }
    let spec = if counts_differ {
        Some(build::workload_policy_patch(stored, |template| {
            let named = desired.iter().find(|item| *item.name == *template.name);
            named.map_or(template.settings.policy, |item| item.settings.policy)
        }))
    } else {
        None
    };
    Ok(build::merge_patch(metadata, spec).map(|body| {
        let intent = Intent::patch_unchanged(Kind::Workload, &stored.meta, body);
        Step::new(Reason::WorkloadDiffers, intent)
    }))
}
