//! Detects workers that were lost while no manager was watching.
//!
//! Once all pods of a group exist, its leader is annotated with
//! `<revision>|sha256:<digest of the worker UIDs>:<count>`, plus `:started` if no pod was Pending.

use lws_api::names::{annotation, label};

use super::context::GroupContext;
use super::steps;
use crate::model::identity::sha256_hex;
use crate::model::membership::worker_ordinal_of;
use crate::model::{Phase, Pod};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Reason, Step};

/// The workers that a group had when it was first seen complete.
#[derive(Clone, Copy, Debug)]
pub(super) struct WorkerRecord<'a> {
    digest: &'a str,
    count: usize,
    /// No member was Pending.
    pub started: bool,
}

impl<'a> WorkerRecord<'a> {
    /// Reads the leader's record, unless it is malformed or belongs to another revision or pod.
    pub(super) fn parse(leader: &'a Pod) -> Option<Self> {
        let meta = &leader.meta;
        // A restore from backup keeps annotations and changes every UID. That is not a failure.
        if meta.annotation(annotation::WORKER_UIDS_LEADER) != meta.uid.as_str() {
            return None;
        }
        let value = meta.annotation(annotation::WORKER_UIDS);
        let value = value.strip_prefix(meta.label(label::REVISION))?;
        let (digest, rest) = value.strip_prefix("|sha256:")?.split_once(':')?;
        let started = rest.strip_suffix(":started");
        let count = started.unwrap_or(rest).parse().ok()?;
        let is_hex = digest
            .bytes()
            .all(|c| matches!(c, b'0'..=b'9' | b'a'..=b'f'));
        (is_hex && digest.len() == 64 && count > 0).then_some(Self {
            digest,
            count,
            started: started.is_some(),
        })
    }

    /// Returns whether all recorded workers still exist.
    pub(super) fn is_intact(&self, group: &GroupContext<'_>) -> bool {
        digest(&workers(group, self.count)) == self.digest
    }
}

/// Returns the patch that records the workers of a complete group that has no record yet.
pub(super) fn record(group: &GroupContext<'_>) -> Option<Step> {
    let leader = group.leader;
    if !group.recreates_on_failure() || WorkerRecord::parse(leader).is_some() {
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
    let revision = leader.meta.label(label::REVISION);
    let suffix = if started { ":started" } else { "" };
    let value = format!("{revision}|sha256:{}:{count}{suffix}", digest(&workers));
    let body = MetadataPatch::annotations([
        (annotation::WORKER_UIDS, value),
        (
            annotation::WORKER_UIDS_LEADER,
            leader.meta.uid.as_str().to_owned(),
        ),
    ])
    .body();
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
    let pods = group.snapshot.pods_with_index.iter().map(|pod| &**pod);
    pods.filter(is_worker).collect()
}

fn digest(workers: &[&Pod]) -> String {
    let mut uids: Vec<_> = workers.iter().map(|pod| pod.meta.uid.as_str()).collect();
    uids.sort_unstable();
    sha256_hex(&uids.join(","))
}
