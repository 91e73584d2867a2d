//! Upgrades a node pool that models in several namespaces share, with the real scheduler and
//! `kubectl drain`.
//!
//! All sets have Ordinal identity, and each pod needs a node of its own. Fixtures and terms are
//! defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::os::unix::fs::symlink;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use lws_api::names::{ds_label, label};
use lws_e2e::fixtures::documents::read;
use lws_e2e::fixtures::tutorial::Tutorial;
use lws_e2e::{
    DsBuilder, GPU, Kind, LwsBuilder, NamespaceState, Object, RESERVED_TAINT, TestContext,
    build_plugin, on_own_cluster_in, on_shared_cluster, standalone_pod,
};
use lws_testenv::{DELETE_AFTER, START_AFTER};
use serde_json::{Value, json};
use tokio::process::Command;

const PAGE: &str = "docs/tasks/node-pool-upgrade.md";
/// The factor by which the load, the termination and the recommended policies are shortened.
const SPEEDUP: u64 = 30;
/// The seconds that lws gives the scheduler to use released nodes, which a test cannot shorten.
const SETTLE_SECONDS: u64 = 15;
/// The number of spare nodes, and of nodes that are drained at a time.
const MAX_SURGE: usize = 4;
/// The time that the sets get after the last drain, to return to their usual pod names.
const RETURN_TIMEOUT: Duration = Duration::from_secs(120);

/// A set that is alone in its namespace, and its state before the upgrade.
struct Model<'a> {
    ctx: &'a TestContext,
    name: String,
    pods: Vec<Object>,
    since: usize,
}

impl<'a> Model<'a> {
    /// Creates the set and waits until it serves.
    async fn start(ctx: &'a TestContext, set: Value) -> Result<Self> {
        let name = ctx.create(set).await?.name().to_owned();
        ctx.wait_for("the set is available", |state| is_available(state, &name))
            .await?;
        ctx.wait_for_steady_state().await?;
        let pods = ctx.state().all(Kind::Pod).cloned().collect();
        let since = ctx.history_position();
        Ok(Self {
            ctx,
            name,
            pods,
            since,
        })
    }

    /// Returns whether some role has had no group whose pods were all ready.
    fn was_down(&self) -> bool {
        let roles = BTreeSet::from_iter(self.pods.iter().map(|pod| pod.label(ds_label::ROLE)));
        let state = self.ctx.state();
        roles.into_iter().any(|role| {
            state.fewest_whole_groups(self.since, |pod| pod.label(ds_label::ROLE) == role) == 0
        })
    }

    async fn wait_for_usual_pods(&self) -> Result<()> {
        let names = Vec::from_iter(self.pods.iter().map(Object::name));
        let description = format!("{} is available with the pods {names:?}", self.name);
        self.ctx
            .wait_for_within(RETURN_TIMEOUT, &description, |state| {
                is_available(state, &self.name)
                    && state.names(Kind::Pod) == names
                    && state
                        .all(Kind::Pod)
                        .all(|it| it.is_ready() && !it.is_terminating())
            })
            .await
    }
}

fn is_available(state: &NamespaceState, set: &str) -> bool {
    state.is_available(set) || state.is_ds_available(set)
}

fn check_no_outage(models: &[Model<'_>]) -> Result<()> {
    let down = Vec::from_iter(models.iter().filter(|it| it.was_down()).map(|it| &it.name));
    ensure!(down.is_empty(), "these models were down: {down:?}");
    Ok(())
}

/// Builds a set that runs on the nodes of `pool` and has the recommended policies. Without the
/// speedup, it would load for 6 minutes and terminate for one.
fn recommended_set(pool: &TestContext, name: &str, groups: i64, size: i64) -> LwsBuilder {
    let [load, termination] = [360, 60].map(|seconds| format!("{}s", seconds / SPEEDUP));
    LwsBuilder::new(name, groups, size)
        .pod(pool.gpu_pod(1))
        .pod(json!({"metadata": {"annotations": {START_AFTER: load, DELETE_AFTER: termination}}}))
        .surge_one_at_a_time()
        .spec(json!({
            "failurePolicy": {"startupDeadlineSeconds": 3600 / SPEEDUP},
            "disruptionPolicy": {"waitForReplacementSeconds": 720 / SPEEDUP + 2 * SETTLE_SECONDS},
            "capacityPolicy": {"schedulingDeadlineSeconds": 300 / SPEEDUP + SETTLE_SECONDS},
        }))
}

/// Returns the nodes of the models, in an order that makes different models compete for the spare
/// nodes: first the node of one leader of each model, then those of the other pods.
fn drain_order(models: &[Model<'_>]) -> Vec<String> {
    let mut pods = Vec::from_iter(models.iter().flat_map(|it| it.pods.iter().enumerate()));
    pods.sort_by_key(|(position, pod)| (pod.label(label::WORKER_INDEX), *position));
    let nodes = pods.iter().map(|(_, pod)| pod.str_at("/spec/nodeName"));
    nodes.map(str::to_owned).collect()
}

/// Upgrades the pool as GKE and AKS do with a max surge of 4, except that the spare nodes stay.
async fn upgrade_four_at_a_time(namespaces: [&TestContext; 4]) -> Result<()> {
    let [pool, ..] = namespaces;
    let deadline = json!({"progressDeadlineSeconds": 4200 / SPEEDUP});
    let lws = |name, groups, size| recommended_set(pool, name, groups, size).spec(deadline.clone());
    let role = json!({"spec": recommended_set(pool, "d", 1, 2).json()["spec"]});
    let roles = DsBuilder::new("d", &[("prefill", 1), ("decode", 1)]).each_role(role);
    let sets = [
        lws("a", 2, 2).json(),
        lws("b", 1, 2).json(),
        lws("c", 1, 4).json(),
        roles.spec(deadline.clone()).into(),
    ];
    pool.add_gpu_nodes("old", 14, 1).await?;
    let starts = namespaces.into_iter().zip(sets);
    let models = try_join_all(starts.map(|(ctx, set)| Model::start(ctx, set))).await?;

    pool.add_gpu_nodes("spare", MAX_SURGE, 1).await?;
    let start = Instant::now();
    let replacements = stream::iter(drain_order(&models).into_iter().enumerate())
        .map(async |(index, node)| {
            let flags = "--ignore-daemonsets --delete-emptydir-data --timeout=180s";
            pool.kubectl_line(&format!("drain {node} {flags}")).await?;
            println!("{node} is drained after {:.0?}", start.elapsed());
            pool.kubectl(&["delete", "node", &node]).await?;
            pool.add_gpu_nodes(&format!("new{index}"), 1, 1).await
        })
        .buffer_unordered(MAX_SURGE);
    let drained: Result<Vec<_>> = replacements.try_collect().await;
    check_no_outage(&models)?;
    drained.context("a drain did not end")?;

    try_join_all(models.iter().map(Model::wait_for_usual_pods)).await?;
    println!(
        "all sets have their usual pods after {:.0?}",
        start.elapsed()
    );
    check_no_outage(&models)
}

#[tokio::test]
async fn four_models_keep_serving_while_four_nodes_are_replaced_at_a_time() -> Result<()> {
    on_shared_cluster(async |a| {
        a.in_new_namespace(async |b| {
            b.in_new_namespace(async |c| {
                c.in_new_namespace(async |d| upgrade_four_at_a_time([a, b, c, d]).await)
                    .await
            })
            .await
        })
        .await
    })
    .await
}

/// Defines the commands that the page leaves to the reader's provider.
const PROVIDER: &str = r#"
add_node() { kubectl create -f - <<<"$NEW_NODE"; }
remove_node() { kubectl delete node "$1"; }
"#;

/// Runs the `walk` blocks of [`PAGE`], and compares their output with it.
async fn walk(ctx: &TestContext) -> Result<()> {
    let page = Tutorial::parse(&read(PAGE))?;
    let (dir, target) = (tempfile::tempdir()?, ctx.env().target());
    symlink(target.kubectl_path(), dir.path().join("kubectl"))?;
    symlink(build_plugin()?, dir.path().join("kubectl-lws"))?;
    let resources = json!({"cpu": "1000", "memory": "1Ti", "pods": "1000", GPU: "1"});
    let labels = json!({"type": "kwok", "pool": "gpu", "version": "new"});
    let new_node = json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"generateName": "new-", "labels": labels},
        "status": {"capacity": resources, "allocatable": resources},
    });
    // A drain can wait indefinitely, so the script has a time limit.
    let output = Command::new("timeout")
        .args(["360", "bash", "-euo", "pipefail", "-c"])
        .arg(format!("exec 2>&1\n{PROVIDER}{}", page.script))
        .current_dir(dir.path())
        .env(
            "PATH",
            format!("{}:{}", dir.path().display(), std::env::var("PATH")?),
        )
        .env("KUBECONFIG", target.kubeconfig())
        .env("KUBECACHEDIR", dir.path().join("cache"))
        .env("NEW_NODE", new_node.to_string())
        .output()
        .await?;
    let (status, text) = (output.status, String::from_utf8_lossy(&output.stdout));
    println!("{text}");
    ensure!(status.success(), "the steps failed with {status}");
    page.check(&text)
}

/// The page's commands select all namespaces, so the test has its own cluster.
#[tokio::test]
async fn steps_of_the_guide_replace_every_node_without_an_outage() -> Result<()> {
    let set = |name, groups| {
        let annotations = json!({START_AFTER: "6s", DELETE_AFTER: "1s"});
        let container = json!({
            "name": "c", "image": "nginx:1.27", "resources": {"limits": {GPU: "1"}},
            "readinessProbe": {"tcpSocket": {"port": 80}},
        });
        let spec = json!({
            "nodeSelector": {"pool": "gpu"},
            "tolerations": [{"key": RESERVED_TAINT, "operator": "Exists"}],
            "containers": [container],
        });
        let pod = json!({"metadata": {"annotations": annotations}, "spec": spec});
        LwsBuilder::new(name, groups, 2).pod(pod).json()
    };
    on_own_cluster_in("team-a", "node-pool-upgrade", async |a| {
        a.in_namespace("team-b", async |b| {
            for index in 0..6 {
                let labels = json!({"type": "kwok", "pool": "gpu", "version": "old"});
                a.add_node_with(&format!("old-{index}"), labels, json!({GPU: "1"}))
                    .await?;
            }
            let starts = [
                Model::start(a, set("chat", 1)),
                Model::start(b, set("code", 2)),
            ];
            let models = try_join_all(starts).await?;

            // Another team runs a job on a node of the pool, and keeps a second node empty.
            for name in ["other-0", "other-1"] {
                let labels = json!({"type": "kwok", "pool": "gpu", "version": "other"});
                a.add_node(name, labels).await?;
            }
            let mut job = standalone_pod(json!({"name": "job"}));
            job["spec"]["nodeName"] = json!("other-0");
            a.in_new_namespace(async |other| {
                let job = other.create(job).await?;
                walk(a).await.context(PAGE)?;
                ensure!(other.state().pod("job").uid() == job.uid());
                Ok(())
            })
            .await?;
            try_join_all(models.iter().map(Model::wait_for_usual_pods)).await?;
            let versions = "get nodes -l pool=gpu -o jsonpath={.items[*].metadata.labels.version}";
            let expected = "new new new new new new other other";
            assert_eq!(a.kubectl_line(versions).await?, expected);
            check_no_outage(&models)
        })
        .await
    })
    .await
}
