//! The commands of this repository: `cargo xtask <command>`.

use std::process::ExitCode;

use clap::{Parser, Subcommand};

mod bench;
mod book;
mod check;
mod citations;
mod cluster;
mod crds;
mod demo;
mod deploy;
mod docs;
mod fuzz;
mod generated;
mod manifests;
mod release;
mod repository;
mod simulate;
mod test;

/// Commands of this repository.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Demonstrates group recreation, a rollout and a node drain on a local control plane.
    Demo(demo::Arguments),
    /// Runs the default test suites, or the selected ones.
    Test(test::Arguments),
    /// Measures the manager on a local cluster and compares it with plain StatefulSets.
    Bench(bench::Arguments),
    /// Starts, stops and shows local clusters.
    Cluster(cluster::Arguments),
    /// Writes the CRDs and the Kustomize component, or checks that they are up to date.
    Crds(crds::Arguments),
    /// Renders manifests.yaml and the chart's RBAC rules, or checks that they are up to date.
    Manifests(manifests::Arguments),
    /// Generates the API reference and diagrams, or checks that they are up to date.
    Docs(docs::Arguments),
    /// Adds the linked files to the book. mdBook runs this command.
    #[command(hide = true)]
    PreprocessBook(book::Arguments),
    /// Builds the image and installs the manager in a cluster.
    Deploy(deploy::Arguments),
    /// Sets the version and builds the release artifacts.
    Release(release::Arguments),
    /// Runs the quick checks: format, clippy, generated files.
    Check(check::Arguments),
    /// Runs a long fault-injection test in the simulator or on a local cluster.
    Soak(simulate::Soak),
    /// Replays a simulator run.
    Replay(simulate::Replay),
    /// Fuzzes admission, the controllers and configuration parsing.
    Fuzz(fuzz::Arguments),
}

/// Returns whether `line` parses as the arguments of `cargo xtask`.
fn is_valid_command(line: &str) -> bool {
    let words = std::iter::once("xtask").chain(line.split_whitespace());
    match Arguments::try_parse_from(words) {
        Ok(_) => true,
        Err(error) => !error.use_stderr(),
    }
}

fn main() -> ExitCode {
    let outcome = match Arguments::parse().command {
        Command::Demo(arguments) => demo::run(&arguments),
        Command::Test(arguments) => test::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Cluster(arguments) => cluster::run(&arguments),
        Command::Crds(arguments) => crds::run(&arguments),
        Command::Manifests(arguments) => manifests::run(&arguments),
        Command::Docs(arguments) => docs::run(&arguments),
        Command::PreprocessBook(arguments) => book::run(&arguments),
        Command::Deploy(arguments) => deploy::run(&arguments),
        Command::Release(arguments) => release::run(&arguments),
        Command::Check(arguments) => check::run(&arguments),
        Command::Soak(arguments) => simulate::soak(&arguments),
        Command::Replay(arguments) => simulate::replay(&arguments),
        Command::Fuzz(arguments) => fuzz::run(&arguments),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
