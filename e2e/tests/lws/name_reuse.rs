//! Names that are free only when the old group has ended.

use anyhow::Result;
use lws_e2e::{Kind, LwsBuilder, on_shared_cluster};
use lws_testenv::{Component, DELETE_AFTER};
use serde_json::json;

/// ORD-84: new worker sets wait for the names of the old workers, so that the StatefulSet controller never meets one
/// that is taken, backs off and stalls.
#[tokio::test]
async fn ord_84_slow_workers_never_stand_in_the_way_of_new_ones() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let leader = json!({"spec": {"containers": [{"name": "c", "image": "nginx:1.27"}]}});
        let set = LwsBuilder::new("demo", 50, 2)
            .budget(0.into(), "50%".into())
            .group(json!({"leaderTemplate": leader}))
            .pod(json!({"metadata": {"annotations": {DELETE_AFTER: "3s"}}}));
        ctx.create_and_wait(set).await?;
        ctx.update_image("demo", "nginx:1.28").await?;
        ctx.wait_for_available("demo").await?;
        let state = ctx.state();
        let workers = state.pods_of("demo").filter(|pod| !pod.is_leader());
        for pod in workers {
            let seen = state.observed_uids(Kind::Pod, pod.name());
            assert_eq!(seen.len(), 2, "{}", pod.name());
            assert_eq!(pod.container("c")["image"], "nginx:1.28", "{}", pod.name());
        }
        let log = ctx.env().log_of(Component::ControllerManager);
        let taken = log.lines().find(|line| {
            line.contains("object is being deleted") && line.contains(ctx.namespace())
        });
        assert_eq!(taken, None);
        Ok(())
    })
    .await
}
