//! Starts, finds and stops local clusters.

mod start;
mod upgrade;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::audit::AuditLog;
use crate::cache::Cache;
use crate::control_plane::Component;
use crate::files;
use crate::interrupt::Interrupt;
use crate::kubernetes::Kubernetes;
use crate::layout::{Layout, Ports};
use crate::manager::Manager;
use crate::node::{self, Image};
use crate::process::ProcessId;
use crate::progress::Progress;
use crate::state::State;
use crate::target::Target;
use crate::tools::Tools;

/// How long the logs of a stopped cluster are kept.
const LOG_TTL: Duration = Duration::from_secs(24 * 60 * 60);
const MAX_NAME_LEN: usize = 40;

/// Options for starting a [`Cluster`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The name: up to 40 lowercase letters, digits and dashes.
    pub name: String,
    /// The version of the control plane.
    pub kubernetes: Kubernetes,
    /// Whether to run the etcd of the newest version, which [`Cluster::upgrade`] needs. That etcd
    /// cannot take over the data of the prebuilt one, which is three minor versions older.
    pub upgradable: bool,
    /// The number of fake nodes.
    pub nodes: usize,
    /// Whether to add a real node. It has the taint `type=real` if there are also fake nodes.
    pub real_node: bool,
    /// Whether to enable the Workload and PodGroup APIs on versions that have them.
    pub gang_scheduling: bool,
    /// Additional flags per component.
    pub flags: BTreeMap<Component, Vec<String>>,
    /// The style of progress output.
    pub progress: Progress,
    /// The flag that cancels waits on this cluster.
    pub interrupt: Interrupt,
}

impl Options {
    /// Returns options for a cluster of the newest version with three fake nodes.
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            kubernetes: Kubernetes::NEWEST,
            upgradable: false,
            nodes: 3,
            real_node: false,
            gang_scheduling: true,
            flags: BTreeMap::new(),
            progress: Progress::Quiet,
            interrupt: Interrupt::default(),
        }
    }

    pub(crate) fn has_gang_scheduling(&self) -> bool {
        self.gang_scheduling && self.kubernetes.has_gang_scheduling()
    }

    /// Returns a string that must match for a running cluster to be reused.
    fn fingerprint(&self, tools: &Tools) -> Result<String> {
        let settings = (self.nodes, self.real_node, self.gang_scheduling);
        let tools = tools.fingerprint()?;
        Ok(format!("{tools} {settings:?} {:?}", self.flags))
    }
}

/// The health of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// The cluster does not exist.
    Absent,
    /// All processes are running and the API server is ready.
    Healthy,
    /// The cluster exists but is unusable for the given reason.
    Broken(String),
}

/// A handle to a cluster on this machine. Dropping it does not stop the cluster.
#[derive(Clone, Debug)]
pub struct Cluster {
    name: String,
    target: Target,
    interrupt: Interrupt,
}

impl Cluster {
    /// Starts a cluster, or reuses a healthy one with the same name. A broken one is replaced.
    ///
    /// Fails if the running cluster has different options. A failed start leaves no processes.
    pub fn up(options: &Options) -> Result<Self> {
        Self::up_with_owner(options, None)
    }

    /// Starts a cluster that is stopped when the returned value is dropped. If this process is
    /// killed, the next start of any cluster cleans up after it.
    ///
    /// Fails if a cluster with the same name is running.
    pub fn temporary(options: &Options) -> Result<TemporaryCluster> {
        Self::up_with_owner(options, ProcessId::current()).map(TemporaryCluster)
    }

    /// Returns the cluster with this name. Fails if it does not exist.
    pub fn get(name: &str) -> Result<Self> {
        let cluster = Self::new(&Cache::from_env()?, name)?;
        cluster.running_state()?;
        Ok(cluster)
    }

    /// Returns the cluster with this name if it exists.
    pub fn find(name: &str) -> Result<Option<Self>> {
        let cluster = Self::new(&Cache::from_env()?, name)?;
        Ok(cluster.layout.state().exists().then_some(cluster))
    }

    /// Returns all clusters, including broken ones, sorted by name.
    pub fn list() -> Result<Vec<Self>> {
        let entries = fs::read_dir(Cache::from_env()?.clusters())
            .into_iter()
            .flatten();
        let mut clusters: Vec<_> = entries
            .filter_map(|entry| Self::find(entry.ok()?.file_name().to_str()?).ok()?)
            .collect();
        clusters.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(clusters)
    }

    /// Stops the temporary clusters whose owner, the process that started them, has exited.
    pub fn stop_orphans() -> Result<()> {
        for cluster in Self::list()?.into_iter().filter(Self::is_orphaned) {
            let _lock = cluster.lock()?;
            // The previous holder of the lock may have started a new cluster with this name.
            if cluster.is_orphaned() {
                cluster.tear_down()?;
            }
        }
        Ok(())
    }

    fn is_orphaned(&self) -> bool {
        matches!(self.state(), Ok(Some(state)) if state.is_orphaned())
    }

    fn new(cache: &Cache, name: &str) -> Result<Self> {
        let is_allowed = |c| matches!(c, 'a'..='z' | '0'..='9' | '-');
        ensure!(
            (1..=MAX_NAME_LEN).contains(&name.len()) && name.chars().all(is_allowed),
            "invalid cluster name {name:?}: use 1 to 40 lowercase letters, digits and dashes"
        );
        let dir = cache.clusters().join(name);
        Ok(Self {
            name: name.to_owned(),
            target: Target::local(Layout { dir }),
            interrupt: Interrupt::default(),
        })
    }

    fn up_with_owner(options: &Options, owner: Option<ProcessId>) -> Result<Self> {
        let cache = Cache::from_env()?;
        let mut tools = Tools::ensure(&cache, options.kubernetes, options.progress)?;
        if options.upgradable {
            tools.use_etcd_of(Kubernetes::NEWEST, options.progress)?;
        }
        Self::stop_orphans()?;
        remove_old_logs(&cache.clusters(), LOG_TTL)?;

        let name = &options.name;
        let mut cluster = Self::new(&cache, name)?;
        cluster.interrupt = options.interrupt.clone();
        let _lock = cluster.lock()?;
        let fingerprint = options.fingerprint(&tools)?;
        let hint = format!("stop it with `cargo xtask cluster down --name {name}`");
        match cluster.health() {
            Health::Absent => {}
            Health::Broken(reason) if !cluster.is_in_use() => {
                options
                    .progress
                    .report(&format!("cluster {name}: cleaning up ({reason})"));
                cluster.tear_down()?;
            }
            Health::Healthy if owner.is_none() => {
                ensure!(
                    cluster.running_state()?.fingerprint == fingerprint,
                    "cluster {name} is running with different options or binaries; {hint}"
                );
                return Ok(cluster);
            }
            _ => bail!("cluster {name} is already running; if no demo or test uses it, {hint}"),
        }
        let state = State {
            fingerprint,
            complete: false,
            owner,
            ports: Ports::default(),
            processes: Vec::new(),
        };
        cluster.start_on_free_ports(options, &tools, &cache, state)?;
        Ok(cluster)
    }

    fn api_server_is_ready(&self) -> bool {
        self.kubectl(&["get", "--raw=/readyz", "--request-timeout=5s"])
            .is_ok()
    }

    /// Checks the processes and the API server.
    pub fn health(&self) -> Health {
        let check = || {
            let Some(state) = self.state()? else {
                return Ok(Health::Absent);
            };
            ensure!(state.complete, "startup is in progress or was interrupted");
            ensure!(!state.is_orphaned(), "the process that owned it has exited");
            let stopped = state.stopped().join(", ");
            ensure!(stopped.is_empty(), "not running: {stopped}");
            ensure!(self.api_server_is_ready(), "kube-apiserver is not ready");
            Ok(Health::Healthy)
        };
        check().unwrap_or_else(|error| Health::Broken(format!("{error:#}")))
    }

    /// Returns whether this is the temporary cluster of another running process.
    pub fn is_in_use(&self) -> bool {
        matches!(self.state(), Ok(Some(state)) if state.is_in_use())
    }

    /// Stops the cluster and its managers, and deletes everything except the logs.
    pub fn down(&self) -> Result<()> {
        let _lock = self.lock()?;
        self.tear_down()
    }

    fn tear_down(&self) -> Result<()> {
        Manager::stop_all(self)?;
        let state = match self.state() {
            // Without a readable state file, no process is known to be safe to stop.
            Err(error) if error.is::<serde_json::Error>() => None,
            state => state?,
        };
        for process in state.iter().flat_map(|state| state.processes.iter().rev()) {
            // The control plane's data is discarded, so it needs no graceful shutdown.
            if Component::CONTROL_PLANE.contains(&process.component) {
                process.kill()?;
            } else {
                process.stop()?;
            }
        }
        if self.layout.node().exists() {
            node::remove_cgroups(&self.name);
        }
        for entry in fs::read_dir(self.dir()).into_iter().flatten().flatten() {
            if entry.path() != self.layout.logs() {
                files::remove(&entry.path())?;
            }
        }
        Ok(())
    }

    /// Stops a component with SIGTERM, followed by SIGKILL after a grace period.
    pub(crate) fn stop_component(&self, component: Component) -> Result<()> {
        self.running_state()?.process(component)?.stop()
    }

    /// Stops a component with SIGKILL.
    pub fn kill_component(&self, component: Component) -> Result<()> {
        self.running_state()?.process(component)?.kill()
    }

    /// Returns whether the process of a component is running.
    pub fn is_component_running(&self, component: Component) -> Result<bool> {
        Ok(self.running_state()?.process(component)?.id.is_running())
    }

    /// Restarts a stopped component with its original arguments and waits until it is ready.
    pub fn start_component(&self, component: Component) -> Result<()> {
        let _lock = self.lock()?;
        let mut state = self.running_state()?;
        let process = state.process(component)?;
        if !process.id.is_running() {
            process.id = self.spawn(component, &process.argv, &process.env)?;
            self.save(&state)?;
        }
        self.wait_for_component(component, &mut state)
    }

    /// Imports an image into the real node, which cannot reach the internet. Fails without one.
    pub fn import_image(&self, image: &Image) -> Result<()> {
        self.running_state()?.process(Component::Node)?;
        node::import(&self.layout, image)
    }

    /// Returns a command that runs a program of the host where it can reach the real node's pods.
    pub(crate) fn command_on_node_network(&self, program: &str) -> Result<Command> {
        let pid = self.running_state()?.process(Component::Node)?.id.pid;
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &pid.to_string(), program]);
        Ok(command)
    }

    /// Returns a command that runs a program of the host with the real node's network and mounts.
    /// The program and its children are killed when the node stops.
    pub(crate) fn command_on_node(&self, program: &str) -> Result<Command> {
        let pid = self.running_state()?.process(Component::Node)?.id.pid;
        let mut command = Command::new("nsenter");
        command.args(["--net", "--mount", "--pid"]);
        command.args(["--target", &pid.to_string(), program]);
        Ok(command)
    }

    fn running_state(&self) -> Result<State> {
        let name = &self.name;
        self.state()?.with_context(|| {
            format!("no cluster named {name:?} is running; `cargo xtask cluster up` starts one")
        })
    }

    fn state(&self) -> Result<Option<State>> {
        files::read_json(&self.layout.state())
    }

    fn save(&self, state: &State) -> Result<()> {
        files::write_json(&self.layout.state(), state)
    }

    fn lock(&self) -> Result<File> {
        files::lock(&self.dir().with_extension("lock"))
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the flag that cancels waits on this cluster.
    pub fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    /// Returns the API server's audit log.
    pub fn audit_log(&self) -> AuditLog {
        AuditLog(self.layout.audit_log())
    }

    /// Returns the path of a component's log.
    pub fn log(&self, component: Component) -> PathBuf {
        self.layout.log(component.name())
    }

    /// Returns each component with its PID and whether it is running.
    pub fn processes(&self) -> Result<Vec<(Component, u32, bool)>> {
        let processes = self.running_state()?.processes.into_iter();
        Ok(processes
            .map(|process| (process.component, process.id.pid, process.id.is_running()))
            .collect())
    }
}

impl Deref for Cluster {
    type Target = Target;

    fn deref(&self) -> &Target {
        &self.target
    }
}

/// A cluster that is stopped on drop.
#[derive(Debug)]
pub struct TemporaryCluster(Cluster);

impl Deref for TemporaryCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.0
    }
}

impl Drop for TemporaryCluster {
    fn drop(&mut self) {
        // If this fails, the next start of any cluster cleans up.
        let _ = self.0.down();
    }
}

/// Removes the directories of clusters that stopped at least `ttl` ago.
fn remove_old_logs(clusters: &Path, ttl: Duration) -> Result<()> {
    for entry in fs::read_dir(clusters).into_iter().flatten().flatten() {
        let layout = Layout { dir: entry.path() };
        let modified = entry.metadata().and_then(|metadata| metadata.modified());
        let expired = modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age >= ttl));
        if layout.dir.is_dir() && expired {
            let lock = files::lock_file(&layout.dir.with_extension("lock"))?;
            if lock.try_lock().is_ok() && !layout.state().exists() {
                files::remove(&layout.dir)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_expired_logs_of_stopped_clusters_are_removed() {
        let clusters = tempfile::tempdir().unwrap();
        let [stopped, running] = ["stopped", "running"].map(|name| clusters.path().join(name));
        files::create_dir(&stopped).unwrap();
        files::create_dir(&running).unwrap();
        files::write(&running.join("state.json"), "{}").unwrap();
        remove_old_logs(clusters.path(), LOG_TTL).unwrap();
        assert!(stopped.exists());
        remove_old_logs(clusters.path(), Duration::ZERO).unwrap();
        assert!(!stopped.exists() && running.exists());
    }

    #[test]
    fn invalid_names_are_rejected() {
        let cache = Cache::from_env().unwrap();
        for name in ["", "..", "a/b", "A", "a b", &"a".repeat(MAX_NAME_LEN + 1)] {
            assert!(Cluster::new(&cache, name).is_err(), "{name}");
        }
        assert!(Cluster::new(&cache, "e2e-1").is_ok());
    }
}
