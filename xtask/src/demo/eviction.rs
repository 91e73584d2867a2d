//! The part of the demo in which an eviction waits for a replacement.
//!
//! It calls the Eviction API, because `kubectl drain` would cordon a node of the user's cluster.

use anyhow::Result;
use lws_testenv::{Interrupt, Manager, START_AFTER, Target};
use serde_json::{Value, json};

use super::wait_until;

/// The set, as kubectl names it.
pub const RESOURCE: &str = "lws/single";
const LEADERS: &str =
    "--selector=leaderworkerset.sigs.k8s.io/name=single,leaderworkerset.sigs.k8s.io/worker-index=0";

/// Creates a set of one group, evicts its leader, and prints the groups that serve meanwhile.
pub fn show(target: &Target, manager: &Manager, interrupt: &Interrupt) -> Result<()> {
    println!("{RESOURCE} has one group, and sets disruptionPolicy.waitForReplacementSeconds.");
    target.apply(&[set()])?;
    let mut old = String::new();
    wait_until(manager, interrupt, "the group is ready", || {
        old = ready_leaders(target)?;
        Ok(!old.is_empty())
    })?;

    println!("Evicting {old} with retries, as kubectl drain does:");
    if let Some(refusal) = target.try_evict(&old)? {
        println!("  429: {refusal}");
    }
    println!("  ready groups: {old}");
    wait_until(manager, interrupt, "the replacement is ready", || {
        Ok(ready_leaders(target)? != old)
    })?;
    println!("  ready groups: {}", ready_leaders(target)?);
    wait_until(manager, interrupt, "the eviction is allowed", || {
        Ok(target.try_evict(&old)?.is_none())
    })?;
    println!("  201: evicted");
    println!("  ready groups: {}", ready_leaders(target)?);
    Ok(())
}

fn set() -> Value {
    let pod = json!({
        // On fake nodes, this stands for the time that a model takes to load.
        "metadata": {"annotations": {START_AFTER: "2s"}},
        "spec": {"containers": [{"name": "nginx", "image": "nginx:1.27"}]},
    });
    json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1",
        "kind": "LeaderWorkerSet",
        "metadata": {"name": "single"},
        "spec": {
            "replicas": 1,
            "groupIdentity": "Hash",
            "disruptionPolicy": {"waitForReplacementSeconds": 300},
            "leaderWorkerTemplate": {"size": 2, "workerTemplate": pod},
        },
    })
}

/// Returns the names of the leaders that serve. Their readiness gate covers their workers.
fn ready_leaders(target: &Target) -> Result<String> {
    const TEMPLATE: &str = concat!(
        "go-template={{range $pod := .items}}{{if not .metadata.deletionTimestamp}}",
        r#"{{range .status.conditions}}{{if and (eq .type "Ready") (eq .status "True")}}"#,
        "{{$pod.metadata.name}} {{end}}{{end}}{{end}}{{end}}",
    );
    let names = target.kubectl(&["get", "pods", LEADERS, "-o", TEMPLATE])?;
    Ok(names.trim().to_owned())
}
