//! Validates the disruption policy.

use lws_api::template::PodTemplate;
use lws_model::ErrorList;
use lws_policies::disruption::budget_spec::min_available;
use serde_json::Value;

use super::rollout::check_limit;
use super::view::LwsView;

const PATH: &str = "spec.disruptionPolicy";

/// Validates `spec.disruptionPolicy`. `groups` is the number of groups that the policy covers, or
/// `None` for a DisaggregatedSet role that is autoscaled or has sub-roles.
pub(super) fn check(lws: &LwsView<'_>, groups: Option<i32>, errors: &mut ErrorList) {
    let Some(policy) = &lws.spec.disruption_policy else {
        return;
    };
    errors.check_bounds(PATH, policy);
    let starts_surge_groups = match policy.wait_for_replacement_seconds {
        Some(1..) => check_wait(lws, errors),
        Some(_) | None => false,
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
    let required = min_available(policy, replicas);
    if replicas == 0 || required < Some(replicas) {
        return;
    }
    if starts_surge_groups && required == Some(replicas) {
        errors.warn(format!(
            "{PATH}.{field} allows an eviction only while a surge group is ready, so a drain waits \
             for one without a time limit, and node autoscalers never request the eviction"
        ));
    } else {
        errors.warn(format!(
            "{PATH}.{field} allows no eviction of a ready group, which blocks node drains"
        ));
    }
}

/// Adds the warnings for `waitForReplacementSeconds`. Returns whether an eviction can start a surge
/// group.
fn check_wait(lws: &LwsView<'_>, errors: &mut ErrorList) -> bool {
    let path = format!("{PATH}.waitForReplacementSeconds");
    if !lws.template().recreates_groups() {
        errors.warn(format!("{path} has no effect with restartPolicy None"));
        return false;
    }
    if lws.uses_kueue() {
        errors.warn(format!(
            "{path} only delays evictions, because Kueue does not admit the surge group"
        ));
        return false;
    }
    if !lws.pod_templates().into_iter().any(tells_when_it_is_ready) {
        errors.warn(format!(
            "{path} waits only until the pods of the surge group have started, because none has \
             a readinessProbe; add one that passes once the model is loaded"
        ));
    }
    true
}

fn tells_when_it_is_ready(pod: &PodTemplate) -> bool {
    let has_probe = |it: &Value| it["readinessProbe"].is_object() || it["startupProbe"].is_object();
    let containers = [pod.containers(), pod.init_containers()];
    containers.iter().flatten().any(has_probe) || pod.spec_field("readinessGates").is_some()
}

#[cfg(test)]
mod tests {
    use lws_fixtures::merged;
    use serde_json::json;

    use super::*;
    use crate::object::SubmittedMetadata;
    use crate::set::lws::{KUEUE_PARENT, KUEUE_QUEUE};

    /// Checks a set of 4 groups with `policy`, changed by a merge patch.
    fn checked(policy: &Value, patch: Value) -> ErrorList {
        let pod = json!({"spec": {"containers": [{"name": "c", "readinessProbe": {}}]}});
        let spec = json!({"replicas": 4, "groupIdentity": "Hash", "disruptionPolicy": policy, "leaderWorkerTemplate": {"workerTemplate": pod}});
        let object = merged(json!({"metadata": {}, "spec": spec}), patch);
        let metadata: SubmittedMetadata =
            serde_json::from_value(object["metadata"].clone()).unwrap();
        let lws = LwsView {
            metadata: &metadata,
            spec: serde_json::from_value(object["spec"].clone()).unwrap(),
            raw_spec: &object["spec"],
        };
        let mut errors = ErrorList::default();
        check(&lws, Some(4), &mut errors);
        errors
    }

    #[test]
    fn warns_if_the_wait_for_a_replacement_is_useless_or_unlimited() {
        let template = |patch: Value| json!({"spec": {"leaderWorkerTemplate": patch}});
        let queued = json!({"metadata": {"labels": {KUEUE_QUEUE: "q"}}});
        let managed = json!({"workerTemplate": {"metadata": {"annotations": {KUEUE_PARENT: "p"}}}});
        let unprobed = json!({"workerTemplate": {"spec": {"containers": [{"name": "c"}]}}});
        let no_restarts = json!({"restartPolicy": "None"});
        for (max_unavailable, patch, expected) in [
            (1, json!({}), vec![]),
            (1, json!({"spec": {"groupIdentity": null}}), vec![]),
            (0, json!({}), vec!["without a time limit"]),
            (0, queued, vec!["Kueue", "blocks node drains"]),
            (1, template(managed), vec!["Kueue"]),
            (1, template(unprobed), vec!["readinessProbe"]),
            (1, template(no_restarts), vec!["has no effect"]),
        ] {
            let policy = json!({"maxUnavailable": max_unavailable, "waitForReplacementSeconds": 1});
            let errors = checked(&policy, patch);
            assert!(errors.is_empty(), "{errors}");
            assert_eq!(errors.warnings().len(), expected.len(), "{expected:?}");
            for (warning, part) in errors.warnings().iter().zip(expected) {
                assert!(warning.contains(part), "{warning}");
            }
        }
    }

    #[test]
    fn allows_one_valid_limit_and_warns_if_drains_are_blocked() {
        for (policy, error, warnings) in [
            (json!({"maxUnavailable": "1%"}), None, 0),
            (json!({"minAvailable": 3}), None, 0),
            (json!({"minAvailable": "80%"}), None, 1),
            (json!({"maxUnavailable": 0}), None, 1),
            (json!({}), None, 0),
            (
                json!({"waitForReplacementSeconds": 0}),
                Some(".waitForReplacementSeconds"),
                0,
            ),
            (json!({"maxUnavailable": -1}), Some(".maxUnavailable"), 0),
            (json!({"minAvailable": "101%"}), Some(".minAvailable"), 0),
            (
                json!({"minAvailable": 1, "maxUnavailable": 1}),
                Some(".minAvailable"),
                0,
            ),
        ] {
            let errors = checked(&policy, json!({}));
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
