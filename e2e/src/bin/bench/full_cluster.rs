//! Measures how many groups serve on a full cluster, with and without `capacityPolicy`.
//!
//! Each run has its own namespace and its own nodes, on which 2 groups fit. The baseline is the
//! same run without the policy.

use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use lws_e2e::{GPU, Kind, LwsBuilder, NamespaceState};
use lws_testenv::{DELETE_AFTER, Progress, TestEnv};
use serde_json::{Value, json};

use crate::report::{Limit, Measurement, Unit};

pub const WORKLOAD: &str = "groups of 3, 6 nodes";
const NODES: usize = 6;
pub const GROUP_SIZE: usize = 3;
const GROUPS_THAT_FIT: usize = NODES / GROUP_SIZE;
/// Each pod of a group needs all GPUs of a node.
pub const GPUS_PER_NODE: usize = 8;

const START_PERIOD: Duration = Duration::from_secs(30);
pub const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(120);

/// Starts twice as many groups as fit, with and without the policy.
pub fn measure(env: &TestEnv, progress: Progress) -> Result<Vec<Measurement>> {
    let start = |name: &'static str, policy: Value| {
        progress.report(&format!("full cluster: {name}"));
        let pool = Pool::create(env, name, NODES)?;
        let lws = pool
            .set(2 * GROUPS_THAT_FIT)
            .spec(json!({"capacityPolicy": policy}));
        env.target().create(&[lws.json()])?;
        pool.observe(START_PERIOD)
    };
    let without = start("without-policy", Value::Null)?;
    let with = start("with-policy", json!({"schedulingDeadlineSeconds": 2}))?;
    let idle = "start: idle GPU-seconds in 30 s";
    Ok(vec![
        Measurement::count("start: groups serving", with.serving)
            .baseline(without.serving as f64)
            .limit(Limit::Exactly(GROUPS_THAT_FIT as f64)),
        Measurement::new(idle, Unit::GpuSeconds, with.idle_gpu_seconds)
            .baseline(without.idle_gpu_seconds),
    ])
}

/// The use of a pool over a period.
struct Usage {
    /// The groups that serve at its end.
    serving: usize,
    idle_gpu_seconds: f64,
}

/// Counts the GPUs that no serving group uses.
fn idle_gpus(pods: &NamespaceState) -> usize {
    let serving = pods.serving_groups().len() * GROUP_SIZE * GPUS_PER_NODE;
    (NODES * GPUS_PER_NODE).saturating_sub(serving)
}

/// A namespace, and the nodes whose label `pool` has its name.
pub struct Pool<'a> {
    env: &'a TestEnv,
    name: &'static str,
}

impl<'a> Pool<'a> {
    /// Creates the namespace and the nodes, and waits until pods can use them.
    pub fn create(env: &'a TestEnv, name: &'static str, nodes: usize) -> Result<Self> {
        let namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        env.target().create(&[namespace])?;
        let pool = Self::existing(env, name);
        pool.add_nodes(0..nodes)?;
        let selector = format!("--selector=pool={name}");
        let taints = [
            "get",
            "nodes",
            &selector,
            "-ojsonpath={.items[*].spec.taints}",
        ];
        pool.wait_until("the nodes and the namespace are ready", || {
            let has_account = pool.kubectl(&["get", "serviceaccount", "default"]).is_ok();
            Ok(has_account && pool.kubectl(&taints)?.trim().is_empty())
        })?;
        Ok(pool)
    }

    /// Refers to a pool that [`Self::create`] has created.
    pub fn existing(env: &'a TestEnv, name: &'static str) -> Self {
        Self { env, name }
    }

    pub fn add_nodes(&self, indexes: Range<usize>) -> Result<()> {
        let resources =
            json!({"cpu": "64", "memory": "1Ti", "pods": "110", GPU: GPUS_PER_NODE.to_string()});
        let node = |index| {
            let node = format!("{}-{index}", self.name);
            let labels = json!({"type": "kwok", "kubernetes.io/hostname": node, "pool": self.name});
            json!({
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": node, "labels": labels},
                "status": {"capacity": resources, "allocatable": resources},
            })
        };
        self.env.target().create(&Vec::from_iter(indexes.map(node)))
    }

    /// Sums the `readyReplicas` of the LeaderWorkerSets.
    pub fn ready_groups(&self) -> Result<usize> {
        let counts =
            self.kubectl(&["get", "lws", "-ojsonpath={.items[*].status.readyReplicas}"])?;
        let counts = counts.split_whitespace().map(str::parse::<usize>);
        Ok(counts.sum::<Result<_, _>>()?)
    }

    /// Builds the LeaderWorkerSet `llm`, whose pods take a second to terminate.
    pub fn set(&self, groups: usize) -> LwsBuilder {
        let metadata = json!({"annotations": {DELETE_AFTER: "1s"}});
        LwsBuilder::new("llm", groups as i64, GROUP_SIZE as i64)
            .metadata(json!({"namespace": self.name}))
            .pod(json!({"metadata": metadata, "spec": self.pod_spec()}))
    }

    fn pod_spec(&self) -> Value {
        let resources = json!({"limits": {GPU: GPUS_PER_NODE.to_string()}});
        json!({
            "nodeSelector": {"pool": self.name},
            "containers": [{"name": "c", "image": "nginx:1.27", "resources": resources}],
        })
    }

    /// Samples the pods for `period`. Each sample stands for the time since the previous one.
    fn observe(&self, period: Duration) -> Result<Usage> {
        let start = Instant::now();
        let (mut covered, mut idle_gpu_seconds) = (Duration::ZERO, 0.0);
        loop {
            self.env.cluster().interrupt().check()?;
            thread::sleep(SAMPLE_INTERVAL);
            let pods = self.pods()?;
            let elapsed = start.elapsed().min(period);
            idle_gpu_seconds += idle_gpus(&pods) as f64 * (elapsed - covered).as_secs_f64();
            covered = elapsed;
            if covered == period {
                return Ok(Usage {
                    serving: pods.serving_groups().len(),
                    idle_gpu_seconds,
                });
            }
        }
    }

    pub fn pods(&self) -> Result<NamespaceState> {
        let list: Value = serde_json::from_str(&self.kubectl(&["get", "pods", "-ojson"])?)?;
        let mut state = NamespaceState::default();
        for pod in list["items"].as_array().into_iter().flatten() {
            state.apply(Kind::Pod, pod.clone().into());
        }
        Ok(state)
    }

    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        let arguments = [arguments, &["-n", self.name]].concat();
        self.env.target().kubectl(&arguments)
    }

    pub fn wait_until(
        &self,
        description: &str,
        condition: impl FnMut() -> Result<bool>,
    ) -> Result<()> {
        let interrupt = self.env.cluster().interrupt();
        interrupt.wait_until(description, TIMEOUT, condition)
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::{annotation, label};

    use super::*;

    #[test]
    fn gpus_of_a_partially_scheduled_group_are_idle() {
        let mut pods = NamespaceState::default();
        let mut add = |name: &str, group: &str| {
            let metadata = json!({
                "name": name,
                "labels": {label::GROUP_INDEX: group},
                "annotations": {annotation::SIZE: "3"},
            });
            let conditions = json!([{"type": "Ready", "status": "True"}]);
            let status = json!({"phase": "Running", "conditions": conditions});
            pods.apply(
                Kind::Pod,
                json!({"metadata": metadata, "status": status}).into(),
            );
            idle_gpus(&pods)
        };
        assert_eq!(add("llm-0", "0"), 48);
        assert_eq!(add("llm-0-1", "0"), 48);
        assert_eq!(add("llm-0-2", "0"), 24);
        assert_eq!(add("llm-1", "1"), 24);
    }
}
