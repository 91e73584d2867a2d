//! `cargo xtask check`: the checks that need no cluster.

use anyhow::Result;
use clap::Args;

use crate::crds;
use crate::docs;
use crate::manifests;
use crate::repository::{self, cargo};

/// Arguments of `cargo xtask check`.
#[derive(Args)]
#[command(after_help = "Example:\n  cargo xtask check")]
pub struct Arguments {}

/// A check: its heading and what it runs.
pub type Check = (&'static str, fn() -> Result<()>);

/// All checks, quickest first.
pub const CHECKS: [Check; 6] = [
    ("format", format),
    ("documentation", docs::check),
    ("crds", crds::check_committed),
    ("manifests", manifests::check_committed),
    ("generated documentation", docs::check_committed),
    ("clippy", clippy),
];

/// Runs the command.
pub fn run(_: &Arguments) -> Result<()> {
    for (heading, check) in CHECKS {
        println!("== {heading}");
        check()?;
    }
    Ok(())
}

fn format() -> Result<()> {
    repository::run(&mut cargo(&["fmt", "--all", "--check"]))
}

fn clippy() -> Result<()> {
    let arguments = [
        "clippy",
        "--workspace",
        "--all-targets",
        "--features=lws-e2e/e2e",
        "--",
        "--deny",
        "warnings",
    ];
    repository::run(&mut cargo(&arguments))
}
