//! Checks pod templates with the dry runs that the controller makes before a rollout.

use anyhow::Result;
use k8s_openapi::api::core::v1::ResourceQuota;
use kube::api::{Api, ApiResource, GroupVersionKind, ListParams};
use lws_forecast::restart::first_slice;
use lws_plan::denial::{ApiDenial, is_by_metadata_protection};
use lws_status::template_check;
use serde_json::{Value, json};

use super::decode::{ds, lws};
use super::fetch::create;
use crate::cluster::{Cluster, Kind, NEEDS_MANAGE_METADATA};
use crate::dropped_fields::dropped_fields;

/// A placeholder for the revision label of the workloads and pods.
const REVISION: &str = "00000000";

/// Dry-runs the workloads and pods of `object`, and returns the first rejection.
pub async fn check(
    cluster: &Cluster,
    kind: Kind,
    object: &Value,
    warnings: &mut Vec<String>,
) -> Result<Option<String>> {
    let rejection = |message: &str| format!("the cluster rejects a pod template: {message}");
    let sets = match kind {
        Kind::LeaderWorkerSet => vec![lws(object.clone())?],
        Kind::DisaggregatedSet => first_slice(&ds(object.clone())?),
    };
    for lws in sets {
        for (target, body) in template_check::objects(&lws, REVISION) {
            let version = target.kind.api_version();
            let (group, version) = version.split_once('/').unwrap_or(("", version));
            let resource =
                ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, target.kind.name()));
            let api =
                Api::namespaced_with(cluster.client.clone(), &target.key.namespace, &resource);
            let status = match create(cluster, &api, &body, "Ignore").await? {
                Ok(_) => continue,
                Err(kube::Error::Api(status)) if status.is_already_exists() => continue,
                Err(kube::Error::Api(status)) => status,
                Err(error) => return Err(error.into()),
            };
            let message = &status.message;
            if is_caused_by_template(status.code, ApiDenial::from_message(message)) {
                return Ok(Some(rejection(message)));
            }
            let warning = if is_by_metadata_protection(message) {
                format!("the dry run of the pod templates is {NEEDS_MANAGE_METADATA}")
            } else {
                format!("the dry run of a pod template is inconclusive: {message}")
            };
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        // A failed dry run has been reported above.
        for field in dropped_fields(cluster, &lws).await.unwrap_or_default() {
            let warning = format!("the cluster drops the field {field} of a pod template");
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        // Like the controller, skip the quota check if the ResourceQuotas cannot be listed.
        let quotas = Api::<ResourceQuota>::namespaced(cluster.client.clone(), &lws.key().namespace);
        if let Ok(list) = quotas.list(&ListParams::default()).await
            && let Some(message) =
                template_check::group_usage(&lws).exceeded_limit(&json!({"items": list.items}))
        {
            return Ok(Some(rejection(&message)));
        }
    }
    Ok(None)
}

fn is_caused_by_template(code: u16, denial: ApiDenial) -> bool {
    // A missing ServiceAccount, RuntimeClass or PriorityClass is not a template error, because it
    // may be applied together with the manifest.
    if code == 403 && denial == ApiDenial::MissingDependency {
        return false;
    }
    matches!(code, 400 | 403 | 422) && denial.is_template_error()
}
