//! Limits, enums, defaults and required fields of the CRDs of LeaderWorkerSet (LWS),
//! DisaggregatedSet (DS) and its role scaler.

use super::*;

/// Fields without limits here are validated by the webhook.
#[test]
fn lws_fields_have_limits_and_defaults() {
    let schema = schema(LWS);
    for (path, expected) in [
        (
            "spec.replicas",
            json!({"type": "integer", "format": "int32", "default": 1, "minimum": 0, "maximum": 1_000_000}),
        ),
        (
            "spec.startupPolicy",
            json!({"type": "string", "default": "LeaderCreated", "enum": ["LeaderCreated", "LeaderReady"]}),
        ),
        (
            "spec.groupIdentity",
            json!({"type": "string", "default": "Ordinal", "enum": ["Ordinal", "Hash"]}),
        ),
        (
            "spec.groupReplacementPolicy",
            json!({"type": "string", "default": "PostTermination", "enum": ["Immediate", "PostTermination"]}),
        ),
        (
            "spec.podTerminationPolicy",
            json!({"type": "string", "default": "Sequential", "enum": ["Sequential", "Parallel"]}),
        ),
        (
            "spec.networkConfig.subdomainPolicy",
            json!({"type": "string", "enum": ["Shared", "UniquePerReplica"]}),
        ),
        (
            "spec.rolloutStrategy.type",
            json!({"type": "string", "default": "RollingUpdate", "enum": ["RollingUpdate"]}),
        ),
        (
            "spec.rolloutStrategy.rollingUpdateConfiguration.partition",
            json!({"type": "integer", "format": "int32", "default": 0, "maximum": i32::MAX}),
        ),
        (
            "spec.leaderWorkerTemplate.size",
            json!({"type": "integer", "format": "int32", "default": 1, "maximum": i32::MAX}),
        ),
        (
            "spec.leaderWorkerTemplate.restartPolicy",
            json!({
                "type": "string",
                "default": "RecreateGroupOnPodRestart",
                "enum": ["Default", "RecreateGroupOnPodRestart", "RecreateGroupAfterStart", "None"],
            }),
        ),
        (
            "spec.leaderWorkerTemplate.maxGroupRestarts",
            json!({"type": "integer", "format": "int32", "minimum": 0, "maximum": i32::MAX}),
        ),
        (
            "spec.leaderWorkerTemplate.restartBackoff.baseSeconds",
            json!({"type": "integer", "format": "int32", "default": 10, "minimum": 1, "maximum": i32::MAX}),
        ),
        (
            "spec.leaderWorkerTemplate.restartBackoff.capSeconds",
            json!({"type": "integer", "format": "int32", "default": 300, "minimum": 1, "maximum": i32::MAX}),
        ),
        (
            "spec.leaderWorkerTemplate.subGroupPolicy.subGroupPolicyType",
            json!({"type": "string", "default": "LeaderWorker", "enum": ["LeaderWorker", "LeaderExcluded"]}),
        ),
        (
            "spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize",
            json!({"type": "integer", "format": "int32", "maximum": i32::MAX}),
        ),
        (
            "spec.leaderWorkerTemplate.persistentVolumeClaimRetentionPolicy.whenDeleted",
            json!({"type": "string"}),
        ),
        (
            "spec.leaderWorkerTemplate.persistentVolumeClaimRetentionPolicy.whenScaled",
            json!({"type": "string"}),
        ),
        (
            "spec.scheduling.replica.leader.schedulingPolicy.gang.minCount",
            json!({"type": "integer", "format": "int32", "maximum": i32::MAX}),
        ),
        (
            "spec.scheduling.schedulingPolicy.gang.minGroupCount",
            json!({"type": "integer", "format": "int32", "maximum": i32::MAX}),
        ),
        (
            "spec.capacityPolicy.schedulingDeadlineSeconds",
            json!({"type": "integer", "format": "int32", "minimum": 0, "maximum": i32::MAX}),
        ),
        (
            "spec.capacityPolicy.avoidNodes.afterFailures",
            json!({"type": "integer", "format": "int32", "minimum": 0, "maximum": 10}),
        ),
        (
            "spec.scheduling.disruptionMode.single",
            json!({"type": "object"}),
        ),
    ] {
        assert_field(&schema, path, expected);
    }
    for (path, default) in [("maxUnavailable", 1), ("maxSurge", 0)] {
        let limit = field(
            &schema,
            &format!("spec.rolloutStrategy.rollingUpdateConfiguration.{path}"),
        );
        assert_eq!(
            (&limit["default"], &limit["x-kubernetes-int-or-string"]),
            (&json!(default), &json!(true))
        );
    }
}

/// Compares the schema of a field, except for its description.
fn assert_field(schema: &Value, path: &str, expected: Value) {
    let mut actual = field(schema, path).clone();
    actual.as_object_mut().unwrap().remove("description");
    assert_eq!(actual, expected, "{path}");
}

#[test]
fn lws_declares_required_fields_and_list_types() {
    let schema = schema(LWS);
    for (path, required) in [
        ("spec", json!(["leaderWorkerTemplate"])),
        ("spec.leaderWorkerTemplate", json!(["workerTemplate"])),
        (
            "spec.leaderWorkerTemplate.workerTemplate.spec",
            json!(["containers"]),
        ),
        ("spec.rolloutStrategy", Value::Null),
        ("spec.networkConfig", Value::Null),
        (
            "spec.scheduling.schedulingConstraints.topology[]",
            json!(["key"]),
        ),
        (
            "spec.scheduling.replica.worker.resourceClaims[]",
            json!(["name"]),
        ),
    ] {
        assert_eq!(field(&schema, path)["required"], required, "{path}");
    }
    for path in [
        "spec.networkConfig",
        "spec.leaderWorkerTemplate.restartBackoff",
    ] {
        assert_eq!(field(&schema, path)["default"], Value::Null, "{path}");
    }
    let claims = field(&schema, "spec.leaderWorkerTemplate.volumeClaimTemplates");
    assert_eq!(claims["x-kubernetes-list-type"], "atomic");
    assert_eq!(claims.get("x-kubernetes-list-map-keys"), None);
    let shared = field(&schema, "spec.scheduling.replica.leader.resourceClaims");
    assert_eq!(
        (&shared["maxItems"], &shared["x-kubernetes-list-map-keys"]),
        (&json!(4), &json!(["name"]))
    );
    let topology = field(
        &schema,
        "spec.scheduling.replica.schedulingConstraints.topology",
    );
    assert_eq!(topology["x-kubernetes-list-type"], "atomic");
}

#[test]
fn ds_fields_have_limits_and_defaults() {
    let schema = schema(DS);
    let name = json!({"type": "string", "minLength": 1, "maxLength": 63, "pattern": "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"});
    let mode = json!({"type": "string", "default": "Static", "enum": ["Static", "External"]});
    for (path, expected) in [
        ("spec.roles[].name", name.clone()),
        ("spec.roles[].subRoles[].name", name),
        ("spec.roles[].scaling.mode", mode.clone()),
        ("spec.roles[].subRoles[].scaling.mode", mode),
        (
            "spec.roles[].subRoles[].replicas",
            json!({"type": "integer", "format": "int32", "minimum": 0, "maximum": i32::MAX}),
        ),
        (
            "spec.slices",
            json!({"type": "integer", "format": "int32", "default": 1, "minimum": 1, "maximum": 100}),
        ),
        (
            "spec.scalingPolicy.scaleDownDuringRollout",
            json!({"type": "string", "default": "Deferred", "enum": ["Deferred", "Immediate"]}),
        ),
        (
            "spec.scalingPolicy.scaleUpDuringRollout",
            json!({"type": "string", "default": "Deferred", "enum": ["Deferred", "Immediate"]}),
        ),
        (
            "spec.scalingPolicy.subRoleScaleDelaySeconds",
            json!({"type": "integer", "format": "int32", "default": 2, "minimum": 0, "maximum": 60}),
        ),
        (
            "spec.placementPolicy.type",
            json!({"type": "string", "default": "None", "enum": ["None", "ExclusiveSlice", "ExclusiveTopology"]}),
        ),
        ("spec.placementPolicy.topology", json!({"type": "string"})),
        (
            "spec.roles[].spec.replicas",
            json!({"type": "integer", "format": "int32", "default": 1, "minimum": 0, "maximum": 1_000_000}),
        ),
    ] {
        assert_field(&schema, path, expected);
    }
    for (path, max) in [("spec.roles", 10), ("spec.roles[].subRoles", 32)] {
        let list = field(&schema, path);
        assert_eq!(list["minItems"], 1, "{path}");
        assert_eq!(list["maxItems"], max, "{path}");
        assert_eq!(list["x-kubernetes-list-map-keys"], json!(["name"]));
    }
    assert_eq!(field(&schema, "spec")["required"], json!(["roles"]));
    assert_eq!(field(&schema, "spec.roles[]")["required"], json!(["name"]));
    assert_eq!(
        field(&schema, "spec.roles[].spec")["required"],
        json!(["leaderWorkerTemplate"])
    );
    assert_eq!(field(&schema, "spec.roles[].scaling").get("default"), None);
    assert_eq!(
        field(&schema, "status.roleStatuses")["x-kubernetes-list-map-keys"],
        json!(["name"])
    );
}

#[test]
fn scaler_replicas_default_to_zero() {
    let schema = schema(SCALER);
    assert_field(
        &schema,
        "spec.replicas",
        json!({"type": "integer", "format": "int32", "default": 0, "minimum": 0, "maximum": i32::MAX}),
    );
    assert_eq!(field(&schema, "spec").get("required"), None);
}

#[test]
fn conditions_use_the_standard_schema() {
    for file in [LWS, DS, SCALER] {
        let schema = schema(file);
        let conditions = field(&schema, "status.conditions");
        assert_eq!(conditions["x-kubernetes-list-map-keys"], json!(["type"]));
        assert_eq!(
            conditions["items"]["required"],
            json!(["lastTransitionTime", "message", "reason", "status", "type"])
        );
        assert_eq!(field(&schema, "status").get("required"), None);
    }
}
