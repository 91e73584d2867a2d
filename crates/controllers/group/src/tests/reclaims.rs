//! How the group controller deletes a group that `status.reclaims` selects, to reclaim its
//! capacity.

use lws_fixtures::owner;
use lws_model::Kind;
use serde_json::{Value, json};

use super::fixture::{Fixture, assert_no_op, time};

/// Builds a partially scheduled group 0 that `status.reclaims` selected at second 0.
fn marked_for_reclaim() -> Fixture {
    let mut fixture = Fixture::running(json!({
        "capacityPolicy": {"schedulingDeadlineSeconds": 60},
        "leaderWorkerTemplate": {"maxGroupRestarts": 0},
    }));
    let unschedulable = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "lastTransitionTime": time(-60).to_string()});
    let status = json!({"phase": "Pending", "conditions": [unschedulable]});
    fixture.edit_pod(
        "x-0-2",
        json!({"spec": {"nodeName": null}, "status": status}),
    );
    let entry = json!({"group": "0", "leaderUID": fixture.uid(Kind::Pod, "x-0"),
        "competitor": "y-1", "time": time(0).to_string()});
    set_reclaims(&mut fixture, json!({"groups": [entry]}));
    fixture
}

fn set_reclaims(fixture: &mut Fixture, reclaims: Value) {
    let patch = json!({"status": {"reclaims": reclaims}});
    fixture.edit(Kind::LeaderWorkerSet, "x", patch);
}

#[test]
fn reclaim_checks_the_set_and_the_unscheduled_pod_and_is_not_a_failure() {
    let mut fixture = marked_for_reclaim();
    let result = fixture.reconcile("x-0");
    assert_eq!(result.version_checks(), [true, true, false]);
    let targets = result
        .steps()
        .iter()
        .map(|it| &*it.intent.target().key.name);
    assert_eq!(Vec::from_iter(targets), ["x", "x-0-2", "x-0"]);
    assert!(fixture.is_terminating(Kind::Pod, "x-0"));
    assert_eq!(
        result.events(),
        [
            "GroupReclaimed: Pod x-0-2 is unschedulable, deleted leader pod x-0 so that group 0 can \
          free its nodes for other partially scheduled groups, such as that of y-1"
        ]
    );
    assert_eq!(result.plan.failure, None);
    fixture.remove(Kind::Pod, "x-0-1");
    let result = fixture.reconcile("x-0");
    assert_no_op(&result);
    assert_eq!(result.plan.failure, None);
    assert_eq!(fixture.restart_counts(), Value::Null);
}

#[test]
fn group_is_kept_if_the_reclaim_no_longer_applies() {
    let changes: [fn(&mut Fixture); 5] = [
        |it| it.edit_pod("x-0-2", json!({"spec": {"nodeName": "n"}})),
        |it| {
            it.edit_pod(
                "x-0-1",
                json!({"spec": {"schedulingGates": [{"name": "queue"}]}}),
            )
        },
        |it| it.edit_spec(json!({"capacityPolicy": null})),
        |it| it.now_seconds = 600,
        |it| {
            let entry = json!({"group": "0", "leaderUID": "other", "time": time(0).to_string()});
            set_reclaims(it, json!({"groups": [entry]}));
        },
    ];
    for change in changes {
        let mut fixture = marked_for_reclaim();
        change(&mut fixture);
        assert_no_op(&fixture.reconcile("x-0"));
    }
}

#[test]
fn group_is_not_reclaimed_if_it_is_foreign_or_would_lose_its_claims() {
    let changes: [fn(&mut Fixture); 2] = [
        |it| it.set_owners(Kind::Pod, "x-0", &owner("StatefulSet", "x", "other")),
        Fixture::endanger_claims,
    ];
    for change in changes {
        let mut fixture = marked_for_reclaim();
        fixture.label_worker_sts();
        change(&mut fixture);
        fixture.reconcile("x-0");
        assert!(!fixture.is_terminating(Kind::Pod, "x-0"));
    }
}

/// Builds a scheduled group 0 that `status.reclaims` selects, with an image that cannot be pulled.
fn marked_as_non_serving() -> Fixture {
    let mut fixture = marked_for_reclaim();
    let container = json!({"name": "c", "restartCount": 0, "state": {"waiting": {"reason": "ImagePullBackOff"}}});
    let status = json!({"conditions": [], "containerStatuses": [container]});
    fixture.edit_pod(
        "x-0-2",
        json!({"spec": {"nodeName": "n"}, "status": status}),
    );
    fixture
}

#[test]
fn group_that_cannot_serve_is_deleted_to_reclaim_its_capacity() {
    let mut fixture = marked_as_non_serving();
    let result = fixture.reconcile("x-0");
    assert_eq!(result.version_checks(), [true, true, false]);
    assert!(fixture.is_terminating(Kind::Pod, "x-0"));
    assert_eq!(
        result.events(),
        [
            "GroupReclaimed: Group 0 cannot serve, deleted leader pod x-0 to free its capacity for y-1"
        ]
    );
    assert_eq!(result.plan.failure, None);
}

#[test]
fn group_is_reclaimed_only_if_it_is_selected_and_still_cannot_serve() {
    let changes: [fn(&mut Fixture); 3] = [
        |it| it.edit_pod("x-0-2", json!({"status": {"containerStatuses": []}})),
        |it| set_reclaims(it, Value::Null),
        |it| it.edit_spec(json!({"capacityPolicy": null})),
    ];
    for change in changes {
        let mut fixture = marked_as_non_serving();
        change(&mut fixture);
        assert_no_op(&fixture.reconcile("x-0"));
    }
}

/// Builds a group 0 that `status.reclaims` selects, and whose last worker a quota rejects.
fn marked_for_quota_reclaim() -> Fixture {
    let mut fixture = Fixture::running(json!({
        "capacityPolicy": {},
        "leaderWorkerTemplate": {"restartPolicy": "None"},
    }));
    fixture.remove(Kind::Pod, "x-0-2");
    let entry = json!({"group": "0", "leaderUID": fixture.uid(Kind::Pod, "x-0"),
        "competitor": "y-1", "time": time(0).to_string()});
    let condition = json!({"type": "QuotaExceeded", "status": "True", "reason": "QuotaExceeded",
        "message": "", "lastTransitionTime": time(-300).to_string()});
    let status = json!({"reclaims": {"groups": [entry]}, "conditions": [condition]});
    fixture.edit(Kind::LeaderWorkerSet, "x", json!({"status": status}));
    fixture
}

#[test]
fn reclaim_of_quota_checks_the_worker_stateful_set() {
    let mut fixture = marked_for_quota_reclaim();
    let result = fixture.reconcile("x-0");
    let kinds = result.steps().iter().map(|it| it.intent.target().kind);
    let expected = [Kind::LeaderWorkerSet, Kind::StatefulSet, Kind::Pod];
    assert_eq!(Vec::from_iter(kinds), expected);
    assert!(fixture.is_terminating(Kind::Pod, "x-0"));
    assert!(result.events()[0].contains("can free its quota"));

    let mut fixture = marked_for_quota_reclaim();
    let within_quota = json!({"status": {"conditions": []}});
    fixture.edit(Kind::LeaderWorkerSet, "x", within_quota);
    fixture.reconcile("x-0");
    assert!(!fixture.is_terminating(Kind::Pod, "x-0"));
}
