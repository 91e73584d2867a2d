//! The state behind `failurePolicy.unreadyDeadlineSeconds`.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use lws_api::names::annotation;
use serde_json::json;

use super::{Annotation, UidBinding};
use crate::model::Meta;

const DELAYED: &str = "delayed";
/// The age at which the entry of another role is dropped. That role may no longer exist.
const RETENTION: SignedDuration = SignedDuration::from_hours(24);

/// What the statuses of its pods do not tell about a group that was ready and no longer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnreadyRecord {
    /// The start of the unready deadline.
    pub since: Timestamp,
    /// Whether the deadline has passed, and the group waits for its turn to be recreated.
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

/// The latest recreation of a group for its unready deadline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadyRecreation {
    /// The time of the decision.
    pub time: Timestamp,
    /// The [`UidBinding`] to the group's leader.
    leader: String,
}

impl UnreadyRecreation {
    /// Reads the entry of a role from a set. `role` is empty for a LeaderWorkerSet.
    pub fn read(set: &Meta, role: &str) -> Option<Self> {
        Self::parse(entries(set).get(role)?)
    }

    /// Returns whether this is the recreation of the group of `leader`.
    pub fn is_of(&self, leader: &Meta) -> bool {
        UidBinding::new(&leader.uid).matches(&self.leader)
    }

    /// Encodes the entries of `set` with a new one for `role`, as a JSON map from each role to
    /// `<leader UID>,<time>`.
    pub fn encode(set: &Meta, role: &str, leader: &Meta, now: Timestamp) -> Annotation {
        let mut entries = entries(set);
        entries.retain(|_, entry| {
            Self::parse(entry).is_some_and(|entry| now.duration_since(entry.time) < RETENTION)
        });
        let binding = UidBinding::new(&leader.uid).encode();
        entries.insert(role.to_owned(), format!("{binding},{now}"));
        let text = json!(entries).to_string();
        (annotation::LAST_UNREADY_RECREATION, text)
    }

    fn parse(entry: &str) -> Option<Self> {
        let (leader, time) = entry.split_once(',')?;
        Some(Self {
            time: time.parse().ok()?,
            leader: leader.to_owned(),
        })
    }
}

fn entries(set: &Meta) -> BTreeMap<String, String> {
    serde_json::from_str(set.annotation(annotation::LAST_UNREADY_RECREATION)).unwrap_or_default()
}
