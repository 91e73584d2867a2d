//! Upgrades the control plane of a running cluster in place.

use anyhow::{Context, Result};

use super::Cluster;
use crate::cache::Cache;
use crate::control_plane::Component;
use crate::kubernetes::Kubernetes;
use crate::progress::Progress;
use crate::tools::Tools;

/// The components that are part of Kubernetes, in start order.
const UPGRADED: [Component; 3] = [
    Component::ApiServer,
    Component::ControllerManager,
    Component::Scheduler,
];

impl Cluster {
    /// Restarts the control plane with the binaries of `version` and its original arguments. etcd
    /// and the nodes keep running. The cluster must be [upgradable](super::Options::upgradable).
    pub fn upgrade(&self, version: Kubernetes) -> Result<()> {
        let tools = Tools::ensure(&Cache::from_env()?, version, Progress::Quiet)?;
        self.replace_binaries(&tools)?;
        UPGRADED
            .into_iter()
            .try_for_each(|component| self.start_component(component))
    }

    /// Stops the components, and records the binaries with which they start next.
    fn replace_binaries(&self, tools: &Tools) -> Result<()> {
        let _lock = self.lock()?;
        let mut state = self.running_state()?;
        for component in UPGRADED.into_iter().rev() {
            let process = state.process(component)?;
            process.stop()?;
            let program = process.argv.first_mut().context("empty command line")?;
            *program = component.binary(tools)?.display().to_string();
        }
        // The cluster no longer matches its options, so `Cluster::up` must not reuse it.
        state.fingerprint.clear();
        self.save(&state)?;
        self.link_kubectl(tools)
    }
}
