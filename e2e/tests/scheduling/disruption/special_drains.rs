//! Tests drains that are canceled, or that hit a group with a Service of its own or beside a canary.
//!
//! Fixtures and terms are defined in [`lws_e2e::fixtures::model`].

use std::time::Duration;

use anyhow::{Result, ensure};
use lws_api::names::label;
use lws_e2e::fixtures::capacity::{NEW, OLD, wait_for_bound_pods};
use lws_e2e::fixtures::model::{BOTH, Fault, ONE_GROUP, play, ready, with_model};
use lws_e2e::fixtures::starts::Start;
use lws_e2e::{Kind, NamespaceState, on_shared_cluster};
use serde_json::json;

/// The drained node stays away, and the free nodes fit one group.
#[tokio::test]
async fn group_that_a_service_selects_gets_the_free_nodes() -> Result<()> {
    on_shared_cluster(async |ctx| {
        with_model(ctx, "Ordinal", ONE_GROUP, async |model| {
            let selector = json!({label::NAME: "llm", label::GROUP_INDEX: "0"});
            ctx.create(json!({
                "apiVersion": "v1", "kind": "Service", "metadata": {"name": "first"},
                "spec": {"selector": selector, "ports": [{"port": 80}]},
            }))
            .await?;
            let leader = model.start(1).await?;
            model.inject(Fault::Drain, &leader).await?;
            model.ensure_recovery(&leader).await?;
            ensure!(model.old_leader("")?.name() == "llm-0");
            Ok(())
        })
        .await
    })
    .await
}

/// The load and the wait outlast the test, so only the canceled drain can free the nodes.
#[tokio::test]
async fn canceled_drain_frees_the_nodes_of_its_surge_group() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.overrides["disruptionPolicy"]["waitForReplacementSeconds"] = json!(720);
        let (ctx, leader) = (model.ctx, model.start(1).await?);
        let since = ctx.history_position();
        model.old.set(Start::Hangs);
        let drain = format!("drain {} --timeout=9s", leader.str_at("/spec/nodeName"));
        let outcome = ctx.kubectl_line(&drain).await;
        ensure!(outcome.is_err(), "the drain did not wait");
        wait_for_bound_pods(ctx, model.pods() + 2).await?;
        model.uncordon_node_of(&leader).await?;
        let is_at_rest = |state: &NamespaceState| state.all(Kind::Pod).count() == model.pods();
        model
            .wait_for("the surge group is gone", is_at_rest)
            .await?;
        model.ensure_no_gap(since)
    })
    .await
}

#[tokio::test]
async fn drain_beside_a_partition_gets_a_replacement() -> Result<()> {
    on_shared_cluster(async |ctx| {
        with_model(ctx, "Ordinal", &[("", 2)], async |mut model| {
            model.overrides["disruptionPolicy"]["waitForReplacementSeconds"] = json!(720);
            model.start(2).await?;
            let limits = json!({"partition": 1});
            model.spec = json!({"rolloutStrategy": {"type": "RollingUpdate", "rollingUpdateConfiguration": limits}});
            model.apply(NEW).await?;
            model
                .wait_for("the canary serves", |state| {
                    ready(state, "", NEW).iter().any(|it| it.name() == "llm-1")
                })
                .await?;
            ctx.wait_for_idle(Duration::from_secs(5)).await?;

            let (since, leader) = (ctx.history_position(), model.old_leader("")?);
            model.inject(Fault::Drain, &leader).await?;
            model.ensure_recovery(&leader).await?;
            let state = ctx.state();
            ensure!(ready(&state, "", OLD).len() == 1);
            let fewest = state.fewest_whole_groups(since, |_| true);
            ensure!(fewest >= 2, "only {fewest} groups served");
            Ok(())
        })
        .await
    })
    .await
}
