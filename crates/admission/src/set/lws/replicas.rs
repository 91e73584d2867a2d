//! Validates the number and size of groups.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_model::ErrorList;

pub(super) const SIZE_PATH: &str = "spec.leaderWorkerTemplate.size";
/// The total number of pods must fit in an `int32`.
pub(crate) const MAX_PODS: i64 = 2_147_483_647;

pub(super) fn check_replicas(spec: &LeaderWorkerSetSpec, errors: &mut ErrorList) {
    errors.check_bounds_of("spec", spec, |field| field == "replicas");
}

pub(super) fn check_size(spec: &LeaderWorkerSetSpec, errors: &mut ErrorList) {
    let pods = i64::from(spec.replicas()) * i64::from(spec.size());
    if spec.size() < 1 {
        errors.invalid(SIZE_PATH, spec.size(), "must be at least 1");
    } else if pods > MAX_PODS {
        let detail = format!("replicas * size is {pods}, must not be greater than {MAX_PODS}");
        errors.invalid("spec.replicas", spec.replicas, detail);
    }
}
