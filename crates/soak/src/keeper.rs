//! The manager as a kubelet keeps it: whenever it ends, it is started again.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use lws_testenv::{Error, Installation, Interrupt, Manager, ManagerOptions};
use serde_json::json;

use crate::memory::Memory;

const START_LIMIT: Duration = Duration::from_secs(120);
/// How a manager ends that could not renew its Lease, as it must.
const LOST: &str = "leader election lost";

/// The manager, and what became of those before it.
pub struct Keeper {
    installation: Installation,
    options: ManagerOptions,
    /// `None` only between two of them.
    manager: Option<Manager>,
    start: Instant,
    lives: Vec<Memory>,
    killed: u32,
    lost: u32,
    faults: Vec<String>,
}

impl Keeper {
    /// Starts the first one, which reaches the API server at `address`, and waits until it is ready.
    pub fn start(
        installation: Installation,
        binary: &Path,
        address: &str,
        interrupt: &Interrupt,
    ) -> Result<Self> {
        let kubeconfig = installation.target().folder().join("proxy.json");
        fs::write(&kubeconfig, self::kubeconfig(address)).context("cannot write a kubeconfig")?;
        let mut options = ManagerOptions::new(binary);
        options.kubeconfig = Some(kubeconfig);
        // A restart of the API server is survived, so that one process can be followed for long.
        options.config =
            json!({"leaderElection": {"leaseDuration": "40s", "renewDeadline": "35s"}});
        let manager = Manager::start(&installation, &options)?;
        manager.wait_until_ready(START_LIMIT, interrupt)?;
        installation.check_webhooks()?;
        Ok(Self {
            installation,
            options,
            manager: Some(manager),
            start: Instant::now(),
            lives: vec![Memory::default()],
            killed: 0,
            lost: 0,
            faults: Vec::new(),
        })
    }

    /// Looks after the process, and at its memory.
    pub fn look(&mut self) -> Result<()> {
        let manager = self.manager.as_ref().context("no manager")?;
        match manager.check_running() {
            Ok(()) => {
                if let Some(memory) = self.lives.last_mut() {
                    memory.look(manager.pid(), self.start.elapsed());
                }
                return Ok(());
            }
            Err(Error::Ended { tail, .. }) if tail.contains(LOST) => self.lost += 1,
            Err(error @ Error::Ended { .. }) => self.faults.push(error.to_string()),
            Err(error) => return Err(error.into()),
        }
        self.start_next()
    }

    /// Ends the process as a crash would, and starts another one.
    pub fn kill(&mut self) -> Result<()> {
        self.manager.take().context("no manager")?.kill()?;
        self.killed += 1;
        self.start_next()
    }

    fn start_next(&mut self) -> Result<()> {
        self.manager = Some(Manager::start(&self.installation, &self.options)?);
        self.start = Instant::now();
        self.lives.push(Memory::default());
        Ok(())
    }

    /// How often the process was killed.
    pub fn killed(&self) -> u32 {
        self.killed
    }

    /// How often it ended since it could not renew its Lease.
    pub fn lost(&self) -> u32 {
        self.lost
    }

    /// Memory of the process that lived longest.
    pub fn memory(&self) -> Memory {
        let lives = self.lives.iter();
        let longest = lives.max_by_key(|memory| memory.age());
        longest.cloned().unwrap_or_default()
    }

    /// Ends that nobody caused, and panics.
    pub fn faults(&self) -> Result<Vec<String>> {
        let manager = self.manager.as_ref().context("no manager")?;
        let log = BufReader::new(File::open(manager.log())?);
        let panics = log.lines().map_while(Result::ok);
        let panics = panics.filter(|line| line.contains("panicked at"));
        Ok(self.faults.iter().cloned().chain(panics).collect())
    }
}

/// Without credentials: the proxy has them.
fn kubeconfig(address: &str) -> String {
    let name = "proxy";
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": name,
        "clusters": [{"name": name, "cluster": {"server": address}}],
        "users": [{"name": name, "user": {}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
    })
    .to_string()
}
