//! Workloads and PodGroups in the API server.

use jiff::Timestamp;
use lws_plan::outcome::ErrorKind;
use lws_sim::apiserver::{Deletion, Key, Kind, Store, is_terminating};
use serde_json::{Value, json};

fn workload(counts: &[i64]) -> Value {
    let template = |(index, count): (usize, &i64)| json!({"name": format!("t{index}"), "schedulingPolicy": {"gang": {"minCount": count}}});
    let templates: Vec<Value> = counts.iter().enumerate().map(template).collect();
    json!({"metadata": {}, "spec": {"controllerRef": {"name": "demo"}, "podGroupTemplates": templates}})
}

fn pod_group() -> Value {
    json!({"metadata": {}, "spec": {"workloadRef": {"workloadName": "w"}, "schedulingPolicy": {"gang": {"minCount": 2}}}})
}

#[test]
fn workload_is_immutable_except_for_min_count() {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let key = Key::new(Kind::Workload, "default", "w");
    let rejected = store.create("user", key.clone(), workload(&[0]));
    assert_eq!(rejected.unwrap_err().kind, ErrorKind::Rejected);
    store
        .create("user", key.clone(), workload(&[2, 3]))
        .unwrap();
    let mut patch = |templates: Value| {
        let body = json!({"spec": {"podGroupTemplates": templates}});
        store.patch("user", &key, &body).is_ok()
    };
    assert!(patch(
        workload(&[4, 3])["spec"]["podGroupTemplates"].clone()
    ));
    assert!(!patch(workload(&[4])["spec"]["podGroupTemplates"].clone()));
    let mut basic = workload(&[4, 3])["spec"]["podGroupTemplates"].clone();
    basic[1]["schedulingPolicy"] = json!({"basic": {}});
    assert!(!patch(basic));
}

#[test]
fn pod_group_is_immutable_except_for_min_count() {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let key = Key::new(Kind::PodGroup, "default", "g");
    let mut body = pod_group();
    body["status"] = json!({"conditions": []});
    let created = store.create("user", key.clone(), body).unwrap();
    assert_eq!(created["spec"]["disruptionMode"], json!({"single": {}}));
    assert_eq!(created.get("status"), None);
    let mut patch = |spec: Value| {
        let body = json!({"spec": spec});
        store.patch("user", &key, &body).is_ok()
    };
    assert!(patch(
        json!({"schedulingPolicy": {"gang": {"minCount": 3}}})
    ));
    assert!(!patch(json!({"workloadRef": {"workloadName": "x"}})));
    assert!(!patch(
        json!({"schedulingPolicy": {"gang": null, "basic": {}}})
    ));
}

#[test]
fn finalizer_delays_pod_group_deletion() {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let key = Key::new(Kind::PodGroup, "default", "g");
    store.create("user", key.clone(), pod_group()).unwrap();
    let deletion = Deletion::default();
    store.delete("user", &key, &deletion).unwrap();
    assert!(store.get(&key).is_some_and(|group| is_terminating(group)));
    let finalized = json!({"metadata": {"finalizers": null}});
    store.patch("protection", &key, &finalized).unwrap();
    assert_eq!(store.get(&key), None);
}
