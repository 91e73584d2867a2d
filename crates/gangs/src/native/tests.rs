//! Workloads and PodGroups at each [level](lws_model::Level). In names, `68d7549f75` is the hash
//! of the UID, `x7k2p` is the random suffix of one leader, and `7c9d4f5b8` or `r` is a revision.

use std::sync::Arc;

use k8s_openapi::api::scheduling::v1beta1 as api;
use lws_api::names::{annotation, label};
use lws_api::scheduling::Scheduling;
use lws_fixtures::{Builder, demo_with, leader};
use lws_model::{Kind, Lws, Pod, PodGroup, PodGroupPolicy, PodGroupSettings, Workload};
use lws_plan::Intent;
use lws_plan::ownership::Ownership;
use serde_json::{Value, json};

use super::desired::group_pod_groups;
use super::drift::{Difference, compare};
use super::names::worker_annotation;
use super::parent::WorkloadSource;
use super::templates::{Sizes, lws_min_count, templates};
use super::{pod_groups, workload};
use crate::native::resources as build;
use crate::*;

fn lws_with(spec: Value) -> Lws {
    demo_with(json!({
        "metadata": {"name": "vllm", "namespace": "ns", "uid": "11111111-2222-3333-4444-555555555555"},
        "spec": spec,
    }))
}

fn scheduling(value: Value) -> Scheduling {
    serde_json::from_value(value).unwrap()
}

/// Builds the templates for 2 groups of 3 pods.
fn templates_for(value: Value) -> Vec<DesiredTemplate> {
    let sizes = Sizes { lws: 6, group: 3 };
    templates(&lws_with(json!({})).spec, &scheduling(value), sizes)
        .unwrap()
        .1
}

/// Adds the fields that the API server sets.
fn stored_workload(object: Value) -> Workload {
    Builder::from_json(object)
        .uid("workload-uid")
        .version(70)
        .build()
}

fn stored_group(object: Value) -> PodGroup {
    Builder::from_json(object)
        .uid("group-uid")
        .version(80)
        .build()
}

/// Builds the leader of group 0 as the webhook would mutate it.
fn mutated_leader(workload: &str, group: &str) -> Pod {
    leader("vllm", 0)
        .revision("7c9d4f5b8")
        .annotation(annotation::WORKLOAD_NAME, workload)
        .in_pod_group(group)
        .ready()
        .build()
}

#[test]
fn workload_name_includes_a_hash_of_the_uid() {
    assert_eq!(workload_name(&lws_with(json!({}))), "vllm-68d7549f75");
    let long = demo_with(json!({"metadata": {"name": "x".repeat(253)}}));
    assert_eq!(workload_name(&long).len(), 253);
}

#[test]
fn pod_group_names_differ_for_set_group_leader_and_workers() {
    for (workload, scope, group, name) in [
        ("w.x7k2p", PodGroupScope::Group, "0", "w.x7k2p-0-r"),
        ("w.x7k2p", PodGroupScope::Leader, "0", "w.x7k2p-0-leader-r"),
        ("w.x7k2p", PodGroupScope::Workers, "0", "w.x7k2p-0-worker-r"),
        ("w", PodGroupScope::Lws, "0", "w-lws"),
    ] {
        assert_eq!(pod_group_name(workload, scope, group, "r"), name);
    }
    let key = "c6da7bccdf722954dd7b0470ffb1e81e301267bc";
    let name = pod_group_name("w", PodGroupScope::Group, key, "r");
    assert_eq!(name, format!("w-{key}-r"));
    assert_eq!(
        pod_group_name(&"x".repeat(253), PodGroupScope::Lws, "", "").len(),
        253
    );
}

#[test]
fn workers_inherit_only_a_well_formed_workload_annotation() {
    let plain = "vllm-68d7549f75";
    for (value, expected) in [
        (plain, plain),
        ("vllm-68d7549f75.x7k2p", "vllm-68d7549f75.x7k2p"),
        ("vllm-68d7549f75.", plain),
        ("vllm-68d7549f75.aaaaa", plain),
        ("vllm-68d7549f75.x7k2p.x7k2p", plain),
        ("other.x7k2p", plain),
        ("", plain),
    ] {
        assert_eq!(
            worker_annotation(&mutated_leader(value, ""), plain),
            expected,
            "{value:?}"
        );
    }
}

#[test]
fn min_count_is_reachable_with_mixed_group_sizes() {
    for (replicas, size, existing, expected) in [
        (2, 3, vec![], 6),
        (2, 3, vec![3], 6),
        (3, 3, vec![3, 3], 9),
        (2, 3, vec![2, 2], 4),
        (2, 3, vec![2], 4),
        (2, 3, vec![3, 2], 5),
        (2, 3, vec![2, 3, 2], 4),
        (3, 3, vec![3, 2], 7),
        (3, 4, vec![4, 2, 3], 9),
        (2, 2, vec![3, 3], 4),
        (2, 2, vec![2, 3], 4),
        (0, 3, vec![3], 1),
        (u32::MAX, u32::MAX, vec![u32::MAX], i32::MAX.unsigned_abs()),
    ] {
        let count = lws_min_count(replicas, size, &existing);
        assert_eq!(count, expected, "{replicas} {size} {existing:?}");
    }
}

#[test]
fn each_level_has_its_templates_and_default_policy() {
    let gang = |min_count| PodGroupPolicy::Gang { min_count };
    for (requested, expected) in [
        (json!({}), vec![("replica", gang(3))]),
        (json!({"replica": {}}), vec![("replica", gang(3))]),
        (
            json!({"replica": {"schedulingPolicy": {"basic": {}}}}),
            vec![("replica", PodGroupPolicy::Basic)],
        ),
        (
            json!({"schedulingConstraints": {"topology": [{"key": "rack"}]}}),
            vec![("lws", PodGroupPolicy::Basic)],
        ),
        (
            json!({"schedulingPolicy": {"gang": {}}}),
            vec![("lws", gang(6))],
        ),
        (
            json!({"replica": {"worker": {"schedulingPolicy": {"gang": {}}}}}),
            vec![("leader", PodGroupPolicy::Basic), ("worker", gang(2))],
        ),
        (
            json!({"replica": {"leader": {"schedulingPolicy": {"gang": {"minCount": 1}}}}}),
            vec![("leader", gang(1)), ("worker", PodGroupPolicy::Basic)],
        ),
    ] {
        let actual: Vec<_> = templates_for(requested.clone())
            .iter()
            .map(|template| (template.name, template.settings.policy))
            .collect();
        assert_eq!(actual, expected, "{requested}");
    }
    let two = scheduling(json!({"schedulingPolicy": {"gang": {}}, "replica": {}}));
    let rejected = templates(&lws_with(json!({})).spec, &two, Sizes::for_group(3));
    assert_eq!(rejected.unwrap_err().reason, SchedulingReason::Invalid);
}

#[test]
fn builds_workload() {
    let high = json!({"spec": {"priorityClassName": "high"}});
    let lws =
        lws_with(json!({"leaderWorkerTemplate": {"leaderTemplate": high, "workerTemplate": high}}));
    let requested = json!({"replica": {
        "schedulingConstraints": {"topology": [{"key": "rack"}]}, "disruptionMode": {"all": {}},
    }});
    let (_, templates) = templates(&lws.spec, &scheduling(requested), Sizes::for_group(3)).unwrap();
    let Ok(Some(step)) = workload::ensure(&lws, &workload::find(&lws, &[]).unwrap(), &templates)
    else {
        panic!("expected a write")
    };
    let Intent::Create { body, .. } = &step.intent else {
        panic!("expected a create")
    };
    assert_eq!(
        **body,
        json!({
            "apiVersion": "scheduling.k8s.io/v1beta1", "kind": "Workload",
            "metadata": {
                "name": "vllm-68d7549f75", "namespace": "ns", "labels": {label::NAME: "vllm"},
                "ownerReferences": [{"apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet", "name": "vllm",
                    "uid": "11111111-2222-3333-4444-555555555555", "controller": true, "blockOwnerDeletion": true}],
            },
            "spec": {
                "controllerRef": {"apiGroup": "leaderworkerset.x-k8s.io", "kind": "LeaderWorkerSet", "name": "vllm"},
                "podGroupTemplates": [{
                    "name": "replica", "schedulingPolicy": {"gang": {"minCount": 3}}, "priorityClassName": "high",
                    "schedulingConstraints": {"topology": [{"key": "rack"}]}, "disruptionMode": {"all": {}},
                }],
            },
        })
    );
}

/// Returns the desired PodGroups of group 0.
fn groups<'a>(
    lws: &'a Lws,
    workload: &'a Workload,
    requested: &Value,
    size: u32,
) -> Vec<DesiredPodGroup<'a>> {
    let pod = mutated_leader("vllm-68d7549f75.x7k2p", "vllm-68d7549f75.x7k2p-0-7c9d4f5b8");
    let source = WorkloadSource::Own(workload);
    group_pod_groups(lws, &scheduling(requested.clone()), source, &pod, size).unwrap()
}

fn workload_for(lws: &Lws, requested: &Value) -> Workload {
    let key = lws.key().sibling(&workload_name(lws));
    stored_workload(build::workload(
        lws,
        &key,
        &templates_for(requested.clone()),
    ))
}

fn created(desired: &DesiredPodGroup<'_>) -> Value {
    let Ok(Some(step)) = pod_groups::ensure(desired, None) else {
        panic!("expected a write")
    };
    let Intent::Create { body, .. } = step.intent else {
        panic!("expected a create")
    };
    (*body).clone()
}

#[test]
fn pod_group_uses_the_size_of_its_own_group() {
    let (lws, requested) = (lws_with(json!({})), json!({}));
    let workload = workload_for(&lws, &requested);
    let desired = groups(&lws, &workload, &requested, 2);
    assert_eq!(
        desired.iter().map(created).collect::<Vec<_>>(),
        [json!({
            "apiVersion": "scheduling.k8s.io/v1beta1", "kind": "PodGroup",
            "metadata": {
                "name": "vllm-68d7549f75.x7k2p-0-7c9d4f5b8", "namespace": "ns",
                "labels": {label::NAME: "vllm", label::SCHEDULING_LEVEL: "replica", label::GROUP_INDEX: "0", label::REVISION: "7c9d4f5b8"},
                "ownerReferences": [
                    {"apiVersion": "leaderworkerset.x-k8s.io/v1", "kind": "LeaderWorkerSet", "name": "vllm",
                        "uid": "11111111-2222-3333-4444-555555555555", "controller": true, "blockOwnerDeletion": true},
                    {"apiVersion": "scheduling.k8s.io/v1beta1", "kind": "Workload", "name": "vllm-68d7549f75", "uid": "workload-uid"},
                ],
            },
            "spec": {
                "workloadRef": {"workloadName": "vllm-68d7549f75", "templateName": "replica"},
                "schedulingPolicy": {"gang": {"minCount": 2}},
            },
        })]
    );
}

#[test]
fn leader_and_workers_can_have_separate_pod_groups() {
    let lws = lws_with(json!({}));
    let gang = json!({"schedulingPolicy": {"gang": {}}});
    let claim = json!([{"name": "net", "resourceClaimTemplateName": "t"}]);
    let mut requested = json!({"replica": {"leader": gang, "worker": gang}});
    requested["replica"]["worker"]["resourceClaims"] = claim.clone();
    let workload = workload_for(&lws, &requested);
    let desired = groups(&lws, &workload, &requested, 3);
    assert_eq!(desired.len(), 2);
    for (group, suffix, role, min_count, claims) in [
        (&desired[0], "0-7c9d4f5b8", "leader", 1, Value::Null),
        (&desired[1], "0-worker-7c9d4f5b8", "worker", 2, claim),
    ] {
        let body = created(group);
        let spec = &body["spec"];
        assert_eq!(group.name, format!("vllm-68d7549f75.x7k2p-{suffix}"));
        assert_eq!(body["metadata"]["labels"][label::ROLE], role);
        assert_eq!(spec["workloadRef"]["templateName"], role);
        assert_eq!(spec["schedulingPolicy"]["gang"]["minCount"], min_count);
        assert_eq!(spec["resourceClaims"], claims);
    }
    assert_eq!(
        groups(&lws, &workload, &requested, 1).len(),
        1,
        "no workers"
    );
}

fn settings(value: Value) -> PodGroupSettings {
    let mut template = json!({"name": "t", "schedulingPolicy": {"gang": {"minCount": 3}}});
    json_patch::merge(&mut template, &value);
    let template: api::PodGroupTemplate = serde_json::from_value(template).unwrap();
    lws_model::StoredTemplate::from(template).settings
}

#[test]
fn only_differences_in_immutable_fields_are_errors() {
    let topology = json!({"schedulingConstraints": {"topology": [{"key": "rack"}]}});
    let other = json!({"schedulingConstraints": {"topology": [{"key": "zone"}]}});
    let claims = json!({"resourceClaims": [{"name": "a", "resourceClaimName": "b"}]});
    let class = |name: &str| json!({"priorityClassName": name});
    let mode = |name: &str| json!({"disruptionMode": {name: {}}});
    let basic = json!({"schedulingPolicy": {"gang": null, "basic": {}}});
    let count = json!({"schedulingPolicy": {"gang": {"minCount": 2}}});
    let plain = json!({});
    // `Err` holds a word of the expected message.
    let (drift, feature_gate) = (Err("drift"), |name| Err(name));
    for (stored, desired, expected) in [
        (&plain, &plain, Ok(Difference::None)),
        (&count, &plain, Ok(Difference::MinCount)),
        (&basic, &plain, drift),
        (&plain, &basic, drift),
        (&basic, &basic, Ok(Difference::None)),
        (&mode("single"), &plain, Ok(Difference::None)),
        (&plain, &mode("single"), Ok(Difference::None)),
        (&mode("all"), &plain, drift),
        (&class("global"), &plain, Ok(Difference::None)),
        (&class("global"), &class("high"), drift),
        (
            &json!({"priority": 7, "preemptionPolicy": "Never"}),
            &plain,
            Ok(Difference::None),
        ),
        (&topology, &topology, Ok(Difference::None)),
        (&other, &topology, drift),
        (&topology, &plain, drift),
        (
            &plain,
            &topology,
            feature_gate("TopologyAwareWorkloadScheduling"),
        ),
        (&plain, &claims, feature_gate("DRAWorkloadResourceClaims")),
        (&claims, &plain, drift),
    ] {
        let found = compare(&settings(stored.clone()), &settings(desired.clone()), "it");
        match expected {
            Ok(difference) => assert_eq!(found, Ok(difference), "{stored} {desired}"),
            Err(word) => {
                let error = found.unwrap_err();
                let reason = match word {
                    "TopologyAwareWorkloadScheduling" => SchedulingReason::ConstraintsDropped,
                    _ => SchedulingReason::Invalid,
                };
                assert_eq!(error.reason, reason);
                assert!(error.message.contains(word), "{}", error.message);
            }
        }
    }
}

#[test]
fn workload_is_found_by_owner_regardless_of_name() {
    let (lws, requested) = (lws_with(json!({})), json!({}));
    let mut workload = workload_for(&lws, &requested);
    workload.meta.key = lws.key().sibling("of-another-release");
    let one = [Arc::new(workload.clone())];
    let found = workload::find(&lws, &one).unwrap();
    assert_eq!(found.name(), "of-another-release");
    assert_eq!(
        workload::ensure(&lws, &found, &templates_for(requested)),
        Ok(None),
        "no write"
    );
    assert_eq!(workload::find(&lws, &[]).unwrap().name(), "vllm-68d7549f75");
    let two = [one[0].clone(), one[0].clone()];
    assert_eq!(
        workload::find(&lws, &two).unwrap_err().reason,
        SchedulingReason::Invalid
    );
    workload.controller_ref.as_mut().unwrap().name = "other".into();
    let mismatched = [Arc::new(workload)];
    assert_eq!(
        workload::find(&lws, &mismatched).unwrap_err().reason,
        SchedulingReason::Invalid
    );
}

#[test]
fn only_workload_labels_and_counts_are_patched() {
    let lws = lws_with(json!({}));
    let key = lws.key().sibling("w");
    let (_, size_two) = templates(&lws.spec, &scheduling(json!({})), Sizes::for_group(2)).unwrap();
    let mut object = build::workload(&lws, &key, &size_two);
    object["metadata"]["labels"] = json!(null);
    object["spec"]["podGroupTemplates"][0]["priority"] = json!(5);
    object["spec"]["podGroupTemplates"][0]["preemptionPolicy"] = json!("Never");
    let stored = [Arc::new(stored_workload(object))];
    let found = workload::find(&lws, &stored).unwrap();
    let step = workload::ensure(&lws, &found, &templates_for(json!({})));
    let patch = json!({
        "metadata": {"labels": {label::NAME: "vllm"}},
        "spec": {"podGroupTemplates": [{
            "name": "replica", "schedulingPolicy": {"gang": {"minCount": 3}}, "priority": 5, "preemptionPolicy": "Never",
        }]},
    });
    let expected = Intent::patch_unchanged(Kind::Workload, &stored[0].meta, patch);
    assert_eq!(step.unwrap().unwrap().intent, expected);
    let role = templates_for(json!({"replica": {"leader": {}}}));
    assert_eq!(
        workload::ensure(&lws, &found, &role).unwrap_err().reason,
        SchedulingReason::Invalid
    );
}

#[test]
fn existing_pod_group_is_patched_or_rejected() {
    let (lws, requested) = (lws_with(json!({})), json!({}));
    let workload = workload_for(&lws, &requested);
    let [desired] = &*groups(&lws, &workload, &requested, 3) else {
        panic!("expected one PodGroup")
    };
    let ensured = |patch: Value| {
        let mut object = created(desired);
        json_patch::merge(&mut object, &patch);
        let step = pod_groups::ensure(desired, Some(&Arc::new(stored_group(object))));
        step.map(|step| {
            step.map(|step| match step.intent {
                Intent::Patch { body, .. } => body,
                other => panic!("{other:?}"),
            })
        })
        .map_err(|error| error.reason)
    };
    assert_eq!(ensured(json!({})), Ok(None));
    let count = |count: u32| json!({"spec": {"schedulingPolicy": {"gang": {"minCount": count}}}});
    assert_eq!(ensured(count(2)), Ok(Some(count(3))));
    let index = |index: &str| json!({"metadata": {"labels": {label::GROUP_INDEX: index}}});
    assert_eq!(ensured(index("7")), Ok(Some(index("0"))));
    let owners = created(desired)["metadata"]["ownerReferences"].clone();
    let mut stale_owners = owners.clone();
    stale_owners[1]["uid"] = json!("old");
    let Ok(Some(body)) = ensured(json!({"metadata": {"ownerReferences": stale_owners}})) else {
        panic!("expected a write")
    };
    let written = &body["metadata"]["ownerReferences"];
    assert_eq!(
        (written.as_array().unwrap().len(), &written[2]),
        (3, &owners[1])
    );
    let blocked = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    assert_eq!(ensured(blocked), Err(SchedulingReason::CleanupBlocked));
    let foreign = json!({"metadata": {"ownerReferences": []}});
    assert_eq!(
        ensured(foreign),
        Err(SchedulingReason::PodGroupCreateFailed)
    );
    let elsewhere = json!({"spec": {"workloadRef": {"workloadName": "other"}}});
    assert_eq!(ensured(elsewhere), Err(SchedulingReason::Invalid));
}

#[test]
fn create_accepts_an_existing_workload_by_owner_uid() {
    let lws = lws_with(json!({}));
    let step = workload::ensure(
        &lws,
        &workload::find(&lws, &[]).unwrap(),
        &templates_for(json!({})),
    );
    let Intent::Create {
        on_already_exists: accept,
        ..
    } = step.unwrap().unwrap().intent
    else {
        panic!("expected a create")
    };
    let lws_plan::OnAlreadyExists::AcceptIfControlled {
        controller,
        foreign,
    } = accept
    else {
        panic!("expected an owner check")
    };
    assert_eq!(controller.uid, lws.meta.uid);
    assert!(foreign.contains("not controlled by LeaderWorkerSet vllm"));
    let meta = workload_for(&lws, &json!({})).meta;
    assert_eq!(
        lws_plan::ownership::classify(&meta, &controller),
        Ownership::Owned
    );
}
