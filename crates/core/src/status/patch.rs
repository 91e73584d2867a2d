//! Merge patches that replace a status.
//!
//! The API types omit zero and empty fields, which would leave their old values in place. These
//! patches set such fields to null instead.

use std::num::{NonZeroI32, NonZeroI64};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_api::capacity::ReclaimStatus;
use lws_api::disaggregatedset::{DisaggregatedSetStatus, RoleStatus};
use lws_api::dry_run::DryRunFailure;
use lws_api::failure::{FailingRevision, RecentFailure};
use lws_api::leaderworkerset::LeaderWorkerSetStatus;
use lws_api::progress::RolloutProgress;
use lws_api::record::StatusRecord;
use lws_api::rolescaler::DisaggregatedSetRoleScalerStatus;
use lws_api::rollout_strategy::CanaryStatus;
use serde::Serialize;
use serde_json::{Value, json};

use crate::model::state::failure_log::FailureLog;
use crate::plan::{Intent, Precondition};

/// Builds the status patch of a LeaderWorkerSet.
pub(crate) fn lws_status_patch(status: &LeaderWorkerSetStatus) -> Value {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct LwsStatusPatch<'a> {
        conditions: Option<&'a Vec<Condition>>,
        state: Option<&'a String>,
        rollout_progress: Option<Value>,
        dry_run_failure: Option<Value>,
        ready_replicas: Option<NonZeroI32>,
        available_replicas: Option<NonZeroI32>,
        updated_replicas: Option<NonZeroI32>,
        replicas: Option<NonZeroI32>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        recent_failures: &'a Vec<RecentFailure>,
        ever_available_revisions: Option<&'a Vec<String>>,
        serves_with_unready_workers: Option<bool>,
        failing_revisions: Option<&'a Vec<FailingRevision>>,
        unreplaced_groups: Option<&'a Vec<String>>,
        record: Value,
        /// Always null, which removes the former name of `everAvailableRevisions`.
        working_revisions: (),
        hpa_pod_selector: Option<&'a String>,
        observed_generation: Option<NonZeroI64>,
    }
    let LeaderWorkerSetStatus {
        conditions,
        state,
        rollout_progress,
        dry_run_failure,
        ready_replicas,
        available_replicas,
        updated_replicas,
        replicas,
        hpa_pod_selector,
        observed_generation,
        recent_failures,
        ever_available_revisions,
        serves_with_unready_workers,
        failing_revisions,
        unreplaced_groups,
        record,
        working_revisions: _,
        // Leave these fields out of the patch, because the capacity controller writes them.
        node_failures: _,
        avoided_nodes: _,
        reclaims: _,
        yields: _,
    } = status;
    status_patch(LwsStatusPatch {
        conditions: non_empty(conditions),
        state: non_empty(state),
        rollout_progress: rollout_progress.as_ref().map(progress_patch),
        dry_run_failure: dry_run_failure.as_ref().map(dry_run_failure_patch),
        ready_replicas: NonZeroI32::new(*ready_replicas),
        available_replicas: NonZeroI32::new(*available_replicas),
        updated_replicas: NonZeroI32::new(*updated_replicas),
        replicas: NonZeroI32::new(*replicas),
        recent_failures,
        ever_available_revisions: non_empty(ever_available_revisions),
        serves_with_unready_workers: serves_with_unready_workers.then_some(true),
        failing_revisions: non_empty(failing_revisions),
        unreplaced_groups: non_empty(unreplaced_groups),
        record: record_patch(record),
        working_revisions: (),
        hpa_pod_selector: non_empty(hpa_pod_selector),
        observed_generation: NonZeroI64::new(*observed_generation),
    })
}

/// Builds the status patch of a DisaggregatedSet.
pub(crate) fn ds_status_patch(status: &DisaggregatedSetStatus) -> Value {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct DsStatusPatch<'a> {
        observed_generation: Option<NonZeroI64>,
        state: Option<&'a String>,
        role_statuses: Option<&'a Vec<RoleStatus>>,
        desired_replicas: &'a i32,
        ready_replicas: &'a i32,
        updated_replicas: &'a i32,
        role_summary: &'a str,
        target_revision: &'a str,
        updated_slices: &'a i32,
        updating_slices: &'a i32,
        canary: &'a Option<CanaryStatus>,
        waiting_slices: Option<&'a Vec<i32>>,
        record: Value,
        conditions: Option<&'a Vec<Condition>>,
        rollout_progress: Option<Value>,
        dry_run_failure: Option<Value>,
    }
    let DisaggregatedSetStatus {
        observed_generation,
        state,
        role_statuses,
        desired_replicas,
        ready_replicas,
        updated_replicas,
        role_summary,
        target_revision,
        updated_slices,
        updating_slices,
        canary,
        waiting_slices,
        record,
        conditions,
        rollout_progress,
        dry_run_failure,
        // Leave these fields out of the patch, because the capacity controller writes them.
        node_failures: _,
        avoided_nodes: _,
    } = status;
    status_patch(DsStatusPatch {
        observed_generation: NonZeroI64::new(*observed_generation),
        state: non_empty(state),
        role_statuses: non_empty(role_statuses),
        desired_replicas,
        ready_replicas,
        updated_replicas,
        role_summary,
        target_revision,
        updated_slices,
        updating_slices,
        canary,
        waiting_slices: non_empty(waiting_slices),
        record: record_patch(record),
        conditions: non_empty(conditions),
        rollout_progress: rollout_progress.as_ref().map(progress_patch),
        dry_run_failure: dry_run_failure.as_ref().map(dry_run_failure_patch),
    })
}

/// Builds the status patch of a DisaggregatedSetRoleScaler.
pub(crate) fn scaler_status_patch(status: &DisaggregatedSetRoleScalerStatus) -> Value {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct ScalerStatusPatch<'a> {
        replicas: Option<NonZeroI32>,
        selector: &'a str,
        observed_generation: Option<NonZeroI64>,
        conditions: &'a [Condition],
    }
    let DisaggregatedSetRoleScalerStatus {
        replicas,
        selector,
        observed_generation,
        conditions,
    } = status;
    status_patch(ScalerStatusPatch {
        replicas: NonZeroI32::new(*replicas),
        selector,
        observed_generation: NonZeroI64::new(*observed_generation),
        conditions,
    })
}

fn record_patch(record: &StatusRecord) -> Value {
    if record.is_unknown() {
        return Value::Null;
    }
    json!({
        "phase": record.phase,
        "updateStartTime": record.update_start_time,
        "available": record.available,
        "availabilityTime": record.availability_time,
        "writeFailure": record.write_failure,
        "overQuotaTime": record.over_quota_time,
        "unscheduledTime": record.unscheduled_time,
        "surgeEviction": record.surge_eviction,
        "finishedRevisions": non_empty(&record.finished_revisions),
        "servedRevisions": non_empty(&record.served_revisions),
    })
}

fn progress_patch(progress: &RolloutProgress) -> Value {
    json!({
        "target": progress.target,
        "replicas": NonZeroI64::new(progress.replicas),
        "score": NonZeroI64::new(progress.score),
        "scaled": non_empty(&progress.scaled),
        "ready": NonZeroI64::new(progress.ready),
        "available": NonZeroI64::new(progress.available),
        "lastProgressTime": progress.last_progress_time,
    })
}

fn dry_run_failure_patch(failure: &DryRunFailure) -> Value {
    json!({
        "revision": failure.revision,
        "invalid": failure.invalid,
        "firstErrorTime": failure.first_error_time,
    })
}

/// Builds the patch that replaces or removes `status.reclaims`, and removes its former name.
pub(crate) fn reclaims_patch(reclaims: Option<&ReclaimStatus>) -> Value {
    let reclaims = reclaims.map(|reclaims| {
        json!({
            "groups": non_empty(&reclaims.groups),
            "unsuccessfulRounds": NonZeroI32::new(reclaims.unsuccessful_rounds),
            "roundEndTime": reclaims.round_end_time,
            "avoidedDomains": non_empty(&reclaims.avoided_domains),
        })
    });
    status_patch(json!({"reclaims": reclaims, "yields": null}))
}

/// Builds the write that merges `status` into the status of the set that stores `log`, the list of
/// node failures.
///
/// The group controller and the capacity controller both add failures. Each failure has its own map
/// key, so they cannot overwrite each other, and the write needs no resourceVersion.
pub(crate) fn patch_failure_log(log: &FailureLog, status: Value) -> Intent {
    let same_object = Precondition {
        uid: log.uid.clone(),
        resource_version: None,
    };
    Intent::patch_status(log.keeper.clone(), same_object, status_patch(status))
}

fn status_patch(status: impl Serialize) -> Value {
    json!({"status": status})
}

fn non_empty<T: Default + PartialEq>(value: &T) -> Option<&T> {
    if *value == T::default() {
        return None;
    }
    Some(value)
}
