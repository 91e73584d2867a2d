use serde_json::{Value, json};

use super::{Capabilities, create, template, update, validate};

fn with_claim(patch: Value) -> Value {
    let mut claim = json!({"metadata": {"name": "data"}, "spec": {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }});
    json_patch::merge(&mut claim, &patch);
    template(json!({"volumeClaimTemplates": [claim]}))
}

fn with_storage(size: &str) -> Value {
    with_claim(json!({"spec": {"resources": {"requests": {"storage": size}}}}))
}

#[test]
fn denies_changes_to_claim_templates() {
    let original = with_storage("1Gi");
    let denied = ["spec.leaderWorkerTemplate.volumeClaimTemplates: Forbidden"];
    for changed in [
        with_storage("2Gi"),
        with_claim(json!({"metadata": {"name": "other"}})),
        with_claim(json!({"spec": {"storageClassName": ""}})),
        template(json!({})),
    ] {
        assert_eq!(update(&original, &changed), denied);
        assert_eq!(update(&changed, &original), denied);
    }
}

#[test]
fn accepts_equivalent_claim_templates() {
    for same in [
        with_storage("1024Mi"),
        with_claim(json!({"kind": "PersistentVolumeClaim", "status": {}})),
        with_claim(json!({"metadata": {"labels": {}}, "spec": {"volumeMode": "Filesystem"}})),
    ] {
        assert_eq!(update(&with_storage("1Gi"), &same), [""; 0]);
    }
}

#[test]
fn denies_an_unknown_retention_value_unless_it_is_stored() {
    let stored =
        template(json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "delete"}}));
    assert_eq!(
        create(&stored),
        [
            "spec.leaderWorkerTemplate.persistentVolumeClaimRetentionPolicy.whenScaled: Unsupported value"
        ]
    );
    let mut scaled = stored.clone();
    scaled["spec"]["replicas"] = json!(5);
    assert_eq!(update(&stored, &scaled), [""; 0]);
}

#[test]
fn warns_of_claim_fields_without_effect() {
    let manifest =
        with_claim(json!({"metadata": {"namespace": "other"}, "status": {"phase": "Bound"}}));
    assert_eq!(
        validate(&manifest, None, &Capabilities::default())
            .warnings()
            .len(),
        2
    );
}

#[test]
fn denies_a_claim_template_without_required_fields_unless_it_is_stored() {
    let stored = template(json!({"volumeClaimTemplates": [{"spec": {}}]}));
    let required = [
        "metadata.name",
        "spec.accessModes",
        "spec.resources.requests.storage",
    ]
    .map(|path| {
        format!("spec.leaderWorkerTemplate.volumeClaimTemplates[0].{path}: Required value")
    });
    assert_eq!(create(&stored), required);
    let mut scaled = stored.clone();
    scaled["spec"]["replicas"] = json!(5);
    assert_eq!(update(&stored, &scaled), [""; 0]);
    assert_eq!(update(&stored, &with_storage("1Gi")), [""; 0]);
}

#[test]
fn accepts_changes_to_the_other_fields_of_a_claim_template() {
    for patch in [
        json!({"metadata": {"labels": {"chart": "2"}}}),
        json!({"metadata": {"annotations": {"a": "b"}}}),
        json!({"spec": {"selector": {"matchLabels": {"a": "b"}}}}),
        json!({"spec": {"volumeMode": "Filesystem"}}),
    ] {
        let errors = update(&with_storage("1Gi"), &with_claim(patch.clone()));
        assert!(errors.is_empty(), "{patch}: {errors:?}");
    }
}
