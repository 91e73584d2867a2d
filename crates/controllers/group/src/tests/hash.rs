//! Creation, readiness and failures of groups with `groupIdentity: Hash`, which are identified by a
//! generated key and whose leaders belong to a Deployment.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r` and groups of 3 pods.
//! Workers are named `<leader hostname>-<ordinal>`.

use lws_api::names::{GROUP_READY, REPLACEMENT_GATE, annotation, label};
use lws_fixtures::{
    Builder, CacheExt, deployment, key, leader, owner, replica_set, stateful_set, worker,
};
use lws_model::{Kind, Pod};
use lws_plan::Intent;
use serde_json::{Value, json};

use super::fixture::{Fixture, REVISION, assert_blocked, assert_no_op, time};

/// The leader pod name, hostname and group key of the group under test.
pub(super) const LEADER: &str = "x-rs-aaaaa";
pub(super) const HOST: &str = "x-c6da7bcc";
const KEY: &str = "c6da7bcc";

/// Builds a Hash LeaderWorkerSet with its Deployment and ReplicaSet, and no groups.
pub(super) fn hash_lws(spec: Value) -> Fixture {
    let mut full = json!({"groupIdentity": "Hash"});
    json_patch::merge(&mut full, &spec);
    let mut fixture = Fixture::new(full);
    fixture.remove(Kind::StatefulSet, "x");
    set_deployment_revision(&mut fixture, REVISION);
    fixture.cache.put(
        replica_set("x", "x-rs")
            .uid("rs")
            .controller_uid("deployment"),
    );
    fixture
}

/// Builds a Hash LeaderWorkerSet whose only pod is [`LEADER`].
fn with_leader(spec: Value) -> Fixture {
    let mut fixture = hash_lws(spec);
    add_leader(&mut fixture, LEADER, KEY, 3);
    fixture
}

/// Builds a Hash LeaderWorkerSet with one ready group.
pub(super) fn serving(spec: Value) -> Fixture {
    let mut fixture = hash_lws(spec);
    add_group(&mut fixture, LEADER, KEY, 2);
    fixture.reconcile(LEADER);
    fixture
}

fn set_deployment_revision(fixture: &mut Fixture, revision: &str) {
    fixture.add(
        deployment("x")
            .uid("deployment")
            .controller_uid("set")
            .revision(revision),
    );
}

/// Adds the metadata that all pods of a Hash group have.
fn member(pod: Builder<Pod>, name: &str, group: &str) -> Builder<Pod> {
    pod.name(name)
        .uid(name)
        .label(label::GROUP_KEY, group)
        .revision(REVISION)
        .hash_identity()
}

/// Adds a leader that is running but not Ready.
pub(super) fn add_leader(fixture: &mut Fixture, name: &str, group: &str, size: u32) {
    let mut leader = member(leader("x", group), name, group)
        .size(size)
        .controlled_by("ReplicaSet", "x-rs", "rs")
        .hostname(&format!("x-{group}"))
        .subdomain("x")
        .on_node("n")
        .phase("Running")
        .condition(json!({"type": "ContainersReady", "status": "True"}));
    if size > 1 {
        leader = leader.spec(json!({"readinessGates": [{"conditionType": GROUP_READY}]}));
    }
    fixture.add(leader);
}

/// Adds a group of 3 pods with `available` ready workers.
fn add_group(fixture: &mut Fixture, name: &str, group: &str, available: u32) {
    add_leader(fixture, name, group, 3);
    let sts = format!("x-{group}");
    add_worker_sts(fixture, name, &sts);
    add_workers(fixture, name, &sts, group, available);
}

/// Creates the two workers of the leader `name`, of which the first `ready` are ready.
fn add_workers(fixture: &mut Fixture, name: &str, sts: &str, group: &str, ready: u32) {
    for ordinal in 1..3 {
        fixture.add(
            member(
                worker("x", group, ordinal),
                &format!("{sts}-{ordinal}"),
                group,
            )
            .size(3)
            .annotation(annotation::LEADER_NAME, name)
            .controlled_by("StatefulSet", sts, &format!("workers of {name}"))
            .ready_if(ordinal <= ready),
        );
    }
}

fn add_worker_sts(fixture: &mut Fixture, leader: &str, name: &str) {
    fixture.add(
        stateful_set(name)
            .uid(&format!("workers of {leader}"))
            .of_lws("x")
            .controlled_by("Pod", leader, leader)
            .selector(json!({}))
            .replicas(2)
            .current(2),
    );
}

/// Returns the status and reason of the leader's `group-ready` condition.
fn group_ready(fixture: &Fixture) -> Option<(&str, &str)> {
    let conditions = fixture.pod(LEADER)["status"]["conditions"].as_array()?;
    let found = conditions.iter().find(|c| c["type"] == GROUP_READY)?;
    let text = |field: &str| found[field].as_str().unwrap();
    Some((text("status"), text("reason")))
}

const READY: Option<(&str, &str)> = Some(("True", "WorkerStatefulSetReady"));
const NOT_READY: Option<(&str, &str)> = Some(("False", "WorkerStatefulSetNotReady"));

#[test]
fn gated_leader_gets_only_its_service() {
    let mut fixture =
        with_leader(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    fixture.edit_pod(
        LEADER,
        json!({"spec": {"subdomain": HOST, "schedulingGates": [{"name": REPLACEMENT_GATE}]}}),
    );
    fixture.assert_writes(LEADER, [format!("create Service {HOST}")]);
    assert_no_op(&fixture.reconcile(LEADER));
    assert_eq!(group_ready(&fixture), None);
}

#[test]
fn worker_sts_is_named_after_the_leader_hostname() {
    let mut fixture = with_leader(json!({}));
    fixture.assert_writes(
        LEADER,
        [
            format!("create StatefulSet {HOST}"),
            format!("condition Pod {LEADER}"),
        ],
    );
    assert_eq!(group_ready(&fixture), NOT_READY);
    let mut built = fixture.object(Kind::StatefulSet, HOST).unwrap().clone();
    built.sort_all_objects();
    for field in ["creationTimestamp", "resourceVersion", "uid"] {
        built["metadata"]
            .as_object_mut()
            .expect("metadata")
            .remove(field);
    }
    insta::assert_yaml_snapshot!(built);
}

#[test]
fn group_is_ready_once_all_workers_are() {
    for (available, expected) in [(0, NOT_READY), (1, NOT_READY), (2, READY)] {
        let mut fixture = hash_lws(json!({}));
        add_group(&mut fixture, LEADER, KEY, available);
        fixture.reconcile(LEADER);
        assert_eq!(group_ready(&fixture), expected, "{available} of 2");
        assert_no_op(&fixture.reconcile(LEADER));
    }
}

#[test]
fn unready_worker_makes_its_leader_unready() {
    let mut fixture = serving(json!({}));
    fixture.edit_pod(&format!("{HOST}-2"), json!({"status": {"conditions": []}}));
    let result = fixture.reconcile(LEADER);
    assert_eq!(
        result.writes(),
        [
            format!("patch Pod {HOST}-2"),
            format!("condition Pod {LEADER}")
        ],
        "the empty patch fails if the cached worker is stale"
    );
    assert_eq!(group_ready(&fixture), NOT_READY);
}

/// A manager that has just started may not have cached the StatefulSet of a serving group.
#[test]
fn group_stays_ready_while_its_sts_is_uncached() {
    let mut fixture = serving(json!({}));
    fixture.remove(Kind::StatefulSet, HOST);
    assert_no_op(&fixture.reconcile(LEADER));
    assert_eq!(group_ready(&fixture), READY);
    fixture.terminate(Kind::Pod, &format!("{HOST}-2"));
    fixture.reconcile(LEADER);
    assert_eq!(group_ready(&fixture), NOT_READY);
}

#[test]
fn condition_has_a_uid_precondition_and_transition_time() {
    let mut fixture = hash_lws(json!({}));
    add_group(&mut fixture, LEADER, KEY, 2);
    fixture.now_seconds = 7;
    let result = fixture.reconcile(LEADER);
    let Intent::SetCondition {
        precondition,
        condition,
        ..
    } = &result.steps()[0].intent
    else {
        panic!("expected a condition")
    };
    assert_eq!(precondition.uid.as_str(), LEADER);
    assert_eq!(condition["lastTransitionTime"], time(7).to_string());
}

#[test]
fn single_pod_group_has_no_group_ready_condition() {
    let mut fixture = hash_lws(json!({"leaderWorkerTemplate": {"size": 1}}));
    add_leader(&mut fixture, LEADER, KEY, 1);
    assert_no_op(&fixture.reconcile(LEADER));
}

#[test]
fn group_that_loses_its_workers_becomes_unready() {
    let mut fixture = serving(json!({"leaderWorkerTemplate": {"restartPolicy": "None"}}));
    fixture.terminate(Kind::Pod, "x-c6da7bcc-1");
    fixture.remove(Kind::StatefulSet, HOST);
    let result = fixture.reconcile(LEADER);
    assert_eq!(
        result.writes(),
        [format!("condition Pod {LEADER}")],
        "the terminating worker still has a name that a new StatefulSet needs"
    );
    assert_eq!(group_ready(&fixture), NOT_READY);
}

#[test]
fn leader_ready_policy_waits_for_containers_ready() {
    let mut fixture = with_leader(json!({"startupPolicy": "LeaderReady"}));
    fixture.edit_pod(LEADER, json!({"status": {"conditions": []}}));
    assert_no_op(&fixture.reconcile(LEADER));
    fixture.edit_pod(
        LEADER,
        json!({"status": {"conditions": [{"type": "ContainersReady", "status": "True"}]}}),
    );
    assert_eq!(
        fixture.reconcile(LEADER).writes()[0],
        format!("create StatefulSet {HOST}")
    );
}

#[test]
fn sts_named_after_the_leader_pod_stays_in_use() {
    let mut fixture = with_leader(json!({}));
    add_worker_sts(&mut fixture, LEADER, LEADER);
    add_workers(&mut fixture, LEADER, LEADER, KEY, 2);
    fixture.assert_writes(LEADER, [format!("condition Pod {LEADER}")]);
    assert_eq!(group_ready(&fixture), READY);
}

#[test]
fn duplicate_workers_do_not_affect_the_group() {
    let mut fixture = serving(json!({}));
    // This stores the workers' UIDs on the leader. A second set of workers must not cause a
    // mismatch.
    fixture.reconcile(LEADER);
    let sts = stateful_set(LEADER).uid("duplicate").of_lws("x");
    fixture.add(sts.controlled_by("Pod", LEADER, LEADER).replicas(2));
    let name = format!("{LEADER}-1");
    fixture.add(
        member(worker("x", KEY, 1), &name, KEY)
            .size(3)
            .annotation(annotation::LEADER_NAME, LEADER)
            .controlled_by("StatefulSet", LEADER, "duplicate")
            .unready(),
    );
    assert_no_op(&fixture.reconcile(LEADER));
    fixture.remove(Kind::Pod, &name);
    fixture.remove(Kind::StatefulSet, LEADER);
    assert_no_op(&fixture.reconcile(LEADER));
    assert_eq!(group_ready(&fixture), READY);
}

#[test]
fn sts_of_another_leader_is_never_adopted() {
    let mut fixture = with_leader(json!({}));
    add_worker_sts(&mut fixture, "x-rs-bbbbb", HOST);
    let result = fixture.reconcile(LEADER);
    let error = format!("statefulset ns/{HOST} is not controlled by Pod {LEADER}");
    assert_blocked(&result, &error);
}

#[test]
fn leader_without_a_hostname_is_an_error() {
    let mut fixture = with_leader(json!({}));
    fixture.edit_pod(LEADER, json!({"spec": {"hostname": null}}));
    let result = fixture.reconcile(LEADER);
    assert_eq!(
        result.errors(),
        [format!(
            "leader pod ns/{LEADER} has no hostname or subdomain"
        )]
    );
}

#[test]
fn workers_use_the_revision_of_their_leader() {
    let mut fixture = with_leader(json!({}));
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"size": 7}}));
    set_deployment_revision(&mut fixture, "r2");
    fixture.reconcile(LEADER);
    let built = fixture.object(Kind::StatefulSet, HOST).unwrap();
    assert_eq!(built["spec"]["replicas"], 2);
    assert_eq!(built["metadata"]["labels"][label::REVISION], REVISION);
}

#[test]
fn leader_with_a_broken_owner_chain_is_ignored() {
    type Edit = fn(&mut Fixture);
    let cases: [(&str, Edit); 3] = [
        ("another ReplicaSet", |fixture| {
            fixture.set_owners(Kind::Pod, LEADER, &owner("ReplicaSet", "x-rs", "another"));
        }),
        ("none", |fixture| {
            fixture.set_owners(Kind::Pod, LEADER, &Value::Null);
        }),
        ("the Deployment is gone", |fixture| {
            fixture.remove(Kind::Deployment, "x")
        }),
    ];
    for (case, break_chain) in cases {
        let mut fixture = with_leader(json!({}));
        break_chain(&mut fixture);
        let result = fixture.reconcile(LEADER);
        assert!(result.writes().is_empty(), "{case}");
    }
}

#[test]
fn failed_worker_recreates_only_its_own_group() {
    let mut fixture = hash_lws(json!({}));
    add_group(&mut fixture, LEADER, KEY, 2);
    add_group(&mut fixture, "x-rs-bbbbb", "bb", 2);
    fixture.reconcile(LEADER);
    fixture.reconcile("x-rs-bbbbb");
    fixture.restart("x-c6da7bcc-2");
    let result = fixture.reconcile(LEADER);
    assert_eq!(result.writes(), [format!("delete Pod {LEADER}")]);
    assert_eq!(result.foreground_deletion(), Some(LEADER));
    let expected = format!(
        "RecreateGroup: Worker pod x-c6da7bcc-2 failed, deleted leader pod {LEADER} to recreate group {KEY}: "
    );
    assert!(
        result.events()[0].starts_with(&expected),
        "{:?}",
        result.events()
    );
    assert_no_op(&fixture.reconcile("x-rs-bbbbb"));
}

#[test]
fn deleted_worker_is_matched_by_its_leader_annotation() {
    let mut fixture = serving(json!({}));
    fixture.remove(Kind::Pod, "x-c6da7bcc-1");
    fixture.assert_writes(LEADER, [format!("delete Pod {LEADER}")]);
}

#[test]
fn recreate_after_start_policy_waits_for_a_pending_worker() {
    let policy = json!({"leaderWorkerTemplate": {"restartPolicy": "RecreateGroupAfterStart"}});
    let mut fixture = hash_lws(policy);
    add_group(&mut fixture, LEADER, KEY, 1);
    fixture.reconcile(LEADER);
    fixture.set_phase("x-c6da7bcc-2", "Pending");
    fixture.restart("x-c6da7bcc-1");
    assert_no_op(&fixture.reconcile(LEADER));
    fixture.set_phase("x-c6da7bcc-2", "Running");
    fixture.assert_writes(LEADER, [format!("delete Pod {LEADER}")]);
}

#[test]
fn policy_none_leaves_a_deleted_worker_to_its_sts() {
    let mut fixture = serving(json!({"leaderWorkerTemplate": {"restartPolicy": "None"}}));
    fixture.remove(Kind::Pod, "x-c6da7bcc-1");
    fixture.reconcile(LEADER);
    assert_eq!(group_ready(&fixture), NOT_READY);
    assert!(!fixture.is_terminating(Kind::Pod, LEADER));
    assert_no_op(&fixture.reconcile(LEADER));
}

/// The ReplicaSet replaces such a leader but never deletes it.
#[test]
fn leader_in_phase_failed_is_deleted() {
    for (policy, reason, cause) in [
        ("None", Some("Evicted"), "Evicted"),
        ("RecreateGroupOnPodRestart", Some("Evicted"), "Evicted"),
        ("RecreateGroupOnPodRestart", None, "Failed"),
    ] {
        let template = json!({"restartPolicy": policy});
        let mut fixture = serving(json!({"leaderWorkerTemplate": template}));
        let ran = json!([{"name": "c", "restartCount": 0}]);
        let failed = json!({"phase": "Failed", "reason": reason, "containerStatuses": ran});
        fixture.edit_pod(LEADER, json!({"status": failed}));
        let result = fixture.reconcile(LEADER);
        assert_eq!(
            result.writes(),
            [format!("delete Pod {LEADER}")],
            "{policy}"
        );
        let expected =
            format!("deleted leader pod {LEADER} to recreate group {KEY}: {cause} on node n");
        assert!(
            result.events()[0].contains(&expected),
            "{:?}",
            result.events()
        );
        assert_eq!(fixture.restart_counts(), Value::Null, "{policy}");
    }
}

#[test]
fn counts_are_keyed_by_revision_and_group_key() {
    let mut fixture = serving(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 2}}));
    fixture.restart("x-c6da7bcc-1");
    fixture.assert_writes(
        LEADER,
        [
            "patch LeaderWorkerSet x".to_owned(),
            format!("delete Pod {LEADER}"),
        ],
    );
    assert_eq!(fixture.restart_counts(), r#"{"r/c6da7bcc":1}"#);
}

#[test]
fn readiness_follows_the_workers_during_backoff() {
    let mut fixture = serving(json!({"leaderWorkerTemplate": {"restartBackoff": {}}}));
    fixture.restart("x-c6da7bcc-1");
    fixture.reconcile(LEADER);
    assert_eq!(group_ready(&fixture), READY);
    fixture.edit_pod(&format!("{HOST}-2"), json!({"status": {"conditions": []}}));
    let result = fixture.reconcile(LEADER);
    assert_eq!(group_ready(&fixture), NOT_READY);
    assert!(result.requeue_seconds().is_some(), "the backoff continues");
    assert_no_op(&fixture.reconcile(LEADER));
}

#[test]
fn service_conflict_does_not_block_readiness() {
    let mut fixture = hash_lws(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    add_group(&mut fixture, LEADER, KEY, 2);
    fixture.edit_pod(LEADER, json!({"spec": {"subdomain": HOST}}));
    let foreign = json!({"metadata": {"name": HOST, "uid": "foreign", "labels": {label::NAME: "x"},
        "ownerReferences": owner("Pod", "other", "other"), "deletionTimestamp": time(0).to_string(), "finalizers": ["f"]}});
    fixture.put(Kind::Service, foreign);
    fixture.assert_writes(LEADER, [format!("condition Pod {LEADER}")]);
    assert_eq!(group_ready(&fixture), READY);
}

/// Builds a group that has just failed with `maxGroupRestarts: 0`.
fn exhausted(replicas: u32) -> Fixture {
    let template = json!({"maxGroupRestarts": 0});
    let mut fixture = serving(json!({"replicas": replicas, "leaderWorkerTemplate": template}));
    fixture.restart("x-c6da7bcc-1");
    let result = fixture.reconcile(LEADER);
    assert_eq!(
        result.writes(),
        [
            "patch LeaderWorkerSet x".to_owned(),
            format!("patch Pod {LEADER}"),
            "patch Pod x-c6da7bcc-1".to_owned(),
            "patch Pod x-c6da7bcc-2".to_owned(),
            format!("delete Pod {LEADER}")
        ]
    );
    assert_eq!(
        result.events(),
        [format!(
            "ReplicaRestartBudgetExceeded: Restart budget exhausted; terminated group {KEY} and stopped automatic recovery"
        )]
    );
    fixture
}

#[test]
fn exhausted_group_is_retained_until_recovery() {
    let mut fixture = exhausted(2);
    assert_no_op(&fixture.reconcile(LEADER));
    assert!(fixture.is_retained(LEADER));
    fixture.annotate(LEADER, annotation::RECOVER, "true");
    fixture.reconcile(LEADER);
    assert!(!fixture.is_retained(LEADER));
}

#[test]
fn exhausted_group_is_finalized_if_its_revision_is_old_or_others_fill_all_slots() {
    let mut rolled = exhausted(2);
    set_deployment_revision(&mut rolled, "r2");
    rolled.reconcile(LEADER);
    assert!(!rolled.is_retained(LEADER), "outdated");

    let mut full = exhausted(2);
    add_leader(&mut full, "x-rs-bbbbb", "bb", 3);
    full.reconcile(LEADER);
    assert!(full.is_retained(LEADER), "1 other group for 2 replicas");
    add_leader(&mut full, "x-rs-ccccc", "cc", 3);
    full.reconcile(LEADER);
    assert!(!full.is_retained(LEADER), "2 other groups for 2 replicas");

    let mut gone = exhausted(0);
    gone.remove(Kind::Deployment, "x");
    gone.reconcile(LEADER);
    assert!(gone.is_retained(LEADER), "no Deployment");
}

#[test]
fn finalize_clears_the_restart_count() {
    for (stored, remaining) in [
        (
            format!("{{\"{REVISION}/{KEY}\":1,\"r0/a\":2}}"),
            r#"{"r0/a":2}"#,
        ),
        ("malformed".to_owned(), "malformed"),
    ] {
        let mut fixture = exhausted(2);
        fixture.set_restart_counts(&stored);
        set_deployment_revision(&mut fixture, "r2");
        fixture.reconcile(LEADER);
        assert_eq!(fixture.restart_counts(), json!(remaining));
        assert!(!fixture.is_retained(LEADER), "{remaining}");
    }
}

#[test]
fn deleting_the_lws_finalizes_all_pods() {
    let mut fixture = exhausted(2);
    fixture.terminate(Kind::LeaderWorkerSet, "x");
    fixture.reconcile(LEADER);
    assert!(!fixture.is_retained(LEADER));
    assert_eq!(
        fixture.pod("x-c6da7bcc-1")["metadata"]["finalizers"],
        json!([])
    );
}

#[test]
fn parallel_termination_deletes_the_worker_sts() {
    let mut fixture = serving(json!({"podTerminationPolicy": "Parallel"}));
    fixture.terminate(Kind::Pod, LEADER);
    fixture.assert_writes(LEADER, [format!("delete StatefulSet {HOST}")]);
}

#[test]
fn snapshot_includes_the_owner_chain() {
    let fixture = with_leader(json!({}));
    let snapshot = fixture.snapshot(LEADER);
    assert_eq!(snapshot.replica_set.unwrap().meta.key, key("x-rs"));
    assert_eq!(snapshot.deployment.unwrap().key(), &key("x"));
    assert_eq!(snapshot.leaders, [], "only collected for exhausted groups");
}

#[test]
fn exhausted_group_is_kept_if_the_deployment_names_no_revision() {
    let mut fixture = exhausted(2);
    set_deployment_revision(&mut fixture, "");
    assert_no_op(&fixture.reconcile(LEADER));
}

#[test]
fn exhausted_group_is_finalized_after_a_restart_of_the_deployment() {
    let mut fixture = exhausted(2);
    fixture.now_seconds = 10;
    add_leader(&mut fixture, "x-rs-bbbbb", "bb", 3);
    fixture.label("x-rs-bbbbb", label::POD_TEMPLATE_HASH, "restarted");
    fixture.reconcile(LEADER);
    assert!(!fixture.is_retained(LEADER));
}

#[test]
fn leader_of_another_deployment_is_not_deleted() {
    for metadata in [
        json!({"uid": "recreated"}),
        json!({"ownerReferences": owner("Database", "db", "db")}),
    ] {
        let mut fixture = serving(json!({}));
        fixture.edit(Kind::Deployment, "x", json!({"metadata": metadata}));
        fixture.restart(LEADER);
        fixture.reconcile(LEADER);
        assert!(!fixture.is_terminating(Kind::Pod, LEADER), "{metadata}");
    }
}

#[test]
fn numeric_group_key_is_not_compared_with_the_replicas() {
    let mut fixture = hash_lws(json!({}));
    fixture.set_leader_sts(2, REVISION);
    add_leader(&mut fixture, LEADER, "12345678", 3);
    fixture.restart(LEADER);
    fixture.reconcile(LEADER);
    assert!(fixture.is_terminating(Kind::Pod, LEADER));
}

#[test]
fn group_is_ready_only_while_its_own_workers_are_running() {
    let mut fixture = serving(json!({}));
    let worker = format!("{HOST}-1");
    fixture.copy_pod(&worker, "copy", json!({}));
    fixture.reconcile(LEADER);
    assert_eq!(group_ready(&fixture), READY);
    fixture.set_phase(&worker, "Failed");
    fixture.reconcile(LEADER);
    assert_eq!(group_ready(&fixture), NOT_READY);
}

#[test]
fn gate_of_a_failed_group_stays_closed_during_a_rollout() {
    for (conditions, expected) in [("UpdateInProgress=True", None), ("", READY)] {
        let backoff = json!({"baseSeconds": 3600, "capSeconds": 3600});
        let mut fixture = hash_lws(json!({"leaderWorkerTemplate": {"restartBackoff": backoff}}));
        let status = json!({"conditions": lws_fixtures::parse_conditions(conditions)});
        fixture.edit(Kind::LeaderWorkerSet, "x", json!({"status": status}));
        add_group(&mut fixture, LEADER, KEY, 2);
        fixture.set_restart_counts(&json!({format!("{REVISION}/{KEY}"): 1}).to_string());
        fixture.annotate(LEADER, annotation::GROUP_RECREATE_PENDING, "true");
        fixture.reconcile(LEADER);
        assert_eq!(group_ready(&fixture), expected, "{conditions}");
    }
}
