//! The command lines and configuration files of the cluster components.

use std::path::{Path, PathBuf};

use anyhow::Result;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::layout::{Layout, Ports};
use crate::node;
use crate::tools::{Tool, Tools};

/// The Service CIDR. Its first address belongs to the `kubernetes` Service.
const SERVICE_RANGE: &str = "10.96.0.0/16";
/// The pod CIDR of the fake nodes.
const POD_RANGE: &str = "10.244.0.0/16";
/// The subject alternative names of the API server's certificate.
pub(crate) const SERVER_NAMES: [&str; 5] = [
    "127.0.0.1",
    "localhost",
    "kubernetes",
    "kubernetes.default.svc",
    "10.96.0.1",
];
const PUBLIC_PATHS: &str = "/healthz,/livez,/readyz,/metrics";
/// The client rate limit. With the defaults, benchmarks would measure only throttling.
const REQUESTS_PER_SECOND: u32 = 2_000;
const REQUEST_BURST: u32 = 4_000;

/// A process of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Component {
    /// etcd.
    Etcd,
    /// kube-apiserver.
    ApiServer,
    /// kube-controller-manager.
    ControllerManager,
    /// kube-scheduler.
    Scheduler,
    /// KWOK, which simulates the kubelets of the fake nodes.
    Kwok,
    /// The proxy through which the real node reaches the API server.
    ApiServerProxy,
    /// The node with a real kubelet, and everything that runs on it.
    Node,
}

impl Component {
    /// The components of every cluster, including KWOK, in start order.
    pub const CONTROL_PLANE: [Self; 5] = [
        Self::Etcd,
        Self::ApiServer,
        Self::ControllerManager,
        Self::Scheduler,
        Self::Kwok,
    ];

    /// The additional components of a cluster with a real node.
    pub(crate) const NODE: [Self; 2] = [Self::ApiServerProxy, Self::Node];

    pub(crate) fn binary(self, tools: &Tools) -> Result<PathBuf> {
        match self {
            Self::Etcd => tools.path(Tool::Etcd),
            Self::ApiServer => tools.path(Tool::ApiServer),
            Self::ControllerManager => tools.path(Tool::ControllerManager),
            Self::Scheduler => tools.path(Tool::Scheduler),
            Self::Kwok => tools.path(Tool::Kwok),
            Self::ApiServerProxy => tools.path(Tool::NodeNetwork),
            Self::Node => Ok(node::UNSHARE.into()),
        }
    }

    /// Returns the name that is used in messages and for the log file.
    pub fn name(self) -> &'static str {
        match self {
            Self::Etcd => Tool::Etcd.name(),
            Self::ApiServer => Tool::ApiServer.name(),
            Self::ControllerManager => Tool::ControllerManager.name(),
            Self::Scheduler => Tool::Scheduler.name(),
            Self::Kwok => Tool::Kwok.name(),
            Self::ApiServerProxy => "api-server-proxy",
            Self::Node => "node",
        }
    }
}

/// Returns the command line arguments of a component.
pub(crate) fn arguments(
    component: Component,
    layout: &Layout,
    ports: &Ports,
    gang_scheduling: bool,
) -> Vec<String> {
    let mut arguments = match component {
        Component::Etcd => etcd(layout, ports),
        Component::ApiServer => api_server(layout, ports),
        Component::ControllerManager => controller_manager(layout, ports),
        Component::Scheduler => scheduler(layout, ports),
        Component::Kwok => kwok(layout),
        Component::ApiServerProxy => node::api_server_proxy_arguments(layout, ports),
        Component::Node => node::arguments(layout),
    };
    if gang_scheduling {
        arguments.extend(gang_scheduling_flags(component));
    }
    arguments
}

fn gang_scheduling_flags(component: Component) -> Vec<String> {
    let gate = flag("feature-gates", "GenericWorkload=true");
    match component {
        Component::ApiServer => {
            vec![
                gate,
                flag("runtime-config", "scheduling.k8s.io/v1beta1=true"),
            ]
        }
        Component::ControllerManager | Component::Scheduler => vec![gate],
        Component::Etcd | Component::Kwok | Component::ApiServerProxy | Component::Node => {
            Vec::new()
        }
    }
}

fn etcd(layout: &Layout, ports: &Ports) -> Vec<String> {
    let client = format!("http://127.0.0.1:{}", ports.etcd);
    let peer = format!("http://127.0.0.1:{}", ports.etcd_peer);
    vec![
        flag("name", "local"),
        path_flag("data-dir", &layout.etcd_data()),
        flag("listen-client-urls", &client),
        flag("advertise-client-urls", &client),
        flag("listen-peer-urls", &peer),
        flag("initial-advertise-peer-urls", &peer),
        flag("initial-cluster", format!("local={peer}")),
        // The data is discarded with the cluster, so it does not need to be durable.
        flag("unsafe-no-fsync", "true"),
        flag("quota-backend-bytes", "4294967296"),
        flag("log-level", "warn"),
    ]
}

fn api_server(layout: &Layout, ports: &Ports) -> Vec<String> {
    let pki = layout.pki();
    vec![
        flag("etcd-servers", format!("http://127.0.0.1:{}", ports.etcd)),
        flag("bind-address", "127.0.0.1"),
        flag("advertise-address", "127.0.0.1"),
        flag("secure-port", ports.api_server),
        path_flag("cert-dir", &pki),
        path_flag("tls-cert-file", &pki.join("server.crt")),
        path_flag("tls-private-key-file", &pki.join("server.key")),
        path_flag("client-ca-file", &pki.join("ca.crt")),
        flag("authorization-mode", "RBAC"),
        flag("service-account-issuer", "https://kubernetes.default.svc"),
        path_flag("service-account-key-file", &pki.join("sa.pub")),
        path_flag("service-account-signing-key-file", &pki.join("sa.key")),
        flag("service-cluster-ip-range", SERVICE_RANGE),
        flag("allow-privileged", "true"),
        flag("endpoint-reconciler-type", "none"),
        flag("max-requests-inflight", REQUESTS_PER_SECOND),
        flag("max-mutating-requests-inflight", REQUESTS_PER_SECOND),
        path_flag("audit-policy-file", &layout.config("audit-policy.json")),
        path_flag("audit-log-path", &layout.audit_log()),
        // Tests count requests in the audit log, so it must not be rotated.
        flag("audit-log-maxsize", 100_000),
    ]
}

fn controller_manager(layout: &Layout, ports: &Ports) -> Vec<String> {
    let pki = layout.pki();
    vec![
        path_flag(
            "kubeconfig",
            &layout.kubeconfig(Component::ControllerManager.name()),
        ),
        flag("bind-address", "127.0.0.1"),
        flag("secure-port", ports.controller_manager),
        flag("authorization-always-allow-paths", PUBLIC_PATHS),
        flag("leader-elect", "false"),
        // The default directory would be created in the host's /usr/libexec.
        path_flag("flex-volume-plugin-dir", &layout.config("volume-plugins")),
        flag("use-service-account-credentials", "true"),
        path_flag("service-account-private-key-file", &pki.join("sa.key")),
        path_flag("root-ca-file", &pki.join("ca.crt")),
        flag("kube-api-qps", REQUESTS_PER_SECOND),
        flag("kube-api-burst", REQUEST_BURST),
        flag("concurrent-statefulset-syncs", 20),
        flag("concurrent-gc-syncs", 20),
        // A creation that fails with AlreadyExists stays charged to the quota until it is
        // recounted, by default after 5 minutes. The StatefulSet controller sends those if its
        // cache lags.
        flag("resource-quota-sync-period", "30s"),
        flag("horizontal-pod-autoscaler-sync-period", "1s"),
        flag("horizontal-pod-autoscaler-cpu-initialization-period", "1s"),
        flag("horizontal-pod-autoscaler-initial-readiness-delay", "1s"),
        flag("horizontal-pod-autoscaler-downscale-stabilization", "1s"),
    ]
}

fn scheduler(layout: &Layout, ports: &Ports) -> Vec<String> {
    vec![
        path_flag("config", &layout.config("scheduler.json")),
        flag("bind-address", "127.0.0.1"),
        flag("secure-port", ports.scheduler),
        flag("authorization-always-allow-paths", PUBLIC_PATHS),
    ]
}

fn kwok(layout: &Layout) -> Vec<String> {
    vec![
        path_flag("kubeconfig", &layout.kubeconfig(Component::Kwok.name())),
        path_flag("config", &layout.config("kwok.yaml")),
        // The selector keeps KWOK from managing the real node.
        flag("manage-nodes-with-label-selector", "type=kwok"),
        flag("cidr", POD_RANGE),
        flag("node-ip", "127.0.0.1"),
        flag("node-lease-duration-seconds", 40),
    ]
}

/// Returns the additional environment variables of a component.
pub(crate) fn environment(component: Component, layout: &Layout) -> Vec<(String, String)> {
    match component {
        // KWOK would load the user's `~/.kwok/kwok.yaml` in addition to `--config`.
        Component::Kwok => vec![("HOME".to_owned(), layout.dir.display().to_string())],
        // The API server uses most of the CPU during tests, so let it collect garbage less often.
        Component::ApiServer => vec![("GOGC".to_owned(), "250".to_owned())],
        _ => Vec::new(),
    }
}

/// Returns an audit policy that logs one line per completed request.
pub(crate) fn audit_policy() -> Value {
    json!({
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "omitStages": ["RequestReceived", "ResponseStarted"],
        "rules": [{"level": "Metadata"}],
    })
}

pub(crate) fn scheduler_config(layout: &Layout) -> Value {
    json!({
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {
            "kubeconfig": layout.kubeconfig(Component::Scheduler.name()),
            "qps": REQUESTS_PER_SECOND,
            "burst": REQUEST_BURST,
        },
        "leaderElection": {"leaderElect": false},
    })
}

fn flag(name: &str, value: impl std::fmt::Display) -> String {
    format!("--{name}={value}")
}

fn path_flag(name: &str, path: &Path) -> String {
    flag(name, path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(component: Component, gang_scheduling: bool) -> Vec<String> {
        let layout = Layout { dir: "/c".into() };
        arguments(component, &layout, &Ports::default(), gang_scheduling)
    }

    #[test]
    fn everything_listens_on_loopback_only() {
        for component in [
            Component::ApiServer,
            Component::ControllerManager,
            Component::Scheduler,
        ] {
            assert!(flags(component, true).contains(&"--bind-address=127.0.0.1".to_owned()));
        }
        let urls = flags(Component::Etcd, true);
        for url in urls.iter().filter(|flag| flag.contains("urls")) {
            assert!(url.contains("=http://127.0.0.1:"), "{url}");
        }
    }

    #[test]
    fn gang_scheduling_gate_is_set_on_kubernetes_components() {
        let gate = "--feature-gates=GenericWorkload=true".to_owned();
        for component in Component::CONTROL_PLANE {
            let expected = !matches!(component, Component::Etcd | Component::Kwok);
            assert_eq!(
                flags(component, true).contains(&gate),
                expected,
                "{component:?}"
            );
            assert!(!flags(component, false).contains(&gate));
        }
    }

    #[test]
    fn audit_log_has_one_entry_per_request() {
        assert_eq!(
            audit_policy()["omitStages"],
            json!(["RequestReceived", "ResponseStarted"])
        );
    }

    #[test]
    fn kwok_ignores_the_home_directory() {
        let layout = Layout { dir: "/c".into() };
        let home = ("HOME".to_owned(), "/c".to_owned());
        assert_eq!(environment(Component::Kwok, &layout), vec![home]);
    }
}
