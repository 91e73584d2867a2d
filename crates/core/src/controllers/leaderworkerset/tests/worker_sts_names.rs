//! Hash groups whose worker StatefulSet is named after the leader's hostname or, as by earlier
//! builds of kubernetes-sigs/lws, after the leader pod.

use jiff::SignedDuration;
use lws_api::names::{annotation, label};
use serde_json::{Value, json};

use super::fixture::{NOW, controlled_by, demo_with, merged, stateful_set};
use crate::cache::{Cache, Change};
use crate::controllers::leaderworkerset::{Snapshot, incomplete_owners, observe};
use crate::model::{Pod, wire};

const LEADER: &str = "demo-rs-aaaaa";
const HOSTNAME: &str = "demo-c6da7bcc";

/// Builds a pod that has been ready since [`NOW`].
fn ready_pod(name: &str, worker_index: &str, owner: Value) -> Pod {
    let metadata = json!({
        "namespace": "ns", "name": name, "uid": name,
        "labels": {label::NAME: "demo", label::GROUP_INDEX: "c6da7bcc", label::WORKER_INDEX: worker_index},
        "annotations": {annotation::SIZE: "2", annotation::GROUP_IDENTITY: "Hash"},
    });
    let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": NOW.to_string()});
    let pod = json!({
        "metadata": merged(metadata, owner),
        "spec": {"containers": []},
        "status": {"phase": "Running", "conditions": [ready]},
    });
    serde_json::from_value::<wire::Pod>(pod).unwrap().into()
}

/// Observes a set with `minReadySeconds: 10` and one ready group.
fn group_with_worker_sts(name: &str) -> (Snapshot, Cache) {
    let lws = demo_with(json!({"spec": {"groupIdentity": "Hash", "minReadySeconds": 10}}));
    let leader = Pod {
        hostname: HOSTNAME.into(),
        ..ready_pod(LEADER, "0", controlled_by("ReplicaSet", "demo-rs", "rs"))
    };
    let metadata =
        json!({"namespace": "ns", "name": name, "uid": "workers", "labels": {label::NAME: "demo"}});
    let metadata = merged(metadata, controlled_by("Pod", LEADER, LEADER));
    let sts = stateful_set(json!({"metadata": metadata, "spec": {"replicas": 1}}));
    let owner = controlled_by("StatefulSet", name, "workers");
    let worker = ready_pod(&format!("{name}-1"), "1", owner);

    let mut cache = Cache::default();
    cache.apply_leader_worker_sets(Change::Applied(lws.clone()));
    cache.apply_stateful_sets(Change::Applied(sts));
    cache.apply_pods(Change::relisted(vec![leader, worker]));
    (observe(lws.key(), &cache).unwrap(), cache)
}

#[test]
fn group_becomes_available_with_either_name() {
    for name in [HOSTNAME, LEADER] {
        let (snapshot, _) = group_with_worker_sts(name);
        let waiting = |seconds| {
            let now = NOW + SignedDuration::from_secs(seconds);
            snapshot.availability.waiting(now).len()
        };
        assert_eq!([5, 15].map(waiting), [1, 0], "{name}");
    }
}

#[test]
fn leader_lacks_no_worker_sts_with_either_name() {
    for name in [HOSTNAME, LEADER] {
        let (snapshot, cache) = group_with_worker_sts(name);
        let owners = incomplete_owners(&snapshot, &cache);
        assert_eq!(owners.get(&snapshot.leaders[0].meta.uid), None, "{name}");
    }
}

#[test]
fn worker_of_another_stateful_set_does_not_make_a_group_available() {
    for (owner, expected) in [
        ("workers", Some(NOW + SignedDuration::from_secs(10))),
        ("earlier", None),
    ] {
        let (snapshot, mut cache) = group_with_worker_sts(HOSTNAME);
        let owner = controlled_by("StatefulSet", HOSTNAME, owner);
        cache.apply_pods(Change::Applied(ready_pod(
            &format!("{HOSTNAME}-1"),
            "1",
            owner,
        )));
        let availability = observe(snapshot.lws.key(), &cache).unwrap().availability;
        assert_eq!(availability.available_at(&snapshot.leaders[0]), expected);
    }
}
