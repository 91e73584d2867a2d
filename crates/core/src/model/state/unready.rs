//! The state behind the deadlines of `failurePolicy`.

use jiff::Timestamp;
use lws_api::names::annotation;

use super::{Annotation, UidBinding};
use crate::model::Meta;

const DELAYED: &str = "delayed";

/// The state of a group's running deadline, which the statuses of its pods do not show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnreadyRecord {
    /// The start of the deadline.
    pub since: Timestamp,
    /// Whether the deadline has passed, and the group waits for the recreation of others.
    pub is_delayed: bool,
}

impl UnreadyRecord {
    /// Reads the leader's record, unless it is malformed or belongs to another pod.
    pub fn read(leader: &Meta) -> Option<Self> {
        let mut items = leader.annotation(annotation::GROUP_UNREADY).split(',');
        if !UidBinding::new(&leader.uid).matches(items.next()?) {
            return None;
        }
        Some(Self {
            since: items.next()?.parse().ok()?,
            is_delayed: items.next() == Some(DELAYED),
        })
    }

    /// Encodes the record as `<leader UID>,<time in whole seconds>[,delayed]`.
    pub fn encode(self, leader: &Meta) -> Annotation {
        let binding = UidBinding::new(&leader.uid).encode();
        let mut text = format!("{binding},{:.0}", self.since);
        if self.is_delayed {
            text = format!("{text},{DELAYED}");
        }
        (annotation::GROUP_UNREADY, text)
    }
}
