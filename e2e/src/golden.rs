//! Recorded objects of another controller or release, put into a cluster as they were.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::api::{Api, ApiResource, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use kube::runtime::wait::await_condition;
use serde_json::{Value, json};

use crate::{Kind, TestContext};

impl TestContext {
    /// Creates recorded objects, one a line and owners first, with status and managed fields. UIDs are replaced wherever
    /// they stand. No controller may be at work on them.
    pub async fn restore(&self, recorded: &str) -> Result<()> {
        let mut uids: BTreeMap<String, String> = BTreeMap::new();
        for line in recorded.lines() {
            let mut text = line.to_owned();
            for (old, new) in &uids {
                text = text.replace(old, new);
            }
            let object: Value = serde_json::from_str(&text)?;
            let recorded = object["metadata"]["uid"].as_str().map(str::to_owned);
            let created = self.restore_one(object).await?;
            uids.extend(recorded.map(|recorded| (recorded, created)));
        }
        Ok(())
    }

    /// The UID that the object has now. Managed fields are written last: every other write adds to them.
    async fn restore_one(&self, mut object: Value) -> Result<String> {
        let (_, api) = self.api_of(&object)?;
        let status = object["status"].take();
        let metadata = object["metadata"].as_object_mut();
        let metadata = metadata.context("a recorded object has metadata")?;
        metadata.remove("uid");
        let managed = metadata.remove("managedFields");
        let name = metadata["name"].as_str().unwrap_or_default().to_owned();
        let object = serde_json::from_value(object)?;
        let created = api.create(&PostParams::default(), &object).await?;
        let plain = PatchParams::default();
        if !status.is_null() {
            let patch = Patch::Merge(json!({"status": status}));
            api.patch_status(&name, &plain, &patch).await?;
        }
        if let Some(managed) = managed {
            let patch = Patch::Merge(json!({"metadata": {"managedFields": managed}}));
            api.patch(&name, &plain, &patch).await?;
        }
        created.metadata.uid.context("an object without UID")
    }

    /// All that a controller made in the namespace and what it made it for, as [`TestContext::restore`] reads it.
    pub async fn record(&self) -> Result<String> {
        let of_deployments = GroupVersionKind::gvk("apps", "v1", "ReplicaSet");
        let kinds = Kind::served().filter(|kind| *kind != Kind::Event);
        let resources = kinds
            .map(Kind::resource)
            .chain([ApiResource::from_gvk(&of_deployments)]);
        let mut objects = Vec::new();
        for resource in resources {
            let api: Api<DynamicObject> =
                Api::namespaced_with(self.client(), self.namespace(), &resource);
            for object in api.list(&ListParams::default()).await? {
                let mut object = serde_json::to_value(&object)?;
                object["apiVersion"] = resource.api_version.clone().into();
                object["kind"] = resource.kind.clone().into();
                for member in ["resourceVersion", "creationTimestamp", "generation"] {
                    object["metadata"]
                        .as_object_mut()
                        .and_then(|metadata| metadata.remove(member));
                }
                objects.push(object);
            }
        }
        Ok(owners_first(objects))
    }

    /// Waits until pods can be created in the namespace.
    pub async fn wait_for_default_service_account(&self) -> Result<()> {
        let accounts: Api<ServiceAccount> = Api::namespaced(self.client(), self.namespace());
        let exists = |account: Option<&ServiceAccount>| account.is_some();
        await_condition(accounts, "default", exists).await?;
        Ok(())
    }
}

/// One object a line.
fn owners_first(mut objects: Vec<Value>) -> String {
    let uid = |object: &Value| object["metadata"]["uid"].to_string();
    let mut waiting: BTreeSet<String> = objects.iter().map(uid).collect();
    let mut lines = String::new();
    while !objects.is_empty() {
        let owners = |object: &Value| {
            let owners = object["metadata"]["ownerReferences"].as_array();
            owners.cloned().unwrap_or_default()
        };
        let (ready, rest) = objects.into_iter().partition::<Vec<_>, _>(|object| {
            !owners(object)
                .iter()
                .any(|owner| waiting.contains(&owner["uid"].to_string()))
        });
        assert!(!ready.is_empty(), "objects own one another");
        for object in ready {
            waiting.remove(&uid(&object));
            lines.push_str(&format!("{object}\n"));
        }
        objects = rest;
    }
    lines
}
