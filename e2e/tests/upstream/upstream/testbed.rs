//! A cluster in which either controller is installed with its own chart or manifests.
//!
//! The nodes are fake, so the testbed runs the manager itself, with the ConfigMap, the certificate
//! Secret and the permissions that are installed. The API server reaches every Service through a
//! proxy that connects to that manager, so the webhook configurations need no change.

use std::fs;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Client;
use kube::api::{Api, DynamicObject, ListParams, PartialObjectMeta, PostParams};
use kube::runtime::{WatchStreamExt, watcher};
use lws_e2e::fixtures::guides::Shell;
use lws_e2e::{Kind, Object, build_manager, build_plugin, client_config, wait_for};
use lws_testenv::{
    Cluster, Component, Installation, Manager, ManagerOptions, Options, TemporaryCluster, TestEnv,
    Tools, name_in_checkout,
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpStream, UnixListener, UnixStream};
use tokio::task::JoinSet;

use super::release::Release;

const NAMESPACE: &str = "lws-system";
const LEASE: &str = "b8b2488c.x-k8s.io";
/// The cluster has settled once no set, StatefulSet or pod has changed for this long.
const IDLE_PERIOD: Duration = Duration::from_secs(6);
const SETTLE_TIMEOUT: Duration = Duration::from_secs(900);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Controller {
    Upstream,
    Lws,
}

pub struct Testbed {
    pub release: Release,
    pub shell: Shell,
    pub client: Client,
    manager: Option<Manager>,
    installation: Installation,
    last_change: Arc<Mutex<Instant>>,
    tasks: JoinSet<()>,
    pub cluster: TemporaryCluster,
    scratch: TempDir,
}

impl Testbed {
    /// Starts a cluster without a controller. The shell has upstream's files in `upstream`.
    pub async fn start(name: &str, release: &Release) -> Result<Self> {
        let scratch = tempfile::tempdir()?;
        let listener = UnixListener::bind(scratch.path().join("proxy"))?;
        let mut options = Options::new(&name_in_checkout(name));
        options.kubernetes = Tools::version_under_test()?;
        options.nodes = 12;
        let flags = vec![egress_flag(scratch.path())?];
        options.flags.insert(Component::ApiServer, flags);
        let cluster = Cluster::temporary(&options)?;
        let installation = Installation::unmanaged(&cluster)?;
        let mut tasks = JoinSet::new();
        tasks.spawn(proxy(listener, installation.webhook_port()));

        let shell = Shell::new(&cluster).await?;
        for (link, original) in [
            ("bin/kubectl-lws", build_plugin()?),
            ("release", release.dir.clone()),
        ] {
            std::os::unix::fs::symlink(original, shell.dir().join(link))?;
        }
        let copy = "mkdir upstream; cp -R release/{lws,manifests.yaml} upstream";
        shell.run(copy).await?;
        Ok(Self {
            release: release.clone(),
            shell,
            client: Client::try_from(client_config(cluster.kubeconfig()).await?)?,
            manager: None,
            installation,
            last_change: Arc::new(Mutex::new(Instant::now())),
            tasks,
            cluster,
            scratch,
        })
    }

    /// Runs the script that installs a controller for the first time, and starts its manager.
    pub async fn install(&mut self, controller: Controller, script: &str) -> Result<()> {
        self.shell.run(script).await?;
        self.start_manager(controller).await?;
        for kind in [
            Kind::Lws,
            Kind::DisaggregatedSet,
            Kind::StatefulSet,
            Kind::Pod,
        ] {
            let api = Api::all_with(self.client.clone(), &kind.resource());
            self.tasks
                .spawn(note_changes(api, self.last_change.clone()));
        }
        Ok(())
    }

    pub fn stop_manager(&mut self) -> Result<()> {
        self.manager.take().map_or(Ok(()), Manager::terminate)
    }

    /// Replaces the running manager, and waits until the new one leads and serves the webhooks.
    pub async fn start_manager(&mut self, controller: Controller) -> Result<()> {
        self.stop_manager()?;
        let previous_leader = self.leader().await?;
        let certificates = tempfile::tempdir_in(self.scratch.path())?.keep();
        let mut options = self.manager_options(controller)?;
        options.config = self.installed_config().await?;
        options.config["webhook"] = json!({"certDir": certificates});
        let manager = Manager::start(&self.installation, &options)?;
        let description = format!("the manager runs (log: {})", manager.log().display());
        wait_for(&description, async || {
            manager.check_running()?;
            self.mount_secret(&certificates).await?;
            let leader = self.leader().await?;
            let is_leading = !leader.is_empty() && leader != previous_leader;
            Ok(is_leading && manager.is_ready() && self.installation.check_webhooks().is_ok())
        })
        .await?;
        self.manager = Some(manager);
        Ok(())
    }

    fn manager_options(&self, controller: Controller) -> Result<ManagerOptions> {
        let mut options = ManagerOptions::new(&match controller {
            Controller::Upstream => self.release.dir.join("manager"),
            Controller::Lws => build_manager()?,
        });
        options.name = format!("{controller:?}-manager").to_lowercase();
        Ok(options)
    }

    /// Returns the cluster for the fixtures of the other suites. `controller` must be running.
    pub fn env(&self, controller: Controller) -> Result<TestEnv> {
        let (cluster, manager) = (
            Cluster::clone(&self.cluster),
            self.manager_options(controller)?,
        );
        Ok(TestEnv::unmanaged(
            cluster,
            self.installation.clone(),
            manager,
        ))
    }

    /// Returns the installed configuration, without the addresses that the testbed chooses.
    async fn installed_config(&self) -> Result<Value> {
        let maps: Api<ConfigMap> = Api::namespaced(self.client.clone(), NAMESPACE);
        let files = maps
            .get("lws-manager-config")
            .await?
            .data
            .unwrap_or_default();
        let file = files.get("controller_manager_config.yaml");
        let mut config: serde_json::Map<_, _> = serde_saphyr::from_str(file.context("no file")?)?;
        config.retain(|key, _| key != "health" && key != "metrics");
        Ok(config.into())
    }

    /// Copies the certificate Secret into a directory, as a kubelet would.
    async fn mount_secret(&self, dir: &Path) -> Result<()> {
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), NAMESPACE);
        let secret = secrets.get("lws-webhook-server-cert").await?;
        for (name, content) in secret.data.unwrap_or_default() {
            if !fs::read(dir.join(&name)).is_ok_and(|mounted| mounted == content.0) {
                fs::write(dir.join(name), content.0)?;
            }
        }
        Ok(())
    }

    async fn leader(&self) -> Result<String> {
        let leases: Api<Lease> = Api::namespaced(self.client.clone(), NAMESPACE);
        let lease = leases.get_opt(LEASE).await?;
        Ok(lease
            .and_then(|it| it.spec?.holder_identity)
            .unwrap_or_default())
    }

    /// Waits for at least [`IDLE_PERIOD`], until nothing has changed for that long.
    pub async fn settle(&self) -> Result<()> {
        let start = Instant::now();
        loop {
            let since = start.max(*self.last_change.lock());
            let remaining = IDLE_PERIOD.saturating_sub(since.elapsed());
            if remaining.is_zero() {
                return self.manager.as_ref().map_or(Ok(()), Manager::check_running);
            }
            ensure!(
                start.elapsed() < SETTLE_TIMEOUT,
                "the cluster keeps changing"
            );
            tokio::time::sleep(remaining).await;
        }
    }

    /// Lists the objects of a kind in all namespaces of the test's sets.
    pub async fn list(&self, kind: Kind) -> Result<Vec<Object>> {
        let api: Api<DynamicObject> = Api::all_with(self.client.clone(), &kind.resource());
        let others =
            ["default", "kube-system", NAMESPACE].map(|it| format!("metadata.namespace!={it}"));
        let objects = api
            .list(&ListParams::default().fields(&others.join(",")))
            .await?;
        Ok(objects
            .into_iter()
            .map(|it| Object::from(json!(it)))
            .collect())
    }

    /// Returns a client for the kind and the namespace of a set.
    pub fn api_for(&self, set: &Value) -> Api<DynamicObject> {
        let kind = match set["kind"].as_str() {
            Some("LeaderWorkerSet") => Kind::Lws,
            _ => Kind::DisaggregatedSet,
        };
        kind.api(self.client.clone(), namespace_of(set))
    }

    /// Creates a namespace for each set, and volumes that their claims can bind.
    pub fn prepare_for(&self, sets: &[Value]) -> Result<()> {
        let mut objects = Vec::new();
        for set in sets {
            let name = namespace_of(set);
            objects
                .push(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}));
            let claims = set.to_string().matches("volumeClaimTemplates").count();
            objects.extend((0..8 * claims).map(|index| volume(&format!("{name}-{index}"))));
        }
        self.cluster.create(&objects)
    }

    /// Creates a set. Returns the API server's error if it denies the set.
    pub async fn create(&self, set: &Value) -> kube::Result<DynamicObject> {
        let object = serde_json::from_value(set.clone()).map_err(kube::Error::SerdeError)?;
        self.api_for(set)
            .create(&PostParams::default(), &object)
            .await
    }
}

pub fn namespace_of(object: &Value) -> &str {
    object["metadata"]["namespace"].as_str().unwrap_or_default()
}

fn volume(name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "10Gi"},
            "hostPath": {"path": "/unused"},
        },
    })
}

/// Writes the configuration that sends the API server's requests for Services to the socket `proxy`
/// in `dir`, and returns its flag.
fn egress_flag(dir: &Path) -> Result<String> {
    let transport = json!({"uds": {"udsName": dir.join("proxy")}});
    let config = json!({
        "apiVersion": "apiserver.k8s.io/v1beta1",
        "kind": "EgressSelectorConfiguration",
        "egressSelections": [{
            "name": "cluster",
            "connection": {"proxyProtocol": "HTTPConnect", "transport": transport},
        }],
    });
    let path = dir.join("egress.json");
    fs::write(&path, config.to_string())?;
    Ok(format!("--egress-selector-config-file={}", path.display()))
}

/// Answers each HTTP CONNECT request with a tunnel to `port` on loopback, whatever its address.
async fn proxy(listener: UnixListener, port: u16) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(tunnel(stream, port));
    }
}

async fn tunnel(stream: UnixStream, port: u16) -> std::io::Result<()> {
    let mut client = BufReader::new(stream);
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") && client.read_line(&mut request).await? > 0 {}
    let mut manager = TcpStream::connect(("127.0.0.1", port)).await?;
    manager.set_nodelay(true)?;
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    copy_bidirectional(&mut client, &mut manager)
        .await
        .map(drop)
}

async fn note_changes(
    api: Api<PartialObjectMeta<DynamicObject>>,
    last_change: Arc<Mutex<Instant>>,
) {
    let mut events = pin!(watcher(api, watcher::Config::default()).default_backoff());
    while events.next().await.is_some() {
        *last_change.lock() = Instant::now();
    }
}
