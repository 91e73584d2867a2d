//! A test's place: a namespace on a cluster, watched.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures::{FutureExt, StreamExt};
use k8s_openapi::api::core::v1::{Namespace, Node};
use kube::api::{Api, DeleteParams, DynamicObject, Patch, PatchParams, PostParams};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Client, Config};
use lws_testenv::Certificates;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout_at;

use crate::{Kind, NamespaceState, Object, TestEnv};

/// How long a test waits for something. It takes seconds at most; the machine may be busy.
const LIMIT: Duration = Duration::from_secs(90);
/// A namespace is settled when nothing has changed for this time.
const QUIET: Duration = Duration::from_secs(2);
/// Taint of nodes that a test adds.
pub const RESERVED: &str = "e2e.lws/reserved";
/// Lines of the manager's log that are shown when a test fails.
const SHOWN_LINES: usize = 60;

/// Clusters of their own that run at a time. Mostly they wait, but each takes a part of the machine.
static TURNS: Semaphore = Semaphore::const_new(ALL_TURNS as usize);
const ALL_TURNS: u32 = 4;

/// A namespace on a cluster, with everything in it watched.
pub struct TestContext {
    client: Client,
    namespace: String,
    env: Arc<TestEnv>,
    state: Arc<Mutex<NamespaceState>>,
    changes: watch::Receiver<()>,
    nodes: Mutex<Vec<String>>,
    _watches: JoinSet<()>,
}

/// Runs a test in a namespace of the shared cluster.
pub async fn on_shared_cluster(test: impl AsyncFnOnce(&TestContext) -> Result<()>) -> Result<()> {
    let env = tokio::task::spawn_blocking(TestEnv::shared).await??;
    TestContext::run(env, any_namespace(), test).await
}

/// Metadata of a namespace whose name does not matter.
fn any_namespace() -> Value {
    json!({"generateName": "t-"})
}

/// Runs a test on a cluster that is started for it.
pub async fn on_own_cluster(
    name: &'static str,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    start_own_cluster(name, any_namespace(), Certificates::Folder, test).await
}

/// Runs a test on a cluster that is started for it, where certificates are to be kept in the Secret. No manager runs yet.
pub async fn on_new_installation(
    name: &'static str,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    start_own_cluster(name, any_namespace(), Certificates::Secret, test).await
}

/// Runs a test on a cluster that is started for it, in a namespace of this name.
pub async fn on_own_cluster_in(
    namespace: &str,
    name: &'static str,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    start_own_cluster(name, json!({"name": namespace}), Certificates::Folder, test).await
}

/// Runs a test that starts a cluster by itself, without manager and namespace, while no other cluster runs beside the shared one.
pub async fn run_exclusively(test: impl FnOnce() -> Result<()> + Send + 'static) -> Result<()> {
    let _turns = TURNS.acquire_many(ALL_TURNS).await?;
    tokio::task::spawn_blocking(test).await?
}

async fn start_own_cluster(
    name: &'static str,
    namespace: Value,
    certificates: Certificates,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    let _turn = TURNS.acquire().await?;
    let env = tokio::task::spawn_blocking(move || TestEnv::own(name, certificates)).await??;
    TestContext::run(Arc::new(env), namespace, test).await
}

impl TestContext {
    async fn run(
        env: Arc<TestEnv>,
        namespace: Value,
        test: impl AsyncFnOnce(&Self) -> Result<()>,
    ) -> Result<()> {
        let start = env.audit_log().position()?;
        let ctx = Self::start(env, namespace).await?;
        let outcome = AssertUnwindSafe(test(&ctx)).catch_unwind().await;
        if !matches!(outcome, Ok(Ok(()))) {
            println!("{}", ctx.describe());
        }
        let cleaned = ctx.clean_up().await;
        match outcome {
            Ok(outcome) => outcome.and(cleaned).and(ctx.env.check_rights(start)),
            Err(panic) => resume_unwind(panic),
        }
    }

    async fn start(env: Arc<TestEnv>, namespace: Value) -> Result<Self> {
        let client = client(env.target().kubeconfig()).await?;
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let namespace = serde_json::from_value(json!({"metadata": namespace}))?;
        let created = namespaces
            .create(&PostParams::default(), &namespace)
            .await?;
        let namespace = created.metadata.name.context("a namespace without name")?;
        let state = Arc::new(Mutex::new(NamespaceState::new()));
        let (sender, changes) = watch::channel(());
        let sender = Arc::new(sender);
        let (listed, mut lists) = mpsc::channel(Kind::ALL.len());
        let mut watches = JoinSet::new();
        for kind in Kind::served() {
            let api = Api::namespaced_with(client.clone(), &namespace, &kind.resource());
            let (state, sender, listed) = (state.clone(), sender.clone(), listed.clone());
            watches.spawn(observe(kind, api, state, sender, listed));
        }
        for _ in Kind::served() {
            lists.recv().await.context("a watch ended")?;
        }
        Ok(Self {
            client,
            namespace,
            env,
            state,
            changes,
            nodes: Mutex::default(),
            _watches: watches,
        })
    }

    /// The namespace goes in the background; nothing waits for it.
    async fn clean_up(&self) -> Result<()> {
        let now = DeleteParams::default();
        let nodes: Api<Node> = Api::all(self.client.clone());
        let names = std::mem::take(&mut *lock(&self.nodes));
        for name in names {
            nodes.delete(&name, &now).await?;
        }
        let namespaces: Api<Namespace> = Api::all(self.client.clone());
        if namespaces.get_opt(&self.namespace).await?.is_some() {
            namespaces.delete(&self.namespace, &now).await?;
        }
        Ok(())
    }

    /// The namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The cluster and its manager.
    pub fn env(&self) -> &TestEnv {
        &self.env
    }

    /// A client of the cluster.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// What is in the namespace now. Not to be held while waiting.
    pub fn state(&self) -> MutexGuard<'_, NamespaceState> {
        lock(&self.state)
    }

    /// Number of changes so far, as a mark for what comes after.
    pub fn mark(&self) -> usize {
        self.state().history().len()
    }

    /// Waits until a condition holds. It must cope with objects that are not there.
    pub async fn wait_for(
        &self,
        what: &str,
        condition: impl Fn(&NamespaceState) -> bool,
    ) -> Result<()> {
        self.wait_for_within(LIMIT, what, condition).await
    }

    /// As [`TestContext::wait_for`], with a limit of its own.
    pub async fn wait_for_within(
        &self,
        limit: Duration,
        what: &str,
        condition: impl Fn(&NamespaceState) -> bool,
    ) -> Result<()> {
        let deadline = tokio::time::Instant::now() + limit;
        let mut changes = self.changes.clone();
        loop {
            changes.borrow_and_update();
            if condition(&self.state()) {
                return Ok(());
            }
            if timeout_at(deadline, changes.changed()).await.is_err() {
                bail!("not within {limit:?}: {what}");
            }
        }
    }

    /// Waits until the set is available as it is written now.
    pub async fn wait_for_available(&self, set: &str) -> Result<()> {
        let what = format!("{set} is available");
        self.wait_for(&what, |state| state.is_available(set)).await
    }

    /// Waits until nothing has changed for a while, counted from now on.
    pub async fn wait_for_steady_state(&self) -> Result<()> {
        self.wait_for_idle(QUIET).await
    }

    /// Waits until nothing has changed for a time, counted from now on.
    pub async fn wait_for_idle(&self, quiet: Duration) -> Result<()> {
        let start = Instant::now();
        loop {
            let since = self.state().last_change().max(start);
            let left = quiet.saturating_sub(since.elapsed());
            if left.is_zero() {
                return Ok(());
            }
            if start.elapsed() > LIMIT {
                bail!("the namespace does not settle");
            }
            tokio::time::sleep(left).await;
        }
    }

    /// Lets time pass in which something must not happen, or does happen.
    pub async fn sleep(&self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    /// Adds a node to the cluster until the test ends. Only pods that tolerate [`RESERVED`] are scheduled to it, so that
    /// no other test loses pods with the node.
    pub async fn add_node(&self, name: &str, labels: Value) -> Result<()> {
        self.add_node_with(name, labels, json!({})).await
    }

    /// As [`TestContext::add_node`], with more to give than CPU, memory and pods.
    pub async fn add_node_with(&self, name: &str, labels: Value, more: Value) -> Result<()> {
        let mut resources = json!({"cpu": "1000", "memory": "1Ti", "pods": "1000"});
        for (resource, amount) in more.as_object().into_iter().flatten() {
            resources[resource] = amount.clone();
        }
        let node = json!({
            "metadata": {"name": name, "labels": labels},
            "spec": {"taints": [{"key": RESERVED, "effect": "NoSchedule"}]},
            "status": {"capacity": resources, "allocatable": resources},
        });
        let nodes: Api<Node> = Api::all(self.client());
        lock(&self.nodes).push(name.to_owned());
        nodes
            .create(&PostParams::default(), &serde_json::from_value(node)?)
            .await?;
        Ok(())
    }

    /// Changes what a node has to give of a resource.
    pub async fn resize_node(&self, name: &str, resource: &str, amount: &str) -> Result<()> {
        let amounts = json!({resource: amount});
        let patch = json!({"status": {"capacity": amounts, "allocatable": amounts}});
        let nodes: Api<Node> = Api::all(self.client());
        nodes
            .patch_status(name, &PatchParams::default(), &Patch::Merge(patch))
            .await?;
        Ok(())
    }

    /// Runs kubectl in the namespace.
    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        let words = [&["-n", self.namespace()], arguments].concat();
        let words: Vec<String> = words.into_iter().map(str::to_owned).collect();
        let target = self.env.target().clone();
        Ok(tokio::task::spawn_blocking(move || target.kubectl(&words)).await??)
    }

    /// Lines of the manager's log that name the namespace.
    pub fn manager_log(&self) -> Vec<String> {
        let log = self.env.manager_log();
        let lines = log.lines().filter(|line| line.contains(&self.namespace));
        lines.map(str::to_owned).collect()
    }

    fn describe(&self) -> String {
        let log = self.manager_log();
        let skipped = log.len().saturating_sub(SHOWN_LINES);
        let mut text = format!("namespace {}\n{}", self.namespace, self.state().describe());
        text.push_str("log of the manager:\n");
        for line in log.iter().skip(skipped) {
            text.push_str(&format!("  {line}\n"));
        }
        text
    }
}

/// Waits until something holds that no watch tells of.
///
/// # Errors
/// It does not hold in time, or cannot be found out.
pub async fn wait_for(what: &str, mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let waited = async {
        while !holds().await? {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    };
    tokio::time::timeout(LIMIT, waited)
        .await
        .with_context(|| format!("not in time: {what}"))?
}

/// The world stays usable when a condition panics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn client(kubeconfig: &std::path::Path) -> Result<Client> {
    let kubeconfig = Kubeconfig::read_from(kubeconfig)?;
    let options = KubeConfigOptions::default();
    let config = Config::from_custom_kubeconfig(kubeconfig, &options).await?;
    Ok(Client::try_from(config)?)
}

/// Keeps the objects of a kind in the world up to date.
async fn observe(
    kind: Kind,
    api: Api<DynamicObject>,
    state: Arc<Mutex<NamespaceState>>,
    changes: Arc<watch::Sender<()>>,
    listed: mpsc::Sender<()>,
) {
    let mut stream = pin!(watcher(api, watcher::Config::default()).default_backoff());
    let mut present = BTreeSet::new();
    while let Some(event) = stream.next().await {
        match event {
            Ok(watcher::Event::Init) => present.clear(),
            Ok(watcher::Event::InitApply(object)) => {
                let object = plain(kind, &object);
                present.insert(object.name().to_owned());
                lock(&state).apply(kind, object);
            }
            Ok(watcher::Event::InitDone) => {
                let mut state = lock(&state);
                let names = state.names(kind).into_iter().map(str::to_owned);
                let gone: Vec<String> = names.filter(|name| !present.contains(name)).collect();
                for name in gone {
                    state.delete(kind, &name);
                }
                // Only the first list is waited for.
                let _ = listed.try_send(());
            }
            Ok(watcher::Event::Apply(object)) => lock(&state).apply(kind, plain(kind, &object)),
            Ok(watcher::Event::Delete(object)) => {
                lock(&state).delete(kind, &object.metadata.name.unwrap_or_default());
            }
            Err(error) => println!("watch of {kind:?}: {error}"),
        }
        changes.send_replace(());
    }
}

/// The object without its managed fields, which no test looks at here.
fn plain(kind: Kind, object: &DynamicObject) -> Object {
    let mut value = serde_json::to_value(object).unwrap_or_default();
    if let Some(metadata) = value["metadata"].as_object_mut() {
        metadata.remove("managedFields");
    }
    let resource = kind.resource();
    value["apiVersion"] = resource.api_version.into();
    value["kind"] = resource.kind.into();
    Object::new(value)
}
