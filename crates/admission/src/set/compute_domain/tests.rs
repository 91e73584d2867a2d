use lws_fixtures::{annotated, controlled_by, manifest, merged, with_domains};
use lws_model::DomainSupport::{Disabled, Served, Unserved};
use serde_json::json;

use super::*;
use crate::set::{disaggregatedset, lws};

const WORKER: &str = "spec.leaderWorkerTemplate.workerTemplate.";

/// Returns a LeaderWorkerSet or role with a merge patch for its pod template.
fn with_pod(object: Value, pod: Value) -> Value {
    let patch = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": pod}}});
    merged(object, patch)
}

fn gpu_pod() -> Value {
    let resources = json!({"limits": {GPU_RESOURCE: "4"}});
    json!({"spec": {"containers": [{"name": "c", "image": "i", "resources": resources}]}})
}

fn lws_with(value: &str) -> Value {
    let object = with_pod(manifest(Kind::LeaderWorkerSet, json!({})), gpu_pod());
    let mut object = merged(object, annotated(PER_GROUP, value));
    lws::default(&mut object);
    object
}

fn ds_with(on_set: &Value, on_role: &Value) -> Value {
    let role = json!({"name": "decode", "metadata": {"annotations": on_role}});
    let spec = json!({"roles": [with_pod(role, gpu_pod())]});
    let patch = json!({"metadata": {"annotations": on_set}});
    merged(manifest(Kind::DisaggregatedSet, spec), patch)
}

fn validate(new: &Value, old: Option<&Value>, support: DomainSupport) -> ErrorList {
    if new["kind"] == "DisaggregatedSet" {
        disaggregatedset::validate(new, old, &with_domains(support))
    } else {
        lws::validate(new, old, &with_domains(support))
    }
}

fn denied(new: &Value, old: Option<&Value>, support: DomainSupport) -> Vec<String> {
    let errors = validate(new, old, support);
    errors.iter().map(|error| error.path.clone()).collect()
}

#[test]
fn opting_in_requires_the_feature_gate_and_the_api() {
    let none = json!({});
    let plain_ds = ds_with(&none, &none);
    for (new, plain, path) in [
        (lws_with(ENABLED), lws_with(DISABLED), path("", PER_GROUP)),
        (
            ds_with(&json!({PER_SLICE: ENABLED}), &none),
            plain_ds.clone(),
            path("", PER_SLICE),
        ),
        (
            ds_with(&none, &json!({PER_GROUP: ENABLED})),
            plain_ds.clone(),
            path("spec.roles[0].", PER_GROUP),
        ),
    ] {
        assert!(denied(&new, None, Served).is_empty(), "{new}");
        for support in [Disabled, Unserved] {
            assert_eq!(denied(&new, None, support), [path.as_str()]);
            assert_eq!(denied(&new, Some(&plain), support), [path.as_str()]);
            assert!(denied(&new, Some(&new), support).is_empty(), "{new}");
            assert!(denied(&plain, Some(&new), support).is_empty(), "{new}");
        }
        let stored = validate(&new, Some(&new), Disabled);
        let warns = |warning: &String| warning.contains("AutoComputeDomain");
        assert!(stored.warnings().iter().any(warns), "{new}");
    }
}

#[test]
fn unknown_value_is_denied_unless_it_is_stored_or_in_a_child() {
    let unknown = lws_with("true");
    assert_eq!(denied(&unknown, None, Served), [path("", PER_GROUP)]);
    assert!(denied(&unknown, Some(&unknown), Served).is_empty());
    let owner = json!({"metadata": controlled_by("DisaggregatedSet", "pd", "pd-uid")});
    for object in [unknown, lws_with(ENABLED)] {
        let child = merged(object, owner.clone());
        assert!(denied(&child, None, Disabled).is_empty(), "{child}");
    }
}

#[test]
fn role_has_at_most_one_scope() {
    let (none, per_slice) = (json!({}), json!({PER_SLICE: ENABLED}));
    for (on_set, on_role, key) in [
        (&per_slice, json!({PER_SLICE: ENABLED}), None),
        (&per_slice, json!({PER_GROUP: DISABLED}), None),
        (
            &per_slice,
            json!({PER_SLICE: DISABLED, PER_GROUP: ENABLED}),
            None,
        ),
        (&per_slice, json!({PER_GROUP: ENABLED}), Some(PER_GROUP)),
        (&per_slice, json!({PER_SLICE: "no"}), Some(PER_SLICE)),
        (&none, json!({PER_SLICE: ENABLED}), Some(PER_SLICE)),
    ] {
        let expected = Vec::from_iter(key.map(|key| path("spec.roles[0].", key)));
        let found = denied(&ds_with(on_set, &on_role), None, Served);
        assert_eq!(found, expected, "{on_set} {on_role}");
    }
}

#[test]
fn template_lists_its_own_containers_and_leaves_the_rest_to_the_controller() {
    let containers = annotation::COMPUTE_DOMAIN_CONTAINERS;
    for (key, value, is_valid) in [
        (containers, " c", true),
        (containers, "", false),
        (containers, "c,c", false),
        (containers, "c,other", false),
        (annotation::COMPUTE_DOMAIN_NAME, "a", false),
        (annotation::COMPUTE_DOMAIN_PREFIX, "a", false),
    ] {
        let object = with_pod(lws_with(ENABLED), annotated(key, value));
        let mut expected = vec![path(WORKER, key)];
        expected.retain(|_| !is_valid);
        assert_eq!(denied(&object, None, Served), expected, "{value}");
    }
    let claim = json!({"name": COMPUTE_DOMAIN_CLAIM, "resourceClaimTemplateName": "mine"});
    let claiming = |value: &str| {
        let pod = json!({"spec": {"resourceClaims": [claim]}});
        denied(&with_pod(lws_with(value), pod), None, Served)
    };
    assert_eq!(claiming(ENABLED), [format!("{WORKER}spec.resourceClaims")]);
    assert!(claiming(DISABLED).is_empty());
}

#[test]
fn request_without_gpus_warns() {
    let pod = json!({"spec": {"containers": [{"name": "c", "image": "i"}]}});
    let errors = validate(&with_pod(lws_with(ENABLED), pod), None, Served);
    assert!(errors.is_empty(), "{errors}");
    let warns = |warning: &String| warning.contains("no container requests");
    assert!(errors.warnings().iter().any(warns));
}

#[test]
fn only_the_update_that_opts_in_gets_the_requested_annotation() {
    let none = json!({});
    let (plain, enabled) = (
        ds_with(&none, &none),
        ds_with(&json!({PER_SLICE: ENABLED}), &none),
    );
    assert_eq!(add_requested_annotation(&enabled, &enabled), None);
    assert_eq!(add_requested_annotation(&plain, &enabled), None);
    let mut marked = enabled.clone();
    json_patch::patch(
        &mut marked,
        &[add_requested_annotation(&enabled, &plain).unwrap()],
    )
    .unwrap();
    assert!(is_requested(&marked));
    assert_eq!(add_requested_annotation(&marked, &plain), None);
}

#[test]
fn pods_that_could_share_a_node_warn_of_its_only_channel() {
    let none = json!({});
    for (object, has_domain) in [
        (lws_with(ENABLED), true),
        (lws_with(DISABLED), false),
        (ds_with(&json!({PER_SLICE: ENABLED}), &none), true),
        (ds_with(&none, &json!({PER_GROUP: ENABLED})), true),
        (
            ds_with(&json!({PER_SLICE: ENABLED}), &json!({PER_SLICE: DISABLED})),
            false,
        ),
    ] {
        for (gpus, is_small) in [("1", true), (r#""2""#, true), ("4", false)] {
            let text = object.to_string().replace(r#""4""#, gpus);
            let errors = validate(&serde_json::from_str(&text).unwrap(), None, Served);
            let warns = errors
                .warnings()
                .iter()
                .any(|it| it.contains("one ComputeDomain channel"));
            assert_eq!(warns, has_domain && is_small, "{text}");
        }
    }
}
