//! A batch scheduler that treats a group as one job, as slurm-bridge does. Its finalizer keeps each
//! deleted pod until all pods of the group have exited.

use lws_api::names::label as names;
use serde_json::Value;

use super::garbage::remove_finalizer;
use super::scheduler::node_name;
use super::{Write, label};
use crate::apiserver::{Key, Kind, Store, finalizers};

/// The finalizer, which pods get from their template.
pub const JOB_FINALIZER: &str = "example.com/job";

/// Returns the write that finalizes an object, if it is a pod whose job has ended.
pub fn next(store: &Store, key: &Key, pod: &Value) -> Option<Write> {
    let has_exited = |pod: &Value| pod["metadata"]["deletionGracePeriodSeconds"] == 0;
    if !has_exited(pod) || !finalizers(pod).contains(&JOB_FINALIZER) {
        return None;
    }
    let is_in_job = |other: &Value| {
        let keys = [names::NAME, names::GROUP_INDEX];
        keys.iter().all(|key| label(other, key) == label(pod, key))
    };
    let is_running = store
        .list(Kind::Pod)
        .any(|(_, other)| is_in_job(other) && node_name(other).is_some() && !has_exited(other));
    if is_running {
        return None;
    }
    Some(Write::Patch(
        key.clone(),
        remove_finalizer(pod, JOB_FINALIZER),
    ))
}
