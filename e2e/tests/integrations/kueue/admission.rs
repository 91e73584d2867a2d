//! Quota-based admission of groups by a real Kueue manager.
//!
//! Each group requests 4 CPUs: 2 for the leader and 1 for each of its two workers.
//!
//! Fixtures and terms are defined in [`lws_e2e`].

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use lws_api::names::{annotation, label};
use lws_e2e::fixtures::capacity::{NEW, OLD, wait_for_only};
use lws_e2e::{
    DsBuilder, Kind, Kueue, LwsBuilder, NamespaceState, Object, QUEUE, TOPOLOGY_QUEUE, TestContext,
    URGENT, is_admitted, on_own_cluster,
};
use lws_forecast::OVERRIDES_WITHOUT_CAPACITY;
use serde_json::{Value, json};

const IMAGE: &str = "nginx:1.27";
/// The scheduling gate, labels and annotations that Kueue puts on pods.
const GATE: &str = "kueue.x-k8s.io/admission";
const MANAGED: &str = "kueue.x-k8s.io/managed";
const GROUP_NAME: &str = "kueue.x-k8s.io/pod-group-name";
const GROUP_SIZE: &str = "kueue.x-k8s.io/pod-group-total-count";
const ROLE: &str = "kueue.x-k8s.io/role-hash";
/// Annotations that Kueue adds to the pod templates.
const KUEUE_ANNOTATIONS: [(&str, &str); 2] = [
    (
        "kueue.x-k8s.io/pod-suspending-parent",
        "leaderworkerset.x-k8s.io/leaderworkerset",
    ),
    ("kueue.x-k8s.io/pod-group-serving", "true"),
];

fn template(cpus: i64, image: &str) -> Value {
    json!({
        "metadata": {"labels": {"example.com/role": "decode"}},
        "spec": {"containers": [{
            "name": "c", "image": image, "resources": {"requests": {"cpu": cpus}},
        }]},
    })
}

/// Builds a LeaderWorkerSet in the LocalQueue [`QUEUE`] whose pods each request 1 CPU.
fn queued(name: &str, replicas: i64, size: i64) -> LwsBuilder {
    LwsBuilder::new(name, replicas, size)
        .metadata(json!({"labels": {"kueue.x-k8s.io/queue-name": QUEUE}}))
        .pod(template(1, IMAGE))
}

/// Builds a LeaderWorkerSet like [`queued`], with groups of 3 pods whose leader requests 2 CPUs.
fn queued_with_leader(name: &str, replicas: i64) -> LwsBuilder {
    queued(name, replicas, 3).group(json!({"leaderTemplate": template(2, IMAGE)}))
}

fn is_gated(pod: &Object) -> bool {
    pod.has_scheduling_gate(GATE)
}

/// Returns the (total, gated, ready) pod counts by group index.
fn pod_counts(state: &NamespaceState, set: &str) -> BTreeMap<String, (usize, usize, usize)> {
    let mut groups: BTreeMap<_, (usize, usize, usize)> = BTreeMap::new();
    for pod in state.pods_of(set) {
        let index = pod.label(label::GROUP_INDEX).unwrap_or_default();
        let (all, gated, ready) = groups.entry(index.to_owned()).or_default();
        *all += 1;
        *gated += usize::from(is_gated(pod));
        *ready += usize::from(pod.is_ready());
    }
    groups
}

/// Waits until `running` groups are fully ready and in `waiting` groups every pod has Kueue's
/// scheduling gate. Returns the indexes of the waiting groups.
async fn wait_for_groups(
    ctx: &TestContext,
    set: &str,
    running: usize,
    waiting: usize,
) -> Result<Vec<String>> {
    let description = format!("{set} has {running} running and {waiting} waiting groups");
    ctx.wait_for(&description, |state| {
        let groups = pod_counts(state, set);
        let count = |expected| groups.values().filter(|item| **item == expected).count();
        let (all_ready, all_gated) = ((3, 0, 3), (3, 3, 0));
        (count(all_ready), count(all_gated)) == (running, waiting)
            && groups.len() == running + waiting
    })
    .await?;
    let groups = pod_counts(&ctx.state(), set).into_iter();
    Ok(groups
        .filter(|(_, (_, gated, _))| *gated > 0)
        .map(|(index, _)| index)
        .collect())
}

/// Returns whether a pod of a group lacked Kueue's gate after the history position `since`.
fn was_ungated(state: &NamespaceState, set: &str, group: &str, since: usize) -> bool {
    state.history()[since..].iter().any(|change| {
        let pod = &change.object;
        change.kind == Kind::Pod
            && pod.label(label::NAME) == Some(set)
            && pod.label(label::GROUP_INDEX) == Some(group)
            && !is_gated(pod)
    })
}

/// Asserts that template metadata from Kueue and the user reaches the StatefulSets and pods.
fn check_templates(state: &NamespaceState, set: &str) {
    let templates = state
        .all(Kind::StatefulSet)
        .filter(|item| item.label(label::NAME) == Some(set));
    let templates = templates.map(|item| item.at("/spec/template/metadata").clone());
    let pods = state.pods_of(set).map(|pod| pod["metadata"].clone());
    let all: Vec<Value> = templates.chain(pods).collect();
    // One leader StatefulSet, three worker StatefulSets and nine pods.
    assert_eq!(all.len(), 4 + 9);
    for metadata in all {
        for (key, value) in KUEUE_ANNOTATIONS {
            assert_eq!(metadata["annotations"][key], value, "{metadata}");
        }
        assert_eq!(
            metadata["labels"]["example.com/role"], "decode",
            "{metadata}"
        );
    }
}

/// Asserts that each group's pods reference one Workload, which has a pod set per template.
fn check_workloads(state: &NamespaceState, set: &str, workloads: &[Value]) {
    let mut referenced = BTreeSet::new();
    for pod in state.pods_of(set) {
        let is_leader = pod.annotation(annotation::LEADER_NAME).is_none();
        assert_eq!(is_leader, pod.is_leader(), "{pod:?}");
        let role = if is_leader { "leader" } else { "worker" };
        assert_eq!(pod.annotation(ROLE), Some(role), "{pod:?}");
        assert_eq!(pod.annotation(GROUP_SIZE), Some("3"), "{pod:?}");
        let workload = pod.annotation(GROUP_NAME).unwrap_or_default();
        let index = pod.label(label::GROUP_INDEX).unwrap_or_default();
        assert!(
            workload.starts_with(&format!("leaderworkerset-{set}-{index}-")),
            "{pod:?}"
        );
        referenced.insert(workload.to_owned());
    }
    let names = workloads
        .iter()
        .map(|item| item["metadata"]["name"].clone());
    assert_eq!(json!(referenced), Value::from_iter(names));
    for workload in workloads {
        assert_eq!(pod_sets(workload), json!([["leader", 1], ["worker", 2]]));
    }
}

/// Returns the `[name, count]` pairs of a Workload's pod sets.
fn pod_sets(workload: &Value) -> Value {
    let sets = workload["spec"]["podSets"].as_array().into_iter().flatten();
    sets.map(|item| json!([item["name"], item["count"]]))
        .collect()
}

/// Asserts that no pod lost Kueue's label or regained a gate that Kueue removed.
fn check_nothing_is_reverted(state: &NamespaceState) {
    let mut pods: BTreeMap<&str, (bool, bool)> = BTreeMap::new();
    for pod in state.versions(Kind::Pod) {
        let (managed, gated) = (pod.label(MANAGED).is_some(), is_gated(pod));
        let (was_managed, was_gated) = pods.entry(pod.uid()).or_insert((managed, gated));
        assert!(managed || !*was_managed, "{pod:?} lost a label");
        assert!(!gated || *was_gated, "{pod:?} regained its scheduling gate");
        (*was_managed, *was_gated) = (managed, gated);
    }
}

#[tokio::test]
async fn kueue_admits_whole_groups() -> Result<()> {
    on_own_cluster("kueue", async |ctx| {
        let start = ctx.env().audit_log().position()?;
        let kueue = Kueue::start(ctx, 8).await?;
        quota_for_two_of_three_groups(ctx, &kueue).await?;
        more_groups_than_quota(ctx, &kueue).await?;
        rollout_without_surge_reuses_quota(ctx, &kueue).await?;
        surge_group_needs_quota(ctx, &kueue).await?;
        recreated_group_keeps_its_quota(ctx).await?;
        deletion_frees_quota(ctx, &kueue).await?;
        groups_without_leader_template(ctx, &kueue).await?;
        example_runs(ctx).await?;
        workers_on_one_host(ctx).await?;
        check_nothing_is_reverted(&ctx.state());
        let requests = ctx.env().audit_log().since(start)?;
        // The manager patches only leaders, to remove its own gate and to annotate them.
        let state = ctx.state();
        let pods = state.versions(Kind::Pod);
        let leaders: BTreeSet<&str> = pods
            .filter(|pod| pod.is_leader())
            .map(Object::name)
            .collect();
        let changes = requests.iter().filter(|request| {
            let is_unexpected = request.verb == "update"
                || (request.verb == "patch" && !leaders.contains(request.name.as_str()));
            request.is_from_manager() && is_unexpected && request.resource == "pods"
        });
        assert_eq!(changes.collect::<Vec<_>>(), Vec::<&lws_e2e::Request>::new());
        Ok(())
    })
    .await
}

#[tokio::test]
async fn recommended_annotation_works_under_kueue() -> Result<()> {
    on_own_cluster("kueue-overrides", async |ctx| {
        let kueue = Kueue::start(ctx, 0).await?;
        let metadata = json!({"annotations": {annotation::OVERRIDES: OVERRIDES_WITHOUT_CAPACITY}});
        let set = queued_with_leader("demo", 1).group(json!({"maxGroupRestarts": 1}));
        ctx.create(set.metadata(metadata)).await?;
        let names_the_gate = |state: &NamespaceState| {
            let available = state.lws("demo").condition_entry("Available");
            available.is_some_and(|it| it["message"].to_string().contains(GATE))
        };
        ctx.wait_for("the set names Kueue's gate", names_the_gate)
            .await?;
        kueue.set_quota(4)?;
        ctx.wait_for_available("demo").await?;

        let worker = ctx.state().pod("demo-0-1").clone();
        let before = ctx.state().group_uids("demo", 0);
        ctx.drain_node_of(&worker).await?;
        ctx.wait_for_replacement("demo", 0, &before).await?;
        ctx.wait_for_available("demo").await?;
        let group = json!({"workerTemplate": template(1, "nginx:1.28")});
        ctx.patch_spec("demo", json!({"leaderWorkerTemplate": group}))
            .await?;
        ctx.wait_for_available("demo").await?;
        assert!(workers_use_image(&ctx.state(), "nginx:1.28"));

        let priority = json!({"labels": {"kueue.x-k8s.io/priority-class": URGENT}});
        for round in 0..10 {
            let name = format!("urgent-{round}");
            ctx.create_and_wait(queued_with_leader(&name, 1).metadata(priority.clone()))
                .await?;
            ctx.delete(Kind::Lws, &name).await?;
            wait_for_groups(ctx, "demo", 1, 0).await?;
            ctx.wait_for_available("demo").await?;
        }
        let state = ctx.state();
        assert!(
            !state
                .versions(Kind::Lws)
                .any(|set| set.is("Degraded") || set.is("PodsFailing"))
        );
        Ok(())
    })
    .await
}

#[tokio::test]
async fn roles_of_one_and_two_groups_finish_a_rollout_in_a_full_queue() -> Result<()> {
    on_own_cluster("kueue-roles", async |ctx| {
        let _kueue = Kueue::start(ctx, 12).await?;
        for image in [OLD, NEW] {
            let group = json!({"size": 3, "leaderTemplate": template(2, image)});
            let set = DsBuilder::new("llm", &[("prefill", 1), ("decode", 2)])
                .pods(template(1, image))
                .each_role(json!({
                    "metadata": {"labels": {"kueue.x-k8s.io/queue-name": QUEUE}},
                    "spec": {"leaderWorkerTemplate": group},
                }));
            ctx.apply(set).await?;
            wait_for_only(ctx, image, 9).await?;
        }
        let state = ctx.state();
        assert!(state.all(Kind::Pod).all(|pod| pod.label(MANAGED).is_some()));
        Ok(())
    })
    .await
}

async fn quota_for_two_of_three_groups(ctx: &TestContext, kueue: &Kueue<'_>) -> Result<()> {
    ctx.create(queued_with_leader("demo", 3)).await?;
    kueue.wait_for_admitted("demo", 3, 2).await?;
    let waiting = wait_for_groups(ctx, "demo", 2, 1).await?;
    ctx.wait_for_steady_state().await?;
    let [waiting] = &waiting[..] else {
        panic!("{waiting:?}");
    };
    let workloads = kueue.workloads("demo").await?;
    check_templates(&ctx.state(), "demo");
    check_workloads(&ctx.state(), "demo", &workloads);
    assert!(!was_ungated(&ctx.state(), "demo", waiting, 0));
    ctx.wait_for_ready_groups("demo", 2).await?;
    let output = ctx.plugin(&["status", "demo", "-o", "wide"]).await?;
    let reasons = output.stdout.matches("is waiting for another program");
    assert_eq!(reasons.count(), 3, "{}", output.stdout);

    kueue.set_quota(12)?;
    ctx.wait_for_available("demo").await?;
    kueue.wait_for_admitted("demo", 3, 3).await
}

/// Checks that scaling down frees quota and that a group beyond the quota stays fully gated.
async fn more_groups_than_quota(ctx: &TestContext, kueue: &Kueue<'_>) -> Result<()> {
    ctx.create(queued_with_leader("other", 1)).await?;
    kueue.wait_for_admitted("other", 1, 0).await?;
    wait_for_groups(ctx, "other", 0, 1).await?;
    ctx.scale("demo", 2).await?;
    kueue.wait_for_admitted("demo", 2, 2).await?;
    ctx.wait_for_available("other").await?;
    ctx.wait_for_available("demo").await?;

    let since = ctx.history_position();
    ctx.scale("demo", 3).await?;
    kueue.wait_for_admitted("demo", 3, 2).await?;
    assert_eq!(wait_for_groups(ctx, "demo", 2, 1).await?, ["2"]);
    ctx.wait_for_steady_state().await?;
    assert!(!was_ungated(&ctx.state(), "demo", "2", since));
    ctx.delete(Kind::Lws, "other").await?;
    ctx.wait_for_available("demo").await?;
    ctx.scale("demo", 2).await?;
    kueue.wait_for_admitted("demo", 2, 2).await?;
    ctx.wait_for_available("demo").await?;
    kueue.set_quota(8)
}

fn with_image(image: &str, max_surge: i64, max_unavailable: i64) -> LwsBuilder {
    queued_with_leader("demo", 2)
        .pod(template(1, image))
        .max_surge(max_surge)
        .max_unavailable(max_unavailable)
}

/// Returns the UIDs of the Workloads of `demo`.
async fn workload_uids(kueue: &Kueue<'_>) -> Result<BTreeSet<String>> {
    let workloads = kueue.workloads("demo").await?;
    let uids = workloads
        .iter()
        .map(|item| item["metadata"]["uid"].to_string());
    Ok(uids.collect())
}

/// Checks that an image update reuses each group's quota. Kueue rejects changes to resources.
async fn rollout_without_surge_reuses_quota(ctx: &TestContext, kueue: &Kueue<'_>) -> Result<()> {
    let change = json!({"leaderWorkerTemplate": {"workerTemplate": template(2, IMAGE)}});
    let denial = ctx
        .expect_patch_denied(Kind::Lws, "demo", json!({"spec": change}))
        .await?;
    denial.assert_mentions(
        "workerTemplate.spec.containers[0].resources.requests",
        "immutable",
    );
    let (before, since) = (workload_uids(kueue).await?, ctx.history_position());
    ctx.replace_spec(with_image("nginx:1.28", 0, 1)).await?;
    ctx.wait_for_available("demo").await?;
    assert_eq!(workload_uids(kueue).await?, before);
    let state = ctx.state();
    assert!(state.min_ready_groups("demo", since) >= 1);
    assert!(workers_use_image(&state, "nginx:1.28"));
    Ok(())
}

/// Returns whether all workers of `demo` use `image`.
fn workers_use_image(state: &NamespaceState, image: &str) -> bool {
    let mut workers = state.pods_of("demo").filter(|pod| !pod.is_leader());
    workers.all(|pod| pod.image() == image)
}

/// Checks that a surge rollout waits, without deleting pods, while the quota is exhausted.
async fn surge_group_needs_quota(ctx: &TestContext, kueue: &Kueue<'_>) -> Result<()> {
    let before = ctx.state().pod_uids("demo");
    let since = ctx.history_position();
    ctx.replace_spec(with_image("nginx:1.29", 1, 0)).await?;
    kueue.wait_for_admitted("demo", 3, 2).await?;
    assert_eq!(wait_for_groups(ctx, "demo", 2, 1).await?, ["2"]);
    ctx.wait_for_steady_state().await?;
    assert!(!was_ungated(&ctx.state(), "demo", "2", since));
    let mut now = ctx.state().pod_uids("demo");
    now.retain(|name, _| !name.starts_with("demo-2"));
    assert_eq!(now, before);

    kueue.set_quota(12)?;
    ctx.wait_for("the surge group runs", |state| {
        state.group("demo", 2).iter().any(|pod| pod.is_ready())
    })
    .await?;
    // Kueue may remove the surge group as soon as `updatedReplicas` reaches `spec.replicas`, even
    // if an old group remains. Finish the rollout with `maxUnavailable` instead.
    ctx.wait_for("two groups are updated", |state| {
        state.lws("demo").int_at("/status/updatedReplicas") >= 2
    })
    .await?;
    ctx.replace_spec(with_image("nginx:1.29", 0, 1)).await?;
    ctx.wait_for_available("demo").await?;
    kueue.wait_for_admitted("demo", 2, 2).await?;
    assert!(workers_use_image(&ctx.state(), "nginx:1.29"));
    Ok(())
}

async fn recreated_group_keeps_its_quota(ctx: &TestContext) -> Result<()> {
    let before = ctx.state().group_uids("demo", 0);
    ctx.restart_container("demo-0-1", "c").await?;
    ctx.wait_for_replacement("demo", 0, &before).await?;
    ctx.wait_for_available("demo").await
}

async fn deletion_frees_quota(ctx: &TestContext, kueue: &Kueue<'_>) -> Result<()> {
    kueue.set_quota(8)?;
    ctx.create(queued_with_leader("next", 1)).await?;
    kueue.wait_for_admitted("next", 1, 0).await?;
    ctx.delete(Kind::Lws, "demo").await?;
    ctx.wait_for_deletion("demo").await?;
    kueue.wait_for_admitted("demo", 0, 0).await?;
    ctx.wait_for_available("next").await?;
    ctx.delete(Kind::Lws, "next").await?;
    kueue.wait_for_admitted("next", 0, 0).await
}

/// Checks that no leader template is defaulted, which would change Kueue's pod sets, and that the
/// Workload counts workers that do not exist yet.
async fn groups_without_leader_template(ctx: &TestContext, kueue: &Kueue<'_>) -> Result<()> {
    let set = queued("plain", 1, 2).spec(json!({"startupPolicy": "LeaderReady"}));
    ctx.create_and_wait(set).await?;
    let workloads = kueue.workloads("plain").await?;
    assert!(workloads.iter().all(is_admitted), "{workloads:?}");
    let sets: Vec<Value> = workloads.iter().map(pod_sets).collect();
    assert_eq!(sets, [json!([["main", 2]])]);
    let group = ctx
        .state()
        .lws("plain")
        .at("/spec/leaderWorkerTemplate")
        .clone();
    assert_eq!(group.get("leaderTemplate"), None, "{group}");
    Ok(())
}

async fn example_runs(ctx: &TestContext) -> Result<()> {
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/kueue/lws.yaml");
    ctx.kubectl(&["apply", "--filename", example]).await?;
    ctx.wait_for_available("queued").await
}

/// Checks topology-aware scheduling, in which Kueue assigns hosts by the worker index label.
async fn workers_on_one_host(ctx: &TestContext) -> Result<()> {
    let topology = json!({"kueue.x-k8s.io/podset-required-topology": "kubernetes.io/hostname"});
    let set = queued_with_leader("placed", 2)
        .metadata(json!({"labels": {"kueue.x-k8s.io/queue-name": TOPOLOGY_QUEUE}}))
        .pod(json!({"metadata": {"annotations": topology}}));
    ctx.create_and_wait(set).await?;
    let state = ctx.state();
    for group in 0..2 {
        let workers = state
            .group("placed", group)
            .into_iter()
            .filter(|pod| !pod.is_leader());
        let hosts: BTreeSet<_> = workers
            .map(|pod| {
                (
                    pod.str_at("/spec/nodeName"),
                    pod.at("/spec/nodeSelector").to_string(),
                )
            })
            .collect();
        let [(node, selector)] = &Vec::from_iter(hosts)[..] else {
            panic!("{}", state.describe());
        };
        assert!(selector.contains(node), "{selector}");
    }
    Ok(())
}
