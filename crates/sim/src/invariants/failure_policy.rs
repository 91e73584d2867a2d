//! The exceptions that `failurePolicy` makes to the invariants about recreations.

use jiff::Timestamp;
use lws_api::names::label as labels;
use serde_json::Value;

use super::objects::lws_of;
use crate::actors::kubelet::{CONTAINERS_READY, is_condition_true};
use crate::actors::label;
use crate::apiserver::{Commit, Kind, Store, str_at};

/// Returns the `failurePolicy` that applies to a written pod, or null.
pub fn policy<'a>(store: &'a Store, pod: &Commit) -> &'a Value {
    lws_of(store, pod).map_or(&Value::Null, |lws| &lws["spec"]["failurePolicy"])
}

/// Returns whether container restarts have this action. Scenarios use one rule for all of them.
pub fn has_action(store: &Store, pod: &Commit, action: &str) -> bool {
    policy(store, pod)["rules"][0]["action"] == action
}

/// Returns whether a pod of the leader's group is unready and older than a deadline.
pub fn is_overdue(store: &Store, leader: &Commit) -> bool {
    let fields = ["startupDeadlineSeconds", "unreadyDeadlineSeconds"];
    let deadlines = fields
        .iter()
        .filter_map(|field| policy(store, leader)[field].as_i64());
    let Some(seconds) = deadlines.min() else {
        return false;
    };
    store.list(Kind::Pod).any(|(_, pod)| {
        let created = str_at(pod, "/metadata/creationTimestamp")
            .and_then(|time| time.parse::<Timestamp>().ok());
        label(pod, labels::GROUP_INDEX) == label(&leader.object, labels::GROUP_INDEX)
            && !is_condition_true(pod, CONTAINERS_READY)
            && created.is_some_and(|time| leader.at.as_second() - time.as_second() >= seconds)
    })
}
