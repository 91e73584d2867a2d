//! Unpacks Debian packages into the cache without installing them on the host. They provide the
//! container runtime and the root file systems of images.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use sha2::{Digest, Sha256};

use crate::cache::Cache;
use crate::progress::Progress;
use crate::{files, process};

/// A set of Debian packages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Packages {
    names: &'static [&'static str],
    with_dependencies: bool,
}

impl Packages {
    /// The container runtime. It uses the host's shared libraries.
    pub(crate) const RUNTIME: Self = Self {
        names: &[
            "containerd",
            "runc",
            "containernetworking-plugins",
            "busybox-static",
        ],
        with_dependencies: false,
    };
    /// A shell and the usual tools, statically linked.
    pub const BUSYBOX: Self = Self {
        names: &["busybox-static"],
        with_dependencies: true,
    };
    /// Python, a shell, and the C++ library that binary wheels need.
    pub const PYTHON: Self = Self {
        names: &[
            "python3-minimal",
            "libpython3-stdlib",
            "libstdc++6",
            "busybox-static",
        ],
        with_dependencies: true,
    };
    /// The system libraries and programs, such as `lscpu`, that the vLLM inference server uses.
    pub(crate) const VLLM: Self = Self {
        names: &["coreutils", "dash", "libstdc++6", "util-linux"],
        with_dependencies: true,
    };
    /// An image builder and a registry.
    pub(crate) const IMAGE_TOOLS: Self = Self {
        names: &["buildah", "docker-registry"],
        with_dependencies: true,
    };
    /// The C compiler and the commands that the Dockerfile expects in its Rust image.
    pub(crate) const COMPILER: Self = Self {
        names: &["coreutils", "dash", "findutils", "gcc", "grep", "libc6-dev"],
        with_dependencies: true,
    };

    /// Returns the cache directory of these packages, whether or not it exists.
    pub(crate) fn dir(self, cache: &Cache) -> PathBuf {
        let digest = Sha256::digest(self.names.join(" "));
        let kind = if self.with_dependencies {
            "system"
        } else {
            "packages"
        };
        cache.binaries(&format!("{kind}-{:.12}", hex::encode(digest)))
    }

    /// Returns the directory of the unpacked packages, downloading them if necessary.
    ///
    /// Fails if `apt-get` is missing or cannot find them.
    pub fn ensure(self, cache: &Cache, progress: Progress) -> Result<PathBuf> {
        let dir = self.dir(cache);
        files::create_once(&dir, |partial| {
            let names = self.names.join(", ");
            progress.report(&format!("fetching Debian packages {names}"));
            self.fetch(partial)
                .with_context(|| format!("failed to fetch Debian packages {names}"))
        })?;
        Ok(dir)
    }

    fn fetch(self, dir: &Path) -> Result<()> {
        let downloads = dir.join("downloads");
        files::create_dir(&downloads)?;
        let state = dir.join("apt");
        let config = configure_apt(&state)?;
        process::output(apt("apt-get", &config).args(["--quiet", "update"]))?;
        let mut names: Vec<String> = self.names.iter().map(|&name| name.to_owned()).collect();
        if self.with_dependencies {
            names = dependency_closure(&names, &config)?;
        }
        let mut download = apt("apt-get", &config);
        download.args(["--quiet", "download"]);
        process::output(download.args(&names).current_dir(&downloads))?;
        let archives = fs::read_dir(&downloads).map_err(files::error("list", &downloads))?;
        for archive in archives.flatten() {
            let mut unpack = Command::new("dpkg-deb");
            process::output(unpack.arg("--extract").arg(archive.path()).arg(dir))?;
        }
        files::remove(&state)?;
        files::remove(&downloads)
    }
}

/// Writes an APT configuration that uses the host's sources, but keeps the package lists in
/// `directory` and runs none of the host's update hooks.
fn configure_apt(directory: &Path) -> Result<PathBuf> {
    files::create_dir(&directory.join("lists/partial"))?;
    let path = directory.join("apt.conf");
    let directory = directory.display();
    let config = format!(
        r#"Dir::State::Lists "{directory}/lists";
Dir::Cache "{directory}";
APT::Sandbox::User "root";
Acquire::Languages "none";
#clear APT::Update;
"#
    );
    files::write(&path, &config)?;
    Ok(path)
}

fn apt(program: &str, config: &Path) -> Command {
    let mut command = Command::new(program);
    command.arg("--config-file").arg(config);
    command
}

/// Returns the packages and their transitive dependencies.
fn dependency_closure(names: &[String], config: &Path) -> Result<Vec<String>> {
    let mut command = apt("apt-cache", config);
    command.args([
        "depends",
        "--recurse",
        // Follow only the first of several alternative dependencies.
        "--option=APT::Cache::ShowOnlyFirstOr=true",
        "--no-recommends",
        "--no-suggests",
        "--no-conflicts",
        "--no-breaks",
        "--no-replaces",
        "--no-enhances",
    ]);
    let text = process::output(command.args(names))?;
    Ok(parse_depends(&text))
}

/// Parses the output of `apt-cache depends`, skipping virtual packages and other architectures.
fn parse_depends(listing: &str) -> Vec<String> {
    let lines = listing.lines();
    lines
        .filter(|line| !line.starts_with([' ', '<', '|']) && !line.contains(':'))
        .map(str::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_are_the_lines_that_name_a_package() {
        let listing = "libc6\n  Depends: libgcc-s1\n  Depends: <virtual>\n<virtual>\nlibgcc-s1\nlibgcc-s1:i386\n";
        assert_eq!(parse_depends(listing), ["libc6", "libgcc-s1"]);
    }

    #[test]
    fn cache_directory_depends_on_the_packages() {
        let cache = Cache::from_env().unwrap();
        assert_ne!(Packages::RUNTIME.dir(&cache), Packages::PYTHON.dir(&cache));
    }
}
