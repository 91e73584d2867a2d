//! The *start* of a group under `RecreateGroupAfterStart`: the moment at which all its pods exist
//! and none is Pending. Failures before it do not count, then or later.

use super::context::GroupContext;
use crate::model::state::WorkerRecord;
use crate::model::{Phase, Pod, Restart};

/// Returns whether the group waits for its start. `failed` counts as a member even if it is gone,
/// unless a pod of the same name has replaced it.
pub(super) fn is_starting(group: &GroupContext<'_>, failed: &Pod) -> bool {
    if !group.waits_for_start() || is_recorded(group) {
        return false;
    }
    let mut members: Vec<_> = group.members().collect();
    if members.iter().all(|pod| pod.key() != failed.key()) {
        members.push(failed);
    }
    u32::try_from(members.len()) != Ok(group.annotated_size(failed))
        || members.iter().any(|pod| pod.phase == Phase::Pending)
}

/// Returns whether `restart` is forgiven because it happened before the start.
///
/// A restart count never resets, so such a restart is stored in the pod's
/// [`IgnoredRestarts`](crate::model::state::IgnoredRestarts) before the start is recorded.
pub(super) fn precedes_start(group: &GroupContext<'_>, pod: &Pod, restart: &Restart) -> bool {
    if !group.waits_for_start() || !group.recreates_on_failure() {
        return false;
    }
    if restart.blocks_start || is_starting(group, pod) {
        return true;
    }
    // The group may have started while no manager was watching. The times come from the clocks of
    // different nodes, so they are not trusted beyond that case.
    if is_recorded(group) {
        return false;
    }
    let pending_until = group.members().filter_map(|pod| pod.pending_until).max();
    matches!((restart.finished, pending_until), (Some(failed), Some(until)) if failed < until)
}

/// Returns whether an earlier reconcile has recorded the start.
pub(super) fn is_recorded(group: &GroupContext<'_>) -> bool {
    WorkerRecord::read(&group.leader.meta).is_some_and(|record| record.started)
}
