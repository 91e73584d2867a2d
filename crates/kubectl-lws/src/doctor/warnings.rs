//! Reports the admission warnings for the stored sets. Users never see these warnings if a
//! controller writes the set for them.

use kube::ResourceExt;
use kube::api::DynamicObject;
use lws_admission::set::{disaggregatedset, lws};
use lws_api::names::ds_label;
use lws_model::Capabilities;
use serde_json::json;

use super::outcome::Check;
use super::stored;
use crate::cluster::{Cluster, Kind};

const AREA: &str = "settings";

/// Returns one check for each warning.
pub async fn checks(cluster: &Cluster) -> Vec<Check> {
    stored::check_sets(cluster, AREA, &Kind::ALL, of).await
}

fn of(kind: Kind, set: &DynamicObject) -> Vec<Check> {
    // Skip the children of a DisaggregatedSet. Their warnings are reported for the parent.
    if set.labels().contains_key(ds_label::NAME) {
        return Vec::new();
    }
    let (namespace, name) = (set.namespace().unwrap_or_default(), set.name_any());
    let validate = match kind {
        Kind::LeaderWorkerSet => lws::validate,
        Kind::DisaggregatedSet => disaggregatedset::validate,
    };
    let found = validate(&json!(set), None, &Capabilities::default());
    let describe = |warning| Check::warning(AREA, format!("{kind} {namespace}/{name}: {warning}"));
    found.warnings().iter().map(describe).collect()
}
