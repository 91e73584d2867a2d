//! A first install has a fault, and the user corrects it. No policy is set.
//!
//! Each run checks [`ReadyLeadersKept`](crate::invariants::Invariant::ReadyLeadersKept). A rollout
//! that this keeps waiting must name `maxUnavailable`, and any other must finish.

use super::experiment::{Experiment, Incident, LOAD_SECONDS, Loss, Outcome};
use super::prelude::*;
use crate::actors::is_leader;
use crate::invariants::updated::IMAGE;

pub fn scenarios() -> Vec<Scenario> {
    let scripted = |name, experiment: fn(u64) -> Experiment| {
        Scenario::seeded(name, [4, 16], move |seed| {
            corrected(experiment(seed)).seed(seed)
        })
    };
    vec![
        Scenario::random("random", [40, 400], |rng| {
            corrected(Experiment::random_correction(rng))
        }),
        scripted("broken_sidecar_with_free_nodes", |seed| Experiment {
            free_pods: 4,
            ..first_install(BROKEN_SIDECAR, seed, 1, (1, 0))
        }),
        scripted("broken_sidecar_on_a_full_cluster", |seed| {
            first_install(BROKEN_SIDECAR, seed, 3, (1, 1))
        }),
        scripted("broken_sidecar_without_capacity_for_the_surge", |seed| {
            first_install(BROKEN_SIDECAR, seed, 2, (1, 0))
        }),
        scripted("one_broken_role", |seed| Experiment {
            replicas: vec![1, 3],
            is_one_role_broken: true,
            ..first_install(MISTYPED, seed, 1, (1, 0))
        }),
        scripted("rejected_leaders", |seed| {
            first_install(FORBIDDEN, seed, 2, (0, 1))
        }),
    ]
}

/// Any 4 successive seeds cover both identities, for a LeaderWorkerSet and a DisaggregatedSet.
fn first_install(image: &'static str, seed: u64, groups: i64, limits: (i64, i64)) -> Experiment {
    Experiment {
        is_hash: seed % 2 == 1,
        replicas: if seed % 4 < 2 {
            vec![groups]
        } else {
            vec![groups, 1]
        },
        limits,
        policies: json!({}),
        first_image: image,
        events: vec![(LOAD_SECONDS, Incident::Rollout("v2"))],
        ..Experiment::default()
    }
}

fn corrected(experiment: Experiment) -> Case {
    experiment.with_policies().check(move |world: &World| {
        let outcome = Outcome::of(world, &experiment);
        if let Some(problem) = outcome.wasted_capacity {
            return Err(format!("{problem} in {experiment:?}"));
        }
        let is_old = |pod: &&Value| str_at(pod, IMAGE) != Some("v2");
        let mut old = objects(world, Kind::Pod).filter(is_old);
        // A group with the image `BROKEN` looks as if it were loading, and so may serve soon.
        let may_serve = |pod: &Value| is_serving(pod) || str_at(pod, IMAGE) == Some(BROKEN);
        if !old.any(|pod| is_leader(pod) && may_serve(pod)) {
            let message = format!("groups are missing in {experiment:?}");
            return ensure(outcome.loss(Loss::Groups) == 0.0, message);
        }
        let status = world.store.get(&experiment.key()).map(|set| &set["status"]);
        let status = status.map(Value::to_string).unwrap_or_default();
        let message = format!("{status} names no remedy in {experiment:?}");
        ensure(status.contains("maxUnavailable"), message)
    })
}
