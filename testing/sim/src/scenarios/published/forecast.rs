//! Checks that the forecast of `kubectl lws forecast` comes true for the published manifests.
//!
//! Each cell plays one event. The forecast is made from the objects as they were before it.
//!
//! The suite `fleets` checks `--node`. Quotas, upstream and pods without a readiness probe are left
//! to the end-to-end tests in `plugin_forecast.rs`. No test compares the predictions for upstream
//! with a running upstream.

use jiff::SignedDuration;
use lws_admission::set::mutate;
use lws_api::names::annotation::OVERRIDES;
use lws_forecast::{
    self as forecast, Capacity, Cluster, Forecast, PredictedOutcome as Predicted, Remedy, Subject,
};

use super::{DEFAULT, MARGIN_SECONDS, OBSERVED_LOADS, recommended_overrides, set, table};
use crate::level::Level;
use crate::scenarios::experiment::{Experiment, Incident, Outcome, Placement};
use crate::scenarios::forecast_input;
use crate::scenarios::prelude::*;
use crate::world::simulate;

/// The seconds before the event.
const DELAY: u64 = 60;
/// The `waitForReplacementSeconds` of the first annotation.
const WAIT: u64 = 720;
/// The seconds that Kubernetes takes to notice a lost node. In the simulator, a lost node is
/// unready at once.
const NOTICE: u64 = 50;
const EVENTS: [Incident; 4] = [
    Incident::Drain(0, None),
    Incident::Rollout("v2"),
    Incident::Crash(0, 1),
    Incident::LostNode(0),
];
/// Each event, with and without free capacity, and with no annotation or one of the two.
const CELLS_PER_SHAPE: usize = EVENTS.len() * 2 * 3;
/// Each event, with and without free capacity, which the forecast can or cannot estimate.
const ADVISED_CELLS_PER_SHAPE: usize = EVENTS.len() * 2 * 2;
/// The `preStop` sleep that the forecast advises.
const SLEEP: u64 = forecast::SLEEP_SECONDS as u64;

pub fn scenarios() -> Vec<Scenario> {
    let cells = (shapes().len() * CELLS_PER_SHAPE) as u64;
    let advised_cells = (shapes().len() * ADVISED_CELLS_PER_SHAPE) as u64;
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
        Scenario::seeded(
            "forecast_after_its_remedies",
            [sampled * 2 / 3, advised_cells],
            move |seed| advised_case((seed % advised_cells) as usize).seed(seed),
        ),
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

/// Returns a set of the shape at `index` that does not have any policy, and that gets one `event`.
fn experiment(index: usize, has_capacity: bool, event: Incident, load_seconds: u64) -> Experiment {
    let (slices_with_capacity, shape) = shapes().swap_remove(index);
    let one_of_each: i64 = shape.per_role.iter().map(|(size, _)| size).sum();
    Experiment {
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
        events: vec![(DELAY, event)],
        ..shape
    }
}

fn case(cell: usize, load_seconds: u64) -> Case {
    let event = EVENTS[cell % EVENTS.len()].clone();
    let variant = cell % CELLS_PER_SHAPE / EVENTS.len();
    let (has_capacity, annotation) = (variant.is_multiple_of(2), variant / 2);
    let experiment = Experiment {
        overrides: annotation.checked_sub(1).map(recommended_overrides),
        ..experiment(cell / CELLS_PER_SHAPE, has_capacity, event, load_seconds)
    };
    experiment.with_policies().check(move |world: &World| {
        let forecast = Observed::before_event(world, &experiment).forecast();
        let is_load_near = |seconds| is_near(seconds, load_seconds, MARGIN_SECONDS);
        ensure(
            (forecast.capacity == Capacity::Yes) == has_capacity
                && forecast.load_seconds.is_some_and(is_load_near),
            format!("{forecast:?} is wrong for {experiment:?}"),
        )?;
        check(&forecast, world, &experiment)
    })
}

/// Applies the commands that the forecast prints until it prints none, and then plays the event.
fn advised_case(cell: usize) -> Case {
    let event = EVENTS[cell % EVENTS.len()].clone();
    let variant = cell % ADVISED_CELLS_PER_SHAPE / EVENTS.len();
    let (has_capacity, is_known) = (variant.is_multiple_of(2), variant < 2);
    let is_planned = matches!(event, Incident::Drain(..) | Incident::Rollout(_));
    let published = experiment(cell / ADVISED_CELLS_PER_SHAPE, has_capacity, event, 120);
    let (world, _) = simulate(&published.with_policies().setup);
    let mut observed = Observed::before_event(&world, &published);
    if !is_known {
        observed.cluster.nodes = None;
    }
    let first = observed.forecast();
    let rounds = (0..3).take_while(|_| observed.apply_remedies()).count();
    let last = observed.forecast();

    let overrides = observed.object["metadata"]["annotations"][OVERRIDES].as_str();
    let experiment = Experiment {
        overrides: overrides.map(str::to_owned),
        // After a failure, `crashGracePeriodSeconds` ends the sleep, which the simulator's kubelet
        // does not model.
        termination_seconds: if is_planned {
            SLEEP
        } else {
            published.termination_seconds
        },
        ..published
    };
    experiment.with_policies().check(move |world: &World| {
        ensure(rounds <= 2, format!("the advice does not end: {last:?}"))?;
        // The advice warns of three effects: the hook lengthens an outage, a rollout waits if
        // unknown capacity turns out to be missing, and a rollout in place stops a single group.
        let (before, after) = (
            predicted(&first, &experiment),
            predicted(&last, &experiment),
        );
        let is_rollout = experiment.has(|it| matches!(it, Incident::Rollout(_)));
        let is_warned = (!is_known && *after == Predicted::WaitsForCapacity)
            || (is_rollout && in_place(&first.remedies).is_some());
        let is_worse = match (before, after) {
            (Predicted::Down { .. }, Predicted::Down { .. }) => false,
            _ => after > before,
        };
        ensure(
            !is_worse || is_warned,
            format!("{before:?} became {after:?} in {experiment:?}"),
        )?;
        check(&last, world, &experiment)
    })
}

/// Returns what a forecast predicts for the event of an experiment, given its real capacity.
fn predicted<'a>(forecast: &'a Forecast, experiment: &Experiment) -> &'a Predicted {
    let outcome = match experiment.incidents().next() {
        Some(Incident::Drain(..)) => &forecast.outcomes.drain,
        Some(Incident::Rollout(_)) => &forecast.outcomes.rollout,
        Some(Incident::Crash(..)) => &forecast.outcomes.crash,
        _ => &forecast.outcomes.lost_node,
    };
    outcome.given(experiment.free_pods > 0)
}

fn check(forecast: &Forecast, world: &World, experiment: &Experiment) -> Result<(), String> {
    let predicted = predicted(forecast, experiment);
    let mut actual = Outcome::of(world, experiment);
    if actual.down_seconds > 0 && experiment.has(|it| matches!(it, Incident::LostNode(_))) {
        actual.down_seconds += NOTICE;
    }
    ensure(
        comes_true(predicted, &actual, MARGIN_SECONDS),
        format!("{predicted:?} of {forecast:?} differs from {actual:?} in {experiment:?}"),
    )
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

/// The objects from which a forecast is made.
struct Observed {
    kind: lws_model::Kind,
    object: Value,
    cluster: Cluster,
}

impl Observed {
    fn before_event(world: &World, experiment: &Experiment) -> Self {
        let since = SignedDuration::from_secs((experiment.seconds() - DELAY / 2) as i64);
        let time = world.store.now() - since;
        let version = world
            .store
            .log()
            .iter()
            .rfind(|it| it.at <= time)
            .unwrap()
            .version;
        let list = |kind: Kind| {
            let objects = world.store.list_at(kind, version).into_values();
            Vec::from_iter(objects.map(|it| Value::clone(&it)))
        };
        Self {
            kind: if experiment.replicas.len() > 1 {
                lws_model::Kind::DisaggregatedSet
            } else {
                lws_model::Kind::LeaderWorkerSet
            },
            object: list(experiment.key().kind).pop().unwrap(),
            cluster: forecast_input::cluster(list),
        }
    }

    fn forecast(&self) -> Forecast {
        let subject = Subject {
            kind: self.kind,
            object: &self.object,
            is_applied: true,
            rolls_from: None,
        };
        forecast::forecast(&[subject], &self.cluster, &[])
            .remove(0)
            .unwrap()
    }

    /// Applies the commands that the forecast prints. Of two annotations for unknown capacity, it
    /// applies the first. Returns whether there was any command.
    fn apply_remedies(&mut self) -> bool {
        let remedies = self.forecast().remedies;
        let first = remedies.iter().find_map(Remedy::overrides);
        let overrides = in_place(&remedies).or(first);
        if let Some(overrides) = overrides {
            let mut new = self.object.clone();
            new["metadata"]["annotations"][OVERRIDES] = json!(overrides);
            self.object = mutate(self.kind, &new, Some(&self.object), "kubectl")
                .unwrap()
                .object;
        }
        let adds_hook = remedies
            .iter()
            .any(|it| matches!(it, Remedy::AddPreStopHook { .. }));
        if adds_hook {
            // All pods get the hook, because all pods of the simulator stop equally slowly.
            for pod in &mut self.cluster.pods {
                let hook = json!({"preStop": {"sleep": {"seconds": SLEEP}}});
                pod["spec"]["containers"][0]["lifecycle"] = hook;
                pod["spec"]["terminationGracePeriodSeconds"] = json!(SLEEP + 10);
            }
        }
        overrides.is_some() || adds_hook
    }
}

/// Returns the annotation that lets a rollout stop old groups first, if the forecast has one.
fn in_place(remedies: &[Remedy]) -> Option<&str> {
    remedies.iter().find_map(|remedy| match remedy {
        Remedy::RollInPlace { overrides } => overrides.as_deref(),
        _ => None,
    })
}
