//! Scaling through the scale subresource.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use kube::api::{Patch, PatchParams};
use lws_e2e::{Kind, LwsBuilder, TestContext, on_shared_cluster};
use serde_json::json;

/// Waits until exactly `groups` groups of two pods exist.
async fn wait_for_groups(ctx: &TestContext, groups: i64) -> Result<()> {
    ctx.wait_for_available("demo").await?;
    ctx.wait_for(&format!("there are pods of {groups} groups"), |state| {
        let indexes: Vec<i64> = state.groups("demo").into_iter().collect();
        indexes == (0..groups).collect::<Vec<_>>()
            && state.all(Kind::Pod).count() == 2 * indexes.len()
            && state.all(Kind::StatefulSet).count() == 1 + indexes.len()
    })
    .await
}

#[tokio::test]
async fn kubectl_scales_up_then_to_zero_and_back() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(LwsBuilder::new("demo", 2, 2)).await?;
        wait_for_groups(ctx, 2).await?;
        let first = ctx.state().pod_uids("demo");
        for replicas in [5, 0, 2] {
            let argument = format!("--replicas={replicas}");
            ctx.kubectl(&["scale", "lws", "demo", &argument]).await?;
            ctx.wait_for("the set is scaled", |state| {
                state.lws("demo").int_at("/spec/replicas") == replicas
            })
            .await?;
            wait_for_groups(ctx, replicas).await?;
            if replicas == 5 {
                let now = ctx.state().pod_uids("demo");
                assert!(
                    first.iter().all(|pod| now.get(pod.0) == Some(pod.1)),
                    "existing groups must not be replaced"
                );
            }
            assert!(ctx.state().has(Kind::Service, "demo"));
        }
        assert_eq!(ctx.state().revisions_of("demo").len(), 1);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn scale_subresource_counts_groups() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = LwsBuilder::new("demo", 2, 3).manual_readiness();
        ctx.apply(set.clone()).await?;
        ctx.wait_for("both leaders exist", |state| {
            state.lws("demo").int_at("/status/replicas") == 2
        })
        .await?;
        let selector =
            "leaderworkerset.sigs.k8s.io/name=demo,leaderworkerset.sigs.k8s.io/worker-index=0";
        let scale = ctx.api(Kind::Lws).get_scale("demo").await?;
        assert_eq!(scale.spec.and_then(|spec| spec.replicas), Some(2));
        let status = scale.status.unwrap_or_default();
        assert_eq!(
            (status.replicas, status.selector.as_deref()),
            (2, Some(selector))
        );

        ctx.kubectl(&["scale", "lws", "demo", "--replicas=3"])
            .await?;
        ctx.wait_for("the third leader exists", |state| {
            state.lws("demo").int_at("/status/replicas") == 3
        })
        .await?;
        let status = ctx.api(Kind::Lws).get_scale("demo").await?.status;
        assert_eq!(
            status.unwrap_or_default().selector.as_deref(),
            Some(selector)
        );
        let selected = ctx
            .kubectl(&["get", "pods", "-l", selector, "-o", "name"])
            .await?;
        assert_eq!(
            selected.lines().collect::<Vec<_>>(),
            ["pod/demo-0", "pod/demo-1", "pod/demo-2"]
        );

        let mut manifest = set.json();
        if let Some(spec) = manifest["spec"].as_object_mut() {
            spec.remove("replicas");
        }
        ctx.apply(manifest).await?;
        assert_eq!(ctx.state().lws("demo").at("/spec/replicas"), 3);
        assert_eq!(ctx.state().revisions_of("demo").len(), 1);

        ctx.drive_until_available("demo").await?;
        let table = ctx.kubectl(&["get", "lws", "demo", "--no-headers"]).await?;
        let columns: Vec<&str> = table.split_whitespace().collect();
        assert_eq!(columns[..4], ["demo", "3", "3", "3"]);
        Ok(())
    })
    .await
}

/// The scale subresource bypasses the webhooks, so the schema has to enforce the bounds.
#[tokio::test]
async fn scale_subresource_rejects_replicas_out_of_range() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(LwsBuilder::new("demo", 0, 1_000)).await?;
        for replicas in [-1, 1_001, 1_000_001] {
            let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
            let api = ctx.api(Kind::Lws);
            let outcome = api
                .patch_scale("demo", &PatchParams::default(), &patch)
                .await;
            let message = outcome
                .err()
                .map(|error| error.to_string())
                .unwrap_or_default();
            assert!(message.contains("spec.replicas"), "{replicas}: {message}");
        }
        Ok(())
    })
    .await
}
