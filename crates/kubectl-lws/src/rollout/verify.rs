//! Compares a status that reports a complete rollout with the pods.
//!
//! While the manager is down, the status keeps its last value however many groups fail.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::label;
use lws_core::model::membership::retain_members;
use lws_core::model::{Lws, Pod, wire};

use crate::cluster::{Cluster, Kind};
use crate::names::ObjectName;
use crate::output;

/// Describes how the pods fall short of the desired groups, if they do.
pub(super) async fn shortfall(cluster: &Cluster, name: &ObjectName) -> Result<Option<String>> {
    match compare(cluster, name).await {
        Err(kube::Error::Api(status)) if status.code == 403 => {
            output::print_stderr(&format!(
                "warning: cannot check the status against the pods: {}",
                status.message
            ));
            Ok(None)
        }
        result => result.with_context(|| format!("cannot read the pods of {name}")),
    }
}

async fn compare(cluster: &Cluster, name: &ObjectName) -> kube::Result<Option<String>> {
    let selector = name.selector();
    let api = cluster.api::<LeaderWorkerSet>();
    let sets = match name.kind {
        Kind::LeaderWorkerSet => vec![api.get(&name.name).await?.object],
        Kind::DisaggregatedSet => cluster.list(&selector).await?,
    };
    let pods = cluster.list::<wire::Pod>(&selector).await?;
    let pods: Vec<Pod> = pods.into_iter().map(Pod::from).collect();
    let mut sets = sets
        .iter()
        .filter(|object| object.metadata.deletion_timestamp.is_none());
    Ok(sets.find_map(|object| {
        let name = object.metadata.name.as_deref()?;
        let desired = usize::try_from(object.spec.replicas()).ok()?;
        let ready = ready_groups(&object.clone().into(), &pods);
        (ready < desired).then(|| format!("only {ready} of {desired} groups of {name} are ready"))
    }))
}

fn ready_groups(lws: &Lws, pods: &[Pod]) -> usize {
    let mut pods: Vec<_> = pods
        .iter()
        .filter(|pod| *pod.meta.label(label::NAME) == *lws.key().name)
        .collect();
    retain_members(lws, &mut pods, |pod| pod.meta.clone());
    let mut groups: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    for pod in pods {
        if pod.is_running_and_ready() && !pod.meta.is_terminating() {
            groups
                .entry(pod.meta.label(label::GROUP_INDEX))
                .or_default()
                .push(pod);
        }
    }
    let complete = groups.values().filter(|ready| {
        let count = u32::try_from(ready.len()).unwrap_or(u32::MAX);
        ready
            .iter()
            .any(|pod| pod.is_leader() && pod.group_size().unwrap_or(1) <= count)
    });
    complete.count()
}
