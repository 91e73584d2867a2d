//! Under the default limits, a rollout or a scale-down keeps the last serving group.
//!
//! No policy is set. Each node fits one pod, and a group has two. Fixtures and terms are defined in
//! [`lws_e2e`].

use std::time::Duration;

use anyhow::{Result, ensure};
use lws_e2e::fixtures::capacity::{NEW, OLD, pod, wait_for_only};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, Shape, TestContext, on_shared_cluster};
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug)]
enum Case {
    /// The roles have this identity.
    MistypedSelector(&'static str),
    /// The new pods request more GPUs than any node has.
    OversizedPods(&'static str),
    ScaleUpWithNewImage(&'static str),
    ScaleDownDuringLoad,
    Slices,
}

#[tokio::test]
async fn last_serving_group_stays() -> Result<()> {
    let mut cases = vec![Case::ScaleDownDuringLoad, Case::Slices];
    for identity in ["Ordinal", "Hash"] {
        cases.extend(
            [
                Case::MistypedSelector,
                Case::OversizedPods,
                Case::ScaleUpWithNewImage,
            ]
            .map(|it| it(identity)),
        );
    }
    let scenario = async |ctx: &TestContext, case| match case {
        Case::MistypedSelector(identity) => {
            let mut template = pod(ctx, NEW, 1);
            template["spec"]["nodeSelector"]["rack"] = json!("mistyped");
            roll_out_unschedulable_roles(ctx, identity, template).await
        }
        Case::OversizedPods(identity) => {
            roll_out_unschedulable_roles(ctx, identity, pod(ctx, NEW, 80)).await
        }
        Case::ScaleUpWithNewImage(identity) => scale_up_with_a_new_image(ctx, identity).await,
        Case::ScaleDownDuringLoad => scale_down_during_a_load(ctx).await,
        Case::Slices => update_two_slices(ctx).await,
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(cases.len(), cases, scenario).await).await
}

fn set(groups: i64, template: Value) -> LwsBuilder {
    LwsBuilder::new("llm", groups, 2).pod(template)
}

fn roles(decode_groups: i64, identity: &str, template: &Value) -> DsBuilder {
    let role =
        |groups| json!({"spec": set(groups, template.clone()).identity(identity).json()["spec"]});
    DsBuilder::new("llm", &[])
        .role("prefill", role(1))
        .role("decode", role(decode_groups))
}

fn ensure_a_group_served(ctx: &TestContext, since: usize, role: Option<&str>) -> Result<()> {
    let is_of_role = |pod: &lws_e2e::Object| pod.label(lws_api::names::ds_label::ROLE) == role;
    let fewest = ctx.state().fewest_whole_groups(since, is_of_role);
    ensure!(fewest > 0, "no group of {role:?} served");
    Ok(())
}

async fn roll_out_unschedulable_roles(
    ctx: &TestContext,
    identity: &str,
    template: Value,
) -> Result<()> {
    ctx.add_gpu_nodes("a", 8, 1).await?;
    ctx.apply(roles(3, identity, &pod(ctx, OLD, 1))).await?;
    wait_for_only(ctx, OLD, 8).await?;
    let since = ctx.history_position();
    ctx.apply(roles(3, identity, &template)).await?;
    // A rollout frees capacity for pods that have been unschedulable for a minute.
    tokio::time::sleep(Duration::from_secs(80)).await;
    ensure_a_group_served(ctx, since, Some("prefill"))?;
    ensure_a_group_served(ctx, since, Some("decode"))
}

async fn scale_up_with_a_new_image(ctx: &TestContext, identity: &str) -> Result<()> {
    ctx.add_gpu_nodes("a", 6, 1).await?;
    ctx.apply(set(1, pod(ctx, OLD, 1)).identity(identity))
        .await?;
    wait_for_only(ctx, OLD, 2).await?;
    let since = ctx.history_position();
    ctx.apply(set(2, pod(ctx, NEW, 1)).identity(identity))
        .await?;
    wait_for_only(ctx, NEW, 4).await?;
    ensure_a_group_served(ctx, since, None)
}

async fn scale_down_during_a_load(ctx: &TestContext) -> Result<()> {
    ctx.add_gpu_nodes("a", 4, 1).await?;
    let lws = set(2, pod(ctx, OLD, 1)).manual_readiness();
    ctx.apply(Shape::Ordinal.build(lws)).await?;
    ctx.wait_for_pods("llm", 4).await?;
    ctx.make_group_ready("llm", 1).await?;
    ctx.wait_for_ready_groups("llm", 1).await?;
    let since = ctx.history_position();
    ctx.scale("llm", 1).await?;
    ctx.wait_for_steady_state().await?;
    ctx.make_group_ready("llm", 0).await?;
    ctx.wait_for_removal(Kind::Pod, "llm-1").await?;
    ensure_a_group_served(ctx, since, None)
}

async fn update_two_slices(ctx: &TestContext) -> Result<()> {
    let slices = |image| roles(1, "Ordinal", &pod(ctx, image, 1)).spec(json!({"slices": 2}));
    ctx.add_gpu_nodes("a", 8, 1).await?;
    ctx.apply(slices(OLD)).await?;
    wait_for_only(ctx, OLD, 8).await?;
    let since = ctx.history_position();
    ctx.apply(slices(NEW)).await?;
    wait_for_only(ctx, NEW, 8).await?;
    ensure_a_group_served(ctx, since, Some("prefill"))
}
