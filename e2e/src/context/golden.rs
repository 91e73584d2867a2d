//! Records and restores the objects of a namespace, for upgrade tests.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use kube::api::{Api, ApiResource, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use serde_json::{Value, json};

use super::TestContext;
use crate::object::Kind;

impl TestContext {
    /// Creates the objects that [`TestContext::record`] returned, including their status and
    /// `managedFields`, and rewrites references to their UIDs. All controllers must be stopped.
    pub async fn restore(&self, recorded: &str) -> Result<()> {
        let mut uids: BTreeMap<String, String> = BTreeMap::new();
        for line in recorded.lines() {
            let mut json = line.to_owned();
            for (old, new) in &uids {
                json = json.replace(old, new);
            }
            let object: Value = serde_json::from_str(&json)?;
            let recorded = object["metadata"]["uid"].as_str().map(str::to_owned);
            let created = self.restore_one(object).await?;
            uids.extend(recorded.map(|recorded| (recorded, created)));
        }
        Ok(())
    }

    /// Creates an object and returns its new UID. `managedFields` is written last, because every
    /// other write adds to it.
    async fn restore_one(&self, mut object: Value) -> Result<String> {
        let (_, api) = self.api_for(&object)?;
        let status = object["status"].take();
        let metadata = object["metadata"].as_object_mut();
        let metadata = metadata.context("the recorded object has no metadata")?;
        metadata.remove("uid");
        let managed = metadata.remove("managedFields");
        let name = metadata["name"].as_str().unwrap_or_default().to_owned();
        let object = serde_json::from_value(object)?;
        let created = api.create(&PostParams::default(), &object).await?;
        let params = PatchParams::default();
        if !status.is_null() {
            let patch = Patch::Merge(json!({"status": status}));
            api.patch_status(&name, &params, &patch).await?;
        }
        if let Some(managed) = managed {
            let patch = Patch::Merge(json!({"metadata": {"managedFields": managed}}));
            api.patch(&name, &params, &patch).await?;
        }
        created.metadata.uid.context("the object has no UID")
    }

    /// Returns the objects in the namespace as JSON lines, with owners before their dependents.
    pub async fn record(&self) -> Result<String> {
        let unwatched = [
            GroupVersionKind::gvk("apps", "v1", "ReplicaSet"),
            GroupVersionKind::gvk("policy", "v1", "PodDisruptionBudget"),
        ];
        let kinds = Kind::served(&self.env).filter(|kind| *kind != Kind::Event);
        let resources = kinds
            .map(Kind::resource)
            .chain(unwatched.iter().map(ApiResource::from_gvk));
        let mut objects = Vec::new();
        for resource in resources {
            let api: Api<DynamicObject> =
                Api::namespaced_with(self.client(), self.namespace(), &resource);
            for object in api.list(&ListParams::default()).await? {
                let mut object = serde_json::to_value(&object)?;
                object["apiVersion"] = resource.api_version.clone().into();
                object["kind"] = resource.kind.clone().into();
                for field in ["resourceVersion", "creationTimestamp", "generation"] {
                    object["metadata"]
                        .as_object_mut()
                        .and_then(|metadata| metadata.remove(field));
                }
                objects.push(object);
            }
        }
        Ok(owners_first(objects))
    }
}

/// Formats objects as JSON lines, each after all of its owners.
fn owners_first(mut objects: Vec<Value>) -> String {
    let uid = |object: &Value| object["metadata"]["uid"].to_string();
    let mut unwritten: BTreeSet<String> = objects.iter().map(uid).collect();
    let mut lines = String::new();
    while !objects.is_empty() {
        let owners = |object: &Value| {
            let owners = object["metadata"]["ownerReferences"].as_array();
            owners.cloned().unwrap_or_default()
        };
        let (ready, rest) = objects.into_iter().partition::<Vec<_>, _>(|object| {
            !owners(object)
                .iter()
                .any(|owner| unwritten.contains(&owner["uid"].to_string()))
        });
        assert!(!ready.is_empty(), "the owner references form a cycle");
        for object in ready {
            unwritten.remove(&uid(&object));
            lines.push_str(&format!("{object}\n"));
        }
        objects = rest;
    }
    lines
}
