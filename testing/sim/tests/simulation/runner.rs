//! How the runner selects seeds and reports failures.

use lws_sim::actors::user::LwsSpec;
use lws_sim::level::{Level, SAMPLE};
use lws_sim::mutants::{Mutant, Mutation};
use lws_sim::runner::{run_case, run_seeds};
use lws_sim::scenarios::{Case, Scenario};
use lws_sim::world::Faults;

#[test]
fn failed_check_is_reported_with_its_replay_command() {
    let scenario = Scenario::seeded("suite/name", [1, 1], |seed| {
        Case::default().check(move |_| {
            if seed == 7 {
                Err("seven".into())
            } else {
                Ok(())
            }
        })
    });
    let failures = run_seeds(&scenario, 0..10, None);
    assert_eq!(failures.len(), 1);
    assert!(failures[0].ends_with("seven\nreplay: cargo xtask replay suite/name:7"));
}

#[test]
fn violation_is_reported_without_irrelevant_faults() {
    let mut case = Case::lws(LwsSpec::default()).faults(Faults::control_plane(), 100);
    case.setup.mutation = Mutation(Some(Mutant::ExtraGroup));
    let (world, result) = run_case(case);
    assert!(result.unwrap_err().contains("MaxSurge: "));
    assert_eq!(world.setup().faults.crash, 0.0);
}

#[test]
fn sparse_level_repeats_no_seed_of_the_quick_level() {
    for (position, seed) in (0..30).flat_map(|position| SAMPLE.map(|seed| (position, seed))) {
        let [quick, sparse] = [Level::Quick, Level::Sparse].map(|it| it.includes(position, seed));
        assert_ne!(quick, sparse, "exactly one runs seed {seed} at {position}");
    }
}
