//! Two things at once: an [`Event`](cell::Event) meets a set in some [`State`].
//!
//! The expected result of a [`Cell`] follows from its nodes and images, and from no rule of lws.
//! [`properties`] lists the checks. No cell has a quota, gang scheduling, sub-roles or a node
//! autoscaler.

mod cell;
mod examples;
mod properties;
mod remedy;
mod repeated_deletions;

use self::cell::{Annotation, Capacity, Cell, Shape, State};
use super::prelude::*;

pub fn scenarios() -> Vec<Scenario> {
    let (mut usual, others): (Vec<_>, Vec<_>) = Cell::all().into_iter().partition(is_usual);
    // Apart from its fix, one kind of broken old image is enough for the standard level.
    let is_repeated = |it: &Cell| it.state == State::OldCrashes && it.event != cell::Event::Fix;
    usual.sort_by_key(is_repeated);
    let seeds = [usual.partition_point(|it| !is_repeated(it)), usual.len()].map(|it| it as u64);
    let mut scenarios = vec![
        Scenario::seeded("usual", seeds, move |seed| {
            case(usual[seed as usize % usual.len()]).seed(seed)
        }),
        // The prime stride spreads the seeds over the cells, and repeats none.
        Scenario::seeded("drawn", [40, 1_000], move |seed| {
            case(others[seed as usize * 7919 % others.len()]).seed(seed)
        }),
    ];
    scenarios.extend(examples::scenarios());
    scenarios.extend(repeated_deletions::scenarios());
    scenarios.push(remedy::in_two_slices());
    scenarios.push(examples::fix_while_the_old_group_terminates());
    scenarios
}

/// Returns whether a cell has one group per role, and the annotation and free capacity that the
/// guide asks for. A rollout that waits has capacity for one group less, and a rollout that is half
/// done needs more groups.
fn is_usual(cell: &Cell) -> bool {
    let capacity = match (cell.shape, cell.state) {
        (Shape::OneGroup, State::Waiting) => Capacity::None,
        (Shape::OneAndOne, State::Waiting) => Capacity::OneGroup,
        (Shape::OneGroup | Shape::OneAndOne | Shape::OneAndThree, _) => Capacity::EachRole,
        (Shape::FourGroups, state) if state.is_half_done() => Capacity::EachRole,
        _ => return false,
    };
    cell.annotation == Annotation::WithCapacity && cell.capacity == capacity
}

fn case(cell: Cell) -> Case {
    let experiment = cell.experiment();
    experiment
        .with_policies()
        .check(move |world: &World| properties::check(cell, &experiment, world))
}
