//! In a rollback, fewer groups must stay available, so that failed groups can be deleted.

use lws_cache::Cache;
use lws_fixtures::{CacheExt, node};
use lws_policies::capacity::Shortages;
use serde_json::{Value, json};

use super::reconcile::{hash_lws, running};
use super::*;
use crate::LwsSnapshot;
use crate::priority::non_serving_groups::NonServingGroups;
use crate::tests::fixture::{reconcile, revision};

/// Returns the Deployment's `maxUnavailable` for an LWS with 4 replicas and `maxUnavailable: 25%`.
/// The current revision was created at second 1, and `r0` at second `outdated_created`.
fn max_unavailable_with(pods: &str, outdated_created: i64) -> Value {
    max_unavailable(&with_two_revisions(pods, outdated_created))
}

fn with_two_revisions(pods: &str, outdated_created: i64) -> LwsSnapshot {
    let strategy = json!({"rollingUpdateConfiguration": {"maxUnavailable": "25%"}});
    let lws = hash_lws(json!({"spec": {"replicas": 4, "rolloutStrategy": strategy}}));
    let mut snapshot = running(lws, pods_from(pods));
    snapshot.revisions.push(revision(&snapshot.lws, "r0", 0));
    for (revision, second) in snapshot.revisions.iter_mut().zip([1, outdated_created]) {
        Arc::make_mut(revision).meta.creation_timestamp = Some(at(second));
    }
    // The revision of a worker StatefulSet has its group's key, but must not date that revision.
    let mut of_workers = revision(&snapshot.lws, "r0", 1);
    let meta = &mut Arc::make_mut(&mut of_workers).meta;
    meta.controller_ref.as_mut().unwrap().uid = "workers-uid".into();
    meta.creation_timestamp = Some(at(9));
    snapshot.revisions.insert(0, of_workers);
    snapshot
}

fn max_unavailable(snapshot: &LwsSnapshot) -> Value {
    let deployment = reconcile(snapshot).body("Deployment");
    deployment["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"].clone()
}

#[test]
fn lowered_floor_is_reported_with_its_cause() {
    for (outdated_created, is_reported) in [(0, false), (2, true)] {
        let snapshot = with_two_revisions("1 ready, 3 unready-outdated", outdated_created);
        let events = reconcile(&snapshot).events();
        let end = "their rollout was undone";
        assert_eq!(
            events.iter().any(|it| it.ends_with(end)),
            is_reported,
            "{events:?}"
        );
    }
}

#[test]
fn return_to_an_earlier_revision_is_a_rollback() {
    for (outdated_created, expected) in [(0, json!("25%")), (1, json!("25%")), (2, json!(3))] {
        let actual = max_unavailable_with("1 ready, 3 unready-outdated", outdated_created);
        assert_eq!(actual, expected, "r0 created at second {outdated_created}");
    }
}

#[test]
fn rollback_lowers_the_floor_if_only_the_restored_revision_has_ready_groups() {
    for (pods, expected) in [
        ("2 ready, 1 unready, 1 unready-outdated", json!(2)),
        ("1 ready, 2 unready, 1 exhausted-outdated", json!(3)),
        (
            "2 ready, 1 unready-outdated, 1 terminating-ready-outdated",
            json!(2),
        ),
        ("1 ready, 2 unready, 1 ready-outdated", json!("25%")),
        ("1 unready, 3 unready-outdated", json!("25%")),
        // No failed group is left to replace.
        ("1 ready, 3 unready, 1 terminating-outdated", json!("25%")),
        ("1 ready, 3 unready", json!("25%")),
    ] {
        assert_eq!(max_unavailable_with(pods, 2), expected, "{pods}");
    }
}

#[test]
fn rollback_removes_failed_groups_for_a_restored_one_that_lacks_capacity() {
    for (pods, unschedulable, expected) in [
        ("1 unready, 1 unready-outdated", 0, json!(4)),
        ("1 unready, 1 unready-outdated", 1, json!("25%")),
        ("1 unready, 1 ready-outdated", 0, json!("25%")),
        // The third group loads on a node that the restored one cannot use, so it stays.
        ("1 unready, 2 unready-outdated", 0, json!(3)),
    ] {
        let mut snapshot = with_two_revisions(pods, 2);
        let mut cache = Cache::default();
        cache.put(node("n"));
        cache.put(lws_model::Deployment::clone(
            snapshot.deployment.as_ref().unwrap(),
        ));
        for (position, leader) in snapshot.leaders.iter().enumerate() {
            let mut pod = lws_model::Pod::clone(leader);
            // The cache checks the name and the owner.
            pod.meta.key = lws_fixtures::key(&format!("demo-{position}"));
            pod.meta.controller_ref = None;
            pod.node = if position < 2 { "n" } else { "other" }.into();
            // The cache has no workers, so only a group of one pod can be ready.
            let size = string_map([(annotation::SIZE, "1")]);
            pod.meta.annotations = CompactMap::all(Some(&size));
            if position == unschedulable {
                (pod.phase, pod.scheduling_failed) = (lws_model::Phase::Pending, true);
                pod.node = "".into();
            }
            cache.put(pod);
        }
        let shortages = Shortages::observe(&snapshot.lws, &cache);
        snapshot.non_serving_groups =
            NonServingGroups::observe(&snapshot.lws, &shortages, &[], &cache);
        let actual = max_unavailable(&snapshot);
        assert_eq!(actual, expected, "{pods} {unschedulable}");
    }
}

#[test]
fn rollback_lowers_the_floor_to_the_groups_that_are_available() {
    for (not_yet_available, expected) in [(vec!["g0"], json!(3)), (vec!["g0", "g1"], json!("25%"))]
    {
        let mut snapshot = with_two_revisions("2 ready, 1 unready, 1 unready-outdated", 2);
        for &group in &not_yet_available {
            snapshot.availability.0.insert(group.into(), None);
        }
        assert_eq!(
            max_unavailable(&snapshot),
            expected,
            "{not_yet_available:?}"
        );
    }
}
