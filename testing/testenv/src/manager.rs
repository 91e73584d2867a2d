//! Runs the manager as a local process.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use json_patch::merge;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::installation::Installation;
use crate::interrupt::Interrupt;
use crate::process::{self, ProcessId, ResourceUsage};
use crate::target::Target;
use crate::{files, ports};

/// The time between SIGTERM and SIGKILL. It exceeds the manager's own shutdown deadline.
const GRACE_PERIOD: Duration = Duration::from_secs(12);

/// Options for [`Manager::start`].
#[derive(Clone, Debug)]
pub struct ManagerOptions {
    /// The base name of its log and other files. Concurrent managers need different names.
    pub name: String,
    /// The path of the binary.
    pub binary: PathBuf,
    /// A JSON merge patch for the generated configuration file.
    pub config: Value,
    /// Additional command line arguments.
    pub arguments: Vec<String>,
    /// Additional environment variables.
    pub environment: Vec<(String, String)>,
    /// The webhook port. Defaults to [`Installation::webhook_port`].
    pub webhook_port: Option<u16>,
    /// The kubeconfig. Defaults to [`Installation::manager_kubeconfig`].
    pub kubeconfig: Option<PathBuf>,
}

impl ManagerOptions {
    /// Returns the default options for a binary.
    pub fn new(binary: &Path) -> Self {
        Self {
            name: "lws-manager".to_owned(),
            binary: binary.to_path_buf(),
            config: json!({}),
            arguments: Vec::new(),
            environment: Vec::new(),
            webhook_port: None,
            kubeconfig: None,
        }
    }
}

/// The on-disk record through which other processes find a manager.
#[derive(Debug, Serialize, Deserialize)]
struct Record {
    id: ProcessId,
    health_port: u16,
    metrics_port: u16,
}

/// A manager process, which is killed on drop.
#[derive(Debug)]
pub struct Manager {
    name: String,
    record: Record,
    log: PathBuf,
    detached: bool,
}

impl Manager {
    /// Starts a manager on free loopback ports without waiting for readiness.
    ///
    /// Fails if a manager with the same name is running in the cluster.
    pub fn start(installation: &Installation, options: &ManagerOptions) -> Result<Self> {
        let (target, name) = (installation.target(), &options.name);
        ensure!(
            Self::find(target, name)?.is_none(),
            "manager {name} is already running in this cluster"
        );
        files::create_dir(&target.layout.managers())?;
        files::create_dir(&target.layout.logs())?;

        let [health_port, metrics_port] =
            ports::pick(&BTreeSet::from([installation.webhook_port()]))?;
        let mut config = json!({
            "apiVersion": "config.lws.x-k8s.io/v1",
            "kind": "Configuration",
            "webhook": {"port": options.webhook_port.unwrap_or(installation.webhook_port())},
            "health": {"healthProbeBindAddress": format!("127.0.0.1:{health_port}")},
            "metrics": {"bindAddress": format!("127.0.0.1:{metrics_port}")},
            "leaderElection": {"leaderElect": true},
        });
        merge(&mut config, &installation.manager_config());
        merge(&mut config, &options.config);
        let config_path = target.layout.managers().join(format!("{name}.json"));
        files::write_json(&config_path, &config)?;

        let kubeconfig = match &options.kubeconfig {
            Some(path) => path.clone(),
            None => installation.manager_kubeconfig(name)?,
        };
        let mut argv = vec![
            options.binary.display().to_string(),
            format!("--config={}", config_path.display()),
            format!("--kubeconfig={}", kubeconfig.display()),
        ];
        argv.extend(options.arguments.iter().cloned());
        let log = target.layout.log(name);
        let id = process::spawn(&argv, &options.environment, &log)?;
        // Construct the manager first, so that it is killed if the record cannot be written.
        let manager = Self {
            name: name.clone(),
            record: Record {
                id,
                health_port,
                metrics_port,
            },
            log,
            detached: false,
        };
        files::write_json(&record_path(target, name), &manager.record)?;
        Ok(manager)
    }

    /// Returns the running manager with this name. It is not killed on drop.
    pub fn find(target: &Target, name: &str) -> Result<Option<Self>> {
        let manager = files::read_json(&record_path(target, name))?.map(|record| Self {
            name: name.to_owned(),
            record,
            log: target.layout.log(name),
            detached: true,
        });
        Ok(manager.filter(Self::is_running))
    }

    /// Stops every manager that any process started for the cluster.
    pub fn stop_all(target: &Target) -> Result<()> {
        let entries = fs::read_dir(target.layout.managers()).into_iter().flatten();
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.extension() == Some("process".as_ref()) {
                if let Ok(Some(Record { id, .. })) = files::read_json(&path) {
                    id.stop("lws-manager", GRACE_PERIOD)?;
                }
                files::remove(&path)?;
            }
        }
        Ok(())
    }

    /// Returns whether `/readyz` succeeds.
    pub fn is_ready(&self) -> bool {
        ports::http_probe(self.record.health_port, "/readyz")
    }

    /// Returns whether the process is running.
    pub fn is_running(&self) -> bool {
        self.record.id.is_running()
    }

    /// Waits until `/readyz` succeeds. Fails early if the process exits.
    pub fn wait_until_ready(&self, timeout: Duration, interrupt: &Interrupt) -> Result<()> {
        let description = format!("{} is ready (log: {})", self.name, self.log.display());
        interrupt.wait_until(&description, timeout, || {
            self.check_running()?;
            Ok(self.is_ready())
        })
    }

    /// Fails with the last lines of the log if the process has exited.
    pub fn check_running(&self) -> Result<()> {
        self.record.id.check_running(&self.name, &self.log)
    }

    /// Stops the process with SIGTERM, as a rollout of its Deployment would.
    pub fn terminate(self) -> Result<()> {
        self.record.id.stop(&self.name, GRACE_PERIOD)
    }

    /// Stops the process with SIGKILL to simulate a crash.
    pub fn kill(self) -> Result<()> {
        self.record.id.kill(&self.name)
    }

    /// Suspends the process with SIGSTOP to simulate a frozen node.
    pub fn pause(&self) -> Result<()> {
        self.record.id.send(&self.name, Signal::STOP)
    }

    /// Resumes a paused process.
    pub fn resume(&self) -> Result<()> {
        self.record.id.send(&self.name, Signal::CONT)
    }

    /// Leaves the process running until its cluster is stopped.
    pub(crate) fn detach(mut self) {
        self.detached = true;
    }

    /// Returns the path of the log. Later managers with the same name append to it.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.record.id.pid
    }

    /// Returns the CPU and memory usage of the process. Requires Linux.
    pub fn resource_usage(&self) -> Result<ResourceUsage> {
        ResourceUsage::read(self.pid())
    }

    /// Returns the port of `/healthz` and `/readyz`.
    pub fn health_port(&self) -> u16 {
        self.record.health_port
    }

    /// Returns the port of `/metrics`.
    pub fn metrics_port(&self) -> u16 {
        self.record.metrics_port
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        if !self.detached {
            // If this fails, stopping the cluster tries again.
            let _ = self.record.id.kill(&self.name);
        }
    }
}

fn record_path(target: &Target, name: &str) -> PathBuf {
    target.layout.managers().join(format!("{name}.process"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Layout;

    #[test]
    fn recorded_managers_are_stopped() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::local(Layout {
            dir: dir.path().into(),
        });
        files::create_dir(&target.layout.managers()).unwrap();
        let (id, path) = (process::spawn_sleep(), record_path(&target, "leader"));
        let record = json!({"id": id, "health_port": 1, "metrics_port": 2});
        files::write_json(&path, &record).unwrap();
        Manager::stop_all(&target).unwrap();
        assert!(!id.is_running() && !path.exists());
    }
}
