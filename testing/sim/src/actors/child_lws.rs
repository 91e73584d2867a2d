//! A simplified model of a child, which is a LeaderWorkerSet that a DisaggregatedSet owns. It
//! replaces the real LeaderWorkerSet controller to make runs faster.
//!
//! A child has a StatefulSet, single-pod groups and a status, which are updated by separate writes
//! and can therefore lag behind each other. Rollouts are not modeled, because the template of a
//! child never changes.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::{annotation as names, label as labels};
use serde_json::{Value, json};

use crate::actors::kubelet::{self, Event};
use crate::actors::workload::{controller_ref, ordinal};
use crate::actors::{controller, is_ready, label, number, owners, uid};
use crate::apiserver::{Deletion, Key, Kind, Store, elements, is_terminating, str_at};

const CLIENT: &str = "child-controller";

/// One write.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Creates the StatefulSet.
    CreateStatefulSet,
    /// Adopts an orphaned StatefulSet.
    Adopt,
    /// Copies the child's replicas to the StatefulSet.
    Scale,
    /// Updates the StatefulSet's `observedGeneration`.
    ObserveGeneration,
    /// Updates the child's status.
    UpdateStatus(Value),
    /// Creates the leader pod with this ordinal.
    CreateLeader(i64),
    /// Deletes a leader.
    DeleteLeader(Key),
    /// Marks a pod as unschedulable.
    MarkUnschedulable(Key),
}

fn descendant_key(child: &Key, kind: Kind, suffix: &str) -> Key {
    let name = format!("{}{suffix}", child.name);
    Key::new(kind, &child.namespace, &name)
}

/// Returns the leaders that a child's StatefulSet controls, with their ordinals.
pub fn leaders<'a>(
    store: &'a Store,
    child: &'a Key,
) -> impl Iterator<Item = (i64, &'a Key, &'a Arc<Value>)> {
    let sts = store.get(&descendant_key(child, Kind::StatefulSet, ""));
    let owner = sts.map(|sts| uid(sts)).unwrap_or_default();
    let pods = store.list(Kind::Pod);
    pods.filter_map(move |(key, pod)| Some((ordinal(child, key)?, key, pod)))
        .filter(move |(_, _, pod)| controller(pod).is_some_and(|by| by["uid"] == owner))
}

/// Returns the possible next writes for a child.
pub fn next_operations(store: &Store, key: &Key, child: &Value) -> Vec<Operation> {
    if is_terminating(child) {
        return Vec::new();
    }
    let Some(sts) = store.get(&descendant_key(key, Kind::StatefulSet, "")) else {
        return vec![Operation::CreateStatefulSet];
    };
    match controller(sts) {
        _ if is_terminating(sts) => return Vec::new(),
        None => return vec![Operation::Adopt],
        Some(owner) if owner["uid"] != uid(child) => return Vec::new(),
        Some(_) => {}
    }
    let mut operations = workload_operations(key, child, sts, store);
    let replicas = number(sts, "/spec/replicas");
    for (ordinal, pod, object) in leaders(store, key) {
        let is_terminal = str_at(object, "/status/phase") == Some("Failed");
        if !is_terminating(object) && (is_terminal || ordinal >= replicas) {
            operations.push(Operation::DeleteLeader(pod.clone()));
        }
    }
    let name = |ordinal: &i64| descendant_key(key, Kind::Pod, &format!("-{ordinal}"));
    let missing = (0..replicas).filter(|ordinal| store.get(&name(ordinal)).is_none());
    operations.extend(missing.map(Operation::CreateLeader));
    operations
}

fn workload_operations(key: &Key, child: &Value, sts: &Value, store: &Store) -> Vec<Operation> {
    let mut operations = Vec::new();
    if number(sts, "/status/observedGeneration") != number(sts, "/metadata/generation") {
        operations.push(Operation::ObserveGeneration);
    }
    if number(sts, "/spec/replicas") != number(child, "/spec/replicas") {
        operations.push(Operation::Scale);
        return operations;
    }
    let (mut all, mut ready) = (0, 0);
    for (_, _, pod) in leaders(store, key) {
        all += 1;
        ready += i64::from(is_ready(pod));
    }
    let status = json!({"observedGeneration": number(child, "/metadata/generation"),
        "replicas": all, "readyReplicas": ready, "updatedReplicas": ready});
    if child.get("status") != Some(&status) {
        operations.push(Operation::UpdateStatus(status));
    }
    operations
}

/// Returns a pod's next kubelet event, or as `Err` the write that marks it unschedulable.
pub fn kubelet(key: &Key, pod: &Value, has_capacity: bool) -> Result<Option<Event>, Operation> {
    match kubelet::next(pod) {
        Some(Event::Bind) if !has_capacity => {
            let is_marked =
                elements(&pod["status"]["conditions"]).any(|c| c["type"] == "PodScheduled");
            if is_marked {
                Ok(None)
            } else {
                Err(Operation::MarkUnschedulable(key.clone()))
            }
        }
        // Skipping the state between started and ready saves steps.
        Some(Event::Start) if str_at(pod, "/spec/containers/0/image") != Some(kubelet::BROKEN) => {
            Ok(Some(Event::Ready))
        }
        other => Ok(other),
    }
}

/// Performs a write. If `is_bound` is true, new pods are created with a node name.
pub fn perform(store: &mut Store, key: &Key, operation: Operation, is_bound: bool, now: Timestamp) {
    let sts = descendant_key(key, Kind::StatefulSet, "");
    let Some(child) = store.get(key).cloned() else {
        return;
    };
    // A failed write is recomputed from the new state in a later step.
    let _ = match operation {
        Operation::CreateStatefulSet => store.create(CLIENT, sts, workload(key, &child)),
        Operation::Adopt => {
            let patch = json!({"metadata": {"ownerReferences": [controller_ref(key, &child)]}});
            store.patch(CLIENT, &sts, &patch)
        }
        Operation::Scale => {
            let patch = json!({"spec": {"replicas": child["spec"]["replicas"]}});
            store.patch(CLIENT, &sts, &patch)
        }
        Operation::ObserveGeneration => {
            let generation = store
                .get(&sts)
                .map(|sts| number(sts, "/metadata/generation"));
            let patch = json!({"status": {"observedGeneration": generation}});
            store.patch_status(CLIENT, &sts, &patch)
        }
        Operation::UpdateStatus(status) => {
            store.patch_status(CLIENT, key, &json!({"status": status}))
        }
        Operation::CreateLeader(ordinal) => {
            let Some(workload) = store.get(&sts).cloned() else {
                return;
            };
            let pod = leader(key, &child, &workload, ordinal, is_bound);
            let name = descendant_key(key, Kind::Pod, &format!("-{ordinal}"));
            store.create(CLIENT, name, pod)
        }
        Operation::DeleteLeader(pod) => store.delete(CLIENT, &pod, &Deletion::default()),
        Operation::MarkUnschedulable(pod) => {
            let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
                "lastTransitionTime": now.to_string()});
            let all: Vec<_> = elements(&child["status"]["conditions"])
                .chain([&condition])
                .collect();
            let patch = json!({"status": {"phase": "Pending", "conditions": all}});
            store.patch_status(CLIENT, &pod, &patch)
        }
    };
}

fn workload(key: &Key, child: &Value) -> Value {
    let labels = json!({labels::NAME: &*key.name, labels::WORKER_INDEX: "0"});
    json!({
        "metadata": {"labels": labels, "ownerReferences": [controller_ref(key, child)]},
        "spec": {"replicas": child["spec"]["replicas"], "serviceName": &*key.name,
            "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}}},
    })
}

fn leader(key: &Key, child: &Value, workload: &Value, ordinal: i64, is_bound: bool) -> Value {
    let template = &child["spec"]["leaderWorkerTemplate"]["workerTemplate"];
    let mut all = template["metadata"]["labels"].clone();
    all[labels::NAME] = json!(&*key.name);
    all[labels::WORKER_INDEX] = json!("0");
    all[labels::GROUP_INDEX] = json!(ordinal.to_string());
    let owner = controller_ref(&descendant_key(key, Kind::StatefulSet, ""), workload);
    let mut spec = template["spec"].clone();
    spec["hostname"] = json!(format!("{}-{ordinal}", key.name));
    if is_bound {
        spec["nodeName"] = json!("node-a");
    }
    json!({
        "metadata": {"labels": all, "annotations": {names::SIZE: "1"}, "ownerReferences": [owner]},
        "spec": spec,
    })
}

/// Returns whether an object descends from a DisaggregatedSet.
pub fn is_descendant(object: &Value) -> bool {
    !label(object, lws_api::names::ds_label::NAME).is_empty()
        || owners(object).any(|owner| owner["kind"] == "LeaderWorkerSet")
}
