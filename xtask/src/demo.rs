//! `cargo xtask demo`: shows group recreation, a DisaggregatedSet rollout and a node drain.

use std::net::{Ipv4Addr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use clap::Args;
use lws_api::names::label::GROUP_INDEX;
use lws_testenv::{
    Cache, Cluster, Installation, InstallationOptions, Interrupt, Manager, ManagerOptions, Options,
    Progress, Target, Tools, run_logged,
};

use crate::cluster::exports;
use crate::demo::uids::Uids;
use crate::repository;

mod drain;
mod prefill_decode;
mod rollout;
mod uids;
mod vllm;

const EXAMPLES: &str = "Examples:
  cargo xtask demo                      on a local cluster; stays up until Ctrl-C
  cargo xtask demo --exit               exits after the last step
  cargo xtask demo --vllm               real vLLM recovers from a killed process
  cargo xtask demo --prefill-decode     real prefill and decode roll out under traffic
  cargo xtask demo --context kind-kind  on an existing cluster

Without --kubeconfig or --context, the demo ignores KUBECONFIG and starts a local cluster. On an
existing cluster, it fails if LeaderWorkerSet is already installed, and removes everything it
created when it exits. If the namespace lws-system exists already, it stays, with the manager's
Lease. It drains none of your nodes, and evicts one of its own pods instead. The manager runs on
this machine, so the API server must be able to reach it: see --webhook-host.";

/// Name of the local cluster.
const CLUSTER: &str = "demo";
const STEPS: usize = 6;
const EXAMPLE: &str = "examples/nginx/lws.yaml";
const LWS_NAME: &str = "leaderworkerset-sample";
const DELETED_WORKER: &str = "leaderworkerset-sample-0-1";
const MANAGER_TIMEOUT: Duration = Duration::from_secs(60);
/// Fake pods are ready within seconds; real ones pull an image first.
const READY_TIMEOUT: Duration = Duration::from_secs(300);

/// Arguments of `cargo xtask demo`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Exit after the last step instead of waiting for Ctrl-C.
    #[arg(long)]
    exit: bool,
    /// Serve a small model with real vLLM on CPUs. Needs root on Linux, and installs about 4 GB.
    #[arg(long, conflicts_with_all = ["kubeconfig", "context", "webhook_host"])]
    vllm: bool,
    /// Like --vllm, but with a DisaggregatedSet: prefill, decode and a router.
    #[arg(long, conflicts_with_all = ["vllm", "kubeconfig", "context", "webhook_host"])]
    prefill_decode: bool,
    /// Use the cluster of this kubeconfig instead of a local one.
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Use the cluster of this context instead of a local one.
    #[arg(long)]
    context: Option<String>,
    /// Host name or address at which the API server can reach this machine. The default is
    /// detected for a context named kind-NAME, and is otherwise 127.0.0.1. With any other address,
    /// the webhooks listen on all interfaces.
    #[arg(long)]
    webhook_host: Option<String>,
}

impl Arguments {
    /// Returns whether the demo runs on the user's cluster, which outlives it.
    fn uses_existing_cluster(&self) -> bool {
        self.kubeconfig.is_some() || self.context.is_some()
    }
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<()> {
    let interrupt = Interrupt::on_signal()?;
    let outcome = if arguments.vllm {
        vllm::run(arguments, &interrupt)
    } else if arguments.prefill_decode {
        prefill_decode::run(arguments, &interrupt)
    } else if arguments.uses_existing_cluster() {
        on_existing_cluster(arguments, &interrupt)
    } else {
        on_local_cluster(arguments, &interrupt)
    };
    match outcome {
        // Ctrl-C after the last step is a normal exit. Before that, it is an error.
        Err(error) if interrupt.is_set() => Err(error.context("stopped")),
        outcome => outcome,
    }
}

/// Runs the demo on a temporary cluster.
fn on_local_cluster(arguments: &Arguments, interrupt: &Interrupt) -> Result<()> {
    let progress = step(
        1,
        "The manager, the plugin and a control plane on this machine",
    );
    let kubernetes = Tools::prebuilt_version()?;
    let cache = Cache::from_env()?;
    let installing = thread::spawn(move || Tools::ensure(&cache, kubernetes, progress));
    let manager = build(progress);
    installing
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    let manager = manager?;
    let cluster = Cluster::temporary(&Options {
        kubernetes,
        progress,
        interrupt: interrupt.clone(),
        ..Options::new(CLUSTER)
    })?;
    run_steps(&cluster, &manager, arguments, interrupt)?;
    println!("\nStopping the cluster.");
    cluster.down()?;
    Ok(())
}

/// Builds the manager and the plugin, and returns the path of the manager.
fn build(progress: Progress) -> Result<PathBuf> {
    run_logged(
        &mut lws_testenv::build_binaries(),
        "building the manager and the plugin".to_owned(),
        &repository::target_dir()?.join("demo-build.log"),
        progress,
    )?;
    repository::manager_path()
}

/// Runs the demo on the user's cluster and removes everything that it installed.
fn on_existing_cluster(arguments: &Arguments, interrupt: &Interrupt) -> Result<()> {
    let progress = step(1, "Your cluster, the manager and the plugin");
    let target = Target::external(
        arguments.kubeconfig.as_deref(),
        arguments.context.as_deref(),
        progress,
    )?;
    // A demo that was killed may have left its manager running.
    Manager::stop_all(&target)?;
    let server = target.kubectl(&[
        "config",
        "view",
        "-o",
        "jsonpath={.clusters[0].cluster.server}",
    ])?;
    println!("API server: {server}");
    let outcome = run_steps(&target, &build(progress)?, arguments, interrupt);
    if Installation::exists_in(&target).unwrap_or(false) {
        println!("\nRemoving the demo's objects from your cluster.");
    }
    let removed = Installation::remove_from(&target);
    outcome?;
    removed.context("failed to clean up; run the demo again on the same cluster")
}

fn run_steps(
    target: &Target,
    binary: &Path,
    arguments: &Arguments,
    interrupt: &Interrupt,
) -> Result<()> {
    step(2, "CRDs, webhooks and the manager");
    let options = InstallationOptions {
        webhook_host: webhook_host(arguments, target)?,
        ..InstallationOptions::default()
    };
    let installation = Installation::install(target, &options)?;
    let manager = Manager::start(&installation, &ManagerOptions::new(binary))?;
    manager.wait_until_ready(MANAGER_TIMEOUT, interrupt)?;
    installation
        .check_webhooks()
        .context("pass the address of this machine with --webhook-host")?;
    println!(
        "The manager runs as process {} (log: {}).",
        manager.pid(),
        manager.log().display()
    );

    step(3, "A LeaderWorkerSet of two groups of three pods");
    let example = repository::root().join(EXAMPLE).display().to_string();
    print!("{}", target.kubectl(&["apply", "-f", &example])?);
    wait_until(&manager, interrupt, &format!("{LWS_NAME} is ready"), || {
        is_ready(target)
    })?;
    show(target, "lws,sts,pods,svc")?;

    step(
        4,
        "One worker is deleted: its group is recreated, and the other group keeps running",
    );
    let before = Uids::read(target, LWS_NAME)?;
    println!("$ kubectl delete pod {DELETED_WORKER}");
    print!("{}", target.kubectl(&["delete", "pod", DELETED_WORKER])?);
    wait_until(&manager, interrupt, "group 0 is recreated", || {
        Ok(before.is_replaced_by(&Uids::read(target, LWS_NAME)?) && is_ready(target)?)
    })?;
    let after = Uids::read(target, LWS_NAME)?;
    print!("\n{}", before.compare(&after));
    before.check_recreated(&after)?;
    let plugin = binary.with_file_name("kubectl-lws");
    show_status(target, &plugin, LWS_NAME)?;

    step(
        5,
        "A DisaggregatedSet rolls out a new image to both of its roles",
    );
    rollout::show(target, &plugin, &manager, interrupt)?;

    step(
        6,
        "The forecast shows what a drain would cost, and how to keep serving",
    );
    drain::prepare(target, &plugin, &manager, interrupt)?;
    if arguments.uses_existing_cluster() {
        drain::evict_leader(target, &manager, interrupt)?;
    } else {
        drain::drain_node(target, &manager, interrupt)?;
    }

    if !arguments.exit {
        let scale = format!("kubectl scale lws {LWS_NAME} --replicas=4");
        let delete = format!("kubectl delete pod {DELETED_WORKER} --force --grace-period=0");
        wait_for_interrupt(target, &manager, interrupt, &[&scale, &delete])?;
    }
    if arguments.uses_existing_cluster() {
        target.kubectl(&[
            "delete",
            &format!("lws/{LWS_NAME}"),
            rollout::RESOURCE,
            drain::RESOURCE,
            "--cascade=foreground",
            "--timeout=120s",
        ])?;
    }
    manager.terminate()?;
    Ok(())
}

/// Returns the host name or address at which the API server reaches this machine.
fn webhook_host(arguments: &Arguments, target: &Target) -> Result<String> {
    if let Some(host) = &arguments.webhook_host {
        return Ok(host.clone());
    }
    let context = arguments.context.as_deref().unwrap_or_default();
    if !context.starts_with("kind-") {
        return Ok(Ipv4Addr::LOCALHOST.to_string());
    }
    if std::env::consts::OS != "linux" {
        // The nodes run in a virtual machine, which has this name for its host.
        return Ok("host.docker.internal".to_owned());
    }
    let path = r#"-ojsonpath={.items[0].status.addresses[?(@.type=="InternalIP")].address}"#;
    let node = target
        .kubectl(&["get", "nodes", path])?
        .split_whitespace()
        .find_map(|address| address.parse::<Ipv4Addr>().ok())
        .context("the node has no IPv4 address; pass --webhook-host")?;
    // Connecting a UDP socket sends nothing, but selects our address on the route to the node.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((node, 443))?;
    Ok(socket.local_addr()?.ip().to_string())
}

/// Waits for a condition, and fails early if the manager exits.
fn wait_until(
    manager: &Manager,
    interrupt: &Interrupt,
    description: &str,
    mut condition: impl FnMut() -> Result<bool>,
) -> Result<()> {
    let description = format!("{description} (manager log: {})", manager.log().display());
    interrupt.wait_until(&description, READY_TIMEOUT, || {
        manager.check_running()?;
        condition()
    })?;
    Ok(())
}

fn is_ready(target: &Target) -> Result<bool> {
    let path = "jsonpath={.status.readyReplicas} {.status.replicas} {.spec.replicas}";
    let counts = target.kubectl(&["get", "lws", LWS_NAME, "-o", path])?;
    let mut counts = counts.split_whitespace();
    let ready = counts.next();
    Ok(counts.next() == ready && counts.next() == ready && ready.is_some())
}

/// Prints the output of `kubectl get`.
fn show(target: &Target, kinds: &str) -> Result<()> {
    println!("\n$ kubectl get {kinds}");
    print!("{}", target.kubectl(&["get", kinds])?);
    Ok(())
}

/// Prints the output of `kubectl lws status`.
fn show_status(target: &Target, plugin: &Path, name: &str) -> Result<()> {
    println!("\n$ kubectl lws status {name}");
    repository::run(&mut plugin_command(target, plugin, &["status", name]))
}

fn plugin_command(target: &Target, plugin: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(plugin);
    command
        .args(arguments)
        .env("KUBECONFIG", target.kubeconfig());
    command
}

/// Prints commands to try and waits for Ctrl-C.
fn wait_for_interrupt(
    target: &Target,
    manager: &Manager,
    interrupt: &Interrupt,
    commands: &[&str],
) -> Result<()> {
    println!("\n== Your turn");
    println!("In another terminal:\n");
    for line in shell_setup(target)? {
        println!("  {line}");
    }
    println!("  kubectl get lws,sts,pods -L {GROUP_INDEX}");
    for command in commands {
        println!("  {command}");
    }
    println!("  tail -f {}\n", manager.log().display());
    println!("Ctrl-C here stops everything.");
    while !interrupt.is_set() {
        if !manager.is_running() {
            bail!("the manager exited; see {}", manager.log().display());
        }
        thread::sleep(Duration::from_millis(200));
    }
    println!();
    Ok(())
}

/// Returns the commands that point a shell at the cluster.
fn shell_setup(target: &Target) -> Result<Vec<String>> {
    if Cluster::get(CLUSTER).is_ok_and(|cluster| cluster.kubeconfig() == target.kubeconfig()) {
        return Ok(vec![format!(
            "eval \"$(cargo xtask cluster env --name {CLUSTER})\""
        )]);
    }
    let plugin = repository::plugin_path()?;
    Ok(exports(
        target.kubeconfig(),
        &[target.kubectl_path(), plugin.as_path()],
    ))
}

/// Prints the heading of a step and returns the style of its progress lines.
fn step(number: usize, title: &str) -> Progress {
    println!("\n== {number}. {title}");
    Progress::Step {
        number,
        total: STEPS,
    }
}
