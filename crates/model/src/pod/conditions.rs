//! The pod conditions that failure policies read.

use std::num::NonZeroU32;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PodCondition;
use lws_api::names::GROUP_READY;

/// The condition that Kubernetes sets before it removes a pod.
pub(crate) const DISRUPTION_TARGET: &str = "DisruptionTarget";
/// The condition that Kueue sets before it removes a pod.
pub(crate) const TERMINATION_TARGET: &str = "TerminationTarget";
/// The reason with which Kueue evicts a group that has not become ready in time. lws counts it as a
/// failed start, and all other reasons of Kueue as disruptions.
// Test: `only_a_timeout_of_kueue_is_no_disruption`.
pub const KUEUE_TIMEOUT: &str = "WorkloadEvictedDueToPodsReadyTimeout";

/// The reason of the `DisruptionTarget` condition that the Eviction API sets.
pub const EVICTED: &str = "EvictionByEvictionAPI";

/// Returns whether `reason` means a *voluntary* disruption: an eviction or preemption by Kubernetes
/// or Kueue, which the pod did not cause.
pub(crate) fn is_voluntary_disruption(reason: &str) -> bool {
    [
        EVICTED,
        "PreemptionByScheduler",
        "NotAdmitted",
        "NoMatchingWorkload",
    ]
    .contains(&reason)
        || (reason.starts_with("Workload") && reason != KUEUE_TIMEOUT)
}

/// The condition types that most pods have. They are stored without an allocation.
const COMMON: [&str; 6] = [
    "PodScheduled",
    "PodReadyToStartContainers",
    "Initialized",
    "ContainersReady",
    "Ready",
    GROUP_READY,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    True,
    False,
    Unknown,
}

impl Status {
    fn parse(text: &str) -> Self {
        match text {
            "True" => Self::True,
            "False" => Self::False,
            _ => Self::Unknown,
        }
    }
}

/// The status of every condition, and selected transition times in Unix seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodConditions {
    common: [Option<Status>; COMMON.len()],
    others: Box<[(Box<str>, Status)]>,
    scheduled: Option<NonZeroU32>,
    containers_unready: Option<NonZeroU32>,
    disrupted: Option<NonZeroU32>,
    is_disrupted: bool,
}

impl PodConditions {
    pub(crate) fn new(conditions: &[PodCondition]) -> Self {
        let find = |type_: &str| conditions.iter().find(|c| c.type_ == type_);
        let since = |type_: &str, is_true: bool| {
            let condition = find(type_).filter(|c| (c.status == "True") == is_true)?;
            let seconds = condition.last_transition_time.as_ref()?.0.as_second();
            NonZeroU32::new(seconds.try_into().ok()?)
        };
        let disruption = [DISRUPTION_TARGET, TERMINATION_TARGET]
            .into_iter()
            .find(|type_| {
                find(type_).is_some_and(|c| {
                    c.status == "True" && c.reason.as_deref() != Some(KUEUE_TIMEOUT)
                })
            });
        let others = conditions.iter().filter(|c| !COMMON.contains(&&*c.type_));
        Self {
            common: COMMON.map(|type_| find(type_).map(|c| Status::parse(&c.status))),
            others: others
                .map(|c| (c.type_.as_str().into(), Status::parse(&c.status)))
                .collect(),
            scheduled: since("PodScheduled", true),
            containers_unready: since("ContainersReady", false),
            disrupted: disruption.and_then(|type_| since(type_, true)),
            is_disrupted: disruption.is_some(),
        }
    }

    /// Returns whether the condition `type_` is present with this status.
    pub fn has(&self, type_: &str, status: &str) -> bool {
        let common = COMMON.into_iter().zip(self.common);
        let others = self
            .others
            .iter()
            .map(|(type_, status)| (&**type_, Some(*status)));
        common
            .chain(others)
            .any(|entry| entry == (type_, Some(Status::parse(status))))
    }

    /// Returns whether the pod is the target of an eviction, a preemption or a node shutdown.
    pub fn is_disrupted(&self) -> bool {
        self.is_disrupted
    }

    /// Returns the time at which the pod became the target of an eviction, a preemption or a node
    /// shutdown.
    pub fn disrupted_at(&self) -> Option<Timestamp> {
        timestamp(self.disrupted)
    }

    /// Returns the time at which the pod was bound to its node.
    pub fn scheduled_at(&self) -> Option<Timestamp> {
        timestamp(self.scheduled)
    }

    /// Returns the transition time of `ContainersReady`, if the condition is present and not True.
    pub fn containers_unready_since(&self) -> Option<Timestamp> {
        timestamp(self.containers_unready)
    }
}

fn timestamp(seconds: Option<NonZeroU32>) -> Option<Timestamp> {
    Timestamp::from_second(seconds?.get().into()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_stop_by_kueue_but_its_timeout_is_voluntary() {
        for reason in ["NotAdmitted", "NoMatchingWorkload", "WorkloadDeleted"] {
            assert!(is_voluntary_disruption(reason), "{reason}");
        }
        assert!(!is_voluntary_disruption(KUEUE_TIMEOUT));
    }
}
