//! The optimized build that is used for releases, benchmarks and tests that run the manager in
//! a container.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::process;
use crate::progress::Progress;
use crate::tools::{Tool, Tools};
use crate::workspace::{clear_package_env, target_directory, workspace_root};

/// The script that holds the flags of the build. The Dockerfile runs it too.
const SCRIPT: &str = "xtask/build-release.sh";

/// A release build of the manager and the plugin. Linux binaries are statically linked.
#[derive(Debug)]
pub struct ReleaseBuild {
    /// The target triple.
    pub target: String,
    /// The directory that receives the binaries.
    pub directory: PathBuf,
}

impl ReleaseBuild {
    /// Describes the build for the host's target.
    ///
    /// # Errors
    /// When `rustc` or `cargo metadata` fails.
    pub fn host() -> Result<Self> {
        let host = process::output(Command::new("rustc").args(["--print", "host-tuple"]))?;
        Self::for_target(host.trim())
    }

    /// Describes the build for a target triple.
    ///
    /// # Errors
    /// When `cargo metadata` fails.
    pub fn for_target(target: &str) -> Result<Self> {
        Ok(Self {
            target: target.to_owned(),
            directory: target_directory()?.join(target).join("release"),
        })
    }

    /// Returns the command that runs the build.
    pub fn command(&self) -> Command {
        let mut command = Command::new("sh");
        clear_package_env(command.current_dir(workspace_root()));
        command.args([SCRIPT, &self.target, "--bins"]);
        command
    }

    /// Runs the build and returns the path of the manager.
    pub fn build_manager(&self) -> Result<PathBuf> {
        let status = self.command().status().context("failed to start cargo")?;
        ensure!(status.success(), "the release build failed");
        Ok(self.directory.join("lws-manager"))
    }
}

/// Returns the software bill of materials that Syft reads from a release binary, as SPDX JSON.
///
/// # Errors
/// When Syft cannot be installed, fails, or finds no crate.
pub fn sbom(binary: &Path, progress: Progress) -> Result<String> {
    let name = binary.file_name().unwrap_or_default();
    let mut syft = Command::new(Tools::ensure_one(Tool::Syft, progress)?);
    syft.args(["scan", "--output=spdx-json", "--source-name"])
        .arg(name)
        .arg(format!("file:{}", binary.display()))
        .env("SYFT_CHECK_FOR_APP_UPDATE", "false")
        // Keeps Syft out of ~/.cache/syft.
        .env("SYFT_CACHE_TTL", "0");
    let document = process::output(&mut syft)?;
    ensure!(
        document.contains("pkg:cargo/"),
        "{} lists no crates; build it with {SCRIPT}",
        binary.display()
    );
    Ok(document)
}
