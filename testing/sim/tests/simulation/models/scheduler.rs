//! The scheduling of PodGroups.

use jiff::Timestamp;
use lws_sim::actors::node_name;
use lws_sim::actors::scheduler::{Operation, Reservations, finalizer_removals, next};
use lws_sim::apiserver::{Deletion, Key, Kind, Store};
use serde_json::{Value, json};

/// Builds one node per capacity, in pods. Each node is its own rack.
fn cluster(capacities: &[i64]) -> Store {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    for (number, capacity) in capacities.iter().enumerate() {
        let key = Key::new(Kind::Node, "", &format!("n{number}"));
        let labels = json!({"rack": format!("r{number}")});
        let body =
            json!({"metadata": {"labels": labels}, "status": {"allocatable": {"pods": capacity}}});
        store.create("admin", key, body).unwrap();
    }
    store
}

fn pod_group(store: &mut Store, name: &str, spec: Value) {
    let key = Key::new(Kind::PodGroup, "default", name);
    store.create("user", key, json!({"spec": spec})).unwrap();
}

fn gang(min: i64) -> Value {
    json!({"schedulingPolicy": {"gang": {"minCount": min}}})
}

fn pods(store: &mut Store, group: &str, names: &[&str]) {
    for name in names {
        let spec = json!({"schedulingGroup": {"podGroupName": group}});
        let key = Key::new(Kind::Pod, "default", name);
        store.create("user", key, json!({"spec": spec})).unwrap();
    }
}

/// Runs the scheduler until it is idle and returns the number of bound pods.
fn run_scheduler(store: &mut Store) -> usize {
    let mut reservations = Reservations::default();
    while let Some(first) = next(store, &reservations).into_iter().next() {
        match first {
            Operation::Reserve(_, placements) => reservations.add(placements),
            Operation::Place(..) | Operation::Reject(_) => unreachable!("only without gangs"),
            Operation::Bind(key, node) => {
                let body = json!({"spec": {"nodeName": node}});
                store.patch("scheduler", &key, &body).unwrap();
                reservations.prune(store);
            }
            Operation::UpdateStatus(key, body) => {
                store.patch_status("scheduler", &key, &body).unwrap();
            }
        }
    }
    let bound = store
        .list(Kind::Pod)
        .filter(|(_, pod)| node_name(pod).is_some());
    bound.count()
}

#[test]
fn gang_is_bound_completely_or_not_at_all() {
    let mut store = cluster(&[2, 3]);
    pod_group(&mut store, "a", gang(3));
    pod_group(&mut store, "b", gang(3));
    pods(&mut store, "a", &["a0", "a1", "a2"]);
    pods(&mut store, "b", &["b0", "b1", "b2"]);
    assert_eq!(run_scheduler(&mut store), 3);
    let body = json!({"status": {"allocatable": {"pods": 3}}});
    let node = Key::new(Kind::Node, "", "n0");
    store.patch_status("admin", &node, &body).unwrap();
    assert_eq!(run_scheduler(&mut store), 6);
}

#[test]
fn pods_wait_for_their_pod_group_and_for_each_other() {
    let mut store = cluster(&[9]);
    pods(&mut store, "a", &["a0", "a1"]);
    assert_eq!(run_scheduler(&mut store), 0, "there is no PodGroup");
    pod_group(&mut store, "a", gang(3));
    assert_eq!(run_scheduler(&mut store), 0, "there are two of three");
    pods(&mut store, "a", &["a2", "a3"]);
    assert_eq!(run_scheduler(&mut store), 4);
}

#[test]
fn pod_groups_with_the_basic_policy_are_placed_pod_by_pod() {
    let mut store = cluster(&[2]);
    pod_group(&mut store, "a", json!({"schedulingPolicy": {"basic": {}}}));
    pods(&mut store, "a", &["a0", "a1", "a2"]);
    assert_eq!(run_scheduler(&mut store), 2);
}

#[test]
fn topology_constraint_keeps_a_gang_in_one_domain() {
    let mut store = cluster(&[2, 2]);
    let mut spec = gang(3);
    spec["schedulingConstraints"] = json!({"topology": [{"key": "rack"}]});
    pod_group(&mut store, "a", spec);
    pods(&mut store, "a", &["a0", "a1", "a2"]);
    assert_eq!(run_scheduler(&mut store), 0);
    let body = json!({"status": {"allocatable": {"pods": 3}}});
    let node = Key::new(Kind::Node, "", "n1");
    store.patch_status("admin", &node, &body).unwrap();
    assert_eq!(run_scheduler(&mut store), 3);
    let elsewhere = store
        .list(Kind::Pod)
        .find(|(_, pod)| node_name(pod) != Some("n1"));
    assert!(elsewhere.is_none());
}

#[test]
fn pod_group_keeps_its_finalizer_while_a_pod_names_it() {
    let mut store = cluster(&[1]);
    pod_group(&mut store, "a", gang(1));
    pods(&mut store, "a", &["a0"]);
    let deletion = Deletion::default();
    let group = Key::new(Kind::PodGroup, "default", "a");
    store.delete("user", &group, &deletion).unwrap();
    assert!(finalizer_removals(&store).is_empty());
    let pod = Key::new(Kind::Pod, "default", "a0");
    store.delete("user", &pod, &deletion).unwrap();
    assert_eq!(finalizer_removals(&store).len(), 1);
}
