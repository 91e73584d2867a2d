//! `kubectl lws forecast` estimates the free capacity, predicts outcomes and prints remedies.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::fs;

use anyhow::{Context, Result, ensure};
use lws_api::names::annotation::EXCLUSIVE_TOPOLOGY;
use lws_api::names::label;
use lws_e2e::fixtures::lease::holder;
use lws_e2e::fixtures::readme::{block, run_shown_set};
use lws_e2e::fixtures::takeover::{NAMESPACE, RECORDED_LWS, restore};
use lws_e2e::{
    CommandOutput, DsBuilder, GpuSource, LwsBuilder, Object, TestContext, on_own_cluster,
    on_own_cluster_in, on_shared_cluster, wait_for,
};
use serde_json::{Value, json};
use tokio::process::Command;

/// The flags of `kubectl create role` for a user who can only read sets and pods.
const READ_ONLY: &str = "--verb=get,list --resource=pods,\
    leaderworkersets.leaderworkerset.x-k8s.io,disaggregatedsets.disaggregatedset.x-k8s.io";

/// The circumstance that keeps a second group of two pods with 8 GPUs each from starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    FullPool,
    Taints,
    OtherPool,
    Fragments,
    Quota,
    NoFreeDomain,
}

#[tokio::test]
async fn forecast_knows_whether_there_is_free_capacity() -> Result<()> {
    let cases = [
        Obstacle::FullPool,
        Obstacle::Taints,
        Obstacle::OtherPool,
        Obstacle::Fragments,
        Obstacle::Quota,
        Obstacle::NoFreeDomain,
    ];
    on_shared_cluster(async |ctx| ctx.for_every_case(6, cases, lose_capacity).await).await
}

#[tokio::test]
async fn capacity_is_unknown_with_resource_claims() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.use_gpus(GpuSource::Claims, 8).await?;
        ctx.add_gpu_nodes("a", 2, 8).await?;
        ctx.create_and_wait(LwsBuilder::new("demo", 1, 1).pod(ctx.gpu_pod(8)))
            .await?;
        wait_for_capacity(ctx, "/reason", "devices").await
    })
    .await
}

/// Starts with free capacity, so that only the obstacle can explain why it is missing later.
async fn lose_capacity(ctx: &TestContext, obstacle: Obstacle) -> Result<()> {
    let mut set = LwsBuilder::new("demo", 1, 2).pod(ctx.gpu_pod(8));
    if obstacle == Obstacle::NoFreeDomain {
        set = set.metadata(json!({"annotations": {EXCLUSIVE_TOPOLOGY: "rack"}}));
    }
    ctx.add_gpu_nodes("used", 2, 8).await?;
    ctx.create_and_wait(set).await?;
    let free = ctx.add_gpu_nodes("free", 2, 8).await?.join(" ");
    wait_for_capacity(ctx, "/answer", "yes").await?;

    let lack = match obstacle {
        Obstacle::FullPool => {
            ctx.create_and_wait(LwsBuilder::new("other", 1, 2).pod(ctx.gpu_pod(8)))
                .await?;
            "nodes"
        }
        Obstacle::Taints => {
            ctx.kubectl_line(&format!("taint node {free} team=other:NoSchedule"))
                .await?;
            "nodes"
        }
        Obstacle::OtherPool => {
            let mut pod = ctx.gpu_pod(8);
            let selector = pod["spec"]["nodeSelector"].take();
            for key in selector.as_object().into_iter().flat_map(|it| it.keys()) {
                ctx.kubectl_line(&format!("label node {free} --overwrite {key}=other"))
                    .await?;
            }
            "nodes"
        }
        Obstacle::Fragments => {
            // That leaves 3 GPUs on each of two nodes, beside 16 on four small ones.
            ctx.create_and_wait(LwsBuilder::new("other", 1, 2).pod(ctx.gpu_pod(5)))
                .await?;
            ctx.add_gpu_nodes("small", 4, 4).await?;
            "nodes"
        }
        Obstacle::Quota => {
            ctx.create_gpu_quota(24).await?;
            "quota"
        }
        Obstacle::NoFreeDomain => {
            ctx.kubectl_line(&format!("label node {free} --overwrite rack=used"))
                .await?;
            "domain"
        }
    };
    wait_for_capacity(ctx, "/lack/kind", lack).await?;
    let output = ctx.plugin(&["forecast", "demo"]).await?;
    ensure!(output.success, "{output:?}");
    ensure!(output.mentions("kubectl annotate lws/demo"), "{output:?}");
    Ok(())
}

/// Waits until `capacity` in the forecast has the `expected` value at a JSON pointer.
async fn wait_for_capacity(ctx: &TestContext, pointer: &str, expected: &str) -> Result<()> {
    wait_for(
        &format!("{pointer} of the capacity is {expected}"),
        async || {
            let output = ctx.plugin(&["forecast", "demo", "-o", "json"]).await?;
            let report: Value = serde_json::from_str(&output.stdout)?;
            let found = report["sets"][0]["forecast"]["capacity"].pointer(pointer);
            Ok(found.and_then(Value::as_str) == Some(expected))
        },
    )
    .await
}

/// Runs `forecast` with `input` on stdin until it prints `text`, and returns that output.
async fn wait_for_output(
    ctx: &TestContext,
    arguments: &[&str],
    input: &str,
    text: &str,
) -> Result<CommandOutput> {
    let arguments = [&["forecast"][..], arguments].concat();
    let mut last = None;
    let waited = wait_for(&format!("the forecast says {text:?}"), async || {
        let output = ctx.plugin_with(&arguments, input).await?;
        let is_found = output.mentions(text);
        last = Some(output);
        Ok(is_found)
    })
    .await;
    waited.with_context(|| format!("the last output was {last:?}"))?;
    last.context("the plugin did not run")
}

/// Waits until the forecast of the set `demo` contains `text`, and returns that forecast.
async fn wait_for_text(ctx: &TestContext, text: &str) -> Result<CommandOutput> {
    wait_for_output(ctx, &["demo"], "", text).await
}

/// Returns a pod template that needs this many `gpus`, and has a readiness probe.
fn probed_pod(ctx: &TestContext, gpus: u32) -> Value {
    let mut pod = ctx.gpu_pod(gpus);
    pod["spec"]["containers"][0]["readinessProbe"] = json!({"httpGet": {"port": 8000}});
    pod
}

/// Returns a set with one group of `size` pods, each of which fills a node of 8 GPUs.
fn one_group(ctx: &TestContext, name: &str, size: i64) -> LwsBuilder {
    LwsBuilder::new(name, 1, size).pod(probed_pod(ctx, 8))
}

fn wait_for_replacement(seconds: i64) -> Value {
    json!({"disruptionPolicy": {"waitForReplacementSeconds": seconds}})
}

/// Runs the set `demo` in the rack `used`, and adds the rack `free` for one more group.
async fn run_with_free_capacity(ctx: &TestContext, set: LwsBuilder, nodes: usize) -> Result<()> {
    ctx.add_gpu_nodes("used", nodes, 8).await?;
    ctx.create_and_wait(set).await?;
    ctx.add_gpu_nodes("free", nodes, 8).await?;
    wait_for_capacity(ctx, "/answer", "yes").await
}

#[tokio::test]
async fn sets_on_a_drained_node_share_the_free_capacity() -> Result<()> {
    on_shared_cluster(async |ctx| ctx.for_every_case(2, [1, 2], drain_shared_node).await).await
}

/// Runs two sets on one node, with free capacity for `free_groups` more groups.
async fn drain_shared_node(ctx: &TestContext, free_groups: usize) -> Result<()> {
    let (sets, both_fit) = (["demo", "other"], free_groups == 2);
    let node = ctx.add_gpu_nodes("shared", 1, 16).await?.remove(0);
    for name in sets {
        let policy = wait_for_replacement(if both_fit { 600 } else { 5 });
        ctx.create_and_wait(one_group(ctx, name, 1).spec(policy))
            .await?;
    }
    ctx.add_gpu_nodes("free", free_groups, 8).await?;
    wait_for_capacity(ctx, "/answer", "yes").await?;
    ctx.wait_for_steady_state().await?;

    let arguments = ["forecast", "--node", node.as_str()];
    if both_fit {
        // The second free node may become ready later than the first.
        wait_for("the exit code is 0", async || {
            Ok(ctx.plugin(&arguments).await?.code == Some(0))
        })
        .await?;
        let output = ctx.plugin(&["forecast", "--node", "missing"]).await?;
        ensure!(output.code == Some(1), "{output:?}");
        ensure!(output.stderr.contains("not found"), "{output:?}");
        return Ok(());
    }
    let output = ctx.plugin(&arguments).await?;
    ensure!(output.code == Some(2), "{output:?}");
    ensure!(!output.mentions("Keeps serving"), "{output:?}");

    let since = ctx.history_position();
    ctx.kubectl(&["drain", &node, "--timeout=90s"]).await?;
    ctx.wait_for("a model has stopped", |state| {
        sets.into_iter().any(|name| {
            let is_member = |pod: &Object| pod.label(label::NAME) == Some(name);
            state.fewest_whole_groups(since, is_member) == 0
        })
    })
    .await
}

/// A circumstance that changes the outcomes or the advice.
#[derive(Clone, Copy, Debug)]
enum Circumstance {
    LateProbeFailure,
    HostPorts,
    LowerPriority { may_preempt: bool },
    ExclusivePlacement,
    LocalVolume,
    NoProbe,
    ManifestFitsOnOneNode,
    NoRestarts,
    ProbedWorkers,
    Rollout,
    SurgeEviction,
}

#[tokio::test]
async fn forecast_accounts_for_the_circumstances_of_a_set() -> Result<()> {
    let cases = [
        Circumstance::LateProbeFailure,
        Circumstance::HostPorts,
        Circumstance::LowerPriority { may_preempt: true },
        Circumstance::LowerPriority { may_preempt: false },
        Circumstance::ExclusivePlacement,
        Circumstance::LocalVolume,
        Circumstance::NoProbe,
        Circumstance::ManifestFitsOnOneNode,
        Circumstance::NoRestarts,
        Circumstance::ProbedWorkers,
        Circumstance::Rollout,
        Circumstance::SurgeEviction,
    ];
    on_shared_cluster(async |ctx| ctx.for_every_case(6, cases, check_circumstance).await).await
}

async fn check_circumstance(ctx: &TestContext, circumstance: Circumstance) -> Result<()> {
    let set = one_group(ctx, "demo", 1);
    let expected = match circumstance {
        Circumstance::LateProbeFailure => return check_late_probe_failure(ctx).await,
        Circumstance::HostPorts => return check_host_ports(ctx).await,
        Circumstance::LowerPriority { may_preempt } => {
            return check_lower_priority(ctx, may_preempt).await;
        }
        Circumstance::LocalVolume => return check_local_volume(ctx).await,
        Circumstance::NoProbe => {
            run_with_free_capacity(ctx, set.pod(ctx.gpu_pod(8)), 1).await?;
            let output = wait_for_text(ctx, "First add a readinessProbe").await?;
            ensure!(!output.mentions("kubectl patch"), "{output:?}");
            return Ok(());
        }
        Circumstance::ManifestFitsOnOneNode => {
            ctx.add_gpu_nodes("free", 2, 8).await?;
            let set = LwsBuilder::new("demo", 2, 1).pod(probed_pod(ctx, 4));
            let text = "Node drain Can be down: the groups may share a node";
            wait_for_output(ctx, &["-f", "-"], &set.json().to_string(), text).await?;
            return Ok(());
        }
        Circumstance::ExclusivePlacement => {
            let exclusive = json!({"annotations": {EXCLUSIVE_TOPOLOGY: "rack"}});
            run_with_free_capacity(ctx, one_group(ctx, "demo", 2).metadata(exclusive), 2).await?;
            "Node drain Can be down until the node returns"
        }
        Circumstance::NoRestarts => {
            run_with_free_capacity(ctx, set.group(json!({"restartPolicy": "None"})), 1).await?;
            "because restartPolicy is None"
        }
        Circumstance::ProbedWorkers => {
            run_with_free_capacity(ctx, one_group(ctx, "demo", 2), 2).await?;
            "overrides.md#groups-in-which-every-pod-serves"
        }
        Circumstance::Rollout => {
            // The rollout cannot finish, because the new group gets no node.
            ctx.add_gpu_nodes("used", 1, 8).await?;
            let set = set.surge_one_at_a_time();
            ctx.create_and_wait(set.clone()).await?;
            let change = json!({"metadata": {"labels": {"version": "2"}}});
            ctx.replace_spec(set.pod(change)).await?;
            "A rollout is in progress"
        }
        Circumstance::SurgeEviction => {
            // The eviction cannot finish, because nothing makes the surge group ready.
            ctx.add_gpu_nodes("used", 2, 8).await?;
            ctx.create_and_make_ready(set.manual_readiness().spec(wait_for_replacement(600)))
                .await?;
            ctx.wait_for_condition("demo", "DisruptionProtected")
                .await?;
            let code = ctx.evict("demo-0", json!({})).await?;
            ensure!(code == 429, "the eviction returned {code}");
            "lws is still replacing an evicted group"
        }
    };
    let output = wait_for_text(ctx, expected).await?;
    ensure!(output.mentions("If this happened now"), "{output:?}");
    Ok(())
}

async fn check_late_probe_failure(ctx: &TestContext) -> Result<()> {
    run_with_free_capacity(ctx, one_group(ctx, "demo", 1), 1).await?;
    wait_for_text(ctx, "loads in about").await?;

    // The pod now seems to have become ready for the last time years after it was scheduled.
    let scheduled = json!({"type": "PodScheduled", "lastTransitionTime": "2020-01-01T00:00:00Z"});
    let patch = json!({"status": {"conditions": [scheduled]}});
    ctx.kubectl_line(&format!("patch pod demo-0 --subresource=status -p {patch}"))
        .await?;
    let output = wait_for_text(ctx, "has an unknown load time").await?;
    for default in [
        "{startupDeadlineSeconds: 3600}",
        "{waitForReplacementSeconds: 720}",
    ] {
        ensure!(output.mentions(default), "{output:?}");
    }
    Ok(())
}

/// The first node has enough GPUs for a second group, but its port is taken.
async fn check_host_ports(ctx: &TestContext) -> Result<()> {
    let mut pod = probed_pod(ctx, 4);
    pod["spec"]["containers"][0]["ports"] = json!([{"containerPort": 8000, "hostPort": 8000}]);
    ctx.add_gpu_nodes("used", 1, 8).await?;
    ctx.create_and_wait(LwsBuilder::new("demo", 1, 1).pod(pod))
        .await?;
    wait_for_capacity(ctx, "/answer", "no").await?;
    ctx.add_gpu_nodes("free", 1, 4).await?;
    wait_for_capacity(ctx, "/answer", "yes").await
}

async fn check_lower_priority(ctx: &TestContext, may_preempt: bool) -> Result<()> {
    let [high, low] = ["high", "low"].map(|it| format!("{}-{it}", ctx.namespace()));
    let policy = if may_preempt {
        "PreemptLowerPriority"
    } else {
        "Never"
    };
    for class in [
        format!("{high} --value=0 --preemption-policy={policy}"),
        format!("{low} --value=-10"),
    ] {
        ctx.kubectl_line(&format!("create priorityclass {class}"))
            .await?;
    }
    let set = |name: &str, class: &str| {
        one_group(ctx, name, 1).pod(json!({"spec": {"priorityClassName": class}}))
    };
    run_with_free_capacity(ctx, set("demo", &high), 1).await?;
    ctx.create_and_wait(set("placeholder", &low)).await?;
    if may_preempt {
        wait_for_capacity(ctx, "/reason", "preemption").await?;
    } else {
        wait_for_capacity(ctx, "/answer", "no").await?;
    }
    ctx.kubectl(&["delete", "priorityclass", &high, &low])
        .await
        .map(drop)
}

async fn check_local_volume(ctx: &TestContext) -> Result<()> {
    let nodes = ctx.add_gpu_nodes("used", 2, 8).await?;
    let (volume, size) = (ctx.namespace(), json!({"storage": "1Gi"}));
    let on_node = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [nodes[0]]});
    ctx.env().target().apply(&[json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": volume},
        "spec": {
            "capacity": size, "accessModes": ["ReadWriteOnce"], "local": {"path": "/models"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
        },
    })])?;
    // The annotation lets the scheduler use the claim without waiting for the volume controller.
    ctx.create(json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "models", "annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
        "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": size},
            "storageClassName": "", "volumeName": volume,
        },
    }))
    .await?;
    let mut pod = probed_pod(ctx, 8);
    pod["spec"]["volumes"] =
        json!([{"name": "m", "persistentVolumeClaim": {"claimName": "models"}}]);
    pod["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "m", "mountPath": "/models"}]);
    ctx.create_and_wait(LwsBuilder::new("demo", 1, 1).pod(pod))
        .await?;
    let text = "Node drain Down until the node returns, because a volume is tied to it";
    wait_for_text(ctx, text).await?;
    ctx.kubectl(&["delete", "pv", volume, "--wait=false"])
        .await
        .map(drop)
}

#[tokio::test]
async fn advice_ends_for_a_user_who_can_read_only_one_namespace() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.add_gpu_nodes("used", 1, 8).await?;
        ctx.create_and_wait(one_group(ctx, "demo", 1)).await?;
        ctx.kubectl_line(&format!("create role reader {READ_ONLY}"))
            .await?;
        ctx.kubectl_line("create rolebinding reader --role=reader --user=reader")
            .await?;
        let arguments = ["demo", "--as=reader"];
        let first = wait_for_output(ctx, &arguments, "", "Node drain With free capacity:").await?;
        for text in ["Without it:", "To find out", "Alternatively"] {
            ensure!(first.mentions(text), "{first:?}");
        }

        run_first_annotate_command(ctx, &first.stdout).await?;
        let text = "Node drain With free capacity: Keeps serving";
        let second = wait_for_output(ctx, &arguments, "", text).await?;
        ensure!(!second.mentions("kubectl annotate"), "{second:?}");
        Ok(())
    })
    .await
}

/// Runs the first `kubectl annotate` of a forecast in a shell, because users paste it into one.
async fn run_first_annotate_command(ctx: &TestContext, forecast: &str) -> Result<()> {
    let (_, rest) = forecast
        .split_once("kubectl annotate ")
        .context("the forecast has no annotation")?;
    let (arguments, _) = rest.split_once("}'\n").context("the value does not end")?;
    let target = ctx.env().target();
    let output = Command::new("sh")
        .args(["-c", &format!("\"$0\" annotate {arguments}}}'")])
        .arg(target.kubectl_path())
        .env("KUBECACHEDIR", target.dir().join("kubectl-cache"))
        .output()
        .await?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

#[tokio::test]
async fn patch_changes_only_the_remedied_fields_and_checks_the_roles() -> Result<()> {
    on_shared_cluster(async |ctx| {
        // The nodes fit both roles, and one more group of each.
        ctx.add_gpu_nodes("free", 4, 8).await?;
        let set = DsBuilder::new("demo", &[("prefill", 1), ("decode", 1)]).pods(probed_pod(ctx, 8));
        let manifest = Value::from(set);
        let input = manifest.to_string();
        wait_for_output(ctx, &["-f", "-"], &input, "of each role: yes").await?;
        let patch = wait_for_output(ctx, &["-f", "-", "--patch"], &input, "op:").await?;
        let hook = wait_for_output(ctx, &["-f", "-", "--patch", "--hook"], &input, "op:").await?;
        let patched = kustomize(ctx, &manifest, &patch.stdout).await?;
        let patched = kustomize(ctx, &patched, &hook.stdout).await?;
        ctx.dry_run_create(patched.clone()).await?;

        let mut remedied = vec!["/spec/progressDeadlineSeconds".to_owned()];
        for role in 0..2 {
            let fields = [
                "failurePolicy",
                "disruptionPolicy",
                "capacityPolicy",
                "rolloutStrategy",
                "leaderWorkerTemplate/workerTemplate/spec/terminationGracePeriodSeconds",
                "leaderWorkerTemplate/workerTemplate/spec/containers/0/lifecycle",
            ];
            remedied.extend(fields.map(|field| format!("/spec/roles/{role}/spec/{field}")));
        }
        let mut rest = patched;
        for path in remedied {
            let removal = json!([{"op": "remove", "path": path}]);
            let removal: json_patch::Patch = serde_json::from_value(removal)?;
            json_patch::patch(&mut rest, &removal).context(path)?;
        }
        assert_eq!(rest, manifest);

        let roles = rest["spec"]["roles"].as_array_mut();
        roles.context("the set has no roles")?.reverse();
        let reordered = kustomize(ctx, &rest, &patch.stdout).await;
        let error = reordered.err().context("the patch ignores the roles")?;
        let error = format!("{error:#}");
        ensure!(error.contains("/spec/roles/0/name"), "{error}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn committed_patch_keeps_a_later_partition() -> Result<()> {
    on_shared_cluster(async |ctx| {
        ctx.add_gpu_nodes("free", 2, 8).await?;
        let mut manifest = one_group(ctx, "demo", 1).json();
        let input = manifest.to_string();
        let patch = wait_for_output(ctx, &["-f", "-", "--patch"], &input, "maxSurge").await?;
        manifest["spec"]["rolloutStrategy"] =
            json!({"rollingUpdateConfiguration": {"partition": 1}});
        let spec = kustomize(ctx, &manifest, &patch.stdout).await?["spec"].take();
        let limits = &spec["rolloutStrategy"]["rollingUpdateConfiguration"];
        assert_eq!(
            *limits,
            json!({"partition": 1, "maxSurge": 1, "maxUnavailable": 0})
        );
        assert_eq!(spec["capacityPolicy"], json!({}));
        assert_eq!(
            spec["leaderWorkerTemplate"],
            manifest["spec"]["leaderWorkerTemplate"]
        );
        Ok(())
    })
    .await
}

/// Applies a patch to a set with `kubectl kustomize`.
async fn kustomize(ctx: &TestContext, manifest: &Value, patch: &str) -> Result<Value> {
    let dir = tempfile::tempdir()?;
    let kustomization = json!({
        "resources": ["set.yaml"],
        "patches": [{"path": "patch.yaml", "target": {"kind": manifest["kind"]}}],
    });
    for (name, text) in [
        ("kustomization.yaml", kustomization.to_string()),
        ("set.yaml", manifest.to_string()),
        ("patch.yaml", patch.to_owned()),
    ] {
        fs::write(dir.path().join(name), text)?;
    }
    let path = dir.path().display().to_string();
    let output = ctx.kubectl(&["kustomize", &path]).await?;
    Ok(serde_saphyr::from_str(&output)?)
}

#[tokio::test]
async fn forecast_recognizes_a_stopped_manager_and_upstream() -> Result<()> {
    on_own_cluster_in(NAMESPACE, "forecast", async |ctx| {
        wait_for("the manager holds the Lease", async || {
            Ok(!holder(ctx).await?.is_empty())
        })
        .await?;
        restore(ctx, RECORDED_LWS).await?;
        wait_for_output(ctx, &["plain"], "", "no policy acts").await?;

        ctx.kubectl_line(&format!("create clusterrole reader {READ_ONLY},nodes"))
            .await?;
        ctx.kubectl_line("create clusterrolebinding reader --clusterrole=reader --user=reader")
            .await?;
        remove_policies_from_the_crd(ctx).await?;
        let versions = "get lws,sts,pods,services,controllerrevisions \
                        -o jsonpath={.items[*].metadata.resourceVersion}";
        let before = ctx.kubectl_line(versions).await?;
        let text = "The upstream controller manages this cluster";
        let output = wait_for_output(ctx, &["-A", "--as=reader"], "", text).await?;
        ensure!(output.success, "{output:?}");
        ensure!(output.mentions(" -> "), "{output:?}");
        assert_eq!(ctx.kubectl_line(versions).await?, before);
        Ok(())
    })
    .await
}

#[tokio::test]
async fn readme_shows_the_forecast_of_its_manifest_under_upstream() -> Result<()> {
    on_own_cluster("readme", async |ctx| {
        run_shown_set(ctx).await?;
        ctx.env().terminate_manager()?;

        // The model now seems to have loaded in 10 minutes.
        let patch = json!({"status": {"conditions": [
            {"type": "PodScheduled", "lastTransitionTime": "2020-01-01T00:00:00Z"},
            {"type": "Ready", "lastTransitionTime": "2020-01-01T00:10:00Z"},
        ]}});
        let pods = ctx.state().pod_uids("my-model");
        for pod in pods.keys() {
            ctx.kubectl_line(&format!("patch pod {pod} --subresource=status -p {patch}"))
                .await?;
        }
        remove_policies_from_the_crd(ctx).await?;

        let first_words = "The upstream controller";
        let output = wait_for_output(ctx, &["my-model"], "", first_words).await?;
        let shown = block(first_words)?;
        let start = shown.trim_end_matches("…\n");
        ensure!(output.stdout.starts_with(start), "{}", output.stdout);
        Ok(())
    })
    .await
}

/// Makes the schema of LeaderWorkerSets resemble that of upstream.
async fn remove_policies_from_the_crd(ctx: &TestContext) -> Result<()> {
    let spec = "/spec/versions/0/schema/openAPIV3Schema/properties/spec";
    let policies = ["failurePolicy", "disruptionPolicy", "capacityPolicy"];
    let remove = |name| json!({"op": "remove", "path": format!("{spec}/properties/{name}")});
    let mut patch = Vec::from(policies.map(remove));
    // A validation rule must not refer to a field that the schema lacks.
    patch.push(
        json!({"op": "add", "path": format!("{spec}/x-kubernetes-validations"), "value": []}),
    );
    let (crd, patch) = ("leaderworkersets.leaderworkerset.x-k8s.io", json!(patch));
    ctx.kubectl_line(&format!("patch crd {crd} --type=json -p {patch}"))
        .await
        .map(drop)
}
