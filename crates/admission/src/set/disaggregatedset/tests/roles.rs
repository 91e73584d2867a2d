//! The LeaderWorkerSet rules that apply to each role.

use lws_api::names::ds_label::SUBROLE;
use lws_model::Capabilities;
use serde_json::{Value, json};

use super::{
    create, ds_with, message, role, role_with, spec, sub_roles, update, validate, with_roles,
};
use crate::fixture::summaries;

#[test]
fn requires_a_role_spec() {
    let bad = json!({"spec": null, "metadata": {"labels": {SUBROLE: "x"}}, "scaling": {"mode": "External"}});
    assert_eq!(
        message(&role(bad)),
        "spec.roles[0].spec: Required value: a role must have a LeaderWorkerSet spec"
    );
}

#[test]
fn applies_leaderworkerset_rules_to_roles() {
    let template = |patch: Value| spec(json!({"leaderWorkerTemplate": patch}));
    let at = |path: &str| format!("spec.roles[0].spec.{path}");
    for (object, expected) in [
        (template(json!({"size": 4, "subGroupPolicy": {"subGroupSize": 3}})), vec![]),
        (
            template(json!({"size": 4, "subGroupPolicy": {"subGroupSize": 5}})),
            vec![
                at("leaderWorkerTemplate.subGroupPolicy.subGroupSize: Invalid value"),
                at("leaderWorkerTemplate.subGroupPolicy.subGroupSize: Invalid value"),
            ],
        ),
        (
            template(json!({"subGroupPolicy": {}})),
            vec![at("leaderWorkerTemplate.subGroupPolicy.subGroupSize: Required value")],
        ),
        (template(json!({"size": 0})), vec![at("leaderWorkerTemplate.size: Invalid value")]),
        (template(json!({"size": 2_000_000_000})), vec![at("replicas: Invalid value")]),
        (spec(json!({"replicas": -1})), vec![at("replicas: Invalid value")]),
        (
            template(json!({"restartPolicy": "None", "maxGroupRestarts": 1})),
            vec![at("leaderWorkerTemplate.maxGroupRestarts: Invalid value")],
        ),
        (
            template(json!({"restartBackoff": {"baseSeconds": 600, "capSeconds": 300}})),
            vec![at("leaderWorkerTemplate.restartBackoff.baseSeconds: Invalid value")],
        ),
        (
            spec(json!({"capacityPolicy": {"schedulingDeadlineSeconds": -1}})),
            vec![at("capacityPolicy.schedulingDeadlineSeconds: Invalid value")],
        ),
        (
            spec(json!({"groupReplacementPolicy": "Immediate"})),
            vec![at("groupReplacementPolicy: Invalid value")],
        ),
        (
            spec(json!({"podTerminationPolicy": "Never"})),
            vec![at("podTerminationPolicy: Unsupported value")],
        ),
        (
            role(json!({"metadata": {"annotations": {"leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology": "rack"}}})),
            vec!["spec.roles[0].metadata.annotations.leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology: Invalid value".to_owned()],
        ),
    ] {
        assert_eq!(create(&object), expected, "{object}");
    }
}

#[test]
fn feature_gate_is_required_only_when_a_role_adds_scheduling() {
    let stored = spec(json!({"scheduling": {}}));
    let resized = spec(json!({"scheduling": {}, "leaderWorkerTemplate": {"size": 2}}));
    let disabled = Capabilities::default();
    assert_eq!(
        summaries(&validate(&stored, None, &disabled)),
        ["spec.roles[0].spec.scheduling: Forbidden"]
    );
    assert!(validate(&resized, Some(&stored), &disabled).is_empty());
    assert!(create(&stored).is_empty());
}

#[test]
fn leaderworkerset_rules_skip_unchanged_roles() {
    for (patch, expected) in [
        (
            json!({"scheduling": {}, "startupPolicy": "LeaderReady"}),
            "scheduling: Forbidden",
        ),
        (
            json!({"scheduling": {"schedulingPolicy": {"basic": {}}, "replica": {}}}),
            "scheduling: Invalid value",
        ),
        (
            json!({"groupIdentity": "Hash", "leaderWorkerTemplate": {"volumeClaimTemplates": [{}]}}),
            "groupIdentity: Invalid value",
        ),
    ] {
        let stored = spec(patch);
        assert_eq!(create(&stored), [format!("spec.roles[0].spec.{expected}")]);
        let mut sliced = stored.clone();
        sliced["spec"]["slices"] = 2.into();
        assert!(update(&stored, &sliced).is_empty(), "{expected}");
    }
}

#[test]
fn role_whose_lws_cannot_be_created_is_denied_but_can_be_scaled_to_zero() {
    let placed =
        json!({"spec": {"placementPolicy": {"type": "ExclusiveSlice", "topology": "a b"}}});
    let hostname = json!({"workerTemplate": {"spec": {"hostname": "h"}}});
    for (object, path) in [
        (
            ds_with(json!({"metadata": {"name": "70b"}}), json!({})),
            "metadata.name",
        ),
        (ds_with(placed, json!({})), "spec.placementPolicy.topology"),
        (
            role(json!({"metadata": {"labels": {"a": "b c"}}})),
            "spec.roles[0].metadata.labels",
        ),
        (
            role(json!({"metadata": {"annotations": {"a b": ""}}})),
            "spec.roles[0].metadata.annotations",
        ),
        (
            spec(json!({"groupIdentity": "Hash", "leaderWorkerTemplate": hostname})),
            "spec.roles[0].spec.groupIdentity",
        ),
        (
            spec(json!({"groupReplacementPolicy": "Immediate"})),
            "spec.roles[0].spec.groupReplacementPolicy",
        ),
    ] {
        assert_eq!(create(&object), [format!("{path}: Invalid value")]);
        let mut stopped = object.clone();
        stopped["spec"]["roles"][0]["spec"]["replicas"] = 0.into();
        assert!(update(&object, &stopped).is_empty(), "{path}");
    }
    let mut large = sub_roles(json!([{"name": "a", "replicas": 1_000_000}]));
    large["spec"] = json!({"leaderWorkerTemplate": {"size": 3000}});
    assert!(create(&role(large)).contains(&"spec.roles[0].subRoles: Invalid value".to_owned()));
}

#[test]
fn size_limit_of_templates_applies_to_all_roles_together() {
    let pod = json!({"spec": {"tolerations": vec![json!({"key": "a"}); 4000]}});
    let large = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": pod}}});
    let roles = ["a", "b"].map(|name| role_with(name, large.clone()));
    assert!(create(&with_roles(&roles[..1])).is_empty());
    assert_eq!(create(&with_roles(&roles)), ["spec.roles: Forbidden"]);
}
