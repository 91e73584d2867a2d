//! Python packages of PyPI, unpacked into the cache folder and not installed: what images hold beside Debian's packages.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use sha2::{Digest, Sha256};

use super::Packages;
use crate::{Cache, Error, Progress, Result, cache, process};

/// Packages with their versions and all that they depend on, for the Python of [`Packages::PYTHON`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wheels {
    /// One `name==version` a line.
    requirements: &'static str,
}

impl Wheels {
    /// Ray without extras. What `pip download ray` brings is listed anew for an update.
    pub const RAY: Self = Self {
        requirements: include_str!("ray.txt"),
    };

    /// Downloads and unpacks them if they are not there: the folder is one that Python looks for packages in.
    ///
    /// # Errors
    /// [`Error::Wheels`] where pip is absent or does not find them, [`Error::Packages`] if there is no Python for them.
    pub fn ensure(self, cache: &Cache, progress: Progress) -> Result<PathBuf> {
        let python = version(&Packages::PYTHON.ensure(cache, progress)?)?;
        let folder = self.folder(cache, &python);
        let _lock = cache::lock(&folder.with_extension("lock"))?;
        if folder.is_dir() {
            return Ok(folder);
        }
        let first = self.requirements.lines().next().unwrap_or_default();
        progress.step(&format!("fetching Python packages for {first}"));
        let partial = folder.with_extension("partial");
        cache::remove(&partial)?;
        self.fetch(&partial, &python)
            .map_err(|error| Error::Wheels {
                name: first.to_owned(),
                reason: error.to_string(),
            })?;
        fs::rename(&partial, &folder).map_err(Error::file("rename", &partial))?;
        Ok(folder)
    }

    fn folder(self, cache: &Cache, python: &str) -> PathBuf {
        let digest = Sha256::digest(format!("{python} {}", self.requirements));
        cache.binaries(&format!("wheels-{}", cache::hex(digest.iter().take(6))))
    }

    /// The Python that runs pip may be another one than the wheels are for.
    fn fetch(self, folder: &Path, python: &str) -> Result<()> {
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
            .arg(folder)
            .args(self.requirements.lines());
        process::output(&mut pip).map(drop)
    }
}

/// Version of the Python of a root file system, as in `3.11`.
fn version(root: &Path) -> Result<String> {
    let link = root.join("usr/bin/python3");
    let program = fs::read_link(&link).map_err(Error::file("read link", &link))?;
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
    fn packages_for_another_python_are_kept_elsewhere() {
        let cache = Cache::from_env().unwrap();
        assert_ne!(
            Wheels::RAY.folder(&cache, "3.11"),
            Wheels::RAY.folder(&cache, "3.13")
        );
    }

    #[test]
    fn python_of_a_root_file_system_is_known_by_its_link() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("usr/bin")).unwrap();
        let link = root.path().join("usr/bin/python3");
        std::os::unix::fs::symlink("python3.11", link).unwrap();
        assert_eq!(version(root.path()).unwrap(), "3.11");
    }
}
