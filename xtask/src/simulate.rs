//! `cargo xtask soak` and `cargo xtask replay`: runs long fault-injection tests, and replays a
//! seeded run of the deterministic cluster simulator in `testing/sim`.

use std::process::Command;

use anyhow::Result;
use clap::Args;

use crate::repository::{self, OPTIMIZED_SIMULATOR, cargo};

/// The variable that sets how many cases randomized tests run: `quick` (the default),
/// `sparse`, `standard` or `full`.
pub const LEVEL: &str = "LWS_TEST_LEVEL";

const EXAMPLES: &str = "Examples:
  cargo xtask soak --minutes 60 --first 100000    the simulator, with consecutive seeds
  cargo xtask soak --cluster                      a local cluster of 4,000 pods, for half an hour
  cargo xtask soak --cluster --sets 10 --minutes 3

With --cluster, the release build of the manager runs on a local control plane with fake nodes.
Five times a second, an object is updated or a pod fails. The manager and the API server are
killed periodically, and a proxy between them closes watches, rejects or delays requests and
drops responses. The command fails unless all objects then become ready and the manager stops
writing.";

/// Arguments of `cargo xtask soak`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Soak {
    /// Duration of the test.
    #[arg(long, default_value_t = 30)]
    minutes: u64,
    /// The first of the consecutive random seeds that the simulator runs.
    #[arg(long, default_value_t = 0, conflicts_with = "cluster")]
    first: u64,
    /// Use a local cluster with real processes, not the simulated one.
    #[arg(long)]
    cluster: bool,
    /// Number of LeaderWorkerSets, each with 5 groups of 4 pods. One DisaggregatedSet is added for
    /// every ten.
    #[arg(long, default_value_t = 200, requires = "cluster")]
    sets: u64,
    /// Random seed for the operations and faults on the local cluster.
    #[arg(long, default_value_t = 0, requires = "cluster")]
    seed: u64,
}

/// Arguments of `cargo xtask replay`.
#[derive(Args)]
#[command(after_help = "Examples:
  cargo xtask replay ordinal/random:347
  cargo xtask replay hash/leader_evicted:3 --trace
  cargo xtask replay ds/overlapping_rollouts")]
pub struct Replay {
    /// The run as SUITE/SCENARIO:SEED. Without a seed, all seeds of the scenario are run.
    case: String,
    /// Print every step.
    #[arg(long)]
    trace: bool,
}

/// Returns the command that runs the simulator tests, optimized and with all seeds.
///
/// Each test uses all cores and prints its own summary, so they run one at a time.
pub fn all_tests() -> Command {
    let mut command = cargo(&["test", "--test", "simulation"]);
    command.arg(repository::OPTIMIZED).env(LEVEL, "full");
    command.args(["--", "--include-ignored", "--nocapture", "--test-threads=1"]);
    command
}

/// Returns the command that runs the seeds of the sparse level, and the injected bugs.
pub fn sparse_tests() -> Command {
    let mut command = cargo(&["test", OPTIMIZED_SIMULATOR, "--test", "simulation", "--"]);
    command.env(LEVEL, "sparse");
    command.args(["--include-ignored", "--skip", "more_crashes"]);
    // These tests take their seeds from the level.
    command.args(["suites::", "independent_of_interleaving"]);
    command.args(["every_mutant_violates", "needs_each_policy"]);
    command
}

/// Returns the command that replays the fuzz corpus and checks the memory per pod. It shares the
/// build of [`sparse_tests`].
pub fn corpus_and_memory_tests() -> Command {
    let mut command = cargo(&["test", OPTIMIZED_SIMULATOR, "--no-fail-fast"]);
    command.args(["--test=corpus", "--test=memory_per_pod", "--", "--ignored"]);
    command
}

/// Returns the command that runs `suite/scenario` or `suite/scenario:seed`.
fn scenario(case: &str) -> Command {
    let mut command = all_tests();
    command.arg("suites::").env("LWS_SIM_CASE", case);
    command
}

/// Returns the command that runs an example of `testing/sim`, which prints the data of a diagram.
pub fn example(name: &str) -> Command {
    cargo(&["run", "--quiet", "--example", name])
}

/// Runs `cargo xtask soak`.
pub fn soak(arguments: &Soak) -> Result<()> {
    if arguments.cluster {
        return soak_cluster(arguments);
    }
    let mut command = scenario("ordinal/random");
    command.env("LWS_SIM_MINUTES", arguments.minutes.to_string());
    command.env("LWS_SIM_FIRST", arguments.first.to_string());
    repository::run(&mut command)
}

fn soak_cluster(arguments: &Soak) -> Result<()> {
    let mut command = cargo(&["run", repository::LOAD_TESTS, "--bin", "soak", "--"]);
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
    let mut command = scenario(&arguments.case);
    if arguments.trace {
        command.env("LWS_SIM_TRACE", "1");
    }
    repository::run(&mut command)
}
