//! Warns of DisaggregatedSet rollouts that interrupt serving or need spare capacity.

use lws_core::controllers::disaggregatedset::planner::Outage;
use lws_core::preview::disaggregatedset::{SliceOutcome, SlicePreview};
use lws_core::preview::slice::{SliceSimulation, SliceStep};

/// Returns the warnings for all slices.
pub fn warnings(previews: &[SlicePreview]) -> Vec<String> {
    let mut warnings = Vec::from_iter(outage_of_all_slices(previews));
    for preview in previews {
        let SliceOutcome::Rolled {
            simulation: rollout,
            ..
        } = &preview.outcome
        else {
            continue;
        };
        warnings.extend(outage(preview, rollout).or_else(|| outage_if_full(preview, rollout)));
        // A rollout that may stop serving instead does not depend on that capacity.
        if rollout.extra_groups > 0 && rollout.outage != Outage::WithoutRoom {
            warnings.push(format!(
                "slice {} needs capacity for {} more group(s) than replicas and maxSurge allow; \
                 the rollout can stall on a full cluster or quota",
                preview.slice, rollout.extra_groups
            ));
        }
    }
    warnings
}

/// Describes the outage of the whole service, if several slices exist and none keeps serving.
fn outage_of_all_slices(previews: &[SlicePreview]) -> Option<String> {
    let mut down = 0;
    for preview in previews {
        match &preview.outcome {
            // Such a slice does not serve yet, or no longer.
            SliceOutcome::Created(_) | SliceOutcome::Removed => {}
            SliceOutcome::Rolled { simulation, .. }
                if preview.queue_position.is_none() && outage(preview, simulation).is_some() =>
            {
                down += 1;
            }
            SliceOutcome::Rolled { .. } | SliceOutcome::Scaled { .. } | SliceOutcome::Unchanged => {
                return None;
            }
        }
    }
    if down < 2 {
        return None;
    }
    Some(format!(
        "gap in serving: all {down} slices can be down at once; to keep some of them serving, set \
         spec.maxConcurrentSliceUpdates below {down}"
    ))
}

/// Describes the outage, if some step leaves no revision with a ready group of every role.
fn outage(preview: &SlicePreview, rollout: &SliceSimulation) -> Option<String> {
    let is_zero = |counts: &[u64]| counts.iter().all(|count| *count == 0);
    // A slice that is scaled to 0 is meant to stop serving.
    if is_zero(&rollout.steps.last()?.target) {
        return None;
    }
    let is_down = |step: &SliceStep| is_zero(&step.serving);
    let when = match rollout.steps.iter().position(is_down) {
        Some(index) => format!("serves nothing from step {}", index + 1),
        None if rollout.outage != Outage::AtOnce || rollout.outage_roles.is_empty() => return None,
        None => "may serve nothing".to_owned(),
    };
    let roles: Vec<String> = rollout
        .outage_roles
        .iter()
        .filter_map(|index| preview.roles.get(*index))
        .map(ToString::to_string)
        .collect();
    let roles = if roles.is_empty() {
        "each role".to_owned()
    } else {
        roles.join(", ")
    };
    Some(format!(
        "gap in serving: slice {} {when} until every role has a ready new group; to keep \
         serving, set maxUnavailable: 0 and maxSurge: 1 on {roles} (needs spare capacity)",
        preview.slice
    ))
}

/// Describes the outage that occurs only if the new groups need the room of the old ones.
fn outage_if_full(preview: &SlicePreview, rollout: &SliceSimulation) -> Option<String> {
    if rollout.outage != Outage::WithoutRoom {
        return None;
    }
    let role = preview.roles.get(*rollout.outage_roles.first()?)?;
    Some(format!(
        "possible gap in serving: if the new groups of slice {} find no room, the last old group \
         of {role} is stopped; to wait for capacity instead, set maxUnavailable: 0 and maxSurge: 1",
        preview.slice
    ))
}

#[cfg(test)]
mod tests {
    use lws_core::preview::disaggregatedset::preview_from_steady_state;
    use serde_json::json;

    use crate::preview::decode::ds;

    /// Values of `maxSurge` and `maxUnavailable`.
    const NO_SURGE: (i32, i32) = (0, 1);
    const SURGE_ONLY: (i32, i32) = (1, 0);
    const SURGE_AND_UNAVAILABLE: (i32, i32) = (1, 1);

    /// The name and replicas of each role.
    type Roles = [(&'static str, i32); 2];

    /// Previews a change of the roles. The group size also changes, which forces a rollout.
    fn warnings(before: Roles, after: Roles, (surge, unavailable): (i32, i32)) -> String {
        let object = |roles: Roles, size: i32| {
            let limits = json!({"maxSurge": surge, "maxUnavailable": unavailable});
            let roles = roles.map(|(name, replicas)| {
                json!({"name": name, "spec": {
                    "replicas": replicas,
                    "leaderWorkerTemplate": {"size": size},
                    "rolloutStrategy": {"rollingUpdateConfiguration": limits},
                }})
            });
            ds(json!({"metadata": {"name": "llm"}, "spec": {"roles": roles}})).unwrap()
        };
        super::warnings(&preview_from_steady_state(&object(before, 1), &object(after, 2)).unwrap())
            .join("\n")
    }

    #[test]
    fn outage_warning_names_the_role_whose_max_unavailable_causes_it() {
        for (prefill, decode, limits, role) in [
            (1, 2, NO_SURGE, "prefill"),
            (1, 2, SURGE_AND_UNAVAILABLE, "prefill"),
            (4, 1, NO_SURGE, "decode"),
        ] {
            let roles = [("prefill", prefill), ("decode", decode)];
            let text = warnings(roles, roles, limits);
            assert!(text.starts_with("possible gap in serving"), "{text}");
            assert!(text.contains(&format!("group of {role} is")), "{text}");
            assert!(!text.contains("can stall"), "{text}");
        }
        let roles = [("prefill", 1), ("decode", 1)];
        let text = warnings(roles, roles, NO_SURGE);
        assert!(text.contains("serves nothing from step 1"), "{text}");
        assert!(text.contains("on prefill, decode ("), "{text}");
    }

    #[test]
    fn safe_rollouts_and_scaling_to_zero_have_no_warning() {
        let (small, large) = ([("a", 1), ("b", 6)], [("a", 2), ("b", 4)]);
        assert_eq!(warnings(large, large, NO_SURGE), "");
        assert_eq!(warnings(small, [("a", 1), ("c", 6)], SURGE_ONLY), "");
        assert_eq!(warnings(large, [("a", 0), ("b", 0)], NO_SURGE), "");
    }

    #[test]
    fn role_that_grows_from_one_group_may_stop_serving_on_a_full_cluster() {
        let (before, after) = ([("a", 2), ("b", 1)], [("a", 2), ("b", 2)]);
        assert!(warnings(before, after, NO_SURGE).contains("the last old group of b"));
        assert_eq!(warnings(before, after, SURGE_ONLY), "");
    }

    #[test]
    fn renaming_all_roles_needs_no_group_above_max_surge() {
        let text = warnings([("a", 2), ("b", 4)], [("c", 2), ("d", 4)], NO_SURGE);
        assert_eq!(text, "");
    }
}
