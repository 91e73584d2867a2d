//! Compares `kubectl lws preview` with the update that follows.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;

use anyhow::Result;
use lws_e2e::{DsBuilder, Kind, LwsBuilder, NamespaceState, TestContext, on_shared_cluster};
use serde_json::Value;

const IMAGE: &str = "nginx:1.28";

/// Returns the generations of all workloads, to detect spec changes.
fn generations(ctx: &TestContext) -> Vec<i64> {
    let state = ctx.state();
    let kinds = [Kind::Lws, Kind::DisaggregatedSet, Kind::StatefulSet];
    let objects = kinds.into_iter().flat_map(|kind| state.all(kind));
    objects
        .map(|object| object.int_at("/metadata/generation"))
        .collect()
}

fn pod_uids(state: &NamespaceState) -> BTreeSet<String> {
    let pods = state.all(Kind::Pod);
    pods.map(|pod| pod.uid().to_owned()).collect()
}

/// Returns whether the preview of `manifest` says that pods restart. It must change no spec.
async fn restarts_pods(ctx: &TestContext, manifest: &Value) -> Result<bool> {
    ctx.wait_for_steady_state().await?;
    let before = generations(ctx);
    let arguments = ["preview", "-f", "-", "-o", "json"];
    let report = ctx.plugin_json(&arguments, manifest).await?;
    assert_eq!(generations(ctx), before, "the preview changed a spec");
    Ok(report[0]["restartsPods"] == true)
}

#[tokio::test]
async fn lws_preview_says_whether_pods_restart() -> Result<()> {
    for identity in ["Ordinal", "Hash"] {
        on_shared_cluster(async |ctx| {
            let set = |replicas| LwsBuilder::new("llm", replicas, 2).identity(identity);
            ctx.apply(set(1)).await?;
            ctx.wait_for_available("llm").await?;
            assert!(restarts_pods(ctx, &set(1).image(IMAGE).json()).await?);
            assert!(!restarts_pods(ctx, &set(2).json()).await?);

            let before = pod_uids(&ctx.state());
            ctx.apply(set(2)).await?;
            ctx.wait_for("the added group has its pods", |state| {
                pod_uids(state).len() == 4
            })
            .await?;
            assert!(pod_uids(&ctx.state()).is_superset(&before));
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn ds_preview_says_whether_pods_restart() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = |decode| DsBuilder::new("llm", &[("prefill", 1), ("decode", decode)]);
        ctx.create_ds_and_wait(set(1)).await?;
        assert!(restarts_pods(ctx, &set(1).image(IMAGE).into()).await?);
        assert!(!restarts_pods(ctx, &set(2).into()).await?);
        Ok(())
    })
    .await
}
