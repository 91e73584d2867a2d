//! The circumstances in which a policy has a known price. `docs/design/testing.md` lists the same.
//!
//! That price depends on where and when pods start, so a margin for it would be wide enough to hide
//! a restart. Instead, the story must pass without the circumstance.

use crate::actors::kubelet::GpuFault::HangsOnceReady;
use crate::scenarios::prelude::BROKEN;
use crate::scenarios::story::Incident::*;
use crate::scenarios::story::{FOREVER, Incident, Loss, Story};

#[derive(Clone, Copy, Debug, strum::EnumIter)]
pub enum TradeOff {
    /// A policy moves a group at another moment, when other nodes are free. They can be cold.
    ColdNodes,
    /// A drain that waits returns its node later, while another group needs it.
    LateReturn,
    /// A rollout removes the spare of a move, whereas the control has already restarted the group.
    RolloutDuringMove,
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
    /// Returns whether its price can include `loss`.
    pub fn can_cause(self, loss: Loss) -> bool {
        match loss {
            Loss::NeighborSeconds => true,
            Loss::ServingSeconds => !matches!(self, Self::BrokenGroupBesideNeighbor),
            Loss::Groups => matches!(self, Self::DrainBesideFault | Self::RolloutBesideFault),
            Loss::ExtraPods => matches!(self, Self::RolloutDuringMove),
            Loss::Drains | Loss::Rollout | Loss::FalseStall => false,
        }
    }

    /// Returns `story` without the circumstance, or `None` if it does not have it.
    pub fn removed_from(self, story: &Story) -> Option<Story> {
        let story = story.clone();
        match self {
            Self::ColdNodes => without_warm_nodes(story),
            Self::LateReturn => without_returning_nodes(story),
            Self::RolloutDuringMove => with_rollout_after_move(story),
            Self::DrainBesideFault => without_drains(story),
            Self::RolloutBesideFault => without_rollouts(story),
            Self::BrokenGroupBesideNeighbor => with_good_image(story),
        }
    }
}

fn delays_evictions(story: &Story) -> bool {
    story.has_disruption_policy() && story.has(Incident::is_drain)
}

fn without_warm_nodes(mut story: Story) -> Option<Story> {
    if !delays_evictions(&story) && story.groups_leaving_too_early() == 0 {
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
    if rollout < drain {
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

fn without_drains(mut story: Story) -> Option<Story> {
    if !delays_evictions(&story) || !story.has(|it| matches!(it, Fault(..) | Hang(_))) {
        return None;
    }
    story.events.retain(|(_, it)| !it.is_drain());
    Some(story)
}

fn without_rollouts(mut story: Story) -> Option<Story> {
    if story.policies.get("failurePolicy").is_none()
        || !story.has(|it| matches!(it, Fault(_, HangsOnceReady)))
        || !story.has(|it| matches!(it, Rollout(_)))
    {
        return None;
    }
    story.events.retain(|(_, it)| !matches!(it, Rollout(_)));
    Some(story)
}

fn with_good_image(mut story: Story) -> Option<Story> {
    let rollout = story.incidents().position(|it| *it == Rollout(BROKEN))?;
    story.events[rollout].1 = Rollout("v2");
    Some(story)
}
