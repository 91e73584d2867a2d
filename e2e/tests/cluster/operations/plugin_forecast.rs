//! `kubectl lws status` estimates whether there is free capacity for one more group.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::{Result, ensure};
use lws_api::names::annotation::EXCLUSIVE_TOPOLOGY;
use lws_e2e::{GpuSource, LwsBuilder, TestContext, on_shared_cluster, wait_for};
use serde_json::{Value, json};

/// The circumstance that keeps a second group of two pods with 8 GPUs each from starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    FullPool,
    Taints,
    OtherPool,
    Fragments,
    Quota,
    NoFreeDomain,
}

#[tokio::test]
async fn status_knows_whether_there_is_free_capacity() -> Result<()> {
    let cases = [
        Obstacle::FullPool,
        Obstacle::Taints,
        Obstacle::OtherPool,
        Obstacle::Fragments,
        Obstacle::Quota,
        Obstacle::NoFreeDomain,
    ];
    on_shared_cluster(async |ctx| ctx.for_every_case(6, cases, lose_capacity).await).await
}

#[tokio::test]
async fn capacity_is_unknown_with_resource_claims() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.use_gpus(GpuSource::Claims, 8).await?;
        ctx.add_gpu_nodes("a", 2, 8).await?;
        ctx.create_and_wait(LwsBuilder::new("demo", 1, 1).pod(ctx.gpu_pod(8)))
            .await?;
        wait_for_capacity(ctx, "/reason", "devices").await
    })
    .await
}

/// Starts with free capacity, so that only the obstacle can explain why it is missing later.
async fn lose_capacity(ctx: &TestContext, obstacle: Obstacle) -> Result<()> {
    let mut set = LwsBuilder::new("demo", 1, 2).pod(ctx.gpu_pod(8));
    if obstacle == Obstacle::NoFreeDomain {
        set = set.metadata(json!({"annotations": {EXCLUSIVE_TOPOLOGY: "rack"}}));
    }
    ctx.add_gpu_nodes("used", 2, 8).await?;
    ctx.create_and_wait(set).await?;
    let free = ctx.add_gpu_nodes("free", 2, 8).await?.join(" ");
    wait_for_capacity(ctx, "/answer", "yes").await?;

    let lack = match obstacle {
        Obstacle::FullPool => {
            ctx.create_and_wait(LwsBuilder::new("other", 1, 2).pod(ctx.gpu_pod(8)))
                .await?;
            "nodes"
        }
        Obstacle::Taints => {
            ctx.kubectl_line(&format!("taint node {free} team=other:NoSchedule"))
                .await?;
            "nodes"
        }
        Obstacle::OtherPool => {
            let mut pod = ctx.gpu_pod(8);
            let selector = pod["spec"]["nodeSelector"].take();
            for key in selector.as_object().into_iter().flat_map(|it| it.keys()) {
                ctx.kubectl_line(&format!("label node {free} --overwrite {key}=other"))
                    .await?;
            }
            "nodes"
        }
        Obstacle::Fragments => {
            // That leaves 3 GPUs on each of two nodes, beside 16 on four small ones.
            ctx.create_and_wait(LwsBuilder::new("other", 1, 2).pod(ctx.gpu_pod(5)))
                .await?;
            ctx.add_gpu_nodes("small", 4, 4).await?;
            "nodes"
        }
        Obstacle::Quota => {
            ctx.create_gpu_quota(24).await?;
            "quota"
        }
        Obstacle::NoFreeDomain => {
            ctx.kubectl_line(&format!("label node {free} --overwrite rack=used"))
                .await?;
            "domain"
        }
    };
    wait_for_capacity(ctx, "/lack/kind", lack).await?;
    let output = ctx.plugin(&["status", "demo"]).await?;
    ensure!(output.success, "{output:?}");
    ensure!(output.mentions("kubectl annotate lws/demo"), "{output:?}");
    Ok(())
}

/// Waits until `capacity` in the forecast has the `expected` value at a JSON pointer.
async fn wait_for_capacity(ctx: &TestContext, pointer: &str, expected: &str) -> Result<()> {
    wait_for(
        &format!("{pointer} of the capacity is {expected}"),
        async || {
            let output = ctx.plugin(&["status", "demo", "-o", "json"]).await?;
            let report: Value = serde_json::from_str(&output.stdout)?;
            let found = report["forecast"]["capacity"].pointer(pointer);
            Ok(found.and_then(Value::as_str) == Some(expected))
        },
    )
    .await
}
