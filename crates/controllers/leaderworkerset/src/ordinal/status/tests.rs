//! Replica counts and conditions with `groupIdentity: Ordinal`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_fixtures::{
    NOW, default_lws, describe_conditions, format_conditions, parse_conditions, parse_groups,
};
use lws_model::{Health, Lws, Timers};

use super::*;
use crate::status::update::{StatusUpdate, build_status};
use crate::tests::fixture::limits_for;

/// Returns one group per [`GroupLetter`](lws_fixtures::GroupLetter).
fn groups(codes: &str, exhausted: &[u32]) -> Vec<OrdinalGroup> {
    parse_groups(codes)
        .map(|(index, group)| OrdinalGroup {
            index,
            matches_index: true,
            is_complete: true,
            has_updated_leader: group.is_updated,
            is_recreating: false,
            is_terminating: false,
            is_ready: group.is_ready,
            is_available: group.is_ready,
            is_updated: group.is_updated,
            health: match (group.is_ready, exhausted.contains(&index)) {
                (true, false) => Health::Serving,
                (true, true) => Health::Failed,
                (false, _) => Health::Down,
            },
            is_exhausted: exhausted.contains(&index),
            was_rolled_back: false,
            must_release_capacity: false,
            keeps_capacity: false,
        })
        .collect()
}

/// Builds the status of a LeaderWorkerSet with two desired groups after a successful reconcile.
fn status_for(lws: &Lws, codes: &str, exhausted: &[u32]) -> StatusUpdate {
    let summary = summarize_groups(&groups(codes, exhausted), limits_for(2), 2);
    build_status(lws, &summary, true, &Timers::new(NOW))
}

fn lws_with(conditions: Vec<Condition>) -> Lws {
    let mut object = default_lws();
    object.status.conditions = conditions;
    object
}

#[test]
fn counts_and_conditions_follow_the_groups() {
    let starting = "Available=False Degraded=False Progressing=True UpdateInProgress=False";
    let available = "Available=True Degraded=False Progressing=False UpdateInProgress=False";
    let rolling = "Available=False Degraded=False Progressing=True UpdateInProgress=True";
    let only_degraded = "Available=False Degraded=True Progressing=False UpdateInProgress=False";
    let degraded = |conditions: &str| conditions.replace("Degraded=False", "Degraded=True");
    let lws = lws_with(parse_conditions(
        "Available=True Progressing=True UpdateInProgress=True",
    ));
    // (replicas, partition), groups, exhausted index, (ready, updated, update done), conditions
    for ((replicas, partition), codes, exhausted, counts, expected) in [
        ((2, 0), "nn", None, (0, 2, false), starting),
        ((2, 0), "NN", None, (2, 2, true), available),
        ((3, 0), "NN-", None, (2, 2, false), starting),
        ((4, 0), "OOOO", None, (4, 0, false), rolling),
        ((4, 0), "nNNN", None, (3, 4, false), starting),
        ((6, 4), "OOOONN", None, (6, 2, false), available),
        ((4, 0), "OOOOnn", None, (4, 2, false), rolling),
        ((0, 0), "", None, (0, 0, true), available),
        ((3, 0), "nNN", Some(0), (2, 3, false), only_degraded),
        ((3, 0), "nNn", Some(0), (1, 3, false), &degraded(starting)),
        ((4, 0), "oOON", Some(0), (3, 1, false), &degraded(rolling)),
        ((2, 0), "NN", Some(0), (2, 2, true), only_degraded),
        ((2, 0), "NNn", Some(2), (2, 3, true), &degraded(available)),
    ] {
        let groups = groups(codes, exhausted.as_slice());
        let summary = summarize_groups(
            &groups,
            RolloutLimits {
                user_partition: partition,
                ..limits_for(replicas)
            },
            5,
        );
        let status = build_status(&lws, &summary, true, &Timers::new(NOW)).status;
        let (ready, updated) = (status.ready_replicas, status.updated_replicas);
        assert_eq!((ready, updated, summary.is_update_done), counts, "{codes}");
        assert_eq!(format_conditions(&status.conditions), expected, "{codes}");
    }
}

#[test]
fn conditions_have_the_expected_reasons_and_messages() {
    let describe = |codes: &str, exhausted: &[u32], before: &str| {
        let object = lws_with(parse_conditions(before));
        describe_conditions(&status_for(&object, codes, exhausted).status.conditions)
    };
    let not_degraded = "Degraded False AsExpected: No replica has exhausted its restart budget";
    assert_eq!(
        describe("NN", &[], ""),
        [
            "Available True AllGroupsReady: All replicas are ready",
            not_degraded
        ]
    );
    assert_eq!(
        describe("ON", &[], ""),
        [
            "UpdateInProgress True GroupsUpdating: Rolling Upgrade is in progress",
            "Progressing True GroupsProgressing: Replicas are progressing",
            not_degraded
        ]
    );
    assert_eq!(
        describe("nN", &[0], ""),
        [
            "Available False ReplicaRestartBudgetExceeded: Not all replicas are ready",
            "Progressing False ReplicaRestartBudgetExceeded: Automatic recovery is stopped for one or more replicas",
            "UpdateInProgress False ReplicaRestartBudgetExceeded: No rolling update is in progress",
            "Degraded True ReplicaRestartBudgetExceeded: Automatic recovery is stopped for one or more replicas",
        ]
    );
    // A condition that turns false keeps its reason, but not its message.
    assert_eq!(
        describe("N-", &[], "Available=True")[0],
        "Available False OldAvailable: Not all replicas are ready"
    );
}

#[test]
fn every_condition_gets_the_current_generation() {
    let mut object = lws_with(parse_conditions(
        "WorkloadSchedulingCreated=True UpdateInProgress=False",
    ));
    object.meta.generation = 9;
    let status = status_for(&object, "NN", &[]).status;
    for condition in status.conditions {
        assert_eq!(condition.observed_generation, Some(9));
    }
}

#[test]
fn event_has_the_reason_and_message_of_a_condition_and_the_ready_groups() {
    for (codes, exhausted, main, ready) in [
        ("NN", None, AVAILABLE, 2),
        ("ON", None, UPDATING, 2),
        ("n", None, PROGRESSING, 0),
        ("nN", Some(0), DEGRADED, 1),
    ] {
        let event = status_for(&default_lws(), codes, exhausted.as_slice()).event;
        let suffix = format!(", with {ready} groups ready of total 2 groups");
        let message = format!("{}{suffix}", main.message);
        assert_eq!(event, Some((main.reason, message)));
    }
}

#[test]
fn status_is_stable_in_steady_state() {
    let first = status_for(&default_lws(), "NN", &[]).status;
    let object = Lws {
        status: first.clone(),
        ..default_lws()
    };
    let summary = summarize_groups(&groups("NN", &[]), limits_for(2), 2);
    let again = build_status(
        &object,
        &summary,
        true,
        &Timers::new("2030-01-01T00:00:00Z".parse().unwrap()),
    );
    assert_eq!((again.status, again.event), (first, None));
}

#[test]
fn group_without_a_worker_stateful_set_is_in_the_rollout_but_not_ready() {
    let mut list = groups("NN", &[1]);
    list[1].is_complete = false;
    let counts = GroupCounts::new(&list, limits_for(2));
    assert_eq!(
        counts,
        GroupCounts {
            exhausted: 1,
            exhausted_desired: 1,
            ready: 1,
            available: 1,
            updated: 1,
            serving: 1,
            to_update: 2,
            to_update_updated: 2,
            to_update_done: 1
        }
    );
}

#[test]
fn surge_groups_and_groups_below_the_partition_need_no_update() {
    let counts = GroupCounts::new(
        &groups("OONnN", &[4]),
        RolloutLimits {
            user_partition: 2,
            ..limits_for(4)
        },
    );
    assert_eq!(
        counts,
        GroupCounts {
            exhausted: 1,
            exhausted_desired: 0,
            ready: 4,
            available: 4,
            updated: 3,
            serving: 3,
            to_update: 2,
            to_update_updated: 2,
            to_update_done: 1
        }
    );
}

#[test]
fn selector_is_set_once() {
    let mut object = default_lws();
    let selector =
        "leaderworkerset.sigs.k8s.io/name=demo,leaderworkerset.sigs.k8s.io/worker-index=0";
    assert_eq!(
        status_for(&object, "", &[]).status.hpa_pod_selector,
        selector
    );
    object.status.hpa_pod_selector = "other".to_owned();
    assert_eq!(
        status_for(&object, "", &[]).status.hpa_pod_selector,
        "other"
    );
}

#[test]
fn failed_reconcile_keeps_the_observed_generation() {
    let mut object = default_lws();
    (object.meta.generation, object.status.observed_generation) = (5, 4);
    let summary = summarize_groups(&[], limits_for(2), 0);
    for (is_observed, expected) in [(true, 5), (false, 4)] {
        let status = build_status(&object, &summary, is_observed, &Timers::new(NOW)).status;
        assert_eq!(status.observed_generation, expected);
    }
}

#[test]
fn surge_group_does_not_make_up_for_an_unready_desired_group() {
    let summary = summarize_groups(
        &groups("NnN", &[]),
        RolloutLimits {
            user_partition: 2,
            ..limits_for(2)
        },
        3,
    );
    assert!(!summary.conditions.contains(&AVAILABLE));
}

#[test]
fn update_is_not_done_while_a_partition_is_set_even_without_groups() {
    let is_done = |partition| {
        summarize_groups(
            &[],
            RolloutLimits {
                user_partition: partition,
                ..limits_for(0)
            },
            0,
        )
        .is_update_done
    };
    assert_eq!([0, 1].map(is_done), [true, false]);
}

#[test]
fn terminating_group_is_not_ready() {
    let mut list = groups("NN", &[]);
    list[1].is_terminating = true;
    assert_eq!(GroupCounts::new(&list, limits_for(2)).ready, 1);
}
