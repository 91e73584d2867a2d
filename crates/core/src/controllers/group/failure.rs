//! The three forms of a pod failure: as detected, as stored on the leader, and as reported in the
//! status.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::failure::{FailureAction, RecentFailure};
use lws_api::names::{annotation, label};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::model::state::recent_failures::truncate;
use crate::model::state::{Annotation, UidBinding};
use crate::model::{Pod, Restart};
use crate::plan::{PodFailureCause, PodFailureKind};

/// The failure of one pod, before the failure policy has selected an action for it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct PodFailure<'a> {
    /// The pod, or its last observed state if it was deleted.
    pub pod: &'a Pod,
    pub kind: FailureKind,
    /// The restart that caused the failure or preceded the deletion.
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
    /// An earlier failure annotated the leader for recreation once the restart backoff has passed.
    RecreatePending,
    /// A worker in the leader's [`WorkerRecord`](crate::model::state::WorkerRecord) is gone.
    WorkerLost,
}

impl<'a> PodFailure<'a> {
    /// Creates a failure with the default action, to which `failurePolicy.rules` do not apply.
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

    /// Returns the time of a restart or a disruption.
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
        PodFailureCause {
            pod: pod.key().name.clone(),
            node: pod.node.clone(),
            kind,
            container,
        }
    }
}

/// The content of the leader's `group-failure` annotation: a failure, and the action that
/// `failurePolicy` selected for it.
///
/// The action can take many writes, and they delete the pods whose status shows the failure. With
/// this record, any later reconcile can carry it out, even after another manager has taken over.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RecordedFailure {
    /// The [`UidBinding`] to the leader.
    leader: String,
    pub time: Time,
    pub action: FailureAction,
    pub cause: PodFailureCause,
}

impl RecordedFailure {
    /// Reads the leader's record, unless it is malformed or belongs to another pod.
    pub(super) fn read(leader: &Pod) -> Option<Self> {
        let text = leader.meta.annotations.get(annotation::GROUP_FAILURE)?;
        let record: Self = serde_json::from_str(text).ok()?;
        if !UidBinding::new(&leader.meta.uid).matches(&record.leader) {
            return None;
        }
        Some(record)
    }

    /// Encodes the record of a failure for `leader`, as a JSON object.
    pub(super) fn encode(leader: &Pod, failed: &PodFailure<'_>, now: Timestamp) -> Annotation {
        let record = Self {
            leader: UidBinding::new(&leader.meta.uid).encode(),
            time: Time(now),
            action: failed.action,
            cause: failed.cause(),
        };
        (annotation::GROUP_FAILURE, json!(record).to_string())
    }
}

/// Builds the entry for `status.recentFailures`. `observed` is the time of the failure, unless a
/// container reported a plausible one.
pub(super) fn status_entry(
    leader: &Pod,
    cause: &PodFailureCause,
    observed: Timestamp,
) -> RecentFailure {
    let text = |text: &str| match truncate(text) {
        "" => None,
        text => Some(text.to_owned()),
    };
    let restart = cause.container.as_ref();
    // A time before the leader's creation or after `observed` comes from a node with a wrong clock.
    let lifetime = leader.meta.creation_timestamp.unwrap_or_default()..=observed;
    let time = match restart.and_then(|restart| restart.finished) {
        Some(time) if cause.kind == PodFailureKind::Restarted && lifetime.contains(&time) => time,
        _ => observed,
    };
    RecentFailure {
        group: leader.meta.label(label::GROUP_INDEX).to_owned(),
        pod: truncate(&cause.pod).to_owned(),
        container: restart.and_then(|restart| text(&restart.container)),
        node: text(&cause.node),
        reason: text(cause.reason()).unwrap_or_else(|| "Restarted".to_owned()),
        exit_code: restart.and_then(|restart| restart.exit_code),
        message: restart
            .and_then(|restart| text(&restart.message))
            .or_else(|| text(&cause.to_string())),
        // The API stores whole seconds.
        time: Timestamp::from_second(time.as_second()).ok().map(Time),
    }
}
