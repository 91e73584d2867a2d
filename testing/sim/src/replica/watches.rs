//! Decodes watch events and LIST responses into cache updates.

use std::sync::Arc;

use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::scheduling::v1beta1 as scheduling;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use lws_cache::{Cache, Change, Triggers};
use lws_model::{ComputeDomain, Meta, VolcanoGroup, VolumeClaim, wire};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::apiserver::Kind;

/// Returns whether an object matches the label selector of the manager's watch.
pub(super) fn is_selected(kind: Kind, object: &Value) -> bool {
    match kind {
        Kind::StatefulSet
        | Kind::Deployment
        | Kind::ReplicaSet
        | Kind::Pod
        | Kind::PersistentVolumeClaim
        | Kind::ControllerRevision
        | Kind::Workload
        | Kind::PodGroup
        | Kind::VolcanoPodGroup => object["metadata"]["labels"].get(label::NAME).is_some(),
        _ => true,
    }
}

/// Converts a kind to that of `lws-model`, or returns `None` if no reconcile writes to it.
pub(super) fn writable_kind(kind: Kind) -> Option<lws_model::Kind> {
    use lws_model::Kind as Core;
    match kind {
        Kind::LeaderWorkerSet => Some(Core::LeaderWorkerSet),
        Kind::StatefulSet => Some(Core::StatefulSet),
        Kind::Deployment => Some(Core::Deployment),
        Kind::ReplicaSet => Some(Core::ReplicaSet),
        Kind::ControllerRevision => Some(Core::ControllerRevision),
        Kind::Service => Some(Core::Service),
        Kind::Pod => Some(Core::Pod),
        Kind::PodDisruptionBudget => Some(Core::PodDisruptionBudget),
        Kind::PersistentVolumeClaim => Some(Core::PersistentVolumeClaim),
        Kind::DisaggregatedSet => Some(Core::DisaggregatedSet),
        Kind::RoleScaler => Some(Core::RoleScaler),
        Kind::Workload => Some(Core::Workload),
        Kind::PodGroup => Some(Core::PodGroup),
        Kind::VolcanoPodGroup => Some(Core::VolcanoPodGroup),
        Kind::ComputeDomain => Some(Core::ComputeDomain),
        Kind::Node | Kind::Namespace | Kind::Lease => None,
    }
}

/// Applies a watch event, and returns the keys to reconcile.
pub fn apply(cache: &mut Cache, kind: Kind, object: &Value, is_deleted: bool) -> Triggers {
    let update = if is_deleted {
        Update::Deleted(object)
    } else {
        Update::Applied(object)
    };
    update.apply(cache, kind)
}

/// A watch event or a LIST response that has not been decoded yet.
pub(super) enum Update<'a> {
    Applied(&'a Value),
    Deleted(&'a Value),
    Relisted(&'a [Arc<Value>]),
}

impl Update<'_> {
    /// Updates the cache, and returns the keys to reconcile.
    pub(super) fn apply(self, cache: &mut Cache, kind: Kind) -> Triggers {
        match kind {
            Kind::LeaderWorkerSet => {
                cache.apply_leader_worker_sets(self.map(decode::<LeaderWorkerSet, _>))
            }
            Kind::StatefulSet => {
                cache.apply_stateful_sets(self.map(decode::<wire::WireStatefulSet, _>))
            }
            Kind::Deployment => {
                cache.apply_deployments(self.map(decode::<wire::WireDeployment, _>))
            }
            Kind::ReplicaSet => {
                cache.apply_replica_sets(self.map(decode::<wire::WireReplicaSet, _>))
            }
            Kind::ControllerRevision => {
                cache.apply_revisions(self.map(decode::<apps::ControllerRevision, _>))
            }
            Kind::Service => cache.apply_services(self.map(decode::<core::Service, _>)),
            Kind::PodDisruptionBudget => {
                cache.apply_pdbs(self.map(decode::<PodDisruptionBudget, _>))
            }
            Kind::Pod => cache.apply_pods(self.map(decode::<wire::WirePod, _>)),
            Kind::DisaggregatedSet => {
                cache.apply_disaggregated_sets(self.map(decode::<DisaggregatedSet, _>))
            }
            Kind::RoleScaler => {
                cache.apply_scalers(self.map(decode::<DisaggregatedSetRoleScaler, _>))
            }
            Kind::Workload => cache.apply_workloads(self.map(decode::<scheduling::Workload, _>)),
            Kind::PodGroup => cache.apply_pod_groups(self.map(decode::<scheduling::PodGroup, _>)),
            Kind::VolcanoPodGroup => cache.apply_volcano_groups(self.map(|object| {
                let spec = serde_json::from_value(object["spec"].clone()).unwrap_or_default();
                VolcanoGroup::new(&metadata(object), &spec)
            })),
            Kind::Node => cache.apply_nodes(self.map(decode::<wire::WireNode, _>)),
            Kind::PersistentVolumeClaim => {
                cache.apply_claims(self.map(|o| VolumeClaim::new(&metadata(o))))
            }
            Kind::Namespace => cache.apply_namespaces(self.map(|o| Meta::filtered(&metadata(o)))),
            Kind::ComputeDomain => {
                cache.apply_compute_domains(self.map(|o| ComputeDomain::new(&metadata(o))))
            }
            Kind::Lease => Triggers::default(),
        }
    }

    fn map<T>(self, decode: impl Fn(&Value) -> T) -> Change<T> {
        match self {
            Self::Applied(object) => Change::Applied(decode(object)),
            Self::Deleted(object) => Change::Deleted(decode(object)),
            Self::Relisted(all) => Change::relisted(all.iter().map(|o| decode(o)).collect()),
        }
    }
}

/// Decodes an object as `K`, and converts it to the type that the cache stores. The types in
/// [`wire`] decode only the fields that the controllers read.
fn decode<K: DeserializeOwned + Into<T>, T>(object: &Value) -> T {
    let decoded = K::deserialize(object).unwrap_or_else(|error| panic!("{error}: {object}"));
    decoded.into()
}

fn metadata(object: &Value) -> ObjectMeta {
    decode::<ObjectMeta, _>(&object["metadata"])
}
