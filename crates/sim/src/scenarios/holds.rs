//! A replaced group keeps its nodes against a waiting pod, with `holdNodesSeconds`.
//!
//! Every run also checks the promises in [`crate::invariants::holds`]. See the
//! [notation](super#notation) for the fixtures, their arguments and the script actions.

use super::prelude::*;
use super::{crashes, generators};
use crate::actors::kubelet::{REJECTED, REJECTION};
use crate::actors::scheduler::{node_name, nominated_node};
use crate::invariants::holds::is_placeholder;

/// The pod that waits for a node.
const BATCH: &str = "batch";

pub fn scenarios() -> Vec<Scenario> {
    let mut all = Vec::new();
    for identity in ["Ordinal", "Hash"] {
        all.extend(replacements(identity));
        all.extend(endings(identity));
        all.extend(quotas(identity));
        all.extend(ds_rollouts(identity));
        all.push(Scenario::random(
            &name(identity, "random"),
            [40, 2_000],
            move |rng| {
                let spec =
                    generators::lws_spec(identity == "Hash", rng).with(policy(rng.i64(1..=90)));
                let case = Case::lws(spec).with(|setup| setup.node_capacity = Some([20; 3]));
                generators::add_faults(Faults::random_subset(rng), case, rng)
            },
        ));
    }
    all
}

/// Scenarios in which every rank returns to its node.
#[rustfmt::skip]
fn replacements(identity: &str) -> Vec<Scenario> {
    let spec = |replicas, size| holding(identity, replicas, size);
    let leader_ready = json!({"startupPolicy": "LeaderReady"});
    let parallel = json!({"podTerminationPolicy": "Parallel"});
    let short_grace = json!({"failurePolicy": {"terminationGracePeriodSeconds": 5}});
    let case = |capacity, spec, seconds, actions: Vec<UserAction>| {
        let full = contested(capacity, Case::lws(spec)).termination_seconds(seconds);
        full.then(actions).check(gets_its_nodes_back)
    };
    let mut all = Vec::new();
    for (title, capacity, spec, seconds, action) in [
        ("crash", [1, 1, 1], spec(1, 3), 0, crash(1)),
        ("crash_with_slow_termination", [1, 1, 1], spec(1, 3), 20, crash(0)),
        ("crash_of_a_single_pod", [1, 1, 0], spec(2, 1), 0, crash(0)),
        ("crash_with_leader_ready", [1, 1, 1], spec(1, 3).with(leader_ready), 0, crash(2)),
        ("crash_with_backoff", [1, 1, 1], spec(1, 3).backoff(200, 200), 0, crash(1)),
        ("crash_with_a_failure_policy", [1, 1, 1], spec(1, 3).with(short_grace), 5, crash(1)),
        ("rollout_of_one_group", [1, 1, 1], spec(1, 3), 20, image("v2")),
    ] {
        all.push(case(capacity, spec, seconds, vec![action]).named(&name(identity, title)));
    }
    // Pods that share a node, a Deployment and a deleted pod wait only so long for a stalled watch.
    let both = vec![crash(1), DisruptPod(1, 1, PodFault::Event(Event::Restart))];
    let staggered = vec![crash(1), Wait(15), DisruptPod(1, 1, PodFault::Event(Event::Restart))];
    let deleted = |worker| vec![DisruptPod(0, worker, PodFault::Delete)];
    for (title, capacity, spec, seconds, actions) in [
        ("crash_on_one_node", [3, 0, 0], spec(1, 3), 0, vec![crash(1)]),
        ("crash_beside_another_group", [2, 2, 2], spec(2, 3), 20, vec![crash(0)]),
        ("two_crashes_on_shared_nodes", [2, 2, 2], spec(2, 3), 20, both),
        ("staggered_crashes_on_shared_nodes", [2, 2, 2], spec(2, 3), 20, staggered),
        ("rollout", [2, 2, 2], spec(3, 2), 0, vec![image("v2")]),
        ("rollout_of_single_pods", [1, 1, 1], spec(3, 1), 0, vec![image("v2")]),
        ("rollout_with_slow_termination", [2, 2, 0], spec(2, 2).with(parallel), 20, vec![image("v2")]),
        ("deleted_leader", [1, 1, 1], spec(1, 3), 20, deleted(0)),
        ("deleted_worker", [1, 1, 1], spec(1, 3), 20, deleted(1)),
    ] {
        all.push(without_faults(&name(identity, title), case(capacity, spec, seconds, actions)));
    }
    // An Ordinal hold is for the group with the same index, whatever the surge.
    if identity == "Hash" {
        for (title, capacity, replicas) in [("surge", [2, 2, 2], 3), ("surge_of_one_group", [1, 1, 0], 1)] {
            let case = case(capacity, spec(replicas, 2).limits(1, 1), 20, vec![image("v2")]);
            all.push(without_faults(&name(identity, title), case));
        }
    }
    for (title, action) in [("crashes_in_a_recovery", crash(1)), ("crashes_in_a_rollout", image("v2"))] {
        let case = case([1, 1, 0], spec(1, 2), 0, vec![action]);
        all.push(crashes::case_at_every_request(&name(identity, title), case));
    }
    all
}

/// Scenarios in which a hold does not start, or ends before the successor has all nodes.
fn endings(identity: &str) -> Vec<Scenario> {
    let full = |spec| contested([1, 1, 1], Case::lws(spec)).termination_seconds(20);
    let spec = || holding(identity, 1, 3);
    let mut all = Vec::new();
    for (title, action) in [
        ("scale_down", scale(0)),
        ("deletion", delete(demo())),
        (
            "foreground_deletion",
            Delete(demo(), Cascade::Foreground, None),
        ),
        ("orphaning", Delete(demo(), Cascade::Orphan, None)),
        ("policy_removal", Edit(json!({"capacityPolicy": null}))),
    ] {
        let case = full(spec()).then([crash(1), Wait(5), CrashManager, action]);
        all.push(without_faults(
            &name(identity, title),
            case.check(placeholders_go_within(15)),
        ));
    }
    let never_ready = spec()
        .with(policy(100))
        .with(json!({"startupPolicy": "LeaderReady"}));
    let with_room = Case::running(spec()).with(|setup| setup.node_capacity = Some([3; 3]));
    // The hold outlasts the rejection of the leader, because the worker does not exist yet.
    let rejected = holding(identity, 1, 2)
        .with(json!({"startupPolicy": "LeaderReady"}))
        .backoff(120, 120);
    all.extend([
        without_faults(
            &name(identity, "rejecting_node"),
            Case::running(rejected)
                .with(|setup| setup.node_capacity = Some([1; 3]))
                .then([image(REJECTED), Wait(200), image("v2")])
                .check(no_return_to_a_rejecting_node)
                .check(serving_pods(2)),
        ),
        without_faults(
            &name(identity, "time_is_up"),
            full(never_ready)
                .then([image(BROKEN)])
                .check(placeholders_go_within(103))
                .check(batch_runs),
        ),
        without_faults(
            &name(identity, "without_policy"),
            full(spec().with(json!({"capacityPolicy": null})))
                .then([crash(1)])
                .check(no_placeholder)
                .check(batch_runs),
        ),
        without_faults(
            &name(identity, "eviction"),
            full(spec())
                .then([DisruptPod(0, 1, PodFault::Event(Event::Evict))])
                .check(no_placeholder),
        ),
        full(spec())
            .then([scale(0)])
            .check(no_placeholder)
            .named(&name(identity, "scale_down_of_a_healthy_group")),
        full(spec())
            .then([batch("urgent", 10), crash(1)])
            .check(|world| ensure(is_bound(world, "urgent"), "the urgent pod is pending"))
            .named(&name(identity, "higher_priority_wins")),
        full(spec())
            .then([resize(2)])
            .check(serving_pods(3))
            .check(batch_runs)
            .named(&name(identity, "smaller_successor")),
        with_room
            .then([resize(4)])
            .check(serving_pods(4))
            .named(&name(identity, "larger_successor")),
    ]);
    all
}

/// Scenarios in which placeholders and successors compete for a quota of pods.
fn quotas(identity: &str) -> Vec<Scenario> {
    let mut all = Vec::new();
    for (title, quota, action, pods) in [
        ("crash_with_a_full_quota", 3, crash(1), 3),
        ("crash_with_quota_for_one_placeholder", 4, crash(1), 3),
        ("crash_with_quota_for_all_placeholders", 6, crash(1), 3),
        ("larger_successor_needs_the_quota", 6, resize(6), 6),
    ] {
        let case = Case::running(holding(identity, 1, 3))
            .with(|setup| setup.node_capacity = Some([2; 3]))
            .with(|setup| setup.capacity = Capacity::Quota(quota))
            .then([action])
            .check(serving_pods(pods))
            .check(recovers_within(30));
        all.push(without_faults(&name(identity, title), case));
    }
    // Once the old pods are gone, the placeholders alone fill the quota.
    let lowered = Case::running(holding(identity, 1, 3))
        .with(|setup| setup.node_capacity = Some([2; 3]))
        .with(|setup| setup.capacity = Capacity::Quota(6))
        .termination_seconds(20)
        .then([crash(1), Wait(5), SetQuota(3)])
        .check(serving_pods(3))
        .check(recovers_within(60));
    all.push(without_faults(&name(identity, "quota_is_lowered"), lowered));
    all
}

/// Rollouts that move the nodes from one LeaderWorkerSet to another.
fn ds_rollouts(identity: &str) -> Vec<Scenario> {
    [
        ("ds_rollout", 0, 0),
        ("ds_rollout_with_slow_termination", 0, 20),
        ("ds_rollout_with_surge", 1, 20),
    ]
    .map(|(title, surge, seconds)| {
        let ds = Case::ds_with_real_children(holding_ds(identity, surge));
        let case = contested([2, 2, 2], ds)
            .termination_seconds(seconds)
            .then([images("v2")]);
        without_faults(&name(identity, title), case.check(gets_its_nodes_back))
    })
    .into()
}

fn holding_ds(identity: &str, surge: i64) -> Value {
    let mut manifest = DsSpec::uniform(&[2, 1], (surge, 1)).manifest();
    for role in manifest["spec"]["roles"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        let fields = json!({"groupIdentity": identity, "leaderWorkerTemplate": {"size": 2}});
        json_patch::merge(&mut role["spec"], &fields);
        json_patch::merge(&mut role["spec"], &policy(600));
    }
    manifest
}

fn name(identity: &str, title: &str) -> String {
    format!("{}_{title}", identity.to_lowercase())
}

fn policy(seconds: i64) -> Value {
    json!({"capacityPolicy": {"holdNodesSeconds": seconds}})
}

fn holding(identity: &str, replicas: i64, size: i64) -> LwsSpec {
    LwsSpec::new(replicas, size)
        .with(policy(600))
        .with(json!({"groupIdentity": identity}))
}

fn crash(worker: usize) -> UserAction {
    DisruptPod(0, worker, PodFault::Event(Event::Restart))
}

/// Creates a pod that belongs to no set.
fn batch(name: &str, priority: i64) -> UserAction {
    let spec = json!({"priority": priority, "containers": [{"name": "main", "image": "v1"}]});
    Create(key(Kind::Pod, name), json!({"spec": spec}))
}

/// Lets the set of `case` fill the nodes, and then adds a pod that waits for one.
fn contested(capacity: NodeCapacity, case: Case) -> Case {
    case.with(|setup| setup.node_capacity = Some(capacity))
        .then([UntilAvailable, batch(BATCH, 0), Wait(1)])
}

fn without_faults(name: &str, case: Case) -> Scenario {
    Scenario::seeded(name, [8, 12], move |seed| case.clone().seed(seed))
}

fn is_bound(world: &World, name: &str) -> bool {
    let pod = world.store.get(&key(Kind::Pod, name));
    pod.is_some_and(|pod| node_name(pod).is_some())
}

fn batch_runs(world: &World) -> Result<(), String> {
    ensure(is_bound(world, BATCH), "the waiting pod got no node")
}

fn no_placeholder(world: &World) -> Result<(), String> {
    let placeholders = commits(world, Kind::Pod).filter(|commit| is_placeholder(&commit.object));
    equal("writes to placeholders", placeholders.count(), 0)
}

/// Checks that a node has rejected a pod, and that no pod was nominated to it afterwards.
fn no_return_to_a_rejecting_node(world: &World) -> Result<(), String> {
    let mut rejecting = Vec::new();
    for commit in commits(world, Kind::Pod) {
        if commit.object["status"]["reason"] == REJECTION {
            rejecting.extend(node_name(&commit.object));
        }
        if let Some(node) = nominated_node(&commit.object) {
            let message = format!("{} was nominated to {node}", commit.key);
            ensure(!rejecting.contains(&node), message)?;
        }
    }
    ensure(!rejecting.is_empty(), "no pod was rejected")
}

/// Checks that pods were replaced, and that each node serves the same ranks as before.
fn gets_its_nodes_back(world: &World) -> Result<(), String> {
    fn ranks<'a>(pods: impl Iterator<Item = &'a Value>) -> Vec<(Option<&'a str>, &'a str)> {
        let mut ranks: Vec<_> = pods
            .filter(|pod| is_serving(pod))
            .map(|pod| (node_name(pod), label(pod, labels::WORKER_INDEX)))
            .collect();
        ranks.sort_unstable();
        ranks
    }
    let arrival = commits(world, Kind::Pod).find(|commit| *commit.key.name == *BATCH);
    let before = world
        .store
        .list_at(Kind::Pod, arrival.expect("the pod was created").version);
    let is_replaced = |pod: &Value| objects(world, Kind::Pod).all(|now| uid(now) != uid(pod));
    ensure(
        before.values().any(|pod| is_replaced(pod)),
        "no pod was replaced",
    )?;
    let before = ranks(before.values().map(|pod| &**pod));
    equal("nodes and ranks", ranks(objects(world, Kind::Pod)), before)
}

/// Checks that there were placeholders, and that the last is gone this long after the first.
fn placeholders_go_within(seconds: i64) -> impl Check {
    move |world: &World| {
        let writes = || commits(world, Kind::Pod).filter(|commit| is_placeholder(&commit.object));
        let (Some(first), Some(last)) = (writes().next(), writes().last()) else {
            return Err("there was no placeholder".to_owned());
        };
        at_most(
            "seconds",
            last.at.duration_since(first.at).as_secs(),
            seconds,
        )
    }
}

/// Checks the time from the first deletion of a pod to the last change of any.
fn recovers_within(seconds: i64) -> impl Check {
    move |world: &World| {
        let deletion = commits(world, Kind::Pod).find(|commit| is_terminating(&commit.object));
        let (Some(first), Some(last)) = (deletion, commits(world, Kind::Pod).last()) else {
            return Err("no pod was deleted".to_owned());
        };
        at_most(
            "seconds",
            last.at.duration_since(first.at).as_secs(),
            seconds,
        )
    }
}
