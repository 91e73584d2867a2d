//! Kueue beside us: its real manager admits groups by quota.
//!
//! Groups take 4 CPUs each: 2 for the leader and 1 for each of two workers.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use lws_api::names::{annotation, label};
use lws_e2e::{
    Bench, Kind, Kueue, Manifest, Object, QUEUE, TOPOLOGY_QUEUE, World, is_admitted, on_own_cluster,
};
use serde_json::{Value, json};

const IMAGE: &str = "nginx:1.27";
const GATE: &str = "kueue.x-k8s.io/admission";
const MANAGED: &str = "kueue.x-k8s.io/managed";
const GROUP_NAME: &str = "kueue.x-k8s.io/pod-group-name";
const GROUP_SIZE: &str = "kueue.x-k8s.io/pod-group-total-count";
const ROLE: &str = "kueue.x-k8s.io/role-hash";
/// What it writes into templates.
const WRITTEN: [(&str, &str); 2] = [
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

fn queued(name: &str, replicas: i64, size: i64) -> Manifest {
    Manifest::new(name, replicas, size)
        .metadata(json!({"labels": {"kueue.x-k8s.io/queue-name": QUEUE}}))
        .pod(template(1, IMAGE))
}

fn with_leader(name: &str, replicas: i64) -> Manifest {
    queued(name, replicas, 3).group(json!({"leaderTemplate": template(2, IMAGE)}))
}

fn is_gated(pod: &Object) -> bool {
    let gates = pod.at("/spec/schedulingGates").as_array();
    gates.is_some_and(|gates| gates.iter().any(|gate| gate["name"] == GATE))
}

/// Groups of a set, each with the number of its pods, of those that are held, and of those that are ready.
fn groups(world: &World, set: &str) -> BTreeMap<String, (usize, usize, usize)> {
    let mut groups: BTreeMap<_, (usize, usize, usize)> = BTreeMap::new();
    for pod in world.pods_of(set) {
        let index = pod.label(label::GROUP_INDEX).unwrap_or_default();
        let (all, held, ready) = groups.entry(index.to_owned()).or_default();
        *all += 1;
        *held += usize::from(is_gated(pod));
        *ready += usize::from(pod.is_ready());
    }
    groups
}

/// Waits until so many groups run and so many wait, each as a whole, and says which wait.
async fn until_split(bench: &Bench, set: &str, run: usize, wait: usize) -> Result<Vec<String>> {
    let what = format!("{run} groups of {set} run and {wait} wait");
    bench
        .until(&what, |world| {
            let count = |wanted| {
                groups(world, set)
                    .values()
                    .filter(|of| **of == wanted)
                    .count()
            };
            (count((3, 0, 3)), count((3, 3, 0))) == (run, wait)
                && groups(world, set).len() == run + wait
        })
        .await?;
    let groups = groups(&bench.world(), set).into_iter();
    Ok(groups
        .filter(|(_, (_, held, _))| *held > 0)
        .map(|(index, _)| index)
        .collect())
}

/// Whether any pod of a group was seen without the gate since a mark.
fn was_let_in(world: &World, set: &str, group: &str, since: usize) -> bool {
    world.history()[since..].iter().any(|change| {
        let pod = &change.object;
        change.kind == Kind::Pod
            && pod.label(label::NAME) == Some(set)
            && pod.label(label::GROUP_INDEX) == Some(group)
            && !is_gated(pod)
    })
}

/// KQ-1: what it and the user write into templates reaches the templates of the sets, and the pods.
fn check_templates(world: &World, set: &str) {
    let templates = world
        .all(Kind::StatefulSet)
        .filter(|of| of.label(label::NAME) == Some(set));
    let templates = templates.map(|of| of.at("/spec/template/metadata").clone());
    let pods = world.pods_of(set).map(|pod| pod["metadata"].clone());
    let all: Vec<Value> = templates.chain(pods).collect();
    assert_eq!(all.len(), 4 + 9);
    for metadata in all {
        for (key, value) in WRITTEN {
            assert_eq!(metadata["annotations"][key], value, "{metadata}");
        }
        assert_eq!(
            metadata["labels"]["example.com/role"], "decode",
            "{metadata}"
        );
    }
}

/// KQ-2 to KQ-5: a Workload per group with a set of pods per template; the pods of the group name it.
fn check_workloads(world: &World, set: &str, workloads: &[Value]) {
    let mut named = BTreeSet::new();
    for pod in world.pods_of(set) {
        let leads = pod.annotation(annotation::LEADER_NAME).is_none();
        assert_eq!(leads, pod.is_leader(), "{pod:?}");
        let role = if leads { "leader" } else { "worker" };
        assert_eq!(pod.annotation(ROLE), Some(role), "{pod:?}");
        assert_eq!(pod.annotation(GROUP_SIZE), Some("3"), "{pod:?}");
        let workload = pod.label(GROUP_NAME).unwrap_or_default();
        let index = pod.label(label::GROUP_INDEX).unwrap_or_default();
        assert!(
            workload.starts_with(&format!("leaderworkerset-{set}-{index}-")),
            "{pod:?}"
        );
        named.insert(workload.to_owned());
    }
    let names = workloads.iter().map(|of| of["metadata"]["name"].clone());
    assert_eq!(json!(named), Value::from_iter(names));
    for workload in workloads {
        assert_eq!(pod_sets(workload), json!([["leader", 1], ["worker", 2]]));
    }
}

/// Names and counts.
fn pod_sets(workload: &Value) -> Value {
    let sets = workload["spec"]["podSets"].as_array().into_iter().flatten();
    sets.map(|of| json!([of["name"], of["count"]])).collect()
}

/// KQ-7: what it put onto a pod stays, and what it took away does not come back.
fn check_nothing_is_reverted(world: &World) {
    let mut pods: BTreeMap<&str, (bool, bool)> = BTreeMap::new();
    for change in world
        .history()
        .iter()
        .filter(|change| change.kind == Kind::Pod)
    {
        let pod = &change.object;
        let (managed, gated) = (pod.label(MANAGED).is_some(), is_gated(pod));
        let (was_managed, was_gated) = pods.entry(pod.uid()).or_insert((managed, gated));
        assert!(managed || !*was_managed, "{pod:?} lost a label");
        assert!(!gated || *was_gated, "{pod:?} got its gate back");
        (*was_managed, *was_gated) = (managed, gated);
    }
}

#[tokio::test]
#[ignore = "suite kueue: Kueue takes minutes to build"]
async fn kueue_admits_whole_groups() -> Result<()> {
    on_own_cluster("kueue", async |bench| {
        let start = bench.plant().audit_log().position()?;
        let kueue = Kueue::start(bench, 8).await?;
        quota_for_two_of_three_groups(bench, &kueue).await?;
        more_groups_than_quota(bench, &kueue).await?;
        a_rollout_without_surge_needs_no_quota(bench, &kueue).await?;
        a_surge_group_needs_quota(bench, &kueue).await?;
        a_recreated_group_keeps_its_quota(bench).await?;
        the_end_of_a_set_frees_its_quota(bench, &kueue).await?;
        groups_without_leader_template(bench, &kueue).await?;
        the_example_runs(bench).await?;
        workers_on_one_host(bench).await?;
        check_nothing_is_reverted(&bench.world());
        let requests = bench.plant().audit_log().since(start)?;
        let changes = requests.iter().filter(|request| {
            let is_change = matches!(request.verb.as_str(), "patch" | "update");
            request.is_ours() && is_change && request.resource == "pods"
        });
        assert_eq!(changes.collect::<Vec<_>>(), Vec::<&lws_e2e::Request>::new());
        Ok(())
    })
    .await
}

async fn quota_for_two_of_three_groups(bench: &Bench, kueue: &Kueue<'_>) -> Result<()> {
    bench.create(with_leader("demo", 3)).await?;
    kueue.until_admitted("demo", 3, 2).await?;
    let waiting = until_split(bench, "demo", 2, 1).await?;
    bench.settled().await?;
    let [waiting] = &waiting[..] else {
        panic!("{waiting:?}");
    };
    let workloads = kueue.workloads("demo").await?;
    check_templates(&bench.world(), "demo");
    check_workloads(&bench.world(), "demo", &workloads);
    assert!(!was_let_in(&bench.world(), "demo", waiting, 0));
    bench
        .until("the status tells of the groups that run", |world| {
            world.set("demo").number("/status/readyReplicas") == 2
        })
        .await?;
    let said = bench.plugin(&["status", "demo"]).await?;
    let reasons = said.text.matches("it waits for Kueue to admit its group");
    assert_eq!(reasons.count(), 3, "{}", said.text);

    kueue.set_quota(12)?;
    bench.until_available("demo").await?;
    kueue.until_admitted("demo", 3, 3).await
}

/// Scaling down gives quota back, and scaling up beyond it makes a whole group wait.
async fn more_groups_than_quota(bench: &Bench, kueue: &Kueue<'_>) -> Result<()> {
    bench.create(with_leader("other", 1)).await?;
    kueue.until_admitted("other", 1, 0).await?;
    until_split(bench, "other", 0, 1).await?;
    bench.scale("demo", 2).await?;
    kueue.until_admitted("demo", 2, 2).await?;
    bench.until_available("other").await?;
    bench.until_available("demo").await?;

    let mark = bench.mark();
    bench.scale("demo", 3).await?;
    kueue.until_admitted("demo", 3, 2).await?;
    assert_eq!(until_split(bench, "demo", 2, 1).await?, ["2"]);
    bench.settled().await?;
    assert!(!was_let_in(&bench.world(), "demo", "2", mark));
    bench.delete(Kind::Set, "other").await?;
    bench.until_available("demo").await?;
    bench.scale("demo", 2).await?;
    kueue.until_admitted("demo", 2, 2).await?;
    bench.until_available("demo").await?;
    kueue.set_quota(8)
}

fn with_image(image: &str, max_surge: i64, max_unavailable: i64) -> Manifest {
    with_leader("demo", 2)
        .pod(template(1, image))
        .budget(max_surge.into(), max_unavailable.into())
}

/// UIDs of the Workloads of `demo`.
async fn workload_uids(kueue: &Kueue<'_>) -> Result<BTreeSet<String>> {
    let workloads = kueue.workloads("demo").await?;
    let uids = workloads.iter().map(|of| of["metadata"]["uid"].to_string());
    Ok(uids.collect())
}

/// What Kueue counts may not change; images may, group by group under the quota that each has.
async fn a_rollout_without_surge_needs_no_quota(bench: &Bench, kueue: &Kueue<'_>) -> Result<()> {
    let change = json!({"leaderWorkerTemplate": {"workerTemplate": template(2, IMAGE)}});
    let denial = bench
        .patch_refused(Kind::Set, "demo", json!({"spec": change}))
        .await?;
    denial.names(
        "workerTemplate.spec.containers[0].resources.requests",
        "immutable",
    );
    let (before, mark) = (workload_uids(kueue).await?, bench.mark());
    bench.replace_spec(with_image("nginx:1.28", 0, 1)).await?;
    bench.until_available("demo").await?;
    assert_eq!(workload_uids(kueue).await?, before);
    let world = bench.world();
    assert!(world.fewest_ready_groups("demo", mark) >= 1);
    assert!(runs(&world, "nginx:1.28"));
    Ok(())
}

/// Whether all workers of `demo` have this image.
fn runs(world: &World, image: &str) -> bool {
    let mut workers = world.pods_of("demo").filter(|pod| !pod.is_leader());
    workers.all(|pod| pod.container("c")["image"] == image)
}

/// With all quota in use a rollout by surge waits, and takes nothing away meanwhile.
async fn a_surge_group_needs_quota(bench: &Bench, kueue: &Kueue<'_>) -> Result<()> {
    let before = bench.world().all_uids("demo");
    let mark = bench.mark();
    bench.replace_spec(with_image("nginx:1.29", 1, 0)).await?;
    kueue.until_admitted("demo", 3, 2).await?;
    assert_eq!(until_split(bench, "demo", 2, 1).await?, ["2"]);
    bench.settled().await?;
    assert!(!was_let_in(&bench.world(), "demo", "2", mark));
    let mut now = bench.world().all_uids("demo");
    now.retain(|name, _| !name.starts_with("demo-2"));
    assert_eq!(now, before);

    kueue.set_quota(12)?;
    bench
        .until("the surge group runs", |world| {
            world.group("demo", 2).iter().any(|pod| pod.is_ready())
        })
        .await?;
    // Kueue may end the surge group too early: once as many groups are updated as the set has, no matter which.
    bench
        .until("as many groups are updated as there shall be", |world| {
            world.set("demo").number("/status/updatedReplicas") >= 2
        })
        .await?;
    bench.replace_spec(with_image("nginx:1.29", 0, 1)).await?;
    bench.until_available("demo").await?;
    kueue.until_admitted("demo", 2, 2).await?;
    assert!(runs(&bench.world(), "nginx:1.29"));
    Ok(())
}

async fn a_recreated_group_keeps_its_quota(bench: &Bench) -> Result<()> {
    let before = bench.world().uids("demo", 0);
    bench.restart("demo-0-1", "c").await?;
    bench
        .until("the group is new", |world| {
            world.is_replaced("demo", 0, &before)
        })
        .await?;
    bench.until_available("demo").await
}

async fn the_end_of_a_set_frees_its_quota(bench: &Bench, kueue: &Kueue<'_>) -> Result<()> {
    kueue.set_quota(8)?;
    bench.create(with_leader("next", 1)).await?;
    kueue.until_admitted("next", 1, 0).await?;
    bench.delete(Kind::Set, "demo").await?;
    bench.until_gone("demo").await?;
    kueue.until_admitted("demo", 0, 0).await?;
    bench.until_available("next").await?;
    bench.delete(Kind::Set, "next").await?;
    kueue.until_admitted("next", 0, 0).await
}

/// KQ-10, KQ-12: no leader template is made up, and the Workload counts workers that do not exist yet.
async fn groups_without_leader_template(bench: &Bench, kueue: &Kueue<'_>) -> Result<()> {
    let set = queued("plain", 1, 2).spec(json!({"startupPolicy": "LeaderReady"}));
    bench.create(set).await?;
    bench.until_available("plain").await?;
    let workloads = kueue.workloads("plain").await?;
    assert!(workloads.iter().all(is_admitted), "{workloads:?}");
    let sets: Vec<Value> = workloads.iter().map(pod_sets).collect();
    assert_eq!(sets, [json!([["main", 2]])]);
    let group = bench
        .world()
        .set("plain")
        .at("/spec/leaderWorkerTemplate")
        .clone();
    assert_eq!(group.get("leaderTemplate"), None, "{group}");
    Ok(())
}

async fn the_example_runs(bench: &Bench) -> Result<()> {
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/kueue/lws.yaml");
    bench.kubectl(&["apply", "--filename", example]).await?;
    bench.until_available("queued").await
}

/// KQ-5: Kueue places pods by their worker index, each on the host that it chose.
async fn workers_on_one_host(bench: &Bench) -> Result<()> {
    let topology = json!({"kueue.x-k8s.io/podset-required-topology": "kubernetes.io/hostname"});
    let set = with_leader("placed", 2)
        .metadata(json!({"labels": {"kueue.x-k8s.io/queue-name": TOPOLOGY_QUEUE}}))
        .pod(json!({"metadata": {"annotations": topology}}));
    bench.create(set).await?;
    bench.until_available("placed").await?;
    let world = bench.world();
    for group in 0..2 {
        let workers = world
            .group("placed", group)
            .into_iter()
            .filter(|pod| !pod.is_leader());
        let hosts: BTreeSet<_> = workers
            .map(|pod| {
                (
                    pod.text("/spec/nodeName"),
                    pod.at("/spec/nodeSelector").to_string(),
                )
            })
            .collect();
        let [(node, selector)] = &Vec::from_iter(hosts)[..] else {
            panic!("{}", world.describe());
        };
        assert!(selector.contains(node), "{selector}");
    }
    Ok(())
}
