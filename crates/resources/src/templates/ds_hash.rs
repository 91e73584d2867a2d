//! The *content hash*, which identifies a revision of a DisaggregatedSet.
//!
//! The set's LeaderWorkerSets store this hash in an annotation, so its input format must never
//! change. The hash in their names is normally a different one, which is [compatible with
//! upstream](super::upstream_hash).

use lws_api::disaggregatedset::Role;
use lws_api::extensions::EXTENSIONS;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_model::json::{CONTAINER_LISTS, list_at_mut};
use lws_model::state::compute_domain::is_disabled;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::normalize::default_of;
use super::schema_defaults::SchemaDefaults;
use super::{normalize, without_nulls};

/// The fields of a role's spec that are updated in place, without a rollout. The [`EXTENSIONS`] are
/// updated in place too.
const IN_PLACE_FIELDS: [&str; 3] = ["replicas", "rolloutStrategy", "groupReplacementPolicy"];
/// Fields of `leaderWorkerTemplate` that are updated in place.
const IN_PLACE_TEMPLATE_FIELDS: [&str; 2] = ["maxGroupRestarts", "restartBackoff"];

/// Returns the content hash of the roles: the first 8 hex digits of the SHA-256 of their [canonical
/// form](canonical_spec).
pub fn hash(roles: &[Role]) -> String {
    short_sha256(&serialize(roles))
}

/// Returns the first 8 hex digits of the SHA-256 of `text`.
pub(super) fn short_sha256(text: &str) -> String {
    let digest = Sha256::digest(text.as_bytes());
    hex::encode(digest.get(..4).unwrap_or_default())
}

/// Returns whether two lists of roles produce the same pods. Their hashes can still differ, for
/// example if only one of them spells out `hostNetwork: false`.
pub fn are_equivalent(roles: &[Role], others: &[Role]) -> bool {
    comparable(roles) == comparable(others)
}

fn comparable(roles: &[Role]) -> Value {
    let mut document = document(roles);
    for role in document.as_array_mut().into_iter().flatten() {
        if let Some(Value::Object(annotations)) = role.get_mut("annotations") {
            annotations.retain(|key, value| !is_disabled(key, value.as_str().unwrap_or_default()));
        }
        drop_empty(role, &["annotations"]);
    }
    normalize(&document)
}

/// Serializes the roles as JSON, with sorted keys.
fn serialize(roles: &[Role]) -> String {
    let mut document = document(roles);
    document.sort_all_objects();
    document.to_string()
}

/// Lists the roles in their canonical form, sorted by name.
fn document(roles: &[Role]) -> Value {
    let mut sorted: Vec<&Role> = roles.iter().collect();
    sorted.sort_by(|a, b| a.name.cmp(&b.name));
    sorted.into_iter().map(role).collect()
}

fn role(role: &Role) -> Value {
    let spec = role.spec.as_ref().map(canonical_spec);
    let metadata = role.unpack_metadata();
    let mut object = json!({
        "name": role.name,
        "spec": spec,
        "labels": metadata.labels.unwrap_or_default(),
        "annotations": metadata.annotations.unwrap_or_default(),
    });
    drop_empty(&mut object, &["labels", "annotations"]);
    object
}

/// Reduces a spec to the non-default fields whose change starts a rollout.
///
/// Defaults are dropped so that a new field with a default changes no existing hash, and so that a
/// manifest hashes the same before and after the API server defaults it. Quantities become
/// decimals, so `cpu: 500m` and `cpu: "0.5"` are the same revision.
pub fn canonical_spec(spec: &LeaderWorkerSetSpec) -> Value {
    // Serialization cannot fail, because all map keys are strings.
    canonical_json(serde_json::to_value(spec).unwrap_or_default())
}

/// Like [`canonical_spec`], reduces a serialized spec to the fields whose change starts a rollout.
pub fn canonical_json(spec: Value) -> Value {
    let mut spec = without_nulls(&spec);
    drop_generated_fields(&mut spec);
    remove(&mut spec, &IN_PLACE_FIELDS);
    remove(&mut spec, EXTENSIONS);
    if let Some(template) = spec.get_mut("leaderWorkerTemplate") {
        remove(template, &IN_PLACE_TEMPLATE_FIELDS);
    }
    replace_aliases(&mut spec);
    SchemaDefaults::for_role().reduce(&mut spec);
    drop_azure_disk_defaults(&mut spec);
    drop_empty_objects(&mut spec);
    spec
}

/// Removes `fields` if `object` is an object.
pub(super) fn remove(object: &mut Value, fields: &[&str]) {
    if let Some(object) = object.as_object_mut() {
        object.retain(|name, _| !fields.contains(&name.as_str()));
    }
}

/// Removes the `creationTimestamp` and `status` fields that Go clients add to templates.
fn drop_generated_fields(spec: &mut Value) {
    for template in templates(spec) {
        drop_creation_time(template);
    }
    for claim in list_at_mut(spec, "/leaderWorkerTemplate/volumeClaimTemplates") {
        drop_creation_time(claim);
        remove(claim, &["status"]);
    }
}

fn drop_creation_time(template: &mut Value) {
    if let Some(metadata) = template.get_mut("metadata") {
        remove(metadata, &["creationTimestamp"]);
    }
}

/// Replaces alternative spellings of `restartPolicy` and `networkConfig`, so that a spec has the
/// same hash before and after the defaulting webhook rewrites them.
fn replace_aliases(spec: &mut Value) {
    if let Some(policy) = spec.pointer_mut("/leaderWorkerTemplate/restartPolicy")
        && policy == "Default"
    {
        *policy = json!("None");
    }
    let is_default = spec.get("networkConfig").is_some_and(|network| {
        *network == json!({}) || *network == json!({"subdomainPolicy": "Shared"})
    });
    if is_default {
        remove(spec, &["networkConfig"]);
    }
}

/// Removes the defaults of `azureDisk` volumes. The CRDs of 1.0.0-lws.2 added them to stored sets,
/// whose content hashes leave them out.
// Test: `defaults_that_an_earlier_crd_stored_do_not_change_the_hash`.
fn drop_azure_disk_defaults(spec: &mut Value) {
    for template in templates(spec) {
        for volume in list_at_mut(template, "/spec/volumes") {
            if let Some(Value::Object(disk)) = volume.get_mut("azureDisk") {
                disk.retain(|name, value| {
                    default_of("azureDisk", name).is_none_or(|it| value != it)
                });
            }
        }
    }
}

/// Removes empty `metadata` and `resources`, which typed clients add.
fn drop_empty_objects(spec: &mut Value) {
    for template in templates(spec) {
        for list in CONTAINER_LISTS {
            for container in list_at_mut(template, list) {
                drop_empty(container, &["resources"]);
            }
        }
        drop_empty_metadata(template);
    }
    for claim in list_at_mut(spec, "/leaderWorkerTemplate/volumeClaimTemplates") {
        drop_empty_metadata(claim);
    }
}

fn drop_empty_metadata(template: &mut Value) {
    if let Some(metadata) = template.get_mut("metadata") {
        drop_empty(metadata, &["labels", "annotations"]);
    }
    drop_empty(template, &["metadata"]);
}

fn drop_empty(object: &mut Value, fields: &[&str]) {
    if let Some(object) = object.as_object_mut() {
        object.retain(|name, field| {
            !fields.contains(&name.as_str()) || field.as_object().is_none_or(|map| !map.is_empty())
        });
    }
}

/// Iterates over the pod templates of a spec.
pub fn templates(spec: &mut Value) -> impl Iterator<Item = &mut Value> {
    let group = spec
        .get_mut("leaderWorkerTemplate")
        .and_then(Value::as_object_mut);
    group
        .into_iter()
        .flatten()
        .filter(|(name, _)| matches!(name.as_str(), "leaderTemplate" | "workerTemplate"))
        .map(|(_, template)| template)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role_with(name: &str, patch: Value) -> Role {
        let container = json!({"name": "nginx", "image": "nginx:1.27",
            "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}}});
        let template = json!({"size": 1, "workerTemplate": {"spec": {"containers": [container]}}});
        let mut role =
            json!({"name": name, "spec": {"replicas": 1, "leaderWorkerTemplate": template}});
        json_patch::merge(&mut role, &patch);
        serde_json::from_value(role).unwrap()
    }

    /// Builds the roles `prefill` and `decode`, each with a merge patch.
    fn nginx(prefill: Value, decode: Value) -> Vec<Role> {
        vec![role_with("prefill", prefill), role_with("decode", decode)]
    }

    fn image(image: &str) -> Value {
        json!([{"name": "nginx", "image": image, "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}}}])
    }

    #[test]
    fn disabled_compute_domains_are_equivalent_to_none() {
        use lws_api::names::{annotation, ds_annotation};
        let plain = nginx(json!({}), json!({}));
        for key in [
            annotation::AUTO_COMPUTE_DOMAIN,
            ds_annotation::AUTO_COMPUTE_DOMAIN,
        ] {
            for (value, expected) in [("disabled", true), ("enabled", false)] {
                let roles = nginx(lws_fixtures::annotated(key, value), json!({}));
                assert_eq!(are_equivalent(&roles, &plain), expected, "{key}: {value}");
            }
        }
    }

    #[test]
    fn hash_matches_known_values() {
        let none = json!({});
        let two = json!({"spec": {"replicas": 2}});
        let serialized = serialize(&nginx(none.clone(), two.clone()));
        assert_eq!(serialized.len(), 388, "{serialized}");
        assert!(serialized.starts_with(r#"[{"name":"decode","spec":{"leaderWorkerTemplate":"#));
        let queue = json!({"metadata": {"labels": {"kueue.x-k8s.io/queue-name": "q"}}});
        let leader_ready = json!({"spec": {"startupPolicy": "LeaderReady"}});
        for (decode, expected) in [
            (two.clone(), "907fa611"),
            (leader_ready, "37ee9117"),
            (json!({"spec": {"groupIdentity": "Hash"}}), "cf68657c"),
            (queue, "ec287b78"),
        ] {
            assert_eq!(hash(&nginx(none.clone(), decode)), expected);
        }
        let template = json!({"workerTemplate": {"spec": {"containers": image("nginx:1.28")}}});
        let prefill = json!({"spec": {"leaderWorkerTemplate": template}});
        assert_eq!(hash(&nginx(prefill, two)), "261ce115");
        assert_eq!(hash(&[role_with("decode", none)]), "fc822bae");
    }

    #[test]
    fn only_changes_that_affect_groups_change_the_hash() {
        let group = |patch: Value| json!({"spec": {"leaderWorkerTemplate": patch}});
        let pod =
            |patch: Value| json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": patch}}});
        let old = hash(&nginx(json!({}), json!({})));
        for patch in [
            group(json!({"size": 2})),
            group(json!({"restartPolicy": "None"})),
            group(json!({"subGroupPolicy": {"subGroupSize": 1}})),
            json!({"name": "other"}),
            json!({"spec": {"groupIdentity": "Hash"}}),
            json!({"spec": {"startupPolicy": "LeaderReady"}}),
            json!({"spec": {"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}}),
            json!({"metadata": {"labels": {"queue": "q"}}}),
            json!({"metadata": {"annotations": {"a": "b"}}}),
            json!({"spec": {"podTerminationPolicy": "Parallel"}}),
            json!({"spec": {"scheduling": {"replica": {}}}}),
            pod(json!({"spec": {"hostNetwork": false}})),
        ] {
            assert_ne!(hash(&nginx(json!({}), patch.clone())), old, "{patch}");
        }
        for patch in [
            json!({"spec": {"networkConfig": {"subdomainPolicy": "Shared"}}}),
            json!({"spec": {"networkConfig": {}}}),
            group(json!({"size": null})),
            group(json!({"restartPolicy": "RecreateGroupOnPodRestart"})),
            json!({"metadata": {"labels": {}}}),
            json!({"spec": {"groupReplacementPolicy": "Immediate"}}),
            group(json!({"maxGroupRestarts": 3})),
            group(json!({"restartBackoff": {"baseSeconds": 1}})),
            json!({"spec": {"podTerminationPolicy": "Sequential"}}),
            json!({"spec": {"replicas": 7}}),
            json!({"spec": {"capacityPolicy": {"avoidNodes": {}}}}),
            json!({"spec": {"disruptionPolicy": {"maxUnavailable": 1}}}),
            json!({"scaling": {"mode": "External"}}),
            json!({"subRoles": [{"name": "a"}]}),
            json!({"spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"maxSurge": 2}}}}),
            pod(json!({"metadata": {"creationTimestamp": null, "labels": {}}})),
        ] {
            assert_eq!(hash(&nginx(json!({}), patch.clone())), old, "{patch}");
        }
    }

    #[test]
    fn role_order_and_quantity_format_do_not_change_the_hash() {
        let roles = nginx(json!({}), json!({}));
        let reversed: Vec<Role> = roles.iter().rev().cloned().collect();
        assert_eq!(hash(&roles), hash(&reversed));
        let cpu = |cpu: Value| {
            let containers =
                json!([{"name": "c", "image": "i", "resources": {"limits": {"cpu": cpu}}}]);
            hash(&[role_with(
                "a",
                json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": containers}}}}}),
            )])
        };
        assert_eq!(cpu(json!("1000m")), cpu(json!(1)));
        assert_ne!(cpu(json!("1001m")), cpu(json!(1)));
    }

    #[test]
    fn restart_policy_default_hashes_like_none() {
        let policy = |policy: &str| {
            hash(&nginx(
                json!({}),
                json!({"spec": {"leaderWorkerTemplate": {"restartPolicy": policy}}}),
            ))
        };
        assert_eq!(policy("Default"), policy("None"));
    }

    #[test]
    fn defaults_that_an_earlier_crd_stored_do_not_change_the_hash() {
        let with = |disk: Value| {
            let pod = json!({"spec": {"volumes": [{"name": "v", "azureDisk": disk}]}});
            let role = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": pod}}});
            hash(&[role_with("a", role)])
        };
        let defaulted = with(json!({"cachingMode": "ReadWrite", "kind": "Shared"}));
        assert_eq!(defaulted, with(json!({})));
        assert_ne!(defaulted, with(json!({"cachingMode": "None"})));
    }
}
