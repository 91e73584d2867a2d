//! Exclusive placement (one topology domain per group), and templates whose group cannot start.

use lws_api::names::annotation::{self, EXCLUSIVE_TOPOLOGY};
use lws_fixtures::native;
use serde_json::{Value, json};

use super::{create, create_in, lws, spec, template, update, validate};

fn exclusive(key: &str) -> Value {
    json!({"type": "ExclusiveTopology", "topology": key})
}

#[test]
fn placement_keys_must_be_valid_and_consistent() {
    let subgroup = |key| json!({"subGroup": exclusive(key)});
    let annotation_path = format!("metadata.annotations[{EXCLUSIVE_TOPOLOGY}]");
    for (policy, annotated, denied) in [
        (exclusive("rack"), "", None),
        (exclusive("rack"), "rack", None),
        (json!({"type": "None"}), "rack", None),
        (subgroup("host"), "rack", None),
        (exclusive("a b"), "", Some("spec.placementPolicy.topology")),
        (
            exclusive("rack"),
            "zone",
            Some("spec.placementPolicy.topology"),
        ),
        (
            subgroup("rack"),
            "rack",
            Some("spec.placementPolicy.subGroup.topology"),
        ),
        (Value::Null, "a b", Some(annotation_path.as_str())),
    ] {
        let manifest = lws(json!({
            "metadata": {"annotations": {EXCLUSIVE_TOPOLOGY: annotated}},
            "spec": {"placementPolicy": policy, "leaderWorkerTemplate": {"subGroupPolicy": {"subGroupSize": 1}}},
        }));
        let expected = denied.map(|path| format!("{path}: Invalid value"));
        assert_eq!(
            create(&manifest),
            expected.as_slice(),
            "{policy} {annotated}"
        );
        assert!(validate(&manifest, None, &native()).warnings().is_empty());
    }
    assert_eq!(
        create(&spec(json!({"placementPolicy": subgroup("host")}))),
        ["spec.placementPolicy.subGroup: Invalid value"]
    );
}

#[test]
fn placement_field_conflicts_with_gangs_and_kueue_topology() {
    let gang = json!({"replica": {"schedulingPolicy": {"gang": {}}}});
    let manifest = spec(json!({"placementPolicy": exclusive("rack"), "scheduling": gang}));
    assert_eq!(
        create_in(&manifest, &native()),
        ["spec.scheduling: Forbidden"]
    );
    let key = "kueue.x-k8s.io/podset-required-topology";
    let mut manifest =
        template(json!({"workerTemplate": {"metadata": {"annotations": {key: "rack"}}}}));
    manifest["spec"]["placementPolicy"] = exclusive("rack");
    assert!(validate(&manifest, None, &native()).warnings()[0].contains(key));
}

#[test]
fn templates_with_invalid_annotations_or_hostname_are_denied_unless_stored() {
    let annotated = |key: &'static str, value: &str| {
        (
            "Ordinal",
            json!({"metadata": {"annotations": {key: value}}}),
            key,
        )
    };
    for (identity, pod, path) in [
        (
            "Hash",
            json!({"spec": {"hostname": "h"}}),
            "spec.groupIdentity",
        ),
        annotated(annotation::LEADER_NAME, "x"),
        annotated(annotation::GROUP_IDENTITY, "Hash"),
        annotated(annotation::SUBGROUP_SIZE, "0"),
        annotated(annotation::WORKLOAD_AWARE_SCHEDULING, "replica"),
        annotated(EXCLUSIVE_TOPOLOGY, "a b"),
    ] {
        for name in ["leaderTemplate", "workerTemplate"] {
            let manifest =
                spec(json!({"groupIdentity": identity, "leaderWorkerTemplate": {name: pod}}));
            let actual = create(&manifest);
            assert!(
                actual.len() == 1 && actual[0].contains(path),
                "{path}: {actual:?}"
            );
            let mut scaled = manifest.clone();
            scaled["spec"]["replicas"] = 0.into();
            assert!(update(&manifest, &scaled).is_empty(), "{path}");
        }
    }
}

#[test]
fn oversized_templates_are_denied_unless_they_are_stored_and_do_not_grow() {
    let with = |count: usize, replicas: i32| {
        let pod = json!({"spec": {"tolerations": vec![json!({"key": "a"}); count]}});
        spec(json!({"replicas": replicas, "leaderWorkerTemplate": {"workerTemplate": pod}}))
    };
    let denied = ["spec.leaderWorkerTemplate: Forbidden"];
    assert!(create(&with(7000, 1)).is_empty());
    assert_eq!(create(&with(8000, 1)), denied);
    assert!(update(&with(8000, 1), &with(8000, 2)).is_empty());
    assert_eq!(update(&with(8000, 1), &with(8001, 1)), denied);
}
