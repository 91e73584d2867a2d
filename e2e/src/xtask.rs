//! Builds `cargo xtask` for tests that run it without Cargo on their `PATH`.

use std::path::PathBuf;

use anyhow::{Result, ensure};

/// Builds the binary behind `cargo xtask` and returns its path.
pub fn build_xtask() -> Result<PathBuf> {
    let arguments = ["build", "--locked", "--bin=xtask"];
    let output = lws_testenv::cargo().args(arguments).output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "failed to build xtask: {stderr}");
    Ok(lws_testenv::target_directory()?.join("debug/xtask"))
}
