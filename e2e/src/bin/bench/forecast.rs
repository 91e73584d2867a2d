//! Measures how long `kubectl lws forecast -A` takes in a large cluster.
//!
//! The baseline is the time that kubectl takes to list the nodes and pods of the same cluster.

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use lws_e2e::{GPU, LwsBuilder};
use lws_testenv::{ManagerOptions, Options};
use serde_json::{Value, json};

use crate::full_cluster::{GPUS_PER_NODE, Pool};
use crate::isolation::{create_idle_nodes, start_cluster};
use crate::report::{Limit, Measurement};

const NAMESPACE: &str = "serving";
const GROUP_SIZE: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(600);

/// Creates `sets` ready sets in a cluster of `nodes` nodes, and runs the forecast once.
pub fn measure(
    cluster: &Options,
    manager: &ManagerOptions,
    plugin: &Path,
    sets: usize,
    nodes: usize,
) -> Result<Vec<Measurement>> {
    let env = start_cluster(cluster, manager)?;

    // Start the sets before the idle nodes exist, so that the scheduler has few nodes to check.
    cluster.progress.report("forecast: sets");
    let used_nodes = (sets * GROUP_SIZE).div_ceil(GPUS_PER_NODE);
    let pool = Pool::create(&env, NAMESPACE, used_nodes)?;
    env.start_manager()?;
    env.target().create(&Vec::from_iter((0..sets).map(set)))?;
    let interrupt = &cluster.interrupt;
    interrupt.wait_until("all sets are ready", TIMEOUT, || {
        // Poll slowly, because listing all sets is expensive.
        thread::sleep(Duration::from_secs(3));
        Ok(pool.ready_groups()? == sets)
    })?;

    cluster.progress.report("forecast: nodes");
    create_idle_nodes(&env, nodes - used_nodes - 1)?;
    // Kubernetes untaints new nodes in order, so this also waits for the idle ones.
    Pool::create(&env, "free", 1)?;

    let start = Instant::now();
    env.target().kubectl(&["get", "nodes", "-ojson"])?;
    env.target().kubectl(&["get", "pods", "-A", "-ojson"])?;
    let baseline = start.elapsed().as_secs_f64();

    let start = Instant::now();
    let output = Command::new(plugin)
        .args(["forecast", "-A"])
        .env("KUBECONFIG", env.target().kubeconfig())
        .output()
        .context("failed to start the plugin")?;
    let seconds = start.elapsed().as_secs_f64();
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success() && text.matches("llm-").count() >= sets,
        "the forecast failed or lacks a set: {output:?}"
    );
    Ok(vec![
        Measurement::seconds("wall time", seconds)
            .baseline(baseline)
            .limit(Limit::AtMost(10.0)),
    ])
}

/// Builds a set of one group, whose pods have one GPU each and a readiness probe.
fn set(index: usize) -> Value {
    let container = json!({
        "name": "c",
        "image": "nginx:1.27",
        "resources": {"limits": {GPU: "1"}},
        "readinessProbe": {"tcpSocket": {"port": 80}},
    });
    LwsBuilder::new(&format!("llm-{index}"), 1, GROUP_SIZE as i64)
        .metadata(json!({"namespace": NAMESPACE}))
        .pod(json!({"spec": {"containers": [container]}}))
        .json()
}
