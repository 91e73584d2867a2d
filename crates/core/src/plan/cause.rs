//! Describes the pod failure for which a group is recreated.
//!
//! Recreating a group deletes its pods and their logs, so the event and the log entry built from
//! this may be the only record of the failure.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::model::Restart;
use crate::model::state::recent_failures::{
    STARTUP_DEADLINE_EXCEEDED, UNREADY_DEADLINE_EXCEEDED, WORKER_LOST,
};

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
pub(crate) struct FailureRule<'a> {
    /// The reason in the log and in `status.recentFailures`, or `None` for that of the container.
    reason: Option<&'a str>,
    /// The label `cause` of the metric of recreations.
    pub metric_cause: &'static str,
    /// Whether the group can finish no request any more, so that `crashGracePeriodSeconds` applies.
    pub is_crash: bool,
}

/// The reason of a [`FailureKind::Disrupted`] pod whose node is lost.
pub(crate) const NODE_LOST: &str = "NodeLost";

impl FailureKind {
    pub(crate) fn rule(&self) -> FailureRule<'_> {
        let (reason, metric_cause, is_crash) = match self {
            Self::Restarted => (None, "container_restarted", true),
            Self::StartupDeadline => (Some(STARTUP_DEADLINE_EXCEEDED), "startup_deadline", true),
            Self::UnreadyDeadline => (Some(UNREADY_DEADLINE_EXCEEDED), "unready_deadline", true),
            Self::Disrupted(reason) => (Some(&**reason), "pod_disrupted", &**reason == NODE_LOST),
            Self::Deleted => (Some("Deleted"), "pod_deleted", false),
            Self::Terminated => (Some("Failed"), "pod_over", false),
            Self::BackoffEnded => (Some("BackoffEnded"), "backoff_ended", false),
            Self::WorkerLost => (Some(WORKER_LOST), "pod_deleted", false),
        };
        FailureRule {
            reason,
            metric_cause,
            is_crash,
        }
    }

    /// Returns whether the pod failed only by staying unready for too long.
    pub(crate) fn is_deadline(&self) -> bool {
        match self {
            Self::StartupDeadline | Self::UnreadyDeadline => true,
            Self::Restarted | Self::Disrupted(_) | Self::Deleted | Self::Terminated => false,
            Self::BackoffEnded | Self::WorkerLost => false,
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
