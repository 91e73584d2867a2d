//! Rejected pods count against their node from the moment at which they are observed.

use lws_api::names::{annotation, ds_label};
use lws_fixtures::{Builder, NOW, at, disaggregated_set, key, lws, node, secs};
use lws_model::{Ds, KUEUE_TIMEOUT, Lws, Pod};
use serde_json::{Value, json};

use super::{CacheExt, leader, worker, worker_sts};
use crate::{Cache, TOMBSTONE_TTL};

const REJECTION: &str = "UnexpectedAdmissionError";

fn policy() -> Value {
    json!({"capacityPolicy": {"schedulingDeadlineSeconds": 0, "avoidNodes": {}}})
}

/// Starts the set `x` with `avoidNodes`. Its revision `r` has been available.
fn avoiding() -> Builder<Lws> {
    lws("x")
        .spec(policy())
        .status(json!({"everAvailableRevisions": ["r"]}))
}

/// Builds a cache in which four groups are starting.
fn cache_with(set: Builder<Lws>) -> Cache {
    let mut cache = Cache::default();
    cache.put(node("bad"));
    cache.put(set);
    for group in 0..4 {
        cache.put(leader(group));
        cache.put(worker_sts(group));
    }
    cache
}

fn failed(pod: Builder<Pod>, reason: &str) -> Builder<Pod> {
    pod.revision("r")
        .on_node("bad")
        .status(json!({"phase": "Failed", "reason": reason}))
}

/// Returns the nodes of each failure in the log of a set.
fn failed_nodes(cache: &Cache, name: &str) -> Vec<String> {
    let log = cache.failure_log_for(cache.lws(&key(name)).unwrap());
    let failures = log.into_iter().flat_map(|it| it.failures.into_values());
    let nodes = failures.flat_map(|it| it.nodes.into_iter().chain([it.node]));
    nodes.filter(|it| !it.is_empty()).collect()
}

fn count(cache: &Cache) -> usize {
    let log = cache.failure_log_for(cache.lws(&key("x")).unwrap());
    log.map_or(0, |log| log.failures.len())
}

#[test]
fn each_rejection_counts_before_anything_is_stored() {
    let mut cache = cache_with(avoiding());
    let triggers = cache.put(failed(worker(0), REJECTION));
    assert!(triggers.capacity.contains(&key("")));
    cache.delete(failed(worker(0), REJECTION).terminating());
    assert_eq!(count(&cache), 1);
    cache.put(failed(worker(0).uid("replacement"), REJECTION));
    assert_eq!(count(&cache), 2);
    cache.put(failed(leader(0), "OutOfnvidia.com/gpu"));
    assert_eq!(failed_nodes(&cache, "x"), ["bad"; 3]);
}

#[test]
fn node_reboot_under_serving_groups_counts_no_failure() {
    let mut cache = cache_with(avoiding());
    let serving = |group: u32| {
        leader(group).annotation(annotation::GROUP_WAS_READY, format!("leader{group}"))
    };
    for group in 0..4 {
        cache.put(serving(group));
        cache.put(failed(serving(group), REJECTION));
    }
    // A leader can be gone or replaced before the kubelet reports its worker.
    cache.delete(failed(serving(2), REJECTION));
    cache.put(leader(3).uid("replacement"));
    for group in 0..4 {
        cache.put(failed(worker(group), REJECTION));
    }
    assert_eq!(count(&cache), 0);
}

#[test]
fn other_failures_do_not_count() {
    let disrupted = json!({"type": "DisruptionTarget", "status": "True"});
    let has_run = json!({"containerStatuses": [{"name": "c", "restartCount": 0}]});
    for pod in [
        failed(worker(0), ""),
        failed(worker(0), "Evicted").status(has_run),
        failed(worker(0), "Preempting"),
        failed(worker(0), REJECTION).terminating(),
        failed(worker(0), REJECTION).condition(disrupted),
        failed(worker(0), REJECTION).name("not-a-member"),
    ] {
        let mut cache = cache_with(avoiding());
        cache.put(pod.clone());
        assert_eq!(count(&cache), 0, "{pod:?}");
    }
}

#[test]
fn stored_rejection_counts_once() {
    let mut cache = cache_with(avoiding());
    cache.put(failed(worker(0), REJECTION));
    cache.put(failed(worker(1), REJECTION));
    let stored = json!({"node": "bad", "time": NOW.to_string()});
    let failures = json!({"worker0": stored, "worker1": stored, "worker2": stored});
    cache.put(avoiding().status(json!({"nodeFailures": failures})));
    // The pod watch of a standby can be behind its other watches.
    cache.put(failed(worker(2), REJECTION));
    assert!(cache.unstored_failures.is_empty());
    assert_eq!(failed_nodes(&cache, "x"), ["bad"; 3]);
}

#[test]
fn rejected_pod_counts_although_it_is_listed_before_its_set() {
    let mut cache = Cache::default();
    cache.put(failed(leader(0), REJECTION));
    cache.put(avoiding());
    assert_eq!(count(&cache), 1);
}

#[test]
fn unstored_rejections_do_not_accumulate() {
    let endings: [fn(&mut Cache); 3] = [
        |cache| drop(cache.delete(avoiding())),
        |cache| drop(cache.put(lws("x"))),
        |cache| {
            cache.expire_tombstones(secs(0));
            cache.expire_tombstones(TOMBSTONE_TTL + secs(1));
        },
    ];
    for end in endings {
        let mut cache = cache_with(avoiding());
        for group in 0..150 {
            cache.put(failed(leader(group), REJECTION));
        }
        assert_eq!(count(&cache), 100);
        end(&mut cache);
        assert!(cache.unstored_failures.is_empty());
    }
}

#[test]
fn all_children_of_a_ds_share_its_log() {
    let ds: Builder<Ds> =
        disaggregated_set("pd").spec(json!({"roles": [{"name": "a", "spec": policy()}]}));
    let child = |set: Builder<Lws>, uid: &str| {
        set.label(ds_label::NAME, "pd")
            .controlled_by("DisaggregatedSet", "pd", uid)
    };
    let mut cache = cache_with(child(avoiding(), "pd-uid"));
    cache.put(ds);
    cache.put(child(lws("other-role"), "pd-uid"));
    cache.put(child(lws("of-an-earlier-ds"), "another-uid"));
    cache.put(failed(worker(0), REJECTION));
    cache.put(failed(worker(1), REJECTION));
    let triggers = cache.put(failed(worker(2), REJECTION));
    assert!(triggers.capacity.contains(&key("")));
    assert_eq!(failed_nodes(&cache, "other-role"), ["bad"; 3]);
    assert!(failed_nodes(&cache, "of-an-earlier-ds").is_empty());
}

fn stopped_by_kueue(pod: Builder<Pod>, reason: &str) -> Builder<Pod> {
    let since = at(5).to_string();
    pod.condition(json!({
        "type": "TerminationTarget", "status": "True", "reason": reason, "lastTransitionTime": since,
    }))
}

#[test]
fn only_a_timeout_of_kueue_is_no_disruption() {
    for (reason, expected) in [
        ("WorkloadEvictedDueToPreempted", Some(at(5))),
        ("WorkloadEvictedDueToClusterQueueStopped", Some(at(5))),
        (KUEUE_TIMEOUT, None),
    ] {
        let conditions = stopped_by_kueue(worker(0), reason).build().conditions;
        let found = (conditions.is_disrupted(), conditions.disrupted_at());
        assert_eq!(found, (expected.is_some(), expected), "{reason}");
    }
}

#[test]
fn timeout_of_kueue_is_one_missed_deadline_of_the_whole_group() {
    let policy = json!({"capacityPolicy": {"avoidNodes": {"afterFailures": 2}}});
    let mut cache = cache_with(avoiding().spec(policy));
    cache.put(node("other"));
    cache.put(lws_fixtures::worker_sts("x", 0));
    let pods = [
        (lws_fixtures::leader("x", 0), "other"),
        (lws_fixtures::worker("x", 0, 1), "bad"),
    ]
    .map(|(pod, node)| {
        pod.size(2)
            .revision("r")
            .on_node(node)
            .status(json!({"phase": "Running"}))
    });
    for pod in pods.clone() {
        cache.put(pod);
    }
    for pod in pods {
        cache.put(stopped_by_kueue(pod, KUEUE_TIMEOUT));
    }
    assert_eq!(count(&cache), 1);
    assert_eq!(failed_nodes(&cache, "x"), ["bad", "other"]);
}

#[test]
fn pod_that_becomes_ready_enqueues_a_log_with_failures() {
    let mut cache = cache_with(avoiding());
    assert!(cache.put(worker(1).ready()).capacity.is_empty());
    cache.put(failed(worker(0), REJECTION));
    assert!(cache.put(worker(2).ready()).capacity.contains(&key("")));
}
