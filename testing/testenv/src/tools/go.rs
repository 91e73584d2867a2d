//! Builds binaries from the Go modules in `xtask/tools`.
//!
//! A build is keyed by a hash of the module's directory, so an updated module is rebuilt and a
//! fresh clone of the same commit builds nothing.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::conda::Package;
use super::{run_logged, sources};
use crate::cache::Cache;
use crate::progress::Progress;
use crate::{files, process};

pub(super) const KUBERNETES: &str = "k8s.io/kubernetes";
/// The package whose version variables are set at link time. Without them, the components report a
/// wrong version, on which the defaults of feature gates depend.
const VERSION_PACKAGE: &str = "k8s.io/component-base/version";

/// A Go `main` package and the module that pins its version.
pub(super) struct Module {
    dir: PathBuf,
    dependency: &'static str,
    package: String,
}

impl Module {
    /// Describes `package`, whose version is that of `dependency` in `xtask/tools/<dir>/go.mod`.
    pub(super) fn new(dir: &str, dependency: &'static str, package: &str) -> Self {
        Self {
            dir: sources().join(dir),
            dependency,
            package: package.to_owned(),
        }
    }

    /// Returns the path that the binary has once it is built.
    pub(super) fn binary(&self, cache: &Cache, name: &str) -> Result<PathBuf> {
        Ok(cache.binaries(&key(&self.dir, self.dependency)?).join(name))
    }

    /// Builds the binary unless it exists. It gets its final name only when it is complete.
    pub(super) fn build(&self, cache: &Cache, name: &str, progress: Progress) -> Result<()> {
        let path = self.binary(cache, name)?;
        let _lock = lock_builds(cache, progress)?;
        // Another process may have built it while this one waited.
        if path.is_file() {
            return Ok(());
        }
        let log = path.with_extension("log");

        // Unlike `go mod download`, this fetches only the modules that the package imports.
        let mut download = self.go(cache, progress)?;
        download.args(["list", "-deps", &self.package]);
        let task = format!("downloading the Go modules of {name}");
        run_logged(&mut download, task, &log, progress)?;

        let partial = path.with_extension("partial");
        let mut build = self.go(cache, progress)?;
        build
            .args(["build", "-v", "-trimpath", self.compiler_flags()])
            .args(["-ldflags", &self.linker_flags()?, "-o"])
            .arg(&partial)
            .arg(&self.package)
            // Trades the compiler's memory for build time.
            .env("GOGC", "400");
        run_logged(&mut build, format!("compiling {name}"), &log, progress)?;
        files::rename(&partial, &path)
    }

    /// Downloads the source of the dependency and returns its directory.
    pub(super) fn download(&self, cache: &Cache) -> Result<PathBuf> {
        let mut command = self.go(cache, Progress::Quiet)?;
        let output = process::output(command.args(["mod", "download", "-json", self.dependency]))?;
        let output: Value =
            serde_json::from_str(&output).context("failed to parse the output of go")?;
        let dir = output.get("Dir").and_then(Value::as_str);
        dir.map(PathBuf::from)
            .with_context(|| format!("go did not download {}", self.dependency))
    }

    /// Returns a `go` command in the module's directory, installing Go if necessary.
    fn go(&self, cache: &Cache, progress: Progress) -> Result<Command> {
        let in_module = |program: &Path| {
            let mut command = Command::new(program);
            command.current_dir(&self.dir);
            command.env("CGO_ENABLED", "0").env("GOWORK", "off");
            // If `go.mod` requires a newer Go, this one downloads it from the module proxy.
            command.env("GOTOOLCHAIN", "auto");
            command
        };
        let required = go_version(&self.dir)?;
        let system = Path::new("go");
        let installed = process::output(in_module(system).args(["env", "GOVERSION"]));
        if installed.is_ok_and(|version| is_at_least(&version, &required)) {
            return Ok(in_module(system));
        }
        let package = Package::pinned("go").with_context(|| {
            format!(
                "install Go {required} or newer (https://go.dev/dl), or set KUBEBUILDER_ASSETS to \
                 a directory with the control plane binaries"
            )
        })?;
        package.install(cache, progress)?;
        // Everything that this toolchain writes stays in the cache and can be deleted with it.
        let home = cache.binaries("go-home");
        let mut command = in_module(&package.binary(cache, "go"));
        command
            .env_remove("GOROOT")
            .env("GOPATH", &home)
            .env("GOCACHE", home.join("build"))
            .env("XDG_CONFIG_HOME", home.join("config"))
            // Go would run git to stamp the binary, and git refuses a clone that another user owns,
            // as under `sudo`.
            .env("GOFLAGS", "-modcacherw -buildvcs=false");
        Ok(command)
    }

    /// Returns flags that shorten the build. Inlining stays enabled only for etcd and the newest
    /// Kubernetes version, which benchmarks run against.
    fn compiler_flags(&self) -> &'static str {
        if self.dir.ends_with("kubernetes") || self.dir.ends_with("etcd") {
            "-gcflags=all=-dwarf=false"
        } else {
            "-gcflags=all=-dwarf=false -l"
        }
    }

    fn linker_flags(&self) -> Result<String> {
        if self.dependency != KUBERNETES {
            return Ok("-s -w".to_owned());
        }
        let version = module_version(&self.dir.join("go.mod"), self.dependency)?;
        let mut parts = version.trim_start_matches('v').split('.');
        let (major, minor) = (parts.next().unwrap_or("1"), parts.next().unwrap_or("0"));
        Ok(format!(
            "-s -w -X {VERSION_PACKAGE}.gitVersion={version} -X {VERSION_PACKAGE}.gitMajor={major} \
             -X {VERSION_PACKAGE}.gitMinor={minor}"
        ))
    }
}

/// Waits until no other process builds a Go tool. Each build uses all cores.
fn lock_builds(cache: &Cache, progress: Progress) -> Result<File> {
    let path = cache.binaries("lock");
    let lock = files::lock_file(&path)?;
    if lock.try_lock().is_err() {
        progress.report("waiting for another process that is compiling a tool");
        lock.lock().map_err(files::error("lock", &path))?;
    }
    Ok(lock)
}

/// Compares versions such as `go1.26.3` and `1.26.0`.
fn is_at_least(installed: &str, required: &str) -> bool {
    let numbers = |version: &str| -> Vec<u32> {
        let parts = version.split(|c: char| !c.is_ascii_digit());
        parts.filter_map(|part| part.parse().ok()).collect()
    };
    numbers(installed) >= numbers(required)
}

/// Returns the cache key of a directory: its name, the version of `module` and a hash of its files.
fn key(dir: &Path, module: &str) -> Result<String> {
    let version = module_version(&dir.join("go.mod"), module)?;
    let name = dir
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let mut files: Vec<PathBuf> = fs::read_dir(dir)
        .and_then(|entries| {
            entries
                .map(|entry| entry.map(|found| found.path()))
                .collect()
        })
        .map_err(files::error("list", dir))?;
    files.retain(|file| file.is_file());
    files.sort();
    let mut hash = Sha256::new();
    for file in files {
        hash.update(file.file_name().unwrap_or_default().as_encoded_bytes());
        hash.update([0]);
        hash.update(fs::read(&file).map_err(files::error("read", &file))?);
        hash.update([0]);
    }
    let digest = hex::encode(hash.finalize());
    Ok(format!("{name}-{version}-{digest:.12}"))
}

/// Returns the version of `module` that a `go.mod` requires.
fn module_version(go_mod: &Path, module: &str) -> Result<String> {
    find_version(&files::read(go_mod)?, module)
        .with_context(|| format!("{} does not require {module}", go_mod.display()))
}

fn find_version(go_mod: &str, module: &str) -> Option<String> {
    go_mod.lines().find_map(|line| {
        let line = line.trim().trim_start_matches("require ").trim_start();
        let mut words = line.split_whitespace();
        let named = words.next() == Some(module);
        words
            .next()
            .filter(|word| named && word.starts_with('v'))
            .map(str::to_owned)
    })
}

fn go_version(dir: &Path) -> Result<String> {
    let text = files::read(&dir.join("go.mod"))?;
    let version = text.lines().find_map(|line| line.strip_prefix("go "));
    Ok(version.unwrap_or("1.26").trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn module(go_mod: &str, go_sum: &str) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("go.mod"), go_mod).unwrap();
        fs::write(dir.path().join("go.sum"), go_sum).unwrap();
        dir
    }

    #[test]
    fn version_is_the_required_one() {
        let text = "module x\n\ngo 1.26.0\n\nrequire a.io/b v1.2.3\n\nrequire (\n\tc.io/d v0.4.0 // indirect\n\tc.io/d/e v9.0.0\n)\n\nreplace c.io/f => c.io/f v1.0.0\n";
        assert_eq!(find_version(text, "a.io/b").as_deref(), Some("v1.2.3"));
        assert_eq!(find_version(text, "c.io/d").as_deref(), Some("v0.4.0"));
        assert_eq!(find_version(text, "c.io/f"), None);
        assert_eq!(find_version(text, "c.io/absent"), None);
    }

    #[test]
    fn cache_key_changes_with_each_file_and_with_nothing_else() {
        let text = "go 1.26.0\nrequire a.io/b v1.2.3\n";
        let one = module(text, "sum");
        let first = key(one.path(), "a.io/b").unwrap();
        assert!(first.contains("-v1.2.3-"), "{first}");
        assert_eq!(key(one.path(), "a.io/b").unwrap(), first);
        fs::write(one.path().join("go.sum"), "other sum").unwrap();
        let second = key(one.path(), "a.io/b").unwrap();
        assert_ne!(second, first);
        fs::write(one.path().join("main.go"), "package main").unwrap();
        assert_ne!(key(one.path(), "a.io/b").unwrap(), second);
    }

    #[test]
    fn kubernetes_version_is_set_at_link_time() {
        let flags = Module::new("kubernetes", KUBERNETES, ".")
            .linker_flags()
            .unwrap();
        for part in ["gitVersion=v1.38.", "gitMajor=1 ", "gitMinor=38"] {
            assert!(flags.contains(part), "{flags}");
        }
        let kwok = Module::new("kwok", "sigs.k8s.io/kwok", ".");
        assert_eq!(kwok.linker_flags().unwrap(), "-s -w");
    }

    #[test]
    fn older_toolchain_is_not_used() {
        assert!(is_at_least("go1.26.3\n", "1.26.0"));
        assert!(!is_at_least("go1.9.7\n", "1.26.0"));
        assert!(!is_at_least("", "1.26.0"));
    }
}
