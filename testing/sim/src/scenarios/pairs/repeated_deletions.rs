//! An experiment in which two rules of lws could delete each other's group again and again.

use super::cell::{Annotation, Capacity, Cell, Event, STARTUP_DEADLINE, Shape, State};
use super::properties::DELAYS;
use crate::actors::kubelet::{GPU_FAULT_SECONDS, GpuFault};
use crate::scenarios::experiment::Incident::{Crash, Deletion, Fault, Rollout};
use crate::scenarios::experiment::{Experiment, LOAD_SECONDS, Outcome};
use crate::scenarios::prelude::{BROKEN, MISTYPED, Scenario, World, ensure};

/// Three groups fill a pool. One group fails to start twice on a node, which is then removed. Later
/// a bad image is applied, and a healthy group crashes. That group must be back after one load. An
/// image that hangs first gets `startupDeadlineSeconds`, because it looks like a slow load.
pub fn scenarios() -> [Scenario; 2] {
    [
        scenario(
            "crashed_group_returns_beside_a_mistyped_tag_after_old_failures",
            MISTYPED,
        ),
        scenario(
            "crashed_group_returns_beside_a_hang_after_old_failures",
            BROKEN,
        ),
    ]
}

/// Any 8 successive seeds cover both identities, a set with and without a second role, and groups
/// of one and of two pods.
fn scenario(name: &str, image: &'static str) -> Scenario {
    Scenario::seeded(name, [8, 24], move |seed| {
        let cell = Cell {
            state: State::AtRest,
            event: Event::Crash,
            shape: Shape::OneGroup,
            is_hash: seed % 2 == 1,
            annotation: Annotation::WithCapacity,
            capacity: Capacity::None,
        };
        let experiment = Experiment {
            replicas: if seed % 4 < 2 { vec![3] } else { vec![3, 1] },
            size: if seed % 8 < 4 { 2 } else { 1 },
            per_role: Vec::new(),
            load_seconds: LOAD_SECONDS,
            warm_load_seconds: LOAD_SECONDS,
            events: vec![
                (10, Fault(0, GpuFault::PodExits)),
                (GPU_FAULT_SECONDS * 5 / 2, Deletion(0)),
                (600, Rollout(image)),
                (200, Crash(0, 0)),
            ],
            ..cell.set().with_startup_deadline(STARTUP_DEADLINE)
        };
        let case = experiment.with_policies().seed(seed);
        case.check(move |world: &World| {
            let missing = Outcome::of(world, &experiment).missing;
            let crash = experiment.seconds() - experiment.rest();
            let wait = if image == BROKEN { STARTUP_DEADLINE } else { 0 };
            let mut later = missing
                .0
                .iter()
                .skip((crash + wait + LOAD_SECONDS + DELAYS) as usize);
            // The group of the removed node no longer fits.
            ensure(
                later.all(|groups| *groups <= 1),
                format!("the group that crashed at second {crash} is not back: {missing:?}"),
            )
        })
    })
}
