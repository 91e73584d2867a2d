//! Checks that the forecast of `kubectl lws status` comes true for the published manifests.
//!
//! Each cell plays one event. The forecast is made from the objects as they were before it.

use jiff::SignedDuration;
use lws_core::forecast::{
    self, Capacity, Cluster, Forecast, PredictedOutcome as Predicted, Subject,
};

use super::{DEFAULT, MARGIN_SECONDS, OBSERVED_LOADS, recommended_overrides, set, table};
use crate::level::Level;
use crate::scenarios::experiment::{Experiment, HANDOVER_SECONDS, Incident, Outcome, Placement};
use crate::scenarios::prelude::*;

/// The seconds before the event.
const DELAY: u64 = 60;
/// The `waitForReplacementSeconds` of the first annotation.
const WAIT: u64 = 720;
const EVENTS: [Incident; 4] = [
    Incident::Drain(0, None),
    Incident::Rollout("v2"),
    Incident::Crash(0, 1),
    Incident::LostNode(0),
];
/// Each event, with and without free capacity, and with no annotation or one of the two.
const CELLS_PER_SHAPE: usize = EVENTS.len() * 2 * 3;

pub fn scenarios() -> Vec<Scenario> {
    let cells = (shapes().len() * CELLS_PER_SHAPE) as u64;
    let sampled = match Level::current() {
        Level::Quick => 1,
        Level::Sparse => CELLS_PER_SHAPE as u64,
        Level::Standard | Level::Full => cells,
    };
    let scenario = |name: &str, seeds: [u64; 2], load_seconds: u64| {
        Scenario::seeded(name, seeds, move |seed| {
            case((seed % cells) as usize, load_seconds).seed(seed)
        })
    };
    vec![
        scenario("forecast_of_a_short_load", [sampled, cells], 120),
        scenario("forecast_of_a_long_load", [0, cells], WAIT + 120),
    ]
}

/// Returns each set with the number of its slices that get free capacity, in the cells that have
/// any.
fn shapes() -> Vec<(i64, Experiment)> {
    let mut shapes = Vec::from_iter(table().into_iter().map(|it| (it.set.slices, it.set)));
    let three_slices = Experiment {
        slices: 3,
        ..set(&[(1, 1, DEFAULT); 2])
    };
    shapes.extend([(3, three_slices.clone()), (1, three_slices)]);
    shapes
}

fn case(cell: usize, load_seconds: u64) -> Case {
    let (slices_with_capacity, shape) = shapes().swap_remove(cell / CELLS_PER_SHAPE);
    let event = EVENTS[cell % EVENTS.len()].clone();
    let variant = cell % CELLS_PER_SHAPE / EVENTS.len();
    let (has_capacity, annotation) = (variant.is_multiple_of(2), variant / 2);
    let one_of_each: i64 = shape.per_role.iter().map(|(size, _)| size).sum();
    let experiment = Experiment {
        overrides: annotation.checked_sub(1).map(recommended_overrides),
        load_seconds,
        warm_load_seconds: load_seconds,
        free_pods: if has_capacity {
            slices_with_capacity * one_of_each
        } else {
            0
        },
        has_free_pods_in_first_rack: shape.placement == Placement::ExclusiveSlice,
        min_rest: match event {
            Incident::Rollout(_) => OBSERVED_LOADS * load_seconds,
            _ => 2 * (WAIT + load_seconds),
        },
        events: vec![(DELAY, event.clone())],
        ..shape
    };
    experiment.with_policies().check(move |world: &World| {
        let forecast = forecast_before_event(world, &experiment).ok_or("there is no forecast")?;
        let (predicted, margin) = match event {
            Incident::Drain(..) => (&forecast.outcomes.drain, MARGIN_SECONDS),
            Incident::Rollout(_) => (&forecast.outcomes.rollout, MARGIN_SECONDS),
            Incident::Crash(..) => (&forecast.outcomes.crash, MARGIN_SECONDS),
            // The forecast leaves out the time in which the loss is noticed.
            _ => (&forecast.outcomes.lost_node, HANDOVER_SECONDS),
        };
        let actual = Outcome::of(world, &experiment);
        let holds = (forecast.capacity == Capacity::Yes) == has_capacity
            && forecast
                .load_seconds
                .is_some_and(|it| is_near(it, load_seconds, MARGIN_SECONDS))
            && comes_true(predicted, &actual, margin);
        ensure(
            holds,
            format!("{predicted:?} of {forecast:?} differs from {actual:?} in {experiment:?}"),
        )
    })
}

fn comes_true(predicted: &Predicted, actual: &Outcome, margin: u64) -> bool {
    let stays_up = actual.down_seconds == 0;
    let has_lost_a_group = actual.missing_in_model.seconds() > MARGIN_SECONDS;
    match *predicted {
        Predicted::Serves => stays_up && !has_lost_a_group && !actual.lacks_rollout,
        Predicted::Degraded | Predicted::Unprotected => {
            stays_up && has_lost_a_group && !actual.lacks_rollout
        }
        Predicted::WaitsForCapacity => {
            stays_up && (actual.lacks_rollout || !actual.waiting_drains.is_empty())
        }
        Predicted::MayStall => stays_up,
        Predicted::Down {
            seconds: Some(seconds),
        }
        | Predicted::LoadsTooLong { seconds, .. } => {
            is_near(seconds, actual.down_seconds, margin) && !actual.ends_down
        }
        Predicted::DownUntilCapacity | Predicted::DownUntilNodeReturns => actual.ends_down,
        // Everything is known here, so the forecast must commit itself.
        _ => false,
    }
}

fn is_near(predicted: i64, actual: u64, margin: u64) -> bool {
    predicted.abs_diff(actual as i64) <= margin
}

/// Makes the forecast, with the two things that the simulator only implies: each pod has a
/// readiness probe, and a node has a GPU for each pod that it can hold.
fn forecast_before_event(world: &World, experiment: &Experiment) -> Option<Forecast> {
    let time =
        world.store.now() - SignedDuration::from_secs((experiment.seconds() - DELAY / 2) as i64);
    let version = world.store.log().iter().rfind(|it| it.at <= time)?.version;
    let list = |kind: Kind| {
        let objects = world.store.list_at(kind, version).into_values();
        Vec::from_iter(objects.map(|it| Value::clone(&it)))
    };
    let (mut nodes, mut pods) = (list(Kind::Node), list(Kind::Pod));
    for node in &mut nodes {
        let allocatable = &mut node["status"]["allocatable"];
        allocatable["example.com/gpu"] = allocatable["pods"].clone();
    }
    for pod in &mut pods {
        pod["spec"]["containers"][0]["readinessProbe"] = json!({});
    }
    let object = list(experiment.key().kind).pop()?;
    let subject = Subject {
        kind: if experiment.replicas.len() > 1 {
            lws_core::model::Kind::DisaggregatedSet
        } else {
            lws_core::model::Kind::LeaderWorkerSet
        },
        object: &object,
        pods: &pods,
        is_applied: true,
        rolls_from: None,
    };
    let cluster = Cluster {
        nodes,
        pods: pods.clone(),
        quotas: Some(Vec::new()),
        ..Cluster::default()
    };
    forecast::forecast(subject, Some(&cluster))
}
