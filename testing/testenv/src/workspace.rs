//! Locates this checkout and runs cargo in it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::process;

/// Returns the root directory of the checkout.
pub fn workspace_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Appends a hash of the checkout's path to `prefix`, so that checkouts do not share a cluster.
pub fn name_in_checkout(prefix: &str) -> String {
    let hash = hex::encode(Sha256::digest(env!("CARGO_MANIFEST_DIR")));
    format!("{prefix}-{hash:.6}")
}

/// Returns a cargo command that runs in the workspace root.
pub fn cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    clear_package_env(command.current_dir(workspace_root()));
    command
}

#[derive(Deserialize)]
struct Metadata {
    target_directory: PathBuf,
}

/// Returns the directory in which Cargo puts the binaries of each profile.
///
/// # Errors
/// When `cargo metadata` fails.
pub fn target_directory() -> Result<PathBuf> {
    let arguments = ["metadata", "--no-deps", "--format-version=1"];
    let output = process::output(cargo().args(arguments))?;
    let metadata: Metadata =
        serde_json::from_str(&output).context("failed to parse the output of cargo metadata")?;
    Ok(metadata.target_directory)
}

/// Returns the command that builds the manager and the plugin.
///
/// It selects no package, so that features are resolved as for `cargo test` and no dependency is
/// compiled a second time.
pub fn build_binaries() -> Command {
    let mut command = cargo();
    command.args([
        "build",
        "--locked",
        "--bin",
        "lws-manager",
        "--bin",
        "kubectl-lws",
    ]);
    command
}

/// Removes the variables that cargo set for the running package from a command's environment.
///
/// A nested cargo would otherwise rerun the build scripts that track these variables and recompile
/// everything that depends on them.
pub fn clear_package_env(command: &mut Command) {
    for (key, _) in std::env::vars_os() {
        let name = key.to_string_lossy();
        if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
            command.env_remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_cargo_inherits_no_package_variables() {
        let is_removed = |name| {
            cargo()
                .get_envs()
                .any(|(key, value)| key == name && value.is_none())
        };
        assert!(is_removed("CARGO_MANIFEST_DIR"));
        assert!(!is_removed("CARGO_HOME"));
    }

    #[test]
    fn checkout_name_has_a_short_stable_suffix() {
        let name = name_in_checkout("e2e");
        assert_eq!(name, name_in_checkout("e2e"));
        assert!(name.starts_with("e2e-") && name.len() == 10, "{name}");
    }
}
