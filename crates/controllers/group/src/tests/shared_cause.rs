//! Causes that affect all groups at once, or all pods of a node.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::failure::FailureAction;
use lws_api::names::{GROUP_READY, annotation, ds_label, label};
use lws_cache::Triggers;
use lws_fixtures::{CacheExt, disaggregated_set, key, leader, lws, node, owner, worker};
use lws_model::Kind;
use lws_model::state::UnreadyRecord;
use lws_plan::RecordedFailure;
use serde_json::{Value, json};

use super::fixture::{Fixture, REVISION, assert_no_op, assert_waits, time};
use super::node_loss::{due_at, one_pod_per_node, recreation, set_node};

/// The steps that recreate group 0 if the nodes of both workers are lost.
const RECREATION_WITHOUT_WORKERS: [&str; 3] = [
    "verify LeaderWorkerSet x",
    "verify Node x-0-1",
    "delete Pod x-0",
];

/// Reports which of the containers `c` and `log` are unready. As the kubelet does, this changes the
/// time of a condition only with its status.
fn set_unready(fixture: &mut Fixture, pod: &str, unready: &[&str]) {
    let status = if unready.is_empty() { "True" } else { "False" };
    let stored = &fixture.pod(pod)["status"]["conditions"];
    let mut conditions = stored.as_array().unwrap().clone();
    for type_ in ["ContainersReady", "Ready"] {
        conditions.retain(|it| it["type"] != type_ || it["status"] == status);
        if conditions.iter().all(|it| it["type"] != type_) {
            let now = time(fixture.now_seconds).to_string();
            conditions.push(json!({"type": type_, "status": status, "lastTransitionTime": now}));
        }
    }
    let containers = ["c", "log"]
        .map(|name| json!({"name": name, "restartCount": 0, "ready": !unready.contains(&name)}));
    let status = json!({"conditions": conditions, "containerStatuses": containers});
    fixture.edit_pod(pod, json!({"status": status}));
}

/// Adds a group, and lets the controller see it ready.
fn start_group(fixture: &mut Fixture, index: u32) {
    fixture.add_group(index);
    for suffix in ["", "-1", "-2"] {
        set_unready(fixture, &format!("x-{index}{suffix}"), &[]);
    }
    fixture.reconcile(&format!("x-{index}"));
}

fn ready_groups(replicas: u32, policy: Value) -> Fixture {
    let mut fixture = Fixture::new(json!({"replicas": replicas, "failurePolicy": policy}));
    fixture.set_leader_sts(replicas.try_into().unwrap(), REVISION);
    for index in 0..replicas {
        start_group(&mut fixture, index);
    }
    fixture
}

fn recorded_action(fixture: &Fixture, leader: &str) -> Option<FailureAction> {
    let leader = fixture.snapshot(leader).leader.unwrap();
    RecordedFailure::read(&leader).map(|failure| failure.action)
}

fn ignoring_log() -> Fixture {
    let rule = json!({"action": "Ignore", "containerNames": ["log"]});
    let policy =
        json!({"startupDeadlineSeconds": 100, "unreadyDeadlineSeconds": 10, "rules": [rule]});
    ready_groups(1, policy)
}

#[test]
fn ignored_container_closes_no_gate_and_starts_no_deadline() {
    let mut fixture = ignoring_log();
    let gates = json!([{"conditionType": GROUP_READY}]);
    fixture.edit_pod("x-0", json!({"spec": {"readinessGates": gates}}));
    fixture.assert_writes("x-0", ["condition Pod x-0"]);
    for pod in ["x-0", "x-0-1"] {
        set_unready(&mut fixture, pod, &["log"]);
    }
    fixture.now_seconds = 1000;
    assert_no_op(&fixture.reconcile("x-0"));

    set_unready(&mut fixture, "x-0-1", &["log", "c"]);
    fixture.reconcile("x-0");
    let leader = fixture.snapshot("x-0").leader.unwrap();
    assert_eq!(leader.group_ready, Some(false));
}

#[test]
fn group_completes_its_startup_without_an_ignored_container() {
    let mut fixture = ignoring_log();
    fixture.add_group(1);
    for pod in ["x-1", "x-1-1", "x-1-2"] {
        set_unready(&mut fixture, pod, &["log"]);
    }
    fixture.now_seconds = 1000;
    fixture.assert_writes("x-1", ["patch Pod x-1"]);
    let annotations = &fixture.pod("x-1")["metadata"]["annotations"];
    assert!(annotations[annotation::GROUP_WAS_READY].is_string());
}

#[test]
fn deadline_does_not_include_the_time_for_which_an_ignored_container_was_down() {
    let mut fixture = ignoring_log();
    set_unready(&mut fixture, "x-0", &["log"]);
    for (second, unready) in [
        (500, vec!["log", "c"]),
        (509, vec!["log"]),
        (600, vec!["c"]),
    ] {
        fixture.now_seconds = second;
        set_unready(&mut fixture, "x-0", &unready);
        fixture.assert_writes("x-0", ["patch Pod x-0"]);
        assert_no_op(&fixture.reconcile("x-0"));
    }
    assert_eq!(
        due_at(&mut fixture, 610),
        ["verify LeaderWorkerSet x", "patch Pod x-0"]
    );
}

#[test]
fn change_that_an_ignored_container_masks_triggers_the_group() {
    let mut fixture = ignoring_log();
    set_unready(&mut fixture, "x-0-1", &["log"]);
    let mut pod = fixture.pod("x-0-1").clone();
    pod["status"]["containerStatuses"][0]["ready"] = json!(false);
    let triggers = lws_fixtures::put_json(&mut fixture.cache, Kind::Pod, pod);
    assert!(triggers.groups.contains(&key("x-0")));
}

/// Makes all groups unready at second 100, and returns the second at which each one fails.
/// Group 0 has a ready replacement from second `replaced_at`.
fn failure_times(replicas: u32, policy: Value, replaced_at: Option<i64>) -> Vec<i64> {
    let mut fixture = ready_groups(replicas, policy);
    fixture.now_seconds = 100;
    let mut waiting: Vec<_> = (0..replicas).map(|index| format!("x-{index}")).collect();
    for leader in &waiting {
        set_unready(&mut fixture, leader, &["c"]);
    }
    let mut times = Vec::new();
    for second in (100..500).step_by(5) {
        fixture.now_seconds = second;
        if replaced_at == Some(second) {
            fixture.remove_group(0);
            start_group(&mut fixture, 0);
        }
        waiting.retain(|leader| {
            fixture.reconcile(leader);
            let has_failed = recorded_action(&fixture, leader).is_some();
            if has_failed {
                times.push(second);
            }
            !has_failed
        });
    }
    times
}

#[test]
fn quarter_of_the_groups_is_recreated_in_each_period() {
    let policy = json!({"unreadyDeadlineSeconds": 10});
    assert_eq!(failure_times(1, policy.clone(), None), [110]);
    assert_eq!(failure_times(4, policy.clone(), None), [110, 120, 130, 140]);
    assert_eq!(
        failure_times(6, policy, None),
        [110, 115, 120, 125, 130, 135]
    );
}

#[test]
fn period_is_the_startup_deadline_until_a_replacement_is_ready() {
    let policy = json!({"unreadyDeadlineSeconds": 10, "startupDeadlineSeconds": 100});
    assert_eq!(failure_times(4, policy.clone(), None), [110, 210, 310, 410]);
    assert_eq!(failure_times(4, policy, Some(150)), [110, 150, 160, 170]);
}

#[test]
fn unready_deadline_waits_for_a_lost_node_and_starts_again_when_it_returns() {
    let mut fixture = ready_groups(1, json!({}));
    for name in ["n", "other"] {
        set_node(&mut fixture, name, "True", -1000);
    }
    fixture.edit_pod("x-0-1", json!({"spec": {"nodeName": "lost"}}));
    set_node(&mut fixture, "lost", "Unknown", 0);
    set_unready(&mut fixture, "x-0", &["c"]);
    fixture.now_seconds = 200;
    assert_no_op(&fixture.reconcile("x-0"));
    set_node(&mut fixture, "lost", "True", 200);
    assert_eq!(
        due_at(&mut fixture, 320),
        ["verify LeaderWorkerSet x", "patch Pod x-0"]
    );
}

/// Builds groups that were scheduled at second 0, and have a worker that was never ready.
fn never_ready(replicas: u32, policy: Value) -> Fixture {
    let mut fixture = Fixture::new(json!({"replicas": replicas, "failurePolicy": policy}));
    fixture.set_leader_sts(replicas.try_into().unwrap(), REVISION);
    for index in 0..replicas {
        fixture.add_group(index);
        set_unready(&mut fixture, &format!("x-{index}-1"), &["c"]);
    }
    fixture
}

#[test]
fn missed_startup_deadlines_are_paced() {
    for (unready_deadline, expected) in [(0, [100, 200, 300]), (120, [100, 220, 340])] {
        let policy =
            json!({"startupDeadlineSeconds": 100, "unreadyDeadlineSeconds": unready_deadline});
        let mut fixture = never_ready(3, policy);
        let mut times = Vec::new();
        // The order of the reconciles does not matter.
        let mut waiting = vec!["x-2", "x-0", "x-1"];
        for second in (0..400).step_by(10) {
            fixture.now_seconds = second;
            waiting.retain(|leader| {
                assert_ne!(fixture.reconcile(leader).requeue_seconds(), Some(0));
                let has_failed = recorded_action(&fixture, leader).is_some();
                if has_failed {
                    times.push(second);
                }
                !has_failed
            });
        }
        assert_eq!(times, expected);
    }
}

#[test]
fn starting_group_waits_only_for_an_earlier_one_that_the_deadline_can_recreate() {
    type Change = fn(&mut Fixture);
    let changes: [(Change, bool); 4] = [
        (|_| {}, true),
        (|it| it.remove(Kind::Pod, "x-0-2"), false),
        (
            |it| it.edit_pod("x-0-2", json!({"spec": {"nodeName": null}})),
            false,
        ),
        (
            |it| {
                let policy = |name| json!({"leaderWorkerTemplate": {"restartPolicy": name}});
                it.edit_spec(policy("None"));
                it.add_revision("old", 0);
                it.edit_spec(policy("RecreateGroupOnPodRestart"));
                for pod in ["x-0", "x-0-1", "x-0-2"] {
                    it.label(pod, label::REVISION, "old");
                }
            },
            false,
        ),
    ];
    for (case, (change, waits)) in changes.into_iter().enumerate() {
        let mut fixture = never_ready(2, json!({"startupDeadlineSeconds": 100}));
        change(&mut fixture);
        fixture.now_seconds = 100;
        fixture.reconcile("x-1");
        let leader = fixture.snapshot("x-1").leader.unwrap();
        let is_delayed = UnreadyRecord::read(&leader.meta).is_some_and(|it| it.is_delayed);
        assert_eq!(is_delayed, waits, "{case}");
        assert_eq!(recorded_action(&fixture, "x-1").is_none(), waits, "{case}");
    }
}

/// Builds groups that are all past their unready deadline.
pub(super) fn overdue(replicas: u32) -> Fixture {
    let mut fixture = ready_groups(replicas, json!({"unreadyDeadlineSeconds": 10}));
    for index in 0..replicas {
        set_unready(&mut fixture, &format!("x-{index}"), &["c"]);
    }
    fixture.now_seconds = 10;
    fixture
}

#[test]
fn group_waits_only_for_an_earlier_one_that_the_deadline_can_recreate() {
    type Change = fn(&mut Fixture);
    let changes: [(Change, bool); 5] = [
        (|_| {}, true),
        (|it| it.annotate("x-0", annotation::FREEZE, "true"), false),
        (|it| set_unready(it, "x-0", &[]), false),
        (
            |it| {
                it.terminate(Kind::Pod, "x-0");
            },
            false,
        ),
        (
            |it| {
                it.edit_pod("x-0-1", json!({"spec": {"nodeName": "lost"}}));
                set_node(it, "lost", "Unknown", 0);
                set_node(it, "n", "True", 0);
            },
            false,
        ),
    ];
    for (case, (change, waits)) in changes.into_iter().enumerate() {
        let mut fixture = overdue(2);
        change(&mut fixture);
        fixture.reconcile("x-1");
        assert_eq!(recorded_action(&fixture, "x-1").is_none(), waits, "{case}");
    }
}

#[test]
fn group_that_recovers_while_it_waits_is_kept() {
    let mut fixture = overdue(2);
    let is_delayed = |fixture: &Fixture| {
        let leader = fixture.snapshot("x-1").leader.unwrap();
        UnreadyRecord::read(&leader.meta).is_some_and(|record| record.is_delayed)
    };
    fixture.reconcile("x-0");
    fixture.reconcile("x-1");
    assert!(is_delayed(&fixture));
    assert_waits(&fixture.reconcile("x-1"), 10);

    set_unready(&mut fixture, "x-1", &[]);
    fixture.now_seconds = 1000;
    fixture.reconcile("x-1");
    assert!(!is_delayed(&fixture));
    assert_eq!(recorded_action(&fixture, "x-1"), None);
}

#[test]
fn only_a_recent_recreation_for_the_deadline_in_the_same_role_delays_a_group() {
    for (role, reason, second, waits) in [
        ("decode", "UnreadyDeadlineExceeded", 5, true),
        ("decode", "UnreadyDeadlineExceeded", 0, false),
        ("decode", "UnreadyDeadlineExceeded", 9000, false),
        ("decode", "OOMKilled", 5, false),
        ("decode", "StartupDeadlineExceeded", 5, false),
        ("prefill", "UnreadyDeadlineExceeded", 5, false),
    ] {
        let mut fixture = overdue(1);
        fixture.add(disaggregated_set("llm"));
        let child = |role| {
            json!({
                "labels": {ds_label::NAME: "llm", ds_label::ROLE: role},
                "ownerReferences": owner("DisaggregatedSet", "llm", "llm-uid"),
            })
        };
        let failure = json!({"group": "0", "pod": "y-0", "reason": reason, "time": time(second)});
        let status = json!({"recentFailures": [failure]});
        fixture.add(lws("y").replicas(1).metadata(child(role)).status(status));
        fixture.edit(
            Kind::LeaderWorkerSet,
            "x",
            json!({"metadata": child("decode")}),
        );
        fixture.reconcile("x-0");
        assert_eq!(
            recorded_action(&fixture, "x-0").is_none(),
            waits,
            "{role} {reason} {second}"
        );
    }
}

#[test]
fn single_group_is_not_delayed_by_its_own_last_recreation() {
    let mut fixture = overdue(1);
    let reason = "UnreadyDeadlineExceeded";
    let failure = json!({"group": "0", "pod": "x-0", "reason": reason, "time": time(5)});
    let status = json!({"recentFailures": [failure]});
    fixture.edit(Kind::LeaderWorkerSet, "x", json!({"status": status}));
    fixture.reconcile("x-0");
    assert!(recorded_action(&fixture, "x-0").is_some());
}

fn set_gpu_node(fixture: &mut Fixture, name: &str, ready: &str, since: i64) -> Triggers {
    let node = node(name).label("pool", "gpu");
    fixture.cache.put(node.ready_status(ready, time(since)))
}

/// Builds a group whose workers are on the only two GPU nodes of a larger cluster.
fn on_gpu_pool() -> Fixture {
    let mut fixture = one_pod_per_node(json!({
        "failurePolicy": {"nodeLost": {"afterSeconds": 30}},
        "leaderWorkerTemplate": {"workerTemplate": {"spec": {"nodeSelector": {"pool": "gpu"}}}},
    }));
    for name in ["cpu-1", "cpu-2", "cpu-3"] {
        set_node(&mut fixture, name, "True", -1000);
    }
    for name in ["x-0-1", "x-0-2"] {
        set_gpu_node(&mut fixture, name, "True", -1000);
    }
    fixture
}

#[test]
fn group_on_lost_nodes_is_recreated_only_if_other_nodes_can_run_it() {
    // The columns are the pool's lost, additional and cordoned nodes, and whether the group is
    // recreated.
    for (lost, additional, cordoned, is_recreated) in [
        ("x-0-1 x-0-2", "", "", false),
        ("x-0-1 x-0-2", "a", "", false),
        ("x-0-1 x-0-2", "a b", "", true),
        ("x-0-1 x-0-2", "a", "b", false),
        ("x-0-1", "", "", true),
        ("x-0-1", "", "x-0-2", false),
        ("x-0-1 a b", "", "", true),
    ] {
        let mut fixture = on_gpu_pool();
        for name in lost.split_whitespace() {
            set_gpu_node(&mut fixture, name, "Unknown", 0);
        }
        for name in additional.split_whitespace() {
            set_gpu_node(&mut fixture, name, "True", -1000);
        }
        for name in cordoned.split_whitespace() {
            let node = node(name).label("pool", "gpu");
            fixture.cache.put(node.spec(json!({"unschedulable": true})));
        }
        fixture.now_seconds = 100;
        fixture.reconcile("x-0");
        let is_deleted = fixture.is_terminating(Kind::Pod, "x-0");
        assert_eq!(
            is_deleted, is_recreated,
            "{lost} / {additional} / {cordoned}"
        );
    }
}

#[test]
fn group_stays_while_a_peer_is_unschedulable_unless_that_may_be_a_recovery() {
    for (since, has_group_left, revision, after_seconds, stays) in [
        (-1, false, REVISION, None, true),
        (1, false, REVISION, None, true),
        (-1, true, REVISION, None, true),
        (1, true, REVISION, None, false),
        (-1, false, "new", None, true),
        (-1, false, REVISION, Some(30), false),
    ] {
        let mut fixture = on_gpu_pool();
        let node_lost = json!({"afterSeconds": after_seconds, "forceDeleteAfterSeconds": 30});
        fixture.edit_spec(json!({"failurePolicy": {"nodeLost": node_lost}}));
        let owner = fixture.pod("x-0")["metadata"]["ownerReferences"].clone();
        let peer = leader("x", 1)
            .revision(revision)
            .patch(json!({"metadata": {"ownerReferences": owner}}))
            .phase("Pending")
            .condition(json!({
                "type": "PodScheduled",
                "status": "False",
                "reason": "Unschedulable",
                "lastTransitionTime": time(since),
            }));
        fixture.cache.put(peer.clone());
        if has_group_left {
            let on_lost_node = json!({"spec": {"nodeName": "x-0-1"}});
            let left = worker("x", 2, 1).terminating().patch(on_lost_node);
            fixture.cache.put(left);
        }
        set_gpu_node(&mut fixture, "x-0-1", "Unknown", 0);
        fixture.now_seconds = 100;
        fixture.reconcile("x-0");
        assert_eq!(
            fixture.is_terminating(Kind::Pod, "x-0"),
            !stays,
            "{since} {has_group_left} {revision}"
        );
        if stays {
            assert!(fixture.cache.delete(peer).groups.contains(&key("x-0")));
            assert_eq!(fixture.reconcile("x-0").writes(), recreation("x-0-1"));
        }
    }
}

#[test]
fn group_stays_for_another_role_only_if_that_needs_the_same_nodes() {
    for (pool, stays) in [("gpu", true), ("cpu", false)] {
        let mut fixture = on_gpu_pool();
        let node_lost = json!({"afterSeconds": null, "forceDeleteAfterSeconds": 30});
        fixture.edit_spec(json!({"failurePolicy": {"nodeLost": node_lost}}));
        fixture.add(disaggregated_set("llm"));
        let child = json!({
            "labels": {ds_label::NAME: "llm"},
            "ownerReferences": owner("DisaggregatedSet", "llm", "llm-uid"),
        });
        fixture.edit(Kind::LeaderWorkerSet, "x", json!({"metadata": child}));
        let template = json!({"workerTemplate": {"spec": {"nodeSelector": {"pool": pool}}}});
        let spec = json!({"spec": {"leaderWorkerTemplate": template}});
        fixture.add(lws("y").replicas(1).metadata(child).patch(spec));
        let peer = leader("y", 0).phase("Pending").condition(json!({
            "type": "PodScheduled",
            "status": "False",
            "reason": "Unschedulable",
            "lastTransitionTime": time(-1),
        }));
        fixture.cache.put(peer.clone());
        set_gpu_node(&mut fixture, "x-0-1", "Unknown", 0);
        fixture.now_seconds = 100;
        fixture.reconcile("x-0");
        assert_eq!(fixture.is_terminating(Kind::Pod, "x-0"), !stays, "{pool}");
        if stays {
            assert!(fixture.cache.delete(peer).groups.contains(&key("x-0")));
        }
    }
}

fn with_lost_pool() -> Fixture {
    let mut fixture = on_gpu_pool();
    for name in ["x-0-1", "x-0-2"] {
        set_gpu_node(&mut fixture, name, "Unknown", 0);
    }
    fixture.now_seconds = 100;
    fixture
}

#[test]
fn terminating_or_foreign_pod_on_another_lost_node_does_not_hold_a_group_back() {
    let other = || worker("x", 1, 1).on_node("a").ready();
    for (case, pod, is_recreated) in [
        ("member", other(), false),
        ("terminating", other().terminating_at(time(0)), true),
        ("not a member", other().name("copy"), true),
    ] {
        let mut fixture = on_gpu_pool();
        fixture.add(pod);
        for name in ["x-0-1", "a", "b"] {
            set_gpu_node(&mut fixture, name, "Unknown", 0);
        }
        fixture.now_seconds = 100;
        fixture.reconcile("x-0");
        assert_eq!(
            fixture.is_terminating(Kind::Pod, "x-0"),
            is_recreated,
            "{case}"
        );
    }
}

#[test]
fn delay_restarts_when_the_pool_returns() {
    let mut fixture = with_lost_pool();
    set_gpu_node(&mut fixture, "a", "True", 90);
    let triggers = set_gpu_node(&mut fixture, "b", "True", 100);
    assert!(triggers.groups.contains(&key("x-0")));
    assert_eq!(due_at(&mut fixture, 130), RECREATION_WITHOUT_WORKERS);
}

#[test]
fn eviction_by_kubernetes_ends_the_wait_for_a_lost_pool() {
    let mut fixture = with_lost_pool();
    fixture.terminate(Kind::Pod, "x-0-1");
    assert_eq!(
        fixture.reconcile("x-0").writes(),
        RECREATION_WITHOUT_WORKERS
    );
}

#[test]
fn deadline_waits_for_a_lost_pool() {
    let mut fixture = with_lost_pool();
    fixture.edit_spec(
        json!({"failurePolicy": {"nodeLost": {"afterSeconds": 0}, "startupDeadlineSeconds": 10}}),
    );
    fixture.reconcile("x-0");
    assert_eq!(recorded_action(&fixture, "x-0"), None);
}

#[test]
fn group_on_a_deleted_node_is_replaced_without_waiting_for_kubernetes() {
    let mut fixture = on_gpu_pool();
    fixture.now_seconds = 100;
    fixture.cache.delete(node("x-0-1"));
    fixture.cache.delete(node("x-0-2"));
    assert_waits(&fixture.reconcile("x-0"), 30);
    assert_eq!(due_at(&mut fixture, 130), RECREATION_WITHOUT_WORKERS);
    fixture.terminate(Kind::StatefulSet, "x-0");
    fixture.terminate(Kind::Pod, "x-0-1");
    fixture.assert_writes(
        "x-0",
        [
            "verify LeaderWorkerSet x",
            "verify Node x-0-1",
            "delete Pod x-0-1",
        ],
    );
}

#[test]
fn deletion_of_a_lost_node_does_not_restart_the_delay() {
    let mut fixture = on_gpu_pool();
    set_gpu_node(&mut fixture, "x-0-1", "Unknown", 0);
    fixture.now_seconds = 20;
    fixture.cache.delete(node("x-0-1"));
    assert_eq!(due_at(&mut fixture, 30), recreation("x-0-1"));
}

#[test]
fn node_that_registers_again_keeps_its_group_and_gets_a_new_delay() {
    let mut fixture = on_gpu_pool();
    for second in [100, 200] {
        fixture.now_seconds = second;
        fixture.cache.delete(node("x-0-1"));
        assert_waits(&fixture.reconcile("x-0"), 30);
        set_gpu_node(&mut fixture, "x-0-1", "True", second + 5);
    }
    fixture.now_seconds = 1000;
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn pod_on_a_deleted_node_is_force_deleted_only_under_a_policy_and_after_its_delay() {
    for (policy, due) in [
        (Value::Null, None),
        (json!({"afterSeconds": 0}), None),
        (json!({"afterSeconds": 10}), Some(10)),
        // The grace period ends at second 30.
        (
            json!({"afterSeconds": 0, "forceDeleteAfterSeconds": 20}),
            Some(50),
        ),
    ] {
        let mut fixture = one_pod_per_node(json!({"failurePolicy": {"nodeLost": policy}}));
        fixture.cache.delete(node("x-0"));
        fixture.terminate(Kind::StatefulSet, "x-0");
        fixture.terminate(Kind::Pod, "x-0");
        let first_write = (0..60).find(|second| {
            fixture.now_seconds = *second;
            !fixture.reconcile("x-0").writes().is_empty()
        });
        assert_eq!(first_write, due, "{policy}");
    }
}

#[test]
fn crash_during_the_shutdown_of_a_peers_node_is_not_counted() {
    for (worker, is_counted) in [
        (json!({"phase": "Running"}), false),
        (json!({"phase": "Pending"}), true),
        (json!({"phase": "Failed", "reason": "NodeShutdown"}), true),
    ] {
        let template = json!({"maxGroupRestarts": 1});
        let mut fixture = one_pod_per_node(json!({"leaderWorkerTemplate": template}));
        set_node(&mut fixture, "x-0-1", "False", 0);
        assert_no_op(&fixture.reconcile("x-0"));
        fixture.edit_pod("x-0-1", json!({"status": worker}));
        fixture.restart("x-0");
        fixture.reconcile("x-0");
        assert!(fixture.is_terminating(Kind::Pod, "x-0"));
        assert_eq!(!fixture.restart_counts().is_null(), is_counted, "{worker}");
    }
}

#[test]
fn crash_is_counted_if_the_node_was_not_ready_before_the_pod_existed() {
    let mut fixture = one_pod_per_node(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 1}}));
    set_node(&mut fixture, "x-0-1", "False", -1);
    fixture.restart("x-0");
    fixture.reconcile("x-0");
    assert!(!fixture.restart_counts().is_null());
}

#[test]
fn crash_within_the_grace_period_before_a_kubelet_reports_a_disruption_is_its_consequence() {
    for (reported_at, expected) in [
        (30, FailureAction::RecreateGroupAndIgnoreMaxRestarts),
        (31, FailureAction::RecreateGroup),
    ] {
        let rule = json!({
            "action": "RecreateGroupAndIgnoreMaxRestarts",
            "onPodConditions": [{"type": "DisruptionTarget"}],
        });
        let mut fixture = Fixture::running(json!({"failurePolicy": {"rules": [rule]}}));
        fixture.restart("x-0");
        let condition = json!({
            "type": "DisruptionTarget", "status": "True", "reason": "TerminationByKubelet",
            "lastTransitionTime": time(reported_at).to_string(),
        });
        let status = json!({"phase": "Failed", "reason": "Terminated", "conditions": [condition]});
        fixture.edit_pod("x-0-1", json!({"status": status}));
        fixture.now_seconds = reported_at;
        fixture.reconcile("x-0");
        assert_eq!(recorded_action(&fixture, "x-0"), Some(expected));
    }
}

#[test]
fn deleted_node_ends_the_wait_for_a_lost_pool() {
    let mut fixture = with_lost_pool();
    fixture.cache.delete(node("x-0-1"));
    assert_eq!(
        fixture.reconcile("x-0").writes(),
        RECREATION_WITHOUT_WORKERS
    );
}

#[test]
fn delayed_group_is_checked_again_within_the_unready_deadline() {
    let policy = json!({"unreadyDeadlineSeconds": 10, "startupDeadlineSeconds": 100});
    let mut fixture = ready_groups(2, policy);
    fixture.now_seconds = 100;
    for leader in ["x-0", "x-1"] {
        set_unready(&mut fixture, leader, &["c"]);
    }
    fixture.now_seconds = 110;
    fixture.reconcile("x-0");
    assert_eq!(fixture.reconcile("x-1").requeue_seconds(), Some(10));
}
