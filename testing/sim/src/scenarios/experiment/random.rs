//! Draws experiments at random.

use std::collections::BTreeSet;

use super::{
    Experiment, FOREVER, Incident, LOAD_SECONDS, PROGRESS_DEADLINE, Placement, UNSCHEDULABLE, WAIT,
};
use crate::actors::kubelet::GpuFault::{HangsOnceReady, LeaderExits, PodExits, StartHangs};
use crate::scenarios::prelude::*;

impl Experiment {
    pub fn random(rng: &mut Rng) -> Self {
        let mut experiment = match rng.u64(..12) {
            0 => Self {
                replicas: vec![rng.i64(1..=2)],
                free_pods: rng.choose(&[0, 2]),
                ..Self::readme().without_min_ready()
            },
            _ => Self::random_set(rng),
        };
        let shares_nodes =
            experiment.is_anywhere() && !experiment.has_quota && !experiment.has_own_budget;
        if shares_nodes && rng.random_bool(0.25) {
            experiment.neighbor_size = rng.choose(&[1, experiment.size]);
        }
        if experiment.is_anywhere() && experiment.neighbor_size == 0 && rng.random_bool(0.1) {
            experiment = experiment.corrected(rng);
        } else {
            experiment.events = experiment.random_events(rng);
        }
        experiment
    }

    /// Draws a bad first install without policies, which the user then corrects.
    pub fn random_correction(rng: &mut Rng) -> Self {
        Self {
            policies: json!({}),
            placement: Placement::Anywhere,
            free_pods: rng.choose(&[0, 0, 1, 4]),
            ..Self::random_set(rng)
        }
        .corrected(rng)
    }

    fn corrected(self, rng: &mut Rng) -> Self {
        let images = [self.bad_image(rng), BROKEN_SIDECAR, FORBIDDEN];
        Self {
            first_image: rng.choose(&images[..if self.size > 1 { 3 } else { 1 }]),
            is_one_role_broken: self.is_disaggregated() && rng.random_bool(0.5),
            events: vec![(rng.choose(&[1, LOAD_SECONDS]), Incident::Rollout("v2"))],
            ..self
        }
    }

    fn bad_image(&self, rng: &mut Rng) -> &'static str {
        match rng.choose(&[BROKEN, MISTYPED, UNSCHEDULABLE]) {
            UNSCHEDULABLE if self.size == 1 => MISTYPED,
            image => image,
        }
    }

    fn random_set(rng: &mut Rng) -> Self {
        let mut experiment = Self {
            replicas: vec![rng.i64(1..=3)],
            size: rng.choose(&[1, 2, 2, 2, 3]),
            is_hash: rng.random_bool(0.5),
            limits: rng.choose(&[(0, 1), (0, 1), (1, 1), (1, 0)]),
            policies: random_policies(rng),
            pods_per_node: rng.choose(&[1, 1, 2]),
            free_pods: rng.i64(0..=2),
            has_own_budget: rng.random_bool(0.2),
            termination_seconds: rng.choose(&[0, 2, 20]),
            max_unavailable_gate: rng.random_bool(0.5),
            ..Self::default()
        };
        if rng.random_bool(0.3) {
            experiment.replicas = vec![rng.i64(1..=2), 1];
            experiment.size = experiment.size.min(2);
            experiment.slices = rng.choose(&[1, 1, 2]);
        }
        match rng.u64(..10) {
            0 | 1 => experiment.has_quota = true,
            2 | 3 if experiment.is_disaggregated() => {
                experiment.placement = Placement::ExclusiveSlice
            }
            2 | 3 => experiment.placement = Placement::RackAffinity,
            _ => {}
        }
        if experiment.placement != Placement::Anywhere && rng.random_bool(0.5) {
            experiment.free_pods = experiment.pods_per_rack();
        } else if experiment.placement == Placement::ExclusiveSlice {
            // A slice whose first pod lands in too small a rack stays there, with or without
            // policies. Whether that happens depends only on the moment at which it starts.
            experiment.free_pods = 0;
        }
        experiment
    }

    /// Draws up to three kinds of event. No node has two events, because a node that is lost during
    /// its drain would hit only the run in which the drain waits.
    fn random_events(&self, rng: &mut Rng) -> Vec<(u64, Incident)> {
        let nodes = self.nodes();
        let mut unused = Vec::from_iter(0..nodes.iter().filter(|it| !it.is_extra).count());
        let mut events = Vec::new();
        // Later on, the pod that hangs could be one that the other run replaces.
        if rng.random_bool(0.1) {
            events.push((0, Incident::Hang(rng.choose(&unused))));
        } else if rng.random_bool(0.15) {
            let fault = rng.choose(&[PodExits, LeaderExits, StartHangs, HangsOnceReady]);
            events.push((0, Incident::Fault(rng.choose(&unused), fault)));
        }
        let mut kinds = vec![0, 0, 0, 1, 2, 3, 4, 4, 5, 6];
        for _ in 0..rng.i64(1..=3) {
            let kind = rng.choose(&kinds);
            kinds.retain(|other| *other != kind);
            let Some(&node) = rng.try_choose(&unused) else {
                break;
            };
            let mut affected = Vec::new();
            let incidents = match kind {
                0 => {
                    affected = match rng.u64(..3) {
                        0 => BTreeSet::from([node, rng.choose(&unused)])
                            .into_iter()
                            .collect(),
                        1 if self.placement != Placement::Anywhere => {
                            let is_in_rack = |other: &usize| nodes[*other].rack == nodes[node].rack;
                            unused.iter().copied().filter(is_in_rack).collect()
                        }
                        _ => vec![node],
                    };
                    let returns = rng.choose(&[None, Some(0), Some(WAIT - 10), Some(2 * WAIT)]);
                    Vec::from_iter(affected.iter().map(|it| Incident::Drain(*it, returns)))
                }
                1 => {
                    affected.push(node);
                    vec![Incident::CancelledDrain(node)]
                }
                2 => {
                    affected.push(node);
                    let outage = match rng.choose(&[Some(15), Some(45), Some(FOREVER), None]) {
                        Some(seconds) => Incident::Outage(node, seconds),
                        None => Incident::Deletion(node),
                    };
                    // After a cancelled drain, the group is still there in only one run.
                    let has_left = |(_, earlier): &(u64, Incident)| match *earlier {
                        Incident::CancelledDrain(other) => self.share_a_group(node, other),
                        _ => false,
                    };
                    if self.wait().is_some() && events.iter().any(has_left) {
                        continue;
                    }
                    vec![outage]
                }
                3 => vec![Incident::Crash(
                    rng.u64(..2) as usize,
                    rng.u64(..2) as usize,
                )],
                4 if rng.random_bool(0.5) => vec![Incident::Rollout("v2")],
                4 => vec![Incident::Rollout(self.bad_image(rng))],
                5 => vec![Incident::Scale(rng.i64(1..=3))],
                _ => vec![Incident::AddPolicies],
            };
            unused.retain(|other| !affected.contains(other));
            let mut delay = rng.choose(&[1, 10, 100, WAIT]);
            for incident in incidents {
                events.push((std::mem::take(&mut delay), incident));
            }
        }
        let has_rollout = events.iter().any(|it| matches!(it.1, Incident::Rollout(_)));
        if has_rollout && rng.random_bool(0.3) {
            events.push((rng.choose(&[10, WAIT]), Incident::Rollout("v1")));
        }
        if self.neighbor_size > 0 {
            events.push((rng.choose(&[10, 100]), Incident::NeighborCrash));
        }
        // Only after the first event is the same group loading in both runs.
        if matches!(events[..], [(_, Incident::Crash(..)), ..]) && rng.random_bool(0.5) {
            events.insert(1, (100, Incident::FailedStart));
        }
        events
    }

    /// Returns whether a group starts with pods on both nodes.
    fn share_a_group(&self, one: usize, other: usize) -> bool {
        let nodes = self.nodes();
        let pods_before = |node: usize| nodes[..node].iter().map(|it| it.pods).sum::<i64>();
        let last_of_lower = pods_before(one.min(other) + 1) - 1;
        last_of_lower / self.size == pods_before(one.max(other)) / self.size
    }
}

/// Draws a subset of the policies. The deadlines are shortened, so that they pass within a run.
fn random_policies(rng: &mut Rng) -> Value {
    let mut policies = json!({});
    if rng.random_bool(0.7) {
        policies["failurePolicy"] =
            json!({"startupDeadlineSeconds": rng.choose(&[2 * LOAD_SECONDS, 3600])});
    }
    if rng.random_bool(0.7) {
        policies["capacityPolicy"] = json!({"schedulingDeadlineSeconds": rng.choose(&[30, 100])});
        // Removing this draw would give most seeds another experiment.
        rng.next_u64();
    }
    if rng.random_bool(0.3) {
        policies["progressDeadlineSeconds"] = json!(PROGRESS_DEADLINE);
    }
    match rng.u64(..5) {
        0 => {}
        1 => policies["disruptionPolicy"] = json!({}),
        _ => policies["disruptionPolicy"] = json!({"waitForReplacementSeconds": WAIT}),
    }
    policies
}
