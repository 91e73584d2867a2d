//! Other programs that write to the same objects as the manager: clients that edit its children,
//! and random edits that affect gang scheduling.

use lws_api::names::label as labels;
use serde_json::{Value, json};

use crate::actors::scheduler::min_count;
use crate::actors::{label, number, owners};
use crate::apiserver::{Key, Kind, Store, finalizers};
use crate::random::Rng;

/// An edit that a client attempts on every StatefulSet and Deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildEdit {
    /// Adds an environment variable, as Reloader does when a Secret changes.
    Reload,
    /// The same, but on every ReplicaSet.
    ReloadReplicaSets,
    /// Sets another image, as `kubectl set image` does.
    SetImage,
    /// Adds a finalizer.
    AddFinalizer,
    /// Removes that finalizer.
    RemoveFinalizer,
}

impl ChildEdit {
    const VARIABLE: &'static str = "STAKATER_TOKEN_SECRET";
    const FINALIZER: &'static str = "example.com/hold";

    /// Returns the merge patch for each object.
    pub fn patches(self, store: &Store) -> Vec<(Key, Value)> {
        let kinds: &[Kind] = match self {
            Self::ReloadReplicaSets => &[Kind::ReplicaSet],
            _ => &[Kind::StatefulSet, Kind::Deployment],
        };
        let objects = kinds.iter().flat_map(|kind| store.list(*kind));
        objects
            .map(|(key, object)| (key.clone(), self.patch(object)))
            .collect()
    }

    fn patch(self, workload: &Value) -> Value {
        let mut containers = workload["spec"]["template"]["spec"]["containers"].clone();
        let mut others = finalizers(workload);
        others.retain(|name| *name != Self::FINALIZER);
        match self {
            Self::Reload | Self::ReloadReplicaSets => {
                containers[0]["env"] = json!([{"name": Self::VARIABLE, "value": "1"}]);
            }
            Self::SetImage => containers[0]["image"] = json!("edited"),
            Self::AddFinalizer => {
                others.push(Self::FINALIZER);
                return json!({"metadata": {"finalizers": others}});
            }
            Self::RemoveFinalizer => return json!({"metadata": {"finalizers": others}}),
        }
        json!({"spec": {"template": {"spec": {"containers": containers}}}})
    }

    /// Returns whether a pod has the variable of [`Self::Reload`].
    pub fn is_reloaded(pod: &Value) -> bool {
        let variables = pod["spec"]["containers"][0]["env"].as_array();
        variables.is_some_and(|all| all.iter().any(|found| found["name"] == Self::VARIABLE))
    }
}

/// Generates a third-party patch of a Workload or PodGroup.
pub fn tamper(store: &Store, rng: &mut Rng) -> Option<(Key, Value)> {
    let managed = |kind| {
        let all = store.list(kind);
        all.filter(|(_, object)| !label(object, labels::NAME).is_empty())
    };
    let all: Vec<_> = managed(Kind::PodGroup)
        .chain(managed(Kind::Workload))
        .collect();
    let (key, object) = rng.try_choose(&all).copied()?;
    let count = rng.i64(1..=4);
    let patch = match (key.kind, rng.u64(..4)) {
        (Kind::Workload, 0) => json!({"metadata": {"labels": {labels::NAME: "other"}}}),
        (Kind::Workload, _) => {
            let mut templates = object["spec"]["podGroupTemplates"].clone();
            let gang = templates.pointer_mut("/0/schedulingPolicy/gang");
            gang?["minCount"] = json!(count);
            json!({"spec": {"podGroupTemplates": templates}})
        }
        (_, 1) => {
            let kept: Vec<&Value> = owners(object).filter(|o| o["kind"] != "Workload").collect();
            json!({"metadata": {"ownerReferences": kept}})
        }
        (_, 2) => json!({"metadata": {"labels": {labels::GROUP_INDEX: "7"}}}),
        (_, _) => {
            min_count(object)?;
            json!({"spec": {"schedulingPolicy": {"gang": {"minCount": count}}}})
        }
    };
    Some((key.clone(), patch))
}

/// Generates an edit of `spec.scheduling` or the group size. Admission rejects most of them.
pub fn edit(lws: &Value, rng: &mut Rng) -> Value {
    let size = rng.i64(2..=3);
    let has_min_count = number(
        lws,
        "/spec/scheduling/replica/worker/schedulingPolicy/gang/minCount",
    ) > 0;
    match rng.u64(..4) {
        0 => json!({"scheduling": null}),
        1 => json!({"scheduling": {"schedulingPolicy": {"basic": {}}}}),
        2 => json!({"scheduling": {"replica": {"schedulingPolicy": {"gang": {}}}}}),
        _ if has_min_count => {
            let gang = json!({"schedulingPolicy": {"gang": {"minCount": size - 1}}});
            json!({"leaderWorkerTemplate": {"size": size}, "scheduling": {"replica": {"worker": gang}}})
        }
        _ => json!({"leaderWorkerTemplate": {"size": size}}),
    }
}
