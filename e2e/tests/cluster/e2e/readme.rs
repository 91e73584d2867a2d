//! The manifest in the README works as shown, and each claim about the policies holds for
//! `examples/keep-serving/policies.yaml`.
//!
//! The tests shorten that example's times and give its pods their own nodes, each of which fits one
//! pod. `operations/plugin_forecast.rs` checks the README's forecast.
//! Fixtures and terms are defined in [`lws_e2e`].

use std::fs;

use anyhow::{Context, Result, ensure};
use lws_api::names::annotation;
use lws_e2e::fixtures::readme::{
    GPUS, SIZE, apply_without_warning, block, in_pool, manifest, run_shown_set, with_image,
};
use lws_e2e::fixtures::tutorial::output_matches;
use lws_e2e::{GPU, GpuSource, Kind, Object, TestContext, on_shared_cluster};
use lws_testenv::MANUAL_STATUS;
use serde_json::{Value, json};

/// The seconds of a wait or a deadline that is meant to run out. It exceeds `minReadySeconds`.
const SHORT: u32 = 4;

/// Runs a test with GPUs from limits, as in the manifest, and from claims.
async fn with_each_source(test: impl AsyncFn(&TestContext, GpuSource) -> Result<()>) -> Result<()> {
    let scenario = async |ctx: &TestContext, source| {
        ctx.use_gpus(source, GPUS).await?;
        test(ctx, source).await
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(2, GpuSource::ALL, scenario).await).await
}

/// Sets the time at `path` to [`SHORT`]. The manifest must already have the time's policy.
fn shorten(set: &mut Value, policy: &str, path: &[&str]) -> Result<()> {
    let mut time = set["spec"]
        .get_mut(policy)
        .with_context(|| format!("the manifest has no {policy}"))?;
    for key in path {
        time = &mut time[key];
    }
    *time = json!(SHORT);
    Ok(())
}

/// Adds nodes for `groups` groups, starts the set, and returns its leader and its worker.
async fn start(ctx: &TestContext, set: &Value, groups: usize) -> Result<[Object; SIZE]> {
    ctx.add_gpu_nodes("a", groups * SIZE, GPUS).await?;
    ctx.apply(set.clone()).await?;
    wait_for_state(ctx, "Available").await?;
    ctx.wait_for_steady_state().await?;
    let state = ctx.state();
    let find = |is_leader| state.all(Kind::Pod).find(|it| it.is_leader() == is_leader);
    let (leader, worker) = find(true).zip(find(false)).context("no group exists")?;
    Ok([leader.clone(), worker.clone()])
}

async fn wait_for_state(ctx: &TestContext, expected: &str) -> Result<()> {
    ctx.wait_for(&format!("the state is {expected}"), |state| {
        let set = state.find(Kind::Lws, "llm");
        set.is_some_and(|set| set.str_at("/status/state") == expected)
    })
    .await
}

/// Waits until the set is available without the group of `member`.
async fn wait_for_replacement(ctx: &TestContext, member: &Object) -> Result<()> {
    ctx.wait_for("another group serves", |state| {
        let serving = state.serving_uids();
        state.is_available("llm") && serving.len() == SIZE && !serving.contains(member.uid())
    })
    .await
}

fn ensure_no_gap(ctx: &TestContext, since: usize) -> Result<()> {
    let fewest = ctx.state().fewest_whole_groups(since, |_| true);
    ensure!(fewest > 0, "no group served for a while");
    Ok(())
}

#[tokio::test]
async fn shown_manifest_creates_the_shown_pods_and_recreates_them_together() -> Result<()> {
    on_shared_cluster(async |ctx| {
        run_shown_set(ctx).await?;
        let pods = ctx.kubectl_line("get pods").await?;
        ensure!(output_matches(&pods, &block("NAME ")?), "{pods}");

        let old = ctx.state().pod_uids("my-model");
        ctx.kubectl_line("delete pod my-model-0-1 --wait=false")
            .await?;
        ctx.wait_for_replacement("my-model", 0, &old).await
    })
    .await
}

#[tokio::test]
async fn shown_policies_restart_no_pod_and_remove_the_predicted_outages() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let mut set = run_shown_set(ctx).await?;
        let before = ctx.state().pod_uids("my-model");

        let policies: Value = serde_saphyr::from_str(&block("spec:")?)?;
        json_patch::merge(&mut set, &policies);
        apply_without_warning(ctx, &set).await?;
        ctx.wait_for_condition("my-model", "DisruptionProtected")
            .await?;
        ctx.wait_for_steady_state().await?;
        assert_eq!(ctx.state().pod_uids("my-model"), before);

        let forecast = ctx.plugin(&["forecast", "my-model"]).await?;
        for outcome in ["Node drain Keeps serving:", "Rollout Keeps serving:"] {
            ensure!(forecast.mentions(outcome), "{forecast:?}");
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn manifest_is_accepted_without_a_warning_and_tells_when_it_serves() -> Result<()> {
    on_shared_cluster(async |ctx| {
        let set = manifest()?;
        let group = &set["spec"]["leaderWorkerTemplate"];
        assert_eq!(group["size"], SIZE);
        // KWOK runs no probe. Without one, a loading or hung group would count as serving.
        let leader = &group["leaderTemplate"]["spec"]["containers"][0];
        assert!(leader["readinessProbe"].is_object());
        assert_eq!(leader["resources"]["limits"][GPU], GPUS);

        let file = tempfile::NamedTempFile::new()?;
        fs::write(&file, set.to_string())?;
        let path = file.path().display();
        let line = format!("apply --dry-run=server --warnings-as-errors -f {path}");
        ctx.kubectl_line(&line).await.map(drop)
    })
    .await
}

#[tokio::test]
async fn drain_starts_the_replacement_first() -> Result<()> {
    with_each_source(async |ctx, _| {
        let [_, worker] = start(ctx, &in_pool(ctx)?, 2).await?;
        let since = ctx.history_position();
        let is_shown = async {
            wait_for_state(ctx, "SurgeEviction").await?;
            ctx.wait_for_pods("llm", 2 * SIZE).await?;
            // The plugin knows the surge group from the annotation, which can be written later.
            ctx.wait_for("the surge group is recorded", |state| {
                let leaders = state.get(Kind::Deployment, "llm");
                let recorded = leaders
                    .annotation(annotation::REPLACEMENTS)
                    .unwrap_or_default();
                let mut pods = state.pods_of("llm").filter(|pod| pod.is_leader());
                pods.all(|leader| recorded.contains(leader.name()))
            })
            .await?;
            ctx.plugin(&["status", "llm"]).await
        };
        let (_, status) = futures::try_join!(ctx.drain_node_of(&worker), is_shown)?;
        assert!(status.stdout.contains("(surge)"), "{status:?}");
        wait_for_replacement(ctx, &worker).await?;
        wait_for_state(ctx, "Available").await?;
        let failures = ctx.state().lws("llm").at("/status/recentFailures").clone();
        assert_eq!(failures, Value::Null, "a surge eviction is no failure");
        ensure_no_gap(ctx, since)
    })
    .await
}

#[tokio::test]
async fn drain_without_free_capacity_goes_ahead_after_the_wait() -> Result<()> {
    with_each_source(async |ctx, _| {
        let mut set = in_pool(ctx)?;
        shorten(&mut set, "disruptionPolicy", &["waitForReplacementSeconds"])?;
        let [_, worker] = start(ctx, &set, 1).await?;
        ctx.drain_node_of(&worker).await?;
        wait_for_state(ctx, "Unschedulable").await?;
        ctx.add_gpu_nodes("b", 1, GPUS).await?;
        wait_for_replacement(ctx, &worker).await
    })
    .await
}

#[tokio::test]
async fn hung_group_recovers() -> Result<()> {
    with_each_source(async |ctx, _| {
        let mut set = in_pool(ctx)?;
        shorten(&mut set, "failurePolicy", &["unreadyDeadlineSeconds"])?;
        let [leader, _] = start(ctx, &set, 1).await?;
        ctx.hang(leader.name()).await?;
        wait_for_replacement(ctx, &leader).await?;
        ctx.wait_for_event("Warning", "GroupFailed", "UnreadyDeadlineExceeded")
            .await
    })
    .await
}

/// The default of 30 seconds applies, because a value in the manifest overrides some safeguards.
#[tokio::test]
async fn group_on_a_lost_node_recovers() -> Result<()> {
    with_each_source(async |ctx, source| {
        ctx.for_every_case(SIZE, 0..SIZE, async |ctx, member| {
            ctx.use_gpus(source, GPUS).await?;
            let pods = start(ctx, &in_pool(ctx)?, 1).await?;
            let lost = &pods[member];
            ctx.add_gpu_nodes("b", 1, GPUS).await?;
            ctx.lose_node_of(lost).await?;
            if !lost.is_leader() {
                // The leader stays until its worker is gone. A kubelet reports that its containers
                // have exited, which frees its GPUs, but KWOK does not.
                let leader = pods[0].name();
                ctx.wait_for("the leader is deleted", |state| {
                    state.pod(leader).is_terminating()
                })
                .await?;
                ctx.stop_containers(leader).await?;
            }
            wait_for_replacement(ctx, lost).await?;
            ensure!(ctx.state().has(Kind::Pod, lost.name()));
            ctx.finish_termination(&[lost.name()]).await
        })
        .await
    })
    .await
}

#[tokio::test]
async fn half_scheduled_groups_stop_blocking_each_other() -> Result<()> {
    with_each_source(async |ctx, _| {
        let mut set = in_pool(ctx)?;
        shorten(&mut set, "capacityPolicy", &["schedulingDeadlineSeconds"])?;
        // The leader of each set gets the node that is added just before it.
        for (count, name) in [(1, "first"), (2, "second")] {
            let node = ctx.add_gpu_nodes(name, 1, GPUS).await?.remove(0);
            let mut copy = set.clone();
            copy["metadata"]["name"] = json!(name);
            let worker = &mut copy["spec"]["leaderWorkerTemplate"]["workerTemplate"];
            worker["spec"]["nodeSelector"]["open"] = json!("true");
            ctx.apply(copy).await?;
            ctx.wait_for(&format!("a leader runs on {node}"), |state| {
                let pods = state.all(Kind::Pod);
                pods.filter(|pod| pod.is("PodScheduled")).count() == count
            })
            .await?;
        }
        // Workers may now use these nodes too, but each has the leader of another group.
        let nodes = format!("{0}-first-0 {0}-second-0", ctx.namespace());
        ctx.kubectl_line(&format!("label node {nodes} open=true"))
            .await?;
        ctx.wait_for("one group serves", |state| {
            state.serving_groups().len() == 1
        })
        .await?;
        ctx.wait_for_event("Normal", "GroupReclaimed", "").await
    })
    .await
}

#[tokio::test]
async fn bad_rollout_stops_and_one_command_undoes_it_or_a_finished_one() -> Result<()> {
    with_each_source(async |ctx, _| {
        let set = in_pool(ctx)?;
        let [leader, _] = start(ctx, &set, 2).await?;
        let since = ctx.history_position();
        let undo = async || {
            let output = ctx.plugin(&["rollout", "undo", "llm"]).await?;
            ensure!(output.success, "{output:?}");
            ctx.wait_for("only the first image runs", |state| {
                let mut pods = state.all(Kind::Pod);
                state.is_available("llm") && pods.all(|pod| pod.image() == leader.image())
            })
            .await
        };

        ctx.apply(with_image(set.clone(), "example.com/engine:2"))
            .await?;
        wait_for_replacement(ctx, &leader).await?;
        ctx.wait_for_steady_state().await?;
        undo().await?;

        let mut bad = with_image(set, "example.com/engine:never-ready");
        shorten(&mut bad, "progressDeadlineSeconds", &[])?;
        let template = &mut bad["spec"]["leaderWorkerTemplate"]["leaderTemplate"];
        template["metadata"]["annotations"][MANUAL_STATUS] = json!("true");
        // An apply would conflict with the fields that the undo has written.
        ctx.patch(Kind::Lws, "llm", bad).await?;
        wait_for_state(ctx, "Stalled").await?;
        undo().await?;
        wait_for_state(ctx, "Available").await?;
        ensure_no_gap(ctx, since)
    })
    .await
}
