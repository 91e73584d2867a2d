//! A rollout removes an old group whose leader is Ready only within its limits.
//!
//! A Service sends requests to such a leader, whatever lws concludes from the other pods. So this
//! check counts only the leaders, and shares no definition with the controllers.

use lws_api::names::{ds_label, label as labels};
use lws_plan::Reason;
use serde_json::Value;

use super::objects::{group_of, is_serving, lws_of, starts_deletion};
use super::updated::IMAGE;
use super::{Invariant, Violation, WriteContext};
use crate::actors::{is_leader, label, number};
use crate::apiserver::{Commit, Kind, Store, elements};

const MAX_UNAVAILABLE: &str = "/rolloutStrategy/rollingUpdateConfiguration/maxUnavailable";

/// Checks that the deletion of a Ready leader leaves `replicas - maxUnavailable` others.
pub fn check_commit(
    store: &Store,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    let was_ready_leader = |pod: &Value| is_leader(pod) && is_serving(pod);
    if commit.key.kind != Kind::Pod
        || !starts_deletion(commit)
        || !commit.before.as_deref().is_some_and(was_ready_leader)
    {
        return Ok(());
    }
    let is_by_rollout = ["statefulset-controller", "replicaset-controller"].contains(&commit.by)
        || context.reason == Some(Reason::GroupBlocksRollout);
    let Some(spec) = desired_spec(store, commit).filter(|_| is_by_rollout) else {
        return Ok(());
    };
    // The limits protect a new group only once all of its pods are ready.
    let template = &spec["leaderWorkerTemplate"]["leaderTemplate"];
    let is_starting = store
        .list(Kind::Pod)
        .any(|(_, pod)| group_of(pod) == group_of(&commit.object) && !is_serving(pod));
    if is_starting && template.pointer(IMAGE) == commit.object.pointer(IMAGE) {
        return Ok(());
    }
    let floor = number(spec, "/replicas") - number(spec, MAX_UNAVAILABLE);
    let peers = store.list(Kind::Pod).map(|(_, pod)| &**pod);
    let left = peers.filter(|pod| was_ready_leader(pod) && scope(pod) == scope(&commit.object));
    let left = left.count() as i64;
    if left < floor {
        let message = format!("{} leaves {left} of {floor} needed leaders", commit.key);
        return Invariant::ReadyLeadersKept.fail(message);
    }
    Ok(())
}

/// Returns the spec that the user has written for the role or the LeaderWorkerSet of a pod.
fn desired_spec<'a>(store: &'a Store, pod: &Commit) -> Option<&'a Value> {
    let role = label(&pod.object, ds_label::ROLE);
    if role.is_empty() {
        return Some(&lws_of(store, pod)?["spec"]);
    }
    let (_, ds) = store.list(Kind::DisaggregatedSet).next()?;
    Some(&elements(&ds["spec"]["roles"]).find(|it| it["name"] == role)?["spec"])
}

/// Returns what the leaders that share one limit have in common.
fn scope(pod: &Value) -> [&str; 2] {
    match label(pod, ds_label::ROLE) {
        "" => [label(pod, labels::NAME), ""],
        role => [role, label(pod, ds_label::SLICE)],
    }
}
