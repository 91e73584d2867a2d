//! The PodGroups that the Volcano provider writes.
//!
//! The test installs a PodGroup CRD and checks the objects that Volcano would read, while
//! kube-scheduler binds the pods. The tests of the part `volcano` run Volcano's scheduler.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use kube::Api;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch};
use lws_api::names::{annotation, label};
use lws_e2e::fixtures::volcano::{allow_pod_groups, volcano_config};
use lws_e2e::{Kind, LwsBuilder, Object, TestContext, on_own_cluster, wait_for};
use serde_json::{Value, json};

const CRD: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/testdata/volcano-podgroup.yaml"
);

fn api(ctx: &TestContext) -> Api<DynamicObject> {
    let kind = GroupVersionKind::gvk("scheduling.volcano.sh", "v1beta1", "PodGroup");
    let resource = ApiResource::from_gvk_with_plural(&kind, "podgroups");
    Api::namespaced_with(ctx.client(), ctx.namespace(), &resource)
}

/// Returns the non-terminating PodGroups of an LWS by name.
async fn pod_groups(ctx: &TestContext, set: &str) -> Result<BTreeMap<String, Value>> {
    let list = api(ctx).list(&Default::default()).await?;
    let mut groups = BTreeMap::new();
    for group in list {
        let group = serde_json::to_value(group)?;
        let metadata = &group["metadata"];
        let belongs_to_lws = metadata["labels"][label::NAME] == set;
        if belongs_to_lws && metadata.get("deletionTimestamp").is_none() {
            let name = metadata["name"].as_str().context("a name")?.to_owned();
            groups.insert(name, group);
        }
    }
    Ok(groups)
}

/// Returns the only PodGroup of an LWS.
async fn only_pod_group(ctx: &TestContext, set: &str) -> Result<Value> {
    let groups = pod_groups(ctx, set).await?;
    assert_eq!(groups.len(), 1, "{groups:?}");
    groups.into_values().next().context("a PodGroup")
}

fn pod_group_name(pod: &Object) -> &str {
    let name = pod.annotation(annotation::VOLCANO_GROUP_NAME);
    name.unwrap_or_default()
}

fn resource_version(object: &Value) -> u64 {
    let version = object.pointer("/metadata/resourceVersion");
    let version = version.and_then(Value::as_str).unwrap_or_default();
    version.parse().unwrap_or_default()
}

/// Returns the resource version at which a StatefulSet was created. No PodGroup is updated before
/// this is called, so comparing versions shows which object was created first.
fn creation_version(ctx: &TestContext, stateful_set: &str) -> u64 {
    let state = ctx.state();
    let mut history = state.history().iter();
    let first = history
        .find(|change| change.kind == Kind::StatefulSet && change.object.name() == stateful_set);
    first.map_or(0, |change| resource_version(change.object.json()))
}

/// Builds an LWS with Volcano annotations. Its group has limits of 5 CPUs in total, and the workers
/// have the higher priority.
fn demo() -> LwsBuilder {
    let template = |cpu: &str, class: &str| {
        json!({"spec": {"priorityClassName": class, "containers": [
            {"name": "c", "image": "nginx:1.27", "resources": {"limits": {"cpu": cpu}}},
        ]}})
    };
    LwsBuilder::new("demo", 1, 3)
        .metadata(json!({"annotations": {
            annotation::VOLCANO_QUEUE_NAME: "q1", annotation::VOLCANO_HIGHEST_TIER: "2",
            "team": "a",
        }}))
        .group(json!({
            "leaderTemplate": template("1", "low"), "workerTemplate": template("2", "high"),
        }))
}

#[tokio::test]
async fn manages_the_lifecycle_of_pod_groups() -> Result<()> {
    on_own_cluster("volcano", async |ctx| {
        ctx.env().terminate_manager()?;
        allow_pod_groups(ctx).await?;
        for (name, value) in [("low", "--value=10"), ("high", "--value=1000")] {
            ctx.kubectl(&["create", "priorityclass", name, value])
                .await?;
        }
        ctx.env().start_manager_configured(volcano_config())?;
        missing_crd_blocks_workers(ctx).await?;
        pod_group_has_expected_fields(ctx).await?;
        existing_pod_group_is_completed(ctx).await?;
        let old = scheduled_groups_have_pod_groups(ctx).await?;
        hash_groups_have_pod_groups(ctx).await?;
        rollout_and_recreation_replace_pod_groups(ctx).await?;
        foreign_pod_group_is_reported(ctx).await?;
        wait_for("unused PodGroups are deleted", async || {
            let now = pod_groups(ctx, "gang").await?;
            Ok(now.len() == 2 && old.keys().all(|name| !now.contains_key(name)))
        })
        .await?;
        ctx.delete(Kind::Lws, "gang").await?;
        wait_for("PodGroups are deleted with their LWS", async || {
            Ok(pod_groups(ctx, "gang").await?.is_empty())
        })
        .await
    })
    .await
}

async fn missing_crd_blocks_workers(ctx: &TestContext) -> Result<()> {
    ctx.create(demo()).await?;
    ctx.wait_for_event("Warning", "APINotAvailable", "scheduling.volcano.sh")
        .await?;
    assert!(!ctx.state().has(Kind::StatefulSet, "demo-0"));
    ctx.kubectl(&["apply", "-f", CRD]).await?;
    ctx.wait_for_available("demo").await
}

async fn pod_group_has_expected_fields(ctx: &TestContext) -> Result<()> {
    let group = only_pod_group(ctx, "demo").await?;
    let state = ctx.state();
    let leader = state.pod("demo-0");
    let revision = leader.label(label::REVISION).unwrap_or_default();
    assert_eq!(
        group["metadata"]["name"],
        json!(format!("demo-0-{revision}"))
    );
    assert_eq!(
        group["metadata"]["annotations"],
        json!({annotation::VOLCANO_HIGHEST_TIER: "2"})
    );
    assert_eq!(
        group["spec"],
        json!({
            "minMember": 3, "minResources": {"cpu": "5"}, "queue": "q1", "priorityClassName": "high",
            "networkTopology": {"mode": "hard", "highestTierAllowed": 2},
        })
    );
    let owner = &group["metadata"]["ownerReferences"][0];
    assert_eq!(owner["kind"], "Pod");
    assert_eq!(owner["uid"], leader.uid());
    assert!(
        state
            .pods_of("demo")
            .all(|pod| group["metadata"]["name"] == pod_group_name(pod))
    );
    drop(state);
    assert!(resource_version(&group) < creation_version(ctx, "demo-0"));
    Ok(())
}

/// Reduces the PodGroup to what upstream creates.
async fn existing_pod_group_is_completed(ctx: &TestContext) -> Result<()> {
    let group = only_pod_group(ctx, "demo").await?;
    let pods = ctx.state().pod_uids("demo");
    let name = group["metadata"]["name"].as_str().context("a name")?;
    let patch = json!({"spec": {"priorityClassName": null, "minResources": {"cpu": null}}});
    api(ctx)
        .patch(name, &Default::default(), &Patch::Merge(patch))
        .await?;
    wait_for("the PodGroup is completed", async || {
        Ok(only_pod_group(ctx, "demo").await?["spec"] == group["spec"])
    })
    .await?;
    assert_eq!(ctx.state().pod_uids("demo"), pods);
    Ok(())
}

/// Checks that the leaders own the PodGroups with `spec.scheduling` too, then rolls out an update.
/// Returns the PodGroups of the old revision.
async fn scheduled_groups_have_pod_groups(ctx: &TestContext) -> Result<BTreeMap<String, Value>> {
    let leader_policy = json!({"scheduling": {"replica": {"leader": {}}}});
    let denial = ctx.expect_create_denied(LwsBuilder::new("gang", 2, 2).spec(leader_policy));
    denial
        .await?
        .assert_mentions("spec.scheduling", "replica level");
    let set = LwsBuilder::new("gang", 2, 2).spec(json!({"scheduling": {}}));
    ctx.create_and_wait(set).await?;
    let old = pod_groups(ctx, "gang").await?;
    assert_eq!(old.len(), 2);
    for group in old.values() {
        let owner = &group["metadata"]["ownerReferences"][0];
        assert_eq!(owner["kind"], "Pod");
        assert_eq!(group["spec"]["minMember"], 2);
    }
    assert!(ctx.state().lws("gang").is("WorkloadSchedulingCreated"));
    ctx.update_image("gang", "nginx:1.28").await?;
    ctx.wait_for_available("gang").await?;
    Ok(old)
}

async fn hash_groups_have_pod_groups(ctx: &TestContext) -> Result<()> {
    let spec = json!({"groupIdentity": "Hash", "scheduling": {}});
    ctx.create_and_wait(LwsBuilder::new("hash", 1, 2).spec(spec))
        .await?;
    let group = only_pod_group(ctx, "hash").await?;
    let state = ctx.state();
    assert!(
        state
            .pods_of("hash")
            .all(|pod| group["metadata"]["name"] == pod_group_name(pod))
    );
    assert_eq!(group["metadata"]["ownerReferences"][0]["kind"], "Pod");
    assert_eq!(group["spec"]["minMember"], 2);
    Ok(())
}

async fn rollout_and_recreation_replace_pod_groups(ctx: &TestContext) -> Result<()> {
    let first = only_pod_group(ctx, "demo").await?;
    ctx.update_image("demo", "nginx:1.28").await?;
    wait_for("the new revision has a PodGroup of its own", async || {
        let groups = pod_groups(ctx, "demo").await?;
        let mut names = groups.keys();
        Ok(groups.len() == 1 && names.all(|name| first["metadata"]["name"] != **name))
    })
    .await?;
    ctx.wait_for_available("demo").await?;
    let second = only_pod_group(ctx, "demo").await?;
    ctx.restart_container("demo-0-1", "c").await?;
    wait_for("the same revision has a new PodGroup", async || {
        let groups = pod_groups(ctx, "demo").await?;
        Ok(groups.values().any(|third| {
            third["metadata"]["name"] == second["metadata"]["name"]
                && third["metadata"]["uid"] != second["metadata"]["uid"]
        }))
    })
    .await?;
    ctx.wait_for_available("demo").await
}

async fn foreign_pod_group_is_reported(ctx: &TestContext) -> Result<()> {
    let own = only_pod_group(ctx, "demo").await?;
    let own = own["metadata"]["name"].as_str().context("a name")?;
    let name = own.replacen("demo-0-", "demo-1-", 1);
    ctx.create(json!({
        "apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "PodGroup",
        "metadata": {"name": name, "labels": {label::NAME: "demo", label::GROUP_INDEX: "1"}},
        "spec": {"minMember": 1},
    }))
    .await?;
    ctx.scale("demo", 2).await?;
    ctx.wait_for_event("Warning", "UnexpectedPodGroupOwner", &name)
        .await?;
    assert!(!ctx.state().has(Kind::StatefulSet, "demo-1"));
    api(ctx).delete(&name, &DeleteParams::default()).await?;
    ctx.wait_for_available("demo").await?;
    ctx.scale("demo", 1).await?;
    wait_for("the PodGroup is deleted with its leader", async || {
        Ok(pod_groups(ctx, "demo").await?.len() == 1)
    })
    .await
}
