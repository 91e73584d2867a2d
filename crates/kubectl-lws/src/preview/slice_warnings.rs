//! Warns of DisaggregatedSet rollouts that interrupt serving or need spare capacity.

use lws_core::preview::disaggregatedset::{Course, Fate};
use lws_core::preview::slice::{Rehearsal, Scene};

/// Returns the warnings for all slices.
pub fn warnings(fates: &[Fate]) -> Vec<String> {
    let mut warnings = Vec::new();
    for fate in fates {
        let Course::Rolled { rehearsal, .. } = &fate.course else {
            continue;
        };
        warnings.extend(gap(fate, rehearsal));
        if rehearsal.extra_groups > 0 {
            warnings.push(format!(
                "slice {} needs capacity for {} more group(s) than replicas and maxSurge allow; \
                 the rollout can stall on a full cluster or quota",
                fate.slice, rehearsal.extra_groups
            ));
        }
    }
    warnings
}

fn gap(fate: &Fate, rehearsal: &Rehearsal) -> Option<String> {
    let is_zero = |counts: &[u64]| counts.iter().all(|count| *count == 0);
    if is_zero(&rehearsal.scenes.last()?.target) {
        return None;
    }
    let is_down = |scene: &Scene| is_zero(&scene.serving);
    let when = match rehearsal.scenes.iter().position(is_down) {
        Some(index) => format!("serves nothing from step {}", index + 1),
        None if rehearsal.outage_roles.is_empty() => return None,
        None => "may serve nothing".to_owned(),
    };
    let roles = rehearsal
        .outage_roles
        .iter()
        .filter_map(|index| fate.roles.get(*index));
    let roles: Vec<String> = roles.map(ToString::to_string).collect();
    let roles = if roles.is_empty() {
        "each role".to_owned()
    } else {
        roles.join(", ")
    };
    Some(format!(
        "gap in serving: slice {} {when} until every role has a ready new group; to keep \
         serving, set maxUnavailable: 0 and maxSurge: 1 on {roles} (needs spare capacity)",
        fate.slice
    ))
}

#[cfg(test)]
mod tests {
    use lws_core::preview::disaggregatedset::foresee_from_rest;
    use serde_json::json;

    use crate::preview::report::ds;

    type Roles = [(&'static str, i32); 2];

    fn warnings(before: Roles, after: Roles, (surge, unavailable): (i32, i32)) -> String {
        let set = |roles: Roles, size: i32| {
            let limits = json!({"maxSurge": surge, "maxUnavailable": unavailable});
            let roles = roles.map(|(name, replicas)| {
                json!({"name": name, "spec": {
                    "replicas": replicas,
                    "leaderWorkerTemplate": {"size": size},
                    "rolloutStrategy": {"rollingUpdateConfiguration": limits},
                }})
            });
            ds(json!({"metadata": {"name": "pd"}, "spec": {"roles": roles}})).unwrap()
        };
        super::warnings(&foresee_from_rest(&set(before, 1), &set(after, 2)).unwrap()).join("\n")
    }

    #[test]
    fn gap_names_the_role_whose_budget_allows_it() {
        for (prefill, decode, budget, role) in [
            (1, 2, (0, 1), "prefill"),
            (1, 2, (1, 1), "prefill"),
            (4, 1, (0, 1), "decode"),
        ] {
            let roles = [("prefill", prefill), ("decode", decode)];
            let text = warnings(roles, roles, budget);
            assert!(text.contains("serves nothing from step 1"), "{text}");
            assert!(text.contains(&format!("on {role} (")), "{text}");
        }
    }

    #[test]
    fn safe_rollouts_and_shutdowns_have_no_warning() {
        let (small, large) = ([("a", 1), ("b", 6)], [("a", 2), ("b", 4)]);
        assert_eq!(warnings(large, large, (0, 1)), "");
        assert_eq!(warnings(small, [("a", 1), ("c", 6)], (1, 0)), "");
        assert_eq!(warnings(large, [("a", 0), ("b", 0)], (0, 1)), "");
    }

    #[test]
    fn renaming_all_roles_needs_a_spare_group() {
        let text = warnings([("a", 2), ("b", 4)], [("c", 2), ("d", 4)], (0, 1));
        assert!(text.contains("capacity for 1 more group"), "{text}");
    }
}
