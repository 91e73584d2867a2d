//! The DisaggregatedSet part of the demo.

use std::path::Path;

use anyhow::Result;
use lws_testenv::{Interrupt, Manager, Target};

use super::{show_status, wait_until};
use crate::repository;

const EXAMPLE: &str = "examples/disaggregated/two-roles.yaml";
/// The example, as kubectl names it.
pub const RESOURCE: &str = "disaggregatedset/nginx-disagg";
const CHILD_SELECTOR: &str = "disaggregatedset.x-k8s.io/name=nginx-disagg";
const OLD_IMAGE: &str = "nginx:1.27";
const NEW_IMAGE: &str = "nginx:1.28";

/// Creates the example, changes its image and prints the progress of the rollout.
pub fn show(
    target: &Target,
    plugin: &Path,
    manager: &Manager,
    interrupt: &Interrupt,
) -> Result<()> {
    let example = repository::read(EXAMPLE)?;
    for image in [OLD_IMAGE, NEW_IMAGE] {
        println!("$ kubectl apply -f {EXAMPLE}   # with image {image}");
        let manifest = example.replace(OLD_IMAGE, image);
        print!("{}", target.kubectl_with(&["apply", "-f", "-"], &manifest)?);
        let complete = format!("decode {image} 2/2   prefill {image} 1/1");
        let mut previous = String::new();
        wait_until(manager, interrupt, "the rollout is complete", || {
            let current = ready_groups(target)?;
            if current != previous {
                println!("  ready groups: {current}");
                previous = current;
            }
            Ok(previous == complete)
        })?;
    }
    target.kubectl(&["wait", "--for=condition=Available", RESOURCE])?;
    show_status(target, plugin, RESOURCE)
}

/// Returns the role, image, and ready and desired groups of every child LeaderWorkerSet.
fn ready_groups(target: &Target) -> Result<String> {
    const TEMPLATE: &str = concat!(
        r#"go-template={{range .items}}{{index .metadata.labels "disaggregatedset.x-k8s.io/role"}} "#,
        "{{(index .spec.leaderWorkerTemplate.workerTemplate.spec.containers 0).image}} ",
        "{{or .status.readyReplicas 0}}/{{.spec.replicas}}\n{{end}}",
    );
    let output = target.kubectl(&["get", "lws", "--selector", CHILD_SELECTOR, "-o", TEMPLATE])?;
    let mut children: Vec<&str> = output.lines().collect();
    children.sort_unstable();
    Ok(children.join("   "))
}
