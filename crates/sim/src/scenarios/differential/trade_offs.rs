//! The circumstances in which a policy has a known price. `docs/design/testing.md` lists the same.
//!
//! That price depends on where and when pods start, so a margin for it would be wide enough to hide
//! a restart. So the story must also pass without the circumstance.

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
    /// A faulty GPU keeps one role down. That looks like a broken revision, so the next template
    /// counts as its fix, and each other role gives up a healthy group for it. A real fix then
    /// serves one load earlier: see `fix_loads_beside_the_last_group_of_a_larger_role`.
    PresumedFix,
}

impl TradeOff {
    /// Returns whether it may cost the serving time of whole revisions. If not, it costs only
    /// groups whose revision lacks a role.
    pub fn may_cost_model_seconds(self) -> bool {
        !matches!(self, Self::PresumedFix)
    }

    /// Returns the most that it may add to `loss`, in that loss's unit.
    pub fn limit(self, loss: Loss, story: &Story) -> f64 {
        match (self, loss) {
            (Self::ColdNodes, Loss::ServingSeconds | Loss::NeighborSeconds) => {
                (story.load_seconds as i64 * moved_groups(story)) as f64
            }
            (Self::DrainDuringFirstLoad, Loss::ServingSeconds) => {
                (story.load_seconds as i64 * story.most_groups()) as f64
            }
            (Self::PresumedFix, Loss::ServingSeconds) => {
                let other_roles = story.replicas.len() as i64 - 1;
                (story.seconds() as i64 * other_roles * story.slices) as f64
            }
            // These last until something outside lws changes, which may be after the story.
            (Self::LateReturn | Self::RolloutDuringMove, Loss::ServingSeconds)
            | (
                Self::DrainBesideFault | Self::RolloutBesideFault,
                Loss::ServingSeconds | Loss::Groups,
            )
            | (Self::BrokenGroupBesideNeighbor, Loss::NeighborSeconds) => f64::INFINITY,
            _ => 0.0,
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
            Self::PresumedFix if rolls_out_roles_after_fault(&story) => {
                apart_from_fault(&story, |it| matches!(it, Rollout(_)))
            }
            Self::DrainBesideFault | Self::RolloutBesideFault | Self::PresumedFix => Vec::new(),
            Self::BrokenGroupBesideNeighbor => Vec::from_iter(with_good_image(story)),
        }
    }
}

/// Returns the most groups that leave a drained node, or a lost one that returns.
fn moved_groups(story: &Story) -> i64 {
    let drains = story.incidents().filter(|it| it.is_drain()).count() as i64;
    drains * story.pods_per_node.min(story.most_groups()) + story.groups_leaving_too_early()
}

fn recreates_hanging_group(story: &Story) -> bool {
    story.policies.get("failurePolicy").is_some()
        && story.has(|it| matches!(it, Fault(_, HangsOnceReady)))
}

fn rolls_out_roles_after_fault(story: &Story) -> bool {
    let mut from_fault = story.incidents().skip_while(|it| !matches!(it, Fault(..)));
    story.replicas.len() > 1 && from_fault.any(|it| matches!(it, Rollout(_)))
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
    let is_fault: fn(&Incident) -> bool = |it| matches!(it, Fault(..) | Hang(_));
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
