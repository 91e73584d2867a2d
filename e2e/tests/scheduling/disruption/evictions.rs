//! A `disruptionPolicy` keeps what an eviction would keep without it, and the groups that a
//! PodDisruptionBudget cannot see. Fixtures and terms are defined in [`lws_e2e`].

use anyhow::Result;
use futures::future::try_join_all;
use lws_api::names::{annotation, ds_label, label};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, Object, Shape, TestContext, on_shared_cluster};
use lws_testenv::DELETE_AFTER;
use serde_json::json;

/// Starts a set of one group of 3 pods, which may not be restarted.
fn set(ctx: &TestContext) -> LwsBuilder {
    LwsBuilder::new("llm", 1, 3)
        .spec(json!({"disruptionPolicy": {"maxUnavailable": 1}}))
        .group(json!({"maxGroupRestarts": 0}))
        .pod(ctx.gpu_pod(1))
}

/// Creates the set with a node for each pod, and returns its workers once all are bound.
async fn start(ctx: &TestContext, shape: Shape, set: LwsBuilder) -> Result<Vec<Object>> {
    ctx.add_gpu_nodes("a", 4, 1).await?;
    ctx.create(shape.build(set)).await?;
    ctx.wait_for("all pods are bound", |state| {
        state
            .all(Kind::Pod)
            .filter(|pod| !node(pod).is_empty())
            .count()
            == 3
    })
    .await?;
    ctx.wait_for_steady_state().await?;
    Ok(ctx
        .state()
        .all(Kind::Pod)
        .filter(|pod| !pod.is_leader())
        .cloned()
        .collect())
}

fn node(pod: &Object) -> &str {
    pod.str_at("/spec/nodeName")
}

/// Asserts that the eviction of each pod is refused, and removes none.
async fn assert_protected(ctx: &TestContext) -> Result<()> {
    let pods: Vec<Object> = ctx.state().all(Kind::Pod).cloned().collect();
    for pod in pods.iter().rev() {
        assert_eq!(
            ctx.evict(pod.name(), json!({})).await?,
            429,
            "{}",
            pod.name()
        );
    }
    ctx.wait_for_steady_state().await?;
    assert!(!ctx.state().versions(Kind::Pod).any(Object::is_terminating));
    Ok(())
}

#[tokio::test]
async fn closed_budget_of_the_user_protects_its_workers() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            let workers = format!("--selector={} notin (0)", label::WORKER_INDEX);
            ctx.kubectl(&["create", "pdb", "mine", &workers, "--min-available=2"])
                .await?;
            start(ctx, shape, set(ctx)).await?;
            assert_protected(ctx).await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn grace_period_of_an_eviction_reaches_each_worker() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            let slow = json!({
                "metadata": {"annotations": {DELETE_AFTER: "10s"}},
                "spec": {"terminationGracePeriodSeconds": 120},
            });
            let workers = start(ctx, shape, set(ctx).pod(slow)).await?;
            try_join_all(workers.iter().map(async |pod| {
                ctx.kubectl(&["drain", node(pod), "--grace-period=5", "--timeout=60s"])
                    .await
            }))
            .await?;
            let state = ctx.state();
            for worker in &workers {
                let first = state
                    .versions(Kind::Pod)
                    .find(|pod| pod.uid() == worker.uid() && pod.is_terminating());
                assert_eq!(
                    first.map(|pod| pod.int_at("/metadata/deletionGracePeriodSeconds")),
                    Some(5)
                );
            }
            Ok(())
        })
        .await
    })
    .await
}

#[tokio::test]
async fn group_that_does_not_serve_blocks_no_drain() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            let policies = json!({
                "disruptionPolicy": {"maxUnavailable": 0, "waitForReplacementSeconds": 900},
                "failurePolicy": {"startupDeadlineSeconds": 3600},
            });
            let workers = start(ctx, shape, set(ctx).spec(policies).manual_readiness()).await?;
            ctx.kubectl(&["drain", node(&workers[0]), "--timeout=60s"])
                .await
                .map(drop)
        })
        .await
    })
    .await
}

#[tokio::test]
async fn failed_probe_does_not_let_an_eviction_take_the_last_group() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            let policy = json!({"disruptionPolicy": {"maxUnavailable": 0}});
            let workers = start(ctx, shape, set(ctx).spec(policy)).await?;
            let was_ready = |pod: &&Object| pod.annotation(annotation::GROUP_WAS_READY).is_some();
            ctx.wait_for("the group has been ready", |state| {
                state.all(Kind::Pod).any(|pod| was_ready(&pod))
            })
            .await?;
            let leader = ctx.state().all(Kind::Pod).find(was_ready).cloned();
            let leader = leader.expect("a leader");
            ctx.hang(leader.name()).await?;
            ctx.wait_for_steady_state().await?;
            assert_protected(ctx).await?;

            ctx.set_node_ready(node(&workers[0]), "Unknown").await?;
            ctx.wait_for_steady_state().await?;
            assert_eq!(ctx.evict(leader.name(), json!({})).await?, 201);
            ctx.set_node_ready(node(&workers[0]), "True").await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn no_execute_taint_is_not_a_restart() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            let workers = start(ctx, shape, set(ctx)).await?;
            ctx.kubectl(&["taint", "node", node(&workers[0]), "gpu=broken:NoExecute"])
                .await?;
            ctx.wait_for("a new group serves", |state| {
                let is_replaced = state
                    .all(Kind::Pod)
                    .all(|pod| pod.uid() != workers[1].uid());
                is_replaced && state.serving_groups().len() == 1
            })
            .await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn simultaneous_evictions_from_two_roles_leave_one_slice_that_answers() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(1, vec!["Ordinal", "Hash"], async |ctx, identity| {
            let nodes = ctx.add_gpu_nodes("a", 1, 12).await?;
            let spec = set(ctx).identity(identity).json()["spec"].take();
            let ds = DsBuilder::new("llm", &[("prefill", 1), ("decode", 1)])
                .spec(json!({"slices": 2}))
                .each_role(json!({"spec": spec}));
            ctx.create_ds_and_wait(ds).await?;
            ctx.kubectl(&["cordon", &nodes[0]]).await?;
            ctx.wait_for_steady_state().await?;
            let leaders = [("0", "prefill"), ("1", "decode")].map(|(slice, role)| {
                let state = ctx.state();
                let leader = state.all(Kind::Pod).find(|pod| {
                    pod.is_leader()
                        && pod.label(ds_label::SLICE) == Some(slice)
                        && pod.label(ds_label::ROLE) == Some(role)
                });
                leader.expect("a leader").name().to_owned()
            });
            let codes = try_join_all(leaders.iter().map(|pod| ctx.evict(pod, json!({})))).await?;
            assert_eq!(codes, [201, 429]);
            ctx.add_gpu_nodes("b", 1, 12).await?;
            ctx.kubectl(&["drain", &nodes[0], "--timeout=240s"])
                .await
                .map(drop)
        })
        .await
    })
    .await
}
