//! The claims of the README hold for users of KServe, although they write only
//! LLMInferenceServices.
//!
//! KServe's real reconciler runs the services of `examples/kserve`. Every scenario runs with each
//! of them, in its own namespace and on its own nodes, each of which fits one pod. A *role* is a
//! part of a service for which KServe creates a LeaderWorkerSet: decode, or prefill.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use lws_api::names::annotation::OVERRIDES;
use lws_api::names::label;
use lws_e2e::{KServe, Kind, NamespaceState, Object, TestContext, on_own_cluster, wait_for};
use lws_testenv::{MANUAL_STATUS, START_AFTER, workspace_root};
use serde_json::{Value, json};

/// The reason that KServe gives when the API server denies a LeaderWorkerSet.
const DENIED: &str = "ReconcileMultiNodeWorkloadError";
/// The pods of a group, and the GPUs of each.
const SIZE: usize = 2;
const GPUS: u32 = 8;
/// Kubernetes notices a lost node after 50 seconds, and lws then waits for 30.
const NODE_LOSS_TIMEOUT: Duration = Duration::from_secs(180);

#[derive(Clone, Copy, Debug)]
enum Example {
    MultiNode,
    PrefillDecode,
}

#[derive(Clone, Copy, Debug)]
enum Scenario {
    LostNodeAndHang,
    Reasons,
    DrainAndUpdate,
    DrainAndUpdateWithoutOverrides,
    ScaleAndStop,
    EditOverrides,
    BadInput,
}

#[tokio::test]
async fn claims_of_the_readme_hold_for_services() -> Result<()> {
    let scenarios = [
        Scenario::LostNodeAndHang,
        Scenario::Reasons,
        Scenario::DrainAndUpdate,
        Scenario::DrainAndUpdateWithoutOverrides,
        Scenario::ScaleAndStop,
        Scenario::EditOverrides,
        Scenario::BadInput,
    ];
    let cases = scenarios.map(|scenario| Example::ALL.map(|example| (scenario, example)));
    on_own_cluster("kserve", async |ctx| {
        let _kserve = KServe::start(ctx).await?;
        // These services are left alone while the scenarios run.
        apply_unchanged_examples(ctx).await?;
        let position = ctx.env().audit_log().position()?;
        ctx.for_every_case(8, cases.concat(), async |ctx, (scenario, example)| {
            let start = Instant::now();
            scenario.run(Service::new(ctx, example)?).await?;
            println!("{scenario:?} of {example:?} took {:.0?}", start.elapsed());
            Ok(())
        })
        .await?;
        ensure_no_writes_since(ctx, position)
    })
    .await
}

impl Scenario {
    async fn run(self, service: Service<'_>) -> Result<()> {
        match self {
            Self::LostNodeAndHang => lost_node_and_hang_recover(service).await,
            Self::Reasons => reason_names_the_trouble(service).await,
            Self::DrainAndUpdate => drain_and_update_leave(service, 1).await,
            Self::DrainAndUpdateWithoutOverrides => {
                drain_and_update_leave(service.without_overrides(), 0).await
            }
            Self::ScaleAndStop => scaling_and_stopping_keep_the_settings(service).await,
            Self::EditOverrides => editing_the_annotation_restarts_no_pod(service).await,
            Self::BadInput => bad_input_is_shown_and_changes_nothing(service).await,
        }
    }
}

async fn apply_unchanged_examples(ctx: &TestContext) -> Result<()> {
    for example in Example::ALL {
        let file = example.path().display().to_string();
        ctx.kubectl(&["apply", "--filename", &file]).await?;
    }
    for example in Example::ALL {
        Service::new(ctx, example)?.wait_until_ready().await?;
    }
    ctx.wait_for_idle(Duration::from_secs(5)).await
}

/// Dry runs count as writes, so KServe must not even have reconciled the namespace's services.
fn ensure_no_writes_since(ctx: &TestContext, position: u64) -> Result<()> {
    let mut writes = ctx.env().audit_log().since(position)?;
    writes.retain(|it| it.is_write() && (it.is_from_manager() || KServe::has_sent(it)));
    ensure!(
        writes.iter().any(KServe::has_sent),
        "KServe is not recognized"
    );
    writes.retain(|write| write.namespace == ctx.namespace());
    ensure!(writes.is_empty(), "writes in steady state: {writes:?}");
    Ok(())
}

/// Drains a node of each role and then updates the image. At the worst moment of each step, exactly
/// `serving` groups of the role must serve.
async fn drain_and_update_leave(mut service: Service<'_>, serving: usize) -> Result<()> {
    let ctx = service.ctx;
    service.start(2).await?;
    let check = |step: &str, set: &str, since| {
        let is_member = |pod: &Object| pod.label(label::NAME) == Some(set);
        let fewest = ctx.state().fewest_whole_groups(since, is_member);
        ensure!(fewest == serving, "{step} left {fewest} groups of {set}");
        Ok(())
    };
    for set in service.sets() {
        let since = ctx.history_position();
        let [_, worker] = service.group(&set)?;
        ctx.drain_node_of(&worker).await?;
        ctx.wait_for("the group is replaced", |state| is_replaced(state, &worker))
            .await?;
        check("the drain", &set, since)?;
        ctx.kubectl(&["uncordon", worker.str_at("/spec/nodeName")])
            .await?;
    }

    service.wait_until_ready().await?;
    let (since, image) = (ctx.history_position(), "example.com/engine:2");
    for role in service.example.roles() {
        service.set_image(role, image);
    }
    service.apply().await?;
    ctx.wait_for("only the new image runs", |state| {
        let mut pods = state.all(Kind::Pod);
        pods.all(|pod| pod.container("main")["image"] == image)
    })
    .await?;
    service.wait_until_ready().await?;
    let sets = service.sets();
    sets.iter()
        .try_for_each(|set| check("the update", set, since))
}

/// The nodes stop sending heartbeats, and all times for that are the defaults.
async fn lost_node_and_hang_recover(mut service: Service<'_>) -> Result<()> {
    let ctx = service.ctx;
    service.start(2).await?;
    // Decode loses the node of its worker, and prefill that of its leader.
    let mut lost = Vec::new();
    for (set, member) in service.sets().iter().zip([1, 0]) {
        let pod = service.group(set)?[member].clone();
        ctx.set_heartbeats(pod.str_at("/spec/nodeName"), false)
            .await?;
        lost.push(pod);
    }
    ctx.wait_for_within(NODE_LOSS_TIMEOUT, "other groups serve", |state| {
        lost.iter().all(|pod| is_replaced(state, pod))
    })
    .await?;
    service.wait_until_ready().await?;
    for pod in &lost {
        ensure!(ctx.state().has(Kind::Pod, pod.name()), "a kubelet answered");
    }

    service.merge_overrides(json!({"failurePolicy": {"unreadyDeadlineSeconds": 4}}))?;
    service.apply_and_wait().await?;
    for set in service.sets() {
        let [leader, _] = service.group(&set)?;
        ctx.hang(leader.name()).await?;
        ctx.wait_for("another group serves", |state| is_replaced(state, &leader))
            .await?;
    }
    service.wait_until_ready().await
}

/// Only the last role is in trouble, so a healthy decode must not hide the reason of prefill.
async fn reason_names_the_trouble(mut service: Service<'_>) -> Result<()> {
    let ctx = service.ctx;
    let role = service.example.roles().last().context("no role")?;
    let set = service.set(role);
    // The group stays on its lost node, however late KServe copies the status.
    service.merge_overrides(json!({"failurePolicy": {"nodeLost": {"afterSeconds": 3600}}}))?;
    ctx.add_gpu_nodes("extra", SIZE, GPUS).await?;
    service.start(1).await?;
    let healthy = service.manifest.clone();

    service.spec_of(role)["annotations"][MANUAL_STATUS] = json!("true");
    service.set_image(role, "example.com/engine:mistyped");
    service.apply().await?;
    service.shows("RollingOut", "").await?;
    let worker = new_worker(ctx, "example.com/engine:mistyped").await?;
    ctx.fail_image_pull(worker.name(), "main").await?;
    service.shows("ImagePullError", worker.name()).await?;

    service.set_image(role, "example.com/engine:crashing");
    service.apply().await?;
    for _ in 0..3 {
        let worker = new_worker(ctx, "example.com/engine:crashing").await?;
        ctx.restart_container(worker.name(), "main").await?;
        ctx.wait_for_removal(Kind::Pod, worker.name()).await?;
    }
    service.shows("CrashLoop", "exit code 137").await?;
    service.manifest = healthy;
    service.apply_and_wait().await?;

    service.spec_of(role)["replicas"] = json!(3);
    service.apply().await?;
    let cause = "Insufficient nvidia.com/gpu";
    service.shows("Unschedulable", cause).await?;
    service.spec_of(role)["replicas"] = json!(1);
    service.apply_and_wait().await?;

    let [_, worker] = service.group(&set)?;
    let node = worker.str_at("/spec/nodeName");
    ctx.set_node_ready(node, "Unknown").await?;
    ctx.hang(worker.name()).await?;
    service.shows("NodeLost", node).await.map(drop)
}

async fn scaling_and_stopping_keep_the_settings(mut service: Service<'_>) -> Result<()> {
    let ctx = service.ctx;
    service.start(2).await?;
    let pods = ctx.state().serving_uids();
    service.scale(2).await?;
    service.ensure_still_serving(&pods)?;
    service.scale(1).await?;

    let stop = "serving.kserve.io/stop";
    service.manifest["metadata"]["annotations"][stop] = json!("true");
    service.apply().await?;
    for set in service.sets() {
        ctx.wait_for_deletion(&set).await?;
    }
    service.manifest["metadata"]["annotations"][stop] = json!("false");
    service.apply_and_wait().await?;

    // KServe's types have no `groupIdentity`, so this update names none.
    let pods = ctx.state().serving_uids();
    let mut service = service.without_overrides();
    service.scale(2).await?;
    for set in service.sets() {
        ensure!(ctx.state().lws(&set)["spec"]["groupIdentity"] == "Hash");
    }
    service.ensure_still_serving(&pods)
}

/// The service starts without the annotation, so its sets are Ordinal and stay so.
async fn editing_the_annotation_restarts_no_pod(service: Service<'_>) -> Result<()> {
    let ctx = service.ctx;
    let example = service.overrides()?;
    let mut service = service.without_overrides();
    service.start(2).await?;
    let pods = ctx.state().serving_uids();
    let specs = || Vec::from_iter(ctx.state().all(Kind::Lws).map(|set| set["spec"].clone()));
    let original = specs();

    let changed = json!({"failurePolicy": {"startupDeadlineSeconds": 7200}, "capacityPolicy": {}});
    for overrides in [example.clone(), changed, json!({})] {
        service.set_overrides(&overrides);
        service.apply_and_wait().await?;
    }
    ensure!(specs() == original, "a setting has outlived its key");

    service.set_overrides(&example);
    service.apply_and_wait().await?;
    // KServe does not compare what it no longer sets, so it may need another reason to write.
    let mut service = service.without_overrides();
    service.scale(2).await?;
    service.scale(1).await?;
    ensure!(specs() == original, "a setting has outlived the annotation");
    service.ensure_still_serving(&pods)
}

async fn bad_input_is_shown_and_changes_nothing(mut service: Service<'_>) -> Result<()> {
    let ctx = service.ctx;
    service.rename(service.example.longest_name());
    service.start(1).await?;
    let (pods, example) = (ctx.state().serving_uids(), service.overrides()?);
    let stored = || {
        let state = ctx.state();
        let written = |set: &Object| json!([set.at("/metadata/annotations"), set["spec"]]);
        Vec::from_iter(state.all(Kind::Lws).map(written))
    };
    let original = stored();
    for (key, overrides) in [
        (
            "startupDeadlineSecs",
            json!({"failurePolicy": {"startupDeadlineSecs": 60}}),
        ),
        ("minReadySeconds", json!({"minReadySeconds": "soon"})),
        ("replicas", json!({"replicas": 5})),
    ] {
        service.set_overrides(&overrides);
        service.apply().await?;
        let message = service.shows(DENIED, key).await?;
        ensure!(message.contains(OVERRIDES), "{message}");
        ensure!(stored() == original, "{overrides} has changed a set");
    }
    service.set_overrides(&example);
    service.apply_and_wait().await?;
    service.ensure_still_serving(&pods)?;

    service.rename(service.example.longest_name() + 1);
    service.apply().await?;
    service.shows(DENIED, "metadata.name").await.map(drop)
}

/// Returns whether the set of `member` is available, and the group of `member` no longer serves.
fn is_replaced(state: &NamespaceState, member: &Object) -> bool {
    let set = member.label(label::NAME).unwrap_or_default();
    let groups = groups_of(state, set);
    let is_other = |pod: &&Object| pod.uid() != member.uid();
    state.is_available(set) && groups.len() == 1 && groups.iter().flatten().all(is_other)
}

/// Returns the serving groups of a set.
fn groups_of<'a>(state: &'a NamespaceState, set: &str) -> Vec<Vec<&'a Object>> {
    let mut groups = state.serving_groups();
    groups.retain(|pods| pods[0].label(label::NAME) == Some(set));
    groups
}

/// Waits for a scheduled worker with this image.
async fn new_worker(ctx: &TestContext, image: &str) -> Result<Object> {
    let find = |state: &NamespaceState| {
        let mut workers = state.all(Kind::Pod).filter(|pod| !pod.is_leader());
        let is_live = |pod: &Object| pod.is("PodScheduled") && !pod.is_terminating();
        let found = workers.find(|pod| is_live(pod) && pod.container("main")["image"] == image);
        found.cloned()
    };
    ctx.wait_for("a new worker has a node", |state| find(state).is_some())
        .await?;
    let worker = find(&ctx.state());
    worker.context("the worker is gone")
}

struct Role {
    /// The JSON pointer to the role's part of the service.
    spec: &'static str,
    /// The text that KServe appends to the name of the service to name the role's set.
    suffix: &'static str,
}

const DECODE: Role = Role {
    spec: "/spec",
    suffix: "-kserve-mn",
};
const PREFILL: Role = Role {
    spec: "/spec/prefill",
    suffix: "-kserve-mn-prefill",
};

impl Example {
    const ALL: [Self; 2] = [Self::MultiNode, Self::PrefillDecode];

    fn path(self) -> PathBuf {
        workspace_root().join(match self {
            Self::MultiNode => "examples/kserve/multi-node.yaml",
            Self::PrefillDecode => "examples/kserve/prefill-decode.yaml",
        })
    }

    fn roles(self) -> &'static [Role] {
        match self {
            Self::MultiNode => &[DECODE],
            Self::PrefillDecode => &[DECODE, PREFILL],
        }
    }

    /// Returns the length that `docs/tasks/kserve.md` allows for the name of the service.
    fn longest_name(self) -> usize {
        match self {
            Self::MultiNode => 33,
            Self::PrefillDecode => 25,
        }
    }
}

/// An LLMInferenceService. Changes to its manifest take effect with [`Service::apply`].
struct Service<'a> {
    ctx: &'a TestContext,
    example: Example,
    manifest: Value,
}

impl<'a> Service<'a> {
    fn new(ctx: &'a TestContext, example: Example) -> Result<Self> {
        let manifest = serde_saphyr::from_str(&fs::read_to_string(example.path())?)?;
        Ok(Self {
            ctx,
            example,
            manifest,
        })
    }

    fn name(&self) -> &str {
        self.manifest["metadata"]["name"].as_str().expect("a name")
    }

    fn rename(&mut self, length: usize) {
        self.manifest["metadata"]["name"] = json!("n".repeat(length));
    }

    fn set(&self, role: &Role) -> String {
        format!("{}{}", self.name(), role.suffix)
    }

    fn sets(&self) -> Vec<String> {
        Vec::from_iter(self.example.roles().iter().map(|role| self.set(role)))
    }

    fn spec_of(&mut self, role: &Role) -> &mut Value {
        self.manifest.pointer_mut(role.spec).expect("the role")
    }

    fn set_image(&mut self, role: &Role, image: &str) {
        for pod in ["template", "worker"] {
            self.spec_of(role)[pod]["containers"][0]["image"] = json!(image);
        }
    }

    fn annotation(&self) -> Option<&str> {
        self.manifest["metadata"]["annotations"][OVERRIDES].as_str()
    }

    fn overrides(&self) -> Result<Value> {
        Ok(serde_saphyr::from_str(self.annotation().unwrap_or("{}"))?)
    }

    fn set_overrides(&mut self, overrides: &Value) {
        self.manifest["metadata"]["annotations"][OVERRIDES] = json!(overrides.to_string());
    }

    fn merge_overrides(&mut self, patch: Value) -> Result<()> {
        let mut overrides = self.overrides()?;
        json_patch::merge(&mut overrides, &patch);
        self.set_overrides(&overrides);
        Ok(())
    }

    fn without_overrides(mut self) -> Self {
        let removal = json!({"metadata": {"annotations": {OVERRIDES: null}}});
        json_patch::merge(&mut self.manifest, &removal);
        self
    }

    /// Adds nodes for `groups` groups of each role, and starts the service on them. Its pods load
    /// for 2 seconds.
    async fn start(&mut self, groups: usize) -> Result<()> {
        let roles = self.example.roles();
        let nodes = roles.len() * groups * SIZE;
        self.ctx.add_gpu_nodes("a", nodes, GPUS).await?;
        let pool = &self.ctx.gpu_pod(GPUS)["spec"];
        let pod = json!({"nodeSelector": pool["nodeSelector"], "tolerations": pool["tolerations"]});
        let patch = json!({"annotations": {START_AFTER: "2s"}, "template": pod, "worker": pod});
        for role in roles {
            json_patch::merge(self.spec_of(role), &patch);
        }
        self.apply_and_wait().await
    }

    async fn scale(&mut self, replicas: usize) -> Result<()> {
        for role in self.example.roles() {
            self.spec_of(role)["replicas"] = json!(replicas);
        }
        self.apply_and_wait().await
    }

    async fn apply(&self) -> Result<()> {
        self.ctx.apply(self.manifest.clone()).await.map(drop)
    }

    async fn apply_and_wait(&self) -> Result<()> {
        self.apply().await?;
        self.wait_until_ready().await
    }

    /// Waits until the sets have the manifest's replicas and annotation, and the service is ready.
    /// Fails unless the spec of each set then has every setting of the annotation.
    async fn wait_until_ready(&self) -> Result<()> {
        for role in self.example.roles() {
            let name = self.set(role);
            let replicas = self.manifest.pointer(&format!("{}/replicas", role.spec));
            let is_current = |set: &Object| {
                set.annotation(OVERRIDES) == self.annotation()
                    && Some(set.at("/spec/replicas")) == replicas
            };
            self.ctx
                .wait_for(&format!("{name} is current and available"), |state| {
                    state.is_available(&name) && is_current(state.lws(&name))
                })
                .await?;
            self.ensure_settings(&name)?;
        }
        wait_for("the service is ready", async || {
            Ok(self.get().await?.is_ready())
        })
        .await?;
        self.ctx.sync_watches().await
    }

    fn ensure_settings(&self, set: &str) -> Result<()> {
        let (state, mut settings) = (self.ctx.state(), self.overrides()?);
        let set = state.lws(set);
        let mut versions = state.versions(Kind::Lws);
        let first = versions.find(|version| version.uid() == set.uid());
        // The identity counts only when the set is created.
        if first.is_some_and(|first| first.annotation(OVERRIDES).is_none()) {
            json_patch::merge(&mut settings, &json!({"groupIdentity": null}));
        }
        let mut expected = set["spec"].clone();
        json_patch::merge(&mut expected, &settings);
        ensure!(set["spec"] == expected, "{} lacks {settings}", set.name());
        Ok(())
    }

    /// Fails if one of these pods no longer serves, or if a rollout is about to replace it.
    fn ensure_still_serving(&self, uids: &BTreeSet<String>) -> Result<()> {
        let state = self.ctx.state();
        ensure!(state.serving_uids().is_superset(uids), "a pod was replaced");
        for set in self.sets() {
            let revisions = state.pods_of(&set).map(|pod| pod.label(label::REVISION));
            ensure!(BTreeSet::from_iter(revisions).len() == 1, "{set} rolls out");
        }
        Ok(())
    }

    /// Returns the leader and the worker of a serving group.
    fn group(&self, set: &str) -> Result<[Object; SIZE]> {
        let state = self.ctx.state();
        let mut pods = groups_of(&state, set).pop().context("no group serves")?;
        pods.sort_by_key(|pod| !pod.is_leader());
        Ok([pods[0].clone(), pods[1].clone()])
    }

    /// Reads the service after a pause, because polling this large kind slows down the API server.
    async fn get(&self) -> Result<Object> {
        tokio::time::sleep(Duration::from_millis(400)).await;
        let (_, api) = self.ctx.api_for(&self.manifest)?;
        Ok(json!(api.get(self.name()).await?).into())
    }

    /// Waits until `kubectl get` shows `READY False` with this reason, and the message of that
    /// condition contains `text`. Returns the message.
    async fn shows(&self, reason: &str, text: &str) -> Result<String> {
        let get = ["get", "llminferenceservice", self.name()];
        let (mut ready, mut table) = (Value::Null, String::new());
        // After a conflict on the set, KServe briefly shows an error of its own. So both reads are
        // repeated until they agree.
        wait_for(
            &format!("the reason is {reason}, with {text:?}"),
            async || {
                ready = json!(self.get().await?.condition_entry("Ready"));
                let message = ready["message"].as_str().unwrap_or_default();
                if ready["reason"] != reason || !message.contains(text) {
                    return Ok(false);
                }
                table = self.ctx.kubectl(&get).await?;
                let row = Vec::from_iter(table.split_whitespace().rev().skip(1).take(2));
                Ok(row == [reason, "False"])
            },
        )
        .await
        .with_context(|| format!("Ready is {ready}\n{table}"))?;
        println!("{table}{}", ready["message"]);
        Ok(ready["message"].as_str().unwrap_or_default().to_owned())
    }
}
