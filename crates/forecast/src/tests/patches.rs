//! Tests the JSON patch with the remedies.

use lws_api::names::annotation::OVERRIDES;

use super::*;
use crate::{Manager, PatchTarget};

/// Applies the remedies for the `stored` set to its `manifest`.
fn patched(stored: &Fixture, manifest: &Value, target: PatchTarget) -> Option<Value> {
    let remedies = stored.forecast().remedies;
    let remedy = remedies.iter().find(|it| it.overrides().is_some());
    applied(
        manifest,
        &crate::policy_patch(&stored.object, remedy, target),
    )
}

/// Applies a patch like kustomize, for which a missing field equals null.
fn applied(manifest: &Value, patch: &Value) -> Option<Value> {
    let Value::Array(operations) = patch else {
        return Some(merged(manifest.clone(), patch.clone()));
    };
    let mut result = manifest.clone();
    for operation in operations {
        if operation["op"] == "test" {
            let found = result.pointer(operation["path"].as_str().unwrap());
            (*found.unwrap_or(&Value::Null) == operation["value"]).then_some(())?;
        } else {
            let patch: json_patch::Patch = serde_json::from_value(json!([operation])).unwrap();
            json_patch::patch(&mut result, &patch).ok()?;
        }
    }
    Some(result)
}

#[test]
fn committed_patch_keeps_what_the_base_gains_later() {
    let fixture = Fixture::lws("replicas: 2").with_nodes(2, "");
    let later = yaml(
        "metadata: {annotations: {team: a}}, \
         spec: {rolloutStrategy: {rollingUpdateConfiguration: {partition: 1}}}",
    );
    let base = merged(fixture.object.clone(), later.clone());
    for target in [PatchTarget::Annotation, PatchTarget::Spec] {
        let result = patched(&fixture, &base, target).unwrap();
        assert_ne!(result, base);
        assert_eq!(merged(result.clone(), later.clone()), result);
    }
}

#[test]
fn patch_of_roles_keeps_later_values_or_fails() {
    let limits = "rolloutStrategy: {rollingUpdateConfiguration: {maxUnavailable: 1}}";
    let fixture = Fixture::ds(1, [limits, ""]).with_nodes(4, "");
    let with_type = |role: usize| {
        let mut base = fixture.object.clone();
        base["spec"]["roles"][role]["spec"]["rolloutStrategy"]["type"] = json!("RollingUpdate");
        patched(&fixture, &base, PatchTarget::Spec)
    };
    let strategy = &with_type(0).unwrap()["spec"]["roles"][0]["spec"]["rolloutStrategy"];
    assert_eq!(strategy["type"], "RollingUpdate");
    assert_eq!(strategy["rollingUpdateConfiguration"]["maxUnavailable"], 0);
    assert_eq!(with_type(1), None);
}

#[test]
fn advice_keeps_a_higher_surge() {
    let surge = "replicas: 4, rolloutStrategy: {rollingUpdateConfiguration: {maxSurge: 4}}";
    for mut fixture in [Fixture::lws(surge), Fixture::ds(1, [surge, ""])] {
        fixture = fixture.with_nodes(4, "");
        let result = patched(&fixture, &fixture.object, PatchTarget::Spec).unwrap();
        assert!(result.to_string().contains(r#""maxSurge":4"#), "{result}");
    }
}

#[test]
fn patch_of_a_stored_set_applies_to_its_manifest_and_has_the_advised_effect() {
    for target in [PatchTarget::Annotation, PatchTarget::Spec] {
        for fixture in [Fixture::lws(""), Fixture::ds(3, ["", "replicas: 2"])] {
            let manifest = fixture.object.clone();
            let mut fixture = fixture.stored(None).with_nodes(4, "");
            let advised = fixture.forecast().with_policies;

            fixture.object = patched(&fixture, &manifest, target).unwrap();
            let has_annotation = fixture.object["metadata"]["annotations"][OVERRIDES].is_string();
            assert_eq!(has_annotation, target == PatchTarget::Annotation);
            let fixture = fixture.stored(None);
            assert_eq!(fixture.forecast().outcomes, advised);
            assert!(fixture.annotations().is_empty());
        }
    }
}

#[test]
fn patch_keeps_the_other_values_of_a_remedied_field() {
    let fields = "replicas: 2, rolloutStrategy: {rollingUpdateConfiguration: {partition: 1}}";
    let fixture = Fixture::lws(fields).with_nodes(2, "");
    let result = patched(&fixture, &fixture.object, PatchTarget::Spec).unwrap();
    let limits = &result["spec"]["rolloutStrategy"]["rollingUpdateConfiguration"];
    assert_eq!(
        *limits,
        json!({"partition": 1, "maxSurge": 1, "maxUnavailable": 0})
    );
    let changes = json!(json_patch::diff(&fixture.object, &result));
    assert!(
        changes
            .as_array()
            .unwrap()
            .iter()
            .all(|it| it["op"] == "add")
    );
}

#[test]
fn patch_fails_if_the_roles_are_in_another_order() {
    let fixture = Fixture::ds(1, ["", ""]);
    let mut manifest = fixture.object.clone();
    manifest["spec"]["roles"].as_array_mut().unwrap().reverse();
    assert_eq!(patched(&fixture, &manifest, PatchTarget::Spec), None);
}

#[test]
fn patch_uses_the_annotation_if_the_spec_would_not_take_effect() {
    for (metadata, controller, expected) in [
        (json!({}), Manager::Running, PatchTarget::Spec),
        (json!({}), Manager::Upstream, PatchTarget::Annotation),
        (
            json!({"annotations": {OVERRIDES: "{}"}}),
            Manager::Running,
            PatchTarget::Annotation,
        ),
        (
            json!({"ownerReferences": [{}]}),
            Manager::Running,
            PatchTarget::Annotation,
        ),
    ] {
        assert_eq!(
            PatchTarget::for_set(&json!({"metadata": metadata}), controller),
            expected
        );
    }
}
