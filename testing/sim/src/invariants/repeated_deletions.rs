//! Checks that lws does not delete the replacements of a group again and again.
//!
//! The check counts deleted leaders, and does not ask which rule of lws wanted the deletion. It
//! therefore covers a reclaim, a deletion by a rollout, a scale-down of a child and a restored
//! template alike, although a Kubernetes controller sends the request in the last two cases.

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;
use lws_api::names::{annotation, label as labels};
use lws_model::state::replacements;
use lws_plan::Reason;
use serde_json::Value;

use super::objects::{is_by_manager, lws_of, starts_deletion};
use super::{Invariant, Violation, WriteContext};
use crate::actors::kubelet::{CONTAINERS_READY, is_condition_true};
use crate::actors::{controller, is_leader, label, restarts, uid};
use crate::apiserver::{Change, Commit, Kind, Store, is_terminating};

/// The number of deletions that need no backoff. The first deletion can let another group schedule
/// completely, which resets the backoff. lws then reclaims a group that cannot serve twice more
/// before it backs off.
const DELETIONS_WITHOUT_BACKOFF: usize = 3;
/// The default `schedulingDeadlineSeconds`, from which the backoff doubles.
const DEFAULT_DEADLINE_SECONDS: i64 = 300;
const MAX_BACKOFF_SECONDS: i64 = 3600;
/// The Kubernetes controllers that delete pods because lws has changed or deleted a workload.
const WORKLOAD_CONTROLLERS: [&str; 4] = [
    "statefulset-controller",
    "replicaset-controller",
    "child-controller",
    "garbage-collector",
];

/// The deletions since the last failure, eviction or change of a spec or node.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The times at which the predecessors of each leader were deleted, by the leader's UID.
    predecessors: BTreeMap<String, Vec<Timestamp>>,
    /// The same times for each deleted leader that has no replacement yet, including its own.
    unreplaced: BTreeMap<Position, VecDeque<Vec<Timestamp>>>,
}

/// The values that a leader shares with its replacement.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    namespace: String,
    set: String,
    revision: String,
    /// `None` with Hash identity, where the next new leader of the revision is the replacement.
    index: Option<String>,
}

impl Position {
    fn of(leader: &Value) -> Self {
        let is_hash = controller(leader).is_some_and(|owner| owner["kind"] == "ReplicaSet");
        Self {
            namespace: leader["metadata"]["namespace"].to_string(),
            set: label(leader, labels::NAME).to_owned(),
            revision: label(leader, labels::REVISION).to_owned(),
            index: (!is_hash).then(|| label(leader, labels::GROUP_INDEX).to_owned()),
        }
    }
}

impl History {
    /// Forgets all deletions, because an outside event can justify new ones.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Records a write. Fails if the write deletes a replacement before the backoff has passed.
    pub fn check_commit(
        &mut self,
        store: &Store,
        commit: &Commit,
        context: &WriteContext,
    ) -> Result<(), Violation> {
        if is_outside_event(commit, context) {
            self.reset();
            return Ok(());
        }
        let pod = &*commit.object;
        if commit.key.kind != Kind::Pod || !is_leader(pod) {
            return Ok(());
        }
        if commit.change == Change::Added {
            let unreplaced = self.unreplaced.get_mut(&Position::of(pod));
            if let Some(times) = unreplaced.and_then(VecDeque::pop_front) {
                self.predecessors.insert(uid(pod).to_owned(), times);
            }
        } else if starts_deletion(commit) {
            let mut times = self.predecessors.remove(uid(pod)).unwrap_or_default();
            if !is_pending_index(store, commit) && !completes_deletion(commit, &times) {
                times.push(commit.at);
                check_backoff(store, commit, &times)?;
            }
            let unreplaced = self.unreplaced.entry(Position::of(pod)).or_default();
            unreplaced.push_back(times);
        }
        Ok(())
    }
}

/// Returns whether a ReplicaSet that is scaled down deletes the gated leader that it has created
/// within the last second. If lws reclaims a group and restores the old template at the same time,
/// that is one deletion.
fn completes_deletion(commit: &Commit, times: &[Timestamp]) -> bool {
    commit.by == "replicaset-controller"
        && commit.object.pointer("/spec/schedulingGates/0").is_some()
        && times
            .last()
            .is_some_and(|last| commit.at.duration_since(*last).as_secs() == 0)
}

/// Returns whether the deleted leader is that of a returning index without any node. Its deletion
/// only puts its scheduling gate back.
fn is_pending_index(store: &Store, commit: &Commit) -> bool {
    let (key, leader) = (&commit.key, &commit.object);
    let is_returning = store.list(Kind::StatefulSet).any(|(other, sts)| {
        let text = sts["metadata"]["annotations"][annotation::REPLACEMENTS].as_str();
        let entries = replacements::parse(text.unwrap_or_default());
        other.namespace == key.namespace
            && entries
                .iter()
                .any(|it| it.is_returning() && *it.group == *key.name)
    });
    let members = store
        .list(Kind::Pod)
        .filter(|(_, pod)| label(pod, labels::GROUP_KEY) == label(leader, labels::GROUP_KEY));
    let mut pods = members.map(|(_, pod)| pod).chain([leader]);
    is_returning && pods.all(|pod| pod["spec"]["nodeName"].is_null())
}

/// Checks the `times` at which a group and its replacements were deleted. A deletion without a
/// backoff can come at any point. For example, a surge eviction ends, and lws removes a surge group
/// that it has reclaimed before.
fn check_backoff(store: &Store, commit: &Commit, times: &[Timestamp]) -> Result<(), Violation> {
    let policy = lws_of(store, commit).map(|lws| &lws["spec"]["capacityPolicy"]);
    let deadline = policy
        .and_then(|policy| policy["schedulingDeadlineSeconds"].as_i64())
        .filter(|seconds| *seconds > 0)
        .unwrap_or(DEFAULT_DEADLINE_SECONDS);
    let doubled = |seconds: i64| (2 * seconds).min(MAX_BACKOFF_SECONDS.max(deadline));
    let intervals = times.windows(2).map(|it| it[1].duration_since(it[0]));
    let intervals = Vec::from_iter(intervals.map(|it| it.as_secs()));
    let (mut backoff, mut without_backoff) = (doubled(deadline), 1);
    for interval in &intervals {
        // The backoff starts at a stored time, which has whole seconds.
        if *interval >= backoff - 1 {
            backoff = doubled(backoff);
        } else {
            without_backoff += 1;
        }
    }
    if without_backoff <= DELETIONS_WITHOUT_BACKOFF {
        return Ok(());
    }
    Invariant::NoRepeatedDeletion.fail(format!(
        "{} deleted {}, which is deletion {} of a group and its replacements without a new \
         failure, eviction or change of the spec. The intervals were {intervals:?} s, but the \
         backoff is {backoff} s",
        commit.by,
        commit.key,
        times.len(),
    ))
}

/// Returns whether a write shows a new failure, an eviction, or a change of a spec or a node.
fn is_outside_event(commit: &Commit, context: &WriteContext) -> bool {
    let before = commit.before.as_deref().unwrap_or(&Value::Null);
    let changes = |path: &str| {
        commit.change == Change::Deleted || before.pointer(path) != commit.object.pointer(path)
    };
    match commit.key.kind {
        Kind::Node => ["/spec", "/status/conditions", "/status/allocatable"]
            .into_iter()
            .any(changes),
        Kind::Pod if starts_deletion(commit) && is_by_manager(commit) => {
            context.reason.is_some_and(is_recovery)
        }
        Kind::Pod if starts_deletion(commit) => !WORKLOAD_CONTROLLERS.contains(&commit.by),
        Kind::Pod => has_just_failed(before, &commit.object),
        // The user or an autoscaler has edited, scaled or paused a set, or has changed a child.
        _ => ["user", "autoscaler", "chaos"].contains(&commit.by),
    }
}

/// Returns whether lws deletes a pod because its group has failed. A missed deadline shows in no
/// earlier write.
fn is_recovery(reason: Reason) -> bool {
    matches!(reason, Reason::GroupFailed | Reason::Removal("node_lost"))
}

/// A failed image pull is no new failure, because every replacement repeats it within moments.
fn has_just_failed(before: &Value, pod: &Value) -> bool {
    let is_failed = |pod: &Value| pod["status"]["phase"] == "Failed";
    let is_ready = |pod: &Value| is_condition_true(pod, CONTAINERS_READY);
    !is_terminating(pod)
        && (restarts(pod) > restarts(before)
            || (is_failed(pod) && !is_failed(before))
            || (is_ready(before) && !is_ready(pod)))
}
