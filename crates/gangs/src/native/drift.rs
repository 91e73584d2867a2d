//! Compares existing and desired scheduling settings, of which only `minCount` is mutable.

use lws_model::{Disruption, PodGroupPolicy, PodGroupSettings, Workload};

use super::templates::DesiredTemplate;
use crate::error::{SchedulingError, SchedulingReason};

/// A difference that a patch can resolve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Difference {
    None,
    MinCount,
}

/// Compares the settings, ignoring server-side defaults. Fails if an immutable field differs or was
/// dropped by the API server. `object` is the kind and name for the error message.
pub(super) fn compare(
    stored: &PodGroupSettings,
    desired: &PodGroupSettings,
    object: &str,
) -> Result<Difference, SchedulingError> {
    if !desired.topology.is_empty() && stored.topology.is_empty() {
        return Err(SchedulingError {
            reason: SchedulingReason::ConstraintsDropped,
            ..dropped(
                object,
                "schedulingConstraints",
                "TopologyAwareWorkloadScheduling",
            )
        });
    }
    if !desired.claims.is_empty() && stored.claims.is_empty() {
        return Err(dropped(
            object,
            "resourceClaims",
            "DRAWorkloadResourceClaims",
        ));
    }
    let mode = |settings: &PodGroupSettings| settings.disruption.unwrap_or(Disruption::Single);
    // If no priority class is desired, accept any stored class as a server-side default.
    let is_class_same =
        desired.priority_class.is_empty() || stored.priority_class == desired.priority_class;
    if stored.topology != desired.topology
        || stored.claims != desired.claims
        || mode(stored) != mode(desired)
        || !is_class_same
    {
        return Err(drift_error(object));
    }
    match (stored.policy, desired.policy) {
        (stored, desired) if stored == desired => Ok(Difference::None),
        (PodGroupPolicy::Gang { .. }, PodGroupPolicy::Gang { .. }) => Ok(Difference::MinCount),
        _ => Err(drift_error(object)),
    }
}

/// Compares the Workload's template of the same name with `desired`. Fails if there is none.
pub(super) fn compare_template(
    workload: &Workload,
    desired: &DesiredTemplate,
) -> Result<Difference, SchedulingError> {
    let object = format!("Workload {}", workload.key().name);
    let stored = workload
        .template(desired.name)
        .ok_or_else(|| drift_error(&object))?;
    compare(&stored.settings, &desired.settings, &object)
}

/// Builds the error for a difference in an immutable field.
pub(super) fn drift_error(object: &str) -> SchedulingError {
    SchedulingError::new(
        SchedulingReason::Invalid,
        format!("immutable scheduling configuration drift of {object}"),
    )
}

/// Builds the error for a field that the API server dropped because a feature gate is off.
/// Continuing would run the pods without the requested constraints.
fn dropped(object: &str, field: &str, gate: &str) -> SchedulingError {
    SchedulingError::new(
        SchedulingReason::Invalid,
        format!("{object} lacks {field}: the Kubernetes feature gate {gate} is off"),
    )
}
