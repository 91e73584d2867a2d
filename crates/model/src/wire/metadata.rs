//! Metadata of pods and workloads. Skips most of the field sets in `managedFields`, which make up
//! about half of each object.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference, Time};
use lws_api::names::FIELD_MANAGER;
use lws_api::packed::Packed;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{Meta, is_tool_key};

/// The prefix of the annotations that the Deployment controller changes at every rollout.
const DEPLOYMENT_PREFIX: &str = "deployment.kubernetes.io/";

/// Object metadata and the values that the cache derives from it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(from = "PartialMetadata")]
pub struct Metadata {
    /// All metadata except `managedFields`.
    pub(crate) object_meta: ObjectMeta,
    /// The part of `object_meta` that the cache keeps.
    pub meta: Meta,
    /// A hash of labels, annotations and owner references, to detect edits by other clients.
    pub(crate) hash: u64,
    /// Whether `managedFields` still records the object's creation by lws as an `Update` operation.
    /// Until that entry is changed to `Apply`, a server-side apply cannot remove the fields that
    /// were set at creation.
    pub(crate) needs_managed_fields_upgrade: bool,
    /// The label and annotation keys by which [deployment tools track](is_tool_key) the object.
    pub(crate) tool_keys: Box<[Box<str>]>,
    /// The fields of `spec.template` that other clients own, as `FieldsV1` JSON for each client.
    pub(crate) edited_fields: Box<[Packed]>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PartialMetadata {
    name: Option<String>,
    generate_name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    generation: Option<i64>,
    creation_timestamp: Option<Time>,
    deletion_timestamp: Option<Time>,
    deletion_grace_period_seconds: Option<i64>,
    labels: Option<BTreeMap<String, String>>,
    annotations: Option<BTreeMap<String, String>>,
    finalizers: Option<Vec<String>>,
    owner_references: Option<Vec<OwnerReference>>,
    managed_fields: Option<Vec<FieldManager>>,
}

#[derive(Deserialize)]
struct FieldManager {
    manager: Option<String>,
    operation: Option<String>,
    subresource: Option<String>,
    #[serde(rename = "fieldsV1")]
    fields: Option<ManagedFields>,
}

#[derive(Deserialize)]
struct ManagedFields {
    #[serde(rename = "f:spec")]
    spec: Option<ManagedSpecFields>,
}

#[derive(Deserialize)]
struct ManagedSpecFields {
    #[serde(rename = "f:template")]
    template: Option<Box<RawValue>>,
}

impl FieldManager {
    /// Returns the fields of the pod template that this `managedFields` entry owns, unless the
    /// entry belongs to lws.
    fn edited_fields(&self) -> Option<Packed> {
        if self.manager.as_deref() == Some(FIELD_MANAGER) {
            return None;
        }
        let fields = self.fields.as_ref()?.spec.as_ref()?.template.as_ref()?;
        Packed::transcode(&mut serde_json::Deserializer::from_str(fields.get())).ok()
    }

    /// Returns whether this `managedFields` entry comes from the POST with which lws created the
    /// object.
    fn is_create_by_manager(&self) -> bool {
        self.manager.as_deref() == Some(FIELD_MANAGER)
            && self.operation.as_deref() == Some("Update")
            && self.subresource.as_deref().is_none_or(str::is_empty)
    }
}

impl From<PartialMetadata> for Metadata {
    fn from(wire: PartialMetadata) -> Self {
        let mut object_meta = ObjectMeta {
            name: wire.name,
            generate_name: wire.generate_name,
            namespace: wire.namespace,
            uid: wire.uid,
            resource_version: wire.resource_version,
            generation: wire.generation,
            creation_timestamp: wire.creation_timestamp,
            deletion_timestamp: wire.deletion_timestamp,
            deletion_grace_period_seconds: wire.deletion_grace_period_seconds,
            labels: wire.labels,
            annotations: wire.annotations,
            finalizers: wire.finalizers,
            owner_references: wire.owner_references,
            ..ObjectMeta::default()
        };
        crate::migrations::metadata(&mut object_meta);
        let keys = object_meta
            .labels
            .iter()
            .chain(&object_meta.annotations)
            .flat_map(BTreeMap::keys);
        Self {
            meta: Meta::filtered(&object_meta),
            hash: hash(&object_meta),
            needs_managed_fields_upgrade: wire
                .managed_fields
                .iter()
                .flatten()
                .any(FieldManager::is_create_by_manager),
            edited_fields: wire
                .managed_fields
                .iter()
                .flatten()
                .filter_map(FieldManager::edited_fields)
                .collect(),
            tool_keys: keys
                .filter(|key| is_tool_key(key))
                .map(|key| key.as_str().into())
                .collect(),
            object_meta,
        }
    }
}

fn hash(meta: &ObjectMeta) -> u64 {
    let mut hasher = DefaultHasher::new();
    for map in [&meta.labels, &meta.annotations] {
        let pairs = map
            .iter()
            .flatten()
            .filter(|(key, _)| !key.starts_with(DEPLOYMENT_PREFIX));
        pairs.collect::<Vec<_>>().hash(&mut hasher);
    }
    for owner in meta.owner_references.iter().flatten() {
        (&owner.api_version, &owner.kind, &owner.name, &owner.uid).hash(&mut hasher);
        (owner.controller, owner.block_owner_deletion).hash(&mut hasher);
    }
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use lws_api::names::label;
    use serde_json::{Value, json};

    use super::*;

    fn read(value: Value) -> Metadata {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn decodes_like_object_meta() {
        let text = json!({
            "name": "demo-0", "namespace": "ns", "uid": "u", "resourceVersion": "7", "generation": 3,
            "creationTimestamp": "2026-01-02T03:04:05Z", "deletionTimestamp": "2026-01-02T03:04:06Z",
            "labels": {"app": "x", label::NAME: "demo", label::GROUP_INDEX: "0"},
            "annotations": {"other": "a \"quoted\" one", "leaderworkerset.sigs.k8s.io/unknown": "a \"quoted\" one"},
            "finalizers": ["a/b"],
            "ownerReferences": [
                {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "p"},
                {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "demo", "uid": "s", "controller": true},
            ],
        })
        .to_string();
        let read: Metadata = serde_json::from_str(&text).unwrap();
        let typed: ObjectMeta = serde_json::from_str(&text).unwrap();
        assert_eq!(read.meta, Meta::filtered(&typed));
        assert_eq!(read.object_meta, typed);
    }

    #[test]
    fn only_an_update_entry_of_lws_without_subresource_needs_a_managed_fields_upgrade() {
        let with =
            |entry: Value| read(json!({"managedFields": [entry]})).needs_managed_fields_upgrade;
        assert!(with(json!({"manager": "lws", "operation": "Update"})));
        assert!(!with(json!({"manager": "lws", "operation": "Apply"})));
        assert!(!with(
            json!({"manager": "lws", "operation": "Update", "subresource": "status"})
        ));
        assert!(!with(json!({"manager": "kubectl", "operation": "Update"})));
    }

    #[test]
    fn keeps_only_the_template_fields_that_other_clients_own() {
        let template = json!({"f:spec": {"f:hostname": {}}});
        let entry =
            |manager: &str, spec: Value| json!({"manager": manager, "fieldsV1": {"f:spec": spec}});
        let metadata = read(json!({"managedFields": [
            entry(FIELD_MANAGER, json!({"f:template": {"f:metadata": {}}})),
            entry("kubectl-scale", json!({"f:replicas": {}})),
            entry("Reloader", json!({"f:template": template})),
        ]}));
        assert_eq!(*metadata.edited_fields, [Packed::new(&template)]);
    }

    #[test]
    fn metadata_edits_change_the_hash() {
        let plain = read(json!({"labels": {"a": "b"}})).hash;
        let owner = json!([{"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u", "controller": true}]);
        for other in [
            json!({"labels": {"a": "c"}}),
            json!({"annotations": {"a": "b"}}),
            json!({"labels": {"a": "b"}, "annotations": {"a": "b"}}),
            json!({"labels": {"a": "b"}, "ownerReferences": owner}),
        ] {
            assert_ne!(plain, read(other.clone()).hash, "{other}");
        }
    }

    #[test]
    fn hash_ignores_deployment_controller_annotations() {
        let revision = json!({"annotations": {"deployment.kubernetes.io/revision": "2"}});
        assert_eq!(read(revision).hash, read(json!({})).hash);
    }
}
