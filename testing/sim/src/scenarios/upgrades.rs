//! Upgrades from earlier releases in the middle of a drain, a rollout and a reclaim.
//!
//! Each run is compared with one in which the manager only restarts at the same moment. The seed
//! selects the identity, the roles, the release and that moment.

use std::collections::BTreeMap;

use super::experiment::Incident::*;
use super::experiment::{Experiment, Incident, LOAD_SECONDS, Outcome};
use super::prelude::{CRASHING, Case, Kind, Release, Scenario, World, at_most, commits, json};
use crate::actors::{is_leader, label};
use crate::invariants::objects::starts_deletion;
use crate::world::simulate;

/// The seconds by which the downtime of two runs may differ, because their steps interleave
/// differently.
const MARGIN_SECONDS: u64 = 15;

pub fn scenarios() -> Vec<Scenario> {
    let scenario = |name, experiment: fn(u64) -> Experiment, moments: [u64; 3]| {
        Scenario::seeded(name, [24, 72], move |seed| {
            compare(seed, experiment(seed), moments[seed as usize / 8 % 3])
        })
    };
    let load = LOAD_SECONDS;
    vec![
        // The surge group loads, then it serves while the index returns, and then both serve.
        scenario(
            "drain",
            |seed| set(seed, 4, &[(10, Drain(0, Some(60)))]),
            [30, load + 40, 2 * load],
        ),
        scenario(
            "rollout",
            |seed| set(seed, 4, &[(10, Rollout("v2"))]),
            [30, load + 20, load + 120],
        ),
        // The old revision must get its nodes back from the failing one.
        scenario(
            "failing_rollout",
            |seed| set(seed, 2, &[(10, Rollout(CRASHING)), (120, CrashOn(0))]),
            [1, 20, 100],
        ),
        // The crashed group and the added one each get a part of the nodes that one group needs.
        scenario(
            "reclaim",
            |seed| {
                let mut experiment = set(seed, 1, &[(10, Scale(3)), (30, CrashOn(0))]);
                experiment.policies["capacityPolicy"] = json!({"schedulingDeadlineSeconds": 60});
                experiment
            },
            [40, 65, 100],
        ),
    ]
}

/// Returns a set with the recommended limits and policies, and one group per role.
fn set(seed: u64, free_pods: i64, events: &[(u64, Incident)]) -> Experiment {
    let Experiment {
        limits, policies, ..
    } = Experiment::readme();
    Experiment {
        replicas: vec![1; 1 + seed as usize / 2 % 2],
        is_hash: seed % 2 == 1,
        limits,
        policies,
        free_pods,
        events: events.to_vec(),
        ..Experiment::default()
    }
}

/// Upgrades `seconds` after the last event of `experiment`.
fn compare(seed: u64, experiment: Experiment, seconds: u64) -> Case {
    let with_new_manager = |release| {
        let mut experiment = experiment.clone();
        experiment.events.push((seconds, NewManager(release)));
        experiment
    };
    let release = [Release::First, Release::Second][seed as usize / 4 % 2];
    let (upgraded, control) = (with_new_manager(Some(release)), with_new_manager(None));
    let case = upgraded.with_policies().seed(seed);
    case.check(move |world: &World| {
        let (other, result) = simulate(&control.with_policies().seed(seed).setup);
        result.map_err(|violation| format!("without the upgrade: {violation:?}"))?;
        let expected = deleted_groups(&other);
        for (group, count) in deleted_groups(world) {
            let limit = expected.get(&group).copied().unwrap_or_default();
            at_most(&format!("deletions of {group}"), count, limit)?;
        }
        let limit = Outcome::of(&other, &control).down_seconds + MARGIN_SECONDS;
        at_most(
            "seconds down",
            Outcome::of(world, &upgraded).down_seconds,
            limit,
        )
    })
}

/// Counts the deleted leaders that had a node, except those of the image that crashes by itself.
/// A group is identified by its set, its image and, with Ordinal identity, its index.
fn deleted_groups(world: &World) -> BTreeMap<String, usize> {
    let deleted = commits(world, Kind::Pod).filter(|it| starts_deletion(it));
    let groups = deleted.map(|it| &it.object).filter(|pod| {
        is_leader(pod)
            && pod["spec"]["nodeName"].is_string()
            && pod["spec"]["containers"][0]["image"] != CRASHING
    });
    let mut counts = BTreeMap::new();
    for pod in groups {
        let index = label(pod, "apps.kubernetes.io/pod-index");
        let image = &pod["spec"]["containers"][0]["image"];
        let group = format!(
            "{} {image} {index}",
            label(pod, lws_api::names::label::NAME)
        );
        *counts.entry(group).or_default() += 1;
    }
    counts
}
