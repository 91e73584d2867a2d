//! Upgrades of a pool in which one further tenant has a group that cannot be replaced.
//!
//! The first drain reaches that tenant, so its request for a replacement is the oldest. The tenant
//! may cost the other models no more downtime than plain pods with the same requests would.

use super::model::{Model, four_models};
use super::outcome::{Outcome, every_drain_ended, is_at_rest};
use super::pool::{self, FIRST_USER};
use super::upgrade::{Plan, Upgrade};
use crate::actors::kubelet::ImageFault;
use crate::scenarios::prelude::*;

/// The namespace of the tenant, which sorts after those of the other models.
const TENANT: &str = "tenant";
const IMAGE: &str = "tenant-image";

pub fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::seeded("tenant_larger_than_the_spare_nodes", [2, 24], |seed| {
            without_downtime(beside(Model::new(TENANT, &[1], 6), seed))
        }),
        Scenario::seeded("tenant_that_matches_no_new_node", [2, 24], |seed| {
            let tenant = Model {
                pod_fields: json!({"nodeSelector": {FIRST_USER: TENANT}}),
                ..Model::new(TENANT, &[1], 2)
            };
            without_downtime(beside(tenant, seed))
        }),
        Scenario::seeded("tenant_that_never_loads", [3, 24], |seed| {
            let tenant = Model {
                image: IMAGE,
                ..Model::new(TENANT, &[1], 4)
            };
            let faults = [
                ImageFault::Hangs,
                ImageFault::Crashes,
                ImageFault::Unpullable,
            ];
            no_worse_than_plain_pods(Upgrade {
                image_fault: Some((IMAGE, faults[seed as usize % faults.len()])),
                ..beside(tenant, seed)
            })
        }),
        Scenario::seeded(
            "crash_while_an_index_waits_on_a_full_pool",
            [8, 48],
            crash_on_a_full_pool,
        ),
    ]
}

/// Model `a` is drained onto the only spare nodes, and its old nodes are deleted, so its index
/// cannot return. Then a pod of model `b` crashes, which must get its own nodes back.
fn crash_on_a_full_pool(seed: u64) -> Case {
    let crashing = Model {
        is_hash: seed % 2 == 1,
        has_policies: seed % 8 < 4,
        ..Model::new("b", &[1], 2)
    };
    let models = vec![Model::new("a", &[1], 2), crashing];
    let nodes = pool::names(0..4);
    let crashed_node = nodes[2 + seed as usize / 2 % 2];
    pool::running(&models, pool::LOAD_SECONDS)
        .seed(seed)
        .then(pool::add_nodes(4..6))
        .then([set_cordon(nodes[1], true), Drain(nodes[0]), Wait(600)])
        .then([
            DeleteNode(nodes[0]),
            DeleteNode(nodes[1]),
            Wait(100 + 7 * seed),
        ])
        .then([
            DisruptPodOn(crashed_node, PodFault::Delete),
            Wait(3600),
            Stop,
        ])
        .check(move |world: &World| {
            Outcome::of(world, &models[..1]).no_model_was_down()?;
            let taken = commits(world, Kind::Pod).find(|it| {
                let node = str_at(&it.object, "/spec/nodeName").unwrap_or_default();
                it.object["metadata"]["namespace"] == "a" && nodes[2..].contains(&node)
            });
            ensure(
                taken.is_none(),
                "the index took a node of the crashed group",
            )?;
            ensure(
                Outcome::of(world, &models[1..]).seconds_down() > 0,
                "nothing crashed",
            )?;
            is_at_rest(world, &models[1])
        })
}

/// Any 8 successive seeds cover both identities of the tenant and of the other models, with four
/// drains at a time and with one.
fn beside(mut tenant: Model, seed: u64) -> Upgrade {
    let mut models = four_models();
    for model in &mut models {
        model.is_hash = seed % 2 == 1;
    }
    tenant.is_hash = seed / 2 % 2 == 1;
    let plan = if seed % 8 < 4 {
        Plan::FourAtATime
    } else {
        Plan::OneAtATime
    };
    let others = models.iter().map(Model::pods).sum();
    let tenant_nodes = pool::names(others..others + tenant.pods());
    models.push(tenant);
    let mut upgrade = Upgrade::new(plan, models, seed);
    let first = upgrade
        .order
        .iter()
        .position(|node| tenant_nodes.contains(node));
    upgrade.order.swap(0, first.expect("the tenant has a node"));
    upgrade
}

fn without_downtime(upgrade: Upgrade) -> Case {
    upgrade.case().check(move |world: &World| {
        outcome_of_others(world, &upgrade).no_model_was_down()?;
        others_are_upgraded(world, &upgrade)
    })
}

fn no_worse_than_plain_pods(upgrade: Upgrade) -> Case {
    upgrade.case().check(move |world: &World| {
        let seconds = outcome_of_others(world, &upgrade).seconds_down();
        if seconds > 0 {
            let plain = upgrade.with_models(|it| it.is_plain_pods = it.namespace == TENANT);
            let limit = outcome_of_others(&plain.run()?, &plain).seconds_down();
            at_most("seconds down, against plain pods", seconds, limit)?;
        }
        others_are_upgraded(world, &upgrade)
    })
}

/// Prints and returns the figures of the models other than the tenant.
fn outcome_of_others(world: &World, upgrade: &Upgrade) -> Outcome {
    let outcome = Outcome::of(world, others(upgrade));
    let is_plain = upgrade.models.iter().any(|model| model.is_plain_pods);
    let tenant = if is_plain { "plain pods" } else { "the tenant" };
    println!("{upgrade}, beside {tenant}: {outcome}");
    outcome
}

fn others_are_upgraded(world: &World, upgrade: &Upgrade) -> Result<(), String> {
    every_drain_ended(world)?;
    others(upgrade)
        .iter()
        .try_for_each(|model| is_at_rest(world, model))
}

fn others(upgrade: &Upgrade) -> &[Model] {
    &upgrade.models[..upgrade.models.len() - 1]
}
