//! `cargo xtask cluster`: start, stop and show local clusters.

use std::path::Path;

use anyhow::Result;
use clap::{Args, Subcommand};
use lws_testenv::{Cluster, Health, Interrupt, Kubernetes, Options, Progress, Tools};

use crate::repository;

const EXAMPLES: &str = "Examples:
  cargo xtask cluster up
  eval \"$(cargo xtask cluster env)\" && kubectl get nodes
  cargo xtask cluster up --name second --nodes 8
  cargo xtask cluster up --name newest --kubernetes 1.38
  cargo xtask cluster up --name real --nodes 0 --real-node
  cargo xtask cluster status
  cargo xtask cluster down --all

The control plane is real: etcd, kube-apiserver, kube-controller-manager and kube-scheduler. KWOK
simulates the nodes, so pods become Ready but run nothing. `--real-node` adds a node that runs
containers. The binaries come from $KUBEBUILDER_ASSETS, or are downloaded or built once into a cache
directory: $LWS_CACHE_DIR, else $XDG_CACHE_HOME/lws, else ~/.cache/lws. KUBECONFIG is never read or
changed.";

/// Arguments of `cargo xtask cluster`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Starts a cluster, unless it is already running and healthy.
    #[command(after_help = "Example:\n  cargo xtask cluster up --name second --nodes 8")]
    Up {
        #[command(flatten)]
        name: Name,
        /// Version of the control plane: 1.34, or 1.38, which is compiled on first use. The default
        /// is the prebuilt version that the demo uses.
        #[arg(long, value_name = "VERSION", value_parser = parse_version)]
        kubernetes: Option<Kubernetes>,
        /// Number of fake nodes.
        #[arg(long, default_value_t = 3)]
        nodes: usize,
        /// Add a node that runs real containers. Needs root on Linux and Debian packages. Select it
        /// with `nodeSelector: {type: real}`. If there are also fake nodes, pods must tolerate
        /// `type=real:NoSchedule`.
        #[arg(long)]
        real_node: bool,
        /// Disable the native gang scheduling API (Workload, PodGroup), which 1.34 lacks.
        #[arg(long)]
        no_gang_scheduling: bool,
    },
    /// Stops a cluster and removes its data, except for the logs.
    #[command(
        after_help = "Examples:\n  cargo xtask cluster down\n  cargo xtask cluster down --all"
    )]
    Down {
        #[command(flatten)]
        name: Name,
        /// Stop every cluster.
        #[arg(long, conflicts_with = "name")]
        all: bool,
    },
    /// Shows every cluster with its processes; fails if one is broken.
    #[command(after_help = "Example:\n  cargo xtask cluster status")]
    Status,
    /// Prints the path of a cluster's kubeconfig.
    #[command(
        after_help = "Example:\n  export KUBECONFIG=\"$(cargo xtask cluster kubeconfig --name second)\""
    )]
    Kubeconfig(Name),
    /// Builds the plugin, and prints shell commands that set KUBECONFIG and add kubectl and the
    /// plugin to PATH.
    #[command(after_help = "Example:\n  eval \"$(cargo xtask cluster env --name demo)\"")]
    Env(Name),
}

#[derive(Args)]
struct Name {
    /// Name of the cluster.
    #[arg(long, default_value = "local")]
    name: String,
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<()> {
    match &arguments.command {
        Command::Up {
            name,
            kubernetes,
            nodes,
            real_node,
            no_gang_scheduling,
        } => {
            let mut options = Options::new(&name.name);
            options.kubernetes = match kubernetes {
                Some(version) => *version,
                None => Tools::prebuilt_version()?,
            };
            options.nodes = *nodes;
            options.real_node = *real_node;
            options.gang_scheduling = !no_gang_scheduling;
            up(options)
        }
        Command::Down { name: _, all: true } => down_all(),
        Command::Down { name, all: false } => down(&name.name),
        Command::Status => status(),
        Command::Kubeconfig(name) => {
            println!("{}", Cluster::get(&name.name)?.kubeconfig().display());
            Ok(())
        }
        Command::Env(name) => env(&name.name),
    }
}

fn parse_version(name: &str) -> Result<Kubernetes, String> {
    Kubernetes::named(name).ok_or_else(|| {
        let names = Kubernetes::ALL.map(Kubernetes::name).join(", ");
        format!("supported versions: {names}")
    })
}

fn up(mut options: Options) -> Result<()> {
    options.progress = Progress::Lines;
    options.interrupt = Interrupt::on_signal()?;
    let cluster = Cluster::up(&options)?;
    let (name, kubeconfig) = (cluster.name(), cluster.kubeconfig().display());
    println!("cluster {name} is running (kubeconfig: {kubeconfig}); to use it, run\n");
    println!("  eval \"$(cargo xtask cluster env --name {name})\"");
    println!("  kubectl get nodes");
    Ok(())
}

/// Prints the exports. A shell evaluates stdout, so all other output must use stderr.
fn env(name: &str) -> Result<()> {
    let cluster = Cluster::get(name)?;
    let plugin = repository::build_plugin()?;
    let programs = [cluster.kubectl_path(), plugin.as_path()];
    println!("{}", exports(cluster.kubeconfig(), &programs).join("\n"));
    Ok(())
}

/// Returns the shell commands that set KUBECONFIG and add the programs to PATH. A program without a
/// directory is on PATH already.
pub fn exports(kubeconfig: &Path, programs: &[&Path]) -> Vec<String> {
    let directories: Vec<String> = programs
        .iter()
        .filter_map(|program| program.parent())
        .map(|directory| directory.display().to_string())
        .filter(|directory| !directory.is_empty())
        .collect();
    vec![
        format!("export KUBECONFIG='{}'", kubeconfig.display()),
        format!("export PATH='{}':\"$PATH\"", directories.join(":")),
    ]
}

fn down(name: &str) -> Result<()> {
    match Cluster::find(name)? {
        Some(cluster) => {
            cluster.down()?;
            println!("cluster {name} stopped");
        }
        None => println!("cluster {name} is not running"),
    }
    Ok(())
}

fn down_all() -> Result<()> {
    Cluster::list()?
        .iter()
        .try_for_each(|cluster| down(cluster.name()))
}

fn status() -> Result<()> {
    let mut broken = Vec::new();
    let clusters = Cluster::list()?;
    if clusters.is_empty() {
        println!("no cluster is running; `cargo xtask cluster up` starts one");
    }
    for cluster in &clusters {
        let name = cluster.name();
        match cluster.health() {
            Health::Absent => continue,
            Health::Healthy => println!("{name}: healthy"),
            Health::Broken(reason) => {
                println!("{name}: broken: {reason}");
                broken.push(name);
            }
        }
        for (component, pid, is_running) in cluster.processes().unwrap_or_default() {
            let state = if is_running { "running" } else { "stopped" };
            println!(
                "  {:<24} {pid:>8}  {state:<8} {}",
                component.name(),
                cluster.log(component).display()
            );
        }
        println!("  kubeconfig {}", cluster.kubeconfig().display());
    }
    anyhow::ensure!(
        broken.is_empty(),
        "broken: {}; `cargo xtask cluster up` with the same options repairs it",
        broken.join(", ")
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_gets_the_plugin_and_only_a_kubectl_that_it_lacks() {
        for (kubectl, expected) in [
            ("kubectl", r#"export PATH='/debug':"$PATH""#),
            ("/tools/kubectl", r#"export PATH='/tools:/debug':"$PATH""#),
        ] {
            let programs = [Path::new(kubectl), Path::new("/debug/kubectl-lws")];
            let lines = exports(Path::new("/config"), &programs);
            assert_eq!(lines, ["export KUBECONFIG='/config'", expected]);
        }
    }
}
