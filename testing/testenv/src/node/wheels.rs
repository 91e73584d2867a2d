//! Unpacks Python wheels into the cache for use in images.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use sha2::{Digest, Sha256};

use super::Packages;
use crate::cache::Cache;
use crate::progress::Progress;
use crate::{files, process};

/// A pinned set of wheels, including dependencies, for the interpreter in [`Packages::PYTHON`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wheels {
    /// One `name==version` per line.
    requirements: &'static str,
}

impl Wheels {
    /// The distributed runtime Ray, without optional dependencies. To update it, list the packages
    /// that `pip download ray` fetches.
    pub const RAY: Self = Self {
        requirements: include_str!("ray.txt"),
    };

    /// Returns a `site-packages` directory with the wheels, downloading them if necessary.
    ///
    /// Fails if pip is missing or cannot find them.
    pub fn ensure(self, cache: &Cache, progress: Progress) -> Result<PathBuf> {
        let python = version(&Packages::PYTHON.ensure(cache, progress)?)?;
        let dir = self.dir(cache, &python);
        files::create_once(&dir, |partial| {
            let name = self.requirements.lines().next().unwrap_or_default();
            progress.report(&format!("fetching Python packages for {name}"));
            self.fetch(partial, &python)
                .with_context(|| format!("failed to fetch {name} with `python3 -m pip`"))
        })?;
        Ok(dir)
    }

    fn dir(self, cache: &Cache, python: &str) -> PathBuf {
        let digest = Sha256::digest(format!("{python} {}", self.requirements));
        cache.binaries(&format!("wheels-{:.12}", hex::encode(digest)))
    }

    /// Downloads wheels for the image's Python version, which may differ from the host's.
    fn fetch(self, dir: &Path, python: &str) -> Result<()> {
        let mut pip = Command::new("python3");
        pip.args(["-m", "pip", "install", "--quiet", "--quiet"])
            .args(["--disable-pip-version-check", "--root-user-action=ignore"])
            .args(["--retries=2", "--no-deps", "--no-compile", "--no-cache-dir"])
            .args(["--only-binary=:all:", "--implementation=cp"])
            .arg(format!("--python-version={python}"))
            .arg(format!(
                "--platform=manylinux2014_{}",
                std::env::consts::ARCH
            ))
            .arg("--target")
            .arg(dir)
            .args(self.requirements.lines());
        process::output(&mut pip).map(drop)
    }
}

/// Returns the Python version of a root file system, such as `3.11`.
fn version(root: &Path) -> Result<String> {
    let link = root.join("usr/bin/python3");
    let program = fs::read_link(&link).map_err(files::error("read link", &link))?;
    let program = program.to_string_lossy();
    Ok(program.trim_start_matches("python").to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_package_has_one_version() {
        for line in Wheels::RAY.requirements.lines() {
            let (name, version) = line.split_once("==").unwrap();
            assert!(!name.is_empty() && version.starts_with(|first: char| first.is_ascii_digit()));
        }
    }

    #[test]
    fn cache_directory_depends_on_the_python_version() {
        let cache = Cache::from_env().unwrap();
        assert_ne!(
            Wheels::RAY.dir(&cache, "3.11"),
            Wheels::RAY.dir(&cache, "3.13")
        );
    }

    #[test]
    fn python_version_is_read_from_the_symlink() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("usr/bin")).unwrap();
        let link = root.path().join("usr/bin/python3");
        std::os::unix::fs::symlink("python3.11", link).unwrap();
        assert_eq!(version(root.path()).unwrap(), "3.11");
    }
}
