//! The limits that each promise sets for a cell, or `None` where it does not apply.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;

use super::cell::{Annotation, Cell, Event, LOAD, REPAIR, Room, State};
use super::remedy;
use crate::invariants::updated::IMAGE;
use crate::scenarios::differential::check_model_seconds;
use crate::scenarios::prelude::{Change, Kind, commits, is_serving, str_at};
use crate::scenarios::published::MARGIN_SECONDS;
use crate::scenarios::story::{HANDOVER_SECONDS, Outcome, Story};
use crate::world::World;

/// The time for groups to give way, for their pods to exit and for new ones to start.
pub const DELAYS: u64 = HANDOVER_SECONDS + MARGIN_SECONDS;
/// The default grace period, and the minute after which a pod is stuck. A lost node needs no more.
const NOTICE: u64 = 30 + 60;

/// Checks a finished run of a cell, and prints its losses for a comparison between versions.
pub fn check(cell: Cell, story: &Story, world: &World) -> Result<(), String> {
    let outcome = Outcome::of(world, story);
    let (down, lost) = (outcome.down_seconds, outcome.missing_in_model.seconds());
    let until_served = outcome
        .last_image_serves_from
        .saturating_sub(story.seconds() - story.rest());
    println!("{cell:?}: down {down} s, lost {lost} s, last image after {until_served} s");
    if outcome.ends_down {
        let status = world
            .store
            .get(&story.key())
            .map(|set| &set["status"]["state"]);
        println!("{cell:?}: ends down in the state {status:?}");
        // Where no promise applies, the status must still name what the set waits for.
        if cell.annotation == Annotation::WithRoom && !outcome.is_explained {
            return Err(format!("the model stays down in the state {status:?}"));
        }
    }
    if cell.state.is_half_done() {
        check_half_done(cell, story, world, &outcome)?;
    }
    if may_wait_for_user(cell) && until_served > correction_seconds(cell, story) {
        // The other promises limit times, which now depend on when the user acts.
        return remedy::check(story, world);
    }
    for (promise, seconds, limit) in [
        ("no downtime", down, planned_downtime(cell)),
        ("the model comes back", down, recovery(cell, story)),
        (
            "a fix or an undo serves",
            until_served,
            correction(cell, story),
        ),
        ("a scale-up serves", lost, scale_up(cell)),
    ] {
        if let Some(limit) = limit
            && seconds > limit
        {
            return Err(format!(
                "broken promise: {promise}, {seconds} s instead of {limit} s"
            ));
        }
    }
    if cell.annotation == Annotation::None {
        return Ok(());
    }
    check_model_seconds(story, outcome, world.setup().seed)
}

/// Checks that the rollout was half done at the event, and that all groups serve in the end.
fn check_half_done(
    cell: Cell,
    story: &Story,
    world: &World,
    outcome: &Outcome,
) -> Result<(), String> {
    let before_event = world.store.now() - SignedDuration::from_secs(story.rest() as i64 + 1);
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
            "broken promise: all groups serve in the end, {missing:?}"
        ));
    }
    Ok(())
}

fn is_protected(cell: Cell) -> bool {
    cell.annotation == Annotation::WithRoom && !cell.state.is_old_broken()
}

fn planned_downtime(cell: Cell) -> Option<u64> {
    let applies = match cell.event {
        // A hang has not shown itself yet, and a second drain takes a second node away.
        Event::Drain | Event::DrainForGood => {
            !matches!(cell.state, State::NewHangs | State::Moving)
        }
        Event::ScaleUp | Event::ScaleDown | Event::Fix | Event::Undo => true,
        Event::LostNode | Event::Crash | Event::CrashWithStuckPod => false,
    };
    (applies && is_protected(cell) && cell.room == Room::EachRole).then_some(0)
}

fn recovery(cell: Cell, story: &Story) -> Option<u64> {
    let notice = match (cell.event, cell.room) {
        // The group no longer fits.
        (Event::DrainForGood | Event::LostNode | Event::CrashWithStuckPod, Room::None) => {
            return None;
        }
        (Event::LostNode | Event::CrashWithStuckPod, _) => NOTICE,
        (Event::Drain, Room::None) => REPAIR,
        _ => 0,
    };
    let other_delay = match cell.state {
        State::NewHangs => story.wait()?,
        // Without room, the first drain causes an outage of its own.
        State::Moving if cell.room != Room::EachRole => REPAIR + LOAD,
        _ => 0,
    };
    is_protected(cell)
        .then_some(LOAD + DELAYS + notice + other_delay + story.scheduling_deadline()?)
}

fn correction(cell: Cell, story: &Story) -> Option<u64> {
    let fits = match (cell.event, cell.state) {
        (Event::Undo, _) => true,
        (Event::Fix, State::OldUnpullable) => cell.rollout_fits() || cell.roles() == 1,
        (Event::Fix, State::OldCrashes) => {
            cell.rollout_fits() || (cell.roles() == 1 && cell.annotation != Annotation::None)
        }
        (Event::Fix, _) => cell.rollout_fits(),
        _ => false,
    };
    fits.then_some(correction_seconds(cell, story))
}

fn correction_seconds(cell: Cell, story: &Story) -> u64 {
    cell.roles() * (LOAD + DELAYS) + story.scheduling_deadline().unwrap_or(0)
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
        && cell.room != Room::None)
        .then_some(LOAD + DELAYS)
}
