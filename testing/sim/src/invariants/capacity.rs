//! The properties that must hold if the nodes lack the capacity for all groups.

use std::collections::BTreeMap;

use lws_api::names::{annotation as annotations, ds_label};
use lws_plan::Reason;
use serde_json::Value;

use super::objects::{group_of, group_size, is_by_manager, is_serving, lws_of};
use super::updated::IMAGE;
use super::{Invariant, Violation, WriteContext};
use crate::actors::kubelet::{BROKEN, MISTYPED};
use crate::actors::scheduler::{is_gated, is_live, node_name, nominated_node, pod_capacity};
use crate::actors::{annotation, is_leader, label, uid};
use crate::apiserver::{Commit, Kind, Store};

/// Checks that no ready group, and no group of a set without a deadline, is deleted for capacity.
///
/// No client can make a deletion depend on another object. So it is enough that the conditions held
/// on the API server at some point of the reconcile, but not that a stale cache showed them.
pub fn check_commit(
    store: &Store,
    commit: &Commit,
    context: &WriteContext,
) -> Result<(), Violation> {
    if context.reason != Some(Reason::GroupReclaimed) || context.planned_uid.is_none() {
        return Ok(());
    }
    let versions = |kind: Kind| {
        let later = store.since(context.store_version);
        let replaced = later
            .filter(move |commit| commit.key.kind == kind)
            .filter_map(|commit| commit.before.as_deref());
        store
            .list(kind)
            .map(|(_, object)| &**object)
            .chain(replaced)
    };
    let is_member = |pod: &Value| group_of(pod) == group_of(&commit.object);
    let is_unplaced = |pod: &Value| is_member(pod) && node_name(pod).is_none();
    // A scheduled group is reclaimed only if it cannot serve. In these scenarios, that means that
    // it has a bad image.
    let is_broken = |pod: &Value| {
        is_member(pod)
            && !is_serving(pod)
            && [Some(BROKEN), Some(MISTYPED)].contains(&pod.pointer(IMAGE).and_then(Value::as_str))
    };
    // A quota can leave a group without some of its pods.
    let pods = store.list(Kind::Pod).filter(|(_, pod)| is_member(pod));
    let lacks_pods = (pods.count() as i64) < group_size(&commit.object);
    if !lacks_pods && !versions(Kind::Pod).any(|pod| is_unplaced(pod) || is_broken(pod)) {
        return Invariant::JustifiedPodDeletion.fail(format!(
            "{} is reclaimed although its group is scheduled",
            commit.key
        ));
    }
    if let Some(lws) = lws_of(store, commit)
        && !versions(Kind::LeaderWorkerSet)
            .any(|it| uid(it) == uid(lws) && allows_reclaims(store, it))
    {
        return Invariant::JustifiedPodDeletion
            .fail(format!("{} is reclaimed without a deadline", commit.key));
    }
    Ok(())
}

/// Checks that the manager creates and nominates no pod. A nomination would reserve capacity
/// without the scheduler's checks.
pub fn check_no_capacity_is_taken(commit: &Commit) -> Result<(), Violation> {
    if commit.key.kind != Kind::Pod || !is_by_manager(commit) {
        return Ok(());
    }
    match &commit.before {
        None => Invariant::Ownership.fail(format!("the manager created {}", commit.key)),
        Some(before) if nominated_node(before) != nominated_node(&commit.object) => {
            Invariant::Ownership.fail(format!("the manager nominated {}", commit.key))
        }
        Some(_) => Ok(()),
    }
}

/// Returns whether a pod is past its gates and waiting for a node.
pub fn lacks_capacity(store: &Store) -> bool {
    let mut pods = store.list(Kind::Pod);
    pods.any(|(_, pod)| is_live(pod) && !is_gated(pod) && node_name(pod).is_none())
}

/// Checks that no replacement stays gated, and that as many groups serve as fit.
///
/// The second check applies only if all sets have a scheduling deadline, and their groups have one
/// size and can use any node of the same pool.
pub fn check_converged(store: &Store) -> Result<(), Violation> {
    let sets = || store.list(Kind::LeaderWorkerSet);
    if let Some((key, _)) = sets().find(|(_, lws)| lws["status"]["reclaims"]["groups"].is_array()) {
        return Invariant::Converges.fail(format!("{key} still gates replacements"));
    }
    let pods = store.list(Kind::Pod).map(|(_, pod)| &**pod);
    let leaders: Vec<&Value> = pods.filter(|pod| is_leader(pod)).collect();
    let Some(size) = leaders.first().map(|leader| group_size(leader)) else {
        return Ok(());
    };
    let is_interchangeable = |leader: &&Value| {
        group_size(leader) == size
            && pool(leader) == pool(leaders[0])
            && annotation(leader, annotations::EXCLUSIVE_TOPOLOGY).is_empty()
    };
    if !sets().all(|(_, lws)| has_deadline(&lws["spec"])) || !leaders.iter().all(is_interchangeable)
    {
        return Ok(());
    }
    let nodes = store
        .list(Kind::Node)
        .filter(|(_, node)| label(node, "pool") == pool(leaders[0]));
    let capacity: i64 = nodes.map(|(_, it)| pod_capacity(it)).sum();
    let fit = leaders
        .len()
        .min(usize::try_from(capacity / size).unwrap_or(0));
    let serving = serving_groups(store);
    if serving < fit {
        return Invariant::GroupsThatFitServe.fail(format!("{serving} groups serve, {fit} fit"));
    }
    Ok(())
}

/// Counts the groups all of whose pods serve.
pub fn serving_groups(store: &Store) -> usize {
    let mut missing = BTreeMap::new();
    for (_, pod) in store.list(Kind::Pod).filter(|(_, pod)| is_serving(pod)) {
        *missing.entry(group_of(pod)).or_insert(group_size(pod)) -= 1;
    }
    missing.values().filter(|pods| **pods == 0).count()
}

/// Returns the node pool that a pod selects, or an empty string.
fn pool(pod: &Value) -> &str {
    pod["spec"]["nodeSelector"]["pool"]
        .as_str()
        .unwrap_or_default()
}

fn has_deadline(spec: &Value) -> bool {
    let policy = &spec["capacityPolicy"];
    policy.is_object() && policy["schedulingDeadlineSeconds"] != 0
}

/// Returns whether a set has a scheduling deadline. Without a policy, it has one only during a
/// rollout with `maxUnavailable: 0`.
pub(super) fn allows_reclaims(store: &Store, lws: &Value) -> bool {
    let spec = &lws["spec"];
    let limits = &spec["rolloutStrategy"]["rollingUpdateConfiguration"];
    let is_other_revision = |other: &Value| {
        label(other, ds_label::NAME) == label(lws, ds_label::NAME)
            && label(other, ds_label::REVISION) != label(lws, ds_label::REVISION)
    };
    let mut sets = store.list(Kind::LeaderWorkerSet);
    let is_rolling = !lws["status"]["record"]["updateStartTime"].is_null()
        || sets.any(|(_, other)| is_other_revision(other));
    has_deadline(spec)
        || (spec["capacityPolicy"].is_null() && limits["maxUnavailable"] == 0 && is_rolling)
}
