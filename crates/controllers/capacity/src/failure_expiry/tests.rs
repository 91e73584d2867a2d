//! The failures have the notation of [`failure_log`].

use lws_fixtures::*;

use super::*;
use crate::{observe, plan};

const DAY: i64 = 86_400;

fn snapshot(failures: &str, reported: &[&str]) -> LogSnapshot {
    let mut snapshot = LogSnapshot::observe(failure_log(failures), &Cache::default());
    snapshot.log.reported = reported.iter().map(|it| (*it).to_owned()).collect();
    snapshot
}

fn entry<'a>(snapshot: &'a mut LogSnapshot, uid: &str) -> &'a mut NodeFailure {
    snapshot.log.failures.get_mut(uid).unwrap()
}

fn status_patch(snapshot: &LogSnapshot, second: i64) -> Value {
    update(snapshot, &Timers::new(at(second)))
        .map_or(Value::Null, |step| step.body()["status"].take())
}

/// Returns the keys of the failures that the next write removes.
fn removed(snapshot: &LogSnapshot, second: i64) -> Vec<String> {
    let patch = status_patch(snapshot, second);
    let changes = patch["nodeFailures"].as_object().into_iter().flatten();
    let removals = changes.filter(|(_, it)| it.is_null());
    removals.map(|(uid, _)| uid.clone()).collect()
}

#[test]
fn each_change_of_the_avoided_nodes_is_announced_once() {
    for (reported, expected) in [
        (
            &[][..],
            &["New pods avoid node c", "New pods avoid nodes a, b"][..],
        ),
        (&["c"], &["New pods avoid nodes a, b"]),
        (&["a", "b", "c"], &[]),
    ] {
        let step = update(
            &snapshot("ab! ab! ab! C! C! C!", reported),
            &Timers::new(NOW),
        );
        let events = Vec::from_iter(step.iter().flat_map(|it| &it.on_success));
        assert_eq!(events.len(), expected.len(), "{reported:?}");
        for (event, start) in events.iter().zip(expected) {
            assert!(event.note.starts_with(start), "{}", event.note);
        }
    }
}

#[test]
fn new_failure_is_stored_with_the_current_time() {
    let mut snapshot = snapshot("A! A! A!", &[]);
    entry(&mut snapshot, "000").time = None;
    let patch = status_patch(&snapshot, 7);
    assert_eq!(patch["nodeFailures"]["000"]["time"], at(7).to_string());
    assert_eq!(patch["avoidedNodes"], json!(["a"]));
}

fn requeue_after(snapshot: &LogSnapshot, now: Timestamp) -> Option<std::time::Duration> {
    let timers = Timers::new(now);
    update(snapshot, &timers);
    timers.requeue_after()
}

#[test]
fn expired_and_invalid_failures_are_removed() {
    let mut snapshot = snapshot("A A A", &["a"]);
    entry(&mut snapshot, "001").time = Some(Time(at(50)));
    entry(&mut snapshot, "002").time = Some(Time(at(2 * DAY)));
    assert_eq!(
        status_patch(&snapshot, DAY),
        json!({"nodeFailures": {"000": null, "002": null}, "avoidedNodes": null})
    );
    assert_eq!(requeue_after(&snapshot, at(DAY)), Some(secs(50)));
}

#[test]
fn removing_the_policy_clears_the_status() {
    let mut snapshot = snapshot("A!", &["a"]);
    snapshot.log.policies.clear();
    assert_eq!(
        status_patch(&snapshot, 1),
        json!({"nodeFailures": {"000": null}, "avoidedNodes": null})
    );
}

#[test]
fn later_good_start_clears_the_failed_starts_of_its_nodes() {
    for (ready_at, min_ready, second, expected) in [
        (10, 0, 10, json!(["c"])),
        (10, 30, 39, json!(["a", "b", "c"])),
        (10, 30, 40, json!(["c"])),
        (-10, 0, 10, json!(["a", "b", "c"])),
    ] {
        let mut cache = Cache::default();
        cache.put(demo().size(2).spec(json!({"minReadySeconds": min_ready})));
        cache.put(worker_sts("demo", 0).replicas(1));
        for (pod, node) in [(leader("demo", 0), "a"), (worker("demo", 0, 1), "b")] {
            let pod = pod.size(2).on_node(node).created_at(at(-100));
            cache.put(pod.ready_since(at(ready_at)));
        }
        // An available group of another set clears no failure.
        cache.put(lws("x"));
        cache.put(leader("x", 0).size(1).on_node("c").ready_since(at(5)));
        let snapshot = LogSnapshot::observe(failure_log("aBc! ab! ab c c"), &cache);
        let patch = status_patch(&snapshot, second);
        assert_eq!(patch["avoidedNodes"], expected, "{ready_at} {second}");
        if expected == json!(["c"]) {
            let first = patch["nodeFailures"]["000"].as_object().unwrap();
            assert_eq!((&first["nodes"], &first["node"]), (&expected, &Value::Null));
            assert_eq!(removed(&snapshot, second), ["001"]);
        } else if min_ready > 0 {
            assert_eq!(requeue_after(&snapshot, at(second)), Some(secs(1)));
        }
    }
}

#[test]
fn failure_of_a_new_revision_counts_for_all_once_it_works_and_for_none_once_it_is_gone() {
    let mut snapshot = snapshot("ab! ab ab", &["a", "b"]);
    entry(&mut snapshot, "000").revision = "v2".to_owned();
    assert_eq!(removed(&snapshot, 0), ["000"]);
    snapshot.used_revisions.insert("v2".to_owned());
    assert_eq!(status_patch(&snapshot, 0), Value::Null);
    snapshot.ever_available_revisions.insert("v2".to_owned());
    let patch = status_patch(&snapshot, 0);
    assert_eq!(
        patch["nodeFailures"]["000"].get("revision"),
        Some(&Value::Null)
    );
}

#[test]
fn oldest_failures_beyond_the_limits_are_removed() {
    // The first failure is the oldest, and each later one has this many nodes of its own.
    let with_own_nodes = |failures: usize, nodes: usize| {
        let mut snapshot = snapshot(&"ab ".repeat(failures), &[]);
        for (uid, failure) in snapshot.log.failures.iter_mut().skip(1) {
            failure.time = Some(Time(at(1)));
            failure
                .nodes
                .extend((0..nodes).map(|it| format!("{uid}-{it}")));
        }
        snapshot
    };
    for (failures, nodes, is_removed) in [
        (10, 0, false),
        (11, 0, true),
        (101, 1, true),
        (11, 98, true),
    ] {
        let mut snapshot = with_own_nodes(failures, nodes);
        if nodes > 0 {
            entry(&mut snapshot, "000").nodes = vec!["z".to_owned()];
        }
        let expected = Vec::from_iter(is_removed.then_some("000"));
        assert_eq!(removed(&snapshot, 2), expected, "{failures} {nodes}");
    }

    let mut bad_image = with_own_nodes(11, 0);
    bad_image.used_revisions.insert("v2".to_owned());
    entry(&mut bad_image, "005").revision = "v2".to_owned();
    assert_eq!(removed(&bad_image, 2), ["005"]);
}

#[test]
fn reconcile_updates_the_logs_of_both_kinds_of_set_and_returns_for_the_expiry() {
    let policy = json!({"capacityPolicy": {"schedulingDeadlineSeconds": 0}});
    let failures = failure_log("A A A").failures;
    let roles = json!({"roles": [{"name": "a", "spec": policy}]});
    let mut object = disaggregated_set("pd").spec(roles).build();
    object.status.node_failures = failures.clone();
    let set = demo()
        .spec(policy)
        .status(json!({"nodeFailures": failures}));
    let mut cache = Cache::default();
    assert!(!cache.put(object).capacity.is_empty());
    assert!(!cache.put(set).capacity.is_empty());
    let plan = plan(&observe(&key("demo").namespace, &cache).unwrap(), NOW);
    assert_eq!(plan.steps.len(), 2);
    for step in &plan.steps {
        assert_eq!(step.body()["status"]["avoidedNodes"], json!(["a"]));
    }
    assert_eq!(plan.requeue_after, Some(secs(86_400)));
}
