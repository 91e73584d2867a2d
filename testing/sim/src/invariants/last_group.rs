//! A rollout or a scale-down does not stop the last serving group of a role without need.
//!
//! The check reads only pods, nodes and the user's spec, and shares no definition with the
//! controllers.

use lws_api::names::{ds_label, label as labels};
use lws_plan::Reason;
use serde_json::Value;

use super::objects::{group_of, group_size, is_serving, lws_of, starts_deletion};
use super::{Invariant, Violation, WriteContext};
use crate::actors::kubelet::is_condition_true;
use crate::actors::{is_leader, label, node_name, number};
use crate::apiserver::{Commit, Key, Kind, Store, elements, is_terminating};

const MAX_UNAVAILABLE: &str = "/rolloutStrategy/rollingUpdateConfiguration/maxUnavailable";

/// Checks the deletion of the last serving leader of a role, over all slices. It must stay if
/// another group of the role is scheduled, or if a pending pod could use no node that serves.
pub fn check_commit(
    store: &Store,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    let leader = &*commit.object;
    let is_by_rollout = ["statefulset-controller", "replicaset-controller"].contains(&commit.by)
        || context.reason == Some(Reason::GroupBlocksRollout);
    if commit.key.kind != Kind::Pod
        || !starts_deletion(commit)
        || !is_by_rollout
        || !commit
            .before
            .as_deref()
            .is_some_and(|it| is_leader(it) && is_serving(it))
    {
        return Ok(());
    }
    let all = store.list(Kind::Pod).map(|(_, pod)| &**pod);
    let pods = Vec::from_iter(all.filter(|pod| set_of(pod) == set_of(leader)));
    let members = |leader: &Value| {
        Vec::from_iter(
            pods.iter()
                .copied()
                .filter(|pod| group_of(pod) == group_of(leader)),
        )
    };
    let is_complete = |leader: &Value, matches: fn(&Value) -> bool| {
        members(leader)
            .into_iter()
            .filter(|pod| matches(pod))
            .count() as i64
            == group_size(leader)
    };
    let others = Vec::from_iter(pods.iter().copied().filter(|pod| {
        is_leader(pod)
            && !is_terminating(pod)
            && label(pod, ds_label::ROLE) == label(leader, ds_label::ROLE)
    }));
    let did_serve = members(leader)
        .into_iter()
        .all(|pod| is_leader(pod) || is_serving(pod));
    if !did_serve || others.iter().any(|it| is_complete(it, is_serving)) || may_stop(store, commit)
    {
        return Ok(());
    }
    let serving_nodes = Vec::from_iter(
        pods.iter()
            .filter(|pod| is_condition_true(pod, "Ready"))
            .chain([&leader])
            .filter_map(|pod| node_name(pod)),
    );
    let fits_no_serving_node = |pod: &&Value| {
        node_name(pod).is_none() && !serving_nodes.iter().any(|node| selects(store, pod, node))
    };
    let cause = if others
        .iter()
        .any(|it| is_complete(it, |pod| node_name(pod).is_some()))
    {
        "another group is scheduled"
    } else if pods.iter().any(fits_no_serving_node) {
        "the waiting groups cannot use its nodes"
    } else if pods.iter().all(|pod| node_name(pod).is_some()) {
        "no group waits for nodes"
    } else {
        return Ok(());
    };
    Invariant::LastGroupKept.fail(format!("{} served last, and {cause}", commit.key))
}

fn set_of(pod: &Value) -> [&str; 2] {
    let name = match label(pod, ds_label::NAME) {
        "" => label(pod, labels::NAME),
        name => name,
    };
    [
        pod["metadata"]["namespace"].as_str().unwrap_or_default(),
        name,
    ]
}

fn selects(store: &Store, pod: &Value, node: &str) -> bool {
    let Some(node) = store.get(&Key::new(Kind::Node, "", node)) else {
        return false;
    };
    let mut selector = pod["spec"]["nodeSelector"]
        .as_object()
        .into_iter()
        .flatten();
    selector.all(|(key, value)| node["metadata"]["labels"][key] == *value)
}

/// Returns whether the user lets the update of a template stop all groups of every role.
fn may_stop(store: &Store, pod: &Commit) -> bool {
    let covers_all = |spec: &Value| number(spec, MAX_UNAVAILABLE) >= number(spec, "/replicas");
    if label(&pod.object, ds_label::ROLE).is_empty() {
        let Some(lws) = lws_of(store, pod) else {
            return true;
        };
        let (spec, image) = (&lws["spec"], super::updated::IMAGE);
        let is_current = spec["leaderWorkerTemplate"]["workerTemplate"].pointer(image)
            == pod.object.pointer(image);
        return number(spec, "/replicas") == 0 || (covers_all(spec) && !is_current);
    }
    store.list(Kind::DisaggregatedSet).any(|(_, ds)| {
        let spec = &ds["spec"];
        (number(spec, "/slices") <= 1
            || spec
                .pointer("/rolloutStrategy/maxConcurrentSlices")
                .is_some())
            && elements(&spec["roles"]).all(|role| covers_all(&role["spec"]))
    })
}
