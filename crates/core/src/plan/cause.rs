//! Why a group is recreated: the words and the log fields that name what failed (FAIL-100).
//!
//! Made from the failed pod as last seen, live or as a tombstone; a user must still find it here when the pod and its logs are gone.

use std::fmt;
use std::sync::Arc;

use crate::model::Restart;

/// What failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The failed pod.
    pub pod: Arc<str>,
    /// The node it was bound to, empty if none.
    pub node: Box<str>,
    /// What happened to it.
    pub event: CauseEvent,
    /// The container that had failed, if one had.
    pub container: Option<Restart>,
}

/// What happened to a failed pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CauseEvent {
    /// A container restarted.
    Restarted,
    /// The pod was deleted, for a reason that its status gives.
    Disrupted(Box<str>),
    /// The pod was deleted.
    Deleted,
    /// The pod is over, and its status does not say why.
    Over,
    /// It failed earlier; the wait for the recreation is over.
    BackoffEnded,
    /// The pod is a leader, and one of its workers was deleted unobserved.
    WorkerLost,
}

impl Cause {
    /// Log field `reason`: how the container ended, or else what happened to the pod.
    pub fn reason(&self) -> &str {
        match &self.event {
            CauseEvent::Restarted => self
                .container
                .as_ref()
                .map_or("", |container| &container.reason),
            CauseEvent::Disrupted(reason) => reason,
            CauseEvent::Deleted => "Deleted",
            CauseEvent::Over => "Failed",
            CauseEvent::BackoffEnded => "BackoffEnded",
            CauseEvent::WorkerLost => "WorkerLost",
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.event {
            CauseEvent::Restarted => f.write_str(&self.container_text()),
            CauseEvent::Disrupted(reason) => write!(f, "{reason}{}", self.node_text()),
            CauseEvent::Deleted if self.container.is_some() => {
                write!(f, "Deleted{}, {}", self.node_text(), self.container_text())
            }
            CauseEvent::Deleted => write!(f, "Deleted{}", self.node_text()),
            CauseEvent::Over => write!(f, "Failed{}", self.node_text()),
            CauseEvent::BackoffEnded => f.write_str("restart backoff ended"),
            CauseEvent::WorkerLost => f.write_str("one of its workers was deleted or replaced"),
        }
    }
}

impl Cause {
    fn node_text(&self) -> String {
        if self.node.is_empty() {
            String::new()
        } else {
            format!(" on node {}", self.node)
        }
    }

    fn container_text(&self) -> String {
        let Some(Restart {
            container,
            init,
            count,
            exit_code,
            reason,
            finished: _,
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
