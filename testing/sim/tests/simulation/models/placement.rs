//! The nodes that a pod fits on.

use jiff::Timestamp;
use lws_sim::actors::placement::fits;
use lws_sim::apiserver::{Key, Kind, Store};
use serde_json::{Value, json};

/// Builds two racks, `r0` with the nodes `n0` and `n1` and `r1` with `n2`. A pod of group `a`
/// runs on `n0`.
fn cluster() -> Store {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    for (node, rack) in [("n0", "r0"), ("n1", "r0"), ("n2", "r1")] {
        let body = json!({"metadata": {"labels": {"rack": rack}}});
        let key = Key::new(Kind::Node, "", node);
        store.create("admin", key, body).unwrap();
    }
    pod(&mut store, "a0", "a", json!({"nodeName": "n0"}));
    store
}

/// Creates a pod that must share a rack with its own group and with no other.
fn pod(store: &mut Store, name: &str, group: &str, spec: Value) -> Key {
    let key = Key::new(Kind::Pod, "default", name);
    let term = |operator: &str| {
        let group = json!({"key": "group", "operator": operator, "values": [group]});
        let any = json!({"key": "group", "operator": "Exists"});
        let selector = json!({"matchExpressions": [group, any]});
        let terms = json!([{"topologyKey": "rack", "labelSelector": selector}]);
        json!({"requiredDuringSchedulingIgnoredDuringExecution": terms})
    };
    let affinity = json!({"podAffinity": term("In"), "podAntiAffinity": term("NotIn")});
    let mut body = json!({"metadata": {"labels": {"group": group}}, "spec": spec});
    body["spec"]["affinity"] = affinity;
    store.create("user", key.clone(), body).unwrap();
    key
}

fn feasible_nodes(store: &Store, key: &Key) -> Vec<&'static str> {
    let nodes = ["n0", "n1", "n2"].into_iter();
    nodes.filter(|node| fits(store, key, node)).collect()
}

#[test]
fn affinity_gives_each_group_its_own_rack() {
    let mut store = cluster();
    let own = pod(&mut store, "a1", "a", json!({}));
    assert_eq!(feasible_nodes(&store, &own), ["n0", "n1"]);
    let other = pod(&mut store, "b0", "b", json!({}));
    assert_eq!(feasible_nodes(&store, &other), ["n2"]);
}

#[test]
fn anti_affinity_of_existing_pods_applies() {
    let mut store = cluster();
    let key = Key::new(Kind::Pod, "default", "plain");
    let body =
        json!({"metadata": {"labels": {"group": "c"}}, "spec": {"nodeSelector": {"rack": "r0"}}});
    store.create("user", key.clone(), body).unwrap();
    assert_eq!(feasible_nodes(&store, &key), Vec::<&str>::new());
    let free = Key::new(Kind::Pod, "default", "free");
    let body = json!({"spec": {"nodeSelector": {"rack": "r0"}}});
    store.create("user", free.clone(), body).unwrap();
    assert_eq!(feasible_nodes(&store, &free), ["n0", "n1"]);
}
