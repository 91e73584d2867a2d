//! The failure that is stored on a leader before the response to it starts.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::failure::FailureAction;
use lws_api::names::annotation;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::context::GroupContext;
use super::detect::{FailureKind, PodFailure};
use super::steps;
use crate::model::state::{Annotation, UidBinding};
use crate::model::{Kind, Pod};
use crate::plan::metadata_patch::MetadataPatch;
use crate::plan::{Intent, PodFailureCause, Reason, Step, Subresource};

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
    fn encode(leader: &Pod, failed: &PodFailure<'_>, now: Timestamp) -> Annotation {
        let record = Self {
            leader: UidBinding::new(&leader.meta.uid).encode(),
            time: Time(now),
            action: failed.action,
            cause: PodFailureCause::from_failure(failed),
        };
        (annotation::GROUP_FAILURE, json!(record).to_string())
    }
}

/// Stores a failure on the leader.
pub(super) fn store(
    group: &GroupContext<'_>,
    failed: &PodFailure<'_>,
    now: Timestamp,
) -> Vec<Step> {
    let mut steps = vec![steps::verify_failure_policy(group.lws)];
    // Unlike a restart, unreadiness can be temporary, so verify that the cached worker is current.
    // The patch of the leader has its own precondition.
    if matches!(
        failed.kind,
        FailureKind::StartupDeadline | FailureKind::UnreadyDeadline
    ) && !failed.pod.is_leader()
    {
        let check = Intent::assert_unchanged(Kind::Pod, &failed.pod.meta, Subresource::None);
        steps.push(Step::new(Reason::WorkersUnready, check));
    }
    let record = RecordedFailure::encode(group.leader, failed, now);
    let body = MetadataPatch::annotations([record]).body();
    steps.push(steps::patch_pod(
        group.leader,
        body,
        Reason::FailureRecorded,
    ));
    steps
}
