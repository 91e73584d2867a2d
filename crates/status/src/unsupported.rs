//! Reports unsupported fields in a condition and an event.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_model::unsupported::{UNSUPPORTED_FIELDS, Unsupported};
use lws_plan::events::{Action, Event, Reference};

use crate::conditions;
use crate::conditions::ConditionDetail;

/// Sets or removes the `UnsupportedFields` condition. Returns a warning event if the condition is
/// new or has changed.
pub fn report(
    unsupported: &Unsupported,
    object: impl Into<Reference>,
    generation: i64,
    conditions: &mut Vec<Condition>,
    now: Timestamp,
) -> Option<Event> {
    if *unsupported == Unsupported::default() {
        conditions::set_or_remove(conditions, UNSUPPORTED_FIELDS, None, generation, now);
        return None;
    }
    let detail = ConditionDetail::new(UNSUPPORTED_FIELDS, unsupported.message());
    if !conditions::announce(
        conditions,
        UNSUPPORTED_FIELDS,
        true,
        &detail,
        generation,
        now,
    ) {
        return None;
    }
    Some(Event::warning(
        object,
        UNSUPPORTED_FIELDS,
        Action::Ignore,
        detail.message,
    ))
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{NOW, default_lws};

    use super::*;

    #[test]
    fn unsupported_field_is_reported_once_and_its_condition_is_cleared() {
        let (object, mut conditions) = (default_lws(), Vec::new());
        let found = Unsupported::undecodable("spec.replicas: too large");
        for (found, expected) in [
            (&found, (true, 1)),
            (&found, (false, 1)),
            (&object.unsupported, (false, 0)),
        ] {
            let event = report(found, &object, 1, &mut conditions, NOW);
            assert_eq!((event.is_some(), conditions.len()), expected);
        }
    }
}
