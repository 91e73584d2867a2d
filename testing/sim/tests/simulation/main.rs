//! All simulator tests. `docs/design/testing.md` explains how to select and replay them.

mod conformance;
mod exhaustive;
mod models;
mod mutants;
mod runner;
mod stepping;

use lws_sim::actors::ds_user::DsSpec;
use lws_sim::actors::is_ready;
use lws_sim::actors::user::LwsSpec;
use lws_sim::scenarios::published;
use lws_sim::{Cluster, Kind};

// A run spends most of its time allocating and freeing JSON values.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

mod suites {
    use lws_sim::runner::run_suite;

    /// Defines a test for each suite of scenarios.
    macro_rules! suite_tests {
        ($($suite:ident),*) => {$(
            #[test]
            fn $suite() {
                run_suite(stringify!($suite));
            }
        )*};
    }

    suite_tests! {
        ordinal, hash, disruption, drains, failure_policy, rejections, gang, managers, node_loss,
        policy_defaults, surge_evictions,
        ds, ds_safe_rollouts, ds_scaling_policy, ds_steps, rollouts, min_ready, stopped, limits,
        full_cluster, ownership, other_writers, write_back, reclaims, avoidance, combined,
        differential, incidents, corrections, pool_upgrades, compute_domains, requests, crashes,
        published, pairs, fleets, defaults, loads, upgrades
    }

    #[test]
    #[ignore = "suite simulation: thousands of crash points"]
    fn more_crashes() {
        run_suite("more_crashes");
    }
}

#[test]
fn guide_shows_the_results_of_the_published_shapes() {
    let (path, table) = ("reference/performance.md", published::markdown());
    let is_current = published::read_page(path).contains(&format!("\n\n{table}\n"));
    assert!(
        is_current,
        "replace the table in docs/{path} with:\n\n{table}"
    );
}

#[test]
fn fake_cluster_runs_all_controllers() {
    let mut cluster = Cluster::new();
    let mut ds = DsSpec::uniform(&[1, 1], (1, 0)).manifest();
    ds["metadata"]["name"] = "roles".into();
    cluster.apply(&ds).unwrap();
    for (replicas, pods) in [(1, 4), (2, 6)] {
        cluster
            .apply(&LwsSpec::new(replicas, 2).hash().manifest())
            .unwrap();
        assert!(!cluster.run(1));
        assert!(cluster.run(10_000));
        assert_eq!(
            cluster.list(Kind::Pod).filter(|pod| is_ready(pod)).count(),
            pods
        );
    }
    let invalid = LwsSpec::new(2, 2).limits(0, 0).manifest();
    assert!(cluster.apply(&invalid).is_err());
    assert!(cluster.insert(&invalid).is_ok());
}
