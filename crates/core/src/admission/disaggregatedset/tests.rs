//! Tests of DisaggregatedSet validation.

use lws_api::names::ds_label::SUBROLE;
use serde_json::{Value, json};

use super::*;
use crate::admission::fixture::summaries;
use crate::model::Kind;
use crate::testing::{manifest, merged, native};

/// Builds a DisaggregatedSet with the role `decode` and applies the merge patches `patch` to the
/// object and `role` to the role.
fn ds_with(patch: Value, role: Value) -> Value {
    let mut object = merged(
        manifest(Kind::DisaggregatedSet, json!({"slices": 1})),
        patch,
    );
    if object["spec"].get("roles").is_none() {
        object["spec"]["roles"] = json!([role_with("decode", role)]);
    }
    object
}

fn role_with(name: &str, patch: Value) -> Value {
    let template = json!({"size": 1, "workerTemplate": {"spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]}}});
    let mut role = json!({"name": name, "spec": {"replicas": 2, "leaderWorkerTemplate": template}});
    json_patch::merge(&mut role, &patch);
    role
}

/// Builds a DisaggregatedSet with a merge patch of its only role.
fn role(patch: Value) -> Value {
    ds_with(json!({}), patch)
}

/// Builds a DisaggregatedSet with a merge patch of the spec of its only role.
fn spec(patch: Value) -> Value {
    role(json!({"spec": patch}))
}

/// Returns the merge patch of a role that sets its replicas and its rollout limits.
fn rollout(replicas: i64, surge: Value, unavailable: Value) -> Value {
    let configuration = json!({"maxSurge": surge, "maxUnavailable": unavailable});
    json!({"spec": {"replicas": replicas, "rolloutStrategy": {"rollingUpdateConfiguration": configuration}}})
}

fn with_roles(roles: &[Value]) -> Value {
    ds_with(json!({"spec": {"roles": roles}}), json!({}))
}

/// Validates a create and summarizes the errors.
fn create(object: &Value) -> Vec<String> {
    summaries(&error_list(object))
}

fn error_list(object: &Value) -> ErrorList {
    validate(object, None, &native())
}

fn update(old: &Value, new: &Value) -> Vec<String> {
    summaries(&validate(new, Some(old), &native()))
}

/// Returns the message of the only error of a create.
fn message(object: &Value) -> String {
    let errors = error_list(object);
    assert_eq!(errors.iter().count(), 1, "{errors}");
    errors.to_string()
}

const CONFIGURATION: &str = "spec.roles[0].spec.rolloutStrategy.rollingUpdateConfiguration";

#[test]
fn requires_a_role_spec() {
    let bad = json!({"spec": null, "metadata": {"labels": {SUBROLE: "x"}}, "scaling": {"mode": "External"}});
    assert_eq!(
        message(&role(bad)),
        "spec.roles[0].spec: Required value: a role must have a LeaderWorkerSet spec"
    );
}

#[test]
fn sub_role_limits_are_validated_together_with_inherited_values() {
    let external =
        |unavailable: &str| json!({"scaling": {"mode": "External"}, "maxUnavailable": unavailable});
    for (surge, unavailable, mut sub_role, denied) in [
        (0, json!(1), json!({"replicas": 4, "maxSurge": 1}), None),
        (
            0,
            json!(1),
            json!({"replicas": 4, "maxUnavailable": 0}),
            Some("maxUnavailable"),
        ),
        (
            0,
            json!(1),
            json!({"replicas": 0, "maxUnavailable": 0}),
            None,
        ),
        (
            1,
            json!(0),
            json!({"replicas": 3, "maxUnavailable": "50%"}),
            None,
        ),
        (0, json!("25%"), json!({"replicas": 2}), None),
        (1, json!(0), json!({"maxSurge": 0}), Some("maxUnavailable")),
        (0, json!(1), json!({"maxSurge": -1}), Some("maxSurge")),
        (0, json!(1), external("10%"), None),
        (0, json!(1), external("0%"), Some("maxUnavailable")),
    ] {
        sub_role["name"] = json!("long");
        let mut patch = rollout(1, json!(surge), unavailable);
        patch["subRoles"] = json!([sub_role, {"name": "short", "replicas": 2}]);
        let errors = error_list(&role(patch));
        let paths: Vec<_> = errors.iter().map(|error| error.path.clone()).collect();
        let expected = denied.map(|field| format!("spec.roles[0].subRoles[0].{field}"));
        assert_eq!(paths, Vec::from_iter(expected), "{sub_role}");
    }
}

#[test]
fn denies_unknown_rollout_type() {
    let with = |kind: Value| spec(json!({"rolloutStrategy": {"type": kind}}));
    assert_eq!(
        message(&with(json!("OnDelete"))),
        "spec.roles[0].spec.rolloutStrategy.type: Unsupported value: \"OnDelete\": supported values: \"RollingUpdate\""
    );
    for kind in [json!("RollingUpdate"), json!(""), json!(null)] {
        assert!(create(&with(kind)).is_empty());
    }
}

#[test]
fn denies_nonzero_partition() {
    let with = |partition: Value| {
        spec(
            json!({"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": partition, "maxUnavailable": 1}}}),
        )
    };
    assert_eq!(
        message(&with(json!(1))),
        format!(
            "{CONFIGURATION}.partition: Forbidden: a DisaggregatedSet manages the rollout of its roles"
        )
    );
    for partition in [json!(0), json!(null)] {
        assert!(create(&with(partition)).is_empty());
    }
}

#[test]
fn validates_rollout_limits() {
    let surge = format!("{CONFIGURATION}.maxSurge: Invalid value");
    let unavailable = format!("{CONFIGURATION}.maxUnavailable: Invalid value");
    for (replicas, with_surge, with_unavailable, expected) in [
        (2, json!(0), json!(0), vec![&unavailable]),
        (2, json!("0%"), json!("0%"), vec![&unavailable]),
        (2, json!(0), json!("25%"), vec![&unavailable]),
        (4, json!(0), json!("25%"), vec![]),
        (0, json!(0), json!(0), vec![]),
        (0, json!(0), json!("abc"), vec![&unavailable]),
        (2, json!(0), json!(1), vec![]),
        (2, json!(1), json!("110%"), vec![&unavailable]),
        (2, json!("abc"), json!(-1), vec![&unavailable, &surge]),
        (2, json!("1"), json!(1), vec![&surge]),
        (2, json!(2_147_483_648_u64), json!(1), vec![&surge]),
        (2, json!("100%"), json!(0), vec![]),
    ] {
        let patch = rollout(replicas, with_surge, with_unavailable);
        let expected: Vec<String> = expected.into_iter().cloned().collect();
        assert_eq!(create(&role(patch.clone())), expected, "{patch}");
    }
    let both_zero = format!("{unavailable}: 0: must not be 0 when `maxSurge` is 0");
    let malformed = format!(r#"{surge}: "1": must be an integer or a percentage such as "25%""#);
    let too_high = format!(r#"{unavailable}: "110%": must not be greater than 100%"#);
    let negative = format!("{unavailable}: -1: must not be negative");
    for (surge, unavailable, expected) in [
        (json!(0), json!(0), both_zero),
        (json!("1"), json!(1), malformed),
        (json!(1), json!("110%"), too_high),
        (json!(1), json!(-1), negative),
    ] {
        assert_eq!(message(&role(rollout(2, surge, unavailable))), expected);
    }
}

#[test]
fn external_role_denies_only_literal_zero_limits() {
    let external = |surge: Value, unavailable: Value| {
        let mut role = rollout(1, surge, unavailable);
        role["scaling"] = json!({"mode": "External"});
        create(&self::role(role))
    };
    assert!(external(json!(0), json!("25%")).is_empty());
    assert_eq!(external(json!(0), json!(0)).len(), 1);
    assert_eq!(external(json!("0%"), json!(0)).len(), 1);
}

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

fn external_sub_role(name: &str) -> Value {
    sub_roles(json!([{"name": name, "scaling": {"mode": "External"}}]))
}

fn sub_roles(list: Value) -> Value {
    json!({"subRoles": list})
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
fn denies_long_or_colliding_scaler_names() {
    let external = json!({"scaling": {"mode": "External"}});
    let collision = with_roles(&[
        role_with("a-b", external.clone()),
        role_with("a", external_sub_role("b")),
    ]);
    assert_eq!(
        message(&collision),
        "spec.roles[1].subRoles[0].name: Invalid value: \"b\": scaler name demo-a-b is already used by another role"
    );
    let reversed = with_roles(&[
        role_with("a", external_sub_role("b")),
        role_with("a-b", external.clone()),
    ]);
    assert_eq!(
        message(&reversed),
        "spec.roles[1].name: Invalid value: \"a-b\": scaler name demo-a-b is already used by another role"
    );
    let long = "x".repeat(250);
    let too_long = ds_with(json!({"metadata": {"name": long}}), external);
    assert_eq!(
        create(&too_long),
        [
            "metadata.name: Invalid value",
            "spec.roles[0].name: Invalid value",
            "spec.roles[0].name: Invalid value"
        ]
    );
    let actual = error_list(&too_long).to_string();
    assert!(
        actual.contains("scaler name would have 257 characters, the maximum is 253"),
        "{actual}"
    );
    let with_sub_role = ds_with(
        json!({"metadata": {"name": "x".repeat(250)}}),
        external_sub_role("a"),
    );
    assert_eq!(
        create(&with_sub_role)[1],
        "spec.roles[0].subRoles[0].name: Invalid value"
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

/// `length` is that of the longest generated name. `allowed` is the limit that a denial states.
#[test]
fn limits_the_length_of_generated_names() {
    let hash = |size: i64| json!({"groupIdentity": "Hash", "leaderWorkerTemplate": {"size": size}});
    for (ds_length, role_length, slices, spec, length, allowed) in [
        (31, 7, 1, json!({"replicas": 1}), 63, None),
        (31, 8, 1, json!({"replicas": 1}), 64, Some(38)),
        (31, 7, 11, json!({"replicas": 1}), 64, Some(37)),
        (31, 7, 10, json!({"replicas": 1}), 63, None),
        (30, 7, 1, json!({"replicas": 11}), 63, None),
        (31, 7, 1, json!({"replicas": 11}), 64, Some(37)),
        (12, 7, 1, json!({"replicas": 1}), 44, None),
        (31, 7, 1, json!({"replicas": 0}), 63, None),
        (20, 19, 1, json!({"replicas": 1}), 64, Some(38)),
        (20, 18, 11, json!({"replicas": 1}), 64, Some(37)),
        (20, 17, 11, json!({"replicas": 1}), 63, None),
        (24, 7, 1, hash(2), 63, None),
        (25, 7, 1, hash(2), 64, Some(31)),
        (35, 7, 1, hash(1), 63, None),
        (36, 7, 1, hash(1), 64, Some(42)),
    ] {
        let role = role_with(&"r".repeat(role_length), json!({"spec": spec}));
        let mut object = with_roles(&[role]);
        object["metadata"]["name"] = "s".repeat(ds_length).into();
        object["spec"]["slices"] = json!(slices);
        if let Some(allowed) = allowed {
            let expected = format!(
                "spec.roles[0].name: Invalid value: {}: generated names would have {length} \
                 characters, the maximum is 63: the names of the DisaggregatedSet and of the role \
                 may have {allowed} characters together",
                object["spec"]["roles"][0]["name"]
            );
            assert_eq!(message(&object), expected);
        } else {
            assert!(create(&object).is_empty(), "{object}");
        }
    }
}

#[test]
fn placement_requires_a_topology_key() {
    let policy = |policy: Value| ds_with(json!({"spec": {"placementPolicy": policy}}), json!({}));
    assert_eq!(
        message(&policy(json!({"type": "ExclusiveSlice"}))),
        "spec.placementPolicy.topology: Required value: type ExclusiveSlice requires a topology key"
    );
    let empty = policy(json!({"type": "ExclusiveTopology", "topology": ""}));
    assert_eq!(create(&empty).len(), 1);
    for allowed in [
        json!({"type": "None"}),
        json!({"type": ""}),
        json!({}),
        json!({"type": "ExclusiveSlice", "topology": "rack"}),
    ] {
        assert!(create(&policy(allowed)).is_empty());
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
fn exclusive_placement_of_role_and_slice_needs_different_topology_keys() {
    let on = |key: &str| json!({"spec": {"placementPolicy": {"type": "ExclusiveTopology", "topology": key}}});
    assert!(create(&ds_with(on("zone"), on("rack"))).is_empty());
    assert_eq!(
        create(&ds_with(on("rack"), on("rack"))),
        ["spec.roles[0]: Forbidden"]
    );
}

#[test]
fn denies_exclusive_annotation_on_the_slice_topology() {
    const KEY: &str = "leaderworkerset.sigs.k8s.io/exclusive-topology";
    let annotated = json!({"metadata": {"annotations": {KEY: "rack"}}});
    let placed =
        json!({"spec": {"placementPolicy": {"type": "ExclusiveSlice", "topology": "rack"}}});
    for role in [
        annotated.clone(),
        json!({"spec": {"leaderWorkerTemplate": {"leaderTemplate": annotated}}}),
        json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": annotated}}}),
    ] {
        let actual = message(&ds_with(placed.clone(), role.clone()));
        assert_eq!(
            actual,
            format!(
                "spec.roles[0]: Forbidden: the annotation {KEY} must not use the topology key of spec.placementPolicy.type ExclusiveSlice"
            )
        );
        let disabled = json!({"spec": {"placementPolicy": {"type": "None", "topology": "rack"}}});
        assert!(create(&ds_with(disabled, role)).is_empty());
    }
    let sub = "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology";
    let worker = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"metadata": {"annotations": {sub: "rack"}}}}}});
    assert!(message(&ds_with(placed.clone(), worker)).contains(sub));
    let (plain, both) = (role(json!({})), ds_with(placed.clone(), annotated.clone()));
    assert_eq!(
        update(&role(annotated), &both),
        ["spec.roles[0]: Forbidden"]
    );
    assert_eq!(
        update(&ds_with(placed, json!({})), &both),
        ["spec.roles[0]: Forbidden"]
    );
    assert!(update(&plain, &role(json!({"spec": {"replicas": 3}}))).is_empty());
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

#[test]
fn reports_all_errors_together() {
    let object = ds_with(
        json!({"spec": {"placementPolicy": {"type": "ExclusiveSlice"}}}),
        json!({"spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 1, "maxUnavailable": 1}}}}),
    );
    let partition = format!("{CONFIGURATION}.partition: Forbidden");
    assert_eq!(
        create(&object),
        [
            partition.as_str(),
            "spec.placementPolicy.topology: Required value"
        ]
    );
}

#[test]
fn invalid_stored_object_stays_editable() {
    let broken = role(
        json!({"spec": {"leaderWorkerTemplate": {"size": 0}, "rolloutStrategy": {"type": "OnDelete"}}}),
    );
    let labeled = merged(
        broken.clone(),
        json!({"metadata": {"labels": {"a": "b"}, "finalizers": ["x/y"]}}),
    );
    assert!(update(&broken, &labeled).is_empty());
    let terminating =
        json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "spec": {"slices": 3}});
    assert!(update(&broken, &merged(broken.clone(), terminating)).is_empty());
    let scaled = merged(broken.clone(), json!({"spec": {"slices": 3}}));
    assert_eq!(
        update(&broken, &scaled),
        ["spec.roles[0].spec.rolloutStrategy.type: Unsupported value"],
        "an unchanged role is checked only against the rules of the upstream Go controller"
    );
    let metadata = role(json!({
        "spec": {"leaderWorkerTemplate": {"size": 0}, "rolloutStrategy": {"type": "OnDelete"}},
        "metadata": {"labels": {"a": "b"}},
    }));
    assert_eq!(update(&broken, &metadata).len(), 2, "the role changed");
    let mut external = rollout(0, json!(0), json!("abc"));
    external["scaling"] = json!({"mode": "External"});
    let stored = role(external);
    assert_eq!(create(&stored).len(), 1);
    let edited = merged(stored.clone(), json!({"spec": {"scalingPolicy": {}}}));
    assert!(update(&stored, &edited).is_empty());
}

#[test]
fn progress_deadline_below_the_startup_deadline_of_a_role_warns() {
    for (shared, own, expected) in [(59, None, 1), (59, Some(60), 0), (60, Some(59), 1)] {
        let policy = json!({"startupDeadlineSeconds": 60});
        let mut object =
            role(json!({"spec": {"failurePolicy": policy, "progressDeadlineSeconds": own}}));
        object["spec"]["progressDeadlineSeconds"] = json!(shared);
        assert_eq!(error_list(&object).warnings().len(), expected, "{own:?}");
    }
}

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
fn malformed_objects_do_not_panic() {
    for object in [
        json!(null),
        json!({}),
        json!({"spec": 7}),
        json!({"spec": {"roles": {}}}),
        json!({"spec": {"roles": [null, 3, {}, {"name": 5, "spec": []}]}}),
        json!({"spec": {"roles": [{"spec": {"replicas": "x", "leaderWorkerTemplate": 3}, "subRoles": [1, null]}]}}),
        json!({"spec": {"slices": "a", "placementPolicy": [], "roles": [{"name": "a", "spec": {"rolloutStrategy": 1}}]}}),
    ] {
        let _ = validate(&object, None, &native());
        let _ = validate(&object, Some(&json!({"spec": {"roles": 1}})), &native());
    }
}

#[test]
fn stops_early_at_too_many_roles() {
    let roles = vec![json!({}); 11];
    assert_eq!(create(&with_roles(&roles)), ["spec.roles: Too many"]);
    assert_eq!(
        create(&role(sub_roles(json!(vec![json!({}); 33])))),
        ["spec.roles[0].subRoles: Too many"]
    );
}

#[test]
fn reports_invalid_timing_fields_at_the_level_that_sets_them() {
    let ready = |seconds: i32| json!({"minReadySeconds": seconds});
    let deadline = |seconds: i32| json!({"progressDeadlineSeconds": seconds});
    let history = json!({"revisionHistoryLimit": -1});
    for (shared, own, path) in [
        (ready(30), deadline(31), None),
        (ready(-1), json!({}), Some("minReadySeconds")),
        (deadline(0), json!({}), Some("progressDeadlineSeconds")),
        (
            ready(30),
            deadline(30),
            Some("roles[0].spec.progressDeadlineSeconds"),
        ),
        (
            deadline(30),
            ready(30),
            Some("roles[0].spec.minReadySeconds"),
        ),
        (
            json!({}),
            history,
            Some("roles[0].spec.revisionHistoryLimit"),
        ),
    ] {
        let object = ds_with(json!({"spec": shared}), json!({"spec": own}));
        let expected = path.map(|path| format!("spec.{path}: Invalid value"));
        assert_eq!(create(&object), Vec::from_iter(expected));
    }
}

#[test]
fn max_concurrent_slice_updates_must_be_a_positive_number_or_percentage() {
    let errors = |value: &Value| {
        let spec = json!({"spec": {"maxConcurrentSliceUpdates": value}});
        create(&ds_with(spec, json!({})))
    };
    for valid in [json!(1), json!(200), json!("1%"), json!("100%")] {
        assert!(errors(&valid).is_empty(), "{valid}");
    }
    for invalid in [json!(0), json!(-1), json!("0%"), json!("101%"), json!("1")] {
        let expected = ["spec.maxConcurrentSliceUpdates: Invalid value"];
        assert_eq!(errors(&invalid), expected, "{invalid}");
    }
}

#[test]
fn paused_annotation_must_be_true_or_false_unless_it_is_stored() {
    let paused = |value: &str| {
        let annotations = json!({lws_api::names::ds_annotation::PAUSED: value});
        ds_with(json!({"metadata": {"annotations": annotations}}), json!({}))
    };
    assert!(update(&paused("false"), &paused("true")).is_empty());
    assert_eq!(update(&paused("false"), &paused("yes")).len(), 1);
    assert!(update(&paused("yes"), &paused("yes")).is_empty());
}

#[test]
fn role_cannot_be_paused() {
    use lws_api::names::{annotation, ds_annotation};

    for key in [annotation::PAUSED, ds_annotation::PAUSED] {
        let paused = role(json!({"metadata": {"annotations": {key: "true"}}}));
        let expected = format!("spec.roles[0].metadata.annotations[{key}]: Forbidden");
        assert_eq!(create(&paused), [expected]);
    }
}

#[test]
fn size_limit_of_templates_applies_to_all_roles_together() {
    let pod = json!({"spec": {"tolerations": vec![json!({"key": "a"}); 4000]}});
    let large = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": pod}}});
    let roles = ["a", "b"].map(|name| role_with(name, large.clone()));
    assert!(create(&with_roles(&roles[..1])).is_empty());
    assert_eq!(create(&with_roles(&roles)), ["spec.roles: Forbidden"]);
}

/// Builds an `External` role whose container has this image.
fn external(name: &str, image: &str) -> Value {
    let pod = json!({"spec": {"containers": [{"name": "c", "image": image}]}});
    let spec = json!({"replicas": 1, "leaderWorkerTemplate": {"workerTemplate": pod}});
    role_with(name, json!({"scaling": {"mode": "External"}, "spec": spec}))
}

/// Asserts that a request is allowed with exactly one warning, which contains `text`.
#[track_caller]
fn assert_warns(new: &Value, old: Option<&Value>, text: &str) {
    let errors = validate(new, old, &native());
    assert!(errors.is_empty(), "{errors}");
    let warnings = errors.warnings();
    assert!(
        warnings.len() == 1 && warnings[0].contains(text),
        "{warnings:?}"
    );
}

#[test]
fn denies_a_rename_that_could_inherit_from_several_scalers() {
    let old = with_roles(&[external("a", "1"), external("b", "2")]);
    let renamed = |x, y| with_roles(&[external("x", x), external("y", y)]);
    assert!(update(&old, &renamed("2", "1")).is_empty());
    assert!(update(&old, &renamed("3", "2")).is_empty());
    assert_eq!(
        update(&old, &renamed("3", "4")),
        [
            "spec.roles[0].name: Forbidden",
            "spec.roles[1].name: Forbidden"
        ]
    );
    let with_static = with_roles(&[external("a", "1"), role_with("b", json!({}))]);
    assert!(update(&with_static, &renamed("3", "4")).is_empty());

    let sub_roles = |names: &[&str]| {
        let sub_role = |name| json!({"name": name, "scaling": {"mode": "External"}});
        role(json!({"subRoles": names.iter().map(sub_role).collect::<Vec<_>>()}))
    };
    let old = sub_roles(&["a", "b"]);
    assert!(update(&old, &sub_roles(&["x", "b"])).is_empty());
    assert_eq!(
        update(&old, &sub_roles(&["x"])),
        ["spec.roles[0].subRoles[0].name: Forbidden"]
    );
}

#[test]
fn warns_if_an_update_drops_an_autoscaled_count() {
    let old = with_roles(&[external("a", "1"), external("b", "2")]);
    let shifted = with_roles(&[external("b", "1"), external("c", "2")]);
    assert_warns(&shifted, Some(&old), "takes over the containers of role a");
    let fixed = with_roles(&[external("a", "1"), role_with("b", json!({}))]);
    assert_warns(&fixed, Some(&old), "changes to 2 replicas");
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
fn warns_if_min_available_keeps_a_slice_from_moving() {
    let placement = json!({"type": "ExclusiveSlice", "topology": "rack"});
    for (policy, warnings) in [
        (json!({"minAvailable": 3}), 1),
        (json!({"minAvailable": 2}), 0),
        (json!({"maxUnavailable": 1}), 0),
    ] {
        let ds = ds_with(
            json!({"spec": {"slices": 2, "placementPolicy": placement}}),
            json!({"spec": {"disruptionPolicy": policy}}),
        );
        assert_eq!(error_list(&ds).warnings().len(), warnings, "{policy}");
    }
}

#[test]
fn denies_a_gang_whose_subgroups_could_leave_their_slice_unless_it_is_stored() {
    let placed =
        json!({"spec": {"placementPolicy": {"type": "ExclusiveSlice", "topology": "zone"}}});
    let ds = |scheduling: Value, replicas: i32| {
        let spec = json!({
            "replicas": replicas,
            "scheduling": scheduling,
            "placementPolicy": {"subGroup": {"type": "ExclusiveTopology", "topology": "rack"}},
            "leaderWorkerTemplate": {"size": 4, "subGroupPolicy": {"subGroupSize": 2}},
        });
        ds_with(placed.clone(), json!({"spec": spec}))
    };
    let (plain, gang) = (ds(Value::Null, 1), ds(json!({}), 1));
    assert!(create(&plain).is_empty());
    assert_eq!(create(&gang), ["spec.roles[0].spec.scheduling: Forbidden"]);
    assert_eq!(update(&plain, &gang), create(&gang));
    assert_warns(&ds(json!({}), 2), Some(&gang), "could leave");
}

#[test]
fn warns_if_a_rollout_splits_or_merges_roles() {
    let roles = |names: &str| {
        with_roles(&Vec::from_iter(
            names.split(' ').map(|name| role_with(name, json!({}))),
        ))
    };
    let divided = |names: &str, size: i32| {
        let list = Vec::from_iter(names.split(' ').map(|name| json!({"name": name})));
        role(json!({"subRoles": list, "spec": {"leaderWorkerTemplate": {"size": size}}}))
    };
    for (old, new, expected) in [
        (roles("a"), roles("x y"), true),
        (roles("a b"), roles("x"), true),
        (roles("a b"), roles("x y"), false),
        (roles("a"), roles("a b"), false),
        (roles("a b"), roles("a"), false),
        (divided("a", 1), divided("x y", 2), true),
        (divided("a", 1), divided("x y", 1), false),
    ] {
        let errors = validate(&new, Some(&old), &native());
        let warns = errors
            .warnings()
            .iter()
            .any(|it| it.contains("can cost capacity"));
        assert_eq!(warns, expected, "{old} {new}");
    }
}

#[test]
fn policy_that_can_stop_the_unready_groups_of_a_role_warns_when_it_is_added() {
    let groups = json!({"spec": {"leaderWorkerTemplate": {"size": 2}}});
    let policy = merged(groups.clone(), json!({"spec": {"disruptionPolicy": {}}}));
    let [mut old, new] = [groups, policy]
        .map(|role| with_roles(&["prefill", "decode"].map(|name| role_with(name, role.clone()))));
    old["status"] = json!({"roleStatuses": [
        {"name": "prefill", "replicas": 2, "readyReplicas": 2},
        {"name": "decode", "replicas": 2},
    ]});
    let result = validate(&new, Some(&old), &native());
    assert_eq!(result.warnings().len(), 1, "{:?}", result.warnings());
    assert!(result.warnings()[0].starts_with("role decode: 2 of 2 groups are not ready"));
}
