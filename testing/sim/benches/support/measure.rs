//! Measures reconcile times and memory.

use std::time::{Duration, Instant};

use lws_runtime::{Controller, Dequeued, Runtime};
use procfs_core::FromRead;
use procfs_core::process::Status;

use crate::fixture::reconcile;

/// Reconciles every queued key and returns the durations.
pub fn run_until_idle(runtime: &mut Runtime, controller: Controller) -> Vec<Duration> {
    let mut durations = Vec::new();
    while let Some(Dequeued::Item(item)) = runtime.get(controller, Duration::ZERO) {
        let start = Instant::now();
        let (outcome, requests) = reconcile(runtime, controller, &item.key);
        let jitter = 0.5;
        runtime.done(controller, &item.key, &outcome, Duration::ZERO, jitter);
        durations.push(start.elapsed());
        // A new manager applies each leader StatefulSet once, but healthy groups need no writes.
        assert!(
            controller != Controller::Group || requests == 0,
            "{outcome:#?}"
        );
    }
    durations
}

/// Returns the current and the peak resident memory of this process.
pub fn resident_mib() -> (f64, f64) {
    let status = Status::from_file("/proc/self/status").unwrap();
    [status.vmrss, status.vmhwm]
        .map(|kib| kib.unwrap() as f64 / 1024.0)
        .into()
}
