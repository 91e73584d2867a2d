use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::names::{REPLACEMENT_GATE, annotation, ds_label};
use lws_cache::Change;
use lws_model::state::encode_eviction_request;
use lws_model::state::replacements::{self, Replacement, State};
use lws_model::wire::{WireDeployment, WireStatefulSet};
use prometheus::Registry;
use prometheus::proto::MetricFamily;
use serde_json::{Value, json};

use super::*;
use crate::metrics::fixtures::{
    at, child, decode_lws, decode_pod, lws, pod, running, samples, values, with_condition,
};

fn runtime_with(sets: Vec<Value>, pods: Vec<Value>) -> SharedRuntime {
    let shared = SharedRuntime::new(1, 1, 1);
    for set in sets {
        let (kind, change) = (Kind::LeaderWorkerSet, Change::Applied(decode_lws(set)));
        shared.apply(kind.into(), change, Cache::apply_leader_worker_sets);
    }
    for pod in pods {
        let change = Change::Applied(decode_pod(pod));
        shared.apply(Kind::Pod.into(), change, Cache::apply_pods);
    }
    shared
}

fn scrape(shared: &SharedRuntime) -> Vec<MetricFamily> {
    let registry = Registry::new();
    let keys = shared.read(|runtime| runtime.cache().all_keys());
    export(Registrar(&registry), shared, &keys).unwrap();
    registry.gather()
}

fn terminating(mut object: Value) -> Value {
    object["metadata"]["deletionTimestamp"] = json!(at(9).to_string());
    object
}

fn with_wait(mut set: Value, seconds: i32) -> Value {
    set["spec"]["disruptionPolicy"] = json!({"waitForReplacementSeconds": seconds});
    set
}

#[test]
fn accelerators_are_idle_while_their_group_does_not_serve() {
    let single = |is_ready| running(pod("demo", 0, 0, 1), 1, is_ready);
    let leader = running(pod("demo", 0, 0, 2), 1, true);
    let worker = pod("demo", 0, 1, 2);
    let mut unschedulable = worker.clone();
    unschedulable["status"]["conditions"] = json!([{
        "type": "PodScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "lastTransitionTime": at(1).to_string(),
    }]);
    let mut failed = single(false);
    failed["status"]["phase"] = json!("Failed");
    let mut in_backoff = single(true);
    in_backoff["metadata"]["annotations"][annotation::GROUP_RECREATE_PENDING] = json!("true");
    let mut impostor = single(false);
    impostor["metadata"]["name"] = json!("other");
    for (case, pods, idle, partial) in [
        ("no pods", vec![], 0.0, 0.0),
        ("ready", vec![single(true)], 0.0, 0.0),
        ("loading", vec![single(false)], 8.0, 0.0),
        ("terminating", vec![terminating(single(true))], 8.0, 0.0),
        ("in backoff", vec![in_backoff], 8.0, 0.0),
        ("failed", vec![failed], 0.0, 0.0),
        ("copied labels", vec![impostor], 0.0, 0.0),
        ("starting", vec![leader.clone(), worker.clone()], 8.0, 0.0),
        ("partial", vec![leader, unschedulable], 8.0, 1.0),
        ("without a leader", vec![running(worker, 1, true)], 8.0, 0.0),
    ] {
        let scraped = scrape(&runtime_with(vec![lws("demo", 1)], pods));
        let value = |name| values(&scraped, name);
        assert_eq!(value("lws_role_idle_accelerators"), [idle], "{case}");
        assert_eq!(
            value("lws_role_partially_scheduled_groups"),
            [partial],
            "{case}"
        );
    }
}

#[test]
fn group_is_partially_scheduled_if_a_quota_rejects_its_worker() {
    let set = with_condition(lws("demo", 1), "QuotaExceeded", "True");
    let leader = running(pod("demo", 0, 0, 2), 1, false);
    let scraped = scrape(&runtime_with(vec![set], vec![leader]));
    assert_eq!(
        values(&scraped, "lws_role_partially_scheduled_groups"),
        [1.0]
    );
}

#[test]
fn index_behind_its_scheduling_gate_holds_no_capacity() {
    let set = with_condition(lws("demo", 1), "QuotaExceeded", "True");
    let mut index = pod("demo", 0, 0, 2);
    index["spec"]["schedulingGates"] = json!([{"name": REPLACEMENT_GATE}]);
    let scraped = scrape(&runtime_with(vec![set], vec![index]));
    for name in [
        "lws_role_partially_scheduled_groups",
        "lws_role_idle_accelerators",
    ] {
        assert_eq!(values(&scraped, name), [0.0], "{name}");
    }
}

#[test]
fn only_the_replacement_for_a_waiting_eviction_counts_as_lacking_capacity() {
    let mut drained = running(pod("demo", 0, 0, 1), 1, true);
    let (key, value) = encode_eviction_request(at(1), true);
    drained["metadata"]["annotations"][key] = json!(value);
    let evicted = terminating(drained.clone());
    for (cause, state, leader, expected) in [
        (Cause::Eviction, State::WaitingForNodes, &drained, 1.0),
        (Cause::Eviction, State::WaitingForQuota, &drained, 1.0),
        (Cause::Eviction, State::WaitingForTurn, &drained, 0.0),
        (Cause::Eviction, State::Loading, &drained, 0.0),
        (Cause::Eviction, State::Canceled, &drained, 0.0),
        (Cause::Eviction, State::WaitingForNodes, &evicted, 0.0),
        (Cause::Recreation, State::WaitingForNodes, &drained, 0.0),
    ] {
        for identity in ["Ordinal", "Hash"] {
            let mut set = lws("demo", 1);
            set["spec"]["groupIdentity"] = json!(identity);
            let shared = runtime_with(vec![set], vec![leader.clone()]);
            let entry = Replacement {
                state,
                ..Replacement::new("demo-0", cause, at(1))
            };
            let (key, value) = replacements::encode(&[entry]);
            let metadata = json!({"namespace": "ns", "name": "demo", "annotations": {key: value}});
            let workload = json!({"metadata": metadata, "spec": {"replicas": 2}}).to_string();
            if identity == "Hash" {
                let wire: WireDeployment = serde_json::from_str(&workload).unwrap();
                let change = Change::Applied(wire.into());
                shared.apply(Kind::Deployment.into(), change, Cache::apply_deployments);
            } else {
                let wire: WireStatefulSet = serde_json::from_str(&workload).unwrap();
                let change = Change::Applied(wire.into());
                shared.apply(Kind::StatefulSet.into(), change, Cache::apply_stateful_sets);
            }
            let found = values(&scrape(&shared), "lws_role_replacements_without_capacity");
            assert_eq!(found, [expected], "{identity} {cause:?} {state:?}");
        }
    }
}

#[test]
fn children_count_as_the_role_that_they_run() {
    let children = vec![
        with_wait(child("old", 0), 60),
        with_wait(child("new", 1), 720),
    ];
    let pods = vec![
        terminating(running(pod("old", 0, 0, 1), 1, true)),
        running(pod("new", 0, 0, 1), 1, false),
    ];
    let shared = runtime_with(children, pods);
    assert!(scrape(&shared).is_empty(), "the owner is not cached yet");

    let ds: DisaggregatedSet = serde_json::from_value(json!({
        "apiVersion": "disaggregatedset.x-k8s.io/v1",
        "kind": "DisaggregatedSet",
        "metadata": {"name": "llm", "namespace": "ns", "uid": "llm"},
        "spec": {"roles": [{"name": "decode"}]},
        "status": {"roleStatuses": [{"name": "decode", "desiredReplicas": 2, "readyReplicas": 1}]},
    }))
    .unwrap();
    let (kind, change) = (Kind::DisaggregatedSet, Change::Applied(ds.into()));
    shared.apply(kind.into(), change, Cache::apply_disaggregated_sets);
    let scraped = scrape(&shared);
    let labels = r#"kind="DisaggregatedSet",name="llm",namespace="ns",role="decode""#;
    assert_eq!(
        samples(&scraped, "lws_role_ready_groups"),
        [format!(r#"{{{labels},uid="llm"}} 1"#)]
    );
    assert_eq!(
        samples(&scraped, "lws_role_idle_accelerators"),
        [format!("{{{labels}}} 16")]
    );
    assert_eq!(
        samples(&scraped, "lws_role_wait_for_replacement_seconds"),
        [format!("{{{labels}}} 720")]
    );
}

#[test]
fn wait_for_replacement_is_zero_unless_it_is_set() {
    for (set, seconds) in [
        (lws("demo", 1), 0.0),
        (with_wait(lws("demo", 1), 720), 720.0),
    ] {
        let scraped = scrape(&runtime_with(vec![set], Vec::new()));
        let found = values(&scraped, "lws_role_wait_for_replacement_seconds");
        assert_eq!(found, [seconds]);
    }
}

#[test]
fn terminating_set_desires_no_groups() {
    for (set, desired) in [(lws("demo", 3), 3.0), (terminating(lws("demo", 3)), 0.0)] {
        let scraped = scrape(&runtime_with(vec![set], Vec::new()));
        assert_eq!(values(&scraped, "lws_role_desired_groups"), [desired]);
    }
}

#[test]
fn conditions_are_exported_only_with_their_alarming_status() {
    for (type_, status, lost, unprotected, surge_eviction) in [
        (SURGE_EVICTION, "True", 0.0, 0.0, 1.0),
        (NODE_LOST, "True", 1.0, 0.0, 0.0),
        (DISRUPTION_PROTECTED, "True", 0.0, 0.0, 0.0),
        (DISRUPTION_PROTECTED, "False", 0.0, 1.0, 0.0),
    ] {
        let set = with_condition(lws("demo", 1), type_, status);
        let scraped = scrape(&runtime_with(vec![set], Vec::new()));
        let value = |name| values(&scraped, name);
        assert_eq!(value("lws_set_node_lost"), [lost], "{type_}");
        assert_eq!(value("lws_set_disruption_unprotected"), [unprotected]);
        assert_eq!(value("lws_set_surge_eviction"), [surge_eviction], "{type_}");
    }
}

#[test]
fn whole_set_is_ready_only_with_all_roles_in_one_slice_and_revision() {
    for key in [ds_label::SLICE, ds_label::REVISION] {
        for (ready, expected) in [([1, 0, 0, 1], 0), ([1, 1, 0, 1], 1), ([1, 1, 1, 1], 2)] {
            let mut children = Vec::new();
            for (index, ready) in ready.into_iter().enumerate() {
                let mut child = child(&format!("child-{index}"), 1);
                child["metadata"]["labels"][ds_label::ROLE] = ["a", "b"][index % 2].into();
                child["metadata"]["labels"][key] = json!((index / 2).to_string());
                child["status"]["readyReplicas"] = json!(ready);
                children.push(child);
            }
            let shared = runtime_with(children, Vec::new());
            let ds: DisaggregatedSet = serde_json::from_value(json!({
                "apiVersion": "disaggregatedset.x-k8s.io/v1",
                "kind": "DisaggregatedSet",
                "metadata": {"name": "llm", "namespace": "ns", "uid": "llm"},
                "spec": {"roles": [{"name": "a"}, {"name": "b"}]},
            }))
            .unwrap();
            let (kind, change) = (Kind::DisaggregatedSet, Change::Applied(ds.into()));
            shared.apply(kind.into(), change, Cache::apply_disaggregated_sets);
            let found = values(&scrape(&shared), "lws_role_ready_groups");
            assert_eq!(found, [f64::from(expected)], "{key} {ready:?}");
        }
    }
}
