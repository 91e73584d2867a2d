//! Random runs, rollouts and scenarios with Hash identity.

use lws_sim::hash::stories::{SEEDS, all};
use lws_sim::hash::{case, ends_once, rolling};
use lws_sim::level::{is_full, number, runs};
use lws_sim::runner::{Plan, WHYS_OF_HASH, conclude, run};

#[test]
fn no_seed_of_hash_sets_violates_a_property() {
    let plan = Plan {
        name: "hash",
        first: number("LWS_SIM_FIRST").unwrap_or(0),
        runs: runs(160, 10_000),
        told: is_full(),
        ..Plan::default()
    };
    let (mut summary, failures) = run(plan, case, |_, _| Ok(()));
    summary.whys = &WHYS_OF_HASH;
    conclude("hash", (summary, failures));
}

#[test]
fn a_rollout_of_hash_sets_ends_every_old_leader_once() {
    let plan = Plan {
        name: "hash-rollouts",
        runs: runs(100, 1_000),
        ..Plan::default()
    };
    let outcome = run(plan, rolling, |_, world| ends_once(world));
    conclude("hash-rollouts", outcome);
}

#[test]
fn every_story_of_hash_sets_ends_well() {
    let stories = all();
    let count = u64::try_from(stories.len()).unwrap();
    let of = |number: u64| &stories[usize::try_from(number / SEEDS).unwrap()];
    let plan = Plan {
        name: "hash-stories",
        runs: count * SEEDS,
        ..Plan::default()
    };
    let outcome = run(
        plan,
        |number| (of(number).name, of(number).under(number % SEEDS)),
        |number, world| (of(number).judge)(world),
    );
    conclude(&format!("{count} stories of Hash sets"), outcome);
}
