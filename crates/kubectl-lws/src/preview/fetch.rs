//! Reads the live state for a preview. The new object comes from a server-side dry run, so the
//! cluster's own defaulting and validation apply.

use std::sync::Arc;

use anyhow::{Context, Result};
use k8s_openapi::api::apps::v1::ControllerRevision;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{Api, DynamicObject, Patch, PatchParams};
use kube::core::Request;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{ds_label, label};
use lws_cache::{Cache, Change};
use lws_disaggregatedset::children::DsChildren;
use lws_forecast::restart;
use lws_leaderworkerset::{LwsSnapshot, observe};
use lws_model::decode::Lenient;
use lws_model::{Ds, Lws, wire};
use serde_json::{Value, json};

use super::decode::{ds, lws};
use crate::cluster::{Cluster, DRY_RUN, Kind};
use crate::manifest::Manifest;
use crate::warnings;

/// The field manager of `kubectl apply --server-side`.
const KUBECTL: &str = "kubectl";
/// The annotation in which client-side apply stores the manifest.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The result of applying one manifest in a dry run.
pub struct DryRun {
    /// The stored object, or `None` if it does not exist.
    pub old: Option<Value>,
    /// The object as it would be stored, or the rejection message.
    pub new: Result<Value, String>,
    /// The admission warnings that the dry run returned.
    pub warnings: Vec<String>,
}

/// Reads the live object, and applies `manifest` in a dry run.
pub async fn dry_run(cluster: &Cluster, manifest: &Manifest) -> Result<DryRun> {
    let api = cluster.dynamic_api(manifest.kind);
    let live = api
        .get_opt(manifest.name())
        .await
        .context("cannot read the live object")?
        .map(|live| live.object);
    let metadata = live.as_ref().map(|live| &live.metadata);
    let (recording, received) = warnings::record(cluster);
    let api = recording.dynamic_api(manifest.kind);
    let new = apply(&recording, &api, manifest, metadata).await?;
    Ok(DryRun {
        old: live.map(serde_json::to_value).transpose()?,
        new,
        warnings: received.try_iter().collect(),
    })
}

/// Returns whether the controller would replace the running groups of the set `new`.
pub async fn restarts_pods(cluster: &Cluster, kind: Kind, new: &Value) -> Result<bool> {
    Ok(match kind {
        Kind::LeaderWorkerSet => {
            lws_leaderworkerset::differs_from_workload(&snapshot(cluster, lws(new.clone())?).await?)
        }
        Kind::DisaggregatedSet => {
            let set = ds(new.clone())?;
            restart::differs_from_children(&set, &children(cluster, &set).await?)
        }
    })
}

/// Returns what `kubectl apply` would store, or the rejection. Unknown fields are rejected.
async fn apply(
    cluster: &Cluster,
    api: &Api<Lenient<DynamicObject>>,
    manifest: &Manifest,
    old: Option<&ObjectMeta>,
) -> Result<Result<Value, String>> {
    let parameters = PatchParams::apply(KUBECTL).dry_run().validation_strict();
    let outcome = match old {
        None => create(cluster, api, &manifest.object, "Strict").await?,
        Some(old) if uses_server_side_apply(old) => {
            let patch = Patch::Apply(&manifest.object);
            api.patch(manifest.name(), &parameters.force(), &patch)
                .await
        }
        Some(old) => {
            let patch = Patch::Merge(client_side_patch(manifest, old));
            api.patch(manifest.name(), &parameters, &patch).await
        }
    };
    match outcome {
        Ok(stored) => Ok(Ok(serde_json::to_value(stored.object)?)),
        Err(kube::Error::Api(status)) => Ok(Err(status.message.clone())),
        Err(error) => Err(error).context("the dry run failed"),
    }
}

/// Creates an object in a dry run, with the given level of field validation.
pub(super) async fn create(
    cluster: &Cluster,
    api: &Api<Lenient<DynamicObject>>,
    object: &Value,
    validation: &str,
) -> Result<kube::Result<Lenient<DynamicObject>>> {
    let body = serde_json::to_vec(object)?;
    let mut request = Request::new(api.resource_url()).create(&DRY_RUN, body)?;
    *request.uri_mut() = format!("{}&fieldValidation={validation}", request.uri()).parse()?;
    Ok(cluster.client.request(request).await)
}

/// Returns whether the object is managed with `kubectl apply --server-side`.
fn uses_server_side_apply(old: &ObjectMeta) -> bool {
    old.managed_fields.iter().flatten().any(|entry| {
        entry.manager.as_deref() == Some(KUBECTL) && entry.operation.as_deref() == Some("Apply")
    })
}

/// Builds the merge patch of client-side apply: the manifest, plus a null for each field that was
/// removed since the last apply.
fn client_side_patch(manifest: &Manifest, old: &ObjectMeta) -> Value {
    let mut last: Value = old
        .annotations
        .as_ref()
        .and_then(|annotations| annotations.get(LAST_APPLIED))
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default();
    let mut new = manifest.object.clone();
    // kubectl adds a namespace and annotations to every manifest, so neither counts as removed.
    if let Some(metadata) = last.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("namespace");
    }
    if let Some(metadata) = new.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.entry("annotations").or_insert_with(|| json!({}));
    }
    null_removed_fields(&new, &last)
}

fn null_removed_fields(new: &Value, last: &Value) -> Value {
    let (Value::Object(fields), Value::Object(last)) = (new, last) else {
        return new.clone();
    };
    let dropped = last
        .keys()
        .filter(|name| !fields.contains_key(*name))
        .map(|name| (name.clone(), Value::Null));
    let kept = fields.iter().map(|(name, value)| {
        let last = last.get(name).unwrap_or(&Value::Null);
        (name.clone(), null_removed_fields(value, last))
    });
    kept.chain(dropped).collect()
}

/// Reads the dependents of a LeaderWorkerSet into the snapshot that its controller plans from.
async fn snapshot(cluster: &Cluster, object: Lws) -> Result<LwsSnapshot> {
    let selector = format!("{}={}", label::NAME, object.key().name);
    let mut cache = Cache::default();
    let key = object.key().clone();
    cache.apply_leader_worker_sets(Change::Applied(object));
    let pods = cluster.list::<wire::WirePod>(&selector).await?;
    cache.apply_pods(relisted(pods));
    let stateful_sets = cluster.list::<wire::WireStatefulSet>(&selector).await?;
    cache.apply_stateful_sets(relisted(stateful_sets));
    let deployments = cluster.list::<wire::WireDeployment>(&selector).await?;
    cache.apply_deployments(relisted(deployments));
    let revisions = cluster.list::<ControllerRevision>(&selector).await?;
    cache.apply_revisions(relisted(revisions));
    observe(&key, &cache).context("the LeaderWorkerSet was deleted")
}

/// Converts a list response to an update of the controller's cache.
fn relisted<K, T: From<K>>(found: Vec<K>) -> Change<T> {
    Change::relisted(found.into_iter().map(Into::into).collect())
}

/// Reads the LeaderWorkerSets of a DisaggregatedSet.
async fn children(cluster: &Cluster, ds: &Ds) -> Result<DsChildren> {
    let selector = format!("{}={}", ds_label::NAME, ds.meta.key.name);
    let labeled: Vec<Arc<Lws>> = cluster
        .list::<LeaderWorkerSet>(&selector)
        .await?
        .into_iter()
        .map(|object| Arc::new(object.into()))
        .collect();
    Ok(DsChildren::owned_by(&ds.meta.uid, labeled.iter()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::from_json;
    use crate::manifest::parse;

    #[test]
    fn patch_matches_client_side_apply() {
        let text = "{apiVersion: leaderworkerset.x-k8s.io/v1, kind: LeaderWorkerSet, metadata: {name: a}, spec: {startupPolicy: LeaderReady, leaderWorkerTemplate: {size: 2}}}";
        let manifest = parse(text).unwrap().remove(0);
        let last = json!({"metadata": {"name": "a", "namespace": "n", "annotations": {"old": "x"}},
            "spec": {"replicas": 3, "leaderWorkerTemplate": {"size": 1, "restartPolicy": "None"}}});
        let live: ObjectMeta = from_json(json!({"annotations": {LAST_APPLIED: last.to_string()}}));
        let patch = client_side_patch(&manifest, &live);
        assert_eq!(
            patch["spec"],
            json!({"replicas": null, "startupPolicy": "LeaderReady", "leaderWorkerTemplate": {"size": 2, "restartPolicy": null}})
        );
        assert_eq!(
            patch["metadata"],
            json!({"name": "a", "annotations": {"old": null}})
        );
        let first_apply = client_side_patch(&manifest, &ObjectMeta::default());
        assert_eq!(first_apply["spec"], manifest.object["spec"]);
    }

    #[test]
    fn detects_kubectl_server_side_apply() {
        let by = |manager: &str, operation: &str| {
            let entry = json!({"manager": manager, "operation": operation});
            let metadata: ObjectMeta = from_json(json!({"managedFields": [entry]}));
            uses_server_side_apply(&metadata)
        };
        assert!(by("kubectl", "Apply") && !by("kubectl", "Update") && !by("argocd", "Apply"));
    }
}
