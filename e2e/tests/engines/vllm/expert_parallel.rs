//! Runs the example in which every pod serves, with clients that stream from every Ready pod.
//!
//! The model is a Mixtral of one layer with random weights. The kernel of its experts and the two
//! collectives that exchange their tokens are stubs.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use lws_testenv::{Traffic, Vllm};
use serde_json::{Value, json};

use super::serving::{kubectl, move_only_group, with_vllm};

const EXAMPLE: &str = "expert-parallel.yaml";
const SIZE: usize = 2;
/// Each poll starts kubectl, which competes with the engines.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A planned stop of groups.
#[derive(Clone, Copy, Debug)]
enum Stop {
    WorkerEviction,
    LeaderEviction,
    Rollout,
    ScaleDown,
    /// The eviction of the only group, which waits for a spare.
    Move,
}

impl Stop {
    /// Stops the groups, and waits until only the desired ones are left and serve.
    fn run(self, vllm: &Vllm) -> Result<()> {
        let old = vllm.pods()?;
        let patch = |spec: Value| {
            let patch = json!({"spec": spec});
            kubectl(vllm, &format!("patch lws/vllm-ep --type=merge -p={patch}"))
        };
        let (groups, kept) = match self {
            Self::WorkerEviction => {
                let worker = "--pod-selector=statefulset.kubernetes.io/pod-name=vllm-ep-1-1";
                let drain = format!("drain real-0 --delete-emptydir-data --timeout=10m {worker}");
                kubectl(vllm, &drain)?;
                kubectl(vllm, "uncordon real-0")?;
                (2, 1)
            }
            Self::LeaderEviction => {
                vllm.evict("vllm-ep-0")?;
                (2, 1)
            }
            Self::Rollout => {
                let template = json!({"metadata": {"labels": {"version": "2"}}});
                patch(json!({"leaderWorkerTemplate": {"workerTemplate": template}}))?;
                (2, 0)
            }
            Self::ScaleDown => {
                patch(json!({"replicas": 1}))?;
                (1, 1)
            }
            Self::Move => {
                move_only_group(vllm, "vllm-ep")?;
                (1, 0)
            }
        };
        vllm.wait_until("the desired groups serve", || {
            thread::sleep(POLL_INTERVAL);
            let pods = vllm.pods()?;
            let survivors = pods.iter().filter(|uid| old.contains(uid)).count();
            ensure!(survivors >= kept * SIZE, "an unaffected group was replaced");
            Ok(survivors == kept * SIZE
                && pods.len() == groups * SIZE
                && vllm.endpoints()?.len() == pods.len())
        })
    }
}

/// Plays one stop after the other. Returns the failed requests of the first that has any.
fn failed_requests(vllm: &Vllm, objects: &[Value]) -> Result<Vec<String>> {
    vllm.env().target().apply(objects)?;
    vllm.wait_until("every pod serves", || {
        thread::sleep(POLL_INTERVAL);
        Ok(vllm.endpoints()?.len() == 2 * SIZE)
    })?;
    for stop in [
        Stop::WorkerEviction,
        Stop::LeaderEviction,
        Stop::Rollout,
        Stop::ScaleDown,
        Stop::Move,
    ] {
        let traffic = Traffic::to_every_endpoint(vllm, || stop.run(vllm))?;
        println!("{stop:?}: {traffic}");
        if !traffic.failures.is_empty() {
            return Ok(traffic.failures);
        }
    }
    Ok(Vec::new())
}

#[tokio::test]
async fn planned_stops_fail_no_request_where_every_pod_serves() -> Result<()> {
    with_vllm(|vllm| {
        let failures = failed_requests(vllm, &vllm.example(EXAMPLE, 2)?)?;
        ensure!(failures.is_empty(), "{failures:#?}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn requests_fail_if_the_leader_stops_before_a_worker_that_serves() -> Result<()> {
    with_vllm(|vllm| {
        let mut objects = vllm.example(EXAMPLE, 2)?;
        objects[0]["spec"]["podTerminationPolicy"] = Value::Null;
        let failures = failed_requests(vllm, &objects)?;
        println!("{failures:#?}");
        let is_cut_off = |failure: &String| failure.contains("vLLM ended the stream early");
        ensure!(failures.iter().any(is_cut_off), "no response was cut off");
        Ok(())
    })
    .await
}
