//! Gang scheduling with a disabled feature gate or an unsupported spec.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use lws_e2e::{Kind, LwsBuilder, NamespaceState, Object, on_own_cluster};
use serde_json::json;

fn min_counts(state: &NamespaceState) -> Vec<i64> {
    let live = state.all(Kind::Pod).filter(|pod| pod.is_leader());
    live.map(|leader| {
        let name = leader.str_at("/spec/schedulingGroup/podGroupName");
        let group = state.find(Kind::PodGroup, name);
        group.map_or(0, |group| {
            group.int_at("/spec/schedulingPolicy/gang/minCount")
        })
    })
    .collect()
}

#[tokio::test]
async fn disabled_gate_rejects_new_gangs_but_keeps_existing_ones() -> Result<()> {
    on_own_cluster("gang-gate", async |ctx| {
        let plain = || LwsBuilder::new("demo", 2, 2).spec(json!({"scheduling": {}}));
        ctx.env().terminate_manager()?;
        let without_gate = json!({"gangSchedulingManagement": {"schedulerProvider": "kubernetes"}});
        ctx.env().start_manager_configured(without_gate.clone())?;
        let warning = "new objects with spec.scheduling will be rejected";
        assert!(ctx.env().manager_log().contains(warning));
        let denial = ctx.expect_create_denied(plain()).await?;
        denial.assert_mentions("spec.scheduling", "WorkloadAwareScheduling");

        ctx.restart_manager()?;
        let late = plain().spec(json!({"startupPolicy": "LeaderReady"}));
        ctx.expect_create_denied(late)
            .await?
            .assert_mentions("spec.scheduling", "LeaderReady");
        let leader = json!({"leaderTemplate": {"spec": {
            "priorityClassName": "system-node-critical",
            "containers": [{"name": "c", "image": "nginx:1.27"}],
        }}});
        ctx.expect_create_denied(plain().group(leader))
            .await?
            .assert_mentions("spec.scheduling", "priorityClassName");

        ctx.create_and_wait(plain()).await?;
        let has_group = |pod: &Object| !pod.str_at("/spec/schedulingGroup/podGroupName").is_empty();
        assert!(ctx.state().pods_of("demo").all(has_group));
        assert_eq!(min_counts(&ctx.state()), [2, 2]);
        ctx.patch_spec("demo", json!({"leaderWorkerTemplate": {"size": 3}}))
            .await?;
        ctx.wait_for("the counts follow the size", |state| {
            min_counts(state) == [3, 3] && state.pods_of("demo").count() == 6
        })
        .await?;
        ctx.wait_for_available("demo").await?;
        assert!(ctx.state().pods_of("demo").all(has_group));

        ctx.env().terminate_manager()?;
        ctx.env().start_manager_configured(without_gate)?;
        ctx.scale("demo", 3).await?;
        ctx.wait_for_available("demo").await?;
        ctx.delete(Kind::Lws, "demo").await?;
        ctx.wait_for_deletion("demo").await
    })
    .await
}
