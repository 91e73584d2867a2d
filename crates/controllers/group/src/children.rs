//! Creates the objects that a group needs besides its leader pod: the Service, the PodGroups and
//! the worker StatefulSet, in that order.

mod obstacle;
mod service;
mod workers;

use lws_model::Timers;
use lws_plan::events::Event;
use lws_plan::{Plan, Step};

use self::obstacle::Obstacle;
use self::service::ServiceWrite;
pub(super) use self::workers::Workers;
use super::context::GroupContext;

/// The pending changes to a group's Service, PodGroups and worker StatefulSet.
pub(super) struct GroupChildren<'a> {
    /// The writes to the Service and PodGroups that must precede the creation of the workers.
    preparations: Vec<Preparation<'a>>,
    /// A warning of the gang scheduling provider.
    gang_warning: Option<Event>,
    /// An optional write to a PodGroup. The creation of the workers does not wait for it.
    gang_update: Option<Box<Step>>,
    pub workers: Workers,
}

/// A change that must precede the creation of the workers.
enum Preparation<'a> {
    Service(ServiceWrite<'a>),
    /// The gang scheduling provider creates or updates a PodGroup.
    PodGroup(Box<Step>),
}

/// Decides which writes the group's Service, PodGroups and worker StatefulSet need. Stops at the
/// first object that cannot be created yet.
pub(super) fn assess<'a>(group: &GroupContext<'a>, timers: &Timers) -> GroupChildren<'a> {
    let mut preparations = Vec::new();
    let unprepared = |preparations, gang_warning, obstacle| GroupChildren {
        preparations,
        gang_warning,
        gang_update: None,
        workers: Workers::Unprepared(obstacle),
    };
    if let Err(obstacle) = workers::check_not_a_worker(group) {
        return unprepared(preparations, None, obstacle);
    }
    match service::assess(group, timers) {
        Ok(Some(write)) => preparations.push(Preparation::Service(write)),
        Ok(None) => {}
        Err(obstacle) => return unprepared(preparations, None, obstacle),
    }
    let gang = group
        .snapshot
        .gangs
        .provider()
        .plan_group(&group.gang_input());
    for step in gang.steps {
        preparations.push(Preparation::PodGroup(Box::new(step)));
    }
    if let Some(error) = gang.blocked {
        return unprepared(preparations, gang.event, Obstacle::Error(error.into()));
    }
    if group.leader.is_gated() {
        // Create no workers while the leader has its scheduling gate. The LeaderWorkerSet
        // controller removes the gate once the Service and PodGroups exist.
        // Test: `gated_leader_gets_only_its_service`.
        return unprepared(preparations, gang.event, Obstacle::Pending);
    }
    GroupChildren {
        preparations,
        gang_warning: gang.event,
        gang_update: gang.optional_step.map(Box::new),
        workers: workers::assess(group, timers).unwrap_or_else(Workers::Blocked),
    }
}

impl GroupChildren<'_> {
    /// Returns whether the worker StatefulSet is created in this reconcile.
    pub(super) fn creates_workers(&self) -> bool {
        matches!(self.workers, Workers::Create(_))
    }

    /// Returns whether this reconcile writes the Service, a required PodGroup or the workers.
    pub(super) fn has_changes(&self) -> bool {
        !self.preparations.is_empty() || self.creates_workers()
    }

    /// Adds the writes to `plan`, along with events and errors for objects that cannot be created.
    pub(super) fn emit(self, group: &GroupContext<'_>, plan: &mut Plan) {
        plan.events.extend(service::warning(group));
        plan.events.extend(self.gang_warning);
        for preparation in self.preparations {
            plan.steps.push(match preparation {
                Preparation::Service(write) => write.step(group),
                Preparation::PodGroup(step) => *step,
            });
        }
        match self.workers {
            Workers::Unprepared(obstacle) | Workers::Blocked(obstacle) => obstacle.report(plan),
            Workers::Create(domain) => plan.steps.push(workers::create(group, domain.as_ref())),
            Workers::Unchanged | Workers::InAnotherGang => {}
        }
        plan.steps.extend(self.gang_update.map(|step| *step));
    }
}
