//! Brings one LeaderWorkerSet to its desired replicas per sub-role, one step per reconcile.
//!
//! A StatefulSet or ReplicaSet cannot be told which groups to remove. So a scale-down has three
//! steps:
//!
//! 1. Record the new counts in the `subrole-plan` annotation, which survives a controller restart.
//! 2. Relabel the groups that will remain (Ordinal), or lower the deletion cost of the surplus
//!    leaders (Hash).
//! 3. Lower `spec.replicas`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::assignment::assign;
use super::counts::{SubRoleCounts, SubRoleCountsError, distribute};
use super::state::{LabeledGroup, SubRoleState};

/// The desired sub-role state of a child.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncRequest {
    /// The counts in the spec. Empty if the role has no sub-roles; `None` for an old revision.
    pub spec_counts: Option<SubRoleCounts>,
    /// The counts to scale this child to.
    pub target: Option<SubRoleCounts>,
    /// The full size (the replicas outside a rollout) of each sub-role, to record in the
    /// `initial-subrole-replicas` annotation.
    pub baseline: Option<SubRoleCounts>,
    /// True if no other revision serves. A shrinking sub-role then keeps a ready group where
    /// possible.
    pub is_only_revision: bool,
}

/// The result of one sync step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SyncResult {
    /// The child neither has nor needs sub-roles.
    NoSubRoles,
    /// Nothing is left to do: the sub-role annotations, the pod labels and `spec.replicas` agree.
    Converged,
    /// There is nothing to write until the leader StatefulSet or Deployment reaches the child's
    /// `spec.replicas`.
    Wait,
    /// The sync continues with these writes.
    InProgress(SyncStep),
}

/// The writes of one reconcile.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncStep {
    /// New labels by group key; `None` removes the label.
    pub relabeled: BTreeMap<u64, Option<Arc<str>>>,
    /// With Hash identity, the groups whose leader gets the lowest pod deletion cost (`true`) or
    /// its original cost back (`false`).
    pub marks: BTreeMap<u64, bool>,
    /// The patch of the child.
    pub write: Option<ChildPatch>,
}

/// The state of a child after its patch. An annotation that is `None` is removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChildPatch {
    /// `spec.replicas`.
    pub replicas: u64,
    /// Annotation `initial-replicas`: the child's replicas outside a rollout, summed over its
    /// sub-roles.
    pub initial: Option<u64>,
    /// Annotation `subrole-replicas`: each sub-role's part of `spec.replicas`.
    pub current_counts: Option<SubRoleCounts>,
    /// Annotation `initial-subrole-replicas`: each sub-role's replicas outside a rollout.
    pub baseline: Option<SubRoleCounts>,
    /// Annotation `subrole-plan`: the replicas per sub-role after the scale-down in progress.
    pub plan: Option<SubRoleCounts>,
    /// The minimum ready groups per sub-role, stored as `readyFloor` in the `subrole-plan`
    /// annotation.
    pub ready_floor: Option<SubRoleCounts>,
}

impl From<ChildPatch> for SyncResult {
    fn from(write: ChildPatch) -> Self {
        Self::InProgress(SyncStep {
            write: Some(write),
            ..SyncStep::default()
        })
    }
}

/// Returns the next change to the child's sub-role labels or counts. A scale-down in progress
/// finishes before a new request starts, so that a fluctuating autoscaler cannot relabel groups
/// endlessly.
///
/// # Errors
/// Fails if the child has groups, but no sub-role to which they could belong.
// Test: `recorded_plan_finishes_before_a_new_request`.
pub fn sync(state: &SubRoleState, request: &SyncRequest) -> Result<SyncResult, SubRoleCountsError> {
    let is_requested = request
        .spec_counts
        .as_ref()
        .is_some_and(|counts| !counts.is_empty());
    let has_sub_role_state =
        state.current_counts.is_some() || state.baseline.is_some() || state.plan.is_some();
    if !is_requested && !has_sub_role_state {
        return Ok(SyncResult::NoSubRoles);
    }
    // If someone else has scaled the child, restore its replicas, because the recorded counts do
    // not say to which sub-role the difference belongs.
    // Test: `child_that_someone_else_scaled_returns_to_its_recorded_counts`.
    if let Some(replicas) = state.current_counts.as_ref().map(SubRoleCounts::sum)
        && replicas != state.replicas
    {
        return Ok(ChildPatch {
            replicas,
            ..unchanged(state)
        }
        .into());
    }
    if let Some(plan) = &state.plan {
        return Ok(converge(state, plan));
    }
    if request
        .spec_counts
        .as_ref()
        .is_some_and(SubRoleCounts::is_empty)
    {
        let plan = Some(SubRoleCounts::removal_plan(state.replicas));
        // With Hash identity, the `subrole-plan` annotation always has a `readyFloor` (minimum
        // ready groups per sub-role). Leave that empty, because removing the sub-roles removes no
        // group.
        let ready_floor = if state.is_hash {
            Some(SubRoleCounts::default())
        } else {
            None
        };
        return Ok(ChildPatch {
            plan,
            ready_floor,
            ..unchanged(state)
        }
        .into());
    }
    let defaulted = with_defaults(state, request)?;
    if defaulted != unchanged(state) {
        return Ok(defaulted.into());
    }
    let current_counts = defaulted.current_counts.clone().unwrap_or_default();
    match converge(state, &current_counts) {
        SyncResult::Converged => Ok(start_resize(state, &current_counts, request)),
        in_progress => Ok(in_progress),
    }
}

/// Returns the patch that changes nothing.
fn unchanged(state: &SubRoleState) -> ChildPatch {
    ChildPatch {
        replicas: state.replicas,
        initial: state.initial,
        current_counts: state.current_counts.clone(),
        baseline: state.baseline.clone(),
        plan: state.plan.clone(),
        ready_floor: state.ready_floor.clone(),
    }
}

/// Fills in missing annotations and lists new sub-roles with 0 replicas.
fn with_defaults(
    state: &SubRoleState,
    request: &SyncRequest,
) -> Result<ChildPatch, SubRoleCountsError> {
    let spec_counts = request.spec_counts.clone().unwrap_or_default();
    let known = if spec_counts.is_empty() {
        state.baseline.clone().unwrap_or_default()
    } else {
        spec_counts.clone()
    };
    let current_counts = match &state.current_counts {
        Some(current_counts) => current_counts.clone(),
        None => distribute(&known, state.replicas),
    };
    if current_counts.sum() != state.replicas {
        return Err(SubRoleCountsError::WrongSum);
    }
    let baseline = match request.baseline.as_ref().or(state.baseline.as_ref()) {
        Some(baseline) => baseline.clone(),
        None => {
            let size = state.initial.unwrap_or_default().max(state.replicas);
            distribute(state.current_counts.as_ref().unwrap_or(&known), size)
        }
    };
    let baseline = baseline.with_names_of(&spec_counts);
    Ok(ChildPatch {
        initial: Some(baseline.sum()),
        current_counts: Some(current_counts.with_names_of(&spec_counts)),
        baseline: Some(baseline),
        ..unchanged(state)
    })
}

/// Starts scaling to the requested counts. A scale-up is written directly. A scale-down is first
/// recorded in the `subrole-plan` annotation.
fn start_resize(
    state: &SubRoleState,
    current_counts: &SubRoleCounts,
    request: &SyncRequest,
) -> SyncResult {
    let Some(target) = &request.target else {
        return SyncResult::Converged;
    };
    let target = current_counts.map(|name, _| target.get(name));
    if target == *current_counts {
        return SyncResult::Converged;
    }
    if !target.is_below(current_counts) {
        return scale_to(state, &target).into();
    }
    let floor = state.floor_at(&target);
    let ready_floor = if state.is_hash {
        Some(floor)
    } else if state.ready_candidates(&target) == state.retained(&target) {
        // All remaining groups are ready, so no minimum of ready groups needs to be recorded.
        None
    } else {
        Some(floor.map(|name, floor| {
            // If no other revision serves this sub-role, keep at least one of its ready groups.
            // Test: `shrinking_sub_role_keeps_a_ready_group_if_no_other_revision_serves`.
            let keeps_one =
                request.is_only_revision && target.get(name) > 0 && state.remaining_ready(name) > 0;
            if keeps_one { floor.max(1) } else { floor }
        }))
    };
    ChildPatch {
        plan: Some(target),
        ready_floor,
        ..unchanged(state)
    }
    .into()
}

fn scale_to(state: &SubRoleState, counts: &SubRoleCounts) -> ChildPatch {
    ChildPatch {
        replicas: counts.sum(),
        current_counts: Some(counts.clone()),
        ..unchanged(state)
    }
}

impl ChildPatch {
    fn without_plan(self) -> Self {
        Self {
            plan: None,
            ready_floor: None,
            ..self
        }
    }
}

/// Returns the next step towards `counts`: relabel groups, then set deletion costs, then patch the
/// child's replicas.
fn converge(state: &SubRoleState, counts: &SubRoleCounts) -> SyncResult {
    if counts.is_removal_plan() {
        return remove_sub_roles(state);
    }
    let assigned = assign(
        state,
        counts,
        &state.ready_floor.clone().unwrap_or_default(),
    );
    let retained = state.retained(counts);
    let desired = |key: u64, group: &LabeledGroup| match assigned.get(&key) {
        Some(name) => Some(name.clone()),
        None if state.is_hash || key < retained => group.sub_role.clone(),
        None => None,
    };

    // Repair missing and inconsistent labels first, because a pod's readiness may depend on its
    // label.
    // Test: `missing_and_mixed_labels_are_repaired_first`.
    let mut repairs = relabel(state, desired);
    repairs.retain(|key, _| {
        state
            .groups
            .get(key)
            .is_some_and(|group| !group.has_consistent_labels || group.sub_role.is_none())
    });
    if !repairs.is_empty() {
        return relabel_step(repairs);
    }

    // Do not wait for a StatefulSet or Deployment if the child has no groups. An invalid child may
    // never get one.
    // Test: `child_without_a_stateful_set_can_be_retired`.
    let is_observed = state.is_observed || state.groups.is_empty();
    let is_pending = state.current_counts.as_ref() != Some(counts);
    let has_surplus = state.candidates(counts).count() > assigned.len();
    if !is_observed || (has_surplus && !is_pending) {
        return SyncResult::Wait;
    }
    if is_pending && is_outdated(state, counts) {
        return unchanged(state).without_plan().into();
    }

    // Move only one group per reconcile to another sub-role. Groups that the scale-down will remove
    // keep their label until the last group is moved.
    let mut changes = relabel(state, desired);
    let reassigned: Vec<u64> = changes
        .iter()
        .filter(|(_, to)| to.is_some())
        .map(|(key, _)| *key)
        .collect();
    if let [first, _, ..] = reassigned[..] {
        changes.retain(|key, _| *key == first);
    }
    if !changes.is_empty() {
        return relabel_step(changes);
    }

    let marks: BTreeMap<u64, bool> = state
        .candidates(counts)
        .map(|(key, _)| (key, !assigned.contains_key(&key)))
        .filter(|(key, is_surplus)| state.marked.contains(key) != *is_surplus)
        .collect();
    if !marks.is_empty() {
        SyncResult::InProgress(SyncStep {
            marks,
            ..SyncStep::default()
        })
    } else if state.plan.is_none() {
        SyncResult::Converged
    } else if state.is_hash && is_pending {
        // Keep the `subrole-plan` annotation until the scale-down ends, because the ReplicaSet may
        // remove other groups than intended. The remaining groups are then relabeled to give each
        // sub-role the minimum of ready groups in the annotation.
        // Test: `hash_scale_down_converges_whichever_leader_the_replica_set_removes`.
        scale_to(state, counts).into()
    } else {
        scale_to(state, counts).without_plan().into()
    }
}

/// Returns whether the scale-down in the `subrole-plan` annotation relies on groups that are no
/// longer ready. Those may never recover, so the caller discards the annotation and plans again.
// Test: `sub_role_plan_relabels_one_group_at_a_time_and_is_dropped_if_a_group_is_lost`.
fn is_outdated(state: &SubRoleState, counts: &SubRoleCounts) -> bool {
    let required = match &state.ready_floor {
        None => state.retained(counts),
        Some(floor) if state.is_hash => floor.sum(),
        // With Ordinal identity, a `readyFloor` is recorded only if groups were already unready
        // when the scale-down was planned. Unready groups therefore never make this plan outdated.
        Some(_) => 0,
    };
    state.ready_candidates(counts) < required
}

/// Returns the next step in removing all sub-roles: remove the pod labels, then restore the
/// deletion costs, then remove the child's annotations.
fn remove_sub_roles(state: &SubRoleState) -> SyncResult {
    let relabeled = relabel(state, |_, _| None);
    if !relabeled.is_empty() {
        return relabel_step(relabeled);
    }
    if !state.marked.is_empty() {
        return SyncResult::InProgress(SyncStep {
            marks: state.marked.iter().map(|key| (*key, false)).collect(),
            ..SyncStep::default()
        });
    }
    ChildPatch {
        current_counts: None,
        baseline: None,
        ..unchanged(state).without_plan()
    }
    .into()
}

/// Returns the label changes that give each group its `desired` sub-role. A terminating group is
/// never given a label, so that it gets no new traffic.
fn relabel(
    state: &SubRoleState,
    desired: impl Fn(u64, &LabeledGroup) -> Option<Arc<str>>,
) -> BTreeMap<u64, Option<Arc<str>>> {
    let mut changes = BTreeMap::new();
    for (key, group) in &state.groups {
        let to = desired(*key, group);
        if group.is_terminating && to.is_some() {
            continue;
        }
        if !group.has_consistent_labels || group.sub_role != to {
            changes.insert(*key, to);
        }
    }
    changes
}

fn relabel_step(relabeled: BTreeMap<u64, Option<Arc<str>>>) -> SyncResult {
    SyncResult::InProgress(SyncStep {
        relabeled,
        ..SyncStep::default()
    })
}

#[cfg(test)]
mod tests;
