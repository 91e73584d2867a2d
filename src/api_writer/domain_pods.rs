//! Reduces a page of pods to the fields that show whether a ComputeDomain is in use.
//!
//! Other responses are kept within their memory limit by dropping their largest fields. A pod list
//! would lose `items` that way, so a ComputeDomain that is in use would look unused and be deleted.

use k8s_openapi::api::core::v1::PodResourceClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ListMeta;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Deserialize, Serialize)]
struct Page {
    metadata: ListMeta,
    items: Option<Vec<Pod>>,
}

#[derive(Deserialize, Serialize)]
struct Pod {
    spec: Spec,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    #[serde(default)]
    resource_claims: Vec<PodResourceClaim>,
}

/// Parses a PodList. For each pod, keeps at most one resource claim that refers to `domain`.
pub(super) fn parse(body: &[u8], domain: &str) -> serde_json::Result<Value> {
    let mut page: Page = serde_json::from_slice(body)?;
    for pod in page.items.iter_mut().flatten() {
        let claims = &mut pod.spec.resource_claims;
        claims.retain(|claim| claim.resource_claim_template_name.as_deref() == Some(domain));
        claims.truncate(1);
    }
    serde_json::to_value(page)
}
