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
        let cause = (*self != Self::default())
            .then(|| ConditionDetail::new(UNSUPPORTED_FIELDS, self.message()));
        let known = conditions::find_true(conditions, UNSUPPORTED_FIELDS);
        let event = cause
            .as_ref()
            .filter(|cause| known.is_none_or(|known| known.message != cause.message))
            .map(|cause| cause.message.as_str())
            .map(|note| Event::warning(object, UNSUPPORTED_FIELDS, Action::Ignore, note));
        conditions::set_or_remove(conditions, UNSUPPORTED_FIELDS, cause, generation, now);
        event
    }
}
