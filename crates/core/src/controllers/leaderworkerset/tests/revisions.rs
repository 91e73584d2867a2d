use std::sync::Arc;

use serde_json::{Value, json};

use super::fixture::{
    body, change_leader_set, demo_with, key_of, pass, pass_with, refused, revision, running,
    settled,
};
use crate::controllers::leaderworkerset::Snapshot;
use crate::plan::executor::Request;
use crate::plan::outcome::{ErrorKind, Failure};

/// After a failover, a stale LWS in the cache looks like a rollback.
#[test]
fn rollback_requires_an_up_to_date_lws() {
    let edited = demo_with(
        json!({"spec": {"leaderWorkerTemplate": {"size": 4}}, "metadata": {"generation": 2}}),
    );
    let mut snapshot = running(edited, (2, 0), "NN");
    let seen = demo_with(json!({}));
    snapshot.revisions.push(revision(&seen, &key_of(&seen), 0));
    snapshot.lws = Arc::new(seen);
    let returns = pass(&snapshot);
    assert_eq!(
        returns.writes(),
        [
            "patch LeaderWorkerSet template_returned",
            "apply StatefulSet leader_set_differs"
        ]
    );
    let outdated = |request: &Request| {
        request.is_write().then(|| Failure {
            class: ErrorKind::Conflict,
            message: "the object has been modified".to_owned(),
            retry_after: None,
        })
    };
    let outcome = pass_with(&snapshot, outdated).outcome;
    assert!(outcome.stopped && outcome.responses.last() == Some(&None));
}

#[test]
fn deleted_revision_is_recreated_without_a_rollout() {
    let mut snapshot = running(demo_with(json!({})), (2, 0), "NN");
    let key = key_of(&snapshot.lws);
    snapshot.revisions.clear();
    let pass = pass(&snapshot);
    assert_eq!(
        pass.writes()[0],
        "create ControllerRevision revision_missing"
    );
    assert_eq!(
        pass.events(),
        [format!(
            "Normal CreatingRevision Creating missing revision with key {key} for existing LeaderWorkerSet"
        )]
    );
    assert_eq!(pass.parameters(), (0, 2));
}

#[test]
fn duplicate_revision_keys_are_logged() {
    let mut snapshot = settled(demo_with(json!({})), (2, 0), "NN");
    let mut second = (*snapshot.revisions[0]).clone();
    second.meta.key.name = "second".into();
    let expected = format!(
        "several revisions have key {}: {}, second",
        second.key(),
        snapshot.revisions[0].meta.key.name
    );
    snapshot.revisions.push(Arc::new(second));
    assert_eq!(pass(&snapshot).plan.plan.remarks, [expected]);
}

const COUNTS: &str = "leaderworkerset.sigs.k8s.io/group-restart-counts";

#[test]
fn restart_counts_are_pruned_before_scaling_down() {
    let key = key_of(&demo_with(json!({})));
    let counts = format!(r#"{{"{key}/0":1,"{key}/4":2}}"#);
    let set = demo_with(json!({"metadata": {"annotations": {COUNTS: counts}}}));
    let snapshot = running(set, (5, 0), "NNNNN");
    let done = pass(&snapshot);
    assert_eq!(done.writes()[0], "patch LeaderWorkerSet counts_obsolete");
    assert_eq!(
        done.body("LeaderWorkerSet")["metadata"]["annotations"][COUNTS],
        format!(r#"{{"{key}/0":1}}"#)
    );
    let crate::plan::Intent::Patch {
        resource_version, ..
    } = &done.report.steps[0].intent
    else {
        panic!("no status")
    };
    assert_eq!(
        resource_version.as_deref(),
        Some("99"),
        "the status patch uses the resource version from the previous patch"
    );

    let failed = pass_with(&snapshot, refused("LeaderWorkerSet"));
    assert!(
        failed.outcome.responses.iter().all(Option::is_none),
        "nothing else is written"
    );
    assert_eq!(failed.follow_up(), ["patch LeaderWorkerSet status_differs"]);
}

#[test]
fn invalid_restart_counts_do_not_block_the_apply() {
    let set = demo_with(json!({"metadata": {"annotations": {COUNTS: "broken"}}}));
    let pass = pass(&running(set, (5, 0), "NNNNN"));
    assert_eq!(pass.writes(), ["apply StatefulSet leader_set_differs"]);
    assert_eq!(
        pass.plan.plan.remarks,
        ["invalid group restart counts: expected a JSON object"]
    );
}

/// Returns a converged LWS that still has an old revision and its restart counts.
fn after_rollout(partition: u32) -> Snapshot {
    let annotation = json!({"metadata": {"annotations": {COUNTS: r#"{"old/0":1}"#}},
        "spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": partition}}}});
    let mut snapshot = settled(demo_with(annotation), (2, partition), "NN");
    let other = demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 9}}}));
    let mut foreign = (*revision(&other, "foreign", 3)).clone();
    foreign.meta.owner = None;
    snapshot
        .revisions
        .extend([revision(&other, "old", 2), Arc::new(foreign)]);
    snapshot
}

#[test]
fn completed_rollout_removes_old_revisions_and_counts() {
    let done = pass(&after_rollout(0));
    assert_eq!(
        done.follow_up(),
        [
            "delete ControllerRevision revision_obsolete",
            "patch LeaderWorkerSet counts_obsolete"
        ]
    );
    assert_eq!(
        &*done.report.steps[0].intent.target().key.name,
        "demo-old-2"
    );
    assert_eq!(
        body(&done.report.steps[1].intent)["metadata"]["annotations"][COUNTS],
        Value::Null
    );
}

#[test]
fn revisions_stay_while_the_partition_holds_groups_back() {
    assert!(pass(&after_rollout(1)).follow_up().is_empty());
}

#[test]
fn revisions_stay_until_the_stateful_set_completes_its_rollout() {
    let behind: [fn(&mut crate::model::StatefulSet); 2] = [
        |set| set.status.current_revision = "before".into(),
        |set| set.status.observed_generation = 0,
    ];
    for change in behind {
        let mut snapshot = after_rollout(0);
        change_leader_set(&mut snapshot, change);
        assert_eq!(
            pass(&snapshot).follow_up(),
            ["patch LeaderWorkerSet counts_obsolete"]
        );
    }
}

#[test]
fn failures_and_status_writes_postpone_cleanup() {
    let mut snapshot = after_rollout(0);
    Arc::make_mut(&mut snapshot.lws).status.ready_replicas = 1;
    assert_eq!(
        pass(&snapshot).follow_up(),
        [
            "patch LeaderWorkerSet status_differs",
            "delete ControllerRevision revision_obsolete"
        ]
    );
    snapshot.applied = None;
    assert_eq!(
        pass_with(&snapshot, refused("StatefulSet")).follow_up(),
        ["patch LeaderWorkerSet status_differs"]
    );
}
