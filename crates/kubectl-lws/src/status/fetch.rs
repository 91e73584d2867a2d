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
use lws_api::leaderworkerset::{GroupIdentity, LeaderWorkerSet, LeaderWorkerSetSpec};
use lws_api::names::{label, role};
use lws_model::decode::Lenient;
use serde::de::DeserializeOwned;

use super::replacements;
use super::report::{Report, report};
use super::roles::DsReport;
use super::snapshot::Snapshot;
use crate::cluster::{Cluster, Kind};
use crate::names::{ObjectName, if_accessible};
use crate::objects;

/// Makes the reports on named sets. It lists the objects that they share only once, and without a
/// label selector, to detect name conflicts with objects of other owners.
pub struct Reader<'a> {
    cluster: &'a Cluster,
    deployments: Vec<Deployment>,
    /// The shared objects, and the own objects of the set that was read last.
    snapshot: Snapshot,
}

impl<'a> Reader<'a> {
    pub async fn new(cluster: &'a Cluster, cluster_flags: String) -> Result<Self> {
        let all = ListParams::default();
        let nodes: Api<Lenient<Node>> = Api::all(cluster.client.clone());
        let snapshot = Snapshot {
            lws: LeaderWorkerSet::new("", LeaderWorkerSetSpec::default()),
            pods: Vec::new(),
            deployment: None,
            revisions: Vec::new(),
            stateful_sets: objects::list(&cluster.api::<StatefulSet>(), &all).await?,
            services: objects::list(&cluster.api::<Service>(), &all).await?,
            events: objects::list(&cluster.api::<Event>(), &all).await?,
            // Many users cannot list nodes. The report then omits node problems.
            nodes: objects::list(&nodes, &all).await.unwrap_or_default(),
            now: Timestamp::now(),
            cluster_flags,
        };
        Ok(Self {
            cluster,
            deployments: objects::list(&cluster.api::<Deployment>(), &all).await?,
            snapshot,
        })
    }

    /// Returns the arguments with which a printed command selects a set.
    pub fn target(&self, name: &ObjectName) -> String {
        name.to_args(&self.cluster.namespace) + &self.snapshot.cluster_flags
    }

    /// Reports on a LeaderWorkerSet.
    pub async fn lws(&mut self, name: &ObjectName) -> Result<Report> {
        let found = self.cluster.api::<LeaderWorkerSet>().get(&name.name).await;
        let found = found.with_context(|| format!("cannot read {name}"))?;
        self.report(objects::with_warning(found)).await
    }

    /// Reports on a DisaggregatedSet and its LeaderWorkerSets.
    pub async fn roles(&mut self, name: &ObjectName) -> Result<DsReport> {
        let found = self.cluster.api::<DisaggregatedSet>().get(&name.name).await;
        let found = objects::with_warning(found.with_context(|| format!("cannot read {name}"))?);
        let mut sets = Vec::new();
        for child in self.cluster.list(&name.selector()).await? {
            sets.push(self.report(child).await?);
        }
        Ok(DsReport::new(
            &found,
            &self.snapshot.events,
            sets,
            Timestamp::now(),
        ))
    }

    async fn report(&mut self, lws: LeaderWorkerSet) -> Result<Report> {
        let selector = format!("{}={}", label::NAME, lws.name_any());
        let pods = self.cluster.list::<Pod>(&selector).await?;
        let revisions = self.cluster.list::<ControllerRevision>(&selector).await;
        let mut deployments = self.deployments.iter();
        let deployment = deployments.find(|it| it.metadata.name == lws.metadata.name);
        self.snapshot.deployment = deployment.cloned();
        self.snapshot.revisions = revisions.unwrap_or_default();
        self.snapshot.pods = objects::members(&lws, pods);
        self.snapshot.now = Timestamp::now();
        self.snapshot.lws = lws;
        Ok(report(&self.snapshot))
    }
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
