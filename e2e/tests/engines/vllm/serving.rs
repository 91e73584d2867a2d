//! Runs the vLLM examples with the real engine.
//!
//! Starting a group takes most of the time, so consecutive steps share their groups.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lws_e2e::{build_manager, run_exclusively};
use lws_testenv::{ManagerOptions, Options, Progress, Tools, Vllm, name_in_checkout};
use serde_json::{Value, json};

/// The duration of a streamed response. It outlasts the leader's `preStop` sleep, so that vLLM has
/// to finish the response during its shutdown.
const STREAM_DURATION: Duration = Duration::from_secs(30);
/// The client's pause between short requests.
const REQUEST_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) async fn with_vllm(test: fn(&Vllm) -> Result<()>) -> Result<()> {
    run_exclusively(move || {
        let options = Options {
            kubernetes: Tools::version_under_test()?,
            ..Options::new(&name_in_checkout("e2e-vllm"))
        };
        let vllm = Vllm::start(options, ManagerOptions::new(&build_manager()?))?;
        test(&vllm).inspect_err(|_| vllm.print_diagnostics())?;
        vllm.env().check_rbac(0)
    })
    .await
}

pub(crate) fn kubectl(vllm: &Vllm, arguments: &str) -> Result<String> {
    let arguments: Vec<_> = arguments.split(' ').collect();
    vllm.env().target().kubectl(&arguments)
}

fn recent_failures(vllm: &Vllm) -> Result<Vec<Value>> {
    let lws = vllm.env().target().kubectl_json(&["get", "lws/vllm"])?;
    Ok(lws["status"]["recentFailures"]
        .as_array()
        .cloned()
        .unwrap_or_default())
}

pub(crate) fn check_answer(vllm: &Vllm) -> Result<()> {
    let answer = vllm.ask("What is the capital of France?")?.finish()?;
    ensure!(answer.contains("Paris"), "wrong answer: {answer:?}");
    Ok(())
}

/// Gives vLLM more time to finish its requests on shutdown, because a busy machine is slow.
fn extend_shutdown_timeout(lws: &mut Value) {
    let group = &mut lws["spec"]["leaderWorkerTemplate"];
    for template in ["leaderTemplate", "workerTemplate"] {
        group[template]["spec"]["terminationGracePeriodSeconds"] = json!(315);
    }
    let arguments = group["leaderTemplate"]["spec"]["containers"][0]["args"].as_array_mut();
    let timeout = arguments
        .unwrap()
        .iter_mut()
        .find(|argument| *argument == "--shutdown-timeout=60");
    *timeout.expect("the example must set --shutdown-timeout") = json!("--shutdown-timeout=300");
}

/// Runs `disrupt` under traffic until `groups` groups serve, of which `kept` are the old ones.
///
/// Each group has a long stream in flight when the disruption starts, and a client keeps sending
/// short requests to all ready endpoints. Fails if any of them fails or there is no endpoint.
fn check_serving_during(
    vllm: &Vllm,
    Expected { groups, kept }: Expected,
    disrupt: impl FnOnce() -> Result<()> + Send,
) -> Result<()> {
    let old = vllm.pods()?;
    let tokens = vllm.tokens_in(STREAM_DURATION)?;
    thread::scope(|scope| {
        let mut tasks = Vec::new();
        for endpoint in vllm.endpoints()? {
            let mut stream = vllm.generate(&endpoint, tokens)?;
            stream.next_text()?;
            tasks.push(scope.spawn(|| stream.finish().map(drop).context("a long stream failed")));
        }
        tasks.push(scope.spawn(disrupt));

        let mut requests = 0;
        vllm.wait_until("the disruption is over", || {
            thread::sleep(REQUEST_INTERVAL);
            for task in tasks.extract_if(.., |task| task.is_finished()) {
                task.join().unwrap()?;
            }
            let pods = vllm.pods()?;
            let survivors = pods.iter().filter(|uid| old.contains(uid)).count();
            ensure!(survivors >= kept * 2, "an unaffected group was replaced");

            let endpoints = vllm.endpoints()?;
            ensure!(!endpoints.is_empty(), "the Service has no endpoint");
            let streams = endpoints.iter().map(|endpoint| vllm.generate(endpoint, 2));
            for stream in streams.collect::<Result<Vec<_>>>()? {
                stream.finish().context("a short request failed")?;
                requests += 1;
            }
            Ok(tasks.is_empty() && survivors == kept * 2 && endpoints.len() == groups)
        })?;
        println!("{requests} requests and the streams of {tokens} tokens succeeded");
        Ok(())
    })
}

/// The numbers of groups after a disruption.
struct Expected {
    /// The groups that serve.
    groups: usize,
    /// Those among them that were not replaced.
    kept: usize,
}

/// Evicts group 0 without a cordon, and waits until it has returned and the surge group is gone.
pub(crate) fn evict_only_group(vllm: &Vllm, set: &str) -> Result<()> {
    let patch = json!({"spec": {"disruptionPolicy": {"waitForReplacementSeconds": 720}}});
    kubectl(vllm, &format!("patch lws/{set} --type=merge -p={patch}"))?;
    vllm.evict(&format!("{set}-0"))?;
    vllm.wait_until("the surge group is gone", || {
        thread::sleep(REQUEST_INTERVAL);
        Ok(!kubectl(vllm, "get pods -oname")?.contains(&format!("{set}-1")))
    })
}

/// Signals a rank, waits for the recovery, and checks that the status records the cause.
fn recover_from(vllm: &Vllm, signal: &str, is_cause: fn(&Value) -> bool) -> Result<()> {
    let earlier = recent_failures(vllm)?;
    vllm.fail_rank(signal, Progress::Lines)?;
    check_answer(vllm)?;
    let mut failures = recent_failures(vllm)?;
    failures.retain(|failure| !earlier.contains(failure));
    println!("{}", json!(failures));
    ensure!(
        failures.iter().any(is_cause),
        "the status does not name the cause of {signal}"
    );
    Ok(())
}

#[tokio::test]
async fn minimal_example_answers_with_three_ranks() -> Result<()> {
    with_vllm(|vllm| {
        let mut objects = vllm.example("gpu.yaml", 1)?;
        objects[0]["spec"]["leaderWorkerTemplate"]["size"] = json!(3);
        vllm.env().target().apply(&objects)?;
        check_answer(vllm)
    })
    .await
}

#[tokio::test]
async fn production_example_serves_through_disruptions_and_recovers_from_failures() -> Result<()> {
    with_vllm(|vllm| {
        let target = vllm.env().target();
        let mut objects = vllm.example("production.yaml", 2)?;
        extend_shutdown_timeout(&mut objects[0]);
        target.apply(&objects)?;
        vllm.wait_until("both groups serve", || Ok(vllm.endpoints()?.len() == 2))?;

        let evict = || {
            let worker = "--pod-selector=statefulset.kubernetes.io/pod-name=vllm-1-1";
            kubectl(
                vllm,
                &format!("drain real-0 --delete-emptydir-data --timeout=10m {worker}"),
            )?;
            kubectl(vllm, "uncordon real-0").map(drop)
        };
        check_serving_during(vllm, Expected { groups: 2, kept: 1 }, evict).context("eviction")?;

        let leader = &mut objects[0]["spec"]["leaderWorkerTemplate"]["leaderTemplate"];
        leader["metadata"]["labels"]["version"] = json!("2");
        let update = || target.apply(&objects);
        check_serving_during(vllm, Expected { groups: 2, kept: 0 }, update).context("rollout")?;

        let scale = || kubectl(vllm, "scale lws/vllm --replicas=1").map(drop);
        check_serving_during(vllm, Expected { groups: 1, kept: 1 }, scale).context("scale-down")?;

        let evict = || evict_only_group(vllm, "vllm");
        check_serving_during(vllm, Expected { groups: 1, kept: 0 }, evict)
            .context("surge eviction")?;

        // Both containers exit when a rank dies, and the kubelet may report either one first.
        recover_from(vllm, "SIGKILL", |failure| {
            failure["container"] == "vllm"
                && failure["node"] == "real-0"
                && failure["exitCode"].is_i64()
        })?;
        recover_from(vllm, "SIGSTOP", |failure| {
            failure["pod"] == "vllm-0" && failure["message"] == "vLLM stopped generating tokens"
        })
    })
    .await
}
