//! Runs the release image and distributed workloads in real containers.

mod host;
mod logs;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use lws_e2e::run_exclusively;
use lws_testenv::{
    Cache, Cluster, Image, Interrupt, Options, Packages, Progress, ReleaseBuild, Wheels,
    can_run_containers, name_in_checkout, workspace_root,
};
use serde_json::{Value, json};

/// Containers start within seconds, but the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(300);
const WAIT: &str = "--timeout=300s";
const PYTHON: &str = "python:3.15-alpine";
const RAY: &str = "lws.example/ray:local";
/// The package directory of Debian's Python.
const PYTHON_PACKAGES: &str = "/usr/lib/python3/dist-packages";
/// A replacement for nginx that responds with the pod's name.
const WEB_SERVER: &str =
    "trap exit TERM; mkdir /www; hostname >/www/index.html; httpd -f -p 80 -h /www & wait $!";

/// Applies a file or directory of the repository.
fn apply(cluster: &Cluster, path: &str) -> Result<()> {
    let path = workspace_root().join(path).display().to_string();
    cluster.kubectl(&["apply", "--server-side", "--filename", &path])?;
    Ok(())
}

fn packages(packages: Packages) -> Result<PathBuf> {
    packages.ensure(&Cache::from_env()?, Progress::Quiet)
}

/// Builds the manager as a release does, unless `LWS_RELEASE_MANAGER` names a released binary.
pub fn release_manager() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("LWS_RELEASE_MANAGER") {
        return Ok(workspace_root().join(path));
    }
    ReleaseBuild::host()?.build_manager()
}

/// Builds an image like the Dockerfile's last stage, but without a base image, so that only a
/// static binary can run.
fn manager_image() -> Result<Image> {
    let manifests = std::fs::read_to_string(workspace_root().join("manifests.yaml"))?;
    let mut images = manifests
        .lines()
        .filter_map(|line| line.trim().strip_prefix("image: "));
    let name = images.next().context("manifests.yaml names no image")?;
    ensure!(images.next().is_none(), "manifests.yaml names more images");
    let dockerfile = std::fs::read_to_string(workspace_root().join("Dockerfile"))?;
    let last_argument = |instruction: &str| {
        let line = dockerfile
            .lines()
            .rfind(|line| line.starts_with(instruction));
        line.and_then(|line| line.rsplit(' ').next())
            .with_context(|| format!("the Dockerfile has no {instruction}"))
    };
    let entrypoint: Vec<&str> = serde_json::from_str(last_argument("ENTRYPOINT")?)?;
    Ok(Image::new(name)
        .with(&release_manager()?, last_argument("COPY")?)
        .user(last_argument("USER")?)
        .entrypoint(&entrypoint))
}

fn web_server_image() -> Result<Image> {
    Ok(Image::new("nginx:1.27")
        .with(&packages(Packages::BUSYBOX)?, "/")
        .with_shell()
        .entrypoint(&["/bin/sh", "-c", WEB_SERVER]))
}

fn python_image(name: &str) -> Result<Image> {
    Ok(Image::new(name)
        .with(&packages(Packages::PYTHON)?, "/")
        .with_shell())
}

/// Builds an image from `wheels`, the directory with Ray and its dependencies.
fn ray_image(wheels: &Path) -> Result<Image> {
    Ok(python_image(RAY)?
        .with(wheels, PYTHON_PACKAGES)
        .with(&workspace_root().join("e2e/jobs"), "/jobs")
        .with(&workspace_root().join("e2e/jobs/ray"), "/usr/bin/ray"))
}

fn wait_for(description: &str, condition: impl FnMut() -> Result<bool>) -> Result<()> {
    Interrupt::default().wait_until(description, TIMEOUT, condition)
}

fn selector(set: &str, index: usize) -> String {
    format!(
        "leaderworkerset.sigs.k8s.io/name={set},leaderworkerset.sigs.k8s.io/group-index={index}"
    )
}

/// Returns the UIDs of a group's pods by name.
fn group(cluster: &Cluster, set: &str, index: usize) -> Result<BTreeMap<String, String>> {
    let list = cluster.kubectl_json(&["get", "pods", "--selector", &selector(set, index)])?;
    let pods = list["items"].as_array().into_iter().flatten();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let metadata = pods.map(|pod| &pod["metadata"]);
    Ok(metadata
        .map(|metadata| (text(&metadata["name"]), text(&metadata["uid"])))
        .collect())
}

/// Waits until every pod of a group is replaced and ready.
fn wait_for_new_group(
    cluster: &Cluster,
    set: &str,
    index: usize,
    before: &BTreeMap<String, String>,
) -> Result<()> {
    wait_for(&format!("group {index} of {set} is recreated"), || {
        let now = group(cluster, set, index)?;
        let same_names = now.keys().eq(before.keys());
        Ok(same_names && now.iter().all(|(name, uid)| before.get(name) != Some(uid)))
    })?;
    let pods = selector(set, index);
    let ready = "--for=condition=Ready";
    cluster.kubectl(&["wait", "pods", "--selector", &pods, ready, WAIT])?;
    Ok(())
}

fn wait_until_available(cluster: &Cluster, set: &str) -> Result<()> {
    let set = format!("leaderworkerset/{set}");
    cluster.kubectl(&["wait", &set, "--for=condition=Available", WAIT])?;
    Ok(())
}

fn in_shell(cluster: &Cluster, pod: &str, script: &str) -> Result<String> {
    cluster.kubectl(&["exec", pod, "--", "/bin/sh", "-c", script])
}

/// Installs lws as the guide describes. The API server reaches the webhooks through a Service.
fn install(cluster: &Cluster, manager: &Image) -> Result<()> {
    cluster.import_image(manager)?;
    apply(cluster, "manifests.yaml")?;
    cluster.kubectl(&[
        "wait",
        "deploy/lws-controller-manager",
        "--namespace=lws-system",
        "--for=condition=available",
        WAIT,
    ])?;
    Ok(())
}

/// Checks that workers can reach their leader, and that a worker's exit recreates its group.
pub(crate) fn check_nginx_example(cluster: &Cluster) -> Result<()> {
    let set = "leaderworkerset-sample";
    cluster.import_image(&web_server_image()?)?;
    apply(cluster, "examples/nginx")?;
    wait_until_available(cluster, set)?;
    let page = in_shell(
        cluster,
        &format!("{set}-1-2"),
        "wget -q -O - http://$LWS_LEADER_ADDRESS",
    )?;
    ensure!(
        page.trim() == format!("{set}-1"),
        "the leader responded with {page:?}"
    );

    let (before, other) = (group(cluster, set, 0)?, group(cluster, set, 1)?);
    in_shell(cluster, &format!("{set}-0-2"), "killall httpd")?;
    wait_for_new_group(cluster, set, 0, &before)?;
    ensure!(group(cluster, set, 1)? == other, "group 1 was recreated");
    cluster.kubectl(&["delete", "leaderworkerset", set])?;
    Ok(())
}

/// Requests a prime count that the leader distributes across its Ray cluster.
fn primes(cluster: &Cluster) -> Result<Value> {
    let path = "/api/v1/namespaces/default/pods/primes-0:8080/proxy/primes/10000";
    Ok(serde_json::from_str(
        &cluster.kubectl(&["get", "--raw", path])?,
    )?)
}

fn check_primes(cluster: &Cluster) -> Result<()> {
    let response = primes(cluster)?;
    ensure!(response["primes"] == 1229, "{response}");
    let members = response["members"].as_array().into_iter().flatten();
    let mut nodes: Vec<Value> = members
        .map(|member| json!([member["index"], member["host"]]))
        .collect();
    nodes.sort_by_key(Value::to_string);
    let expected = [(0, "primes-0"), (1, "primes-0-1"), (2, "primes-0-2")];
    ensure!(nodes == expected.map(|node| json!(node)), "{response}");
    Ok(())
}

/// Checks that a Ray cluster forms from the injected variables and recovers from a killed raylet.
fn check_ray_cluster(cluster: &Cluster) -> Result<()> {
    let wheels = Wheels::RAY.ensure(&Cache::from_env()?, Progress::Quiet)?;
    cluster.import_image(&ray_image(&wheels)?)?;
    apply(cluster, "e2e/jobs/primes.yaml")?;
    wait_until_available(cluster, "primes")?;
    check_primes(cluster)?;
    let before = group(cluster, "primes", 0)?;
    ensure!(before.len() == 3, "{before:?}");
    in_shell(cluster, "primes-0-1", "killall -9 raylet")?;
    wait_for_new_group(cluster, "primes", 0, &before)?;
    check_primes(cluster)
}

/// Checks that the processes (*ranks*) of `examples/rendezvous` find each other through the
/// leader's address, both initially and after a failure.
fn check_rendezvous_example(cluster: &Cluster) -> Result<()> {
    let set = "rendezvous";
    apply(cluster, "examples/rendezvous")?;
    wait_until_available(cluster, set)?;
    let (before, other) = (group(cluster, set, 0)?, group(cluster, set, 1)?);
    wait_for_sums(cluster, &before)?;
    in_shell(cluster, "rendezvous-0-1", "kill 1")?;
    wait_for_new_group(cluster, set, 0, &before)?;
    wait_for_sums(cluster, &before)?;
    ensure!(group(cluster, set, 1)? == other, "group 1 was recreated");
    Ok(())
}

/// Waits until every pod logs the sum over all ranks. Pod names sort in rank order.
fn wait_for_sums(cluster: &Cluster, group: &BTreeMap<String, String>) -> Result<()> {
    for (rank, pod) in group.keys().enumerate() {
        let expected = format!("rank {rank} of 3: sum 111");
        wait_for(&format!("{pod} logs {expected:?}"), || {
            let output = cluster.kubectl(&["logs", pod]);
            Ok(output.is_ok_and(|output| output.trim() == expected))
        })?;
    }
    Ok(())
}

/// Runs a test on a cluster whose only node is real, then checks that the host is unchanged.
pub(crate) fn on_real_node(name: &str, test: impl FnOnce(&Cluster) -> Result<()>) -> Result<()> {
    let mut options = Options::new(&name_in_checkout(name));
    options.nodes = 0;
    options.real_node = true;
    let before = host::snapshot()?;
    let cluster = Cluster::temporary(&options)?;
    test(&cluster)?;
    drop(cluster);
    let after = host::snapshot()?;
    let changes: Vec<_> = before.symmetric_difference(&after).collect();
    ensure!(changes.is_empty(), "the host changed: {changes:#?}");
    Ok(())
}

#[tokio::test]
async fn release_image_runs_groups_and_leaves_the_host_unchanged() -> Result<()> {
    run_exclusively(|| {
        can_run_containers()?;
        let manager = manager_image()?;
        on_real_node("e2e-real", |cluster| {
            install(cluster, &manager)?;
            check_nginx_example(cluster)?;
            logs::check(cluster, "nginx:1.27")?;
            check_ray_cluster(cluster)?;
            cluster.import_image(&python_image(PYTHON)?)?;
            check_rendezvous_example(cluster)
        })
    })
    .await
}
