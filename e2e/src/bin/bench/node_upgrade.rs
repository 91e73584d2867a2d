//! Measures the serving time that a node pool upgrade costs, with and without
//! `disruptionPolicy.waitForReplacementSeconds`.
//!
//! The pool has free capacity for one more group. The nodes of each group are drained together, and
//! return empty. That is the best case for the baseline, in which every group is then stopped only
//! once.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use lws_testenv::{Progress, START_AFTER, TestEnv};
use serde_json::json;

use crate::full_cluster::{GROUP_SIZE, Pool, SAMPLE_INTERVAL};
use crate::report::{Limit, Measurement, Unit};

pub const WORKLOAD: &str = "Hash, groups of 3";
const LOAD: Duration = Duration::from_secs(8);

/// Upgrades the pools of 1 and of 3 groups. The runs mostly wait, so they are concurrent.
pub fn measure(env: &TestEnv, progress: Progress) -> Result<Vec<Measurement>> {
    progress.report("node pool upgrades");
    let runs = [
        ("one-without", 1, None),
        ("one-with", 1, Some(60)),
        ("three-without", 3, None),
        ("three-with", 3, Some(60)),
    ];
    let [one_without, one_with, three_without, three_with] = thread::scope(|scope| {
        runs.map(|(name, groups, wait)| scope.spawn(move || lost_loads(env, name, groups, wait)))
            .map(|run| run.join().expect("the run does not panic"))
    });
    let result = |name, with, without| {
        Measurement::new(name, Unit::Loads, with)
            .baseline(without)
            .limit(Limit::Exactly(0.0))
    };
    Ok(vec![
        result("serving time lost, 1 group", one_with?, one_without?),
        result("serving time lost, 3 groups", three_with?, three_without?),
    ])
}

/// Returns the time for which groups were missing, summed over the groups, in units of [`LOAD`].
fn lost_loads(env: &TestEnv, name: &'static str, groups: usize, wait: Option<u32>) -> Result<f64> {
    let pool = Pool::create(env, name, (groups + 1) * GROUP_SIZE)?;
    let load = format!("{}s", LOAD.as_secs());
    let lws = pool
        .set(groups)
        .identity("Hash")
        .spec(json!({"disruptionPolicy": {"maxUnavailable": 1, "waitForReplacementSeconds": wait}}))
        .pod(json!({"metadata": {"annotations": {START_AFTER: load}}}));
    env.target().create(&[lws.json()])?;
    wait_for_groups(&pool, groups)?;

    thread::scope(|scope| {
        let drains = scope.spawn(|| upgrade(&pool, groups));
        let (mut sampled, mut lost) = (Instant::now(), 0.0);
        while !drains.is_finished() {
            thread::sleep(SAMPLE_INTERVAL);
            let missing = groups.saturating_sub(pool.pods()?.serving_groups().len());
            lost += missing as f64 * sampled.elapsed().div_duration_f64(LOAD);
            sampled = Instant::now();
        }
        drains.join().expect("the upgrade does not panic")?;
        Ok(lost)
    })
}

fn upgrade(pool: &Pool<'_>, groups: usize) -> Result<()> {
    let old = pool.pods()?;
    for pods in old.serving_groups() {
        let nodes = Vec::from_iter(pods.iter().map(|pod| pod.str_at("/spec/nodeName")));
        pool.kubectl(&[&["drain", "--timeout=120s"], nodes.as_slice()].concat())?;
        pool.kubectl(&[&["uncordon"], nodes.as_slice()].concat())?;
    }
    wait_for_groups(pool, groups)
}

fn wait_for_groups(pool: &Pool<'_>, groups: usize) -> Result<()> {
    pool.wait_until("all groups serve", || {
        Ok(pool.pods()?.serving_groups().len() == groups)
    })
}
