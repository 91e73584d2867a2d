//! Measures how many groups serve on a full cluster, with and without `capacityPolicy`.
//!
//! Each run has its own namespace and its own nodes, on which 2 groups fit. The baseline is the
//! same run without the policy.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use lws_e2e::{GPU, Kind, LwsBuilder, NamespaceState, Object};
use lws_testenv::{DELETE_AFTER, Progress, TestEnv};
use serde_json::{Value, json};

use crate::report::{Limit, Measurement, Unit};

pub const WORKLOAD: &str = "groups of 3, 6 nodes";
const NODES: usize = 6;
const GROUP_SIZE: usize = 3;
const GROUPS_THAT_FIT: usize = NODES / GROUP_SIZE;
/// Each pod of a group needs all GPUs of a node.
const GPUS_PER_NODE: usize = 8;
/// The pod that waits for one GPU.
const BATCH: &str = "batch";

const START_PERIOD: Duration = Duration::from_secs(30);
const CRASH_PERIOD: Duration = Duration::from_secs(15);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const TIMEOUT: Duration = Duration::from_secs(120);

/// Runs both scenarios with and without the policy.
pub fn measure(env: &TestEnv, progress: Progress) -> Result<Vec<Measurement>> {
    let policy = json!({"schedulingDeadlineSeconds": 2, "holdNodesSeconds": 60});
    let pool = |name: &'static str| {
        progress.report(&format!("full cluster: {name}"));
        Pool::create(env, name)
    };
    let start = compare(
        ["start: groups serving", "start: idle GPU-seconds in 30 s"],
        start(&pool("start-without-policy")?, &Value::Null)?,
        start(&pool("start-with-policy")?, &policy)?,
    );
    let crash = compare(
        ["crash: groups serving", "crash: idle GPU-seconds in 15 s"],
        crash(&pool("crash-without-policy")?, &Value::Null)?,
        crash(&pool("crash-with-policy")?, &policy)?,
    );
    Ok([start, crash].concat())
}

/// Starts twice as many groups as fit.
fn start(pool: &Pool<'_>, policy: &Value) -> Result<Usage> {
    pool.create_groups(2 * GROUPS_THAT_FIT, policy)?;
    pool.observe(START_PERIOD)
}

/// Fills the nodes with groups, and crashes one while a pod of equal priority waits for a GPU.
fn crash(pool: &Pool<'_>, policy: &Value) -> Result<Usage> {
    pool.create_groups(GROUPS_THAT_FIT, policy)?;
    pool.wait_until("all groups serve", || {
        Ok(pool.pods()?.serving_groups().len() == GROUPS_THAT_FIT)
    })?;
    pool.env.target().create(&[json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": BATCH, "namespace": pool.name},
        "spec": pool.pod_spec(1),
    })])?;
    pool.wait_until("the scheduler finds no room for the pod", || {
        Ok(pool.pods()?.pod(BATCH).condition("PodScheduled") == Some("False"))
    })?;
    let path = "/status/containerStatuses/0/restartCount";
    let restart = json!([{"op": "add", "path": path, "value": 1}]).to_string();
    let worker = ["patch", "pod", "llm-0-1", "--subresource=status"];
    pool.kubectl(&[worker.as_slice(), &["--type=json", "-p", &restart]].concat())?;
    pool.observe(CRASH_PERIOD)
}

/// The use of a pool over a period.
struct Usage {
    /// The groups that serve at its end.
    serving: usize,
    idle_gpu_seconds: f64,
}

fn compare([serving, idle]: [&'static str; 2], without: Usage, with: Usage) -> [Measurement; 2] {
    [
        Measurement::count(serving, with.serving)
            .baseline(without.serving as f64)
            .limit(Limit::Exactly(GROUPS_THAT_FIT as f64)),
        Measurement::new(idle, Unit::GpuSeconds, with.idle_gpu_seconds)
            .baseline(without.idle_gpu_seconds),
    ]
}

/// Counts the GPUs that neither a serving group nor the pod [`BATCH`] uses.
fn idle_gpus(pods: &NamespaceState) -> usize {
    let serving = pods.serving_groups().len() * GROUP_SIZE * GPUS_PER_NODE;
    let batch = pods.find(Kind::Pod, BATCH).is_some_and(Object::is_ready);
    (NODES * GPUS_PER_NODE).saturating_sub(serving + usize::from(batch))
}

/// A namespace, and the nodes whose label `pool` has its name.
struct Pool<'a> {
    env: &'a TestEnv,
    name: &'static str,
}

impl<'a> Pool<'a> {
    /// Creates the namespace and the nodes, and waits until pods can use them.
    fn create(env: &'a TestEnv, name: &'static str) -> Result<Self> {
        let resources =
            json!({"cpu": "64", "memory": "1Ti", "pods": "110", GPU: GPUS_PER_NODE.to_string()});
        let mut objects =
            vec![json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})];
        for index in 0..NODES {
            let node = format!("{name}-{index}");
            let labels = json!({"type": "kwok", "kubernetes.io/hostname": node, "pool": name});
            objects.push(json!({
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": node, "labels": labels},
                "status": {"capacity": resources, "allocatable": resources},
            }));
        }
        env.target().create(&objects)?;

        let pool = Self { env, name };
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

    /// Creates the LeaderWorkerSet `llm`, whose pods take a second to terminate.
    fn create_groups(&self, groups: usize, policy: &Value) -> Result<()> {
        let metadata = json!({"annotations": {DELETE_AFTER: "1s"}});
        let lws = LwsBuilder::new("llm", groups as i64, GROUP_SIZE as i64)
            .metadata(json!({"namespace": self.name}))
            .spec(json!({"capacityPolicy": policy}))
            .pod(json!({"metadata": metadata, "spec": self.pod_spec(GPUS_PER_NODE)}));
        self.env.target().create(&[lws.json()])
    }

    fn pod_spec(&self, gpus: usize) -> Value {
        let resources = json!({"limits": {GPU: gpus.to_string()}});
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

    fn pods(&self) -> Result<NamespaceState> {
        let list: Value = serde_json::from_str(&self.kubectl(&["get", "pods", "-ojson"])?)?;
        let mut state = NamespaceState::default();
        for pod in list["items"].as_array().into_iter().flatten() {
            state.apply(Kind::Pod, pod.clone().into());
        }
        Ok(state)
    }

    fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        let arguments = [arguments, &["-n", self.name]].concat();
        self.env.target().kubectl(&arguments)
    }

    fn wait_until(&self, description: &str, condition: impl FnMut() -> Result<bool>) -> Result<()> {
        let interrupt = self.env.cluster().interrupt();
        interrupt.wait_until(description, TIMEOUT, condition)
    }
}

#[cfg(test)]
mod tests {
    use lws_api::names::{annotation, label};

    use super::*;

    #[test]
    fn gpus_of_a_partial_group_are_idle() {
        let mut pods = NamespaceState::default();
        let mut add = |name: &str, group: Option<&str>| {
            let metadata = json!({
                "name": name,
                "labels": {label::GROUP_INDEX: group},
                "annotations": {annotation::SIZE: group.map(|_| "3")},
            });
            let conditions = json!([{"type": "Ready", "status": "True"}]);
            let status = json!({"phase": "Running", "conditions": conditions});
            pods.apply(
                Kind::Pod,
                json!({"metadata": metadata, "status": status}).into(),
            );
            idle_gpus(&pods)
        };
        assert_eq!(add("llm-0", Some("0")), 48);
        assert_eq!(add("llm-0-1", Some("0")), 48);
        assert_eq!(add("llm-0-2", Some("0")), 24);
        assert_eq!(add("llm-1", Some("1")), 24);
        assert_eq!(add(BATCH, None), 23);
    }
}
