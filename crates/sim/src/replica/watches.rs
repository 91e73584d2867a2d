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
use lws_core::cache::{Cache, Change, Triggers};
use lws_core::model::{Meta, Node, VolcanoGroup, VolumeClaim, wire};
use serde::Deserialize;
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
        | Kind::Service
        | Kind::ControllerRevision
        | Kind::Workload
        | Kind::PodGroup
        | Kind::VolcanoPodGroup => object["metadata"]["labels"].get(label::NAME).is_some(),
        _ => true,
    }
}

pub(super) fn writable_kind(kind: Kind) -> Option<lws_core::model::Kind> {
    use lws_core::model::Kind as Core;
    match kind {
        Kind::LeaderWorkerSet => Some(Core::LeaderWorkerSet),
        Kind::StatefulSet => Some(Core::StatefulSet),
        Kind::Deployment => Some(Core::Deployment),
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
        Kind::ReplicaSet | Kind::Node | Kind::Namespace | Kind::Lease => None,
    }
}

fn typed<T: for<'a> Deserialize<'a>>(object: &Value) -> T {
    T::deserialize(object).unwrap_or_else(|error| panic!("{error}: {object}"))
}

fn node(object: &Value) -> Node {
    typed::<wire::Node>(object).into()
}

fn claim(object: &Value) -> VolumeClaim {
    VolumeClaim::new(&typed::<ObjectMeta>(&object["metadata"]))
}

fn namespace(object: &Value) -> Meta {
    Meta::filtered(&typed::<ObjectMeta>(&object["metadata"]))
}

fn volcano_group(object: &Value) -> VolcanoGroup {
    VolcanoGroup::new(&typed::<ObjectMeta>(&object["metadata"]))
}

fn change<T>(object: T, is_deleted: bool) -> Change<T> {
    if is_deleted {
        Change::Deleted(object)
    } else {
        Change::Applied(object)
    }
}

pub fn apply(cache: &mut Cache, kind: Kind, object: &Value, is_deleted: bool) -> Triggers {
    match kind {
        Kind::LeaderWorkerSet => cache
            .apply_leader_worker_sets(change(typed::<LeaderWorkerSet>(object).into(), is_deleted)),
        Kind::StatefulSet => cache.apply_stateful_sets(change(
            typed::<wire::StatefulSet>(object).into(),
            is_deleted,
        )),
        Kind::Deployment => {
            cache.apply_deployments(change(typed::<wire::Deployment>(object).into(), is_deleted))
        }
        Kind::ReplicaSet => {
            cache.apply_replica_sets(change(typed::<wire::ReplicaSet>(object).into(), is_deleted))
        }
        Kind::ControllerRevision => cache.apply_revisions(change(
            typed::<apps::ControllerRevision>(object).into(),
            is_deleted,
        )),
        Kind::Service => {
            cache.apply_services(change(typed::<core::Service>(object).into(), is_deleted))
        }
        Kind::PodDisruptionBudget => cache.apply_pdbs(change(
            typed::<PodDisruptionBudget>(object).into(),
            is_deleted,
        )),
        Kind::Pod => cache.apply_pods(change(typed::<wire::Pod>(object).into(), is_deleted)),
        Kind::DisaggregatedSet => cache
            .apply_disaggregated_sets(change(typed::<DisaggregatedSet>(object).into(), is_deleted)),
        Kind::RoleScaler => cache.apply_scalers(change(
            typed::<DisaggregatedSetRoleScaler>(object).into(),
            is_deleted,
        )),
        Kind::Workload => cache.apply_workloads(change(
            typed::<scheduling::Workload>(object).into(),
            is_deleted,
        )),
        Kind::PodGroup => cache.apply_pod_groups(change(
            typed::<scheduling::PodGroup>(object).into(),
            is_deleted,
        )),
        Kind::VolcanoPodGroup => {
            cache.apply_volcano_groups(change(volcano_group(object), is_deleted))
        }
        Kind::Node => cache.apply_nodes(change(node(object), is_deleted)),
        Kind::PersistentVolumeClaim => cache.apply_claims(change(claim(object), is_deleted)),
        Kind::Namespace => cache.apply_namespaces(change(namespace(object), is_deleted)),
        Kind::Lease => Triggers::default(),
    }
}

pub(super) fn relist(cache: &mut Cache, kind: Kind, objects: &[Arc<Value>]) -> Triggers {
    let all = || objects.iter();
    match kind {
        Kind::LeaderWorkerSet => cache.apply_leader_worker_sets(Change::relisted(
            all().map(|o| typed::<LeaderWorkerSet>(o).into()).collect(),
        )),
        Kind::StatefulSet => cache.apply_stateful_sets(Change::relisted(
            all()
                .map(|o| typed::<wire::StatefulSet>(o).into())
                .collect(),
        )),
        Kind::Deployment => cache.apply_deployments(Change::relisted(
            all().map(|o| typed::<wire::Deployment>(o).into()).collect(),
        )),
        Kind::ReplicaSet => cache.apply_replica_sets(Change::relisted(
            all().map(|o| typed::<wire::ReplicaSet>(o).into()).collect(),
        )),
        Kind::ControllerRevision => cache.apply_revisions(Change::relisted(
            all()
                .map(|o| typed::<apps::ControllerRevision>(o).into())
                .collect(),
        )),
        Kind::Service => cache.apply_services(Change::relisted(
            all().map(|o| typed::<core::Service>(o).into()).collect(),
        )),
        Kind::PodDisruptionBudget => cache.apply_pdbs(Change::relisted(
            all()
                .map(|o| typed::<PodDisruptionBudget>(o).into())
                .collect(),
        )),
        Kind::Pod => cache.apply_pods(Change::relisted(
            all().map(|o| typed::<wire::Pod>(o).into()).collect(),
        )),
        Kind::DisaggregatedSet => cache.apply_disaggregated_sets(Change::relisted(
            all().map(|o| typed::<DisaggregatedSet>(o).into()).collect(),
        )),
        Kind::RoleScaler => cache.apply_scalers(Change::relisted(
            all()
                .map(|o| typed::<DisaggregatedSetRoleScaler>(o).into())
                .collect(),
        )),
        Kind::Workload => cache.apply_workloads(Change::relisted(
            all()
                .map(|o| typed::<scheduling::Workload>(o).into())
                .collect(),
        )),
        Kind::PodGroup => cache.apply_pod_groups(Change::relisted(
            all()
                .map(|o| typed::<scheduling::PodGroup>(o).into())
                .collect(),
        )),
        Kind::VolcanoPodGroup => {
            cache.apply_volcano_groups(Change::relisted(all().map(|o| volcano_group(o)).collect()))
        }
        Kind::Node => cache.apply_nodes(Change::relisted(all().map(|o| node(o)).collect())),
        Kind::PersistentVolumeClaim => {
            cache.apply_claims(Change::relisted(all().map(|o| claim(o)).collect()))
        }
        Kind::Namespace => {
            cache.apply_namespaces(Change::relisted(all().map(|o| namespace(o)).collect()))
        }
        Kind::Lease => Triggers::default(),
    }
}
