//! Checks the memory target of the `scale` benchmark on a smaller cluster. The test measures the
//! whole process, so it has its own binary. It reads `/proc`.

#![cfg(target_os = "linux")]

#[path = "../benches/support/fixture.rs"]
mod fixture;
#[path = "../benches/support/measure.rs"]
mod measure;

use std::time::Duration;

use lws_runtime::Controller;
use lws_sim::direct;

use self::fixture::{ScaledCluster, converged, vllm};
use self::measure::{resident_mib, run_until_idle};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[test]
#[ignore = "suite seeds: lists 10,000 pods twice"]
fn memory_per_pod_is_within_the_target_even_during_a_relist() {
    let cluster = ScaledCluster {
        original: &converged(&vllm(2)),
        namespaces: 20,
        groups: 250,
    };
    let mut runtime = direct::runtime();
    let (baseline, _) = resident_mib();

    cluster.list_into(&mut runtime);
    runtime.start_leading(Duration::ZERO);
    assert_eq!(
        run_until_idle(&mut runtime, Controller::LeaderWorkerSet).len(),
        20
    );
    assert_eq!(run_until_idle(&mut runtime, Controller::Group).len(), 5000);
    cluster.list_into(&mut runtime);

    let (_, peak) = resident_mib();
    // The cluster has 10,000 pods, and the target is 500 MiB for 15 times as many.
    let projected = (peak - baseline) * 15.0;
    println!("150,000 pods would need {projected:.0} MiB");
    assert!(projected < 500.0);
}
