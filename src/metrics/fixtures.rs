//! Objects in the namespace `ns`, and a scraper, for the tests of the metrics of sets and groups.

use jiff::Timestamp;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{annotation, ds_label, label};
use lws_model::{Lws, Pod, wire};
use prometheus::TextEncoder;
use prometheus::proto::MetricFamily;
use serde_json::{Value, json};

pub(super) fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// Returns a LeaderWorkerSet with `replicas` desired and existing groups, as JSON.
pub(super) fn lws(name: &str, replicas: i32) -> Value {
    json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1",
        "kind": "LeaderWorkerSet",
        "metadata": {"name": name, "namespace": "ns", "uid": name},
        "spec": {"replicas": replicas, "leaderWorkerTemplate": {"workerTemplate": {"spec": {}}}},
        "status": {"replicas": replicas},
    })
}

/// Returns a LeaderWorkerSet that runs the role `decode` of the DisaggregatedSet `llm`, as JSON.
pub(super) fn child(name: &str, replicas: i32) -> Value {
    let mut child = lws(name, replicas);
    child["metadata"]["labels"] = json!({ds_label::NAME: "llm", ds_label::ROLE: "decode"});
    child["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "disaggregatedset.x-k8s.io/v1",
        "kind": "DisaggregatedSet",
        "name": "llm",
        "uid": "llm",
        "controller": true,
    }]);
    child
}

/// Gives `set` one condition.
pub(super) fn with_condition(mut set: Value, type_: &str, status: &str) -> Value {
    set["status"]["conditions"] = json!([{
        "type": type_,
        "status": status,
        "reason": "Test",
        "message": "",
        "lastTransitionTime": at(1).to_string(),
    }]);
    set
}

/// Returns an unscheduled pod with 8 GPUs of an Ordinal group, as JSON. `worker` is 0 for a leader.
pub(super) fn pod(lws: &str, group: u32, worker: u32, size: u32) -> Value {
    let name = match worker {
        0 => format!("{lws}-{group}"),
        _ => format!("{lws}-{group}-{worker}"),
    };
    json!({
        "metadata": {
            "namespace": "ns",
            "name": name,
            "uid": name,
            "labels": {
                label::NAME: lws,
                label::GROUP_INDEX: group.to_string(),
                label::WORKER_INDEX: worker.to_string(),
            },
            "annotations": {annotation::SIZE: size.to_string()},
        },
        "spec": {"containers": [{"resources": {"limits": {"nvidia.com/gpu": "8"}}}]},
        "status": {"phase": "Pending"},
    })
}

/// Binds a pod to the node `a` at `second`, and reports whether it is ready.
pub(super) fn running(mut pod: Value, second: i64, is_ready: bool) -> Value {
    pod["spec"]["nodeName"] = json!("a");
    pod["status"] = json!({"phase": "Running", "conditions": [
        {"type": "PodScheduled", "status": "True", "lastTransitionTime": at(second).to_string()},
        {"type": "Ready", "status": if is_ready { "True" } else { "False" }},
    ]});
    pod
}

pub(super) fn decode_lws(json: Value) -> Lws {
    serde_json::from_value::<LeaderWorkerSet>(json)
        .unwrap()
        .into()
}

pub(super) fn decode_pod(json: Value) -> Pod {
    serde_json::from_str::<wire::WirePod>(&json.to_string())
        .unwrap()
        .into()
}

/// Returns the samples of the metric `name`, each as its labels and its value.
pub(super) fn samples(families: &[MetricFamily], name: &str) -> Vec<String> {
    let text = TextEncoder::new().encode_to_string(families).unwrap();
    text.lines()
        .filter_map(|line| line.strip_prefix(name))
        .map(str::to_owned)
        .collect()
}

/// Returns the values of [`samples`].
pub(super) fn values(families: &[MetricFamily], name: &str) -> Vec<f64> {
    samples(families, name)
        .iter()
        .map(|sample| sample.rsplit(' ').next().unwrap().parse().unwrap())
        .collect()
}
