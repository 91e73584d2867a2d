//! Decoding of objects, and their delivery to a cache.

use std::sync::Arc;

use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::api::scheduling::v1beta1 as scheduling;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Builder;
use crate::cache::{Cache, Change, Triggers};
use crate::model::{
    ComputeDomain, Deployment, Ds, Kind, Lws, Node, Pdb, Pod, PodGroup, ReplicaSet, Revision,
    RoleScaler, Service, StatefulSet, VolcanoGroup, VolumeClaim, Workload, wire,
};

/// Watch events for any kind. Each method returns the keys that the event enqueues.
pub(crate) trait CacheExt {
    /// Adds or modifies an object.
    fn put(&mut self, object: impl IntoCached) -> Triggers;

    /// Deletes an object whose last state is `object`.
    fn delete(&mut self, object: impl IntoCached) -> Triggers;

    /// Replaces all objects of a kind.
    fn relist<O: IntoCached>(&mut self, objects: impl IntoIterator<Item = O>) -> Triggers;

    /// Adds or modifies an object whose kind is known only at run time.
    fn put_json(&mut self, kind: Kind, object: Value) -> Triggers;

    /// Deletes an object whose kind is known only at run time.
    fn delete_json(&mut self, kind: Kind, object: Value) -> Triggers;
}

impl CacheExt for Cache {
    fn put(&mut self, object: impl IntoCached) -> Triggers {
        Cached::deliver(applied(object), self)
    }

    fn delete(&mut self, object: impl IntoCached) -> Triggers {
        Cached::deliver(deleted(object), self)
    }

    fn relist<O: IntoCached>(&mut self, objects: impl IntoIterator<Item = O>) -> Triggers {
        Cached::deliver(relisted(objects), self)
    }

    fn put_json(&mut self, kind: Kind, object: Value) -> Triggers {
        deliver_json(kind, Change::Applied(object), self)
    }

    fn delete_json(&mut self, kind: Kind, object: Value) -> Triggers {
        deliver_json(kind, Change::Deleted(object), self)
    }
}

/// Returns the event of [`CacheExt::put`], for a table of cases.
pub(crate) fn applied<O: IntoCached>(object: O) -> Change<O::Object> {
    Change::Applied(object.into_cached())
}

/// Returns the event of [`CacheExt::delete`], for a table of cases.
pub(crate) fn deleted<O: IntoCached>(object: O) -> Change<O::Object> {
    Change::Deleted(object.into_cached())
}

/// Returns the event of [`CacheExt::relist`], for a table of cases.
pub(crate) fn relisted<O: IntoCached>(objects: impl IntoIterator<Item = O>) -> Change<O::Object> {
    Change::relisted(objects.into_iter().map(O::into_cached).collect())
}

/// Decodes an object as a watch does.
pub(crate) fn decode<T: Cached>(object: Value) -> T {
    T::decode(object)
}

/// The cached form of a kind.
pub(crate) trait Cached: Clone {
    /// `None` for a ReplicaSet, which is never the target of a request.
    const KIND: Option<Kind>;

    fn decode(object: Value) -> Self;

    fn deliver(change: Change<Self>, cache: &mut Cache) -> Triggers;
}

/// A cached object, a shared one, or the builder of one.
pub(crate) trait IntoCached {
    type Object: Cached;

    fn into_cached(self) -> Self::Object;
}

impl<T: Cached> IntoCached for Builder<T> {
    type Object = T;

    fn into_cached(self) -> T {
        self.build()
    }
}

impl<T: Cached> IntoCached for &Arc<T> {
    type Object = T;

    fn into_cached(self) -> T {
        T::clone(self)
    }
}

macro_rules! impl_cached {
    ($($cached:ident: $kind:expr, $decode:expr, $apply:ident;)*) => {$(
        impl Cached for $cached {
            const KIND: Option<Kind> = $kind;

            fn decode(object: Value) -> Self {
                $decode(object)
            }

            fn deliver(change: Change<Self>, cache: &mut Cache) -> Triggers {
                cache.$apply(change)
            }
        }

        impl IntoCached for $cached {
            type Object = Self;

            fn into_cached(self) -> Self {
                self
            }
        }
    )*};
}

impl_cached! {
    Lws: Some(Kind::LeaderWorkerSet), via::<LeaderWorkerSet, _>, apply_leader_worker_sets;
    Ds: Some(Kind::DisaggregatedSet), via::<DisaggregatedSet, _>, apply_disaggregated_sets;
    RoleScaler: Some(Kind::RoleScaler), via::<DisaggregatedSetRoleScaler, _>, apply_scalers;
    Pod: Some(Kind::Pod), via::<wire::WirePod, _>, apply_pods;
    StatefulSet: Some(Kind::StatefulSet), via::<wire::WireStatefulSet, _>, apply_stateful_sets;
    Deployment: Some(Kind::Deployment), via::<wire::WireDeployment, _>, apply_deployments;
    ReplicaSet: Some(Kind::ReplicaSet), via::<wire::WireReplicaSet, _>, apply_replica_sets;
    Revision: Some(Kind::ControllerRevision), via::<apps::ControllerRevision, _>, apply_revisions;
    Service: Some(Kind::Service), via::<core::Service, _>, apply_services;
    Node: Some(Kind::Node), via::<wire::WireNode, _>, apply_nodes;
    Pdb: Some(Kind::PodDisruptionBudget), via::<PodDisruptionBudget, _>, apply_pdbs;
    Workload: Some(Kind::Workload), via::<scheduling::Workload, _>, apply_workloads;
    PodGroup: Some(Kind::PodGroup), via::<scheduling::PodGroup, _>, apply_pod_groups;
    VolcanoGroup: Some(Kind::VolcanoPodGroup), decode_volcano_group, apply_volcano_groups;
    VolumeClaim: Some(Kind::PersistentVolumeClaim), decode_claim, apply_claims;
    ComputeDomain: Some(Kind::ComputeDomain), decode_compute_domain, apply_compute_domains;
}

fn via<Api: DeserializeOwned + Into<T>, T>(object: Value) -> T {
    serde_json::from_value::<Api>(object).unwrap().into()
}

fn decode_volcano_group(object: Value) -> VolcanoGroup {
    let spec = serde_json::from_value(object["spec"].clone()).unwrap_or_default();
    VolcanoGroup::new(&metadata_of(object), &spec)
}

fn decode_claim(object: Value) -> VolumeClaim {
    VolumeClaim::new(&metadata_of(object))
}

fn decode_compute_domain(object: Value) -> ComputeDomain {
    ComputeDomain::new(&metadata_of(object))
}

fn metadata_of(mut object: Value) -> ObjectMeta {
    serde_json::from_value(object["metadata"].take()).unwrap()
}

fn deliver_json(kind: Kind, change: Change<Value>, cache: &mut Cache) -> Triggers {
    let deliver = match kind {
        Kind::LeaderWorkerSet => deliver_as::<Lws>,
        Kind::DisaggregatedSet => deliver_as::<Ds>,
        Kind::RoleScaler => deliver_as::<RoleScaler>,
        Kind::Pod => deliver_as::<Pod>,
        Kind::StatefulSet => deliver_as::<StatefulSet>,
        Kind::Deployment => deliver_as::<Deployment>,
        Kind::ReplicaSet => deliver_as::<ReplicaSet>,
        Kind::ControllerRevision => deliver_as::<Revision>,
        Kind::Service => deliver_as::<Service>,
        Kind::Node => deliver_as::<Node>,
        Kind::PodDisruptionBudget => deliver_as::<Pdb>,
        Kind::Workload => deliver_as::<Workload>,
        Kind::PodGroup => deliver_as::<PodGroup>,
        Kind::VolcanoPodGroup => deliver_as::<VolcanoGroup>,
        Kind::PersistentVolumeClaim => deliver_as::<VolumeClaim>,
        Kind::ComputeDomain => deliver_as::<ComputeDomain>,
    };
    deliver(change, cache)
}

fn deliver_as<T: Cached>(change: Change<Value>, cache: &mut Cache) -> Triggers {
    let change = match change {
        Change::Applied(object) => Change::Applied(T::decode(object)),
        Change::Deleted(object) => Change::Deleted(T::decode(object)),
        Change::Relisted(_) => unreachable!("only single objects are delivered as JSON"),
    };
    T::deliver(change, cache)
}
