//! Adds the gang scheduling provider's steps to the plan of a group.

use std::ops::ControlFlow;

use super::{Group, steps};
use crate::model::{PodGroupRef, StatefulSet};
use crate::plan::events::Action;
use crate::plan::{Plan, Reason};
use crate::scheduling::GroupInput;

fn input<'a>(group: &'a Group<'_>) -> GroupInput<'a> {
    GroupInput {
        lws: group.lws,
        gangs: &group.snapshot.gangs,
        leader: group.leader,
        spec: &group.spec,
    }
}

/// Plans the group's PodGroups, and returns `Break` if they are unusable.
pub(super) fn ensure(group: &Group<'_>, plan: &mut Plan) -> ControlFlow<()> {
    let planned = group.snapshot.gangs.provider().plan_group(&input(group));
    plan.steps.extend(planned.steps);
    plan.events.extend(planned.event);
    let Some(error) = planned.blocked else {
        return ControlFlow::Continue(());
    };
    plan.errors.push(error.into());
    ControlFlow::Break(())
}

/// Returns the values from which the pod webhook derives the PodGroup name of the workers.
pub(super) fn worker_pod_group(group: &Group<'_>) -> Option<PodGroupRef> {
    let provider = group.snapshot.gangs.provider();
    provider.worker_pod_group(&input(group))
}

/// Recreates a group whose workers join a different gang than their leader, because neither gang
/// can become complete. A group that already has a scheduled worker is kept.
pub(super) fn recreate_if_split(group: &Group<'_>, sts: &StatefulSet, plan: &mut Plan) {
    let (snapshot, leader) = (group.snapshot, group.leader);
    let mut workers = snapshot.workers.iter();
    if !snapshot.gangs.provider().is_split(&input(group), sts)
        || sts.meta.is_terminating()
        || workers.any(|pod| snapshot.has_worker_name(pod) && !pod.node.is_empty())
    {
        return;
    }
    let note = format!(
        "Worker statefulset {} was created by a previous LWS version and its workers do not join the PodGroups of leader pod {}, deleted the leader pod to recreate group {}",
        sts.key().name,
        leader.key().name,
        group.index()
    );
    let event = group.event("RecreateGroup", Action::Delete, note);
    plan.steps
        .push(steps::delete_pod(leader, Reason::GroupSplit).event_on_success(event));
}
