//! Creation, readiness and failures of groups with Hash identity.

use lws_api::names::{BUDGET_FINALIZER, GROUP_READY, REPLACEMENT_GATE, annotation, label};
use serde_json::{Value, json};

use super::fixture::{REVISION, World, assert_nothing, key, owner, time};
use crate::cache::Change;
use crate::model::{Kind, wire};
use crate::plan::{Intent, Propagation};

/// The leader pod name, hostname and group key of the group under test.
const LEADER: &str = "x-rs-aaaaa";
const HOST: &str = "x-c6da7bcc";
const KEY: &str = "c6da7bcc";

/// Builds a Hash LeaderWorkerSet with its Deployment and ReplicaSet, and no groups.
pub(super) fn hash(spec: Value) -> World {
    let mut full = json!({"groupIdentity": "Hash"});
    json_patch::merge(&mut full, &spec);
    let mut world = World::new(full);
    world.gone(Kind::StatefulSet, "x");
    deploy(&mut world, REVISION);
    let mut object =
        json!({"name": "x-rs", "namespace": "ns", "uid": "rs", "labels": {label::NAME: "x"}});
    object["ownerReferences"] = owner("Deployment", "x", "deployment");
    let object = json!({"metadata": object, "spec": {"selector": {}}});
    let replica_set: wire::ReplicaSet = serde_json::from_value(object).unwrap();
    world
        .cache
        .apply_replica_sets(Change::Applied(replica_set.into()));
    world
}

fn deploy(world: &mut World, revision: &str) {
    world.put(
        Kind::Deployment,
        json!({
            "metadata": {"name": "x", "uid": "deployment", "ownerReferences": owner("LeaderWorkerSet", "x", "set"),
                "labels": {label::NAME: "x", label::REVISION: revision}},
            "spec": {"selector": {}, "template": {}},
        }),
    );
}

fn labels(group: &str, worker_index: &str) -> Value {
    json!({label::NAME: "x", label::WORKER_INDEX: worker_index, label::GROUP_INDEX: group,
        label::GROUP_KEY: group, label::REVISION: REVISION})
}

/// Adds a leader that is running but not Ready.
pub(super) fn leader(world: &mut World, name: &str, group: &str, size: u32) {
    world.put(
        Kind::Pod,
        json!({
            "metadata": {"name": name, "uid": name, "labels": labels(group, "0"),
                "annotations": {annotation::SIZE: size.to_string(), annotation::GROUP_IDENTITY: "Hash"},
                "ownerReferences": owner("ReplicaSet", "x-rs", "rs")},
            "spec": {"containers": [], "hostname": format!("x-{group}"), "subdomain": "x", "nodeName": "n"},
            "status": {"phase": "Running", "conditions": [{"type": "ContainersReady", "status": "True"}]},
        }),
    );
}

/// Adds a group of 3 pods with `available` ready workers.
fn group(world: &mut World, name: &str, group: &str, available: u32) {
    leader(world, name, group, 3);
    let sts = format!("x-{group}");
    worker_set(world, name, &sts);
    workers(world, name, &sts, group, available);
}

/// Creates the two workers of the leader `name`, of which the first `ready` are ready.
fn workers(world: &mut World, name: &str, sts: &str, group: &str, ready: u32) {
    for ordinal in 1..3 {
        let pod = format!("{sts}-{ordinal}");
        let status = if ordinal <= ready { "True" } else { "False" };
        world.put(
            Kind::Pod,
            json!({
                "metadata": {"name": pod, "uid": pod, "labels": labels(group, &ordinal.to_string()),
                    "annotations": {annotation::SIZE: "3", annotation::GROUP_IDENTITY: "Hash", annotation::LEADER_NAME: name},
                    "ownerReferences": owner("StatefulSet", sts, &format!("workers of {name}"))},
                "spec": {"containers": []},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": status}]},
            }),
        );
    }
}

fn worker_set(world: &mut World, leader: &str, name: &str) {
    world.put(
        Kind::StatefulSet,
        json!({
            "metadata": {"name": name, "uid": format!("workers of {leader}"), "labels": {label::NAME: "x"},
                "ownerReferences": owner("Pod", leader, leader)},
            "spec": {"replicas": 2, "selector": {"matchLabels": {}}, "template": {}},
            "status": {"replicas": 2},
        }),
    );
}

/// Returns the status and reason of the leader's `group-ready` condition.
fn group_ready(world: &World) -> Option<(String, String)> {
    let conditions = world.pod(LEADER)["status"]["conditions"].clone();
    let conditions = conditions.as_array().cloned().unwrap_or_default();
    let found = conditions.into_iter().find(|c| c["type"] == GROUP_READY)?;
    let text = |member: &str| found[member].as_str().unwrap().to_owned();
    Some((text("status"), text("reason")))
}

fn not_ready() -> Option<(String, String)> {
    Some(("False".to_owned(), "WorkerStatefulSetNotReady".to_owned()))
}

fn ready() -> Option<(String, String)> {
    Some(("True".to_owned(), "WorkerStatefulSetReady".to_owned()))
}

#[test]
fn gated_leader_gets_only_its_service() {
    let mut world = hash(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    leader(&mut world, LEADER, KEY, 3);
    world.edit_pod(
        LEADER,
        json!({"spec": {"subdomain": HOST, "schedulingGates": [{"name": REPLACEMENT_GATE}]}}),
    );
    let done = world.run(LEADER);
    assert_eq!(done.writes(), [format!("create Service {HOST}")]);
    assert_nothing(&world.run(LEADER));
    assert_eq!(group_ready(&world), None);
}

#[test]
fn worker_sts_is_named_after_the_leader_hostname() {
    let mut world = hash(json!({}));
    leader(&mut world, LEADER, KEY, 3);
    let done = world.run(LEADER);
    assert_eq!(
        done.writes(),
        [
            format!("create StatefulSet {HOST}"),
            format!("condition Pod {LEADER}")
        ]
    );
    assert_eq!(group_ready(&world), not_ready());
    let mut built = world.object(Kind::StatefulSet, HOST).unwrap().clone();
    built.sort_all_objects();
    for member in ["creationTimestamp", "resourceVersion", "uid"] {
        built["metadata"]
            .as_object_mut()
            .expect("metadata")
            .remove(member);
    }
    insta::assert_yaml_snapshot!(built);
}

#[test]
fn group_is_ready_once_all_workers_are() {
    for (available, expected) in [(0, not_ready()), (1, not_ready()), (2, ready())] {
        let mut world = hash(json!({}));
        group(&mut world, LEADER, KEY, available);
        world.run(LEADER);
        assert_eq!(group_ready(&world), expected, "{available} of 2");
        assert_nothing(&world.run(LEADER));
    }
}

#[test]
fn unready_worker_makes_its_leader_unready() {
    let mut world = hash(json!({}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.edit_pod(&format!("{HOST}-2"), json!({"status": {"conditions": []}}));
    let done = world.run(LEADER);
    assert_eq!(
        done.writes(),
        [
            format!("patch Pod {HOST}-2"),
            format!("condition Pod {LEADER}")
        ],
        "the empty patch fails if the cached worker is stale"
    );
    assert_eq!(group_ready(&world), not_ready());
}

/// A manager that has just started may not have cached the StatefulSet of a serving group.
#[test]
fn group_stays_ready_while_its_sts_is_uncached() {
    let mut world = hash(json!({}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.gone(Kind::StatefulSet, HOST);
    assert_nothing(&world.run(LEADER));
    assert_eq!(group_ready(&world), ready());
    world.delete(Kind::Pod, &format!("{HOST}-2"));
    world.run(LEADER);
    assert_eq!(group_ready(&world), not_ready());
}

#[test]
fn condition_has_a_uid_precondition_and_transition_time() {
    let mut world = hash(json!({}));
    group(&mut world, LEADER, KEY, 2);
    world.second = 7;
    let done = world.run(LEADER);
    let Intent::SetCondition { uid, condition, .. } = &done.plan.plan.steps[0].intent else {
        panic!("expected a condition")
    };
    assert_eq!(uid.as_str(), LEADER);
    assert_eq!(condition["lastTransitionTime"], time(7).to_string());
}

#[test]
fn single_pod_group_has_no_condition() {
    let mut world = hash(json!({"leaderWorkerTemplate": {"size": 1}}));
    leader(&mut world, LEADER, KEY, 1);
    assert_nothing(&world.run(LEADER));
}

#[test]
fn group_that_loses_its_workers_becomes_unready() {
    let mut world = hash(json!({"leaderWorkerTemplate": {"restartPolicy": "None"}}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.delete(Kind::Pod, "x-c6da7bcc-1");
    world.gone(Kind::StatefulSet, HOST);
    let done = world.run(LEADER);
    assert_eq!(
        done.writes(),
        [format!("condition Pod {LEADER}")],
        "a worker name is still held"
    );
    assert_eq!(group_ready(&world), not_ready());
}

#[test]
fn leader_ready_policy_waits_for_containers_ready() {
    let mut world = hash(json!({"startupPolicy": "LeaderReady"}));
    leader(&mut world, LEADER, KEY, 3);
    world.edit_pod(LEADER, json!({"status": {"conditions": []}}));
    assert_nothing(&world.run(LEADER));
    world.edit_pod(
        LEADER,
        json!({"status": {"conditions": [{"type": "ContainersReady", "status": "True"}]}}),
    );
    assert_eq!(
        world.run(LEADER).writes()[0],
        format!("create StatefulSet {HOST}")
    );
}

#[test]
fn sts_named_after_the_leader_pod_stays_in_use() {
    let mut world = hash(json!({}));
    leader(&mut world, LEADER, KEY, 3);
    worker_set(&mut world, LEADER, LEADER);
    workers(&mut world, LEADER, LEADER, KEY, 2);
    let done = world.run(LEADER);
    assert_eq!(done.writes(), [format!("condition Pod {LEADER}")]);
    assert_eq!(group_ready(&world), ready());
}

#[test]
fn sts_of_another_leader_is_never_adopted() {
    let mut world = hash(json!({}));
    leader(&mut world, LEADER, KEY, 3);
    worker_set(&mut world, "x-rs-bbbbb", HOST);
    let done = world.run(LEADER);
    assert_eq!(done.writes(), [""; 0]);
    assert_eq!(
        done.errors(),
        [format!(
            "statefulset ns/{HOST} is not controlled by Pod {LEADER}"
        )]
    );
}

#[test]
fn leader_without_a_hostname_is_an_error() {
    let mut world = hash(json!({}));
    leader(&mut world, LEADER, KEY, 3);
    world.edit_pod(LEADER, json!({"spec": {"hostname": null}}));
    let done = world.run(LEADER);
    assert_eq!(
        done.errors(),
        [format!(
            "leader pod ns/{LEADER} has no hostname or subdomain"
        )]
    );
}

#[test]
fn workers_use_the_revision_of_their_leader() {
    let mut world = hash(json!({}));
    leader(&mut world, LEADER, KEY, 3);
    world.edit_spec(json!({"leaderWorkerTemplate": {"size": 7}}));
    deploy(&mut world, "r2");
    world.run(LEADER);
    let built = world.object(Kind::StatefulSet, HOST).unwrap();
    assert_eq!(built["spec"]["replicas"], 2);
    assert_eq!(built["metadata"]["labels"][label::REVISION], REVISION);
}

#[test]
fn leader_with_a_broken_owner_chain_is_ignored() {
    type Break = fn(&mut World);
    let breaks: [(&str, Break); 3] = [
        ("another ReplicaSet", |world| {
            world.edit_pod(
                LEADER,
                json!({"metadata": {"ownerReferences": owner("ReplicaSet", "x-rs", "another")}}),
            );
        }),
        ("none", |world| {
            world.edit_pod(LEADER, json!({"metadata": {"ownerReferences": null}}));
        }),
        ("the Deployment is gone", |world| {
            world.gone(Kind::Deployment, "x")
        }),
    ];
    for (what, breaks) in breaks {
        let mut world = hash(json!({}));
        leader(&mut world, LEADER, KEY, 3);
        breaks(&mut world);
        let done = world.run(LEADER);
        assert_eq!(done.writes(), [""; 0], "{what}");
    }
}

#[test]
fn failed_worker_recreates_only_its_own_group() {
    let mut world = hash(json!({}));
    group(&mut world, LEADER, KEY, 2);
    group(&mut world, "x-rs-bbbbb", "bb", 2);
    world.run(LEADER);
    world.run("x-rs-bbbbb");
    world.restart("x-c6da7bcc-2");
    let done = world.run(LEADER);
    assert_eq!(done.writes(), [format!("delete Pod {LEADER}")]);
    let Intent::Delete { propagation, .. } = &done.plan.plan.steps[0].intent else {
        panic!("expected a delete")
    };
    assert_eq!(*propagation, Propagation::Foreground);
    let told = format!(
        "RecreateGroup: Worker pod x-c6da7bcc-2 failed, deleted leader pod {LEADER} to recreate group {KEY}: "
    );
    assert!(done.events()[0].starts_with(&told), "{:?}", done.events());
    assert_nothing(&world.run("x-rs-bbbbb"));
}

#[test]
fn deleted_worker_is_matched_by_its_leader_annotation() {
    let mut world = hash(json!({}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.gone(Kind::Pod, "x-c6da7bcc-1");
    assert_eq!(world.run(LEADER).writes(), [format!("delete Pod {LEADER}")]);
}

#[test]
fn after_start_waits_for_a_pending_worker() {
    let policy = json!({"leaderWorkerTemplate": {"restartPolicy": "RecreateGroupAfterStart"}});
    let mut world = hash(policy);
    group(&mut world, LEADER, KEY, 1);
    world.run(LEADER);
    world.edit_pod("x-c6da7bcc-2", json!({"status": {"phase": "Pending"}}));
    world.restart("x-c6da7bcc-1");
    assert_nothing(&world.run(LEADER));
    world.edit_pod("x-c6da7bcc-2", json!({"status": {"phase": "Running"}}));
    assert_eq!(world.run(LEADER).writes(), [format!("delete Pod {LEADER}")]);
}

#[test]
fn policy_none_leaves_a_lost_worker_to_its_sts() {
    let mut world = hash(json!({"leaderWorkerTemplate": {"restartPolicy": "None"}}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.gone(Kind::Pod, "x-c6da7bcc-1");
    world.run(LEADER);
    assert_eq!(group_ready(&world), not_ready());
    assert!(!world.is_terminating(Kind::Pod, LEADER));
    assert_nothing(&world.run(LEADER));
}

/// The ReplicaSet replaces such a leader but never deletes it.
#[test]
fn terminal_leader_is_deleted_without_using_the_budget() {
    for policy in ["None", "RecreateGroupOnPodRestart"] {
        let template = match policy {
            "None" => json!({"restartPolicy": policy}),
            _ => json!({"restartPolicy": policy, "maxGroupRestarts": 0}),
        };
        let mut world = hash(json!({"leaderWorkerTemplate": template}));
        group(&mut world, LEADER, KEY, 2);
        world.run(LEADER);
        let evicted = json!({"status": {"phase": "Failed", "reason": "Evicted"}});
        world.edit_pod(LEADER, evicted);
        let done = world.run(LEADER);
        assert_eq!(done.writes(), [format!("delete Pod {LEADER}")], "{policy}");
        let told =
            format!("deleted leader pod {LEADER} to recreate group {KEY}: Evicted on node n");
        assert!(done.events()[0].contains(&told), "{:?}", done.events());
        assert_eq!(world.counts(), Value::Null, "{policy}");
    }
}

#[test]
fn counts_are_keyed_by_revision_and_group_key() {
    let mut world = hash(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 2}}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.restart("x-c6da7bcc-1");
    let done = world.run(LEADER);
    assert_eq!(
        done.writes(),
        [
            "patch LeaderWorkerSet x".to_owned(),
            format!("delete Pod {LEADER}")
        ]
    );
    assert_eq!(world.counts(), r#"{"r/c6da7bcc":1}"#);
}

#[test]
fn readiness_follows_the_workers_during_backoff() {
    let mut world = hash(json!({"leaderWorkerTemplate": {"restartBackoff": {}}}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.restart("x-c6da7bcc-1");
    world.run(LEADER);
    assert_eq!(group_ready(&world), ready());
    world.edit_pod(&format!("{HOST}-2"), json!({"status": {"conditions": []}}));
    let done = world.run(LEADER);
    assert_eq!(group_ready(&world), not_ready());
    assert!(done.wake_seconds().is_some(), "the backoff continues");
    assert_nothing(&world.run(LEADER));
}

#[test]
fn service_conflict_does_not_block_readiness() {
    let mut world = hash(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    group(&mut world, LEADER, KEY, 2);
    world.edit_pod(LEADER, json!({"spec": {"subdomain": HOST}}));
    let foreign = json!({"metadata": {"name": HOST, "uid": "foreign", "labels": {label::NAME: "x"},
        "ownerReferences": owner("Pod", "other", "other"), "deletionTimestamp": time(0).to_string(), "finalizers": ["f"]}});
    world.put(Kind::Service, foreign);
    let done = world.run(LEADER);
    assert_eq!(done.writes(), [format!("condition Pod {LEADER}")]);
    assert_eq!(group_ready(&world), ready());
}

/// Builds a group that has just failed with `maxGroupRestarts: 0`.
fn exhausted(replicas: u32) -> World {
    let template = json!({"maxGroupRestarts": 0});
    let mut world = hash(json!({"replicas": replicas, "leaderWorkerTemplate": template}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.restart("x-c6da7bcc-1");
    let done = world.run(LEADER);
    assert_eq!(
        done.writes(),
        [
            format!("patch Pod {LEADER}"),
            "patch Pod x-c6da7bcc-1".to_owned(),
            "patch Pod x-c6da7bcc-2".to_owned(),
            format!("delete Pod {LEADER}")
        ]
    );
    assert_eq!(
        done.events(),
        [format!(
            "ReplicaRestartBudgetExceeded: Restart budget exhausted; terminated group {KEY} and stopped automatic recovery"
        )]
    );
    world
}

fn is_retained(world: &World) -> bool {
    let finalizers = &world.pod(LEADER)["metadata"]["finalizers"];
    finalizers
        .as_array()
        .unwrap()
        .contains(&json!(BUDGET_FINALIZER))
}

#[test]
fn exhausted_group_is_retained_until_recovery() {
    let mut world = exhausted(2);
    assert_nothing(&world.run(LEADER));
    assert!(is_retained(&world));
    world.annotate(LEADER, annotation::RECOVER, "true");
    world.run(LEADER);
    assert!(!is_retained(&world));
}

#[test]
fn outdated_or_surplus_exhausted_group_is_released() {
    let mut rolled = exhausted(2);
    deploy(&mut rolled, "r2");
    rolled.run(LEADER);
    assert!(!is_retained(&rolled), "outdated");

    let mut full = exhausted(2);
    leader(&mut full, "x-rs-bbbbb", "bb", 3);
    full.run(LEADER);
    assert!(is_retained(&full), "1 other group for 2 replicas");
    leader(&mut full, "x-rs-ccccc", "cc", 3);
    full.run(LEADER);
    assert!(!is_retained(&full), "2 other groups for 2 replicas");

    let mut gone = exhausted(0);
    gone.gone(Kind::Deployment, "x");
    gone.run(LEADER);
    assert!(is_retained(&gone), "no Deployment");
}

#[test]
fn release_clears_the_restart_count() {
    for (stored, left) in [
        (
            format!("{{\"{REVISION}/{KEY}\":1,\"r0/a\":2}}"),
            r#"{"r0/a":2}"#,
        ),
        ("no JSON".to_owned(), "no JSON"),
    ] {
        let mut world = exhausted(2);
        let counts =
            json!({"metadata": {"annotations": {annotation::GROUP_RESTART_COUNTS: stored}}});
        world.edit(Kind::LeaderWorkerSet, "x", counts);
        deploy(&mut world, "r2");
        world.run(LEADER);
        assert_eq!(world.counts(), json!(left));
        assert!(!is_retained(&world), "{left}");
    }
}

#[test]
fn deleting_the_lws_releases_all_pods() {
    let mut world = exhausted(2);
    world.delete(Kind::LeaderWorkerSet, "x");
    world.run(LEADER);
    assert!(!is_retained(&world));
    assert_eq!(
        world.pod("x-c6da7bcc-1")["metadata"]["finalizers"],
        json!([])
    );
}

#[test]
fn parallel_termination_deletes_the_worker_sts() {
    let mut world = hash(json!({"podTerminationPolicy": "Parallel"}));
    group(&mut world, LEADER, KEY, 2);
    world.run(LEADER);
    world.delete(Kind::Pod, LEADER);
    assert_eq!(
        world.run(LEADER).writes(),
        [format!("delete StatefulSet {HOST}")]
    );
}

#[test]
fn snapshot_includes_the_owner_chain() {
    let mut world = hash(json!({}));
    leader(&mut world, LEADER, KEY, 3);
    let snapshot = world.snapshot(LEADER);
    assert_eq!(snapshot.replica_set.unwrap().key(), &key("x-rs"));
    assert_eq!(snapshot.deployment.unwrap().key(), &key("x"));
    assert_eq!(snapshot.leaders, [], "only collected for exhausted groups");
}
