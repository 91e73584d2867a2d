//! The keys that each watch event enqueues. [`super`] explains the fixtures.

use lws_fixtures::{
    at, lws, native, node, owner, service, stateful_set, volcano, volcano_group, workload,
};
use lws_model::state::replacements::{self, Cause, Milestone, Replacement, State};

use super::*;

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
    cache.put(lws("x"));
    cache.put(leader_sts());
    cache.relist([
        leader(0),
        worker(0),
        leader(1).gated(),
        leader(2).annotation(annotation::GROUP_RECREATE_PENDING, "true"),
        leader(3),
        worker(3).retained(),
        leader(4).retained(),
        leader(9).of_lws("y").gated().retained(),
    ]);
    cache
}

#[test]
fn lws_change_triggers_itself_and_its_waiting_groups() {
    let all = enqueued(&["x"], &["x-1", "x-2", "x-3", "x-4"]);
    let only_lws = enqueued(&["x"], &[]);

    for (change, expected, case) in [
        (
            applied(lws("x").version(2).generation(2)),
            &all,
            "generation",
        ),
        (
            applied(lws("x").version(2).terminating()),
            &all,
            "deletion begins",
        ),
        (deleted(lws("x")), &all, "delete"),
        (Change::Relisted(Vec::new()), &all, "absent from a relist"),
        (applied(lws("x").version(2)), &only_lws, "status"),
        (
            applied(lws("x").version(2).label("team", "a")),
            &only_lws,
            "label",
        ),
        (
            relisted([lws("x")]),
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
    cache.delete(lws("x"));
    let all = enqueued(&["x"], &["x-0", "x-1", "x-2", "x-3", "x-4"]);
    assert_eq!(triggered_keys(&mut cache, applied(lws("x"))), all);
    let replacement = lws("x").uid("new");
    assert_eq!(triggered_keys(&mut cache, applied(replacement)), all);
}

#[test]
fn new_generation_resets_the_backoff() {
    for (change, is_reset) in [
        (applied(lws("x").version(2).generation(2)), true),
        (applied(lws("x").uid("new")), true),
        (deleted(lws("x")), true),
        (applied(lws("x").version(2)), false),
        (relisted([lws("x")]), false),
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
    let lws_and_waiting = enqueued(&["x"], &["x-3", "x-4"]);

    let by_label_only = stateful_set("z")
        .of_lws("x")
        .controlled_by("Deployment", "z", "z");
    for (change, expected, case) in [
        (
            applied(leader_sts().version(2)),
            lws_and_waiting.clone(),
            "leader StatefulSet",
        ),
        (
            deleted(leader_sts()),
            lws_and_waiting.clone(),
            "leader StatefulSet deleted",
        ),
        (
            applied(worker_sts(0)),
            enqueued(&["x"], &["x-0"]),
            "worker StatefulSet",
        ),
        (
            applied(worker_sts(7)),
            enqueued(&["x"], &["x-7"]),
            "leader not cached",
        ),
        (applied(by_label_only), enqueued(&["x"], &[]), "label only"),
        (
            applied(worker_sts(0).without_label(label::NAME)),
            enqueued(&[], &[]),
            "no label",
        ),
        (
            applied(
                stateful_set("z")
                    .of_lws("x")
                    .controlled_by("LeaderWorkerSet", "y", "y"),
            ),
            enqueued(&["x", "y"], &["x-9"]),
            "controller differs from the labeled LeaderWorkerSet",
        ),
        (
            relisted([leader_sts()]),
            enqueued(&[], &[]),
            "unchanged in a relist",
        ),
        (
            Change::Relisted(Vec::new()),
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
    cache.delete(leader_sts());
    assert_eq!(cache.put(leader_sts()), all);
    let orphan = leader_sts().version(2).orphaned();
    cache.put(orphan);
    let adopted = leader_sts().version(3);
    assert_eq!(cache.put(adopted), all);
}

#[test]
fn old_and_new_owners_are_both_triggered() {
    let mut cache = Cache::default();
    cache.put(worker_sts(0));
    let moved = worker_sts(0)
        .controlled_by("Pod", "y-0", "other")
        .version(2)
        .of_lws("y");
    assert_eq!(cache.put(moved), enqueued(&["x", "y"], &["x-0", "y-0"]));
    cache.put(leader(0));
    let moved = leader(0).version(2).of_lws("y");
    assert_eq!(cache.put(moved), enqueued(&["x", "y"], &["x-0"]));
}

#[test]
fn previous_worker_sts_triggers_the_replacement_leader() {
    let mut cache = one_group();
    cache.put(leader(0).uid("leader1"));
    let gone = cache.delete(worker_sts(0));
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
            cache.put(service("x").of_lws("x").owners(owners.clone())),
            expected
        );
        assert_eq!(
            cache.delete(service("x").of_lws("x").owners(owners)),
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
        let actual = Cache::default().put(service("x").of_lws("x").owners(owners.clone()));
        assert_eq!(!actual.is_empty(), triggered, "{api_version}");
    }
}

#[test]
fn only_an_orphaned_revision_triggers_its_lws() {
    let mut cache = five_groups();
    let triggers = cache.put(revision("x-a"));
    assert_eq!(triggers.lws, [key("x")].into());
    let owned = revision("x-b").controlled_by("LeaderWorkerSet", "x", "x-uid");
    assert!(cache.put(owned).is_empty());
    assert!(
        cache
            .apply_revisions(Change::Relisted(Vec::new()))
            .is_empty()
    );
}

#[test]
fn only_relevant_pod_changes_trigger_the_lws() {
    let changed_leader = || leader(0).version(2);
    for (change, triggered, case) in [
        (applied(leader(7)), true, "leader created"),
        (applied(worker(7)), false, "worker created"),
        (deleted(leader(0)), true, "leader deleted"),
        (deleted(worker(0)), false, "worker deleted"),
        (
            deleted(worker(0).annotation(annotation::WORKLOAD_AWARE_SCHEDULING, "replica")),
            true,
            "worker of a gang deleted",
        ),
        (applied(leader(0).uid("leader1")), true, "leader replaced"),
        (
            applied(changed_leader().exhausted()),
            true,
            "out of restarts",
        ),
        (
            applied(worker(0).version(2).exhausted()),
            false,
            "same on a worker",
        ),
        (
            applied(changed_leader().annotation(annotation::RECOVER, "true")),
            false,
            "irrelevant annotation",
        ),
        (
            applied(changed_leader().phase("Running")),
            false,
            "running but not ready",
        ),
        (applied(changed_leader().ready()), true, "leader ready"),
        (
            applied(worker(0).version(2).ready()),
            true,
            "last worker ready",
        ),
        (
            applied(changed_leader().terminating()),
            true,
            "leader terminating",
        ),
        (
            applied(changed_leader().label(label::REVISION, "r2")),
            true,
            "leader of another revision",
        ),
        (
            Change::Relisted(Vec::new()),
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
    let pod = || worker(0).label(ds_label::NAME, "my-ds");
    let not_scheduled = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "lastTransitionTime": "2026-01-01T00:00:00Z"});
    for (changed, triggered, case) in [
        (pod().ready(), true, "ready"),
        (pod().condition(not_scheduled), true, "unschedulable"),
        (pod().terminating(), true, "terminating"),
        (
            pod().label(ds_label::SUBROLE, "a"),
            true,
            "sub-role assigned",
        ),
        (pod().phase("Running"), false, "running"),
        (
            pod().annotation(annotation::RECOVER, "true"),
            false,
            "annotated",
        ),
    ] {
        let mut cache = Cache::default();
        cache.put(pod());
        let actual = cache.put(changed.version(2));
        assert_eq!(actual.ds.contains(&key("my-ds")), triggered, "{case}");
    }
}

#[test]
fn pod_changes_trigger_their_group() {
    for (change, expected) in [
        (applied(leader(0).version(2)), vec!["x-0"]),
        (applied(worker(0).version(2).terminating()), vec!["x-0"]),
        (applied(worker(7)), vec!["x-7"]),
        (deleted(worker(0)), vec!["x-0"]),
        (deleted(leader(0)), vec!["x-0"]),
        (
            applied(
                worker(0)
                    .version(2)
                    .annotation(annotation::LEADER_NAME, "x-5"),
            ),
            vec!["x-0", "x-5"],
        ),
        (relisted([leader(0)]), vec!["x-0"]),
        (relisted([leader(0), worker(0)]), vec![]),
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
fn deleted_and_bound_pods_trigger_the_lws_of_a_gated_leader() {
    for (change, is_triggered) in [
        (deleted(worker(0)), true),
        // A new UID under the same name implies a deletion.
        (applied(worker(0).uid("worker9")), true),
        (applied(worker(7).on_node("n")), true),
        (applied(worker(7)), false),
    ] {
        let triggers = five_groups().apply_pods(change.clone());
        assert_eq!(triggers.lws.contains(&key("x")), is_triggered, "{change:?}");
    }
}

#[test]
fn exited_hash_pod_with_a_finalizer_triggers_the_lws_of_a_gated_leader() {
    let terminating = || worker(0).hash_identity().terminating();
    for (finalizers, grace, is_triggered) in [
        (vec!["example.com/job"], 0, true),
        (vec!["example.com/job"], 30, false),
        (vec![], 0, false),
    ] {
        let mut cache = Cache::default();
        cache.put(lws_fixtures::lws("x"));
        cache.relist([leader(1).hash_identity().gated(), terminating()]);
        let metadata =
            serde_json::json!({"finalizers": finalizers, "deletionGracePeriodSeconds": grace});
        let triggers = cache.apply_pods(applied(terminating().version(2).metadata(metadata)));
        assert_eq!(
            triggers.lws.contains(&key("x")),
            is_triggered,
            "{finalizers:?} {grace}"
        );
    }
}

/// Builds a LeaderWorkerSet with this `exclusive-topology` annotation and leaders 0 to 2 on node
/// `node1`. Only leader 1 has its worker StatefulSet.
fn exclusive(topology: &str) -> Cache {
    let mut cache = Cache::default();
    cache.put(lws("x").annotation(annotation::EXCLUSIVE_TOPOLOGY, topology));
    cache.relist([
        leader(0).on_node("node1"),
        leader(1).on_node("node1"),
        leader(2).on_node("node1"),
        leader(3).on_node("node2"),
        leader(4),
        worker(5).on_node("node1"),
    ]);
    cache.relist([worker_sts(1), worker_sts(2).controller_uid("previous")]);
    cache
}

#[test]
fn node_labels_trigger_groups_that_wait_for_topology() {
    let (waiting, none) = (enqueued(&[], &["x-0", "x-2"]), Triggers::default());
    for (topology, expected) in [("rack", &waiting), ("", &none)] {
        let mut cache = exclusive(topology);
        cache.relist([node("node1"), node("node2")]);
        assert_eq!(cache.put(node("node1").version(2)), none, "same labels");
        let labeled = node("node1").label("rack", "a").version(3);
        assert_eq!(cache.put(labeled), *expected, "{topology}");
    }
}

#[test]
fn deleted_node_is_lost_for_as_long_as_it_has_pods() {
    let mut cache = exclusive("");
    cache.relist([node("node1"), node("node2")]);
    let lost = |cache: &Cache| cache.pods_on_lost_nodes(&key("x")).count();
    assert_eq!(lost(&cache), 0);
    let owners = enqueued(&["x"], &["x-3"]);
    assert_eq!(cache.delete(node("node2")), owners);
    assert_eq!(lost(&cache), 1);
    assert_eq!(cache.put(node("node2")), owners);
    assert_eq!(lost(&cache), 0);
    // A manager that starts after the deletion sees only the pod.
    cache.put(leader(4).on_node("node3").version(2));
    assert_eq!(lost(&cache), 1);
}

#[test]
fn worker_sts_is_found_by_the_leader_hostname() {
    let mut cache = exclusive("rack");
    cache.put(leader(1).version(2).on_node("node1").hostname("h"));
    let triggered = cache.put(node("node1"));
    assert!(triggered.groups.contains(&key("x-1")));
    cache.put(
        stateful_set("h")
            .of_lws("x")
            .controlled_by("Pod", "x-1", "leader1"),
    );
    let triggered = cache.put(node("node1").label("rack", "a").version(2));
    assert!(!triggered.groups.contains(&key("x-1")));
}

#[test]
fn workload_triggers_lws_with_a_group_template_name_in_its_namespace() {
    let mut cache = one_group();
    let triggered = cache.put(workload("w"));
    assert!(triggered.is_empty(), "no LeaderWorkerSet uses it");
    let mut cache = one_group();

    cache.put(lws("x").annotation(annotation::GROUP_TEMPLATE_NAME, "t"));
    let triggered = cache.put(workload("w"));
    assert_eq!((triggered.lws.len(), triggered.groups.len()), (1, 1));
    let triggered = cache.put(workload("w").namespace("other"));
    assert!(triggered.is_empty());
}

#[test]
fn volcano_pod_group_triggers_its_group_and_lws() {
    let group = || volcano_group("g").of_lws("x");
    let mut cache = one_group();
    let of_leader = group().controlled_by("Pod", "x-0", "leader0");
    let triggered = cache.put(of_leader);
    assert_eq!((triggered.lws.len(), triggered.groups.len()), (1, 1));
    let foreign = group().in_group(0);
    let triggered = cache.delete(foreign);
    assert_eq!((triggered.lws.len(), triggered.groups.len()), (1, 1));
}

#[test]
fn deleting_a_pod_of_a_volcano_pod_group_triggers_the_lws_only_with_volcano() {
    let triggered_by_deletion = |capabilities| {
        let mut cache = one_group();
        cache.set_capabilities(capabilities);

        cache.put(
            worker(0)
                .uid("named")
                .annotation(annotation::VOLCANO_GROUP_NAME, "g"),
        );
        let group = key("g");
        assert!(cache.volcano_groups().is_referenced(&group));
        let triggered = cache.delete(
            worker(0)
                .uid("named")
                .annotation(annotation::VOLCANO_GROUP_NAME, "g"),
        );
        assert!(!cache.volcano_groups().is_referenced(&group));
        triggered.lws.len()
    };
    assert_eq!(triggered_by_deletion(volcano()), 1);
    assert_eq!(triggered_by_deletion(native()), 0);
}

#[test]
fn changed_replacement_enqueues_only_the_sets_that_depend_on_it() {
    let workload = |name: &str, cause, state, progress: u32| {
        let entry = Replacement {
            state,
            reached: Milestone::Scheduled,
            progress_time: at(progress.into()),
            ..Replacement::new("group", cause, at(0))
        };
        let (key, value) = replacements::encode(&[entry]);
        stateful_set(name).annotation(key, value).version(progress)
    };
    for (cause, state, state_of_other, expected) in [
        (
            Cause::Eviction,
            State::WaitingForNodes,
            State::Loading,
            true,
        ),
        (
            Cause::Eviction,
            State::WaitingForNodes,
            State::Starting,
            false,
        ),
        (Cause::Eviction, State::Loading, State::Loading, false),
        (Cause::Recreation, State::Loading, State::Loading, true),
        (Cause::Recreation, State::Available, State::Loading, false),
    ] {
        let mut cache = Cache::default();
        cache.put(workload("x", cause, state, 1));
        cache.put(workload("y", Cause::Eviction, State::Starting, 2));
        let triggers = cache.put(workload("y", Cause::Eviction, state_of_other, 3));
        let case = format!("{cause:?}, {state:?}, {state_of_other:?}");
        assert_eq!(triggers.lws.contains(&key("x")), expected, "{case}");
    }
}

#[test]
fn held_rollout_triggers_the_children_that_replace_evicted_groups() {
    let ds = |held: bool| {
        let record =
            json!({"phase": "Updating", "updateStartTime": at(0).to_string(), "held": held});
        let ds = lws_fixtures::disaggregated_set("ds").version(u32::from(held) + 1);
        ds.status(json!({"record": record}))
    };
    let child = |name| lws(name).label(lws_api::names::ds_label::NAME, "ds");
    let mut cache = Cache::default();
    cache.put(child("x").spec(json!({"disruptionPolicy": {"waitForReplacementSeconds": 60}})));
    cache.put(child("y"));
    cache.put(ds(false));
    assert_eq!(Vec::from_iter(cache.put(ds(true)).lws), [key("x")]);
}
