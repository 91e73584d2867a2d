use std::sync::Arc;

use lws_api::names::annotation;
use serde_json::{Value, json};

use super::fixture::{
    NOW, add_group, body, converged, demo_with, key_of, leader, reconcile, reconcile_with,
    rejecting, running,
};
use crate::controllers::leaderworkerset::{Snapshot, plan, plan_status};
use crate::plan::outcome::Outcome;

#[test]
fn group_state_depends_on_leader_and_workers() {
    type Change = fn(&mut Snapshot);
    let with_pod = |snapshot: &mut Snapshot, change: fn(&mut crate::model::Pod)| {
        change(Arc::make_mut(&mut snapshot.leaders[0]))
    };
    let cases: [(&str, Change, (bool, bool)); 7] = [
        ("healthy", |_| {}, (true, true)),
        ("no workers", |s| s.stateful_sets.clear(), (false, false)),
        (
            "workers of a previous leader",
            |s| {
                let object = s.stateful_sets.values_mut().next().unwrap();
                Arc::make_mut(object)
                    .meta
                    .controller_ref
                    .as_mut()
                    .unwrap()
                    .uid = "old".into();
            },
            (false, false),
        ),
        (
            "workers not available",
            |s| {
                Arc::make_mut(s.stateful_sets.values_mut().next().unwrap())
                    .status
                    .available = 1
            },
            (false, true),
        ),
        (
            "workers of two revisions",
            |s| {
                Arc::make_mut(s.stateful_sets.values_mut().next().unwrap())
                    .status
                    .update_revision = "x".into()
            },
            (false, true),
        ),
        (
            "leader pending",
            |s| Arc::make_mut(&mut s.leaders[0]).phase = crate::model::Phase::Pending,
            (false, true),
        ),
        (
            "leader not ready",
            |s| Arc::make_mut(&mut s.leaders[0]).ready = false,
            (false, true),
        ),
    ];
    for (name, change, expected) in cases {
        let mut snapshot = running(demo_with(json!({})), (1, 1), "N");
        change(&mut snapshot);
        let key = key_of(&snapshot.lws);
        let groups = super::super::groups::groups(&snapshot, &key, &Default::default());
        assert_eq!(
            (groups[0].is_ready, groups[0].is_updated),
            expected,
            "{name}"
        );
    }
    // A leader created with size 1 needs no workers, regardless of the live size.
    let mut snapshot = running(demo_with(json!({})), (1, 1), "N");
    snapshot.stateful_sets.clear();
    with_pod(&mut snapshot, |pod| {
        let meta = json!({"annotations": {"leaderworkerset.sigs.k8s.io/size": "1"}});
        pod.meta.annotations =
            crate::model::Meta::filtered(&serde_json::from_value(meta).unwrap()).annotations;
    });
    let groups =
        super::super::groups::groups(&snapshot, &key_of(&snapshot.lws), &Default::default());
    assert!(groups[0].is_ready && groups[0].is_updated && groups[0].is_complete);
}

#[test]
fn mislabeled_leaders_are_ignored_and_logged() {
    let mut snapshot = converged(demo_with(json!({})), (2, 0), "NN");
    for (name, index) in [
        ("demo-7", "7"),
        ("demo-x", "x"),
        ("demo-n", "-1"),
        ("stray", "1"),
    ] {
        let labels = json!({"leaderworkerset.sigs.k8s.io/name": "demo", "leaderworkerset.sigs.k8s.io/group-index": index});
        snapshot.leaders.push(Arc::new(leader(name, labels, false)));
    }
    let groups =
        super::super::groups::groups(&snapshot, &key_of(&snapshot.lws), &Default::default());
    assert_eq!(
        super::super::groups::states(&groups, 2)
            .keys()
            .collect::<Vec<_>>(),
        [&0, &1]
    );
    let result = reconcile(&snapshot);
    assert_eq!(
        result.plan.plan.warnings,
        [
            r#"leader pod ns/demo-x has group index "x""#,
            r#"leader pod ns/demo-n has group index "-1""#
        ]
    );
    assert!(result.writes().is_empty() && result.status_writes().is_empty());
}

#[test]
fn replicas_come_from_the_write_response() {
    let snapshot = running(demo_with(json!({})), (2, 0), "NN");
    let replicas = |response: Option<Value>| {
        let outcome = Outcome {
            responses: vec![response],
            ..Outcome::default()
        };
        let status_plan = plan_status(&snapshot, &plan(&snapshot, NOW), &outcome, NOW);
        body(&status_plan.steps[0].intent)["status"]["replicas"].clone()
    };
    assert_eq!(replicas(None), 2, "as of the snapshot");
    assert_eq!(replicas(Some(json!({"status": {"replicas": 7}}))), 7);
    assert_eq!(
        replicas(Some(json!({}))),
        Value::Null,
        "a new StatefulSet has no status"
    );
    assert_eq!(
        replicas(Some(json!({"status": {"replicas": i64::MAX}}))),
        Value::Null
    );
}

#[test]
fn changed_counts_are_written_immediately() {
    let mut snapshot = converged(demo_with(json!({})), (2, 0), "NN");
    Arc::make_mut(&mut snapshot.lws).status.ready_replicas = 1;
    assert_eq!(reconcile(&snapshot).status()["readyReplicas"], 2);
}

/// Returns the types of the true conditions that deployment tools read.
fn health(status: &Value) -> Vec<&str> {
    let conditions = status["conditions"].as_array().unwrap().iter();
    conditions
        .filter(|condition| condition["status"] == "True")
        .filter_map(|condition| condition["type"].as_str())
        .filter(|kind| ["Available", "ReplicaFailure", "Reconciling", "Stalled"].contains(kind))
        .collect()
}

#[test]
fn lws_is_reconciling_until_available_or_stalled() {
    for (groups, partition, exhausted, expected) in [
        ("", 0, None, "Reconciling"),
        ("Nn", 0, None, "Reconciling"),
        ("ON", 0, None, "Reconciling"),
        ("NN", 0, None, "Available"),
        ("ON", 1, None, "Available"),
        ("OO", 2, None, "Available"),
        ("Nn", 0, Some(1), "Stalled"),
        ("On", 0, Some(1), "Stalled"),
        ("oN", 1, Some(0), "Stalled"),
        // The rollout or the scale-down removes the exhausted group.
        ("oO", 0, Some(0), "Reconciling"),
        ("Nnn", 0, Some(2), "Reconciling"),
    ] {
        let strategy = json!({"rollingUpdateConfiguration": {"partition": partition}});
        let object = demo_with(json!({"spec": {"rolloutStrategy": strategy}}));
        let mut snapshot = running(object, (2, partition), groups);
        if let Some(index) = exhausted {
            let meta = json!({"annotations": {annotation::RESTART_BUDGET_EXHAUSTED: "true"}});
            Arc::make_mut(&mut snapshot.leaders[index]).meta.annotations =
                crate::model::Meta::filtered(&serde_json::from_value(meta).unwrap()).annotations;
        }
        assert_eq!(
            health(&reconcile(&snapshot).status()),
            [expected],
            "{groups}"
        );
    }
}

#[test]
fn rejected_children_are_a_replica_failure() {
    let new = super::fixture::without_children(demo_with(json!({})));
    let mut ready = running(demo_with(json!({})), (2, 0), "NN");
    ready.service = None;
    for (snapshot, kind) in [
        (&new, "ControllerRevision"),
        (&new, "StatefulSet"),
        (&ready, "Service"),
    ] {
        let status = reconcile_with(snapshot, rejecting(kind)).status();
        assert_eq!(health(&status), ["ReplicaFailure", "Reconciling"], "{kind}");
    }
}

#[test]
fn varying_error_messages_do_not_rewrite_the_status() {
    let mut snapshot = converged(demo_with(json!({})), (2, 0), "NN");
    snapshot.service = None;
    let status = reconcile_with(&snapshot, rejecting("Service")).status();
    Arc::make_mut(&mut snapshot.lws).status = serde_json::from_value(status).unwrap();
    let again = reconcile_with(&snapshot, |request| {
        let mut failure = rejecting("Service")(request)?;
        failure.message = "request 2 denied".to_owned();
        Some(failure)
    });
    assert!(again.status_writes().is_empty());
    assert_eq!(health(&reconcile(&snapshot).status()), ["Available"]);
}

#[test]
fn exhausted_group_sets_degraded() {
    let mut snapshot = converged(demo_with(json!({})), (2, 0), "N");
    add_group(&mut snapshot, 1, "old", false);
    let meta = json!({"annotations": {"leaderworkerset.sigs.k8s.io/group-restart-budget-exhausted": "true"}});
    Arc::make_mut(&mut snapshot.leaders[1]).meta.annotations =
        crate::model::Meta::filtered(&serde_json::from_value(meta).unwrap()).annotations;
    let status = reconcile(&snapshot).status();
    let degraded = status["conditions"]
        .as_array()
        .unwrap()
        .iter()
        .find(|c| c["type"] == "Degraded")
        .unwrap()
        .clone();
    assert_eq!(
        (&degraded["status"], &degraded["reason"]),
        (&json!("True"), &json!("ReplicaRestartBudgetExceeded"))
    );
}

#[test]
fn groups_beyond_the_replica_count_are_ignored() {
    for (indexes, placed) in [
        (vec![3, 1, 0], vec![0, 1, 3]),
        (vec![3, 0, 2, 5, 6, 7, 4], vec![0, 2, 3]),
    ] {
        let mut snapshot = running(demo_with(json!({})), (4, 0), "");
        for index in indexes {
            add_group(&mut snapshot, index, "old", true);
        }
        let groups = super::super::groups::groups(&snapshot, "old", &Default::default());
        let states = super::super::groups::states(&groups, 4);
        assert_eq!(states.into_keys().collect::<Vec<_>>(), placed);
    }
}

#[test]
fn unschedulable_leaders_are_reported_whenever_their_number_changes() {
    let mut snapshot = converged(demo_with(json!({"spec": {"replicas": 2}})), (2, 0), "NN");
    let ready = snapshot.leaders.clone();
    for (count, status, reason, warnings) in [
        (2, "True", "GroupUnschedulable", 1),
        (2, "True", "GroupUnschedulable", 0),
        (1, "True", "GroupUnschedulable", 1),
        (0, "False", "GroupsProgressing", 0),
    ] {
        snapshot.leaders.clone_from(&ready);
        for leader in snapshot.leaders.iter_mut().take(count).map(Arc::make_mut) {
            leader.phase = crate::model::Phase::Pending;
            leader.scheduling_failed = true;
        }
        let done = reconcile(&snapshot);
        let events = done
            .status_plan
            .steps
            .iter()
            .flat_map(|step| &step.on_success);
        assert_eq!(
            events
                .filter(|event| event.reason == "GroupUnschedulable")
                .count(),
            warnings
        );
        let conditions = &mut Arc::make_mut(&mut snapshot.lws).status.conditions;
        if !done.status_plan.steps.is_empty() {
            *conditions = serde_json::from_value(done.status()["conditions"].clone()).unwrap();
        }
        let found = conditions
            .iter()
            .find(|c| c.type_ == "Progressing")
            .unwrap();
        assert_eq!((&*found.status, &*found.reason), (status, reason));
        assert_eq!(found.message.contains(&format!("{count} group")), count > 0);
    }
}
