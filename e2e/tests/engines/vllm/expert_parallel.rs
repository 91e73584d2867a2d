//! Runs the example in which every pod serves, with clients that stream from every Ready pod.
//!
//! The model is a Mixtral of one layer with random weights. The kernel of its experts and the two
//! collectives that exchange their tokens are stubs.

use anyhow::{Result, ensure};
use lws_testenv::Vllm;
use serde_json::Value;

use super::serving::with_vllm;
use super::stops::{Set, Stop};

const EXAMPLE: &str = "expert-parallel.yaml";
const SET: Set = Set {
    name: "vllm-ep",
    serving_pods: 2,
};

/// Applies the example, and returns the failed requests of the first stop that has any.
fn failed_requests(vllm: &Vllm, objects: &[Value]) -> Result<Vec<String>> {
    vllm.env().target().apply(objects)?;
    SET.wait_for_groups(vllm, 2, 0, &[])?;
    let stops = [
        Stop::WorkerDrain,
        Stop::LeaderEviction,
        Stop::Rollout,
        Stop::ScaleDown,
        Stop::SurgeEviction,
    ];
    SET.failed_requests(vllm, &stops)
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
