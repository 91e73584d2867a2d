//! The limits that each property sets for a cell, or `None` where it does not apply.
//!
//! 1. **Planned work causes no downtime**, if one more group of each role fits.
//! 2. **The model recovers by itself**, if its groups still fit. It may be down for one start plus
//!    `schedulingDeadlineSeconds`, and longer in the cases that `recovery` lists.
//! 3. **The model serves after a rollback or a fix**, within one start per role plus
//!    `schedulingDeadlineSeconds`, if the new groups can get nodes. Otherwise a DisaggregatedSet
//!    may wait for the user, which `remedy` checks.
//! 4. **The groups of a scale-up serve after one start**, if there is free capacity.
//! 5. **The recommended policies cost no serving time**, apart from the margins and trade-offs of
//!    the differential test.
//!
//! One start takes 4 minutes: 2 to free nodes, and 2 to load the model. Properties 1, 2 and 4 need
//! the annotation for a cluster with free capacity, and an old image that still starts.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;

use super::cell::{Annotation, Capacity, Cell, Event, LOAD, REPAIR, STARTUP_DEADLINE, State};
use super::remedy;
use crate::invariants::updated::IMAGE;
use crate::scenarios::differential::check_model_seconds;
use crate::scenarios::experiment::{Experiment, HANDOVER_SECONDS, Outcome};
use crate::scenarios::prelude::{Change, Kind, commits, is_serving, str_at};
use crate::scenarios::published::MARGIN_SECONDS;
use crate::world::World;

/// The time for lws to reclaim groups, for their pods to exit and for new pods to start.
pub const DELAYS: u64 = HANDOVER_SECONDS + MARGIN_SECONDS;
/// The default grace period, and the minute after which a pod is stuck. A lost node needs no more.
const NOTICE: u64 = 30 + 60;

/// Checks a finished run of a cell, and prints its losses for a comparison between versions.
pub fn check(cell: Cell, experiment: &Experiment, world: &World) -> Result<(), String> {
    let outcome = Outcome::of(world, experiment);
    let (down, lost) = (outcome.down_seconds, outcome.missing_in_model.seconds());
    let until_served = outcome
        .last_image_serves_from
        .saturating_sub(experiment.seconds() - experiment.rest());
    println!("{cell:?}: down {down} s, lost {lost} s, last image after {until_served} s");
    if outcome.ends_down {
        let status = world
            .store
            .get(&experiment.key())
            .map(|set| &set["status"]["state"]);
        println!("{cell:?}: ends down in the state {status:?}");
        // Even if no property limits the outage, the status must name what the set waits for.
        if cell.annotation == Annotation::WithCapacity && !outcome.is_explained {
            return Err(format!("the model stays down in the state {status:?}"));
        }
    }
    if cell.state.is_half_done() {
        check_half_done(cell, experiment, world, &outcome)?;
    }
    if may_wait_for_user(cell) && until_served > correction_seconds(cell, experiment) {
        // The other properties limit times, which now depend on when the user acts.
        return remedy::check(experiment, world);
    }
    for (property, seconds, limit) in [
        ("no downtime", down, planned_downtime(cell)),
        ("the model comes back", down, recovery(cell, experiment)),
        (
            "a fix or an undo serves",
            until_served,
            correction(cell, experiment),
        ),
        ("a scale-up serves", lost, scale_up(cell)),
    ] {
        if let Some(limit) = limit
            && seconds > limit
        {
            return Err(format!(
                "violated property: {property}, {seconds} s instead of {limit} s"
            ));
        }
    }
    if cell.annotation == Annotation::None {
        return Ok(());
    }
    check_model_seconds(experiment, outcome, world.setup().seed)
}

/// Checks that the rollout was half done at the event, and that all groups serve in the end.
fn check_half_done(
    cell: Cell,
    experiment: &Experiment,
    world: &World,
    outcome: &Outcome,
) -> Result<(), String> {
    let before_event = world.store.now() - SignedDuration::from_secs(experiment.rest() as i64 + 1);
    let mut pods = BTreeMap::new();
    for commit in commits(world, Kind::Pod).take_while(|it| it.at <= before_event) {
        match commit.change {
            Change::Deleted => pods.remove(&commit.key),
            _ => pods.insert(&commit.key, &*commit.object),
        };
    }
    let serving = pods.into_values().filter(|pod| is_serving(pod));
    let images = BTreeSet::from_iter(serving.filter_map(|pod| str_at(pod, IMAGE)));
    if images.len() != 2 {
        return Err(format!("the rollout was not half done: {images:?} served"));
    }
    let missing = &outcome.missing_in_model;
    if is_protected(cell) && missing.0.last() != Some(&0) {
        return Err(format!(
            "violated property: all groups serve in the end, {missing:?}"
        ));
    }
    Ok(())
}

fn is_protected(cell: Cell) -> bool {
    cell.annotation == Annotation::WithCapacity && !cell.state.is_old_broken()
}

fn planned_downtime(cell: Cell) -> Option<u64> {
    let applies = match cell.event {
        // A hang has not shown itself yet, and a second drain takes a second node away.
        Event::Drain | Event::DrainForGood => {
            !matches!(cell.state, State::NewHangs | State::SurgeEviction)
        }
        Event::ScaleUp | Event::ScaleDown | Event::Fix | Event::Undo => true,
        Event::LostNode | Event::Crash | Event::CrashWithStuckPod => false,
    };
    (applies && is_protected(cell) && cell.capacity == Capacity::EachRole).then_some(0)
}

fn recovery(cell: Cell, experiment: &Experiment) -> Option<u64> {
    let notice = match (cell.event, cell.capacity) {
        // The group no longer fits.
        (Event::DrainForGood | Event::LostNode | Event::CrashWithStuckPod, Capacity::None) => {
            return None;
        }
        (Event::LostNode | Event::CrashWithStuckPod, _) => NOTICE,
        (Event::Drain, Capacity::None) => REPAIR,
        _ => 0,
    };
    let other_delay = match cell.state {
        State::NewHangs => STARTUP_DEADLINE,
        // Without free capacity, the first drain causes an outage of its own.
        State::SurgeEviction if cell.capacity != Capacity::EachRole => REPAIR + LOAD,
        _ => 0,
    };
    is_protected(cell)
        .then_some(LOAD + DELAYS + notice + other_delay + experiment.scheduling_deadline()?)
}

fn correction(cell: Cell, experiment: &Experiment) -> Option<u64> {
    let fits = match (cell.event, cell.state) {
        (Event::Undo, _) => true,
        (Event::Fix, State::OldUnpullable) => cell.rollout_fits() || cell.roles() == 1,
        (Event::Fix, State::OldCrashes) => {
            cell.rollout_fits() || (cell.roles() == 1 && cell.annotation != Annotation::None)
        }
        (Event::Fix, _) => cell.rollout_fits(),
        _ => false,
    };
    fits.then_some(correction_seconds(cell, experiment))
}

pub fn correction_seconds(cell: Cell, experiment: &Experiment) -> u64 {
    cell.roles() * (LOAD + DELAYS) + experiment.scheduling_deadline().unwrap_or(0)
}

/// Returns whether a fix for a role that is down has neither free nodes nor a `maxUnavailable` that
/// lets it replace the old groups.
fn may_wait_for_user(cell: Cell) -> bool {
    cell.event == Event::Fix
        && cell.state.is_old_broken()
        && cell.roles() > 1
        && !cell.rollout_fits()
}

fn scale_up(cell: Cell) -> Option<u64> {
    let has_shown_itself = matches!(
        cell.state,
        State::AtRest | State::NewCrashes | State::NewUnpullable
    );
    (cell.event == Event::ScaleUp
        && has_shown_itself
        && is_protected(cell)
        && cell.capacity != Capacity::None)
        .then_some(LOAD + DELAYS)
}
