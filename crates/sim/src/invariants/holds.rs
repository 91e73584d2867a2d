//! The promises of `holdNodesSeconds` that hold in every run: whatever reserves a node goes away.

use jiff::Timestamp;
use lws_api::names::label as labels;
use serde_json::Value;

use super::objects::{controller_uid, has_replacement_gate};
use super::{Invariant, Violation};
use crate::actors::scheduler::nominated_node;
use crate::actors::{is_leader, label, number, uid};
use crate::apiserver::{Change, Commit, Kind, Store, is_terminating, str_at};

/// The time that an undisturbed manager may take to remove a placeholder whose time is up.
const REACTION_SECONDS: i64 = 3;

/// Returns whether a pod is a placeholder.
pub fn is_placeholder(pod: &Value) -> bool {
    !label(pod, labels::PLACEHOLDER_FOR).is_empty()
}

/// Checks a write to a placeholder. `is_punctual` says whether no fault can have delayed it.
pub fn check_commit(store: &Store, commit: &Commit, is_punctual: bool) -> Result<(), Violation> {
    let pod = &commit.object;
    let owner = controller_uid(commit.before.as_ref().unwrap_or(pod));
    let Some(owner) = owner else {
        return Ok(());
    };
    let versions = store
        .log()
        .iter()
        .filter(|other| uid(&other.object) == owner);
    let period = versions
        .map(|lws| number(&lws.object, "/spec/capacityPolicy/holdNodesSeconds"))
        .fold(0, i64::max);
    if period == 0 {
        return Invariant::PlaceholderLifetime
            .fail(format!("{} exists without a policy", commit.key));
    }
    let created: Timestamp = str_at(pod, "/metadata/creationTimestamp")
        .and_then(|time| time.parse().ok())
        .unwrap_or_default();
    let age = commit.at.duration_since(created).as_secs();
    if commit.change == Change::Deleted && is_punctual && age > period + REACTION_SECONDS {
        return Invariant::PlaceholderLifetime.fail(format!("{} lived for {age} s", commit.key));
    }
    Ok(())
}

/// Checks that no placeholder, hold, nomination or gated worker remains.
pub fn check_converged(store: &Store) -> Result<(), Violation> {
    for (key, pod) in store.list(Kind::Pod) {
        // An exhausted group keeps its terminating pods as they are.
        let is_gated_worker = !is_leader(pod) && !is_terminating(pod) && has_replacement_gate(pod);
        if is_placeholder(pod) || nominated_node(pod).is_some() || is_gated_worker {
            return Invariant::PlaceholderLifetime
                .fail(format!("{key} still has a part in a hold"));
        }
    }
    for (key, lws) in store.list(Kind::LeaderWorkerSet) {
        let holds = lws["status"]["nodeHolds"].as_object();
        if holds.is_some_and(|holds| !holds.is_empty()) {
            return Invariant::PlaceholderLifetime.fail(format!("{key} still holds nodes"));
        }
    }
    Ok(())
}
