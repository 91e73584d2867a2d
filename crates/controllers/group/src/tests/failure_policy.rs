//! Rules, deadlines, `failurePolicy.crashGracePeriodSeconds` and the status entry of a
//! failure.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`.

use lws_api::failure::FailureAction::{self, *};
use lws_api::names::annotation;
use lws_fixtures::owner;
use lws_model::{EVICTED, FailureKind, Kind};
use lws_plan::{Intent, OnError, Reason, RecordedFailure};
use serde_json::{Value, json};

use super::fixture::{
    COUNT_AND_DELETE, Fixture, Reconciled, assert_no_op, assert_waits, restarted, time,
    unknown_restart_policy,
};
use super::hash::{HOST, LEADER, serving};
use super::node_loss::{one_pod_per_node, set_node};
use crate::failure::PodFailure;

const PODS: [&str; 3] = ["x-0", "x-0-1", "x-0-2"];

fn running(policy: Value) -> Fixture {
    let mut fixture = Fixture::running(json!({"failurePolicy": policy}));
    fixture.reconcile("x-0");
    fixture
}

fn with_rules() -> Fixture {
    let mut fixture = running(json!({"crashGracePeriodSeconds": 2, "rules": [
        {"action": "Ignore", "containerNames": ["log"]},
        {"action": "FailGroup", "onExitCodes": {"operator": "In", "values": [42]}},
        {"action": "Ignore", "containerNames": ["proxy"], "onExitCodes": {"operator": "NotIn", "values": [1]}},
        {"action": "RecreateGroupAndIgnoreMaxRestarts", "onPodConditions": [{"type": "DisruptionTarget"}]},
    ]}));
    fixture.now_seconds = 20;
    fixture
}

/// Records that each `(container, exit code)` exited at `second` and restarted.
fn exit(fixture: &mut Fixture, pod: &str, second: i64, containers: &[(&str, i32)]) {
    let status = |(name, code): &(&str, i32)| {
        let terminated =
            json!({"exitCode": code, "finishedAt": time(second).to_string(), "message": "bye\n"});
        json!({"name": name, "restartCount": 1, "lastState": {"terminated": terminated}})
    };
    let statuses: Value = containers.iter().map(status).collect();
    fixture.edit_pod(pod, json!({"status": {"containerStatuses": statuses}}));
}

fn set_condition(fixture: &mut Fixture, pod: &str, type_: &str, status: &str, second: i64) {
    let mut all = fixture.pod(pod)["status"]["conditions"]
        .as_array()
        .unwrap()
        .clone();
    all.retain(|condition| condition["type"] != type_);
    let time = time(second).to_string();
    all.push(
        json!({"type": type_, "status": status, "reason": "Test", "lastTransitionTime": time}),
    );
    fixture.edit_pod(pod, json!({"status": {"conditions": all}}));
}

fn evict(fixture: &mut Fixture, pod: &str) {
    set_condition(fixture, pod, "DisruptionTarget", "True", 10);
    fixture.terminate(Kind::Pod, pod);
}

/// Reconciles group 0 and returns the action that is stored on its leader.
fn decide(fixture: &mut Fixture) -> Option<FailureAction> {
    fixture.reconcile("x-0");
    RecordedFailure::read(&fixture.snapshot("x-0").leader.unwrap()).map(|decision| decision.action)
}

/// Returns the name and the grace period in seconds of each deletion.
fn deletions(result: &Reconciled) -> Vec<(&str, Option<u32>)> {
    let steps = result.steps().iter();
    steps
        .filter_map(|step| match &step.intent {
            Intent::Delete {
                target,
                grace_period_seconds,
                ..
            } => Some((&*target.key.name, *grace_period_seconds)),
            _ => None,
        })
        .collect()
}

#[test]
fn first_matching_rule_applies_per_container_and_the_most_severe_action_wins() {
    for (leader, worker, expected) in [
        (vec![], vec![("log", 42)], None),
        (vec![("proxy", 2)], vec![], None),
        (vec![("proxy", 1)], vec![], Some(RecreateGroup)),
        (vec![("proxy", 0)], vec![], Some(RecreateGroup)),
        (vec![], vec![("c", 0), ("log", 1)], Some(RecreateGroup)),
        (vec![], vec![("c", 42), ("d", 1)], Some(FailGroup)),
        (vec![("c", 1)], vec![("c", 42)], Some(FailGroup)),
    ] {
        let mut fixture = with_rules();
        exit(&mut fixture, "x-0", 1, &leader);
        exit(&mut fixture, "x-0-1", 2, &worker);
        assert_eq!(decide(&mut fixture), expected, "{leader:?} {worker:?}");
    }
}

#[test]
fn deleted_pod_is_never_ignored() {
    let mut fixture = running(json!({"rules": [{"action": "Ignore"}]}));
    fixture.restart("x-0-1");
    fixture.remove(Kind::Pod, "x-0-1");
    assert_eq!(decide(&mut fixture), Some(RecreateGroup));
}

#[test]
fn removed_ignore_rule_affects_only_later_restarts() {
    let mut fixture = with_rules();
    exit(&mut fixture, "x-0-1", 1, &[("log", 1)]);
    fixture.assert_writes("x-0", ["patch Pod x-0-1"]);
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.edit_spec(json!({"failurePolicy": null}));
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.edit_pod(
        "x-0-1",
        json!({"status": {"containerStatuses": [restarted("log", 2)]}}),
    );
    fixture.assert_writes("x-0", ["delete Pod x-0"]);
}

#[test]
fn crash_counts_only_if_it_precedes_an_eviction() {
    for (second, expected) in [(9, FailGroup), (10, RecreateGroupAndIgnoreMaxRestarts)] {
        for end in [
            json!({"status": {"phase": "Failed"}}),
            json!({"metadata": {"deletionTimestamp": time(40).to_string()}}),
        ] {
            let mut fixture = with_rules();
            exit(&mut fixture, "x-0", second, &[("c", 42)]);
            set_condition(&mut fixture, "x-0-2", "DisruptionTarget", "True", 10);
            fixture.edit_pod("x-0-2", end);
            assert_eq!(decide(&mut fixture), Some(expected));
        }
    }
}

#[test]
fn crash_is_the_consequence_of_an_eviction_if_either_has_no_time() {
    for (terminated, condition) in [
        (
            json!({"exitCode": 42, "finishedAt": time(9)}),
            json!({"type": "DisruptionTarget", "status": "True"}),
        ),
        (
            json!({"exitCode": 42}),
            json!({"type": "DisruptionTarget", "status": "True", "lastTransitionTime": time(10)}),
        ),
    ] {
        let mut fixture = with_rules();
        let last_state = json!({"terminated": terminated});
        let crash = json!({"name": "c", "restartCount": 1, "lastState": last_state});
        fixture.edit_pod("x-0", json!({"status": {"containerStatuses": [crash]}}));
        fixture.edit_pod("x-0-2", json!({"status": {"conditions": [condition]}}));
        fixture.terminate(Kind::Pod, "x-0-2");
        let expected = Some(RecreateGroupAndIgnoreMaxRestarts);
        assert_eq!(decide(&mut fixture), expected, "{terminated}");
    }
}

#[test]
fn crash_counts_if_a_pod_with_a_disruption_target_condition_was_never_evicted() {
    let mut fixture = with_rules();
    set_condition(&mut fixture, "x-0-2", "DisruptionTarget", "True", 10);
    exit(&mut fixture, "x-0-2", 15, &[("c", 42)]);
    assert_eq!(decide(&mut fixture), Some(FailGroup));
}

#[test]
fn crash_during_the_backoff_of_an_eviction_changes_neither_count_nor_grace_period() {
    let mut fixture = with_rules();
    let limits = json!({"maxGroupRestarts": 0, "restartBackoff": {"baseSeconds": 30}});
    fixture.edit_spec(json!({"leaderWorkerTemplate": limits}));
    evict(&mut fixture, "x-0-2");
    decide(&mut fixture);
    assert_eq!(fixture.reconcile("x-0").requeue_seconds(), Some(10));
    fixture.remove(Kind::Pod, "x-0-2");
    exit(&mut fixture, "x-0", 25, &[("c", 42)]);
    fixture.now_seconds = 30;
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), ["delete Pod x-0"]);
    assert_eq!(deletions(&result), [("x-0", None)]);
}

#[test]
fn crash_deletes_workers_first_and_never_extends_a_grace_period() {
    for (code, is_exhausted) in [(0, false), (42, true)] {
        let mut fixture = with_rules();
        fixture.edit_pod(
            "x-0-2",
            json!({"spec": {"terminationGracePeriodSeconds": 1}}),
        );
        exit(&mut fixture, "x-0-1", 1, &[("c", code)]);
        decide(&mut fixture);
        assert_eq!(
            deletions(&fixture.reconcile("x-0")),
            [("x-0-1", Some(2)), ("x-0", Some(2))]
        );
        assert_eq!(
            fixture.snapshot("x-0").leader.unwrap().is_exhausted(),
            is_exhausted
        );
    }
}

#[test]
fn group_failure_annotation_copied_from_another_leader_has_no_effect() {
    let mut fixture = with_rules();
    fixture.restart("x-0");
    decide(&mut fixture);
    let copy = fixture.pod("x-0")["metadata"]["annotations"][annotation::GROUP_FAILURE].clone();
    fixture.add_group(1);
    fixture.annotate("x-1", annotation::GROUP_FAILURE, copy.as_str().unwrap());
    assert_no_op(&fixture.reconcile("x-1"));
}

/// Asserts that the group fails exactly at `second`, and is recreated with a counted restart.
#[track_caller]
fn assert_deadline(mut fixture: Fixture, second: i64, reason: &str) {
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 1}}));
    fixture.now_seconds = second - 1;
    assert_waits(&fixture.reconcile("x-0"), 1);
    fixture.now_seconds = second;
    assert_eq!(decide(&mut fixture), Some(RecreateGroup));
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes()[0], COUNT_AND_DELETE[0]);
    assert_eq!(deletions(&result).last(), Some(&("x-0", Some(2))));
    assert_eq!(result.plan.failure.unwrap().reason, reason);
}

fn with_deadlines() -> Fixture {
    running(json!({"startupDeadlineSeconds": 100, "unreadyDeadlineSeconds": 10}))
}

#[test]
fn startup_deadline_starts_when_the_last_pod_is_scheduled() {
    let mut fixture = with_deadlines();
    fixture.edit_pod("x-0-2", json!({"spec": {"nodeName": null}}));
    fixture.now_seconds = 5000;
    assert_eq!(decide(&mut fixture), None);
    fixture.edit_pod("x-0-2", json!({"spec": {"nodeName": "n"}}));
    set_condition(&mut fixture, "x-0-2", "PodScheduled", "True", 5000);
    assert_deadline(fixture, 5100, "StartupDeadlineExceeded");
}

#[test]
fn startup_deadline_covers_a_leader_that_starts_before_its_workers() {
    let mut fixture = with_deadlines();
    fixture.edit_spec(json!({"startupPolicy": "LeaderReady"}));
    fixture.remove_group(0);
    fixture.add_leader(0);
    set_condition(&mut fixture, "x-0", "Ready", "False", 0);
    assert_deadline(fixture, 100, "StartupDeadlineExceeded");
}

#[test]
fn unready_deadline_applies_once_the_group_was_observed_ready() {
    for (is_observed, second, reason) in [
        (true, 510, "UnreadyDeadlineExceeded"),
        (false, 600, "StartupDeadlineExceeded"),
    ] {
        let mut fixture = with_deadlines();
        for pod in PODS {
            set_condition(&mut fixture, pod, "ContainersReady", "True", 5);
        }
        if is_observed {
            assert_eq!(fixture.reconcile("x-0").requeue_seconds(), None);
            assert_no_op(&fixture.reconcile("x-0"));
        }
        set_condition(&mut fixture, "x-0-1", "ContainersReady", "False", 500);
        assert_deadline(fixture, second, reason);
    }
}

#[test]
fn deadline_waits_while_most_nodes_are_lost() {
    let mut fixture = with_deadlines();
    fixture.now_seconds = 500;
    set_node(&mut fixture, "n", "Unknown", 50);
    assert_eq!(decide(&mut fixture), None);
    set_node(&mut fixture, "n", "True", 400);
    assert_eq!(decide(&mut fixture), Some(RecreateGroup));
}

#[test]
fn status_names_the_first_crash_without_a_policy() {
    let mut fixture = running(Value::Null);
    fixture.now_seconds = 9;
    exit(&mut fixture, "x-0", 6, &[("c", 1)]);
    exit(&mut fixture, "x-0-2", 5, &[("c", 0)]);
    let expected = json!({
        "group": "0", "revision": "r", "pod": "x-0-2", "container": "c", "node": "n", "reason": "Restarted",
        "exitCode": 0, "message": "bye", "time": time(5).to_string(),
    });
    assert_eq!(json!(fixture.reconcile("x-0").plan.failure), expected);
    assert_eq!(fixture.reconcile("x-0").plan.failure, None);
}

#[test]
fn failure_is_not_reported_again_when_its_backoff_ends() {
    let mut fixture = running(Value::Null);
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"restartBackoff": {"baseSeconds": 30}}}));
    fixture.restart("x-0-1");
    assert_eq!(fixture.reconcile("x-0").plan.failure.unwrap().pod, "x-0-1");
    fixture.now_seconds = 30;
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), COUNT_AND_DELETE);
    assert_eq!(result.plan.failure, None);
}

#[test]
fn deleted_leader_is_a_recent_failure_only_if_it_was_disrupted() {
    let mut fixture = running(Value::Null);
    fixture.terminate(Kind::Pod, "x-0");
    assert_eq!(fixture.reconcile("x-0").plan.failure, None);
    evict(&mut fixture, "x-0");
    assert_eq!(
        fixture.reconcile("x-0").plan.failure.unwrap().reason,
        "Test"
    );
}

#[test]
fn leader_that_is_evicted_for_its_group_does_not_name_its_node() {
    for (policy, reason, is_surge_eviction, expected) in [
        (Value::Null, EVICTED, false, Some(Some("n"))),
        (json!({}), "PreemptionByScheduler", true, Some(Some("n"))),
        (json!({}), EVICTED, false, Some(None)),
        // A surge eviction is not a failure.
        (json!({}), EVICTED, true, None),
    ] {
        let mut fixture = Fixture::running(json!({"disruptionPolicy": policy}));
        if is_surge_eviction {
            fixture.annotate("x-0", annotation::EVICTION_REQUESTED, &time(1).to_string());
        }
        let disrupted = json!({"type": "DisruptionTarget", "status": "True", "reason": reason,
            "lastTransitionTime": time(10)});
        fixture.edit_pod("x-0", json!({"status": {"conditions": [disrupted]}}));
        fixture.terminate(Kind::Pod, "x-0");
        let failure = fixture.reconcile("x-0").plan.failure;
        let node = failure.as_ref().map(|failure| failure.node.as_deref());
        assert_eq!(node, expected, "{policy} {reason} {is_surge_eviction}");
    }
}

#[test]
fn leader_that_stands_in_for_a_lost_worker_does_not_name_its_node() {
    let leader = running(Value::Null).snapshot("x-0").leader.unwrap();
    let cause = PodFailure::new(&leader, FailureKind::WorkerLost).cause();
    assert_eq!((&*leader.node, &*cause.node), ("n", ""));
}

#[test]
fn deadlines_do_not_apply_if_the_restart_policy_never_recreates_groups() {
    let mut fixture = Fixture::running(json!({
        "failurePolicy": {"startupDeadlineSeconds": 100},
        "leaderWorkerTemplate": {"restartPolicy": "None"},
    }));
    fixture.now_seconds = 500;
    assert_eq!(decide(&mut fixture), None);
}

#[test]
fn deadline_waits_for_a_lost_node_that_the_policy_handles_or_that_blocks_a_replacement() {
    for (node_lost, expected) in [
        // The replacement would wait for the same node.
        (json!({"afterSeconds": 0}), None),
        (
            json!({"afterSeconds": 0, "forceDeleteAfterSeconds": 20}),
            Some(RecreateGroup),
        ),
        (json!({"afterSeconds": 9000}), None),
    ] {
        let policy = json!({"startupDeadlineSeconds": 100, "nodeLost": node_lost});
        let mut fixture = one_pod_per_node(json!({"failurePolicy": policy}));
        set_node(&mut fixture, "x-0-1", "Unknown", 50);
        fixture.now_seconds = 500;
        assert_eq!(decide(&mut fixture), expected, "{node_lost}");
    }
}

#[test]
fn startup_deadline_waits_for_missing_workers() {
    for (startup_policy, has_worker_sts) in [("LeaderCreated", false), ("LeaderReady", true)] {
        let policy = json!({"startupDeadlineSeconds": 100});
        let mut fixture =
            Fixture::new(json!({"failurePolicy": policy, "startupPolicy": startup_policy}));
        fixture.add_leader(0);
        if has_worker_sts {
            fixture.add_worker_sts(0);
        }
        fixture.now_seconds = 500;
        assert_eq!(decide(&mut fixture), None, "{startup_policy}");
    }
}

#[test]
fn rule_for_an_eviction_applies_after_the_worker_is_gone() {
    let mut fixture = with_rules();
    evict(&mut fixture, "x-0-2");
    fixture.remove(Kind::Pod, "x-0-2");
    assert_eq!(
        decide(&mut fixture),
        Some(RecreateGroupAndIgnoreMaxRestarts)
    );
}

#[test]
fn recorded_failure_waits_while_the_restart_policy_is_unknown() {
    let mut fixture = with_rules();
    fixture.restart("x-0");
    assert_eq!(decide(&mut fixture), Some(RecreateGroup));
    assert_no_op(&fixture.plan_with(unknown_restart_policy()));
}

#[test]
fn backoff_that_predates_the_policy_ends_without_a_recorded_failure() {
    let mut fixture = with_rules();
    fixture.annotate(
        "x-0",
        annotation::GROUP_RECREATE_PENDING,
        &time(0).to_string(),
    );
    fixture.assert_writes("x-0", ["delete Pod x-0"]);
}

#[test]
fn ignored_restart_is_recorded_before_the_worker_uids() {
    let rules = json!([{"action": "Ignore", "containerNames": ["log"]}]);
    let mut fixture = Fixture::running(json!({"failurePolicy": {"rules": rules}}));
    exit(&mut fixture, "x-0", 1, &[("log", 1)]);
    for reason in [Reason::RestartIgnored, Reason::WorkersRecorded] {
        let result = fixture.reconcile("x-0");
        let reasons: Vec<_> = result.steps().iter().map(|step| step.reason).collect();
        assert_eq!(reasons, [reason]);
    }
}

#[test]
fn eviction_of_a_leader_with_another_owner_is_not_a_recent_failure() {
    let mut fixture = running(Value::Null);
    fixture.set_owners(Kind::Pod, "x-0", &owner("StatefulSet", "x", "other"));
    evict(&mut fixture, "x-0");
    assert_eq!(fixture.reconcile("x-0").plan.failure, None);
}

#[test]
fn only_longer_grace_periods_are_shortened() {
    for (seconds, writes, leader) in [
        (2, vec!["delete Pod x-0"], None),
        (
            3,
            vec![
                "patch StatefulSet x-0",
                "delete Pod x-0-1",
                "delete Pod x-0-2",
                "delete Pod x-0",
            ],
            Some(2),
        ),
    ] {
        let mut fixture = with_rules();
        for pod in PODS {
            fixture.edit_pod(
                pod,
                json!({"spec": {"terminationGracePeriodSeconds": seconds}}),
            );
        }
        fixture.restart("x-0");
        decide(&mut fixture);
        let result = fixture.reconcile("x-0");
        assert_eq!(result.writes(), writes);
        assert_eq!(deletions(&result).last(), Some(&("x-0", leader)));
    }
}

#[test]
fn grace_period_after_a_crash_does_not_apply_to_force_deletions() {
    for (stuck, expected) in [
        (
            "x-0-1",
            vec![("x-0-2", Some(2)), ("x-0", Some(2)), ("x-0-1", Some(0))],
        ),
        // The first deletion is that of the worker StatefulSet.
        ("x-0", vec![("x-0", None), ("x-0", Some(0))]),
    ] {
        let policy =
            json!({"crashGracePeriodSeconds": 2, "nodeLost": {"forceDeleteAfterSeconds": 20}});
        let mut fixture = one_pod_per_node(json!({"failurePolicy": policy}));
        fixture.restart("x-0");
        decide(&mut fixture);
        set_node(&mut fixture, stuck, "Unknown", 0);
        fixture.terminate(Kind::Pod, stuck);
        fixture.now_seconds = 1000;
        assert_eq!(deletions(&fixture.reconcile("x-0")), expected, "{stuck}");
    }
}

#[test]
fn deadline_checks_that_the_worker_is_still_unready() {
    let mut fixture = with_deadlines();
    for pod in PODS {
        set_condition(&mut fixture, pod, "ContainersReady", "True", 5);
    }
    fixture.reconcile("x-0");
    set_condition(&mut fixture, "x-0-1", "ContainersReady", "False", 500);
    fixture.now_seconds = 510;
    let result = fixture.reconcile("x-0");
    let reasons: Vec<_> = result.steps().iter().map(|step| step.reason).collect();
    assert_eq!(
        reasons,
        [
            Reason::OwnerCheck,
            Reason::WorkersUnready,
            Reason::FailureRecorded
        ]
    );
}

#[test]
fn recreation_continues_if_the_grace_period_cannot_be_shortened() {
    let mut fixture = with_rules();
    fixture.restart("x-0");
    decide(&mut fixture);
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes()[0], "patch StatefulSet x-0");
    assert_eq!(result.steps()[0].on_error, OnError::Continue);
}

#[test]
fn grace_period_after_a_crash_applies_if_the_leader_exits_later() {
    let mut fixture = serving(json!({"failurePolicy": {"crashGracePeriodSeconds": 2}}));
    fixture.restart(LEADER);
    fixture.reconcile(LEADER);
    // The leader exits because its node shuts down, so the workload is not at fault.
    set_node(&mut fixture, "n", "False", 0);
    fixture.set_phase(LEADER, "Failed");
    let result = fixture.reconcile(LEADER);
    let [first, second] = [1, 2].map(|ordinal| format!("{HOST}-{ordinal}"));
    assert_eq!(
        deletions(&result),
        [(&*first, Some(2)), (&*second, Some(2)), (LEADER, None)]
    );
}

#[test]
fn grace_period_is_shortened_unless_a_pod_was_deleted_or_evicted() {
    type Failure = fn(&mut Fixture);
    let never_starts: Failure =
        |fixture| set_condition(fixture, "x-0-1", "ContainersReady", "False", 0);
    let hangs: Failure = |fixture| {
        for pod in PODS {
            set_condition(fixture, pod, "ContainersReady", "True", 5);
        }
        fixture.reconcile("x-0");
        set_condition(fixture, "x-0-1", "ContainersReady", "False", 500);
    };
    let shortened = vec![("x-0-1", Some(2)), ("x-0-2", Some(2)), ("x-0", Some(2))];
    let cases: [(&str, Failure, _); 5] = [
        ("crash", |it| it.restart("x-0-1"), shortened.clone()),
        ("startup deadline", never_starts, shortened.clone()),
        ("unready deadline", hangs, shortened),
        (
            "deletion",
            |it| it.terminate(Kind::Pod, "x-0-1"),
            vec![("x-0", None)],
        ),
        ("eviction", |it| evict(it, "x-0-1"), vec![("x-0", None)]),
    ];
    for (name, fail, expected) in cases {
        let mut fixture = with_deadlines();
        fail(&mut fixture);
        fixture.now_seconds = 1000;
        assert_eq!(decide(&mut fixture), Some(RecreateGroup), "{name}");
        assert_eq!(deletions(&fixture.reconcile("x-0")), expected, "{name}");
    }
}

#[test]
fn lost_node_shortens_the_grace_period_of_the_pods_on_other_nodes() {
    let disabled = json!({"failurePolicy": {"crashGracePeriodSeconds": 0}});
    let independent_pods = json!({"leaderWorkerTemplate": {"restartPolicy": "None"}});
    // The columns are a patch of the spec, the pod whose node is lost, and the deletions.
    for (patch, lost, expected) in [
        (
            json!({}),
            "x-0-1",
            vec![("x-0-2", Some(2)), ("x-0", Some(2))],
        ),
        (
            json!({}),
            "x-0",
            vec![("x-0-1", Some(2)), ("x-0-2", Some(2)), ("x-0", None)],
        ),
        (disabled, "x-0-1", vec![("x-0", None)]),
        (independent_pods, "x-0-1", vec![("x-0", None)]),
    ] {
        let mut spec = json!({"failurePolicy": {"nodeLost": {"afterSeconds": 30}}});
        json_patch::merge(&mut spec, &patch);
        let mut fixture = one_pod_per_node(spec);
        set_node(&mut fixture, lost, "Unknown", 0);
        fixture.now_seconds = 30;
        let result = fixture.reconcile("x-0");
        assert_eq!(deletions(&result), expected, "{patch} {lost}");
        let checks = [
            "verify LeaderWorkerSet x".to_owned(),
            format!("verify Node {lost}"),
        ];
        assert_eq!(result.writes()[..2], checks);
    }
}

#[test]
fn interrupted_recreation_is_not_counted_if_the_node_returns() {
    let group = || {
        one_pod_per_node(json!({
            "failurePolicy": {"nodeLost": {"afterSeconds": 30}},
            "leaderWorkerTemplate": {"maxGroupRestarts": 0},
        }))
    };
    let mut lost = group();
    set_node(&mut lost, "x-0-1", "Unknown", 0);
    lost.now_seconds = 30;
    assert_eq!(
        lost.reconcile("x-0").writes()[2..],
        [
            "patch Pod x-0",
            "patch StatefulSet x-0",
            "delete Pod x-0-2",
            "delete Pod x-0"
        ]
    );

    let mut returned = group();
    let annotations = &lost.pod("x-0")["metadata"]["annotations"];
    returned.edit_pod("x-0", json!({"metadata": {"annotations": annotations}}));
    returned.terminate(Kind::Pod, "x-0-2");
    let result = returned.reconcile("x-0");
    assert_eq!(deletions(&result), [("x-0-1", Some(2)), ("x-0", Some(2))]);
    assert!(!returned.is_retained("x-0"));
    assert_eq!(returned.restart_counts(), Value::Null);
}
