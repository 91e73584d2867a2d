//! Metadata of the objects that most news is about. It is read into the form in which the caches keep it, and what is not kept is not copied.

use std::borrow::Cow;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use lws_api::names::FIELD_MANAGER;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::model::meta::{Meta, ObjectKey, Owner, Pairs, intern, is_ours};
use crate::ownership::is_tool_key;

/// Annotations with this prefix belong to the Deployment controller, which changes them at every rollout.
const DEPLOYMENT_PREFIX: &str = "deployment.kubernetes.io/";

/// Metadata as far as it is read.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The version only: a watch goes on from there.
    pub(super) watched: ObjectMeta,
    /// What is kept, with our own labels and annotations.
    pub(crate) meta: Meta,
    /// KRS-57: a change of labels, annotations or owner references by somebody else shows here, not in the generation.
    pub(crate) hash: u64,
    /// KRS-54: fields that our POST wrote are not yet part of our apply.
    pub(crate) is_unclaimed: bool,
    /// Keys of the labels and annotations of deployment tools.
    pub(crate) tool_keys: Box<[Box<str>]>,
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Wire::deserialize(deserializer).map(Self::from)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Wire<'a> {
    #[serde(borrow)]
    name: Option<Text<'a>>,
    #[serde(borrow)]
    namespace: Option<Text<'a>>,
    #[serde(borrow)]
    uid: Option<Text<'a>>,
    #[serde(borrow)]
    resource_version: Option<Text<'a>>,
    generation: Option<i64>,
    creation_timestamp: Option<Time>,
    deletion_timestamp: Option<Time>,
    labels: Option<Noted>,
    annotations: Option<Noted>,
    finalizers: Option<Box<[Box<str>]>>,
    #[serde(borrow)]
    owner_references: Option<Vec<Reference<'a>>>,
    #[serde(borrow)]
    managed_fields: Option<Vec<Managed<'a>>>,
}

/// A text that is copied only where it has escapes.
#[derive(Deserialize, Hash)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

#[derive(Deserialize, Hash)]
#[serde(rename_all = "camelCase")]
struct Reference<'a> {
    #[serde(borrow)]
    api_version: Cow<'a, str>,
    #[serde(borrow)]
    kind: Cow<'a, str>,
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow)]
    uid: Cow<'a, str>,
    controller: Option<bool>,
    block_owner_deletion: Option<bool>,
}

#[derive(Deserialize)]
struct Managed<'a> {
    #[serde(borrow)]
    manager: Option<Text<'a>>,
    #[serde(borrow)]
    operation: Option<Text<'a>>,
    #[serde(borrow)]
    subresource: Option<Text<'a>>,
}

impl Managed<'_> {
    /// KRS-54: a POST leaves an entry with operation `Update` and no subresource.
    fn is_our_post(&self) -> bool {
        text(&self.manager) == FIELD_MANAGER
            && text(&self.operation) == "Update"
            && text(&self.subresource).is_empty()
    }
}

impl From<Wire<'_>> for Metadata {
    fn from(wire: Wire<'_>) -> Self {
        let labels = wire.labels.unwrap_or_default();
        let annotations = wire.annotations.unwrap_or_default();
        let owners = wire.owner_references.unwrap_or_default();
        let mut hasher = DefaultHasher::new();
        (labels.all.finish(), annotations.all.finish(), &owners).hash(&mut hasher);
        let controller = owners.iter().find(|owner| owner.controller == Some(true));
        let meta = Meta {
            key: ObjectKey::new(text(&wire.namespace), text(&wire.name)),
            uid: text(&wire.uid).into(),
            resource_version: text(&wire.resource_version).into(),
            generation: wire.generation.unwrap_or_default(),
            created: wire.creation_timestamp.map(|time| time.0),
            deleted: wire.deletion_timestamp.map(|time| time.0),
            labels: labels.ours,
            annotations: annotations.ours,
            finalizers: wire.finalizers.unwrap_or_default(),
            owner: controller.map(|it| Owner::new(&it.api_version, &it.kind, &it.name, &it.uid)),
            has_owners: !owners.is_empty(),
        };
        let entries = wire.managed_fields.unwrap_or_default();
        Self {
            watched: ObjectMeta {
                resource_version: wire.resource_version.map(|version| version.0.into_owned()),
                ..ObjectMeta::default()
            },
            meta,
            hash: hasher.finish(),
            is_unclaimed: entries.iter().any(Managed::is_our_post),
            tool_keys: labels
                .tool_keys
                .into_iter()
                .chain(annotations.tool_keys)
                .collect(),
        }
    }
}

fn text<'a>(text: &'a Option<Text<'_>>) -> &'a str {
    text.as_ref().map_or("", |text| &text.0)
}

/// Labels or annotations.
#[derive(Default)]
pub(super) struct Noted {
    /// Those of this project.
    pub(super) ours: Pairs,
    /// Keys that belong to deployment tools.
    tool_keys: Vec<Box<str>>,
    /// All but those of the Deployment controller.
    all: DefaultHasher,
}

impl<'de> Deserialize<'de> for Noted {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(NotedVisitor)
    }
}

struct NotedVisitor;

impl<'de> Visitor<'de> for NotedVisitor {
    type Value = Noted;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("labels or annotations")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut read: A) -> Result<Noted, A::Error> {
        let mut ours = Vec::with_capacity(read.size_hint().unwrap_or(16));
        let mut tool_keys = Vec::new();
        let mut all = DefaultHasher::new();
        while let Some((Text(key), Text(value))) = read.next_entry()? {
            if !key.starts_with(DEPLOYMENT_PREFIX) {
                (&key, &value).hash(&mut all);
            }
            if is_ours(&key) {
                ours.push((intern(&key), (*value).into()));
            } else if is_tool_key(&key) {
                tool_keys.push((*key).into());
            }
        }
        Ok(Noted {
            ours: ours.into(),
            tool_keys,
            all,
        })
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::label;
    use serde_json::{Value, json};

    use super::*;

    fn read(value: Value) -> Metadata {
        serde_json::from_value(value).expect("metadata")
    }

    #[test]
    fn it_is_the_same_as_that_of_other_kinds() {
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
        let read: Metadata = serde_json::from_str(&text).expect("metadata");
        let typed: ObjectMeta = serde_json::from_str(&text).expect("metadata");
        assert_eq!(read.meta, Meta::ours(&typed));
        assert_eq!(read.watched.resource_version, typed.resource_version);
    }

    #[test]
    fn krs_54_post_entry_is_unclaimed_until_it_is_an_apply() {
        let with = |entry: Value| read(json!({"managedFields": [entry]})).is_unclaimed;
        assert!(with(json!({"manager": "lws", "operation": "Update"})));
        assert!(!with(json!({"manager": "lws", "operation": "Apply"})));
        assert!(!with(
            json!({"manager": "lws", "operation": "Update", "subresource": "status"})
        ));
        assert!(!with(json!({"manager": "kubectl", "operation": "Update"})));
    }

    #[test]
    fn krs_57_foreign_metadata_changes_the_hash() {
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
    fn krs_57_the_deployment_controllers_own_annotations_do_not_count() {
        let revision = json!({"annotations": {"deployment.kubernetes.io/revision": "2"}});
        assert_eq!(read(revision).hash, read(json!({})).hash);
    }
}
