//! The methods that describe an object.

use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::{EXHAUSTED_FINALIZER, REPLACEMENT_GATE, annotation, label};
use serde_json::{Value, json};

use super::{Cached, NOW, merged};
use crate::model::{CompactMap, Deployment, Kind, Lws, Node, Pod, ReplicaSet, StatefulSet};

/// An object as the API server stores it, which [`build`](Self::build) decodes into the cached
/// type `T` in the same way as a watch does.
///
/// Every method applies a JSON merge patch: maps are merged, lists are replaced, and `null` removes
/// a field.
#[derive(Clone)]
#[must_use]
pub(crate) struct Builder<T> {
    object: Value,
    cached: PhantomData<T>,
}

impl<T: Cached> Builder<T> {
    /// Starts from an existing object, such as the body of a create request.
    pub fn from_json(object: Value) -> Self {
        Self {
            object,
            cached: PhantomData,
        }
    }

    pub fn build(self) -> T {
        T::decode(self.object)
    }

    pub fn shared(self) -> Arc<T> {
        Arc::new(self.build())
    }

    pub fn json(self) -> Value {
        self.object
    }

    pub fn patch(self, patch: Value) -> Self {
        Self::from_json(merged(self.object, patch))
    }

    pub fn metadata(self, patch: Value) -> Self {
        self.patch(json!({"metadata": patch}))
    }

    pub fn spec(self, patch: Value) -> Self {
        self.patch(json!({"spec": patch}))
    }

    pub fn status(self, patch: Value) -> Self {
        self.patch(json!({"status": patch}))
    }

    /// Renames the object, which keeps its UID.
    pub fn name(self, name: &str) -> Self {
        self.metadata(json!({"name": name}))
    }

    pub fn namespace(self, namespace: &str) -> Self {
        self.metadata(json!({"namespace": namespace}))
    }

    pub fn uid(self, uid: &str) -> Self {
        self.metadata(json!({"uid": uid}))
    }

    /// Sets `metadata.resourceVersion`.
    pub fn version(self, version: impl Display) -> Self {
        self.metadata(json!({"resourceVersion": version.to_string()}))
    }

    pub fn generation(self, generation: i64) -> Self {
        self.metadata(json!({"generation": generation}))
    }

    pub fn observed_generation(self, generation: i64) -> Self {
        self.status(json!({"observedGeneration": generation}))
    }

    /// Sets `spec.replicas`.
    pub fn replicas(self, replicas: impl Into<i64>) -> Self {
        self.spec(json!({"replicas": replicas.into()}))
    }

    pub fn label(self, key: &str, value: impl Display) -> Self {
        self.labels(json!({key: value.to_string()}))
    }

    pub fn labels(self, labels: Value) -> Self {
        self.metadata(json!({"labels": labels}))
    }

    pub fn without_label(self, key: &str) -> Self {
        self.labels(json!({key: null}))
    }

    /// Sets the label that names the object's LeaderWorkerSet.
    pub fn of_lws(self, lws: &str) -> Self {
        self.label(label::NAME, lws)
    }

    /// Sets the label with the group's index, or with its key if the identity is Hash.
    pub fn in_group(self, group: impl Display) -> Self {
        self.label(label::GROUP_INDEX, group)
    }

    /// Sets the `template-revision-hash` label.
    pub fn revision(self, key: &str) -> Self {
        self.label(label::REVISION, key)
    }

    pub fn annotation(self, key: &str, value: impl Display) -> Self {
        self.annotations(json!({key: value.to_string()}))
    }

    pub fn annotations(self, annotations: Value) -> Self {
        self.metadata(json!({"annotations": annotations}))
    }

    pub fn owners(self, references: Value) -> Self {
        self.metadata(json!({"ownerReferences": references}))
    }

    pub fn controlled_by(self, kind: &str, name: &str, uid: &str) -> Self {
        self.owners(owner(kind, name, uid))
    }

    /// Changes the UID in the controller reference, and keeps its kind and name.
    pub fn controller_uid(mut self, uid: &str) -> Self {
        self.object["metadata"]["ownerReferences"][0]["uid"] = json!(uid);
        self
    }

    pub fn orphaned(self) -> Self {
        self.owners(Value::Null)
    }

    pub fn created_at(self, time: Timestamp) -> Self {
        self.metadata(json!({"creationTimestamp": time.to_string()}))
    }

    /// Sets the deletion timestamp to [`NOW`].
    pub fn terminating(self) -> Self {
        self.terminating_at(NOW)
    }

    pub fn terminating_at(self, time: Timestamp) -> Self {
        self.metadata(json!({"deletionTimestamp": time.to_string()}))
    }
}

impl Builder<Lws> {
    /// Sets the number of pods per group.
    pub fn size(self, size: i32) -> Self {
        self.spec(json!({"leaderWorkerTemplate": {"size": size}}))
    }

    pub fn hash_identity(self) -> Self {
        self.spec(json!({"groupIdentity": "Hash"}))
    }

    /// Sets `maxSurge` to a number of groups or a percentage.
    pub fn max_surge(self, groups: impl Into<Value>) -> Self {
        self.rolling_update(json!({"maxSurge": groups.into()}))
    }

    /// Sets `maxUnavailable` to a number of groups or a percentage.
    pub fn max_unavailable(self, groups: impl Into<Value>) -> Self {
        self.rolling_update(json!({"maxUnavailable": groups.into()}))
    }

    pub fn partition(self, partition: u32) -> Self {
        self.rolling_update(json!({"partition": partition}))
    }

    fn rolling_update(self, patch: Value) -> Self {
        self.spec(json!({"rolloutStrategy": {"rollingUpdateConfiguration": patch}}))
    }
}

impl Builder<Pod> {
    /// Sets the annotation with the number of pods in the group.
    pub fn size(self, size: u32) -> Self {
        self.annotation(annotation::SIZE, size)
    }

    pub fn worker_index(self, index: impl Display) -> Self {
        self.label(label::WORKER_INDEX, index)
    }

    /// Sets the annotation of a pod whose LeaderWorkerSet has `groupIdentity: Hash`.
    pub fn hash_identity(self) -> Self {
        self.annotation(annotation::GROUP_IDENTITY, "Hash")
    }

    pub fn hostname(self, hostname: &str) -> Self {
        self.spec(json!({"hostname": hostname}))
    }

    pub fn subdomain(self, subdomain: &str) -> Self {
        self.spec(json!({"subdomain": subdomain}))
    }

    pub fn on_node(self, node: &str) -> Self {
        self.spec(json!({"nodeName": node}))
    }

    pub fn in_pod_group(self, name: &str) -> Self {
        self.spec(json!({"schedulingGroup": {"podGroupName": name}}))
    }

    /// Adds the scheduling gate that blocks a new leader.
    pub fn gated(self) -> Self {
        self.scheduling_gates(&[REPLACEMENT_GATE])
    }

    pub fn scheduling_gates(self, names: &[&str]) -> Self {
        let gates: Value = names.iter().map(|name| json!({"name": name})).collect();
        self.spec(json!({"schedulingGates": gates}))
    }

    /// Adds the annotation of a leader whose group exceeded `maxGroupRestarts`.
    pub fn exhausted(self) -> Self {
        self.annotation(annotation::RESTART_BUDGET_EXHAUSTED, "true")
    }

    /// Adds the finalizer that keeps the pods of a group that exceeded `maxGroupRestarts`.
    pub fn retained(self) -> Self {
        self.metadata(json!({"finalizers": [EXHAUSTED_FINALIZER]}))
    }

    pub fn phase(self, phase: &str) -> Self {
        self.status(json!({"phase": phase}))
    }

    /// Makes the pod Running and Ready.
    pub fn ready(self) -> Self {
        self.ready_if(true)
    }

    /// Makes the pod Running, but not Ready.
    pub fn unready(self) -> Self {
        self.ready_if(false)
    }

    pub fn ready_if(self, is_ready: bool) -> Self {
        let status = if is_ready { "True" } else { "False" };
        self.phase("Running")
            .condition(json!({"type": "Ready", "status": status}))
    }

    pub fn ready_since(self, time: Timestamp) -> Self {
        self.phase("Running").condition(
            json!({"type": "Ready", "status": "True", "lastTransitionTime": time.to_string()}),
        )
    }

    pub fn unready_since(self, time: Timestamp) -> Self {
        self.phase("Running").condition(
            json!({"type": "Ready", "status": "False", "lastTransitionTime": time.to_string()}),
        )
    }

    /// Makes this the leader of a group that was ready until [`NOW`].
    pub fn newly_unready(self) -> Self {
        let uid = self.object["metadata"]["uid"].clone();
        self.annotations(json!({annotation::GROUP_WAS_READY: uid}))
            .unready_since(NOW)
    }

    /// Makes `condition` the pod's only condition.
    pub fn condition(self, condition: Value) -> Self {
        self.status(json!({"conditions": [condition]}))
    }

    /// Makes the pod Running, with a container that has restarted once.
    pub fn restarted(self) -> Self {
        self.phase("Running")
            .status(json!({"containerStatuses": [{"name": "c", "restartCount": 1}]}))
    }
}

impl Builder<StatefulSet> {
    pub fn selector(self, labels: Value) -> Self {
        self.spec(json!({"selector": {"matchLabels": labels}}))
    }

    /// Sets `status.replicas`.
    pub fn current(self, pods: i32) -> Self {
        self.status(json!({"replicas": pods}))
    }

    pub fn available(self, pods: i32) -> Self {
        self.status(json!({"availableReplicas": pods}))
    }
}

impl Builder<Deployment> {
    /// Sets `status.replicas`.
    pub fn current(self, pods: i32) -> Self {
        self.status(json!({"replicas": pods}))
    }

    pub fn ready(self, pods: i32) -> Self {
        self.status(json!({"readyReplicas": pods}))
    }

    pub fn updated(self, pods: i32) -> Self {
        self.status(json!({"updatedReplicas": pods}))
    }
}

impl Builder<ReplicaSet> {
    /// Sets `status.replicas`.
    pub fn current(self, pods: i32) -> Self {
        self.status(json!({"replicas": pods}))
    }
}

impl Builder<Node> {
    /// Gives the Ready condition the status `True`, `False` or `Unknown`.
    pub fn ready_status(self, status: &str, since: Timestamp) -> Self {
        let ready =
            json!({"type": "Ready", "status": status, "lastTransitionTime": since.to_string()});
        self.status(json!({"conditions": [ready]}))
    }
}

impl<T> fmt::Debug for Builder<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(&self.object, f)
    }
}

/// Returns the `ownerReferences` of an object with this controller.
pub(crate) fn owner(kind: &str, name: &str, uid: &str) -> Value {
    let api_version = match kind {
        "Pod" => Kind::Pod.api_version(),
        "LeaderWorkerSet" => Kind::LeaderWorkerSet.api_version(),
        "DisaggregatedSet" => Kind::DisaggregatedSet.api_version(),
        "StatefulSet" | "Deployment" | "ReplicaSet" => "apps/v1",
        _ => "example.com/v1",
    };
    json!([{"apiVersion": api_version, "kind": kind, "name": name, "uid": uid,
        "controller": true, "blockOwnerDeletion": true}])
}

/// Returns the merge patch of `metadata` that sets this controller.
pub(crate) fn controlled_by(kind: &str, name: &str, uid: &str) -> Value {
    json!({"ownerReferences": owner(kind, name, uid)})
}

/// Returns the merge patch of an object that sets an annotation.
pub(crate) fn annotated(key: &str, value: &str) -> Value {
    json!({"metadata": {"annotations": {key: value}}})
}

/// Returns the merge patch of an object that sets its deletion timestamp to [`NOW`].
pub(crate) fn terminating() -> Value {
    json!({"metadata": {"deletionTimestamp": NOW.to_string()}})
}

/// Converts labels or annotations to their cached form, to edit an object that is already built.
pub(crate) fn cached_map(map: Value) -> CompactMap {
    CompactMap::filtered(Some(&serde_json::from_value(map).unwrap()))
}
