//! A provider replaces every node of the set in `Experiment::readme`, and gives up on a drain that
//! takes too long. No drain may, and the set may lose no more serving time than without policies.

use std::time::Duration;

use super::differential::compared;
use super::experiment::{DRAIN_LIMIT, Experiment, Incident, Loss, Outcome};
use super::prelude::*;

pub fn scenarios() -> Vec<Scenario> {
    let scenario = |name, load_seconds, extra_nodes, at_once| {
        Scenario::seeded(name, [6, 18], move |seed| {
            upgrade(seed, load_seconds, extra_nodes, at_once)
        })
    };
    vec![
        scenario("short_load_with_one_extra_node", 600, 1, 1),
        scenario("short_load_with_capacity_for_a_group", 600, 2, 1),
        scenario("long_load_with_one_extra_node", 1200, 1, 1),
        scenario("long_load_with_capacity_for_a_group", 1200, 2, 1),
        scenario("surge_of_a_whole_group", 600, 2, 2),
    ]
}

/// Any 6 successive seeds cover the manifest as it is, with Ordinal identity and as two roles, each
/// with and without a cordon on all old nodes.
fn upgrade(seed: u64, load_seconds: u64, extra_nodes: i64, at_once: usize) -> Case {
    let experiment = Experiment {
        is_hash: seed % 3 != 1,
        replicas: vec![1; if seed % 3 == 2 { 2 } else { 1 }],
        load_seconds,
        warm_load_seconds: load_seconds,
        free_pods: extra_nodes,
        events: vec![(1, Incident::Upgrade(at_once, seed % 2 == 1))],
        ..Experiment::readme()
    };
    let is_free = extra_nodes >= experiment.size && load_seconds == 600;
    compared(experiment.clone())
        .seed(seed)
        .check(move |world: &World| {
            let longest = world.longest_drain();
            let is_in_time = longest.is_some_and(|it| it <= Duration::from_secs(DRAIN_LIMIT));
            ensure(
                is_in_time,
                format!("a drain took {longest:?} in {experiment:?}"),
            )?;
            let lost = Outcome::of(world, &experiment).loss(Loss::ServingSeconds);
            ensure(
                !is_free || lost == 0.0,
                format!("{lost} s are lost in {experiment:?}"),
            )
        })
}
