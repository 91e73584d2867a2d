//! Groups with the Volcano provider.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`. The n-th pod created has the UID `<name>#<n>`.

use k8s_openapi::api::scheduling::v1 as scheduling;
use lws_api::names::{REPLACEMENT_GATE, annotation};
use lws_cache::{Change, Triggers};
use lws_fixtures::{controlled_by, disaggregated_set, owner, volcano, volcano_group};
use lws_model::{Capabilities, Kind, PriorityClass, ServedKinds};
use lws_plan::executor::Executor;
use lws_plan::outcome::{ErrorKind, Failure};
use serde_json::{Value, json};

use super::fixture::{Fixture, assert_blocked};
use super::hash;
use super::node_loss::start_and_lose_node;

/// The PodGroup of group 0: `<LeaderWorkerSet>-<group index>-<revision>`.
const POD_GROUP: &str = "x-0-r";

/// Builds a LeaderWorkerSet and a leader that references its PodGroup.
fn with_volcano(spec: Value) -> Fixture {
    let mut fixture = Fixture::new(spec);
    fixture.cache.set_capabilities(volcano());
    add_annotated_leader(&mut fixture);
    fixture
}

fn add_annotated_leader(fixture: &mut Fixture) {
    fixture.add_leader(0);
    fixture.annotate("x-0", annotation::VOLCANO_GROUP_NAME, POD_GROUP);
}

/// Adds a PodGroup with the desired name.
fn put_pod_group(fixture: &mut Fixture, owners: Value) {
    fixture.add(
        volcano_group(POD_GROUP)
            .uid("group")
            .of_lws("x")
            .in_group(0)
            .owners(owners),
    );
}

fn leader_owner(fixture: &Fixture) -> Value {
    owner("Pod", "x-0", &fixture.uid(Kind::Pod, "x-0"))
}

#[test]
fn pod_group_precedes_the_workers_and_ignores_later_annotations() {
    let mut fixture = with_volcano(json!({}));
    fixture.assert_writes("x-0", ["create PodGroup x-0-r", "create StatefulSet x-0"]);
    let group = fixture.object(Kind::VolcanoPodGroup, POD_GROUP).unwrap();
    assert_eq!(group["apiVersion"], "scheduling.volcano.sh/v1beta1");
    assert_eq!(group["metadata"]["ownerReferences"], leader_owner(&fixture));
    assert_eq!(group["spec"], json!({"minMember": 3, "minResources": {}}));
    let workers = fixture.object(Kind::StatefulSet, "x-0").expect("workers");
    let annotations = &workers["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations.get(annotation::WORKLOAD_NAME), None);
    let changed = json!({"metadata": {"annotations": {"volcano.sh/x": "y"}}});
    fixture.edit(Kind::LeaderWorkerSet, "x", changed);
    assert!(fixture.reconcile("x-0").writes().is_empty());
}

#[test]
fn min_member_is_the_group_size_unless_the_leader_must_be_scheduled_first() {
    let leader_ready = with_volcano(json!({"startupPolicy": "LeaderReady"}));
    let mut resized = with_volcano(json!({"startupPolicy": "LeaderCreated"}));
    resized.edit_spec(json!({"leaderWorkerTemplate": {"size": 5}}));
    let mut exclusive = with_volcano(json!({}));
    exclusive.annotate_lws(annotation::EXCLUSIVE_TOPOLOGY, "rack");
    exclusive.annotate("x-0", annotation::EXCLUSIVE_TOPOLOGY, "rack");
    for (case, mut fixture, expected) in [
        ("LeaderReady", leader_ready, 1),
        ("exclusive placement", exclusive, 1),
        ("size at the leader's revision", resized, 3),
    ] {
        fixture.reconcile("x-0");
        let group = fixture.object(Kind::VolcanoPodGroup, POD_GROUP).unwrap();
        assert_eq!(group["spec"]["minMember"], expected, "{case}");
    }
}

#[test]
fn existing_pod_group_must_be_owned_and_not_terminating() {
    let mut fixture = with_volcano(json!({}));
    let owners = leader_owner(&fixture);
    put_pod_group(&mut fixture, owners);
    fixture.assert_writes("x-0", ["create StatefulSet x-0"]);

    fixture.remove(Kind::StatefulSet, "x-0");
    fixture.terminate(Kind::VolcanoPodGroup, POD_GROUP);
    let result = fixture.reconcile("x-0");
    assert_blocked(&result, "PodGroup x-0-r is being deleted");
    assert!(result.events().is_empty());

    put_pod_group(&mut fixture, owner("Pod", "x-0", "before"));
    let result = fixture.reconcile("x-0");
    assert_blocked(&result, "PodGroup x-0-r belongs to a previous Pod x-0");
    assert!(result.events().is_empty());

    for owners in [json!([]), owner("LeaderWorkerSet", "x", "set")] {
        put_pod_group(&mut fixture, owners);
        let result = fixture.reconcile("x-0");
        let message = "PodGroup x-0-r exists and is not controlled by Pod x-0";
        assert_blocked(&result, message);
        assert_eq!(
            result.events(),
            [format!("UnexpectedPodGroupOwner: {message}")]
        );
        let regarding = &result.plan.plan.events[0].regarding;
        assert_eq!(regarding.target.kind, Kind::Pod);
    }
}

#[test]
fn uncached_pod_group_is_checked_when_the_create_conflicts() {
    let create = with_volcano(json!({}))
        .reconcile("x-0")
        .plan
        .plan
        .steps
        .remove(0);
    let execute = |owners: Value, deleted: Option<&str>| {
        let mut executor = Executor::new(vec![create.clone()]);
        let exists = Failure {
            kind: ErrorKind::AlreadyExists,
            message: String::new(),
            retry_after: None,
        };
        let existing = json!({"metadata": {
            "name": POD_GROUP, "uid": "group", "resourceVersion": "1",
            "ownerReferences": owners, "deletionTimestamp": deleted,
        }});
        for response in [Err(exists), Ok(existing)] {
            executor.next_request().unwrap();
            executor.handle_response(response);
        }
        executor.finish()
    };
    let leader = |uid| owner("Pod", "x-0", uid);
    assert!(execute(leader("x-0#1"), None).is_complete());
    for (uid, deleted) in [("x-0#1", Some("2026-01-01T00:00:00Z")), ("previous", None)] {
        let outcome = execute(leader(uid), deleted);
        assert!(outcome.conflict && outcome.events.is_empty(), "{uid}");
    }
    let foreign = execute(json!([]), None);
    assert!(foreign.failure.is_some());
    assert_eq!(foreign.events.len(), 1);
    assert_eq!(foreign.events[0].reason, "UnexpectedPodGroupOwner");
}

#[test]
fn missing_crd_blocks_the_workers() {
    let mut fixture = with_volcano(json!({}));
    fixture.cache.set_capabilities(Capabilities {
        served: ServedKinds::default(),
        ..volcano()
    });
    let result = fixture.reconcile("x-0");
    let message = "the API server does not serve PodGroup of scheduling.volcano.sh/v1beta1";
    assert_blocked(&result, message);
    assert_eq!(result.events(), [format!("APINotAvailable: {message}")]);
}

/// Volcano generates a PodGroup for a pod that references none. New workers of such a leader still
/// reference the group's own PodGroup, so it must exist.
#[test]
fn leader_that_predates_the_provider_forms_no_gang() {
    for named in ["", "podgroup-1"] {
        let mut fixture = with_volcano(json!({}));
        fixture.add_leader(0);
        fixture.annotate("x-0", annotation::VOLCANO_GROUP_NAME, named);
        fixture.put(
            Kind::VolcanoPodGroup,
            json!({"metadata": {"name": "podgroup-1", "uid": "of-volcano"}}),
        );
        let unserved = Capabilities {
            served: ServedKinds::default(),
            ..volcano()
        };
        fixture.cache.set_capabilities(unserved);
        fixture.assert_writes("x-0", ["create StatefulSet x-0"]);
        fixture.cache.set_capabilities(volcano());
        fixture.assert_writes("x-0", ["create PodGroup x-0-r"]);
        let group = fixture.object(Kind::VolcanoPodGroup, POD_GROUP).unwrap();
        assert_eq!(
            group["spec"],
            json!({"minMember": 1}),
            "nothing is reserved"
        );
        assert!(fixture.reconcile("x-0").writes().is_empty());
    }
}

#[test]
fn group_with_scheduling_uses_a_pod_group_of_its_leader_or_its_set() {
    let scheduled = || with_volcano(json!({"scheduling": {}}));
    scheduled().assert_writes("x-0", ["create PodGroup x-0-r", "create StatefulSet x-0"]);
    for owners in [
        leader_owner(&scheduled()),
        owner("LeaderWorkerSet", "x", "set"),
    ] {
        let mut fixture = scheduled();
        put_pod_group(&mut fixture, owners);
        fixture.assert_writes("x-0", ["create StatefulSet x-0"]);
    }
}

#[test]
fn unsupported_settings_block_the_workers() {
    for scheduling in [
        json!({"schedulingPolicy": {"gang": {}}}),
        json!({"replica": {"leader": {}}}),
        json!({"replica": {"schedulingPolicy": {"basic": {}}}}),
        json!({"replica": {"schedulingConstraints": {"topology": [{"key": "rack"}]}}}),
        json!({"replica": {"disruptionMode": {"all": {}}}}),
    ] {
        let mut fixture = with_volcano(json!({"scheduling": scheduling}));
        let result = fixture.reconcile("x-0");
        assert!(result.writes().is_empty(), "{scheduling}");
        let events = result.events();
        assert!(
            events[0].starts_with("UnsupportedProviderCapability: Volcano "),
            "{events:?}"
        );
    }
    let mut unnamed = with_volcano(json!({"scheduling": {}}));
    unnamed.add_leader(0);
    assert_blocked(
        &unnamed.reconcile("x-0"),
        "pod x-0 was created for another scheduler and does not reference its Volcano PodGroup; delete it to recreate its group",
    );
}

#[test]
fn gated_hash_leader_gets_only_its_pod_group() {
    for spec in [json!({}), json!({"scheduling": {}})] {
        let mut fixture = hash::hash_lws(spec);
        fixture.cache.set_capabilities(volcano());
        hash::add_leader(&mut fixture, "x-rs-a", "key", 3);
        let gates = json!([{"name": REPLACEMENT_GATE}]);
        let named = json!({"annotations": {annotation::VOLCANO_GROUP_NAME: "x-key-r"}});
        fixture.edit_pod(
            "x-rs-a",
            json!({"metadata": named, "spec": {"schedulingGates": gates, "nodeName": null}}),
        );
        fixture.assert_writes("x-rs-a", ["create PodGroup x-key-r"]);
        let group = fixture.object(Kind::VolcanoPodGroup, "x-key-r").unwrap();
        let uid = fixture.uid(Kind::Pod, "x-rs-a");
        assert_eq!(
            group["metadata"]["ownerReferences"],
            owner("Pod", "x-rs-a", &uid)
        );
    }
}

#[test]
fn group_that_loses_a_node_is_replaced_once_its_pod_group_is_gone() {
    let mut fixture = with_volcano(json!({}));
    start_and_lose_node(&mut fixture);
    add_annotated_leader(&mut fixture);
    fixture.edit_pod("x-0", json!({"spec": {"nodeName": null}}));
    let result = fixture.reconcile("x-0");
    assert_blocked(&result, "PodGroup x-0-r belongs to a previous Pod x-0");
    fixture.remove(Kind::VolcanoPodGroup, POD_GROUP);
    fixture.assert_writes("x-0", ["create PodGroup x-0-r", "create StatefulSet x-0"]);
}

/// Builds the spec of groups with a merge patch for each of the two pod templates.
fn with_templates(leader: Value, worker: Value) -> Value {
    json!({"leaderWorkerTemplate": {"leaderTemplate": leader, "workerTemplate": worker}})
}

/// Returns the PodGroup that is created for group 0.
fn created(mut fixture: Fixture) -> Value {
    fixture.reconcile("x-0");
    fixture
        .object(Kind::VolcanoPodGroup, POD_GROUP)
        .unwrap()
        .clone()
}

fn with_gpus() -> Value {
    let container = json!({"name": "c", "resources": {"limits": {"nvidia.com/gpu": 8}}});
    json!({"spec": {"containers": [container], "priorityClassName": "high"}})
}

#[test]
fn leader_that_starts_first_reserves_the_gpu_limits_of_its_group() {
    let mut spec = with_templates(with_gpus(), with_gpus());
    spec["startupPolicy"] = json!("LeaderReady");
    assert_eq!(
        created(with_volcano(spec))["spec"],
        json!({"minMember": 1, "minResources": {"nvidia.com/gpu": "24"}, "priorityClassName": "high"})
    );
}

#[test]
fn pod_group_has_the_higher_priority_class() {
    let pod = |class: Option<&str>| json!({"spec": {"priorityClassName": class}});
    let (low, high, unknown) = (Some("low"), Some("high"), Some("unknown"));
    for (leader, worker, global_default, size, expected) in [
        (low, high, "", 3, high),
        (high, low, "", 3, high),
        (low, high, "", 1, low),
        (None, low, "", 3, low),
        (None, None, "high", 3, None),
        // Volcano applies the global default to a PodGroup without a class.
        (low, None, "high", 3, None),
        (Some("negative"), None, "", 3, None),
        (low, unknown, "", 3, low),
        (None, unknown, "", 3, unknown),
    ] {
        let mut spec = with_templates(pod(leader), pod(worker));
        spec["leaderWorkerTemplate"]["size"] = json!(size);
        let mut fixture = with_volcano(spec);
        fixture.annotate("x-0", annotation::SIZE, &size.to_string());

        // The result is the same if the PodGroup is created before the classes are known.
        let mut late = fixture.clone();
        late.reconcile("x-0");
        let triggers = list_priority_classes(&mut late, global_default);
        assert!(triggers.groups.iter().any(|key| &*key.name == "x-0"));
        list_priority_classes(&mut fixture, global_default);
        for group in [created(fixture), created(late)] {
            let actual = group["spec"]["priorityClassName"].as_str();
            assert_eq!(actual, expected, "{leader:?} and {worker:?}");
        }
    }
}

#[test]
fn higher_priority_class_is_kept_while_the_classes_are_unknown() {
    let pod = |class: &str| json!({"spec": {"priorityClassName": class}});
    let mut fixture = with_volcano(with_templates(pod("low"), pod("high")));
    list_priority_classes(&mut fixture, "");
    fixture.reconcile("x-0");
    fixture
        .cache
        .apply_priority_classes(Change::Relisted(Vec::new()));
    assert_eq!(created(fixture)["spec"]["priorityClassName"], "high");
}

/// Caches the PriorityClasses `negative`, `low` and `high`.
fn list_priority_classes(fixture: &mut Fixture, global_default: &str) -> Triggers {
    let classes = [("negative", -1), ("low", 10), ("high", 1000)].map(|(name, value)| {
        let is_default = name == global_default;
        let class =
            json!({"metadata": {"name": name}, "value": value, "globalDefault": is_default});
        PriorityClass::from(serde_json::from_value::<scheduling::PriorityClass>(class).unwrap())
    });
    let change = Change::relisted(classes.to_vec());
    fixture.cache.apply_priority_classes(change)
}

#[test]
fn annotations_come_from_the_lws_then_the_templates_then_the_disaggregated_set() {
    let places = ["lws", "leader", "worker", "ds"];
    for (tier, expected) in places.into_iter().enumerate() {
        // The places before the expected one have no annotations.
        let [lws, leader, worker, ds] = [0, 1, 2, 3].map(|index: usize| {
            if index < tier {
                return json!({"metadata": {"annotations": {annotation::VOLCANO_QUEUE_NAME: ""}}});
            }
            json!({"metadata": {"annotations": {
                annotation::VOLCANO_QUEUE_NAME: places[index],
                annotation::VOLCANO_HIGHEST_TIER: index.to_string(),
                "volcano.sh/preemptable": places[index],
            }}})
        });
        let mut fixture = with_volcano(with_templates(leader, worker));
        fixture.add(disaggregated_set("pd").uid("pd").patch(ds));
        fixture.edit(Kind::LeaderWorkerSet, "x", lws);
        let child = json!({"metadata": controlled_by("DisaggregatedSet", "pd", "pd")});
        fixture.edit(Kind::LeaderWorkerSet, "x", child);
        let group = created(fixture.clone());
        assert_eq!(group["spec"]["queue"], expected);
        assert_eq!(
            group["spec"]["networkTopology"],
            json!({"mode": "hard", "highestTierAllowed": tier})
        );
        assert_eq!(
            group["metadata"]["annotations"]["volcano.sh/preemptable"],
            expected
        );

        fixture.edit(
            Kind::DisaggregatedSet,
            "pd",
            json!({"metadata": {"uid": "replacement"}}),
        );
        assert_ne!(created(fixture)["spec"]["queue"], "ds");
    }
}

#[test]
fn pod_group_gets_the_preemption_labels_of_its_pods() {
    let labels = json!({"metadata": {"labels": {"volcano.sh/preemptable": "false", "team": "a"}}});
    let group = created(with_volcano(with_templates(json!({}), labels)));
    assert_eq!(
        group["metadata"]["labels"]["volcano.sh/preemptable"],
        "false"
    );
    assert_eq!(group["metadata"]["labels"].get("team"), None);
}

#[test]
fn invalid_network_topology_is_left_out() {
    let soft = json!({"mode": "soft", "highestTierAllowed": 2});
    for (mode, tier, expected) in [
        ("soft", "2", soft),
        ("firm", "2", Value::Null),
        ("hard", "-1", Value::Null),
    ] {
        let mut fixture = with_volcano(json!({}));
        fixture.annotate_lws(annotation::VOLCANO_TOPOLOGY_MODE, mode);
        fixture.annotate_lws(annotation::VOLCANO_HIGHEST_TIER, tier);
        assert_eq!(created(fixture)["spec"]["networkTopology"], expected);
    }
}

#[test]
fn existing_pod_group_gets_only_its_missing_priority_class_and_resources() {
    let gpus = json!({"nvidia.com/gpu": "24"});
    let chosen = json!({"priorityClassName": "other", "minResources": {"nvidia.com/gpu": "1"}});
    for (stored, writes, expected) in [
        (
            json!({"minResources": {}, "queue": "default"}),
            vec!["patch PodGroup x-0-r"],
            json!({"minResources": gpus, "queue": "default", "priorityClassName": "high"}),
        ),
        (chosen.clone(), vec![], chosen),
    ] {
        let mut fixture = with_volcano(with_templates(with_gpus(), with_gpus()));
        fixture.add_worker_sts(0);
        fixture.annotate_lws(annotation::VOLCANO_QUEUE_NAME, "q1");
        let owners = leader_owner(&fixture);
        put_pod_group(&mut fixture, owners);
        fixture.edit(Kind::VolcanoPodGroup, POD_GROUP, json!({"spec": stored}));
        assert_eq!(fixture.reconcile("x-0").writes(), writes);
        assert!(fixture.reconcile("x-0").writes().is_empty());
        assert_eq!(created(fixture)["spec"], expected);
    }
}
