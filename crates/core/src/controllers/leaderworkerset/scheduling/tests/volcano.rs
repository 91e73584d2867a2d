//! A LeaderWorkerSet with Volcano, whose PodGroups are named `<name>-<group index>-<revision>`.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default. A
//! string such as `"OOn"` has one [`GroupLetter`](crate::testing::GroupLetter) per group.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::names::{annotation, label};
use serde_json::{Value, json};

use super::condition;
use crate::controllers::leaderworkerset::context::LwsContext;
use crate::controllers::leaderworkerset::ordinal::rollout::RolloutStep;
use crate::controllers::leaderworkerset::scheduling::assess_gangs;
use crate::controllers::leaderworkerset::tests::fixture::{
    Replicas, change_leader_sts, key_of, leader_sts, reconcile, revision, running,
    two_ready_groups, without_children,
};
use crate::controllers::leaderworkerset::{LwsSnapshot, plan};
use crate::model::{Capabilities, Kind, Lws, ServedKinds};
use crate::plan::Reason;
use crate::testing::{
    NOW, cached_map, controlled_by, default_lws, demo_with, leader, volcano, volcano_group,
};

fn with_scheduling(scheduling: Value) -> Lws {
    demo_with(json!({"spec": {"scheduling": scheduling}}))
}

fn with_volcano(mut snapshot: LwsSnapshot) -> LwsSnapshot {
    snapshot.gangs.capabilities = volcano();
    snapshot
}

fn put_pod_group(snapshot: &mut LwsSnapshot, name: &str, metadata: Value) {
    let group = volcano_group(name)
        .version(80)
        .of_lws("demo")
        .controlled_by("LeaderWorkerSet", "demo", snapshot.lws.meta.uid.as_str())
        .metadata(metadata);
    snapshot
        .gangs
        .volcano_groups
        .insert(name.into(), group.shared());
}

/// Builds 2 running groups with their PodGroups.
fn two_groups() -> LwsSnapshot {
    let mut snapshot = with_volcano(two_ready_groups(with_scheduling(json!({}))));
    let key = key_of(&snapshot.lws);
    for index in 0..2 {
        put_pod_group(&mut snapshot, &format!("demo-{index}-{key}"), json!({}));
    }
    snapshot
}

#[test]
fn pod_groups_are_created_before_the_leaders() {
    let snapshot = with_volcano(without_children(with_scheduling(json!({}))));
    let result = reconcile(&snapshot);
    assert_eq!(
        result.writes(),
        [
            "create ControllerRevision revision_missing",
            "create PodGroup pod_group_missing",
            "create PodGroup pod_group_missing",
            "create+upgrade-managed-fields StatefulSet leader_workload_missing",
            "create Service service_missing"
        ]
    );
    let group = result.body("PodGroup");
    let key = key_of(&snapshot.lws);
    assert_eq!(group["metadata"]["name"], json!(format!("demo-0-{key}")));
    assert_eq!(
        group["metadata"]["labels"],
        json!({label::NAME: "demo", label::GROUP_INDEX: "0", label::REVISION: key})
    );
    assert_eq!(
        group["metadata"]["ownerReferences"][0]["kind"],
        "LeaderWorkerSet"
    );
    assert_eq!(group["spec"]["minMember"], 3);
    assert_eq!(condition(&result)[1], "SchedulingPrerequisitesCreated");
    // These annotations are specific to the native provider.
    let annotations = result.leader_annotations();
    assert_eq!(annotations.get(annotation::WORKLOAD_NAME), None);
    assert_eq!(annotations.get(annotation::WORKLOAD_AWARE_SCHEDULING), None);
}

#[test]
fn leader_owned_pod_groups_are_left_to_the_group_controller() {
    let hash = json!({"spec": {"groupIdentity": "Hash", "scheduling": {}}});
    for lws in [default_lws(), demo_with(hash)] {
        let writes = reconcile(&with_volcano(without_children(lws))).writes();
        assert!(writes.iter().all(|write| !write.contains("PodGroup")));
        assert!(writes.iter().any(|write| write.contains("leader_workload")));
    }
}

#[test]
fn pod_groups_below_the_partition_keep_their_revision() {
    let lws = with_scheduling(json!({}));
    let mut snapshot = with_volcano(running(lws, Replicas(3).partition(0), "oN"));
    let current = key_of(&snapshot.lws);
    snapshot.revisions = [("first", 1), ("second", 2), (current.as_str(), 3)]
        .map(|(key, number)| revision(&snapshot.lws, key, number))
        .into();
    let assert_revisions = |snapshot: &LwsSnapshot, partition, expected: [&str; 3]| {
        let context = LwsContext::new(snapshot).unwrap();
        let rollout = RolloutStep {
            partition,
            replicas: 3,
            baseline: None,
            on_delete: false,
        };
        let steps = assess_gangs(&context, Some(rollout), NOW)
            .unwrap()
            .plan
            .steps;
        for (index, key) in expected.iter().enumerate() {
            let name = &*steps[index].intent.target().key.name;
            assert_eq!(name, format!("demo-{index}-{key}"), "partition {partition}");
        }
    };
    assert_revisions(&snapshot, 0, [&current, &current, &current]);
    assert_revisions(&snapshot, 2, ["old", &current, &current]);
    assert_revisions(&snapshot, 3, ["old", &current, "second"]);
    // The rollout of `second` never completed, so the StatefulSet still creates `old` leaders.
    let mut interrupted = snapshot.clone();
    change_leader_sts(&mut interrupted, |sts| {
        sts.status.current_revision = "a".into()
    });
    Arc::make_mut(&mut interrupted.leaders[0]).meta.labels = cached_map(json!({
        label::GROUP_INDEX: "0", label::REVISION: "old", label::CONTROLLER_REVISION_HASH: "a",
    }));
    assert_revisions(&interrupted, 3, ["old", &current, "old"]);
    let mut rolled_out = snapshot.clone();
    rolled_out.leaders.remove(0);
    assert_revisions(&rolled_out, 3, [&current, &current, &current]);
    snapshot.revisions = vec![revision(&snapshot.lws, &current, 3)];
    assert_revisions(&snapshot, 3, ["old", &current, &current]);
}

#[test]
fn pod_group_uses_the_size_of_its_revision() {
    let old = demo_with(json!({"spec": {"scheduling": {}, "leaderWorkerTemplate": {"size": 2}}}));
    let lws = with_scheduling(json!({}));
    let mut snapshot = with_volcano(running(lws, Replicas(2).partition(0), "oo"));
    snapshot.leader_sts = Some(Arc::new(leader_sts(&old, "old", Replicas(2).partition(0))));
    snapshot.revisions = vec![revision(&old, "old", 1)];
    let group = reconcile(&snapshot).body("PodGroup");
    assert_eq!(group["metadata"]["name"], "demo-0-old");
    assert_eq!(group["spec"]["minMember"], 2);
}

#[test]
fn leftover_or_foreign_pod_group_blocks_the_leaders() {
    let key = key_of(&two_groups().lws);
    let name = format!("demo-1-{key}");
    let terminating = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
    let foreign = format!("PodGroup {name} exists and is not controlled by LeaderWorkerSet demo");
    for (patch, reason, message, events) in [
        (
            controlled_by("LeaderWorkerSet", "demo", "predecessor"),
            "PodGroupCreateFailed",
            format!("PodGroup {name} belongs to a previous LeaderWorkerSet demo"),
            0,
        ),
        (
            terminating,
            "PodGroupCleanupBlocked",
            format!("PodGroup {name} is being deleted"),
            0,
        ),
        (
            controlled_by("Pod", "demo-1", "demo-1-pod"),
            "PodGroupCreateFailed",
            foreign.clone(),
            1,
        ),
        (
            json!({"ownerReferences": null}),
            "PodGroupCreateFailed",
            foreign,
            1,
        ),
    ] {
        let mut snapshot = two_groups();
        put_pod_group(&mut snapshot, &name, patch);
        let result = reconcile(&snapshot);
        assert!(result.writes_to("StatefulSet").is_empty(), "{message}");
        assert_eq!(condition(&result), ["False", reason, message.as_str()]);
        let emitted = result.plan.plan.events.iter();
        let regarding: Vec<_> = emitted
            .filter(|event| event.reason == "UnexpectedPodGroupOwner")
            .map(|event| &*event.regarding.target.key.name)
            .collect();
        assert_eq!(regarding, vec!["demo-1"; events], "{message}");
    }
}

#[test]
fn unsupported_settings_or_missing_crd_block_the_leaders() {
    let unserved = Capabilities {
        served: ServedKinds::default(),
        ..volcano()
    };
    for (scheduling, capabilities, reason) in [
        (json!({}), unserved, "APINotAvailable"),
        (
            json!({"schedulingPolicy": {"gang": {}}}),
            volcano(),
            "UnsupportedProviderCapability",
        ),
        (
            json!({"schedulingPolicy": {"gang": {}}, "replica": {}}),
            volcano(),
            "InvalidSchedulingConfiguration",
        ),
    ] {
        let mut snapshot = without_children(with_scheduling(scheduling));
        snapshot.gangs.capabilities = capabilities;
        let result = reconcile(&snapshot);
        assert_eq!(
            result.writes(),
            ["create ControllerRevision revision_missing"]
        );
        assert_eq!(condition(&result)[1], reason);
    }
}

#[test]
fn obsolete_pod_group_is_deleted_once_unreferenced() {
    let mut snapshot = two_groups();
    let deletes = |snapshot: &LwsSnapshot, now: Timestamp| {
        let steps = plan(snapshot, now).plan.steps;
        let deleted = steps.iter().filter(|step| {
            step.reason.as_str() == "pod_group_obsolete"
                && step.intent.target().kind == Kind::VolcanoPodGroup
        });
        deleted.count()
    };
    assert!(plan(&snapshot, NOW).unneeded.is_empty());
    put_pod_group(&mut snapshot, "demo-0-old", json!({}));
    assert_eq!(plan(&snapshot, NOW).unneeded, ["demo-0-old-uid".into()]);
    assert_eq!(deletes(&snapshot, NOW), 0);
    snapshot.gangs.unused_since.insert("demo-0-old".into(), NOW);
    let later = NOW + SignedDuration::from_secs(30);
    assert_eq!(deletes(&snapshot, later), 1);
    snapshot.gangs.referenced.insert("demo-0-old".into());
    assert_eq!(deletes(&snapshot, later), 0);
}

#[test]
fn superseded_pod_group_is_deleted_without_a_grace_period() {
    type Edit = fn(&mut LwsSnapshot);
    let cases: [(&str, u32, Edit, bool); 8] = [
        ("the leader is updated", 0, |_| {}, true),
        ("the index is scaled away", 2, |_| {}, true),
        (
            "the StatefulSet is not scaled down yet",
            2,
            |snapshot| change_leader_sts(snapshot, |sts| sts.replicas = 3),
            false,
        ),
        (
            "the leader is not recreated yet",
            1,
            |snapshot| {
                snapshot.leaders.truncate(1);
                change_leader_sts(snapshot, |sts| sts.status.replicas = 1);
            },
            false,
        ),
        (
            "the leader has a third revision",
            0,
            |snapshot| {
                snapshot.leaders[0] = leader("demo", 0).in_group(0).revision("other").shared();
            },
            false,
        ),
        (
            "a pod is still terminating",
            0,
            |snapshot| {
                snapshot.gangs.referenced.insert("old".into());
            },
            false,
        ),
        (
            "a leader is missing from the cache",
            0,
            |snapshot| change_leader_sts(snapshot, |sts| sts.status.replicas = 3),
            false,
        ),
        (
            "it has another owner",
            0,
            |snapshot| {
                let mut metadata = controlled_by("LeaderWorkerSet", "demo", "predecessor");
                metadata["labels"] = json!({label::GROUP_INDEX: "0"});
                put_pod_group(snapshot, "old", metadata);
            },
            false,
        ),
    ];
    for (case, index, edit, is_deleted) in cases {
        let mut snapshot = two_groups();
        let labels = json!({"labels": {label::GROUP_INDEX: index.to_string()}});
        put_pod_group(&mut snapshot, "old", labels);
        edit(&mut snapshot);
        let steps = plan(&snapshot, NOW).plan.steps;
        let position = |reason| steps.iter().position(|step| step.reason == reason);
        let deletion = position(Reason::PodGroupObsolete);
        assert_eq!(deletion.is_some(), is_deleted, "{case}");
        if let Some(deletion) = deletion {
            let check = position(Reason::OwnerCheck);
            assert!(check.is_some_and(|check| check < deletion), "{case}");
        }
    }
}

#[test]
fn hash_leader_stays_gated_until_it_owns_its_pod_group() {
    let lws = with_scheduling(json!({}));
    let leader = |group: &str| {
        leader("demo", "x")
            .uid("leader")
            .revision("r")
            .annotation(annotation::VOLCANO_GROUP_NAME, group)
            .hash_identity()
            .gated()
            .build()
    };
    let owned_by = |uid: &str| controlled_by("Pod", "demo-x", uid);
    let mut snapshot = with_volcano(without_children(lws));
    let can_ungate = |snapshot: &LwsSnapshot, group: &str| {
        snapshot.gangs.has_pod_groups(&leader(group), &snapshot.lws)
    };
    assert!(!can_ungate(&snapshot, "demo-x-r"));
    put_pod_group(&mut snapshot, "demo-x-r", owned_by("predecessor"));
    assert!(!can_ungate(&snapshot, "demo-x-r"));
    put_pod_group(&mut snapshot, "demo-x-r", owned_by("leader"));
    assert!(can_ungate(&snapshot, "demo-x-r"));
    let without_scheduling = with_volcano(without_children(default_lws()));
    assert!(!can_ungate(&without_scheduling, "demo-x-r"));
    for other_group in ["", "podgroup-1"] {
        assert!(can_ungate(&without_scheduling, other_group));
        assert!(!can_ungate(&snapshot, other_group));
    }
}

#[test]
fn pod_groups_of_a_huge_lws_are_created_in_batches() {
    // PodGroups are created up to 16 ahead of the existing leaders, at most 100 per reconcile.
    for (leaders, batches) in [(0, vec![16, 0]), (150, vec![100, 66, 0])] {
        let lws = demo_with(json!({"spec": {"replicas": 1_000_000, "scheduling": {}}}));
        let mut snapshot = with_volcano(running(
            lws,
            Replicas(1_000_000).partition(0),
            &"N".repeat(leaders),
        ));
        let far_ahead = format!("demo-5000-{}", key_of(&snapshot.lws));
        put_pod_group(
            &mut snapshot,
            &far_ahead,
            json!({"labels": {label::GROUP_INDEX: "5000"}}),
        );
        for expected in batches {
            let planned = plan(&snapshot, NOW);
            assert!(planned.unneeded.is_empty());
            let errors = &planned.plan.errors;
            assert!(errors.iter().all(|error| error.message.len() < 4096));
            let targets = planned.plan.steps.iter().map(|step| step.intent.target());
            let created: Vec<_> = targets
                .filter(|target| target.kind == Kind::VolcanoPodGroup)
                .collect();
            assert_eq!(created.len(), expected, "{leaders} leaders");
            for target in created {
                put_pod_group(&mut snapshot, &target.key.name, json!({}));
            }
        }
    }
}
