//! Reads the objects for a status report.

use anyhow::{Context, Result};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{Event, Node, Pod, Service};
use kube::api::{Api, ListParams};
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{ds_label, label};
use lws_core::model::decode::Lenient;

use super::report::Snapshot;
use super::roles::DsReport;
use crate::cluster::{Cluster, ObjectName};
use crate::objects;

/// Reads a LeaderWorkerSet and its related objects.
pub async fn lws(cluster: &Cluster, name: &ObjectName) -> Result<Snapshot> {
    let found = api::<LeaderWorkerSet>(cluster).get(&name.name).await;
    let found = found
        .map(objects::with_warning)
        .with_context(|| format!("cannot read {name}"))?;
    fetch_snapshot(cluster, found, &list_related(cluster).await?).await
}

/// Reads a DisaggregatedSet and its LeaderWorkerSets.
pub async fn roles(cluster: &Cluster, name: &ObjectName) -> Result<DsReport> {
    let found = api::<DisaggregatedSet>(cluster).get(&name.name).await;
    let found = found
        .map(objects::with_warning)
        .with_context(|| format!("cannot read {name}"))?;
    let selector = format!("{}={}", ds_label::NAME, name.name);
    let sets = objects::list(
        &api::<LeaderWorkerSet>(cluster),
        &ListParams::default().labels(&selector),
    )
    .await?;
    let related = list_related(cluster).await?;
    let mut snapshot = Vec::new();
    for object in sets {
        snapshot.push(fetch_snapshot(cluster, object, &related).await?);
    }
    Ok(DsReport::new(&found, &related.events, &snapshot))
}

/// Lists the LeaderWorkerSets in the selected namespace or in all namespaces.
pub async fn all(cluster: &Cluster, all_namespaces: bool) -> Result<Vec<LeaderWorkerSet>> {
    let sets: Api<Lenient<LeaderWorkerSet>> = if all_namespaces {
        Api::all(cluster.client.clone())
    } else {
        api(cluster)
    };
    let found = objects::list(&sets, &ListParams::default()).await;
    found.context("cannot list LeaderWorkerSets")
}

/// Objects listed without a label selector, to detect name conflicts with foreign objects.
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
        stateful_sets: objects::list(&api::<StatefulSet>(cluster), &all).await?,
        services: objects::list(&api::<Service>(cluster), &all).await?,
        deployments: objects::list(&api::<Deployment>(cluster), &all).await?,
        events: objects::list(&api::<Event>(cluster), &all).await?,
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
    let pods = objects::list(
        &api::<Pod>(cluster),
        &ListParams::default().labels(&selector),
    )
    .await?;
    Ok(Snapshot {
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

fn api<K>(cluster: &Cluster) -> Api<Lenient<K>>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope>,
    K::DynamicType: Default,
{
    Api::namespaced(cluster.client.clone(), &cluster.namespace)
}
