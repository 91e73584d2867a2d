//! Warnings about keys that resemble one that the controllers use.

use lws_fixtures::{merged, native};
use serde_json::{Value, json};

use super::{lws, template, validate};

const KEY: &str = "leaderworkerset.x-k8s.io/group-ready";

fn warnings(new: &Value, old: Option<&Value>) -> Vec<String> {
    validate(new, old, &native()).warnings().to_vec()
}

#[test]
fn similar_domains_warn_and_name_the_right_one() {
    let of_lws = Some("leaderworkerset.sigs.k8s.io/a");
    let of_ds = Some("disaggregatedset.x-k8s.io/a");
    for (domain, expected) in [
        ("leaderworkerset.x-k8s.io", of_lws),
        ("leaderworkersets.sigs.k8s.io", of_lws),
        ("leaderworkerset.sigs.k8.io", of_lws),
        ("leaderworkerset.kubernetes.io", of_lws),
        ("LeaderWorkerSet.sigs.k8s.io", of_lws),
        ("lws.sigs.k8s.io", of_lws),
        ("disaggregatedset.sigs.k8s.io", of_ds),
        ("disagregatedset.x-k8s.io", of_ds),
        ("leaderworkerset.sigs.k8s.io", None),
        ("disaggregatedset.x-k8s.io", None),
        ("leaderworkerset.example.com", None),
        ("jobset.sigs.k8s.io", None),
        ("aws.k8s.io", None),
    ] {
        let key = format!("{domain}/a");
        let object = lws(json!({"metadata": {"annotations": {key: "b"}}}));
        match (warnings(&object, None).as_slice(), expected) {
            ([], None) => {}
            ([warning], Some(key)) if warning.contains(key) => {}
            (warnings, _) => panic!("{domain}: {warnings:?}"),
        }
    }
}

#[test]
fn similar_names_warn_and_name_the_right_key() {
    let of_lws = |name| format!("leaderworkerset.sigs.k8s.io/{name}");
    let of_ds = |name| format!("disaggregatedset.x-k8s.io/{name}");
    for (key, expected) in [
        (of_lws("groupReady"), Some(of_lws("group-ready"))),
        (of_lws("worker_index"), Some(of_lws("worker-index"))),
        (of_lws("pause"), Some(of_lws("paused"))),
        (of_ds("pause"), Some(of_ds("paused"))),
        ("lws.k8s.io/pause".to_owned(), Some(of_lws("paused"))),
        (
            of_ds("exclusive-topology"),
            Some(of_lws("exclusive-topology")),
        ),
        (of_lws("group-unready"), None),
        (of_lws("role"), None),
        (of_ds("name"), None),
        ("example.com/pause".to_owned(), None),
    ] {
        let object = lws(json!({"metadata": {"annotations": {&key: "b"}}}));
        match (warnings(&object, None).as_slice(), expected) {
            ([], None) => {}
            ([warning], Some(key)) if warning.ends_with(&format!("{key}?")) => {}
            (warnings, _) => panic!("{key}: {warnings:?}"),
        }
    }
}

#[test]
fn similar_domain_warns_wherever_a_template_has_a_key() {
    let field = json!({"fieldRef": {"fieldPath": format!("metadata.labels['{KEY}']")}});
    let container = json!({"name": "c", "env": [{"name": "A", "valueFrom": field}]});
    for (pod, path) in [
        (
            json!({"metadata": {"labels": {KEY: "a"}}}),
            "metadata.labels",
        ),
        (
            json!({"metadata": {"annotations": {KEY: "a"}}}),
            "metadata.annotations",
        ),
        (
            json!({"spec": {"readinessGates": [{"conditionType": KEY}]}}),
            "spec.readinessGates[0].conditionType",
        ),
        (
            json!({"spec": {"schedulingGates": [{"name": KEY}]}}),
            "spec.schedulingGates[0].name",
        ),
        (
            json!({"spec": {"topologySpreadConstraints": [{"matchLabelKeys": [KEY]}]}}),
            "spec.topologySpreadConstraints[0].matchLabelKeys[0]",
        ),
        (
            json!({"spec": {"containers": [container]}}),
            "spec.containers[0].env[0].valueFrom.fieldRef.fieldPath",
        ),
    ] {
        for name in ["leaderTemplate", "workerTemplate"] {
            let found = warnings(&template(json!({name: pod})), None);
            let path = format!("spec.leaderWorkerTemplate.{name}.{path}: ");
            assert!(found.len() == 1 && found[0].starts_with(&path), "{found:?}");
        }
    }
}

#[test]
fn api_version_in_a_value_does_not_warn() {
    let env = json!([{"name": "API", "value": "leaderworkerset.x-k8s.io/v1"}]);
    let pod = json!({"spec": {"containers": [{"name": "c", "env": env}]}});
    assert!(warnings(&template(json!({"workerTemplate": pod})), None).is_empty());
}

#[test]
fn stored_key_warns_again_only_when_the_spec_changes() {
    let labeled = lws(json!({"metadata": {"labels": {KEY: "a"}}}));
    let scaled = merged(labeled.clone(), json!({"spec": {"replicas": 2}}));
    assert_eq!(warnings(&labeled, Some(&lws(json!({})))).len(), 1);
    assert_eq!(warnings(&labeled, Some(&labeled)).len(), 0);
    assert_eq!(warnings(&scaled, Some(&labeled)).len(), 1);
}
