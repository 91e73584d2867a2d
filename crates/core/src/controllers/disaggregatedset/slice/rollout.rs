//! Runs one rollout step of a slice: prepares the children, calls the planner and cleans up.
//!
//! A child's *baseline* is its full size, recorded in the `initial-replicas` annotation.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;
use std::sync::Arc;

use super::plan_roles::{PlanRole, plan_roles};
use super::revisions::{ByRole, OldRevision, Revisions};
use super::sub_roles::{SyncAction, sync_sub_roles};
use super::{Child, Scale, Slice, SliceAction, SliceError, SliceEvent, SlicePlan, sub_role_drain};
use crate::controllers::disaggregatedset::planner;
use crate::controllers::disaggregatedset::planner::{Decision, Rollout, Step, StepKind};
use crate::controllers::disaggregatedset::sub_roles::{Counts, SyncRequest};
use crate::controllers::disaggregatedset::targets::{LeafKey, RoleTarget};
use crate::plan::OnError;

/// The message for a rollout that is blocked because a child's readiness is unknown.
const READINESS_UNKNOWN: &str = "waiting until the readiness of all groups is known";

/// Rejects a slice that would take too long to plan.
///
/// Planning is quadratic in `revisions` and `roles`, and a user can raise both by creating
/// LeaderWorkerSets with the DisaggregatedSet's owner reference. A spec has at most 320 sub-roles.
fn check_size(revisions: usize, roles: usize) -> Result<(), SliceError> {
    if revisions > 128 || roles > 1024 || revisions * roles > 16_384 {
        return Err(SliceError::TooLarge { revisions, roles });
    }
    Ok(())
}

/// Plans one reconcile of a slice that has children of an old revision.
pub(super) fn plan(slice: &Slice) -> SlicePlan {
    let slice_rollout = SliceRollout::new(slice);
    let mut builder = PlanBuilder::default();
    slice_rollout.repair_baselines(&mut builder);
    // Nothing is drained until all target children exist, so a rejected create costs no capacity.
    let missing = slice_rollout.roles_without_target_child();
    if !missing.is_empty() {
        slice_rollout.create_target_children(&missing, &mut builder);
        return builder.unfinished(OnError::Continue);
    }
    if slice_rollout.has_terminating_target_child() {
        return builder.unfinished(OnError::Continue);
    }
    let roles = plan_roles(slice, &slice_rollout.revisions);
    if let Err(error) = check_size(slice_rollout.revisions.old.len(), roles.len()) {
        builder.errors.push(error);
        slice_rollout.clean_up(false, &mut builder);
        return builder.finished();
    }
    if !slice_rollout.converge_sub_roles(&roles, &mut builder) {
        return builder.unfinished(OnError::SkipBatch);
    }
    slice_rollout.update_target_baselines(&roles, &mut builder);
    let Some(rollout) = slice_rollout.rollout(&roles) else {
        builder.blocked(READINESS_UNKNOWN);
        return builder.unfinished(OnError::SkipBatch);
    };
    let decision = planner::decide(&rollout);
    let is_complete = decision == Decision::Complete;
    match decision {
        Decision::Complete => builder.events.push(SliceEvent::Completed),
        Decision::AwaitingReadiness => {}
        Decision::Blocked => builder.blocked(&slice_rollout.blocked_message(&roles, &rollout)),
        Decision::Step(step) => {
            let revisions = &slice_rollout.revisions;
            let protect =
                |step| sub_role_drain::protect_other_sub_roles(step, &rollout, &roles, revisions);
            match planner::finalize(&rollout, step, protect) {
                Ok(Some(step)) => slice_rollout.apply(&step, &roles, &mut builder),
                Ok(None) => builder.blocked(&slice_rollout.blocked_message(&roles, &rollout)),
                Err(violation) => builder.errors.push(violation.into()),
            }
        }
    }
    slice_rollout.clean_up(is_complete, &mut builder);
    if is_complete {
        builder.finished()
    } else {
        builder.unfinished(OnError::SkipBatch)
    }
}

/// Returns the planner's roles and its input, which is `None` while readiness is unknown.
pub(crate) fn planner_input(slice: &Slice) -> (Vec<LeafKey>, Option<Rollout>) {
    let slice_rollout = SliceRollout::new(slice);
    let roles = plan_roles(slice, &slice_rollout.revisions);
    let rollout = slice_rollout.rollout(&roles);
    (roles.into_iter().map(|role| role.key).collect(), rollout)
}

#[derive(Default)]
struct PlanBuilder {
    /// Baselines to write, by child name. Scaling a child moves its entry into the same patch.
    baselines: BTreeMap<Arc<str>, u64>,
    actions: Vec<SliceAction>,
    events: Vec<SliceEvent>,
    errors: Vec<SliceError>,
}

impl PlanBuilder {
    fn blocked(&mut self, reason: &str) {
        let reason = reason.to_owned();
        self.events.push(SliceEvent::DrainBlocked { reason });
    }

    fn scale(&mut self, child: &Child, to: u64) {
        let replicas = Scale {
            from: child.replicas,
            to,
            emits_event: true,
        };
        self.actions.push(SliceAction::Update {
            child: child.name.clone(),
            initial: self.baselines.remove(&child.name),
            replicas: Some(replicas),
        });
    }

    fn unfinished(self, on_error: OnError) -> SlicePlan {
        self.build(on_error, true)
    }

    fn finished(self) -> SlicePlan {
        self.build(OnError::SkipBatch, false)
    }

    /// Orders baselines first, so that a crash cannot leave new replicas with an old baseline.
    fn build(self, on_error: OnError, needs_requeue: bool) -> SlicePlan {
        let baselines = self
            .baselines
            .into_iter()
            .map(|(child, replicas)| SliceAction::Update {
                child,
                initial: Some(replicas),
                replicas: None,
            });
        SlicePlan {
            actions: baselines.chain(self.actions).collect(),
            on_error,
            events: self.events,
            needs_requeue,
            errors: self.errors,
        }
    }
}

struct SliceRollout<'a> {
    slice: &'a Slice,
    revisions: Revisions<'a>,
}

impl<'a> SliceRollout<'a> {
    fn new(slice: &'a Slice) -> Self {
        let revisions = Revisions::new(slice);
        Self { slice, revisions }
    }

    /// Replaces an old child's missing or invalid baseline with its current replicas.
    /// [`sync_sub_roles`] does this for children with sub-roles.
    fn repair_baselines(&self, builder: &mut PlanBuilder) {
        for child in self.revisions.old.iter().flat_map(|old| &old.children) {
            if child.initial.is_some() || child.sub_role_state.is_some() {
                continue;
            }
            builder.baselines.insert(child.name.clone(), child.replicas);
            builder.events.push(SliceEvent::InitialReplicasMissing {
                child: child.name.clone(),
                replicas: child.replicas,
            });
        }
    }

    fn roles_without_target_child(&self) -> Vec<&'a RoleTarget> {
        self.slice
            .roles
            .iter()
            .filter(|target| !self.revisions.target.contains_key(&target.role))
            .collect()
    }

    fn has_terminating_target_child(&self) -> bool {
        self.revisions
            .target
            .values()
            .any(|child| child.is_terminating)
    }

    /// Creates the target children of `roles` with 0 replicas.
    fn create_target_children(&self, roles: &[&RoleTarget], builder: &mut PlanBuilder) {
        for target in roles {
            builder.actions.push(SliceAction::Create {
                role: target.role.clone(),
                replicas: 0,
                initial_replicas: target.replicas,
            });
        }
        if self.revisions.target.is_empty() {
            builder.events.push(SliceEvent::Started);
        }
    }

    /// Syncs the sub-role labels, and returns whether they all match the recorded counts. Until
    /// they do, readiness per sub-role is not reliable enough to plan a step.
    fn converge_sub_roles(&self, roles: &[PlanRole<'_>], builder: &mut PlanBuilder) -> bool {
        let old = self
            .revisions
            .old
            .iter()
            .flat_map(|old| &old.by_role)
            .map(|(_, child)| (child, None, None));
        let target = self.revisions.target.iter().map(|(role, child)| {
            let baseline = counts(roles, role, roles.iter().map(|planned| planned.desired));
            let baseline = (!baseline.is_empty()).then_some(baseline);
            (child, self.spec_counts(role), baseline)
        });
        let mut is_converged = true;
        for (child, spec_counts, baseline) in old.chain(target) {
            let request = SyncRequest {
                spec_counts,
                baseline,
                ..SyncRequest::default()
            };
            match sync_sub_roles(child, &request, true) {
                SyncAction::NoSubRoles | SyncAction::Converged => continue,
                SyncAction::InProgress(Some(action)) => builder.actions.push(action),
                SyncAction::InProgress(None) => builder.blocked(&format!(
                    "waiting for {} to reach its replica count",
                    child.name
                )),
                SyncAction::Invalid(error) => builder.errors.push(error),
            }
            is_converged = false;
        }
        is_converged
    }

    /// Returns the desired sub-role counts, or `None` for a removed role.
    fn spec_counts(&self, role: &str) -> Option<Counts> {
        self.slice
            .roles
            .iter()
            .find(|target| *target.role == *role)
            .map(RoleTarget::counts)
    }

    /// Keeps the target's baselines at the desired replicas. If another update interrupts the
    /// rollout, they are the only record of this revision's full size.
    fn update_target_baselines(&self, roles: &[PlanRole<'_>], builder: &mut PlanBuilder) {
        for (role, child) in &self.revisions.target {
            if child.sub_role_state.is_some() {
                continue;
            }
            let desired = roles
                .iter()
                .filter(|planned| planned.key.role == **role)
                .map(|planned| planned.desired)
                .sum();
            if child.initial != Some(desired) {
                builder.baselines.insert(child.name.clone(), desired);
            }
        }
    }

    /// Builds the planner's input. Returns `None` while any child's readiness is unknown.
    fn rollout(&self, roles: &[PlanRole<'_>]) -> Option<Rollout> {
        let planned = roles.iter().map(PlanRole::planned);
        let old = self.revisions.old.iter().map(|old| {
            let roles = roles.iter().map(|role| role.old_role(&old.by_role));
            roles.collect::<Option<Vec<_>>>()
        });
        Some(Rollout {
            policy: self.slice.policy,
            roles: planned.collect::<Option<_>>()?,
            old: old.collect::<Option<_>>()?,
            is_rollback: self.revisions.is_rollback(),
        })
    }

    /// Drains the old revision and resizes the target.
    fn apply(&self, step: &Step, roles: &[PlanRole<'_>], builder: &mut PlanBuilder) {
        let active = step.active.and_then(|index| self.revisions.old.get(index));
        let grow = |builder: &mut PlanBuilder| {
            self.resize(roles, &self.revisions.target, &step.target, builder)
        };
        let drain = |builder: &mut PlanBuilder| match active {
            Some(old) => self.resize(roles, &old.by_role, &step.old, builder),
            None => Vec::new(),
        };
        let (grown, drained);
        if roles.iter().any(|role| role.key.sub_role.is_some()) {
            // A sub-role drain takes several reconciles, so growth must not wait for it.
            grown = grow(builder);
            drained = drain(builder);
        } else {
            drained = drain(builder);
            grown = grow(builder);
        }
        builder.events.extend(match (step.kind, active) {
            (StepKind::Bootstrap, _) => Some(SliceEvent::BootstrapSurge { roles: grown }),
            (StepKind::Fallback, Some(old)) => Some(SliceEvent::AvailabilityFallback {
                revision: old.revision.clone(),
                roles: drained,
            }),
            _ => None,
        });
    }

    /// Scales the children of a revision to `next`, and returns the roles that change.
    fn resize(
        &self,
        roles: &[PlanRole<'_>],
        by_role: &ByRole<'_>,
        next: &[u64],
        builder: &mut PlanBuilder,
    ) -> Vec<String> {
        let mut keys = Vec::new();
        let mut synced_roles = BTreeSet::new();
        for (planned, count) in roles.iter().zip(next) {
            let LeafKey { role, sub_role } = &planned.key;
            let Some(child) = by_role.get(role) else {
                continue;
            };
            if child.replicas_of(sub_role.as_ref()) == *count {
                continue;
            }
            keys.push(planned.key.to_string());
            if sub_role.is_none() {
                builder.scale(child, *count);
            } else if synced_roles.insert(role) {
                let next = counts(roles, role, next.iter().copied());
                builder.actions.extend(self.resize_sub_roles(child, next));
            }
        }
        keys
    }

    /// Changes all sub-role counts of a child in one action.
    fn resize_sub_roles(&self, child: &Child, counts: Counts) -> Option<SliceAction> {
        let request = SyncRequest {
            target: Some(counts),
            ..SyncRequest::default()
        };
        match sync_sub_roles(child, &request, true) {
            SyncAction::InProgress(action) => action,
            SyncAction::NoSubRoles | SyncAction::Converged | SyncAction::Invalid(_) => None,
        }
    }

    /// Describes the target's unready roles as `role: ready/replicas`.
    fn blocked_message(&self, roles: &[PlanRole<'_>], rollout: &Rollout) -> String {
        let waiting: Vec<String> = zip(roles, &rollout.roles)
            .filter(|(_, planned)| planned.target.committed < planned.target.replicas)
            .map(|(role, planned)| {
                let target = planned.target;
                format!("{}: {}/{}", role.key, target.committed, target.replicas)
            })
            .collect();
        if waiting.is_empty() {
            "no role can be scaled safely yet".to_owned()
        } else {
            waiting.join(", ")
        }
    }

    /// Deletes drained revisions.
    fn clean_up(&self, is_complete: bool, builder: &mut PlanBuilder) {
        let (drained, running): (Vec<&OldRevision<'_>>, Vec<&OldRevision<'_>>) =
            self.revisions.old.iter().partition(|old| old.is_drained());
        // Only an old child shows that a rollout is in progress, so one revision stays until the
        // target is ready.
        let kept = usize::from(running.is_empty() && !is_complete);
        for obsolete in drained.into_iter().skip(kept) {
            for child in &obsolete.children {
                builder.actions.push(SliceAction::Delete {
                    child: child.name.clone(),
                });
            }
        }
    }
}

/// Extracts the sub-role counts of `role` from values that are indexed like `roles`.
pub(super) fn counts(
    roles: &[PlanRole<'_>],
    role: &str,
    numbers: impl Iterator<Item = u64>,
) -> Counts {
    zip(roles, numbers)
        .filter(|(planned, _)| *planned.key.role == *role)
        .filter_map(|(planned, number)| Some((planned.key.sub_role.clone()?, number)))
        .collect()
}
