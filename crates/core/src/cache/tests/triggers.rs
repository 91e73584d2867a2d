//! The keys that each watch event enqueues. [`super`] explains the fixtures. A group is *waiting*
//! if it is in restart backoff, *gated* (its leader has a scheduling gate) or *retained* (a
//! finalizer keeps its pods after it exceeded `maxGroupRestarts`).

use super::*;
use crate::cache::Change::{Applied, Deleted};
use crate::cache::Triggers;

/// Builds the triggers for these LeaderWorkerSets and for the groups of these leader pods.
pub(super) fn enqueued(lws: &[&str], groups: &[&str]) -> Triggers {
    let keys = |names: &[&str]| names.iter().map(|name| key(name)).collect();
    Triggers {
        lws: keys(lws),
        groups: keys(groups),
        ..Triggers::default()
    }
}

/// Applies a LeaderWorkerSet change and returns its triggers, ignoring backoff resets.
fn triggered_keys(cache: &mut Cache, change: Change<Lws>) -> Triggers {
    Triggers {
        lws_spec_changed: Default::default(),
        ..cache.apply_leader_worker_sets(change)
    }
}

/// Builds group 0 (normal), 1 (gated), 2 (in backoff), 3 (retained worker) and 4 (retained leader).
fn five_groups() -> Cache {
    let mut cache = Cache::default();
    cache.apply_leader_worker_sets(Applied(lws(&[])));
    cache.apply_stateful_sets(Applied(leader_sts(&[])));
    cache.apply_pods(Change::relisted(vec![
        leader0(&[]),
        worker0(&[]),
        leader("1", "leader1", &[gated()]),
        leader(
            "2",
            "leader2",
            &[annotated(annotation::GROUP_RECREATE_PENDING, "true")],
        ),
        leader("3", "leader3", &[]),
        worker("3", "worker3", "sts3", &[retained()]),
        leader("4", "leader4", &[retained()]),
        leader(
            "9",
            "leader9",
            &[labeled(label::NAME, "y"), gated(), retained()],
        ),
    ]));
    cache
}

#[test]
fn lws_change_triggers_itself_and_its_waiting_groups() {
    let all = enqueued(&["x"], &["x-1", "x-2", "x-3", "x-4"]);
    let only_lws = enqueued(&["x"], &[]);
    let deleted = |version| [super::version(version), terminating()];
    for (change, expected, case) in [
        (
            Applied(lws(&[version("2"), ("/metadata/generation", 2.into())])),
            &all,
            "generation",
        ),
        (Applied(lws(&deleted("2"))), &all, "deletion begins"),
        (Deleted(lws(&[])), &all, "delete"),
        (Change::relisted(vec![]), &all, "absent from a relist"),
        (Applied(lws(&[version("2")])), &only_lws, "status"),
        (
            Applied(lws(&[version("2"), labeled("team", "a")])),
            &only_lws,
            "label",
        ),
        (
            Change::relisted(vec![lws(&[])]),
            &enqueued(&[], &[]),
            "unchanged in a relist",
        ),
    ] {
        assert_eq!(
            triggered_keys(&mut five_groups(), change),
            *expected,
            "{case}"
        );
    }
}

#[test]
fn new_lws_triggers_all_its_groups() {
    let mut cache = five_groups();
    cache.apply_leader_worker_sets(Deleted(lws(&[])));
    let all = enqueued(&["x"], &["x-0", "x-1", "x-2", "x-3", "x-4"]);
    assert_eq!(triggered_keys(&mut cache, Applied(lws(&[]))), all);
    let successor = lws(&[("/metadata/uid", "new".into())]);
    assert_eq!(triggered_keys(&mut cache, Applied(successor)), all);
}

#[test]
fn new_generation_resets_the_backoff() {
    let spec = ("/metadata/generation", json!(2));
    for (change, is_reset) in [
        (Applied(lws(&[version("2"), spec])), true),
        (Applied(lws(&[("/metadata/uid", "new".into())])), true),
        (Deleted(lws(&[])), true),
        (Applied(lws(&[version("2")])), false),
        (Change::relisted(vec![lws(&[])]), false),
    ] {
        let actual = five_groups().apply_leader_worker_sets(change.clone());
        assert_eq!(
            actual.lws_spec_changed.contains(&key("x")),
            is_reset,
            "{change:?}"
        );
    }
}

#[test]
fn stateful_set_triggers_its_owners_and_waiting_groups() {
    let lws_and_waiting = enqueued(&["x"], &["x-1", "x-3", "x-4"]);
    let unlabeled = |sts: StatefulSet| {
        let meta = Meta {
            labels: Default::default(),
            ..sts.meta.clone()
        };
        StatefulSet { meta, ..sts }
    };
    let by_label_only = stateful_set("z", "z", owner("Deployment", "z", "z"), &[]);
    for (change, expected, case) in [
        (
            Applied(leader_sts(&[version("2")])),
            lws_and_waiting.clone(),
            "leader StatefulSet",
        ),
        (
            Deleted(leader_sts(&[])),
            lws_and_waiting.clone(),
            "leader StatefulSet deleted",
        ),
        (
            Applied(worker_sts("0", "sts0", "leader0")),
            enqueued(&["x"], &["x-0"]),
            "worker StatefulSet",
        ),
        (
            Applied(worker_sts("7", "sts7", "leader7")),
            enqueued(&["x"], &["x-7"]),
            "leader not cached",
        ),
        (Applied(by_label_only), enqueued(&["x"], &[]), "label only"),
        (
            Applied(unlabeled(worker_sts("0", "sts0", "leader0"))),
            enqueued(&[], &[]),
            "no label",
        ),
        (
            Applied(stateful_set(
                "z",
                "z",
                owner("LeaderWorkerSet", "y", "y"),
                &[],
            )),
            enqueued(&["x", "y"], &["x-9"]),
            "controller differs from the labeled LeaderWorkerSet",
        ),
        (
            Change::relisted(vec![leader_sts(&[])]),
            enqueued(&[], &[]),
            "unchanged in a relist",
        ),
        (
            Change::relisted(vec![]),
            lws_and_waiting,
            "absent from a relist",
        ),
    ] {
        assert_eq!(
            five_groups().apply_stateful_sets(change),
            expected,
            "{case}"
        );
    }
}

#[test]
fn new_or_adopted_leader_sts_triggers_all_groups() {
    let mut cache = five_groups();
    let all = enqueued(&["x"], &["x-0", "x-1", "x-2", "x-3", "x-4"]);
    cache.apply_stateful_sets(Deleted(leader_sts(&[])));
    assert_eq!(cache.apply_stateful_sets(Applied(leader_sts(&[]))), all);
    let orphan = leader_sts(&[version("2"), ("/metadata/ownerReferences", json!([]))]);
    cache.apply_stateful_sets(Applied(orphan));
    let adopted = leader_sts(&[version("3")]);
    assert_eq!(cache.apply_stateful_sets(Applied(adopted)), all);
}

#[test]
fn old_and_new_owners_are_both_triggered() {
    let mut cache = Cache::default();
    cache.apply_stateful_sets(Applied(worker_sts("0", "sts0", "leader0")));
    let moved = stateful_set(
        "x-0",
        "sts0",
        owner("Pod", "y-0", "other"),
        &[version("2"), labeled(label::NAME, "y")],
    );
    assert_eq!(
        cache.apply_stateful_sets(Applied(moved)),
        enqueued(&["x", "y"], &["x-0", "y-0"])
    );
    cache.apply_pods(Applied(leader0(&[])));
    let moved = leader0(&[version("2"), labeled(label::NAME, "y")]);
    assert_eq!(
        cache.apply_pods(Applied(moved)),
        enqueued(&["x", "y"], &["x-0"])
    );
}

#[test]
fn previous_worker_sts_triggers_the_replacement_leader() {
    let mut cache = one_group();
    cache.apply_pods(Applied(leader("0", "leader1", &[])));
    let gone = cache.apply_stateful_sets(Deleted(worker_sts("0", "sts0", "leader0")));
    assert_eq!(gone.groups, [key("x-0")].into());
}

#[test]
fn service_triggers_its_controller() {
    for (owners, expected) in [
        (
            owner("LeaderWorkerSet", "x", "x-uid"),
            enqueued(&["x"], &[]),
        ),
        (owner("Pod", "x-0", "leader0"), enqueued(&[], &["x-0"])),
        (owner("Deployment", "x", "d"), enqueued(&[], &[])),
        (json!([]), enqueued(&[], &[])),
    ] {
        let mut cache = Cache::default();
        assert_eq!(
            cache.apply_services(Applied(service("x", owners.clone()))),
            expected
        );
        assert_eq!(
            cache.apply_services(Deleted(service("x", owners))),
            expected
        );
    }
}

#[test]
fn owners_are_matched_by_api_group_and_kind() {
    let mut owners = owner("LeaderWorkerSet", "x", "x-uid");
    for (api_version, triggered) in [
        ("leaderworkerset.x-k8s.io/v1", true),
        ("leaderworkerset.x-k8s.io/v2", true),
        ("leaderworkerset.x-k8s.io.example.com/v1", false),
        ("leaderworkerset.x-k8s.io", false),
        ("v1", false),
    ] {
        owners[0]["apiVersion"] = api_version.into();
        let actual = Cache::default().apply_services(Applied(service("x", owners.clone())));
        assert_eq!(!actual.is_empty(), triggered, "{api_version}");
    }
}

#[test]
fn only_an_orphaned_revision_triggers_its_lws() {
    let mut cache = five_groups();
    let triggers = cache.apply_revisions(Applied(revision("x-a")));
    assert_eq!(triggers.lws, [key("x")].into());
    let mut owned = revision("x-b");
    owned.meta.controller_ref = leader_sts(&[]).meta.controller_ref;
    assert!(cache.apply_revisions(Applied(owned)).is_empty());
    assert!(cache.apply_revisions(Change::relisted(vec![])).is_empty());
}

#[test]
fn only_relevant_pod_changes_trigger_the_lws() {
    let gang = annotated(annotation::WORKLOAD_AWARE_SCHEDULING, "replica");
    let ready = (
        "/status",
        json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}),
    );
    let exhausted = annotated(annotation::RESTART_BUDGET_EXHAUSTED, "true");
    let v2 = || version("2");
    let changed = |edit: Edit<'static>| Applied(leader0(&[v2(), edit]));
    for (change, triggered, case) in [
        (Applied(leader("7", "leader7", &[])), true, "leader created"),
        (
            Applied(worker("7", "worker7", "sts7", &[])),
            false,
            "worker created",
        ),
        (Deleted(leader0(&[])), true, "leader deleted"),
        (Deleted(worker0(&[])), false, "worker deleted"),
        (Deleted(worker0(&[gang])), true, "worker of a gang deleted"),
        (
            Applied(leader("0", "leader1", &[])),
            true,
            "leader replaced",
        ),
        (changed(exhausted.clone()), true, "out of restarts"),
        (
            Applied(worker0(&[v2(), exhausted])),
            false,
            "same on a worker",
        ),
        (
            changed(annotated(annotation::RECOVER, "true")),
            false,
            "irrelevant annotation",
        ),
        (
            changed(("/status/phase", "Running".into())),
            false,
            "running but not ready",
        ),
        (changed(ready.clone()), true, "leader ready"),
        (Applied(worker0(&[v2(), ready])), true, "last worker ready"),
        (changed(terminating()), true, "leader terminating"),
        (
            changed(labeled(label::REVISION, "r2")),
            true,
            "leader of another revision",
        ),
        (
            Change::relisted(vec![]),
            true,
            "leaders absent from a relist",
        ),
    ] {
        let mut cache = one_group();
        let actual = cache.apply_pods(change);
        assert_eq!(actual.lws.contains(&key("x")), triggered, "{case}");
    }
}

#[test]
fn only_relevant_pod_changes_trigger_the_disaggregated_set() {
    let ds_name_label = || labeled(ds_label::NAME, "my-ds");
    let not_scheduled = json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
    let ready = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
    for (edit, triggered, case) in [
        (("/status", ready), true, "ready"),
        (("/status/conditions", not_scheduled), true, "unschedulable"),
        (terminating(), true, "terminating"),
        (labeled(ds_label::SUBROLE, "a"), true, "sub-role assigned"),
        (("/status/phase", "Running".into()), false, "running"),
        (annotated(annotation::RECOVER, "true"), false, "annotated"),
    ] {
        let mut cache = Cache::default();
        cache.apply_pods(Applied(worker0(&[ds_name_label()])));
        let changed = worker0(&[ds_name_label(), version("2"), edit]);
        let actual = cache.apply_pods(Applied(changed));
        assert_eq!(actual.ds.contains(&key("my-ds")), triggered, "{case}");
    }
}

#[test]
fn pod_changes_trigger_their_group() {
    for (change, expected) in [
        (Applied(leader0(&[version("2")])), vec!["x-0"]),
        (
            Applied(worker0(&[version("2"), terminating()])),
            vec!["x-0"],
        ),
        (Applied(worker("7", "worker7", "sts7", &[])), vec!["x-7"]),
        (Deleted(worker0(&[])), vec!["x-0"]),
        (Deleted(leader0(&[])), vec!["x-0"]),
        (
            Applied(worker0(&[
                version("2"),
                annotated(annotation::LEADER_NAME, "x-5"),
            ])),
            vec!["x-0", "x-5"],
        ),
        (Change::relisted(vec![leader0(&[])]), vec!["x-0"]),
        (Change::relisted(vec![leader0(&[]), worker0(&[])]), vec![]),
    ] {
        let actual = one_group().apply_pods(change.clone());
        assert_eq!(
            actual.groups,
            expected.into_iter().map(key).collect(),
            "{change:?}"
        );
    }
}

#[test]
fn pod_deletions_trigger_gated_groups() {
    for (change, expected) in [
        (Deleted(worker0(&[])), vec!["x-0", "x-1"]),
        (Deleted(leader0(&[])), vec!["x-0", "x-1"]),
        // A new UID under the same name implies a deletion.
        (
            Applied(worker("0", "worker9", "sts0", &[])),
            vec!["x-0", "x-1"],
        ),
        // Additions and updates trigger only their own group, whether or not it is gated.
        (Applied(leader("7", "leader7", &[gated()])), vec!["x-7"]),
        (Applied(leader("7", "leader7", &[])), vec!["x-7"]),
        (
            Applied(worker("7", "worker7", "sts7", &[gated()])),
            vec!["x-7"],
        ),
        (Applied(leader0(&[version("2")])), vec!["x-0"]),
        (
            Applied(leader("1", "leader1", &[version("2")])),
            vec!["x-1"],
        ),
    ] {
        let actual = five_groups().apply_pods(change.clone()).groups;
        assert_eq!(actual, enqueued(&[], &expected).groups, "{change:?}");
    }
}

/// Builds a LeaderWorkerSet with this `exclusive-topology` annotation and leaders 0 to 2 on node
/// `node1`. Only leader 1 has its worker StatefulSet.
fn exclusive(topology: &str) -> Cache {
    let on_node1 = || ("/spec/nodeName", json!("node1"));
    let mut cache = Cache::default();
    cache.apply_leader_worker_sets(Applied(lws(&[annotated(
        annotation::EXCLUSIVE_TOPOLOGY,
        topology,
    )])));
    cache.apply_pods(Change::relisted(vec![
        leader0(&[on_node1()]),
        leader("1", "leader1", &[on_node1()]),
        leader("2", "leader2", &[on_node1()]),
        leader("3", "leader3", &[("/spec/nodeName", json!("node2"))]),
        leader("4", "leader4", &[]),
        worker("5", "worker5", "sts5", &[on_node1()]),
    ]));
    cache.apply_stateful_sets(Change::relisted(vec![
        worker_sts("1", "sts1", "leader1"),
        worker_sts("2", "sts2", "previous"),
    ]));
    cache
}

#[test]
fn node_labels_trigger_groups_that_wait_for_topology() {
    let (waiting, none) = (enqueued(&[], &["x-0", "x-2"]), Triggers::default());
    let rack = || json!({"rack": "a"});
    let mut cache = exclusive("rack");
    for (change, expected, case) in [
        (Applied(node(json!({}), "1")), &waiting, "added"),
        (Applied(node(json!({}), "2")), &none, "same labels"),
        (Applied(node(rack(), "3")), &waiting, "labeled"),
        (Deleted(node(rack(), "4")), &none, "deleted"),
    ] {
        assert_eq!(cache.apply_nodes(change), *expected, "{case}");
    }
    let added = Applied(node(json!({}), "1"));
    assert_eq!(exclusive("").apply_nodes(added), none, "not exclusive");
}

#[test]
fn worker_sts_is_found_by_the_leader_hostname() {
    let mut cache = exclusive("rack");
    cache.apply_pods(Applied(leader(
        "1",
        "leader1",
        &[
            version("2"),
            ("/spec/nodeName", json!("node1")),
            ("/spec/hostname", json!("h")),
        ],
    )));
    let triggered = cache.apply_nodes(Applied(node(json!({}), "1")));
    assert!(triggered.groups.contains(&key("x-1")));
    cache.apply_stateful_sets(Applied(stateful_set(
        "h",
        "other",
        owner("Pod", "x-1", "leader1"),
        &[],
    )));
    let triggered = cache.apply_nodes(Applied(node(json!({"rack": "a"}), "2")));
    assert!(!triggered.groups.contains(&key("x-1")));
}

#[test]
fn workload_triggers_lws_with_a_group_template_name_in_its_namespace() {
    let workload = |namespace: &str| -> crate::model::Workload {
        let metadata = json!({"name": "w", "namespace": namespace, "uid": "w"});
        let object = json!({"metadata": metadata, "spec": {"podGroupTemplates": []}});
        serde_json::from_value::<k8s_openapi::api::scheduling::v1beta1::Workload>(object)
            .unwrap()
            .into()
    };
    let mut cache = one_group();
    let triggered = cache.apply_workloads(Applied(workload("ns")));
    assert!(triggered.is_empty(), "no LeaderWorkerSet uses it");
    let mut cache = one_group();
    let uses = annotated(annotation::GROUP_TEMPLATE_NAME, "t");
    cache.apply_leader_worker_sets(Applied(lws(&[uses])));
    let triggered = cache.apply_workloads(Applied(workload("ns")));
    assert_eq!((triggered.lws.len(), triggered.groups.len()), (1, 1));
    let triggered = cache.apply_workloads(Applied(workload("other")));
    assert!(triggered.is_empty());
}

#[test]
fn volcano_pod_group_triggers_its_group_and_lws() {
    let group = |owners: Value, labels: Value| {
        let metadata = json!({"name": "g", "namespace": "ns", "uid": "g", "ownerReferences": owners, "labels": labels});
        let metadata = serde_json::from_value(metadata).unwrap();
        crate::model::VolcanoGroup::new(&metadata)
    };
    let lws_labels = json!({label::NAME: "x"});
    let mut cache = one_group();
    let of_leader = group(owner("Pod", "x-0", "leader0"), lws_labels);
    let triggered = cache.apply_volcano_groups(Applied(of_leader));
    assert_eq!((triggered.lws.len(), triggered.groups.len()), (1, 1));
    let foreign = group(
        json!([]),
        json!({label::NAME: "x", label::GROUP_INDEX: "0"}),
    );
    let triggered = cache.apply_volcano_groups(Deleted(foreign));
    assert_eq!((triggered.lws.len(), triggered.groups.len()), (1, 1));
}

#[test]
fn deleting_a_pod_of_a_volcano_pod_group_triggers_the_lws_only_with_volcano() {
    let triggered_by_deletion = |capabilities| {
        let mut cache = one_group();
        cache.set_capabilities(capabilities);
        let named = || annotated(annotation::VOLCANO_GROUP_NAME, "g");
        cache.apply_pods(Applied(worker("0", "named", "sts0", &[named()])));
        let group = key("g");
        assert!(cache.volcano_groups().is_referenced(&group));
        let gone = Deleted(worker("0", "named", "sts0", &[named()]));
        let triggered = cache.apply_pods(gone);
        assert!(!cache.volcano_groups().is_referenced(&group));
        triggered.lws.len()
    };
    assert_eq!(triggered_by_deletion(crate::model::fixture::volcano()), 1);
    assert_eq!(triggered_by_deletion(crate::model::fixture::native()), 0);
}
