//! The preferred node affinity against the nodes of `capacityPolicy.avoidNodes`.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::{Value, json};

use super::object::{SubmittedPod, list_at, str_at};
use crate::model::{Node, state};

const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Makes the pod prefer every other node to `avoided`.
///
/// With exclusive placement, the first pod chooses the topology domain for the others, which may
/// then need each of its nodes. So the pod also prefers the domains without an avoided node.
pub(super) fn prefer_others(pod: &mut SubmittedPod<'_>, avoided: &[Arc<Node>]) {
    if avoided.is_empty() || !str_at(&pod.json, "/spec/nodeName").is_empty() {
        return;
    }
    // The hostname label can differ from the name, and a field requirement takes only one value.
    let fields: Vec<Value> = avoided
        .iter()
        .map(|node| {
            let name = &*node.meta.key.name;
            json!({"key": "metadata.name", "operator": "NotIn", "values": [name]})
        })
        .collect();
    let mut preferences = vec![json!({"matchFields": fields})];
    let topologies = [
        state::exclusive_topology(&*pod),
        state::subgroup_topology(&*pod),
    ];
    for key in topologies.into_iter().flatten() {
        let domains: BTreeSet<&str> = avoided
            .iter()
            .filter_map(|node| node.meta.labels.get(key))
            .collect();
        if !domains.is_empty() {
            let elsewhere = json!({"key": key, "operator": "NotIn", "values": domains});
            preferences.push(json!({"matchExpressions": [elsewhere]}));
        }
    }
    let path = ["spec", "affinity", "nodeAffinity", PREFERRED];
    for preference in preferences {
        let term = json!({"weight": 100, "preference": preference});
        // A pod can be admitted twice, for example when it is restored from a backup.
        if !list_at(&pod.json, &format!("/{}", path.join("/"))).contains(&term) {
            pod.push(&path, term);
        }
    }
}
