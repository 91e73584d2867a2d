//! `revisionHistoryLimit`, revision numbers, change causes and undo.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](lws_fixtures::GroupLetter) per group.

use std::sync::Arc;

use lws_api::names::annotation::{CHANGE_CAUSE, EXCLUSIVE_TOPOLOGY};
use lws_api::names::label;
use lws_fixtures::{NOW, StepExt, cached_map, decode, deletes_only_if_unchanged, demo, demo_with};
use lws_model::Lws;
use lws_plan::Reason;
use serde_json::{Value, json};

use super::fixture::{
    Replicas, add_group, converged, key_of, reconcile, revision, running, two_ready_groups,
};
use crate::template::history::{entries, undo_patch};

fn with_size(size: i64) -> Lws {
    demo_with(json!({"spec": {"leaderWorkerTemplate": {"size": size}}}))
}

#[test]
fn oldest_unused_revisions_are_pruned() {
    for (limit, in_use, finished, expected) in [
        (None, None, "a", "demo-c-1 demo-b-3 demo-a-2"),
        (Some(1), None, "", "demo-c-1 demo-a-2"),
        (Some(1), None, "a", "demo-c-1 demo-b-3"),
        (Some(1), Some("c"), "", "demo-a-2"),
        (Some(3), None, "", ""),
    ] {
        let lws = demo_with(json!({"spec": {"revisionHistoryLimit": limit}}));
        let mut snapshot = converged(two_ready_groups(lws));
        let record = &mut Arc::make_mut(&mut snapshot.lws).status.record;
        record.finished_revisions.push(finished.to_owned());
        for (key, number) in [("a", 2), ("b", 3), ("c", 1)] {
            snapshot
                .revisions
                .push(revision(&with_size(9), key, number));
        }
        if let Some(key) = in_use {
            add_group(&mut snapshot, 2, key, true);
        }
        let steps = reconcile(&snapshot).status_plan.steps;
        let deleted: Vec<_> = steps
            .iter()
            .filter(|step| step.reason == Reason::RevisionObsolete)
            .inspect(|step| assert!(deletes_only_if_unchanged(step)))
            .map(|step| &*step.intent.target().key.name)
            .collect();
        assert_eq!(deleted.join(" "), expected);
    }
}

#[test]
fn revision_is_not_finished_without_a_ready_group() {
    // After a scale to 0, an old group is still ready for a moment.
    for (groups, replicas) in [("", 0), ("O", 0), ("N", 1)] {
        let lws = demo_with(json!({"spec": {"replicas": replicas}}));
        let expected = (replicas > 0).then(|| [key_of(&lws)]);
        let snapshot = running(lws, Replicas(replicas).partition(0), groups);
        let status = reconcile(&snapshot).status();
        assert_eq!(status["record"]["finishedRevisions"], json!(expected));
    }
}

#[test]
fn current_revision_gets_the_highest_number_and_the_change_cause() {
    for (old_number, cause, expected) in [
        (0, None, None),
        (4, None, Some(5)),
        (0, Some("new image"), Some(1)),
    ] {
        let metadata = json!({"annotations": {CHANGE_CAUSE: cause}});
        let lws = demo_with(json!({"metadata": metadata, "spec": {"revisionHistoryLimit": 1}}));
        let mut snapshot = converged(two_ready_groups(lws.clone()));
        snapshot.revisions = vec![
            revision(&with_size(3), &key_of(&lws), 1),
            revision(&with_size(9), "old", old_number),
        ];
        let steps = reconcile(&snapshot).status_plan.steps;
        assert_eq!(
            steps.first().map(|step| step.body()),
            expected.map(|number| json!({"revision": number, "metadata": metadata}))
        );
    }
}

/// Upstream's revisions lack the annotation that records placement. Their data is in Go's encoding,
/// which escapes `&`, so a patch leaves it unchanged.
#[test]
fn revision_is_renumbered_whichever_controller_wrote_it() {
    for (command, is_from_upstream) in [("a && b", false), ("a", true), ("a && b", true)] {
        let worker = json!({"spec": {"containers": [{"name": "worker", "args": [command]}]}});
        let lws = demo_with(json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": worker}}}));
        let mut snapshot = converged(two_ready_groups(lws));
        if is_from_upstream {
            Arc::make_mut(&mut snapshot.revisions[0]).meta.annotations = cached_map(json!({}));
        }
        snapshot.revisions.push(revision(&with_size(9), "old", 4));
        let steps = reconcile(&snapshot).status_plan.steps;
        let is_patched = steps
            .iter()
            .any(|step| step.reason == Reason::RevisionDiffers);
        assert!(is_patched, "{command} {is_from_upstream}");
    }
}

/// The upstream controller (kubernetes-sigs/lws) serializes templates differently, so its keys are
/// not the hash of the restored spec.
#[test]
fn rollback_keeps_the_key_of_an_equivalent_revision() {
    let mut snapshot = running(with_size(9), Replicas(2).partition(1), "On");
    snapshot.revisions.push(revision(&with_size(3), "old", 0));
    snapshot.lws = Arc::new(with_size(3));
    let written = reconcile(&snapshot).body("StatefulSet");
    assert_eq!(written["metadata"]["labels"][label::REVISION], "old");
}

fn with_policy() -> Lws {
    demo_with(json!({"spec": {"disruptionPolicy": {"maxUnavailable": 1}}}))
}

#[test]
fn disruption_policy_changes_neither_the_revision_nor_the_leader_template() {
    let [plain, protected] = [demo().build(), with_policy()].map(|lws| {
        let mut snapshot = two_ready_groups(demo().build());
        snapshot.lws = Arc::new(lws);
        reconcile(&snapshot).body("StatefulSet")
    });
    assert_eq!(plain, protected);
}

#[test]
fn undo_restores_the_revision_and_keeps_other_fields() {
    let object = |patch: &Value| demo().patch(patch.clone()).json();
    let variants = [
        json!({"metadata": {"annotations": null}}),
        json!({"metadata": {"annotations": {EXCLUSIVE_TOPOLOGY: "rack", CHANGE_CAUSE: "racks"}}}),
        json!({"spec": {"placementPolicy": {"type": "ExclusiveTopology", "topology": "zone"}}}),
        json!({"spec": {"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}}),
        json!({"spec": {"leaderWorkerTemplate": {"leaderTemplate": null, "size": 2}}}),
    ];
    for from in &variants {
        for to in variants.iter().filter(|to| *to != from) {
            let mut stored = object(from);
            stored["spec"]["replicas"] = json!(7);
            stored["spec"]["leaderWorkerTemplate"]["maxGroupRestarts"] = json!(5);
            let (live, old) = (decode::<Lws>(stored.clone()), decode::<Lws>(object(to)));
            let history = entries(
                &live,
                &[revision(&live, "b", 2), revision(&old, "a", 1)],
                &[],
            );
            assert!(!history[0].is_current && history[1].is_current);

            let patch = undo_patch(&live, &history[0]);
            json_patch::patch(&mut stored, &patch).unwrap();
            let undone = decode::<Lws>(stored.clone());
            assert_eq!(key_of(&undone), key_of(&old), "{from} to {to}");
            assert_eq!(
                undone.meta.annotation(CHANGE_CAUSE),
                old.meta.annotation(CHANGE_CAUSE)
            );
            assert_eq!(
                undone
                    .meta
                    .annotation(lws_api::names::annotation::UNDONE_VERSION),
                &*live.meta.resource_version
            );
            assert_eq!(undone.spec.replicas(), 7);
            assert_eq!(
                undone.spec.leader_worker_template.max_group_restarts,
                Some(5)
            );

            let mut edited = object(from);
            edited["metadata"]["generation"] = json!(2);
            assert!(json_patch::patch(&mut edited, &patch).is_err());
        }
    }
}

#[test]
fn undo_to_restart_policy_none_removes_the_settings_that_it_forbids() {
    let old = demo_with(json!({"spec": {"leaderWorkerTemplate": {"restartPolicy": "None"}}}));
    let settings = json!({"spec": {
        "failurePolicy": {"startupDeadlineSeconds": 60, "nodeLost": {"afterSeconds": 30}},
        "leaderWorkerTemplate": {
            "restartPolicy": "RecreateGroupOnPodRestart",
            "maxGroupRestarts": 5,
            "restartBackoff": {"baseSeconds": 5},
        },
    }});
    let mut stored = demo().patch(settings).json();
    let live = decode::<Lws>(stored.clone());
    let history = entries(&live, &[revision(&old, "a", 1)], &[]);
    let patch = undo_patch(&live, &history[0]);
    json_patch::patch(&mut stored, &patch).unwrap();

    let spec = &stored["spec"];
    assert_eq!(
        spec["failurePolicy"],
        json!({"nodeLost": {"afterSeconds": 30}})
    );
    for field in ["maxGroupRestarts", "restartBackoff"] {
        assert_eq!(spec["leaderWorkerTemplate"][field], Value::Null, "{field}");
    }
    assert_eq!(key_of(&decode::<Lws>(stored)), key_of(&old));
}

#[test]
fn revision_is_pruned_once_no_leader_can_need_it() {
    let mut leaving = converged(two_ready_groups(with_size(3)));
    add_group(&mut leaving, 2, "old", true);
    Arc::make_mut(&mut leaving.leaders[2])
        .meta
        .deletion_timestamp = Some(NOW);
    // The StatefulSet is written, and its status in the response is not current.
    let applying = two_ready_groups(with_size(3));
    for (mut snapshot, expected) in [(leaving, true), (applying, false)] {
        snapshot.revisions.push(revision(&with_size(9), "old", 0));
        let steps = reconcile(&snapshot).status_plan.steps;
        let is_pruned = steps
            .iter()
            .any(|step| step.reason == Reason::RevisionObsolete);
        assert_eq!(is_pruned, expected);
    }
}
