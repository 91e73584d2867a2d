//! Describes a detected pod failure, and converts it to an entry of `status.recentFailures`. The
//! form that is stored on the leader is [`RecordedFailure`](crate::plan::RecordedFailure).
//!
//! # Adding a cause of failure
//!
//! For an example, run `git grep -il 'unready_\?deadline'`.
//!
//! 1. Add the fields that you need to `model/pod.rs`, and check that `cache/predicates.rs` lets a
//!    change of them start a reconcile of the group.
//! 2. Add a `FailureKind` here, and a `PodFailureKind` in `plan/cause.rs`. Never rename a
//!    `PodFailureKind`, because the leader's annotation `group-failure` stores the name.
//! 3. Detect the failure in `detect.rs`. If `failurePolicy.rules` should apply, get the action from
//!    `rules::action`. If another pod's eviction can cause the failure, discard it in `select`.
//! 4. Decide in `blame.rs` whether it counts against a node, as crashes and deadlines do. If it
//!    shows that a revision does not start, accept it in `is_failed_start`.
//! 5. Add its label to the manager's `RECREATION_LABELS`, so that its counter starts at zero, and
//!    to `every_recreation_has_a_zero_sample`. The compiler finds neither place.
//! 6. Test it in `group/tests` and in the simulator's `scenarios/failure_policy.rs`. Update
//!    `docs/reference/metrics.md` and `docs/design/failure-handling.md`.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::failure::{FailureAction, RecentFailure};
use lws_api::names::label;

use crate::model::state::recent_failures::truncate;
use crate::model::{Lws, Pod, Restart, state};
use crate::plan::{PodFailureCause, PodFailureKind};

/// The failure of one pod, and the action that `failurePolicy` selects for it.
#[derive(Clone, Copy, Debug, PartialEq)]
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

/// The ways in which a pod can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// A container or init container restarted.
    Restarted,
    /// The pod exceeded `startupDeadlineSeconds`.
    StartupDeadline,
    /// The pod exceeded `unreadyDeadlineSeconds`.
    UnreadyDeadline,
    /// The pod is terminating or deleted.
    Deleted,
    /// A leader reached the phase Failed or Succeeded.
    Terminal,
    /// The group failed earlier and is waiting for its restart backoff to end, as an annotation on
    /// the leader shows.
    RecreatePending,
    /// A worker is gone or was replaced: the workers no longer match the UIDs stored on the leader.
    WorkerLost,
}

impl FailureKind {
    /// Returns whether the pod failed only by staying unready for too long.
    pub(super) fn is_deadline(self) -> bool {
        match self {
            Self::StartupDeadline | Self::UnreadyDeadline => true,
            Self::Restarted | Self::Deleted | Self::Terminal => false,
            Self::RecreatePending | Self::WorkerLost => false,
        }
    }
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
        match self.kind {
            FailureKind::Restarted => self.restart?.finished,
            _ => self.pod.conditions.disrupted_at(),
        }
    }

    /// Describes the failure for events, logs and the status.
    pub(super) fn cause(&self) -> PodFailureCause {
        let pod = self.pod;
        let kind = match self.kind {
            FailureKind::Restarted => PodFailureKind::Restarted,
            FailureKind::StartupDeadline => PodFailureKind::StartupDeadline,
            FailureKind::UnreadyDeadline => PodFailureKind::UnreadyDeadline,
            FailureKind::Deleted if pod.reason.is_empty() => PodFailureKind::Deleted,
            FailureKind::Terminal if pod.reason.is_empty() => PodFailureKind::Terminated,
            FailureKind::Deleted | FailureKind::Terminal => {
                PodFailureKind::Disrupted(pod.reason.clone())
            }
            FailureKind::RecreatePending => PodFailureKind::BackoffEnded,
            FailureKind::WorkerLost => PodFailureKind::WorkerLost,
        };
        let container = match kind {
            PodFailureKind::Disrupted(_) => None,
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
        Some(time) if cause.kind == PodFailureKind::Restarted && lifetime.contains(&time) => time,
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
        failed_start: lws.records_readiness() && !state::was_ready(&leader.meta),
        // The API stores whole seconds.
        time: Timestamp::from_second(time.as_second()).ok().map(Time),
    }
}
