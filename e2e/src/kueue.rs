//! Kueue beside us: its CRDs and webhooks as its own manifests have them, its manager as a local process, and what it counts.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use lws_testenv::{Interrupt, Manager, Progress, Target, Tool, Tools};
use serde_json::{Deserializer, Value, json};

use crate::{TestContext, wait_for};

/// It looks for its certificate ever more seldom.
const START_LIMIT: Duration = Duration::from_secs(120);
const NAMESPACE: &str = "kueue-system";
/// Service and Secret of its webhooks in its manifests.
const SERVICE: &str = "kueue-webhook-service";
const SECRET: &str = "kueue-webhook-server-cert";
/// What its manifests have beside a Deployment and the rights of that.
const KINDS: [&str; 5] = [
    "CustomResourceDefinition",
    "MutatingWebhookConfiguration",
    "Namespace",
    "Secret",
    "ValidatingWebhookConfiguration",
];
/// A queue with the quota of the test. The example names it.
pub const QUEUE: &str = "user-queue";
/// A queue with quota for everything, that knows which nodes are which hosts.
pub const TOPOLOGY_QUEUE: &str = "topology-queue";

/// A running Kueue with two queues in the namespace of a test.
pub struct Kueue<'a> {
    ctx: &'a TestContext,
    _manager: Manager,
}

impl<'a> Kueue<'a> {
    /// Builds Kueue if it is missing, installs it, starts it, and makes the queues, [`QUEUE`] with so many CPUs.
    pub async fn start(ctx: &'a TestContext, cpus: i64) -> Result<Self> {
        let binary = Tools::ensure_one(Tool::Kueue, Progress::Quiet)?;
        let env = ctx.env();
        let port = free_port()?;
        apply(env.target(), &documents(env.target(), port)?)?;
        let certificates = env.target().folder().join("kueue");
        let manager = env.spawn_manager_with(|options| {
            options.name = "kueue".to_owned();
            options.binary = binary;
            options.webhook_port = Some(port);
            options.config = configuration(&certificates);
            // Of two flags the last counts. Its rights are its own affair.
            let kubeconfig = env.target().kubeconfig().display();
            options.arguments = vec![format!("--kubeconfig={kubeconfig}")];
        })?;
        wait_for("Kueue has made its certificate", async || {
            mount(env.target(), &certificates)
        })
        .await?;
        manager.wait_until_ready(START_LIMIT, &Interrupt::default())?;
        let kueue = Self {
            ctx,
            _manager: manager,
        };
        // Its webhooks may answer a little later than it says.
        wait_for("Kueue takes a queue", async || {
            Ok(apply(env.target(), &queues(ctx.namespace(), cpus)).is_ok())
        })
        .await?;
        Ok(kueue)
    }

    /// Changes how many CPUs [`QUEUE`] has to give.
    pub fn set_quota(&self, cpus: i64) -> Result<()> {
        apply(self.ctx.env().target(), &[cluster_queue("any", cpus)])
    }

    /// Its Workloads of a set.
    pub async fn workloads(&self, set: &str) -> Result<Vec<Value>> {
        let arguments = ["get", "workloads.kueue.x-k8s.io", "-o", "json"];
        let list: Value = serde_json::from_str(&self.ctx.kubectl(&arguments).await?)?;
        let items = list["items"].as_array().context("a list without items")?;
        let is_of_set = |of: &&Value| of["metadata"]["ownerReferences"][0]["name"] == set;
        Ok(items.iter().filter(is_of_set).cloned().collect())
    }

    /// Waits until a set has so many Workloads, and so many of them are admitted.
    pub async fn wait_for_admitted(&self, set: &str, all: usize, admitted: usize) -> Result<()> {
        let what = format!("{admitted} of {all} Workloads of {set} are admitted");
        wait_for(&what, async || {
            let workloads = self.workloads(set).await?;
            let count = workloads.iter().filter(|of| is_admitted(of)).count();
            Ok((workloads.len(), count) == (all, admitted))
        })
        .await
    }
}

/// Whether quota was reserved for a Workload and nothing else is waited for.
pub fn is_admitted(workload: &Value) -> bool {
    let conditions = workload["status"]["conditions"].as_array();
    conditions.is_some_and(|list| {
        list.iter()
            .any(|of| of["type"] == "Admitted" && of["status"] == "True")
    })
}

/// Writes what Kueue put into its Secret to where it looks for it, as a kubelet would. False if it has put nothing there yet.
fn mount(target: &Target, folder: &Path) -> Result<bool> {
    fs::create_dir_all(folder)?;
    for file in ["tls.key", "tls.crt"] {
        let template = format!(
            r#"go-template={{{{with .data}}}}{{{{index . "{file}" | base64decode}}}}{{{{end}}}}"#
        );
        let arguments = ["get", "secret", SECRET, "-n", NAMESPACE, "-o", &template];
        let text = target.kubectl(&arguments)?;
        if text.is_empty() {
            return Ok(false);
        }
        fs::write(folder.join(file), text)?;
    }
    Ok(true)
}

fn free_port() -> Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    Ok(listener.local_addr()?.port())
}

/// What differs from the configuration in its manifests: where it listens, and what this machine does not have.
fn configuration(certificates: &Path) -> Value {
    json!({
        "apiVersion": "config.kueue.x-k8s.io/v1beta2",
        "namespace": NAMESPACE,
        "webhook": {"certDir": certificates},
        "internalCertManagement": {
            "enable": true, "webhookServiceName": SERVICE, "webhookSecretName": SECRET,
        },
        "leaderElection": {"leaderElect": false},
        "clientConnection": {"qps": 50, "burst": 100},
        // Its aggregated API wants a port and certificates of its own.
        "featureGates": {"VisibilityOnDemand": false},
        "integrations": {"frameworks": [
            "pod", "deployment", "statefulset", "leaderworkerset.x-k8s.io/leaderworkerset",
        ]},
    })
}

/// Its own manifests, with webhooks that lead to this machine.
fn documents(target: &Target, port: u16) -> Result<Vec<Value>> {
    let folder = Tools::source_dir(Tool::Kueue)?.join("config/default");
    let folder = folder.display().to_string();
    let arguments = [
        "create",
        "--dry-run=client",
        "--validate=false",
        "--output=json",
        "--kustomize",
        &folder,
    ];
    let text = target.kubectl(&arguments)?;
    let mut documents = vec![service()];
    for document in Deserializer::from_str(&text).into_iter::<Value>() {
        let mut document = document?;
        if document["kind"]
            .as_str()
            .is_some_and(|kind| KINDS.contains(&kind))
        {
            lead_here(&mut document, port);
            documents.push(document);
        }
    }
    // Namespaces come before what is in them.
    documents.sort_by_key(|document| document["kind"] != "Namespace");
    Ok(documents)
}

/// The API server resolves names by itself, with this Service to this machine.
fn service() -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": SERVICE, "namespace": NAMESPACE},
        "spec": {"type": "ExternalName", "externalName": "127.0.0.1"},
    })
}

/// Sets the port of every webhook in a document.
fn lead_here(document: &mut Value, port: u16) {
    if let Some(conversion) = document.pointer_mut("/spec/conversion/webhook") {
        conversion["clientConfig"]["service"]["port"] = port.into();
    }
    let webhooks = document.get_mut("webhooks").and_then(Value::as_array_mut);
    for webhook in webhooks.into_iter().flatten() {
        webhook["clientConfig"]["service"]["port"] = port.into();
    }
}

/// Two queues, each with a cluster queue and a flavor of its own.
fn queues(namespace: &str, cpus: i64) -> Vec<Value> {
    let queue = |name: &str, cluster_queue: &str| {
        let metadata = json!({"name": name, "namespace": namespace});
        object(
            "LocalQueue",
            metadata,
            json!({"clusterQueue": cluster_queue}),
        )
    };
    let levels = json!([{"nodeLabel": "kubernetes.io/hostname"}]);
    let by_topology = json!({"nodeLabels": {"type": "kwok"}, "topologyName": "hosts"});
    vec![
        object("ResourceFlavor", json!({"name": "any"}), json!({})),
        cluster_queue("any", cpus),
        queue(QUEUE, "any"),
        object(
            "Topology",
            json!({"name": "hosts"}),
            json!({"levels": levels}),
        ),
        object("ResourceFlavor", json!({"name": "hosts"}), by_topology),
        cluster_queue("hosts", 100),
        queue(TOPOLOGY_QUEUE, "hosts"),
    ]
}

fn object(kind: &str, metadata: Value, spec: Value) -> Value {
    let version = "kueue.x-k8s.io/v1beta2";
    json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec})
}

/// The cluster queue of this flavor.
fn cluster_queue(flavor: &str, cpus: i64) -> Value {
    let resources = json!([
        {"name": "cpu", "nominalQuota": cpus},
        {"name": "memory", "nominalQuota": "100Gi"},
    ]);
    let group = json!({
        "coveredResources": ["cpu", "memory"],
        "flavors": [{"name": flavor, "resources": resources}],
    });
    let spec = json!({"namespaceSelector": {}, "resourceGroups": [group]});
    object("ClusterQueue", json!({"name": flavor}), spec)
}

fn apply(target: &Target, documents: &[Value]) -> Result<()> {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": documents});
    let arguments = ["apply", "--server-side", "--force-conflicts", "-f", "-"];
    target.kubectl_with(&arguments, &list.to_string())?;
    Ok(())
}
