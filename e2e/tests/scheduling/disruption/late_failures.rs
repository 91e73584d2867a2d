//! A surge eviction, a scale-down or a rollout begins well, and a pod then fails or gets stuck.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lws_e2e::fixtures::capacity::{
    NEW, OLD, add_batch_pod, first_group, pod, wait_for_only, wait_for_recovery,
    wait_for_unschedulable,
};
use lws_e2e::fixtures::readme::{GPUS, SIZE, in_pool, manifest, with_image};
use lws_e2e::{Kind, LwsBuilder, Object, Shape, TestContext, on_shared_cluster};
use serde_json::json;

/// Waits for a pod that `matches`, has a node and is not terminating.
async fn live_pod(ctx: &TestContext, matches: impl Fn(&Object) -> bool) -> Result<Object> {
    let is_found = |pod: &&Object| pod.is("PodScheduled") && !pod.is_terminating() && matches(pod);
    ctx.wait_for("the expected pod has a node", |state| {
        state.all(Kind::Pod).any(|pod| is_found(&pod))
    })
    .await?;
    let pod = ctx.state().all(Kind::Pod).find(is_found).cloned();
    pod.context("the pod is gone")
}

async fn wait_for_state(ctx: &TestContext, shape: Shape, expected: &str) -> Result<()> {
    ctx.wait_for(&format!("the state is {expected}"), |state| {
        state.get(shape.kind(), "llm").str_at("/status/state") == expected
    })
    .await
}

#[tokio::test]
async fn crash_loop_shows_while_an_ordinal_surge_group_serves() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let shapes = [Shape::Ordinal, Shape::Disaggregated];
        ctx.for_every_case(2, shapes, async |ctx, shape| {
            ctx.add_gpu_nodes("a", 3, 1).await?;
            let policy = json!({"disruptionPolicy": {"waitForReplacementSeconds": 120}});
            let lws = LwsBuilder::new("llm", 1, 1)
                .spec(policy)
                .pod(ctx.gpu_pod(1));
            let mut set = shape.build(lws.manual_readiness());
            if shape == Shape::Disaggregated {
                set["spec"]["roles"][0]["spec"]["groupIdentity"] = json!("Ordinal");
            }
            ctx.create(set).await?;
            let mut leader = live_pod(ctx, |_| true).await?;
            let name = leader.name().to_owned();
            ctx.make_ready(&name).await?;
            wait_for_state(ctx, shape, "Available").await?;
            ctx.wait_for_steady_state().await?;
            let surge_group_serves = async {
                let surge_group = live_pod(ctx, |pod| pod.name() != name).await?;
                ctx.make_ready(surge_group.name()).await
            };
            futures::try_join!(ctx.drain_node_of(&leader), surge_group_serves)?;

            let successor = async |old: Object| {
                live_pod(ctx, |pod| pod.name() == name && pod.uid() != old.uid()).await
            };
            for _ in 0..2 {
                leader = successor(leader).await?;
                // Two failures of a pod within one second would count as one.
                ctx.wait_for_steady_state().await?;
                wait_for_state(ctx, shape, "SurgeEviction").await?;
                ctx.restart_container(&name, "c").await?;
            }
            successor(leader).await?;
            wait_for_state(ctx, shape, "CrashLoop").await?;
            let set = ctx.state().get(shape.kind(), "llm").clone();
            ensure!(
                set.is("PodsFailing") && set.is("Available"),
                "{}",
                set["status"]
            );
            ctx.make_ready(&name).await?;
            wait_for_state(ctx, shape, "Available").await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn scale_to_zero_stops_the_workers_of_an_exited_leader_whose_object_stays() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_shape(1, async |ctx, shape| {
            ctx.add_gpu_nodes("a", 2, 1).await?;
            let mut set = shape.build(LwsBuilder::new("llm", 1, 2).pod(ctx.gpu_pod(1)));
            ctx.apply(set.clone()).await?;
            wait_for_state(ctx, shape, "Available").await?;
            let leader = live_pod(ctx, Object::is_leader).await?;
            let worker = live_pod(ctx, |pod| !pod.is_leader()).await?;
            ctx.block_termination(&[leader.name()]).await?;

            match shape {
                Shape::Ordinal | Shape::Hash => set["spec"]["replicas"] = json!(0),
                Shape::Disaggregated => set["spec"]["roles"][0]["spec"]["replicas"] = json!(0),
            }
            ctx.apply(set).await?;
            ctx.wait_for("the leader is deleted", |state| {
                state.pod(leader.name()).is_terminating()
            })
            .await?;
            ctx.wait_for_steady_state().await?;
            ensure!(
                ctx.state().has(Kind::Pod, worker.name()),
                "it stopped first"
            );

            ctx.stop_containers(leader.name()).await?;
            ctx.wait_for_removal(Kind::Pod, worker.name()).await?;
            ensure!(ctx.state().has(Kind::Pod, leader.name()));
            ctx.finish_termination(&[leader.name()]).await
        })
        .await
    })
    .await
}

/// `minReadySeconds` and the minute before each hang are divided by 10.
#[tokio::test]
async fn readme_manifest_keeps_its_old_groups_if_new_ones_hang_after_a_minute() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(2, ["Hash", "Ordinal"], async |ctx, identity| {
            let min_ready = manifest()?["spec"]["minReadySeconds"].as_u64();
            let mut set = in_pool(ctx)?;
            set["spec"]["replicas"] = json!(4);
            set["spec"]["groupIdentity"] = json!(identity);
            set["spec"]["minReadySeconds"] = json!(min_ready.unwrap_or(0) / 10);
            set["spec"]["failurePolicy"]["unreadyDeadlineSeconds"] = json!(4);
            ctx.add_gpu_nodes("a", 5 * SIZE, GPUS).await?;
            ctx.apply(set.clone()).await?;
            ctx.wait_for_available("llm").await?;
            ctx.wait_for_steady_state().await?;
            let old = ctx.state().serving_uids();

            ctx.apply(with_image(set, "example.com/engine:2")).await?;
            let mut seen = old.clone();
            for _ in 0..2 {
                let is_next =
                    |pod: &Object| pod.is_leader() && pod.is_ready() && !seen.contains(pod.uid());
                let leader = live_pod(ctx, is_next).await?;
                seen.insert(leader.uid().to_owned());
                tokio::time::sleep(Duration::from_secs(6)).await;
                ctx.hang(leader.name()).await?;
                ctx.wait_for("the hung group is deleted", |state| {
                    state.all(Kind::Pod).all(|pod| pod.uid() != leader.uid())
                })
                .await?;
            }
            let serving = ctx.state().serving_uids();
            ensure!(old.is_subset(&serving), "an old group was replaced");
            Ok(())
        })
        .await
    })
    .await
}

/// Fails a leader's probe for 10 seconds, and checks that its group serves again afterwards.
async fn check_recovery_from_failed_probe(ctx: &TestContext, leader: &Object) -> Result<()> {
    ctx.hang(leader.name()).await?;
    tokio::time::sleep(Duration::from_secs(10)).await;
    let is_kept = |pod: &Object| pod.uid() == leader.uid() && !pod.is_terminating();
    ensure!(ctx.state().all(Kind::Pod).any(is_kept), "the group is gone");
    ctx.make_ready(leader.name()).await?;
    ctx.wait_for("the group serves again", |state| {
        state.serving_uids().contains(leader.uid())
    })
    .await
}

#[tokio::test]
async fn failed_probe_does_not_end_the_wait_of_a_drain() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(3, Shape::ALL, async |ctx, shape| {
            ctx.add_gpu_nodes("a", 3, 1).await?;
            let policy = json!({"disruptionPolicy": {"waitForReplacementSeconds": 720}});
            let lws = LwsBuilder::new("llm", 1, 1)
                .spec(policy)
                .pod(ctx.gpu_pod(1));
            ctx.create(shape.build(lws.manual_readiness())).await?;
            let leader = live_pod(ctx, |_| true).await?;
            ctx.make_ready(leader.name()).await?;
            wait_for_state(ctx, shape, "Available").await?;
            ctx.wait_for_steady_state().await?;
            let surge_group_loads = async {
                let surge_group = live_pod(ctx, |pod| pod.uid() != leader.uid()).await?;
                check_recovery_from_failed_probe(ctx, &leader).await?;
                ctx.make_ready(surge_group.name()).await
            };
            futures::try_join!(ctx.drain_node_of(&leader), surge_group_loads).map(drop)
        })
        .await
    })
    .await
}

#[tokio::test]
async fn failed_probe_does_not_let_a_pending_rollback_take_the_last_group() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(3, Shape::ALL, async |ctx, shape| {
            ctx.add_gpu_nodes("a", 2, 1).await?;
            let set = |image| {
                let lws = LwsBuilder::new("llm", 1, 1).pod(pod(ctx, image, 1));
                let mut set = shape.build(lws.surge_one_at_a_time());
                set["spec"]["revisionHistoryLimit"] = json!(5);
                set
            };
            let update =
                |image| ctx.patch(shape.kind(), "llm", json!({"spec": set(image)["spec"]}));
            ctx.create(set(OLD)).await?;
            wait_for_only(ctx, OLD, 1).await?;
            update(NEW).await?;
            wait_for_only(ctx, NEW, 1).await?;
            let leader = live_pod(ctx, |_| true).await?;
            add_batch_pod(ctx, "batch").await?;
            update(OLD).await?;
            wait_for_unschedulable(ctx, 1).await?;
            // A rollout of roles gives the scheduler a minute.
            tokio::time::sleep(Duration::from_secs(61)).await;
            check_recovery_from_failed_probe(ctx, &leader).await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn crashed_group_returns_soon_after_stateful_sets_are_admitted_again() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.for_every_case(3, Shape::ALL, async |ctx, shape| {
            ctx.add_gpu_nodes("a", 2, 1).await?;
            let lws = LwsBuilder::new("llm", 1, 2).pod(pod(ctx, OLD, 1));
            ctx.create(shape.build(lws)).await?;
            wait_for_only(ctx, OLD, 2).await?;
            ctx.deny_creates("apps", "statefulsets", "false").await?;
            let (leader, worker) = first_group(ctx)?;
            ctx.restart_container(worker.name(), "c").await?;
            // By then, a delay that keeps doubling would outlast the wait below.
            tokio::time::sleep(Duration::from_secs(200)).await;
            ensure!(ctx.state().serving_groups().is_empty());
            ctx.allow_creates().await?;
            wait_for_recovery(ctx, &leader, 1).await
        })
        .await
    })
    .await
}
