//! Creation of a group's Service and worker StatefulSet.
//!
//! In the [fixture](super::fixture), LeaderWorkerSet `x` has revision `r`. Its group 0 is leader
//! `x-0` with workers `x-0-1` and `x-0-2`. The n-th pod created has the UID `<name>#<n>`.

use lws_api::names::{annotation, label};
use lws_fixtures::{CacheExt, key, node, owner};
use lws_model::Kind;
use lws_plan::{Intent, OnAlreadyExists};
use serde_json::{Value, json};

use super::fixture::{
    Fixture, Reconciled, assert_blocked, assert_no_op, assert_waits, running_group, time,
};

/// Builds a LeaderWorkerSet whose only pod is the leader of group 0.
fn with_leader(spec: Value) -> Fixture {
    let mut fixture = Fixture::new(spec);
    fixture.add_leader(0);
    fixture
}

#[track_caller]
fn assert_created(result: &Reconciled) {
    assert_eq!(
        (result.writes(), result.errors()),
        (vec!["create StatefulSet x-0".to_owned()], vec![])
    );
    assert!(result.events().is_empty(), "{:?}", result.events());
}

#[test]
fn new_workers_are_reported_once_the_set_has_been_available() {
    assert_created(&with_leader(json!({})).reconcile("x-0"));
    let mut fixture = with_leader(json!({}));
    let status = json!({"conditions": [{
        "type": "Available",
        "status": "False",
        "reason": "AllGroupsReady",
        "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }]});
    fixture.edit(Kind::LeaderWorkerSet, "x", json!({"status": status}));
    assert_eq!(
        fixture.reconcile("x-0").events(),
        ["GroupsProgressing: Created worker statefulset for leader pod x-0"]
    );
}

#[track_caller]
fn assert_name_conflict(result: &Reconciled, message: &str) {
    assert_blocked(result, message);
    let event = "FailedCreate: Failed to create worker statefulset for leader pod x-0";
    assert_eq!(result.events(), [format!("{event}: {message}")]);
    let retry_after = result.plan.plan.errors[0].retry_after;
    assert_eq!(retry_after.map(|wait| wait.as_secs()), Some(30));
}

fn set_node_labels(fixture: &mut Fixture, labels: Value) {
    fixture.cache.put(node("n").labels(labels));
}

fn created(result: &Reconciled) -> &Value {
    let Some(Intent::Create { body, .. }) = result.steps().last().map(|step| &step.intent) else {
        panic!("expected a create")
    };
    body
}

#[test]
fn worker_sts_is_created_once() {
    let mut fixture = with_leader(json!({}));
    fixture.edit_pod(
        "x-0",
        json!({"spec": {"nodeName": null}, "status": {"phase": "Pending", "conditions": null}}),
    );
    let result = fixture.reconcile("x-0");
    assert_created(&result);
    let sts = created(&result);
    assert_eq!(
        sts["metadata"]["ownerReferences"],
        owner("Pod", "x-0", "x-0#1")
    );
    assert_eq!(sts["spec"]["replicas"], 2);
    let labels = &sts["spec"]["template"]["metadata"]["labels"];
    assert_eq!(labels[label::REVISION], "r");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn single_pod_group_has_no_worker_sts() {
    let mut fixture = Fixture::new(json!({"leaderWorkerTemplate": {"size": 1}}));
    fixture.add_leader_with(0, "r", 1);
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn leader_ready_policy_waits_for_the_ready_condition() {
    let mut fixture = with_leader(json!({"startupPolicy": "LeaderReady"}));
    let not_ready = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
    fixture.edit_pod("x-0", not_ready);
    assert_no_op(&fixture.reconcile("x-0"));
    // The phase is ignored.
    fixture.edit_pod("x-0", json!({"status": {"phase": "Pending", "conditions": [{"type": "Ready", "status": "True"}]}}));
    assert_created(&fixture.reconcile("x-0"));
}

#[test]
fn startup_policy_comes_from_the_current_spec() {
    let mut fixture = with_leader(json!({"startupPolicy": "LeaderReady"}));
    fixture.edit_pod("x-0", json!({"status": {"conditions": null}}));
    fixture.edit_spec(json!({"startupPolicy": "LeaderCreated"}));
    assert_created(&fixture.reconcile("x-0"));
}

#[test]
fn exclusive_placement_pins_workers_to_the_leader_domain() {
    let mut fixture = with_leader(json!({}));
    fixture.annotate_lws(annotation::EXCLUSIVE_TOPOLOGY, "rack");
    fixture.annotate("x-0", annotation::EXCLUSIVE_TOPOLOGY, "rack");
    fixture.edit_pod("x-0", json!({"spec": {"nodeName": null}}));
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.edit_pod("x-0", json!({"spec": {"nodeName": "n"}}));
    assert_eq!(
        fixture.reconcile("x-0").errors(),
        ["getting node \"n\": not found"]
    );
    for labels in [json!({}), json!({"rack": ""})] {
        set_node_labels(&mut fixture, labels);
        let result = fixture.reconcile("x-0");
        assert_blocked(&result, "node does not have topology label: rack");
    }
    set_node_labels(&mut fixture, json!({"rack": "a", "other": "b"}));
    let result = fixture.reconcile("x-0");
    assert_created(&result);
    assert_eq!(
        created(&result)["spec"]["template"]["spec"]["nodeSelector"],
        json!({"rack": "a"})
    );
    set_node_labels(&mut fixture, json!({}));
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn empty_topology_annotation_is_ignored() {
    let mut fixture = with_leader(json!({}));
    fixture.annotate_lws(annotation::EXCLUSIVE_TOPOLOGY, "");
    fixture.annotate("x-0", annotation::EXCLUSIVE_TOPOLOGY, "");
    fixture.edit_pod("x-0", json!({"spec": {"nodeName": null}}));
    assert_created(&fixture.reconcile("x-0"));
}

#[test]
fn leader_ready_policy_also_applies_with_exclusive_placement() {
    let mut fixture = with_leader(json!({"startupPolicy": "LeaderReady"}));
    fixture.annotate_lws(annotation::EXCLUSIVE_TOPOLOGY, "rack");
    fixture.annotate("x-0", annotation::EXCLUSIVE_TOPOLOGY, "rack");
    set_node_labels(&mut fixture, json!({"rack": "a"}));
    fixture.edit_pod("x-0", json!({"status": {"conditions": null}}));
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn nothing_is_created_for_a_terminating_leader() {
    let mut fixture =
        with_leader(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    fixture.terminate(Kind::Pod, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn waits_for_an_unknown_revision() {
    let mut fixture = with_leader(json!({}));
    for revision in ["unknown", ""] {
        fixture.label("x-0", label::REVISION, revision);
        assert_waits(&fixture.reconcile("x-0"), 1);
    }
}

#[test]
fn newest_revision_without_a_foreign_owner_is_used() {
    let mut fixture = with_leader(json!({}));
    fixture.set_owners(
        Kind::ControllerRevision,
        "x-r-1",
        &owner("LeaderWorkerSet", "x", "another"),
    );
    assert_eq!(fixture.reconcile("x-0").requeue_seconds(), Some(1));
    fixture.set_owners(Kind::ControllerRevision, "x-r-1", &Value::Null);
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"size": 5}}));
    fixture.add_revision("r", 12);
    let result = fixture.reconcile("x-0");
    assert_eq!(created(&result)["spec"]["replicas"], 4);
}

#[test]
fn workers_use_the_revision_of_their_leader() {
    let mut fixture = Fixture::new(json!({"leaderWorkerTemplate": {"size": 4}}));
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"size": 2, "workerTemplate": {"spec": {"containers": [{"name": "c", "image": "new"}]}}},
        "networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    fixture.add_revision("r2", 2);
    fixture.add_leader_with(0, "r", 4);
    let result = fixture.reconcile("x-0");
    assert_created(&result);
    let sts = created(&result);
    assert_eq!(sts["spec"]["replicas"], 3);
    let template = &sts["spec"]["template"];
    assert_eq!(template["metadata"]["annotations"][annotation::SIZE], "4");
    assert_eq!(template["spec"]["containers"][0]["image"], "i");
}

#[test]
fn leader_without_a_dns_name_is_an_error() {
    for missing in ["hostname", "subdomain"] {
        let mut fixture = with_leader(json!({}));
        fixture.edit_pod("x-0", json!({"spec": {missing: null}}));
        let result = fixture.reconcile("x-0");
        assert_blocked(&result, "leader pod ns/x-0 has no hostname or subdomain");
    }
}

#[test]
fn worker_with_index_zero_gets_no_workers() {
    let mut fixture =
        with_leader(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    fixture.annotate("x-0", annotation::LEADER_NAME, "x-0");
    let result = fixture.reconcile("x-0");
    assert_eq!((result.writes(), result.errors()), (vec![], vec![]));
    assert_eq!(
        result.events(),
        [
            "FailedCreate: leader pod ns/x-0 contains mistake annotation 'leaderworkerset.sigs.k8s.io/leader-name': \
          requires Kubernetes ≥v1.27 or v1.26 with StatefulSetStartOrdinal feature"
        ]
    );
}

#[test]
fn scheduling_without_a_provider_is_an_error() {
    let mut fixture = with_leader(json!({"scheduling": {}}));
    let result = fixture.reconcile("x-0");
    assert_blocked(
        &result,
        "spec.scheduling is set, but no scheduler provider is configured",
    );
}

#[test]
fn deleted_worker_sts_is_recreated() {
    let mut fixture = with_leader(json!({}));
    fixture.add_worker_sts(0);
    fixture.terminate(Kind::StatefulSet, "x-0");
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.now_seconds += 2;
    fixture.remove(Kind::StatefulSet, "x-0");
    assert_created(&fixture.reconcile("x-0"));
}

#[test]
fn leftover_sts_is_awaited_and_foreign_sts_is_reported() {
    let leftover = owner("Pod", "x-0", "older");
    let foreign = [
        Value::Null,
        owner("Pod", "y-0", "y"),
        owner("LeaderWorkerSet", "x-0", "set"),
    ];
    let mut fixture = with_leader(json!({}));
    fixture.add_worker_sts(0);
    fixture.set_owners(Kind::StatefulSet, "x-0", &leftover);
    assert_waits(&fixture.reconcile("x-0"), 1);
    for owner in foreign {
        fixture.set_owners(Kind::StatefulSet, "x-0", &owner);
        let result = fixture.reconcile("x-0");
        assert_name_conflict(&result, "statefulset ns/x-0 is not controlled by Pod x-0");
    }
    fixture.terminate(Kind::StatefulSet, "x-0");
    // A terminating StatefulSet is a leftover regardless of its owner.
    assert_waits(&fixture.reconcile("x-0"), 1);
}

#[test]
fn create_accepts_an_existing_sts_only_from_this_leader() {
    let result = with_leader(json!({})).reconcile("x-0");
    let step = &result.steps()[0];
    let Intent::Create {
        on_already_exists:
            OnAlreadyExists::AcceptIfControlled {
                controller,
                foreign,
            },
        ..
    } = &step.intent
    else {
        panic!("expected a create")
    };
    assert_eq!(controller.uid.as_str(), "x-0#1");
    assert_eq!(foreign, "statefulset ns/x-0 is not controlled by Pod x-0");
    assert_eq!(step.on_failure.as_ref().unwrap().reason, "FailedCreate");
}

#[test]
fn waits_until_old_workers_free_their_names() {
    for policy in ["Sequential", "Parallel"] {
        let mut fixture = Fixture::running(json!({"podTerminationPolicy": policy}));
        for ordinal in [1, 2] {
            fixture.terminate(Kind::Pod, &format!("x-0-{ordinal}"));
        }
        fixture.remove(Kind::StatefulSet, "x-0");
        fixture.add_leader(0);
        let result = fixture.reconcile("x-0");
        assert_no_op(&result);
        assert_eq!(
            result.requeue_seconds(),
            None,
            "the deletion of the last worker triggers a reconcile"
        );
        fixture.remove(Kind::Pod, "x-0-1");
        assert_no_op(&fixture.reconcile("x-0"));
        fixture.remove(Kind::Pod, "x-0-2");
        assert_created(&fixture.reconcile("x-0"));
    }
}

#[test]
fn name_conflicts_depend_on_ordinal_and_owner() {
    let deleted_sts = owner("StatefulSet", "x-0", "gone");
    let other_sts = owner("StatefulSet", "x", "leaders");
    for (name, pod_owner, terminating, expected) in [
        ("x-0-1", &deleted_sts, false, "awaiting deletion"),
        ("x-0-2", &deleted_sts, true, "awaiting deletion"),
        ("x-0-2", &other_sts, true, "awaiting deletion"),
        ("x-0-2", &other_sts, false, "foreign"),
        ("x-0-1", &owner("ReplicaSet", "y", "y"), false, "foreign"),
        ("x-0-1", &Value::Null, false, "free"),
        ("x-0-3", &other_sts, false, "free"),
        ("x-0-0", &other_sts, false, "free"),
        ("x-0-01", &other_sts, false, "free"),
        ("x-01-1", &other_sts, false, "free"),
    ] {
        let mut fixture = with_leader(json!({}));
        fixture.put(Kind::Pod, json!({"metadata": {"name": name, "uid": "holder", "labels": {label::NAME: "other", label::WORKER_INDEX: "1"},
            "annotations": {annotation::LEADER_NAME: "other-0"}, "ownerReferences": pod_owner}, "spec": {"containers": []}}));
        if terminating {
            fixture.terminate(Kind::Pod, name);
        }
        let result = fixture.reconcile("x-0");
        match expected {
            "free" => assert_created(&result),
            "awaiting deletion" => assert_no_op(&result),
            _ => {
                let message = format!("pod ns/{name} is not controlled by statefulset x-0");
                assert_name_conflict(&result, &message);
            }
        }
    }
}

#[test]
fn name_check_does_not_iterate_over_a_huge_size() {
    let mut fixture = with_leader(json!({"leaderWorkerTemplate": {"size": i32::MAX}}));
    assert_created(&fixture.reconcile("x-0"));
}

#[test]
fn leader_of_another_lws_can_hold_a_worker_name() {
    let mut fixture = with_leader(json!({}));
    fixture.put(Kind::Pod, json!({"metadata": {"name": "x-0-1", "uid": "other leader", "labels": {label::NAME: "x-0", label::WORKER_INDEX: "0"},
        "ownerReferences": owner("StatefulSet", "x", "leaders")}, "spec": {"containers": []}}));
    assert_eq!(
        fixture.reconcile("x-0").errors(),
        ["pod ns/x-0-1 is not controlled by statefulset x-0"]
    );
}

fn with_unique_subdomain() -> Fixture {
    let mut fixture =
        with_leader(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    fixture.edit_pod("x-0", json!({"spec": {"subdomain": "x-0"}}));
    fixture
}

#[test]
fn service_is_created_before_the_workers() {
    let mut fixture = with_unique_subdomain();
    let result = fixture.reconcile("x-0");
    assert_eq!(
        result.writes(),
        ["create Service x-0", "create StatefulSet x-0"]
    );
    let service = fixture.object(Kind::Service, "x-0").unwrap();
    assert_eq!(
        service["spec"]["selector"],
        json!({label::NAME: "x", label::GROUP_INDEX: "0"})
    );
    assert_eq!(
        service["metadata"]["ownerReferences"],
        owner("Pod", "x-0", "x-0#1")
    );
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.remove(Kind::Service, "x-0");
    fixture.assert_writes("x-0", ["create Service x-0"]);
}

#[test]
fn subdomain_policy_comes_from_the_group_revision() {
    let mut fixture = with_unique_subdomain();
    fixture.edit_spec(json!({"networkConfig": {"subdomainPolicy": "Shared"}}));
    assert_eq!(fixture.reconcile("x-0").writes().len(), 2);
}

#[test]
fn single_pod_group_gets_a_service() {
    let mut fixture = Fixture::new(
        json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}, "leaderWorkerTemplate": {"size": 1}}),
    );
    fixture.add_leader_with(0, "r", 1);
    fixture.edit_pod("x-0", json!({"spec": {"subdomain": "x-0"}}));
    fixture.assert_writes("x-0", ["create Service x-0"]);
}

#[test]
fn service_fields_needed_for_dns_are_repaired() {
    let mut fixture = with_unique_subdomain();
    fixture.reconcile("x-0");
    fixture.edit(Kind::Service, "x-0", json!({"spec": {"selector": {"app": "y", label::GROUP_INDEX: null}, "publishNotReadyAddresses": false, "ports": []}}));
    let result = fixture.reconcile("x-0");
    assert_eq!(result.writes(), ["patch Service x-0"]);
    assert!(result.version_checks()[0]);
    let spec = &fixture.object(Kind::Service, "x-0").unwrap()["spec"];
    let selector = json!({label::NAME: "x", label::GROUP_INDEX: "0"});
    assert_eq!(spec["selector"], selector);
    assert_eq!(spec["publishNotReadyAddresses"], true);
    assert_eq!(spec["ports"], json!([]));
}

#[test]
fn leftover_service_blocks_the_workers_but_a_foreign_one_does_not() {
    let service = |owner: Value| {
        json!({"metadata": {"name": "x-0", "uid": "third-party", "ownerReferences": owner},
            "spec": {"clusterIP": "None", "selector": {label::NAME: "x", label::GROUP_INDEX: "0"}, "publishNotReadyAddresses": true}})
    };
    let mut fixture = with_unique_subdomain();
    fixture.put(Kind::Service, service(owner("Pod", "x-0", "older")));
    assert_waits(&fixture.reconcile("x-0"), 1);
    for owner in [Value::Null, owner("LeaderWorkerSet", "x-0", "other")] {
        let mut fixture = with_unique_subdomain();
        fixture.put(Kind::Service, service(owner));
        fixture.assert_writes("x-0", ["create StatefulSet x-0"]);
    }
    fixture.put(Kind::Service, service(owner("Pod", "x-0", "x-0#1")));
    fixture.assert_writes("x-0", ["create StatefulSet x-0"]);
    fixture.remove(Kind::StatefulSet, "x-0");
    fixture.terminate(Kind::Service, "x-0");
    assert_waits(&fixture.reconcile("x-0"), 1);
}

#[test]
fn existing_worker_sts_is_found_by_the_hostname() {
    let mut fixture = with_leader(json!({}));
    fixture.add_worker_sts(0);
    fixture.edit(Kind::StatefulSet, "x-0", json!({"metadata": {"name": "h"}}));
    fixture.remove(Kind::StatefulSet, "x-0");
    fixture.edit_pod("x-0", json!({"spec": {"hostname": "h"}}));
    let result = fixture.reconcile("x-0");
    assert_eq!((result.writes(), result.events()), (vec![], vec![]));
}

#[test]
fn group_without_pods_has_no_snapshot() {
    assert_eq!(
        crate::observe(&key("x-0"), &Fixture::new(json!({})).cache),
        None
    );
}

#[test]
fn malformed_revision_is_reported() {
    let mut fixture = with_leader(json!({}));
    fixture.edit(
        Kind::ControllerRevision,
        "x-r-1",
        json!({"data": {"spec": {"leaderWorkerTemplate": {"size": "many"}}}}),
    );
    let result = fixture.reconcile("x-0");
    assert!(result.writes().is_empty());
    assert!(
        result.errors()[0].starts_with("reading revision x-r-1: "),
        "{:?}",
        result.errors()
    );
}

#[test]
fn worker_sts_is_never_updated() {
    let mut fixture = running_group();
    fixture.edit(
        Kind::LeaderWorkerSet,
        "x",
        json!({"metadata": {"labels": {"team": "y"}, "annotations": {annotation::EXCLUSIVE_TOPOLOGY: "rack"}}}),
    );
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"size": 7}, "networkConfig": {"subdomainPolicy": "Shared"}}));
    fixture.add_revision("r2", 2);
    set_node_labels(&mut fixture, json!({"rack": "a"}));
    assert_no_op(&fixture.reconcile("x-0"));
    fixture.edit(Kind::StatefulSet, "x-0", json!({"spec": {"replicas": 1}}));
    assert_no_op(&fixture.reconcile("x-0"));
}

#[test]
fn subgroup_placement_does_not_wait_for_a_node() {
    let mut fixture = with_leader(json!({}));
    fixture.annotate_lws(annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY, "rack");
    fixture.annotate("x-0", annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY, "rack");
    fixture.edit_spec(json!({"leaderWorkerTemplate": {"subGroupPolicy": {"subGroupSize": 3}}}));
    fixture.add_revision("r", 2);
    fixture.edit_pod("x-0", json!({"spec": {"nodeName": null}}));
    let result = fixture.reconcile("x-0");
    assert_created(&result);
    let template = &created(&result)["spec"]["template"];
    assert_eq!(
        template["metadata"]["annotations"][annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY],
        "rack"
    );
    assert_eq!(template["spec"].get("nodeSelector"), None);
}

#[test]
fn repeatedly_deleted_sts_is_recreated_with_backoff() {
    let mut fixture = with_leader(json!({}));
    for delay in [2, 4, 8] {
        assert_created(&fixture.reconcile("x-0"));
        fixture.remove(Kind::StatefulSet, "x-0");
        assert_waits(&fixture.reconcile("x-0"), delay);
        fixture.now_seconds += i64::try_from(delay).unwrap();
    }
    for _ in 0..9 {
        assert_created(&fixture.reconcile("x-0"));
        fixture.remove(Kind::StatefulSet, "x-0");
        fixture.now_seconds += 300;
    }
}

/// Creation timestamps come from the API server's clock, which can differ from the manager's.
#[test]
fn sts_backoff_tolerates_clock_skew() {
    for skew_seconds in [-3600, 3600] {
        let mut fixture = with_leader(json!({}));
        let create_and_delete = |fixture: &mut Fixture| {
            assert_created(&fixture.reconcile("x-0"));
            let created =
                json!({"creationTimestamp": time(fixture.now_seconds + skew_seconds).to_string()});
            fixture.edit(Kind::StatefulSet, "x-0", json!({"metadata": created}));
            fixture.remove(Kind::StatefulSet, "x-0");
        };
        create_and_delete(&mut fixture);
        create_and_delete(&mut fixture);
        assert_waits(&fixture.reconcile("x-0"), 4);
    }
}

#[test]
fn no_backoff_for_a_new_leader_or_an_old_sts() {
    let mut fixture = with_leader(json!({}));
    assert_created(&fixture.reconcile("x-0"));
    fixture.remove(Kind::StatefulSet, "x-0");
    fixture.remove(Kind::Pod, "x-0");
    fixture.add_leader(0);
    assert_created(&fixture.reconcile("x-0"));
    fixture.now_seconds += 2;
    fixture.remove(Kind::StatefulSet, "x-0");
    assert_created(&fixture.reconcile("x-0"));
}
