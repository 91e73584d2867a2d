use serde_json::{Value, json};

use super::default;
use crate::admission::lws::mutate;

fn defaulted(spec: Value) -> Value {
    let mut object = json!({"spec": spec});
    default(&mut object);
    object["spec"].take()
}

#[test]
fn applies_each_default() {
    let template = |field: Value| json!({"leaderWorkerTemplate": field});
    let rollout = json!({"partition": 0, "maxUnavailable": 1, "maxSurge": 0});
    for (before, pointer, after) in [
        (json!({}), "/replicas", json!(1)),
        (json!({"replicas": 0}), "/replicas", json!(0)),
        (
            template(json!({})),
            "/leaderWorkerTemplate/restartPolicy",
            json!("RecreateGroupOnPodRestart"),
        ),
        (
            template(json!({"restartPolicy": ""})),
            "/leaderWorkerTemplate/restartPolicy",
            json!("RecreateGroupOnPodRestart"),
        ),
        (
            template(json!({"restartBackoff": {}})),
            "/leaderWorkerTemplate/restartBackoff",
            json!({"baseSeconds": 10, "capSeconds": 300}),
        ),
        (
            template(json!({"restartBackoff": {"baseSeconds": 20}})),
            "/leaderWorkerTemplate/restartBackoff",
            json!({"baseSeconds": 20, "capSeconds": 300}),
        ),
        (
            template(json!({})),
            "/leaderWorkerTemplate/restartBackoff",
            Value::Null,
        ),
        (json!({}), "/groupIdentity", json!("Ordinal")),
        (
            json!({"groupReplacementPolicy": ""}),
            "/groupReplacementPolicy",
            json!("PostTermination"),
        ),
        (json!({}), "/podTerminationPolicy", json!("Sequential")),
        (
            json!({"podTerminationPolicy": "Default"}),
            "/podTerminationPolicy",
            json!("Sequential"),
        ),
        (
            json!({"podTerminationPolicy": "Parallel"}),
            "/podTerminationPolicy",
            json!("Parallel"),
        ),
        (
            template(json!({"restartPolicy": "Default"})),
            "/leaderWorkerTemplate/restartPolicy",
            json!("None"),
        ),
        (json!({}), "/rolloutStrategy/type", json!("RollingUpdate")),
        (
            json!({"rolloutStrategy": {}}),
            "/rolloutStrategy",
            json!({"type": "RollingUpdate", "rollingUpdateConfiguration": rollout}),
        ),
        (
            json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": 2}}}),
            "/rolloutStrategy/rollingUpdateConfiguration",
            json!({"maxSurge": 2}),
        ),
        (
            json!({"rolloutStrategy": {"type": "Other"}}),
            "/rolloutStrategy",
            json!({"type": "Other"}),
        ),
        (
            json!({}),
            "/networkConfig",
            json!({"subdomainPolicy": "Shared"}),
        ),
        (
            json!({"networkConfig": {}}),
            "/networkConfig/subdomainPolicy",
            json!("Shared"),
        ),
        (
            json!({"networkConfig": {"subdomainPolicy": null}}),
            "/networkConfig/subdomainPolicy",
            json!("Shared"),
        ),
        (
            json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}),
            "/networkConfig/subdomainPolicy",
            json!("UniquePerReplica"),
        ),
    ] {
        let actual = defaulted(before.clone())
            .pointer(pointer)
            .cloned()
            .unwrap_or_default();
        assert_eq!(actual, after, "{pointer} of {before}");
    }
}

#[test]
fn does_not_add_optional_fields() {
    let spec = defaulted(json!({"leaderWorkerTemplate": {"size": 2}}));
    for absent in [
        "scheduling",
        "leaderWorkerTemplate/leaderTemplate",
        "leaderWorkerTemplate/subGroupPolicy",
        "leaderWorkerTemplate/maxGroupRestarts",
        "startupPolicy",
    ] {
        assert_eq!(spec.pointer(&format!("/{absent}")), None, "{absent}");
    }
}

#[test]
fn adds_a_missing_spec_without_a_template() {
    let mut object = json!({"metadata": {"name": "demo"}});
    default(&mut object);
    assert_eq!(object["spec"]["replicas"], 1);
    assert_eq!(object.pointer("/spec/leaderWorkerTemplate"), None);
}

#[test]
fn patch_contains_only_defaulted_paths() {
    let object = json!({"spec": {"future": {"kept": 1}, "networkConfig": {"subdomainPolicy": "Shared"}, "leaderWorkerTemplate": {"size": 2}}});
    let patch = mutate(&object).unwrap();
    let mut paths: Vec<_> = patch
        .iter()
        .map(|operation| operation.path().to_string())
        .collect();
    paths.sort();
    let expected = [
        "/spec/groupIdentity",
        "/spec/groupReplacementPolicy",
        "/spec/leaderWorkerTemplate/restartPolicy",
        "/spec/podTerminationPolicy",
        "/spec/replicas",
        "/spec/rolloutStrategy",
    ];
    assert_eq!(paths, expected);
    let mut complete = object;
    json_patch::patch(&mut complete, &patch).unwrap();
    assert_eq!(mutate(&complete), None);
}

/// The schema could reject the defaulted object, which would block removing its finalizers.
#[test]
fn does_not_default_a_terminating_object() {
    let object = json!({"metadata": {"name": "demo", "deletionTimestamp": "2026-01-01T00:00:00Z"}});
    assert_eq!(mutate(&object), None);
}

#[test]
fn leaves_invalid_values_for_the_schema_to_reject() {
    let spec = json!({
        "replicas": "",
        "groupIdentity": "Future",
        "rolloutStrategy": 3,
        "networkConfig": {"subdomainPolicy": ""},
    });
    let actual = defaulted(spec.clone());
    for (field, value) in spec.as_object().unwrap() {
        assert_eq!(actual[field], *value);
    }
}
