//! The ports and file paths of a cluster.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The loopback ports of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ports {
    pub(crate) etcd: u16,
    pub(crate) etcd_peer: u16,
    pub(crate) api_server: u16,
    pub(crate) controller_manager: u16,
    pub(crate) scheduler: u16,
}

impl From<[u16; 5]> for Ports {
    fn from(ports: [u16; 5]) -> Self {
        let [etcd, etcd_peer, api_server, controller_manager, scheduler] = ports;
        Self {
            etcd,
            etcd_peer,
            api_server,
            controller_manager,
            scheduler,
        }
    }
}

impl Ports {
    pub(crate) fn all(&self) -> [u16; 5] {
        [
            self.etcd,
            self.etcd_peer,
            self.api_server,
            self.controller_manager,
            self.scheduler,
        ]
    }

    /// Returns the URL of the API server.
    pub(crate) fn server(&self) -> String {
        format!("https://127.0.0.1:{}", self.api_server)
    }
}

/// The directory layout of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) dir: PathBuf,
}

impl Layout {
    pub(crate) fn state(&self) -> PathBuf {
        self.dir.join("state.json")
    }

    /// Returns the link to the kubectl that matches the cluster.
    pub(crate) fn kubectl(&self) -> PathBuf {
        self.bin().join("kubectl")
    }

    fn bin(&self) -> PathBuf {
        self.dir.join("bin")
    }

    pub(crate) fn managers(&self) -> PathBuf {
        self.dir.join("managers")
    }

    pub(crate) fn pki(&self) -> PathBuf {
        self.dir.join("pki")
    }

    pub(crate) fn logs(&self) -> PathBuf {
        self.dir.join("logs")
    }

    pub(crate) fn log(&self, name: &str) -> PathBuf {
        self.logs().join(format!("{name}.log"))
    }

    pub(crate) fn audit_log(&self) -> PathBuf {
        self.logs().join("audit.log")
    }

    pub(crate) fn configs(&self) -> PathBuf {
        self.dir.join("config")
    }

    pub(crate) fn config(&self, name: &str) -> PathBuf {
        self.configs().join(name)
    }

    pub(crate) fn kubeconfigs(&self) -> PathBuf {
        self.dir.join("kubeconfig")
    }

    pub(crate) fn kubeconfig(&self, user: &str) -> PathBuf {
        self.kubeconfigs().join(format!("{user}.yaml"))
    }

    /// Returns the directories that are recreated at each start.
    pub(crate) fn dirs(&self) -> [PathBuf; 6] {
        [
            self.bin(),
            self.logs(),
            self.pki(),
            self.configs(),
            self.kubeconfigs(),
            self.etcd_data(),
        ]
    }

    pub(crate) fn etcd_data(&self) -> PathBuf {
        self.dir.join("etcd")
    }

    /// Returns the working directory of the real node, the one that runs a kubelet.
    pub(crate) fn node(&self) -> PathBuf {
        self.dir.join("node")
    }

    /// Returns the path of a Unix socket of the real node. Linux limits it to 107 bytes.
    pub(crate) fn node_socket(&self, name: &str) -> PathBuf {
        self.node().join(format!("{name}.sock"))
    }
}
