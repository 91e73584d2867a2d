//! The *state* of a set: the one word that the `STATUS` column of `kubectl get` and the plugin
//! show, and the reason of `Available` unless that is true.
//!
//! It is derived from the rest of the status, and no controller reads it back.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use strum::{EnumString, IntoStaticStr};

use super::conditions::{
    AVAILABLE, ConditionDetail, NODE_LOST, NOT_READY_IN_TIME, PAUSED, PODS_FAILING, PODS_STUCK,
    RECONCILING, REPLACEMENT_BLOCKED, REPLICA_FAILURE, STALLED, SURGE_EVICTION, availability,
    find_true, put,
};
use super::message::{with_detail, with_effect};
use super::progress::DEADLINE_EXCEEDED;
use crate::model::{Cause, ContainerFault};

/// The most urgent fact about a set. `docs/reference/events.md` explains each to users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr)]
pub(crate) enum SetState {
    Stalled,
    CrashLoop,
    ImagePullError,
    ContainerError,
    NodeLost,
    PodsStuck,
    Unschedulable,
    ReplicaFailure,
    /// The set has been available, and can answer no request. It is stalled, or no cause is known.
    NotServing,
    SurgeEviction,
    Paused,
    RollingOut,
    /// The set has yet to become available for the first time.
    Starting,
    /// The set serves, and waits for groups that were added or have stopped being ready.
    PartlyAvailable,
    ScaledToZero,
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

/// The facts that the two kinds of set report differently.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SetFacts<'a> {
    /// The spec asks for no group.
    pub is_scaled_to_zero: bool,
    /// A request can be answered: by one ready group, or by one of each role of a revision.
    pub is_serving: bool,
    /// The set has been available only while it had no replicas.
    pub is_first_start: bool,
    /// A rollout has begun and has not ended.
    pub is_rolling_out: bool,
    /// The set is available only because a spare serves in place of a group, and that group holds
    /// something up: it is failing, so the move cannot end, or another eviction waits for it.
    pub awaits_returning_group: bool,
    /// The state and the message of a DisaggregatedSet's child that awaits such a group.
    pub cause_of_child: Option<(SetState, &'a str)>,
    /// A group that has no replacement yet has a pod on a lost node.
    pub is_node_lost: bool,
    /// The message about groups that cannot be scheduled, unless the rollout replaces them all.
    pub unschedulable: Option<&'a str>,
}

impl SetFacts<'_> {
    /// Returns the state of a set whose other `conditions` are final. Unless `Available` is true,
    /// this also makes the state its reason and the cause its message, because platforms such as
    /// KServe copy no other condition.
    pub fn report(
        self,
        conditions: &mut Vec<Condition>,
        generation: i64,
        now: Timestamp,
    ) -> String {
        let state: &str = self.state(conditions).into();
        if find_true(conditions, AVAILABLE).is_none() {
            let detail = ConditionDetail::new(state, self.message(conditions));
            // Upstream has no such condition until the set has been available. By Kubernetes'
            // conventions, an absent condition is unknown.
            let status = availability(conditions).map_or("Unknown", |_| "False");
            put(conditions, AVAILABLE, status, detail, generation, now);
        }
        state.to_owned()
    }

    fn state(self, conditions: &[Condition]) -> SetState {
        let is = |kind| find_true(conditions, kind).is_some();
        let is_outage = self.is_outage(conditions);
        // A stalled set can serve for days, so the state must change when it stops.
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
        // A problem of a pod that the set no longer needs, or of a spare group, costs nothing.
        if find(AVAILABLE).is_some() && !self.awaits_returning_group {
            None
        } else if let Some(failing) = find(PODS_FAILING)
            && failing.reason != NOT_READY_IN_TIME
        {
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
            // The message of a missed deadline can quote the cause, which is not repeated.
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
    use super::*;
    use crate::testing::{NOW, describe_conditions, parse_conditions};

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
            unschedulable: facts.contains("pending").then_some("no room"),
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
                "Unknown Unschedulable: no room",
            ),
            (
                "serving pending",
                "Available=False",
                "False Unschedulable: no room",
            ),
            (
                "lost",
                "Available=False NodeLost=True",
                "False NodeLost: No group is serving. old NodeLost",
            ),
            (
                "pending",
                "Available=False Stalled=True",
                "False NotServing: No group is serving. old Stalled. no room",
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
