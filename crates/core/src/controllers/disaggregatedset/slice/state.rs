//! The input for planning one slice.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::disaggregatedset::{ScaleDownPolicy, ScaleUpPolicy};

use super::actions::{Scale, SliceAction};
use crate::controllers::disaggregatedset::children::DsChild;
use crate::controllers::disaggregatedset::max_unavailable::MaxUnavailable;
use crate::controllers::disaggregatedset::planner::ReplicaCounts;
use crate::controllers::disaggregatedset::sub_roles::{
    SubRoleCounts, SubRoleCountsError, SubRoleState,
};
use crate::controllers::disaggregatedset::targets::RoleTarget;
use crate::model::state;

/// The desired and observed state of a *slice*: an independent copy of all roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slice {
    /// The policy for a scale-down that is requested during a rollout.
    pub policy: ScaleDownPolicy,
    /// The policy for a scale-up that is requested during a rollout.
    pub scale_up_policy: ScaleUpPolicy,
    /// The revision label of the target revision.
    pub revision: Arc<str>,
    /// The current roles, in the order of the spec.
    pub roles: Vec<RoleTarget>,
    /// The recorded `maxUnavailable` values, which apply to removed roles.
    pub max_unavailable: Arc<MaxUnavailable>,
    /// The owned children of the slice, of all revisions.
    pub children: Vec<ChildSummary>,
    /// All groups of the target are ready, but some have not been for `minReadySeconds`. Only a
    /// rollout reads this, so it is false outside of one.
    pub awaits_min_ready: bool,
    /// The reason why its rollout does not continue for now, if there is one.
    pub stop: Option<SliceStop>,
}

/// The reason why the rollout of a slice is *stopped*: no group is replaced, but the slice is still
/// scaled, with a revision that serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SliceStop {
    /// The user has paused the DisaggregatedSet.
    Paused,
    /// Other slices must finish or recover, or a move must end, before this one begins.
    AwaitingOtherSlices,
    /// The target is past its progress deadline, or gives way to the old revision.
    AwaitingTarget,
}

/// The names and counts of one [`DsChild`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChildSummary {
    /// The name of the LeaderWorkerSet.
    pub name: Arc<str>,
    /// The role label.
    pub role: Arc<str>,
    /// The revision label.
    pub revision: Arc<str>,
    /// The [creation time](state::original_created), which orders the revisions.
    pub created: Option<Timestamp>,
    /// The child has a deletion timestamp.
    pub is_terminating: bool,
    /// Deleting the child now would delete volume claims that must be retained.
    pub awaits_claims: bool,
    /// The child has volume claims that are deleted with it after a finished rollout.
    pub has_deletable_claims: bool,
    /// `spec.replicas`.
    pub replicas: u64,
    /// Annotation `initial-replicas`; `None` when missing or invalid.
    pub initial: Option<u64>,
    /// Its groups; `None` while the cache is stale or the groups cannot be read.
    pub counts: Option<ReplicaCounts>,
    /// Every pod exists and none is bound to a node.
    pub is_unscheduled: bool,
    /// A pod has been unschedulable or over quota for at least 60 seconds.
    pub has_unschedulable_pod: bool,
    /// A group has all the capacity that it needs for now, but is not committed yet.
    pub has_loading_group: bool,
    /// A group occupies capacity although it lacks pods or nodes.
    pub holds_unused_capacity: bool,
    /// No child of the target that lacks room could use the nodes or the quota of this one.
    pub is_in_other_pool: bool,
    /// A pod is terminating, and is not stuck in that state.
    pub has_exiting_pod: bool,
    /// A group has waited in a queue for at least 60 seconds.
    pub has_queued_group: bool,
    /// It has replicas, but no group has nodes or has waited 60 seconds for them.
    pub awaits_scheduler: bool,
    /// It or a sub-role has no ready group, but a [newly unready](crate::model::recovery) one, or
    /// its groups are restarting.
    pub has_newly_unready_group: bool,
    /// It is old, cannot serve or has a fix, and the target lacks room that its revision has.
    pub must_release_capacity: bool,
    /// Sub-role state; `None` if the child neither has nor needs sub-roles.
    pub sub_role_state: Option<Result<SubRoleState, SubRoleCountsError>>,
}

impl ChildSummary {
    /// Summarizes the object. The caller adds what it knows about the pods and claims.
    pub fn new(child: &DsChild) -> Self {
        Self {
            name: child.name().clone(),
            role: child.role().into(),
            revision: child.revision().into(),
            created: state::original_created(&child.lws.meta),
            is_terminating: child.is_terminating(),
            replicas: child.replicas().into(),
            initial: child.initial_replicas().map(Into::into),
            ..Self::default()
        }
    }

    /// Returns the action that sets `spec.replicas` and `initial-replicas` outside a rollout step,
    /// unless both have these values.
    pub(super) fn resize(&self, to: u64, baseline: u64) -> Option<SliceAction> {
        let (mut initial, mut replicas) = (None, None);
        if self.initial != Some(baseline) {
            initial = Some(baseline);
        }
        if self.replicas != to {
            replicas = Some(Scale {
                from: self.replicas,
                to,
                emits_event: false,
            });
        }
        if initial.is_none() && replicas.is_none() {
            return None;
        }
        Some(SliceAction::Update {
            child: self.name.clone(),
            initial,
            replicas,
        })
    }

    /// Returns the sub-role state, unless there is none or its annotations are invalid.
    pub(crate) fn valid_sub_role_state(&self) -> Option<&SubRoleState> {
        self.sub_role_state.as_ref()?.as_ref().ok()
    }

    /// Returns the recorded replicas of each sub-role.
    pub(super) fn sub_role_replicas(&self) -> Option<&SubRoleCounts> {
        self.valid_sub_role_state()?.current_counts.as_ref()
    }

    /// Returns the replicas of a sub-role, or for `None` those that belong to no sub-role.
    pub(super) fn replicas_of(&self, sub_role: Option<&str>) -> u64 {
        SubRoleCounts::part(self.sub_role_replicas(), sub_role, self.replicas)
    }

    /// Returns the groups of a sub-role, or for `None` those that belong to no sub-role. Returns
    /// `None` while readiness is unknown.
    pub(super) fn counts_of(&self, sub_role: Option<&str>) -> Option<ReplicaCounts> {
        let whole = self.counts?;
        let counts = match (self.valid_sub_role_state(), sub_role) {
            (Some(state), _) => state.replica_counts(sub_role, whole),
            (None, Some(_)) => ReplicaCounts::default(),
            (None, None) => whole,
        };
        // Groups beyond the replicas are about to be removed, and only `ready` counts those.
        Some(ReplicaCounts {
            committed: counts.committed.min(counts.replicas),
            unready: counts.unready.min(counts.replicas),
            unready_tail: counts.unready_tail.min(counts.replicas),
            ..counts
        })
    }
}
