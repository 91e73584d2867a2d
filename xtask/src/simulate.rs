//! `cargo xtask soak` and `cargo xtask replay`: the simulated cluster by the hour, or a local one, and one run of the simulated one again.

use std::process::Command;

use anyhow::Result;
use clap::Args;

use crate::repository::{self, cargo};

const EXAMPLES: &str = "Examples:
  cargo xtask soak --minutes 60 --first 100000    the simulated cluster, from ever new seeds
  cargo xtask soak --cluster                      a local cluster of 4,000 pods, for half an hour
  cargo xtask soak --cluster --sets 10 --minutes 3

With --cluster the manager runs as it is released, on a control plane of its own with fake nodes. Five times a second a user changes a set or a pod is
lost; meanwhile the manager and the API server are killed now and then, and a proxy between them cuts watches, refuses or delays requests and loses
answers. Then all must get ready and silent. What does not hold is told in the report, and the command fails.";

/// Arguments of `cargo xtask soak`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Soak {
    /// For how long.
    #[arg(long, default_value_t = 30)]
    minutes: u64,
    /// First seed of the simulated cluster.
    #[arg(long, default_value_t = 0, conflicts_with = "cluster")]
    first: u64,
    /// Use a local cluster with real processes, not the simulated one.
    #[arg(long)]
    cluster: bool,
    /// LeaderWorkerSets of 5 groups × 4 pods; there are a tenth as many DisaggregatedSets.
    #[arg(long, default_value_t = 200, requires = "cluster")]
    sets: u64,
    /// Seed of operations and faults.
    #[arg(long, default_value_t = 0, requires = "cluster")]
    seed: u64,
}

/// Arguments of `cargo xtask replay`.
#[derive(Args)]
#[command(after_help = "Examples:
  cargo xtask replay seeds:347
  cargo xtask replay stories:12 --trace
  cargo xtask replay roles:41")]
pub struct Replay {
    /// The run, as a report names it: a plan and a number.
    case: String,
    /// Print every step.
    #[arg(long)]
    trace: bool,
}

/// Tests of the simulated cluster. All of them use all cores and print what they came to, so they run one after the other.
pub fn tests(selection: &[&str]) -> Command {
    let mut command = cargo(&["test", "--profile", "sim", "--package", "lws-sim"]);
    command.args(["--features", "planted", "--no-fail-fast"]);
    command.args(selection);
    command.args(["--", "--nocapture", "--test-threads", "1"]);
    command
}

/// Prints the objects of a set that runs in the simulated cluster. Built as its tests are, which saves a build.
pub fn objects() -> Command {
    cargo(&["run", "--quiet", "--example", "objects"])
}

/// Runs `cargo xtask soak`.
pub fn soak(arguments: &Soak) -> Result<()> {
    if arguments.cluster {
        return soak_cluster(arguments);
    }
    let mut command = tests(&["--test", "seeds", "no_seed"]);
    command.env("LWS_SIM_MINUTES", arguments.minutes.to_string());
    command.env("LWS_SIM_FIRST", arguments.first.to_string());
    repository::run(&mut command)
}

fn soak_cluster(arguments: &Soak) -> Result<()> {
    let manager = repository::build_release("lws", "lws-manager")?;
    let mut command = cargo(&["run", "--quiet", "--package", "lws-soak", "--", "--manager"]);
    command.arg(manager);
    for (name, number) in [
        ("--minutes", arguments.minutes),
        ("--sets", arguments.sets),
        ("--seed", arguments.seed),
    ] {
        command.args([name, &number.to_string()]);
    }
    repository::run(&mut command)
}

/// Runs `cargo xtask replay`.
pub fn replay(arguments: &Replay) -> Result<()> {
    let mut command = tests(&[
        "--test",
        "seeds",
        "--test",
        "scenarios",
        "--test",
        "crashes",
        "--test",
        "disaggregated",
        "--test",
        "gang",
        "--test",
        "hash",
    ]);
    command.env("LWS_SIM_CASE", &arguments.case);
    command.env("LWS_FULL", "1");
    if arguments.trace {
        command.env("LWS_SIM_TRACE", "1");
    }
    repository::run(&mut command)
}
