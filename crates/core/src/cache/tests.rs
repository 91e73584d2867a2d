//! Minimal objects for cache tests. The LeaderWorkerSet is named `x`, so group 0 has the leader
//! `x-0` and the worker `x-0-1`. Strings such as `leader0`, `worker0` and `sts0` are UIDs.

mod hash;
mod predicates;
mod properties;
mod reads;
mod scheduling;
mod tombstones;
mod triggers;

use std::sync::Arc;

use lws_api::names::{BUDGET_FINALIZER, REPLACEMENT_GATE, annotation, ds_label, label};
use serde_json::{Value, json};

use super::{Cache, Change, Object};
use crate::model::{Lws, Meta, Node, ObjectKey, Pod, Revision, Service, StatefulSet, wire};

pub(crate) fn key(name: &str) -> ObjectKey {
    ObjectKey::new("ns", name)
}

/// A JSON pointer and the value to set.
pub(crate) type Edit<'a> = (&'a str, Value);

fn edited(mut object: Value, edits: &[Edit<'_>]) -> Value {
    for (pointer, value) in edits {
        let parent = pointer.rsplit_once('/').unwrap();
        let target = object.pointer_mut(parent.0).unwrap();
        target[parent.1.replace("~1", "/")] = value.clone();
    }
    object
}

pub(crate) fn owner(kind: &str, name: &str, uid: &str) -> Value {
    let api_version = match kind {
        "Pod" => "v1",
        "LeaderWorkerSet" => "leaderworkerset.x-k8s.io/v1",
        _ => "apps/v1",
    };
    json!([{"apiVersion": api_version, "kind": kind, "name": name, "uid": uid, "controller": true}])
}

fn metadata(name: &str, uid: &str) -> Value {
    json!({"namespace": "ns", "name": name, "uid": uid, "resourceVersion": "1", "generation": 1,
        "labels": {label::NAME: "x"}, "annotations": {}})
}

pub(crate) fn lws(edits: &[Edit<'_>]) -> Lws {
    let spec = json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": []}}}});
    let object = json!({"apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet",
        "metadata": metadata("x", "x-uid"), "spec": spec});
    let object = edited(object, edits);
    serde_json::from_value::<lws_api::leaderworkerset::LeaderWorkerSet>(object)
        .unwrap()
        .into()
}

pub(crate) fn pod(
    name: &str,
    uid: &str,
    worker_index: &str,
    group_index: &str,
    edits: &[Edit<'_>],
) -> Pod {
    let mut object =
        json!({"metadata": metadata(name, uid), "spec": {"containers": []}, "status": {}});
    object["metadata"]["labels"][label::WORKER_INDEX] = worker_index.into();
    object["metadata"]["labels"][label::GROUP_INDEX] = group_index.into();
    let object = edited(object, edits);
    serde_json::from_value::<wire::Pod>(object).unwrap().into()
}

/// Builds the leader of group `index`.
pub(crate) fn leader(index: &str, uid: &str, edits: &[Edit<'_>]) -> Pod {
    pod(&format!("x-{index}"), uid, "0", index, edits)
}

/// Builds worker 1 of group `index`, controlled by the StatefulSet with the given UID.
pub(crate) fn worker(index: &str, uid: &str, sts: &str, edits: &[Edit<'_>]) -> Pod {
    let owner = owner("StatefulSet", &format!("x-{index}"), sts);
    let mut all = vec![("/metadata/ownerReferences", owner)];
    all.extend_from_slice(edits);
    pod(&format!("x-{index}-1"), uid, "1", index, &all)
}

/// Builds a version of the leader in [`one_group`].
fn leader0(edits: &[Edit<'_>]) -> Pod {
    leader("0", "leader0", edits)
}

/// Builds a version of the worker in [`one_group`].
fn worker0(edits: &[Edit<'_>]) -> Pod {
    worker("0", "worker0", "sts0", edits)
}

fn stateful_set(name: &str, uid: &str, owners: Value, edits: &[Edit<'_>]) -> StatefulSet {
    let object = json!({"metadata": metadata(name, uid), "spec": {}, "status": {}});
    let object = edited(
        edited(object, &[("/metadata/ownerReferences", owners)]),
        edits,
    );
    serde_json::from_value::<wire::StatefulSet>(object)
        .unwrap()
        .into()
}

/// Builds the worker StatefulSet of group `index`, controlled by the pod with UID `leader`.
pub(crate) fn worker_sts(index: &str, uid: &str, leader: &str) -> StatefulSet {
    let name = format!("x-{index}");
    stateful_set(&name, uid, owner("Pod", &name, leader), &[])
}

fn leader_sts(edits: &[Edit<'_>]) -> StatefulSet {
    stateful_set(
        "x",
        "leader-sts",
        owner("LeaderWorkerSet", "x", "x-uid"),
        edits,
    )
}

fn service(name: &str, owners: Value) -> Service {
    let object = json!({"metadata": metadata(name, "service")});
    let object = edited(object, &[("/metadata/ownerReferences", owners)]);
    serde_json::from_value::<k8s_openapi::api::core::v1::Service>(object)
        .unwrap()
        .into()
}

fn revision(name: &str) -> Revision {
    let object = json!({"metadata": metadata(name, name), "revision": 1});
    serde_json::from_value::<k8s_openapi::api::apps::v1::ControllerRevision>(object)
        .unwrap()
        .into()
}

fn node(labels: Value, version: &str) -> Node {
    let object =
        json!({"name": "node1", "uid": "node1", "resourceVersion": version, "labels": labels});
    serde_json::from_value::<wire::Node>(json!({"metadata": object}))
        .unwrap()
        .into()
}

fn version(version: &str) -> Edit<'static> {
    ("/metadata/resourceVersion", version.into())
}

pub(crate) fn terminating() -> Edit<'static> {
    ("/metadata/deletionTimestamp", "2026-01-01T00:00:00Z".into())
}

/// Adds the scheduling gate that holds back a new leader.
fn gated() -> Edit<'static> {
    ("/spec/schedulingGates", json!([{"name": REPLACEMENT_GATE}]))
}

/// Adds the finalizer that keeps the pods of a group that exceeded `maxGroupRestarts`.
fn retained() -> Edit<'static> {
    ("/metadata/finalizers", json!([BUDGET_FINALIZER]))
}

pub(crate) fn annotated(key: &'static str, value: &str) -> Edit<'static> {
    let pointer = format!("/metadata/annotations/{}", key.replace('/', "~1"));
    (&*pointer.leak(), value.into())
}

pub(crate) fn labeled(key: &'static str, value: &str) -> Edit<'static> {
    let pointer = format!("/metadata/labels/{}", key.replace('/', "~1"));
    (&*pointer.leak(), value.into())
}

/// Builds a cache with the leader and one worker of group 0, and their StatefulSets.
fn one_group() -> Cache {
    let mut cache = Cache::default();
    cache.apply_leader_worker_sets(Change::Applied(lws(&[])));
    cache.apply_stateful_sets(Change::relisted(vec![
        leader_sts(&[]),
        worker_sts("0", "sts0", "leader0"),
    ]));
    cache.apply_pods(Change::relisted(vec![leader0(&[]), worker0(&[])]));
    cache
}

fn names<'a, T: Object + 'a>(objects: impl Iterator<Item = &'a Arc<T>>) -> Vec<&'a str> {
    objects.map(|object| &*object.meta().key.name).collect()
}
