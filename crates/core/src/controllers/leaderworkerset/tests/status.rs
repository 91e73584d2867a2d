use std::sync::Arc;

use lws_api::names::annotation;
use serde_json::{Value, json};

use super::fixture::{
    NOW, add_group, body, demo_with, key_of, leader, pass, pass_with, refused, running, settled,
};
use crate::controllers::leaderworkerset::{Snapshot, plan, report};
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
                let set = s.stateful_sets.values_mut().next().unwrap();
                Arc::make_mut(set).meta.owner.as_mut().unwrap().uid = "old".into();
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
        let groups = super::super::groups::groups(&snapshot, &key);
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
            crate::model::Meta::ours(&serde_json::from_value(meta).unwrap()).annotations;
    });
    let groups = super::super::groups::groups(&snapshot, &key_of(&snapshot.lws));
    assert!(groups[0].is_ready && groups[0].is_updated && groups[0].is_complete);
}

#[test]
fn mislabeled_leaders_are_ignored_and_logged() {
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    for (name, index) in [
        ("demo-7", "7"),
        ("demo-x", "x"),
        ("demo-n", "-1"),
        ("stray", "1"),
    ] {
        let labels = json!({"leaderworkerset.sigs.k8s.io/name": "demo", "leaderworkerset.sigs.k8s.io/group-index": index});
        snapshot.leaders.push(Arc::new(leader(name, labels, false)));
    }
    let groups = super::super::groups::groups(&snapshot, &key_of(&snapshot.lws));
    assert_eq!(
        super::super::groups::states(&groups, 2)
            .keys()
            .collect::<Vec<_>>(),
        [&0, &1]
    );
    let pass = pass(&snapshot);
    assert_eq!(
        pass.plan.plan.remarks,
        [
            r#"leader pod ns/demo-x has group index "x""#,
            r#"leader pod ns/demo-n has group index "-1""#
        ]
    );
    assert!(pass.writes().is_empty() && pass.follow_up().is_empty());
}

#[test]
fn replicas_come_from_the_write_response() {
    let snapshot = running(demo_with(json!({})), (2, 0), "NN");
    let replicas = |answer: Option<Value>| {
        let outcome = Outcome {
            responses: vec![answer],
            ..Outcome::default()
        };
        let report = report(&snapshot, &plan(&snapshot, NOW), &outcome, NOW);
        body(&report.steps[0].intent)["status"]["replicas"].clone()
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
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    Arc::make_mut(&mut snapshot.lws).status.ready_replicas = 1;
    assert_eq!(pass(&snapshot).status()["readyReplicas"], 2);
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
        let set = demo_with(json!({"spec": {"rolloutStrategy": strategy}}));
        let mut snapshot = running(set, (2, partition), groups);
        if let Some(index) = exhausted {
            let meta = json!({"annotations": {annotation::RESTART_BUDGET_EXHAUSTED: "true"}});
            Arc::make_mut(&mut snapshot.leaders[index]).meta.annotations =
                crate::model::Meta::ours(&serde_json::from_value(meta).unwrap()).annotations;
        }
        assert_eq!(health(&pass(&snapshot).status()), [expected], "{groups}");
    }
}

#[test]
fn rejected_children_are_a_replica_failure() {
    let new = super::fixture::bare(demo_with(json!({})));
    let mut ready = running(demo_with(json!({})), (2, 0), "NN");
    ready.service = None;
    for (snapshot, kind) in [
        (&new, "ControllerRevision"),
        (&new, "StatefulSet"),
        (&ready, "Service"),
    ] {
        let status = pass_with(snapshot, refused(kind)).status();
        assert_eq!(health(&status), ["ReplicaFailure", "Reconciling"], "{kind}");
    }
}

#[test]
fn varying_error_messages_do_not_rewrite_the_status() {
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    snapshot.service = None;
    let status = pass_with(&snapshot, refused("Service")).status();
    Arc::make_mut(&mut snapshot.lws).status = serde_json::from_value(status).unwrap();
    let again = pass_with(&snapshot, |request| {
        let mut failure = refused("Service")(request)?;
        failure.message = "request 2 denied".to_owned();
        Some(failure)
    });
    assert!(again.follow_up().is_empty());
    assert_eq!(health(&pass(&snapshot).status()), ["Available"]);
}

#[test]
fn exhausted_group_sets_degraded() {
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "N");
    add_group(&mut snapshot, 1, "old", false);
    let meta = json!({"annotations": {"leaderworkerset.sigs.k8s.io/group-restart-budget-exhausted": "true"}});
    Arc::make_mut(&mut snapshot.leaders[1]).meta.annotations =
        crate::model::Meta::ours(&serde_json::from_value(meta).unwrap()).annotations;
    let status = pass(&snapshot).status();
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
        let groups = super::super::groups::groups(&snapshot, "old");
        let states = super::super::groups::states(&groups, 4);
        assert_eq!(states.into_keys().collect::<Vec<_>>(), placed);
    }
}

#[test]
fn unschedulable_leaders_are_reported_whenever_their_number_changes() {
    let mut snapshot = settled(demo_with(json!({"spec": {"replicas": 2}})), (2, 0), "NN");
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
        let done = pass(&snapshot);
        let events = done.report.steps.iter().flat_map(|step| &step.on_success);
        assert_eq!(
            events
                .filter(|event| event.reason == "GroupUnschedulable")
                .count(),
            warnings
        );
        let conditions = &mut Arc::make_mut(&mut snapshot.lws).status.conditions;
        if !done.report.steps.is_empty() {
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
