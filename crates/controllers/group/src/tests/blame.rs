//! Tests of the failures that count against nodes. Group 0 runs on the nodes `a`, `b` and `c`.

use lws_api::capacity::NodeFailure;
use lws_fixtures::{CacheExt, StepExt, key, merged, node, step_reasons};
use lws_model::Kind;
use lws_plan::{OnError, Reason};
use serde_json::{Value, json};

use super::fixture::{Fixture, REVISION, restarted, time};

const PODS: [&str; 3] = ["x-0", "x-0-1", "x-0-2"];

fn avoiding(spec: Value) -> Fixture {
    let policy = json!({"capacityPolicy": {"avoidNodes": {}}});
    let mut fixture = Fixture::running(merged(policy, spec));
    set_status(&mut fixture, json!({"everAvailableRevisions": [REVISION]}));
    for (pod, name) in PODS.into_iter().zip(["a", "b", "c"]) {
        fixture.cache.put(node(name));
        fixture.edit_pod(pod, json!({"spec": {"nodeName": name}}));
    }
    fixture
}

fn set_status(fixture: &mut Fixture, status: Value) {
    fixture.edit(Kind::LeaderWorkerSet, "x", json!({"status": status}));
}

fn set_readiness(fixture: &mut Fixture, pod: &str, status: &str) {
    let since = time(0).to_string();
    let conditions = [
        ("PodScheduled", "True"),
        ("ContainersReady", status),
        ("Ready", status),
    ]
    .map(|(kind, status)| json!({"type": kind, "status": status, "lastTransitionTime": since}));
    fixture.edit_pod(pod, json!({"status": {"conditions": conditions}}));
}

fn crash(fixture: &mut Fixture, pod: &str, second: i64) {
    let end = json!({"lastState": {"terminated": {"finishedAt": time(second).to_string()}}});
    let container = merged(restarted("c", 1), end);
    fixture.edit_pod(pod, json!({"status": {"containerStatuses": [container]}}));
}

/// Reconciles group 0, and returns each stored failure.
fn stored(fixture: &mut Fixture) -> Vec<NodeFailure> {
    fixture.reconcile("x-0");
    let lws = fixture.object(Kind::LeaderWorkerSet, "x").unwrap();
    let failures = lws["status"]["nodeFailures"]
        .as_object()
        .into_iter()
        .flatten();
    let decode = |(_, it): (_, &Value)| serde_json::from_value(it.clone()).unwrap();
    failures.map(decode).collect()
}

/// Reconciles group 0, and returns the nodes of each stored failure. The node that the failure
/// singles out (its field `node`) is in upper case.
fn blamed(fixture: &mut Fixture) -> Vec<String> {
    let describe = |it: NodeFailure| match &*it.node {
        "" => it.against().concat(),
        node => it.against().concat().replace(node, &node.to_uppercase()),
    };
    stored(fixture).into_iter().map(describe).collect()
}

#[test]
fn crash_is_stored_between_the_restart_count_and_the_deletion() {
    let mut fixture = avoiding(json!({"leaderWorkerTemplate": {"maxGroupRestarts": 1}}));
    crash(&mut fixture, "x-0-1", 0);
    let result = fixture.reconcile("x-0");
    assert_eq!(
        step_reasons(result.steps()),
        [Reason::GroupFailed, Reason::NodeBlamed, Reason::GroupFailed]
    );
    let step = &result.steps()[1];
    assert_eq!(step.on_error, OnError::Tolerate);
    let failure = json!({
        "nodes": ["a", "b", "c"], "node": "b", "pod": "x-0-1", "reason": "OOMKilled",
        "failedStart": true, "time": time(0).to_string(),
    });
    let leader = fixture.uid(Kind::Pod, "x-0");
    assert_eq!(
        step.body(),
        json!({"status": {"nodeFailures": {leader: failure}}})
    );
}

#[test]
fn first_crash_counts_once_whatever_the_response() {
    for spec in [
        json!({}),
        json!({"failurePolicy": {"rules": [{"action": "FailGroup", "containerNames": ["c"]}]}}),
        json!({"leaderWorkerTemplate": {"maxGroupRestarts": 0}}),
        json!({"leaderWorkerTemplate": {"restartBackoff": {"baseSeconds": 60}}}),
        json!({"leaderWorkerTemplate": {"restartPolicy": "RecreateGroupAfterStart"}}),
    ] {
        let mut fixture = avoiding(spec.clone());
        fixture.reconcile("x-0");
        crash(&mut fixture, "x-0", -1);
        crash(&mut fixture, "x-0-2", -2);
        assert_eq!(blamed(&mut fixture), ["abC"], "{spec}");

        // The failure expires before the group is recreated.
        set_status(&mut fixture, json!({"nodeFailures": null}));
        fixture.now_seconds = 3600;
        assert!(blamed(&mut fixture).is_empty(), "{spec}");
    }
}

#[test]
fn crash_that_an_interrupted_reconcile_has_stored_is_not_written_again() {
    let mut fixture = avoiding(json!({}));
    crash(&mut fixture, "x-0-1", 0);
    let leader = fixture.uid(Kind::Pod, "x-0");
    let stored = json!({leader: {"node": "b", "time": time(0).to_string()}});
    set_status(&mut fixture, json!({"nodeFailures": stored}));
    fixture.assert_writes("x-0", ["delete Pod x-0"]);
}

#[test]
fn crash_with_another_explanation_blames_no_node() {
    type Change = fn(&mut Fixture);
    let cases: [(&str, Change); 9] = [
        ("no policy", |it| {
            it.edit_spec(json!({"capacityPolicy": null}))
        }),
        ("terminating peer", |it| it.terminate(Kind::Pod, "x-0-2")),
        ("deleted peer", |it| it.remove(Kind::Pod, "x-0-2")),
        ("failed peer", |it| it.set_phase("x-0-2", "Failed")),
        ("starting peer", |it| it.set_phase("x-0", "Pending")),
        ("peer that was never created", |it| {
            let uid = it.uid(Kind::Pod, "x-0-2");
            it.remove(Kind::Pod, "x-0-2");
            it.cache.remove_tombstone(&key("x-0"), &uid.as_str().into());
        }),
        ("lost node", |it| {
            it.cache.put(node("c").ready_status("Unknown", time(0)));
        }),
        ("preempted peer", |it| {
            let condition = json!({"type": "DisruptionTarget", "status": "True"});
            it.edit_pod("x-0-2", json!({"status": {"conditions": [condition]}}));
        }),
        ("unschedulable peer", |it| {
            let condition = json!({"type": "PodScheduled", "status": "False"});
            let status = json!({"phase": "Pending", "conditions": [condition]});
            it.edit_pod(
                "x-0-2",
                json!({"spec": {"nodeName": null}, "status": status}),
            );
        }),
    ];
    for (name, change) in cases {
        let mut fixture = avoiding(json!({}));
        crash(&mut fixture, "x-0-1", 0);
        change(&mut fixture);
        assert!(blamed(&mut fixture).is_empty(), "{name}");
        assert!(fixture.is_terminating(Kind::Pod, "x-0"), "{name}");
    }
}

#[test]
fn crash_after_an_unwatched_deletion_blames_no_node() {
    let mut fixture = avoiding(json!({}));
    fixture.reconcile("x-0");
    let deleted = fixture.uid(Kind::Pod, "x-0-2");
    fixture.add_worker(0, 2);
    fixture.edit_pod("x-0-2", json!({"spec": {"nodeName": "c"}}));
    fixture
        .cache
        .remove_tombstone(&key("x-0"), &deleted.as_str().into());
    crash(&mut fixture, "x-0-1", 0);
    assert!(blamed(&mut fixture).is_empty());
}

#[test]
fn restart_that_does_not_fail_the_group_blames_no_node() {
    for spec in [
        json!({"failurePolicy": {"rules": [{"action": "Ignore", "containerNames": ["c"]}]}}),
        json!({"leaderWorkerTemplate": {"restartPolicy": "None"}}),
    ] {
        let mut fixture = avoiding(spec.clone());
        crash(&mut fixture, "x-0-1", 0);
        assert!(blamed(&mut fixture).is_empty(), "{spec}");
    }
}

#[test]
fn crash_that_was_postponed_until_the_start_blames_no_node() {
    let template = json!({"restartPolicy": "RecreateGroupAfterStart"});
    let mut fixture = avoiding(json!({"leaderWorkerTemplate": template}));
    fixture.set_phase("x-0", "Pending");
    crash(&mut fixture, "x-0-1", 0);
    fixture.reconcile("x-0");
    fixture.set_phase("x-0", "Running");
    assert!(blamed(&mut fixture).is_empty());
    assert!(fixture.is_terminating(Kind::Pod, "x-0"));
}

#[test]
fn pod_that_needs_no_further_peer_is_blamed_before_it_has_started() {
    let mut in_init = avoiding(json!({}));
    in_init.set_phase("x-0-1", "Pending");
    crash(&mut in_init, "x-0-1", 0);
    assert_eq!(blamed(&mut in_init), ["aBc"]);

    let mut alone = avoiding(json!({"startupPolicy": "LeaderReady"}));
    alone.remove_group(0);
    alone.add_leader(0);
    alone.edit_pod("x-0", json!({"spec": {"nodeName": "a"}}));
    crash(&mut alone, "x-0", 0);
    assert_eq!(blamed(&mut alone), ["a"]);
}

#[test]
fn crash_counts_against_every_node_of_the_group() {
    for (crashes, expected) in [
        (&[("x-0-1", 0), ("x-0", 1)][..], "aBc"),
        (&[("x-0", 0), ("x-0-1", 1)], "abc"),
        (&[("x-0-1", 0), ("x-0-2", 0)], "abc"),
    ] {
        let mut fixture = avoiding(json!({}));
        for (pod, second) in crashes {
            crash(&mut fixture, pod, *second);
        }
        assert_eq!(blamed(&mut fixture), [expected], "{crashes:?}");
    }
}

#[test]
fn failure_says_whether_the_group_and_its_revision_had_been_available() {
    for (was_ready, working, revision) in [(true, REVISION, ""), (false, "older", REVISION)] {
        let mut fixture = avoiding(json!({}));
        set_status(&mut fixture, json!({"everAvailableRevisions": [working]}));
        if was_ready {
            for pod in PODS {
                set_readiness(&mut fixture, pod, "True");
            }
            fixture.reconcile("x-0");
            fixture.reconcile("x-0");
        }
        crash(&mut fixture, "x-0-1", 0);
        let failure = stored(&mut fixture).remove(0);
        assert_eq!(
            (failure.failed_start, &*failure.revision),
            (!was_ready, revision)
        );
    }
}

#[test]
fn missed_deadline_counts_against_the_nodes_that_can_have_caused_it() {
    for (pending, expected) in [
        (&[][..], "abc"),
        (&PODS[..1], "A"),
        (&PODS[1..], "bc"),
        (&PODS, ""),
    ] {
        let mut fixture = avoiding(json!({"failurePolicy": {"startupDeadlineSeconds": 60}}));
        for pod in PODS {
            set_readiness(&mut fixture, pod, "False");
        }
        for pod in pending {
            fixture.set_phase(pod, "Pending");
        }
        fixture.now_seconds = 100;
        assert_eq!(blamed(&mut fixture).concat(), expected, "{pending:?}");
    }
}

#[test]
fn image_pull_failure_counts_against_its_node_without_singling_it_out() {
    let mut fixture = avoiding(json!({"failurePolicy": {"startupDeadlineSeconds": 60}}));
    for pod in PODS {
        set_readiness(&mut fixture, pod, "False");
    }
    let state = json!({"waiting": {"reason": "ImagePullBackOff"}});
    let container = json!({"name": "c", "restartCount": 0, "state": state});
    let status = json!({"phase": "Pending", "containerStatuses": [container]});
    fixture.edit_pod("x-0-2", json!({"status": status}));
    fixture.now_seconds = 100;
    assert_eq!(blamed(&mut fixture).concat(), "c");
}

#[test]
fn unhealthy_device_is_named_but_fails_no_group() {
    let mut fixture = avoiding(json!({}));
    let health = |id, health| json!({"resourceID": id, "health": health});
    let resources = [health("GPU-0", "Healthy"), health("GPU-1", "Unhealthy")];
    let container = json!({"name": "c", "restartCount": 0,
        "allocatedResourcesStatus": [{"name": "nvidia.com/gpu", "resources": resources}]});
    fixture.edit_pod(
        "x-0-2",
        json!({"status": {"containerStatuses": [container]}}),
    );
    assert!(stored(&mut fixture).is_empty() && !fixture.is_terminating(Kind::Pod, "x-0"));
    crash(&mut fixture, "x-0", 0);
    assert_eq!(stored(&mut fixture)[0].unhealthy_device, "GPU-1 of node c");
}
