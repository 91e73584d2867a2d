//! Fixtures for admission tests.

use super::{Environment, SchedulerProvider, ServedKinds};
use crate::model::ErrorList;

/// Returns `<path>: <type>` for each error.
pub(super) fn summaries(errors: &ErrorList) -> Vec<String> {
    errors
        .iter()
        .map(|error| format!("{}: {}", error.path, error.type_))
        .collect()
}

/// Gang scheduling by Volcano, with all that it takes.
pub(crate) fn volcano() -> Environment {
    Environment {
        scheduler_provider: Some(SchedulerProvider::Volcano),
        served: ServedKinds {
            workload: false,
            pod_group: true,
        },
        ..native()
    }
}

/// Native gang scheduling, with all that it takes.
pub(crate) fn native() -> Environment {
    Environment {
        workload_aware_scheduling: true,
        scheduler_provider: Some(SchedulerProvider::Kubernetes),
        served: ServedKinds {
            workload: true,
            pod_group: true,
        },
    }
}
