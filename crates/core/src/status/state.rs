//! The one word that the `STATUS` column of `kubectl get` and the plugin show for a set.
//!
//! It is derived from the rest of the status, and no controller reads it back.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use strum::Display;

use super::conditions::{
    AVAILABLE, CRASH_LOOP, IMAGE_PULL_ERROR, MOVING, PAUSED, PODS_FAILING, REPLICA_FAILURE,
    STALLED, find_true, has_been_available,
};

/// The most urgent fact about a set. `docs/reference/events.md` explains each to users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
pub(crate) enum SetState {
    Stalled,
    CrashLoop,
    ImagePullError,
    ContainerError,
    /// No request can be answered, although the set has been available or cannot create its pods.
    NotServing,
    NodeLost,
    Unschedulable,
    ReplicaFailure,
    Moving,
    Paused,
    RollingOut,
    /// The set has yet to become available for the first time.
    Starting,
    /// The set serves, and waits for groups that were added or have stopped being ready.
    PartlyAvailable,
    ScaledToZero,
    Available,
}

/// The facts that the two kinds of set report differently.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SetFacts {
    /// The spec asks for no group.
    pub is_scaled_to_zero: bool,
    /// A request can be answered: by one ready group, or by one of each role of a revision.
    pub is_serving: bool,
    /// The set has been available only while it had no replicas.
    pub is_first_start: bool,
    /// A rollout has begun and has not ended.
    pub is_rolling_out: bool,
    /// A group that has no replacement yet has a pod on a lost node.
    pub is_node_lost: bool,
    /// The scheduler cannot place a pod.
    pub is_unschedulable: bool,
}

impl SetState {
    /// Returns the state of a set with these `conditions`.
    pub fn of(facts: SetFacts, conditions: &[Condition]) -> Self {
        let is = |kind| find_true(conditions, kind).is_some();
        let was_available = has_been_available(conditions) && !facts.is_first_start;
        let should_serve = !facts.is_scaled_to_zero && (was_available || is(REPLICA_FAILURE));
        // These two do not end by themselves, so they say more than the outage that they cause.
        if is(STALLED) {
            return Self::Stalled;
        }
        if let Some(failing) = find_true(conditions, PODS_FAILING)
            && !is(AVAILABLE)
        {
            return match failing.reason.as_str() {
                CRASH_LOOP => Self::CrashLoop,
                IMAGE_PULL_ERROR => Self::ImagePullError,
                _ => Self::ContainerError,
            };
        }
        if should_serve && !facts.is_serving {
            return Self::NotServing;
        }
        // A problem of a pod that the set no longer needs, or of a spare group, costs nothing.
        if !is(AVAILABLE) {
            if facts.is_node_lost {
                return Self::NodeLost;
            } else if facts.is_unschedulable {
                return Self::Unschedulable;
            } else if is(REPLICA_FAILURE) {
                return Self::ReplicaFailure;
            }
        }
        if is(MOVING) {
            Self::Moving
        } else if is(PAUSED) {
            Self::Paused
        } else if facts.is_scaled_to_zero {
            Self::ScaledToZero
        } else if is(AVAILABLE) {
            Self::Available
        } else if facts.is_rolling_out {
            Self::RollingOut
        } else if was_available {
            Self::PartlyAvailable
        } else {
            Self::Starting
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::parse_conditions;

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
            ("serving", "Available=True Moving=True", "Moving"),
            ("serving", "Available=True Stalled=True", "Stalled"),
            ("serving", "PodsFailing=True Stalled=True", "Stalled"),
            ("serving rolling", "PodsFailing=True", "ContainerError"),
            ("serving pending lost", "", "NodeLost"),
            ("serving pending rolling", "Paused=True", "Unschedulable"),
            ("serving", "ReplicaFailure=True", "ReplicaFailure"),
            // A set that has never served has no outage to report.
            ("pending", "Progressing=True", "Unschedulable"),
            ("first", "Available=False", "Starting"),
            ("pending", "Available=False", "NotServing"),
            ("rolling", "Available=False", "NotServing"),
            ("rolling", "Available=False Stalled=True", "Stalled"),
            ("", "Available=False PodsFailing=True", "ContainerError"),
            ("", "ReplicaFailure=True", "NotServing"),
            // The group on the lost node has been replaced.
            ("serving lost", "Available=True", "Available"),
            ("serving pending", "Available=True Moving=True", "Moving"),
        ] {
            let set = SetFacts {
                is_scaled_to_zero: facts.contains("zero"),
                is_serving: facts.contains("serving"),
                is_first_start: facts.contains("first"),
                is_rolling_out: facts.contains("rolling"),
                is_node_lost: facts.contains("lost"),
                is_unschedulable: facts.contains("pending"),
            };
            let state = SetState::of(set, &parse_conditions(conditions));
            assert_eq!(state.to_string(), expected, "{facts}, {conditions}");
        }
    }
}
