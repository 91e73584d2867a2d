//! The writes and events of rollouts with `groupIdentity: Ordinal`.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one letter per group index: `O` old revision, `N` new revision,
//! lowercase if unready.

use std::sync::Arc;

use lws_api::names::{annotation, label};
use serde_json::json;

use super::fixture::{
    NOW, Replicas, cached_map, change_leader_sts, default_lws, demo_with, key_of, reconcile,
    running, two_ready_groups, with_rolling_update,
};
use crate::controllers::leaderworkerset::Snapshot;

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
            "create ControllerRevision revision_missing",
            "patch LeaderWorkerSet owner_check",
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
        ["UpdateInProgress", "Progressing", "Degraded", "Reconciling"]
    );
}

#[test]
fn event_names_the_updated_groups() {
    let events = |unavailable: i32, current, groups: &str| {
        let object = with_rolling_update(4, json!({"maxUnavailable": unavailable}));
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
    let object = with_rolling_update(4, json!({"partition": 3}));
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
pub(super) fn applied(mut snapshot: Snapshot) -> Snapshot {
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
