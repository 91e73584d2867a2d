use lws_fixtures::merged;
use serde_json::{Value, json};

use super::{default, mutate};

fn defaulted(spec: Value) -> Value {
    let mut object = json!({"spec": spec});
    default(&mut object);
    object["spec"].take()
}

#[test]
fn applies_each_default_and_adds_no_optional_field() {
    let rollout = json!({"partition": 0, "maxUnavailable": 1, "maxSurge": 0});
    let expected = json!({
        "replicas": 1,
        "groupIdentity": "Ordinal",
        "groupReplacementPolicy": "PostTermination",
        "podTerminationPolicy": "Sequential",
        "networkConfig": {"subdomainPolicy": "Shared"},
        "rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": rollout},
        "leaderWorkerTemplate": {"restartPolicy": "RecreateGroupOnPodRestart"},
    });
    for unset in [
        json!({}),
        json!({"leaderWorkerTemplate": {"restartPolicy": ""}}),
        json!({"groupReplacementPolicy": ""}),
        json!({"podTerminationPolicy": ""}),
        json!({"rolloutStrategy": {}}),
        json!({"networkConfig": {}}),
        json!({"networkConfig": {"subdomainPolicy": null}}),
    ] {
        let spec = merged(unset.clone(), json!({"leaderWorkerTemplate": {}}));
        assert_eq!(defaulted(spec), expected, "{unset}");
    }
}

#[test]
fn keeps_explicit_values() {
    let surge = json!({"rollingUpdateConfiguration": {"maxSurge": 2}});
    let expected = merged(surge.clone(), json!({"type": "RollingUpdate"}));
    let actual = defaulted(json!({"rolloutStrategy": surge}));
    assert_eq!(actual["rolloutStrategy"], expected);
    for (field, value) in [
        ("replicas", json!(0)),
        ("podTerminationPolicy", json!("Parallel")),
        ("rolloutStrategy", json!({"type": "Other"})),
        (
            "networkConfig",
            json!({"subdomainPolicy": "UniquePerReplica"}),
        ),
    ] {
        assert_eq!(defaulted(json!({field: value}))[field], value);
    }
}

#[test]
fn completes_the_backoff_and_renames_the_deprecated_restart_policy() {
    let backoff = |base: i32| json!({"baseSeconds": base, "capSeconds": 300});
    for (field, value, expected) in [
        ("restartBackoff", json!({}), backoff(10)),
        ("restartBackoff", json!({"baseSeconds": 20}), backoff(20)),
        ("restartPolicy", json!("Default"), json!("None")),
    ] {
        let actual = defaulted(json!({"leaderWorkerTemplate": {field: value}}));
        assert_eq!(actual["leaderWorkerTemplate"][field], expected);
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
