//! Applies `minReadySeconds` to a group.
//!
//! The time counts from the last transition of each pod's `Ready` condition. So it survives a
//! restart of the controller, and starts again after any pod of the group was unready.

use jiff::{SignedDuration, Timestamp};

use crate::Pod;

/// Returns the time from which all `pods` have been ready for `min_ready_seconds`.
///
/// Returns `None` if a pod is unready or, as in Kubernetes, reports no transition time. If
/// `min_ready_seconds` is 0 or unset, ready pods are always available, even if a node's clock is
/// ahead.
pub fn available_at<'a>(
    pods: impl IntoIterator<Item = &'a Pod>,
    min_ready_seconds: Option<i32>,
) -> Option<Timestamp> {
    let minimum = SignedDuration::from_secs(min_ready_seconds.unwrap_or(0).into());
    pods.into_iter().try_fold(Timestamp::MIN, |latest, pod| {
        if !pod.is_running_and_ready() {
            None
        } else if minimum.is_positive() {
            Some(latest.max(pod.ready_transition?.checked_add(minimum).ok()?))
        } else {
            Some(latest)
        }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{at, pod_with_status};

    fn pod(status: &str, since: Option<i64>) -> Pod {
        let since = since.map(|second| at(second).to_string());
        let ready = json!({"type": "Ready", "status": status, "lastTransitionTime": since});
        pod_with_status(json!({"phase": "Running", "conditions": [ready]}))
    }

    #[test]
    fn last_pod_to_become_ready_determines_availability() {
        for (worker, minimum, expected) in [
            (pod("True", Some(5)), Some(30), Some(at(40))),
            (pod("True", Some(25)), Some(30), Some(at(55))),
            (pod("False", Some(5)), Some(30), None),
            (pod("True", None), Some(30), None),
            (pod("True", None), None, Some(Timestamp::MIN)),
            (pod("True", Some(5)), Some(-1), Some(Timestamp::MIN)),
            (pod("False", Some(5)), Some(0), None),
        ] {
            let group = [pod("True", Some(10)), worker];
            assert_eq!(available_at(&group, minimum), expected, "{group:?}");
        }
    }
}
