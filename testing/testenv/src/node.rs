//! A real node: kubelet, containerd and CoreDNS in their own Linux namespaces, connected to the
//! host only through Unix sockets.
//!
//! The rest of the crate treats the node as one process, PID 1 of its PID namespace. When that
//! process exits, the kernel removes the node's other processes, mounts and network interfaces.
//! Only the cgroups remain, and [`remove_cgroups`] deletes them.

mod config;
mod image;
mod packages;
mod wheels;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::cache::Cache;
use crate::files;
use crate::interrupt::Interrupt;
use crate::kubernetes::Kubernetes;
use crate::layout::{Layout, Ports};
use crate::process::{self, ProcessId};
use crate::progress::Progress;
use crate::tools::{Tool, Tools};

use config::{ADDRESS, DNS_ADDRESS};
pub(crate) use config::{API_ADDRESS, USER};
pub use image::Image;
pub use packages::Packages;
pub use wheels::Wheels;

/// The name of the Node object.
pub(crate) const REAL_NODE: &str = "real-0";
/// The value of the node's `type` label and taint. Nodes that KWOK simulates have `type=kwok`.
const NODE_TYPE: &str = "real";

const INIT: &str = include_str!("node/init.sh");
pub(crate) const UNSHARE: &str = "unshare";
const UNSHARE_FLAGS: [&str; 8] = [
    "--net",
    "--mount",
    "--uts",
    "--ipc",
    "--pid",
    "--fork",
    "--mount-proc",
    "--kill-child",
];
const START_TIMEOUT: Duration = Duration::from_secs(10);
const CGROUP_ROOT: &str = "/sys/fs/cgroup";

/// Checks that this machine can run containers.
///
/// Fails unless this process is root on Linux and can create namespaces and cgroups.
pub fn can_run_containers() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "a real node needs root on Linux"
    );
    let mut isolated = Command::new(UNSHARE);
    isolated
        .args(UNSHARE_FLAGS)
        .args(["mount", "--no-mtab", "-t", "tmpfs", "node", "/run"]);
    process::output(&mut isolated)
        .context("a real node needs permission to create Linux namespaces")?;
    let probe = format!("lws-probe-{}", std::process::id());
    for parent in hierarchies() {
        let cgroup = parent.join(&probe);
        fs::create_dir(&cgroup)
            .and_then(|()| fs::remove_dir(&cgroup))
            .with_context(|| format!("a real node needs write access to {}", parent.display()))?;
    }
    Ok(())
}

/// Checks the machine and installs the missing binaries and packages of a real node.
pub fn prepare_real_node(version: Kubernetes, progress: Progress) -> Result<()> {
    can_run_containers()?;
    let cache = Cache::from_env()?;
    Tools::ensure_node(&cache, version, progress)?;
    Packages::RUNTIME.ensure(&cache, progress).map(drop)
}

/// Returns the flags that route the API server's traffic to nodes, pods and Services through a
/// proxy on the node. There is no kube-proxy, so webhooks are called at their pod IPs.
pub(crate) fn api_server_flags(layout: &Layout) -> Vec<String> {
    let egress = layout.config("egress.json");
    vec![
        format!("--egress-selector-config-file={}", egress.display()),
        "--enable-aggregator-routing=true".to_owned(),
        "--kubelet-preferred-address-types=InternalIP".to_owned(),
    ]
}

/// The paths needed to start a real node.
#[derive(Debug)]
pub(crate) struct Node<'a> {
    layout: &'a Layout,
    tools: &'a Tools,
    /// The directory with the unpacked containerd, runc, CNI plugins and BusyBox.
    runtime: PathBuf,
}

impl<'a> Node<'a> {
    /// Installs the missing binaries and packages.
    pub(crate) fn ensure(
        layout: &'a Layout,
        tools: &'a Tools,
        cache: &Cache,
        progress: Progress,
    ) -> Result<Self> {
        prepare_real_node(tools.version(), progress)?;
        let runtime = Packages::RUNTIME.dir(cache);
        Ok(Self {
            layout,
            tools,
            runtime,
        })
    }

    /// Creates the node's cgroups and writes its configuration files.
    pub(crate) fn prepare(&self, cluster: &str, tainted: bool) -> Result<()> {
        let layout = self.layout;
        let dir = layout.node();
        files::remove(&dir)?;
        for part in ["cni", "kubelet"] {
            files::create_dir(&dir.join(part))?;
        }
        let cgroup = cgroup(cluster);
        for parent in hierarchies() {
            files::create_dir(&parent.join(&cgroup))?;
        }
        let write = |name: &str, text: &str| files::write(&layout.config(name), text);
        write("egress.json", &config::egress(layout).to_string())?;
        write(
            "kubelet.json",
            &config::kubelet(layout, tainted).to_string(),
        )?;
        write(
            "containerd.toml",
            &config::containerd(layout, &self.runtime),
        )?;
        write("Corefile", &config::corefile(layout, cluster))?;
        let network = config::pod_network(layout).to_string();
        files::write(&dir.join("cni/pods.conflist"), &network)?;
        files::write(&dir.join("init.sh"), &self.script(cgroup)?)?;
        image::pause(&self.runtime).write(&dir.join("pause.tar"))
    }

    /// Returns `init.sh`, preceded by the variables that it reads.
    fn script(&self, cgroup: String) -> Result<String> {
        let layout = self.layout;
        let text = |path: PathBuf| path.display().to_string();
        let path = format!(
            "{0}/usr/bin:{0}/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin",
            self.runtime.display()
        );
        let hierarchies: Vec<_> = hierarchies().into_iter().map(text).collect();
        let variables = [
            ("CGROUP", cgroup),
            ("HIERARCHIES", hierarchies.join(" ")),
            ("PATH", path),
            ("BUSYBOX", text(self.runtime.join("bin/busybox"))),
            ("NODE", text(layout.node())),
            ("LOGS", text(layout.logs())),
            ("CONFIG", text(layout.configs())),
            ("RUNTIME", text(layout.node_socket("containerd"))),
            ("API", text(layout.node_socket("api"))),
            ("PROXY", text(layout.node_socket("proxy"))),
            ("NETWORK", text(self.tools.path(Tool::NodeNetwork)?)),
            ("KUBELET", text(self.tools.path(Tool::Kubelet)?)),
            ("CREDENTIALS", text(layout.kubeconfig(USER))),
            ("NAME", REAL_NODE.to_owned()),
            ("NODE_IP", ADDRESS.to_owned()),
            (
                "ADDRESSES",
                format!("{API_ADDRESS} {DNS_ADDRESS} {ADDRESS}"),
            ),
        ];
        let lines = variables.map(|(name, value)| format!("export {name}='{value}'\n"));
        Ok(lines.concat() + INIT)
    }
}

/// Returns the arguments of the proxy through which the node reaches the API server.
pub(crate) fn api_server_proxy_arguments(layout: &Layout, ports: &Ports) -> Vec<String> {
    vec![
        format!("-serve-api={}", layout.node_socket("api").display()),
        format!("-api=127.0.0.1:{}", ports.api_server),
    ]
}

/// Returns the arguments with which [`UNSHARE`] starts the node.
pub(crate) fn arguments(layout: &Layout) -> Vec<String> {
    let script = layout.node().join("init.sh").display().to_string();
    let mut arguments = UNSHARE_FLAGS.map(str::to_owned).to_vec();
    arguments.extend(["sh".to_owned(), script]);
    arguments
}

/// Returns the node's PID 1, the child of `unshare`. It is tracked instead of `unshare` because it
/// exits only after all of the node's other processes.
pub(crate) fn init_process(unshare: ProcessId, interrupt: &Interrupt) -> Result<ProcessId> {
    let children = format!("/proc/{0}/task/{0}/children", unshare.pid);
    let mut init = None;
    interrupt.wait_until("the node has started", START_TIMEOUT, || {
        let text = fs::read_to_string(&children).unwrap_or_default();
        init = text.trim().parse().ok().and_then(ProcessId::find);
        Ok(init.is_some() || !unshare.is_running())
    })?;
    Ok(init.unwrap_or(unshare))
}

/// Removes the cgroups of a cluster's stopped node.
pub(crate) fn remove_cgroups(cluster: &str) {
    for parent in hierarchies() {
        remove_cgroup_tree(&parent.join(cgroup(cluster)));
    }
}

/// Removes cgroups from the bottom up. The kernel removes their control files.
fn remove_cgroup_tree(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_cgroup_tree(&entry.path());
        }
    }
    // This fails only if the cgroup holds a process that was not started here.
    let _ = fs::remove_dir(dir);
}

/// Returns the name of the node's cgroup, which is the parent of its pods' cgroups.
fn cgroup(cluster: &str) -> String {
    format!("lws-{cluster}")
}

/// Returns the cgroup mount points: one for cgroup v2, or one per controller for v1.
fn hierarchies() -> Vec<PathBuf> {
    let root = Path::new(CGROUP_ROOT);
    if root.join("cgroup.controllers").exists() {
        return vec![root.to_path_buf()];
    }
    let entries = fs::read_dir(root).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect()
}

/// Imports an image into the node of a cluster.
pub(crate) fn import(layout: &Layout, image: &Image) -> Result<()> {
    let archive = layout.node().join("import.tar");
    image.write(&archive)?;
    let runtime = Packages::RUNTIME.dir(&Cache::from_env()?);
    let mut command = Command::new(runtime.join("usr/bin/ctr"));
    command
        .arg("--address")
        .arg(layout.node_socket("containerd"))
        .args(["--namespace", "k8s.io", "images", "import"])
        .arg(&archive);
    process::output(&mut command)?;
    files::remove(&archive)
}
