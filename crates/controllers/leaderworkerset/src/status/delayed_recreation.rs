//! Reports the groups that exceeded a deadline of `failurePolicy`, and wait to be recreated one
//! after another.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_model::state::UnreadyRecord;
use lws_model::{FailureKind, Lws, Pod, state};
use lws_plan::events::{Action, Event};
use lws_status::conditions::{
    ConditionDetail, RECREATION_DELAYED, find_true, set_or_remove, waiting_for,
};

/// Sets or removes the `RecreationDelayed` condition. Returns an event if it is new.
pub(super) fn report(
    lws: &Lws,
    leaders: &[Arc<Pod>],
    conditions: &mut Vec<Condition>,
    now: Timestamp,
) -> Option<Event> {
    let delayed: Vec<&Arc<Pod>> = leaders
        .iter()
        .filter(|leader| !leader.meta.is_terminating())
        .filter(|leader| UnreadyRecord::read(&leader.meta).is_some_and(|it| it.is_delayed))
        .collect();
    let generation = lws.meta.generation;
    if delayed.is_empty() {
        set_or_remove(conditions, RECREATION_DELAYED, None, generation, now);
        return None;
    }
    let was_reported = find_true(conditions, RECREATION_DELAYED).is_some();
    let (field, kind) = if delayed.iter().any(|leader| state::was_ready(&leader.meta)) {
        ("unreadyDeadlineSeconds", FailureKind::UnreadyDeadline)
    } else {
        ("startupDeadlineSeconds", FailureKind::StartupDeadline)
    };
    let names: Vec<Arc<str>> = delayed.iter().map(|it| it.key().name.clone()).collect();
    let message = format!(
        "Several groups exceeded {field}, so they are recreated in sequence. Look for a shared \
         cause, such as a backend that they depend on{}",
        waiting_for(&names)
    );
    let detail = ConditionDetail::new(kind.reason(), message);
    let note = detail.message.clone();
    set_or_remove(
        conditions,
        RECREATION_DELAYED,
        Some(detail),
        generation,
        now,
    );
    if was_reported {
        return None;
    }
    Some(Event::warning(
        lws,
        RECREATION_DELAYED,
        Action::Update,
        note,
    ))
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{at, default_lws, leader};

    use super::*;

    #[test]
    fn condition_names_the_waiting_groups_and_is_announced_once() {
        let unready = |index: u32, is_delayed: bool| {
            let pod = leader("demo", index);
            let since = at(0);
            let (key, value) =
                UnreadyRecord { since, is_delayed }.encode(&pod.clone().build().meta);
            pod.annotation(key, value)
        };
        let leaders = [
            unready(0, true).terminating().shared(),
            unready(1, true).shared(),
            unready(2, false).shared(),
        ];
        let (lws, mut conditions) = (default_lws(), Vec::new());
        let event = report(&lws, &leaders, &mut conditions, at(1)).unwrap();
        assert!(
            event.note.ends_with("; not ready: demo-1"),
            "{}",
            event.note
        );
        assert!(report(&lws, &leaders, &mut conditions, at(2)).is_none());
        assert!(find_true(&conditions, RECREATION_DELAYED).is_some());
        assert!(report(&lws, &[], &mut conditions, at(3)).is_none());
        assert!(conditions.is_empty());
    }
}
