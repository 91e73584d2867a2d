//! `minReadySeconds` and `progressDeadlineSeconds` with `groupIdentity: Ordinal`.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;
use std::time::Duration;

use lws_api::names::annotation::{PAUSED, REPLICAS, ROLLOUT_STALLED};
use lws_api::names::label;
use lws_fixtures::{NOW, cached_map, demo_with};
use serde_json::json;

use super::fixture::{
    Replicas, change_leader_sts, converged, key_of, leader_sts, reconcile, reconcile_at, revision,
    running, store_status, two_ready_groups,
};
use crate::LwsSnapshot;

/// Makes a group become available `seconds` from now.
fn available_in(mut snapshot: LwsSnapshot, group: usize, seconds: u64) -> LwsSnapshot {
    let leader = snapshot.leaders[group].meta.uid.clone();
    let time = NOW + Duration::from_secs(seconds);
    snapshot.availability.0.insert(leader, Some(time));
    snapshot
}

#[test]
fn partition_is_lowered_only_once_the_new_group_is_available() {
    let lws = demo_with(json!({"spec": {"replicas": 3, "minReadySeconds": 30}}));
    for (group, seconds, partition, available) in [(2, 7, 2, 2), (2, 0, 1, 3), (0, 7, 1, 2)] {
        let snapshot = available_in(
            running(lws.clone(), Replicas(3).partition(2), "OON"),
            group,
            seconds,
        );
        let result = reconcile(&snapshot);
        assert_eq!(result.written_sts(), Replicas(3).partition(partition));
        assert_eq!(result.status()["readyReplicas"], 3);
        assert_eq!(result.status()["availableReplicas"], available);
        let delay = (seconds > 0).then(|| Duration::from_secs(seconds));
        assert_eq!(result.plan.plan.requeue_after, delay);
    }
}

#[test]
fn rollout_is_incomplete_until_its_last_group_is_available() {
    let lws = demo_with(json!({"spec": {"minReadySeconds": 30}}));
    for (seconds, is_done) in [(1, false), (0, true)] {
        let snapshot = available_in(two_ready_groups(lws.clone()), 0, seconds);
        let result = reconcile(&snapshot);
        let available = result.condition("Available").unwrap();
        assert_eq!(available.starts_with("True"), is_done);
        assert_eq!(result.condition("Reconciling").is_none(), is_done);
    }
}

#[test]
fn reconciling_counts_available_groups_only_if_a_ready_group_is_not_available() {
    let lws = demo_with(json!({"spec": {"minReadySeconds": 30}}));
    for (groups, seconds, counts) in [("NN", 1, "2 ready, 1 available"), ("Nn", 0, "1 ready")] {
        let snapshot = running(lws.clone(), Replicas(2).partition(0), groups);
        let conditions = reconcile(&available_in(snapshot, 0, seconds)).conditions();
        let reconciling = conditions.iter().find(|c| c.type_ == "Reconciling");
        assert_eq!(
            reconciling.unwrap().message,
            format!("Groups: 2 desired, 2 updated, {counts}")
        );
    }
}

/// A new group scores 1 each for being updated, ready and available. An old group scores -1.
#[test]
fn only_new_groups_raise_the_progress_score() {
    let lws = demo_with(json!({"spec": {"progressDeadlineSeconds": 60}}));
    for (groups, score) in [("OO", -2), ("oo", -2), ("ON", 2), ("nN", 4)] {
        let status = reconcile(&running(lws.clone(), Replicas(2).partition(0), groups)).status();
        assert_eq!(status["rolloutProgress"]["score"], score, "{groups}");
    }
}

#[test]
fn missed_deadline_is_reported_once_and_cleared_by_progress() {
    let lws = demo_with(json!({"spec": {"progressDeadlineSeconds": 60}}));
    let mut snapshot = converged(running(lws, Replicas(2).partition(1), "On"));
    let deadline = Duration::from_secs(60);
    assert_eq!(reconcile(&snapshot).plan.plan.requeue_after, Some(deadline));

    let progress = Arc::make_mut(&mut snapshot.lws)
        .status
        .rollout_progress
        .as_mut();
    progress.unwrap().last_progress_time.as_mut().unwrap().0 -= deadline;
    let stalled = reconcile(&snapshot);
    assert_eq!(
        stalled.condition("Progressing").unwrap(),
        "False ProgressDeadlineExceeded"
    );
    assert_eq!(
        stalled.condition("Stalled").unwrap(),
        "True ProgressDeadlineExceeded"
    );
    assert_eq!(stalled.condition("Reconciling"), None);
    let events = stalled.status_plan.steps[0].on_success.iter();
    assert_eq!(
        Vec::from_iter(events.map(|event| event.reason)),
        ["ProgressDeadlineExceeded"]
    );

    store_status(&mut snapshot, &stalled);
    let again = reconcile(&snapshot);
    assert!(again.status_writes().is_empty());
    assert_eq!(again.plan.plan.requeue_after, None);

    for groups in ["ON", "NN"] {
        let lws = (*snapshot.lws).clone();
        let status = reconcile(&running(lws, Replicas(2).partition(0), groups)).status();
        assert!(!status.to_string().contains("Deadline"), "{status}");
    }
}

#[test]
fn deadline_does_not_apply_once_the_rollout_reaches_its_partition() {
    for (partition, groups, has_deadline) in [
        (2, "OO", false),
        (1, "ON", false),
        (1, "oN", false),
        (1, "On", true),
        (0, "ON", true),
    ] {
        let strategy = json!({"rollingUpdateConfiguration": {"partition": partition}});
        let spec = json!({"progressDeadlineSeconds": 60, "rolloutStrategy": strategy});
        let lws = demo_with(json!({"spec": spec}));
        let snapshot = running(lws, Replicas(2).partition(partition), groups);
        let status = reconcile(&snapshot).status();
        let since = &status["rolloutProgress"]["lastProgressTime"];
        assert_eq!(since.is_string(), has_deadline, "{groups} at {partition}");
    }
}

/// Returns a set of 2 groups whose rollout last progressed at second 0, with a deadline of 60.
fn with_deadline(partition: u32, groups: &str) -> LwsSnapshot {
    let lws = demo_with(json!({"spec": {"progressDeadlineSeconds": 60}}));
    let mut snapshot = converged(running(lws, Replicas(2).partition(partition), groups));
    snapshot.applied = None;
    snapshot
}

#[test]
fn scale_up_uses_the_old_revision_once_the_deadline_has_passed() {
    let mut snapshot = with_deadline(1, "On");
    Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(4);
    let written_at = |seconds| reconcile_at(&snapshot, seconds, |_| None).written_sts();
    assert_eq!(written_at(59), Replicas(4).partition(1));
    assert_eq!(written_at(60), Replicas(4).partition(4));
}

#[test]
fn stop_needs_an_unavailable_group_to_begin_and_outlasts_it() {
    let mut snapshot = with_deadline(2, "OO");
    let written = |snapshot: &LwsSnapshot| reconcile_at(snapshot, 60, |_| None).written_sts();
    assert_eq!(written(&snapshot), Replicas(2).partition(1));
    change_leader_sts(&mut snapshot, |sts| {
        sts.meta.annotations = cached_map(json!({ROLLOUT_STALLED: "true"}));
    });
    assert_eq!(written(&snapshot), Replicas(2).partition(2));
}

#[test]
fn other_limits_restart_the_deadline_of_an_incomplete_rollout_only() {
    let strategy = json!({"rollingUpdateConfiguration": {"maxUnavailable": 2}});
    let spec = json!({"progressDeadlineSeconds": 60, "rolloutStrategy": strategy});
    for (before, after, has_deadline) in [("On", "On", true), ("NN", "Nn", false)] {
        let mut lws = demo_with(json!({"spec": spec}));
        lws.status = with_deadline(1, before).lws.status.clone();
        let result = reconcile_at(&running(lws, Replicas(2).partition(1), after), 60, |_| None);
        assert_eq!(result.condition("Stalled"), None);
        let status = result.status();
        assert_eq!(
            status["rolloutProgress"]["lastProgressTime"].is_string(),
            has_deadline
        );
    }
}

#[test]
fn paused_rollout_replaces_no_group_and_has_no_deadline() {
    let mut snapshot = with_deadline(1, "ON");
    Arc::make_mut(&mut snapshot.lws).meta.annotations = cached_map(json!({PAUSED: "true"}));
    let result = reconcile_at(&snapshot, 600, |_| None);
    assert_eq!(result.written_sts(), Replicas(2).partition(1));
    assert_eq!(result.condition("Stalled"), None);
    assert_eq!(
        result.condition("Reconciling").unwrap(),
        "True RolloutPaused"
    );
    assert!(result.status()["rolloutProgress"].is_null());
}

#[test]
fn scaling_of_a_stopped_rollout_is_reported_with_its_cause() {
    for (replicas, is_reported) in [(2, false), (3, true)] {
        let mut snapshot = with_deadline(1, "On");
        Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(replicas);
        let events = reconcile_at(&snapshot, 60, |_| None).events();
        let end = "that serves, because the rollout is past its progress deadline";
        assert_eq!(
            events.iter().any(|it| it.ends_with(end)),
            is_reported,
            "{events:?}"
        );
    }
}

#[test]
fn stopped_rollout_keeps_the_old_template_through_0_replicas() {
    let old = demo_with(json!({"spec": {"replicas": 0, "leaderWorkerTemplate": {"size": 4}}}));
    for (is_paused, is_stalled) in [(true, false), (false, true), (false, false)] {
        let mut snapshot = with_deadline(1, "On");
        snapshot.revisions.push(revision(&old, "old", 0));
        let new = key_of(&snapshot.lws);
        let expected = if is_paused || is_stalled { "old" } else { &new };
        Arc::make_mut(&mut snapshot.lws).meta.annotations =
            cached_map(json!({PAUSED: is_paused.to_string()}));
        // Scales a set whose StatefulSet has `applied` replicas, and returns the written revision.
        let scale = |snapshot: &mut LwsSnapshot, applied: u32, replicas: i32| {
            Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(replicas);
            let annotations =
                json!({REPLICAS: applied.to_string(), ROLLOUT_STALLED: is_stalled.to_string()});
            change_leader_sts(snapshot, |sts| {
                sts.meta.annotations = cached_map(annotations)
            });
            let result = reconcile_at(snapshot, if is_stalled { 60 } else { 0 }, |_| None);
            store_status(snapshot, &result);
            let sts = result.body("StatefulSet");
            assert_eq!(sts["spec"]["replicas"], replicas);
            assert_eq!(
                sts["metadata"]["annotations"][ROLLOUT_STALLED] == "true",
                is_stalled
            );
            sts["metadata"]["labels"][label::REVISION].clone()
        };
        assert_eq!(scale(&mut snapshot, 2, 0), expected);

        snapshot.leaders.clear();
        snapshot.stateful_sets.clear();
        snapshot.leader_sts = Some(Arc::new(leader_sts(&old, "old", (0, 0))));
        assert_eq!(scale(&mut snapshot, 0, 0), expected);
        assert_eq!(scale(&mut snapshot, 0, 2), expected);
    }
}
