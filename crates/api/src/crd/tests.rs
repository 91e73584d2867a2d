//! Tests of the CRDs of LeaderWorkerSet (LWS), DisaggregatedSet (DS) and its role scaler. Upstream
//! is the kubernetes-sigs/lws project.

use k8s_openapi::api::core::v1::{PersistentVolumeClaimSpec, PodSpec};
use schemars::JsonSchema;

use super::*;
use crate::extensions::EXTENSIONS;
use crate::messages;

mod limits;

const LWS: &str = "leaderworkerset.x-k8s.io_leaderworkersets.yaml";
const DS: &str = "disaggregatedset.x-k8s.io_disaggregatedsets.yaml";
const SCALER: &str = "disaggregatedset.x-k8s.io_disaggregatedsetrolescalers.yaml";

fn crd(file: &str) -> Value {
    all()
        .unwrap()
        .into_iter()
        .find(|crd| crd.file == file)
        .unwrap()
        .definition
}

fn schema(file: &str) -> Value {
    crd(file)["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone()
}

/// Returns the schema at a dotted path, in which `[]` selects the items of a list.
fn field<'a>(schema: &'a Value, path: &str) -> &'a Value {
    path.split('.')
        .fold(schema, |schema, step| match step.strip_suffix("[]") {
            Some(list) => &schema["properties"][list]["items"],
            None => &schema["properties"][step],
        })
}

/// Calls `visit` with the path and schema of every node.
fn walk(schema: &Value, path: &str, visit: &mut dyn FnMut(&str, &Value)) {
    visit(path, schema);
    for (keyword, mark) in [("items", "[]"), ("additionalProperties", "{}")] {
        if schema[keyword].is_object() {
            walk(&schema[keyword], &format!("{path}{mark}"), visit);
        }
    }
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        walk(inner, &format!("{path}.{name}"), visit);
    }
}

fn paths_with(file: &str, keyword: &str) -> Vec<String> {
    let mut paths = Vec::new();
    walk(&schema(file), "", &mut |path, schema| {
        if schema.get(keyword).is_some() {
            paths.push(path.to_string());
        }
    });
    paths
}

#[test]
fn crds_tell_argo_cd_and_flux_not_to_delete_them() {
    let expected = json!({
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    });
    for file in [LWS, DS, SCALER] {
        assert_eq!(crd(file)["metadata"]["annotations"], expected, "{file}");
    }
}

#[test]
fn lws_names_and_subresources_match_upstream() {
    let crd = crd(LWS);
    assert_eq!(
        crd["metadata"]["name"],
        "leaderworkersets.leaderworkerset.x-k8s.io"
    );
    assert_eq!(crd["spec"]["scope"], "Namespaced");
    assert_eq!(
        crd["spec"]["names"],
        json!({"kind": "LeaderWorkerSet", "plural": "leaderworkersets", "singular": "leaderworkerset", "shortNames": ["lws"]})
    );
    assert_eq!(crd["spec"]["versions"].as_array().unwrap().len(), 1);
    let version = &crd["spec"]["versions"][0];
    assert_eq!(
        (&version["name"], &version["served"], &version["storage"]),
        (&json!("v1"), &json!(true), &json!(true))
    );
    assert_eq!(
        version["subresources"],
        json!({
            "status": {},
            "scale": {
                "specReplicasPath": ".spec.replicas",
                "statusReplicasPath": ".status.replicas",
                "labelSelectorPath": ".status.hpaPodSelector",
            },
        })
    );
}

#[test]
fn lws_adds_its_state_and_wide_columns_to_those_of_upstream() {
    assert_eq!(
        crd(LWS)["spec"]["versions"][0]["additionalPrinterColumns"],
        json!([
            {"name": "Ready", "type": "integer", "jsonPath": ".status.readyReplicas", "description": "Number of ready replicas"},
            {"name": "Desired", "type": "integer", "jsonPath": ".spec.replicas", "description": "Number of desired replicas"},
            {"name": "Up-to-date", "type": "integer", "jsonPath": ".status.updatedReplicas", "description": "Number of up-to-date replicas"},
            {"name": "Status", "type": "string", "jsonPath": ".status.state"},
            {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"},
            {"name": "Available", "type": "integer", "jsonPath": ".status.availableReplicas", "priority": 1},
            {"name": "Size", "type": "integer", "jsonPath": ".spec.leaderWorkerTemplate.size", "priority": 1},
            {"name": "Identity", "type": "string", "jsonPath": ".spec.groupIdentity", "priority": 1},
            {"name": "Image", "type": "string", "jsonPath": ".spec.leaderWorkerTemplate.workerTemplate.spec.containers[0].image", "priority": 1},
            {"name": "Last-failure", "type": "string", "jsonPath": ".status.recentFailures[0].reason", "priority": 1},
        ])
    );
}

#[test]
fn ds_and_scaler_declare_names_columns_and_subresources() {
    let ds = crd(DS);
    assert_eq!(
        ds["spec"]["names"],
        json!({"kind": "DisaggregatedSet", "plural": "disaggregatedsets", "singular": "disaggregatedset", "shortNames": ["dset", "disaggset"]})
    );
    assert_eq!(
        ds["spec"]["versions"][0]["subresources"],
        json!({"status": {}})
    );
    assert_eq!(
        ds["spec"]["versions"][0]["additionalPrinterColumns"],
        json!([
            {"name": "Slices", "type": "integer", "jsonPath": ".spec.slices"},
            {"name": "Updated", "type": "integer", "jsonPath": ".status.updatedSlices"},
            {"name": "Updating", "type": "integer", "jsonPath": ".status.updatingSlices"},
            {"name": "Available", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Available\")].status"},
            {"name": "Roles", "type": "string", "jsonPath": ".status.roleSummary"},
            {"name": "Status", "type": "string", "jsonPath": ".status.state"},
            {"name": "Revision", "type": "string", "jsonPath": ".status.targetRevision", "priority": 1},
            {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"},
            {"name": "Ready", "type": "integer", "jsonPath": ".status.readyReplicas", "priority": 1},
            {"name": "Desired", "type": "integer", "jsonPath": ".status.desiredReplicas", "priority": 1},
            {"name": "Up-to-date", "type": "integer", "jsonPath": ".status.updatedReplicas", "priority": 1},
            {"name": "Progressing", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Progressing\")].status", "priority": 1},
            {"name": "Reason", "type": "string", "jsonPath": ".status.conditions[?(@.type==\"Progressing\")].reason", "priority": 1},
        ])
    );
    let scaler = crd(SCALER);
    assert_eq!(scaler["spec"]["names"]["shortNames"], json!(["dsrs"]));
    assert_eq!(
        scaler["spec"]["versions"][0]["additionalPrinterColumns"],
        json!([
            {"name": "Desired", "type": "integer", "jsonPath": ".spec.replicas"},
            {"name": "Current", "type": "integer", "jsonPath": ".status.replicas"},
            {"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"},
        ])
    );
    assert_eq!(
        scaler["spec"]["versions"][0]["subresources"]["scale"],
        json!({
            "specReplicasPath": ".spec.replicas",
            "statusReplicasPath": ".status.replicas",
            "labelSelectorPath": ".status.selector",
        })
    );
}

#[test]
fn no_field_is_nullable() {
    for file in [LWS, DS, SCALER] {
        assert_eq!(paths_with(file, "nullable"), Vec::<String>::new(), "{file}");
    }
}

#[test]
fn only_ds_requires_a_spec() {
    assert_eq!(schema(LWS)["required"], Value::Null);
    assert_eq!(schema(DS)["required"], json!(["spec"]));
    assert_eq!(schema(SCALER)["required"], Value::Null);
}

/// kubectl validates the items of a `List` itself, and applies no defaults before it does.
#[test]
fn no_field_with_a_default_is_required() {
    for file in [LWS, DS, SCALER] {
        walk(&schema(file), "", &mut |path, schema| {
            for name in schema["required"].as_array().into_iter().flatten() {
                let field = &schema["properties"][name.as_str().unwrap()];
                assert_eq!(field.get("default"), None, "{file} {path} {name}");
            }
        });
    }
}

#[test]
fn template_lists_keep_their_map_keys() {
    let schema = schema(LWS);
    for (list, keys) in [
        ("containers", json!(["name"])),
        ("initContainers", json!(["name"])),
        ("ephemeralContainers", json!(["name"])),
        ("volumes", json!(["name"])),
        ("imagePullSecrets", json!(["name"])),
        ("schedulingGates", json!(["name"])),
        ("resourceClaims", json!(["name"])),
        ("hostAliases", json!(["ip"])),
        (
            "topologySpreadConstraints",
            json!(["topologyKey", "whenUnsatisfiable"]),
        ),
        ("containers[].env", json!(["name"])),
        ("containers[].ports", json!(["containerPort", "protocol"])),
        ("containers[].volumeMounts", json!(["mountPath"])),
        ("containers[].volumeDevices", json!(["devicePath"])),
    ] {
        for template in ["leaderTemplate", "workerTemplate"] {
            let list = field(
                &schema,
                &format!("spec.leaderWorkerTemplate.{template}.spec.{list}"),
            );
            assert_eq!(list["x-kubernetes-list-type"], "map");
            assert_eq!(list["x-kubernetes-list-map-keys"], keys);
        }
    }
    let tolerations = field(
        &schema,
        "spec.leaderWorkerTemplate.workerTemplate.spec.tolerations",
    );
    assert_eq!(tolerations["x-kubernetes-list-type"], "atomic");
}

/// The API server rejects a CRD with a list map key that is neither required nor defaulted.
#[test]
fn map_keys_are_required_or_defaulted() {
    for file in [LWS, DS, SCALER] {
        walk(&schema(file), "", &mut |path, list| {
            for key in list["x-kubernetes-list-map-keys"]
                .as_array()
                .into_iter()
                .flatten()
            {
                let items = &list["items"];
                let required = items["required"]
                    .as_array()
                    .is_some_and(|required| required.contains(key));
                let default = items["properties"][key.as_str().unwrap()].get("default");
                assert!(required || default.is_some(), "{file} {path} {key}");
            }
        });
    }
    let port = schema(LWS);
    let port = field(
        &port,
        "spec.leaderWorkerTemplate.workerTemplate.spec.containers[].ports[].protocol",
    );
    assert_eq!(port["default"], "TCP");
}

/// Go tools export `creationTimestamp: null`. Server-side apply would reject an undeclared field
/// before the webhook can remove it.
#[test]
fn embedded_metadata_has_the_fields_of_upstream_and_a_creation_timestamp() {
    let (lws, ds) = (schema(LWS), schema(DS));
    for metadata in [
        field(&lws, "spec.leaderWorkerTemplate.leaderTemplate.metadata"),
        field(&lws, "spec.leaderWorkerTemplate.workerTemplate.metadata"),
        field(
            &lws,
            "spec.leaderWorkerTemplate.volumeClaimTemplates[].metadata",
        ),
        field(
            &lws,
            "spec.leaderWorkerTemplate.workerTemplate.spec.volumes[].ephemeral.volumeClaimTemplate.metadata",
        ),
        field(&ds, "spec.roles[].metadata"),
        field(
            &ds,
            "spec.roles[].spec.leaderWorkerTemplate.workerTemplate.metadata",
        ),
    ] {
        let fields: Vec<_> = metadata["properties"].as_object().unwrap().keys().collect();
        assert_eq!(
            fields,
            [
                "annotations",
                "creationTimestamp",
                "finalizers",
                "labels",
                "name",
                "namespace"
            ]
        );
    }
}

#[test]
fn int_or_string_fields_declare_both_types() {
    for file in [LWS, DS] {
        walk(&schema(file), "", &mut |path, schema| {
            if schema.get("x-kubernetes-int-or-string").is_some() {
                assert_eq!(
                    schema["anyOf"],
                    json!([{"type": "integer"}, {"type": "string"}]),
                    "{path}"
                );
            }
        });
    }
    let schema = schema(LWS);
    let requests = field(
        &schema,
        "spec.leaderWorkerTemplate.workerTemplate.spec.containers[].resources.requests",
    );
    assert!(requests["additionalProperties"]["pattern"].is_string());
}

#[test]
fn root_schema_has_type_and_object_metadata() {
    for file in [LWS, DS, SCALER] {
        let schema = schema(file);
        assert_eq!(schema.get("title"), None);
        assert!(schema["description"].is_string());
        assert_eq!(schema["properties"]["metadata"], json!({"type": "object"}));
        for field_name in ["apiVersion", "kind"] {
            assert_eq!(schema["properties"][field_name]["type"], "string");
            assert!(schema["properties"][field_name]["description"].is_string());
        }
    }
}

/// Descriptions of embedded templates would make the CRDs too large for client-side apply.
#[test]
fn all_fields_except_embedded_templates_have_descriptions() {
    const EMBEDDED: [&str; 3] = [
        ".leaderTemplate.",
        ".workerTemplate.",
        ".volumeClaimTemplates[]",
    ];
    for file in [LWS, DS, SCALER] {
        walk(&schema(file), "", &mut |path, schema| {
            let description = schema["description"].as_str();
            if EMBEDDED.iter().any(|part| path.contains(part)) {
                assert_eq!(description, None, "{file} {path}");
            } else if !path.is_empty()
                && !path.ends_with("[]")
                && !path.ends_with("{}")
                && path != ".metadata"
            {
                let text =
                    description.unwrap_or_else(|| panic!("{file} {path} has no description"));
                assert!(!text.contains('\n'), "{file} {path}: {text}");
            }
        });
    }
}

/// `kubectl explain` shows a nested field without the description of its parent.
#[test]
fn extensions_and_their_nested_fields_say_that_they_are_alpha() {
    for file in [LWS, DS] {
        walk(&schema(file), "", &mut |path, schema| {
            let is_extension = path.split('.').any(|name| EXTENSIONS.contains(&name));
            if is_extension && !path.ends_with("[]") {
                let description = schema["description"].as_str().unwrap_or_default();
                assert!(description.contains("(alpha extension)"), "{file} {path}");
            }
        });
    }
}

#[test]
fn crds_fit_in_the_last_applied_annotation() {
    for crd in all().unwrap() {
        let size = crd.definition.to_string().len();
        assert!(size < 200_000, "{} has {size} bytes", crd.file);
    }
}

#[test]
fn schemas_have_no_lws_format_and_only_the_intended_object_defaults() {
    for file in [LWS, DS, SCALER] {
        walk(&schema(file), "", &mut |path, schema| {
            let format = schema["format"].as_str().unwrap_or_default();
            assert!(!format.starts_with("lws-"), "{file} {path}");
            let expected = match path.rsplit('.').next() {
                _ if file == DS && path == ".spec.rolloutStrategy" => None,
                Some("rolloutStrategy") => Some(json!({"type": "RollingUpdate"})),
                Some("rollingUpdateConfiguration") => Some(json!({})),
                _ if path == ".status" => return,
                _ => None,
            };
            let default = schema.get("default").filter(|default| default.is_object());
            assert_eq!(default, expected.as_ref(), "{file} {path}");
        });
    }
}

#[test]
fn embedded_schemas_have_every_field_of_k8s_openapi() {
    fn derived<T: JsonSchema>() -> Value {
        let settings = schemars::generate::SchemaSettings::openapi3()
            .with(|settings| settings.inline_subschemas = true);
        settings
            .into_generator()
            .into_root_schema_for::<T>()
            .to_value()
    }
    let schemas = EmbeddedSchemas::read().unwrap();
    for (derived, embedded) in [
        (
            derived::<PodSpec>(),
            &schemas.pod_template["properties"]["spec"],
        ),
        (
            derived::<PersistentVolumeClaimSpec>(),
            &schemas.claim_template["properties"]["spec"],
        ),
    ] {
        let mut known = Vec::new();
        walk(embedded, "", &mut |path, _| known.push(path.to_string()));
        let mut count = 0;
        walk(&derived, "", &mut |path, _| {
            count += 1;
            let in_metadata = path.contains(".metadata.");
            assert!(
                in_metadata || known.iter().any(|known| known == path),
                "the embedded schema lacks {path}"
            );
        });
        assert!(count > 15, "the k8s-openapi schema was not walked");
    }
}

#[test]
fn cel_rules_are_at_the_expected_paths() {
    assert_eq!(
        paths_with(LWS, "x-kubernetes-validations"),
        [
            "",
            ".spec.placementPolicy",
            ".spec.placementPolicy.subGroup"
        ]
    );
    assert_eq!(
        paths_with(DS, "x-kubernetes-validations"),
        [
            ".spec",
            ".spec.roles[].spec.placementPolicy",
            ".spec.roles[].spec.placementPolicy.subGroup",
            ".spec.roles[].subRoles[]"
        ]
    );
    assert_eq!(
        paths_with(SCALER, "x-kubernetes-validations"),
        Vec::<String>::new()
    );
}

#[test]
fn rules_do_not_read_rollout_limits() {
    let schema = schema(LWS);
    for rule in schema["x-kubernetes-validations"].as_array().unwrap() {
        let text = rule["rule"].as_str().unwrap();
        for term in ["maxSurge", "maxUnavailable", "metadata"] {
            assert!(!text.contains(term), "{text}");
        }
    }
}

/// A ratcheting rule still accepts an update that leaves an existing violation unchanged.
#[test]
fn each_rule_has_a_message_and_a_field_path() {
    let subgroup = ".spec.leaderWorkerTemplate.subGroupPolicy.subGroupSize";
    let max_restarts = ".spec.leaderWorkerTemplate.maxGroupRestarts";
    let backoff = ".spec.leaderWorkerTemplate.restartBackoff";
    let base = ".spec.leaderWorkerTemplate.restartBackoff.baseSeconds";
    let cap = ".spec.leaderWorkerTemplate.restartBackoff.capSeconds";
    let replacement = ".spec.groupReplacementPolicy";
    let ratcheting = [
        (messages::SUBGROUP_SIZE_REQUIRED, subgroup),
        (messages::SUBGROUP_SIZE_POSITIVE, subgroup),
        (messages::SUBGROUP_SIZE_DIVIDES, subgroup),
        (messages::SUBGROUP_SIZE_FITS, subgroup),
        (messages::SUBGROUP_SIZE_EXCLUDED, subgroup),
        (messages::MAX_GROUP_RESTARTS_POLICY, max_restarts),
        (messages::RESTART_BACKOFF_POLICY, backoff),
        (messages::RESTART_BACKOFF_ORDER, base),
        (messages::RESTART_BACKOFF_ORDER, cap),
        (messages::IMMEDIATE_NEEDS_HASH, replacement),
        (messages::HASH_WITHOUT_CLAIMS, ".spec.groupIdentity"),
        (messages::HASH_WITHOUT_PARTITION, ".spec.groupIdentity"),
    ];
    let transitions = [
        (messages::SUBGROUP_POLICY_ADDED, subgroup),
        (messages::SUBGROUP_POLICY_REMOVED, subgroup),
        (messages::IMMUTABLE, ".spec.groupIdentity"),
        (messages::IMMUTABLE, ".spec.podTerminationPolicy"),
        (messages::POD_LIMIT, ".spec.replicas"),
    ];
    let schema = schema(LWS);
    let rules = schema["x-kubernetes-validations"].as_array().unwrap();
    assert_eq!(rules.len(), ratcheting.len() + transitions.len());
    for (rule, (message, path)) in rules.iter().zip(ratcheting.into_iter().chain(transitions)) {
        assert_eq!(rule["message"], message);
        assert_eq!(rule["fieldPath"], path);
        let ratchets = ratcheting.contains(&(message, path));
        assert_eq!(rule["optionalOldSelf"] == true, ratchets, "{message}");
    }
}

#[test]
fn ds_rule_messages_match_upstream() {
    let schema = schema(DS);
    let message = |path| field(&schema, path)["x-kubernetes-validations"][0]["message"].clone();
    assert_eq!(
        message("spec"),
        "replicas must be zero for all non-External unpartitioned roles or non-zero for all non-External unpartitioned roles"
    );
    assert_eq!(
        message("spec.roles[].subRoles[]"),
        "replicas must be omitted when scaling.mode is External"
    );
}

#[test]
fn pod_templates_keep_the_fields_of_kubernetes_1_38() {
    for (file, spec) in [(LWS, "spec"), (DS, "spec.roles[].spec")] {
        let schema = schema(file);
        for template in ["leaderTemplate", "workerTemplate"] {
            for name in [
                "podNetwork",
                "securityContext.seccompProfile.oci.ref",
                "containers[].hostCgroupNamespace",
                "containers[].securityContext.cgroupOptions.mountMode",
                "initContainers[].securityContext.seccompProfile.oci.baseProfile.type",
            ] {
                let path = format!("{spec}.leaderWorkerTemplate.{template}.spec.{name}");
                assert!(field(&schema, &path)["type"].is_string(), "{path}");
            }
        }
    }
}
