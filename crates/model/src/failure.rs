//! The ways in which a pod can fail, and what each means for its group, its revision and its nodes.
//!
//! Recreating a group deletes its pods and their logs, so the event and the log entry built from a
//! [`PodFailureCause`] may be the only record of the failure.

use std::fmt;
use std::sync::Arc;

use lws_api::failure::RecentFailure;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;

use super::pod::conditions::is_voluntary_disruption;
use super::pod::restart::Restart;

/// A pod failure, taken from the last observed state of the pod. The `group-failure` annotation
/// stores its serialized form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodFailureCause {
    /// The name of the failed pod, in the namespace of its group.
    pub pod: Arc<str>,
    /// The node that the pod was bound to, or empty.
    pub node: Box<str>,
    /// The type of failure.
    #[serde(rename = "event")]
    pub kind: FailureKind,
    /// The container that restarted, if any.
    pub container: Option<Restart>,
    /// The kubelet's explanation, if the pod's phase is `Failed`.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub message: Box<str>,
}

/// The ways in which a pod can fail. Never rename a variant, because the annotation `group-failure`
/// stores its name.
///
/// To add one, describe it in `Self::rule`, and detect it in `controllers/group/detect.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, strum::EnumIter)]
pub enum FailureKind {
    /// A container restarted.
    Restarted,
    /// The pod did not become ready within `startupDeadlineSeconds`.
    StartupDeadline,
    /// The pod stayed unready for longer than `unreadyDeadlineSeconds`.
    UnreadyDeadline,
    /// The pod was disrupted, with the reason from its status, such as `Evicted`.
    Disrupted(Box<str>),
    /// The pod was deleted.
    Deleted,
    /// The pod is in a terminal phase and its status has no reason.
    Terminated,
    /// The pod failed earlier, and the group is recreated once its `restartBackoff` has ended.
    BackoffEnded,
    /// The pod is a leader, and one of its workers was deleted while the controller was not
    /// running.
    WorkerLost,
}

/// How one [`FailureKind`] is reported and handled.
pub struct FailureRule<'a> {
    /// The reason in the log and in `status.recentFailures`, or `None` for that of the container.
    reason: Option<&'a str>,
    /// The label `cause` of the metric of recreations.
    pub metric_cause: &'static str,
    class: FailureClass,
}

/// What a failure shows. Decisions about revisions and nodes read only this, so they need no change
/// for a new [`FailureKind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureClass {
    /// A container exited, or the pod broke in another way.
    Crash,
    /// The group did not become ready in time.
    SlowStart,
    /// The group was ready, and then stayed unready.
    Hang,
    /// The pod was evicted or preempted, or disappeared while no manager was running.
    Eviction,
    /// A user or a controller deleted the pod.
    Deletion,
    /// Kubernetes removed the pod because of the state of its node, such as a taint.
    NodeCondition,
    /// The node of the pod is lost.
    NodeLoss,
    /// The pod ended for a reason that shows nothing about the group, its revision or its nodes.
    Other,
}

/// The reason of a [`FailureKind::Disrupted`] pod whose node is lost.
pub const NODE_LOST: &str = "NodeLost";

impl FailureKind {
    /// Returns how this kind of failure is reported and classified.
    pub fn rule(&self) -> FailureRule<'_> {
        use FailureClass::{Crash, Deletion, Eviction, Hang, Other, SlowStart};
        let (reason, metric_cause, class) = match self {
            Self::Restarted => (None, "container_restarted", Crash),
            Self::StartupDeadline => (
                Some("StartupDeadlineExceeded"),
                "startup_deadline",
                SlowStart,
            ),
            Self::UnreadyDeadline => (Some("UnreadyDeadlineExceeded"), "unready_deadline", Hang),
            Self::Disrupted(reason) => (
                Some(&**reason),
                "pod_disrupted",
                FailureClass::of_disruption(reason),
            ),
            Self::Deleted => (Some("Deleted"), "pod_deleted", Deletion),
            Self::Terminated => (Some("Failed"), "pod_over", Other),
            Self::BackoffEnded => (Some("BackoffEnded"), "backoff_ended", Other),
            Self::WorkerLost => (Some("WorkerLost"), "pod_deleted", Eviction),
        };
        FailureRule {
            reason,
            metric_cause,
            class,
        }
    }

    /// Returns the class of this kind of failure.
    pub fn class(&self) -> FailureClass {
        self.rule().class
    }

    /// Returns the reason that the status shows, which is empty if it is that of a container.
    pub fn reason(&self) -> &str {
        self.rule().reason.unwrap_or_default()
    }
}

impl FailureClass {
    /// Classifies an entry of `status.recentFailures`.
    pub fn of(failure: &RecentFailure) -> Self {
        match failure.container {
            Some(_) => Self::Crash,
            None => Self::of_reason(&failure.reason),
        }
    }

    /// Classifies a failure by the reason that the status shows for it.
    // Test: `stored_reason_has_the_class_of_its_kind`.
    pub fn of_reason(reason: &str) -> Self {
        match FailureKind::iter().find(|kind| kind.rule().reason == Some(reason)) {
            Some(kind) => kind.rule().class,
            None => Self::of_disruption(reason),
        }
    }

    fn of_disruption(reason: &str) -> Self {
        // These include `DeletionByTaintManager` and `TerminationByKubelet`.
        let removals = ["Delet", "Terminat", "Preempt"];
        if is_voluntary_disruption(reason) {
            Self::Eviction
        } else if reason == NODE_LOST {
            Self::NodeLoss
        } else if removals.iter().any(|start| reason.starts_with(start)) {
            Self::NodeCondition
        } else {
            Self::Other
        }
    }

    /// Returns whether the group can finish no request any more, so that `crashGracePeriodSeconds`
    /// applies.
    pub fn ends_requests(self) -> bool {
        match self {
            Self::Crash | Self::SlowStart | Self::Hang | Self::NodeLoss => true,
            Self::Eviction | Self::Deletion | Self::NodeCondition | Self::Other => false,
        }
    }

    /// Returns whether the pod failed only by staying unready for too long.
    pub fn is_deadline(self) -> bool {
        match self {
            Self::SlowStart | Self::Hang => true,
            Self::Crash
            | Self::Eviction
            | Self::Deletion
            | Self::NodeCondition
            | Self::NodeLoss
            | Self::Other => false,
        }
    }

    /// Returns whether the failure counts against the revision of a group that was never ready.
    pub fn fails_start(self) -> bool {
        match self {
            Self::Crash | Self::SlowStart => true,
            Self::Hang
            | Self::Eviction
            | Self::Deletion
            | Self::NodeCondition
            | Self::NodeLoss
            | Self::Other => false,
        }
    }

    /// Returns whether the metric of failures by node counts the failure.
    pub fn may_be_caused_by_node(self) -> bool {
        match self {
            Self::Crash | Self::SlowStart | Self::Hang | Self::Other => true,
            Self::NodeCondition | Self::NodeLoss => true,
            Self::Eviction | Self::Deletion => false,
        }
    }

    /// Returns whether the cause lies outside the group, so that its replacement is not expected to
    /// fail too.
    pub fn is_external(self) -> bool {
        match self {
            Self::Eviction | Self::Deletion | Self::NodeCondition | Self::NodeLoss => true,
            Self::Crash | Self::SlowStart | Self::Hang | Self::Other => false,
        }
    }
}

impl PodFailureCause {
    /// Returns the termination reason of the container or pod, for the log.
    pub fn reason(&self) -> &str {
        let of_container = self.container.as_ref().map_or("", |it| &it.reason);
        self.kind.rule().reason.unwrap_or(of_container)
    }

    fn describe_container(&self) -> String {
        let Some(Restart {
            container,
            init,
            count,
            exit_code,
            reason,
            ..
        }) = &self.container
        else {
            return String::new();
        };
        let kind = if *init { "init container" } else { "container" };
        let end = match exit_code {
            Some(code) if reason.is_empty() => format!("exited with code {code}"),
            Some(code) => format!("exited with code {code} ({reason})"),
            None => "restarted".to_owned(),
        };
        format!("{kind} {container} {end}, restart count {count}")
    }
}

impl fmt::Display for PodFailureCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let on_node = match &*self.node {
            "" => String::new(),
            node => format!(" on node {node}"),
        };
        match &self.kind {
            FailureKind::Restarted => f.write_str(&self.describe_container()),
            FailureKind::StartupDeadline => f.write_str("not ready within startupDeadlineSeconds"),
            FailureKind::UnreadyDeadline => f.write_str("unready for unreadyDeadlineSeconds"),
            FailureKind::Disrupted(reason) if self.message.is_empty() => {
                write!(f, "{reason}{on_node}")
            }
            FailureKind::Disrupted(reason) => write!(f, "{reason}{on_node}: {}", self.message),
            FailureKind::Deleted if self.container.is_some() => {
                write!(f, "Deleted{on_node}, {}", self.describe_container())
            }
            FailureKind::Deleted => write!(f, "Deleted{on_node}"),
            FailureKind::Terminated => write!(f, "Failed{on_node}"),
            FailureKind::BackoffEnded => f.write_str("restart backoff ended"),
            FailureKind::WorkerLost => f.write_str("one of its workers was deleted or replaced"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_reason_has_the_class_of_its_kind() {
        for kind in FailureKind::iter().filter(|kind| kind.rule().reason.is_some()) {
            assert_eq!(
                FailureClass::of_reason(kind.reason()),
                kind.rule().class,
                "{kind:?}"
            );
        }
    }

    #[test]
    fn only_a_cause_outside_the_group_is_external() {
        for (reason, container, is_external) in [
            ("EvictionByEvictionAPI", None, true),
            ("DeletionByTaintManager", None, true),
            ("NodeLost", None, true),
            ("WorkerLost", None, true),
            ("Deleted", None, true),
            ("Deleted", Some("server"), false),
            ("OOMKilled", Some("server"), false),
            ("UnreadyDeadlineExceeded", None, false),
            ("WorkloadEvictedDueToPodsReadyTimeout", None, false),
        ] {
            let failure = RecentFailure {
                reason: reason.to_owned(),
                container: container.map(str::to_owned),
                ..RecentFailure::default()
            };
            assert_eq!(
                FailureClass::of(&failure).is_external(),
                is_external,
                "{reason}"
            );
        }
    }
}
