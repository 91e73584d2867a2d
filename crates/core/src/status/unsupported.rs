//! Reports unsupported fields in a condition and an event.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::model::unsupported::{UNSUPPORTED_FIELDS, Unsupported};
use crate::plan::events::{Action, Event, Reference};
use crate::status::conditions;
use crate::status::conditions::ConditionDetail;

impl Unsupported {
    /// Sets or removes the condition. Returns an event if its message is new.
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
        let event = match conditions::find_true(conditions, UNSUPPORTED_FIELDS) {
            Some(known) if known.message == detail.message => None,
            Some(_) | None => Some(Event::warning(
                object,
                UNSUPPORTED_FIELDS,
                Action::Ignore,
                detail.message.as_str(),
            )),
        };
        conditions::set_or_remove(
            conditions,
            UNSUPPORTED_FIELDS,
            Some(detail),
            generation,
            now,
        );
        event
    }
}
