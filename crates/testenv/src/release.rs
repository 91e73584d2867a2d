//! The optimized build that releases, benchmarks and the real-node tests share.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::{Error, Result, cargo, process};

/// A release build of the manager and the plugin. Linux binaries are statically linked.
#[derive(Debug)]
pub struct ReleaseBuild {
    /// The target triple.
    pub target: String,
    /// The directory that receives the binaries.
    pub directory: PathBuf,
}

#[derive(Deserialize)]
struct Metadata {
    target_directory: PathBuf,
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
        let arguments = ["metadata", "--no-deps", "--format-version=1"];
        let output = process::output(workspace_cargo().args(arguments))?;
        let metadata: Metadata = serde_json::from_str(&output).map_err(|source| Error::Json {
            what: "output of cargo metadata",
            source,
        })?;
        Ok(Self {
            target: target.to_owned(),
            directory: metadata.target_directory.join(target).join("release"),
        })
    }

    /// Returns the command that runs the build.
    #[must_use]
    pub fn command(&self) -> Command {
        let mut command = workspace_cargo();
        command.args(["build", "--locked", "--release", "--target", &self.target]);
        command.args(["--package", "lws", "--package", "kubectl-lws", "--bins"]);
        if self.target.contains("-linux-") {
            // This variable takes precedence over all other sources of compiler flags.
            command.env("CARGO_ENCODED_RUSTFLAGS", "-Ctarget-feature=+crt-static");
        }
        command
    }
}

fn workspace_cargo() -> Command {
    let mut command = cargo();
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."));
    command
}
