//! Finds the fields of a set's pod templates that this cluster's API server silently drops.

use std::collections::BTreeSet;

use anyhow::Result;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind};
use lws_model::Lws;
use lws_plan::dropped_fields::with_free_name;
use lws_status::template_check;
use serde_json::Value;

use crate::cluster::{Cluster, DRY_RUN};

/// Creates the set's workloads in a dry run, and returns the paths of the dropped fields.
pub async fn dropped_fields(cluster: &Cluster, lws: &Lws) -> Result<BTreeSet<String>> {
    let mut fields = BTreeSet::new();
    for (target, body) in template_check::objects(lws, "dry-run") {
        let Some(expected) = template_check::expected_template(&body) else {
            continue;
        };
        let kind = GroupVersionKind::gvk("apps", "v1", target.kind.name());
        let api = Api::<DynamicObject>::namespaced_with(
            cluster.client.clone(),
            &target.key.namespace,
            &ApiResource::from_gvk(&kind),
        );
        let workload = serde_json::from_value(with_free_name(&body))?;
        let answer: Value = api.create(&DRY_RUN, &workload).await?.data;
        fields.extend(expected.dropped_from(&answer));
    }
    Ok(fields)
}
