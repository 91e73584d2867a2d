//! `cargo xtask soak` and `cargo xtask replay`: the simulated cluster by the hour, or a local one, and one run of the simulated one again.

use std::fs;
use std::process::Command;

use anyhow::Result;
use clap::Args;

use crate::repository::{self, cargo};

/// The variable that sizes randomized tests: `quick` (the default), `standard` or `full`.
pub const LEVEL: &str = "LWS_TEST_LEVEL";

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

/// Returns a command that runs simulator tests, optimized and at full size.
///
/// Each test uses all cores and prints its own summary, so they run one at a time.
fn tests(targets: &[String]) -> Command {
    let mut command = cargo(&["test", "--no-fail-fast"]);
    command.args(repository::OPTIMIZED).env(LEVEL, "full");
    command.args(targets.iter().flat_map(|target| ["--test", target]));
    command.args(["--", "--include-ignored", "--nocapture", "--test-threads=1"]);
    command
}

/// Returns the simulator's test targets whose source contains `pattern`.
///
/// Selecting the package instead would resolve other features and recompile the dependencies.
fn targets(pattern: &str) -> Result<Vec<String>> {
    let mut targets = Vec::new();
    for entry in fs::read_dir(repository::root().join("crates/sim/tests"))? {
        let path = entry?.path();
        if path.is_file() && fs::read_to_string(&path)?.contains(pattern) {
            targets.extend(path.file_stem().map(|name| name.display().to_string()));
        }
    }
    Ok(targets)
}

/// Returns the command that runs the long simulation.
pub fn all_tests() -> Result<Command> {
    Ok(tests(&targets("#[test]")?))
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
    let mut command = tests(&["seeds".to_owned()]);
    command.arg("no_seed_violates");
    command.env("LWS_SIM_MINUTES", arguments.minutes.to_string());
    command.env("LWS_SIM_FIRST", arguments.first.to_string());
    repository::run(&mut command)
}

fn soak_cluster(arguments: &Soak) -> Result<()> {
    let manager = repository::build_release("lws", "lws-manager")?;
    let mut command = cargo(&["run", "--quiet", "--bin", "lws-soak", "--", "--manager"]);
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
    // Only the runs of a `Plan` can be replayed.
    let mut command = tests(&targets("Plan {")?);
    command.env("LWS_SIM_CASE", &arguments.case);
    if arguments.trace {
        command.env("LWS_SIM_TRACE", "1");
    }
    repository::run(&mut command)
}
