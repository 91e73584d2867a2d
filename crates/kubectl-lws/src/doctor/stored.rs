//! Checks the stored objects of all namespaces against the CRDs of this version.

use anyhow::Result;
use kube::ResourceExt;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use lws_core::model::decode::Lenient;
use serde_json::Value;

use super::outcome::Check;
use crate::cluster::Cluster;
use crate::objects;
use crate::schema;

const AREA: &str = "stored objects";
const ADVICE: &str = "change or remove these fields before you install the CRDs of this version";

/// Returns one check for each incompatible field, or a single passing check if there is none.
pub async fn checks(cluster: &Cluster) -> Vec<Check> {
    let mut checks = Vec::new();
    for resource in [
        ApiResource::erase::<LeaderWorkerSet>(&()),
        ApiResource::erase::<DisaggregatedSet>(&()),
        ApiResource::erase::<DisaggregatedSetRoleScaler>(&()),
    ] {
        match check_kind(cluster, &resource).await {
            Ok(found) => checks.extend(found),
            Err(error) => checks.push(Check::unreadable(AREA, &error.to_string())),
        }
    }
    if checks.is_empty() {
        checks.push(Check::good(AREA, "all fields and values are supported"));
    }
    checks
}

async fn check_kind(cluster: &Cluster, resource: &ApiResource) -> Result<Vec<Check>> {
    let objects = list(cluster, resource, &ListParams::default()).await?;
    let kind = &resource.kind;
    let mut checks = Vec::new();
    for decoded in objects {
        if !decoded.errors.is_empty() {
            checks.push(Check::warning(
                AREA,
                objects::describe_errors(kind, &decoded),
            ));
        }
        let object = decoded.object;
        let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
        let spec = object.data.get("spec").unwrap_or(&Value::Null);
        for problem in schema::incompatibilities(kind, spec)? {
            let found = format!("{kind} {namespace}/{name}: {problem}");
            checks.push(Check::warning(AREA, found));
        }
    }
    if let Some(last) = checks.last_mut() {
        last.advice = Some(ADVICE.to_owned());
    }
    Ok(checks)
}

/// Lists the objects of a kind in all namespaces.
pub(super) async fn list(
    cluster: &Cluster,
    resource: &ApiResource,
    params: &ListParams,
) -> Result<Vec<Lenient<DynamicObject>>> {
    let api = Api::<Lenient<DynamicObject>>::all_with(cluster.client.clone(), resource);
    match api.list(params).await {
        // Older installations do not have all three CRDs.
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(Vec::new()),
        listed => Ok(listed?.items),
    }
}
