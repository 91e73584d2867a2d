//! Creation and cleanup of revisions and restart counts. Restart counts are keyed by
//! `<revision>/<group index>`.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;

use lws_api::names::annotation::GROUP_RESTART_COUNTS;
use lws_fixtures::{StepExt, default_lws, demo_with, failure, rejecting};
use lws_plan::executor::Request;
use lws_plan::outcome::ErrorKind;
use serde_json::{Value, json};

use super::fixture::{
    Replicas, change_leader_sts, converged, key_of, reconcile, reconcile_with, revision, running,
    steady_state, two_ready_groups,
};
use crate::LwsSnapshot;
use crate::context::LwsContext;

/// After a controller failover, a stale LeaderWorkerSet in the cache looks like a rollback.
#[test]
fn rollback_requires_an_up_to_date_lws() {
    let edited = demo_with(
        json!({"spec": {"leaderWorkerTemplate": {"size": 4}}, "metadata": {"generation": 2}}),
    );
    let mut snapshot = two_ready_groups(edited);
    let cached = default_lws();
    snapshot
        .revisions
        .push(revision(&cached, &key_of(&cached), 0));
    snapshot.lws = Arc::new(cached);
    let rollback = reconcile(&snapshot);
    assert_eq!(
        rollback.writes(),
        [
            "patch LeaderWorkerSet owner_check",
            "apply StatefulSet leader_workload_differs"
        ]
    );
    let conflicts = |request: &Request| {
        request
            .is_write()
            .then(|| failure(ErrorKind::Conflict, "the object has been modified"))
    };
    let outcome = reconcile_with(&snapshot, conflicts).outcome;
    assert!(outcome.aborted && outcome.results.last().unwrap().response().is_none());
}

#[test]
fn deleted_revision_is_recreated_without_a_rollout() {
    let mut snapshot = two_ready_groups(default_lws());
    let key = key_of(&snapshot.lws);
    snapshot.revisions.clear();
    let result = reconcile(&snapshot);
    assert!(result.writes()[0].ends_with("owner_check"));
    assert_eq!(
        result.writes()[1],
        "create ControllerRevision revision_missing"
    );
    assert_eq!(
        result.events(),
        [format!(
            "Normal CreatingRevision Creating missing revision with key {key} for existing LeaderWorkerSet"
        )]
    );
    assert_eq!(result.written_sts(), Replicas(2).partition(0));
}

#[test]
fn removed_setting_gets_a_new_key_even_if_the_revision_is_missing() {
    for spec in [
        json!({"placementPolicy": {"type": "ExclusiveTopology", "topology": "rack"}}),
        json!({"leaderWorkerTemplate": {"subGroupPolicy": {"subGroupSize": 3}}}),
        json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}),
    ] {
        let mut snapshot = two_ready_groups(demo_with(json!({"spec": spec})));
        snapshot.revisions.clear();
        snapshot.lws = Arc::new(default_lws());
        let context = LwsContext::new(&snapshot).unwrap();
        assert_eq!(context.revision.key, key_of(&snapshot.lws), "{spec}");
    }
}

#[test]
fn orphaned_revision_is_adopted_only_with_a_key_and_the_name_of_the_lws() {
    let adoption = "patch ControllerRevision orphan_adopted";
    for (name, key, expected) in [
        ("demo-old-0", "old", vec![adoption]),
        ("demo-old-0", "", vec![]),
        ("other-old-0", "old", vec![]),
    ] {
        let mut snapshot = two_ready_groups(default_lws());
        let mut orphan = (*revision(&snapshot.lws, key, 0)).clone();
        orphan.meta.key.name = name.into();
        orphan.meta.controller_ref = None;
        orphan.meta.has_owners = false;
        snapshot.revisions.push(Arc::new(orphan));
        let writes = reconcile(&snapshot).writes_to("ControllerRevision");
        assert_eq!(writes, expected, "{name} {key:?}");
    }
}

#[test]
fn duplicate_revision_keys_are_logged() {
    let mut snapshot = steady_state();
    let mut second = (*snapshot.revisions[0]).clone();
    second.meta.key.name = "second".into();
    let expected = format!(
        "several revisions have key {}: {}, second",
        second.key(),
        snapshot.revisions[0].meta.key.name
    );
    snapshot.revisions.push(Arc::new(second));
    assert_eq!(reconcile(&snapshot).plan.plan.warnings, [expected]);
}

#[test]
fn restart_counts_are_pruned_before_scaling_down() {
    let key = key_of(&default_lws());
    let counts = format!(r#"{{"{key}/0":1,"{key}/4":2}}"#);
    let object = demo_with(json!({"metadata": {"annotations": {GROUP_RESTART_COUNTS: counts}}}));
    let snapshot = running(object, Replicas(5).partition(0), "NNNNN");
    let result = reconcile(&snapshot);
    assert_eq!(result.writes()[0], "patch LeaderWorkerSet counts_obsolete");
    assert_eq!(
        result.body("LeaderWorkerSet")["metadata"]["annotations"][GROUP_RESTART_COUNTS],
        format!(r#"{{"{key}/0":1}}"#)
    );
    let lws_plan::Intent::Patch { precondition, .. } = &result.status_plan.steps[0].intent else {
        panic!("no status")
    };
    assert_eq!(
        precondition.resource_version.as_deref(),
        Some("99"),
        "the status patch uses the resource version from the previous patch"
    );

    let failed = reconcile_with(&snapshot, rejecting("LeaderWorkerSet"));
    assert!(
        failed
            .outcome
            .results
            .iter()
            .all(|result| result.response().is_none()),
        "nothing else is written"
    );
    assert_eq!(
        failed.status_writes(),
        ["patch LeaderWorkerSet status_differs"]
    );
}

#[test]
fn invalid_restart_counts_do_not_block_the_apply() {
    let object = demo_with(json!({"metadata": {"annotations": {GROUP_RESTART_COUNTS: "broken"}}}));
    let result = reconcile(&running(object, Replicas(5).partition(0), "NNNNN"));
    assert_eq!(
        result.writes(),
        [
            "patch LeaderWorkerSet owner_check",
            "apply StatefulSet leader_workload_differs"
        ]
    );
    assert_eq!(
        result.plan.plan.warnings,
        ["invalid group restart counts: expected a JSON object"]
    );
}

/// Returns a converged LWS that still has an old revision and its restart counts.
fn after_rollout(partition: u32) -> LwsSnapshot {
    let annotation = json!({"metadata": {"annotations": {GROUP_RESTART_COUNTS: r#"{"old/0":1}"#}},
        "spec": {"rolloutStrategy": {"rollingUpdateConfiguration": {"partition": partition}}}});
    let lws = demo_with(annotation);
    let mut snapshot = converged(running(lws, Replicas(2).partition(partition), "NN"));
    let other = demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": 9}}}));
    let mut foreign = (*revision(&other, "foreign", 3)).clone();
    foreign.meta.controller_ref = None;
    snapshot
        .revisions
        .extend([revision(&other, "old", 0), Arc::new(foreign)]);
    snapshot
}

#[test]
fn completed_rollout_removes_old_revisions_and_counts() {
    let result = reconcile(&after_rollout(0));
    assert_eq!(
        result.status_writes(),
        [
            "patch LeaderWorkerSet owner_check",
            "delete ControllerRevision revision_obsolete",
            "patch LeaderWorkerSet counts_obsolete"
        ]
    );
    assert_eq!(
        &*result.status_plan.steps[1].intent.target().key.name,
        "demo-old-0"
    );
    assert_eq!(
        result.status_plan.steps[2].body()["metadata"]["annotations"][GROUP_RESTART_COUNTS],
        Value::Null
    );
}

#[test]
fn revisions_stay_while_the_partition_blocks_groups() {
    assert!(reconcile(&after_rollout(1)).status_writes().is_empty());
}

#[test]
fn revisions_stay_until_the_stateful_set_completes_its_rollout() {
    let behind: [fn(&mut lws_model::StatefulSet); 2] = [
        |sts| sts.status.current_revision = "before".into(),
        |sts| sts.status.observed_generation = 0,
    ];
    for change in behind {
        let mut snapshot = after_rollout(0);
        change_leader_sts(&mut snapshot, change);
        assert_eq!(
            reconcile(&snapshot).status_writes(),
            ["patch LeaderWorkerSet counts_obsolete"]
        );
    }
}

#[test]
fn failures_and_status_writes_postpone_cleanup() {
    let mut snapshot = after_rollout(0);
    Arc::make_mut(&mut snapshot.lws).status.ready_replicas = 1;
    assert_eq!(
        reconcile(&snapshot).status_writes(),
        [
            "patch LeaderWorkerSet status_differs",
            "delete ControllerRevision revision_obsolete"
        ]
    );
    snapshot.applied = None;
    assert_eq!(
        reconcile_with(&snapshot, rejecting("StatefulSet")).status_writes(),
        ["patch LeaderWorkerSet status_differs"]
    );
}

#[test]
fn order_of_volumes_and_ports_starts_no_rollout() {
    let with_order = |order: [u16; 2]| {
        let volumes = order.map(|it| json!({"name": format!("v{it}"), "emptyDir": {}}));
        let ports = order.map(|it| json!({"containerPort": it, "protocol": "TCP"}));
        let containers = json!([{"name": "c", "image": "nginx:1.27", "ports": ports}]);
        let pod = json!({"spec": {"containers": containers, "volumes": volumes}});
        demo_with(json!({"spec": {"leaderWorkerTemplate": {"leaderTemplate": pod}}}))
    };
    let mut snapshot = two_ready_groups(with_order([1, 2]));
    let before = reconcile(&snapshot).body("StatefulSet");
    snapshot.lws = Arc::new(with_order([2, 1]));
    let result = reconcile(&snapshot);
    assert!(result.writes_to("ControllerRevision").is_empty());
    assert_eq!(result.body("StatefulSet"), before);
}
