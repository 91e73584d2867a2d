//! The reasons for which the rollout of a LeaderWorkerSet (LWS) is stopped.

use lws_model::state;
use lws_plan::metadata_patch::MetadataPatch;
use serde_json::Value;

/// The reason why a rollout is *stopped*: it replaces no further group, and a scale-up adds groups
/// of a revision that serves. Failed groups are recreated as usual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopCause {
    /// The user has paused the rollout.
    Paused,
    /// The rollout has missed its progress deadline, and the new revision has not recovered.
    DeadlineExceeded,
    /// The new revision is failing, and a group needs a replacement, which must be of a revision
    /// that serves.
    ReplacingGroup,
}

impl StopCause {
    /// Annotates the desired StatefulSet or Deployment if the deadline was exceeded. A pause needs
    /// no annotation here, because it is stored on the LWS.
    pub(crate) fn record(self, workload: &mut Value) {
        if self == Self::DeadlineExceeded {
            let patch = MetadataPatch::annotations([state::encode_rollout_stalled()]);
            json_patch::merge(workload, &patch.body());
        }
    }
}
