//! Tests of the Deployment and ReplicaSet models.

use jiff::Timestamp;
use lws_sim::actors::{Write, deployment, is_ready, number, replica_set, uid};
use lws_sim::apiserver::{Key, Kind, Store, str_at};
use serde_json::{Value, json};

fn key(kind: Kind, name: &str) -> Key {
    Key::new(kind, "ns", name)
}

fn pods(store: &Store) -> Vec<(Key, bool)> {
    let pods = store.list(Kind::Pod);
    pods.map(|(key, pod)| (key.clone(), is_ready(pod)))
        .collect()
}

fn next(store: &Store) -> Option<Write> {
    store
        .list(Kind::ReplicaSet)
        .find_map(|(key, _)| replica_set::next(store, key).into_iter().next())
        .or_else(|| deployment::next(store, &key(Kind::Deployment, "demo")))
}

/// Runs until convergence. Returns the maximum number of pods and the minimum number of ready pods.
fn converge(store: &mut Store) -> (usize, usize) {
    let (mut max_pods, mut min_ready) = (0, usize::MAX);
    for _ in 0..2000 {
        let all = pods(store);
        max_pods = max_pods.max(all.len());
        min_ready = min_ready.min(all.iter().filter(|(_, ready)| *ready).count());
        if let Some(write) = next(store) {
            write.perform(store, "test").unwrap();
        } else if let Some((pod, _)) = all.into_iter().find(|(_, ready)| !ready) {
            let status = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
            store.patch_status("test", &pod, &status).unwrap();
        } else {
            return (max_pods, min_ready);
        }
    }
    panic!("the Deployment did not converge");
}

fn deployed(replicas: i64, unavailable: &Value, surge: &Value) -> Store {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let labels = json!({"app": "demo"});
    let spec = json!({"replicas": replicas, "selector": {"matchLabels": labels},
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": unavailable, "maxSurge": surge}},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "v1"}]}}});
    let body = json!({"metadata": {}, "spec": spec});
    store
        .create("test", key(Kind::Deployment, "demo"), body)
        .unwrap();
    converge(&mut store);
    store
}

fn edit(store: &mut Store, spec: &Value) {
    let patch = json!({"spec": spec});
    store
        .patch("test", &key(Kind::Deployment, "demo"), &patch)
        .unwrap();
}

fn image(image: &str) -> Value {
    json!({"template": {"spec": {"containers": [{"name": "c", "image": image}]}}})
}

#[test]
fn rollout_respects_max_surge_and_max_unavailable() {
    for (replicas, unavailable, surge, max_pods, min_ready) in [
        (4, json!(1), json!(0), 4, 3),
        (4, json!("25%"), json!("25%"), 5, 3),
        (3, json!("25%"), json!("25%"), 4, 3),
        (3, json!("25%"), json!(0), 3, 2),
        (2, json!(0), json!("50%"), 3, 2),
        (10, json!("15%"), json!("15%"), 12, 9),
    ] {
        let mut store = deployed(replicas, &unavailable, &surge);
        edit(&mut store, &image("v2"));
        assert_eq!(
            converge(&mut store),
            (max_pods, min_ready),
            "{replicas} {unavailable} {surge}"
        );
        let new = |pod: &Value| str_at(pod, "/spec/containers/0/image") == Some("v2");
        assert!(store.list(Kind::Pod).all(|(_, pod)| new(pod)));
    }
}

#[test]
fn rollback_reuses_the_old_replica_set() {
    let mut store = deployed(2, &json!(1), &json!(0));
    let first: Vec<String> = store
        .list(Kind::ReplicaSet)
        .map(|(_, rs)| uid(rs).to_owned())
        .collect();
    edit(&mut store, &image("v2"));
    converge(&mut store);
    edit(&mut store, &image("v1"));
    converge(&mut store);
    let active = store
        .list(Kind::ReplicaSet)
        .filter(|(_, rs)| number(rs, "/spec/replicas") > 0);
    let active: Vec<String> = active.map(|(_, rs)| uid(rs).to_owned()).collect();
    assert_eq!(active, first);
    assert_eq!(store.list(Kind::ReplicaSet).count(), 2);
}

#[test]
fn replica_sets_shrink_in_proportion() {
    let mut store = deployed(10, &json!(0), &json!(5));
    edit(&mut store, &image("broken"));
    // This stalls at 15 pods, of which the 5 new ones are unready.
    while let Some(write) = next(&store) {
        write.perform(&mut store, "test").unwrap();
    }
    edit(&mut store, &json!({"replicas": 4}));
    let mut sizes = Vec::new();
    while sizes.len() < 2 {
        let write = deployment::next(&store, &key(Kind::Deployment, "demo")).unwrap();
        if let Write::Patch(_, patch) = &write {
            sizes.extend(patch["spec"]["replicas"].as_i64());
        }
        write.perform(&mut store, "test").unwrap();
    }
    assert_eq!(sizes, [6, 3], "4 replicas and a surge of 5, split 10:5");
}

#[test]
fn history_limit_prunes_old_replica_sets() {
    let mut store = deployed(1, &json!(1), &json!(0));
    edit(&mut store, &json!({"revisionHistoryLimit": 2}));
    for number in 2..7 {
        edit(&mut store, &image(&format!("v{number}")));
        converge(&mut store);
    }
    assert_eq!(store.list(Kind::ReplicaSet).count(), 3);
}

#[test]
fn scale_down_prefers_unbound_and_unready_pods_and_a_low_deletion_cost() {
    let ready = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
    let running = json!({"phase": "Running"});
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let labels = json!({"app": "demo"});
    let rs = json!({"metadata": {"labels": labels}, "spec": {"replicas": 0, "selector": {"matchLabels": labels}}});
    let rs_key = key(Kind::ReplicaSet, "demo");
    store.create("test", rs_key.clone(), rs).unwrap();
    for (name, node, cost, status) in [
        ("a", Some("n"), None, &ready),
        ("b", Some("m"), None, &running),
        ("c", None, None, &json!({})),
        ("d", None, Some("-100"), &json!({})),
    ] {
        let mut pod = json!({"metadata": {"labels": labels, "annotations": {replica_set::DELETION_COST: cost}}, "spec": {"nodeName": node}});
        if node.is_none() {
            pod["spec"] = json!({});
        }
        if cost.is_none() {
            pod["metadata"]["annotations"] = json!({});
        }
        store.create("test", key(Kind::Pod, name), pod).unwrap();
        let status = json!({"status": status});
        store
            .patch_status("test", &key(Kind::Pod, name), &status)
            .unwrap();
    }
    let mut deleted = Vec::new();
    while let Some(write) = replica_set::next(&store, &rs_key).into_iter().next() {
        if let Write::Delete(key, _) = &write {
            deleted.push(key.name.to_string());
        }
        write.perform(&mut store, "test").unwrap();
    }
    assert_eq!(deleted, ["d", "c", "b", "a"]);
}
