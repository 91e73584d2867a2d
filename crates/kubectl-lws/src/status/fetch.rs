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

use super::report::Seen;
use super::roles::Roles;
use crate::cluster::{Cluster, Named};
use crate::objects;

/// Reads a LeaderWorkerSet and its related objects.
pub async fn set(cluster: &Cluster, name: &Named) -> Result<Seen> {
    let found = api::<LeaderWorkerSet>(cluster).get(&name.name).await;
    let found = found
        .map(objects::with_warning)
        .with_context(|| format!("cannot read {name}"))?;
    one(cluster, found, &around(cluster).await?).await
}

/// Reads a DisaggregatedSet and its LeaderWorkerSets.
pub async fn roles(cluster: &Cluster, name: &Named) -> Result<Roles> {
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
    let around = around(cluster).await?;
    let mut seen = Vec::new();
    for set in sets {
        seen.push(one(cluster, set, &around).await?);
    }
    Ok(Roles::of(&found, &around.events, &seen))
}

/// Lists the LeaderWorkerSets in the selected namespace or in all namespaces.
pub async fn all(cluster: &Cluster, everywhere: bool) -> Result<Vec<LeaderWorkerSet>> {
    let sets: Api<Lenient<LeaderWorkerSet>> = if everywhere {
        Api::all(cluster.client.clone())
    } else {
        api(cluster)
    };
    let found = objects::list(&sets, &ListParams::default()).await;
    found.context("cannot list LeaderWorkerSets")
}

/// Objects listed without a label selector, to detect name conflicts with foreign objects.
struct Around {
    stateful_sets: Vec<StatefulSet>,
    services: Vec<Service>,
    deployments: Vec<Deployment>,
    events: Vec<Event>,
    nodes: Vec<Node>,
}

async fn around(cluster: &Cluster) -> Result<Around> {
    let all = ListParams::default();
    let nodes: Api<Lenient<Node>> = Api::all(cluster.client.clone());
    Ok(Around {
        stateful_sets: objects::list(&api::<StatefulSet>(cluster), &all).await?,
        services: objects::list(&api::<Service>(cluster), &all).await?,
        deployments: objects::list(&api::<Deployment>(cluster), &all).await?,
        events: objects::list(&api::<Event>(cluster), &all).await?,
        // Many users cannot list nodes. The report then omits node problems.
        nodes: objects::list(&nodes, &all).await.unwrap_or_default(),
    })
}

async fn one(cluster: &Cluster, set: LeaderWorkerSet, around: &Around) -> Result<Seen> {
    let name = set.metadata.name.clone().unwrap_or_default();
    let selector = format!("{}={name}", label::NAME);
    let pods = objects::list(
        &api::<Pod>(cluster),
        &ListParams::default().labels(&selector),
    )
    .await?;
    Ok(Seen {
        pods: objects::members(&set, pods),
        stateful_sets: around.stateful_sets.clone(),
        deployment: around
            .deployments
            .iter()
            .find(|found| found.metadata.name.as_ref() == Some(&name))
            .cloned(),
        services: around.services.clone(),
        events: around.events.clone(),
        nodes: around.nodes.clone(),
        now: Timestamp::now(),
        set,
    })
}

fn api<K>(cluster: &Cluster) -> Api<Lenient<K>>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope>,
    K::DynamicType: Default,
{
    Api::namespaced(cluster.client.clone(), &cluster.namespace)
}
