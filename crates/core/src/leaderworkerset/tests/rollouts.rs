use std::sync::Arc;

use serde_json::json;

use super::fixture::{NOW, change_leader_set, demo_with, key_of, pass, running};

#[test]
fn ord_36_ord_50_template_change_starts_a_rollout() {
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
fn ord_115_rollout_names_the_groups_it_updates() {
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
fn ord_56_fewer_groups_are_told() {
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
fn ord_115_a_raised_partition_tells_of_no_update() {
    let set = demo_with(
        json!({"spec": {"replicas": 4, "rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 3}}}}),
    );
    let pass = pass(&running(set, (4, 1), "ONNN"));
    assert_eq!(pass.parameters(), (3, 4));
    assert!(pass.events().is_empty());
}

#[test]
fn ord_53_a_rollout_waits_for_a_group_that_is_ending() {
    let mut snapshot = running(demo_with(json!({"spec": {"replicas": 4}})), (4, 3), "OOON");
    assert_eq!(pass(&snapshot).parameters(), (2, 4));
    let leader = Arc::make_mut(&mut snapshot.leaders[0]);
    leader.meta.deleted = Some(NOW);
    assert_eq!(pass(&snapshot).parameters(), (3, 4), "it is still Ready");
}

/// Otherwise a rollback stands still for ever: the broken group uses up what may be missing, and the one above it serves.
#[test]
fn ord_53_a_group_that_another_template_broke_goes_when_a_rollback_waits_for_it() {
    let four = json!({"replicas": 4});
    let pinned =
        json!({"replicas": 4, "rolloutStrategy": {"rollingUpdateConfiguration": {"partition": 4}}});
    for (spec, partition, groups, is_rollback, replaced) in [
        (&four, 4, "NNoO", true, vec!["demo-2"]),
        (&four, 4, "NooO", true, vec!["demo-1", "demo-2"]),
        (&four, 4, "NNoO", false, vec![]),
        (&four, 4, "NNnO", true, vec![]),
        (&four, 4, "NNOo", true, vec![]),
        (&four, 3, "NNoO", true, vec![]),
        (&pinned, 4, "NNoO", true, vec![]),
    ] {
        let mut snapshot = running(demo_with(json!({"spec": spec})), (4, partition), groups);
        change_leader_set(&mut snapshot, |set| {
            set.status.current_revision = "a".into();
            set.status.update_revision = if is_rollback { "a" } else { "c" }.into();
        });
        let pass = pass(&snapshot);
        let steps = pass.plan.plan.steps.iter();
        let deleted = steps.filter(|step| step.why.as_str() == "group_in_the_way");
        let names: Vec<_> = deleted
            .map(|step| step.intent.target().key.name.to_string())
            .collect();
        assert_eq!(
            names, replaced,
            "{groups} at {partition}, rollback: {is_rollback}"
        );
    }
}

#[test]
fn ord_63_leaders_below_the_partition_hold_up_no_replacement() {
    for (groups, ready_leader, at_once) in [("oo", Some(1), 2), ("oo", None, 2), ("OO", None, 1)] {
        let mut snapshot = running(demo_with(json!({})), (2, 2), groups);
        if let Some(index) = ready_leader {
            Arc::make_mut(&mut snapshot.leaders[index]).ready = true;
        }
        let pass = pass(&snapshot);
        assert_eq!(pass.parameters(), (1, 2));
        let strategy = pass.body("StatefulSet")["spec"]["updateStrategy"].clone();
        assert_eq!(
            strategy["rollingUpdate"]["maxUnavailable"], at_once,
            "{groups}"
        );
    }
}

#[test]
fn ord_50_leaders_of_a_deleted_leader_set_are_updated_in_steps() {
    for (groups, partition) in [("OO", 2), ("NO", 2), ("NN", 0), ("", 0)] {
        let mut snapshot = running(demo_with(json!({})), (2, 0), groups);
        snapshot.leader_set = None;
        assert_eq!(pass(&snapshot).parameters(), (partition, 2), "{groups}");
    }
}

#[test]
fn ord_54_annotation_that_is_no_number_reads_as_wanted() {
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
