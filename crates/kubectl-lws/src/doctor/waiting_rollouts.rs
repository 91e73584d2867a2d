//! Finds the rollouts that wait under upstream v1.0.0 or older, but would stop an old group after a
//! switch.
//!
//! Those releases lower the partition, and leave the deletion to the StatefulSet controller. On
//! Kubernetes 1.34, that controller waits while a higher index is unready. Upstream v1.1.0 and lws
//! then delete the group themselves.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use lws_api::names::label;
use lws_model::Meta;

use super::installation::Installation;
use super::outcome::Check;
use crate::cluster::Cluster;

const AREA: &str = "rollouts";
const ADVICE: &str = "let the rollout finish, or apply the previous template, before you switch";

/// Returns a failed check for each old group that a switch would stop.
pub async fn checks(cluster: &Cluster, installation: &Installation) -> Vec<Check> {
    if !installation.precedes_v1_1() {
        return Vec::new();
    }
    match list(cluster).await {
        Ok((stateful_sets, leaders)) => check(&stateful_sets, &leaders),
        Err(error) => vec![Check::request_failed(AREA, error)],
    }
}

async fn list(cluster: &Cluster) -> kube::Result<(Vec<StatefulSet>, Vec<Meta>)> {
    let select = |selector: String| ListParams::default().labels(&selector);
    let stateful_sets = Api::<StatefulSet>::all(cluster.client.clone())
        .list(&select(format!("{},!{}", label::NAME, label::GROUP_INDEX)))
        .await?;
    let leaders = Api::<Pod>::all(cluster.client.clone())
        .list_metadata(&select(format!("{}=0", label::WORKER_INDEX)))
        .await?;
    let leaders = leaders.iter().map(|pod| Meta::all(&pod.metadata));
    Ok((stateful_sets.items, leaders.collect()))
}

fn check(stateful_sets: &[StatefulSet], leaders: &[Meta]) -> Vec<Check> {
    let by_uid = BTreeMap::from_iter(stateful_sets.iter().filter_map(|sts| {
        let meta = Meta::all(&sts.metadata);
        Some((meta.uid.clone(), (meta, partition(sts)?)))
    }));
    let mut checks = Vec::new();
    for leader in leaders.iter().filter(|it| !it.is_terminating()) {
        if let Some(owner) = &leader.controller_ref
            && let Some((sts, partition)) = by_uid.get(&owner.uid)
            && leader.group_index() >= Some(*partition)
            && leader.label(label::REVISION) != sts.label(label::REVISION)
        {
            let found = format!(
                "LeaderWorkerSet {}: its unfinished rollout would stop group {} after a switch",
                sts.key, leader.key.name
            );
            checks.push(Check::broken(AREA, found).advise(ADVICE));
        }
    }
    checks
}

fn partition(sts: &StatefulSet) -> Option<u32> {
    let strategy = sts.spec.update_strategy.as_ref()?;
    let partition = strategy.rolling_update.as_ref()?.partition;
    u32::try_from(partition.unwrap_or(0)).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::from_json;

    #[test]
    fn reports_the_old_groups_at_or_above_the_partition() {
        let sts = from_json(json!({
            "metadata": {
                "namespace": "a", "name": "llm", "uid": "own", "labels": {label::REVISION: "new"},
            },
            "spec": {"updateStrategy": {"rollingUpdate": {"partition": 2}}},
        }));
        let stateful_sets = [sts];
        for (owner, index, revision, is_reported) in [
            ("own", "1", "old", false),
            ("own", "2", "old", true),
            ("own", "2", "new", false),
            ("other", "2", "old", false),
        ] {
            let leader = Meta::all(&from_json(json!({
                "namespace": "a",
                "name": format!("llm-{index}"),
                "labels": {label::GROUP_INDEX: index, label::REVISION: revision},
                "ownerReferences": [{
                    "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "llm", "uid": owner,
                    "controller": true,
                }],
            })));
            let checks = check(&stateful_sets, &[leader]);
            let names_group = |it: &Check| it.found.contains("a/llm") && it.found.contains("llm-2");
            assert_eq!(checks.len(), usize::from(is_reported), "{index} {revision}");
            assert!(checks.iter().all(names_group));
        }
    }
}
