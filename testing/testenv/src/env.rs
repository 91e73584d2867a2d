//! The cluster and manager that end-to-end tests, the benchmark and the soak test run against.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use serde_json::Value;

use crate::audit::AuditLog;
use crate::cluster::{Cluster, Options, TemporaryCluster};
use crate::control_plane::Component;
use crate::files;
use crate::installation::{Certificates, Installation, InstallationOptions};
use crate::manager::{Manager, ManagerOptions};
use crate::target::Target;

const START_TIMEOUT: Duration = Duration::from_secs(120);

/// A local cluster with lws installed.
///
/// It owns at most one `lws-manager` process, the *main manager*. Methods that return a [`Manager`]
/// start an additional process, which the caller owns.
pub struct TestEnv {
    /// The default options of every manager that this environment starts.
    pub manager_options: ManagerOptions,
    manager: Mutex<Option<Manager>>,
    installation: Installation,
    cluster: Cluster,
    has_gang_scheduling: bool,
    /// Stops a temporary cluster on drop.
    _temporary: Option<TemporaryCluster>,
}

impl TestEnv {
    /// Starts a cluster that is stopped on drop, and installs lws. No manager is running yet.
    pub fn temporary(
        options: &Options,
        certificates: Certificates,
        manager: ManagerOptions,
    ) -> Result<Self> {
        let cluster = Cluster::temporary(options)?;
        let mut env = Self::install(cluster.clone(), options, certificates, manager)?;
        env._temporary = Some(cluster);
        Ok(env)
    }

    /// Starts or reuses a cluster and a manager that outlive this process.
    ///
    /// A running manager is replaced if its binary or its options have changed. Other processes
    /// may be using it, so it is not the main manager and cannot be stopped through this value.
    pub fn shared(options: &Options, manager: ManagerOptions) -> Result<Self> {
        let cluster = Cluster::up(options)?;
        let _lock = files::lock(&cluster.dir().join("shared.lock"))?;
        let path = cluster.dir().join("manager-fingerprint");
        let fingerprint = format!("{manager:?} {:?}", manager.binary.metadata()?.modified()?);
        let env = Self::install(cluster, options, Certificates::Files, manager)?;
        if let Some(running) = Manager::find(env.target(), &env.manager_options.name)? {
            if files::read(&path).is_ok_and(|recorded| recorded == fingerprint) {
                return Ok(env);
            }
            running.terminate()?;
        }
        env.start_manager()?;
        env.take_manager()?.detach();
        files::write(&path, &fingerprint)?;
        Ok(env)
    }

    /// Returns the environment of a cluster whose `installation` and manager the caller provides.
    pub fn unmanaged(
        cluster: Cluster,
        installation: Installation,
        manager: ManagerOptions,
    ) -> Self {
        Self {
            manager_options: manager,
            manager: Mutex::new(None),
            installation,
            cluster,
            has_gang_scheduling: false,
            _temporary: None,
        }
    }

    fn install(
        cluster: Cluster,
        cluster_options: &Options,
        certificates: Certificates,
        manager_options: ManagerOptions,
    ) -> Result<Self> {
        let options = InstallationOptions {
            certificates,
            ..InstallationOptions::default()
        };
        Ok(Self {
            manager_options,
            manager: Mutex::new(None),
            installation: Installation::install(&cluster, &options)?,
            cluster,
            has_gang_scheduling: cluster_options.has_gang_scheduling(),
            _temporary: None,
        })
    }

    /// Starts the main manager and waits until it serves the webhooks.
    pub fn start_manager(&self) -> Result<()> {
        self.start_manager_configured(self.manager_options.config.clone())
    }

    /// Starts the main manager with a different [`ManagerOptions::config`].
    pub fn start_manager_configured(&self, config: Value) -> Result<()> {
        let position = self.audit_log().position()?;
        let manager = self.start_manager_with(|options| options.config = config)?;
        self.installation.check_webhooks()?;
        *self.manager.lock() = Some(manager);
        self.check_rbac(position)
    }

    /// Replaces a main manager that has stopped, without waiting for readiness.
    pub fn respawn_manager(&self) -> Result<()> {
        *self.manager.lock() = Some(self.spawn_manager()?);
        Ok(())
    }

    /// Starts an additional manager without waiting for readiness.
    pub fn spawn_manager(&self) -> Result<Manager> {
        self.spawn_manager_with(|_| {})
    }

    /// Starts an additional manager with modified options, without waiting for readiness.
    pub fn spawn_manager_with(&self, modify: impl FnOnce(&mut ManagerOptions)) -> Result<Manager> {
        let mut options = self.manager_options.clone();
        modify(&mut options);
        Manager::start(&self.installation, &options)
    }

    /// Starts an additional manager with modified options and waits until it is ready.
    pub fn start_manager_with(&self, modify: impl FnOnce(&mut ManagerOptions)) -> Result<Manager> {
        let manager = self.spawn_manager_with(modify)?;
        manager.wait_until_ready(START_TIMEOUT, self.cluster.interrupt())?;
        Ok(manager)
    }

    /// Stops the main manager with SIGTERM.
    pub fn terminate_manager(&self) -> Result<()> {
        self.take_manager()?.terminate()
    }

    /// Stops the main manager with SIGKILL.
    pub fn kill_manager(&self) -> Result<()> {
        self.take_manager()?.kill()
    }

    fn take_manager(&self) -> Result<Manager> {
        self.manager.lock().take().context("no manager is running")
    }

    /// Calls `inspect` with the main manager. Fails if there is none.
    pub fn with_manager<T>(&self, inspect: impl FnOnce(&Manager) -> Result<T>) -> Result<T> {
        let manager = self.manager.lock();
        inspect(manager.as_ref().context("no manager is running")?)
    }

    /// Returns the metrics port of the main manager.
    pub fn metrics_port(&self) -> Result<u16> {
        self.with_manager(|manager| Ok(manager.metrics_port()))
    }

    /// Fails if RBAC denied a request of a manager after `position` in the audit log.
    pub fn check_rbac(&self, position: u64) -> Result<()> {
        let forbidden = self.audit_log().forbidden_since(position)?;
        ensure!(
            forbidden.is_empty(),
            "config/rbac does not allow these requests of the manager: {forbidden:#?}"
        );
        Ok(())
    }

    /// Stops a control plane component gracefully.
    pub fn stop(&self, component: Component) -> Result<()> {
        self.cluster.stop_component(component)
    }

    /// Restarts a stopped component and waits until it is ready.
    pub fn start(&self, component: Component) -> Result<()> {
        self.cluster.start_component(component)
    }

    /// Returns the cluster.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns whether the cluster serves the Workload and PodGroup APIs.
    pub fn has_gang_scheduling(&self) -> bool {
        self.has_gang_scheduling
    }

    /// Returns the administrator's access to the cluster.
    pub fn target(&self) -> &Target {
        &self.cluster
    }

    /// Returns the installation.
    pub fn installation(&self) -> &Installation {
        &self.installation
    }

    /// Returns the API server's audit log.
    pub fn audit_log(&self) -> AuditLog {
        self.cluster.audit_log()
    }

    /// Reads the log of a component.
    pub fn log_of(&self, component: Component) -> String {
        fs::read_to_string(self.cluster.log(component)).unwrap_or_default()
    }

    /// Reads the log of the main manager, including its earlier processes.
    pub fn manager_log(&self) -> String {
        fs::read_to_string(self.target().layout.log(&self.manager_options.name)).unwrap_or_default()
    }
}
