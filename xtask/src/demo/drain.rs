//! The part of the demo in which a set gets the policies that `kubectl lws forecast` recommends,
//! and then serves through a node drain.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use lws_api::names::label;
use lws_testenv::{Interrupt, Manager, START_AFTER, Target};
use serde_json::{Value, json};

use super::{plugin_command, wait_until};
use crate::cluster::exports;
use crate::repository;

const NAME: &str = "single";
/// The set, as kubectl names it.
pub const RESOURCE: &str = "lws/single";
/// The name of its leader.
const LEADER: &str = "single-0";
/// The heading of the remedies, which end a forecast.
const REMEDIES: &str = "To improve this:";

/// Creates a set without policies, and runs the command that its forecast prints. Only that first
/// forecast is shown with its remedies.
pub fn prepare(
    target: &Target,
    plugin: &Path,
    manager: &Manager,
    interrupt: &Interrupt,
) -> Result<()> {
    let forecast_when = |condition: &str| -> Result<String> {
        let field = format!(r#".status.conditions[?(@.type=="{condition}")].status"#);
        let path = format!("-ojsonpath={{.status.state}} {{{field}}}");
        let description = format!("{NAME} is {condition}");
        wait_until(manager, interrupt, &description, || {
            Ok(target.kubectl(&["get", RESOURCE, &path])?.trim() == "Available True")
        })?;
        repository::output(&mut plugin_command(target, plugin, &["forecast", NAME]))
    };

    println!("{RESOURCE} has one group of two pods, and no policies.");
    target.apply(&[set()])?;
    let forecast = forecast_when("Available")?;
    print!("\n$ kubectl lws forecast {NAME}\n{forecast}");

    let command = annotate_command(&forecast).context("the forecast recommends no annotation")?;
    println!("\n$ kubectl annotate {RESOURCE} …   # the command that the forecast printed");
    let setup = exports(target.kubeconfig(), &[target.kubectl_path(), plugin]).join("\n");
    repository::run(
        Command::new("sh")
            .arg("-c")
            .arg(format!("{setup}\n{command}")),
    )?;

    let forecast = forecast_when("DisruptionProtected")?;
    let outcomes = forecast.split(REMEDIES).next().unwrap_or_default();
    println!("\n$ kubectl lws forecast {NAME}\n{outcomes}…");
    Ok(())
}

/// Drains the node of the leader. The sets of the earlier steps stay, for the user to try.
pub fn drain_node(target: &Target, manager: &Manager, interrupt: &Interrupt) -> Result<()> {
    let node = target.kubectl(&["get", "pod", LEADER, "-ojsonpath={.spec.nodeName}"])?;
    let (node, selector) = (
        node.trim(),
        format!("--pod-selector={}={NAME}", label::NAME),
    );
    println!("\n$ kubectl drain {node} {selector}");
    let mut drain = target.command(&["drain", node, &selector]).spawn()?;
    let served = serve_until(target, manager, interrupt, || {
        Ok(drain.try_wait()?.is_some())
    });
    if served.is_err() {
        drain.kill()?;
    }
    let status = drain.wait()?;
    served?;
    ensure!(status.success(), "kubectl drain failed");

    println!("\n$ kubectl uncordon {node}");
    print!("{}", target.kubectl(&["uncordon", node])?);
    Ok(())
}

/// Evicts the leader without a drain, which would cordon a node of the user's cluster.
pub fn evict_leader(target: &Target, manager: &Manager, interrupt: &Interrupt) -> Result<()> {
    println!("\nEvicting {LEADER} with retries, as kubectl drain does:");
    let refusal = target.try_evict(LEADER)?;
    println!("  429: {}", refusal.context("the eviction did not wait")?);
    serve_until(target, manager, interrupt, || {
        Ok(target.try_evict(LEADER)?.is_none())
    })?;
    println!("  201: evicted");
    Ok(())
}

fn set() -> Value {
    let probe = json!({"httpGet": {"port": 80}, "periodSeconds": 1});
    let leader = json!({
        // Fake nodes run no probes. There, this stands for the time to load the model.
        "metadata": {"annotations": {START_AFTER: "2s"}},
        "spec": {"containers": [{"name": "nginx", "image": "nginx:1.27", "readinessProbe": probe}]},
    });
    // The worker has no probe. Otherwise the forecast would warn that workers may take requests.
    let worker = json!({"spec": {"containers": [{"name": "nginx", "image": "nginx:1.27"}]}});
    let group = json!({"size": 2, "leaderTemplate": leader, "workerTemplate": worker});
    json!({
        "apiVersion": "leaderworkerset.x-k8s.io/v1",
        "kind": "LeaderWorkerSet",
        "metadata": {"name": NAME},
        "spec": {"replicas": 1, "leaderWorkerTemplate": group},
    })
}

/// Returns the first `kubectl annotate` command in a forecast. It ends with its quoted value.
fn annotate_command(forecast: &str) -> Option<&str> {
    let rest = forecast.get(forecast.find("kubectl annotate ")?..)?;
    let (closing_quote, _) = rest.match_indices('\'').nth(1)?;
    rest.get(..=closing_quote)
}

/// Prints the groups that serve until the eviction `is_done`, and fails if it finds none.
fn serve_until(
    target: &Target,
    manager: &Manager,
    interrupt: &Interrupt,
    mut is_done: impl FnMut() -> Result<bool>,
) -> Result<()> {
    let mut previous = String::new();
    wait_until(manager, interrupt, "the group is evicted", || {
        let has_ended = is_done()?;
        let current = ready_leaders(target)?;
        ensure!(!current.is_empty(), "no group of {RESOURCE} serves");
        if current != previous {
            println!("  ready groups: {current}");
            previous = current;
        }
        Ok(has_ended)
    })
}

/// Returns the names of the leaders that are ready and not terminating.
fn ready_leaders(target: &Target) -> Result<String> {
    const TEMPLATE: &str = concat!(
        "go-template={{range $pod := .items}}{{if not .metadata.deletionTimestamp}}",
        r#"{{range .status.conditions}}{{if and (eq .type "Ready") (eq .status "True")}}"#,
        "{{$pod.metadata.name}} {{end}}{{end}}{{end}}{{end}}",
    );
    let leaders = format!(
        "--selector={}={NAME},{}=0",
        label::NAME,
        label::WORKER_INDEX
    );
    let names = target.kubectl(&["get", "pods", &leaders, "-o", TEMPLATE])?;
    Ok(names.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotate_command_spans_lines_and_ends_with_its_value() {
        let command =
            "kubectl annotate lws/a key='{\n    b: {}, # does b\n    c: {}, # does c\n  }'";
        let forecast = format!("  - Add these:\n  {command}\n  kubectl patch lws/a -p '[]'\n");
        assert_eq!(annotate_command(&forecast), Some(command));
        assert_eq!(annotate_command("kubectl patch lws/a -p '[]'"), None);
    }
}
