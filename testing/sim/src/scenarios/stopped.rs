//! LeaderWorkerSet rollouts that are paused or past their progress deadline.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::{BTreeMap, BTreeSet};

use super::generators::unreliable_manager;
use super::prelude::*;
use crate::actors::kubelet::is_condition_true;
use crate::invariants::updated::IMAGE;

const SEEDS: [u64; 2] = [8, 160];

pub fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::random("stalled_and_scaled", SEEDS, stalled_and_scaled),
        Scenario::random("stalled_and_recovered", SEEDS, stalled_and_recovered),
        Scenario::random(
            "scaled_before_the_deadline",
            SEEDS,
            scaled_before_the_deadline,
        ),
        Scenario::random("paused_halfway", SEEDS, paused_halfway),
        Scenario::random("paused_before_the_change", SEEDS, paused_before_the_change),
        Scenario::random("random", [16, 1_000], random),
    ]
}

/// Returns 4 groups of either identity, with a progress deadline of 120 seconds.
fn spec(rng: &mut Rng) -> LwsSpec {
    let timing = json!({"minReadySeconds": 30, "progressDeadlineSeconds": 120});
    let spec = LwsSpec::new(4, 2).with(timing);
    if rng.random_bool(0.5) {
        spec.hash()
    } else {
        spec
    }
}

fn pause(is_paused: bool) -> UserAction {
    let annotations = json!({annotations::PAUSED: is_paused.then_some("true")});
    Patch(demo(), json!({"metadata": {"annotations": annotations}}))
}

/// An autoscaler shrinks and grows the set after the deadline.
fn stalled_and_scaled(rng: &mut Rng) -> Case {
    let (surge, unavailable) = rng.choose(&[(0, 1), (1, 0), (1, 1), (0, 2)]);
    let replicas = rng.i64(4..=6);
    Case::running(spec(rng).limits(surge, unavailable))
        .then([image(BROKEN), Wait(300), scale(2), Wait(200), CrashManager])
        .then([scale(replicas), Wait(300), image("v2")])
        .check(move |world| {
            let serving = serving_before_edits(world);
            equal("after the scale-down", serving[2], (2, 0))?;
            equal("after the scale-up", serving[3], (replicas, 0))
        })
        .check(all_updated)
}

/// The first new group fails, the set is scaled up, and that group recovers.
fn stalled_and_recovered(rng: &mut Rng) -> Case {
    let case = Case::running(spec(rng));
    let recovery = if case.setup.hash_identity {
        DisruptPod(3, 0, PodFault::Delete)
    } else {
        allow_ready("demo-3")
    };
    case.then([
        image("v2"),
        Wait(20),
        DisruptPod(3, 0, PodFault::StayUnready),
    ])
    .then([Wait(300), scale(8), Wait(300), recovery])
    .check(|world| ensure(has_stalled(world), "the rollout never stalled"))
    .check(|world| {
        let old = commits(world, Kind::Pod)
            .filter(|commit| is_leader(&commit.object) && is_serving(&commit.object))
            .filter(|commit| str_at(&commit.object, IMAGE) == Some("v1"))
            .map(|commit| uid(&commit.object));
        let old = BTreeSet::from_iter(old);
        equal("old groups that served", old.len(), 8)
    })
    .check(all_updated)
}

fn scaled_before_the_deadline(rng: &mut Rng) -> Case {
    Case::running(spec(rng))
        .then([image(BROKEN)])
        .repeat(3, &[Wait(30), scale(5), Wait(30), scale(4)])
        .then([image("v2")])
        .check(|world| ensure(has_stalled(world), "scaling postponed the deadline"))
}

/// A pause outlasts the deadline, a restart of the manager, a scale-up and a failed group.
fn paused_halfway(rng: &mut Rng) -> Case {
    Case::running(spec(rng))
        .then([
            image("v2"),
            Wait(55),
            pause(true),
            Wait(300),
            CrashManager,
            Wait(100),
        ])
        .then([
            scale(6),
            Wait(200),
            DisruptPod(0, 0, PodFault::Delete),
            Wait(200),
        ])
        .then([pause(false)])
        .check(|world| {
            let serving = serving_before_edits(world);
            equal("during the pause", serving[2], (2, 2))?;
            equal("after the scale-up", serving[3], (4, 2))?;
            ensure(!has_stalled(world), "the deadline ran during the pause")
        })
        .check(all_updated)
}

fn paused_before_the_change(rng: &mut Rng) -> Case {
    let (surge, unavailable) = rng.choose(&[(0, 1), (1, 0)]);
    Case::running(spec(rng).limits(surge, unavailable))
        .then([
            pause(true),
            image("v2"),
            Wait(300),
            scale(5),
            Wait(300),
            pause(false),
        ])
        .check(|world| {
            equal(
                "serving",
                &serving_before_edits(world)[2..],
                [(4, 0), (5, 0)],
            )
        })
        .check(all_updated)
}

/// Random edits, pauses and faults, after which the rollout must still complete.
fn random(rng: &mut Rng) -> Case {
    let (surge, unavailable) = rng.choose(&[(0, 1), (1, 0), (1, 1), (0, 2)]);
    let spec = spec(rng)
        .limits(surge, unavailable)
        .with(json!({"progressDeadlineSeconds": null}));
    let mut case = Case::lws(spec)
        .faults(unreliable_manager(), rng.choose(&[0, 3000]))
        .then([UntilAvailable]);
    for _ in 0..8 {
        let action = match rng.u64(..5) {
            0 | 1 => pause(rng.random_bool(0.7)),
            2 => image(rng.choose(&["v1", "v3", BROKEN])),
            _ => scale(rng.i64(1..=5)),
        };
        case = case.then([action, Wait(rng.choose(&[0, 2, 40, 200]))]);
    }
    case.then([image("v2"), pause(false)]).check(all_updated)
}

fn has_stalled(world: &World) -> bool {
    commits(world, Kind::LeaderWorkerSet).any(|commit| is_condition_true(&commit.object, "Stalled"))
}

/// Returns the numbers of serving leaders with the image `v1` and with another one, just before
/// each edit of the set.
fn serving_before_edits(world: &World) -> Vec<(i64, i64)> {
    let mut is_old = BTreeMap::new();
    let mut counts = Vec::new();
    for commit in world.store.log() {
        let object = &*commit.object;
        match commit.key.kind {
            Kind::LeaderWorkerSet if commit.by == "user" && commit.before.is_some() => {
                let old = is_old.values().filter(|is_old| **is_old).count();
                counts.push((old as i64, (is_old.len() - old) as i64));
            }
            Kind::Pod if is_leader(object) => {
                if commit.change != Change::Deleted && is_serving(object) {
                    is_old.insert(uid(object), str_at(object, IMAGE) == Some("v1"));
                } else {
                    is_old.remove(uid(object));
                }
            }
            _ => {}
        }
    }
    counts
}
