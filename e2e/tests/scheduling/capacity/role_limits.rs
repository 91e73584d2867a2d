//! One role's `maxUnavailable` does not stop a model whose other roles must keep serving.
//!
//! A model serves while some revision has a ready group of every role. No policy is set. Fixtures
//! and terms are defined in [`lws_e2e`].

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lws_api::names::ds_label;
use lws_e2e::fixtures::capacity::rollouts::{BROKEN, Full, Rollout, all_finish};
use lws_e2e::fixtures::capacity::{
    NEW, OLD, pod, wait_for_bound_pods, wait_for_only, wait_for_recovery, wait_for_unschedulable,
};
use lws_e2e::fixtures::starts::{Start, has_failing_revision, run_kubelets};
use lws_e2e::{DsBuilder, Kind, LwsBuilder, Object, TestContext, on_shared_cluster};
use lws_testenv::START_AFTER;
use serde_json::json;
use tokio::time::{sleep, timeout};

const IDENTITIES: [&str; 2] = ["Ordinal", "Hash"];
/// Times above and below the minute after which a DisaggregatedSet releases capacity.
const OVER_A_MINUTE: Duration = Duration::from_secs(80);
const UNDER_A_MINUTE: Duration = Duration::from_secs(50);
const QUEUE_GATE: &str = "e2e.lws/queue";

/// Each model needs 5 GPUs. Its prefill is one group of 1 GPU, with the default limits.
#[derive(Clone, Copy, Debug)]
enum Model {
    /// As in llm-d's guide, decode is one group of 4 GPUs with `maxSurge: 1, maxUnavailable: 0`.
    LlmD,
    /// Decode is two groups of 2 GPUs, with the default limits.
    DefaultLimits,
}

#[derive(Clone, Copy, Debug)]
enum Case {
    FreeNodes,
    BadImage,
    OneNode,
    ScaleUpOnFullNode,
    HungPrefillInFullRack,
    HungPrefillOnSharedNode,
    /// The only node has this many GPUs.
    DeadPrefill(u32, Start),
    CrashOnFullNode,
    RaisedLimits,
    FullQueue,
    UnreadyInstall,
    MistypedInstall,
}

/// The cases mostly wait, so they run at the same time.
#[tokio::test]
async fn rollout_stops_a_model_only_without_capacity_and_if_no_role_forbids_it() -> Result<()> {
    let cases = [
        (Model::LlmD, Case::FreeNodes),
        (Model::LlmD, Case::BadImage),
        (Model::LlmD, Case::OneNode),
        (Model::LlmD, Case::ScaleUpOnFullNode),
        (Model::LlmD, Case::HungPrefillInFullRack),
        (Model::LlmD, Case::HungPrefillOnSharedNode),
        (Model::LlmD, Case::DeadPrefill(5, Start::LacksImage)),
        (Model::LlmD, Case::DeadPrefill(8, Start::LacksImage)),
        (Model::LlmD, Case::DeadPrefill(5, Start::Crashes)),
        (Model::LlmD, Case::CrashOnFullNode),
        (Model::LlmD, Case::RaisedLimits),
        (Model::LlmD, Case::UnreadyInstall),
        (Model::LlmD, Case::MistypedInstall),
        (Model::DefaultLimits, Case::FreeNodes),
        (Model::DefaultLimits, Case::BadImage),
        (Model::DefaultLimits, Case::FullQueue),
        (Model::DefaultLimits, Case::UnreadyInstall),
        (Model::DefaultLimits, Case::MistypedInstall),
    ];
    let cases = IDENTITIES
        .map(|identity| cases.map(|case| (identity, case)))
        .concat();
    let scenario = async |ctx: &TestContext, (identity, (model, case))| {
        let run = Run {
            ctx,
            identity,
            model,
        };
        match case {
            Case::FreeNodes => serves_throughout(run).await,
            Case::BadImage => old_revision_outlasts_a_bad_image(run).await,
            Case::OneNode => serves_until_there_is_capacity(run, 8, 1).await,
            Case::ScaleUpOnFullNode => serves_until_there_is_capacity(run, 5, 2).await,
            Case::HungPrefillInFullRack => {
                hung_prefill_releases_capacity_for_its_replacement(run).await
            }
            Case::HungPrefillOnSharedNode => decode_gets_the_free_capacity_first(run).await,
            Case::DeadPrefill(gpus, fault) => {
                fix_of_a_dead_prefill_gets_the_capacity(run, gpus, fault).await
            }
            Case::CrashOnFullNode => old_decode_gets_its_capacity_back(run).await,
            Case::RaisedLimits => finishes_after_the_printed_command(run).await,
            Case::FullQueue => finishes_in_a_full_queue(run).await,
            Case::UnreadyInstall | Case::MistypedInstall => {
                corrected_install_starts_at_once(run, case).await
            }
        }
    };
    on_shared_cluster(async |ctx| ctx.for_every_case(cases.len(), cases, scenario).await).await
}

#[tokio::test]
async fn roles_of_one_and_two_groups_finish_without_free_capacity() -> Result<()> {
    let rollouts = [Full::Nodes, Full::GpuQuota].map(|full| {
        IDENTITIES.map(|identity| Rollout::new(full, identity, &[(1, 2, 1), (2, 2, 1)], (0, 1)))
    });
    all_finish(rollouts.concat()).await
}

#[derive(Clone, Copy)]
struct Run<'a> {
    ctx: &'a TestContext,
    identity: &'static str,
    model: Model,
}

impl Run<'_> {
    /// Builds the set. Each group is one pod, which loads for 5 seconds.
    fn set(self, image: &str) -> DsBuilder {
        let role = |groups, gpus| {
            LwsBuilder::new("llm", groups, 1)
                .identity(self.identity)
                .pod(pod(self.ctx, image, gpus))
        };
        let decode = match self.model {
            Model::LlmD => role(1, 4).surge_one_at_a_time(),
            Model::DefaultLimits => role(2, 2),
        };
        let set = DsBuilder::new("llm", &[])
            .role("prefill", json!({"spec": role(1, 1).json()["spec"]}))
            .role("decode", json!({"spec": decode.json()["spec"]}))
            .pods(json!({"metadata": {"annotations": {START_AFTER: "5s"}}}));
        if image == BROKEN {
            set.manual_readiness()
        } else {
            set
        }
    }

    fn groups(self) -> usize {
        match self.model {
            Model::LlmD => 2,
            Model::DefaultLimits => 3,
        }
    }

    /// Applies an image and waits until only it runs. Returns the history position at that time.
    async fn roll_out(self, image: &str) -> Result<usize> {
        self.ctx.apply(self.set(image)).await?;
        wait_for_only(self.ctx, image, self.groups()).await?;
        Ok(self.ctx.history_position())
    }
}

fn old_pod(ctx: &TestContext, role: &str) -> Result<Object> {
    let is_wanted = |pod: &&Object| pod.image() == OLD && pod.label(ds_label::ROLE) == Some(role);
    let found = ctx.state().all(Kind::Pod).find(is_wanted).cloned();
    found.with_context(|| format!("{role} has no old pod"))
}

fn ensure_never_down(ctx: &TestContext, since: usize) -> Result<()> {
    let fewest = ctx.state().min_serving("llm", since);
    ensure!(
        fewest.values().all(|groups| *groups > 0),
        "the model was down"
    );
    Ok(())
}

/// Checks that a rollout that cannot advance keeps serving, and names the setting that holds it.
async fn ensure_waits_and_serves(ctx: &TestContext, since: usize) -> Result<()> {
    sleep(OVER_A_MINUTE).await;
    ensure_never_down(ctx, since)?;
    let set = ctx.state().get(Kind::DisaggregatedSet, "llm").clone();
    let progressing = set.condition_entry("Progressing");
    let message = progressing.context("the set is not progressing")?["message"].to_string();
    ensure!(message.contains("maxUnavailable of decode"), "{message}");
    Ok(())
}

/// Makes an old group of `role` unready for 10 seconds, which must cost no group.
async fn outlasts_an_unready_group(ctx: &TestContext, role: &str) -> Result<()> {
    let (pod, serving) = (old_pod(ctx, role)?, ctx.state().serving_uids());
    ctx.hang(pod.name()).await?;
    sleep(Duration::from_secs(10)).await;
    let is_kept = old_pod(ctx, "prefill").is_ok();
    ensure!(
        is_kept,
        "the old prefill was retired while {role} was unready"
    );
    ctx.make_ready(pod.name()).await?;
    // A new group may have become ready meanwhile.
    ctx.wait_for("the same groups serve again", |state| {
        state.serving_uids().is_superset(&serving)
    })
    .await
}

async fn serves_throughout(run: Run<'_>) -> Result<()> {
    run.ctx.add_gpu_nodes("a", 2, 8).await?;
    let since = run.roll_out(OLD).await?;
    run.roll_out(NEW).await?;
    ensure_never_down(run.ctx, since)
}

/// While the rollout is stuck, the old decode is unready for 10 seconds, and later crashes.
async fn old_revision_outlasts_a_bad_image(run: Run<'_>) -> Result<()> {
    let ctx = run.ctx;
    ctx.add_gpu_nodes("a", 2, 8).await?;
    let since = run.roll_out(OLD).await?;
    ctx.apply(run.set(BROKEN)).await?;
    ensure_waits_and_serves(ctx, since).await?;
    outlasts_an_unready_group(ctx, "decode").await?;

    let (prefill, decode) = (old_pod(ctx, "prefill")?, old_pod(ctx, "decode")?);
    let serving = ctx.state().serving_uids();
    ctx.restart_container(decode.name(), "c").await?;
    ctx.wait_for(
        "the recreated decode serves with the old prefill",
        |state| {
            let now = state.serving_uids();
            now.len() == serving.len() && now.contains(prefill.uid()) && !now.contains(decode.uid())
        },
    )
    .await?;

    let since = ctx.history_position();
    run.roll_out(NEW).await?;
    ensure_never_down(ctx, since)
}

/// The only node has `gpus` GPUs. One apply changes the image and sets the groups of `prefill`.
async fn serves_until_there_is_capacity(run: Run<'_>, gpus: u32, prefill: usize) -> Result<()> {
    let ctx = run.ctx;
    ctx.add_gpu_nodes("a", 1, gpus).await?;
    let since = run.roll_out(OLD).await?;
    let replicas = json!({"spec": {"replicas": prefill}});
    ctx.apply(run.set(NEW).role("prefill", replicas)).await?;
    ensure_waits_and_serves(ctx, since).await?;
    for role in ["decode", "prefill"] {
        outlasts_an_unready_group(ctx, role).await?;
    }

    let since = ctx.history_position();
    ctx.add_gpu_nodes("b", 1, 8).await?;
    wait_for_only(ctx, NEW, prefill + 1).await?;
    ensure_never_down(ctx, since)
}

/// Each role has a rack of its own, and only the rack of decode has free capacity for another
/// group.
async fn hung_prefill_releases_capacity_for_its_replacement(run: Run<'_>) -> Result<()> {
    let ctx = run.ctx;
    let in_rack = |set: DsBuilder, role| {
        let group = json!({"workerTemplate": {"spec": {"nodeSelector": {"rack": role}}}});
        set.role(role, json!({"spec": {"leaderWorkerTemplate": group}}))
    };
    let set = |image| in_rack(in_rack(run.set(image), "prefill"), "decode");
    ctx.add_gpu_nodes("prefill", 1, 1).await?;
    ctx.add_gpu_nodes("decode", 1, 8).await?;
    ctx.apply(set(OLD)).await?;
    wait_for_only(ctx, OLD, 2).await?;
    let since = ctx.history_position();
    ctx.hang(old_pod(ctx, "prefill")?.name()).await?;
    ctx.wait_for_steady_state().await?;

    ctx.apply(set(NEW)).await?;
    wait_for_only(ctx, NEW, 2).await?;
    let is_decode = |pod: &Object| pod.label(ds_label::ROLE) == Some("decode");
    let fewest = ctx.state().fewest_whole_groups(since, is_decode);
    ensure!(fewest == 1, "decode fell to {fewest} groups");
    Ok(())
}

/// Four GPUs are free. If the new prefill took one of them, the new decode would never fit.
async fn decode_gets_the_free_capacity_first(run: Run<'_>) -> Result<()> {
    let ctx = run.ctx;
    ctx.add_gpu_nodes("a", 1, 9).await?;
    run.roll_out(OLD).await?;
    ctx.hang(old_pod(ctx, "prefill")?.name()).await?;
    ctx.wait_for_steady_state().await?;
    run.roll_out(NEW).await.map(drop)
}

/// The node is full, so the old revision serves until the user raises the limits.
async fn finishes_after_the_printed_command(run: Run<'_>) -> Result<()> {
    let ctx = run.ctx;
    ctx.add_gpu_nodes("a", 1, 5).await?;
    run.roll_out(OLD).await?;
    ctx.apply(run.set(NEW)).await?;
    sleep(OVER_A_MINUTE).await;
    old_pod(ctx, "decode")?;
    ctx.raise_max_unavailable_as_printed("dset/llm").await?;
    wait_for_only(ctx, NEW, run.groups()).await
}

/// The old prefill restarts, and has `fault` at every start. The new decode fits only in place of the
/// old one, whose `maxUnavailable: 0` protects nothing that serves.
async fn fix_of_a_dead_prefill_gets_the_capacity(
    run: Run<'_>,
    gpus: u32,
    fault: Start,
) -> Result<()> {
    let (ctx, old) = (run.ctx, Cell::new(Start::Loads));
    let scenario = async {
        ctx.add_gpu_nodes("a", 1, gpus).await?;
        ctx.apply(run.set(OLD).manual_readiness()).await?;
        wait_for_only(ctx, OLD, run.groups()).await?;
        ctx.wait_for_steady_state().await?;
        old.set(fault);
        let crashed = old_pod(ctx, "prefill")?;
        ctx.restart_container(crashed.name(), "c").await?;
        ctx.wait_for("the old revision is failing", has_failing_revision)
            .await?;
        ctx.apply(run.set(NEW)).await?;
        sleep(OVER_A_MINUTE).await;
        wait_for_only(ctx, NEW, run.groups()).await
    };
    run_kubelets(ctx, |_| old.get(), scenario).await
}

/// The node is full, so the pending new groups take the GPUs of the old decode when that crashes.
async fn old_decode_gets_its_capacity_back(run: Run<'_>) -> Result<()> {
    let ctx = run.ctx;
    ctx.add_gpu_nodes("a", 1, 5).await?;
    run.roll_out(OLD).await?;
    ctx.apply(run.set(BROKEN)).await?;
    sleep(OVER_A_MINUTE).await;
    wait_for_unschedulable(ctx, run.groups()).await?;
    let crashed = old_pod(ctx, "decode")?;
    ctx.restart_container(crashed.name(), "c").await?;
    wait_for_recovery(ctx, &crashed, run.groups()).await
}

async fn finishes_in_a_full_queue(run: Run<'_>) -> Result<()> {
    let ctx = run.ctx;
    ctx.add_gpu_nodes("a", 2, 8).await?;
    run.roll_out(OLD).await?;
    let gated = json!({"spec": {"schedulingGates": [{"name": QUEUE_GATE}]}});
    ctx.apply(run.set(NEW).pods(gated)).await?;
    tokio::select! {
        result = wait_for_only(ctx, NEW, run.groups()) => result,
        result = admit_pods(ctx, run.groups()) => result,
    }
}

/// Acts as a queue that lets at most `limit` pods past its gate. Returns only on an error.
async fn admit_pods(ctx: &TestContext, limit: usize) -> Result<()> {
    let gates = json!([{"name": QUEUE_GATE, "$patch": "delete"}]);
    let patch = json!({"spec": {"schedulingGates": gates}});
    loop {
        sleep(Duration::from_secs(1)).await;
        let is_queued = |pod: &Object| pod.has_scheduling_gate(QUEUE_GATE);
        let (queued, admitted): (Vec<_>, Vec<_>) =
            ctx.state().all(Kind::Pod).cloned().partition(is_queued);
        if let Some(pod) = queued.first().filter(|_| admitted.len() < limit) {
            ctx.kubectl_line(&format!("patch pod {} -p {patch}", pod.name()))
                .await?;
            ctx.sync_watches().await?;
        }
    }
}

async fn corrected_install_starts_at_once(run: Run<'_>, case: Case) -> Result<()> {
    let ctx = run.ctx;
    ctx.add_gpu_nodes("a", 1, 5).await?;
    ctx.apply(run.set(BROKEN)).await?;
    for pod in wait_for_bound_pods(ctx, run.groups()).await? {
        match case {
            Case::MistypedInstall => ctx.fail_image_pull(pod.name(), "c").await?,
            _ => ctx.make_unready(pod.name()).await?,
        }
    }
    let rollout = timeout(UNDER_A_MINUTE, run.roll_out(NEW)).await;
    rollout
        .context("the correction waited for capacity")?
        .map(drop)
}
