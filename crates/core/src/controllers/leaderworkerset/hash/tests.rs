//! Pod fixtures for the tests of `groupIdentity: Hash`. A *gated* leader has a scheduling gate, and
//! an *admitted* one has none.

mod reconcile;
mod replacement;
mod restart_counts;
mod status;

use std::sync::Arc;

use lws_api::names::{REPLACEMENT_GATE, annotation, label};
use serde_json::{Value, json};

use crate::model::{CompactMap, Pod, wire};
use crate::resources::string_map;

/// The current revision. `r0` is an outdated one.
const REVISION: &str = "r1";

/// Returns the timestamp `second` seconds into a test.
fn time(second: i64) -> String {
    jiff::Timestamp::from_second(1_800_000_000 + second)
        .expect("a time")
        .to_string()
}

/// Returns an admitted leader with a merge patch applied.
fn leader_with(group: &str, patch: &Value) -> Arc<Pod> {
    let mut object = object(group, "0", group, 0);
    json_patch::merge(&mut object, patch);
    parsed(object)
}

fn parsed(object: Value) -> Arc<Pod> {
    let pod = serde_json::from_value::<wire::Pod>(object).expect("a pod");
    Arc::new(pod.into())
}

fn object(name: &str, worker_index: &str, group: &str, second: i64) -> Value {
    json!({
        "metadata": {
            "name": name, "namespace": "ns", "uid": name, "resourceVersion": "1", "creationTimestamp": time(second),
            "labels": {
                label::NAME: "demo", label::WORKER_INDEX: worker_index, label::GROUP_INDEX: group,
                label::REVISION: REVISION, label::POD_TEMPLATE_HASH: "rs1",
            },
            "annotations": {annotation::GROUP_IDENTITY: "Hash", annotation::SIZE: "3"},
            "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "rs1", "uid": "rs1", "controller": true}],
        },
        "spec": {"containers": [], "hostname": name, "subdomain": "demo"},
    })
}

/// Returns an admitted leader created at second 0.
fn admitted(group: &str) -> Arc<Pod> {
    parsed(object(group, "0", group, 0))
}

/// Returns a gated leader created at `second`.
fn gated(group: &str, second: i64) -> Arc<Pod> {
    let mut object = object(group, "0", group, second);
    object["spec"]["schedulingGates"] = json!([{"name": REPLACEMENT_GATE}]);
    object["metadata"]["annotations"][annotation::POD_DELETION_COST] = json!("-100");
    parsed(object)
}

fn terminating(group: &str) -> Arc<Pod> {
    leader_with(group, &json!({"metadata": {"deletionTimestamp": time(9)}}))
}

/// Returns a terminating leader whose group has exceeded `maxGroupRestarts`.
fn exhausted(group: &str, second: i64) -> Arc<Pod> {
    leader_with(
        group,
        &json!({"metadata": {
            "creationTimestamp": time(second), "deletionTimestamp": time(99),
            "annotations": {annotation::RESTART_BUDGET_EXHAUSTED: "true"},
        }}),
    )
}

fn worker(group: &str, is_terminating: bool) -> Arc<Pod> {
    let mut object = object(&format!("{group}-1"), "1", group, 0);
    if is_terminating {
        object["metadata"]["deletionTimestamp"] = json!(time(9));
    }
    parsed(object)
}

/// Sets one label of a pod.
fn labeled(mut pod: Arc<Pod>, key: &str, value: &str) -> Arc<Pod> {
    let mut labels = string_map(pod.meta.labels.iter());
    labels.insert(key.to_owned(), value.to_owned());
    Arc::make_mut(&mut pod).meta.labels = CompactMap::all(Some(&labels));
    pod
}

/// Returns an admitted, ready leader.
fn ready(group: &str) -> Arc<Pod> {
    let mut leader = admitted(group);
    Arc::make_mut(&mut leader).ready = true;
    leader
}

/// Parses a list such as `2 ready, 1 gated` into pods, oldest first, in the groups `g0`, `g1` and
/// so on. All but `leaderless-worker` are leaders. The suffix `-outdated` selects revision `r0`.
fn pods_from(list: &str) -> Vec<Arc<Pod>> {
    let pod = |(state, age): (&str, i64)| {
        let group = format!("g{age}");
        let outdated = state.strip_suffix("-outdated");
        let pod = match outdated.unwrap_or(state) {
            "ready" => ready(&group),
            "unready" => admitted(&group),
            "terminating" => terminating(&group),
            "terminating-ready" => Arc::new(Pod {
                ready: true,
                ..Pod::clone(&terminating(&group))
            }),
            "exhausted" => exhausted(&group, age),
            "leaderless-worker" => worker(&group, true),
            "gated" => gated(&group, age),
            "gated-in-other-replicaset" => {
                labeled(gated(&group, age), label::POD_TEMPLATE_HASH, "rs2")
            }
            _ => panic!("unknown pod state {state}"),
        };
        match outdated {
            Some(_) => labeled(pod, label::REVISION, "r0"),
            None => pod,
        }
    };
    let states = list.split(", ").flat_map(|item| {
        let (count, state) = item.split_once(' ').unwrap();
        std::iter::repeat_n(state, count.parse().unwrap())
    });
    states.zip(0..).map(pod).collect()
}
