//! The cause of a failure in events and logs.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`. They run on node `n`.

use lws_model::{FailureKind, Kind, PodFailureCause};
use serde_json::{Value, json};

use super::fixture::{restarted, running_group, time};

/// Fails worker `x-0-1` with this status, and returns the cause as event text and as data.
fn cause(status: Value, deleted: bool) -> (String, PodFailureCause) {
    let mut fixture = running_group();
    fixture.edit_pod("x-0-1", json!({"status": status}));
    if deleted {
        fixture.terminate(Kind::Pod, "x-0-1");
    }
    let result = fixture.reconcile("x-0");
    let text = result.events().first().unwrap().clone();
    let text = text
        .rsplit_once(" to recreate group 0: ")
        .unwrap()
        .1
        .to_owned();
    (text, result.steps()[0].cause.clone().unwrap())
}

#[test]
fn event_describes_the_cause() {
    let terminated = |name: &str, second: i64, code: i32, reason: &str| {
        json!({"name": name, "restartCount": 2, "image": "i", "imageID": "i", "ready": true,
            "lastState": {"terminated": {"exitCode": code, "reason": reason, "finishedAt": time(second).to_string()}}})
    };
    let unrecorded =
        json!({"name": "c", "restartCount": 3, "image": "i", "imageID": "i", "ready": true});
    let disrupted =
        json!([{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]);
    for (status, deleted, text) in [
        (
            json!({"containerStatuses": [restarted("c", 1)]}),
            false,
            "container c exited with code 137 (OOMKilled), restart count 1",
        ),
        (
            json!({"initContainerStatuses": [restarted("i", 4)]}),
            false,
            "init container i exited with code 137 (OOMKilled), restart count 4",
        ),
        (
            json!({"containerStatuses": [terminated("a", 5, 1, "Error"), terminated("b", 9, 0, "Completed"), terminated("d", 7, 2, "Error")]}),
            false,
            "container b exited with code 0 (Completed), restart count 2",
        ),
        (
            json!({"containerStatuses": [terminated("a", 5, 1, "")]}),
            false,
            "container a exited with code 1, restart count 2",
        ),
        (
            json!({"containerStatuses": [unrecorded]}),
            false,
            "container c restarted, restart count 3",
        ),
        (json!({"reason": "Evicted"}), true, "Evicted on node n"),
        (
            json!({"conditions": disrupted}),
            true,
            "PreemptionByScheduler on node n",
        ),
        (json!({}), true, "Deleted on node n"),
        (
            json!({"containerStatuses": [restarted("c", 1)]}),
            true,
            "Deleted on node n, container c exited with code 137 (OOMKilled), restart count 1",
        ),
    ] {
        assert_eq!(cause(status, deleted).0, text);
    }
}

#[test]
fn cause_omits_the_node_of_an_unscheduled_pod() {
    let mut fixture = running_group();
    fixture.edit_pod("x-0-1", json!({"spec": {"nodeName": null}}));
    fixture.terminate(Kind::Pod, "x-0-1");
    assert!(fixture.reconcile("x-0").events()[0].ends_with(": Deleted"));
}

#[test]
fn deleted_pod_is_described_by_its_last_state() {
    let mut fixture = running_group();
    fixture.edit_pod("x-0-2", json!({"status": {"reason": "NodeLost"}}));
    fixture.remove(Kind::Pod, "x-0-2");
    assert!(fixture.reconcile("x-0").events()[0].ends_with(
        "Worker pod x-0-2 failed, deleted leader pod x-0 to recreate group 0: NodeLost on node n"
    ));
}

#[test]
fn cause_has_structured_log_fields() {
    let (_, cause) = cause(json!({"containerStatuses": [restarted("c", 1)]}), false);
    assert_eq!(
        (&*cause.pod, &*cause.node, cause.reason(), &cause.kind),
        ("x-0-1", "n", "OOMKilled", &FailureKind::Restarted)
    );
    let container = cause.container.unwrap();
    assert_eq!(
        (&*container.container, container.exit_code, container.count),
        ("c", Some(137), 1)
    );
    for (status, reason) in [
        (json!({}), "Deleted"),
        (json!({"reason": "Evicted"}), "Evicted"),
    ] {
        assert_eq!(self::cause(status, true).1.reason(), reason);
    }
}
