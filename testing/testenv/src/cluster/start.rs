//! The startup sequence: write the configuration, start each component, then add the nodes.

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::time::Duration;

use anyhow::Result;

use super::{Cluster, Options};
use crate::cache::Cache;
use crate::control_plane::{self, Component, SERVER_NAMES};
use crate::kubernetes::Kubernetes;
use crate::layout::Ports;
use crate::node::{self, Node, REAL_NODE};
use crate::pki::{self, CertificateAuthority};
use crate::process::{self, ProcessId};
use crate::state::{Process, State};
use crate::tools::{Tool, Tools};
use crate::{files, kwok, ports};

/// The number of start attempts. Another process can bind a picked port before the component does.
const MAX_ATTEMPTS: usize = 3;
/// The startup timeout of one component, which allows for a concurrent build on the machine.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// The file name, user and group of each generated kubeconfig.
const USERS: [(&str, &str, Option<&str>); 5] = [
    ("admin", "admin", Some("system:masters")),
    (
        "kube-controller-manager",
        "system:kube-controller-manager",
        None,
    ),
    ("kube-scheduler", "system:kube-scheduler", None),
    ("kwok", "kwok", Some("system:masters")),
    (node::USER, "node", Some("system:masters")),
];

impl Cluster {
    pub(super) fn start_on_free_ports(
        &self,
        options: &Options,
        tools: &Tools,
        cache: &Cache,
        mut state: State,
    ) -> Result<()> {
        let node = match options.real_node {
            true => Some(Node::ensure(&self.layout, tools, cache, options.progress)?),
            false => None,
        };
        let mut attempt = 1;
        loop {
            state.ports = Ports::from(ports::pick(&reserved_ports()?)?);
            state.processes.clear();
            let result = self.start(options, tools, node.as_ref(), &mut state);
            if result.is_ok() {
                return Ok(());
            }
            let port_conflict = self.has_port_conflict();
            self.tear_down()?;
            if !port_conflict || attempt == MAX_ATTEMPTS {
                return result;
            }
            attempt += 1;
            options
                .progress
                .report("a port is already in use; retrying with other ports");
        }
    }

    fn has_port_conflict(&self) -> bool {
        Component::CONTROL_PLANE.iter().any(|component| {
            process::tail(&self.log(*component)).contains("address already in use")
        })
    }

    fn start(
        &self,
        options: &Options,
        tools: &Tools,
        node: Option<&Node<'_>>,
        state: &mut State,
    ) -> Result<()> {
        let progress = options.progress;
        progress.report(&format!("cluster {}: starting", self.name));
        self.prepare(state)?;
        self.link_kubectl(tools)?;
        let mut components = Component::CONTROL_PLANE.to_vec();
        if let Some(node) = node {
            node.prepare(&self.name, options.nodes > 0)?;
            components.extend(Component::NODE);
        }
        let has_old_etcd = options.kubernetes == Kubernetes::V1_34 && !options.upgradable;
        for component in components {
            let mut argv = vec![component.binary(tools)?.display().to_string()];
            argv.extend(control_plane::arguments(
                component,
                &self.layout,
                &state.ports,
                options.has_gang_scheduling(),
            ));
            if component == Component::ApiServer && node.is_some() {
                argv.extend(node::api_server_flags(&self.layout));
            }
            if component == Component::ApiServer && has_old_etcd {
                // The etcd that is downloaded for 1.34 cannot serve streaming lists, which would
                // delay clients by seconds. Kubernetes 1.38 locks this gate, and exits if it is
                // off.
                argv.push("--feature-gates=WatchList=false".to_owned());
            }
            argv.extend(options.flags.get(&component).cloned().unwrap_or_default());
            let env = control_plane::environment(component, &self.layout);
            let id = self.spawn(component, &argv, &env)?;
            state.processes.push(Process {
                component,
                id,
                argv,
                env,
            });
            self.save(state)?;
            self.wait_for_component(component, state)?;
            progress.report(&format!("{} is running", component.name()));
        }
        self.add_nodes(options.nodes, state)?;
        state.complete = true;
        self.save(state)?;
        progress.report(&format!("cluster {}: ready", self.name));
        Ok(())
    }

    pub(super) fn link_kubectl(&self, tools: &Tools) -> Result<()> {
        let link = self.layout.kubectl();
        files::remove(&link)?;
        symlink(tools.path(Tool::Kubectl)?, &link).map_err(files::error("link", &link))
    }

    /// Writes the state record, certificates, kubeconfigs and configuration files.
    fn prepare(&self, state: &State) -> Result<()> {
        let layout = &self.layout;
        for dir in layout.dirs() {
            files::remove(&dir)?;
            files::create_dir(&dir)?;
        }
        self.save(state)?;
        let ca = CertificateAuthority::new("lws-testenv")?;
        files::write(&layout.pki().join("ca.crt"), ca.certificate())?;
        ca.server("kube-apiserver", &SERVER_NAMES)?
            .write(&layout.pki(), "server")?;
        pki::write_service_account_keys(&layout.pki())?;
        for (user, name, group) in USERS {
            let client = ca.client(name, group)?;
            let server = match user {
                node::USER => format!("https://{}", node::API_ADDRESS),
                _ => state.ports.server(),
            };
            let kubeconfig = pki::kubeconfig(&self.name, &server, ca.certificate(), &client);
            files::write_secret(&layout.kubeconfig(user), &kubeconfig.to_string())?;
        }
        let audit = control_plane::audit_policy().to_string();
        files::write(&layout.config("audit-policy.json"), &audit)?;
        let scheduler = control_plane::scheduler_config(layout).to_string();
        files::write(&layout.config("scheduler.json"), &scheduler)?;
        files::write(&layout.config("kwok.yaml"), kwok::STAGES)
    }

    pub(super) fn spawn(
        &self,
        component: Component,
        argv: &[String],
        env: &[(String, String)],
    ) -> Result<ProcessId> {
        let id = process::spawn(argv, env, &self.log(component))?;
        match component {
            Component::Node => node::init_process(id, &self.interrupt),
            _ => Ok(id),
        }
    }

    pub(super) fn wait_for_component(&self, component: Component, state: &mut State) -> Result<()> {
        let description = format!("{} is ready", component.name());
        self.interrupt.wait_until(&description, START_TIMEOUT, || {
            self.check_running(state.process(component)?)?;
            Ok(match component {
                Component::Etcd => ports::http_probe(state.ports.etcd, "/health"),
                Component::ApiServer => self.api_server_is_ready(),
                Component::ControllerManager => ports::tcp_probe(state.ports.controller_manager),
                Component::Scheduler => ports::tcp_probe(state.ports.scheduler),
                // These have no port to probe. The nodes become ready only if they work.
                Component::Kwok | Component::ApiServerProxy => true,
                Component::Node => self.real_node_is_ready(),
            })
        })
    }

    fn real_node_is_ready(&self) -> bool {
        let condition = r#"jsonpath={.status.conditions[?(@.type=="Ready")].status}"#;
        self.kubectl(&["get", "node", REAL_NODE, "-o", condition])
            .is_ok_and(|status| status.trim() == "True")
    }

    fn check_running(&self, Process { id, component, .. }: &Process) -> Result<()> {
        id.check_running(component.name(), &self.log(*component))
    }

    /// Adds the fake nodes. Waits until they are untainted and the default ServiceAccount exists.
    fn add_nodes(&self, count: usize, state: &State) -> Result<()> {
        if count > 0 {
            self.create(&kwok::objects(count))?;
        }
        let account = ["get", "sa", "default", "--ignore-not-found", "-oname"];
        let taints = "-ojsonpath={.items[*].spec.taints[*].key}";
        let taints = ["get", "nodes", "--selector=type=kwok", taints];
        self.interrupt
            .wait_until("the fake nodes are ready", START_TIMEOUT, || {
                for process in &state.processes {
                    self.check_running(process)?;
                }
                Ok(!self.kubectl(&account)?.is_empty() && self.kubectl(&taints)?.trim().is_empty())
            })
    }
}

/// Returns the ports of all clusters, including those that a stopped component will bind again.
fn reserved_ports() -> Result<BTreeSet<u16>> {
    let clusters = Cluster::list()?.into_iter();
    let states = clusters.filter_map(|cluster| cluster.state().ok()?);
    Ok(states.flat_map(|state| state.ports.all()).collect())
}
