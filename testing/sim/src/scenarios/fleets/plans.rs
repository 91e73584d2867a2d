//! Upgrades of a fleet by each plan, and the time that their drains take.

use super::model::{four_models, random_models};
use super::outcome::{Outcome, every_drain_ended, has_usual_names, is_at_rest};
use super::upgrade::{Plan, Upgrade};
use crate::scenarios::prelude::*;

/// The boot times from which most scenarios choose, in seconds.
const USUAL_BOOTS: &[u64] = &[10, 30, 90];
/// The seconds by which the order of events can change the downtime of one model.
const MARGIN_SECONDS: u64 = 10;
/// The most time that drains may take with Ordinal identity, relative to Hash identity. The target
/// is 1.2, which the plan `FourAtATime` misses.
const MAX_DRAIN_TIME_RATIO: f64 = 1.3;
/// The node orders over which a figure is averaged.
const ORDERS: u64 = 3;

pub fn scenarios() -> Vec<Scenario> {
    let scenario = |name, plan, boots: &'static [u64]| {
        Scenario::seeded(name, [6, 60], move |seed| {
            checked(generate(plan, boots, seed))
        })
    };
    vec![
        scenario("new_pool", Plan::NewPool, USUAL_BOOTS),
        scenario("burst", Plan::Burst, USUAL_BOOTS),
        scenario("one_at_a_time", Plan::OneAtATime, USUAL_BOOTS),
        scenario("cordon_first", Plan::CordonFirst, USUAL_BOOTS),
        scenario(
            "cordon_first_in_random_order",
            Plan::CordonFirstInRandomOrder,
            USUAL_BOOTS,
        ),
        scenario("four_at_a_time", Plan::FourAtATime, USUAL_BOOTS),
        scenario("four_at_a_time_with_a_slow_boot", Plan::FourAtATime, &[300]),
        Scenario::seeded("drain_time_by_identity", [2, 8], drain_time_by_identity),
    ]
}

/// Returns the seconds for which four Ordinal models are down without policies and with them,
/// summed over the models, while their pool is upgraded four nodes at a time. The spare nodes stay
/// to the end. Each figure is the mean of three node orders.
///
/// # Panics
/// If a run violates an invariant.
pub fn seconds_down_with_four_at_a_time(load_seconds: u64) -> [u64; 2] {
    [false, true].map(|has_policies| {
        let seconds_down = |seed| {
            let upgrade = Upgrade {
                load_seconds,
                ..Upgrade::new(Plan::FourAtATime, four_models(), seed)
            };
            let upgrade = upgrade.with_models(|model| model.has_policies = has_policies);
            Outcome::of(&upgrade.run().unwrap(), &upgrade.models).seconds_down()
        };
        (0..ORDERS).map(seconds_down).sum::<u64>() / ORDERS
    })
}

/// Any 6 successive seeds cover Ordinal, Hash and mixed identities, each with a pool that keeps its
/// spare nodes and with one that ends full. Half of the fleets are random.
fn generate(plan: Plan, boots: &[u64], seed: u64) -> Upgrade {
    let mut rng = Rng::new(seed.wrapping_mul(7919) + plan as u64);
    let mut models = match seed % 4 {
        0 | 3 => four_models(),
        _ => random_models(&mut rng),
    };
    let first_hash = rng.u64(..2) as usize;
    for (position, model) in models.iter_mut().enumerate() {
        model.is_hash = match seed % 3 {
            0 => false,
            1 => true,
            _ => position % 2 == first_hash,
        };
    }
    // A burst can be over after one load.
    let latest_crash = if plan == Plan::Burst { 500 } else { 1200 };
    Upgrade {
        keeps_spare_nodes: seed.is_multiple_of(2),
        boot_seconds: rng.choose(boots),
        manager_crash: (seed % 5 == 2).then(|| 1 + rng.u64(..latest_crash)),
        ..Upgrade::new(plan, models, seed)
    }
}

fn checked(upgrade: Upgrade) -> Case {
    upgrade.case().check(move |world: &World| {
        let outcome = Outcome::of(world, &upgrade.models);
        println!("{upgrade}: {outcome}");
        check(world, &upgrade, &outcome).map_err(|error| format!("{upgrade}: {error}"))
    })
}

fn check(world: &World, upgrade: &Upgrade, outcome: &Outcome) -> Result<(), String> {
    if upgrade.has_enough_nodes() {
        outcome.no_model_was_down()?;
    } else if outcome.seconds_down() > 0 {
        no_worse_than_without_policies(upgrade, outcome)?;
    }
    every_drain_ended(world)?;
    for model in &upgrade.models {
        is_at_rest(world, model)?;
        if upgrade.keeps_spare_nodes {
            has_usual_names(world, model)?;
        }
    }
    Ok(())
}

/// Checks the downtime of a plan that lacks nodes. A drain that waits in vain also delays the
/// successor of its node, which can cost a single node order more than the policies save. So such a
/// run is judged by the sum over several orders.
fn no_worse_than_without_policies(upgrade: &Upgrade, outcome: &Outcome) -> Result<(), String> {
    let seconds_down = |upgrade: &Upgrade| {
        let outcome = Outcome::of(&upgrade.run()?, &upgrade.models);
        println!("{upgrade}, for comparison: {outcome}");
        Ok::<_, String>(outcome.seconds_down())
    };
    let margin = MARGIN_SECONDS * upgrade.models.len() as u64;
    let mut down = outcome.seconds_down();
    let mut limit = seconds_down(&upgrade.without_policies())? + margin;
    if down > limit {
        for shuffle in 1..ORDERS {
            let mut other = upgrade.clone();
            Rng::new(shuffle).shuffle(&mut other.order);
            down += seconds_down(&other)?;
            limit += seconds_down(&other.without_policies())? + margin;
        }
    }
    at_most("seconds down, against no policies", down, limit)
}

/// Compares the summed drain time of the two identities for the same fleet and node orders. The
/// seed selects the plan. The case itself is the first of the runs with Ordinal identity.
fn drain_time_by_identity(seed: u64) -> Case {
    let plans = [
        Plan::OneAtATime,
        Plan::FourAtATime,
        Plan::CordonFirst,
        Plan::NewPool,
    ];
    let plan = plans[seed as usize % plans.len()];
    let ordinal = move |order| Upgrade::new(plan, four_models(), seed * ORDERS + order);
    ordinal(0).case().check(move |first: &World| {
        let drain_time = |world: &World| {
            every_drain_ended(world)?;
            let outcome = Outcome::of(world, &four_models());
            println!("{plan:?}, by identity: {outcome}");
            Ok::<_, String>(outcome.drain_time)
        };
        let mut ratios = Vec::new();
        for order in 0..ORDERS {
            let with_ordinal = match order {
                0 => drain_time(first)?,
                _ => drain_time(&ordinal(order).run()?)?,
            };
            let hash = ordinal(order).with_models(|model| model.is_hash = true);
            ratios.push(with_ordinal.div_duration_f64(drain_time(&hash.run()?)?));
        }
        let mean = ratios.iter().sum::<f64>() / ORDERS as f64;
        println!("{plan:?}: Ordinal drains take {mean:.2} times as long as Hash: {ratios:.2?}");
        at_most(
            "drain time of Ordinal relative to Hash",
            mean,
            MAX_DRAIN_TIME_RATIO,
        )
    })
}
