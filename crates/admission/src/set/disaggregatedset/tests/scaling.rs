//! Sub-roles and external scaling.

use lws_api::names::ds_label::SUBROLE;
use serde_json::json;

use super::{create, ds_with, external_sub_role, message, role, role_with, sub_roles, with_roles};

#[test]
fn denies_the_sub_role_label() {
    let labels = json!({"metadata": {"labels": {SUBROLE: "x"}}});
    let object = role(json!({
        "metadata": labels["metadata"],
        "spec": {"leaderWorkerTemplate": {"workerTemplate": labels, "leaderTemplate": labels}},
    }));
    let expected = [
        "",
        ".spec.leaderWorkerTemplate.workerTemplate",
        ".spec.leaderWorkerTemplate.leaderTemplate",
    ]
    .map(|path| format!("spec.roles[0]{path}.metadata.labels[{SUBROLE}]: Forbidden"));
    assert_eq!(create(&object), expected);
    let one = message(&role(json!({"metadata": labels["metadata"]})));
    assert_eq!(
        one,
        "spec.roles[0].metadata.labels[disaggregatedset.x-k8s.io/subrole]: Forbidden: is set by the controller on pods"
    );
}

#[test]
fn denies_scaling_on_a_role_with_sub_roles() {
    let mut patch = sub_roles(json!([{"name": "a"}]));
    patch["scaling"] = json!({"mode": "Static"});
    assert_eq!(
        message(&role(patch)),
        "spec.roles[0].scaling: Forbidden: must not be set together with subRoles"
    );
}

#[test]
fn denies_the_wait_for_a_replacement_with_sub_roles() {
    let mut patch = json!({"spec": {"disruptionPolicy": {"waitForReplacementSeconds": 600}}});
    assert!(create(&role(patch.clone())).is_empty());
    patch["subRoles"] = json!([{"name": "a"}]);
    assert_eq!(
        create(&role(patch)),
        ["spec.roles[0].spec.disruptionPolicy.waitForReplacementSeconds: Forbidden"]
    );
}

#[test]
fn limits_the_total_replicas_of_sub_roles() {
    let with_replicas = |replicas: i64| {
        role(sub_roles(
            json!([{"name": "a", "replicas": replicas}, {"name": "b"}]),
        ))
    };
    assert_eq!(
        message(&with_replicas(1_000_000)),
        "spec.roles[0].subRoles: Invalid value: 1000001: must not have more than 1000000 replicas in total"
    );
    let external = json!([{"name": "a", "replicas": 999_999}, {"name": "b"}, {"name": "c", "scaling": {"mode": "External"}}]);
    assert!(
        create(&role(sub_roles(external)))
            .iter()
            .all(|error| !error.contains("subRoles"))
    );
}

#[test]
fn denies_multiple_slices_with_external_scaling() {
    let external = json!({"scaling": {"mode": "External"}});
    let with_sub_role = external_sub_role("a");
    for role in [external.clone(), with_sub_role] {
        let actual = message(&ds_with(json!({"spec": {"slices": 2}}), role));
        assert_eq!(
            actual,
            "spec.slices: Forbidden: spec.slices > 1 is not supported while a role has scaling.mode External; set slices to 1 or make the role Static"
        );
    }
    assert!(create(&ds_with(json!({"spec": {"slices": 1}}), external)).is_empty());
    assert!(create(&ds_with(json!({"spec": {"slices": 2}}), json!({}))).is_empty());
}

#[test]
fn accepts_sub_roles_with_hash_identity() {
    let mut patch = sub_roles(json!([{"name": "a"}]));
    patch["spec"] = json!({"groupIdentity": "Hash"});
    assert!(create(&role(patch)).is_empty());
}

#[test]
fn accepts_any_mix_of_static_and_external_roles() {
    let external = json!({"scaling": {"mode": "External"}, "spec": {"replicas": 1}});
    for other in [json!({}), external.clone()] {
        let roles = [role_with("a", external.clone()), role_with("b", other)];
        assert!(create(&with_roles(&roles)).is_empty());
    }
}
