//! A HorizontalPodAutoscaler with a per-pod metric, which reads only the scale subresource.
//!
//! Load is spread over the ready groups, and all pods of a group report the same utilization. The
//! result is therefore correct only if the selector matches one pod per group.

use std::sync::Arc;

use lws_api::names::label as labels;
use serde_json::Value;

use super::{is_leader, is_ready, label, number};
use crate::apiserver::{Key, Kind, Store, is_terminating, str_at};

/// The autoscaler's `maxReplicas`.
pub const MAX_REPLICAS: i64 = 6;

/// Returns the new replica count, or `None` if it is unchanged. `load` is the number of groups that
/// the traffic would fully utilize.
pub fn next(store: &Store, key: &Key, load: i64) -> Option<i64> {
    let lws = store.get(key)?;
    let selector = str_at(lws, "/status/hpaPodSelector").filter(|selector| !selector.is_empty())?;
    let desired = number(lws, "/spec/replicas");
    let pods = pods(store, key);
    let serving = pods.iter().filter(|pod| is_leader(pod) && is_ready(pod));
    let serving = serving.count() as i64;
    let selected = || pods.iter().filter(|pod| is_selected(pod, selector));
    let ready = selected().filter(|pod| is_ready(pod)).count() as i64;
    let unready = selected().count() as i64 - ready;
    // The HPA is disabled at zero replicas and does nothing without metrics.
    if desired == 0 || ready == 0 || serving == 0 {
        return None;
    }
    let busy = (ready * load + serving - 1) / serving;
    // Pods without metrics count as idle for a scale-up and as busy for a scale-down.
    let recommended = match load.cmp(&serving) {
        std::cmp::Ordering::Greater => busy.max(desired),
        std::cmp::Ordering::Less => (busy + unready).min(desired),
        std::cmp::Ordering::Equal => desired,
    };
    let recommended = recommended.clamp(1, MAX_REPLICAS);
    (recommended != desired).then_some(recommended)
}

/// Returns the pods that are neither terminating nor failed.
fn pods<'a>(store: &'a Store, lws: &Key) -> Vec<&'a Arc<Value>> {
    let all = store.list(Kind::Pod).filter(|(key, pod)| {
        key.namespace == lws.namespace && label(pod, labels::NAME) == &*lws.name
    });
    let all = all.map(|(_, pod)| pod);
    all.filter(|pod| !is_terminating(pod) && str_at(pod, "/status/phase") != Some("Failed"))
        .collect()
}

fn is_selected(pod: &Value, selector: &str) -> bool {
    let mut terms = selector.split(',').filter_map(|term| term.split_once('='));
    terms.all(|(name, value)| label(pod, name) == value)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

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
}
