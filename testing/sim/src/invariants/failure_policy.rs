//! The exceptions that `failurePolicy` makes to the invariants about recreations, and their pace.

use jiff::Timestamp;
use lws_api::names::{annotation as annotations, ds_label, label as labels};
use serde_json::Value;

use super::objects::lws_of;
use super::{Invariant, Violation};
use crate::actors::kubelet::{CONTAINERS_READY, is_condition_true};
use crate::actors::{annotation, label, number};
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
    let policy = policy(store, leader);
    let deadlines = [
        policy["startupDeadlineSeconds"].as_i64(),
        unready_deadline(policy),
    ];
    let Some(seconds) = deadlines.into_iter().flatten().min() else {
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

fn unready_deadline(policy: &Value) -> Option<i64> {
    match policy.as_object()?.get("unreadyDeadlineSeconds") {
        Some(seconds) => seconds.as_i64().filter(|seconds| *seconds > 0),
        None => Some(120),
    }
}

/// The time by which a write may follow the decision for it.
const WRITE_DELAY_SECONDS: i64 = 5;

/// Checks that at most a quarter of the groups of a set, or of a role over all slices, fail the
/// same deadline within one period.
pub fn check_pace(store: &Store, commit: &Commit) -> Result<(), Violation> {
    let mut deadlines = ["UnreadyDeadline", "StartupDeadline"].into_iter();
    let Some(deadline) = deadlines.find(|deadline| records(commit, deadline)) else {
        return Ok(());
    };
    let policy = policy(store, commit);
    let Some(period) = unready_deadline(policy).or(policy["startupDeadlineSeconds"].as_i64())
    else {
        return Ok(());
    };
    let has_role =
        |object: &Value| label(object, ds_label::ROLE) == label(&commit.object, ds_label::ROLE);
    let groups: i64 = store
        .list(Kind::LeaderWorkerSet)
        .filter(|(_, lws)| has_role(lws))
        .map(|(_, lws)| number(lws, "/spec/replicas"))
        .sum();
    let recent = store
        .log()
        .iter()
        .filter(|other| records(other, deadline) && has_role(&other.object))
        .filter(|other| commit.at.duration_since(other.at).as_secs() < period - WRITE_DELAY_SECONDS)
        .count();
    if recent as i64 > (groups + 3) / 4 {
        return Invariant::RestartBackoff.fail(format!(
            "{recent} of {groups} groups failed their {deadline} within {period} s"
        ));
    }
    Ok(())
}

/// Returns whether the recorded failure of a leader is its unready deadline.
pub fn failed_unready_deadline(leader: &Value) -> bool {
    annotation(leader, annotations::GROUP_FAILURE).contains("UnreadyDeadline")
}

fn records(commit: &Commit, deadline: &str) -> bool {
    let has_failed = |pod: &Value| annotation(pod, annotations::GROUP_FAILURE).contains(deadline);
    commit.key.kind == Kind::Pod
        && has_failed(&commit.object)
        && !commit.before.as_deref().is_some_and(has_failed)
}
