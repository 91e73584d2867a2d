//! A script waits for exit code 0 of `kubectl lws forecast --node` before each drain. It must never
//! stop a model, whatever the policies and the spare nodes are.

use lws_forecast::{NoForecast, Subject, forecast};

use super::model::random_models;
use super::outcome::Outcome;
use super::upgrade::{Plan, Upgrade};
use crate::apiserver::Store;
use crate::scenarios::forecast_input;
use crate::scenarios::prelude::*;

pub fn scenarios() -> Vec<Scenario> {
    vec![Scenario::seeded(
        "drains_that_the_forecast_calls_safe",
        [12, 120],
        case,
    )]
}

/// Returns whether the forecast for a drain of `node` would exit with 0.
fn is_safe(store: &Store, node: &str) -> bool {
    let list = |kind| Vec::from_iter(store.list(kind).map(|(_, it)| Value::clone(it)));
    let sets = [
        (
            lws_model::Kind::LeaderWorkerSet,
            list(Kind::LeaderWorkerSet),
        ),
        (
            lws_model::Kind::DisaggregatedSet,
            list(Kind::DisaggregatedSet),
        ),
    ];
    let subjects = sets.iter().flat_map(|(kind, objects)| {
        objects.iter().map(|object| Subject {
            kind: *kind,
            object,
            is_applied: true,
            rolls_from: None,
        })
    });
    let cluster = forecast_input::cluster(list);
    let forecasts = forecast(&Vec::from_iter(subjects), &cluster, &[node.to_owned()]);
    forecasts.iter().all(|forecast| match forecast {
        Ok(forecast) => forecast.outcomes.drain.is_safe(),
        Err(reason) => matches!(reason, NoForecast::NotOnDrainedNodes | NoForecast::Child),
    })
}

/// Any 12 successive seeds cover three plans, each with and without spare nodes at the end, and
/// with and without models that lack policies.
fn case(seed: u64) -> Case {
    let mut rng = Rng::new(seed.wrapping_mul(6151));
    let plans = [
        Plan::OneAtATime,
        Plan::CordonFirstInRandomOrder,
        Plan::NewPool,
    ];
    let all_have_policies = seed % 4 < 2;
    let mut models = random_models(&mut rng);
    for model in &mut models {
        model.is_hash = rng.u64(..2) == 0;
        model.has_policies = all_have_policies || rng.u64(..2) == 0;
    }
    let upgrade = Upgrade {
        keeps_spare_nodes: seed.is_multiple_of(2),
        boot_seconds: rng.choose(&[10, 90, 300]),
        may_drain: Some(is_safe),
        ..Upgrade::new(plans[seed as usize % plans.len()], models, seed)
    };
    upgrade.case().check(move |world: &World| {
        let outcome = Outcome::of(world, &upgrade.models);
        let drained = world.drain_durations().len();
        println!(
            "{upgrade}: {drained} of {} nodes, {outcome}",
            upgrade.order.len()
        );
        let check = || {
            outcome.no_model_was_down()?;
            equal("unfinished drains", world.unfinished_drains().len(), 0)?;
            if all_have_policies && upgrade.has_enough_nodes() {
                equal("drained nodes", drained, upgrade.order.len())?;
            }
            Ok(())
        };
        check().map_err(|error: String| format!("{upgrade}: {error}"))
    })
}
