//! Merges a [`StatusSummary`] into the stored status of a LeaderWorkerSet.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use lws_api::leaderworkerset::LeaderWorkerSetStatus;
use lws_api::names::label;
use lws_api::record::{StatusRecord, WriteFailure};
use lws_model::{Lws, Timers};
use lws_plan::events::{Action, Event};
use lws_status::conditions::{ConditionDetail, UNSCHEDULABLE, announce, find, put};
use lws_status::progress::{DEADLINE_EXCEEDED, set_not_progressing};
use lws_status::record::{Observations, since, write_failure};

use super::invalid_template::INVALID_TEMPLATE;
use super::summary::{AVAILABLE, UPDATING};
use crate::status::summary::{
    DesiredCondition, NOT_AVAILABLE, NOT_UPDATING, PROGRESSING, StatusSummary,
};

/// The desired status and the events to emit once it is written.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StatusUpdate {
    pub status: LeaderWorkerSetStatus,
    /// Reason and message of the event about changed conditions.
    pub event: Option<(&'static str, String)>,
    /// Further events, such as warnings about a missed deadline or unschedulable groups.
    pub other_events: Vec<Event>,
}

/// Merges `summary` into the stored status. `observedGeneration` advances only if `is_observed`, so
/// that clients do not mistake a spec that failed to apply for one that is in effect.
pub(crate) fn build_status(
    lws: &Lws,
    summary: &StatusSummary,
    is_observed: bool,
    timers: &Timers,
) -> StatusUpdate {
    let generation = lws.meta.generation;
    let mut conditions = lws.status.conditions.clone();
    let mut changed = false;
    let mut other_events = Vec::new();
    for condition in &summary.conditions {
        if condition.kind == PROGRESSING.kind
            && let Some(detail) = summary.missed_deadline(lws, timers)
        {
            if set_not_progressing(&mut conditions, &detail, generation, timers.now) {
                other_events.push(Event::warning(
                    lws,
                    DEADLINE_EXCEEDED,
                    Action::Update,
                    detail.message,
                ));
            }
        } else if *condition == PROGRESSING
            && let Some(message) = &summary.unschedulable
        {
            other_events.extend(set_unschedulable(&mut conditions, lws, message, timers.now));
        } else if *condition == NOT_AVAILABLE {
            changed |= set_unavailable(&mut conditions, generation, timers.now);
        } else {
            changed |= set_condition(&mut conditions, *condition, generation, timers.now);
        }
    }
    clear_others(&mut conditions, &summary.conditions, timers.now);
    for condition in &mut conditions {
        condition.observed_generation = Some(generation);
    }
    let event = if changed { transition(summary) } else { None };
    let status = LeaderWorkerSetStatus {
        available_replicas: summary.available,
        avoided_nodes: lws.status.avoided_nodes.clone(),
        node_failures: lws.status.node_failures.clone(),
        ever_available_revisions: lws.status.ever_available_revisions.clone(),
        serves_with_unready_workers: lws.status.serves_with_unready_workers,
        failing_revisions: lws.status.failing_revisions.clone(),
        unreplaced_groups: lws.status.unreplaced_groups.clone(),
        recent_failures: lws.status.recent_failures.clone(),
        reclaims: lws.status.reclaims.clone(),
        record: record(lws, summary, timers.now),
        working_revisions: Vec::new(),
        yields: None,
        conditions,
        // The caller derives `state` once all conditions are set.
        state: String::new(),
        rollout_progress: summary.progress.clone(),
        dry_run_failure: summary.dry_run_failure.clone(),
        ready_replicas: summary.ready,
        updated_replicas: summary.updated,
        replicas: summary.replicas,
        hpa_pod_selector: selector(lws),
        observed_generation: if is_observed {
            generation
        } else {
            lws.status.observed_generation
        },
    };
    StatusUpdate {
        status,
        event,
        other_events,
    }
}

/// Returns the next `status.record`.
fn record(lws: &Lws, summary: &StatusSummary, now: Timestamp) -> StatusRecord {
    let stored = &lws.status.record;
    let is_updating = summary.conditions.contains(&UPDATING);
    let observed = Observations {
        stalled: summary.stalled.as_ref(),
        awaits_surge_eviction: summary.awaits_surge_eviction,
        is_updating,
        is_held: summary.is_at_partition || (summary.is_paused && is_updating),
        is_available: summary.conditions.contains(&AVAILABLE),
        has_surge_eviction: summary.surge_eviction.is_some(),
    };
    let write_failure = summary.failure.as_ref().map(write_failure);
    let lacks_quota = summary.exceeds_quota || write_failure == Some(WriteFailure::ClaimMissing);
    StatusRecord {
        write_failure,
        over_quota_time: since(lacks_quota, stored.over_quota_time.as_ref(), now),
        ..observed.record(stored, now)
    }
}

/// Returns the reason and message of the event about changed conditions. `Degraded` takes
/// precedence, because it needs the user's attention.
fn transition(summary: &StatusSummary) -> Option<(&'static str, String)> {
    let condition = if summary.is_degraded {
        summary.conditions.last()?
    } else {
        summary.conditions.first()?
    };
    let message = format!(
        "{}, with {} groups ready of total {} groups",
        condition.message, summary.ready, summary.desired
    );
    Some((condition.reason, message))
}

/// Sets a condition and returns whether it changed.
fn set_condition(
    conditions: &mut Vec<Condition>,
    desired: DesiredCondition,
    generation: i64,
    now: Timestamp,
) -> bool {
    let status = if desired.is_true { "True" } else { "False" };
    let detail = ConditionDetail::new(desired.reason, desired.message);
    put(conditions, desired.kind, status, detail, generation, now)
}

/// Sets `Available` to false, and returns whether its status changed. A changed reason or message
/// is ignored, because both are later overwritten from `status.state`.
fn set_unavailable(conditions: &mut Vec<Condition>, generation: i64, now: Timestamp) -> bool {
    let was_false = find(conditions, NOT_AVAILABLE.kind).is_some_and(|it| it.status == "False");
    set_condition(conditions, NOT_AVAILABLE, generation, now);
    !was_false
}

/// Reports unschedulable groups in `Progressing`. If the message changed, returns a warning for
/// the set and one for its DisaggregatedSet.
fn set_unschedulable(
    conditions: &mut Vec<Condition>,
    lws: &Lws,
    message: &str,
    now: Timestamp,
) -> Vec<Event> {
    let detail = ConditionDetail::new(UNSCHEDULABLE, message);
    if !announce(
        conditions,
        PROGRESSING.kind,
        true,
        &detail,
        lws.meta.generation,
        now,
    ) {
        return Vec::new();
    }
    Event::warnings_with_parent(lws, UNSCHEDULABLE, message)
}

/// Sets `Available`, `Progressing` and `UpdateInProgress` to false if they are stored but not in
/// `current`. Each keeps its reason, except that a reason about unschedulable groups, a missed
/// deadline or an invalid template is reset.
fn clear_others(conditions: &mut [Condition], current: &[DesiredCondition], now: Timestamp) {
    for condition in conditions {
        let message = match condition.type_.as_str() {
            kind if current.iter().any(|current| current.kind == kind) => continue,
            "Available" if condition.status != "Unknown" => NOT_AVAILABLE.message,
            "Progressing" => "No replicas are progressing",
            "UpdateInProgress" => NOT_UPDATING.message,
            _ => continue,
        };
        message.clone_into(&mut condition.message);
        if [UNSCHEDULABLE, DEADLINE_EXCEEDED, INVALID_TEMPLATE].contains(&condition.reason.as_str())
        {
            let usual = if condition.type_ == UPDATING.kind {
                UPDATING
            } else {
                PROGRESSING
            };
            usual.reason.clone_into(&mut condition.reason);
        }
        if condition.status != "False" {
            "False".clone_into(&mut condition.status);
            condition.last_transition_time = Time(now);
        }
    }
}

/// Returns `status.hpaPodSelector`, which selects the leaders. An existing value is kept, because
/// autoscalers rely on it.
fn selector(lws: &Lws) -> String {
    let stored = &lws.status.hpa_pod_selector;
    if stored.is_empty() {
        format!(
            "{}={},{}=0",
            label::NAME,
            lws.key().name,
            label::WORKER_INDEX
        )
    } else {
        stored.clone()
    }
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{NOW, default_lws, format_conditions, parse_conditions};

    use super::*;
    use crate::status::summary::{AVAILABLE, DEGRADED, NOT_DEGRADED, UPDATING};

    #[test]
    fn transition_time_changes_only_with_the_status() {
        let mut conditions = Vec::new();
        let created = "2026-01-01T00:00:00Z".parse().unwrap();
        set_condition(&mut conditions, AVAILABLE, 1, created);
        assert!(
            set_condition(&mut conditions, AVAILABLE, 2, NOW),
            "a new generation is a change"
        );
        assert_eq!(conditions[0].last_transition_time.0, created);
        assert_eq!(conditions[0].observed_generation, Some(2));
        let mut lws = default_lws();
        lws.status.conditions = conditions;
        lws.meta.generation = 3;
        let starting = StatusSummary {
            conditions: vec![PROGRESSING, NOT_DEGRADED],
            ..StatusSummary::default()
        };
        let conditions = build_status(&lws, &starting, true, &Timers::new(NOW))
            .status
            .conditions;
        assert_eq!(conditions[0].last_transition_time.0, NOW);
        assert_eq!(conditions[0].observed_generation, Some(3));
    }

    #[test]
    fn setting_a_condition_is_idempotent_and_clears_its_opposites() {
        for (before, new, after) in [
            ("", AVAILABLE, "Available=True"),
            (
                "Progressing=True",
                AVAILABLE,
                "Available=True Progressing=False",
            ),
            (
                "Available=True",
                UPDATING,
                "Available=False UpdateInProgress=True",
            ),
            (
                "Progressing=True",
                UPDATING,
                "Progressing=True UpdateInProgress=True",
            ),
            ("Available=False", AVAILABLE, "Available=True"),
            ("", NOT_DEGRADED, "Degraded=False"),
            ("Available=True", DEGRADED, "Available=True Degraded=True"),
        ] {
            let mut conditions = parse_conditions(before);
            assert!(set_condition(&mut conditions, new, 2, NOW), "{new:?}");
            let current = match new {
                UPDATING => vec![UPDATING, PROGRESSING],
                _ => vec![AVAILABLE, new],
            };
            clear_others(&mut conditions, &current, NOW);
            assert_eq!(format_conditions(&conditions), after);
            assert!(
                !set_condition(&mut conditions, new, 2, NOW),
                "setting {new:?} twice changes nothing"
            );
        }
    }
}
