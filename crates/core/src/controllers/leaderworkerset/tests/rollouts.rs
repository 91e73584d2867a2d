use std::sync::Arc;

use serde_json::json;

use super::fixture::{NOW, change_leader_set, demo_with, key_of, pass, running};
use crate::controllers::leaderworkerset::Snapshot;

#[test]
fn template_change_starts_a_rollout() {
    let old = demo_with(json!({}));
    let mut snapshot = running(old, (2, 0), "NN");
    snapshot.lws = Arc::new(demo_with(
        json!({"metadata": {"generation": 2}, "spec": {"leaderWorkerTemplate": {"size": 4}}}),
    ));
    let key = key_of(&snapshot.lws);
    let pass = pass(&snapshot);
    assert_eq!(
        pass.writes(),
        [
            "create ControllerRevision revision_missing",
            "apply StatefulSet leader_set_differs"
        ]
    );
    assert_eq!(
        pass.events(),
        [format!(
            "Normal CreatingRevision Creating revision with key {key} for updated LWS"
        )]
    );
    assert_eq!(pass.parameters(), (2, 2));
    assert_eq!(
        pass.body("StatefulSet")["metadata"]["labels"]["leaderworkerset.sigs.k8s.io/template-revision-hash"],
        key.as_str()
    );
    let types: Vec<_> = pass.status()["conditions"]
        .as_array()
        .unwrap()
        .iter()
        .map(|c| c["type"].clone())
        .collect();
    assert_eq!(
        types,
        ["UpdateInProgress", "Progressing", "Degraded", "Reconciling"]
    );
}

#[test]
fn event_names_the_updated_groups() {
    let events = |unavailable: i32, have, groups: &str| {
        let set = demo_with(
            json!({"spec": {"replicas": 4, "rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": unavailable}}}}),
        );
        pass(&running(set, have, groups)).events()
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
    let reclaimed = |have, groups: &str| {
        let set = demo_with(json!({"spec": {"replicas": 2}}));
        pass(&running(set, have, groups)).events()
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
    let set = demo_with(
        json!({"spec": {"replicas": 4, "rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 3}}}}),
    );
    let pass = pass(&running(set, (4, 1), "ONNN"));
    assert_eq!(pass.parameters(), (3, 4));
    assert!(pass.events().is_empty());
}

#[test]
fn terminating_group_counts_as_unavailable() {
    let mut snapshot = running(demo_with(json!({"spec": {"replicas": 4}})), (4, 3), "OOON");
    assert_eq!(pass(&snapshot).parameters(), (2, 4));
    let leader = Arc::make_mut(&mut snapshot.leaders[0]);
    leader.meta.deleted = Some(NOW);
    assert_eq!(pass(&snapshot).parameters(), (3, 4), "it is still Ready");
}

/// Makes the leader StatefulSet own the leaders, and remembers it as applied.
fn applied(mut snapshot: Snapshot) -> Snapshot {
    let mut owner = snapshot
        .leader_set
        .as_ref()
        .unwrap()
        .meta
        .owner
        .clone()
        .unwrap();
    owner.uid = "demo-set-uid".into();
    for leader in &mut snapshot.leaders {
        Arc::make_mut(leader).meta.owner = Some(owner.clone());
    }
    snapshot.applied = pass(&snapshot).report.applied;
    let hash = snapshot.applied.as_ref().unwrap().metadata_hash;
    change_leader_set(&mut snapshot, |set| set.metadata_hash = hash);
    snapshot
}

const DELETION: [&str; 2] = [
    "patch StatefulSet group_in_the_way",
    "delete Pod group_in_the_way",
];

#[test]
fn leader_below_the_partition_is_deleted_only_under_on_delete() {
    let mut snapshot = applied(running(demo_with(json!({})), (2, 2), "oO"));
    let switch = pass(&snapshot);
    assert_eq!(switch.writes(), ["patch StatefulSet group_in_the_way"]);
    assert_eq!(
        switch.body("StatefulSet")["spec"]["updateStrategy"]["type"],
        "OnDelete"
    );

    change_leader_set(&mut snapshot, |set| set.on_delete = true);
    let mut snapshot = applied(snapshot);
    assert_eq!(pass(&snapshot).writes(), DELETION);
    change_leader_set(&mut snapshot, |set| set.status.observed_generation = 0);
    assert!(pass(&snapshot).writes().is_empty());
}

#[test]
fn released_leader_is_deleted_only_if_the_stateful_set_may_wait() {
    let writes = |groups| pass(&applied(running(demo_with(json!({})), (2, 1), groups))).writes();
    assert_eq!(writes("oo"), DELETION);
    assert!(writes("OO").is_empty());
}

#[test]
fn recreated_stateful_set_protects_existing_leaders() {
    for (groups, partition) in [("OO", 2), ("NO", 2), ("NN", 2), ("", 0)] {
        let mut snapshot = running(demo_with(json!({})), (2, 0), groups);
        snapshot.leader_set = None;
        assert_eq!(pass(&snapshot).parameters(), (partition, 2), "{groups}");
    }
}

#[test]
fn invalid_replicas_annotation_is_not_treated_as_scaling() {
    for (text, partition) in [("2", 1), ("x", 1), ("", 1), ("7", 2)] {
        let mut snapshot = running(demo_with(json!({})), (2, 2), "OO");
        let meta = json!({"labels": {"leaderworkerset.sigs.k8s.io/template-revision-hash": key_of(&snapshot.lws)},
            "annotations": {"leaderworkerset.sigs.k8s.io/replicas": text}});
        let meta = crate::model::Meta::ours(&serde_json::from_value(meta).unwrap());
        change_leader_set(&mut snapshot, |set| {
            (set.meta.labels, set.meta.annotations) = (meta.labels, meta.annotations)
        });
        assert_eq!(pass(&snapshot).parameters(), (partition, 2), "{text:?}");
    }
}
