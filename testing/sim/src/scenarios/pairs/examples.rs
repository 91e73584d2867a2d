//! Experiments beyond the cells: three events, other times, and inputs on which a simpler rule
//! fails.

use std::collections::BTreeSet;

use lws_api::names::annotation::OVERRIDES;
use lws_api::names::ds_label;
use lws_forecast::OVERRIDES_WITH_CAPACITY;
use serde_json::{Value, json};

use super::cell::{
    Annotation, Capacity, Cell, Event, LOAD, REPAIR, STARTUP_DEADLINE, Shape, State,
};
use super::properties::{DELAYS, correction_seconds};
use super::remedy::{self, ensure_available};
use crate::actors::kubelet::ImageFault::{Crashes, CrashesTimes, Unpullable};
use crate::actors::scheduler::node_name;
use crate::actors::{is_leader, label, uid};
use crate::invariants::updated::IMAGE;
use crate::scenarios::experiment::Incident::{self, *};
use crate::scenarios::experiment::{Experiment, Outcome};
use crate::scenarios::prelude::{
    BROKEN, Kind, MISTYPED, Scenario, World, at_most, commits, ensure, str_at,
};
use crate::scenarios::published::SURGE;

/// The wait and the deadlines of the first annotation, in seconds.
const WAIT: u64 = 720;
const DEADLINE: u64 = 4_200;
const SCHEDULING_DEADLINE: u64 = 300;

/// An experiment at whose end all groups serve. By default, it has the annotation for clusters with
/// free capacity.
#[derive(Clone)]
struct Example {
    shapes: &'static [Shape],
    annotation: Annotation,
    capacity: Capacity,
    /// The number of groups that fit in addition to `capacity`.
    added_groups: i64,
    load: u64,
    /// The `startupDeadlineSeconds`, if it is not the recommended one.
    startup_deadline: Option<u64>,
    events: Vec<(u64, Incident)>,
    /// The most seconds for which the model may be down.
    down: u64,
    /// The last image must replace all others.
    finishes: bool,
    /// The most groups that may load the model, including the first ones.
    loads: usize,
    /// The most groups of the first role that may load the last image.
    loads_of_last_image: usize,
}

fn experiment(events: &[(u64, Incident)]) -> Example {
    Example {
        shapes: &[Shape::OneGroup, Shape::OneAndOne],
        annotation: Annotation::WithCapacity,
        capacity: Capacity::EachRole,
        added_groups: 0,
        load: LOAD,
        startup_deadline: None,
        events: events.to_vec(),
        down: 0,
        finishes: true,
        loads: usize::MAX,
        loads_of_last_image: usize::MAX,
    }
}

fn gone(image: &'static str) -> Incident {
    Image(image, Some(Unpullable))
}

fn next_starts_fail(image: &'static str, times: u32) -> Incident {
    Image(image, Some(CrashesTimes(times)))
}

/// Changes the limits in the first annotation.
fn limits(max_surge: u32, max_unavailable: u32) -> Incident {
    let limits = format!("maxSurge: {max_surge}, maxUnavailable: {max_unavailable}");
    let text = OVERRIDES_WITH_CAPACITY.replace("maxSurge: 1, maxUnavailable: 0", &limits);
    MergePatch(json!({"metadata": {"annotations": {OVERRIDES: text}}}))
}

pub fn scenarios() -> Vec<Scenario> {
    let examples = [
        (
            "slow_surge_group_stays_while_the_node_is_away",
            Example {
                load: WAIT * 3 / 2,
                down: WAIT / 2 + DELAYS,
                ..experiment(&[(10, Drain(0, None))])
            },
        ),
        (
            "bad_rollout_and_undo_while_a_node_is_away",
            experiment(&[
                (10, Drain(0, None)),
                (3 * WAIT, Rollout(MISTYPED)),
                (300, Rollout("v1")),
            ]),
        ),
        (
            "surge_group_crashes_in_a_bad_rollout_while_a_node_is_away",
            Example {
                down: LOAD + DELAYS,
                ..experiment(&[
                    (10, Drain(0, None)),
                    (3 * WAIT, Rollout(MISTYPED)),
                    (300, Crash(0, 0)),
                ])
            },
        ),
        (
            "drain_after_the_progress_deadline",
            experiment(&[(10, Rollout(BROKEN)), (DEADLINE + 60, Drain(0, None))]),
        ),
        (
            "scaling_beside_a_mistyped_tag",
            Example {
                shapes: &[Shape::FourGroups],
                ..experiment(&[
                    (10, Rollout(MISTYPED)),
                    (100, Scale(2)),
                    (100, Scale(4)),
                    (300, Scale(5)),
                ])
            },
        ),
        // A failing revision must be tried again, or this rollout never finishes.
        (
            "rollout_goes_on_once_its_image_is_pushed",
            experiment(&[
                (0, gone("v2")),
                (10, Rollout("v2")),
                (100, Drain(0, Some(60))),
                (600, Scale(2)),
                (300, Scale(1)),
                (100, Image("v2", None)),
            ]),
        ),
        (
            "old_revision_returns_from_0_replicas_beside_a_mistyped_tag",
            Example {
                down: 300 + LOAD + DELAYS,
                ..experiment(&[(10, Rollout(MISTYPED)), (30, Scale(0)), (300, Scale(1))])
            },
        ),
        (
            "fix_that_fails_one_pull_replaces_a_surge_group_that_cannot_start",
            experiment(&[
                (0, gone("v1")),
                (0, gone("v2")),
                (10, Drain(0, Some(60))),
                (100, Rollout("v2")),
                (20, Image("v2", None)),
            ]),
        ),
        (
            "fix_replaces_a_surge_group_that_cannot_start",
            experiment(&[(0, gone("v1")), (10, Drain(0, None)), (100, Rollout("v2"))]),
        ),
        // If any new revision could take the nodes of a failing old group, a bad rollout would
        // replace that group permanently.
        (
            "old_group_outlasts_an_outage_of_its_registry",
            Example {
                capacity: Capacity::None,
                down: 130 + LOAD + DELAYS,
                ..experiment(&[
                    (10, Rollout(MISTYPED)),
                    (200, gone("v1")),
                    (0, CrashOn(0)),
                    (130, Image("v1", None)),
                ])
            },
        ),
        (
            "bad_rollout_while_the_old_group_restarts",
            Example {
                capacity: Capacity::None,
                down: 2 * (LOAD + DELAYS),
                ..experiment(&[(10, CrashOn(0)), (30, Rollout(MISTYPED))])
            },
        ),
        (
            "hang_while_the_old_group_restarts",
            Example {
                capacity: Capacity::None,
                // The new template may be the fix, and a hang looks like a slow load.
                down: DEADLINE + 2 * (LOAD + DELAYS),
                ..experiment(&[
                    (10, CrashOn(0)),
                    (30, Rollout(BROKEN)),
                    (DEADLINE, Scale(1)),
                ])
            },
        ),
        (
            "surge_group_fails_one_pull_beside_a_mistyped_tag",
            experiment(&[
                (10, Rollout(MISTYPED)),
                (100, gone("v1")),
                (0, Drain(0, None)),
                (30, Image("v1", None)),
            ]),
        ),
        (
            "tag_is_corrected_while_the_surge_group_loads",
            Example {
                load: WAIT - DELAYS,
                finishes: false,
                ..experiment(&[
                    (10, Rollout(MISTYPED)),
                    (100, Drain(0, None)),
                    (400, Rollout("v3")),
                ])
            },
        ),
        (
            "old_role_crashes_twice_beside_a_hang_on_a_full_pool",
            Example {
                shapes: &[Shape::OneAndTwo],
                annotation: Annotation::ForFullClusters,
                capacity: Capacity::None,
                startup_deadline: Some(STARTUP_DEADLINE),
                down: STARTUP_DEADLINE + 2 * (LOAD + DELAYS),
                ..experiment(&[
                    (10, Rollout(BROKEN)),
                    (300, CrashOn(0)),
                    (60, CrashOn(0)),
                    (900, Rollout("v1")),
                ])
            },
        ),
        // If every load beyond `waitForReplacementSeconds` were a failure, the drain would delete a
        // good group that is almost ready.
        (
            "slow_load_is_not_interrupted_for_a_drain",
            Example {
                load: WAIT * 3 / 2,
                finishes: false,
                ..experiment(&[(10, Rollout("v2")), (WAIT + 60, Drain(0, None))])
            },
        ),
        // If every early scale-up went to the old revision, the added groups would load twice.
        (
            "good_rollout_is_scaled_during_its_first_load",
            Example {
                shapes: &[Shape::FourGroups],
                added_groups: 2,
                loads: 4 + 7,
                ..experiment(&[(10, Rollout("v2")), (30, Scale(6))])
            },
        ),
        (
            "surge_group_and_index_do_not_split_a_full_pool",
            Example {
                capacity: Capacity::None,
                down: 600 + LOAD + DELAYS,
                ..experiment(&[(10, Outage(1, 600))])
            },
        ),
        (
            "one_failed_start_does_not_stop_a_rollout",
            experiment(&[
                (10, Rollout("v2")),
                (30, FailedStart),
                (10, Drain(0, Some(60))),
            ]),
        ),
        (
            "old_role_restarts_beside_a_hang_on_a_full_pool",
            Example {
                shapes: &[Shape::OneAndTwo],
                annotation: Annotation::ForFullClusters,
                capacity: Capacity::None,
                startup_deadline: Some(STARTUP_DEADLINE),
                down: STARTUP_DEADLINE + LOAD + DELAYS,
                ..experiment(&[
                    (10, Rollout(BROKEN)),
                    (300, CrashOn(0)),
                    (900, Rollout("v1")),
                ])
            },
        ),
    ];
    let all = examples
        .into_iter()
        .chain(failing_old_revision())
        .chain(failing_earlier_revision())
        .chain(unfinished_rollout());
    all.map(|(name, example)| example.named(name)).collect()
}

/// The old revision fails some starts, or all of them.
fn failing_old_revision() -> Vec<(&'static str, Example)> {
    let failed_start = LOAD / 2 + DELAYS;
    let beside_a_hang = |failures_before: u32, failures_after: u32, capacity| {
        let first_outage = u64::from(failures_before) * (failed_start + LOAD + DELAYS);
        // A group that hangs looks as if it were loading, and keeps its nodes until its deadline.
        let startup_deadline = (capacity == Capacity::None).then_some(STARTUP_DEADLINE);
        let waits = 2 * startup_deadline.unwrap_or(0);
        let second_outage = REPAIR + u64::from(failures_after) * failed_start + LOAD + DELAYS;
        let mut events = vec![(0, next_starts_fail("v1", failures_before))];
        if failures_before > 0 {
            events.push((10, CrashOn(0)));
        }
        events.extend([
            (900, Rollout(BROKEN)),
            (200, next_starts_fail("v1", failures_after)),
            (0, Drain(0, Some(REPAIR))),
            // The run lasts longer, but ends before the progress deadline.
            (1_000, Scale(1)),
        ]);
        Example {
            capacity,
            startup_deadline,
            down: first_outage + waits + second_outage,
            ..experiment(&events)
        }
    };
    let fix_without_its_image = |shapes, outage, last_events: &[(u64, Incident)]| {
        let events = [
            (0, gone("v1")),
            (0, gone("v2")),
            (10, CrashOn(0)),
            (100, Rollout("v2")),
            (outage, Image("v2", None)),
        ];
        Example {
            shapes,
            capacity: Capacity::None,
            down: 300 + SCHEDULING_DEADLINE + 2 * (LOAD + DELAYS),
            ..experiment(&[&events, last_events].concat())
        }
    };
    vec![
        // If a failing new revision lost its nodes at once, the broken old one would get them.
        (
            "fix_outlasts_an_outage_of_its_registry",
            fix_without_its_image(&[Shape::OneGroup], 40, &[]),
        ),
        (
            "fix_of_a_role_outlasts_an_outage_of_its_registry_and_waits_for_higher_limits",
            fix_without_its_image(
                &[Shape::OneAndOne],
                200,
                &[(SCHEDULING_DEADLINE, limits(1, 1))],
            ),
        ),
        (
            "old_group_fails_a_start_before_and_during_a_hang",
            beside_a_hang(1, 1, Capacity::EachRole),
        ),
        (
            "old_group_fails_a_start_before_and_during_a_hang_on_a_full_pool",
            beside_a_hang(1, 1, Capacity::None),
        ),
        (
            "old_group_fails_two_starts_during_a_hang",
            beside_a_hang(0, 2, Capacity::EachRole),
        ),
        // If a failing old revision never had priority, the hanging groups would keep its nodes.
        (
            "old_group_fails_two_starts_during_a_hang_on_a_full_pool",
            beside_a_hang(0, 2, Capacity::None),
        ),
        // If the old revision always had priority, it would keep taking the nodes of the fix.
        (
            "crashing_old_role_does_not_take_the_nodes_of_its_fix",
            Example {
                capacity: Capacity::None,
                down: 2 * LOAD + 1_500 + 2 * (LOAD + DELAYS),
                loads_of_last_image: 2,
                ..experiment(&[
                    (0, Image("v1", Some(Crashes))),
                    (10, CrashOn(0)),
                    (2 * LOAD, Rollout("v2")),
                    (1_500, limits(0, 1)),
                ])
            },
        ),
    ]
}

/// After a finished rollout, the user returns to a revision that no longer starts.
fn failing_earlier_revision() -> Vec<(&'static str, Example)> {
    let reverted = |fault, capacity, drained_nodes: usize| {
        let mut events = vec![
            (0, limits(0, 1)),
            (10, Rollout("v2")),
            (4 * LOAD, limits(1, 0)),
            (0, Image("v1", Some(fault))),
            (10, Rollout("v1")),
        ];
        events.extend((0..drained_nodes).map(|node| (4 * LOAD, Drain(node, Some(REPAIR)))));
        Example {
            capacity,
            // The first rollout replaces the groups in place.
            down: LOAD + DELAYS,
            finishes: false,
            ..experiment(&events)
        }
    };
    let on_a_full_pool = |fault| Example {
        down: 2 * (LOAD + DELAYS) + REPAIR + SCHEDULING_DEADLINE,
        ..reverted(fault, Capacity::None, 1)
    };
    vec![
        (
            "drains_after_a_revert_to_a_deleted_tag",
            Example {
                shapes: &[Shape::OneGroup],
                ..reverted(Unpullable, Capacity::EachRole, 4)
            },
        ),
        (
            "drain_after_a_revert_to_a_deleted_tag_on_a_full_pool",
            on_a_full_pool(Unpullable),
        ),
        (
            "drain_after_a_revert_to_a_crashing_image_on_a_full_pool",
            on_a_full_pool(Crashes),
        ),
    ]
}

/// A pause or a fault meets a rollout that has begun.
fn unfinished_rollout() -> Vec<(&'static str, Example)> {
    // The old groups of roles of 1 and 3 started on the first 8 nodes.
    let half_done = |fault| Example {
        shapes: &[Shape::OneAndThree],
        finishes: false,
        ..experiment(&[(10, Rollout("v2")), (2 * LOAD + LOAD / 2, fault)])
    };
    vec![
        (
            "node_of_the_only_new_prefill_is_deleted",
            half_done(DeletedNode(8)),
        ),
        (
            "node_of_the_only_new_prefill_is_lost",
            half_done(LostNode(8)),
        ),
        (
            "surge_group_keeps_the_nodes_reclaimed_from_a_new_revision",
            Example {
                shapes: &[Shape::OneAndOne],
                capacity: Capacity::OneGroup,
                finishes: false,
                ..experiment(&[(10, Rollout("v2")), (2 * LOAD, Drain(1, Some(REPAIR)))])
            },
        ),
        (
            "pause_while_a_drain_waits_beside_a_mistyped_tag",
            experiment(&[(10, Rollout(MISTYPED)), (100, Drain(0, None)), (30, Pause)]),
        ),
        (
            "pause_right_after_a_drain_begins_beside_a_mistyped_tag",
            experiment(&[(10, Rollout(MISTYPED)), (100, Drain(0, None)), (1, Pause)]),
        ),
        (
            "pause_while_a_drain_waits_beside_a_stalled_rollout",
            experiment(&[
                (10, Rollout(BROKEN)),
                (DEADLINE + 60, Drain(0, None)),
                (60, Pause),
            ]),
        ),
        (
            "drain_beside_a_paused_rollout_of_a_mistyped_tag",
            experiment(&[(10, Rollout(MISTYPED)), (100, Pause), (30, Drain(0, None))]),
        ),
        (
            "new_group_finishes_its_third_start_while_the_old_group_restarts",
            Example {
                added_groups: 1,
                // Each failed start takes half a load, so the third ends soon after the crash.
                down: LOAD / 2,
                ..experiment(&[
                    (0, next_starts_fail("v2", 2)),
                    (10, Rollout("v2")),
                    (2 * LOAD - 10, Crash(0, 0)),
                ])
            },
        ),
    ]
}

/// The fix is applied while a crashed old group terminates, so that an Ordinal surge group can get
/// the only nodes or quota. With `waitForReplacementSeconds`, the set must be available, also after
/// the progress deadline. Otherwise, the rollout must either finish, or wait for the command.
pub fn fix_while_the_old_group_terminates() -> Scenario {
    const TERMINATION: u64 = 10;
    Scenario::seeded("fix_while_the_old_group_terminates", [12, 60], |seed| {
        let (is_hash, has_quota) = match seed % 3 {
            0 => (false, false),
            1 => (false, true),
            _ => (true, false),
        };
        let (annotation, min_rest) = match seed / 3 % 2 {
            0 => (Annotation::WithCapacity, DEADLINE + 4 * LOAD),
            _ => (Annotation::None, 0),
        };
        let cell = Cell {
            state: State::OldCrashes,
            event: Event::Fix,
            shape: Shape::OneGroup,
            is_hash,
            annotation,
            capacity: Capacity::None,
        };
        // The first group terminates, and its successor crashes after half a load.
        let second_crash = TERMINATION + LOAD / 2;
        let experiment = Experiment {
            per_role: vec![(2, SURGE)],
            has_quota,
            termination_seconds: TERMINATION,
            events: vec![
                (10, Image("v1", Some(Crashes))),
                (1, CrashOn(0)),
                (second_crash + 3 + seed / 6, Rollout("v2")),
            ],
            min_rest,
            ..cell.set()
        };
        let case = experiment.with_policies().seed(seed);
        case.check(move |world: &World| {
            if annotation == Annotation::None {
                return ensure_available(&experiment, world)
                    .or_else(|_| remedy::check(&experiment, world));
            }
            let serves_from = Outcome::of(world, &experiment).last_image_serves_from;
            let seconds = serves_from.saturating_sub(experiment.seconds() - experiment.rest());
            let limit = correction_seconds(cell, &experiment);
            at_most("seconds until the fix serves", seconds, limit)?;
            ensure_available(&experiment, world)
        })
    })
}

impl Example {
    /// Any four successive seeds cover the shapes with both identities.
    fn named(self, name: &str) -> Scenario {
        Scenario::seeded(name, [4, 24], move |seed| {
            let cell = Cell {
                state: State::AtRest,
                event: Event::Crash,
                shape: self.shapes[seed as usize / 2 % self.shapes.len()],
                is_hash: seed % 2 == 1,
                annotation: self.annotation,
                capacity: self.capacity,
            };
            let set = match self.startup_deadline {
                Some(seconds) => cell.set().with_startup_deadline(seconds),
                None => cell.set(),
            };
            let experiment = Experiment {
                free_pods: set.free_pods + self.added_groups * set.size,
                load_seconds: self.load,
                warm_load_seconds: self.load,
                events: self.events.clone(),
                ..set
            };
            let (down, finishes, loads) = (self.down, self.finishes, self.loads);
            let loads_of_last_image = self.loads_of_last_image;
            experiment
                .with_policies()
                .seed(seed)
                .check(move |world: &World| {
                    let outcome = Outcome::of(world, &experiment);
                    let started = count_started(world, |_| true);
                    ensure(started <= loads, format!("{started} groups have loaded"))?;
                    let started = count_started(world, |leader| {
                        str_at(leader, IMAGE) == Some(experiment.final_image())
                            && matches!(label(leader, ds_label::ROLE), "" | "a")
                    });
                    ensure(
                        started <= loads_of_last_image,
                        format!("{started} groups have loaded the last image"),
                    )?;
                    let holds = outcome.down_seconds <= down
                        && outcome.missing_in_model.0.last() == Some(&0)
                        && !(finishes && outcome.lacks_rollout);
                    ensure(
                        holds,
                        format!("expected at most {down} s of downtime: {outcome:?}"),
                    )
                })
        })
    }
}

/// Counts the leaders that `matches` selects, and that have had a node.
fn count_started(world: &World, matches: impl Fn(&Value) -> bool) -> usize {
    let pods = commits(world, Kind::Pod).map(|it| &*it.object);
    let started = pods.filter(|pod| is_leader(pod) && node_name(pod).is_some() && matches(pod));
    BTreeSet::from_iter(started.map(uid)).len()
}
