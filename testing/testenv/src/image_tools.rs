//! Buildah and a registry, with which `cargo xtask deploy` can install lws on the real node.
//!
//! Both run in the node's namespaces, so they share its loopback interface, cannot write to the
//! host's `/run` and `/var/lib`, and stop with the node. They cannot reach the internet: the base
//! images are local stand-ins, and the sources of the dependencies are downloaded beforehand.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::json;

use crate::cache::Cache;
use crate::cluster::Cluster;
use crate::kubernetes::Kubernetes;
use crate::node::{self, Packages, prepare_real_node};
use crate::progress::Progress;
use crate::workspace::{cargo, workspace_root};
use crate::{files, process};

const BUILDAH: &str = include_str!("image_tools/buildah.sh");
const STAND_INS: &str = include_str!("image_tools/stand-ins.Dockerfile");
/// The stages of [`STAND_INS`] and the images that they replace. The names are not read from the
/// Dockerfile, so that a base image of another kind fails the build until it has a stand-in.
const BASE_IMAGES: [(&str, &str); 2] = [
    (
        "rust",
        concat!(
            "docker.io/library/rust:",
            env!("CARGO_PKG_RUST_VERSION"),
            "-slim-bookworm"
        ),
    ),
    ("distroless", "gcr.io/distroless/static-debian12:nonroot"),
];
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// The tools that build an image and serve it to the real node.
#[derive(Debug)]
pub struct ImageTools {
    /// The directory with the unpacked Buildah and registry.
    packages: PathBuf,
    /// The directory with the unpacked C compiler.
    compiler: PathBuf,
    /// The sysroot of the host's Rust.
    toolchain: PathBuf,
    /// The directory that keeps the dependencies, and their build results, between runs.
    cache: PathBuf,
    /// A lock that lets only one process at a time use `cache`.
    _lock: File,
}

impl ImageTools {
    /// The address of the registry on the node. containerd uses plain HTTP for loopback addresses.
    pub const REGISTRY: &str = "127.0.0.1:5000";

    /// Checks that this machine can run a real node, and downloads whatever is missing.
    pub fn ensure(progress: Progress) -> Result<Self> {
        prepare_real_node(Kubernetes::NEWEST, progress)?;
        let cache = Cache::from_env()?;
        let packages = Packages::IMAGE_TOOLS.ensure(&cache, progress)?;
        let compiler = Packages::COMPILER.ensure(&cache, progress)?;
        let mut rustc = Command::new("rustc");
        rustc.current_dir(workspace_root());
        let toolchain = process::output(rustc.args(["--print", "sysroot"]))?;

        let cache = cache.binaries("image-build");
        let lock = files::lock(&cache.with_extension("lock"))?;
        files::create_dir(&cache.join("buildah"))?;
        progress.report("copying the sources of the dependencies");
        // With versioned names, Cargo leaves existing copies alone, so they are not compiled again.
        let vendor = [
            "vendor",
            "--locked",
            "--versioned-dirs",
            "--respect-source-config",
            "--sync=xtask/tools/cargo-auditable/Cargo.toml",
        ];
        process::output(cargo().args(vendor).arg(cache.join("crates")))?;
        Ok(Self {
            packages,
            compiler,
            toolchain: toolchain.trim().into(),
            cache,
            _lock: lock,
        })
    }

    /// Starts the registry on the cluster's real node and builds the stand-ins for the base images.
    pub fn install(&self, cluster: &Cluster) -> Result<()> {
        self.write_files(cluster)?;
        self.start_registry(cluster)?;
        for (stage, name) in BASE_IMAGES {
            let mut build = self.command(cluster, Path::new("buildah"))?;
            build
                .args(["build", "--target", stage, "--tag", name, "--file"])
                .arg(work_dir(cluster).join("Dockerfile"))
                .arg(&self.compiler);
            process::output(&mut build)
                .with_context(|| format!("failed to build the stand-in for {name}"))?;
        }
        Ok(())
    }

    /// Returns a command that runs a program of the host on the node. It finds only `buildah` and
    /// `kubectl` on its `PATH`, and the cluster as the context `lws-NAME`.
    pub fn command(&self, cluster: &Cluster, program: &Path) -> Result<Command> {
        let work = work_dir(cluster);
        let variables = [
            ("PATH", work.join("bin")),
            ("HOME", work),
            ("KUBECONFIG", cluster.layout.kubeconfig(node::USER)),
        ];
        let mut command = cluster.command_on_node("env")?;
        command
            .arg("--ignore-environment")
            .args(variables.map(|(name, path)| format!("{name}={}", path.display())))
            .arg(program);
        Ok(command)
    }

    /// Writes the programs on the `PATH` of [`Self::command`], and Buildah's configuration.
    fn write_files(&self, cluster: &Cluster) -> Result<()> {
        let work = work_dir(cluster);
        files::create_dir(&work.join("bin"))?;
        let kubectl = work.join("bin/kubectl");
        symlink(cluster.kubectl_path(), &kubectl).map_err(files::error("link", &kubectl))?;
        let buildah = work.join("bin/buildah");
        files::write(&buildah, &self.buildah_script(&work))?;
        fs::set_permissions(&buildah, Permissions::from_mode(0o755))
            .map_err(files::error("set the mode of", &buildah))?;

        let registry = Self::REGISTRY;
        let registries = format!("[[registry]]\nlocation = \"{registry}\"\ninsecure = true\n");
        files::write(&work.join("registries.conf"), &registries)?;
        // Buildah creates a lock file in this directory, which is `/etc/cni/net.d` by default.
        let networks = work.join("networks");
        let settings = format!("[network]\nnetwork_config_dir = {}\n", json!(networks));
        files::write(&work.join("containers.conf"), &settings)?;
        let config = work.join(".config/containers");
        files::create_dir(&config)?;
        let policy = json!({"default": [{"type": "insecureAcceptAnything"}]});
        files::write_json(&config.join("policy.json"), &policy)?;
        files::write(&work.join("Dockerfile"), STAND_INS)
    }

    /// Returns `buildah.sh`, preceded by the variables that it reads.
    fn buildah_script(&self, work: &Path) -> String {
        let variables = [
            ("PACKAGES", self.packages.as_path()),
            ("WORK", work),
            ("CACHE", self.cache.as_path()),
            ("TOOLCHAIN", self.toolchain.as_path()),
        ];
        let lines = variables.map(|(name, path)| format!("{name}='{}'\n", path.display()));
        format!("#!/bin/sh\n{}{BUILDAH}", lines.concat())
    }

    fn start_registry(&self, cluster: &Cluster) -> Result<()> {
        let work = work_dir(cluster);
        let config = work.join("registry.json");
        let settings = json!({
            "version": "0.1",
            "http": {"addr": Self::REGISTRY},
            "storage": {"filesystem": {"rootdirectory": work.join("registry")}},
        });
        files::write_json(&config, &settings)?;
        let mut serve = self.command(cluster, &self.packages.join("usr/bin/docker-registry"))?;
        serve.arg("serve").arg(config);
        let argv: Vec<_> = std::iter::once(serve.get_program())
            .chain(serve.get_args())
            .map(|word| word.display().to_string())
            .collect();
        let log = cluster.layout.log("registry");
        let registry = process::spawn(&argv, &[], &log)?;
        let interrupt = cluster.interrupt();
        interrupt.wait_until("the registry is listening", START_TIMEOUT, || {
            registry.check_running("the registry", &log)?;
            Ok(process::tail(&log).contains("listening on"))
        })
    }
}

/// Returns the directory for images and configuration, which is deleted with the cluster.
fn work_dir(cluster: &Cluster) -> PathBuf {
    cluster.dir().join("images")
}
