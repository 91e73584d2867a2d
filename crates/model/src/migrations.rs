//! Converts what earlier releases and upstream's controller stored into the current format.
//!
//! Objects are converted as they enter the cache, so that decisions see only the current format.
//! The next write of an object stores the result. Until then, each manager converts it again.
//!
//! | Stored by | Lacks or has |
//! |---|---|
//! | Upstream, and 1.0.0-lws.1 | No `status.record`, so the conditions tell the same facts |
//! | 1.0.0-lws.2 and earlier | `spec.maxConcurrentSliceUpdates` for `rolloutStrategy.maxConcurrentSlices` |
//! | 0.9.0 | Also other names for two status fields, two annotations and a condition |
//!
//! A missing annotation `replacements` needs no conversion, because every reconcile derives its
//! entries from the leaders.
// Test: the simulator's suite `upgrades`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use lws_api::disaggregatedset::{DisaggregatedSetSpec, DisaggregatedSetStatus};
use lws_api::leaderworkerset::LeaderWorkerSetStatus;
use lws_api::names::annotation;
use lws_api::record::{RolloutPhase, StatusRecord, WriteFailure};

/// The former name of each annotation of a leader StatefulSet or Deployment, and its current name.
const RENAMED_ANNOTATIONS: [(&str, &str); 2] = [
    (
        "leaderworkerset.sigs.k8s.io/spare-replicas",
        annotation::SURGE_EVICTION_REPLICAS,
    ),
    (
        "leaderworkerset.sigs.k8s.io/rollout-idle-limit",
        annotation::ROLLOUT_UNREADY_LIMIT,
    ),
];

/// Renames the annotations of an object. The next server-side apply removes the former names.
pub(super) fn metadata(meta: &mut ObjectMeta) {
    let Some(annotations) = &mut meta.annotations else {
        return;
    };
    for (former, current) in RENAMED_ANNOTATIONS {
        if let Some(value) = annotations.remove(former) {
            annotations.entry(current.to_owned()).or_insert(value);
        }
    }
}

/// Converts the status of a LeaderWorkerSet. The patch of a current field removes its former one.
pub(super) fn lws_status(mut status: LeaderWorkerSetStatus) -> LeaderWorkerSetStatus {
    let working_revisions = std::mem::take(&mut status.working_revisions);
    if status.ever_available_revisions.is_empty() {
        status.ever_available_revisions = working_revisions;
    }
    status.reclaims = status.reclaims.or(status.yields.take());
    rename_conditions(&mut status.conditions);
    if status.record.is_unknown() {
        status.record = lws_record(&status.conditions);
    }
    status
}

/// Converts the spec of a DisaggregatedSet. lws never writes a spec, so the former field stays in
/// the stored object until the user removes it.
pub fn ds_spec(mut spec: DisaggregatedSetSpec) -> DisaggregatedSetSpec {
    if let Some(limit) = spec.max_concurrent_slice_updates.take() {
        let strategy = spec.rollout_strategy.get_or_insert_default();
        strategy.max_concurrent_slices.get_or_insert(limit);
    }
    spec
}

/// Converts the status of a DisaggregatedSet.
pub(super) fn ds_status(mut status: DisaggregatedSetStatus) -> DisaggregatedSetStatus {
    rename_conditions(&mut status.conditions);
    if status.record.is_unknown() {
        status.record = common_record(&status.conditions);
    }
    status
}

fn rename_conditions(conditions: &mut Vec<Condition>) {
    if conditions.iter().any(|it| it.type_ == "SurgeEviction") {
        conditions.retain(|it| it.type_ != "Moving");
    }
    for condition in conditions {
        if condition.type_ == "Moving" {
            "SurgeEviction".clone_into(&mut condition.type_);
        }
        if condition.reason == "WaitingForMove" {
            "WaitingForSurgeEviction".clone_into(&mut condition.reason);
        }
    }
}

/// Derives the facts that both kinds of set record.
fn common_record(conditions: &[Condition]) -> StatusRecord {
    let reason = |kind| find_true(conditions, kind).map(|it| it.reason.as_str());
    let phase = match (reason("Stalled"), reason("Reconciling")) {
        (Some("ProgressDeadlineExceeded"), _) => RolloutPhase::DeadlineExceeded,
        (Some("TemplateRejected"), _) => RolloutPhase::Rejected,
        (Some(_), _) => RolloutPhase::Exhausted,
        (None, Some("WaitingForSurgeEviction")) => RolloutPhase::Waiting,
        (None, _) if reason("UpdateInProgress").is_some() => RolloutPhase::Updating,
        // The conditions of a DisaggregatedSet do not tell a rollout from scaling.
        (None, _) => RolloutPhase::Idle,
    };
    let mut known = conditions.iter().filter(|it| it.status != "Unknown");
    let availability = known.find(|it| it.type_ == "Available");
    StatusRecord {
        phase,
        available: reason("Available").is_some(),
        availability_time: availability.map(|it| it.last_transition_time.clone()),
        surge_eviction: conditions.iter().any(|it| it.type_ == "SurgeEviction"),
        ..StatusRecord::default()
    }
}

fn lws_record(conditions: &[Condition]) -> StatusRecord {
    let since = |it: &Condition| it.last_transition_time.clone();
    let failure = find_true(conditions, "ReplicaFailure");
    let missing_claim = failure.filter(|it| it.reason == "ClaimMissing");
    let over_quota = find_true(conditions, "QuotaExceeded").into_iter();
    StatusRecord {
        update_start_time: find_true(conditions, "UpdateInProgress").map(since),
        write_failure: failure.map(|it| match it.reason.as_str() {
            "FailedCreate" if it.message.contains("failed calling webhook") => {
                WriteFailure::WebhookUnreachable
            }
            "FailedCreate" => WriteFailure::CreateDenied,
            "ClaimMissing" => WriteFailure::ClaimMissing,
            _ => WriteFailure::Other,
        }),
        over_quota_time: over_quota.chain(missing_claim).map(since).min(),
        ..common_record(conditions)
    }
}

fn find_true<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    let mut conditions = conditions.iter();
    conditions.find(|it| it.type_ == kind && it.status == "True")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const TIME: &str = "2026-01-01T00:00:00Z";

    fn migrated(status: Value) -> Value {
        json!(lws_status(serde_json::from_value(status).unwrap()))
    }

    fn condition(kind: &str, reason: &str) -> Value {
        json!({"type": kind, "status": "True", "reason": reason, "message": "", "lastTransitionTime": TIME})
    }

    #[test]
    fn former_names_become_the_current_ones() {
        let status = migrated(json!({
            "workingRevisions": ["a"],
            "yields": {"releaseTime": TIME, "unsuccessfulRounds": 2},
            "conditions": [condition("Moving", "FinishingMove")],
        }));
        let expected = json!({
            "everAvailableRevisions": ["a"],
            "reclaims": {"roundEndTime": TIME, "unsuccessfulRounds": 2},
            "conditions": [condition("SurgeEviction", "FinishingMove")],
            "record": {"phase": "Idle", "available": false, "surgeEviction": true},
        });
        assert_eq!(status, expected);
    }

    #[test]
    fn record_is_derived_from_the_conditions_only_if_it_is_missing() {
        let conditions = [
            condition("UpdateInProgress", "GroupsUpdating"),
            condition("Stalled", "ProgressDeadlineExceeded"),
            condition("ReplicaFailure", "ClaimMissing"),
        ];
        let derived = json!({
            "phase": "DeadlineExceeded", "updateStartTime": TIME, "available": false,
            "writeFailure": "ClaimMissing", "overQuotaTime": TIME, "surgeEviction": false,
        });
        assert_eq!(
            migrated(json!({"conditions": conditions}))["record"],
            derived
        );

        let stored = json!({"phase": "Idle", "available": true, "surgeEviction": false});
        let status = migrated(json!({"conditions": conditions, "record": stored}));
        assert_eq!(status["record"], stored);
    }

    #[test]
    fn former_limit_on_slices_applies_unless_the_current_one_is_set() {
        for (strategy, expected) in [(json!(null), 1), (json!({"maxConcurrentSlices": 2}), 2)] {
            let stored = json!({"maxConcurrentSliceUpdates": 1, "rolloutStrategy": strategy});
            let spec = ds_spec(serde_json::from_value(stored).unwrap());
            assert_eq!(
                json!(spec),
                json!({"rolloutStrategy": {"maxConcurrentSlices": expected}})
            );
        }
    }
}
