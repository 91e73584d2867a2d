//! The HorizontalPodAutoscaler.

use jiff::Timestamp;
use lws_api::names::label as labels;
use lws_sim::actors::autoscaler::{MAX_REPLICAS, next};
use lws_sim::apiserver::{Key, Kind, Store};
use serde_json::json;

const LEADERS: &str =
    "leaderworkerset.sigs.k8s.io/name=demo,leaderworkerset.sigs.k8s.io/worker-index=0";

/// Builds a LeaderWorkerSet with groups of two pods and the given readiness.
fn lws(desired: i64, groups: &[bool], selector: &str) -> (Store, Key) {
    let mut store = Store::new(Timestamp::UNIX_EPOCH);
    let key = Key::new(Kind::LeaderWorkerSet, "default", "demo");
    let body = json!({"spec": {"replicas": desired}});
    store.create("user", key.clone(), body).unwrap();
    let status = json!({"status": {"hpaPodSelector": selector}});
    store.patch_status("lws", &key, &status).unwrap();
    for (group, is_ready) in groups.iter().enumerate() {
        for index in ["0", "1"] {
            let pod = Key::new(Kind::Pod, "default", &format!("demo-{group}-{index}"));
            let labels = json!({labels::NAME: "demo", labels::WORKER_INDEX: index});
            let body = json!({"metadata": {"labels": labels}, "spec": {"containers": []}});
            store.create("user", pod.clone(), body).unwrap();
            let ready = json!([{"type": "Ready", "status": "True"}]);
            let status = json!({"status": {"phase": "Running", "conditions": ready}});
            if *is_ready {
                store.patch_status("kubelet", &pod, &status).unwrap();
            }
        }
    }
    (store, key)
}

#[test]
fn replicas_follow_the_load() {
    // Columns: `spec.replicas`, the readiness of each group, the load, the new replicas.
    for (desired, groups, load, recommended) in [
        (2, vec![true, true], 2, None),
        (2, vec![true, true], 4, Some(4)),
        (2, vec![true, true], 1, Some(1)),
        (2, vec![true, true], 99, Some(MAX_REPLICAS)),
        // Groups that are still starting cause no further scale-up.
        (4, vec![true, true, false, false], 4, None),
        // Pods without metrics may be busy.
        (3, vec![true, true, false], 1, Some(2)),
        (2, vec![false, false], 4, None),
        (0, vec![true], 4, None),
    ] {
        let (store, key) = lws(desired, &groups, LEADERS);
        let found = next(&store, &key, load);
        assert_eq!(found, recommended, "{desired} {groups:?}, load {load}");
    }
}

#[test]
fn selector_determines_the_counted_pods() {
    let (store, key) = lws(2, &[true, true], "");
    assert_eq!(next(&store, &key, 3), None);
    let (store, key) = lws(2, &[true, true], "leaderworkerset.sigs.k8s.io/name=demo");
    assert_eq!(
        next(&store, &key, 3),
        Some(6),
        "workers are counted as well"
    );
}
