//! Takes over the sets that were recorded under upstream v1.1.0: at rest, in a rollout and in a
//! canary. Each set has its own namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use lws_api::names::annotation;
use lws_e2e::fixtures::documents::read;
use lws_e2e::{Kind, Object, TestContext, on_own_cluster, wait_for};
use lws_model::identity::sha256_hex;
use lws_testenv::Component;
use serde_json::{Value, json};

/// The period after the takeover in which no pod may be deleted or created.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(15);

#[tokio::test]
async fn takeover_keeps_every_pod_and_promotes_no_canary() -> Result<()> {
    on_own_cluster("upstream-v1-1", async |ctx| {
        let files = ["at-rest", "rolling", "canary"];
        let recorded = files.map(|it| read(&format!("e2e/golden/upstream-v1.1.0-{it}.jsonl")));
        restore(ctx, &recorded.concat()).await?;
        let before = pods(ctx).await?;
        assert_eq!(before.len(), 108);

        ctx.env().installation().add_webhooks()?;
        ctx.env().start_manager()?;
        wait_for("lws has written the status of every set", async || {
            let sets = [
                list(ctx, Kind::Lws).await?,
                list(ctx, Kind::DisaggregatedSet).await?,
            ];
            Ok(sets
                .concat()
                .iter()
                .all(|set| set.at("/status/state").is_string()))
        })
        .await?;
        tokio::time::sleep(OBSERVATION_PERIOD).await;
        let after = pods(ctx).await?;
        let changed = Vec::from_iter(before.symmetric_difference(&after));
        assert!(changed.is_empty(), "{changed:#?}");

        for set in list(ctx, Kind::DisaggregatedSet).await? {
            let is_canary = set.name().starts_with("canary");
            assert_eq!(set.at("/status/canary/percent") == 25, is_canary, "{set:?}");
            assert_eq!(set.is("Paused"), is_canary, "{set:?}");
            if set.name() == "one-slice" {
                assert_eq!(set.at("/status/waitingSlices"), &json!([1, 2]));
            }
        }
        Ok(())
    })
    .await
}

async fn list(ctx: &TestContext, kind: Kind) -> Result<Vec<Object>> {
    let api: Api<DynamicObject> = Api::all_with(ctx.client(), &kind.resource());
    let objects = api.list(&ListParams::default()).await?;
    Ok(objects
        .into_iter()
        .map(|it| Object::from(json!(it)))
        .collect())
}

/// Returns the name and UID of each pod, and whether it is terminating.
async fn pods(ctx: &TestContext) -> Result<BTreeSet<(String, String, bool)>> {
    let describe = |pod: Object| (pod.name().into(), pod.uid().into(), pod.is_terminating());
    Ok(list(ctx, Kind::Pod)
        .await?
        .into_iter()
        .map(describe)
        .collect())
}

/// Restores the objects while all controllers are stopped. Leaves the manager stopped.
async fn restore(ctx: &TestContext, recorded: &str) -> Result<()> {
    let objects: Vec<Value> = recorded
        .lines()
        .map(serde_json::from_str)
        .collect::<Result<_, _>>()?;
    let namespaces = BTreeSet::from_iter(
        objects
            .iter()
            .filter_map(|it| it["metadata"]["namespace"].as_str()),
    );
    let env = ctx.env();
    env.terminate_manager()?;
    ctx.remove_webhooks().await?;
    env.stop(Component::ControllerManager)?;
    let prerequisites = namespaces.into_iter().flat_map(|name| {
        let account = json!({"name": "default", "namespace": name});
        [
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}),
            json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account}),
        ]
    });
    env.target().create(&Vec::from_iter(prerequisites))?;
    for index in 3..8 {
        ctx.add_node(&format!("fake-{index}"), json!({"type": "kwok"}))
            .await?;
    }
    ctx.restore(recorded).await?;
    record_new_worker_uids(ctx).await?;
    for pod in objects
        .iter()
        .filter(|it| it["metadata"]["deletionTimestamp"].is_string())
    {
        let name = pod["metadata"]["name"].as_str().unwrap_or_default();
        ctx.api_for(pod)?
            .1
            .delete(name, &DeleteParams::default())
            .await?;
    }
    env.start(Component::ControllerManager)?;
    ctx.wait_for_steady_state().await
}

/// Replaces the digest in the annotation `worker-uids`, because the restored pods have new UIDs.
async fn record_new_worker_uids(ctx: &TestContext) -> Result<()> {
    let pods = list(ctx, Kind::Pod).await?;
    let mut workers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for pod in &pods {
        if let Some(leader) = pod.annotation(annotation::LEADER_NAME) {
            workers.entry(leader).or_default().insert(pod.uid());
        }
    }
    for leader in &pods {
        let Some(record) = leader.annotation(annotation::WORKER_UIDS) else {
            continue;
        };
        let digest = sha256_hex(&Vec::from_iter(workers[leader.name()].clone()).join(","));
        let mut parts = Vec::from_iter(record.split(':'));
        parts[1] = &digest;
        let patch =
            json!({"metadata": {"annotations": {annotation::WORKER_UIDS: parts.join(":")}}});
        let api = Kind::Pod.api(ctx.client(), leader.str_at("/metadata/namespace"));
        api.patch(leader.name(), &PatchParams::default(), &Patch::Merge(patch))
            .await?;
    }
    Ok(())
}
