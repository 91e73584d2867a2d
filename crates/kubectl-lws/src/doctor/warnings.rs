//! Repeats the warnings of admission for the stored sets, because a platform that writes a set does
//! not show them to its user.

use kube::ResourceExt;
use kube::api::DynamicObject;
use lws_api::names::ds_label;
use lws_core::admission::set::{disaggregatedset, lws};
use lws_core::model::Capabilities;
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
    // The settings of a child are reported for its role.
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
