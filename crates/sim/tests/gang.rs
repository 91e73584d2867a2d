//! Random runs and scenarios with gang scheduling.

use lws_sim::gang::seeds::case;
use lws_sim::gang::stories::{SEEDS, all};
use lws_sim::level::{is_full, number, runs};
use lws_sim::runner::{Plan, Summary, WHYS_OF_GANGS, conclude, run};
use lws_sim::world::{Setup, World};

fn make(
    plan: Plan,
    case: impl Fn(u64) -> (&'static str, Setup) + Sync,
    judge: impl Fn(u64, &World) -> Result<(), String> + Sync,
) -> Summary {
    let (mut summary, failures) = run(plan, case, judge);
    summary.whys = &WHYS_OF_GANGS;
    conclude(plan.name, (summary, failures))
}

#[test]
fn no_seed_violates_a_property() {
    let plan = Plan {
        name: "gang",
        first: number("LWS_SIM_FIRST").unwrap_or(0),
        runs: runs(100, 10_000),
        told: is_full(),
        ..Plan::default()
    };
    make(plan, case, |_, _| Ok(()));
}

#[test]
fn every_story_ends_well() {
    let stories = all();
    let count = u64::try_from(stories.len()).unwrap();
    let of = |number: u64| &stories[usize::try_from(number / SEEDS).unwrap()];
    let plan = Plan {
        name: "gang-stories",
        runs: count * SEEDS,
        ..Plan::default()
    };
    make(
        plan,
        |number| (of(number).name, of(number).under(number % SEEDS)),
        |number, world| (of(number).judge)(world),
    );
}
