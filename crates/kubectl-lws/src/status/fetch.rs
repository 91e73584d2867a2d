//! Reads the objects for a status report.

use std::fmt::Debug;

use anyhow::{Context, Result};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{ControllerRevision, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{Event, Node, Pod, Service};
use kube::api::{Api, ListParams, ObjectMeta};
use kube::core::NamespaceResourceScope;
use kube::{Resource, ResourceExt};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSet};
use lws_api::names::{label, role};
use lws_core::model::decode::Lenient;
use serde::de::DeserializeOwned;

use super::replacements;
use super::report::report;
use super::roles::DsReport;
use super::snapshot::Snapshot;
use crate::cluster::{Cluster, Kind};
use crate::names::{ObjectName, if_accessible};
use crate::objects;

/// Reads a LeaderWorkerSet and its related objects.
pub async fn lws(cluster: &Cluster, name: &ObjectName) -> Result<Snapshot> {
    let found = cluster
        .api::<LeaderWorkerSet>()
        .get(&name.name)
        .await
        .map(objects::with_warning)
        .with_context(|| format!("cannot read {name}"))?;
    fetch_snapshot(cluster, found, &list_related(cluster).await?).await
}

/// Reads a DisaggregatedSet and its LeaderWorkerSets.
pub async fn roles(cluster: &Cluster, name: &ObjectName) -> Result<DsReport> {
    let found = cluster
        .api::<DisaggregatedSet>()
        .get(&name.name)
        .await
        .map(objects::with_warning)
        .with_context(|| format!("cannot read {name}"))?;
    let children = cluster.list::<LeaderWorkerSet>(&name.selector()).await?;
    let related = list_related(cluster).await?;
    // Build the reports one at a time, because each snapshot holds a copy of all nodes and events.
    let mut sets = Vec::new();
    for object in children {
        sets.push(report(&fetch_snapshot(cluster, object, &related).await?));
    }
    let now = Timestamp::now();
    Ok(DsReport::new(&found, &related.events, sets, now))
}

/// Returns the API of a kind for the selected namespace or for all namespaces.
pub fn set_api<K>(cluster: &Cluster, all_namespaces: bool) -> Api<Lenient<K>>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    if all_namespaces {
        Api::all(cluster.client.clone())
    } else {
        cluster.api()
    }
}

/// Returns whether the CRD of DisaggregatedSets exists and the user may list them. Warns if not.
pub async fn can_list_disaggregated_sets(cluster: &Cluster, all_namespaces: bool) -> Result<bool> {
    let api = set_api::<DisaggregatedSet>(cluster, all_namespaces);
    let listed = api.list(&ListParams::default().limit(1)).await;
    Ok(if_accessible(Kind::DisaggregatedSet, listed)?.is_some())
}

/// Lists the DisaggregatedSets that match `selector`.
pub async fn disaggregated_sets(
    cluster: &Cluster,
    all_namespaces: bool,
    selector: &str,
) -> Result<Vec<DisaggregatedSet>> {
    let api = set_api(cluster, all_namespaces);
    let found = objects::list(&api, &ListParams::default().labels(selector)).await;
    found.context("cannot list DisaggregatedSets")
}

/// Lists the LeaderWorkerSets that match `selector`, or are children of one of the `parents`.
pub async fn leader_worker_sets(
    cluster: &Cluster,
    all_namespaces: bool,
    selector: &str,
    parents: &[DisaggregatedSet],
) -> Result<Vec<LeaderWorkerSet>> {
    let list = async |api, selector: &str| {
        let found = objects::list(&api, &ListParams::default().labels(selector)).await;
        found.context("cannot list LeaderWorkerSets")
    };
    let mut sets: Vec<LeaderWorkerSet> = list(set_api(cluster, all_namespaces), selector).await?;
    if selector.is_empty() {
        return Ok(sets);
    }
    for ds in parents {
        let api = Api::namespaced(cluster.client.clone(), &ds.namespace().unwrap_or_default());
        let name = ObjectName::new(Kind::DisaggregatedSet, &ds.name_any());
        sets.extend(list(api, &name.selector()).await?);
    }
    sets.sort_by_key(|lws| (lws.namespace(), lws.name_any()));
    sets.dedup_by_key(|lws| lws.uid());
    Ok(sets)
}

/// Lists the metadata of the leader StatefulSets and Deployments, but only of a kind that one of
/// the `sets` with the condition `SurgeEviction` uses. Omits a kind that cannot be listed.
pub async fn leader_workloads(
    cluster: &Cluster,
    all_namespaces: bool,
    sets: &[LeaderWorkerSet],
) -> Vec<ObjectMeta> {
    let is_needed = |identity| {
        let mut affected = sets
            .iter()
            .filter(|it| replacements::condition(it).is_some());
        affected.any(|set| set.spec.group_identity() == identity)
    };
    let mut workloads = Vec::new();
    if is_needed(GroupIdentity::Ordinal) {
        workloads.extend(leader_metadata::<StatefulSet>(cluster, all_namespaces).await);
    }
    if is_needed(GroupIdentity::Hash) {
        workloads.extend(leader_metadata::<Deployment>(cluster, all_namespaces).await);
    }
    workloads
}

async fn leader_metadata<K>(cluster: &Cluster, all_namespaces: bool) -> Vec<ObjectMeta>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned,
{
    let selector = format!("{},{}={}", label::NAME, label::ROLE, role::LEADER);
    let api = set_api::<K>(cluster, all_namespaces);
    let listed = api
        .list_metadata(&ListParams::default().labels(&selector))
        .await;
    Vec::from_iter(listed.into_iter().flatten().map(|it| it.metadata))
}

/// Objects listed without a label selector, to detect name conflicts with objects of other owners.
struct RelatedObjects {
    stateful_sets: Vec<StatefulSet>,
    services: Vec<Service>,
    deployments: Vec<Deployment>,
    events: Vec<Event>,
    nodes: Vec<Node>,
}

async fn list_related(cluster: &Cluster) -> Result<RelatedObjects> {
    let all = ListParams::default();
    let nodes: Api<Lenient<Node>> = Api::all(cluster.client.clone());
    Ok(RelatedObjects {
        stateful_sets: objects::list(&cluster.api::<StatefulSet>(), &all).await?,
        services: objects::list(&cluster.api::<Service>(), &all).await?,
        deployments: objects::list(&cluster.api::<Deployment>(), &all).await?,
        events: objects::list(&cluster.api::<Event>(), &all).await?,
        // Many users cannot list nodes. The report then omits node problems.
        nodes: objects::list(&nodes, &all).await.unwrap_or_default(),
    })
}

async fn fetch_snapshot(
    cluster: &Cluster,
    object: LeaderWorkerSet,
    related: &RelatedObjects,
) -> Result<Snapshot> {
    let name = object.metadata.name.clone().unwrap_or_default();
    let selector = format!("{}={name}", label::NAME);
    let pods = cluster.list::<Pod>(&selector).await?;
    let revisions = cluster.list::<ControllerRevision>(&selector).await;
    Ok(Snapshot {
        revisions: revisions.unwrap_or_default(),
        pods: objects::members(&object, pods),
        stateful_sets: related.stateful_sets.clone(),
        deployment: related
            .deployments
            .iter()
            .find(|found| found.metadata.name.as_ref() == Some(&name))
            .cloned(),
        services: related.services.clone(),
        events: related.events.clone(),
        nodes: related.nodes.clone(),
        now: Timestamp::now(),
        lws: object,
    })
}
