//! The serving time that one incident may cost the set in `examples/keep-serving/policies.yaml`.
//!
//! Unlike the differential test, this has absolute limits, so a policy that does nothing fails.

use super::experiment::Incident::{Crash, Deletion, Drain, Fault, Hang, Outage, Rollout, Scale};
use super::experiment::{Experiment, FOREVER, Incident, Outcome};
use super::prelude::*;
use crate::actors::kubelet::GPU_FAULT_SECONDS;
use crate::actors::kubelet::GpuFault::{HangsOnceReady, LeaderExits, PodExits, StartHangs};
use crate::world::simulate;

/// The time in which a group loads, on any node.
pub const LOAD_SECONDS: u64 = 600;
/// The time for which each incident is observed.
pub const OBSERVED_SECONDS: u64 = 80 * 60;
/// The time that a replacement may take beyond its load: the old pods exit, and timers have whole
/// seconds.
const MARGIN_SECONDS: u64 = 10;
/// The default of `unreadyDeadlineSeconds`.
const UNREADY_DEADLINE: u64 = 120;
/// The default of `nodeLost.afterSeconds`.
const NODE_LOST_DELAY: u64 = 30;
/// The time to reclaim a group, and to retry the pods that a quota has rejected.
const RELEASE_SECONDS: u64 = 15 + 10;
/// The default of `schedulingDeadlineSeconds`, followed by [`RELEASE_SECONDS`].
const RECLAIM_SECONDS: u64 = 300 + RELEASE_SECONDS;

/// The time of the two failed starts that, with the crash before them, reach `afterFailures`.
const TWO_STARTS: u64 = 2 * (GPU_FAULT_SECONDS + MARGIN_SECONDS);
/// The time to notice the default of `afterFailures` hangs, and for two more sets of pods to exit.
const THREE_HANGS: u64 = 3 * UNREADY_DEADLINE + 2 * MARGIN_SECONDS;

/// One row of the table.
#[derive(Clone)]
pub struct Row {
    /// The name of the scenario.
    pub name: &'static str,
    /// The events, each with the seconds that pass before it.
    events: Vec<(u64, Incident)>,
    capacity: FreeCapacity,
    /// The loads that the incident may cost.
    loads: u64,
    /// The time in which lws must notice the incident.
    notice_seconds: u64,
}

/// The capacity of the cluster beyond the needs of the set.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FreeCapacity {
    /// Nodes for two more groups.
    Nodes,
    /// Nodes, but no quota.
    NoQuota,
}

/// Returns the table.
#[rustfmt::skip]
pub fn table() -> Vec<Row> {
    let row = |name, events: &[Incident], capacity, loads, notice_seconds| Row {
        name,
        events: events.iter().map(|incident| (60, incident.clone())).collect(),
        capacity,
        loads,
        notice_seconds,
    };
    let deadline = Experiment::readme().policies["failurePolicy"]["startupDeadlineSeconds"].as_u64();
    let hung_start = UNREADY_DEADLINE + MARGIN_SECONDS + deadline.unwrap();
    vec![
        row("good_rollout",             &[Rollout("v2")],         FreeCapacity::Nodes,   0, 0),
        row("bad_rollout",              &[Rollout(BROKEN)],       FreeCapacity::Nodes,   0, 0),
        row("drain",                    &[Drain(1, None)],        FreeCapacity::Nodes,   0, 0),
        row("crash",                    &[Crash(0, 1)],           FreeCapacity::Nodes,   1, 0),
        row("crash_under_a_full_quota", &[Scale(2), Crash(0, 1)], FreeCapacity::NoQuota, 1, RECLAIM_SECONDS),
        row("crash_in_a_bad_rollout",   &[Rollout(MISTYPED), Crash(0, 1)], FreeCapacity::NoQuota, 1, RELEASE_SECONDS),
        row("hang",                     &[Hang(0)],               FreeCapacity::Nodes,   1, UNREADY_DEADLINE),
        row("lost_node",                &[Outage(1, FOREVER)],    FreeCapacity::Nodes,   1, NODE_LOST_DELAY),
        row("deleted_node",             &[Deletion(1)],           FreeCapacity::Nodes,   1, NODE_LOST_DELAY),
        row("node_away_for_15_seconds", &[Outage(1, 15)],         FreeCapacity::Nodes,   0, 15),
        row("faulty_gpu_ends_its_pod",  &[Fault(1, PodExits)],       FreeCapacity::Nodes, 1, TWO_STARTS),
        row("faulty_gpu_ends_leader",   &[Fault(1, LeaderExits)],    FreeCapacity::Nodes, 1, TWO_STARTS),
        row("faulty_gpu_hangs_starts",  &[Fault(1, StartHangs)],     FreeCapacity::Nodes, 1, hung_start),
        row("faulty_gpu_hangs_later",   &[Fault(1, HangsOnceReady)], FreeCapacity::Nodes, 3, THREE_HANGS),
    ]
}

pub fn scenarios() -> Vec<Scenario> {
    let scenario = |row: Row| Scenario::seeded(row.name, [9, 30], move |seed| row.case(seed, None));
    table().into_iter().map(scenario).collect()
}

impl Row {
    /// Returns the run for a seed, optionally without one field of the manifest.
    pub fn case(&self, seed: u64, omitted: Option<&str>) -> Case {
        let mut experiment = self.experiment(seed);
        if let (Some(field), Some(policies)) = (omitted, experiment.policies.as_object_mut()) {
            policies.remove(field);
        }
        let limit = self.limit(&experiment);
        assert!(limit < experiment.rest(), "a lasting outage would pass");
        let case = experiment.with_policies().seed(seed);
        case.check(move |world: &World| {
            let lost = Outcome::of(world, &experiment).lost_first_seconds;
            let message = format!("{lost} s are lost instead of {limit} in {experiment:?}");
            ensure(lost <= limit, message)
        })
    }

    /// Returns the seconds that the manifest loses without its policies, and with them. Chance
    /// decides who gets a scarce quota, so each is the worst of three runs.
    ///
    /// # Panics
    /// If a run violates an invariant.
    pub fn losses(&self) -> [u64; 2] {
        let readme = self.experiment(0);
        let plain = Experiment {
            policies: json!({}),
            ..readme.clone()
        };
        [plain, readme].map(|experiment| {
            let lost = |seed| {
                let (world, result) = simulate(&experiment.with_policies().seed(seed).setup);
                result.unwrap();
                Outcome::of(&world, &experiment).lost_first_seconds
            };
            (0..3).map(lost).max().unwrap_or_default()
        })
    }

    /// Any 3 successive seeds cover the manifest as it is, with Ordinal identity, and as two roles.
    fn experiment(&self, seed: u64) -> Experiment {
        let mut experiment = Experiment {
            load_seconds: LOAD_SECONDS,
            warm_load_seconds: LOAD_SECONDS,
            has_quota: self.capacity == FreeCapacity::NoQuota,
            events: self.events.clone(),
            min_rest: OBSERVED_SECONDS,
            ..Experiment::readme()
        };
        match seed % 3 {
            0 => {}
            1 => {
                experiment.is_hash = false;
                // An Ordinal replacement needs the name of the pod on the lost node.
                let node_lost = json!({"forceDeleteAfterSeconds": 1});
                experiment.policies["failurePolicy"]["nodeLost"] = node_lost;
            }
            _ => experiment.replicas.push(1),
        }
        if self.capacity == FreeCapacity::Nodes {
            experiment.free_pods = 2 * experiment.size;
        }
        experiment
    }

    /// Returns the most seconds that the set may lose.
    fn limit(&self, experiment: &Experiment) -> u64 {
        let seconds = self.loads * LOAD_SECONDS + self.notice_seconds;
        match self.events[..] {
            _ if seconds == 0 => 0,
            // The force deletion waits for the grace period of the pod.
            [(_, Outage(_, FOREVER))] if !experiment.is_hash => seconds + MARGIN_SECONDS + 30,
            _ => seconds + MARGIN_SECONDS,
        }
    }
}
