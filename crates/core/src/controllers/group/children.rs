//! The objects that a group needs besides its leader: the Service, the PodGroups and the worker
//! StatefulSet, in that order.

mod name_conflicts;
mod obstacle;
mod placement;
mod pod_groups;
mod scheduling_gate;
mod service;
mod workers;

use self::obstacle::Obstacle;
pub(super) use self::workers::Workers;
use super::context::GroupContext;
use super::timers::Timers;
use crate::plan::Step;
use crate::plan::events::Event;

/// The pending changes to a group's Service, PodGroups, scheduling gate and worker StatefulSet.
pub(super) struct Children {
    /// The writes that must precede the workers, up to the first one that is blocked.
    pub prerequisites: Vec<Step>,
    /// A warning of the gang scheduling provider.
    pub gang_warning: Option<Event>,
    pub workers: Workers,
}

/// Checks the prerequisites of the workers, and then the workers.
pub(super) fn assess(group: &GroupContext<'_>, timers: &mut Timers) -> Children {
    let unprepared = |prerequisites, gang_warning, obstacle| Children {
        prerequisites,
        gang_warning,
        workers: Workers::Unprepared(obstacle),
    };
    if let Err(obstacle) = workers::check_not_a_worker(group) {
        return unprepared(Vec::new(), None, obstacle);
    }
    let mut prerequisites = match service::ensure(group, timers) {
        Ok(step) => Vec::from_iter(step),
        Err(obstacle) => return unprepared(Vec::new(), None, obstacle),
    };
    let gang = pod_groups::ensure(group);
    prerequisites.extend(gang.steps);
    if let Some(error) = gang.blocked {
        return unprepared(prerequisites, gang.event, Obstacle::Error(error.into()));
    }
    match scheduling_gate::remove(group, timers) {
        Ok(step) => prerequisites.extend(step),
        Err(obstacle) => return unprepared(prerequisites, gang.event, obstacle),
    }
    Children {
        prerequisites,
        gang_warning: gang.event,
        workers: workers::assess(group, timers).unwrap_or_else(Workers::Blocked),
    }
}
