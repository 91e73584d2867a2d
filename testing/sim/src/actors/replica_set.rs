//! The ReplicaSet controller of Kubernetes 1.37.

use std::cmp::Reverse;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::kubelet::available_at;
use super::scheduler::{is_live, node_name};
use super::workload::{adopt, controller_ref, disown, selects, update_status, with_finalizers};
use super::{Write, annotation, controller, is_ready, number, restarts, uid};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};

/// The annotation that ranks pods for a scale-down.
pub const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

/// A ReplicaSet and its active pods.
struct Sync<'a> {
    key: &'a Key,
    rs: &'a Value,
    pods: Vec<(&'a Key, &'a Arc<Value>)>,
}

/// Returns the possible next writes. A failing pod creation does not block the status update.
pub fn next(store: &Store, key: &Key) -> Vec<Write> {
    let Some(rs) = store.get(key) else {
        return Vec::new();
    };
    let rs_uid = uid(rs);
    let is_owned = |pod: &Value| match controller(pod) {
        Some(owner) => owner["uid"] == rs_uid,
        None => selects(rs, pod) && !is_terminating(rs),
    };
    let pods = store.list(Kind::Pod).filter(|(pod, object)| {
        pod.namespace == key.namespace && is_owned(object) && is_active(object)
    });
    let sync = Sync {
        key,
        rs,
        pods: pods.collect(),
    };
    let write = if is_terminating(rs) {
        sync.disown()
    } else {
        sync.adopt()
            .or_else(|| sync.disown())
            .or_else(|| sync.scale(store))
    };
    match write {
        Some(Write::Generate(..)) => write.into_iter().chain(sync.status(store.now())).collect(),
        write => write
            .or_else(|| sync.status(store.now()))
            .into_iter()
            .collect(),
    }
}

fn is_active(pod: &Value) -> bool {
    !is_terminating(pod) && is_live(pod)
}

impl Sync<'_> {
    fn adopt(&self) -> Option<Write> {
        let mut pods = self.pods.iter();
        let (key, pod) = pods.find(|(_, pod)| controller(pod).is_none())?;
        Some(adopt(key, pod, controller_ref(self.key, self.rs)))
    }

    fn disown(&self) -> Option<Write> {
        let mut pods = self.pods.iter();
        let (key, pod) = pods.find(|(_, pod)| !selects(self.rs, pod))?;
        Some(disown(key, pod, self.rs))
    }

    fn scale(&self, store: &Store) -> Option<Write> {
        let desired = usize::try_from(number(self.rs, "/spec/replicas")).unwrap_or(0);
        if self.pods.len() < desired {
            return Some(self.create());
        }
        if self.pods.len() == desired {
            return None;
        }
        let siblings = self.siblings(store);
        // The pod with the lowest rank is deleted first.
        let rank = |pod: &Value| {
            let node = node_name(pod);
            let colocated = siblings
                .iter()
                .filter(|other| node_name(other) == node)
                .count();
            let phase = match str_at(pod, "/status/phase") {
                Some("Running") => 2,
                Some("Unknown") => 1,
                _ => 0,
            };
            let cost: i64 = annotation(pod, DELETION_COST).parse().unwrap_or(0);
            (
                node.is_some(),
                phase,
                is_ready(pod),
                cost,
                Reverse(colocated),
                Reverse(restarts(pod)),
                Reverse(str_at(pod, "/metadata/creationTimestamp").map(str::to_owned)),
            )
        };
        let (key, pod) = self.pods.iter().min_by_key(|(_, pod)| rank(pod))?;
        Some(Write::delete(key, pod))
    }

    /// Returns the active pods of all ReplicaSets of the same Deployment.
    fn siblings<'a>(&self, store: &'a Store) -> Vec<&'a Arc<Value>> {
        let deployment_uid = |rs: &Value| controller(rs).map(|owner| owner["uid"].clone());
        let own = deployment_uid(self.rs);
        let replica_sets = store.list(Kind::ReplicaSet);
        let replica_sets: Vec<&str> = replica_sets
            .filter(|(_, rs)| deployment_uid(rs) == own)
            .map(|(_, rs)| uid(rs))
            .collect();
        let is_sibling = |pod: &Value| {
            let owner = controller(pod).and_then(|owner| owner["uid"].as_str());
            is_active(pod) && owner.is_some_and(|owner| replica_sets.contains(&owner))
        };
        let pods = store.list(Kind::Pod);
        pods.filter(|(_, pod)| is_sibling(pod))
            .map(|(_, pod)| pod)
            .collect()
    }

    fn create(&self) -> Write {
        let template = &self.rs["spec"]["template"];
        let prefix = format!("{}-", self.key.name);
        let metadata = json!({"labels": template["metadata"]["labels"], "annotations": template["metadata"]["annotations"],
            "ownerReferences": [controller_ref(self.key, self.rs)]});
        let body =
            json!({"metadata": with_finalizers(metadata, template), "spec": template["spec"]});
        Write::Generate(Key::new(Kind::Pod, &self.key.namespace, &prefix), body)
    }

    fn status(&self, now: Timestamp) -> Option<Write> {
        let ready = self.pods.iter().filter(|(_, pod)| is_ready(pod)).count();
        let available = match number(self.rs, "/spec/minReadySeconds") {
            0 => ready,
            seconds => self
                .pods
                .iter()
                .filter(|(_, pod)| available_at(pod, seconds).is_some_and(|time| time <= now))
                .count(),
        };
        let status = json!({
            "observedGeneration": number(self.rs, "/metadata/generation"),
            "replicas": self.pods.len(), "fullyLabeledReplicas": self.pods.len(),
            "readyReplicas": ready, "availableReplicas": available,
        });
        update_status(self.key, self.rs, status)
    }
}
