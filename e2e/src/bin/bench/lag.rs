//! Measures the delay between groups becoming ready and `status.readyReplicas` counting them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use lws_testenv::Request;

use crate::objects::{FIRST_LWS, Shape};
use crate::recorder::KWOK;

/// Returns, for each n, the seconds from the n-th group becoming ready until a watch reported a
/// `readyReplicas` of at least n. `ready_counts` has the reported values with their arrival times.
///
/// Returns `None` if a pod or a count is missing from the input.
pub fn status_lags(
    shape: Shape,
    requests: &[Request],
    ready_counts: &[(Timestamp, usize)],
) -> Option<Vec<f64>> {
    // KWOK, the fake kubelet, makes a pod without readiness gates ready in one status write.
    let mut pods = BTreeMap::new();
    for request in requests {
        if request.user == KWOK
            && request.resource == "pods/status"
            && request.is_successful_write()
        {
            pods.entry(&request.name).or_insert(request.completed);
        }
    }
    let mut groups = Vec::new();
    for group in 0..shape.groups {
        let leader = format!("{FIRST_LWS}-{group}");
        let mut ready = *pods.get(&leader)?;
        for worker in 1..shape.size {
            ready = ready.max(*pods.get(&format!("{leader}-{worker}"))?);
        }
        groups.push(ready);
    }
    groups.sort();
    let lags = groups.into_iter().enumerate().map(|(earlier, ready)| {
        let (observed, _) = ready_counts.iter().find(|(_, count)| *count > earlier)?;
        Some(observed.duration_since(ready).as_secs_f64())
    });
    lags.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorder::tests::{at, request};

    #[test]
    fn lag_runs_from_the_last_pod_of_a_group_to_the_first_status_that_counts_it() {
        // The suffix of each pod's name, and the second at which the pod becomes ready.
        let requests = [("0", 1), ("1-1", 2), ("1", 3), ("0-1", 7)].map(|(pod, second)| Request {
            name: format!("{FIRST_LWS}-{pod}"),
            ..request(KWOK, "patch", "pods/status", second)
        });
        let shape = Shape {
            sets: 1,
            groups: 2,
            size: 2,
        };
        let lags = |counts: &[_]| status_lags(shape, &requests, counts);
        assert_eq!(lags(&[(at(4), 1), (at(9), 2)]), Some(vec![1.0, 2.0]));
        assert_eq!(lags(&[(at(4), 0), (at(18), 2)]), Some(vec![15.0, 11.0]));
        assert_eq!(lags(&[(at(4), 1)]), None);
    }
}
