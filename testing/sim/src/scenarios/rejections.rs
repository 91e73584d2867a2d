//! Kubelets that reject every new pod or evict a running one, for both identities.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::ops::RangeInclusive;

use super::prelude::*;
use crate::actors::kubelet::{REJECTED, REJECTED_WORKERS, REJECTION};

pub fn scenarios() -> Vec<Scenario> {
    let mut scenarios = Vec::new();
    for identity in ["Ordinal", "Hash"] {
        let group = |size, image| {
            LwsSpec::new(1, size)
                .with(json!({"groupIdentity": identity}))
                .image(image)
                .backoff(120, 120)
        };
        let after_start = json!({"restartPolicy": "RecreateGroupAfterStart"});
        // The backoff allows 4 attempts in 400 s. A worker is replaced a few times in each, until
        // the manager has reacted.
        for (name, spec, rejections) in [
            ("leader", group(1, REJECTED).max_restarts(0), 4..=4),
            ("workers", group(3, REJECTED_WORKERS), 4..=200),
            ("all_pods", group(3, REJECTED), 4..=200),
            (
                "workers_before_the_start",
                group(3, REJECTED_WORKERS).template(after_start),
                4..=200,
            ),
        ] {
            let case = Case::lws(spec)
                .then([Wait(300), CrashManager, Wait(100), image("v2")])
                .check(backoff_held(rejections))
                .check(all_updated);
            scenarios.push(case.named(&format!("{}_{name}_rejected", identity.to_lowercase())));
        }
        for (rank, pod) in ["leader", "worker"].into_iter().enumerate() {
            let evict = [DisruptPod(0, rank, PodFault::Event(Event::Evict)), Settle];
            let limited = LwsSpec::new(1, 2)
                .with(json!({"groupIdentity": identity}))
                .max_restarts(2);
            for (name, spec) in [
                ("at_once", limited.clone()),
                ("after_a_backoff", limited.backoff(120, 120)),
            ] {
                let name = format!("{}_evicted_{pod}_restarts_{name}", identity.to_lowercase());
                scenarios.extend([
                    Case::running(spec.clone())
                        .repeat(2, &evict)
                        .check(serving_pods(2))
                        .named(&name),
                    Case::running(spec)
                        .repeat(3, &evict)
                        .check(is_exhausted)
                        .named(&format!("{name}_up_to_the_limit")),
                ]);
            }
        }
    }
    scenarios
}

fn is_exhausted(world: &World) -> Result<(), String> {
    // The eviction of an Ordinal leader leaves no trace for a manager whose watch is broken.
    if world.setup().fault_steps > 0 {
        return Ok(());
    }
    serving_pods(0)(world)
}

/// Checks the number of rejected pods, and that the status names the reason.
fn backoff_held(expected: RangeInclusive<usize>) -> impl Check {
    move |world: &World| {
        // A manager whose watch is broken misses rejections. Its run must still converge, which an
        // endless series of them would prevent.
        if world.setup().fault_steps > 0 {
            return Ok(());
        }
        let rejected = commits(world, Kind::Pod)
            .filter(|commit| commit.by == "kubelet")
            .filter(|commit| commit.change == Change::Modified && !is_terminating(&commit.object))
            .filter(|commit| commit.object["status"]["reason"] == REJECTION)
            .count();
        ensure(
            expected.contains(&rejected),
            format!("{rejected} pods were rejected, expected {expected:?}"),
        )?;
        let is_reported = objects(world, Kind::LeaderWorkerSet)
            .filter_map(|lws| lws["status"]["recentFailures"].as_array())
            .flatten()
            .any(|entry| entry["reason"] == REJECTION);
        ensure(is_reported, "the status lists no rejection")
    }
}
