//! The writes and events of rollouts with `groupIdentity: Ordinal`.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;

use lws_api::names::{annotation, label};
use lws_fixtures::{GroupLetter, NOW, cached_map, default_lws, demo, demo_with, format_groups};
use lws_model::{CompactMap, Timers};
use lws_plan::Intent;
use lws_resources::string_map;
use serde_json::json;

use super::fixture::{Replicas, change_leader_sts, key_of, reconcile, running, two_ready_groups};
use crate::LwsSnapshot;
use crate::ordinal::groups;

#[test]
fn template_change_starts_a_rollout() {
    let old = default_lws();
    let mut snapshot = two_ready_groups(old);
    snapshot.lws = Arc::new(demo_with(
        json!({"metadata": {"generation": 2}, "spec": {"leaderWorkerTemplate": {"size": 4}}}),
    ));
    let key = key_of(&snapshot.lws);
    let result = reconcile(&snapshot);
    assert_eq!(
        result.writes(),
        [
            "patch LeaderWorkerSet owner_check",
            "create ControllerRevision revision_missing",
            "apply StatefulSet leader_workload_differs"
        ]
    );
    assert_eq!(
        result.events(),
        [format!(
            "Normal CreatingRevision Creating revision with key {key} for updated LWS"
        )]
    );
    assert_eq!(result.written_sts(), Replicas(2).partition(2));
    assert_eq!(
        result.body("StatefulSet")["metadata"]["labels"][label::REVISION],
        key.as_str()
    );
    let types: Vec<_> = result.conditions().into_iter().map(|c| c.type_).collect();
    assert_eq!(
        types,
        [
            "UpdateInProgress",
            "Progressing",
            "Degraded",
            "Reconciling",
            "Available"
        ]
    );
}

#[test]
fn event_names_the_updated_groups() {
    let events = |unavailable: i32, current, groups: &str| {
        let object = demo().replicas(4).max_unavailable(unavailable).build();
        reconcile(&running(object, current, groups)).events()
    };
    assert_eq!(
        events(1, Replicas(4).partition(4), "OOOO"),
        ["Normal GroupsUpdating Updating replica 3"]
    );
    assert_eq!(
        events(2, Replicas(4).partition(4), "OOOO"),
        ["Normal GroupsUpdating Updating replicas 2 to 3 (inclusive)"]
    );
    assert!(events(1, Replicas(4).partition(3), "OOOn").is_empty());
}

#[test]
fn event_names_the_removed_groups() {
    let events =
        |current, groups: &str| reconcile(&running(default_lws(), current, groups)).events();
    assert_eq!(
        events(Replicas(3).partition(0), "NNN"),
        ["Normal GroupsProgressing deleting surge replica demo-2"]
    );
    assert_eq!(
        events(Replicas(5).partition(0), "NNNNN"),
        ["Normal GroupsProgressing deleting surge replicas from demo-2 to demo-4"]
    );
}

#[test]
fn raised_partition_emits_no_event() {
    let object = demo().replicas(4).partition(3).build();
    let result = reconcile(&running(object, Replicas(4).partition(1), "ONNN"));
    assert_eq!(result.written_sts(), Replicas(4).partition(3));
    assert!(result.events().is_empty());
}

#[test]
fn terminating_group_counts_as_unavailable() {
    let lws = demo_with(json!({"spec": {"replicas": 4}}));
    let mut snapshot = running(lws, Replicas(4).partition(3), "OOON");
    assert_eq!(reconcile(&snapshot).written_sts(), Replicas(4).partition(2));
    let leader = Arc::make_mut(&mut snapshot.leaders[0]);
    leader.meta.deletion_timestamp = Some(NOW);
    assert_eq!(
        reconcile(&snapshot).written_sts(),
        Replicas(4).partition(3),
        "it is still Ready"
    );
}

#[test]
fn group_with_a_terminating_worker_stateful_set_counts_as_unavailable() {
    let lws = demo_with(json!({"spec": {"replicas": 4}}));
    let mut snapshot = running(lws, Replicas(4).partition(3), "OOON");
    let workers = Arc::make_mut(snapshot.stateful_sets.get_mut("demo-0").unwrap());
    workers.meta.deletion_timestamp = Some(NOW);
    assert_eq!(reconcile(&snapshot).written_sts(), Replicas(4).partition(3));
}

/// Makes the leader StatefulSet own the leaders, and records its last server-side apply so that the
/// next reconcile skips it.
pub(super) fn applied(mut snapshot: LwsSnapshot) -> LwsSnapshot {
    let sts = snapshot.leader_sts.as_ref().unwrap();
    let mut owner = sts.meta.controller_ref.clone().unwrap();
    owner.uid = "demo-workload-uid".into();
    for leader in &mut snapshot.leaders {
        Arc::make_mut(leader).meta.controller_ref = Some(owner.clone());
    }
    snapshot.applied = reconcile(&snapshot).status_plan.applied;
    let hash = snapshot.applied.as_ref().unwrap().metadata_hash;
    change_leader_sts(&mut snapshot, |sts| sts.metadata_hash = hash);
    snapshot
}

/// Empty patches that check that the cached LWS and StatefulSet are current, then the deletion of a
/// leader.
const DELETION: [&str; 3] = [
    "patch LeaderWorkerSet owner_check",
    "patch StatefulSet group_blocks_rollout",
    "delete Pod group_blocks_rollout",
];

#[test]
fn leader_below_the_partition_is_deleted_only_under_on_delete() {
    let mut snapshot = applied(running(default_lws(), Replicas(2).partition(2), "oO"));
    let switch = reconcile(&snapshot);
    assert_eq!(switch.writes(), ["patch StatefulSet group_blocks_rollout"]);
    assert_eq!(
        switch.body("StatefulSet")["spec"]["updateStrategy"]["type"],
        "OnDelete"
    );

    change_leader_sts(&mut snapshot, |sts| sts.on_delete = true);
    let mut snapshot = applied(snapshot);
    assert_eq!(reconcile(&snapshot).writes(), DELETION);
    change_leader_sts(&mut snapshot, |sts| sts.status.observed_generation = 0);
    assert!(reconcile(&snapshot).writes().is_empty());
}

#[test]
fn old_leader_above_the_partition_is_deleted_only_while_a_leader_is_unready() {
    let writes = |groups| {
        let snapshot = running(default_lws(), Replicas(2).partition(1), groups);
        reconcile(&applied(snapshot)).writes()
    };
    assert_eq!(writes("oo"), DELETION);
    assert!(writes("OO").is_empty());
}

#[test]
fn recreated_stateful_set_gets_a_partition_above_the_existing_leaders() {
    for (groups, partition) in [("OO", 2), ("NO", 2), ("NN", 2), ("", 0)] {
        let mut snapshot = running(default_lws(), Replicas(2).partition(0), groups);
        snapshot.leader_sts = None;
        assert_eq!(
            reconcile(&snapshot).written_sts(),
            Replicas(2).partition(partition),
            "{groups}"
        );
    }
}

#[test]
fn invalid_replicas_annotation_is_not_treated_as_scaling() {
    for (text, partition) in [("2", 1), ("x", 1), ("", 1), ("7", 2)] {
        let mut snapshot = running(default_lws(), Replicas(2).partition(2), "OO");
        let annotations = cached_map(json!({annotation::REPLICAS: text}));
        change_leader_sts(&mut snapshot, |sts| sts.meta.annotations = annotations);
        assert_eq!(
            reconcile(&snapshot).written_sts(),
            Replicas(2).partition(partition),
            "{text:?}"
        );
    }
}

pub(super) fn set_entry(map: &mut CompactMap, key: &str, value: &str) {
    let mut entries = string_map(map.iter());
    entries.insert(key.to_owned(), value.to_owned());
    *map = CompactMap::all(Some(&entries));
}

/// Returns the letters of the two groups as the rollout sees them, with `-` for a missing one.
fn rollout_view(snapshot: &LwsSnapshot) -> String {
    let groups = groups::groups(
        snapshot,
        &key_of(&snapshot.lws),
        |_| false,
        &Timers::new(NOW),
    );
    let states = groups::states(&groups, 2);
    format_groups((0..2).map(|index| {
        let state = states.get(&index)?;
        Some(GroupLetter {
            is_updated: state.is_updated,
            is_ready: state.is_ready,
        })
    }))
}

#[test]
fn leader_is_old_after_an_edit_of_the_stateful_set_if_its_status_is_current() {
    // `hashes` are the `controller-revision-hash` labels, and `update` is `status.updateRevision`.
    for (groups, hashes, update, has_current_revision, expected, is_edited) in [
        ("NN", ["a", "b"], "b", true, "ON", true),
        ("NN", ["b", "b"], "b", true, "NN", false),
        ("NN", ["", "b"], "b", true, "NN", false),
        ("NN", ["a", "b"], "", true, "NN", false),
        ("ON", ["a", "b"], "b", true, "ON", false),
        ("ON", ["a", "a"], "b", true, "OO", true),
        // The status describes the old revision.
        ("ON", ["b", "a"], "b", true, "ON", false),
        ("NN", ["a", "b"], "b", false, "NN", false),
    ] {
        let mut snapshot = running(default_lws(), Replicas(2).partition(0), groups);
        for (leader, hash) in snapshot.leaders.iter_mut().zip(hashes) {
            set_entry(
                &mut Arc::make_mut(leader).meta.labels,
                label::CONTROLLER_REVISION_HASH,
                hash,
            );
        }
        change_leader_sts(&mut snapshot, |sts| {
            sts.status.update_revision = update.into();
            if !has_current_revision {
                set_entry(&mut sts.meta.labels, label::REVISION, "old");
            }
        });
        assert_eq!(
            (
                &*rollout_view(&snapshot),
                groups::is_edited(&snapshot, &key_of(&snapshot.lws))
            ),
            (expected, is_edited),
            "{groups} {hashes:?} {update:?} {has_current_revision}"
        );
    }
}

#[test]
fn group_serves_only_with_a_live_leader_and_matching_workers() {
    let exhausted = (annotation::RESTART_BUDGET_EXHAUSTED, "true");
    let other_index = (label::GROUP_INDEX, "7");
    for (is_terminating, leader_annotation, worker_label, expected) in [
        (true, None, None, "-N"),
        (true, Some(exhausted), None, "nN"),
        (false, None, Some((label::REVISION, "old")), "nN"),
        (false, None, Some(other_index), "-N"),
        (
            false,
            Some((annotation::SIZE, "1")),
            Some(other_index),
            "NN",
        ),
    ] {
        let mut snapshot = two_ready_groups(default_lws());
        let leader = &mut Arc::make_mut(&mut snapshot.leaders[0]).meta;
        leader.deletion_timestamp = is_terminating.then_some(NOW);
        if let Some((key, value)) = leader_annotation {
            set_entry(&mut leader.annotations, key, value);
        }
        if let Some((key, value)) = worker_label {
            let workers = Arc::make_mut(snapshot.stateful_sets.get_mut("demo-0").unwrap());
            set_entry(&mut workers.meta.labels, key, value);
        }
        assert_eq!(
            rollout_view(&snapshot),
            expected,
            "{is_terminating} {leader_annotation:?} {worker_label:?}"
        );
    }
}

#[test]
fn group_that_counts_as_ready_is_not_reclaimed() {
    let snapshot = running(default_lws(), Replicas(2).partition(2), "Oo");
    let mut groups = groups::groups(
        &snapshot,
        &key_of(&snapshot.lws),
        |_| false,
        &Timers::new(NOW),
    );
    for group in &mut groups {
        group.must_release_capacity = true;
    }
    let states = groups::states(&groups, 2);
    assert_eq!(
        [
            states[&0].must_release_capacity,
            states[&1].must_release_capacity
        ],
        [false, true]
    );
}

#[test]
fn group_with_an_old_leader_is_not_updated() {
    let mut snapshot = two_ready_groups(default_lws());
    set_entry(
        &mut Arc::make_mut(&mut snapshot.leaders[0]).meta.labels,
        label::REVISION,
        "old",
    );
    assert_eq!(reconcile(&snapshot).status()["updatedReplicas"], 1);
}

fn deleted_leaders(snapshot: &LwsSnapshot) -> Vec<String> {
    let steps = reconcile(snapshot).plan.plan.steps;
    steps
        .iter()
        .filter(|step| matches!(step.intent, Intent::Delete { .. }))
        .map(|step| step.intent.target().key.name.to_string())
        .collect()
}

#[test]
fn blocked_leader_is_deleted_only_if_the_stateful_set_would_recreate_it_as_updated() {
    let blocked = applied(running(default_lws(), Replicas(2).partition(1), "oo"));
    assert_eq!(deleted_leaders(&blocked), ["demo-1"]);
    let [mut unapplied, mut foreign, mut exhausted] = [(); 3].map(|()| blocked.clone());
    unapplied.applied = None;
    Arc::make_mut(&mut foreign.leaders[1]).meta.controller_ref = None;
    let annotations = &mut Arc::make_mut(&mut exhausted.leaders[1]).meta.annotations;
    set_entry(annotations, annotation::RESTART_BUDGET_EXHAUSTED, "true");
    for (case, snapshot) in [
        ("unapplied", unapplied),
        ("foreign", foreign),
        ("exhausted", exhausted),
    ] {
        assert_eq!(deleted_leaders(&snapshot), [""; 0], "{case}");
    }
}

#[test]
fn exposed_leader_is_deleted_while_the_stateful_set_waits_for_a_terminating_one() {
    let lws = demo().replicas(3).max_unavailable(2).build();
    let mut snapshot = running(lws, Replicas(3).partition(1), "OOO");
    Arc::make_mut(&mut snapshot.leaders[2])
        .meta
        .deletion_timestamp = Some(NOW);
    assert_eq!(deleted_leaders(&applied(snapshot)), ["demo-1"]);
}

#[test]
fn group_with_a_ready_leader_and_unready_workers_is_deleted_under_on_delete() {
    let mut snapshot = running(default_lws(), Replicas(2).partition(2), "oO");
    Arc::make_mut(&mut snapshot.leaders[0]).ready = true;
    change_leader_sts(&mut snapshot, |sts| sts.on_delete = true);
    assert_eq!(deleted_leaders(&applied(snapshot)), ["demo-0"]);
}

#[test]
fn on_delete_is_kept_while_needed_and_then_exposes_groups_one_at_a_time() {
    for (groups, strategy, partition) in
        [("oO", "OnDelete", None), ("OO", "RollingUpdate", Some(1))]
    {
        // A StatefulSet with `OnDelete` has no partition.
        let mut snapshot = running(default_lws(), Replicas(2).partition(0), groups);
        change_leader_sts(&mut snapshot, |sts| sts.on_delete = true);
        let written = &reconcile(&snapshot).body("StatefulSet")["spec"]["updateStrategy"];
        assert_eq!(written["type"], strategy);
        assert_eq!(written["rollingUpdate"]["partition"].as_i64(), partition);
    }
}

#[test]
fn surge_group_stays_until_the_last_new_group_is_ready() {
    for (groups, replicas) in [("nNN", 3), ("NNN", 2)] {
        let lws = demo().replicas(2).max_surge(1).max_unavailable(0).build();
        let result = reconcile(&running(lws, Replicas(3).partition(0), groups));
        assert_eq!(result.written_sts(), Replicas(replicas).partition(0));
    }
}
