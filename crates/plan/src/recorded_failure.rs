//! The failure that the group controller records on a leader pod before it acts on the failure.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use lws_api::failure::FailureAction;
use lws_api::names::annotation;
use lws_model::state::{self, Annotation, UidBinding};
use lws_model::{Pod, PodFailureCause};
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The content of the leader's `group-failure` annotation: a failure, and the action that
/// `failurePolicy` selected for it.
///
/// The action can take many writes, which delete the pods whose status shows the failure. The
/// annotation lets a later reconcile finish the action, even after a controller restart.
#[derive(Debug, Serialize, Deserialize)]
pub struct RecordedFailure {
    /// The leader's UID, so that the annotation [does not apply](UidBinding) to a copy of the pod.
    leader: String,
    /// When the failure was recorded.
    pub time: Time,
    /// The action that was chosen for the failure.
    pub action: FailureAction,
    /// What failed.
    pub cause: PodFailureCause,
}

impl RecordedFailure {
    /// Reads the leader's `group-failure` annotation. Returns `None` if it is missing, is malformed
    /// or has the UID of another pod.
    pub fn read(leader: &Pod) -> Option<Self> {
        if !state::has_failure(&leader.meta) {
            return None;
        }
        serde_json::from_str(leader.meta.annotation(annotation::GROUP_FAILURE)).ok()
    }

    /// Encodes the `group-failure` annotation of `leader` as a JSON object.
    pub fn encode(
        leader: &Pod,
        action: FailureAction,
        cause: PodFailureCause,
        now: Timestamp,
    ) -> Annotation {
        let record = Self {
            leader: UidBinding::new(&leader.meta.uid).encode(),
            time: Time(now),
            action,
            cause,
        };
        (annotation::GROUP_FAILURE, json!(record).to_string())
    }
}
