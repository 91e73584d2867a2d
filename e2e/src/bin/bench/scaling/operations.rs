//! Measures what admission, evictions, crashes and rollouts cost the manager.

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use lws_api::names::label;
use lws_e2e::{Kind, Object};
use lws_testenv::Manager;
use serde_json::json;

use super::Cost;
use super::fixture::{CRASHING, FLEET, Fixture, NAME, ROLES};
use crate::full_cluster::Pool;
use crate::recorder::{Recorder, is_counted};

pub const CRASH: &str = "all groups crash";
pub const CRASH_WITH_LIMIT: &str = "all groups crash under maxGroupRestarts";
/// The pause between two lists of pods, which would otherwise compete with the operation.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub fn measure(fixture: &Fixture) -> Result<Vec<Cost>> {
    let (fleet, crashing) = (fixture.pool(FLEET), fixture.pool(CRASHING));
    let target = fixture.env.target();
    let mut costs = vec![record(fixture, "admission", || {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": fixture.fleet()});
        let apply = ["apply", "--server-side", "--dry-run=server", "-f", "-"];
        (0..10).try_for_each(|_| target.kubectl_with(&apply, &list.to_string()).map(drop))
    })?];

    costs.push(record(fixture, CRASH, || crash(fixture))?);
    let limit = json!({"spec": {"leaderWorkerTemplate": {"maxGroupRestarts": 5}}}).to_string();
    crashing.kubectl(&["patch", "lws", NAME, "--type=merge", "-p", &limit])?;
    costs.push(record(fixture, CRASH_WITH_LIMIT, || crash(fixture))?);

    costs.push(record(fixture, "rollout of roles", || {
        replace_pods(&fixture.pool(ROLES), 2 * fixture.slices, || {
            target.apply(&[fixture.roles("nginx:1.28")])
        })
    })?);

    let selector = format!("--selector=pool={FLEET}");
    fleet.kubectl(&["cordon", &selector])?;
    let old_pods = uids(&fleet)?;
    costs.push(record(fixture, "evictions that wait", || {
        (0..3).try_for_each(|_| evict(fixture, &old_pods))
    })?);
    costs.push(record(fixture, "node pool upgrade", || {
        // The surge groups and the returning groups each need a node for every pod.
        fleet.add_nodes(2 * fixture.sets..6 * fixture.sets)?;
        fleet.wait_until("the old nodes are empty", || {
            evict(fixture, &old_pods)?;
            is_replaced(&fleet, &old_pods, fixture.sets)
        })
    })?);
    Ok(costs)
}

/// Runs `operation`, and counts the manager's work until it is idle.
fn record(
    fixture: &Fixture,
    operation: &'static str,
    run: impl FnOnce() -> Result<()>,
) -> Result<Cost> {
    let (env, recorder) = (&fixture.env, Recorder::Managed(&fixture.env));
    recorder.wait_for_idle(env.audit_log().position()?)?;
    let (position, start) = (env.audit_log().position()?, Instant::now());
    let before = env.with_manager(Manager::resource_usage)?;
    run()?;
    let seconds = start.elapsed().as_secs_f64();
    let requests = recorder.wait_for_idle(position)?;
    let after = env.with_manager(Manager::resource_usage)?;
    Ok(Cost {
        operation,
        seconds,
        cpu_seconds: after.cpu_seconds - before.cpu_seconds,
        requests: requests.iter().filter(|it| is_counted(it)).count(),
        peak_rss_mib: after.peak_rss_mib,
    })
}

/// Deletes the worker of every group with one request, and waits for the new groups.
fn crash(fixture: &Fixture) -> Result<()> {
    let pool = fixture.pool(CRASHING);
    let workers = format!(
        "--raw=/api/v1/namespaces/{CRASHING}/pods?labelSelector={}%3D1",
        label::WORKER_INDEX
    );
    replace_pods(&pool, fixture.groups, || {
        pool.kubectl(&["delete", &workers]).map(drop)
    })
}

/// Runs `start`, and waits until `groups` groups of new pods are ready.
fn replace_pods(pool: &Pool<'_>, groups: usize, start: impl FnOnce() -> Result<()>) -> Result<()> {
    let old_pods = uids(pool)?;
    start()?;
    pool.wait_until("all pods are replaced", || {
        is_replaced(pool, &old_pods, groups)
    })
}

fn is_replaced(pool: &Pool<'_>, old_pods: &BTreeSet<String>, groups: usize) -> Result<bool> {
    thread::sleep(POLL_INTERVAL);
    Ok(uids(pool)?.is_disjoint(old_pods) && pool.ready_groups()? == groups)
}

fn uids(pool: &Pool<'_>) -> Result<BTreeSet<String>> {
    let uids = pool.kubectl(&["get", "pods", "-ojsonpath={.items[*].metadata.uid}"])?;
    Ok(uids.split_whitespace().map(str::to_owned).collect())
}

/// Requests the eviction of each of these pods that is a leader and is not terminating.
fn evict(fixture: &Fixture, pods: &BTreeSet<String>) -> Result<()> {
    let (pool, target) = (fixture.pool(FLEET), fixture.env.target());
    let is_due = |pod: &&Object| {
        pods.contains(pod.uid())
            && pod.label(label::WORKER_INDEX) == Some("0")
            && !pod.is_terminating()
    };
    for pod in pool.pods()?.all(Kind::Pod).filter(is_due) {
        let name = pod.name();
        let path = format!("--raw=/api/v1/namespaces/{FLEET}/pods/{name}/eviction");
        let body =
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}});
        // A refusal is the expected answer until the replacement is ready.
        let _ = target.kubectl_with(&["create", &path, "-f", "-"], &body.to_string());
    }
    Ok(())
}
