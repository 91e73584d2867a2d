//! Hash groups whose worker StatefulSet is named after the leader's hostname or, as by earlier
//! builds of kubernetes-sigs/lws, after the leader pod.

use lws_cache::Cache;
use lws_fixtures::{Builder, CacheExt, NOW, at, demo_with, leader, stateful_set, worker};
use lws_model::{Pod, Timers};
use serde_json::json;

use crate::{LwsSnapshot, incomplete_owners, observe};

const LEADER: &str = "demo-rs-aaaaa";
const GROUP: &str = "c6da7bcc";
const HOSTNAME: &str = "demo-c6da7bcc";

/// Puts a pod into the Hash group under test, ready since [`NOW`].
fn ready(pod: Builder<Pod>, name: &str) -> Builder<Pod> {
    pod.name(name)
        .uid(name)
        .size(2)
        .hash_identity()
        .ready_since(NOW)
}

/// Starts the worker of the StatefulSet `sts`, whose UID is `workers`.
fn worker_of(sts: &str) -> Builder<Pod> {
    ready(worker("demo", GROUP, 1), &format!("{sts}-1")).controlled_by(
        "StatefulSet",
        sts,
        "workers",
    )
}

/// Observes a set with `minReadySeconds: 10` and one ready group.
fn group_with_worker_sts(name: &str) -> (LwsSnapshot, Cache) {
    let lws = demo_with(json!({"spec": {"groupIdentity": "Hash", "minReadySeconds": 10}}));
    let leader = ready(leader("demo", GROUP), LEADER)
        .hostname(HOSTNAME)
        .controlled_by("ReplicaSet", "demo-rs", "rs");
    let sts = stateful_set(name)
        .uid("workers")
        .of_lws("demo")
        .controlled_by("Pod", LEADER, LEADER)
        .replicas(1);

    let mut cache = Cache::default();
    cache.put(lws.clone());
    cache.put(sts);
    cache.relist([leader, worker_of(name)]);
    (observe(lws.key(), &cache).unwrap(), cache)
}

#[test]
fn group_becomes_available_with_either_name() {
    for name in [HOSTNAME, LEADER] {
        let (snapshot, _) = group_with_worker_sts(name);
        let waiting = |seconds| {
            let now = at(seconds);
            snapshot
                .availability
                .is_waiting(&snapshot.leaders[0], &Timers::new(now))
        };
        assert_eq!([5, 15].map(waiting), [true, false], "{name}");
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
    for (owner, expected) in [("workers", Some(at(10))), ("earlier", None)] {
        let (snapshot, mut cache) = group_with_worker_sts(HOSTNAME);
        cache.put(worker_of(HOSTNAME).controller_uid(owner));
        let availability = observe(snapshot.lws.key(), &cache).unwrap().availability;
        assert_eq!(availability.available_at(&snapshot.leaders[0]), expected);
    }
}
