//! The circumstances in which a policy has a known price. `docs/design/testing.md` lists the same.
//!
//! That price depends on where and when pods start, so a margin for it would be wide enough to hide
//! a restart. So the price must stay within a [`Limit`], and the story must also pass without the
//! circumstance.

use super::Limit;
use crate::actors::kubelet::GpuFault::HangsOnceReady;
use crate::scenarios::prelude::BROKEN;
use crate::scenarios::story::Incident::*;
use crate::scenarios::story::{FOREVER, Incident, Loss, Story};

/// A circumstance in which a set can serve less with a policy than without.
#[derive(Clone, Copy, Debug, strum::EnumIter)]
pub enum TradeOff {
    /// A policy moves a group at another moment, when other nodes are free. They can be cold.
    ColdNodes,
    /// A drain that waits returns its node later, while another group needs it.
    LateReturn,
    /// A rollout ends a move that lacks nodes, or waits for one and then meets another event. The
    /// control has already restarted the group.
    RolloutDuringMove,
    /// A drained old role takes back the nodes of new groups that are loading, because those may
    /// hang. If they were good, and the limits then retire that role, they have loaded in vain.
    DrainDuringFirstLoad,
    /// A drain restarts a group later, or not at all if it is cancelled. The restart of the control
    /// can cure a hang, or keep a group off a faulty node.
    DrainBesideFault,
    /// A group that keeps hanging is ready for a while after each recreation, which lets a rollout
    /// go on. That of the control stops, and keeps its old groups.
    RolloutBesideFault,
    /// A pending group takes the nodes of the neighbor, and gains nothing because it never loads.
    BrokenGroupBesideNeighbor,
}

impl TradeOff {
    /// Returns the most that the trade-off may add to `loss`.
    pub fn limit(self, loss: Loss, story: &Story) -> Limit {
        let passing = |loads| Limit { groups: 0, loads };
        match (self, loss) {
            // A moved group loads on cold nodes, whereas that of the control finds warm ones.
            (Self::ColdNodes, Loss::ServingSeconds | Loss::NeighborSeconds) => {
                passing(drained_groups(story) + story.groups_leaving_too_early())
            }
            // Each group that the node can hold lacks that node for as long as the drain waits.
            (Self::LateReturn, Loss::ServingSeconds) => {
                passing(drained_groups(story) * wait_in_loads(story))
            }
            // The drain has waited in vain, and the drained group must still load.
            (Self::RolloutDuringMove, Loss::ServingSeconds) => {
                passing(drained_groups(story) * (wait_in_loads(story) + 1))
            }
            // Each new group can have loaded in vain once.
            (Self::DrainDuringFirstLoad, Loss::ServingSeconds) => passing(story.most_groups()),
            // The fault keeps one group down, and each drained group restarts at another time.
            (Self::DrainBesideFault, Loss::ServingSeconds | Loss::Groups) => Limit {
                groups: count(story, is_fault),
                loads: drained_groups(story),
            },
            // The fault keeps one group down, and the rollout restarts the groups that the control
            // keeps.
            (Self::RolloutBesideFault, Loss::ServingSeconds | Loss::Groups) => Limit {
                groups: count(story, is_fault),
                loads: story.most_groups(),
            },
            // The crashed group of the neighbor stays pending.
            (Self::BrokenGroupBesideNeighbor, Loss::NeighborSeconds) => Limit {
                groups: count(story, |it| *it == NeighborCrash),
                loads: 0,
            },
            _ => Limit::default(),
        }
    }

    /// Returns the variants of `story` that must pass instead, or none if it does not have the
    /// circumstance.
    pub fn variants(self, story: &Story) -> Vec<Story> {
        let story = story.clone();
        match self {
            Self::ColdNodes => Vec::from_iter(without_warm_nodes(story)),
            Self::LateReturn => Vec::from_iter(without_returning_nodes(story)),
            Self::RolloutDuringMove => Vec::from_iter(with_rollout_after_move(story)),
            Self::DrainDuringFirstLoad => Vec::from_iter(with_drain_after_rollout(story)),
            Self::DrainBesideFault if delays_evictions(&story) => {
                apart_from_fault(&story, Incident::is_drain)
            }
            Self::RolloutBesideFault if recreates_hanging_group(&story) => {
                apart_from_fault(&story, |it| matches!(it, Rollout(_)))
            }
            Self::DrainBesideFault | Self::RolloutBesideFault => Vec::new(),
            Self::BrokenGroupBesideNeighbor => Vec::from_iter(with_good_image(story)),
        }
    }
}

fn count(story: &Story, matches: fn(&Incident) -> bool) -> i64 {
    story.incidents().filter(|it| matches(it)).count() as i64
}

fn is_fault(incident: &Incident) -> bool {
    matches!(incident, Fault(..) | Hang(_))
}

/// Returns the most groups that the drains evict.
fn drained_groups(story: &Story) -> i64 {
    count(story, Incident::is_drain) * story.pods_per_node.min(story.most_groups())
}

/// Returns `waitForReplacementSeconds` in model loads, rounded up.
fn wait_in_loads(story: &Story) -> i64 {
    story.wait().unwrap_or(0).div_ceil(story.load_seconds) as i64
}

fn recreates_hanging_group(story: &Story) -> bool {
    story.policies.get("failurePolicy").is_some()
        && story.has(|it| matches!(it, Fault(_, HangsOnceReady)))
}

fn delays_evictions(story: &Story) -> bool {
    story.has_disruption_policy() && story.has(Incident::is_drain)
}

fn without_warm_nodes(mut story: Story) -> Option<Story> {
    let moves_a_group = delays_evictions(&story) || story.groups_leaving_too_early() > 0;
    if !moves_a_group || story.warm_load_seconds == story.load_seconds {
        return None;
    }
    story.warm_load_seconds = story.load_seconds;
    Some(story)
}

fn without_returning_nodes(mut story: Story) -> Option<Story> {
    let needs_for_nodes = story.incidents().filter(|it| match it {
        Drain(..) | Deletion(_) | Outage(_, FOREVER) => true,
        Scale(replicas) => *replicas > story.replicas[0],
        _ => false,
    });
    if story.wait().is_none()
        || needs_for_nodes.count() < 2
        || !story.has(|it| matches!(it, Drain(_, Some(_))))
    {
        return None;
    }
    for (_, incident) in &mut story.events {
        if let Drain(_, returns) = incident {
            *returns = None;
        }
    }
    Some(story)
}

fn with_rollout_after_move(mut story: Story) -> Option<Story> {
    let wait = story.wait()?;
    let drain = story.incidents().position(|it| matches!(it, Drain(..)))?;
    let rollout = story.incidents().position(|it| matches!(it, Rollout(_)))?;
    if rollout < drain || is_undisturbed_move(&story) {
        return None;
    }
    let between = &story.events[drain + 1..=rollout];
    if between.iter().map(|(delay, _)| delay).sum::<u64>() >= wait {
        return None;
    }
    // An Ordinal move ends only once the evicted group has returned, which can take another wait.
    story.events[rollout].0 += 2 * (wait + story.load_seconds);
    Some(story)
}

/// Returns whether the only events are a drain whose move finds all its nodes, and then a rollout.
fn is_undisturbed_move(story: &Story) -> bool {
    let [(_, Drain(_, returns)), (10.., Rollout(_))] = story.events[..] else {
        return false;
    };
    story.is_anywhere()
        && story.spare_pods >= story.size * story.pods_per_node
        // An Ordinal index also needs nodes to return to.
        && (story.is_hash || returns == Some(0))
}

fn with_drain_after_rollout(mut story: Story) -> Option<Story> {
    let [(_, Rollout(_)), (delay, Drain(_, Some(_)))] = story.events[..] else {
        return None;
    };
    let yields_in_place = story.scheduling_deadline().is_some() && story.wait().is_none();
    let is_full = story.spare_pods == 0;
    if story.replicas.len() == 1 || !yields_in_place || !is_full || delay >= story.load_seconds {
        return None;
    }
    story.events[1].0 += 2 * story.load_seconds * story.most_groups() as u64;
    Some(story)
}

/// Returns the story without its hang or faulty GPU, and the story without the other incidents.
fn apart_from_fault(story: &Story, is_other: fn(&Incident) -> bool) -> Vec<Story> {
    if !story.has(is_fault) || !story.has(is_other) {
        return Vec::new();
    }
    Vec::from([is_fault, is_other].map(|is_removed| {
        let mut variant = story.clone();
        variant.events.retain(|(_, it)| !is_removed(it));
        variant
    }))
}

fn with_good_image(mut story: Story) -> Option<Story> {
    if story.final_image() != BROKEN || story.policies.get("progressDeadlineSeconds").is_some() {
        return None;
    }
    let rollout = story.incidents().position(|it| *it == Rollout(BROKEN))?;
    story.events[rollout].1 = Rollout("v2");
    Some(story)
}
