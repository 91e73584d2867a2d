//! A fix that waits for the user must serve once the user runs the command that the plugin prints.

use lws_forecast::raise_max_unavailable;

use super::cell::{Annotation, Capacity, Cell, Event, LOAD, Shape, State};
use crate::actors::kubelet::ImageFault;
use crate::invariants::objects::elements;
use crate::scenarios::experiment::{Experiment, Incident, Outcome};
use crate::scenarios::prelude::{Scenario, World, ensure, json};
use crate::scenarios::published::MARGIN_SECONDS;
use crate::world::simulate;

/// The first role is down in both slices, and up to two more groups fit. The fix must either
/// finish, or wait for the command.
pub fn in_two_slices() -> Scenario {
    Scenario::seeded("fix_of_a_dead_role_in_two_slices", [12, 36], |seed| {
        let (shape, annotation) = match seed / 2 % 2 {
            0 => (Shape::LlmD, Annotation::None),
            _ => (Shape::OneAndOne, Annotation::WithCapacity),
        };
        let cell = Cell {
            state: State::OldUnpullable,
            event: Event::Fix,
            shape,
            is_hash: seed % 2 == 1,
            annotation,
            capacity: Capacity::None,
        };
        let one_slice = cell.set();
        let experiment = Experiment {
            slices: 2,
            free_pods: (seed / 4 % 3) as i64 * one_slice.size,
            events: vec![
                (10, Incident::Image("v1", Some(ImageFault::Unpullable))),
                (1, Incident::CrashOn(0)),
                (1, Incident::CrashOn(one_slice.pods() as usize)),
                (2 * LOAD, Incident::Rollout("v2")),
            ],
            ..one_slice
        };
        let case = experiment.with_policies().seed(seed);
        case.check(move |world: &World| {
            if Outcome::of(world, &experiment).lacks_rollout {
                check(&experiment, world)
            } else {
                Ok(())
            }
        })
    })
}

/// Checks the conditions that `helm --wait` and `kubectl wait` read.
pub fn ensure_available(experiment: &Experiment, world: &World) -> Result<(), String> {
    let set = world.store.get(&experiment.key());
    let status = &set.ok_or("the set is gone")?["status"];
    let is_true = |kind: &str| {
        elements(&status["conditions"]).any(|it| it["type"] == kind && it["status"] == "True")
    };
    ensure(
        is_true("Available") && !is_true("Reconciling") && !is_true("Stalled"),
        format!("the set is not available: {status}"),
    )
}

/// Checks a finished run of `experiment`, at whose end the set waits for a higher `maxUnavailable`.
/// The status must say so. After the command of `kubectl lws status`, the last image must serve
/// within one load per role, and the set must become available.
pub fn check(experiment: &Experiment, world: &World) -> Result<(), String> {
    let set = world
        .store
        .get(&experiment.key())
        .ok_or("the set is gone")?;
    let status = &set["status"];
    let mut messages = elements(&status["conditions"]).filter_map(|it| it["message"].as_str());
    ensure(
        messages.any(|message| message.contains("maxUnavailable")),
        format!("the fix waits, but the status names no remedy: {status}"),
    )?;
    let kind = match experiment.replicas.len() {
        1 => lws_model::Kind::LeaderWorkerSet,
        _ => lws_model::Kind::DisaggregatedSet,
    };
    let command = raise_max_unavailable(kind, set, world.store.now())
        .ok_or_else(|| format!("the fix waits, but the plugin prints no command: {status}"))?;
    let mut patched = (**set).clone();
    json_patch::patch(&mut patched, &command).map_err(|error| error.to_string())?;
    let patch = json!({
        "metadata": {"annotations": patched["metadata"]["annotations"]},
        "spec": patched["spec"],
    });

    // With the same seed, the longer experiment repeats the run, and then applies the command.
    let mut longer = experiment.clone();
    longer
        .events
        .push((experiment.rest(), Incident::MergePatch(patch)));
    let (world, result) = simulate(&longer.with_policies().seed(world.setup().seed).setup);
    result.map_err(|violation| format!("after the command {command}: {violation:?}"))?;
    let outcome = Outcome::of(&world, &longer);
    let seconds = outcome
        .last_image_serves_from
        .saturating_sub(experiment.seconds());
    println!("the fix serves {seconds} s after the command");
    // The margin is the time for old pods to exit and for new ones to start.
    let limit = experiment.replicas.len() as u64 * experiment.load_seconds + MARGIN_SECONDS;
    ensure(
        seconds <= limit,
        format!("the fix serves {seconds} s after the command {command}, instead of {limit} s"),
    )?;
    ensure_available(&longer, &world)
}
