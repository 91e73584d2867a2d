//! Updates that trigger no reconcile, and similar ones that do. [`super`] explains the fixtures.

use super::*;

/// Builds a cache with the leader and worker StatefulSet of group 0.
fn group() -> Cache {
    let mut cache = Cache::default();
    cache.apply_stateful_sets(Change::relisted(vec![worker_sts("0", "sts0", "leader0")]));
    cache.apply_pods(Change::relisted(vec![leader0(&[])]));
    cache
}

fn on_node(node: &str) -> Edit<'static> {
    ("/spec/nodeName", node.into())
}

fn status(status: Value) -> Edit<'static> {
    ("/status", status)
}

fn running() -> Edit<'static> {
    status(json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}))
}

fn restarted() -> Edit<'static> {
    let container =
        json!({"name": "c", "restartCount": 1, "image": "", "imageID": "", "ready": true});
    status(json!({"phase": "Running", "containerStatuses": [container]}))
}

/// Applies a version of the first worker and returns whether its group is triggered.
fn triggers_group(cache: &mut Cache, edits: &[Edit<'_>]) -> bool {
    let triggers = cache.apply_pods(Change::Applied(worker0(edits)));
    triggers.groups.contains(&key("x-0"))
}

#[test]
fn healthy_worker_startup_triggers_nothing() {
    let mut cache = group();
    // The last worker to become ready does trigger the group, so this is the first of two.
    let edits = [version("2"), ("/spec/replicas", 2.into())];
    let sts = stateful_set("x-0", "sts0", owner("Pod", "x-0", "leader0"), &edits);
    cache.apply_stateful_sets(Change::Applied(sts));
    for (edits, case) in [
        (vec![], "created"),
        (vec![version("2"), on_node("n")], "bound"),
        (vec![version("3"), on_node("n"), running()], "ready"),
    ] {
        assert!(!triggers_group(&mut cache, &edits), "{case}");
    }
}

#[test]
fn unhealthy_worker_triggers_its_group() {
    let unlabeled = ("/metadata/labels", json!({label::WORKER_INDEX: "1"}));
    for (edits, case) in [
        (vec![restarted()], "restarted"),
        (vec![terminating()], "terminating"),
        (vec![status(json!({"phase": "Failed"}))], "failed"),
        (vec![status(json!({"phase": "Unknown"}))], "unknown"),
        (vec![retained()], "kept by a finalizer"),
        (vec![unlabeled], "not labeled with a LeaderWorkerSet"),
        (
            vec![annotated("leaderworkerset.sigs.k8s.io/x", "y")],
            "annotated",
        ),
    ] {
        let mut cache = group();
        triggers_group(&mut cache, &[]);
        let edits: Vec<_> = edits.into_iter().chain([version("2")]).collect();
        assert!(triggers_group(&mut cache, &edits), "{case}");
        if case != "annotated" {
            let again: Vec<_> = edits.into_iter().chain([version("3")]).collect();
            assert!(triggers_group(&mut cache, &again), "still {case}");
            assert!(
                triggers_group(&mut cache, &[version("4")]),
                "no longer {case}"
            );
        }
    }
}

/// A failure in a starting group may be acted on only after the other workers have started.
#[test]
fn every_worker_update_triggers_a_group_with_a_restarted_or_deleted_pod() {
    let second = |version: &str| {
        let mut pod = worker(
            "0",
            "worker1",
            "sts0",
            &[("/metadata/resourceVersion", version.into()), running()],
        );
        pod.meta.key = key("x-0-2");
        Change::Applied(pod)
    };
    let triggers =
        |cache: &mut Cache, version: &str| !cache.apply_pods(second(version)).groups.is_empty();
    let mut cache = group();
    triggers_group(&mut cache, &[]);
    assert!(!triggers(&mut cache, "2"), "healthy");
    triggers_group(&mut cache, &[version("3"), restarted()]);
    assert!(triggers(&mut cache, "4"), "a worker restarted");
    cache.apply_pods(Change::Deleted(worker0(&[version("5")])));
    assert!(triggers(&mut cache, "6"), "a worker was deleted");
    cache.remove_tombstone(&key("x-0"), &"worker0".into());
    assert!(!triggers(&mut cache, "7"), "the deletion was handled");
    cache.apply_pods(Change::Applied(leader0(&[version("8"), restarted()])));
    assert!(triggers(&mut cache, "9"), "the leader restarted");
    cache.apply_pods(Change::Deleted(leader0(&[version("10")])));
    assert!(triggers(&mut cache, "11"), "the leader is gone");
}

#[test]
fn worker_sts_status_triggers_only_when_readiness_changes() {
    let sts = |version: &str, replicas: i32, available: i32| {
        let edits = [
            ("/metadata/resourceVersion", version.into()),
            ("/spec/replicas", replicas.into()),
            (
                "/status",
                json!({"replicas": available, "availableReplicas": available}),
            ),
        ];
        stateful_set("x-0", "sts0", owner("Pod", "x-0", "leader0"), &edits)
    };
    let mut cache = Cache::default();
    let mut is_triggered = |sts| !cache.apply_stateful_sets(Change::Applied(sts)).is_empty();
    assert!(is_triggered(sts("1", 2, 0)), "created");
    assert!(!is_triggered(sts("2", 2, 1)), "one of two");
    assert!(is_triggered(sts("3", 2, 2)), "ready");
    assert!(is_triggered(sts("4", 2, 1)), "unready again");
    let mut terminating_sts = sts("5", 2, 1);
    terminating_sts.meta.deletion_timestamp = Some(jiff::Timestamp::UNIX_EPOCH);
    assert!(is_triggered(terminating_sts), "terminating");
}

#[test]
fn last_worker_triggers_its_group_when_created_and_when_started() {
    let mut cache = group();
    let size = || annotated(annotation::SIZE, "2");
    assert!(triggers_group(&mut cache, &[size()]));
    assert!(!triggers_group(
        &mut cache,
        &[size(), version("2"), on_node("n")]
    ));
    assert!(triggers_group(
        &mut cache,
        &[size(), version("3"), running()]
    ));
}

#[test]
fn worker_readiness_is_counted_from_pods_without_a_stateful_set_status() {
    let mut cache = group();
    // Returns whether the LeaderWorkerSet is triggered, and whether the workers are ready.
    let mut apply = |name, owner, edits: &[Edit<'_>]| {
        let mut pod = worker("0", name, owner, edits);
        pod.meta.key = key(name);
        let triggers = cache.apply_pods(Change::Applied(pod));
        let sts = cache.with_ready_workers(cache.stateful_set(&key("x-0")).unwrap());
        (triggers.lws.contains(&key("x")), sts.is_ready())
    };
    for (name, owner) in [
        ("x-0-9", "sts0"),
        ("x-0-0", "sts0"),
        ("x-0-01", "sts0"),
        ("x-0-1", "other"),
    ] {
        assert!(!apply(name, owner, &[running()]).1, "{name} of {owner}");
    }
    assert_eq!(
        apply("x-0-1", "sts0", &[version("2"), running()]),
        (true, true)
    );
    assert_eq!(
        apply("x-0-1", "sts0", &[version("3"), running()]),
        (false, true)
    );
    assert_eq!(apply("x-0-1", "sts0", &[version("4")]), (true, false));
}
