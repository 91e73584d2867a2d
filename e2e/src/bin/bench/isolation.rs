//! Measures how much one tenant's expensive templates delay a recovery in another namespace.
//!
//! The baseline is the same recovery on the same cluster, before the tenant has any set.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use lws_e2e::{DsBuilder, Kind, LwsBuilder, Object};
use lws_testenv::{Certificates, Component, ManagerOptions, Options, TestEnv};
use serde_json::{Value, json};

use crate::full_cluster::Pool;
use crate::report::{Limit, Measurement, median};

pub const WORKLOAD: &str = "1 group of 2, 5000 nodes";
const NODES: usize = 5_000;
const REPLACEMENTS: usize = 5;
const ROLES: [(&str, i64); 4] = [("a", 1), ("b", 1), ("c", 1), ("d", 1)];
const VICTIM: &str = "victim";
const TENANT: &str = "tenant";

/// Replaces a group several times, without and then with the tenant's sets.
pub fn measure(cluster: &Options, manager: &ManagerOptions) -> Result<Vec<Measurement>> {
    let env = start_cluster(cluster, manager)?;
    cluster.progress.report("isolation: nodes");
    create_idle_nodes(&env, NODES)?;
    // Kubernetes untaints new nodes in order, so this also waits for the idle ones.
    let victim = Pool::create(&env, VICTIM, 1)?;
    let tenant = Pool::create(&env, TENANT, 1)?;
    env.start_manager()?;

    cluster.progress.report("isolation: baseline");
    let lws = LwsBuilder::new("llm", 1, 2).metadata(json!({"namespace": VICTIM}));
    env.target().create(&[lws.json()])?;
    let baseline = replacement_seconds(&victim)?;

    cluster.progress.report("isolation: with the tenant");
    env.target()
        .create(&[with_pod_affinity(), with_node_affinity()])?;
    tenant.wait_until("each role has an unschedulable pod", || {
        let is_unschedulable = |pod: &&Object| {
            let scheduled = pod.condition_entry("PodScheduled");
            scheduled.is_some_and(|it| it["reason"] == "Unschedulable")
        };
        let pods = tenant.pods()?;
        Ok(pods.all(Kind::Pod).filter(is_unschedulable).count() >= ROLES.len())
    })?;
    let seconds = while_annotating(&env, || replacement_seconds(&victim))?;
    Ok(vec![
        Measurement::seconds("time to replace a group, median", seconds)
            .baseline(baseline)
            .limit(Limit::AtMost(baseline + baseline.max(1.0))),
    ])
}

/// Starts a cluster in which idle nodes stay ready. Does not start the manager.
pub fn start_cluster(cluster: &Options, manager: &ManagerOptions) -> Result<TestEnv> {
    // The idle nodes send no heartbeats, which would keep a small machine busy.
    let grace_period = vec!["--node-monitor-grace-period=1h".to_owned()];
    let options = Options {
        flags: [(Component::ControllerManager, grace_period)].into(),
        ..cluster.clone()
    };
    TestEnv::temporary(&options, Certificates::Files, manager.clone())
}

/// Creates `count` [idle nodes](idle_node).
pub fn create_idle_nodes(env: &TestEnv, count: usize) -> Result<()> {
    for nodes in Vec::from_iter((0..count).map(idle_node)).chunks(500) {
        env.cluster().interrupt().check()?;
        env.target().create(nodes)?;
    }
    Ok(())
}

/// Returns the median time from the deletion of a worker until a new group serves.
fn replacement_seconds(victim: &Pool<'_>) -> Result<f64> {
    let mut seconds = Vec::new();
    for _ in 0..REPLACEMENTS {
        victim.wait_until("the manager reports the group as ready", || {
            let ready = [
                "get",
                "leaderworkerset/llm",
                "-ojsonpath={.status.readyReplicas}",
            ];
            Ok(victim.kubectl(&ready)?.trim() == "1")
        })?;
        let (old, start) = (victim.pods()?.group_uids("llm", 0), Instant::now());
        victim.kubectl(&["delete", "pod", "llm-0-1", "--wait=false"])?;
        victim.wait_until("the group is replaced", || {
            let pods = victim.pods()?;
            Ok(pods.is_replaced("llm", 0, &old) && !pods.serving_groups().is_empty())
        })?;
        seconds.push(start.elapsed().as_secs_f64());
    }
    Ok(median(seconds))
}

/// Runs `measure` while the tenant causes a reconcile of its DisaggregatedSet every second.
fn while_annotating(env: &TestEnv, measure: impl FnOnce() -> Result<f64>) -> Result<f64> {
    let target = env.target();
    thread::scope(|scope| {
        let (stop, stopped) = channel::<()>();
        let annotator = scope.spawn(move || -> Result<()> {
            for round in 0..u32::MAX {
                let (set, annotation) = ("disaggregatedset/pending", format!("round={round}"));
                target.kubectl(&["annotate", "--overwrite", "-n", TENANT, set, &annotation])?;
                if stopped.recv_timeout(Duration::from_secs(1)) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
            Ok(())
        });
        let seconds = measure();
        drop(stop);
        annotator.join().expect("the annotator does not panic")?;
        seconds
    })
}

/// Builds a node that is ready, but has no capacity for pods.
fn idle_node(index: usize) -> Value {
    let name = format!("idle-{index}");
    json!({
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, "pool": "idle"}},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    })
}

/// Builds a set of one pod that has 2,000 preferred pod affinity terms with different keys.
fn with_pod_affinity() -> Value {
    let term =
        |key: u32| json!({"weight": 1, "podAffinityTerm": {"topologyKey": format!("k{key}")}});
    let terms = Vec::from_iter((0..2_000).map(term));
    let affinity = json!({"preferredDuringSchedulingIgnoredDuringExecution": terms});
    LwsBuilder::new("running", 1, 1)
        .metadata(json!({"namespace": TENANT}))
        .spec(json!({"capacityPolicy": {}}))
        .pod(json!({"spec": {"affinity": {"podAffinity": affinity}}}))
        .json()
}

/// Builds a DisaggregatedSet whose node affinity has 16 kB of terms, none of which selects a node.
fn with_node_affinity() -> Value {
    let term = |pool: u32| {
        let requirement = json!({"key": "pool", "operator": "In", "values": [pool.to_string()]});
        json!({"matchExpressions": [requirement]})
    };
    let required = json!({"nodeSelectorTerms": Vec::from_iter((0..225).map(term))});
    let affinity = json!({"requiredDuringSchedulingIgnoredDuringExecution": required});
    DsBuilder::new("pending", &ROLES)
        .metadata(json!({"namespace": TENANT}))
        // With this field, each reconcile compares the templates with the nodes.
        .spec(json!({"rolloutStrategy": {"maxConcurrentSlices": 1}}))
        .pods(json!({"spec": {"affinity": {"nodeAffinity": affinity}}}))
        .into()
}
