//! The circumstances in which a policy is known to cause a loss.
//!
//! That loss depends on where and when pods start, so a margin for it would be wide enough to hide
//! a restart. Instead, the loss must stay within a [`Limit`], and the experiment must also pass
//! without the circumstance. Scripted experiments and pool upgrades get no such allowance.

use super::Limit;
use crate::actors::kubelet::GpuFault::HangsOnceReady;
use crate::scenarios::experiment::Incident::*;
use crate::scenarios::experiment::{Experiment, FOREVER, Incident, Loss};
use crate::scenarios::prelude::BROKEN;

/// A circumstance in which a set can serve less with a policy than without.
#[derive(Clone, Copy, Debug, strum::EnumIter)]
pub enum TradeOff {
    /// A policy replaces a group at another moment, when other nodes are free. They can be cold.
    /// The loss ends once the replacement has loaded the model.
    ColdNodes,
    /// A drain that waits returns its node later, while another group needs it.
    /// The loss ends once the drain stops waiting and its node returns, or the user adds a node.
    LateReturn,
    /// A rollout ends a surge eviction that lacks nodes, or waits for a surge eviction and then
    /// meets another event. The control has already restarted the group.
    /// The loss ends once the rollout finishes or is undone.
    RolloutDuringSurgeEviction,
    /// A drained old role takes back the nodes of new groups that are loading, because those may
    /// hang. If they were good, and the limits then retire that role, they have loaded in vain.
    /// The loss ends once the new groups have loaded the model.
    DrainDuringFirstLoad,
    /// A drain restarts a group later, or not at all if it is cancelled. The restart of the control
    /// can cure a hang, or keep a group off a faulty node.
    /// The loss lasts until the user deletes the hung group's leader, or cordons the faulty node.
    DrainBesideFault,
    /// A group that keeps hanging is ready for a while after each recreation, which lets a rollout
    /// go on. That of the control stops, and keeps its old groups.
    /// The loss lasts until the user cordons the faulty node.
    RolloutBesideFault,
    /// A pending group takes the nodes of the neighbor, and gains nothing because it never loads.
    /// The loss lasts until the user undoes or fixes the rollout.
    BrokenGroupBesideNeighbor,
}

impl TradeOff {
    /// Returns the most that the trade-off may add to `loss`.
    pub fn limit(self, loss: Loss, experiment: &Experiment) -> Limit {
        let passing = |loads| Limit { groups: 0, loads };
        match (self, loss) {
            // A replacement loads on cold nodes, whereas that of the control finds warm ones.
            (Self::ColdNodes, Loss::ServingSeconds | Loss::NeighborSeconds) => {
                passing(drained_groups(experiment) + experiment.groups_leaving_too_early())
            }
            // Each group that the node can hold lacks that node for as long as the drain waits.
            (Self::LateReturn, Loss::ServingSeconds) => {
                passing(drained_groups(experiment) * wait_in_loads(experiment))
            }
            // The drain has waited in vain, and the drained group must still load.
            (Self::RolloutDuringSurgeEviction, Loss::ServingSeconds) => {
                passing(drained_groups(experiment) * (wait_in_loads(experiment) + 1))
            }
            // Each new group can have loaded in vain once.
            (Self::DrainDuringFirstLoad, Loss::ServingSeconds) => passing(experiment.most_groups()),
            // The fault keeps one group down, and each drained group restarts at another time.
            (Self::DrainBesideFault, Loss::ServingSeconds | Loss::Groups) => Limit {
                groups: count(experiment, is_fault),
                loads: drained_groups(experiment),
            },
            // The fault keeps one group down, and the rollout restarts the groups that the control
            // keeps.
            (Self::RolloutBesideFault, Loss::ServingSeconds | Loss::Groups) => Limit {
                groups: count(experiment, is_fault),
                loads: experiment.most_groups(),
            },
            // The crashed group of the neighbor stays pending.
            (Self::BrokenGroupBesideNeighbor, Loss::NeighborSeconds) => Limit {
                groups: count(experiment, |it| *it == NeighborCrash),
                loads: 0,
            },
            _ => Limit::default(),
        }
    }

    /// Returns the variants of `experiment` that must pass instead, or none if it does not have the
    /// circumstance.
    pub fn variants(self, experiment: &Experiment) -> Vec<Experiment> {
        let experiment = experiment.clone();
        match self {
            Self::ColdNodes => Vec::from_iter(without_warm_nodes(experiment)),
            Self::LateReturn => Vec::from_iter(without_returning_nodes(experiment)),
            Self::RolloutDuringSurgeEviction => {
                Vec::from_iter(with_rollout_after_surge_eviction(experiment))
            }
            Self::DrainDuringFirstLoad => Vec::from_iter(with_drain_after_rollout(experiment)),
            Self::DrainBesideFault if delays_evictions(&experiment) => {
                apart_from_fault(&experiment, Incident::is_drain)
            }
            Self::RolloutBesideFault if recreates_hanging_group(&experiment) => {
                apart_from_fault(&experiment, |it| matches!(it, Rollout(_)))
            }
            Self::DrainBesideFault | Self::RolloutBesideFault => Vec::new(),
            Self::BrokenGroupBesideNeighbor => Vec::from_iter(with_good_image(experiment)),
        }
    }
}

fn count(experiment: &Experiment, matches: fn(&Incident) -> bool) -> i64 {
    experiment.incidents().filter(|it| matches(it)).count() as i64
}

fn is_fault(incident: &Incident) -> bool {
    matches!(incident, Fault(..) | Hang(_))
}

/// Returns the most groups that the drains evict.
fn drained_groups(experiment: &Experiment) -> i64 {
    count(experiment, Incident::is_drain) * experiment.pods_per_node.min(experiment.most_groups())
}

/// Returns `waitForReplacementSeconds` in model loads, rounded up.
fn wait_in_loads(experiment: &Experiment) -> i64 {
    experiment
        .wait()
        .unwrap_or(0)
        .div_ceil(experiment.load_seconds) as i64
}

fn recreates_hanging_group(experiment: &Experiment) -> bool {
    experiment.policies.get("failurePolicy").is_some()
        && experiment.has(|it| matches!(it, Fault(_, HangsOnceReady)))
}

fn delays_evictions(experiment: &Experiment) -> bool {
    experiment.has_disruption_policy() && experiment.has(Incident::is_drain)
}

fn without_warm_nodes(mut experiment: Experiment) -> Option<Experiment> {
    let replaces_a_group =
        delays_evictions(&experiment) || experiment.groups_leaving_too_early() > 0;
    if !replaces_a_group || experiment.warm_load_seconds == experiment.load_seconds {
        return None;
    }
    experiment.warm_load_seconds = experiment.load_seconds;
    Some(experiment)
}

fn without_returning_nodes(mut experiment: Experiment) -> Option<Experiment> {
    let needs_for_nodes = experiment.incidents().filter(|it| match it {
        Drain(..) | Deletion(_) | Outage(_, FOREVER) => true,
        Scale(replicas) => *replicas > experiment.replicas[0],
        _ => false,
    });
    if experiment.wait().is_none()
        || needs_for_nodes.count() < 2
        || !experiment.has(|it| matches!(it, Drain(_, Some(_))))
    {
        return None;
    }
    for (_, incident) in &mut experiment.events {
        if let Drain(_, returns) = incident {
            *returns = None;
        }
    }
    Some(experiment)
}

fn with_rollout_after_surge_eviction(mut experiment: Experiment) -> Option<Experiment> {
    let wait = experiment.wait()?;
    let drain = experiment
        .incidents()
        .position(|it| matches!(it, Drain(..)))?;
    let rollout = experiment
        .incidents()
        .position(|it| matches!(it, Rollout(_)))?;
    if rollout < drain || is_undisturbed_surge_eviction(&experiment) {
        return None;
    }
    let between = &experiment.events[drain + 1..=rollout];
    if between.iter().map(|(delay, _)| delay).sum::<u64>() >= wait {
        return None;
    }
    // An Ordinal surge eviction ends only once the evicted group has returned, which can take
    // another wait.
    experiment.events[rollout].0 += 2 * (wait + experiment.load_seconds);
    Some(experiment)
}

/// Returns whether the only events are a drain whose surge eviction has enough capacity, and then a
/// rollout.
fn is_undisturbed_surge_eviction(experiment: &Experiment) -> bool {
    let [(_, Drain(_, returns)), (10.., Rollout(_))] = experiment.events[..] else {
        return false;
    };
    experiment.is_anywhere()
        && experiment.free_pods >= experiment.size * experiment.pods_per_node
        // An Ordinal index also needs nodes to return to.
        && (experiment.is_hash || returns == Some(0))
}

fn with_drain_after_rollout(mut experiment: Experiment) -> Option<Experiment> {
    let [(_, Rollout(_)), (delay, Drain(_, Some(_)))] = experiment.events[..] else {
        return None;
    };
    let reclaims_in_place =
        experiment.scheduling_deadline().is_some() && experiment.wait().is_none();
    let is_full = experiment.free_pods == 0;
    if experiment.replicas.len() == 1
        || !reclaims_in_place
        || !is_full
        || delay >= experiment.load_seconds
    {
        return None;
    }
    experiment.events[1].0 += 2 * experiment.load_seconds * experiment.most_groups() as u64;
    Some(experiment)
}

/// Returns two variants of the experiment: one without its hang or faulty GPU, and one without the
/// other incidents.
fn apart_from_fault(experiment: &Experiment, is_other: fn(&Incident) -> bool) -> Vec<Experiment> {
    if !experiment.has(is_fault) || !experiment.has(is_other) {
        return Vec::new();
    }
    Vec::from([is_fault, is_other].map(|is_removed| {
        let mut variant = experiment.clone();
        variant.events.retain(|(_, it)| !is_removed(it));
        variant
    }))
}

fn with_good_image(mut experiment: Experiment) -> Option<Experiment> {
    if experiment.final_image() != BROKEN
        || experiment.policies.get("progressDeadlineSeconds").is_some()
    {
        return None;
    }
    let rollout = experiment
        .incidents()
        .position(|it| *it == Rollout(BROKEN))?;
    experiment.events[rollout].1 = Rollout("v2");
    Some(experiment)
}
