//! Checks the stored objects of all namespaces against the CRDs of this version.

use anyhow::Result;
use kube::ResourceExt;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use lws_model::decode::Lenient;
use serde_json::Value;

use super::outcome::Check;
use crate::cluster::{Cluster, Kind};
use crate::{objects, schema};

const AREA: &str = "stored objects";
const ADVICE: &str = "lws supports the fields of upstream v1.1.0; do not install its CRDs while a set \
    depends on these fields, because losing one can restart pods";

/// Returns one check for each incompatible field, or a single passing check if there is none.
pub async fn checks(cluster: &Cluster) -> Vec<Check> {
    let mut checks = Vec::new();
    for resource in [
        Kind::LeaderWorkerSet.resource(),
        Kind::DisaggregatedSet.resource(),
        ApiResource::erase::<DisaggregatedSetRoleScaler>(&()),
    ] {
        match check_kind(cluster, &resource).await {
            Ok(found) => checks.extend(found),
            Err(error) => checks.push(Check::request_failed(AREA, error)),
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
        let violations = schema::incompatibilities(kind, spec)?;
        for path in violations.unknown {
            checks.push(Check::broken(
                AREA,
                format!("{kind} {namespace}/{name}: would drop {path}"),
            ));
        }
        // A stored value that the schema rejects is kept, and only its changes are denied.
        for error in violations.errors.iter() {
            checks.push(Check::warning(
                AREA,
                format!("{kind} {namespace}/{name}: would reject {error}"),
            ));
        }
    }
    if let Some(last) = checks.last_mut() {
        last.advice = Some(ADVICE.to_owned());
    }
    Ok(checks)
}

/// Runs `check` on each set of these kinds. A kind that cannot be listed is reported under `area`.
pub(super) async fn check_sets<C: IntoIterator<Item = Check>>(
    cluster: &Cluster,
    area: &'static str,
    kinds: &[Kind],
    check: impl Fn(Kind, &DynamicObject) -> C,
) -> Vec<Check> {
    let mut checks = Vec::new();
    for &kind in kinds {
        match list(cluster, &kind.resource(), &ListParams::default()).await {
            Ok(sets) => checks.extend(sets.iter().flat_map(|set| check(kind, &set.object))),
            Err(error) => checks.push(Check::request_failed(area, error)),
        }
    }
    checks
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
