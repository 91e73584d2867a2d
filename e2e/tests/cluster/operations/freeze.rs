//! The steps of the guide to inspecting a failed group.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_api::names::{annotation, label};
use lws_e2e::{Kind, LwsBuilder, NamespaceState, Object, Shape, TestContext, on_shared_cluster};
use serde_json::json;

fn has_pod(state: &NamespaceState, pod: &Object) -> bool {
    state
        .all(Kind::Pod)
        .any(|it| it.uid() == pod.uid() && !it.is_terminating())
}

#[tokio::test]
async fn frozen_group_outlasts_a_crash_until_it_is_unfrozen() -> Result<()> {
    let scenario = async |ctx: &TestContext, shape: Shape| {
        let lws = LwsBuilder::new("demo", 2, 2).group(json!({"maxGroupRestarts": 1}));
        ctx.create(shape.build(lws)).await?;
        ctx.wait_for("both groups serve", |state| {
            state.serving_groups().len() == 2
        })
        .await?;
        let leaders = Vec::from_iter(
            ctx.state()
                .all(Kind::Pod)
                .filter(|it| it.is_leader())
                .cloned(),
        );
        let (frozen, other) = (&leaders[0], &leaders[1]);
        let output = ctx.plugin(&["freeze", "demo", frozen.name()]).await?;
        assert!(output.mentions("is frozen"), "{output:?}");

        for leader in &leaders {
            ctx.restart_container(leader.name(), "c").await?;
        }
        ctx.wait_for("only the other group is recreated", |state| {
            !has_pod(state, other)
        })
        .await?;
        ctx.wait_for_event("Normal", "GroupFrozen", frozen.name())
            .await?;
        ctx.wait_for_steady_state().await?;
        assert!(has_pod(&ctx.state(), frozen));
        assert_eq!(ctx.state().events("GroupFrozen").len(), 1);
        let set = frozen.label(label::NAME).unwrap_or_default();
        let status = ctx.plugin(&["status", "demo"]).await?;
        assert!(
            status.mentions(&format!("kubectl lws unfreeze {set}")),
            "{status:?}"
        );

        assert!(
            ctx.plugin(&["unfreeze", "demo", frozen.name()])
                .await?
                .success
        );
        ctx.wait_for("the crash recreates the group", |state| {
            let mut pods = state.all(Kind::Pod);
            !has_pod(state, frozen)
                && state.serving_groups().len() == 2
                && pods.all(|it| it.annotation(annotation::FREEZE).is_none())
        })
        .await
    };
    on_shared_cluster(async |ctx| ctx.for_every_shape(1, scenario).await).await
}

#[tokio::test]
async fn added_group_serves_in_place_of_a_frozen_one_and_a_rollout_replaces_both() -> Result<()> {
    let scenario = async |ctx: &TestContext, identity: &str| {
        let lws = LwsBuilder::new("demo", 1, 2).identity(identity);
        ctx.create_and_wait(lws).await?;
        let leaders = Vec::from_iter(
            ctx.state()
                .all(Kind::Pod)
                .filter(|it| it.is_leader())
                .cloned(),
        );
        let frozen = &leaders[0];
        assert!(
            ctx.plugin(&["freeze", "demo", frozen.name()])
                .await?
                .success
        );
        ctx.fail_image_pull(frozen.name(), "c").await?;
        ctx.scale("demo", 2).await?;
        ctx.wait_for("another group serves", |state| {
            let mut leaders = state.all(Kind::Pod).filter(|it| it.is_leader());
            leaders.any(|it| it.is_ready() && it.uid() != frozen.uid())
        })
        .await?;
        assert!(has_pod(&ctx.state(), frozen));

        assert!(ctx.plugin(&["rollout", "restart", "demo"]).await?.success);
        ctx.wait_for("the rollout replaces the frozen group", |state| {
            !has_pod(state, frozen) && state.serving_groups().len() == 2
        })
        .await
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(2, ["Ordinal", "Hash"], scenario).await).await
}

#[tokio::test]
async fn exited_hash_leader_stays_until_it_is_unfrozen_or_rolled_out() -> Result<()> {
    let scenario = async |ctx: &TestContext, is_rollout: bool| {
        let lws = LwsBuilder::new("demo", 1, 2).group(json!({"maxGroupRestarts": 3}));
        ctx.create_and_wait(lws.identity("Hash")).await?;
        let leaders = Vec::from_iter(
            ctx.state()
                .all(Kind::Pod)
                .filter(|it| it.is_leader())
                .cloned(),
        );
        let frozen = &leaders[0];
        assert!(
            ctx.plugin(&["freeze", "demo", frozen.name()])
                .await?
                .success
        );
        ctx.fail_pod(frozen.name()).await?;
        ctx.wait_for_event("Normal", "GroupFrozen", frozen.name())
            .await?;
        assert!(has_pod(&ctx.state(), frozen));

        let command = if is_rollout {
            ["rollout", "restart", "demo"]
        } else {
            ["unfreeze", "demo", frozen.name()]
        };
        assert!(ctx.plugin(&command).await?.success);
        ctx.wait_for("another group serves", |state| {
            !has_pod(state, frozen) && state.serving_groups().len() == 1
        })
        .await?;
        ctx.wait_for_available("demo").await?;
        let status = ctx.plugin(&["status", "demo"]).await?;
        let restarts = if is_rollout { "0, 3 left" } else { "1, 2 left" };
        assert!(status.mentions(restarts), "{status:?}");
        Ok(())
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(2, [false, true], scenario).await).await
}
