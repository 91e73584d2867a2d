//! Describes a detected pod failure, and converts it to an entry of `status.recentFailures`. The
//! form that is stored on the leader is [`RecordedFailure`](lws_plan::RecordedFailure).

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::failure::{FailureAction, RecentFailure};
use lws_api::names::label;
use lws_model::text::truncate;
use lws_model::{FailureClass, FailureKind, Lws, Pod, PodFailureCause, Restart, state};

/// The failure of one pod, and the action that `failurePolicy` selects for it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct PodFailure<'a> {
    /// The pod, or its last observed state if it was deleted.
    pub pod: &'a Pod,
    pub kind: FailureKind,
    /// The container restart that made the pod fail. For a deleted pod, its last restart before the
    /// deletion.
    pub restart: Option<&'a Restart>,
    /// The action that `failurePolicy.rules` select.
    pub action: FailureAction,
}

impl<'a> PodFailure<'a> {
    /// Creates a failure with the default action, without consulting `failurePolicy.rules`.
    pub(super) fn new(pod: &'a Pod, kind: FailureKind) -> Self {
        Self {
            pod,
            kind,
            restart: None,
            action: FailureAction::default(),
        }
    }

    /// Returns whether the pod was evicted, preempted or otherwise removed by the cluster.
    pub(super) fn is_disruption(&self) -> bool {
        self.kind == FailureKind::Deleted && self.pod.conditions.is_disrupted()
    }

    /// Returns the time at which the container exited, or at which the pod was evicted or
    /// preempted.
    pub(super) fn time(&self) -> Option<Timestamp> {
        if self.kind.class() == FailureClass::Crash {
            return self.restart?.finished;
        }
        self.pod.conditions.disrupted_at()
    }

    /// Describes the failure for events, logs and the status.
    pub(super) fn cause(&self) -> PodFailureCause {
        let pod = self.pod;
        let kind = match self.kind {
            FailureKind::Deleted | FailureKind::Terminated if !pod.reason.is_empty() => {
                FailureKind::Disrupted(pod.reason.clone())
            }
            _ => self.kind.clone(),
        };
        let container = match kind {
            FailureKind::Disrupted(_) => None,
            _ => self.restart.cloned(),
        };
        let node = match self.kind {
            // It is unknown which worker is gone, and `pod` is the leader. Report no node, because
            // the leader's node is not at fault.
            FailureKind::WorkerLost => Box::default(),
            _ => pod.node.clone(),
        };
        PodFailureCause {
            pod: pod.key().name.clone(),
            node,
            kind,
            container,
            message: pod.failure_message.clone(),
        }
    }
}

/// Builds the entry for `status.recentFailures`. The entry uses the container's exit time if that
/// is plausible, and otherwise `observed`.
pub(super) fn status_entry(
    lws: &Lws,
    leader: &Pod,
    cause: &PodFailureCause,
    observed: Timestamp,
) -> RecentFailure {
    let text = |text: &str| match truncate(text) {
        "" => None,
        text => Some(text.to_owned()),
    };
    let restart = cause.container.as_ref();
    // Ignore an exit time before the leader's creation or after `observed`, because the node's
    // clock must be wrong.
    let lifetime = leader.meta.creation_timestamp.unwrap_or_default()..=observed;
    let time = match restart.and_then(|restart| restart.finished) {
        Some(time) if cause.kind == FailureKind::Restarted && lifetime.contains(&time) => time,
        _ => observed,
    };
    RecentFailure {
        group: leader.meta.label(label::GROUP_INDEX).to_owned(),
        revision: leader.meta.label(label::REVISION).to_owned(),
        pod: truncate(&cause.pod).to_owned(),
        container: restart.and_then(|restart| text(&restart.container)),
        node: text(&cause.node),
        reason: text(cause.reason()).unwrap_or_else(|| "Restarted".to_owned()),
        exit_code: restart.and_then(|restart| restart.exit_code),
        message: restart
            .and_then(|restart| text(&restart.message))
            .or_else(|| text(&cause.message))
            .or_else(|| text(&cause.to_string())),
        failed_start: lws.records_readiness(&leader.meta) && !state::was_ready(&leader.meta),
        // The API stores whole seconds.
        time: Timestamp::from_second(time.as_second()).ok().map(Time),
    }
}
