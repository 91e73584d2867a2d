//! Warnings about settings that have no effect.

use lws_api::names::ds_label;
use serde_json::{Value, json};

use super::{assert_warns, create, ds_with, error_list, role, sub_roles};

#[test]
fn warns_of_ignored_replicas_and_labels() {
    let warnings = |object: &Value| error_list(object).warnings().to_vec();
    let external = |replicas: i64| {
        role(json!({"scaling": {"mode": "External"}, "spec": {"replicas": replicas}}))
    };
    assert_eq!(
        warnings(&external(5)),
        [
            "role decode: spec.replicas 5 is ignored, DisaggregatedSetRoleScaler demo-decode sets the number of groups"
        ]
    );
    assert!(create(&external(5)).is_empty());
    assert!(warnings(&external(1)).is_empty());
    assert_eq!(
        warnings(&role(sub_roles(json!([{"name": "a"}])))),
        ["role decode: spec.replicas 2 is ignored, the sum of its sub-roles is used"]
    );
    let labels = json!({"metadata": {"labels": {ds_label::SLICE: "7", "x": "y"}}});
    let labeled = role(
        json!({"metadata": labels["metadata"], "spec": {"leaderWorkerTemplate": {"workerTemplate": labels}}}),
    );
    assert_eq!(
        warnings(&labeled),
        ["role decode: the controller overwrites label disaggregatedset.x-k8s.io/slice"]
    );
}

#[test]
fn warns_of_settings_without_effect() {
    let placed = |type_| json!({"spec": {"placementPolicy": {"type": type_, "topology": "zone"}}});
    let terms = json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "a"}]});
    let pod = json!({"spec": {"affinity": {"podAffinity": terms}}});
    let attracted = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": pod}}});
    let key = lws_api::names::annotation::EXCLUSIVE_TOPOLOGY;
    let annotated = json!({"metadata": {"annotations": {key: "rack"}}});
    for (ds, role, text) in [
        (placed("None"), json!({}), "ignored with type None"),
        (
            placed("ExclusiveSlice"),
            attracted,
            "pods of the same slice",
        ),
        (annotated, json!({}), "ignored on a DisaggregatedSet"),
        (
            json!({}),
            json!({"metadata": {"name": "n"}}),
            "metadata.name",
        ),
    ] {
        assert_warns(&ds_with(ds, role), None, text);
    }
}

#[test]
fn warns_of_a_key_with_a_similar_domain() {
    let annotated =
        json!({"metadata": {"annotations": {"disaggregatedset.sigs.k8s.io/paused": "true"}}});
    let in_template = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": annotated}}});
    for (ds, role, path) in [
        (annotated.clone(), json!({}), "metadata.annotations: "),
        (json!({}), annotated, "spec.roles[0].metadata.annotations: "),
        (
            json!({}),
            in_template,
            ".workerTemplate.metadata.annotations: ",
        ),
    ] {
        assert_warns(&ds_with(ds, role), None, path);
    }
}

#[test]
fn warns_of_a_startup_probe_that_outlasts_the_startup_deadline() {
    let container = json!({"name": "c", "startupProbe": {"failureThreshold": 7}});
    let object = role(json!({"spec": {
        "failurePolicy": {"startupDeadlineSeconds": 60},
        "leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": [container]}}},
    }}));
    assert_warns(&object, None, "startupProbe allows 70 seconds");
}
