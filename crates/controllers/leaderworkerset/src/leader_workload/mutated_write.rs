//! Detects a write of the leader workload that succeeded but did not take effect, because a
//! mutating webhook or policy stored another value.

use jiff::{SignedDuration, Timestamp};
use lws_model::Timers;
use serde_json::Value;

use super::MutatedField;
use crate::context::LwsContext;

/// Delay before repeating a write that a mutating webhook altered. Polling is needed, because no
/// watch reports that the webhook was fixed.
const RETRY_DELAY: SignedDuration = SignedDuration::from_secs(30);

const REPLICAS: &str = "/spec/replicas";
/// The update strategy of a StatefulSet.
pub(crate) const UPDATE_STRATEGY: &str = "/spec/updateStrategy/type";
/// The fields through which the controller scales and rolls out, the most important first.
const ROLLOUT_FIELDS: [&str; 9] = [
    "/spec/template/metadata/labels/leaderworkerset.sigs.k8s.io~1template-revision-hash",
    "/metadata/labels/leaderworkerset.sigs.k8s.io~1template-revision-hash",
    REPLICAS,
    UPDATE_STRATEGY,
    "/spec/updateStrategy/rollingUpdate/partition",
    "/spec/paused",
    "/spec/strategy/type",
    "/spec/strategy/rollingUpdate/maxUnavailable",
    "/spec/strategy/rollingUpdate/maxSurge",
];

/// The values that a write gives to the fields that control scaling and rollouts.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RolloutFields(Vec<(&'static str, Value)>);

impl RolloutFields {
    /// Reads the values from the desired leader workload.
    pub(crate) fn of(desired: &Value) -> Self {
        let values = ROLLOUT_FIELDS
            .into_iter()
            .filter_map(|field| Some((field, desired.pointer(field)?.clone())));
        Self(values.collect())
    }

    /// Returns the first written field that has a different value in `response`, the stored object.
    pub(crate) fn first_mutated_in(
        &self,
        response: &Value,
        now: Timestamp,
    ) -> Option<MutatedField> {
        let stored = |field| response.pointer(field).unwrap_or(&Value::Null);
        let (field, written) = self
            .0
            .iter()
            .find(|(field, written)| stored(field) != written)?;
        let path = field.trim_start_matches('/').replace('/', ".");
        Some(MutatedField {
            field,
            message: format!(
                "a mutating webhook or policy changed {} from {written} to {}",
                path.replace("~1", "/"),
                stored(field)
            ),
            at: now,
        })
    }
}

/// Returns the field that admission mutated in the last write, if there is one.
pub(crate) fn last<'a>(context: &LwsContext<'a>) -> Option<&'a MutatedField> {
    context.snapshot.applied.as_ref()?.mutated_field.as_ref()
}

/// Returns whether a write that admission altered must be repeated now.
pub(crate) fn is_retry_due(context: &LwsContext<'_>, timers: &Timers) -> bool {
    let Some(mutated) = last(context) else {
        return false;
    };
    // An admission policy may override the update strategy permanently, so retries would never end.
    // While the set is available, retry only if `replicas` was overridden.
    if context.lws.status.record.available && mutated.field != REPLICAS {
        return false;
    }
    // Admission may alter the retry too, so there is always another one.
    timers.requeue(RETRY_DELAY.unsigned_abs());
    timers.has_expired(mutated.at, RETRY_DELAY)
}
