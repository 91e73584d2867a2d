//! Placement policies of slices and roles.

use serde_json::{Value, json};

use super::{assert_warns, create, ds_with, error_list, message, role, update};

#[test]
fn placement_requires_a_topology_key() {
    let policy = |policy: Value| ds_with(json!({"spec": {"placementPolicy": policy}}), json!({}));
    assert_eq!(
        message(&policy(json!({"type": "ExclusiveSlice"}))),
        "spec.placementPolicy.topology: Required value: type ExclusiveSlice requires a topology key"
    );
    let empty = policy(json!({"type": "ExclusiveTopology", "topology": ""}));
    assert_eq!(create(&empty).len(), 1);
    for allowed in [
        json!({"type": "None"}),
        json!({"type": ""}),
        json!({}),
        json!({"type": "ExclusiveSlice", "topology": "rack"}),
    ] {
        assert!(create(&policy(allowed)).is_empty());
    }
}

#[test]
fn exclusive_placement_of_role_and_slice_needs_different_topology_keys() {
    let on = |key: &str| json!({"spec": {"placementPolicy": {"type": "ExclusiveTopology", "topology": key}}});
    assert!(create(&ds_with(on("zone"), on("rack"))).is_empty());
    assert_eq!(
        create(&ds_with(on("rack"), on("rack"))),
        ["spec.roles[0]: Forbidden"]
    );
}

#[test]
fn denies_exclusive_annotation_on_the_slice_topology() {
    const KEY: &str = "leaderworkerset.sigs.k8s.io/exclusive-topology";
    let annotated = json!({"metadata": {"annotations": {KEY: "rack"}}});
    let placed =
        json!({"spec": {"placementPolicy": {"type": "ExclusiveSlice", "topology": "rack"}}});
    for role in [
        annotated.clone(),
        json!({"spec": {"leaderWorkerTemplate": {"leaderTemplate": annotated}}}),
        json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": annotated}}}),
    ] {
        let actual = message(&ds_with(placed.clone(), role.clone()));
        assert_eq!(
            actual,
            format!(
                "spec.roles[0]: Forbidden: the annotation {KEY} must not use the topology key of spec.placementPolicy.type ExclusiveSlice"
            )
        );
        let disabled = json!({"spec": {"placementPolicy": {"type": "None", "topology": "rack"}}});
        assert!(create(&ds_with(disabled, role)).is_empty());
    }
    let sub = "leaderworkerset.sigs.k8s.io/subgroup-exclusive-topology";
    let worker = json!({"spec": {"leaderWorkerTemplate": {"workerTemplate": {"metadata": {"annotations": {sub: "rack"}}}}}});
    assert!(message(&ds_with(placed.clone(), worker)).contains(sub));
    let (plain, both) = (role(json!({})), ds_with(placed.clone(), annotated.clone()));
    assert_eq!(
        update(&role(annotated), &both),
        ["spec.roles[0]: Forbidden"]
    );
    assert_eq!(
        update(&ds_with(placed, json!({})), &both),
        ["spec.roles[0]: Forbidden"]
    );
    assert!(update(&plain, &role(json!({"spec": {"replicas": 3}}))).is_empty());
}

#[test]
fn warns_if_min_available_prevents_draining_a_whole_slice() {
    let placement = json!({"type": "ExclusiveSlice", "topology": "rack"});
    for (policy, warnings) in [
        (json!({"minAvailable": 3}), 1),
        (json!({"minAvailable": 2}), 0),
        (json!({"maxUnavailable": 1}), 0),
    ] {
        let ds = ds_with(
            json!({"spec": {"slices": 2, "placementPolicy": placement}}),
            json!({"spec": {"disruptionPolicy": policy}}),
        );
        assert_eq!(error_list(&ds).warnings().len(), warnings, "{policy}");
    }
}

#[test]
fn denies_a_gang_whose_subgroups_could_leave_their_slice_unless_it_is_stored() {
    let placed =
        json!({"spec": {"placementPolicy": {"type": "ExclusiveSlice", "topology": "zone"}}});
    let ds = |scheduling: Value, replicas: i32| {
        let spec = json!({
            "replicas": replicas,
            "scheduling": scheduling,
            "placementPolicy": {"subGroup": {"type": "ExclusiveTopology", "topology": "rack"}},
            "leaderWorkerTemplate": {"size": 4, "subGroupPolicy": {"subGroupSize": 2}},
        });
        ds_with(placed.clone(), json!({"spec": spec}))
    };
    let (plain, gang) = (ds(Value::Null, 1), ds(json!({}), 1));
    assert!(create(&plain).is_empty());
    assert_eq!(create(&gang), ["spec.roles[0].spec.scheduling: Forbidden"]);
    assert_eq!(update(&plain, &gang), create(&gang));
    assert_warns(&ds(json!({}), 2), Some(&gang), "could leave");
}
