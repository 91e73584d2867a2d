//! Sets up a namespace for a test, watches it and waits for conditions in it.

mod golden;
pub(crate) mod gpus;
pub(crate) mod health;
mod helm;
mod kubelet;
mod plugin;
mod writes;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use futures::{FutureExt, StreamExt, stream};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::{Namespace, Node, ServiceAccount};
use kube::Client;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::runtime::{WatchStreamExt, watcher};
use lws_testenv::{Certificates, Component, Kubernetes, MANAGER_USER, Options, TestEnv};
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout_at;

use self::gpus::{GpuSource, POOL};
pub use self::plugin::CommandOutput;
pub use self::writes::Denial;
use crate::cluster::{self, client_config};
use crate::object::{Kind, Object};
use crate::state::NamespaceState;

/// The default timeout of waits. It is generous, because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(90);
/// A namespace is in steady state once nothing has changed for this long.
const IDLE_PERIOD: Duration = Duration::from_secs(2);
/// The taint key of nodes that a test adds.
pub const RESERVED_TAINT: &str = "e2e.lws/reserved";
/// The number of manager log lines that a failed test prints.
const MAX_LOG_LINES: usize = 60;

/// The bound on dedicated clusters that run concurrently. With four on two cores, an API server can
/// take so long that the eviction webhook times out.
static CLUSTER_PERMITS: Semaphore = Semaphore::const_new(MAX_CLUSTERS as usize);
const MAX_CLUSTERS: u32 = 2;

/// A test's namespace, its observed state and the operations on it.
pub struct TestContext {
    client: Client,
    namespace: String,
    env: Arc<TestEnv>,
    state: Arc<Mutex<NamespaceState>>,
    changes: watch::Receiver<()>,
    nodes: Mutex<Vec<String>>,
    gpu_source: Mutex<GpuSource>,
    _watches: JoinSet<()>,
}

/// Runs a test in a namespace of the shared cluster.
pub async fn on_shared_cluster(test: impl AsyncFnOnce(&TestContext) -> Result<()>) -> Result<()> {
    let env = tokio::task::spawn_blocking(cluster::shared).await??;
    TestContext::run(env, generated_namespace(), test).await
}

/// Runs a test in a namespace of a cluster that the caller has set up.
pub async fn on_cluster(
    env: TestEnv,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    TestContext::run(Arc::new(env), generated_namespace(), test).await
}

fn generated_namespace() -> Value {
    json!({"generateName": "t-"})
}

/// Runs a test on a dedicated cluster with a running manager.
pub async fn on_own_cluster(
    name: &'static str,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    start_own_cluster(
        name,
        generated_namespace(),
        Certificates::Files,
        |_| {},
        test,
    )
    .await
}

/// Runs a test on a dedicated cluster with an empty certificate Secret and no manager.
pub async fn on_new_installation(
    name: &'static str,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    start_own_cluster(
        name,
        generated_namespace(),
        Certificates::Secret,
        |_| {},
        test,
    )
    .await
}

/// Runs a test like [`on_own_cluster`], in a namespace with the given name.
pub async fn on_own_cluster_in(
    namespace: &str,
    name: &'static str,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    let metadata = json!({"name": namespace});
    start_own_cluster(name, metadata, Certificates::Files, |_| {}, test).await
}

/// Runs a test like [`on_own_cluster`], with additional flags for the cluster's components.
pub async fn on_own_cluster_with(
    name: &'static str,
    flags: &'static [(Component, &'static str)],
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    let metadata = generated_namespace();
    let configure = move |options: &mut Options| {
        for &(component, flag) in flags {
            let flags = options.flags.entry(component).or_default();
            flags.push(flag.to_owned());
        }
    };
    start_own_cluster(name, metadata, Certificates::Files, configure, test).await
}

/// Runs a test like [`on_own_cluster`], on a cluster that starts with `version` whichever version
/// is under test, and that the test can [upgrade](lws_testenv::Cluster::upgrade).
pub async fn on_upgradable_cluster(
    name: &'static str,
    version: Kubernetes,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    let metadata = generated_namespace();
    let configure = move |options: &mut Options| {
        options.kubernetes = version;
        options.upgradable = true;
    };
    start_own_cluster(name, metadata, Certificates::Files, configure, test).await
}

/// Runs a blocking test that starts its own cluster, while no other dedicated cluster is running.
pub async fn run_exclusively(test: impl FnOnce() -> Result<()> + Send + 'static) -> Result<()> {
    let _permits = CLUSTER_PERMITS.acquire_many(MAX_CLUSTERS).await?;
    tokio::task::spawn_blocking(test).await?
}

async fn start_own_cluster(
    name: &'static str,
    namespace: Value,
    certificates: Certificates,
    configure: impl FnOnce(&mut Options) + Send + 'static,
    test: impl AsyncFnOnce(&TestContext) -> Result<()>,
) -> Result<()> {
    let _permit = CLUSTER_PERMITS.acquire().await?;
    let start = move || cluster::dedicated(name, certificates, configure);
    let env = tokio::task::spawn_blocking(start).await??;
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
        // The cause comes first, because CI may truncate the output. A panic has printed its own.
        if let Ok(Err(error)) = &outcome {
            println!("error: {error:#}");
        }
        if !matches!(outcome, Ok(Ok(()))) {
            println!("{}", ctx.describe().await);
        }
        let cleaned = ctx.clean_up().await;
        match outcome {
            Ok(outcome) => outcome.and(cleaned).and(ctx.env.check_rbac(start)),
            Err(panic) => resume_unwind(panic),
        }
    }

    async fn start(env: Arc<TestEnv>, namespace: Value) -> Result<Self> {
        let client = Client::try_from(client_config(env.target().kubeconfig()).await?)?;
        let namespaces: Api<Namespace> = Api::all(client.clone());
        let namespace = serde_json::from_value(json!({"metadata": namespace}))?;
        let created = namespaces
            .create(&PostParams::default(), &namespace)
            .await?;
        let namespace = created.metadata.name.context("the namespace has no name")?;
        let state = Arc::new(Mutex::new(NamespaceState::default()));
        let (sender, changes) = watch::channel(());
        let sender = Arc::new(sender);
        let (listed, mut lists) = mpsc::channel(Kind::served(&env).count());
        let mut watches = JoinSet::new();
        for kind in Kind::served(&env) {
            let api = kind.api(client.clone(), &namespace);
            let (state, sender, listed) = (state.clone(), sender.clone(), listed.clone());
            watches.spawn(observe(kind, api, state, sender, listed));
        }
        for _ in Kind::served(&env) {
            lists.recv().await.context("a watch stopped")?;
        }
        // The API server rejects pods until their ServiceAccount exists.
        let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), &namespace);
        wait_for("the default ServiceAccount exists", async || {
            Ok(accounts.get_opt("default").await?.is_some())
        })
        .await?;
        Ok(Self {
            client,
            namespace,
            env,
            state,
            changes,
            nodes: Mutex::default(),
            gpu_source: Mutex::default(),
            _watches: watches,
        })
    }

    /// Deletes the test's nodes and namespace without waiting for their removal.
    async fn clean_up(&self) -> Result<()> {
        let params = DeleteParams::default();
        let nodes: Api<Node> = Api::all(self.client.clone());
        let names = std::mem::take(&mut *self.nodes.lock());
        for name in names {
            // The test may have deleted the Node itself.
            if nodes.get_opt(&name).await?.is_some() {
                nodes.delete(&name, &params).await?;
            }
        }
        let namespaces: Api<Namespace> = Api::all(self.client.clone());
        if namespaces.get_opt(&self.namespace).await?.is_some() {
            namespaces.delete(&self.namespace, &params).await?;
        }
        Ok(())
    }

    /// Runs a test in another namespace of the same cluster.
    pub async fn in_new_namespace(
        &self,
        test: impl AsyncFnOnce(&Self) -> Result<()>,
    ) -> Result<()> {
        Box::pin(Self::run(self.env.clone(), generated_namespace(), test)).await
    }

    /// Runs a test like [`TestContext::in_new_namespace`], in a namespace with the given name.
    pub async fn in_namespace(
        &self,
        name: &str,
        test: impl AsyncFnOnce(&Self) -> Result<()>,
    ) -> Result<()> {
        Box::pin(Self::run(self.env.clone(), json!({"name": name}), test)).await
    }

    /// Runs a scenario for each case in a namespace of its own, `at_once` at a time. An error does
    /// not stop the other cases.
    pub async fn for_every_case<Case: Copy + Debug>(
        &self,
        at_once: usize,
        cases: impl IntoIterator<Item = Case>,
        scenario: impl AsyncFn(&Self, Case) -> Result<()>,
    ) -> Result<()> {
        let scenario = &scenario;
        let runs = stream::iter(cases).map(|case| {
            self.in_new_namespace(async move |ctx| {
                let name = format!("{case:?} in {}", ctx.namespace);
                println!("running {name}");
                scenario(ctx, case).await.context(name)
            })
        });
        let outcomes: Vec<_> = runs.buffer_unordered(at_once).collect().await;
        let errors = outcomes.into_iter().filter_map(Result::err);
        let errors: Vec<_> = errors.map(|error| format!("{error:#}")).collect();
        ensure!(errors.is_empty(), "failed cases:\n{}", errors.join("\n"));
        Ok(())
    }

    /// Returns the name of the namespace.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Returns the cluster and its manager.
    pub fn env(&self) -> &TestEnv {
        &self.env
    }

    /// Sends a SubjectAccessReview for the manager with these `resourceAttributes`.
    pub async fn manager_is_allowed(&self, attributes: Value) -> Result<bool> {
        let review = json!({"spec": {"user": MANAGER_USER, "resourceAttributes": attributes}});
        let reviews: Api<SubjectAccessReview> = Api::all(self.client());
        let review = reviews
            .create(&PostParams::default(), &serde_json::from_value(review)?)
            .await?;
        Ok(review.status.context("the review has no status")?.allowed)
    }

    /// Returns a client with administrator permissions.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Locks the observed state. Holding the guard across an `await` blocks the watches.
    pub fn state(&self) -> MutexGuard<'_, NamespaceState> {
        self.state.lock()
    }

    /// Returns the number of changes observed so far. Pass it as `since` to a query of
    /// [`NamespaceState`] to consider only later changes.
    pub fn history_position(&self) -> usize {
        self.state().history().len()
    }

    /// Waits until `condition` holds. The condition must handle objects that do not exist yet.
    pub async fn wait_for(
        &self,
        description: &str,
        condition: impl Fn(&NamespaceState) -> bool,
    ) -> Result<()> {
        self.wait_for_within(TIMEOUT, description, condition).await
    }

    /// Waits like [`TestContext::wait_for`], with a custom timeout.
    pub async fn wait_for_within(
        &self,
        timeout: Duration,
        description: &str,
        condition: impl Fn(&NamespaceState) -> bool,
    ) -> Result<()> {
        let deadline = tokio::time::Instant::now() + timeout;
        let mut changes = self.changes.clone();
        loop {
            changes.borrow_and_update();
            if condition(&self.state()) {
                return Ok(());
            }
            if timeout_at(deadline, changes.changed()).await.is_err() {
                bail!("timed out after {timeout:?} waiting until {description}");
            }
        }
    }

    /// Waits until the current generation of a LeaderWorkerSet is fully available.
    pub async fn wait_for_available(&self, name: &str) -> Result<()> {
        let description = format!("{name} is available");
        self.wait_for(&description, |state| state.is_available(name))
            .await?;
        self.sync_watches().await
    }

    /// Waits until the current generation of a DisaggregatedSet is fully available.
    pub async fn wait_for_ds_available(&self, name: &str) -> Result<()> {
        let description = format!("all roles of {name} are available");
        self.wait_for(&description, |state| state.is_ds_available(name))
            .await?;
        self.sync_watches().await
    }

    /// Waits until a DisaggregatedSet is available and a role has exactly `groups` ready groups.
    pub async fn wait_for_role(&self, ds: &str, role: &str, groups: i64) -> Result<()> {
        self.wait_for(&format!("{role} has {groups} groups"), |state| {
            state.is_ds_available(ds) && state.is_role_ready(ds, role, groups)
        })
        .await
    }

    /// Waits until an object exists.
    pub async fn wait_for_object(&self, kind: Kind, name: &str) -> Result<()> {
        let holds = |state: &NamespaceState| state.has(kind, name);
        self.wait_for(&format!("{kind:?} {name} exists"), holds)
            .await
    }

    /// Waits until an object no longer exists.
    pub async fn wait_for_removal(&self, kind: Kind, name: &str) -> Result<()> {
        let holds = |state: &NamespaceState| !state.has(kind, name);
        self.wait_for(&format!("{kind:?} {name} is removed"), holds)
            .await
    }

    /// Waits until a LeaderWorkerSet has exactly `count` pods.
    pub async fn wait_for_pods(&self, lws: &str, count: usize) -> Result<()> {
        let holds = |state: &NamespaceState| state.pods_of(lws).count() == count;
        self.wait_for(&format!("{lws} has {count} pods"), holds)
            .await
    }

    /// Waits until the status of a LeaderWorkerSet reports exactly `count` ready groups.
    pub async fn wait_for_ready_groups(&self, lws: &str, count: i64) -> Result<()> {
        let holds =
            |state: &NamespaceState| state.lws(lws).int_at("/status/readyReplicas") == count;
        self.wait_for(&format!("{lws} has {count} ready groups"), holds)
            .await
    }

    /// Waits until a condition of a LeaderWorkerSet is True.
    pub async fn wait_for_condition(&self, lws: &str, condition: &str) -> Result<()> {
        let holds = |state: &NamespaceState| state.lws(lws).is(condition);
        self.wait_for(&format!("{lws} is {condition}"), holds).await
    }

    /// Waits until an event has this type and reason, and a message containing `text`.
    pub async fn wait_for_event(&self, event_type: &str, reason: &str, text: &str) -> Result<()> {
        let holds = |state: &NamespaceState| state.has_event(event_type, reason, text);
        self.wait_for(&format!("a {reason} event contains {text:?}"), holds)
            .await
    }

    /// Waits until every pod of a group has another UID than in `old`, which is keyed by name.
    pub async fn wait_for_replacement(
        &self,
        lws: &str,
        group: i64,
        old: &BTreeMap<String, String>,
    ) -> Result<()> {
        let holds = |state: &NamespaceState| state.is_replaced(lws, group, old);
        self.wait_for(&format!("group {group} of {lws} is replaced"), holds)
            .await
    }

    /// Waits until all earlier changes to LeaderWorkerSets, StatefulSets, pods and revisions are
    /// observed. Each kind has its own watch, so a status can arrive before the pods it describes.
    pub async fn sync_watches(&self) -> Result<()> {
        let kinds = [Kind::Lws, Kind::StatefulSet, Kind::Pod, Kind::Revision];
        try_join_all(kinds.map(|kind| self.sync_watch(kind))).await?;
        Ok(())
    }

    async fn sync_watch(&self, kind: Kind) -> Result<()> {
        let list = self.api(kind).list_metadata(&ListParams::default()).await?;
        let list_version: u64 = list.metadata.resource_version.unwrap_or_default().parse()?;
        let mut versions: BTreeSet<u64> = BTreeSet::new();
        for item in list.items {
            versions.insert(item.metadata.resource_version.unwrap_or_default().parse()?);
        }
        self.wait_for(&format!("the watch of {kind:?} catches up"), |state| {
            let has_newest = versions.last().is_none_or(|newest| {
                let mut changes = state.history().iter().rev();
                changes.any(|change| change.kind == kind && change.object.version() >= *newest)
            });
            // An object that is older than the list and absent from it has been deleted.
            let mut observed = state.all(kind).map(Object::version);
            has_newest
                && observed.all(|version| version > list_version || versions.contains(&version))
        })
        .await
    }

    /// Waits until no object other than an Event has changed for 2 seconds.
    pub async fn wait_for_steady_state(&self) -> Result<()> {
        self.wait_for_idle(IDLE_PERIOD).await
    }

    /// Waits for at least `period`, until no object other than an Event has changed for that long.
    pub async fn wait_for_idle(&self, period: Duration) -> Result<()> {
        let start = Instant::now();
        loop {
            let since = self.state().last_change().unwrap_or(start).max(start);
            let remaining = period.saturating_sub(since.elapsed());
            if remaining.is_zero() {
                return Ok(());
            }
            if start.elapsed() > TIMEOUT {
                bail!("the namespace is still changing after {TIMEOUT:?}");
            }
            tokio::time::sleep(remaining).await;
        }
    }

    /// Adds a node for the duration of the test. [`RESERVED_TAINT`] keeps the pods of other tests
    /// off it. KWOK (the fake kubelet) manages the node if `labels` include `type: kwok`.
    pub async fn add_node(&self, name: &str, labels: Value) -> Result<()> {
        self.add_node_with(name, labels, json!({})).await
    }

    /// Adds a node like [`TestContext::add_node`], with additional allocatable resources.
    pub async fn add_node_with(
        &self,
        name: &str,
        labels: Value,
        extended_resources: Value,
    ) -> Result<()> {
        let mut resources = json!({"cpu": "1000", "memory": "1Ti", "pods": "1000"});
        json_patch::merge(&mut resources, &extended_resources);
        let node = json!({
            "metadata": {"name": name, "labels": labels},
            "spec": {"taints": [{"key": RESERVED_TAINT, "effect": "NoSchedule"}]},
            "status": {"capacity": resources, "allocatable": resources},
        });
        let nodes: Api<Node> = Api::all(self.client());
        self.nodes.lock().push(name.to_owned());
        nodes
            .create(&PostParams::default(), &serde_json::from_value(node)?)
            .await?;
        Ok(())
    }

    /// Sets a node's capacity for one resource.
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
        let arguments = [&["-n", self.namespace()], arguments].concat();
        let arguments: Vec<String> = arguments.into_iter().map(str::to_owned).collect();
        let target = self.env.target().clone();
        tokio::task::spawn_blocking(move || target.kubectl(&arguments)).await?
    }

    /// Runs kubectl in the namespace, with arguments that are separated by spaces.
    pub async fn kubectl_line(&self, line: &str) -> Result<String> {
        self.kubectl(&Vec::from_iter(line.split(' '))).await
    }

    /// Sets the field at a JSON pointer with kubectl. `object` has the form `resource/name`.
    pub async fn set_field(&self, object: &str, path: &str, value: Value) -> Result<()> {
        let patch = json!([{"op": "add", "path": path, "value": value}]).to_string();
        let arguments = ["patch", object, "--type=json", "-p", &patch];
        self.kubectl(&arguments).await.map(drop)
    }

    /// Stops the manager gracefully and starts a new one.
    pub fn restart_manager(&self) -> Result<()> {
        self.env.terminate_manager()?;
        self.env.start_manager()?;
        Ok(())
    }

    /// Returns the lines of the manager's log that mention the namespace.
    pub fn manager_log(&self) -> Vec<String> {
        let log = self.env.manager_log();
        let lines = log.lines().filter(|line| line.contains(&self.namespace));
        lines.map(str::to_owned).collect()
    }

    async fn describe(&self) -> String {
        let log = self.manager_log();
        let skipped = log.len().saturating_sub(MAX_LOG_LINES);
        let mut text = format!("namespace {}\n{}", self.namespace, self.state().describe());
        let columns = "NODE:metadata.name,ALLOCATABLE:status.allocatable,TAINTS:spec.taints[*].key";
        let nodes = format!(
            "nodes -l{POOL}={} -ocustom-columns={columns}",
            self.namespace
        );
        for unwatched in ["resourcequotas,replicasets", &nodes] {
            // The test may have stopped the API server.
            let command = format!("get {unwatched} --request-timeout=5s");
            text.push_str(&self.kubectl_line(&command).await.unwrap_or_default());
        }
        text.push_str("manager log:\n");
        for line in log.iter().skip(skipped) {
            text.push_str(&format!("  {line}\n"));
        }
        text
    }
}

/// Polls a condition that does not depend on watched objects. Fails after 90 seconds.
pub async fn wait_for(
    description: &str,
    mut condition: impl AsyncFnMut() -> Result<bool>,
) -> Result<()> {
    let poll = async {
        while !condition().await? {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    };
    tokio::time::timeout(TIMEOUT, poll)
        .await
        .with_context(|| format!("timed out after {TIMEOUT:?} waiting until {description}"))?
}

/// Copies the watch events of one kind into `state`, and notifies `changes` after each one and
/// `listed` after each LIST.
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
                let object = Object::from_dynamic(kind, object);
                present.insert(object.name().to_owned());
                state.lock().apply(kind, object);
            }
            Ok(watcher::Event::InitDone) => {
                let mut state = state.lock();
                let names = state.names(kind).into_iter().map(str::to_owned);
                let deleted: Vec<String> = names.filter(|name| !present.contains(name)).collect();
                for name in deleted {
                    state.delete(kind, &name);
                }
                // The receiver is dropped after the initial LIST.
                let _ = listed.try_send(());
            }
            Ok(watcher::Event::Apply(object)) => {
                state.lock().apply(kind, Object::from_dynamic(kind, object))
            }
            Ok(watcher::Event::Delete(object)) => {
                state
                    .lock()
                    .delete(kind, &object.metadata.name.unwrap_or_default());
            }
            Err(error) => println!("watch of {kind:?}: {error}"),
        }
        changes.send_replace(());
    }
}
