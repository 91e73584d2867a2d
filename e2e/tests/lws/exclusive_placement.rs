//! Exclusive placement, which gives each group a topology domain, such as a rack, to itself.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use k8s_openapi::api::core::v1::{Binding, Node};
use kube::api::{Api, Patch, PatchParams, PostParams};
use lws_api::names::{annotation, label};
use lws_e2e::{Kind, LwsBuilder, RESERVED_TAINT, TestContext, on_shared_cluster};
use serde_json::{Value, json};

/// A nonexistent scheduler, which lets the test bind the pods itself.
const MANUAL_SCHEDULER: &str = "manual";

fn template(scheduler: &str) -> Value {
    json!({"spec": {
        "schedulerName": scheduler,
        "tolerations": [{"key": RESERVED_TAINT, "operator": "Exists"}],
        "containers": [{"name": "c", "image": "nginx:1.27"}],
    }})
}

async fn bind(ctx: &TestContext, pod: &str, node: &str) -> Result<()> {
    let pods: Api<k8s_openapi::api::core::v1::Pod> = Api::namespaced(ctx.client(), ctx.namespace());
    let binding: Binding = serde_json::from_value(json!({
        "metadata": {"name": pod},
        "target": {"apiVersion": "v1", "kind": "Node", "name": node},
    }))?;
    let _: Value = pods
        .create_subresource("binding", pod, &PostParams::default(), &binding)
        .await?;
    Ok(())
}

#[tokio::test]
async fn node_without_the_topology_label_blocks_only_its_group() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let node = format!("n1-{}", ctx.namespace());
        let rack = format!("rack-of-{}", ctx.namespace());
        ctx.add_node(&node, json!({"type": "kwok"})).await?;
        let set = LwsBuilder::new("demo", 2, 2)
            .metadata(json!({"annotations": {annotation::EXCLUSIVE_TOPOLOGY: "rack"}}))
            .group(json!({
                "leaderTemplate": template(MANUAL_SCHEDULER),
                "workerTemplate": template("default-scheduler"),
            }));
        ctx.create(set).await?;
        ctx.wait_for_pods("demo", 2).await?;
        ctx.wait_for_steady_state().await?;
        {
            let state = ctx.state();
            assert_eq!(
                state.names(Kind::StatefulSet),
                ["demo"],
                "no leader is bound yet"
            );
            let leader = state.pod("demo-0");
            let key = leader.label(label::GROUP_KEY).unwrap_or_default();
            let term = |expressions: Value| {
                json!([{
                    "topologyKey": "rack",
                    "labelSelector": {"matchExpressions": expressions},
                }])
            };
            let list = "requiredDuringSchedulingIgnoredDuringExecution";
            assert_eq!(
                leader.at("/spec/affinity/podAffinity")[list],
                term(json!([{"key": label::GROUP_KEY, "operator": "In", "values": [key]}]))
            );
            assert_eq!(
                leader.at("/spec/affinity/podAntiAffinity")[list],
                term(json!([
                    {"key": label::GROUP_KEY, "operator": "Exists"},
                    {"key": label::GROUP_KEY, "operator": "NotIn", "values": [key]},
                ]))
            );
        }
        bind(ctx, "demo-0", &node).await?;
        bind(ctx, "demo-1", "fake-1").await?;
        ctx.wait_for("the other group runs", |state| {
            state
                .find(Kind::Pod, "demo-1-1")
                .is_some_and(|pod| pod.is_ready())
        })
        .await?;
        ctx.wait_for_ready_groups("demo", 1).await?;
        ctx.wait_for_steady_state().await?;
        {
            let state = ctx.state();
            assert_eq!(state.names(Kind::StatefulSet), ["demo", "demo-1"]);
            let selector = state
                .stateful_set("demo-1")
                .at("/spec/template/spec/nodeSelector");
            assert_eq!(selector, &json!({"rack": "rack-1"}));
        }

        let nodes: Api<Node> = Api::all(ctx.client());
        let labels = Patch::Merge(json!({"metadata": {"labels": {"rack": rack}}}));
        nodes.patch(&node, &PatchParams::default(), &labels).await?;
        ctx.wait_for_available("demo").await?;
        let state = ctx.state();
        let selector = state
            .stateful_set("demo-0")
            .at("/spec/template/spec/nodeSelector");
        assert_eq!(selector, &json!({"rack": rack}));
        assert_eq!(state.pod("demo-0-1").str_at("/spec/nodeName"), node);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn unschedulable_leaders_are_reported_until_a_node_fits() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let pool = json!({"type": "kwok", "pool": ctx.namespace()});
        let identities = [("ordinal", "Ordinal"), ("hash", "Hash")];
        for (name, identity) in identities {
            let set = LwsBuilder::new(name, 2, 1)
                .identity(identity)
                .pod(template("default-scheduler"))
                .pod(json!({"spec": {"nodeSelector": pool}}));
            ctx.create(set).await?;
            ctx.wait_for("the groups are reported as unschedulable", |state| {
                let progressing = state.lws(name).condition_entry("Progressing");
                progressing.is_some_and(|entry| entry["reason"] == "GroupUnschedulable")
                    && state.has_event("Warning", "GroupUnschedulable", "2 group")
            })
            .await?;
        }
        ctx.add_node(&format!("fits-{}", ctx.namespace()), pool)
            .await?;
        for (name, _) in identities {
            ctx.wait_for_available(name).await?;
        }
        Ok(())
    })
    .await
}
