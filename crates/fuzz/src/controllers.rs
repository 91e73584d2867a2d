//! The controllers beside a cache of arbitrary objects. What they create is stored, each StatefulSet gets its first pod, and that is all that happens.

use anyhow::{Result, ensure};
use jiff::Timestamp;
use k8s_openapi::api::{apps::v1 as apps, core::v1 as core, scheduling::v1beta1 as scheduling};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use lws_core::admission::Environment;
use lws_core::admission::pod::Denial;
use lws_core::cache::{Cache, Change, Wakes};
use lws_core::intent::Step;
use lws_core::model::{Node, VolcanoGroup, wire};
use lws_core::outcome::Outcome;
use lws_core::runtime::executor::{Executor, Request};
use lws_core::{disaggregatedset, group, leaderworkerset};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::admission::{NAMESPACE, admit, environments};

/// Enough for a DisaggregatedSet to get the workers of its first group.
const PASSES: usize = 4;
/// Of what a pass creates, so much is stored: a hundred slices differ in nothing but their number.
const STORED: usize = 16;

/// An array of stored objects of any kind. Whoever wrote them: no controller panics.
pub(crate) fn stored(bytes: &[u8]) -> Result<()> {
    let Ok(objects) = serde_json::from_slice::<Vec<Value>>(bytes) else {
        return Ok(());
    };
    for environment in environments() {
        let mut cluster = Cluster::new(environment);
        for object in &objects {
            cluster.tell(object);
        }
        cluster.run(false)?;
    }
    Ok(())
}

/// See the module.
pub(crate) struct Cluster {
    cache: Cache,
    /// What was created last and has not been told of.
    created: Vec<Value>,
    version: u64,
}

impl Cluster {
    pub(crate) fn new(environment: Environment) -> Self {
        let mut cache = Cache::default();
        cache.set_environment(environment);
        Self {
            cache,
            created: Vec::new(),
            version: 0,
        }
    }

    /// Stores an object as a new one; false if its type is not what its kind says.
    pub(crate) fn create(&mut self, mut object: Value) -> bool {
        self.stamp(&mut object);
        self.tell(&object)
    }

    /// Every controller plans everything, a few times. Where everything is `sound`, it is no error of anybody, and its pods are admitted.
    pub(crate) fn run(&mut self, sound: bool) -> Result<()> {
        for _ in 0..PASSES {
            let errors = self.pass();
            ensure!(!sound || errors.is_empty(), "{errors:?}");
            let created = std::mem::take(&mut self.created);
            if created.is_empty() {
                break;
            }
            for object in created.into_iter().take(STORED) {
                self.tell(&object);
                if let Some(pod) = first_pod(&object) {
                    self.start(&pod, sound)?;
                }
            }
        }
        Ok(())
    }

    fn start(&mut self, pod: &Value, sound: bool) -> Result<()> {
        match admit(pod, &self.cache.environment())? {
            Ok(admitted) => drop(self.create(admitted)),
            // TPU-12: nobody knows before there are pods.
            Err(Denial::Missing { key, .. }) if key == label::SUBGROUP_INDEX => {}
            Err(denial) => ensure!(!sound, "a pod of an accepted set is refused: {denial}"),
        }
        Ok(())
    }

    /// What the plans call errors.
    fn pass(&mut self) -> Vec<String> {
        let Wakes {
            sets,
            groups,
            disaggregated_sets,
            renewed: _,
            renewed_disaggregated_sets: _,
        } = self.cache.all();
        let mut errors = Vec::new();
        for key in disaggregated_sets {
            let Some(snapshot) = disaggregatedset::observe(&key, &self.cache) else {
                continue;
            };
            let plan = disaggregatedset::plan(&snapshot, now());
            let outcome = self.perform(plan.plan.steps.clone());
            self.perform(disaggregatedset::report(&snapshot, &plan, &outcome, now()));
            errors.extend(plan.plan.errors);
        }
        for key in sets {
            let Some(snapshot) = leaderworkerset::observe(&key, &self.cache) else {
                continue;
            };
            let plan = leaderworkerset::plan(&snapshot, now());
            let outcome = self.perform(plan.plan.steps.clone());
            let report = leaderworkerset::report(&snapshot, &plan, &outcome, now());
            self.perform(report.steps);
            errors.extend(plan.plan.errors);
        }
        for key in groups {
            let Some(snapshot) = group::observe(&key, &self.cache) else {
                continue;
            };
            let plan = group::plan(&snapshot, now()).plan;
            self.perform(plan.steps);
            errors.extend(plan.errors);
        }
        errors.into_iter().map(|error| error.message).collect()
    }

    /// Every request succeeds.
    fn perform(&mut self, steps: Vec<Step>) -> Outcome {
        let mut run = Executor::new(steps);
        while let Some(request) = run.next_request() {
            let answer = match request {
                Request::Create { body, .. } => {
                    let mut object = (*body).clone();
                    self.stamp(&mut object);
                    self.created.push(object.clone());
                    object
                }
                Request::Apply { body, .. }
                | Request::Patch { body, .. }
                | Request::MergeStatus { body, .. } => body,
                Request::Read { .. } | Request::DryRun { .. } | Request::Delete { .. } => json!({}),
            };
            run.handle_response(Ok(answer));
        }
        run.finish()
    }

    /// What the API server adds to a new object.
    fn stamp(&mut self, object: &mut Value) {
        self.version += 1;
        let version = self.version.to_string();
        let metadata =
            json!({"uid": format!("u-{version}"), "resourceVersion": version, "generation": 1});
        json_patch::merge(object, &json!({"metadata": metadata}));
    }

    /// Shows an object to the cache; false if its type is not what its kind says.
    fn tell(&mut self, object: &Value) -> bool {
        let cache = &mut self.cache;
        let wakes = match (text(object, "/apiVersion"), text(object, "/kind")) {
            (_, "LeaderWorkerSet") => {
                read::<LeaderWorkerSet, _>(object).map(|o| cache.apply_sets(o))
            }
            (_, "DisaggregatedSet") => {
                read::<DisaggregatedSet, _>(object).map(|o| cache.apply_disaggregated_sets(o))
            }
            (_, "DisaggregatedSetRoleScaler") => {
                read::<DisaggregatedSetRoleScaler, _>(object).map(|o| cache.apply_scalers(o))
            }
            (_, "StatefulSet") => {
                read::<wire::StatefulSet, _>(object).map(|o| cache.apply_stateful_sets(o))
            }
            (_, "Deployment") => {
                read::<wire::Deployment, _>(object).map(|o| cache.apply_deployments(o))
            }
            (_, "ReplicaSet") => {
                read::<wire::ReplicaSet, _>(object).map(|o| cache.apply_replica_sets(o))
            }
            (_, "ControllerRevision") => {
                read::<apps::ControllerRevision, _>(object).map(|o| cache.apply_revisions(o))
            }
            (_, "Service") => read::<core::Service, _>(object).map(|o| cache.apply_services(o)),
            (_, "Pod") => read::<wire::Pod, _>(object).map(|o| cache.apply_pods(o)),
            (_, "Workload") => {
                read::<scheduling::Workload, _>(object).map(|o| cache.apply_workloads(o))
            }
            ("scheduling.k8s.io/v1beta1", "PodGroup") => {
                read::<scheduling::PodGroup, _>(object).map(|o| cache.apply_pod_groups(o))
            }
            (_, "PodGroup") => metadata(object)
                .map(|o| cache.apply_volcano_groups(Change::Applied(VolcanoGroup::new(&o)))),
            (_, "Node") => {
                metadata(object).map(|o| cache.apply_nodes(Change::Applied(Node::new(&o))))
            }
            (_, _) => None,
        };
        wakes.is_some()
    }
}

fn read<'a, T: Deserialize<'a>, M: From<T>>(object: &'a Value) -> Option<Change<M>> {
    let object = T::deserialize(object).ok()?;
    Some(Change::Applied(object.into()))
}

fn metadata(object: &Value) -> Option<ObjectMeta> {
    ObjectMeta::deserialize(object.get("metadata")?).ok()
}

fn now() -> Timestamp {
    Timestamp::UNIX_EPOCH
}

fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    let found = object.pointer(pointer).and_then(Value::as_str);
    found.unwrap_or_default()
}

/// The pod with the lowest ordinal of a StatefulSet.
fn first_pod(workload: &Value) -> Option<Value> {
    if text(workload, "/kind") != "StatefulSet" {
        return None;
    }
    let template = workload.pointer("/spec/template")?;
    let set = text(workload, "/metadata/name");
    let first = workload.pointer("/spec/ordinals/start");
    let name = format!(
        "{set}-{}",
        first.and_then(Value::as_u64).unwrap_or_default()
    );
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": set, "uid": text(workload, "/metadata/uid"), "controller": true});
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": template.get("metadata"), "spec": template.get("spec")});
    let own = json!({
        "metadata": {"name": name, "namespace": NAMESPACE, "ownerReferences": [owner]},
        "spec": {"hostname": name, "subdomain": text(workload, "/spec/serviceName")},
        "status": {"phase": "Running"},
    });
    json_patch::merge(&mut pod, &own);
    Some(pod)
}
