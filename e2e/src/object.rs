//! Untyped Kubernetes objects with accessors for tests.

use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use kube::Client;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, TypeMeta};
use lws_api::names::label;
use lws_testenv::TestEnv;
use serde_json::Value;
use strum::{EnumIter, IntoEnumIterator};

/// A watched kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter)]
pub enum Kind {
    /// LeaderWorkerSet.
    Lws,
    /// StatefulSet.
    StatefulSet,
    /// Deployment.
    Deployment,
    /// Pod.
    Pod,
    /// Service.
    Service,
    /// ControllerRevision.
    Revision,
    /// Event.
    Event,
    /// DisaggregatedSet.
    DisaggregatedSet,
    /// DisaggregatedSetRoleScaler.
    Scaler,
    /// Workload of `scheduling.k8s.io`.
    Workload,
    /// PodGroup of `scheduling.k8s.io`.
    PodGroup,
}

impl Kind {
    /// Returns the kinds that a cluster serves.
    pub(crate) fn served(env: &TestEnv) -> impl Iterator<Item = Self> + use<> {
        let has_gangs = env.has_gang_scheduling();
        let all = Self::iter();
        all.filter(move |kind| has_gangs || !matches!(kind, Self::Workload | Self::PodGroup))
    }

    /// Returns a client for this kind in a namespace.
    pub fn api(self, client: Client, namespace: &str) -> Api<DynamicObject> {
        Api::namespaced_with(client, namespace, &self.resource())
    }

    /// Returns the group, version and names of this kind.
    pub fn resource(self) -> ApiResource {
        const DS_GROUP: &str = "disaggregatedset.x-k8s.io";
        let (group, version, kind) = match self {
            Self::Lws => ("leaderworkerset.x-k8s.io", "v1", "LeaderWorkerSet"),
            Self::StatefulSet => ("apps", "v1", "StatefulSet"),
            Self::Deployment => ("apps", "v1", "Deployment"),
            Self::Pod => ("", "v1", "Pod"),
            Self::Service => ("", "v1", "Service"),
            Self::Revision => ("apps", "v1", "ControllerRevision"),
            Self::Event => ("events.k8s.io", "v1", "Event"),
            Self::DisaggregatedSet => (DS_GROUP, "v1", "DisaggregatedSet"),
            Self::Scaler => (DS_GROUP, "v1", "DisaggregatedSetRoleScaler"),
            Self::Workload => ("scheduling.k8s.io", "v1beta1", "Workload"),
            Self::PodGroup => ("scheduling.k8s.io", "v1beta1", "PodGroup"),
        };
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind))
    }
}

/// A snapshot of an object. Cloning it is cheap.
#[derive(Clone)]
pub struct Object(Arc<Value>);

impl From<Value> for Object {
    fn from(value: Value) -> Self {
        Self(Arc::new(value))
    }
}

impl Object {
    /// Converts a listed or watched object: restores its kind and drops its `managedFields`.
    pub(crate) fn from_dynamic(kind: Kind, mut object: DynamicObject) -> Self {
        let ApiResource {
            api_version, kind, ..
        } = kind.resource();
        object.types = Some(TypeMeta { api_version, kind });
        object.metadata.managed_fields = None;
        serde_json::json!(object).into()
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        self.str_at("/metadata/name")
    }

    /// Returns the UID.
    pub fn uid(&self) -> &str {
        self.str_at("/metadata/uid")
    }

    /// Returns the resource version as a number.
    pub(crate) fn version(&self) -> u64 {
        self.str_at("/metadata/resourceVersion")
            .parse()
            .unwrap_or(0)
    }

    /// Returns the value at a JSON pointer, or null.
    pub fn at(&self, pointer: &str) -> &Value {
        self.0.pointer(pointer).unwrap_or(&Value::Null)
    }

    /// Returns the string at a JSON pointer, or an empty string.
    pub fn str_at(&self, pointer: &str) -> &str {
        self.at(pointer).as_str().unwrap_or_default()
    }

    /// Returns the integer at a JSON pointer, or 0, because the API omits zero values.
    pub fn int_at(&self, pointer: &str) -> i64 {
        self.at(pointer).as_i64().unwrap_or_default()
    }

    /// Returns the value of a label.
    pub fn label(&self, key: &str) -> Option<&str> {
        self.at("/metadata/labels").get(key)?.as_str()
    }

    /// Returns the value of an annotation.
    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.at("/metadata/annotations").get(key)?.as_str()
    }

    /// Returns whether the object has a deletion timestamp.
    pub fn is_terminating(&self) -> bool {
        !self.at("/metadata/deletionTimestamp").is_null()
    }

    /// Returns the controller owner reference.
    pub fn controller(&self) -> Option<&Value> {
        let owners = self.at("/metadata/ownerReferences").as_array()?;
        owners.iter().find(|owner| owner["controller"] == true)
    }

    /// Returns whether `owner` is the object's controller.
    pub fn is_controlled_by(&self, owner: &Object) -> bool {
        self.controller()
            .is_some_and(|reference| reference["uid"] == owner.uid())
    }

    /// Returns the status of a condition: `True`, `False` or `Unknown`.
    pub fn condition(&self, name: &str) -> Option<&str> {
        self.condition_entry(name)?.get("status")?.as_str()
    }

    /// Returns the condition with this type.
    pub fn condition_entry(&self, name: &str) -> Option<&Value> {
        let conditions = self.at("/status/conditions").as_array()?;
        conditions
            .iter()
            .find(|condition| condition["type"] == name)
    }

    /// Returns whether a condition is True.
    pub fn is(&self, condition: &str) -> bool {
        self.condition(condition) == Some("True")
    }

    /// Returns the sorted types of the conditions that are True.
    pub fn true_conditions(&self) -> Vec<&str> {
        let conditions = self.at("/status/conditions").as_array();
        let mut names: Vec<&str> = conditions
            .into_iter()
            .flatten()
            .filter(|condition| condition["status"] == "True")
            .filter_map(|condition| condition["type"].as_str())
            .collect();
        names.sort_unstable();
        names
    }

    /// Returns whether this pod is Ready.
    pub fn is_ready(&self) -> bool {
        self.is("Ready")
    }

    /// Returns whether this pod has the named scheduling gate.
    pub fn has_scheduling_gate(&self, name: &str) -> bool {
        let gates = self.at("/spec/schedulingGates").as_array();
        gates.is_some_and(|gates| gates.iter().any(|gate| gate["name"] == name))
    }

    /// Returns whether this pod is a leader.
    pub fn is_leader(&self) -> bool {
        self.label(label::WORKER_INDEX) == Some("0")
    }

    /// Returns a container or init container of this pod.
    pub fn container(&self, name: &str) -> &Value {
        container(self.at("/spec"), name)
    }

    /// Returns the image of this pod's container `c`, which the builders create, or null.
    pub fn image(&self) -> &Value {
        &self.container("c")["image"]
    }

    /// Returns a container or init container of the pod template of this workload object.
    pub fn template_container(&self, name: &str) -> &Value {
        container(self.at("/spec/template/spec"), name)
    }

    /// Returns the environment of a container of this pod as `NAME=value`, in order.
    pub fn env_vars(&self, container: &str) -> Vec<String> {
        let variables = self.container(container)["env"].as_array();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        variables
            .into_iter()
            .flatten()
            .map(|variable| format!("{}={}", text(&variable["name"]), text(&variable["value"])))
            .collect()
    }

    /// Returns the whole object.
    pub fn json(&self) -> &Value {
        &self.0
    }
}

fn container<'a>(pod: &'a Value, name: &str) -> &'a Value {
    ["containers", "initContainers"]
        .iter()
        .filter_map(|list| pod[*list].as_array())
        .flatten()
        .find(|container| container["name"] == name)
        .unwrap_or(&Value::Null)
}

impl Index<&str> for Object {
    type Output = Value;

    fn index(&self, key: &str) -> &Value {
        &self.0[key]
    }
}

impl fmt::Debug for Object {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.0)
    }
}
