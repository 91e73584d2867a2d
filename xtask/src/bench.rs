//! `cargo xtask bench`: builds and runs the benchmark in `e2e/src/bin/bench`.

use std::os::unix::process::CommandExt;

use anyhow::{Context, Result};
use clap::Args;

use crate::repository::{LOAD_TESTS, cargo};

/// Arguments that are passed on to the benchmark, including `--help`.
#[derive(Args)]
#[command(disable_help_flag = true)]
pub struct Arguments {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

/// Replaces this process with the benchmark, so that signals reach it directly.
pub fn run(Arguments { arguments }: &Arguments) -> Result<()> {
    let mut command = cargo(&["run", LOAD_TESTS, "--bin", "bench", "--"]);
    Err(command.args(arguments).exec()).context("failed to start cargo")
}
