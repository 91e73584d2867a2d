//! Whether the manifests that other projects publish keep serving, as they are and with each of the
//! two annotations that `kubectl lws status` recommends.
//!
//! The expected results follow from the fields of a manifest:
//!
//! - A rollout stops the model if the `maxUnavailable` of every role covers all its groups. That
//!   includes a set that is scaled down to one group. One of several slices keeps serving.
//! - On a full pool, a rollout waits if any role has `maxUnavailable: 0`.
//! - Drains stop the model, unless a `disruptionPolicy` keeps a second group or waits for a surge
//!   group.
//! - A crash stops the model, unless the role has a second group in some slice.

mod forecast;

use std::path::Path;

use lws_forecast::{OVERRIDES_WITH_CAPACITY, OVERRIDES_WITHOUT_CAPACITY};

use self::Expected::{Down, Up, Waits};
use super::experiment::Incident::{Crash, DrainAll, Rollout, Scale};
use super::experiment::{Experiment, HANDOVER_SECONDS, Loss, Outcome, Placement};
use super::prelude::*;
use crate::level::Level;

/// The time that an outage may take beyond its load, for old pods to exit and new ones to start.
pub(super) const MARGIN_SECONDS: u64 = 30;
/// The time for which a rollout is observed, in loads.
const OBSERVED_LOADS: u64 = 8;
const CELLS_PER_SHAPE: usize = 3 * OPERATIONS.len();
/// The default `maxSurge` and `maxUnavailable`.
pub(super) const DEFAULT: (i64, i64) = (0, 1);
/// The limits with which a new group starts before an old one stops.
pub(super) const SURGE: (i64, i64) = (1, 0);

/// The result of an operation. In each case, all desired groups serve in the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// The model is never down, and the operation finishes.
    Up,
    /// The model is never down. The rollout does not finish, and the status says why.
    Waits,
    /// The model is down for a while, and the operation finishes.
    Down,
}

/// Except in `FullPool`, each slice has free capacity for one more group of each role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Rollout,
    /// A rollout without any free node.
    FullPool,
    /// An image that never becomes ready, and then its fix.
    BadImage,
    /// The same, while the first role is scaled down by one group. A role of one starts with two.
    ScaleDown,
    Drains,
    Crash,
}

/// The columns of the table, with their titles in the guide.
const OPERATIONS: [(Operation, &str); 6] = [
    (Operation::Rollout, "Rollout"),
    (Operation::FullPool, "Rollout on a full pool"),
    (Operation::BadImage, "Bad image"),
    (Operation::ScaleDown, "Bad image and scale-down"),
    (Operation::Drains, "Drains"),
    (Operation::Crash, "Crash"),
];

struct Shape {
    title: &'static str,
    set: Experiment,
    /// The results as published, with the first annotation, and with the second.
    expected: [[Expected; 6]; 3],
}

#[rustfmt::skip]
fn table() -> Vec<Shape> {
    let shape = |title, set, expected| Shape { title, set, expected };
    let pair = |size| set(&[(1, size, DEFAULT); 2]);
    let single_groups = [
        // Rollout, FullPool, BadImage, ScaleDown, Drains, Crash
        [Down, Down,  Down, Down, Down, Down],
        [Up,   Waits, Up,   Up,   Up,   Down],
        [Down, Down,  Down, Down, Down, Down],
    ];
    vec![
        shape("llm-d, prefill/decode",
              Experiment { is_hash: true, ..set(&[(1, 1, DEFAULT), (1, 1, SURGE)]) }, [
            [Up,   Waits, Up,   Up,   Down, Down],
            [Up,   Waits, Up,   Up,   Up,   Down],
            [Up,   Waits, Up,   Up,   Down, Down],
        ]),
        shape("llm-d, wide expert parallelism", pair(2), single_groups),
        shape("llm-d, the same without roles", set(&[(1, 2, DEFAULT)]), single_groups),
        shape("Upstream, basic vLLM", pair(1), single_groups),
        shape("Upstream, vLLM in two slices", Experiment { slices: 2, ..pair(1) }, [
            [Up,   Up,    Up,   Up,   Down, Up],
            [Up,   Waits, Up,   Up,   Up,   Up],
            [Up,   Up,    Up,   Up,   Up,   Up],
        ]),
        shape("Upstream, topology-aware vLLM",
              Experiment { placement: Placement::ExclusiveSlice, ..pair(1) }, single_groups),
        shape("Upstream, three roles", set(&[(4, 2, SURGE), (2, 1, SURGE), (2, 1, SURGE)]), [
            [Up,   Waits, Up,   Up,   Down, Up],
            [Up,   Waits, Up,   Up,   Up,   Up],
            [Up,   Waits, Up,   Up,   Up,   Up],
        ]),
        shape("Upstream, exclusive placement",
              Experiment { placement: Placement::ExclusiveGroup, ..set(&[(3, 4, DEFAULT)]) }, [
            [Up,   Up,    Up,   Up,   Down, Up],
            [Up,   Waits, Up,   Up,   Up,   Up],
            [Up,   Up,    Up,   Up,   Up,   Up],
        ]),
        shape("vLLM's documentation", set(&[(2, 2, DEFAULT)]), [
            [Up,   Up,    Up,   Down, Down, Up],
            [Up,   Waits, Up,   Up,   Up,   Up],
            [Up,   Up,    Up,   Down, Up,   Up],
        ]),
        shape("GKE's guide, KServe, Dynamo", set(&[(1, 2, DEFAULT)]), single_groups),
    ]
}

/// Returns a set without policies, from the groups, the size and the limits of each role.
pub(super) fn set(roles: &[(i64, i64, (i64, i64))]) -> Experiment {
    Experiment {
        replicas: roles.iter().map(|role| role.0).collect(),
        per_role: roles.iter().map(|role| (role.1, role.2)).collect(),
        policies: json!({}),
        ..Experiment::default()
    }
}

/// Each seed plays one cell, row by row. A DisaggregatedSet is reconciled every second during a
/// rollout, so only the full level has the time to pass the deadlines of the annotations.
pub fn scenarios() -> Vec<Scenario> {
    let cells = (table().len() * CELLS_PER_SHAPE) as u64;
    // A cell takes seconds, so the small levels sample only the first shape.
    let sampled = match Level::current() {
        Level::Quick => 1,
        Level::Sparse => CELLS_PER_SHAPE as u64,
        Level::Standard | Level::Full => cells,
    };
    let scenario = |name, seeds, load_seconds| {
        Scenario::seeded(name, seeds, move |seed| {
            table()[(seed % cells) as usize / CELLS_PER_SHAPE].case(seed, load_seconds)
        })
    };
    let mut all = vec![
        scenario("short_load", [sampled, cells], 120),
        scenario("long_load", [0, cells], 600),
        Scenario::seeded(
            "crash_in_a_waiting_rollout",
            [12, 96],
            crash_in_a_waiting_rollout,
        ),
    ];
    all.extend(forecast::scenarios());
    all
}

/// On a full pool, a pending new group can take the nodes of an old one that has crashed. Each
/// revision then lacks a role. Any 12 successive seeds cover three shapes, both identities and two
/// crashed groups.
fn crash_in_a_waiting_rollout(seed: u64) -> Case {
    let (decodes, size) = [(1, 1), (1, 2), (2, 2)][seed as usize % 3];
    let experiment = Experiment {
        is_hash: seed % 2 == 1,
        policies: json!({"capacityPolicy": {}}),
        events: vec![(60, Rollout("v2")), (100, Crash(seed as usize / 2 % 2, 0))],
        ..set(&[(1, size, SURGE), (decodes, size, SURGE)])
    };
    let case = experiment.with_policies().seed(seed);
    case.check(move |world: &World| {
        let outcome = Outcome::of(world, &experiment);
        let limit = experiment.load_seconds + HANDOVER_SECONDS;
        ensure(
            outcome.down_seconds <= limit,
            format!("{outcome:?} in {experiment:?}"),
        )
    })
}

impl Shape {
    fn case(&self, seed: u64, load_seconds: u64) -> Case {
        let cell = seed as usize % CELLS_PER_SHAPE;
        let (row, column) = (cell / OPERATIONS.len(), cell % OPERATIONS.len());
        let (operation, expected) = (OPERATIONS[column].0, self.expected[row][column]);
        let experiment = Experiment {
            overrides: row.checked_sub(1).map(recommended_overrides),
            ..self.experiment(operation, load_seconds)
        };
        let down_seconds = match (expected, operation) {
            (Up | Waits, _) => 0..=0,
            (Down, Operation::BadImage | Operation::ScaleDown | Operation::Drains) => 1..=u64::MAX,
            (Down, _) => 1..=load_seconds + MARGIN_SECONDS,
        };
        let case = experiment.with_policies().seed(seed);
        case.check(move |world: &World| {
            let outcome = Outcome::of(world, &experiment);
            let holds = down_seconds.contains(&outcome.down_seconds)
                && outcome.lacks_rollout == (expected == Waits)
                && outcome.loss(Loss::Rollout) == 0.0
                && outcome.loss(Loss::Groups) == 0.0
                && (expected == Waits || outcome.loss(Loss::ExtraPods) == 0.0)
                && world.longest_drain().is_some();
            let message =
                format!("{operation:?} should be {expected:?}: {outcome:?} in {experiment:?}");
            ensure(holds, message)
        })
    }

    fn experiment(&self, operation: Operation, load_seconds: u64) -> Experiment {
        let mut experiment = Experiment {
            load_seconds,
            warm_load_seconds: load_seconds,
            min_rest: OBSERVED_LOADS * load_seconds,
            ..self.set.clone()
        };
        if operation != Operation::FullPool {
            let sizes = experiment.per_role.iter().map(|(size, _)| size);
            experiment.free_pods = experiment.slices * sizes.sum::<i64>();
            experiment.has_free_pods_in_first_rack =
                experiment.placement == Placement::ExclusiveSlice;
        }
        let (bad, fix) = ((60, Rollout(BROKEN)), (experiment.min_rest, Rollout("v2")));
        experiment.events = match operation {
            Operation::Rollout | Operation::FullPool => vec![(60, Rollout("v2"))],
            Operation::BadImage => vec![bad, fix],
            Operation::ScaleDown => {
                experiment.replicas[0] = experiment.replicas[0].max(2);
                vec![
                    bad,
                    (2 * load_seconds, Scale(experiment.replicas[0] - 1)),
                    fix,
                ]
            }
            Operation::Drains => vec![(60, DrainAll)],
            Operation::Crash => vec![(60, Crash(0, 1))],
        };
        experiment
    }
}

/// Returns the annotation for a cluster with free capacity (0), or for a full cluster (1).
pub(super) fn recommended_overrides(index: usize) -> String {
    [OVERRIDES_WITH_CAPACITY, OVERRIDES_WITHOUT_CAPACITY][index].to_owned()
}

/// Reads a page in `docs/`. With `include_str!`, each edit of it would recompile the simulator.
///
/// # Panics
/// If the page does not exist.
pub fn read_page(path: &str) -> String {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    std::fs::read_to_string(docs.join(path)).unwrap()
}

/// Renders the results as published and, where they differ, with the first annotation.
pub fn markdown() -> String {
    let titles = OPERATIONS.map(|(_, title)| title).join(" | ");
    let rule = "---|".repeat(OPERATIONS.len());
    let mut text = format!("| Manifest (groups × pods) | {titles} |\n|---|{rule}\n");
    for shape in table() {
        let roles = shape.set.replicas.iter().zip(&shape.set.per_role);
        let roles = Vec::from_iter(roles.map(|(groups, (size, _))| format!("{groups}×{size}")));
        text += &format!("| {} ({}) |", shape.title, roles.join(" + "));
        for (published, annotated) in shape.expected[0].into_iter().zip(shape.expected[1]) {
            text += &if published == annotated {
                format!(" {published:?} |")
            } else {
                format!(" {published:?} → **{annotated:?}** |")
            };
        }
        text.push('\n');
    }
    text
}
