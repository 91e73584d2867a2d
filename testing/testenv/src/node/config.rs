//! The configuration files of the real node.

use std::path::Path;

use serde_json::{Value, json};

use super::NODE_TYPE;
use crate::layout::Layout;

/// The node's user name.
pub(crate) const USER: &str = "node";
/// The API server's address in the node's network: the cluster IP of the `kubernetes` Service.
pub(crate) const API_ADDRESS: &str = "10.96.0.1";
/// The conventional cluster IP of `kube-dns`.
pub(super) const DNS_ADDRESS: &str = "10.96.0.10";
/// The node's IP address.
pub(super) const ADDRESS: &str = "10.245.255.1";
/// The node's pod CIDR.
const POD_RANGE: &str = "10.245.0.0/24";
/// The pod sandbox image.
pub(super) const PAUSE: &str = "lws.example/pause:local";

/// Returns the egress configuration that points the API server to the node's proxy.
pub(super) fn egress(layout: &Layout) -> Value {
    json!({
        "apiVersion": "apiserver.k8s.io/v1beta1",
        "kind": "EgressSelectorConfiguration",
        "egressSelections": [{
            "name": "cluster",
            "connection": {
                "proxyProtocol": "HTTPConnect",
                "transport": {"uds": {"udsName": layout.node_socket("proxy")}},
            },
        }],
    })
}

/// Returns the kubelet configuration. Authorization is disabled, because only the API server and
/// the node's own pods can reach the kubelet.
pub(super) fn kubelet(layout: &Layout, tainted: bool) -> Value {
    let taints = if tainted {
        json!([{"key": "type", "value": NODE_TYPE, "effect": "NoSchedule"}])
    } else {
        json!([])
    };
    json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": ADDRESS,
        "authentication": {"anonymous": {"enabled": true}, "webhook": {"enabled": false}},
        "authorization": {"mode": "AlwaysAllow"},
        "cgroupDriver": "cgroupfs",
        "cgroupsPerQOS": false,
        "enforceNodeAllocatable": [],
        "failCgroupV1": false,
        "failSwapOn": false,
        "localStorageCapacityIsolation": false,
        "containerRuntimeEndpoint": format!("unix://{}", layout.node_socket("containerd").display()),
        "clusterDomain": "cluster.local",
        "clusterDNS": [DNS_ADDRESS],
        "resolvConf": "",
        "registerWithTaints": taints,
        "makeIPTablesUtilChains": false,
        "volumePluginDir": layout.node().join("volume-plugins"),
        "podLogsDir": layout.node().join("pods"),
        // The node shares the host's disk and memory, so host usage must not cause evictions.
        "evictionHard": {"memory.available": "1Mi", "nodefs.available": "1Mi", "imagefs.available": "1Mi"},
        "imageGCHighThresholdPercent": 100,
    })
}

/// Returns the containerd configuration. Without `restrict_oom_score_adj`, runc fails on hosts that
/// do not permit negative scores.
pub(super) fn containerd(layout: &Layout, runtime: &Path) -> String {
    let dir = layout.node().join("containerd");
    let text = |path: &Path| path.display().to_string();
    format!(
        r#"version = 2
root = "{root}"
state = "{state}"
[grpc]
  address = "{socket}"
[plugins."io.containerd.internal.v1.opt"]
  path = "{opt}"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE}"
  restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "{plugins}"
  conf_dir = "{networks}"
[plugins."io.containerd.grpc.v1.cri".containerd]
  snapshotter = "overlayfs"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
  BinaryName = "{runc}"
"#,
        root = text(&dir.join("root")),
        state = text(&dir.join("state")),
        opt = text(&dir.join("opt")),
        socket = text(&layout.node_socket("containerd")),
        plugins = text(&runtime.join("usr/lib/cni")),
        networks = text(&layout.node().join("cni")),
        runc = text(&runtime.join("usr/sbin/runc")),
    )
}

/// Returns the CNI configuration: a bridge without external connectivity.
pub(super) fn pod_network(layout: &Layout) -> Value {
    json!({
        "cniVersion": "0.4.0",
        "name": "pods",
        "plugins": [{
            "type": "bridge",
            "bridge": "cni0",
            "isGateway": true,
            "ipam": {
                "type": "host-local",
                "dataDir": layout.node().join("addresses"),
                "ranges": [[{"subnet": POD_RANGE}]],
                "routes": [{"dst": "0.0.0.0/0"}],
            },
        }],
    })
}

/// Returns a CoreDNS configuration that resolves only cluster names.
pub(super) fn corefile(layout: &Layout, cluster: &str) -> String {
    let kubeconfig = layout.kubeconfig(USER);
    format!(
        ".:53 {{\n  bind {DNS_ADDRESS}\n  errors\n  kubernetes cluster.local {{\n    kubeconfig {} lws-{cluster}\n  }}\n}}\n",
        kubeconfig.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout() -> Layout {
        Layout { dir: "/c".into() }
    }

    #[test]
    fn taint_is_optional() {
        let taints = |tainted| kubelet(&layout(), tainted)["registerWithTaints"].clone();
        assert_eq!(taints(false), json!([]));
        assert_eq!(taints(true)[0]["value"], NODE_TYPE);
    }

    #[test]
    fn pod_cidr_differs_from_that_of_fake_nodes() {
        let network = pod_network(&layout());
        let range = &network["plugins"][0]["ipam"]["ranges"][0][0]["subnet"];
        assert_eq!(range, POD_RANGE);
        assert!(!POD_RANGE.starts_with("10.244."), "the range of fake nodes");
    }

    #[test]
    fn node_state_stays_in_the_cluster_directory() {
        let text = containerd(&layout(), Path::new("/r"));
        for line in text.lines().filter(|line| line.contains("= \"/")) {
            assert!(
                line.contains("\"/c/node/") || line.contains("\"/r/"),
                "{line}"
            );
        }
        assert!(corefile(&layout(), "x").contains("kubeconfig /c/kubeconfig/node.yaml lws-x"));
    }
}
