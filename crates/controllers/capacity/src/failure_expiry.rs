//! Removes expired failures from `status.nodeFailures`, and lists the nodes that new pods avoid in
//! `status.avoidedNodes`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::capacity::{AvoidNodes, MAX_AFTER_FAILURES, MAX_NODE_FAILURES, NodeFailure};
use lws_api::names::label;
use lws_cache::Cache;
use lws_model::state::failure_log::FailureLog;
use lws_model::{Kind, Lws, Pod, Timers, clock};
use lws_plan::events::{Action, Event, Reference};
use lws_plan::{OnError, Reason, Step};
use lws_policies::faulty_nodes::{NodeRanking, explain_avoided_nodes, has_expired};
use lws_status::patch::patch_failure_log;
use serde_json::{Value, json};

/// The maximum number of node names in all entries of `status.nodeFailures` together.
const MAX_STORED_NAMES: usize = 1_000;

/// The `status.nodeFailures` of one set, with the facts that decide which failures still count.
#[derive(Clone, Debug, PartialEq)]
pub struct LogSnapshot {
    pub log: FailureLog,
    /// The successful starts on each node that has a failed start: the time from which each serving
    /// group on the node is available.
    pub good_starts: BTreeMap<String, Vec<Timestamp>>,
    /// The revisions that have had an available group.
    pub ever_available_revisions: BTreeSet<String>,
    /// The revisions of the existing leader pods, and of the template for new leaders.
    pub used_revisions: BTreeSet<String>,
}

impl LogSnapshot {
    pub(super) fn observe(log: FailureLog, cache: &Cache) -> Self {
        let sets: Vec<&Lws> = if log.keeper.kind == Kind::DisaggregatedSet {
            let children = cache.children_of(&log.keeper.key).map(|it| &**it);
            children
                .filter(|it| it.meta.is_controlled_by(&log.uid))
                .collect()
        } else {
            cache
                .lws(&log.keeper.key)
                .map(|it| &**it)
                .into_iter()
                .collect()
        };
        let failed_starts = log.failures.values().filter(|it| it.failed_start);
        let nodes = BTreeSet::from_iter(failed_starts.flat_map(NodeFailure::against));
        let good_starts = nodes.into_iter().map(|node| {
            let pods = cache.pods_on(node);
            let times = pods.filter_map(|pod| good_start(pod, &sets, cache));
            (node.clone(), times.collect())
        });
        let mut used_revisions = BTreeSet::new();
        for set in &sets {
            let leaders = cache.leaders_of(set.key()).map(|leader| &leader.meta);
            let users = leaders.chain(cache.leader_workload(set));
            used_revisions.extend(users.map(|it| it.label(label::REVISION)));
        }
        let ever_available = sets
            .iter()
            .flat_map(|set| &set.status.ever_available_revisions);
        Self {
            good_starts: good_starts.collect(),
            ever_available_revisions: ever_available.cloned().collect(),
            used_revisions: used_revisions.into_iter().map(str::to_owned).collect(),
            log,
        }
    }
}

/// Returns the time from which the group of `pod` is available. Returns `None` unless the group is
/// serving and belongs to one of `sets`.
fn good_start(pod: &Pod, sets: &[&Lws], cache: &Cache) -> Option<Timestamp> {
    let key = pod.meta.lws_key()?;
    let lws = sets.iter().find(|set| *set.key() == key)?;
    let leader = cache.leader_of(pod)?;
    let group = cache.group(leader);
    let available = group.available_at(lws.spec.min_ready_seconds);
    // Skip a terminating pod, because it may be a worker of the group's previous leader.
    if pod.meta.is_terminating() || !group.health().is_serving() {
        return None;
    }
    let ready = leader
        .ready_transition
        .max(leader.meta.creation_timestamp)?;
    Some(available?.max(ready))
}

/// Returns the status write that stores new node failures, removes expired ones, and updates
/// `status.avoidedNodes`. Returns `None` if the status is up to date.
pub(super) fn update(snapshot: &LogSnapshot, timers: &Timers) -> Option<Step> {
    let log = &snapshot.log;
    let next = FailureLog {
        failures: within_limits(remaining(snapshot, timers)),
        ..log.clone()
    };
    let mut changes = BTreeMap::new();
    for (uid, failure) in &log.failures {
        let next = next.failures.get(uid);
        if next != Some(failure) {
            changes.insert(uid, next.map_or(Value::Null, replacement));
        }
    }
    let ranking = NodeRanking::of(&next, None, timers).names();
    let avoided = Vec::from_iter(ranking.into_iter().map(str::to_owned));
    if changes.is_empty() && avoided == log.reported {
        return None;
    }
    let mut events = Vec::new();
    if avoided != log.reported {
        let notes = explain_avoided_nodes(&avoided, &next.failures).into_iter();
        let known = explain_avoided_nodes(&log.reported, &next.failures);
        events.extend(
            notes
                .filter(|it| !known.contains(it))
                .map(|it| event(log, &it)),
        );
    }
    let avoided = Some(avoided).filter(|it| !it.is_empty());
    let status = json!({"nodeFailures": changes, "avoidedNodes": avoided});
    let step = Step::new(Reason::NodeFailuresDiffer, patch_failure_log(log, &status));
    Some(step.events_on_success(events).on_error(OnError::Continue))
}

/// Returns the node failures that have not expired. A failed start no longer lists the nodes on
/// which a group has since become available.
fn remaining<'a>(snapshot: &'a LogSnapshot, timers: &Timers) -> Vec<(&'a String, NodeFailure)> {
    let log = &snapshot.log;
    let Some(period) = log.policies.iter().map(AvoidNodes::period).max() else {
        return Vec::new();
    };
    let mut remaining = Vec::new();
    for (uid, stored) in &log.failures {
        let mut failure = stored.clone();
        let time = failure.time.get_or_insert(Time(timers.now)).0;
        if snapshot
            .ever_available_revisions
            .contains(&failure.revision)
        {
            failure.revision.clear();
        }
        // Forget a failed start on a node once a group becomes available there. Otherwise, a short
        // outage of the model store would make pods avoid every node. A group that was available
        // before the failure does not count, because it uses other GPUs of the node.
        // Test: `later_good_start_clears_the_failed_starts_of_its_nodes`.
        let is_cleared = |node: &String| {
            let mut starts = snapshot.good_starts.get(node).into_iter().flatten();
            stored.failed_start && starts.any(|start| time <= *start && timers.has_passed(*start))
        };
        failure.nodes.retain(|node| !is_cleared(node));
        if is_cleared(&failure.node) {
            failure.node.clear();
        }
        let affects_new_pods =
            failure.revision.is_empty() || snapshot.used_revisions.contains(&failure.revision);
        let is_recent =
            !clock::is_implausible(time, timers.now) && !has_expired(&failure, period, timers);
        if affects_new_pods && is_recent && !failure.against().is_empty() {
            remaining.push((uid, failure));
        }
    }
    remaining
}

/// Returns the newest failures that fit into the status. Each node has its own limit, so one node's
/// failures cannot displace all others. The failures of a revision that has never been available
/// are dropped first, because a bad image fails everywhere.
// Test: `oldest_failures_beyond_the_limits_are_removed`.
fn within_limits(mut failures: Vec<(&String, NodeFailure)>) -> BTreeMap<String, NodeFailure> {
    failures.sort_by_key(|(_, it)| Reverse((it.revision.is_empty(), it.time.clone())));
    let (mut kept, mut names) = (BTreeMap::new(), 0);
    let mut counts: BTreeMap<&str, i32> = BTreeMap::new();
    for (uid, failure) in &failures {
        let nodes = failure.against();
        let is_below_limit = |node: &String| counts.get(&**node) < Some(&MAX_AFTER_FAILURES);
        if nodes.iter().any(is_below_limit)
            && kept.len() < MAX_NODE_FAILURES
            && names + nodes.len() <= MAX_STORED_NAMES
        {
            for node in nodes {
                *counts.entry(node).or_default() += 1;
            }
            names += nodes.len();
            kept.insert((*uid).clone(), failure.clone());
        }
    }
    kept
}

/// Returns the merge patch that replaces a stored entry with `failure`.
fn replacement(failure: &NodeFailure) -> Value {
    let mut patch = json!({"node": null, "revision": null});
    if let (Value::Object(patch), Value::Object(fields)) = (&mut patch, json!(failure)) {
        patch.extend(fields);
    }
    patch
}

fn event(log: &FailureLog, explanation: &str) -> Event {
    let keeper = Reference {
        target: log.keeper.clone(),
        uid: log.uid.clone(),
    };
    let note = explanation.replacen("new", "New", 1);
    Event::warning(keeper, "NodeAvoided", Action::Update, note)
}

#[cfg(test)]
mod tests;
