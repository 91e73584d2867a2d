//! The annotation `replacements` of a leader StatefulSet or Deployment, which lists the groups that
//! need another group to serve in their place.
//!
//! The annotation is written together with the workload's replicas, so the two always agree.

use jiff::{SignedDuration, Timestamp};
use lws_api::names::annotation;
use serde::{Deserialize, Serialize};

use super::Annotation;
use crate::Meta;

/// The maximum number of entries, which keeps the annotation below the size limit of Kubernetes.
pub const MAX_ENTRIES: usize = 500;

/// A group that is leaving or is not available, and the group that serves in its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// The name of the group's leader.
    pub group: String,
    /// Why the group needs a replacement.
    pub cause: Cause,
    /// The name of the replacement's leader, if the group has a replacement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement: Option<String>,
    /// When the controller recorded `cause`. Older entries get nodes first.
    pub since: Timestamp,
    /// The state of the [extra group](Self::extra_group).
    pub state: State,
    /// The time of the last progress, from which `waitForReplacementSeconds` counts.
    pub progress_time: Timestamp,
    /// How far the extra group has ever got. Only getting further is progress, so a group that
    /// keeps crashing does not extend the wait.
    pub reached: Milestone,
    /// Whether the extra groups of all sets have together occupied enough nodes for this one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fits: bool,
    /// When the extra group last had to release its nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release_time: Option<Timestamp>,
    /// How many nodes were empty when a returning index did not fit. `None` unless the index waits
    /// for more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub empty_nodes: Option<u32>,
}

/// Why a group needs a replacement. All causes but `Eviction` need `groupIdentity: Ordinal`, where
/// the group returns under its index and the replacement is then removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// A client waits to evict the group.
    Eviction,
    /// The group was evicted or has failed, and is not available again yet.
    Recreation,
    /// The group cannot be recreated, because an old pod is stuck or on a lost node.
    StuckPod,
    /// A rollout has updated the group, but the cluster has no capacity for it.
    Rollout,
}

/// What the [extra group](Replacement::extra_group) of an entry is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// The set adds no group until its rollout has ended.
    WaitingForRollout,
    /// A more urgent group must get its nodes first, or is using the spare nodes.
    WaitingForTurn,
    /// The pods are being created, or the scheduler has yet to try them.
    Starting,
    /// The cluster lacks nodes.
    WaitingForNodes,
    /// A ResourceQuota rejects a pod.
    WaitingForQuota,
    /// The group is scheduled, but not available yet.
    Loading,
    /// The index has returned to a cordoned node, which it has to leave again.
    WaitingForDrain,
    /// The group is available.
    Available,
    /// There is no extra group, because the replacement does not serve in place of the index. The
    /// index starts like any group that a set lacks.
    Needed,
    /// There is no extra group, because the drained node was uncordoned.
    Canceled,
}

impl State {
    /// Returns what the group lacks, "nodes" or "quota", for use in a message.
    // Test: `refusal_says_that_the_surge_group_has_no_nodes`.
    pub fn lacks(self) -> Option<&'static str> {
        match self {
            Self::WaitingForNodes => Some("nodes"),
            Self::WaitingForQuota => Some("quota"),
            _ => None,
        }
    }
}

/// The steps of a group's start, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Milestone {
    /// The group was requested.
    Requested,
    /// The group got some of its nodes. That is no progress, but it can now be evicted.
    PartiallyScheduled,
    /// The group got its nodes.
    Scheduled,
    /// The group became available.
    Available,
}

impl Replacement {
    /// Creates an entry without a replacement.
    pub fn new(group: &str, cause: Cause, now: Timestamp) -> Self {
        Self {
            group: group.to_owned(),
            cause,
            replacement: None,
            since: now,
            state: State::Starting,
            progress_time: now,
            reached: Milestone::Requested,
            fits: false,
            release_time: None,
            empty_nodes: None,
        }
    }

    /// Returns the leader of the *extra group*: the one of the two groups that the set does not
    /// need in order to serve. That is the replacement until the eviction, and the returning index
    /// afterwards.
    pub fn extra_group(&self) -> Option<&str> {
        match (self.cause, self.state) {
            (Cause::Eviction, _) => self.replacement.as_deref(),
            (_, State::Needed) => None,
            (Cause::Recreation | Cause::StuckPod | Cause::Rollout, _) => Some(&self.group),
        }
    }

    /// Returns whether the extra group is an Ordinal group for which a surge group stands in.
    pub fn is_returning(&self) -> bool {
        self.cause != Cause::Eviction && self.state != State::Needed
    }

    /// Returns whether the groups of other sets can still delay the extra group, or take its nodes.
    /// A replacement keeps its nodes once it is scheduled, and a returning index once it serves.
    pub fn depends_on_others(&self) -> bool {
        match self.state {
            State::Available | State::Needed | State::Canceled => false,
            State::Loading => self.is_returning() || self.reached < Milestone::Scheduled,
            State::WaitingForRollout
            | State::WaitingForTurn
            | State::Starting
            | State::WaitingForNodes
            | State::WaitingForQuota
            | State::WaitingForDrain => true,
        }
    }

    /// Returns when a wait of `waitForReplacementSeconds` ends, unless there is progress.
    ///
    /// An entry waits for its turn for at most one such wait, and then gets a wait of its own.
    pub fn wait_end(&self, wait: SignedDuration) -> Timestamp {
        let wait = match self.state {
            State::WaitingForTurn => wait.saturating_mul(2),
            _ => wait,
        };
        let end = self.progress_time.checked_add(wait);
        end.unwrap_or(Timestamp::MAX)
    }
}

/// Returns the entries of a leader StatefulSet or Deployment, or none if the annotation is invalid.
pub fn read(workload: &Meta) -> Vec<Replacement> {
    let mut entries = parse(workload.annotation(annotation::REPLACEMENTS));
    // The admission webhook keeps other clients from editing the annotation, but they can create a
    // workload that has it. So no entry counts as older than its workload.
    // Test: `entry_is_never_older_than_its_workload`.
    for entry in &mut entries {
        entry.since = entry
            .since
            .max(workload.creation_timestamp.unwrap_or_default());
    }
    entries
}

/// Parses the value of the annotation. Returns no entries if it is empty or invalid.
pub fn parse(text: &str) -> Vec<Replacement> {
    let mut entries: Vec<Replacement> = serde_json::from_str(text).unwrap_or_default();
    entries.truncate(MAX_ENTRIES);
    entries
}

/// Encodes the annotation.
pub fn encode(entries: &[Replacement]) -> Annotation {
    let text = serde_json::to_string(entries).unwrap_or_default();
    (annotation::REPLACEMENTS, text)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::StatefulSet;
    use crate::testing::{at, decode};
    use crate::wire::WireStatefulSet;

    #[test]
    fn entry_is_never_older_than_its_workload() {
        let (key, value) = encode(&[Replacement::new("demo-0", Cause::Eviction, at(-900))]);
        let metadata = json!({"creationTimestamp": at(-10), "annotations": {key: value}});
        let sts = decode::<WireStatefulSet, StatefulSet>(json!({"metadata": metadata}));
        let entries = read(&sts.meta);
        assert_eq!(entries[0].since, at(-10));
    }

    #[test]
    fn longest_annotation_fits_into_an_object() {
        let name = "n".repeat(63);
        let time = "2027-01-01T00:00:00.123456789Z".parse().unwrap();
        let entry = Replacement {
            replacement: Some(name.clone()),
            state: State::WaitingForRollout,
            fits: true,
            release_time: Some(time),
            empty_nodes: Some(5000),
            ..Replacement::new(&name, Cause::Recreation, time)
        };
        let entries = vec![entry; MAX_ENTRIES];
        let (_, text) = encode(&entries);
        assert!(text.len() < 200 * 1024, "{}", text.len());
        assert_eq!(parse(&text), entries);
    }
}
