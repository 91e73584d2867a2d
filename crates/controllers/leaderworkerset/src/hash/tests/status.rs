//! Replica counts and conditions with `groupIdentity: Hash`.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::names::label;
use lws_fixtures::{NOW, demo_with, describe_conditions, format_conditions};
use lws_model::{Deployment, Timers};
use serde_json::{Value, json};

use super::*;
use crate::LwsSnapshot;
use crate::hash::status::{HashStatusInput, summarize};
use crate::status::update::build_status;
use crate::tests::fixture::without_children;

/// Starts a Deployment of revision `r1` that has observed its generation, 2.
fn deployment() -> Builder<Deployment> {
    lws_fixtures::deployment("demo")
        .revision(REVISION)
        .generation(2)
        .observed_generation(2)
}

fn snapshot(
    desired: u32,
    deployment: Option<Builder<Deployment>>,
    leaders: Vec<Arc<Pod>>,
) -> LwsSnapshot {
    let spec = json!({"groupIdentity": "Hash", "replicas": desired});
    LwsSnapshot {
        deployment: deployment.map(Builder::shared),
        leaders,
        ..without_children(demo_with(json!({"spec": spec})))
    }
}

fn conditions(snapshot: &LwsSnapshot, before: &[&str]) -> Vec<Condition> {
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
    let summary = summarize(snapshot, &group_input, REVISION, None, &Timers::new(NOW));
    build_status(&lws, &summary, true, &Timers::new(NOW))
        .status
        .conditions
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
    let available = "Available=True Degraded=False UpdateInProgress=False";
    let starting = "Degraded=False Progressing=True UpdateInProgress=False";
    let rolling = "Degraded=False Progressing=True UpdateInProgress=True";
    let only_degraded = "Available=False Degraded=True Progressing=False UpdateInProgress=False";
    let degraded = "Available=False Degraded=True Progressing=True UpdateInProgress=False";
    // Desired replicas, Deployment, leaders, conditions.
    let rows = [
        (
            2,
            deployment().current(2).ready(2).updated(2),
            admitted_leaders(2),
            available,
        ),
        (
            2,
            deployment().current(3).ready(2).updated(1),
            with_old(1),
            rolling,
        ),
        (
            2,
            deployment()
                .current(2)
                .ready(2)
                .updated(2)
                .observed_generation(1),
            with_old(0),
            rolling,
        ),
        (
            3,
            deployment()
                .current(2)
                .ready(2)
                .updated(2)
                .observed_generation(1),
            admitted_leaders(2),
            starting,
        ),
        (
            2,
            deployment()
                .current(0)
                .ready(0)
                .updated(0)
                .observed_generation(1),
            vec![],
            starting,
        ),
        (
            2,
            deployment().current(2).ready(1).updated(2),
            admitted_leaders(2),
            starting,
        ),
        (
            2,
            deployment().current(2).ready(1).updated(2),
            with_exhausted(2),
            only_degraded,
        ),
        (
            3,
            deployment().current(3).ready(1).updated(3),
            with_exhausted(3),
            degraded,
        ),
        (
            0,
            deployment().current(0).ready(0).updated(0),
            vec![],
            available,
        ),
        (
            2,
            deployment().current(4).ready(4).updated(4),
            admitted_leaders(4),
            starting,
        ),
    ];
    for (row, (desired, deployment, leaders, expected)) in rows.into_iter().enumerate() {
        let snapshot = snapshot(desired, Some(deployment), leaders);
        let conditions = conditions(&snapshot, &[]);
        assert_eq!(format_conditions(&conditions), expected, "row {}", row + 1);
    }
}

#[test]
fn unobserved_deployment_keeps_a_set_available_but_does_not_make_it_so() {
    for (before, leaders, is_available) in [
        ("Available=True", admitted_leaders(2), true),
        ("Available=False", admitted_leaders(2), false),
        ("Available=True", vec![], false),
        ("Available=True", vec![old("a"), old("b")], false),
    ] {
        let counted = deployment().current(2).ready(2).updated(2);
        let mut snapshot = snapshot(2, Some(counted.observed_generation(1)), leaders);
        let status = &mut Arc::make_mut(&mut snapshot.lws).status;
        status.conditions = lws_fixtures::parse_conditions(before);
        status.record.available = before == "Available=True";
        let after = format_conditions(&conditions(&snapshot, &[]));
        assert_eq!(after.contains("Available=True"), is_available, "{after}");
    }
}

#[test]
fn conditions_that_no_longer_apply_become_false() {
    let rolling = snapshot(
        2,
        Some(deployment().current(3).ready(2).updated(1)),
        vec![old("a"), old("b")],
    );
    assert_eq!(
        format_conditions(&conditions(&rolling, &["Available"])),
        "Available=False Degraded=False Progressing=True UpdateInProgress=True"
    );
    let available = snapshot(
        2,
        Some(deployment().current(2).ready(2).updated(2)),
        admitted_leaders(2),
    );
    assert_eq!(
        format_conditions(&conditions(
            &available,
            &["Progressing", "UpdateInProgress"]
        )),
        "Available=True Degraded=False Progressing=False UpdateInProgress=False"
    );
    let progressing = snapshot(
        2,
        Some(deployment().current(2).ready(1).updated(2)),
        admitted_leaders(2),
    );
    assert_eq!(
        format_conditions(&conditions(&progressing, &["UpdateInProgress"])),
        "Degraded=False Progressing=True UpdateInProgress=False",
        "updated groups need not be ready"
    );
}

#[test]
fn degraded_rollout_reports_whether_it_can_progress() {
    let describe = |deployment| {
        let leaders = vec![old("a"), admitted("b"), exhausted("x", 0)];
        let snapshot = snapshot(2, Some(deployment), leaders);
        describe_conditions(&conditions(&snapshot, &[]))
    };
    let not_available = "Available False ReplicaRestartBudgetExceeded: Not all replicas are ready";
    let updating = "UpdateInProgress True GroupsUpdating: Rolling Upgrade is in progress";
    let degraded = "Degraded True ReplicaRestartBudgetExceeded: Automatic recovery is stopped for one or more replicas";
    assert_eq!(
        describe(deployment().current(3).ready(1).updated(1)),
        [
            not_available,
            "Progressing True GroupsProgressing: Replicas are progressing",
            updating,
            degraded
        ]
    );
    assert_eq!(
        describe(deployment().current(2).ready(1).updated(1)),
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
    let exhausted_but_ready = hash_leader("x").exhausted().ready().shared();
    let mut leaders = admitted_leaders(2);
    leaders.push(exhausted_but_ready);
    let snapshot = snapshot(
        3,
        Some(deployment().current(3).ready(3).updated(3)),
        leaders,
    );
    assert_eq!(
        format_conditions(&conditions(&snapshot, &[])),
        "Available=False Degraded=True Progressing=False UpdateInProgress=False"
    );
}

#[test]
fn counts_come_from_the_deployment() {
    let leaders = vec![old("a"), old("b"), admitted("c")];
    let snapshot = snapshot(
        2,
        Some(deployment().current(3).ready(2).updated(1)),
        leaders,
    );
    let group_input = HashStatusInput {
        replicas: 2,
        owns_deployment: true,
    };
    let summary = summarize(&snapshot, &group_input, REVISION, None, &Timers::new(NOW));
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
    let foreign = snapshot(
        2,
        Some(deployment().current(2).ready(2).updated(2)),
        Vec::new(),
    );
    for (snapshot, is_owned) in [(none, true), (foreign, false)] {
        let summary = summarize(
            &snapshot,
            &group_input(is_owned),
            REVISION,
            None,
            &Timers::new(NOW),
        );
        assert_eq!(
            (summary.replicas, summary.ready, summary.updated),
            (0, 0, 0)
        );
        assert!(!summary.is_update_done);
    }
}

#[test]
fn write_response_overrides_the_cached_deployment() {
    let snapshot = snapshot(
        2,
        Some(deployment().current(2).ready(2).updated(2)),
        admitted_leaders(2),
    );
    let group_input = HashStatusInput {
        replicas: 2,
        owns_deployment: true,
    };
    assert!(summarize(&snapshot, &group_input, REVISION, None, &Timers::new(NOW)).is_update_done);
    let written = deployment()
        .current(2)
        .ready(2)
        .updated(2)
        .observed_generation(1);
    assert!(
        !summarize(
            &snapshot,
            &group_input,
            REVISION,
            Some(written.build()),
            &Timers::new(NOW)
        )
        .is_update_done
    );
}
