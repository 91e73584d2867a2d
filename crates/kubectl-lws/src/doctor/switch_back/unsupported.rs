//! Finds the fields and annotations of a set that an upstream release lacks.

use lws_api::extensions::{EXTENSIONS, PLACEMENT_POLICY, added_fields, specs};
use lws_api::names::{annotation, ds_annotation};
use lws_model::json::{list_at, raw};
use lws_model::state::Annotated as _;
use lws_model::state::compute_domain::{is_per_group, is_per_slice};
use serde_json::Value;

use super::Obstacle;
use super::release::Release;

/// The annotations that users write under lws, and that upstream's metadata protection reserves.
/// `overrides` has a finding of its own.
const USER_ANNOTATIONS: [&str; 4] = [
    annotation::PAUSED,
    annotation::SKIP_DRY_RUN,
    annotation::UNDONE_VERSION,
    ds_annotation::PAUSED,
];

/// Lists what `release` would drop or ignore in a set of either kind.
pub(super) fn find(set: &Value, release: Release) -> Vec<Obstacle> {
    let mut obstacles = Vec::new();
    for field in added_fields(raw(set, "/spec")) {
        let advice = match field.name {
            "maxConcurrentSliceUpdates" if release >= Release::V1_1 => {
                "rename it to rolloutStrategy.maxConcurrentSlices, which restarts no pod"
            }
            name if release >= Release::V1_1 && !EXTENSIONS.contains(&name) => continue,
            PLACEMENT_POLICY => {
                "replace it with the exclusive-topology annotations; in a role, this starts a rollout"
            }
            _ => "remove it, which restarts no pod",
        };
        obstacles.push((format!("upstream lacks {field}"), advice));
    }
    if release >= Release::V1_1 {
        for key in USER_ANNOTATIONS {
            if set.get_annotation(key).is_some() {
                obstacles.push((
                    format!("it has the annotation {key}"),
                    "remove it now; upstream's metadata protection lets only controllers change it",
                ));
            }
        }
    } else {
        if has_compute_domains(set) {
            obstacles.push((
                "it asks for ComputeDomains".to_owned(),
                "opt out, which starts a rollout; upstream manages them only from v1.1.0",
            ));
        }
        if !list_at(set, "/spec/roles").is_empty() && raw(set, "/spec/rolloutStrategy").is_object()
        {
            obstacles.push((
                "upstream lacks spec.rolloutStrategy".to_owned(),
                "finish or undo any rollout, and remove it; upstream would promote a canary, and update all slices at once",
            ));
        }
    }
    if with_roles(set).any(|it| {
        it.get_annotation(annotation::VOLCANO_HIGHEST_TIER)
            .is_some()
    }) {
        obstacles.push((
            format!("it has the annotation {}", annotation::VOLCANO_HIGHEST_TIER),
            "append -allowed to its key; in a role, this starts a rollout",
        ));
    }
    obstacles
}

/// Returns a feature of v1.1.0 without which the set's pods would differ.
pub(super) fn newest_feature(set: &Value) -> Option<&'static str> {
    let has_exclusive_policy = specs(raw(set, "/spec")).any(|(_, spec)| {
        let types = ["/placementPolicy/type", "/placementPolicy/subGroup/type"];
        spec.get("roles").is_none() && types.iter().any(|it| raw(spec, it) == "ExclusiveTopology")
    });
    if has_exclusive_policy {
        Some(PLACEMENT_POLICY)
    } else if has_compute_domains(set) {
        Some("ComputeDomains")
    } else {
        None
    }
}

fn has_compute_domains(set: &Value) -> bool {
    is_per_slice(set) || with_roles(set).any(is_per_group)
}

fn with_roles(set: &Value) -> impl Iterator<Item = &Value> {
    std::iter::once(set).chain(list_at(set, "/spec/roles"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn findings_depend_on_the_release() {
        let annotated = |key: &str, value: &str| json!({"metadata": {"annotations": {key: value}}});
        let roles = json!([{"name": "a", "spec": {}}]);
        for (set, under_v1_0, under_v1_1) in [
            (json!({"spec": {"rolloutStrategy": {}}}), false, false),
            (json!({"spec": {"failurePolicy": {}}}), true, true),
            (json!({"spec": {"placementPolicy": {}}}), true, false),
            (
                json!({"spec": {"roles": roles, "placementPolicy": {}}}),
                false,
                false,
            ),
            (
                json!({"spec": {"roles": roles, "rolloutStrategy": {"canary": {}}}}),
                true,
                false,
            ),
            (
                json!({"spec": {"roles": roles, "maxConcurrentSliceUpdates": 1}}),
                true,
                true,
            ),
            (
                json!({"spec": {"scalingPolicy": {"subRoleScaleDelaySeconds": 0}}}),
                true,
                false,
            ),
            (
                annotated(annotation::AUTO_COMPUTE_DOMAIN, "enabled"),
                true,
                false,
            ),
            (
                annotated(ds_annotation::AUTO_COMPUTE_DOMAIN, "enabled"),
                true,
                false,
            ),
            (
                annotated(annotation::AUTO_COMPUTE_DOMAIN, "disabled"),
                false,
                false,
            ),
            (
                json!({"spec": {"roles": [annotated(annotation::AUTO_COMPUTE_DOMAIN, "enabled")]}}),
                true,
                false,
            ),
            (annotated(annotation::SKIP_DRY_RUN, "true"), false, true),
            (annotated(annotation::VOLCANO_HIGHEST_TIER, "1"), true, true),
        ] {
            let found = [Release::V1_0, Release::V1_1].map(|it| !find(&set, it).is_empty());
            assert_eq!(found, [under_v1_0, under_v1_1], "{set}");
        }
    }
}
