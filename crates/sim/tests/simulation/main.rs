//! All simulator tests. `docs/design/testing.md` explains how to select and replay them.

mod conformance;
mod exhaustive;
mod mutants;

use lws_sim::actors::ds_user::DsSpec;
use lws_sim::actors::is_ready;
use lws_sim::actors::user::LwsSpec;
use lws_sim::{Cluster, Kind};

// A run spends most of its time allocating and freeing JSON values.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

mod suites {
    use lws_sim::runner::run_suite;

    #[test]
    fn ordinal() {
        run_suite("ordinal");
    }

    #[test]
    fn hash() {
        run_suite("hash");
    }

    #[test]
    fn disruption() {
        run_suite("disruption");
    }

    #[test]
    fn failure_policy() {
        run_suite("failure_policy");
    }

    #[test]
    fn gang() {
        run_suite("gang");
    }

    #[test]
    fn managers() {
        run_suite("managers");
    }

    #[test]
    fn node_loss() {
        run_suite("node_loss");
    }

    #[test]
    fn ds() {
        run_suite("ds");
    }

    #[test]
    fn ds_safe_rollouts() {
        run_suite("ds_safe_rollouts");
    }

    #[test]
    fn ds_steps() {
        run_suite("ds_steps");
    }

    #[test]
    fn rollouts() {
        run_suite("rollouts");
    }

    #[test]
    fn min_ready() {
        run_suite("min_ready");
    }

    #[test]
    fn budgets() {
        run_suite("budgets");
    }

    #[test]
    fn ownership() {
        run_suite("ownership");
    }

    #[test]
    fn crashes() {
        run_suite("crashes");
    }

    #[test]
    #[ignore = "suite simulation: thousands of crash points"]
    fn more_crashes() {
        run_suite("more_crashes");
    }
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
    let invalid = LwsSpec::new(2, 2).budget(0, 0).manifest();
    assert!(cluster.apply(&invalid).is_err());
    assert!(cluster.insert(&invalid).is_ok());
}
