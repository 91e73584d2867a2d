//! Detects workers that were lost while no manager was watching.
//!
//! Once all pods of a group exist, a [`WorkerRecord`] is stored on its leader.

use super::context::GroupContext;
use super::steps;
use crate::model::membership::worker_ordinal_of;
use crate::model::state::WorkerRecord;
use crate::model::{Phase, Pod};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Reason, Step};

/// Returns whether all recorded workers still exist.
pub(super) fn is_intact(group: &GroupContext<'_>, record: WorkerRecord<'_>) -> bool {
    record.matches(&workers(group, record.count))
}

/// Returns the patch that records the workers of a complete group that has no record yet.
pub(super) fn record(group: &GroupContext<'_>) -> Option<Step> {
    let leader = group.leader;
    if !group.recreates_on_failure() || WorkerRecord::read(&leader.meta).is_some() {
        return None;
    }
    let size = group.annotated_size(leader);
    let count = usize::try_from(size).ok()?.saturating_sub(1);
    let workers = workers(group, count);
    let is_live = |pod: &&Pod| group.has_worker(pod) && !pod.meta.is_terminating();
    if count == 0 || workers.len() != count || !workers.iter().all(is_live) {
        return None;
    }
    let started = group.members().all(|pod| pod.phase != Phase::Pending);
    if !started && group.waits_for_start() {
        return None;
    }
    let record = WorkerRecord::encode(&leader.meta, &workers, started);
    let body = MetadataPatch::annotations(record).body();
    Some(steps::patch_pod(leader, body, Reason::WorkersRecorded))
}

/// Returns the pods that hold the names of the first `count` workers.
///
/// Owners are ignored: a worker is not lost when it is orphaned, or when the StatefulSet watch
/// lags behind the pod watch.
fn workers<'a>(group: &GroupContext<'a>, count: usize) -> Vec<&'a Pod> {
    let is_worker = |pod: &&Pod| {
        worker_ordinal_of(group.leader, pod)
            .is_some_and(|ordinal| usize::try_from(ordinal).is_ok_and(|ordinal| ordinal <= count))
    };
    group
        .snapshot
        .pods_with_index
        .iter()
        .map(|pod| &**pod)
        .filter(is_worker)
        .collect()
}
