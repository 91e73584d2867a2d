//! Upgrades the manager while a rollout updates one slice at a time, under the former name of
//! `maxConcurrentSlices`.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::fs;

use anyhow::{Context, Result};
use lws_api::names::ds_label;
use lws_e2e::fixtures::documents::read;
use lws_e2e::fixtures::takeover::{NAMESPACE, preserved_state, restore};
use lws_e2e::{DsBuilder, Kind, NamespaceState, Object, TestContext, on_own_cluster_in};
use lws_testenv::MANUAL_STATUS;
use serde_json::json;

/// Returns the pods of the new revision that have yet to load their model.
fn loading(state: &NamespaceState) -> Vec<Object> {
    let pods = state.all(Kind::Pod);
    pods.filter(|pod| pod.annotation(MANUAL_STATUS).is_some())
        .cloned()
        .collect()
}

/// Waits until both pods of a slice are loading. Checks that the other slices serve.
async fn wait_for_slice(ctx: &TestContext, slice: &str) -> Result<()> {
    let is_in_slice = |pod: &Object| pod.label(ds_label::SLICE) == Some(slice);
    ctx.wait_for(&format!("slice {slice} is loading"), |state| {
        loading(state).iter().filter(|pod| is_in_slice(pod)).count() == 2
    })
    .await?;
    ctx.wait_for_steady_state().await?;
    let state = ctx.state();
    assert_eq!(loading(&state).len(), 2);
    assert_eq!(state.all(Kind::Pod).filter(|pod| pod.is_ready()).count(), 4);
    Ok(())
}

/// Writes this release's objects to the file named by `LWS_RECORD`.
#[tokio::test]
#[ignore = "records golden objects; run by hand with LWS_RECORD=FILE"]
async fn record_golden_objects() -> Result<()> {
    let path = std::env::var_os("LWS_RECORD").context("LWS_RECORD must name the output file")?;
    on_own_cluster_in(NAMESPACE, "record-slices", async |ctx| {
        let set = DsBuilder::new("pd", &[("prefill", 1), ("decode", 1)])
            .spec(json!({"slices": 3, "maxConcurrentSliceUpdates": 1}));
        ctx.create_ds_and_wait(set.clone()).await?;
        ctx.replace_ds_spec(set.image("nginx:1.28").manual_readiness())
            .await?;
        wait_for_slice(ctx, "0").await?;
        Ok(fs::write(path, ctx.record().await?)?)
    })
    .await
}

#[tokio::test]
async fn upgrade_keeps_the_pods_and_the_limit() -> Result<()> {
    on_own_cluster_in(NAMESPACE, "upgrade-slices", async |ctx| {
        restore(ctx, &read("e2e/golden/lws-1.0.0-lws.2-slices.jsonl")).await?;
        let before = preserved_state(ctx);
        ctx.env().installation().add_webhooks()?;
        ctx.env().start_manager()?;
        ctx.wait_for("the status counts the updating slice", |state| {
            state
                .get(Kind::DisaggregatedSet, "pd")
                .int_at("/status/updatingSlices")
                == 1
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(preserved_state(ctx), before);

        for slice in ["0", "1", "2"] {
            wait_for_slice(ctx, slice).await?;
            let pods = loading(&ctx.state());
            for pod in pods {
                ctx.annotate(Kind::Pod, pod.name(), json!({MANUAL_STATUS: null}))
                    .await?;
            }
        }
        ctx.wait_for_ds_available("pd").await
    })
    .await
}
