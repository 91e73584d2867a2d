//! A LeaderWorkerSet with Kubernetes-native gang scheduling (Workload and PodGroup).
//!
//! The fixture is [`demo_with`]: LeaderWorkerSet `ns/demo`, with 2 groups of 3 pods by default.

mod volcano;

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use lws_api::names::{annotation, label};
use lws_cache::Cache;
use lws_fixtures::{
    Builder, CacheExt, NOW, cached_map, default_lws, demo_with, leader, merged, native, pod,
    rejecting, volcano_group,
};
use lws_gangs::native::resources::{pod_group, workload};
use lws_gangs::native::templates;
use lws_gangs::{GangSnapshot, PodGroupScope, pod_group_name, workload_name};
use lws_model::{Capabilities, Kind, Lws, PodGroup, ServedKinds};
use lws_plan::{Intent, Reason};
use serde_json::{Value, json};

use crate::snapshot::LwsOrphans;
use crate::tests::fixture::{
    Reconciled, change_leader_sts, reconcile, reconcile_with, two_ready_groups, without_children,
};
use crate::{LwsSnapshot, plan};

/// The `spec.scheduling` that makes all pods of the LeaderWorkerSet one gang.
const LWS_GANG: &str = r#"{"schedulingPolicy": {"gang": {}}}"#;

fn with_scheduling(scheduling: &str) -> Value {
    json!({"spec": {"scheduling": serde_json::from_str::<Value>(scheduling).unwrap()}})
}

/// Builds a new LeaderWorkerSet with this `spec.scheduling` and the native provider.
fn new_lws(scheduling: &str) -> LwsSnapshot {
    let mut snapshot = without_children(demo_with(with_scheduling(scheduling)));
    snapshot.gangs.capabilities = native();
    snapshot
}

fn templates(lws: &Lws) -> Vec<lws_gangs::DesiredTemplate> {
    let scheduling = lws.spec.scheduling.as_ref().unwrap();
    templates::templates(&lws.spec, scheduling, templates::sizes(&lws.spec, &[], 0))
        .unwrap()
        .1
}

fn add_workload(snapshot: &mut LwsSnapshot, patch: Value) {
    let lws = &snapshot.lws;
    let key = lws.key().sibling(&workload_name(lws));
    let stored = Builder::from_json(workload(lws, &key, &templates(lws))).uid("workload-uid");
    snapshot.gangs.workloads.push(stored.patch(patch).shared());
}

fn add_pod_group(snapshot: &mut LwsSnapshot, name: &str, patch: Value) {
    let lws = snapshot.lws.clone();
    let stored = snapshot.gangs.workloads[0].clone();
    let template = templates(&lws).remove(0);
    let object = pod_group(&lws_gangs::DesiredPodGroup {
        lws: &lws,
        name: name.to_owned(),
        labels: vec![(label::NAME, "demo".to_owned())],
        workload: Some(&stored.meta),
        workload_ref: (stored.key().name.to_string(), template.name.to_owned()),
        settings: template.settings,
    });
    let group: PodGroup = Builder::from_json(object)
        .uid(&format!("{name}-uid"))
        .version(80)
        .patch(patch)
        .build();
    let name = group.key().name.clone();
    snapshot.gangs.pod_groups.insert(name, Arc::new(group));
}

/// Makes every leader reference the PodGroup `<pod>-group`.
fn assign_pod_groups(snapshot: &mut LwsSnapshot) {
    for leader in &mut snapshot.leaders {
        let pod = Arc::make_mut(leader);
        pod.meta.annotations = cached_map(json!({
            annotation::WORKLOAD_AWARE_SCHEDULING: "replica",
            annotation::SIZE: "3",
            annotation::WORKLOAD_NAME: workload_name(&snapshot.lws),
        }));
        pod.scheduling_group = format!("{}-group", pod.key().name).into();
    }
}

/// Builds 2 running groups with their Workload and replica-level PodGroups.
fn two_groups() -> LwsSnapshot {
    let mut snapshot = two_ready_groups(demo_with(with_scheduling("{}")));
    snapshot.gangs.capabilities = native();
    add_workload(&mut snapshot, json!({}));
    assign_pod_groups(&mut snapshot);
    for name in ["demo-0-group", "demo-1-group"] {
        add_pod_group(&mut snapshot, name, json!({}));
        snapshot.gangs.referenced.insert(name.into());
    }
    snapshot
}

/// Returns the status, reason and message of the scheduling condition.
fn condition(result: &Reconciled) -> [String; 3] {
    let mut conditions = result.conditions().into_iter();
    let found = conditions.find(|c| c.type_ == "WorkloadSchedulingCreated");
    found.map_or_else(Default::default, |c| [c.status, c.reason, c.message])
}

fn reason(result: &Reconciled) -> String {
    condition(result)[1].clone()
}

#[test]
fn workload_is_created_before_the_leaders() {
    let result = reconcile(&new_lws("{}"));
    assert_eq!(
        result.writes(),
        [
            "create ControllerRevision revision_missing",
            "create Workload workload_missing",
            "create+upgrade-managed-fields StatefulSet leader_workload_missing",
            "create Service service_missing"
        ]
    );
    assert_eq!(
        condition(&result),
        [
            "True",
            "SchedulingPrerequisitesCreated",
            "Scheduling prerequisites created"
        ]
    );
    assert_eq!(result.plan.plan.errors, []);
}

#[test]
fn leader_template_is_annotated_with_level_and_workload() {
    let result = reconcile(&new_lws("{}"));
    let annotations = result.leader_annotations();
    assert_eq!(
        annotations[annotation::WORKLOAD_AWARE_SCHEDULING],
        "replica"
    );
    let name = workload_name(&new_lws("{}").lws);
    assert_eq!(annotations[annotation::WORKLOAD_NAME], json!(name));
    let without = reconcile(&without_children(default_lws()));
    let annotations = without.leader_annotations();
    assert_eq!(annotations.get(annotation::WORKLOAD_NAME), None);
    assert_eq!(condition(&without), [""; 3]);
}

#[test]
fn lws_level_pod_group_is_created_before_the_leaders() {
    let mut snapshot = new_lws(LWS_GANG);
    let first = reconcile(&snapshot);
    assert_eq!(
        first.writes(),
        [
            "create ControllerRevision revision_missing",
            "create Workload workload_missing"
        ]
    );
    assert_eq!(
        condition(&first),
        [""; 3],
        "the condition is unset until the PodGroup is created"
    );
    add_workload(&mut snapshot, json!({}));
    let second = reconcile(&snapshot);
    assert_eq!(
        second.writes()[1..3],
        [
            "create PodGroup pod_group_missing",
            "create+upgrade-managed-fields StatefulSet leader_workload_missing"
        ]
    );
    let group = second.body("PodGroup");
    let name = workload_name(&snapshot.lws);
    assert_eq!(
        group["metadata"]["name"],
        json!(pod_group_name(&name, PodGroupScope::Lws, "", ""))
    );
    assert_eq!(
        group["spec"]["schedulingPolicy"],
        json!({"gang": {"minCount": 6}})
    );
    assert_eq!(
        group["metadata"]["labels"],
        json!({label::NAME: "demo", label::SCHEDULING_LEVEL: "lws"})
    );
    assert_eq!(reason(&second), "SchedulingPrerequisitesCreated");
}

#[test]
fn scale_up_raises_min_count_before_adding_leaders() {
    let mut snapshot = new_lws(LWS_GANG);
    add_workload(&mut snapshot, json!({}));
    let name = pod_group_name(&workload_name(&snapshot.lws), PodGroupScope::Lws, "", "");
    add_pod_group(&mut snapshot, &name, json!({}));
    Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(4);
    let scaled = reconcile(&snapshot);
    assert_eq!(
        scaled.writes()[1..4],
        [
            "patch Workload workload_differs",
            "patch PodGroup pod_group_differs",
            "create+upgrade-managed-fields StatefulSet leader_workload_missing"
        ]
    );
    assert_eq!(
        scaled.body("PodGroup")["spec"],
        json!({"schedulingPolicy": {"gang": {"minCount": 12}}})
    );
}

#[test]
fn up_to_date_objects_cause_no_writes() {
    let result = reconcile(&two_groups());
    assert!(result.writes_to("Workload").is_empty());
    assert!(result.writes_to("PodGroup").is_empty());
}

#[test]
fn scheduling_errors_block_the_leaders() {
    let served = |workload, pod_group| Capabilities {
        served: ServedKinds {
            workload,
            pod_group,
        },
        ..native()
    };
    let mut several = new_lws("{}");
    add_workload(&mut several, json!({}));
    add_workload(&mut several, json!({"metadata": {"name": "second"}}));
    let mut drifted = new_lws("{}");
    add_workload(
        &mut drifted,
        json!({"spec": {"podGroupTemplates": [{"name": "replica", "schedulingPolicy": {"basic": {}}}]}}),
    );
    let two_levels = r#"{"schedulingPolicy": {"gang": {}}, "replica": {}}"#;
    let with = |capabilities| {
        let mut snapshot = new_lws("{}");
        snapshot.gangs.capabilities = capabilities;
        snapshot
    };
    let mut dropped = two_groups();
    Arc::make_mut(&mut dropped.leaders[0]).scheduling_group = "".into();
    for (name, snapshot, expected) in [
        (
            "no provider",
            with(Capabilities::default()),
            "UnsupportedProviderCapability",
        ),
        ("no Workload", with(served(false, true)), "APINotAvailable"),
        ("no PodGroup", with(served(true, false)), "APINotAvailable"),
        ("schedulingGroup dropped", dropped, "APINotAvailable"),
        (
            "two levels",
            new_lws(two_levels),
            "InvalidSchedulingConfiguration",
        ),
        ("two Workloads", several, "InvalidSchedulingConfiguration"),
        ("drift", drifted, "InvalidSchedulingConfiguration"),
    ] {
        let result = reconcile(&snapshot);
        assert!(result.writes_to("StatefulSet").is_empty(), "{name}");
        let [status, reason, message] = condition(&result);
        assert_eq!([status, reason], ["False", expected], "{name}");
        assert_eq!(result.plan.plan.errors[0].message, message, "{name}");
        let events = result.status_plan.steps[0].on_success.iter();
        let events: Vec<_> = events.filter(|event| event.reason == expected).collect();
        assert_eq!(events.len(), 1, "{name}");
    }
}

#[test]
fn failed_write_blocks_the_leaders_and_is_reported() {
    let failed = reconcile_with(&new_lws("{}"), rejecting("Workload"));
    assert_eq!(
        condition(&failed),
        ["False", "WorkloadCreateFailed", "denied"]
    );
    assert_eq!(
        failed.outcome.written.len(),
        1,
        "the revision and nothing else"
    );
}

#[test]
fn errors_of_single_groups_are_reported_without_blocking() {
    let mut snapshot = two_groups();
    let terminating = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    add_pod_group(&mut snapshot, "demo-0-group", terminating);
    let foreign = json!({"metadata": {"ownerReferences": []}});
    add_pod_group(&mut snapshot, "demo-1-group", foreign);
    snapshot.applied = None;
    let result = reconcile(&snapshot);
    assert_eq!(
        condition(&result),
        [
            "False",
            "PodGroupCleanupBlocked",
            "PodGroup demo-0-group is being deleted; PodGroup demo-1-group exists and is not controlled by LeaderWorkerSet demo"
        ]
    );
    assert!(!result.writes_to("StatefulSet").is_empty());
    let mut missing = two_groups();
    missing.gangs.pod_groups.clear();
    assert_eq!(
        reason(&reconcile(&missing)),
        "SchedulingPrerequisitesCreated"
    );
}

/// Returns the number of PodGroup deletions and the requeue delay in seconds.
fn plan_cleanup(snapshot: &LwsSnapshot, now: Timestamp) -> (usize, Option<u64>) {
    let planned = plan(snapshot, now);
    let deletes = planned.plan.steps.iter().filter(|step| {
        let has_preconditions = matches!(
            &step.intent,
            Intent::Delete { precondition, .. }
                if precondition.uid.as_str() == "old-uid" && precondition.resource_version.as_deref() == Some("80")
        );
        step.intent.target().kind.name() == "PodGroup" && has_preconditions
    });
    (
        deletes.count(),
        planned.plan.requeue_after.map(|wait| wait.as_secs()),
    )
}

#[test]
fn unused_pod_group_is_deleted_after_the_grace_period() {
    let mut snapshot = two_groups();
    add_pod_group(&mut snapshot, "old", json!({}));
    assert_eq!(plan_cleanup(&snapshot, NOW), (0, Some(30)));
    let unneeded = plan(&snapshot, NOW).unneeded;
    assert_eq!(unneeded, ["old-uid".into()]);
    snapshot.gangs.unused_since.insert("old".into(), NOW);
    let later = |seconds| NOW + SignedDuration::from_secs(seconds);
    assert_eq!(plan_cleanup(&snapshot, later(29)), (0, Some(1)));
    assert_eq!(plan_cleanup(&snapshot, later(30)), (1, None));
    for patch in [
        json!({"metadata": {"ownerReferences": []}}),
        json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}),
    ] {
        add_pod_group(&mut snapshot, "old", patch);
        assert_eq!(
            plan_cleanup(&snapshot, later(60)),
            (0, None),
            "foreign or terminating"
        );
    }
    add_pod_group(&mut snapshot, "old", json!({}));
    snapshot.gangs.referenced.insert("old".into());
    assert_eq!(
        plan_cleanup(&snapshot, later(60)),
        (0, None),
        "referenced by a pod"
    );
}

#[test]
fn pod_group_with_claims_is_deleted_once_its_leader_is_replaced() {
    let claims = json!([{"name": "gpus", "resourceClaimTemplateName": "gpus"}]);
    for (claims, index, leader_delay, deletions) in [
        (&claims, "0", 1, 1),
        (&claims, "0", 0, 0),
        (&claims, "2", 1, 0),
        (&json!([]), "0", 1, 0),
    ] {
        let mut snapshot = two_groups();
        let metadata =
            json!({"creationTimestamp": NOW.to_string(), "labels": {label::GROUP_INDEX: index}});
        let patch = json!({"metadata": metadata, "spec": {"resourceClaims": claims}});
        add_pod_group(&mut snapshot, "old", patch);
        Arc::make_mut(&mut snapshot.leaders[0])
            .meta
            .creation_timestamp = Some(NOW + SignedDuration::from_secs(leader_delay));
        let (actual, _) = plan_cleanup(&snapshot, NOW);
        assert_eq!(actual, deletions, "{claims} {index} {leader_delay}");
    }
}

#[test]
fn lws_level_pod_group_is_kept_while_pods_exist() {
    let mut snapshot = new_lws(LWS_GANG);
    add_workload(&mut snapshot, json!({}));
    let name = pod_group_name(&workload_name(&snapshot.lws), PodGroupScope::Lws, "", "");
    add_pod_group(&mut snapshot, &name, json!({}));
    assert!(plan(&snapshot, NOW).unneeded.is_empty());
    Arc::make_mut(&mut snapshot.lws).spec.replicas = Some(0);
    assert_eq!(plan(&snapshot, NOW).unneeded.len(), 1);
    snapshot.gangs.referenced.insert(name.as_str().into());
    assert!(plan(&snapshot, NOW).unneeded.is_empty());
}

#[test]
fn terminating_lws_gets_no_scheduling_objects() {
    let mut snapshot = new_lws("{}");
    Arc::make_mut(&mut snapshot.lws).meta.deletion_timestamp = Some(NOW);
    assert!(reconcile(&snapshot).writes().is_empty());
}

/// Builds a new LeaderWorkerSet that uses a template of a parent Workload.
fn with_parent_workload(scheduling: &str) -> LwsSnapshot {
    let mut patch = with_scheduling(scheduling);
    let annotations = json!({"annotations": {annotation::GROUP_TEMPLATE_NAME: "decode"}});
    json_patch::merge(&mut patch, &json!({"metadata": annotations}));
    let mut snapshot = without_children(demo_with(patch));
    snapshot.gangs.capabilities = native();
    let template = json!({"name": "decode", "schedulingPolicy": {"gang": {"minCount": 7}}});
    let parent = lws_fixtures::workload("train")
        .uid("train")
        .spec(json!({"podGroupTemplates": [template]}));
    snapshot.gangs.parent = Some(Ok(parent.shared()));
    snapshot
}

#[test]
fn lws_with_a_parent_workload_creates_only_pod_groups() {
    let replica = reconcile(&with_parent_workload("{}"));
    assert_eq!(
        replica.writes()[1],
        "create+upgrade-managed-fields StatefulSet leader_workload_missing"
    );
    let annotations = replica.leader_annotations();
    let name = workload_name(&with_parent_workload("{}").lws);
    assert_eq!(annotations[annotation::WORKLOAD_NAME], json!(name));
    assert_eq!(reason(&replica), "SchedulingPrerequisitesCreated");

    let lws_level = reconcile(&with_parent_workload(LWS_GANG));
    assert_eq!(
        lws_level.writes()[1..3],
        [
            "create PodGroup pod_group_missing",
            "create+upgrade-managed-fields StatefulSet leader_workload_missing"
        ]
    );
    let group = lws_level.body("PodGroup");
    assert_eq!(group["metadata"]["name"], json!(format!("{name}-lws")));
    assert_eq!(
        group["spec"],
        json!({
            "workloadRef": {"workloadName": "train", "templateName": "decode"},
            "schedulingPolicy": {"gang": {"minCount": 7}},
        })
    );
    let owners = group["metadata"]["ownerReferences"].as_array().unwrap();
    assert_eq!(
        (owners.len(), &owners[0]["kind"]),
        (1, &json!("LeaderWorkerSet"))
    );
}

#[test]
fn missing_parent_workload_or_unsupported_scheduling_level_blocks_the_leaders() {
    let mut unknown = with_parent_workload("{}");
    let error =
        lws_gangs::SchedulingError::new(lws_gangs::SchedulingReason::ParentNotReady, "no Workload");
    unknown.gangs.parent = Some(Err(error));
    let per_role = with_parent_workload(r#"{"replica": {"leader": {}}}"#);
    for (snapshot, expected) in [
        (unknown, "ParentWorkloadNotReady"),
        (per_role, "InvalidSchedulingConfiguration"),
    ] {
        let result = reconcile(&snapshot);
        assert_eq!(
            result.writes(),
            ["create ControllerRevision revision_missing"]
        );
        assert_eq!(reason(&result), expected);
    }
}

#[test]
fn workload_name_is_inherited_only_from_a_restored_leader_that_is_not_terminating() {
    let earlier = workload_name(&demo_with(json!({"metadata": {"uid": "earlier-uid"}})));
    for (name, worker_index, deleted, is_inherited) in [
        ("demo-0", "0", None, true),
        ("demo-0", "0", Some(NOW), false),
        ("demo-0-1", "1", None, false),
    ] {
        let labels = json!({label::NAME: "demo", label::WORKER_INDEX: worker_index});
        let mut pod = pod(name).labels(labels).size(3).ready().build();
        pod.meta.annotations = cached_map(json!({annotation::WORKLOAD_NAME: earlier}));
        pod.meta.deletion_timestamp = deleted;
        let (mut snapshot, mut cache) = (new_lws("{}"), Cache::default());
        cache.put(pod);
        snapshot.orphans = LwsOrphans::observe(snapshot.lws.key(), &cache);
        let created = reconcile(&snapshot).body("Workload");
        assert_eq!(
            created["metadata"]["name"] == earlier,
            is_inherited,
            "{name} {deleted:?}"
        );
    }
}

#[test]
fn pod_group_is_kept_while_its_leader_may_be_missing_from_the_cache() {
    // The unused PodGroup belongs to group 1, whose worker StatefulSet has this owner.
    for (reported_leaders, owner_kind, owner_uid, deletions) in [
        (2, "Pod", "demo-1-pod", 1),
        (1, "Pod", "demo-1-pod", 1),
        (3, "Pod", "demo-1-pod", 0),
        (2, "Pod", "uncached", 0),
        (2, "Job", "uncached", 1),
    ] {
        let mut snapshot = two_groups();
        add_pod_group(
            &mut snapshot,
            "old",
            json!({"metadata": {"labels": {label::GROUP_INDEX: "1"}}}),
        );
        snapshot.gangs.unused_since.insert("old".into(), NOW);
        change_leader_sts(&mut snapshot, |sts| sts.status.replicas = reported_leaders);
        let workers = Arc::make_mut(snapshot.stateful_sets.get_mut("demo-1").unwrap());
        let owner = workers.meta.controller_ref.as_mut().unwrap();
        (owner.kind, owner.uid) = (owner_kind.into(), owner_uid.into());
        assert_eq!(
            plan_cleanup(&snapshot, NOW + SignedDuration::from_secs(60)).0,
            deletions,
            "{reported_leaders} {owner_kind} {owner_uid}"
        );
    }
}

#[test]
fn orphaned_workload_is_deleted_only_if_it_duplicates_the_workload_of_this_lws() {
    let lws = demo_with(with_scheduling("{}"));
    let dependent = json!([{"apiVersion": "v1", "kind": "Job", "name": "j", "uid": "j"}]);
    for (has_workload, patch, expected) in [
        (true, json!({}), vec![Reason::OrphanObsolete]),
        (false, json!({}), vec![]),
        (
            true,
            json!({"metadata": {"ownerReferences": dependent}}),
            vec![],
        ),
        (true, json!({"metadata": {"name": "other"}}), vec![]),
        (
            true,
            json!({"spec": {"controllerRef": {"name": "other"}}}),
            vec![],
        ),
    ] {
        let built = |name: &str| workload(&lws, &lws.key().sibling(name), &templates(&lws));
        let orphan = merged(
            built("demo-old"),
            json!({"metadata": {"ownerReferences": null}}),
        );
        let mut objects = vec![merged(orphan, patch.clone())];
        if has_workload {
            objects.push(built("demo-new"));
        }
        let mut cache = Cache::default();
        for object in objects {
            lws_fixtures::put_json(&mut cache, Kind::Workload, object);
        }
        let steps = GangSnapshot::observe(&lws, &cache).resolve_orphans(&lws, &Default::default());
        let reasons: Vec<_> = steps.iter().map(|step| step.reason).collect();
        assert_eq!(reasons, expected, "{has_workload} {patch}");
    }
}

#[test]
fn orphaned_volcano_pod_group_of_a_replaced_leader_is_deleted() {
    for identity in ["Ordinal", "Hash"] {
        let lws = demo_with(merged(
            with_scheduling("{}"),
            json!({"spec": {"groupIdentity": identity}}),
        ));
        let mut cache = Cache::default();
        cache.put(
            volcano_group("demo-0-old")
                .of_lws("demo")
                .in_group(0)
                .revision("old"),
        );
        let leader = leader("demo", 0).revision("new").size(3).ready().build();
        let steps =
            GangSnapshot::observe(&lws, &cache).resolve_orphans(&lws, &[("0", &leader)].into());
        assert_eq!(steps[0].reason, Reason::OrphanObsolete, "{identity}");
    }
}
