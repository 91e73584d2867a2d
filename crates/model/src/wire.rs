//! *Wire types*: partial API types for decoding pods, nodes and workloads as the API server sends
//! them.
//!
//! These kinds cause most watch events. Most of each object is `managedFields` and container
//! settings, which the controllers never read and these types skip.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use lws_api::packed::Packed;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::value::RawValue;

use super::CompactMap;

mod metadata;

pub use metadata::Metadata;

/// An object of kind `K` whose spec and status are decoded as `S` and `T`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(bound = "S: Deserialize<'de>, T: Deserialize<'de>")]
pub struct PartialObject<K, S, T> {
    /// The metadata, which is empty if the object has none.
    #[serde(default)]
    pub metadata: Metadata,
    /// The decoded fields of the spec, or `None` if the object has no spec.
    pub spec: Option<S>,
    /// The decoded fields of the status, or `None` if the object has no status.
    pub status: Option<T>,
    #[serde(skip)]
    kind: PhantomData<K>,
}

/// A pod as it is decoded, before its conversion into the cached [`Pod`](super::Pod).
pub type WirePod = PartialObject<core::Pod, PodSpec, PodStatus>;
/// A Node as it is decoded, before its conversion into the cached [`Node`](super::Node).
pub type WireNode = PartialObject<core::Node, core::NodeSpec, NodeStatus>;
/// A StatefulSet as it is decoded, before its conversion into the cached
/// [`StatefulSet`](super::StatefulSet).
pub type WireStatefulSet =
    PartialObject<apps::StatefulSet, StatefulSetSpec, apps::StatefulSetStatus>;
/// A Deployment as it is decoded, before its conversion into the cached
/// [`Deployment`](super::Deployment).
pub type WireDeployment = PartialObject<apps::Deployment, DeploymentSpec, apps::DeploymentStatus>;
/// A ReplicaSet as it is decoded, before its conversion into the cached
/// [`ReplicaSet`](super::ReplicaSet).
pub type WireReplicaSet = PartialObject<apps::ReplicaSet, ReplicaSetSpec, apps::ReplicaSetStatus>;

/// The decoded fields of a pod's spec.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodSpec {
    pub(super) hostname: Option<String>,
    pub(super) termination_grace_period_seconds: Option<i64>,
    pub(super) priority: Option<i32>,
    pub(super) subdomain: Option<String>,
    pub(super) node_name: Option<String>,
    pub(super) readiness_gates: Option<Vec<core::PodReadinessGate>>,
    pub(super) volumes: Option<Vec<Volume>>,
    pub(super) scheduling_gates: Option<Vec<core::PodSchedulingGate>>,
    pub(super) scheduling_group: Option<core::PodSchedulingGroup>,
    pub(super) resource_claims: Option<Vec<core::PodResourceClaim>>,
    pub(super) containers: Option<Vec<Container>>,
    pub(super) init_containers: Option<Vec<Container>>,
    pub(super) affinity: Option<Affinity>,
}

/// The decoded fields of a pod's affinity.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Affinity {
    pub(super) node_affinity: Option<NodeAffinity>,
}

/// The decoded fields of a pod's node affinity.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct NodeAffinity {
    #[serde(rename = "preferredDuringSchedulingIgnoredDuringExecution")]
    pub(super) preferred: Option<Box<RawValue>>,
}

/// The decoded fields of a pod's volume.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Volume {
    pub(super) name: String,
    pub(super) persistent_volume_claim: Option<core::PersistentVolumeClaimVolumeSource>,
    pub(super) ephemeral: Option<IgnoredAny>,
}

/// The decoded fields of a Node's status.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct NodeStatus {
    pub(super) conditions: Option<Vec<core::NodeCondition>>,
    pub(super) allocatable: Option<BTreeMap<String, Value>>,
}

/// The decoded fields of a container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Container {
    pub(super) name: Option<String>,
    pub(super) restart_policy: Option<String>,
    pub(super) resources: Option<core::ResourceRequirements>,
}

/// The decoded fields of a pod's status.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodStatus {
    pub(super) phase: Option<String>,
    pub(super) reason: Option<String>,
    pub(super) message: Option<String>,
    pub(super) nominated_node_name: Option<String>,
    pub(super) conditions: Option<Vec<core::PodCondition>>,
    pub(super) container_statuses: Option<Vec<ContainerStatus>>,
    pub(super) init_container_statuses: Option<Vec<ContainerStatus>>,
    pub(super) resource_claim_statuses: Option<Vec<core::PodResourceClaimStatus>>,
}

/// The decoded fields of a container's status.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerStatus {
    pub(super) name: String,
    pub(super) image: Option<String>,
    pub(super) restart_count: i32,
    pub(super) ready: Option<bool>,
    pub(super) state: Option<core::ContainerState>,
    pub(super) last_state: Option<core::ContainerState>,
    pub(super) allocated_resources_status: Option<Vec<core::ResourceStatus>>,
}

/// The decoded fields of a StatefulSet's spec.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StatefulSetSpec {
    pub(super) replicas: Option<i32>,
    pub(super) update_strategy: Option<apps::StatefulSetUpdateStrategy>,
    pub(super) volume_claim_templates: Option<Vec<Value>>,
    pub(super) persistent_volume_claim_retention_policy:
        Option<apps::StatefulSetPersistentVolumeClaimRetentionPolicy>,
    pub(super) selector: Option<LabelSelector>,
    pub(super) template: Option<RawTemplate>,
}

/// The decoded fields of a Deployment's spec.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct DeploymentSpec {
    pub(super) strategy: Option<Value>,
    pub(super) paused: Option<bool>,
    pub(super) replicas: Option<i32>,
    pub(super) selector: Option<LabelSelector>,
    pub(super) template: Option<RawTemplate>,
}

/// The decoded fields of a ReplicaSet's spec.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct ReplicaSetSpec {
    pub(super) replicas: Option<i32>,
}

/// An unparsed pod template. Only the templates of leader pods are cached.
#[derive(Clone, Debug, Deserialize)]
pub struct RawTemplate(Box<RawValue>);

impl RawTemplate {
    pub(super) fn pack(&self) -> Option<Packed> {
        Packed::transcode(&mut serde_json::Deserializer::from_str(self.0.get())).ok()
    }

    /// Parses only the annotations that the controllers read.
    pub(super) fn annotations(&self) -> CompactMap {
        #[derive(Deserialize)]
        struct TemplateHead {
            metadata: Option<TemplateMetadata>,
        }
        #[derive(Deserialize)]
        struct TemplateMetadata {
            annotations: Option<BTreeMap<String, String>>,
        }
        let template: Option<TemplateHead> = serde_json::from_str(self.0.get()).ok();
        let annotations = template.and_then(|template| template.metadata?.annotations);
        CompactMap::filtered(annotations.as_ref())
    }
}

impl<K: k8s_openapi::Resource, S, T> k8s_openapi::Resource for PartialObject<K, S, T> {
    const API_VERSION: &'static str = K::API_VERSION;
    const GROUP: &'static str = K::GROUP;
    const KIND: &'static str = K::KIND;
    const VERSION: &'static str = K::VERSION;
    const URL_PATH_SEGMENT: &'static str = K::URL_PATH_SEGMENT;
    type Scope = K::Scope;
}

impl<K: k8s_openapi::Resource, S, T> k8s_openapi::Metadata for PartialObject<K, S, T> {
    type Ty = ObjectMeta;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata.object_meta
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata.object_meta
    }
}
