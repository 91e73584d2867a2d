//! Computes the status of a DisaggregatedSetRoleScaler, which an autoscaler reads through `/scale`.

use lws_api::names::{ds_label, label};
use lws_api::rolescaler::DisaggregatedSetRoleScalerStatus;
use lws_model::{Kind, RoleScaler, Target, Timers};
use lws_plan::{Intent, OnError, Precondition, Reason, Step};
use lws_status::conditions::{ConditionDetail, put};
use lws_status::patch::replace_status;
use lws_status::unsupported;

use crate::replicas;
use crate::snapshot::DsSnapshot;
use crate::targets::ScalingUnit;

/// Returns the patch of the scaler's status, if that has changed.
pub(super) fn status_step(
    snapshot: &DsSnapshot,
    unit: &ScalingUnit,
    scaler: &RoleScaler,
    timers: &Timers,
) -> Option<Step> {
    let mut status = scaler_status(snapshot, unit, scaler, timers);
    let event = unsupported::report(
        &scaler.unsupported,
        scaler,
        scaler.meta.generation,
        &mut status.conditions,
        timers.now,
    );
    if status == scaler.status {
        return None;
    }
    // Check only the UID, not the `resourceVersion`, so that an autoscaler's concurrent write to
    // `/scale` cannot make this patch conflict.
    let precondition = Precondition::same_object(&scaler.meta);
    let target = Target::of(Kind::RoleScaler, &scaler.meta);
    let intent = Intent::patch_status(
        target,
        precondition,
        replace_status(&scaler.status, &status),
    );
    let step = Step::new(Reason::StatusDiffers, intent)
        .events_on_success(event)
        .on_error(OnError::Continue);
    Some(step)
}

/// Computes a scaler's status. `replicas` keeps its value while the groups cannot be read.
pub(super) fn scaler_status(
    snapshot: &DsSnapshot,
    unit: &ScalingUnit,
    scaler: &RoleScaler,
    timers: &Timers,
) -> DisaggregatedSetRoleScalerStatus {
    let replicas = replicas::existing(snapshot, &unit.role, unit.sub_role.as_deref(), timers);
    let mut conditions = scaler.status.conditions.clone();
    let detail = ConditionDetail::new("Bound", "Scaler bound to a live DisaggregatedSet role");
    let generation = scaler.meta.generation;
    put(
        &mut conditions,
        "Ready",
        "True",
        detail,
        generation,
        timers.now,
    );
    DisaggregatedSetRoleScalerStatus {
        replicas: replicas.unwrap_or(scaler.status.replicas),
        selector: selector(&snapshot.ds.key().name, unit),
        observed_generation: generation,
        conditions,
    }
}

/// Returns the label selector for the scaler's status. It selects only leader pods, so that an
/// autoscaler sees one pod per replica.
pub(super) fn selector(ds: &str, unit: &ScalingUnit) -> String {
    let mut selector = format!(
        "{}={ds},{}={},{}=0",
        ds_label::NAME,
        ds_label::ROLE,
        unit.role,
        label::WORKER_INDEX
    );
    if let Some(sub_role) = &unit.sub_role {
        selector.push_str(&format!(",{}={sub_role}", ds_label::SUBROLE));
    }
    selector
}
