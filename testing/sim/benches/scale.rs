//! Measures the cache and the controllers at Kubernetes' supported maximum of 150,000 pods.
//!
//! Run it on Linux with `cargo bench -p lws-sim --bench scale`. It fails if a target is missed.

#[path = "support/fixture.rs"]
mod fixture;
#[path = "support/measure.rs"]
mod measure;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Parser;
use lws_model::ObjectKey;
use lws_runtime::Controller;
use lws_sim::direct;

use self::fixture::{ScaledCluster, converged, vllm};
use self::measure::{resident_mib, run_until_idle};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
struct Arguments {
    /// Total number of pods, rounded up to whole LeaderWorkerSets.
    #[arg(long, default_value_t = 150_000)]
    pods: u32,
    /// Groups per LeaderWorkerSet.
    #[arg(long, default_value_t = 250)]
    groups: u32,
    /// Pods per group.
    #[arg(long, default_value_t = 2)]
    size: u32,
    /// Set by `cargo bench`, but not by `cargo test --all-targets`.
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> ExitCode {
    let Arguments {
        pods,
        groups,
        size,
        bench,
    } = Arguments::parse();
    if !bench {
        return ExitCode::SUCCESS;
    }
    let namespaces = pods.div_ceil(groups * size);
    let cluster = ScaledCluster {
        original: &converged(&vllm(size)),
        namespaces,
        groups,
    };
    let mut runtime = direct::runtime();
    let (baseline, _) = resident_mib();

    let listing = cluster.list_into(&mut runtime);
    let start = Instant::now();
    runtime.start_leading(Duration::ZERO);
    let startup = listing + start.elapsed();
    let lws = run_until_idle(&mut runtime, Controller::LeaderWorkerSet);
    let group = run_until_idle(&mut runtime, Controller::Group);
    assert_eq!(group.len(), (namespaces * groups) as usize);
    let key = ObjectKey::new("tenant-0", "vllm");
    assert_eq!(
        runtime.cache().pods_of(&key).count(),
        (groups * size) as usize
    );
    let (steady, _) = resident_mib();

    let relist = cluster.list_into(&mut runtime);
    let (_, peak) = resident_mib();

    println!("{namespaces} LeaderWorkerSets × {groups} groups × {size} pods\n");
    println!("| Measurement | Result | Target |\n|---|---:|---:|");
    let mut exit_code = ExitCode::SUCCESS;
    for (name, result, target, unit) in [
        ("Memory with an empty cache", baseline, None, "MiB"),
        ("Memory in steady state", steady, Some(500.0), "MiB"),
        ("Peak memory, including a relist", peak, Some(500.0), "MiB"),
        (
            "Time to first reconcile",
            (startup + lws[0]).as_secs_f64(),
            Some(30.0),
            "s",
        ),
        ("Time to relist", relist.as_secs_f64(), None, "s"),
        (
            "LeaderWorkerSet reconcile, p99",
            p99_millis(lws),
            Some(20.0),
            "ms",
        ),
        ("Group reconcile, p99", p99_millis(group), Some(20.0), "ms"),
    ] {
        if target.is_some_and(|target| result > target) {
            exit_code = ExitCode::FAILURE;
        }
        let target = target.map_or_else(String::new, |target| format!("{target} {unit}"));
        println!("| {name} | {result:.2} {unit} | {target} |");
    }
    exit_code
}

fn p99_millis(mut durations: Vec<Duration>) -> f64 {
    durations.sort();
    durations[(durations.len() * 99).div_ceil(100) - 1].as_secs_f64() * 1000.0
}
