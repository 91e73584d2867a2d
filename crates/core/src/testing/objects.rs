//! The starting point of a [`Builder`] for each kind.
//!
//! Every object is in the namespace `ns` and has resourceVersion 1. Its UID is `<name>-uid`. Pods,
//! StatefulSets and Deployments share their names with their owners, so their UIDs end in `-pod`,
//! `-sts` and `-deployment` instead.

use std::fmt::Display;

use lws_api::names::{ds_annotation, ds_label, label};
use serde_json::{Value, json};

use super::{Builder, Cached};
use crate::model::{
    ComputeDomain, Deployment, Ds, Kind, Lws, Node, Pod, PodGroup, ReplicaSet, Revision,
    RoleScaler, Service, StatefulSet, VolcanoGroup, VolumeClaim, Workload,
};

/// Starts a LeaderWorkerSet whose pods have no containers.
pub(crate) fn lws(name: &str) -> Builder<Lws> {
    custom_resource(Kind::LeaderWorkerSet, name)
        .spec(json!({"leaderWorkerTemplate": {"workerTemplate": {"spec": {"containers": []}}}}))
}

/// Starts the LeaderWorkerSet `demo`, with 2 groups of 3 pods and a separate leader template.
pub(crate) fn demo() -> Builder<Lws> {
    let pod_spec = |name| json!({"containers": [{"name": name, "image": "nginx:1.27"}]});
    lws("demo")
        .version(7)
        .label("team", "x")
        .annotation("note", "a")
        .annotation("kubectl.kubernetes.io/last-applied-configuration", "{}")
        .replicas(2)
        .spec(json!({"leaderWorkerTemplate": {
            "size": 3,
            "leaderTemplate": {"spec": pod_spec("leader")},
            "workerTemplate": {"metadata": {"labels": {"app": "w"}}, "spec": pod_spec("worker")},
        }}))
}

/// Builds [`demo`].
pub(crate) fn default_lws() -> Lws {
    demo().build()
}

/// Builds [`demo`] with a merge patch.
pub(crate) fn demo_with(patch: Value) -> Lws {
    demo().patch(patch).build()
}

/// Starts a DisaggregatedSet without roles, which uses the current revision hash algorithm.
pub(crate) fn disaggregated_set(name: &str) -> Builder<Ds> {
    custom_resource(Kind::DisaggregatedSet, name)
        .annotation(ds_annotation::REVISION_HASH_VERSION, "v2")
        .spec(json!({"roles": []}))
}

/// Starts the scaler `<ds>-<role>`, which the DisaggregatedSet `ds` controls.
pub(crate) fn role_scaler(ds: &str, role: &str) -> Builder<RoleScaler> {
    custom_resource(Kind::RoleScaler, &format!("{ds}-{role}"))
        .label(ds_label::NAME, ds)
        .label(ds_label::ROLE, role)
        .controlled_by("DisaggregatedSet", ds, &format!("{ds}-uid"))
}

/// Starts a pod without labels, owner or status.
pub(crate) fn pod(name: &str) -> Builder<Pod> {
    object(name)
        .uid(&format!("{name}-pod"))
        .spec(json!({"containers": []}))
}

/// Starts the leader `<lws>-<group>`, without an owner.
pub(crate) fn leader(lws: &str, group: impl Display) -> Builder<Pod> {
    pod(&format!("{lws}-{group}"))
        .of_lws(lws)
        .in_group(group)
        .worker_index(0)
}

/// Starts the worker `<lws>-<group>-<index>`, which the group's [`worker_sts`] controls.
pub(crate) fn worker(lws: &str, group: impl Display, index: u32) -> Builder<Pod> {
    let sts = format!("{lws}-{group}");
    pod(&format!("{sts}-{index}"))
        .of_lws(lws)
        .in_group(group)
        .worker_index(index)
        .controlled_by("StatefulSet", &sts, &format!("{sts}-sts"))
}

pub(crate) fn stateful_set(name: &str) -> Builder<StatefulSet> {
    object(name)
        .uid(&format!("{name}-sts"))
        .spec(json!({"selector": {}, "template": {}}))
}

/// Starts the leader StatefulSet that the LeaderWorkerSet `lws` controls.
pub(crate) fn leader_sts(lws: &str) -> Builder<StatefulSet> {
    stateful_set(lws)
        .of_lws(lws)
        .controlled_by("LeaderWorkerSet", lws, &format!("{lws}-uid"))
}

/// Starts the worker StatefulSet `<lws>-<group>`, which the group's [`leader`] controls.
pub(crate) fn worker_sts(lws: &str, group: impl Display) -> Builder<StatefulSet> {
    let name = format!("{lws}-{group}");
    stateful_set(&name)
        .of_lws(lws)
        .controlled_by("Pod", &name, &format!("{name}-pod"))
}

/// Starts the leader Deployment that the LeaderWorkerSet `lws` controls.
pub(crate) fn deployment(lws: &str) -> Builder<Deployment> {
    object(lws)
        .uid(&format!("{lws}-deployment"))
        .of_lws(lws)
        .controlled_by("LeaderWorkerSet", lws, &format!("{lws}-uid"))
        .spec(json!({"selector": {}, "template": {}}))
}

/// Starts a ReplicaSet that the [`deployment`] of `lws` controls.
pub(crate) fn replica_set(lws: &str, name: &str) -> Builder<ReplicaSet> {
    object(name)
        .of_lws(lws)
        .controlled_by("Deployment", lws, &format!("{lws}-deployment"))
        .spec(json!({}))
}

pub(crate) fn controller_revision(name: &str, number: i64) -> Builder<Revision> {
    object(name).patch(json!({"revision": number}))
}

pub(crate) fn service(name: &str) -> Builder<Service> {
    object(name)
}

pub(crate) fn node(name: &str) -> Builder<Node> {
    object(name).metadata(json!({"namespace": null}))
}

pub(crate) fn claim(name: &str) -> Builder<VolumeClaim> {
    object(name)
}

/// Starts the claim of the template `data` for leader 0 of `lws`.
pub(crate) fn leader_claim(lws: &str) -> Builder<VolumeClaim> {
    claim(&format!("data-{lws}-0"))
        .of_lws(lws)
        .label(label::WORKER_INDEX, 0)
}

/// Starts a Workload without PodGroup templates.
pub(crate) fn workload(name: &str) -> Builder<Workload> {
    object(name).spec(json!({"podGroupTemplates": []}))
}

/// Starts a PodGroup of `scheduling.k8s.io` that is not a gang.
pub(crate) fn pod_group(name: &str) -> Builder<PodGroup> {
    object(name).spec(json!({"schedulingPolicy": {"basic": {}}}))
}

pub(crate) fn volcano_group(name: &str) -> Builder<VolcanoGroup> {
    object(name)
}

pub(crate) fn compute_domain(name: &str) -> Builder<ComputeDomain> {
    object(name)
}

/// Returns the manifest `t1/demo` as a user submits it, without the fields that the server sets.
pub(crate) fn manifest(kind: Kind, spec: Value) -> Value {
    json!({"apiVersion": kind.api_version(), "kind": kind.name(),
        "metadata": {"name": "demo", "namespace": "t1"}, "spec": spec})
}

fn custom_resource<T: Cached>(kind: Kind, name: &str) -> Builder<T> {
    object(name)
        .patch(json!({"apiVersion": kind.api_version(), "kind": kind.name()}))
        .generation(1)
}

fn object<T: Cached>(name: &str) -> Builder<T> {
    Builder::from_json(json!({}))
        .namespace("ns")
        .name(name)
        .uid(&format!("{name}-uid"))
        .version(1)
}
