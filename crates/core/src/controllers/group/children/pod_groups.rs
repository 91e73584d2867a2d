//! Asks the gang scheduling provider about one group.

use crate::controllers::group::context::GroupContext;
use crate::model::{PodGroupRef, StatefulSet};
use crate::scheduling::{GroupGangPlan, GroupInput};

fn input<'a>(group: &'a GroupContext<'_>) -> GroupInput<'a> {
    GroupInput {
        lws: group.lws,
        gangs: &group.snapshot.gangs,
        leader: group.leader,
        spec: &group.spec,
    }
}

/// Plans the group's PodGroups.
pub(super) fn ensure(group: &GroupContext<'_>) -> GroupGangPlan {
    group.snapshot.gangs.provider().plan_group(&input(group))
}

/// Returns the values from which the pod webhook derives the PodGroup name of the workers.
pub(super) fn worker_pod_group(group: &GroupContext<'_>) -> Option<PodGroupRef> {
    let provider = group.snapshot.gangs.provider();
    provider.worker_pod_group(&input(group))
}

/// Returns whether the workers of `sts` wait in another gang than their leader. Workers that were
/// scheduled all the same do not wait.
pub(super) fn waits_in_another_gang(group: &GroupContext<'_>, sts: &StatefulSet) -> bool {
    let snapshot = group.snapshot;
    let has_scheduled_worker = snapshot
        .workers
        .iter()
        .any(|pod| snapshot.has_worker_name(pod) && !pod.node.is_empty());
    snapshot.gangs.provider().is_split(&input(group), sts)
        && !sts.meta.is_terminating()
        && !has_scheduled_worker
}
