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
