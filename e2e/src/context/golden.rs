//! Records and restores the objects of a namespace, for upgrade tests.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use jiff::{SignedDuration, Timestamp};
use kube::api::{Api, ApiResource, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use serde_json::{Value, json};

use super::TestContext;
use crate::object::Kind;

impl TestContext {
    /// Creates the objects that [`TestContext::record`] returned, including their status and
    /// `managedFields`, and rewrites references to their UIDs. All controllers must be stopped.
    ///
    /// Only the API server can set a `creationTimestamp`. So if the objects have one, each is
    /// created as long after the first object as in the recording, and all their times are shifted
    /// to match.
    pub async fn restore(&self, recorded: &str) -> Result<()> {
        let mut uids: BTreeMap<String, String> = BTreeMap::new();
        let mut shift = None;
        for line in recorded.lines() {
            let mut json = line.to_owned();
            for (old, new) in &uids {
                json = json.replace(old, new);
            }
            let mut object: Value = serde_json::from_str(&json)?;
            if let Some(created_at) = creation_time(&object) {
                let now = Timestamp::now();
                let seconds = *shift.get_or_insert(now.as_second() - created_at.as_second());
                let shift = SignedDuration::from_secs(seconds);
                adapt_to_new_object(&mut object, shift);
                let delay = now.duration_until(created_at + shift);
                tokio::time::sleep(delay.try_into().unwrap_or_default()).await;
            }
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
        let mut objects = owners_first(self.list_all().await?);
        for object in &mut objects {
            remove_metadata(object, "creationTimestamp");
        }
        Ok(json_lines(&objects))
    }

    /// Returns the objects like [`TestContext::record`], but oldest first and with their
    /// `creationTimestamp`. Omits the `managedFields` of objects without server-side apply.
    pub async fn record_with_ages(&self) -> Result<String> {
        let mut objects = owners_first(self.list_all().await?);
        objects.sort_by_key(creation_time);
        for object in &mut objects {
            let entries = object["metadata"]["managedFields"].as_array();
            if !entries.is_some_and(|all| all.iter().any(|it| it["operation"] == "Apply")) {
                remove_metadata(object, "managedFields");
            }
        }
        Ok(json_lines(&objects))
    }

    async fn list_all(&self) -> Result<Vec<Value>> {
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
                remove_metadata(&mut object, "resourceVersion");
                remove_metadata(&mut object, "generation");
                objects.push(object);
            }
        }
        Ok(objects)
    }
}

fn remove_metadata(object: &mut Value, field: &str) {
    if let Some(metadata) = object["metadata"].as_object_mut() {
        metadata.remove(field);
    }
}

fn creation_time(object: &Value) -> Option<Timestamp> {
    object["metadata"]["creationTimestamp"]
        .as_str()?
        .parse()
        .ok()
}

/// Shifts every time, also at the start of a value such as `TIME,drain`. Sets every
/// `observedGeneration` to 1, which is the generation of a new object.
fn adapt_to_new_object(value: &mut Value, shift: SignedDuration) {
    match value {
        Value::String(text) => {
            let (start, rest) = text.split_at(text.find(',').unwrap_or(text.len()));
            if let Ok(time) = start.parse::<Timestamp>() {
                *text = format!("{}{rest}", time + shift);
            }
        }
        Value::Array(items) => {
            for item in items {
                adapt_to_new_object(item, shift);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                if name == "observedGeneration" {
                    *field = json!(1);
                }
                adapt_to_new_object(field, shift);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn json_lines(objects: &[Value]) -> String {
    objects.iter().map(|object| format!("{object}\n")).collect()
}

/// Sorts objects so that each comes after all of its owners.
fn owners_first(mut objects: Vec<Value>) -> Vec<Value> {
    let uid = |object: &Value| object["metadata"]["uid"].to_string();
    let mut unwritten: BTreeSet<String> = objects.iter().map(uid).collect();
    let mut sorted = Vec::new();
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
            sorted.push(object);
        }
        objects = rest;
    }
    sorted
}
