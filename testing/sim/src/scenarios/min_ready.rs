//! LeaderWorkerSet rollouts with `minReadySeconds`, a progress deadline and a revision history.
//!
//! See the [notation](super#notation) for the fixtures, their arguments and the script actions.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use super::generators::unreliable_manager;
use super::prelude::*;
use crate::actors::kubelet::{UNSTABLE, UNSTABLE_WORKERS, is_condition_true};
use crate::invariants::updated::IMAGE;

const SEEDS: [u64; 2] = [24, 240];
const REPLICAS: i64 = 4;
const MIN_READY_SECONDS: i64 = 30;
const DEADLINE_SECONDS: i64 = 120;

pub fn scenarios() -> Vec<Scenario> {
    vec![
        Scenario::random(
            "ordinal_groups_fail_before_min_ready_seconds",
            SEEDS,
            |rng| unstable(spec(), rng),
        ),
        Scenario::random("hash_groups_fail_before_min_ready_seconds", SEEDS, |rng| {
            unstable(spec().hash(), rng)
        }),
        Scenario::random(
            "ordinal_undo_with_an_unready_original_group",
            [8, 80],
            |rng| undo_with_unready_group(spec(), rng),
        ),
        Scenario::random("hash_undo_with_an_unready_original_group", [8, 80], |rng| {
            undo_with_unready_group(spec().hash(), rng)
        }),
        healthy(spec()).named("healthy_ordinal"),
        healthy(spec().hash()).named("healthy_hash"),
        Case::running(spec())
            .then([Edit(spec().partition(2).image("v2").0), Wait(1000)])
            .then([Edit(spec().image("v2").0)])
            .check(all_updated)
            .check(|world| equal("stalls", stalls(world).len(), 0))
            .named("partition_suspends_the_progress_deadline"),
        Scenario::random("history", [8, 120], |rng| {
            let spec = spec().with(json!({"replicas": 1, "revisionHistoryLimit": 2}));
            let rollouts = ["v2", "v3", "v4", "v2"].map(|name| [image(name), Wait(600)]);
            let is_hash = rng.random_bool(0.5);
            Case::lws(if is_hash { spec.hash() } else { spec })
                .faults(unreliable_manager(), 3000)
                .then([Wait(600)])
                .then(rollouts.concat())
                .check(history(&[(3, "v3"), (4, "v4"), (5, "v2")]))
        }),
    ]
}

fn spec() -> LwsSpec {
    LwsSpec::new(REPLICAS, 2).with(
        json!({"minReadySeconds": MIN_READY_SECONDS, "progressDeadlineSeconds": DEADLINE_SECONDS}),
    )
}

/// Rolls out a revision that fails 20 s after it is ready, and reverts it after the deadline.
fn unstable(spec: LwsSpec, rng: &mut Rng) -> Case {
    let (surge, unavailable) = rng.choose(&[(0, 1), (1, 0), (1, 1), (0, 2)]);
    let restart_policy = rng.choose(&["RecreateGroupOnPodRestart", "None"]);
    let spec = spec
        .limits(surge, unavailable)
        .template(json!({"restartPolicy": restart_policy}));
    // While its requests fail, the manager cannot act on the crash or on the end of
    // `minReadySeconds`.
    let outage = FailRequests(rng.choose(&[0, 30]));
    Case::lws(spec)
        .with(|setup| setup.max_unavailable_gate = rng.random_bool(0.5))
        .faults(unreliable_manager(), rng.choose(&[0, 3000]))
        .then([Wait(600), image(rng.choose(&[UNSTABLE, UNSTABLE_WORKERS]))])
        .then([Wait(15), CrashManager, outage, Wait(85), CrashManager])
        .then([Wait(100), image("v1")])
        .check(move |world| {
            equal(
                "lost groups",
                old_leader_deletions(world).len(),
                unavailable,
            )
        })
        .check(|world| {
            let stalls = stalls(world);
            equal("stalls", stalls.len(), 1)?;
            // Neither the crashing group nor the manager's restarts postpone the deadline. Its
            // start is stored in whole seconds, so it can fire up to a second early.
            let seconds = stalls[0].duration_since(first_edit(world)).as_secs();
            ensure(
                (DEADLINE_SECONDS - 1..DEADLINE_SECONDS + 60).contains(&seconds),
                format!("stalled after {seconds}s"),
            )
        })
        .check(completed)
        .check(history(&[(3, "v1")]))
}

/// Reverts a stalled rollout after an original group has become unready. That group is repaired
/// much later, and the failed groups must not wait for it.
fn undo_with_unready_group(spec: LwsSpec, rng: &mut Rng) -> Case {
    let (surge, unavailable) = rng.choose(&[(0, 1), (1, 0), (1, 1), (0, 2)]);
    let failing = rng.choose(&[BROKEN, UNSTABLE]);
    let unready = DisruptPod(0, rng.choose(&[0, 1]), PodFault::StayUnready);
    let spec = if rng.random_bool(0.5) {
        spec.max_restarts(1)
    } else {
        spec
    };
    Case::running(spec.limits(surge, unavailable))
        .then([image(failing), Wait(200), unready, Wait(10)])
        .then([image("v1"), Wait(600), DisruptPod(0, 0, PodFault::Delete)])
        .check(move |world| {
            let failed = commits(world, Kind::Pod)
                .filter(|commit| str_at(&commit.object, IMAGE) == Some(failing));
            let removed = failed.map(|commit| commit.at).max().unwrap_or_default();
            let seconds = removed.duration_since(first_edit(world)).as_secs();
            ensure(seconds < 400, format!("failed groups ran for {seconds}s"))
        })
        .check(completed)
}

/// Starts the rollout while watches may still be unreliable.
fn healthy(spec: LwsSpec) -> Case {
    Case::lws(spec)
        .then([UntilAvailable, image("v2")])
        .check(all_updated)
        .check(completed)
        .check(|world| {
            old_leader_deletions(world).windows(2).try_for_each(|pair| {
                let gap = pair[1].duration_since(pair[0]);
                let is_late =
                    world.setup().fault_steps == 0 && gap.as_secs() > MIN_READY_SECONDS + 10;
                let is_early = gap < SignedDuration::from_secs(MIN_READY_SECONDS);
                ensure(!is_early && !is_late, format!("{gap:#} between two groups"))
            })
        })
}

fn first_edit(world: &World) -> Timestamp {
    commits(world, Kind::LeaderWorkerSet)
        .find(|commit| commit.by == "user" && commit.before.is_some())
        .map_or(Timestamp::MAX, |commit| commit.at)
}

/// Returns the times at which leaders that predate the first edit were deleted.
fn old_leader_deletions(world: &World) -> Vec<Timestamp> {
    let edit = first_edit(world);
    let mut old: BTreeSet<_> = commits(world, Kind::Pod)
        .filter(|commit| commit.at < edit && is_leader(&commit.object))
        .map(|commit| uid(&commit.object))
        .collect();
    commits(world, Kind::Pod)
        .filter(|commit| commit.change == Change::Deleted || is_terminating(&commit.object))
        .filter(|commit| old.remove(uid(&commit.object)))
        .map(|commit| commit.at)
        .collect()
}

/// Returns the times after the first edit at which `Stalled` became true.
fn stalls(world: &World) -> Vec<Timestamp> {
    let edit = first_edit(world);
    let is_stalled = |lws: &Value| is_condition_true(lws, "Stalled");
    commits(world, Kind::LeaderWorkerSet)
        .filter(|commit| {
            is_stalled(&commit.object) && !commit.before.as_deref().is_some_and(is_stalled)
        })
        .map(|commit| commit.at)
        .filter(|time| *time > edit)
        .collect()
}

fn completed(world: &World) -> Result<(), String> {
    let lws = world
        .store
        .get(&demo())
        .ok_or("the LeaderWorkerSet is missing")?;
    ensure(!is_condition_true(lws, "Stalled"), "still stalled")?;
    equal(
        "available groups",
        number(lws, "/status/availableReplicas"),
        REPLICAS,
    )
}

/// Checks the numbers and images of the LeaderWorkerSet's revisions.
fn history(expected: &'static [(i64, &'static str)]) -> impl Check {
    move |world: &World| {
        let image = format!("/data/spec/leaderWorkerTemplate/workerTemplate{IMAGE}");
        let mut actual: Vec<_> = objects(world, Kind::ControllerRevision)
            .filter_map(|revision| Some((number(revision, "/revision"), str_at(revision, &image)?)))
            .collect();
        actual.sort_unstable();
        equal("revisions", actual, expected)
    }
}
