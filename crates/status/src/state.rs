//! Computes `status.state`, the one word that `kubectl get` and the plugin show in the `STATUS`
//! column. While `Available` is not true, the same word is that condition's reason.
//!
//! The state is derived from the rest of the status, and no controller reads it back.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use lws_model::{Cause, ContainerFault};
use strum::{EnumString, IntoStaticStr};

use super::conditions::{
    AVAILABLE, ConditionDetail, NODE_LOST, PAUSED, PODS_FAILING, PODS_STUCK, RECONCILING,
    REPLACEMENT_BLOCKED, REPLICA_FAILURE, STALLED, SURGE_EVICTION, availability, find_true, put,
};
use super::message::{with_detail, with_effect};
use super::progress::DEADLINE_EXCEEDED;

/// A value of `status.state`, which names the most urgent fact about a set.
/// `docs/reference/events.md` explains each value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
pub enum SetState {
    /// The set cannot reach its spec without the user.
    Stalled,
    /// Groups crash at every start.
    CrashLoop,
    /// An image cannot be pulled.
    ImagePullError,
    /// A container cannot be created.
    ContainerError,
    /// A group has a pod on a lost node.
    NodeLost,
    /// Pods do not finish terminating.
    PodsStuck,
    /// Groups lack nodes.
    Unschedulable,
    /// A write fails, such as the creation of a pod.
    ReplicaFailure,
    /// The set was available before, but can now answer no request. A more specific cause is
    /// reported instead if one is known, unless the set is also stalled.
    NotServing,
    /// An eviction has a surge group.
    SurgeEviction,
    /// The rollout is paused.
    Paused,
    /// Old groups are being replaced.
    RollingOut,
    /// The set has yet to become available for the first time.
    Starting,
    /// The set serves, and waits for groups that were added or have stopped being ready.
    PartlyAvailable,
    /// The set has no groups, as its spec says.
    ScaledToZero,
    /// The set has all its groups, and they are ready.
    Available,
}

impl From<&Cause> for SetState {
    fn from(cause: &Cause) -> Self {
        match cause {
            Cause::Claim(_) | Cause::Unschedulable(_) => Self::Unschedulable,
            Cause::Container(_, ContainerFault::Image(_)) => Self::ImagePullError,
            Cause::Container(_, ContainerFault::Crash(_)) => Self::CrashLoop,
            Cause::Container(..) => Self::ContainerError,
            Cause::Gate(_) | Cause::NoSandbox | Cause::Initializing(_) | Cause::WorkersNotReady => {
                Self::Starting
            }
        }
    }
}

/// The inputs for `status.state` that LeaderWorkerSets and DisaggregatedSets each compute in their
/// own way.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetFacts<'a> {
    /// Whether the spec asks for 0 groups.
    pub is_scaled_to_zero: bool,
    /// Whether the set can answer requests. A LeaderWorkerSet needs a ready group, and a
    /// DisaggregatedSet needs a ready group for each role of one revision.
    pub is_serving: bool,
    /// Whether the set is starting its first groups. Its `Available` condition may have been true
    /// before, but only because it had 0 replicas.
    pub is_first_start: bool,
    /// Whether a rollout is in progress.
    pub is_rolling_out: bool,
    /// Whether to report the set's problems although it is `Available`. That is the case if it
    /// relies on a temporary (surge) group after an eviction, and either its pods are failing or
    /// another eviction is waiting.
    pub awaits_returning_group: bool,
    /// For a DisaggregatedSet: the state and message of one of its LeaderWorkerSets that waits for
    /// the replacement of an evicted group.
    pub cause_of_child: Option<(SetState, &'a str)>,
    /// Whether a group has a pod on a lost node, and has no replacement yet.
    pub is_node_lost: bool,
    /// The message that describes the unschedulable groups. `None` if there are none, or if the
    /// rollout will replace all of them anyway.
    pub unschedulable: Option<&'a str>,
}

impl SetFacts<'_> {
    /// Returns `status.state`. Call it after all other `conditions` are set.
    ///
    /// If `Available` is not true, this also writes the state and its cause into that condition's
    /// reason and message. Platforms such as KServe copy only `Available`.
    pub fn report(
        self,
        conditions: &mut Vec<Condition>,
        generation: i64,
        now: Timestamp,
    ) -> String {
        let state: &str = self.state(conditions).into();
        if find_true(conditions, AVAILABLE).is_none() {
            let detail = ConditionDetail::new(state, self.message(conditions));
            // Use `Unknown` until the set has been available. Upstream omits the condition until
            // then, and Kubernetes treats an absent condition as unknown.
            let status = availability(conditions).map_or("Unknown", |_| "False");
            put(conditions, AVAILABLE, status, detail, generation, now);
        }
        state.to_owned()
    }

    fn state(self, conditions: &[Condition]) -> SetState {
        let is = |kind| find_true(conditions, kind).is_some();
        let is_outage = self.is_outage(conditions);
        // Report `NotServing` in preference to `Stalled`. A set can keep serving for days with a
        // stalled rollout, so `Stalled` would hide the start of an outage.
        if is(STALLED) && is_outage {
            SetState::NotServing
        } else if is(STALLED) {
            SetState::Stalled
        } else if let Some((state, _)) = self.cause(conditions) {
            state
        } else if is_outage {
            SetState::NotServing
        } else if is(SURGE_EVICTION) {
            SetState::SurgeEviction
        } else if is(PAUSED) {
            SetState::Paused
        } else if self.is_scaled_to_zero {
            SetState::ScaledToZero
        } else if is(AVAILABLE) {
            SetState::Available
        } else if self.is_rolling_out {
            SetState::RollingOut
        } else if self.was_available(conditions) {
            SetState::PartlyAvailable
        } else {
            SetState::Starting
        }
    }

    /// Returns the most urgent reason for which groups are not ready, and its message.
    fn cause(self, conditions: &[Condition]) -> Option<(SetState, String)> {
        self.own_cause(conditions).or_else(|| {
            let (state, message) = self.cause_of_child?;
            Some((state, message.to_owned()))
        })
    }

    fn own_cause(self, conditions: &[Condition]) -> Option<(SetState, String)> {
        let find = |kind| find_true(conditions, kind);
        // If the set is available, report no cause. The problem then affects only a surge group, or
        // a pod that the set no longer needs.
        if find(AVAILABLE).is_some() && !self.awaits_returning_group {
            None
        } else if let Some(failing) = find(PODS_FAILING) {
            let state = failing.reason.parse().unwrap_or(SetState::ContainerError);
            Some((state, failing.message.clone()))
        } else if self.is_node_lost
            && let Some(lost) = find(NODE_LOST)
        {
            Some((SetState::NodeLost, lost.message.clone()))
        } else if let Some(stuck) = find(PODS_STUCK)
            && stuck.reason == REPLACEMENT_BLOCKED
        {
            Some((SetState::PodsStuck, stuck.message.clone()))
        } else if let Some(message) = self.unschedulable {
            Some((SetState::Unschedulable, message.to_owned()))
        } else {
            let failure = find(REPLICA_FAILURE)?;
            Some((SetState::ReplicaFailure, failure.message.clone()))
        }
    }

    fn message(self, conditions: &[Condition]) -> String {
        let cause = self.cause(conditions).map(|(_, message)| message);
        let message = match (find_true(conditions, STALLED), cause) {
            // Use a short text instead of the `Stalled` message. That message may already include
            // `cause`, which would then appear twice.
            (Some(stalled), Some(cause)) if stalled.reason == DEADLINE_EXCEEDED => {
                with_effect("The rollout has exceeded its progress deadline", &cause)
            }
            (Some(stalled), Some(cause)) => with_detail(&stalled.message, &cause),
            (Some(stalled), None) => stalled.message.clone(),
            (None, Some(cause)) => cause,
            (None, None) => find_true(conditions, RECONCILING)
                .map(|waiting| waiting.message.clone())
                .unwrap_or_default(),
        };
        if self.is_outage(conditions) {
            return with_effect("No group is serving", &message);
        }
        message
    }

    fn was_available(self, conditions: &[Condition]) -> bool {
        availability(conditions).is_some() && !self.is_first_start
    }

    fn is_outage(self, conditions: &[Condition]) -> bool {
        self.was_available(conditions) && !self.is_scaled_to_zero && !self.is_serving
    }
}

#[cfg(test)]
mod tests {
    use lws_fixtures::{NOW, describe_conditions, parse_conditions};

    use super::*;

    /// Returns the state and the resulting `Available` condition.
    fn report(facts: &str, conditions: &str) -> (String, String) {
        let set = SetFacts {
            is_scaled_to_zero: facts.contains("zero"),
            is_serving: facts.contains("serving"),
            is_first_start: facts.contains("first"),
            is_rolling_out: facts.contains("rolling"),
            awaits_returning_group: facts.contains("returning"),
            cause_of_child: None,
            is_node_lost: facts.contains("lost"),
            unschedulable: facts.contains("pending").then_some("no nodes"),
        };
        let mut conditions = parse_conditions(conditions);
        let state = set.report(&mut conditions, 1, NOW);
        conditions.retain(|condition| condition.type_ == AVAILABLE);
        (state, describe_conditions(&conditions).concat())
    }

    #[test]
    fn state_is_the_most_urgent_fact() {
        for (facts, conditions, expected) in [
            ("", "Progressing=True", "Starting"),
            ("serving", "Progressing=True", "Starting"),
            ("serving", "Available=True", "Available"),
            ("serving", "Available=False", "PartlyAvailable"),
            ("zero", "Available=True", "ScaledToZero"),
            ("zero", "Available=False", "ScaledToZero"),
            ("serving rolling", "Available=False", "RollingOut"),
            ("serving rolling", "Available=False Paused=True", "Paused"),
            ("serving", "Available=True Paused=True", "Paused"),
            (
                "serving",
                "Available=True SurgeEviction=True",
                "SurgeEviction",
            ),
            ("serving", "Available=True Stalled=True", "Stalled"),
            ("serving", "PodsFailing=True Stalled=True", "Stalled"),
            ("serving rolling", "PodsFailing=True", "ContainerError"),
            ("serving pending lost", "NodeLost=True", "NodeLost"),
            ("serving pending rolling", "Paused=True", "Unschedulable"),
            ("serving", "ReplicaFailure=True", "ReplicaFailure"),
            // A set that has never served has no outage to report.
            ("pending", "Progressing=True", "Unschedulable"),
            ("first", "Available=False", "Starting"),
            // The cause of an outage says more than the outage.
            ("pending", "Available=False", "Unschedulable"),
            ("lost", "Available=False NodeLost=True", "NodeLost"),
            ("rolling", "Available=False", "NotServing"),
            (
                "rolling pending",
                "Available=False Stalled=True",
                "NotServing",
            ),
            ("", "Available=Unknown Stalled=True", "Stalled"),
            ("", "Available=False PodsFailing=True", "ContainerError"),
            ("", "ReplicaFailure=True", "ReplicaFailure"),
            // The group on the lost node has been replaced.
            ("serving lost", "Available=True", "Available"),
            (
                "serving pending",
                "Available=True SurgeEviction=True",
                "SurgeEviction",
            ),
            ("serving", "Available=True PodsFailing=True", "Available"),
            (
                "serving returning",
                "Available=True SurgeEviction=True",
                "SurgeEviction",
            ),
            (
                "serving returning pending",
                "Available=True SurgeEviction=True",
                "Unschedulable",
            ),
            (
                "serving returning",
                "Available=True SurgeEviction=True PodsFailing=True",
                "ContainerError",
            ),
        ] {
            let (state, _) = report(facts, conditions);
            assert_eq!(state, expected, "{facts}, {conditions}");
        }
    }

    #[test]
    fn available_has_the_state_and_the_cause_unless_it_is_true() {
        for (facts, conditions, expected) in [
            ("", "Reconciling=True", "Unknown Starting: old Reconciling"),
            (
                "pending",
                "Available=Unknown",
                "Unknown Unschedulable: no nodes",
            ),
            (
                "serving pending",
                "Available=False",
                "False Unschedulable: no nodes",
            ),
            (
                "lost",
                "Available=False NodeLost=True",
                "False NodeLost: No group is serving. old NodeLost",
            ),
            (
                "pending",
                "Available=False Stalled=True",
                "False NotServing: No group is serving. old Stalled. no nodes",
            ),
            (
                "serving pending",
                "Available=True",
                "True OldAvailable: old Available",
            ),
        ] {
            assert_eq!(report(facts, conditions).1, format!("Available {expected}"));
        }
    }
}
