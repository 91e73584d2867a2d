//! The result of planning, which the status stage combines with the outcome of the writes.

use lws_gangs::condition::SchedulingStatus;
use lws_model::Uid;
use lws_model::state::replacements::Replacement;
use lws_plan::Plan;
use lws_status::template_check::Rejection;

use super::hash::status::HashStatusInput;
use super::leader_workload::verdict::WorkloadWrite;
use super::ordinal::status::OrdinalStatusInput;
use super::template::selection::TemplateSource;

/// The planned writes of a reconcile, and the input of its status update.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LwsPlan {
    /// The writes, events and requeue delay.
    pub plan: Plan,
    /// The input of the status update, or `None` if the reconcile does not update the status.
    pub(crate) status_input: Option<LwsStatusInput>,
    /// UIDs of the LWS's PodGroups that are no longer in use.
    pub unneeded: Vec<Uid>,
    /// The API server's rejection of the current template, as stored in the status.
    pub(crate) rejection: Option<Rejection>,
}

impl LwsPlan {
    /// Wraps `plan` for a reconcile that skips the regular status update.
    pub(crate) fn without_status(plan: Plan) -> Self {
        Self {
            plan,
            ..Self::default()
        }
    }
}

/// The results of planning that the status depends on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LwsStatusInput {
    /// The `template-revision-hash` label of the current revision.
    pub revision_key: String,
    /// The state of the groups, compared with the current revision.
    pub group_input: GroupStatusInput,
    /// Which template the reconcile applies: that of the spec, or an earlier one.
    pub template: TemplateSource,
    /// The write of the leader workload, if there is one.
    pub workload: Option<WorkloadWrite>,
    /// The input of the scheduling condition, if `spec.scheduling` is set.
    pub scheduling: Option<SchedulingStatus>,
    /// The next `status.unreplacedGroups`: the terminating groups that get no replacement.
    pub unreplaced_groups: Vec<String>,
    /// The groups that are being replaced before or after their eviction.
    pub replacements: Vec<Replacement>,
}

impl LwsStatusInput {
    /// Returns whether the leader workload was reverted to an old template. The rollout is then
    /// incomplete, even if the workload reports all its groups as updated.
    pub fn has_old_template(&self) -> bool {
        matches!(
            self.template,
            TemplateSource::OldAtZeroReplicas(_) | TemplateSource::Stable
        )
    }

    /// Returns whether the rollout has not begun, because it waits until a group that is being
    /// evicted has been replaced.
    pub fn awaits_surge_eviction(&self) -> bool {
        matches!(self.template, TemplateSource::PreviousDuringEviction)
    }
}

/// The part of the status input that depends on the group identity.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum GroupStatusInput {
    Ordinal(OrdinalStatusInput),
    Hash(HashStatusInput),
}
