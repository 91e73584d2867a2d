//! The input for planning one slice.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::disaggregatedset::{ScaleDownPolicy, ScaleUpPolicy};
use lws_model::state;

use super::actions::{Scale, SliceAction};
use crate::children::DsChild;
use crate::max_unavailable::MaxUnavailable;
use crate::planner::ReplicaCounts;
use crate::sub_roles::{SubRoleCounts, SubRoleCountsError, SubRoleState};
use crate::targets::RoleTarget;

/// The desired and observed state of a *slice*: an independent copy of all roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Slice {
    /// The policy for a scale-down that is requested during a rollout.
    pub policy: ScaleDownPolicy,
    /// The policy for a scale-up that is requested during a rollout.
    pub scale_up_policy: ScaleUpPolicy,
    /// The revision label of the target revision, which matches the current spec.
    pub revision: Arc<str>,
    /// The current roles, in the order of the spec.
    pub roles: Vec<RoleTarget>,
    /// The last known `maxUnavailable` of each role, used for roles that were removed from the
    /// spec.
    pub max_unavailable: Arc<MaxUnavailable>,
    /// The owned children of the slice, of all revisions.
    pub children: Vec<ChildSummary>,
    /// Whether all new groups are ready, but some not yet for `minReadySeconds`. Always false
    /// outside a rollout.
    pub awaits_min_ready: bool,
    /// Why the slice's rollout is stopped, if it is.
    pub stop: Option<SliceStop>,
}

impl Slice {
    /// Checks whether new groups have lacked capacity for a minute, although no old group is left.
    pub fn lacks_capacity(&self) -> bool {
        let (new, old): (Vec<_>, Vec<_>) = self
            .children
            .iter()
            .partition(|it| it.revision == self.revision);
        new.iter().any(|it| it.has_unschedulable_pod) && old.iter().all(|it| it.replicas == 0)
    }

    /// Checks whether the slice has a LeaderWorkerSet of the target revision.
    pub fn has_target_child(&self) -> bool {
        self.children.iter().any(|it| it.revision == self.revision)
    }
}

/// Why the rollout of a slice is *stopped*. A stopped slice replaces no groups, but still follows
/// changes to `replicas`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SliceStop {
    /// The user has paused the DisaggregatedSet, or a canary is active.
    Paused,
    /// The slice must not start updating until other slices finish or recover, or until a surge
    /// eviction (replacing a group before evicting it) ends.
    AwaitingOtherSlices,
    /// The rollout waits for the new revision, which is failing, lacks capacity or has missed its
    /// progress deadline.
    AwaitingTarget,
}

/// The identity, group counts and pod state of one LeaderWorkerSet ([`DsChild`]) in a slice.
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
    /// Whether the child has a deletion timestamp.
    pub is_terminating: bool,
    /// Whether deleting the child now would delete PVCs that must be retained.
    pub awaits_claims: bool,
    /// Whether the child is needed to decide which PVCs to delete once a rollout completes.
    pub has_deletable_claims: bool,
    /// `spec.replicas`.
    pub replicas: u64,
    /// Annotation `initial-replicas`; `None` when missing or invalid.
    pub initial: Option<u64>,
    /// The group counts; `None` while the cache is stale or the groups cannot be read.
    pub counts: Option<ReplicaCounts>,
    /// With Ordinal identity, the lowest index below `replicas` that has no ready group.
    pub first_unready_index: Option<u64>,
    /// Whether all pods exist and none is bound to a node.
    pub is_unscheduled: bool,
    /// Whether a pod has been unschedulable or over quota for at least 60 seconds.
    pub has_unschedulable_pod: bool,
    /// Whether a group is scheduled but not yet available, for example because it is loading its
    /// model.
    pub has_loading_group: bool,
    /// Whether a group is partially scheduled, and so occupies capacity without being able to
    /// start.
    pub holds_unused_capacity: bool,
    /// Whether this LeaderWorkerSet's capacity is useless to every unschedulable new role, because
    /// they use different nodes and no quota is exceeded.
    pub is_in_other_pool: bool,
    /// Whether pods are unschedulable, and could use none of the old revisions' nodes or quota.
    pub fits_no_old_node: bool,
    /// Whether this old role keeps its revision from ever serving: it has never had an available
    /// group, or it is failing while its successor is available.
    pub is_abandoned: bool,
    /// Whether any group of the child has ever been available.
    pub was_ever_available: bool,
    /// Whether a pod is terminating and is expected to exit soon.
    pub has_exiting_pod: bool,
    /// Whether a group has waited in a queue, such as Kueue's, for at least 60 seconds.
    pub has_queued_group: bool,
    /// Whether the child has replicas but no scheduled group, and has waited less than 60 seconds.
    pub awaits_scheduler: bool,
    /// Whether the role or a sub-role has no ready group but may recover, because it [only just
    /// became unready](lws_model::recovery) or is restarting.
    pub has_newly_unready_group: bool,
    /// Whether an unready group is loading, and `maxUnavailable: 0` protects it.
    pub protects_load: bool,
    /// Whether this old child is down, and its revision occupies capacity that the new revision
    /// needs.
    pub must_release_capacity: bool,
    /// Sub-role state; `None` if the child neither has nor needs sub-roles.
    pub sub_role_state: Option<Result<SubRoleState, SubRoleCountsError>>,
}

impl ChildSummary {
    /// Summarizes the LeaderWorkerSet object. The caller fills in the fields that depend on pods
    /// and PVCs.
    pub fn new(child: &DsChild) -> Self {
        Self {
            name: child.name().clone(),
            role: child.role().into(),
            revision: child.revision().into(),
            created: state::original_created(&child.lws.meta),
            is_terminating: child.is_terminating(),
            replicas: child.replicas().into(),
            initial: child.initial_replicas().map(Into::into),
            was_ever_available: child.lws.was_role_ever_available(),
            ..Self::default()
        }
    }

    /// Returns the action that sets `spec.replicas` to `to` and `initial-replicas` to `baseline`,
    /// or `None` if both already match.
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

    /// Returns the replicas of each sub-role, as recorded in the LeaderWorkerSet's annotation.
    pub(super) fn sub_role_replicas(&self) -> Option<&SubRoleCounts> {
        self.valid_sub_role_state()?.current_counts.as_ref()
    }

    /// Returns the replicas of `sub_role`. For `None`, returns the replicas that belong to no
    /// sub-role.
    pub(super) fn replicas_of(&self, sub_role: Option<&str>) -> u64 {
        SubRoleCounts::part(self.sub_role_replicas(), sub_role, self.replicas)
    }

    /// Returns the group counts of `sub_role`, or of the groups without a sub-role if it is `None`.
    /// Returns `None` while readiness is unknown.
    pub(super) fn counts_of(&self, sub_role: Option<&str>) -> Option<ReplicaCounts> {
        let whole = self.counts?;
        let counts = match (self.valid_sub_role_state(), sub_role) {
            (Some(state), _) => state.replica_counts(sub_role, whole),
            (None, Some(_)) => ReplicaCounts::default(),
            (None, None) => whole,
        };
        // Cap the counts at `replicas`, because surplus groups are about to be removed. Only
        // `ready` still includes them.
        Some(ReplicaCounts {
            committed: counts.committed.min(counts.replicas),
            unready: counts.unready.min(counts.replicas),
            unready_tail: counts.unready_tail.min(counts.replicas),
            ..counts
        })
    }
}
