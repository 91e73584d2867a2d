//! The on-disk record through which any process can find and stop a cluster.
//!
//! It is written before the first component starts and again after each one, so that an
//! interrupted start can be detected and cleaned up.

use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::control_plane::Component;
use crate::layout::Ports;
use crate::process::ProcessId;

const GRACE_PERIOD: Duration = Duration::from_secs(10);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    /// The binaries and options that the cluster was started with.
    pub(crate) fingerprint: String,
    /// Whether startup has finished.
    pub(crate) complete: bool,
    /// The process that owns a temporary cluster.
    pub(crate) owner: Option<ProcessId>,
    pub(crate) ports: Ports,
    /// The processes in start order.
    pub(crate) processes: Vec<Process>,
}

/// The process of a component, with the arguments and environment needed to restart it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Process {
    pub(crate) component: Component,
    pub(crate) id: ProcessId,
    pub(crate) argv: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
}

impl Process {
    /// Stops the process with SIGTERM. The node that runs containers gets SIGKILL instead.
    pub(crate) fn stop(&self) -> Result<()> {
        match self.component {
            Component::Node => self.kill(),
            component => self.id.stop(component.name(), GRACE_PERIOD),
        }
    }

    pub(crate) fn kill(&self) -> Result<()> {
        self.id.kill(self.component.name())
    }
}

impl State {
    pub(crate) fn process(&mut self, component: Component) -> Result<&mut Process> {
        self.processes
            .iter_mut()
            .find(|process| process.component == component)
            .with_context(|| format!("the cluster has no {} process", component.name()))
    }

    /// Returns the names of the components that are not running.
    pub(crate) fn stopped(&self) -> Vec<&'static str> {
        let processes = self.processes.iter();
        let stopped = processes.filter(|process| !process.id.is_running());
        stopped.map(|process| process.component.name()).collect()
    }

    /// Returns whether the owner is another process that is still running.
    pub(crate) fn is_in_use(&self) -> bool {
        self.owner.as_ref().is_some_and(ProcessId::is_running) && self.owner != ProcessId::current()
    }

    /// Returns whether the owner has exited.
    pub(crate) fn is_orphaned(&self) -> bool {
        self.owner.as_ref().is_some_and(|owner| !owner.is_running())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tracks_the_owner_and_the_components() {
        let id = crate::process::spawn_sleep();
        let mut state = State {
            fingerprint: String::new(),
            complete: true,
            owner: Some(id.clone()),
            ports: [1, 2, 3, 4, 5].into(),
            processes: vec![Process {
                component: Component::Etcd,
                id,
                argv: Vec::new(),
                env: Vec::new(),
            }],
        };
        let json = serde_json::to_string(&state).unwrap();
        assert_eq!(serde_json::from_str::<State>(&json).unwrap(), state);
        assert_eq!(state.ports.all(), [1, 2, 3, 4, 5]);
        assert!(state.is_in_use() && !state.is_orphaned() && state.stopped().is_empty());

        state.process(Component::Etcd).unwrap().kill().unwrap();
        assert!(!state.is_in_use() && state.is_orphaned());
        assert_eq!(state.stopped(), ["etcd"]);

        for owner in [None, ProcessId::current()] {
            state.owner = owner;
            assert!(!state.is_in_use() && !state.is_orphaned());
        }
    }
}
