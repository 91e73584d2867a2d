//! Random runs. `LWS_SIM_FIRST` sets the first seed, and `LWS_SIM_MINUTES` runs as many as fit.

use std::time::Duration;

use lws_sim::actors::user::Deed;
use lws_sim::hash;
use lws_sim::level::{is_full, number, runs};
use lws_sim::rollouts::Case;
use lws_sim::runner::{Plan, conclude, run};
use lws_sim::seeds::{case, ends_once, rolling};

const CI: u64 = 400;
const FULL: u64 = 20_000;

#[test]
fn no_seed_violates_a_property() {
    let minutes = number("LWS_SIM_MINUTES");
    let plan = Plan {
        name: "seeds",
        first: number("LWS_SIM_FIRST").unwrap_or(0),
        runs: match minutes {
            Some(_) => u64::MAX,
            None => runs(CI, FULL),
        },
        limit: minutes.map(|minutes| Duration::from_secs(60 * minutes)),
        told: minutes.is_some() || is_full(),
    };
    conclude("seeds", run(plan, case, |_, _| Ok(())));
}

/// Sets of both identities, whose nodes are away at times, and which an autoscaler looks after: there is more or less work at any moment.
#[test]
fn no_seed_with_an_autoscaler_and_absent_nodes_violates_a_property() {
    let plan = Plan {
        name: "autoscaled",
        runs: runs(80, 2_000),
        ..Plan::default()
    };
    let autoscaled = |seed: u64| {
        let case = if seed.is_multiple_of(2) {
            case
        } else {
            hash::case
        };
        let (family, mut setup) = case(seed);
        setup.deeds.push(Deed::Work(3));
        setup.faults.absence = 3;
        (family, setup)
    };
    conclude("autoscaled", run(plan, autoscaled, |_, _| Ok(())));
}

/// A rollout of N groups ends N leaders, and a surge group once, however bad our view is and whatever becomes of our writes.
#[test]
fn a_rollout_ends_every_leader_once() {
    let plan = Plan {
        name: "rollouts",
        runs: runs(80, 2_000),
        ..Plan::default()
    };
    let outcome = run(plan, rolling, |_, world| ends_once(world));
    conclude("rollouts", outcome);
}

#[test]
fn rollouts_keep_their_budget_and_finish_despite_a_broken_group() {
    let plan = Plan {
        name: "budgets",
        runs: runs(150, 3_000),
        ..Plan::default()
    };
    let outcome = run(
        plan,
        |seed| ("budgets", Case::of(seed).setup()),
        |seed, world| Case::of(seed).judge(world),
    );
    conclude("budgets", outcome);
}
