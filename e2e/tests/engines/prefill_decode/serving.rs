//! Runs `examples/vllm/prefill-decode.yaml` with real vLLM, NIXL and vllm-router.
//!
//! Starting an engine takes most of the time, so consecutive steps share their groups.

use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use lws_api::names::ds_label;
use lws_e2e::build_manager;
use lws_testenv::{PrefillDecode, Traffic, Vllm};
use serde_json::{Value, json};

use crate::vllm::serving::{check_answer, kubectl, with_vllm};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Returns the example with its two routers and two prefill groups. Its rollout takes two steps, so
/// both revisions serve for as long as an engine needs to load.
fn with_one_decode_group(vllm: &Vllm) -> Result<PrefillDecode<'_>> {
    let mut set = PrefillDecode::new(vllm)?;
    set.set_replicas("router", 2)?;
    set.set_replicas("prefill", 2)?;
    // Round robin advances through both roles in step, which can match revisions by accident.
    set.arguments("router")?.push(json!("--policy=random"));
    Ok(set)
}

/// Returns the name, UID and restart count of each pod.
fn pod_identities(vllm: &Vllm) -> Result<Vec<String>> {
    let columns = "NAME:.metadata.name,UID:.metadata.uid,\
                   RESTARTS:.status.containerStatuses[0].restartCount";
    let table = kubectl(
        vllm,
        &format!("get pods --no-headers -ocustom-columns={columns}"),
    )?;
    let join = |row: &str| row.split_whitespace().collect::<Vec<_>>().join(" ");
    Ok(table.lines().map(join).collect())
}

/// Runs `action` under traffic, and fails if a request does or mixes revisions.
fn check_serving_during(
    vllm: &Vllm,
    name: &str,
    action: impl FnOnce(&dyn Fn() -> usize) -> Result<()>,
) -> Result<Traffic> {
    println!("{name}: started");
    let traffic = Traffic::during(vllm, |so_far| action(&|| so_far.lock().answers.len()))
        .with_context(|| name.to_owned())?;
    println!("{name}: {traffic}");
    ensure!(
        traffic.failures.is_empty(),
        "{name}: {:#?}",
        traffic.failures
    );
    ensure!(traffic.streams > 0, "{name}: no long response was read");
    Ok(traffic)
}

fn decode_computes_none_of_the_prompt(vllm: &Vllm, set: &PrefillDecode<'_>) -> Result<()> {
    // Every 20 seconds, the liveness probe sends each engine a prompt of its own. With three
    // engines on a slow machine, most measurements include one.
    for _ in 0..20 {
        let (prefill, decode) = (set.prompt_tokens("prefill")?, set.prompt_tokens("decode")?);
        check_answer(vllm)?;
        let prefill = set.prompt_tokens("prefill")?.since(prefill);
        let decode = set.prompt_tokens("decode")?.since(decode);
        println!("prefill: {prefill:?}, decode: {decode:?}");
        if decode.computed == 0 && decode.received > 0 && decode.received == prefill.computed {
            return Ok(());
        }
    }
    bail!("decode did not receive the whole prompt from prefill")
}

fn other_prefill_serves_after_a_kill(vllm: &Vllm, set: &PrefillDecode<'_>) -> Result<()> {
    let killed = set.pods("prefill")?.pop().context("prefill has no pod")?;
    let mut others = pod_identities(vllm)?;
    others.retain(|pod| !pod.starts_with(&killed));
    let traffic = Traffic::during(vllm, |_| {
        vllm.signal_rank(&killed, "SIGKILL")?;
        vllm.wait_until("the killed group is deleted", || {
            thread::sleep(POLL_INTERVAL);
            Ok(!set.pods("prefill")?.contains(&killed))
        })?;
        check_answer(vllm)?;
        ensure!(
            !set.is_rolled_out()?,
            "the answer waited for the replacement"
        );
        set.wait_for_rollout()
    })?;
    println!("killed prefill: {traffic}\n{:#?}", traffic.failures);
    let now = pod_identities(vllm)?;
    ensure!(
        others.iter().all(|pod| now.contains(pod)),
        "another pod restarted: {others:#?} became {now:#?}"
    );
    Ok(())
}

fn only_decode_and_a_router_are_evicted(vllm: &Vllm, set: &PrefillDecode<'_>) -> Result<()> {
    check_serving_during(vllm, "eviction", |_| {
        for role in ["router", "decode"] {
            let evicted = set.pods(role)?.pop().context("the role has no pod")?;
            vllm.evict(&evicted)?;
            ensure!(!set.pods(role)?.contains(&evicted), "{evicted} stayed");
        }
        set.wait_for_rollout()
    })
    .map(drop)
}

/// Undoes the rollout once both revisions have answered, and an old prefill group is leaving.
fn rollout_is_undone_halfway(vllm: &Vllm, set: &PrefillDecode<'_>) -> Result<()> {
    let plugin = build_manager()?.with_file_name("kubectl-lws");
    let (old_prefill, old_decode) = (set.pods("prefill")?, set.pods("decode")?);
    check_serving_during(vllm, "undo", |answering_revisions| {
        set.apply()?;
        vllm.wait_until("the rollout is halfway", || {
            thread::sleep(POLL_INTERVAL);
            let staying = set.pods("prefill")?;
            Ok(answering_revisions() == 2 && old_prefill.iter().any(|pod| !staying.contains(pod)))
        })?;
        let status = Command::new(plugin)
            .args(["rollout", "undo", PrefillDecode::RESOURCE])
            .env("KUBECONFIG", vllm.env().target().kubeconfig())
            .status()?;
        ensure!(status.success(), "the undo failed");
        set.wait_for_rollout()
    })?;
    ensure!(
        set.pods("decode")? == old_decode,
        "the old decode group was replaced"
    );
    Ok(())
}

fn rollout_finishes(vllm: &Vllm, set: &PrefillDecode<'_>) -> Result<()> {
    let traffic = check_serving_during(vllm, "rollout", |_| {
        set.apply()?;
        set.wait_for_rollout()
    })?;
    ensure!(traffic.answers.len() == 2, "only one revision answered");
    check_answer(vllm)
}

#[tokio::test]
async fn example_serves_through_a_crash_an_eviction_an_undo_and_a_rollout() -> Result<()> {
    with_vllm(|vllm| {
        let mut set = with_one_decode_group(vllm)?;
        set.apply()?;
        set.wait_for_rollout()?;
        decode_computes_none_of_the_prompt(vllm, &set)?;
        other_prefill_serves_after_a_kill(vllm, &set)?;
        only_decode_and_a_router_are_evicted(vllm, &set)?;
        set.change_data_type()?;
        rollout_is_undone_halfway(vllm, &set)?;
        rollout_finishes(vllm, &set)
    })
    .await
}

/// vLLM's NIXL connector rejects pipeline parallelism in decode, and the small model's 9 attention
/// heads cannot be divided by 2. So each of the two pods is a data-parallel rank.
#[tokio::test]
async fn decode_group_of_two_pods_receives_the_prompt() -> Result<()> {
    with_vllm(|vllm| {
        let mut set = PrefillDecode::new(vllm)?;
        let flags = [
            "--data-parallel-size=$(LWS_GROUP_SIZE)",
            "--data-parallel-address=$(LWS_LEADER_ADDRESS)",
            "--nnodes=$(LWS_GROUP_SIZE)",
            "--node-rank=$(LWS_WORKER_INDEX)",
            "--master-addr=$(LWS_LEADER_ADDRESS)",
        ];
        set.arguments("decode")?.extend(flags.map(Value::from));
        let group = &mut set.role("decode")?["leaderWorkerTemplate"];
        group["size"] = json!(2);
        group["leaderTemplate"] = group["workerTemplate"].clone();
        let worker = group["workerTemplate"]["spec"]["containers"][0].as_object_mut();
        worker
            .context("no container")?
            .retain(|field, _| !field.ends_with("Probe"));
        for (template, flag) in [
            ("leaderTemplate", "--api-server-count=1"),
            ("workerTemplate", "--headless"),
        ] {
            let arguments = group[template]["spec"]["containers"][0]["args"].as_array_mut();
            arguments.context("no arguments")?.push(json!(flag));
        }
        set.apply()?;
        set.wait_for_rollout()?;
        // The router alternates between the pods that it selects, and a worker has no HTTP server.
        check_answer(vllm)?;
        decode_computes_none_of_the_prompt(vllm, &set)
    })
    .await
}

/// The control: the same check of a rollout, with routers that see the engines of all revisions.
#[tokio::test]
async fn rollout_fails_requests_if_the_routers_ignore_the_revision() -> Result<()> {
    with_vllm(|vllm| {
        let mut set = with_one_decode_group(vllm)?;
        set.arguments("router")?
            .retain(|argument| !argument.to_string().contains(ds_label::REVISION));
        set.apply()?;
        set.wait_for_rollout()?;
        check_answer(vllm)?;
        set.change_data_type()?;
        let error = rollout_finishes(vllm, &set)
            .err()
            .context("no request failed")?;
        println!("{error:#}");
        let is_mixed = ["error: 500", "ended the stream early", "was paired with"]
            .iter()
            .any(|sign| error.to_string().contains(sign));
        ensure!(is_mixed, "no failure comes from a mixed pair");
        Ok(())
    })
    .await
}
