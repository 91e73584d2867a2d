//! Tests the JSON patch with the remedies.

use lws_api::names::annotation::OVERRIDES;

use super::*;
use crate::{Manager, PatchTarget};

/// Applies the remedies for the `stored` set to its `manifest`.
fn patched(stored: &Fixture, manifest: &Value, target: PatchTarget) -> Option<Value> {
    let remedies = stored.forecast().remedies;
    let operations = crate::json_patch(&stored.object, &Vec::from_iter(&remedies), target);
    let patch: json_patch::Patch = serde_json::from_value(json!(operations)).unwrap();
    let mut result = manifest.clone();
    json_patch::patch(&mut result, &patch).ok().map(|()| result)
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
