//! Measures how long `status.readyReplicas` of one LeaderWorkerSet trails its pods.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::audit::{Entry, KWOK};
use super::manifest;
use super::row::Shape;

/// Returns, for each n, the seconds from n groups being ready until a client saw at least n.
///
/// Returns `None` if a pod or a count is missing from the input.
pub fn status_lags(
    shape: Shape,
    entries: &[Entry],
    ready_counts: &[(Timestamp, usize)],
) -> Option<Vec<f64>> {
    // KWOK makes a pod without readiness gates ready with its first status write.
    let mut pods = BTreeMap::new();
    for entry in entries {
        if entry.user == KWOK && entry.resource == "pods/status" && entry.has_changed() {
            pods.entry(&entry.name).or_insert(entry.answered);
        }
    }
    let mut groups = Vec::new();
    for group in 0..shape.groups {
        let leader = format!("{}-{group}", manifest::name(0));
        let mut ready = *pods.get(&leader)?;
        for worker in 1..shape.size {
            ready = ready.max(*pods.get(&format!("{leader}-{worker}"))?);
        }
        groups.push(ready);
    }
    groups.sort();
    let lags = groups.into_iter().enumerate().map(|(earlier, ready)| {
        let (seen, _) = ready_counts.iter().find(|(_, count)| *count > earlier)?;
        Some(seen.duration_since(ready).as_secs_f64())
    });
    lags.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_runs_from_the_last_pod_of_a_group_to_the_first_status_that_counts_it() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let entries = [("0", 1), ("1-1", 2), ("1", 3), ("0-1", 7)].map(|(pod, second)| Entry {
            user: KWOK.into(),
            verb: "patch".into(),
            resource: "pods/status".into(),
            namespace: manifest::NAMESPACE.into(),
            name: format!("bench-0-{pod}"),
            code: 200,
            received: at(second),
            answered: at(second),
        });
        let shape = Shape {
            sets: 1,
            groups: 2,
            size: 2,
        };
        let lags = |counts: &[_]| status_lags(shape, &entries, counts);
        assert_eq!(lags(&[(at(4), 1), (at(9), 2)]), Some(vec![1.0, 2.0]));
        assert_eq!(lags(&[(at(4), 0), (at(18), 2)]), Some(vec![15.0, 11.0]));
        assert_eq!(lags(&[(at(4), 1)]), None);
    }
}
