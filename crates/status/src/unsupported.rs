//! Reports unsupported fields in a condition and an event.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::model::unsupported::{UNSUPPORTED_FIELDS, Unsupported};
use crate::plan::events::{Action, Event, Reference};
use crate::status::conditions;
use crate::status::conditions::ConditionDetail;

impl Unsupported {
    /// Sets or removes the `UnsupportedFields` condition. Returns a warning event if the condition
    /// is new or has changed.
    pub(crate) fn report(
        &self,
        object: impl Into<Reference>,
        generation: i64,
        conditions: &mut Vec<Condition>,
        now: Timestamp,
    ) -> Option<Event> {
        if *self == Self::default() {
            conditions::set_or_remove(conditions, UNSUPPORTED_FIELDS, None, generation, now);
            return None;
        }
        let detail = ConditionDetail::new(UNSUPPORTED_FIELDS, self.message());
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
}
