//! A LeaderWorkerSet with Volcano, whose PodGroups are named `<name>-<group index>-<revision>`.
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default.

use std::sync::Arc;

use lws_api::names::{annotation, label};
use lws_fixtures::{
    NOW, cached_map, controlled_by, default_lws, demo_with, leader, volcano, volcano_group,
};
use lws_model::{Capabilities, Lws, Pod, ServedKinds};
use lws_plan::Reason;
use serde_json::{Value, json};

use super::condition;
use crate::tests::fixture::{
    change_leader_sts, key_of, reconcile, two_ready_groups, without_children,
};
use crate::{LwsSnapshot, plan};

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
        let name = format!("demo-{index}-{key}");
        put_pod_group(&mut snapshot, &name, json!({}));
        snapshot.gangs.referenced.insert(name.into());
    }
    snapshot
}

#[test]
fn leader_owned_pod_groups_are_left_to_the_group_controller() {
    let hash = json!({"spec": {"groupIdentity": "Hash", "scheduling": {}}});
    for lws in [default_lws(), with_scheduling(json!({})), demo_with(hash)] {
        let writes = reconcile(&with_volcano(without_children(lws))).writes();
        assert!(writes.iter().all(|write| !write.contains("PodGroup")));
        assert!(writes.iter().any(|write| write.contains("leader_workload")));
    }
}

#[test]
fn pod_group_must_belong_to_its_leader_or_to_the_set() {
    let snapshot = two_groups();
    let name = format!("demo-1-{}", key_of(&snapshot.lws));
    let mut leader = Pod::clone(&snapshot.leaders[1]);
    leader.meta.annotations = cached_map(json!({annotation::VOLCANO_GROUP_NAME: name}));
    let (created, failed) = ("SchedulingPrerequisitesCreated", "PodGroupCreateFailed");
    let terminating = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
    for (metadata, is_usable, reason) in [
        (json!({}), true, created),
        (
            controlled_by("Pod", "demo-1", leader.meta.uid.as_str()),
            true,
            created,
        ),
        (
            controlled_by("Pod", "demo-1", "predecessor"),
            false,
            created,
        ),
        (
            controlled_by("LeaderWorkerSet", "demo", "predecessor"),
            false,
            created,
        ),
        (terminating, false, "PodGroupCleanupBlocked"),
        (
            controlled_by("LeaderWorkerSet", "other", "other"),
            false,
            failed,
        ),
        (json!({"ownerReferences": null}), false, failed),
    ] {
        let mut snapshot = snapshot.clone();
        snapshot.leaders = vec![Arc::new(leader.clone())];
        put_pod_group(&mut snapshot, &name, metadata.clone());
        let has_pod_group = snapshot.gangs.has_pod_groups(&leader, &snapshot.lws);
        assert_eq!(has_pod_group, is_usable, "{metadata}");
        assert_eq!(condition(&reconcile(&snapshot))[1], reason, "{metadata}");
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
fn unused_pod_group_of_the_set_is_deleted_at_once() {
    type Edit = fn(&mut LwsSnapshot);
    let cases: [(&str, u32, Edit, bool); 5] = [
        ("the leader is updated", 0, |_| {}, true),
        ("the index is scaled away", 2, |_| {}, true),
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
