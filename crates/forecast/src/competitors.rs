//! Lists the pods that compete with the sets on drained nodes for the free capacity.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat_n;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::names::{REPLACEMENT_GATE, annotation, label};
use lws_model::Meta;
use lws_model::json::{list_at, str_at};
use lws_model::state::replacements::{self, Replacement};
use serde::Deserialize;
use serde_json::Value;

use super::cluster::Cluster;
use super::object::{annotation_of, is_terminating, label_of, name_of, namespace_of, node_of};
use super::set::Set;

/// Lists the pods that need a node during a drain of the `drained` nodes: the evicted pods that a
/// controller recreates, the pending pods, and the workers that a group has yet to create.
///
/// Omits the groups of the `sets` that are evicted or have no node, which the estimate places.
/// Also omits an Ordinal group that waits to return, because lws gives its nodes to a replacement.
pub(crate) fn list<'a>(
    cluster: &'a Cluster,
    sets: &[Set<'_>],
    drained: &BTreeSet<&str>,
) -> Vec<&'a Value> {
    let is_of_sets = |pod: &Value| {
        sets.iter().any(|set| {
            let (key, name) = set.subject.name_label();
            label_of(pod, key) == name && namespace_of(pod) == namespace_of(set.subject.object)
        })
    };
    let mut competitors = Vec::new();
    let mut groups: BTreeMap<[&str; 3], Vec<&Value>> = BTreeMap::new();
    for pod in cluster.pods.iter().filter(|pod| !is_terminating(pod)) {
        let name = label_of(pod, label::NAME);
        if !name.is_empty() {
            let key = [namespace_of(pod), name, label_of(pod, label::GROUP_INDEX)];
            groups.entry(key).or_default().push(pod);
        }
        let is_evicted = drained.contains(node_of(pod)) && is_recreated(pod) && !is_of_sets(pod);
        if is_evicted || (name.is_empty() && is_pending(pod)) {
            competitors.push(pod);
        }
    }
    let returning = returning_leaders(cluster);
    for members in groups.into_values() {
        let is_leader = |pod: &&Value| label_of(pod, label::WORKER_INDEX) == "0";
        let Some(leader) = members.iter().copied().find(is_leader) else {
            continue;
        };
        // Test: `index_that_waits_to_return_takes_no_node_from_a_replacement`.
        if returning.contains(&(namespace_of(leader), name_of(leader).to_owned())) {
            continue;
        }
        if node_of(leader).is_empty() && (is_of_sets(leader) || !is_pending(leader)) {
            continue;
        }
        competitors.extend(members.iter().copied().filter(|pod| is_pending(pod)));
        let size = annotation_of(leader, annotation::SIZE).and_then(|it| it.parse().ok());
        let missing = size.unwrap_or(0_usize).saturating_sub(members.len());
        // The annotation is untrusted, so it must not decide the memory that is used.
        let missing = missing.min(cluster.nodes.as_ref().map_or(0, Vec::len));
        let worker = members.iter().copied().find(|pod| !is_leader(pod));
        competitors.extend(repeat_n(worker.unwrap_or(leader), missing));
    }
    competitors
}

/// Returns the namespace and the name of each leader in whose place a surge group serves.
fn returning_leaders(cluster: &Cluster) -> BTreeSet<(&str, String)> {
    let mut leaders = BTreeSet::new();
    for object in &cluster.leader_stateful_sets {
        let Ok(metadata) = ObjectMeta::deserialize(&object["metadata"]) else {
            continue;
        };
        let entries = replacements::read(&Meta::filtered(&metadata)).into_iter();
        let returning = entries.filter(Replacement::is_returning);
        leaders.extend(returning.map(|entry| (namespace_of(object), entry.group)));
    }
    leaders
}

fn is_recreated(pod: &Value) -> bool {
    let mut owners = list_at(pod, "/metadata/ownerReferences").iter();
    owners.any(|it| !matches!(str_at(it, "/kind"), "DaemonSet" | "Node"))
}

/// Returns whether a pod has no node, and waits for nothing but lws or the scheduler. A pod with
/// another scheduling gate, such as Kueue's, can wait for days beside free nodes.
fn is_pending(pod: &Value) -> bool {
    let mut gates = list_at(pod, "/spec/schedulingGates").iter();
    node_of(pod).is_empty() && gates.all(|gate| gate["name"] == REPLACEMENT_GATE)
}
