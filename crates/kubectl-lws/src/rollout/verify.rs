//! Checks that the pods are really ready when the status reports a complete rollout.
//!
//! While the controller manager is down, the status keeps its last value even if groups fail.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use kube::ResourceExt;
use lws_api::disaggregatedset::DisaggregatedSet;
use lws_api::leaderworkerset::LeaderWorkerSet;
use lws_api::names::{ds_label, label};
use lws_api::rolescaler::DisaggregatedSetRoleScaler;
use lws_model::membership::retain_members;
use lws_model::{Health, IgnoredContainers, Lws, Pod, wire};

use crate::cluster::{Cluster, Kind};
use crate::names::ObjectName;
use crate::output;

/// A LeaderWorkerSet of a DisaggregatedSet.
struct Child {
    lws: Lws,
    ready_groups: usize,
}

/// Returns a message if the pods form fewer ready groups than desired, or if a role has not yet
/// been scaled to its scaler's `replicas`.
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
    let pods = cluster.list::<wire::WirePod>(&selector).await?;
    let pods: Vec<Pod> = pods.into_iter().map(Pod::from).collect();
    if name.kind == Kind::LeaderWorkerSet {
        let lws = cluster.api::<LeaderWorkerSet>().get(&name.name).await?;
        let lws = Lws::from(lws.object);
        if lws.meta.is_terminating() {
            return Ok(None);
        }
        return Ok(lws_shortfall(&lws, ready_groups(&lws, &pods)));
    }
    let children = cluster.list::<LeaderWorkerSet>(&selector).await?;
    let children: Vec<Child> = children
        .into_iter()
        .map(Lws::from)
        .filter(|lws| !lws.meta.is_terminating())
        .map(|lws| Child {
            ready_groups: ready_groups(&lws, &pods),
            lws,
        })
        .collect();
    let ds = cluster.api::<DisaggregatedSet>().get(&name.name).await?;
    let shortfall = children
        .iter()
        .find_map(|child| lws_shortfall(&child.lws, child.ready_groups))
        .or_else(|| role_shortfall(&ds.object, &children));
    if shortfall.is_some() {
        return Ok(shortfall);
    }
    // A role with `scaling.mode: External` is resized through a separate object, so the status of
    // the DisaggregatedSet can be outdated although its `observedGeneration` is current.
    let scalers: Vec<DisaggregatedSetRoleScaler> = cluster.list(&selector).await?;
    Ok(scalers.iter().find_map(unapplied_scale))
}

/// Returns a message if a role has more or fewer groups than its scaler's `spec.replicas`.
fn unapplied_scale(scaler: &DisaggregatedSetRoleScaler) -> Option<String> {
    let (existing, desired) = (scaler.status.as_ref()?.replicas, scaler.spec.replicas);
    if existing == desired {
        return None;
    }
    let name = scaler.name_any();
    Some(format!(
        "{name} is not yet scaled from {existing} to {desired}"
    ))
}

fn lws_shortfall(lws: &Lws, ready: usize) -> Option<String> {
    describe(ready, lws.spec.replicas(), &lws.key().name)
}

/// Returns a message if a role has fewer ready groups than desired, summed over its
/// LeaderWorkerSets. Unlike a check of each LeaderWorkerSet, this notices when one was deleted.
fn role_shortfall(ds: &DisaggregatedSet, children: &[Child]) -> Option<String> {
    ds.status.as_ref()?.role_statuses.iter().find_map(|role| {
        let name = &role.total.name;
        let ready = children
            .iter()
            .filter(|child| child.lws.meta.label(ds_label::ROLE) == name)
            .map(|child| child.ready_groups)
            .sum();
        let desired = role.total.desired_replicas?;
        describe(ready, desired, &format!("role {name}"))
    })
}

fn describe(ready: usize, desired: i32, owner: &str) -> Option<String> {
    if ready >= usize::try_from(desired).ok()? {
        return None;
    }
    Some(format!(
        "only {ready} of {desired} groups of {owner} are ready"
    ))
}

/// Counts the groups of `lws` whose leader and workers all exist and are ready.
pub(crate) fn ready_groups(lws: &Lws, pods: &[Pod]) -> usize {
    let mut pods: Vec<_> = pods
        .iter()
        .filter(|pod| *pod.meta.label(label::NAME) == *lws.key().name)
        .collect();
    retain_members(lws, &mut pods, |pod| pod.meta.clone());
    let mut groups: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    for pod in pods {
        let index = pod.meta.label(label::GROUP_INDEX);
        groups.entry(index).or_default().push(pod);
    }
    let ignored = IgnoredContainers::of_set(lws);
    groups
        .values()
        .filter(|pods| is_ready(pods, &ignored))
        .count()
}

/// Returns whether `pods`, which share one group index, include the leader of a ready group.
fn is_ready(pods: &[&Pod], ignored: &IgnoredContainers) -> bool {
    pods.iter()
        .filter(|pod| pod.is_leader())
        .map(|leader| Health::of_pods(leader, pods.iter().copied(), ignored))
        .any(Health::is_serving)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::from_json;

    #[test]
    fn scaler_that_the_manager_has_not_applied_is_reported_in_both_directions() {
        for (desired, expected) in [
            (3, None),
            (4, Some("llm-a is not yet scaled from 3 to 4")),
            (2, Some("llm-a is not yet scaled from 3 to 2")),
        ] {
            let scaler = from_json(json!({
                "metadata": {"name": "llm-a"},
                "spec": {"replicas": desired},
                "status": {"replicas": 3},
            }));
            assert_eq!(unapplied_scale(&scaler).as_deref(), expected);
        }
    }
}
