//! Validates the disruption policy.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;

use super::rollout::check_limit;
use crate::model::ErrorList;
use crate::resources::disruption_budget::min_available;

const PATH: &str = "spec.disruptionPolicy";

/// Validates the policy. `groups` is the number of groups that it counts, which is unknown for a
/// DisaggregatedSet role that is autoscaled or has sub-roles.
pub(super) fn check(spec: &LeaderWorkerSetSpec, groups: Option<i32>, errors: &mut ErrorList) {
    let Some(policy) = &spec.disruption_policy else {
        return;
    };
    let (field, value) = match (policy.max_unavailable(), &policy.min_available) {
        (Some(value), None) => ("maxUnavailable", value),
        (None, Some(value)) => ("minAvailable", value),
        (None, None) => return,
        (Some(_), Some(_)) => {
            return errors.forbidden(
                format!("{PATH}.minAvailable"),
                "cannot be combined with maxUnavailable",
            );
        }
    };
    if check_limit(format!("{PATH}.{field}"), value, errors).is_none() {
        return;
    }
    let replicas = u32::try_from(groups.unwrap_or_default()).unwrap_or_default();
    if replicas > 0 && min_available(policy, replicas) >= Some(replicas) {
        errors.warn(format!(
            "{PATH}.{field} allows no eviction of a ready group, which blocks node drains"
        ));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn allows_one_valid_limit_and_warns_if_drains_are_blocked() {
        for (policy, error, warnings) in [
            (json!({"maxUnavailable": "1%"}), None, 0),
            (json!({"minAvailable": 3}), None, 0),
            (json!({"minAvailable": "80%"}), None, 1),
            (json!({"maxUnavailable": 0}), None, 1),
            (json!({}), None, 0),
            (json!({"maxUnavailable": -1}), Some(".maxUnavailable"), 0),
            (json!({"minAvailable": "101%"}), Some(".minAvailable"), 0),
            (
                json!({"minAvailable": 1, "maxUnavailable": 1}),
                Some(".minAvailable"),
                0,
            ),
        ] {
            let spec = json!({"replicas": 4, "disruptionPolicy": policy, "leaderWorkerTemplate": {"workerTemplate": {}}});
            let mut errors = ErrorList::default();
            check(&serde_json::from_value(spec).unwrap(), Some(4), &mut errors);
            let actual = errors
                .iter()
                .find_map(|error| error.path.strip_prefix(PATH));
            assert_eq!(
                (actual, errors.warnings().len()),
                (error, warnings),
                "{policy}"
            );
        }
    }
}
