//! Checks two properties of the policies: they never reduce the serving time of the set or its
//! neighbor, and the status names a remedy for every wait. [`TradeOff`] lists the exceptions.
//!
//! Each [`Experiment`] runs with its policies, and again as the *control*: without extensions and
//! without the order of starts. No capacity is added. So these scenarios need no idea of what
//! should finish. The suite `incidents` has the absolute limits.
//!
//! # Margins
//!
//! An experiment fails if the policies raise a mean loss by more than 3 standard errors plus these
//! margins:
//!
//! - `timing_margin`: 10 seconds for each group.
//! - `exemption`: the losses that a policy causes by design.
//! - `transfer`: what one team loses because the other gains it.
//! - `Loss` and `experiment/outcome.rs`: the drains, rollouts and extra pods that may remain.
//!
//! `wasted_capacity` in that file fails without a comparison. These runs inject no faults into lws,
//! and check only two invariants: no group is deleted again and again, and a rollout that is the
//! only event keeps enough leaders Ready.

mod examples;
mod limit;
mod trade_offs;

use strum::IntoEnumIterator as _;

pub use self::limit::{AddedLoss, Limit};
pub use self::trade_offs::TradeOff;
use super::experiment::{Experiment, Loss, MissingGroups, Outcome};
use super::prelude::*;
use crate::world::{Setup, simulate};

/// The numbers of schedules after which both sides are compared. Chance decides who gets scarce
/// nodes, so an experiment that looks worse than its control runs on to the next number.
const SCHEDULES: [u64; 4] = [2, 4, 8, 16];
/// The number of schedules after which a random experiment fails. Among thousands of experiments,
/// one can look worse by chance after 16, whereas a real loss only becomes clearer.
const CONFIRMING_SCHEDULES: u64 = 128;
/// The standard errors by which the mean of all schedules must be worse.
const STANDARD_ERRORS: f64 = 3.0;
/// The serving time that each group may lose to timing: timers have whole seconds, a crash has a
/// grace period, and a drain retries every 5 seconds.
const MARGIN_SECONDS: i64 = 10;

pub fn scenarios() -> Vec<Scenario> {
    let mut scenarios = vec![Scenario::random("random", [200, 2_000], |rng| {
        compared_with_trade_offs(Experiment::random(rng))
    })];
    for (name, experiment) in examples::all() {
        scenarios.push(Scenario::seeded(name, [4, 24], move |seed| {
            compared(experiment(seed)).seed(seed)
        }));
    }
    scenarios
}

/// Runs an experiment with its policies, and checks the outcome against the control.
pub(super) fn compared(experiment: Experiment) -> Case {
    experiment.with_policies().check(move |world: &World| {
        match find_regression(&experiment, world, &SCHEDULES)? {
            Some(regression) => Err(regression.report),
            None => Ok(()),
        }
    })
}

/// Like [`compared`], but accepts a regression that one [`TradeOff`] explains, and prints its
/// price.
fn compared_with_trade_offs(experiment: Experiment) -> Case {
    experiment.with_policies().check(move |world: &World| {
        let seed = world.setup().seed;
        let mut result = Ok(());
        for schedules in [&SCHEDULES[..], &[CONFIRMING_SCHEDULES]] {
            let Some(Regression { losses, report }) =
                find_regression(&experiment, world, schedules)?
            else {
                return Ok(());
            };
            match find_trade_off(&experiment, &losses, |variant| passes(variant, seed))? {
                Ok(trade_off) => {
                    let (load, events) = (experiment.load_seconds, &experiment.events);
                    println!(
                        "experiment {seed} loses {losses:?} to the trade-off {trade_off:?}, \
                         with a load of {load} s and {events:?}"
                    );
                    return Ok(());
                }
                Err(reasons) => result = Err(format!("{report}\n{reasons}")),
            }
        }
        result
    })
}

/// Checks only the [serving time of whole revisions](Outcome::missing_in_model) against the
/// control, with the same margins and trade-offs. `own` is the outcome of `experiment` with this
/// `seed`.
pub(super) fn check_model_seconds(
    experiment: &Experiment,
    own: Outcome,
    seed: u64,
) -> Result<(), String> {
    let Some(added) = added_model_seconds(experiment, vec![own], seed)? else {
        return Ok(());
    };
    let seconds = added.amount;
    let passes =
        |variant: &Experiment| Ok(added_model_seconds(variant, Vec::new(), seed)?.is_none());
    match find_trade_off(experiment, &[added], passes)? {
        Ok(_) => Ok(()),
        Err(reasons) => Err(format!(
            "the policies cost {seconds:.0} s of serving\n{reasons}"
        )),
    }
}

/// Returns the first trade-off whose circumstance `experiment` has, whose limits cover all
/// `losses`, and whose variants pass. The inner error says why the trade-offs do not apply.
///
/// The outer error is that of a variant that breaks an invariant or another absolute rule.
fn find_trade_off(
    experiment: &Experiment,
    losses: &[AddedLoss],
    passes: impl Fn(&Experiment) -> Result<bool, String>,
) -> Result<Result<TradeOff, String>, String> {
    let mut reasons = "no trade-off explains that".to_owned();
    for trade_off in TradeOff::iter() {
        let variants = trade_off.variants(experiment);
        if variants.is_empty() {
            continue;
        }
        let mut verdict = losses.iter().try_for_each(|added| {
            let limit = trade_off.limit(added.loss, experiment);
            limit.check(added, experiment.load_seconds)
        });
        for variant in &variants {
            if verdict.is_ok() && !passes(variant)? {
                verdict = Err("the experiment also loses without the circumstance".to_owned());
            }
        }
        match verdict {
            Ok(()) => return Ok(Ok(trade_off)),
            Err(reason) => reasons += &format!("\n{trade_off:?}: {reason}"),
        }
    }
    Ok(Err(reasons))
}

/// Returns the mean loss against the control, if it is beyond the margins. `outcomes` has the first
/// schedules, as far as they have been played.
fn added_model_seconds(
    experiment: &Experiment,
    mut outcomes: Vec<Outcome>,
    seed: u64,
) -> Result<Option<AddedLoss>, String> {
    let margin = timing_margin(Loss::ServingSeconds, experiment)
        + exemption(Loss::ServingSeconds, experiment);
    let lost =
        |runs: &[Outcome]| mean_and_variance(runs, |it| it.missing_in_model.seconds() as f64);
    let mut controls = Vec::new();
    for (index, seed) in (seed..seed + SCHEDULES[SCHEDULES.len() - 1]).enumerate() {
        let play = |case: Case| run(&case.seed(seed).setup).map(|it| Outcome::of(&it, experiment));
        if outcomes.len() == index {
            outcomes.push(play(experiment.with_policies())?);
        }
        if lost(&outcomes).0 <= margin {
            return Ok(None);
        }
        controls.push(play(experiment.control(&outcomes[index].waiting_drains))?);
        if lost(&outcomes).0 - lost(&controls).0 <= margin {
            return Ok(None);
        }
    }
    let ((own, own_variance), (control, control_variance)) = (lost(&outcomes), lost(&controls));
    let noise = ((own_variance + control_variance) / controls.len() as f64).sqrt();
    if own - control <= margin + STANDARD_ERRORS * noise {
        return Ok(None);
    }
    let runs = Runs { outcomes, controls };
    Ok(Some(runs.added_serving_time(Loss::ServingSeconds, |run| {
        &run.missing_in_model
    })))
}

fn passes(experiment: &Experiment, seed: u64) -> Result<bool, String> {
    let world = run(&experiment.with_policies().seed(seed).setup)?;
    Ok(find_regression(experiment, &world, &SCHEDULES)?.is_none())
}

/// The losses that are higher with the policies.
struct Regression {
    losses: Vec<AddedLoss>,
    report: String,
}

/// Compares `world`, a finished run of `experiment`, with the control. Fails if a run breaks an
/// absolute rule.
fn find_regression(
    experiment: &Experiment,
    world: &World,
    schedules: &[u64],
) -> Result<Option<Regression>, String> {
    let mut runs = Runs::default();
    runs.add(experiment, world)?;
    if runs.is_tie(experiment) {
        return Ok(None);
    }
    for &count in schedules {
        while (runs.outcomes.len() as u64) < count {
            let mut setup = world.setup().clone();
            setup.seed += runs.outcomes.len() as u64;
            setup.trace = false;
            runs.add(experiment, &run(&setup)?)?;
        }
        if runs.regressions(experiment, 0.0).is_empty() {
            return Ok(None);
        }
    }
    let losses = runs.regressions(experiment, STANDARD_ERRORS);
    if losses.is_empty() {
        return Ok(None);
    }
    let report = format!(
        "the policies add {losses:?} in {experiment:?}\nwith policies: {:?}\ncontrol: {:?}",
        runs.outcomes[0], runs.controls[0]
    );
    Ok(Some(Regression { losses, report }))
}

fn run(setup: &Setup) -> Result<World, String> {
    let (world, result) = simulate(setup);
    if let Err(violation) = result {
        let (seed, writes) = (setup.seed, world.last_commits(100));
        return Err(format!(
            "seed {seed} failed:\n{writes}{}",
            violation.message
        ));
    }
    Ok(world)
}

/// The outcomes of both sides, by schedule.
#[derive(Default)]
struct Runs {
    outcomes: Vec<Outcome>,
    controls: Vec<Outcome>,
}

impl Runs {
    /// Adds a run with the policies, and runs the control with the same schedule. In the control, a
    /// drained node returns only if its drain has also ended with the policies, so that the control
    /// has no more capacity.
    fn add(&mut self, experiment: &Experiment, world: &World) -> Result<(), String> {
        let (outcome, seed) = (Outcome::of(world, experiment), world.setup().seed);
        // Wasted capacity fails without a comparison, because the control would waste it too.
        if let Some(problem) = &outcome.wasted_capacity {
            return Err(format!("{problem} with seed {seed} in {experiment:?}"));
        }
        let mut control = experiment.control(&outcome.waiting_drains).seed(seed);
        control.setup.trace = world.setup().trace;
        self.controls
            .push(Outcome::of(&run(&control.setup)?, experiment));
        self.outcomes.push(outcome);
        Ok(())
    }

    /// Returns whether the first schedule has the same losses on both sides. Further schedules are
    /// for experiments in which the policies matter, where an unlucky control could hide a fault.
    fn is_tie(&self, experiment: &Experiment) -> bool {
        let difference = |loss| self.outcomes[0].loss(loss) - self.controls[0].loss(loss);
        Loss::iter().all(|loss| difference(loss).abs() <= timing_margin(loss, experiment))
    }

    /// Returns each loss whose mean exceeds that of the control by more than its margin and this
    /// many standard errors, with the difference of the means.
    fn regressions(&self, experiment: &Experiment, standard_errors: f64) -> Vec<AddedLoss> {
        let mut found = Vec::new();
        for loss in Loss::iter() {
            let [(own, own_variance), (control, control_variance)] =
                [&self.outcomes, &self.controls]
                    .map(|runs| mean_and_variance(runs, |it| it.loss(loss)));
            let noise = ((own_variance + control_variance) / self.outcomes.len() as f64).sqrt();
            let margin = timing_margin(loss, experiment)
                + exemption(loss, experiment)
                + self.transfer(loss, experiment);
            if own - control > margin + standard_errors * noise {
                found.push(match loss {
                    Loss::ServingSeconds => self.added_serving_time(loss, |run| &run.missing),
                    Loss::NeighborSeconds => {
                        self.added_serving_time(loss, |run| &run.missing_in_neighbor)
                    }
                    _ => AddedLoss {
                        loss,
                        amount: own - control,
                        groups_by_second: Vec::new(),
                    },
                });
            }
        }
        found
    }

    fn added_serving_time(&self, loss: Loss, missing: fn(&Outcome) -> &MissingGroups) -> AddedLoss {
        let [runs, controls] =
            [&self.outcomes, &self.controls].map(|runs| Vec::from_iter(runs.iter().map(missing)));
        AddedLoss::of_serving_time(loss, &runs, &controls)
    }

    /// Returns what one team may lose because the other gains it. A pending group takes the next
    /// free nodes, like any pod, so the scheduler decides who gets those of a crashed neighbor.
    fn transfer(&self, loss: Loss, experiment: &Experiment) -> f64 {
        let mut runs = self.outcomes.iter().chain(&self.controls);
        if !runs.any(|run| run.is_contested) {
            return 0.0;
        }
        let gain = |loss| {
            let [(own, _), (control, _)] = [&self.outcomes, &self.controls]
                .map(|runs| mean_and_variance(runs, |it| it.loss(loss)));
            (control - own).max(0.0)
        };
        // The team that waits then starts on other nodes.
        let restart = (experiment.termination_seconds + experiment.load_seconds) as f64;
        match loss {
            Loss::ServingSeconds => gain(Loss::NeighborSeconds) + restart,
            // The surge group of an eviction occupies nodes while it loads. If it is only partially
            // scheduled, it occupies them until it is reclaimed.
            Loss::NeighborSeconds => {
                gain(Loss::ServingSeconds)
                    + restart
                    + experiment.seconds_of_a_partially_scheduled_surge_group() as f64
            }
            // In the end, the neighbor serves in place of one group.
            Loss::Groups => {
                let [own, control] = [&self.outcomes, &self.controls]
                    .map(|runs| runs.iter().filter(|run| run.neighbor_serves).count());
                own.saturating_sub(control) as f64 / self.outcomes.len() as f64
            }
            _ => 0.0,
        }
    }
}

fn mean_and_variance(runs: &[Outcome], loss: impl Fn(&Outcome) -> f64) -> (f64, f64) {
    let values = || runs.iter().map(&loss);
    let mean = values().sum::<f64>() / runs.len() as f64;
    let squares: f64 = values().map(|value| (value - mean).powi(2)).sum();
    (mean, squares / runs.len() as f64)
}

fn timing_margin(loss: Loss, experiment: &Experiment) -> f64 {
    match loss {
        Loss::ServingSeconds => (MARGIN_SECONDS * experiment.most_groups()) as f64,
        Loss::NeighborSeconds => MARGIN_SECONDS as f64,
        Loss::Groups | Loss::Drains | Loss::Rollout | Loss::ExtraPods | Loss::FalseStall => 0.0,
    }
}

/// Returns the losses that a policy causes by design.
fn exemption(loss: Loss, experiment: &Experiment) -> f64 {
    let termination = experiment.termination_seconds as i64;
    match loss {
        // Nothing tells whether a lost node will return, so a Hash group leaves it after
        // `nodeLost.afterSeconds`. The workers of an evicted group stay until its leader has
        // finished its requests. A budget keeps a group serving by draining nodes in turn, and a
        // full cluster then lacks a group during each absence.
        Loss::ServingSeconds => {
            let early = (termination + experiment.load_seconds as i64)
                * experiment.groups_leaving_too_early();
            let drains = termination * experiment.groups_evicted_in_order()
                + experiment.seconds_of_consecutive_drains();
            // A group that is replaced in place starts only once its old pods are gone.
            let correction = termination * i64::from(experiment.is_corrected_in_place());
            (early + drains + correction) as f64
        }
        // The neighbor can be waiting for a drained node, which returns that much later.
        Loss::NeighborSeconds => (termination * experiment.groups_evicted_in_order()) as f64,
        _ => 0.0,
    }
}
