//! The `group-unready` annotation of a leader, which tracks the deadlines of `failurePolicy`.

use jiff::Timestamp;
use lws_api::names::annotation;

use super::{Annotation, UidBinding};
use crate::Meta;

const DELAYED: &str = "delayed";

/// Records since when a group has been unready, for the deadlines of `failurePolicy`. It is stored
/// in an annotation on the leader, because the pod statuses do not always show that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnreadyRecord {
    /// The time from which the deadline counts.
    pub since: Timestamp,
    /// Whether the deadline has passed, but the group must wait because other groups are recreated
    /// first.
    pub is_delayed: bool,
}

impl UnreadyRecord {
    /// Reads the leader's `group-unready` annotation. Returns `None` if it is missing, is malformed
    /// or has the UID of another pod.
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
