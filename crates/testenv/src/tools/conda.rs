//! Installs pinned conda-forge packages into the cache.
//!
//! The client is micromamba if it is on `PATH`. Otherwise it is `xtask/tools/conda-extract`, a
//! small program outside the workspace that is compiled only when it is needed.

use std::env::consts::{ARCH, OS};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{is_on_path, run_logged, sources};
use crate::cache::Cache;
use crate::files;
use crate::progress::Progress;
use crate::workspace::cargo;

const CHANNEL: &str = "conda-forge";
const MICROMAMBA: &str = "micromamba";
const LOCK_FILE: &str = include_str!("../../../../xtask/tools/conda.lock");

/// One build of a conda package, as pinned in `xtask/tools/conda.lock`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Package {
    platform: &'static str,
    name: &'static str,
    version: &'static str,
    build: &'static str,
    extension: &'static str,
    sha256: &'static str,
}

impl Package {
    /// Returns the build that is pinned for this platform, if there is one.
    pub(super) fn pinned(name: &str) -> Option<Self> {
        let platform = match (OS, ARCH) {
            ("linux", "x86_64") => "linux-64",
            ("linux", "aarch64") => "linux-aarch64",
            ("macos", "x86_64") => "osx-64",
            ("macos", "aarch64") => "osx-arm64",
            _ => return None,
        };
        entries()
            .filter_map(Self::parse)
            .find(|package| package.platform == platform && package.name == name)
    }

    fn parse(line: &'static str) -> Option<Self> {
        let mut fields = line.split_whitespace();
        Some(Self {
            platform: fields.next()?,
            name: fields.next()?,
            version: fields.next()?,
            build: fields.next()?,
            extension: fields.next()?,
            sha256: fields.next()?,
        })
    }

    fn id(self) -> String {
        format!("{}-{}-{}", self.name, self.version, self.build)
    }

    /// Returns the path that a binary of the package has once it is installed.
    pub(super) fn binary(self, cache: &Cache, name: &str) -> PathBuf {
        cache.binaries(&self.id()).join("bin").join(name)
    }

    /// Installs the package without its dependencies. The binaries need only system libraries.
    ///
    /// The directory gets its final name only after verification, so that an interrupted or
    /// tampered download is never used.
    pub(super) fn install(self, cache: &Cache, progress: Progress) -> Result<()> {
        let staging = cache.binaries("staging");
        files::remove(&staging)?;
        let (prefix, log) = (staging.join("prefix"), staging.join("install.log"));
        let task = format!("installing {} {} from {CHANNEL}", self.name, self.version);
        if is_on_path(MICROMAMBA) {
            let spec = format!("{}={}={}", self.name, self.version, self.build);
            let mut command = create_conda_environment(cache, &prefix, progress)?;
            run_logged(command.args(["--no-deps", &spec]), task, &log, progress)?;
            self.verify_record(&prefix)?;
        } else {
            run_logged(
                &mut self.conda_extract(cache, &prefix),
                task,
                &log,
                progress,
            )?;
        }
        let dir = cache.binaries(&self.id());
        files::remove(&dir)?;
        files::rename(&prefix, &dir)?;
        files::remove(&staging)
    }

    fn conda_extract(self, cache: &Cache, prefix: &Path) -> Command {
        let archive = format!("{}/{}.{}", self.platform, self.id(), self.extension);
        let mut command = cargo();
        command
            .args(["run", "--locked", "--target-dir"])
            .arg(cache.binaries("conda-extract"))
            .args(["--", CHANNEL, &archive, self.sha256])
            .arg(prefix)
            .current_dir(sources().join("conda-extract"));
        command
    }

    /// Checks that the checksum against which micromamba verified the archive is the pinned one.
    fn verify_record(self, prefix: &Path) -> Result<()> {
        let record = files::read(&prefix.join(format!("conda-meta/{}.json", self.id())))?;
        let record: Value =
            serde_json::from_str(&record).context("failed to parse the conda package record")?;
        ensure!(
            record.get("sha256").and_then(Value::as_str) == Some(self.sha256),
            "the SHA-256 of {} differs from the one in xtask/tools/conda.lock",
            self.id()
        );
        Ok(())
    }
}

/// Returns a command that creates an environment from the package specs that the caller appends.
///
/// Installs the pinned micromamba if there is none on `PATH`.
pub(crate) fn create_conda_environment(
    cache: &Cache,
    prefix: &Path,
    progress: Progress,
) -> Result<Command> {
    let mut program = PathBuf::from(MICROMAMBA);
    if !is_on_path(MICROMAMBA) {
        let package = Package::pinned(MICROMAMBA).context("micromamba is not on PATH")?;
        let _lock = files::lock(&cache.binaries("lock"))?;
        program = package.binary(cache, MICROMAMBA);
        if !program.is_file() {
            package.install(cache, progress)?;
        }
    }
    let root = cache.binaries(MICROMAMBA);
    let mut command = Command::new(program);
    command
        .args(["create", "--yes", "--override-channels"])
        .args(["--channel", CHANNEL, "--prefix"])
        .arg(prefix)
        .env("MAMBA_ROOT_PREFIX", &root)
        .env("XDG_CACHE_HOME", &root)
        // micromamba writes to ~/.conda and ~/.mamba, and has no option to disable that.
        .env("HOME", &root);
    // The user's mirrors and credentials must still apply.
    for (variable, name) in [
        ("CONDARC", ".condarc"),
        ("MAMBARC", ".mambarc"),
        ("NETRC", ".netrc"),
    ] {
        let file = std::env::home_dir().map(|home| home.join(name));
        if let Some(file) = file.filter(|file| file.is_file())
            && std::env::var_os(variable).is_none()
        {
            command.env(variable, file);
        }
    }
    Ok(command)
}

fn entries() -> impl Iterator<Item = &'static str> {
    LOCK_FILE.lines().filter(|line| !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn every_pinned_package_has_a_checksum() {
        for line in entries() {
            assert_eq!(Package::parse(line).unwrap().sha256.len(), 64, "{line}");
        }
    }

    #[test]
    fn package_with_another_checksum_is_rejected() {
        let package = Package::parse("linux-64 etcd 1.0 h0 conda abc").unwrap();
        let prefix = tempfile::tempdir().unwrap();
        fs::create_dir(prefix.path().join("conda-meta")).unwrap();
        for (record, accepted) in [
            (r#"{"sha256": "abc"}"#, true),
            (r#"{"sha256": "abd"}"#, false),
            ("{}", false),
        ] {
            fs::write(prefix.path().join("conda-meta/etcd-1.0-h0.json"), record).unwrap();
            assert_eq!(
                package.verify_record(prefix.path()).is_ok(),
                accepted,
                "{record}"
            );
        }
    }
}
