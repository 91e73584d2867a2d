//! Scenarios that crash the manager at every stage ([`CrashPoint`]) of every request. The initial
//! LISTs of the restarted manager are either current or stale.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::sync::OnceLock;

use super::ds::overlapping_rollouts;
use super::prelude::*;
use crate::world::{Crash, CrashPoint};

const POINTS: [CrashPoint; 4] = [
    CrashPoint::Unsent,
    CrashPoint::Sent,
    CrashPoint::Committed,
    CrashPoint::Completed,
];
const STAGES: u64 = POINTS.len() as u64;
/// The numbers of resource versions by which the next manager's initial LISTs are behind.
const LIST_LAGS: [u64; 3] = [0, 1, 3];

fn small() -> LwsSpec {
    LwsSpec::new(2, 2)
}

pub fn scenarios() -> Vec<Scenario> {
    let ds = overlapping_rollouts();
    let points = run(&ds).requests * STAGES;
    vec![
        at_every_request("creation", LwsSpec::default(), []),
        at_every_request("rollout", small(), [image("v2")]),
        at_every_request("scaling", small(), [scale(3), Settle, scale(1)]),
        at_every_request("recreation", LwsSpec::default(), [delete_pod("demo-0-1")]),
        at_every_request(
            "hash_recreation",
            small().hash(),
            [DisruptPod(0, 1, PodFault::Delete)],
        ),
        Scenario::seeded(
            "ds_rollouts",
            [points / 7, points.next_multiple_of(7)],
            move |seed| {
                // The standard level runs only the first seventh of the seeds. Map those to every
                // seventh crash point, so that they are spread over the whole script.
                let per_round = points.div_ceil(7);
                let point = (seed % per_round * 7 + seed / per_round) % points;
                crash_at(&ds, point, point % 3)
            },
        ),
    ]
}

#[rustfmt::skip]
pub fn more_scenarios() -> Vec<Scenario> {
    let v2 = || image("v2");
    let delete_worker = || DisruptPod(0, 1, PodFault::Delete);
    let delete_leader = || delete_pod("demo-0");
    let sts = |name| key(Kind::StatefulSet, name);
    let [keep, flap] = keep_unready("demo-0");
    let unique = small().with(json!({"networkConfig": {"subdomainPolicy": "UniquePerReplica"}}));
    let leader_ready = small().with(json!({"startupPolicy": "LeaderReady"}));
    let parallel = small().with(json!({"podTerminationPolicy": "Parallel"}));
    vec![
        at_every_request("hash_eviction", small().hash(),
            [DisruptPod(1, 0, PodFault::Event(Event::Evict))]),
        at_every_request("hash_rollout", small().hash(), [v2()]),
        at_every_request("hash_surge", small().hash().limits(1, 0), [v2()]),
        at_every_request("hash_scaling", small().hash(), [scale(4), Settle, scale(1)]),
        at_every_request("hash_restart_limit", small().hash().max_restarts(1),
            [delete_worker(), Settle, delete_worker()]),
        at_every_request("surge", small().limits(1, 0), [v2()]),
        at_every_request("surge_with_one_replica", LwsSpec::new(1, 2).limits(1, 0), [v2()]),
        at_every_request("partition", LwsSpec::new(3, 2).partition(1), [v2()]),
        at_every_request("rollback", small(), [v2(), image("v1")]),
        at_every_request("second_update", small(), [v2(), image("v3")]),
        at_every_request("broken_image", small(), [image(BROKEN), Wait(60), image("v3")]),
        at_every_request("creation_with_a_broken_image", small().image(BROKEN), []),
        at_every_request("unready_group", small(),
            [keep, flap, v2(), Wait(60), allow_ready("demo-0")]),
        at_every_request("resize", small(), [resize(1), Settle, resize(3)]),
        at_every_request("scale_during_surge", small().limits(1, 0), [v2(), scale(3)]),
        at_every_request("unique_subdomains", unique, [delete_leader()]),
        at_every_request("leader_ready", leader_ready, [force_delete_pod("demo-0-1")]),
        at_every_request("parallel_termination", parallel, [delete_leader()]),
        at_every_request("restart_limit", small().max_restarts(1),
            [delete_pod("demo-0-1"), Settle, delete_pod("demo-0-1")]),
        at_every_request("restart_backoff", small().backoff(20, 80),
            [delete_pod("demo-0-1"), Wait(25), delete_pod("demo-0-1")]),
        at_every_request("workers_deleted", small(), [delete(sts("demo-0"))]),
        at_every_request("leaders_orphaned", small(), [Delete(sts("demo"), Cascade::Orphan, None)]),
        at_every_request("background_deletion", small(), [delete(demo())]),
        at_every_request("foreground_deletion", small(),
            [Delete(demo(), Cascade::Foreground, None)]),
        at_every_request("from_zero", LwsSpec::new(0, 2), [scale(2), Settle, scale(0)]),
    ]
}

/// Tries every crash in a script, and checks that none causes additional group deletions.
pub fn at_every_request<const N: usize>(
    name: &str,
    spec: LwsSpec,
    actions: [UserAction; N],
) -> Scenario {
    let reference = Case::running(spec).then(actions);
    let seeds = run(&reference).requests * STAGES * LIST_LAGS.len() as u64;
    let baseline = OnceLock::new();
    let case = reference.clone().check(move |world| {
        // After a stale LIST, the manager may briefly recreate the children of a deleted resource.
        if world.store.get(&demo()).is_none() {
            return Ok(());
        }
        let max = *baseline.get_or_init(|| max_deletions(&reference));
        at_most("group deletions", world.group_deletions(), max)
    });
    Scenario::seeded(name, [seeds; 2], move |seed| {
        crash_at(&case, seed % seeds / 3, LIST_LAGS[seed as usize % 3])
    })
}

/// Crashes the manager at every stage of every request of a case, with varying staleness.
pub fn case_at_every_request(name: &str, case: Case) -> Scenario {
    let points = run(&case).requests * STAGES;
    Scenario::seeded(name, [points, points * 3], move |seed| {
        let list_lag = LIST_LAGS[(seed % points + seed / points) as usize % 3];
        crash_at(&case, seed % points, list_lag)
    })
}

/// Crashes the manager at `point`, which numbers the stages of all requests consecutively.
fn crash_at(case: &Case, point: u64, list_lag: u64) -> Case {
    let crash = Crash {
        request: point / STAGES,
        point: POINTS[(point % STAGES) as usize],
        list_lag,
    };
    case.clone()
        .with(|setup| setup.crash = Some(crash))
        .check(|world| ensure(world.reached_crash_point, "the crash did not happen"))
}

/// Returns the most group deletions in 24 runs without a crash, half of them with lagging watches.
///
/// One run is not enough, because the effect of an edit during a rollout depends on its timing.
fn max_deletions(case: &Case) -> u64 {
    let lag = Faults {
        lag: 0.04,
        ..Faults::default()
    };
    (1..=24)
        .map(|seed| case.clone().seed(seed).faults(lag.clone(), seed % 2 * 1500))
        .map(|case| run(&case).group_deletions())
        .fold(0, u64::max)
}

fn run(case: &Case) -> World {
    let mut world = World::new(case.setup.clone());
    world.run().expect("the run without a crash passes");
    world
}
