//! Measures how the cost of each interface grows if everything in a cluster grows ten times.
//!
//! The baseline of each measurement is the same operation on the smaller cluster.

mod commands;
mod fixture;
mod operations;

use std::iter::zip;
use std::path::Path;

use anyhow::{Context, Result};
use lws_testenv::{ManagerOptions, Options};

use self::fixture::Fixture;
use self::operations::{CRASH, CRASH_WITH_LIMIT};
use crate::report::{Limit, Measurement, Unit};

/// The target for the growth of a cost, at ten times the size.
const MAX_GROWTH: f64 = 12.0;
/// The target for the cost of `maxGroupRestarts`, relative to the same crash without it.
const MAX_COST_OF_LIMIT: f64 = 1.2;
/// The least CPU time that a ratio is computed from. The kernel counts in steps of 10 ms.
const MIN_CPU_SECONDS: f64 = 0.02;

/// The cost of one operation, for the plugin or the manager.
struct Cost {
    operation: &'static str,
    seconds: f64,
    cpu_seconds: f64,
    requests: usize,
    peak_rss_mib: f64,
}

/// Runs each operation on two clusters. With `small`, both have the smaller size.
pub fn measure(
    cluster: &Options,
    manager: &ManagerOptions,
    plugin: &Path,
    small: bool,
) -> Result<Vec<Measurement>> {
    let costs = |scale| -> Result<Vec<Cost>> {
        cluster.progress.report(&format!("scaling: size {scale}"));
        let fixture = Fixture::start(cluster, manager, scale)?;
        let mut costs = commands::measure(&fixture, plugin)?;
        costs.extend(operations::measure(&fixture)?);
        Ok(costs)
    };
    let (before, after) = (costs(1)?, costs(if small { 1 } else { 10 })?);
    let mut results = Vec::from_iter(zip(&before, &after).flat_map(growth));
    results.extend(cost_of_limit(&after)?);
    Ok(results)
}

fn growth((before, after): (&Cost, &Cost)) -> [Measurement; 3] {
    [
        Measurement::seconds("CPU", after.cpu_seconds)
            .baseline(before.cpu_seconds.max(MIN_CPU_SECONDS)),
        Measurement::count("requests", after.requests).baseline(before.requests as f64),
        Measurement::new("memory", Unit::MiB, after.peak_rss_mib).baseline(before.peak_rss_mib),
    ]
    .map(|it| {
        it.limit(Limit::Target(MAX_GROWTH))
            .workload(after.operation)
    })
}

fn cost_of_limit(costs: &[Cost]) -> Result<[Measurement; 2]> {
    let find = |name| costs.iter().find(|it| it.operation == name).context(name);
    let (without, with) = (find(CRASH)?, find(CRASH_WITH_LIMIT)?);
    Ok([
        Measurement::seconds("time with maxGroupRestarts", with.seconds).baseline(without.seconds),
        Measurement::count("requests with maxGroupRestarts", with.requests)
            .baseline(without.requests as f64),
    ]
    .map(|it| it.limit(Limit::Target(MAX_COST_OF_LIMIT)).workload(CRASH)))
}
