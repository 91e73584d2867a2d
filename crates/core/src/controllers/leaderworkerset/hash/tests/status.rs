//! Replica counts and conditions with `groupIdentity: Hash`.
//!
//! An *admitted* leader has no scheduling gate. An *exhausted* group is stopped because it exceeded
//! `maxGroupRestarts`.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::label;
use serde_json::{Value, json};

use super::*;
use crate::controllers::leaderworkerset::Snapshot;
use crate::controllers::leaderworkerset::hash::plan::HashStatusInput;
use crate::controllers::leaderworkerset::hash::summarize;
use crate::controllers::leaderworkerset::status_builder::build_status;
use crate::controllers::leaderworkerset::tests::fixture::{
    NOW, demo_with, describe_conditions, format_conditions, without_children,
};
use crate::model::Deployment;

/// Returns a Deployment of revision `r1` with the status `replicas/ready/updated`.
fn deployment(counts: &str, is_observed: bool) -> Deployment {
    let counts: Vec<i32> = counts.split('/').map(|n| n.parse().unwrap()).collect();
    let object = json!({
        "metadata": {"name": "demo", "namespace": "ns", "generation": 2, "labels": {label::REVISION: REVISION}},
        "spec": {"selector": {}, "template": {}},
        "status": {
            "replicas": counts[0], "readyReplicas": counts[1], "updatedReplicas": counts[2],
            "observedGeneration": if is_observed { 2 } else { 1 },
        },
    });
    serde_json::from_value::<crate::model::wire::Deployment>(object)
        .unwrap()
        .into()
}

fn snapshot(desired: u32, deployment: Option<Deployment>, leaders: Vec<Arc<Pod>>) -> Snapshot {
    let spec = json!({"groupIdentity": "Hash", "replicas": desired});
    Snapshot {
        deployment: deployment.map(Arc::new),
        leaders,
        ..without_children(demo_with(json!({"spec": spec})))
    }
}

fn conditions(snapshot: &Snapshot, before: &[&str]) -> Vec<Condition> {
    let replicas = u32::try_from(snapshot.lws.spec.replicas()).unwrap();
    let group_input = HashStatusInput {
        replicas,
        owns_deployment: true,
    };
    let mut lws = (*snapshot.lws).clone();
    let stored: Vec<Value> = before
        .iter()
        .map(|kind| json!({"type": kind, "status": "True", "reason": "Old", "message": "old", "lastTransitionTime": "2026-01-01T00:00:00Z"}))
        .collect();
    lws.status.conditions = serde_json::from_value(json!(stored)).unwrap();
    let summary = summarize(snapshot, &group_input, REVISION, None, NOW);
    build_status(&lws, &summary, true, NOW).status.conditions
}

fn old(group: &str) -> Arc<Pod> {
    labeled(admitted(group), label::REVISION, "r0")
}

fn admitted_leaders(number: usize) -> Vec<Arc<Pod>> {
    (0..number).map(|n| admitted(&format!("a{n}"))).collect()
}

#[test]
fn conditions_follow_the_deployment_and_its_leaders() {
    let with_exhausted =
        |number: usize| [admitted_leaders(number), vec![exhausted("x", 0)]].concat();
    let with_old = |number: usize| [vec![old("a"), old("b")], admitted_leaders(number)].concat();
    let available = "Available=True Degraded=False";
    let starting = "Degraded=False Progressing=True";
    let rolling = "Degraded=False Progressing=True UpdateInProgress=True";
    let stopped = "Available=False Degraded=True Progressing=False UpdateInProgress=False";
    let degraded = "Available=False Degraded=True Progressing=True UpdateInProgress=False";
    // Desired replicas, `replicas/ready/updated`, generation observed, leaders, conditions.
    let rows = [
        (2, "2/2/2", true, admitted_leaders(2), available),
        (2, "3/2/1", true, with_old(1), rolling),
        (2, "2/2/2", false, with_old(0), rolling),
        (3, "2/2/2", false, admitted_leaders(2), starting),
        (2, "0/0/0", false, vec![], starting),
        (2, "2/1/2", true, admitted_leaders(2), starting),
        (2, "2/1/2", true, with_exhausted(2), stopped),
        (3, "3/1/3", true, with_exhausted(3), degraded),
        (0, "0/0/0", true, vec![], available),
        (2, "4/4/4", true, admitted_leaders(4), starting),
    ];
    for (row, (desired, counts, is_observed, leaders, expected)) in rows.into_iter().enumerate() {
        let snapshot = snapshot(desired, Some(deployment(counts, is_observed)), leaders);
        let conditions = conditions(&snapshot, &[]);
        assert_eq!(format_conditions(&conditions), expected, "row {}", row + 1);
    }
}

#[test]
fn conditions_that_no_longer_apply_become_false() {
    let rolling = snapshot(2, Some(deployment("3/2/1", true)), vec![old("a"), old("b")]);
    assert_eq!(
        format_conditions(&conditions(&rolling, &["Available"])),
        "Available=False Degraded=False Progressing=True UpdateInProgress=True"
    );
    let available = snapshot(2, Some(deployment("2/2/2", true)), admitted_leaders(2));
    assert_eq!(
        format_conditions(&conditions(
            &available,
            &["Progressing", "UpdateInProgress"]
        )),
        "Available=True Degraded=False Progressing=False UpdateInProgress=False"
    );
    let progressing = snapshot(2, Some(deployment("2/1/2", true)), admitted_leaders(2));
    assert_eq!(
        format_conditions(&conditions(&progressing, &["UpdateInProgress"])),
        "Degraded=False Progressing=True UpdateInProgress=False",
        "updated groups need not be ready"
    );
}

#[test]
fn degraded_rollout_reports_whether_it_can_progress() {
    let describe = |counts: &str| {
        let leaders = vec![old("a"), admitted("b"), exhausted("x", 0)];
        let snapshot = snapshot(2, Some(deployment(counts, true)), leaders);
        describe_conditions(&conditions(&snapshot, &[]))
    };
    let not_available = "Available False ReplicaRestartBudgetExceeded: Not all replicas are ready";
    let updating = "UpdateInProgress True GroupsUpdating: Rolling Upgrade is in progress";
    let degraded = "Degraded True ReplicaRestartBudgetExceeded: Automatic recovery is stopped for one or more replicas";
    assert_eq!(
        describe("3/1/1"),
        [
            not_available,
            "Progressing True GroupsProgressing: Replicas are progressing",
            updating,
            degraded
        ]
    );
    assert_eq!(
        describe("2/1/1"),
        [
            not_available,
            "Progressing False ReplicaRestartBudgetExceeded: Automatic recovery is stopped for one or more replicas",
            updating,
            degraded
        ]
    );
}

#[test]
fn exhausted_leader_does_not_count_as_ready() {
    let exhausted_but_ready = leader_with(
        "x",
        &json!({
            "metadata": {"annotations": {annotation::RESTART_BUDGET_EXHAUSTED: "true"}},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        }),
    );
    let mut leaders = admitted_leaders(2);
    leaders.push(exhausted_but_ready);
    let snapshot = snapshot(3, Some(deployment("3/3/3", true)), leaders);
    assert_eq!(
        format_conditions(&conditions(&snapshot, &[])),
        "Available=False Degraded=True Progressing=False UpdateInProgress=False"
    );
}

#[test]
fn counts_come_from_the_deployment() {
    let leaders = vec![old("a"), old("b"), admitted("c")];
    let snapshot = snapshot(2, Some(deployment("3/2/1", true)), leaders);
    let group_input = HashStatusInput {
        replicas: 2,
        owns_deployment: true,
    };
    let summary = summarize(&snapshot, &group_input, REVISION, None, NOW);
    assert_eq!(
        (summary.replicas, summary.ready, summary.updated),
        (3, 2, 1)
    );
}

#[test]
fn counts_are_zero_without_an_owned_deployment() {
    let group_input = |owns_deployment| HashStatusInput {
        replicas: 2,
        owns_deployment,
    };
    let none = snapshot(2, None, Vec::new());
    let foreign = snapshot(2, Some(deployment("2/2/2", true)), Vec::new());
    for (snapshot, is_owned) in [(none, true), (foreign, false)] {
        let summary = summarize(&snapshot, &group_input(is_owned), REVISION, None, NOW);
        assert_eq!(
            (summary.replicas, summary.ready, summary.updated),
            (0, 0, 0)
        );
        assert!(!summary.is_update_done);
    }
}

#[test]
fn write_response_overrides_the_cached_deployment() {
    let snapshot = snapshot(2, Some(deployment("2/2/2", true)), admitted_leaders(2));
    let group_input = HashStatusInput {
        replicas: 2,
        owns_deployment: true,
    };
    assert!(summarize(&snapshot, &group_input, REVISION, None, NOW).is_update_done);
    let written = deployment("2/2/2", false);
    assert!(!summarize(&snapshot, &group_input, REVISION, Some(written), NOW).is_update_done);
}
