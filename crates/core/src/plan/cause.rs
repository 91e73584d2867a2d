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
    pub kind: PodFailureKind,
    /// The container that restarted, if any.
    pub container: Option<Restart>,
    /// The kubelet's explanation, if the pod's phase is `Failed`.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub message: Box<str>,
}

/// The type of a pod failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PodFailureKind {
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
    /// The pod failed earlier, and the group's `restartBackoff` delay has now ended.
    BackoffEnded,
    /// The pod is a leader, and one of its workers was deleted while the controller was not
    /// running.
    WorkerLost,
}

impl PodFailureCause {
    /// Returns the termination reason of the container or pod, for the log.
    pub fn reason(&self) -> &str {
        match &self.kind {
            PodFailureKind::Restarted => self
                .container
                .as_ref()
                .map_or("", |container| &container.reason),
            PodFailureKind::StartupDeadline => STARTUP_DEADLINE_EXCEEDED,
            PodFailureKind::UnreadyDeadline => UNREADY_DEADLINE_EXCEEDED,
            PodFailureKind::Disrupted(reason) => reason,
            PodFailureKind::Deleted => "Deleted",
            PodFailureKind::Terminated => "Failed",
            PodFailureKind::BackoffEnded => "BackoffEnded",
            PodFailureKind::WorkerLost => WORKER_LOST,
        }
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
            PodFailureKind::Restarted => f.write_str(&self.describe_container()),
            PodFailureKind::StartupDeadline => {
                f.write_str("not ready within startupDeadlineSeconds")
            }
            PodFailureKind::UnreadyDeadline => f.write_str("unready for unreadyDeadlineSeconds"),
            PodFailureKind::Disrupted(reason) if self.message.is_empty() => {
                write!(f, "{reason}{on_node}")
            }
            PodFailureKind::Disrupted(reason) => write!(f, "{reason}{on_node}: {}", self.message),
            PodFailureKind::Deleted if self.container.is_some() => {
                write!(f, "Deleted{on_node}, {}", self.describe_container())
            }
            PodFailureKind::Deleted => write!(f, "Deleted{on_node}"),
            PodFailureKind::Terminated => write!(f, "Failed{on_node}"),
            PodFailureKind::BackoffEnded => f.write_str("restart backoff ended"),
            PodFailureKind::WorkerLost => f.write_str("one of its workers was deleted or replaced"),
        }
    }
}
