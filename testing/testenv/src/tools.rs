//! Locates the binaries of the control plane and the other external tools.
//!
//! A binary comes from the first of these sources that has it:
//!
//! 1. the directory `$KUBEBUILDER_ASSETS`, unless it holds another version of Kubernetes;
//! 2. a conda-forge package that is pinned for this platform;
//! 3. a Go module in `xtask/tools`.

mod conda;
mod go;

use std::fs::File;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use anyhow::{Context, Result, bail};

use self::conda::Package;
use self::go::Module;
use crate::cache::Cache;
use crate::kubernetes::Kubernetes;
use crate::progress::Progress;
use crate::workspace::workspace_root;
use crate::{files, process};

pub(crate) use self::conda::create_conda_environment;

/// The version of Kubernetes that is pinned in `xtask/tools/conda.lock`.
const PREBUILT: Kubernetes = Kubernetes::V1_34;

/// An external binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// etcd.
    Etcd,
    /// kube-apiserver.
    ApiServer,
    /// kube-controller-manager.
    ControllerManager,
    /// kube-scheduler.
    Scheduler,
    /// kubectl.
    Kubectl,
    /// KWOK, which simulates kubelets.
    Kwok,
    /// Helm.
    Helm,
    /// promtool, which tests the alerting rules.
    Promtool,
    /// The Lua interpreter that Argo CD uses for health checks.
    Glua,
    /// The kubelet of a real node.
    Kubelet,
    /// CoreDNS and the proxies between the real node and the API server.
    NodeNetwork,
    /// Kueue's controller manager.
    Kueue,
    /// Karpenter with its KWOK provider.
    Karpenter,
    /// KServe's controller for LLMInferenceServices.
    KServe,
    /// Volcano's scheduler.
    Volcano,
    /// cert-manager's controllers and CA injector.
    CertManager,
    /// Argo CD's command, which also contains its servers.
    ArgoCd,
    /// Redis, which Argo CD uses as its cache. It needs the system's OpenSSL 3.
    Redis,
    /// mdBook, which builds the documentation.
    Mdbook,
    /// lychee, which checks the links in the documentation.
    Lychee,
    /// The linter for GitHub workflows.
    Actionlint,
    /// The linter for dependencies.
    CargoDeny,
    /// The scanner that lists the crates in a binary.
    Syft,
}

impl Tool {
    /// The tools that every cluster needs.
    const CLUSTER: [Self; 6] = [
        Self::Etcd,
        Self::ApiServer,
        Self::ControllerManager,
        Self::Scheduler,
        Self::Kubectl,
        Self::Kwok,
    ];
    /// The additional tools that a real node needs.
    const NODE: [Self; 2] = [Self::Kubelet, Self::NodeNetwork];

    /// Returns the file name of the binary.
    pub fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Kubectl => "kubectl",
            Self::Kwok => "kwok",
            Self::Helm => "helm",
            Self::Promtool => "promtool",
            Self::Glua => "glua",
            Self::Kubelet => "kubelet",
            Self::NodeNetwork => "node-network",
            Self::Kueue => "kueue",
            Self::Karpenter => "karpenter",
            Self::KServe => "kserve",
            Self::Volcano => "vc-scheduler",
            Self::CertManager => "cert-manager",
            Self::ArgoCd => "argocd",
            Self::Redis => "redis-server",
            Self::Mdbook => "mdbook",
            Self::Lychee => "lychee",
            Self::Actionlint => "actionlint",
            Self::CargoDeny => "cargo-deny",
            Self::Syft => "syft",
        }
    }

    /// Returns the conda-forge package that contains the tool, if one is pinned.
    fn package(self, version: Kubernetes) -> Option<Package> {
        Package::pinned(match (self, version) {
            (Self::Helm, _) => "kubernetes-helm",
            (Self::ArgoCd, _) => "argocd-cli",
            (Self::Redis, _) => "redis-server",
            (Self::Mdbook | Self::Lychee | Self::Actionlint | Self::CargoDeny | Self::Syft, _) => {
                self.name()
            }
            (Self::Etcd, PREBUILT) => "etcd",
            (Self::Kubectl, PREBUILT) => "kubernetes-client",
            (Self::Kubelet, PREBUILT) => "kubernetes-node",
            (Self::ApiServer | Self::ControllerManager | Self::Scheduler, PREBUILT) => {
                "kubernetes-server"
            }
            _ => return None,
        })
    }

    /// Returns the Go module from which the tool is built.
    fn module(self, version: Kubernetes) -> Result<Module> {
        let command = |dir, dependency| {
            Module::new(
                dir,
                dependency,
                &format!("{dependency}/cmd/{}", self.name()),
            )
        };
        Ok(match self {
            Self::ApiServer | Self::ControllerManager | Self::Scheduler => {
                let dir = version.module_dir().with_context(|| {
                    format!(
                        "Kubernetes {} is not prebuilt for this platform; set KUBEBUILDER_ASSETS \
                         to a directory with its binaries",
                        version.name()
                    )
                })?;
                command(dir, go::KUBERNETES)
            }
            Self::Kubectl | Self::Kubelet => command("kubernetes", go::KUBERNETES),
            Self::Kwok => command("kwok", "sigs.k8s.io/kwok"),
            Self::Helm => command("helm", "helm.sh/helm/v4"),
            Self::Promtool => command("promtool", "github.com/prometheus/prometheus"),
            Self::Glua => command("glua", "github.com/yuin/gopher-lua"),
            Self::Kueue => command("kueue", "sigs.k8s.io/kueue"),
            Self::Karpenter => Module::new(
                "karpenter",
                "sigs.k8s.io/karpenter",
                "sigs.k8s.io/karpenter/kwok",
            ),
            Self::KServe => Module::new("kserve", "github.com/kserve/kserve", "."),
            Self::Volcano => Module::new(
                "volcano",
                "volcano.sh/volcano",
                "volcano.sh/volcano/cmd/scheduler",
            ),
            Self::CertManager => {
                Module::new("cert-manager", "github.com/cert-manager/cert-manager", ".")
            }
            Self::Etcd => Module::new("etcd", "go.etcd.io/etcd/server/v3", "."),
            Self::NodeNetwork => Module::new("node-network", "github.com/coredns/coredns", "."),
            Self::ArgoCd
            | Self::Redis
            | Self::Mdbook
            | Self::Lychee
            | Self::Actionlint
            | Self::CargoDeny
            | Self::Syft => bail!(
                "{} is not prebuilt for this platform; add it to KUBEBUILDER_ASSETS",
                self.name()
            ),
        })
    }
}

/// The directory `$KUBEBUILDER_ASSETS`, in which the user provides binaries.
#[derive(Clone, Debug)]
struct Assets {
    dir: PathBuf,
    /// The version of its kube-apiserver, if it has one.
    version: Option<Kubernetes>,
}

impl Assets {
    fn from_env() -> Result<Option<Self>> {
        let dir = env::var_os("KUBEBUILDER_ASSETS").filter(|dir| !dir.is_empty());
        dir.map(|dir| Self::open(Path::new(&dir))).transpose()
    }

    fn open(dir: &Path) -> Result<Self> {
        let dir = dir
            .canonicalize()
            .map_err(files::error("open KUBEBUILDER_ASSETS", dir))?;
        let server = dir.join(Tool::ApiServer.name());
        if !server.is_file() {
            return Ok(Self { dir, version: None });
        }
        let output = process::output(Command::new(server).arg("--version"))?;
        let version = Kubernetes::ALL
            .into_iter()
            .find(|version| output.contains(&format!("v{}.", version.name())))
            .with_context(|| {
                format!(
                    "KUBEBUILDER_ASSETS holds unsupported {}; unset it or provide 1.34 or 1.38",
                    output.trim()
                )
            })?;
        Ok(Self {
            dir,
            version: Some(version),
        })
    }

    fn binary(&self, tool: Tool, version: Kubernetes) -> Option<PathBuf> {
        let path = self.dir.join(tool.name());
        (self.version.is_none_or(|own| own == version) && path.is_file()).then_some(path)
    }
}

/// The binaries for one version of Kubernetes.
#[derive(Clone, Debug)]
pub struct Tools {
    cache: Cache,
    assets: Option<Assets>,
    version: Kubernetes,
    /// The etcd of another version, if it replaces the one of `version`.
    etcd: Option<PathBuf>,
}

impl Tools {
    fn new(cache: &Cache, version: Kubernetes) -> Result<Self> {
        Ok(Self {
            cache: cache.clone(),
            assets: Assets::from_env()?,
            version,
            etcd: None,
        })
    }

    /// Returns the version of Kubernetes that is available without compiling it, or the newest
    /// version if there is none.
    ///
    /// # Errors
    /// When `$KUBEBUILDER_ASSETS` does not exist or holds an unsupported version.
    pub fn prebuilt_version() -> Result<Kubernetes> {
        let provided = Assets::from_env()?.and_then(|assets| assets.version);
        let pinned = Tool::ApiServer.package(PREBUILT).map(|_| PREBUILT);
        Ok(provided.or(pinned).unwrap_or(Kubernetes::NEWEST))
    }

    /// Returns the version of Kubernetes for end-to-end tests: `$LWS_KUBERNETES`, or the prebuilt
    /// one.
    ///
    /// # Errors
    /// When the variable names an unsupported version, or as [`Tools::prebuilt_version`].
    pub fn version_under_test() -> Result<Kubernetes> {
        match env::var("LWS_KUBERNETES") {
            Ok(name) if !name.is_empty() => Kubernetes::named(&name)
                .with_context(|| format!("LWS_KUBERNETES names the unsupported version {name}")),
            _ => Self::prebuilt_version(),
        }
    }

    /// Installs the missing binaries of a cluster.
    ///
    /// # Errors
    /// When a download, its verification or a build fails, or the system is not Linux.
    pub fn ensure(cache: &Cache, version: Kubernetes, progress: Progress) -> Result<Self> {
        if env::consts::OS != "linux" {
            bail!(
                "the local control plane needs Linux; on this system, run `cargo test`, or create \
                 a kind cluster and run `cargo xtask demo --context kind-kind`"
            );
        }
        let tools = Self::new(cache, version)?;
        tools.install(&Tool::CLUSTER, progress)?;
        Ok(tools)
    }

    /// Selects the etcd of another version of Kubernetes, and installs it if it is missing.
    pub(crate) fn use_etcd_of(&mut self, version: Kubernetes, progress: Progress) -> Result<()> {
        let other = Self::new(&self.cache, version)?;
        other.install(&[Tool::Etcd], progress)?;
        self.etcd = Some(other.path(Tool::Etcd)?);
        Ok(())
    }

    /// Installs the missing binaries of a real node.
    pub(crate) fn ensure_node(
        cache: &Cache,
        version: Kubernetes,
        progress: Progress,
    ) -> Result<()> {
        Self::new(cache, version)?.install(&Tool::NODE, progress)
    }

    /// Installs one tool if it is missing and returns its path.
    ///
    /// # Errors
    /// When the download, its verification or the build fails.
    pub fn ensure_one(tool: Tool, progress: Progress) -> Result<PathBuf> {
        let tools = Self::new(&Cache::from_env()?, Self::prebuilt_version()?)?;
        tools.install(&[tool], progress)?;
        tools.path(tool)
    }

    /// Returns the directory with the Go source of a tool, which includes its manifests.
    ///
    /// # Errors
    /// When Go cannot download the module.
    pub fn source_dir(tool: Tool) -> Result<PathBuf> {
        tool.module(Kubernetes::NEWEST)?
            .download(&Cache::from_env()?)
    }

    /// Returns the path of a binary, whether or not it is installed.
    ///
    /// # Errors
    /// When no source has the binary, or its `go.mod` cannot be read.
    pub fn path(&self, tool: Tool) -> Result<PathBuf> {
        if let (Tool::Etcd, Some(path)) = (tool, &self.etcd) {
            return Ok(path.clone());
        }
        let assets = self.assets.as_ref();
        if let Some(path) = assets.and_then(|assets| assets.binary(tool, self.version)) {
            return Ok(path);
        }
        match tool.package(self.version) {
            Some(package) => Ok(package.binary(&self.cache, tool.name())),
            None => tool.module(self.version)?.binary(&self.cache, tool.name()),
        }
    }

    pub(crate) fn version(&self) -> Kubernetes {
        self.version
    }

    /// Returns a string that changes whenever the source of a cluster binary does.
    pub(crate) fn fingerprint(&self) -> Result<String> {
        let paths: Result<Vec<_>> = Tool::CLUSTER.iter().map(|tool| self.path(*tool)).collect();
        Ok(format!("{:?}", paths?))
    }

    /// Downloads all packages concurrently, while it builds the Go tools one after another.
    fn install(&self, tools: &[Tool], progress: Progress) -> Result<()> {
        let mut packages = Vec::new();
        let mut modules = Vec::new();
        for tool in tools {
            if self.path(*tool)?.is_file() {
                continue;
            }
            match tool.package(self.version) {
                Some(package) if packages.contains(&package) => {}
                Some(package) => packages.push(package),
                None => modules.push((tool.module(self.version)?, tool.name())),
            }
        }
        thread::scope(|scope| {
            let downloads: Vec<_> = packages
                .iter()
                .map(|package| scope.spawn(|| package.install(&self.cache, progress)))
                .collect();
            for (module, name) in modules {
                module.build(&self.cache, name, progress)?;
            }
            for download in downloads {
                download
                    .join()
                    .unwrap_or_else(|panic| resume_unwind(panic))?;
            }
            Ok(())
        })
    }
}

fn sources() -> PathBuf {
    workspace_root().join("xtask/tools")
}

pub(crate) fn is_on_path(program: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).any(|dir| dir.join(program).is_file())
}

/// Runs a long command and reports the latest line of its output as progress. The log is kept only
/// if the command fails.
///
/// # Errors
/// When the command cannot start or fails. The error includes the end of the log.
pub fn run_logged(
    command: &mut Command,
    task: String,
    log: &Path,
    progress: Progress,
) -> Result<()> {
    if let Some(dir) = log.parent() {
        files::create_dir(dir)?;
    }
    let stdout = File::create(log).map_err(files::error("create", log))?;
    let stderr = stdout.try_clone().map_err(files::error("open", log))?;
    command.stdin(Stdio::null()).stdout(stdout).stderr(stderr);
    let mut child = command
        .spawn()
        .map_err(files::error("start", command.get_program().as_ref()))?;
    let mut report = progress.start_task(task.clone());
    loop {
        match child.try_wait()? {
            Some(status) if status.success() => break,
            Some(_) => return Err(process::error_with_log(&format!("{task} failed"), log)),
            None => report.tick(|| last_line(log)),
        }
        thread::sleep(Duration::from_millis(200));
    }
    report.done();
    files::remove(log)
}

/// Returns the last line of a log, shortened to fit a progress line.
fn last_line(log: &Path) -> Option<String> {
    let tail = process::tail(log);
    let line = tail.lines().last()?.trim();
    Some(line.chars().take(60).collect())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn every_go_tool_can_be_built_from_a_committed_module() {
        let cache = Cache::from_env().unwrap();
        let others = [
            Tool::Helm,
            Tool::Promtool,
            Tool::Glua,
            Tool::Kueue,
            Tool::Karpenter,
            Tool::KServe,
            Tool::Volcano,
            Tool::CertManager,
        ];
        for tool in Tool::CLUSTER.into_iter().chain(Tool::NODE).chain(others) {
            for version in Kubernetes::ALL
                .into_iter()
                .filter(|version| *version != PREBUILT)
            {
                tool.module(version)
                    .unwrap()
                    .binary(&cache, tool.name())
                    .unwrap();
            }
        }
    }

    #[test]
    fn provided_binaries_are_used_only_for_their_version() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("etcd"), "").unwrap();
        let mut assets = Assets::open(dir.path()).unwrap();
        assert!(assets.binary(Tool::Etcd, Kubernetes::V1_38).is_some());
        assets.version = Some(Kubernetes::V1_34);
        assert!(assets.binary(Tool::Etcd, Kubernetes::V1_34).is_some());
        assert!(assets.binary(Tool::Etcd, Kubernetes::V1_38).is_none());
        assert!(assets.binary(Tool::Kwok, Kubernetes::V1_34).is_none());
    }

    #[test]
    fn failed_installation_reports_its_output() {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "echo no space left >&2; exit 1"]);
        let log = dir.path().join("log");
        let error = run_logged(&mut command, "building x".into(), &log, Progress::Quiet);
        assert!(error.unwrap_err().to_string().contains("no space left"));
    }
}
