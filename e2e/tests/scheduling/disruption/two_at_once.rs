//! Tests that serving groups come first, also when a fault occurs during a surge eviction or an
//! unfinished rollout.
//!
//! Fixtures and terms are defined in [`lws_e2e::fixtures::model`].

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lws_api::names::label;
use lws_e2e::fixtures::capacity::{NEW, OLD, is_new, pod, wait_for_bound_pods, wait_for_only};
use lws_e2e::fixtures::model::{
    BOTH, Fault, LOAD, ONE_GROUP, RECOVERY, Roles, TWO_ROLES, WAIT, is_unschedulable, play, ready,
    role_of,
};
use lws_e2e::fixtures::starts::{Start, has_failed};
use lws_e2e::{Kind, NamespaceState, Object};
use serde_json::json;
use tokio::time::sleep;

/// A `startupDeadlineSeconds` for the tests in which a group hangs on the nodes that another needs.
const STARTUP_DEADLINE: u64 = 30;

/// The surge group takes the only free nodes. A load that exceeds the wait costs one outage.
#[tokio::test]
async fn surge_group_serves_for_as_long_as_the_drained_node_is_away() -> Result<()> {
    play(
        BOTH,
        &[(LOAD, WAIT), (15, 10)],
        async |mut model, (load, wait)| {
            model.load = load;
            model.overrides["disruptionPolicy"]["waitForReplacementSeconds"] = json!(wait);
            let leader = model.start(1).await?;
            let mut since = model.ctx.history_position();
            model.inject(Fault::Drain, &leader).await?;
            model.ensure_recovery(&leader).await?;
            if load > wait {
                since = model.ctx.history_position();
            }
            sleep(Duration::from_secs(2 * wait)).await;
            model.uncordon_node_of(&leader).await?;
            wait_for_only(model.ctx, OLD, model.pods()).await?;
            model.ensure_no_gap(since)
        },
    )
    .await
}

#[tokio::test]
async fn new_revision_that_lacks_capacity_for_one_role_releases_its_ready_groups() -> Result<()> {
    let faults = [Fault::Drain, Fault::LostNode];
    play(&[TWO_ROLES], &faults, async |model, fault| {
        model.start(1).await?;
        model.roll_out(Start::Loads, is_unschedulable).await?;
        model
            .wait_for("one new role is ready", |it| it.serving_groups().len() == 3)
            .await?;
        let lacks_decode = ready(&model.ctx.state(), "decode", NEW).is_empty();
        let leader = model.old_leader(if lacks_decode { "decode" } else { "prefill" })?;
        model.inject(fault, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

#[tokio::test]
async fn old_group_returns_while_a_bad_rollout_waits_on_a_full_pool() -> Result<()> {
    let variants = [
        (Start::LacksImage, Fault::Crash),
        (Start::LacksImage, Fault::DrainAndReturn),
        (Start::Hangs, Fault::Crash),
    ];
    play(BOTH, &variants, async |mut model, (start, fault)| {
        model.overrides["failurePolicy"]["startupDeadlineSeconds"] = json!(STARTUP_DEADLINE);
        let leader = model.start(0).await?;
        model.roll_out(start, is_unschedulable).await?;
        model.inject(fault, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

/// The set has the annotation for full clusters, and so the default limits.
#[tokio::test]
async fn old_role_that_restarts_once_is_not_retired_for_a_revision_that_hangs() -> Result<()> {
    let roles: Roles = &[("prefill", 1), ("decode", 2)];
    play(&[roles], &[()], async |mut model, ()| {
        model.overrides["failurePolicy"]["startupDeadlineSeconds"] = json!(STARTUP_DEADLINE);
        model.overrides = json!({
            "failurePolicy": model.overrides["failurePolicy"],
            "disruptionPolicy": {},
            "capacityPolicy": model.overrides["capacityPolicy"],
        });
        let leader = model.start(0).await?;
        model.roll_out(Start::Hangs, is_unschedulable).await?;
        // A rollout may release capacity after a minute.
        sleep(Duration::from_secs(65)).await;
        model.inject(Fault::Crash, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

#[tokio::test]
async fn drained_group_returns_beside_a_revision_that_hangs() -> Result<()> {
    let faults = [Fault::Drain, Fault::DrainAndReturn];
    play(BOTH, &faults, async |mut model, fault| {
        model.overrides["failurePolicy"]["startupDeadlineSeconds"] = json!(STARTUP_DEADLINE);
        let leader = model.start(model.roles.len()).await?;
        model.roll_out(Start::Hangs, Object::is_leader).await?;
        wait_for_bound_pods(model.ctx, 2 * model.pods()).await?;
        model.inject(fault, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

#[tokio::test]
async fn drain_beside_a_mistyped_tag_costs_no_serving_time() -> Result<()> {
    play(BOTH, &[()], async |model, ()| {
        let leader = model.start(model.roles.len()).await?;
        let since = model.ctx.history_position();
        model.roll_out(Start::LacksImage, has_failed).await?;
        model.inject(Fault::Drain, &leader).await?;
        model.ensure_recovery(&leader).await?;
        sleep(Duration::from_secs(WAIT)).await;
        model.ensure_no_gap(since)
    })
    .await
}

/// The pool has free capacity for one more group of each role at the largest size.
#[tokio::test]
async fn old_revision_scales_beside_a_mistyped_tag() -> Result<()> {
    let sets: [Roles; 2] = [&[("", 4)], &[("decode", 4), ("prefill", 1)]];
    play(&sets, &[()], async |mut model, ()| {
        let leader = model.start(4 + model.roles.len()).await?;
        let since = model.ctx.history_position();
        model.roll_out(Start::LacksImage, has_failed).await?;
        for groups in [2, 4, 8] {
            model.roles[0].1 = groups;
            model.apply(NEW).await?;
            let holds = |it: &NamespaceState| ready(it, role_of(&leader), OLD).len() == groups;
            model
                .wait_for(&format!("{groups} groups serve"), holds)
                .await?;
        }
        model.ensure_no_gap(since)
    })
    .await
}

/// Nothing serves, so the corrected template gets the capacity although `maxUnavailable` is 0.
#[tokio::test]
async fn fix_of_a_failing_revision_serves_on_a_full_pool() -> Result<()> {
    let starts = [Start::LacksImage, Start::Crashes];
    play(BOTH, &starts, async |model, start| {
        let leader = model.start(0).await?;
        model.old.set(start);
        model.inject(Fault::Crash, &leader).await?;
        let fails_again = |pod: &Object| pod.uid() != leader.uid() && has_failed(pod);
        model.wait_for_pod("a start fails", fails_again).await?;
        model.apply(NEW).await?;
        if model.kind() == Kind::Lws {
            // If the old group is terminating, an Ordinal surge group gets its nodes and stays.
            return model.wait_until_available_with(NEW).await;
        }
        sleep(Duration::from_secs(80)).await;
        wait_for_only(model.ctx, NEW, model.pods()).await
    })
    .await
}

/// The quota fits one group of each role, so each revision could keep only a part of a group.
#[tokio::test]
async fn fix_of_a_crashing_revision_gets_its_quota() -> Result<()> {
    play(BOTH, &[()], async |model, ()| {
        model.ctx.create_gpu_quota(model.pods()).await?;
        let leader = model.start(model.roles.len()).await?;
        model.old.set(Start::Crashes);
        model.inject(Fault::Crash, &leader).await?;
        model.wait_for_failing_revision().await?;
        model.apply(NEW).await?;
        sleep(Duration::from_secs(80)).await;
        wait_for_only(model.ctx, NEW, model.pods()).await
    })
    .await
}

/// The second revision's prefill crashes, so its ready decode serves nothing. After a node is
/// lost, the pool fits exactly the old revision and the fix.
#[tokio::test]
async fn fix_gets_the_nodes_of_a_revision_that_never_served() -> Result<()> {
    play(&[TWO_ROLES], &[()], async |model, ()| {
        model.start(model.roles.len()).await?;
        model.ctx.add_gpu_nodes("b", 1, 1).await?;
        model.old.set(Start::Crashes);
        model.apply("nginx:crashing").await?;
        model.wait_for_failing_revision().await?;
        model
            .inject(Fault::LostNode, &model.old_leader("decode")?)
            .await?;
        model.apply(NEW).await?;
        model
            .wait_for("the fix serves", |it| model.serves(it, NEW))
            .await
    })
    .await
}

#[tokio::test]
async fn fix_gets_the_nodes_of_a_group_that_hangs() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.overrides["failurePolicy"]["startupDeadlineSeconds"] = json!(STARTUP_DEADLINE);
        let leader = model.start(0).await?;
        model.old.set(Start::Hangs);
        model.inject(Fault::Crash, &leader).await?;
        model.apply(NEW).await?;
        model
            .wait_for("the fix serves", |it| model.serves(it, NEW))
            .await
    })
    .await
}

/// The variant is the image that returns, after the new revision has failed too. The old revision
/// keeps the nodes, so the new one needs a restart.
#[tokio::test]
async fn model_serves_once_either_missing_image_is_back() -> Result<()> {
    play(BOTH, &[OLD, NEW], async |model, image| {
        let leader = model.start(0).await?;
        model.old.set(Start::LacksImage);
        model.inject(Fault::Crash, &leader).await?;
        model.wait_for_failing_revision().await?;
        model.roll_out(Start::LacksImage, has_failed).await?;
        model
            .wait_for("the old revision is tried again", |state| {
                let mut pods = state.all(Kind::Pod);
                pods.any(|it| !is_new(it) && has_failed(it) && !it.is_terminating())
            })
            .await?;
        let start = if image == OLD { model.old } else { model.new };
        start.set(Start::Loads);
        if image == NEW {
            let output = model
                .ctx
                .plugin(&["rollout", "restart", model.name()])
                .await?;
            ensure!(output.success, "{output:?}");
        }
        let serves = |state: &NamespaceState| model.serves(state, image);
        model
            .ctx
            .wait_for_within(2 * RECOVERY, "the model serves", serves)
            .await
    })
    .await
}

/// A node of the old group is cordoned, so the pool fits only the surge group.
#[tokio::test]
async fn rollout_completes_although_an_old_node_cannot_be_reused() -> Result<()> {
    play(&[ONE_GROUP], &[()], async |model, ()| {
        let (ctx, leader) = (model.ctx, model.start(1).await?);
        let since = ctx.history_position();
        ctx.kubectl(&["cordon", leader.str_at("/spec/nodeName")])
            .await?;
        model.apply(NEW).await?;
        model.wait_until_available_with(NEW).await?;
        let status = ["rollout", "status", model.name(), "--timeout=30s"];
        let output = ctx.plugin(&status).await?;
        ensure!(output.success, "the rollout is not complete: {output:?}");
        model.uncordon_node_of(&leader).await?;
        wait_for_only(ctx, NEW, model.pods()).await?;
        let fewest = ctx.state().fewest_whole_groups(since, |_| true);
        ensure!(fewest > 0, "the model was down");
        Ok(())
    })
    .await
}

/// The variant has the numbers of failed starts before the rollout, and after the drain.
#[tokio::test]
async fn old_group_returns_beside_a_hang_although_some_of_its_starts_fail() -> Result<()> {
    play(
        BOTH,
        &[(1, 1), (0, 2)],
        async |mut model, (before, after)| {
            model.overrides["failurePolicy"]["startupDeadlineSeconds"] = json!(STARTUP_DEADLINE);
            let mut leader = model.start(0).await?;
            if before > 0 {
                model
                    .fail_starts_after(Fault::Crash, &leader, before)
                    .await?;
                model.ensure_recovery(&leader).await?;
                leader = model.old_leader(model.roles[0].0)?;
            }
            model.roll_out(Start::Hangs, is_unschedulable).await?;
            model
                .fail_starts_after(Fault::DrainAndReturn, &leader, after)
                .await?;
            model.ensure_recovery(&leader).await
        },
    )
    .await
}

/// One of three groups has failed on a node that is gone, so two groups fit.
#[tokio::test]
async fn crashed_group_returns_beside_a_bad_rollout_after_old_failures() -> Result<()> {
    let sets: [Roles; 2] = [&[("", 3)], &[("decode", 3), ("prefill", 1)]];
    play(
        &sets,
        &[Start::LacksImage, Start::Hangs],
        async |mut model, start| {
            model.overrides["failurePolicy"]["startupDeadlineSeconds"] = json!(STARTUP_DEADLINE);
            let (ctx, role) = (model.ctx, model.roles[0].0);
            let first = model.start(0).await?;
            model.fail_starts_after(Fault::Crash, &first, 2).await?;
            model.inject(Fault::DeletedNode, &first).await?;
            model
                .wait_for_pod("the group no longer fits", is_unschedulable)
                .await?;
            model.roll_out(start, is_unschedulable).await?;

            let (since, crashed) = (ctx.history_position(), model.old_leader(role)?);
            model.inject(Fault::Crash, &crashed).await?;
            model
                .wait_for("two groups serve again", |state| {
                    ready(state, role, OLD).len() == 2
                        && !state.serving_uids().contains(crashed.uid())
                })
                .await?;
            sleep(Duration::from_secs(15)).await;
            let state = ctx.state();
            ensure!(
                ready(&state, role, OLD).len() == 2,
                "a group was lost again"
            );
            let changes = state.history().iter().skip(since).map(|it| &it.object);
            let deleted = changes.filter(|it| it.is_leader() && it.is_terminating());
            let deleted = BTreeSet::from_iter(deleted.map(Object::uid)).len();
            ensure!(deleted <= 8, "{deleted} groups were deleted");
            Ok(())
        },
    )
    .await
}

/// The image `NEW` runs first, and is gone when the user returns to it. The variant is the free
/// capacity, in groups per role.
#[tokio::test]
async fn drained_group_returns_after_a_revert_to_a_deleted_tag() -> Result<()> {
    play(BOTH, &[0, 1], async |mut model, capacity| {
        let ctx = model.ctx;
        let nodes = model.pods() + 2 * capacity * model.roles.len();
        ctx.add_gpu_nodes("a", nodes, 1).await?;
        let recommended = model.overrides.clone();
        let in_place = json!({"maxSurge": 0, "maxUnavailable": 1});
        model.overrides["rolloutStrategy"]["rollingUpdateConfiguration"] = in_place;
        model.overrides["revisionHistoryLimit"] = json!(3);
        for image in [NEW, OLD] {
            model.apply(image).await?;
            wait_for_only(ctx, image, model.pods()).await?;
            ctx.wait_for_steady_state().await?;
        }
        model.overrides["rolloutStrategy"] = recommended["rolloutStrategy"].clone();
        let leader = model.old_leader(model.roles[0].0)?;
        let is_stuck = |pod: &Object| has_failed(pod) || is_unschedulable(pod);
        model.roll_out(Start::LacksImage, is_stuck).await?;
        sleep(Duration::from_secs(5)).await;
        model.inject(Fault::DrainAndReturn, &leader).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

/// Two new decode groups have replaced old ones, and depend on the only new prefill.
#[tokio::test]
async fn all_groups_serve_again_after_a_rollout_loses_its_only_new_prefill() -> Result<()> {
    let roles: Roles = &[("prefill", 1), ("decode", 3)];
    let faults = [Fault::DeletedNode, Fault::LostNode];
    play(&[roles], &faults, async |mut model, fault| {
        // The load outlasts the time that Kubernetes needs to notice the fault.
        model.load = 20;
        model.start(2).await?;
        let since = model.ctx.history_position();
        model.apply(NEW).await?;
        let is_half_done = |state: &NamespaceState| ready(state, "decode", NEW).len() == 2;
        model
            .wait_for("two new decodes serve", is_half_done)
            .await?;
        let prefill = ready(&model.ctx.state(), "prefill", NEW).pop();
        let prefill = prefill.context("the new prefill is not ready")?;
        model.inject(fault, &prefill).await?;

        let all_serve = |state: &NamespaceState| {
            let images = [OLD, NEW].into_iter().filter(|it| model.serves(state, it));
            let decodes: usize = images.map(|it| ready(state, "decode", it).len()).sum();
            decodes >= 3 && !state.serving_uids().contains(prefill.uid())
        };
        let text = "three decodes serve with another new prefill";
        model
            .ctx
            .wait_for_within(2 * RECOVERY, text, all_serve)
            .await?;
        if ready(&model.ctx.state(), "prefill", OLD).is_empty() {
            return Ok(()); // The rollout has finished.
        }
        model.ensure_no_gap(since)
    })
    .await
}

#[tokio::test]
async fn pause_does_not_end_the_wait_of_a_drain_beside_a_mistyped_tag() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.load = 10;
        let leader = model.start(model.roles.len()).await?;
        let since = model.ctx.history_position();
        model.roll_out(Start::LacksImage, has_failed).await?;
        let pause = async {
            sleep(Duration::from_secs(3)).await;
            model.ctx.plugin(&["rollout", "pause", model.name()]).await
        };
        let ((), paused) = tokio::try_join!(model.inject(Fault::Drain, &leader), pause)?;
        ensure!(paused.success, "{}", paused.stderr);
        model.ensure_recovery(&leader).await?;
        model.ensure_no_gap(since)
    })
    .await
}

#[tokio::test]
async fn new_group_finishes_after_failed_starts_although_the_old_group_crashes() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.load = 20;
        let (ctx, role) = (model.ctx, model.roles[0].0);
        let leader = model.start(model.roles.len() + 1).await?;
        model.roll_out(Start::Crashes, has_failed).await?;
        // lws acts on a failing revision only after a minute.
        sleep(Duration::from_secs(60)).await;
        let crashed = model.crashed_leaders(&ctx.state());
        let has_crashed = |state: &NamespaceState| model.crashed_leaders(state) > crashed;
        model.wait_for("another start fails", has_crashed).await?;
        model.new.set(Start::Loads);
        sleep(Duration::from_secs(12)).await;

        let is_loading = |pod: &&Object| is_new(pod) && pod.is_leader() && role_of(pod) == role;
        let loading = ctx.state().all(Kind::Pod).find(is_loading).cloned();
        let loading = loading.context("no new group is loading")?;
        model.inject(Fault::Crash, &leader).await?;
        model.ensure_load_ends(&loading).await
    })
    .await
}

#[tokio::test]
async fn mistyped_selector_does_not_replace_a_group_that_restarts() -> Result<()> {
    play(&[ONE_GROUP], &[()], async |mut model, ()| {
        model.load = 25;
        let leader = model.start(0).await?;
        model.inject(Fault::Crash, &leader).await?;
        let restarts = |pod: &Object| pod.is_leader() && pod.uid() != leader.uid();
        model.wait_for_pod("the group restarts", restarts).await?;
        sleep(Duration::from_secs(2)).await;
        let mut template = pod(model.ctx, NEW, 1);
        template["spec"]["nodeSelector"]["mistyped"] = json!("true");
        let patch = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": template}}});
        model.ctx.patch(Kind::Lws, "llm", patch).await?;
        let waits = |pod: &Object| is_new(pod) && is_unschedulable(pod);
        model.wait_for_pod("the new group waits", waits).await?;
        model.ensure_recovery(&leader).await
    })
    .await
}

/// The registry is away for longer than any minute of tolerance.
#[tokio::test]
async fn failing_old_role_is_not_reclaimed_for_an_earlier_bad_rollout() -> Result<()> {
    play(BOTH, &[()], async |model, ()| {
        let leader = model.start(0).await?;
        model.roll_out(Start::LacksImage, is_unschedulable).await?;
        model.old.set(Start::LacksImage);
        model.inject(Fault::Crash, &leader).await?;
        sleep(Duration::from_secs(130)).await;
        model.old.set(Start::Loads);
        model.ensure_recovery(&leader).await
    })
    .await
}

/// The wait for a replacement outlasts the test, so its end cannot be what frees the capacity.
#[tokio::test]
async fn surge_group_that_cannot_pull_its_image_does_not_delay_the_fix() -> Result<()> {
    play(BOTH, &[()], async |mut model, ()| {
        model.overrides["disruptionPolicy"]["waitForReplacementSeconds"] = json!(720);
        let leader = model.start(model.roles.len()).await?;
        model.old.set(Start::LacksImage);
        let drain = format!("drain {} --timeout=9s", leader.str_at("/spec/nodeName"));
        let outcome = model.ctx.kubectl_line(&drain).await;
        ensure!(outcome.is_err(), "the drain did not wait");
        model
            .wait_for_pod("the surge group fails", has_failed)
            .await?;
        model.apply(NEW).await?;
        model
            .wait_for("the fix serves", |it| model.serves(it, NEW))
            .await
    })
    .await
}

/// The variant is the worker index of the stuck pod. Its node stays Ready.
#[tokio::test]
async fn model_returns_beside_a_pod_that_cannot_be_killed() -> Result<()> {
    play(BOTH, &["0", "1"], async |model, index| {
        let ctx = model.ctx;
        let leader = model.start(model.roles.len()).await?;
        let in_group = |pod: &&Object| role_of(pod) == role_of(&leader);
        let mut pods = Vec::from_iter(ctx.state().all(Kind::Pod).filter(in_group).cloned());
        pods.sort_by_key(|pod| pod.label(label::WORKER_INDEX) == Some(index));
        let (crashed, stuck) = (&pods[0], &pods[1]);
        ctx.block_termination(&[stuck.name()]).await?;
        model.inject(Fault::Crash, crashed).await?;
        model.ensure_recovery(crashed).await?;

        let since = ctx.history_position();
        let names = [stuck.name(), stuck.str_at("/spec/nodeName")];
        ctx.wait_for("a condition names the pod and its node", |state| {
            let conditions = state.get(model.kind(), "llm").at("/status/conditions");
            let conditions = conditions.as_array().into_iter().flatten();
            let mut messages = conditions.filter_map(|it| it["message"].as_str());
            messages.any(|message| names.iter().all(|name| message.contains(name)))
        })
        .await?;
        let awaits_kubelet = |member: &Object| {
            ctx.state().all(Kind::Pod).any(|pod| {
                pod.uid() == member.uid() && pod["metadata"]["deletionGracePeriodSeconds"] != 0
            })
        };
        ensure!(awaits_kubelet(stuck), "the stuck pod was force-deleted");
        ensure!(!awaits_kubelet(crashed), "the other pod has not stopped");

        ctx.finish_termination(&[stuck.name()]).await?;
        wait_for_only(ctx, OLD, model.pods()).await?;
        model.ensure_no_gap(since)
    })
    .await
}
