//! Warns if a startup deadline or a `disruptionPolicy` is added while groups are not ready.
//!
//! Such a group may still serve: its leader can answer requests although a worker never passes its
//! readiness probe. A startup deadline would recreate that group. With a `disruptionPolicy`, the
//! group would get no traffic once its leader is recreated.

use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use serde_json::Value;

use crate::model::json::raw;

/// Returns the warnings for an update from `old` to `new`. `status` is the stored status of a
/// LeaderWorkerSet, or of one role of a DisaggregatedSet.
pub(in crate::admission) fn warnings(
    new: &LeaderWorkerSetSpec,
    old: &LeaderWorkerSetSpec,
    status: &Value,
) -> Vec<String> {
    let count = |pointer: &str| raw(status, pointer).as_u64().unwrap_or_default();
    let groups = count("/replicas");
    let unready = groups.saturating_sub(count("/readyReplicas"));
    let mut warnings = Vec::new();
    if unready == 0 {
        return warnings;
    }
    let mut warn = |effect: &str| {
        warnings.push(format!(
            "{unready} of {groups} groups are not ready; {effect}; check the readiness probes of \
             all pods"
        ));
    };
    if let Some(seconds) = startup_deadline(new)
        && startup_deadline(old).is_none_or(|previous| seconds < previous)
    {
        warn(
            "failurePolicy.startupDeadlineSeconds recreates such a group even if its leader \
             answers requests",
        );
    }
    if new.disruption_policy.is_some() && old.disruption_policy.is_none() && new.size() > 1 {
        warn(
            "with disruptionPolicy, a new leader gets traffic only while its whole group is ready",
        );
    }
    warnings
}

fn startup_deadline(spec: &LeaderWorkerSetSpec) -> Option<i32> {
    if !spec.leader_worker_template.recreates_groups() {
        return None;
    }
    spec.failure_policy.as_ref()?.startup_deadline_seconds
}
