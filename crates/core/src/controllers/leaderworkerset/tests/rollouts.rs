use std::sync::Arc;

use lws_api::names::{annotation, label};
use serde_json::json;

use super::fixture::{NOW, cached_map, change_leader_sts, demo_with, key_of, reconcile, running};
use crate::controllers::leaderworkerset::Snapshot;

#[test]
fn template_change_starts_a_rollout() {
    let old = demo_with(json!({}));
    let mut snapshot = running(old, (2, 0), "NN");
    snapshot.lws = Arc::new(demo_with(
        json!({"metadata": {"generation": 2}, "spec": {"leaderWorkerTemplate": {"size": 4}}}),
    ));
    let key = key_of(&snapshot.lws);
    let result = reconcile(&snapshot);
    assert_eq!(
        result.writes(),
        [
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
    assert_eq!(result.partition_and_replicas(), (2, 2));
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
        let object = demo_with(
            json!({"spec": {"replicas": 4, "rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": unavailable}}}}),
        );
        reconcile(&running(object, current, groups)).events()
    };
    assert_eq!(
        events(1, (4, 4), "OOOO"),
        ["Normal GroupsUpdating Updating replica 3"]
    );
    assert_eq!(
        events(2, (4, 4), "OOOO"),
        ["Normal GroupsUpdating Updating replicas 2 to 3 (inclusive)"]
    );
    assert!(events(1, (4, 3), "OOOn").is_empty());
}

#[test]
fn event_names_the_removed_groups() {
    let reclaimed = |current, groups: &str| {
        let object = demo_with(json!({"spec": {"replicas": 2}}));
        reconcile(&running(object, current, groups)).events()
    };
    assert_eq!(
        reclaimed((3, 0), "NNN"),
        ["Normal GroupsProgressing deleting surge replica demo-2"]
    );
    assert_eq!(
        reclaimed((5, 0), "NNNNN"),
        ["Normal GroupsProgressing deleting surge replicas from demo-2 to demo-4"]
    );
}

#[test]
fn raised_partition_emits_no_event() {
    let object = demo_with(
        json!({"spec": {"replicas": 4, "rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 3}}}}),
    );
    let result = reconcile(&running(object, (4, 1), "ONNN"));
    assert_eq!(result.partition_and_replicas(), (3, 4));
    assert!(result.events().is_empty());
}

#[test]
fn terminating_group_counts_as_unavailable() {
    let mut snapshot = running(demo_with(json!({"spec": {"replicas": 4}})), (4, 3), "OOON");
    assert_eq!(reconcile(&snapshot).partition_and_replicas(), (2, 4));
    let leader = Arc::make_mut(&mut snapshot.leaders[0]);
    leader.meta.deletion_timestamp = Some(NOW);
    assert_eq!(
        reconcile(&snapshot).partition_and_replicas(),
        (3, 4),
        "it is still Ready"
    );
}

/// Makes the leader StatefulSet own the leaders, and remembers it as applied.
fn applied(mut snapshot: Snapshot) -> Snapshot {
    let sts = snapshot.leader_sts.as_ref().unwrap();
    let mut owner = sts.meta.controller_ref.clone().unwrap();
    owner.uid = "demo-set-uid".into();
    for leader in &mut snapshot.leaders {
        Arc::make_mut(leader).meta.controller_ref = Some(owner.clone());
    }
    snapshot.applied = reconcile(&snapshot).status_plan.applied;
    let hash = snapshot.applied.as_ref().unwrap().metadata_hash;
    change_leader_sts(&mut snapshot, |object| object.metadata_hash = hash);
    snapshot
}

const DELETION: [&str; 2] = [
    "patch StatefulSet group_blocks_rollout",
    "delete Pod group_blocks_rollout",
];

#[test]
fn leader_below_the_partition_is_deleted_only_under_on_delete() {
    let mut snapshot = applied(running(demo_with(json!({})), (2, 2), "oO"));
    let switch = reconcile(&snapshot);
    assert_eq!(switch.writes(), ["patch StatefulSet group_blocks_rollout"]);
    assert_eq!(
        switch.body("StatefulSet")["spec"]["updateStrategy"]["type"],
        "OnDelete"
    );

    change_leader_sts(&mut snapshot, |object| object.on_delete = true);
    let mut snapshot = applied(snapshot);
    assert_eq!(reconcile(&snapshot).writes(), DELETION);
    change_leader_sts(&mut snapshot, |object| {
        object.status.observed_generation = 0
    });
    assert!(reconcile(&snapshot).writes().is_empty());
}

#[test]
fn released_leader_is_deleted_only_if_the_stateful_set_may_wait() {
    let writes =
        |groups| reconcile(&applied(running(demo_with(json!({})), (2, 1), groups))).writes();
    assert_eq!(writes("oo"), DELETION);
    assert!(writes("OO").is_empty());
}

#[test]
fn recreated_stateful_set_protects_existing_leaders() {
    for (groups, partition) in [("OO", 2), ("NO", 2), ("NN", 2), ("", 0)] {
        let mut snapshot = running(demo_with(json!({})), (2, 0), groups);
        snapshot.leader_sts = None;
        assert_eq!(
            reconcile(&snapshot).partition_and_replicas(),
            (partition, 2),
            "{groups}"
        );
    }
}

#[test]
fn invalid_replicas_annotation_is_not_treated_as_scaling() {
    for (text, partition) in [("2", 1), ("x", 1), ("", 1), ("7", 2)] {
        let mut snapshot = running(demo_with(json!({})), (2, 2), "OO");
        let annotations = cached_map(json!({annotation::REPLICAS: text}));
        change_leader_sts(&mut snapshot, |sts| sts.meta.annotations = annotations);
        assert_eq!(
            reconcile(&snapshot).partition_and_replicas(),
            (partition, 2),
            "{text:?}"
        );
    }
}
