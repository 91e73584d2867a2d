//! A group loads or restarts while another revision waits for its capacity. The model must serve
//! again as soon as either revision can.
//!
//! Any 16 successive seeds combine both identities, both kinds of set, nodes and a quota, and the
//! recommended policies and none.

use super::experiment::Incident::{CrashOn, Drain, Image, Rollout, Scale};
use super::experiment::{
    Experiment, HANDOVER_SECONDS, Incident, LOAD_SECONDS, OVERSIZED, Outcome, REPELLING,
};
use super::prelude::*;
use crate::actors::kubelet::ImageFault::{CrashesTimes, Unpullable};

/// A `waitForReplacementSeconds` that every load outlasts.
const SHORT_WAIT: u64 = LOAD_SECONDS / 3;
/// The time for a group's pods to exit, and for those of its replacement to start.
const RESTART_SECONDS: u64 = 30;
/// The minute for which lws waits before it acts on a failing revision.
const MINUTE: u64 = 60;

pub fn scenarios() -> Vec<Scenario> {
    let reload = LOAD_SECONDS + RESTART_SECONDS;
    let during_a_load = |name, image| {
        scripted(name, move |seed| {
            let events = [(10, CrashOn(0)), (30, Rollout(image))];
            down_for_at_most(reload, full_cluster(seed, &events))
        })
    };
    vec![
        Scenario::random("random", [48, 800], random),
        during_a_load("load_outlasts_an_update_that_does_not_fit", OVERSIZED),
        during_a_load("load_outlasts_a_good_update", "v2"),
        scripted("third_start_outlasts_an_update_that_hangs", move |seed| {
            let events = [
                (0, Image("v1", Some(CrashesTimes(2)))),
                (10, CrashOn(0)),
                (LOAD_SECONDS + 2 * RESTART_SECONDS, Rollout(BROKEN)),
            ];
            down_for_at_most(2 * reload, full_cluster(seed, &events))
        }),
        scripted(
            "missing_image_frees_nothing_for_an_update_that_does_not_fit",
            move |seed| {
                let outage = [30, 400][seed as usize % 3 % 2];
                let experiment = without_old_image(seed, OVERSIZED, outage);
                down_for_at_most(outage + reload, experiment)
            },
        ),
        scripted(
            "short_outage_of_a_registry_frees_nothing_for_an_update_that_hangs",
            move |seed| down_for_at_most(30 + reload, without_old_image(seed, BROKEN, 30)),
        ),
        scripted(
            "old_image_returns_while_the_fix_lacks_its_image",
            move |seed| down_for_at_most(600 + reload, without_old_image(seed, MISTYPED, 600)),
        ),
        scripted(
            "capacity_goes_back_if_the_fix_is_not_scheduled",
            move |seed| {
                let experiment = without_old_image(seed, REPELLING, 900);
                down_for_at_most(900 + HANDOVER_SECONDS + reload, experiment)
            },
        ),
        scripted("neither_revision_can_start", neither_revision_can_start),
        scripted("surge_group_loads_for_more_than_two_waits", |seed| {
            let mut experiment = full_cluster(seed % 4, &[(10, Drain(0, Some(LOAD_SECONDS)))]);
            experiment.free_pods = experiment.size;
            let seconds = LOAD_SECONDS - SHORT_WAIT + RESTART_SECONDS;
            down_for_at_most(seconds, experiment)
        }),
    ]
}

fn scripted(name: &str, case: impl Fn(u64) -> Case + Sync + 'static) -> Scenario {
    Scenario::seeded(name, [16, 32], move |seed| case(seed).seed(seed))
}

/// Returns a set of one group per role, with `maxSurge: 1` and `maxUnavailable: 0`.
fn full_cluster(seed: u64, events: &[(u64, Incident)]) -> Experiment {
    let mut policies = json!({});
    if seed % 16 < 8 {
        policies = Experiment::readme().without_min_ready().policies;
        policies["disruptionPolicy"]["waitForReplacementSeconds"] = json!(SHORT_WAIT);
    }
    Experiment {
        is_hash: seed % 2 == 1,
        replicas: vec![1; 1 + seed as usize / 2 % 2],
        has_quota: seed % 8 >= 4,
        limits: (1, 0),
        policies,
        warm_load_seconds: LOAD_SECONDS,
        events: events.to_vec(),
        ..Experiment::default()
    }
}

/// A group crashes while its image is missing for `outage` seconds, and the user applies `image`.
fn without_old_image(seed: u64, image: &'static str, outage: u64) -> Experiment {
    let events = [
        (0, Image("v1", Some(Unpullable))),
        (10, CrashOn(0)),
        (20, Rollout(image)),
        (outage - 20, Image("v1", None)),
    ];
    full_cluster(seed, &events)
}

fn down_for_at_most(seconds: u64, experiment: Experiment) -> Case {
    experiment.with_policies().check(move |world: &World| {
        let down = Outcome::of(world, &experiment).down_seconds;
        at_most("seconds down", down, seconds)
    })
}

/// Both images stay missing. The old revision ends up with the capacity, and keeps it.
fn neither_revision_can_start(seed: u64) -> Case {
    let mut experiment = without_old_image(seed, MISTYPED, 10 * MINUTE);
    experiment.events[3].1 = Scale(1);
    experiment.with_policies().check(move |world: &World| {
        let rest = jiff::SignedDuration::from_secs(experiment.rest() as i64);
        let is_old = |pod: &Value| pod["spec"]["containers"][0]["image"] == "v1";
        let mut late = commits(world, Kind::Pod).filter(|it| it.at > world.store.now() - rest);
        ensure(
            !late.any(|it| is_old(&it.object) && is_terminating(&it.object)),
            "an old group was deleted again",
        )?;
        let scheduled = objects(world, Kind::Pod).filter(|it| it["spec"]["nodeName"].is_string());
        let old = scheduled.filter(|pod| is_old(pod)).count() as i64;
        equal("scheduled old pods", old, experiment.pods())?;
        let set = world.store.get(&experiment.key());
        let status = set.map(|it| it["status"].to_string()).unwrap_or_default();
        ensure(status.contains("kubectl lws rollout restart"), status)
    })
}

/// Draws a crash, up to two failed starts, an outage of the registry and an update, in any order.
/// The old image works in the end, so the model must serve unless the update hangs on its nodes.
fn random(rng: &mut Rng) -> Case {
    let image = rng.choose(&["v2", OVERSIZED, OVERSIZED, REPELLING, MISTYPED, BROKEN]);
    let fault = rng.choose(&[None, Some(Unpullable), Some(CrashesTimes(2))]);
    let mut delay = || rng.choose(&[1, 10, 30, 100, LOAD_SECONDS - 1, 400]);
    let mut events = vec![(delay(), CrashOn(0)), (delay(), Rollout(image))];
    let last_delay = delay();
    if rng.random_bool(0.3) {
        events.reverse();
    }
    events.insert(0, (0, Image("v1", fault)));
    events.push((last_delay, Image("v1", None)));
    let mut experiment = Experiment {
        free_pods: rng.choose(&[0, 0, 1]),
        has_second_device: rng.random_bool(0.3),
        termination_seconds: rng.choose(&[0, 2, 20]),
        min_rest: 8 * LOAD_SECONDS,
        ..full_cluster(rng.u64(..16), &events)
    };
    experiment.replicas[0] = rng.choose(&[1, 1, 2]);
    experiment.with_policies().check(move |world: &World| {
        let outcome = Outcome::of(world, &experiment);
        ensure(
            !outcome.ends_down || (image == BROKEN && outcome.is_explained),
            format!("the model stays down in {experiment:?}"),
        )
    })
}
