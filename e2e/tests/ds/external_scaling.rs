//! Externally scaled roles, driven by `kubectl scale` and by a real HorizontalPodAutoscaler.

use anyhow::Result;
use lws_e2e::{DsBuilder, Kind, Object, TestContext, on_shared_cluster};
use serde_json::json;

use crate::lws::autoscaling::{cpu_autoscaler, report_usage, serve_metrics};

fn two_roles() -> DsBuilder {
    DsBuilder::new("pd", &[("prefill", 3), ("decode", 2)])
}

fn external(set: DsBuilder) -> DsBuilder {
    set.role(
        "prefill",
        json!({"scaling": {"mode": "External"}, "spec": {"replicas": null}}),
    )
}

async fn wait_for_size(ctx: &TestContext, role: &str, groups: i64) -> Result<()> {
    ctx.wait_for(&format!("{role} has {groups} groups"), |state| {
        state.is_ds_available("pd") && state.role_status("pd", role) == [groups; 4]
    })
    .await
}

#[tokio::test]
async fn role_keeps_its_size_when_it_becomes_external() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.create(two_roles()).await?;
        ctx.wait_for_ds_available("pd").await?;
        let mark = ctx.mark();
        ctx.replace_ds_spec(external(two_roles())).await?;
        ctx
            .wait_for("the scaler is bound", |state| {
                state.find(Kind::Scaler, "pd-prefill").is_some_and(|scaler| scaler.is("Ready"))
            })
            .await?;
        {
            let state = ctx.state();
            let scaler = state.get(Kind::Scaler, "pd-prefill");
            assert_eq!((scaler.int_at("/spec/replicas"), scaler.int_at("/status/replicas")), (3, 3));
            assert!(scaler.is_controlled_by(state.get(Kind::DisaggregatedSet, "pd")));
            assert_eq!(
                scaler.str_at("/status/selector"),
                "disaggregatedset.x-k8s.io/name=pd,disaggregatedset.x-k8s.io/role=prefill,leaderworkerset.sigs.k8s.io/worker-index=0"
            );
        }
        ctx.kubectl(&["scale", "disaggregatedsetrolescaler", "pd-prefill", "--replicas=5"]).await?;
        wait_for_size(ctx, "prefill", 5).await?;
        {
            let state = ctx.state();
            let sizes = state.history()[mark..].iter().filter(|change| change.kind == Kind::Lws);
            let minimum = sizes.filter(|change| change.object.name().ends_with("prefill")).map(|change| change.object.int_at("/spec/replicas")).min();
            assert!(minimum >= Some(3), "the role was scaled down temporarily");
        }
        ctx.replace_ds_spec(external(two_roles()).image("nginx:1.28")).await?;
        ctx
            .wait_for("the rollout completes", |state| {
                let is_new = state.all(Kind::Pod).all(|pod| pod.container("c")["image"] == "nginx:1.28");
                is_new && state.is_ds_available("pd")
            })
            .await?;
        assert_eq!(ctx.state().role_status("pd", "prefill"), [5, 5, 5, 5]);
        ctx.replace_ds_spec(two_roles().image("nginx:1.28")).await?;
        ctx
            .wait_for("the scaler is deleted", |state| !state.has(Kind::Scaler, "pd-prefill"))
            .await?;
        wait_for_size(ctx, "prefill", 3).await?;
        ctx
            .wait_for("both scaler events are emitted", |state| {
                ["ScalerCreated", "ScalerDeleted"]
                    .iter()
                    .all(|reason| state.has_event("Normal", reason, "pd-prefill"))
            })
            .await
    })
    .await
}

#[tokio::test]
async fn foreign_scaler_is_unchanged_and_blocks_child_creation() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let foreign = json!({
            "apiVersion": "disaggregatedset.x-k8s.io/v1",
            "kind": "DisaggregatedSetRoleScaler",
            "metadata": {"name": "pd-prefill"},
            "spec": {"replicas": 7},
        });
        let foreign: Object = ctx.create(foreign).await?;
        ctx.create(external(two_roles())).await?;
        ctx.wait_for("the conflict is reported", |state| {
            let set = state.find(Kind::DisaggregatedSet, "pd");
            let progressing = set.and_then(|set| set.condition_entry("Progressing"));
            state.has_event("Warning", "ScalerConflict", "pd-prefill")
                && progressing
                    .is_some_and(|condition| condition["reason"] == "ReplicaTargetsUnresolved")
        })
        .await?;
        ctx.wait_for_steady_state().await?;
        {
            let state = ctx.state();
            assert_eq!(
                state
                    .get(Kind::Scaler, "pd-prefill")
                    .at("/metadata/resourceVersion"),
                foreign.at("/metadata/resourceVersion")
            );
            assert!(
                state.names(Kind::Lws).is_empty(),
                "nothing is created before all targets are known"
            );
        }
        ctx.delete(Kind::Scaler, "pd-prefill").await?;
        wait_for_size(ctx, "prefill", 1).await
    })
    .await
}

#[tokio::test]
async fn external_role_requires_a_single_slice() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let denial = ctx
            .expect_create_denied(external(two_roles()).spec(json!({"slices": 2})))
            .await?;
        denial.assert_mentions("spec.slices", "set slices to 1 or make the role Static");
        ctx.dry_run_create(two_roles().role("prefill", json!({"scaling": {"mode": "External"}})))
            .await?;
        Ok(())
    })
    .await
}

#[tokio::test]
async fn autoscaler_scales_a_role() -> Result<()> {
    on_shared_cluster(async |ctx| {
        serve_metrics(ctx).await?;
        let containers = json!([{"name": "c", "image": "nginx:1.27", "resources": {"requests": {"cpu": "100m"}}}]);
        let set = DsBuilder::new("pd", &[("prefill", 1), ("decode", 1)]).pods(json!({"spec": {"containers": containers}}));
        ctx.create(external(set)).await?;
        ctx.wait_for_ds_available("pd").await?;
        let autoscaler = cpu_autoscaler("disaggregatedset.x-k8s.io/v1", "DisaggregatedSetRoleScaler", "pd-prefill");
        let child = ctx.state().children_of_role("pd", "prefill")[0].name().to_owned();
        report_usage(ctx, &child, 150).await?;
        ctx.create(autoscaler).await?;
        wait_for_size(ctx, "prefill", 3).await?;
        assert_eq!(ctx.state().role_status("pd", "decode"), [1, 1, 1, 1]);
        Ok(())
    })
    .await
}
