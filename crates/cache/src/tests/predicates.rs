//! Updates that trigger no reconcile, and similar ones that do. [`super`] explains the fixtures.

use lws_model::state::RestartCounts;

use super::*;

/// Builds a cache with the leader and worker StatefulSet of group 0.
fn group() -> Cache {
    let mut cache = Cache::default();
    cache.relist([worker_sts(0)]);
    cache.relist([leader(0)]);
    cache
}

/// Applies a version of the first worker and returns whether its group is triggered.
fn triggers_group(cache: &mut Cache, worker: Builder<Pod>) -> bool {
    cache.put(worker).groups.contains(&key("x-0"))
}

#[test]
fn healthy_worker_startup_triggers_nothing() {
    let mut cache = group();
    // The last worker to become ready does trigger the group, so this is the first of two.
    cache.put(worker_sts(0).version(2).replicas(2));
    for (pod, case) in [
        (worker(0), "created"),
        (worker(0).version(2).on_node("n"), "bound"),
        (worker(0).version(3).on_node("n").ready(), "ready"),
    ] {
        assert!(!triggers_group(&mut cache, pod), "{case}");
    }
}

#[test]
fn unhealthy_worker_triggers_its_group() {
    let unlabeled = worker(0)
        .without_label(label::NAME)
        .without_label(label::GROUP_INDEX);
    for (pod, case) in [
        (worker(0).restarted(), "restarted"),
        (worker(0).terminating(), "terminating"),
        (worker(0).phase("Failed"), "failed"),
        (worker(0).phase("Unknown"), "unknown"),
        (worker(0).retained(), "kept by a finalizer"),
        (unlabeled, "not labeled with a LeaderWorkerSet"),
        (
            worker(0).annotation("leaderworkerset.sigs.k8s.io/x", "y"),
            "annotated",
        ),
    ] {
        let mut cache = group();
        triggers_group(&mut cache, worker(0));
        assert!(triggers_group(&mut cache, pod.clone().version(2)), "{case}");
        if case != "annotated" {
            assert!(triggers_group(&mut cache, pod.version(3)), "still {case}");
            assert!(
                triggers_group(&mut cache, worker(0).version(4)),
                "no longer {case}"
            );
        }
    }
}

/// A failure in a starting group may be acted on only after the other workers have started.
#[test]
fn every_worker_update_triggers_a_group_with_a_restarted_or_deleted_pod() {
    let second = || worker(0).name("x-0-2").uid("worker1").ready();
    let triggers =
        |cache: &mut Cache, version: u32| !cache.put(second().version(version)).groups.is_empty();
    let mut cache = group();
    triggers_group(&mut cache, worker(0));
    assert!(!triggers(&mut cache, 2), "healthy");
    triggers_group(&mut cache, worker(0).version(3).restarted());
    assert!(triggers(&mut cache, 4), "a worker restarted");
    cache.delete(worker(0).version(5));
    assert!(triggers(&mut cache, 6), "a worker was deleted");
    cache.remove_tombstone(&key("x-0"), &"worker0".into());
    assert!(!triggers(&mut cache, 7), "the deletion was handled");
    cache.put(leader(0).version(8).restarted());
    assert!(triggers(&mut cache, 9), "the leader restarted");
    cache.delete(leader(0).version(10));
    assert!(triggers(&mut cache, 11), "the leader is gone");
}

#[test]
fn worker_sts_status_triggers_only_when_readiness_changes() {
    let with_available = |pods| worker_sts(0).replicas(2).current(pods).available(pods);
    let mut cache = Cache::default();
    let mut is_triggered = |sts: Builder<StatefulSet>| !cache.put(sts).is_empty();
    assert!(is_triggered(with_available(0).version(1)), "created");
    assert!(!is_triggered(with_available(1).version(2)), "one of two");
    assert!(is_triggered(with_available(2).version(3)), "ready");
    assert!(is_triggered(with_available(1).version(4)), "unready again");
    let terminating_sts = with_available(1).version(5).terminating();
    assert!(is_triggered(terminating_sts.clone()), "terminating");
    let held_by_finalizer =
        terminating_sts.metadata(serde_json::json!({"finalizers": ["example.com/hold"]}));
    assert!(
        is_triggered(held_by_finalizer.version(6)),
        "kept by another program"
    );
}

#[test]
fn last_worker_triggers_its_group_when_created_and_when_started() {
    let mut cache = group();

    assert!(triggers_group(&mut cache, worker(0).size(2)));
    assert!(!triggers_group(
        &mut cache,
        worker(0).size(2).version(2).on_node("n")
    ));
    assert!(triggers_group(
        &mut cache,
        worker(0).size(2).version(3).ready()
    ));
}

#[test]
fn worker_readiness_is_counted_from_pods_without_a_stateful_set_status() {
    let mut cache = group();
    // Returns whether the LeaderWorkerSet is triggered, and whether the workers are ready.
    let mut apply = |pod: Builder<Pod>| {
        let triggers = cache.put(pod);
        let sts = cache.with_ready_workers(cache.stateful_set(&key("x-0")).unwrap());
        (triggers.lws.contains(&key("x")), sts.is_ready())
    };
    for (name, owner) in [
        ("x-0-9", "sts0"),
        ("x-0-0", "sts0"),
        ("x-0-01", "sts0"),
        ("x-0-1", "other"),
    ] {
        let pod = worker(0).name(name).uid(name).controller_uid(owner).ready();
        assert!(!apply(pod).1, "{name} of {owner}");
    }
    assert_eq!(
        apply(worker(0).uid("x-0-1").version(2).ready()),
        (true, true)
    );
    assert_eq!(
        apply(worker(0).uid("x-0-1").version(3).ready()),
        (false, true)
    );
    assert_eq!(apply(worker(0).uid("x-0-1").version(4)), (true, false));
}

#[test]
fn worker_counts_as_ready_while_only_an_ignored_container_is_down() {
    let rules = json!([{"action": "Ignore", "containerNames": ["log"]}]);
    let mut cache = group();
    cache.put(lws_fixtures::lws("x").spec(json!({"failurePolicy": {"rules": rules}})));
    for (version, unready, expected) in [(2, "log", true), (3, "main", false), (4, "log", true)] {
        let containers = ["main", "log"]
            .map(|name| json!({"name": name, "restartCount": 0, "ready": name != unready}));
        let status = json!({"containerStatuses": containers});
        let triggers = cache.put(worker(0).version(version).phase("Running").status(status));
        assert!(triggers.lws.contains(&key("x")), "{version}");
        let sts = cache.with_ready_workers(cache.stateful_set(&key("x-0")).unwrap());
        assert_eq!(sts.is_ready(), expected, "{version}");
    }
}

#[test]
fn any_edit_but_scaling_triggers_the_running_groups() {
    let triggers_group = |edited: Builder<Lws>| {
        let mut cache = group();
        cache.put(lws_fixtures::lws("x"));
        cache.put(edited.version(2)).groups.contains(&key("x-0"))
    };
    for (spec, expected) in [
        (json!({"failurePolicy": {}}), true),
        (json!({"capacityPolicy": {}}), true),
        (json!({"startupPolicy": "LeaderReady"}), true),
        (json!({"replicas": 7, "capacityPolicy": {}}), true),
        (json!({"replicas": 7}), false),
    ] {
        let edited = lws_fixtures::lws("x").spec(spec.clone());
        assert_eq!(triggers_group(edited), expected, "{spec}");
    }
    assert!(triggers_group(
        lws_fixtures::lws("x").annotation("any", "value")
    ));
}

#[test]
fn restart_counts_trigger_a_running_group_only_when_they_are_corrected() {
    let with = |counts| lws_fixtures::lws("x").annotation(RestartCounts::ANNOTATIONS[0], counts);
    for (old, expected) in [("{}", false), ("null", true)] {
        let mut cache = group();
        cache.put(with(old));
        let triggers = cache.put(with(r#"{"r/1":1}"#).version(2));
        assert_eq!(triggers.groups.contains(&key("x-0")), expected, "{old}");
    }
}
