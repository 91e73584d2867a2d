//! Plans one reconcile of a slice in a rollout: prepares the children, asks the planner for the
//! next counts, and turns them into actions.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;
use std::sync::Arc;

use super::actions::{
    MissingChild, Scale, SliceAction, SliceError, SliceEvent, SlicePlan, SliceVerdict,
};
use super::creation::{self, DeferredCreations};
use super::revisions::{ByRole, Revisions};
use super::state::{ChildSummary, Slice};
use super::sync::{ChildSync, sync_child};
use super::units::{self, RolloutUnit};
use crate::planner::{self, ReplicaStep, RolloutDecision, SliceRollout, StepKind, Violation};
use crate::sub_roles::SyncRequest;
use crate::targets::{RoleTarget, ScalingUnit};

const READINESS_UNKNOWN: &str = "waiting until the readiness of all groups is known";

/// What a slice's rollout must do next. If several variants apply, the first one wins.
enum RolloutStage<'a> {
    /// Create these missing LeaderWorkerSets of the new revision. No old group is removed until all
    /// exist, so a rejected create costs no availability.
    // Test: `nothing_is_scaled_until_all_target_children_exist`.
    CreateTarget(Vec<MissingChild>),
    /// Wait for a terminating LeaderWorkerSet of the new revision, because its replacement needs
    /// the same name.
    // Test: `rollout_waits_for_a_terminating_target_child`.
    AwaitDeletion,
    /// Report an error, because the slice has too many revisions or roles to plan.
    // Test: `slice_with_too_many_revisions_is_reported_instead_of_planned`.
    TooLarge,
    /// First make the pod labels of these children match their sub-role counts. Until they match,
    /// readiness per sub-role is unreliable.
    // Test: `nothing_is_retired_until_every_group_has_its_sub_role_label`.
    SyncSubRoles(Vec<(&'a ChildSummary, ChildSync)>),
    /// Wait, because the cached pods of a child are stale or cannot be read.
    // Test: `unknown_readiness_blocks_the_rollout`.
    AwaitObservation,
    /// Carry out the planner's decision. The variant holds the planner's input and result.
    Planned(SliceRollout, Result<RolloutDecision, Violation>),
}

/// Plans one reconcile of a slice that has children of an old revision.
pub(super) fn plan(
    slice: &Slice,
    revisions: &Revisions<'_>,
    deferred: &DeferredCreations,
) -> SlicePlan {
    let units = units::list(slice, revisions);
    let stage = assess(slice, revisions, &units);
    let verdict = stage.verdict(slice);

    let mut writes = RolloutWrites::new(verdict, revisions, &units);
    writes.repair_old_baselines();
    match stage {
        RolloutStage::CreateTarget(children) => writes.create_target(children, deferred),
        RolloutStage::AwaitDeletion => {}
        RolloutStage::TooLarge => {
            writes.errors.push(SliceError::TooLarge {
                revisions: revisions.old.len(),
                roles: units.len(),
            });
            writes.delete_retired();
        }
        RolloutStage::SyncSubRoles(children) => writes.sync_sub_roles(children),
        RolloutStage::AwaitObservation => {
            writes.update_target_baselines();
            writes.report_blocked(READINESS_UNKNOWN);
        }
        RolloutStage::Planned(rollout, decision) => {
            writes.update_target_baselines();
            writes.follow(&rollout, decision);
            writes.delete_retired();
        }
    }
    writes.finish()
}

fn assess<'a>(
    slice: &'a Slice,
    revisions: &Revisions<'a>,
    units: &[RolloutUnit<'_>],
) -> RolloutStage<'a> {
    let missing = creation::missing(slice, revisions);
    if !missing.is_empty() {
        return RolloutStage::CreateTarget(missing);
    }
    if revisions.target.values().any(|child| child.is_terminating) {
        return RolloutStage::AwaitDeletion;
    }
    if units::is_too_large(revisions.old.len(), units.len()) {
        return RolloutStage::TooLarge;
    }
    let unsynced = unsynced_children(slice, revisions, units);
    if !unsynced.is_empty() {
        return RolloutStage::SyncSubRoles(unsynced);
    }
    let Some(rollout) = units::planner_input(slice, revisions, units) else {
        return RolloutStage::AwaitObservation;
    };
    let decision = match planner::decide(&rollout) {
        Ok(RolloutDecision::Complete) if would_keep_unready_groups(revisions, units) => {
            Ok(RolloutDecision::AwaitingReadiness)
        }
        decision => decision,
    };
    RolloutStage::Planned(rollout, decision)
}

/// Checks whether the deferred scale-down that follows the rollout would remove ready groups and
/// keep unready ones. For example, 4 of 6 Ordinal groups are desired, and groups 0 and 1 are
/// unready.
// Test: `rollout_completes_only_once_the_groups_that_remain_are_ready`.
fn would_keep_unready_groups(revisions: &Revisions<'_>, units: &[RolloutUnit<'_>]) -> bool {
    revisions.target.values().any(|child| {
        let desired = units::desired_of(units, &child.role);
        child.replicas > desired && child.first_unready_index.is_some_and(|it| it < desired)
    })
}

impl RolloutStage<'_> {
    fn verdict(&self, slice: &Slice) -> SliceVerdict {
        let blocked = if slice.awaits_min_ready {
            SliceVerdict::AwaitingMinReady
        } else {
            SliceVerdict::Blocked
        };
        match self {
            Self::CreateTarget(_) => SliceVerdict::CreatingTarget,
            Self::AwaitDeletion => SliceVerdict::AwaitingDeletion,
            Self::TooLarge => SliceVerdict::TooLarge,
            Self::SyncSubRoles(children) => {
                if children
                    .iter()
                    .any(|(_, sync)| matches!(sync, ChildSync::Wait))
                {
                    blocked
                } else {
                    SliceVerdict::InProgress
                }
            }
            Self::AwaitObservation => blocked,
            Self::Planned(_, decision) => match decision {
                Ok(RolloutDecision::Complete) => SliceVerdict::Complete,
                Ok(RolloutDecision::Blocked) => blocked,
                Ok(RolloutDecision::Step(_) | RolloutDecision::AwaitingReadiness) | Err(_) => {
                    SliceVerdict::InProgress
                }
            },
        }
    }
}

/// Lists the children whose sub-role labels or annotations need a change, old revisions first. Old
/// revisions keep their recorded sub-roles, whatever the spec says.
// Test: `old_revision_retires_with_its_recorded_sub_roles`.
fn unsynced_children<'a>(
    slice: &Slice,
    revisions: &Revisions<'a>,
    units: &[RolloutUnit<'_>],
) -> Vec<(&'a ChildSummary, ChildSync)> {
    let mut requests = Vec::new();
    for child in revisions.old.iter().flat_map(|old| old.by_role.values()) {
        requests.push((*child, SyncRequest::default()));
    }
    let desired: Vec<u64> = units.iter().map(|unit| unit.desired).collect();
    for child in revisions.target.values() {
        let in_spec = slice.roles.iter().find(|role| role.role == child.role);
        let request = SyncRequest {
            spec_counts: in_spec.map(RoleTarget::sub_role_counts),
            baseline: units::sub_role_counts(units, &child.role, &desired).non_empty(),
            ..SyncRequest::default()
        };
        requests.push((*child, request));
    }
    requests
        .into_iter()
        .map(|(child, request)| (child, sync_child(child, &request, true)))
        .filter(|(_, sync)| !matches!(sync, ChildSync::NoSubRoles | ChildSync::Converged))
        .collect()
}

/// The actions and events of one reconcile, collected in order.
struct RolloutWrites<'a> {
    verdict: SliceVerdict,
    revisions: &'a Revisions<'a>,
    units: &'a [RolloutUnit<'a>],
    /// The `initial-replicas` annotations to write, by LeaderWorkerSet name. An entry is removed
    /// when it is merged into a patch of `spec.replicas`.
    baselines: BTreeMap<Arc<str>, u64>,
    actions: Vec<SliceAction>,
    events: Vec<SliceEvent>,
    errors: Vec<SliceError>,
}

/// The actions that scale the LeaderWorkerSets of one revision.
#[derive(Default)]
struct RevisionResize {
    actions: Vec<SliceAction>,
    /// The roles whose replicas change, as `role` or `role/subRole`.
    units: Vec<String>,
}

impl<'a> RolloutWrites<'a> {
    fn new(
        verdict: SliceVerdict,
        revisions: &'a Revisions<'a>,
        units: &'a [RolloutUnit<'a>],
    ) -> Self {
        Self {
            verdict,
            revisions,
            units,
            baselines: BTreeMap::new(),
            actions: Vec::new(),
            events: Vec::new(),
            errors: Vec::new(),
        }
    }

    fn follow(&mut self, rollout: &SliceRollout, decision: Result<RolloutDecision, Violation>) {
        match decision {
            Ok(RolloutDecision::Complete) => self.events.push(SliceEvent::Completed),
            Ok(RolloutDecision::AwaitingReadiness) => {}
            Ok(RolloutDecision::Blocked) => {
                self.report_blocked(&blocked_message(self.units, rollout))
            }
            Ok(RolloutDecision::Step(step)) => self.take_step(rollout, &step),
            Err(violation) => self.errors.push(violation.into()),
        }
    }

    /// Adds the actions and events that scale the old and the new revision to the counts in `step`.
    fn take_step(&mut self, rollout: &SliceRollout, step: &ReplicaStep) {
        let revisions = self.revisions;
        let retiring = step.retiring.and_then(|index| revisions.old.get(index));
        let growth = self.resize(&revisions.target, &step.target);
        let retirement = match retiring {
            Some(old) => self.resize(&old.by_role, &step.old),
            None => RevisionResize::default(),
        };
        let in_order = if self.units.iter().any(|unit| unit.key.sub_role.is_some()) {
            // With sub-roles, write the scale-up first. If it came second and failed, its retry
            // would have to wait for the scale-down, which takes several reconciles.
            // Test: `growth_is_written_before_the_retirement_of_sub_roles`.
            [growth.actions, retirement.actions]
        } else {
            [retirement.actions, growth.actions]
        };
        self.actions.extend(in_order.into_iter().flatten());

        match (step.kind, retiring) {
            (StepKind::Bootstrap, _) => self.events.push(SliceEvent::BootstrapSurge {
                roles: growth.units,
            }),
            (StepKind::ReleaseCapacity, _) => self.events.push(SliceEvent::ReleasingCapacity {
                retired: retirement.units,
                withdrawn: growth.units,
                cannot_serve: retiring.is_some() && step.retiring == rollout.reclaimable,
            }),
            (StepKind::Fallback, Some(old)) => self.events.push(SliceEvent::AvailabilityFallback {
                revision: old.revision.clone(),
                roles: retirement.units,
            }),
            // The other steps stay within `maxSurge` and `maxUnavailable`, so they need no warning.
            _ => {}
        }
    }

    /// Scales the children of one revision to `next`, which has one count per role or sub-role.
    fn resize(&mut self, children: &ByRole<'_>, next: &[u64]) -> RevisionResize {
        let mut resize = RevisionResize::default();
        let mut synced_roles = BTreeSet::new();
        for (unit, count) in zip(self.units, next) {
            let ScalingUnit { role, sub_role } = &unit.key;
            let Some(child) = children.get(role) else {
                continue;
            };
            if child.replicas_of(sub_role.as_deref()) == *count {
                continue;
            }
            resize.units.push(unit.key.to_string());
            if sub_role.is_none() {
                resize.actions.push(SliceAction::Update {
                    child: child.name.clone(),
                    initial: self.baselines.remove(&child.name),
                    replicas: Some(Scale {
                        from: child.replicas,
                        to: *count,
                        emits_event: true,
                    }),
                });
            } else if synced_roles.insert(role) {
                // One action changes all sub-role counts of the child.
                let request = SyncRequest {
                    target: Some(units::sub_role_counts(self.units, role, next)),
                    ..SyncRequest::default()
                };
                if let ChildSync::Write(action) = sync_child(child, &request, true) {
                    resize.actions.push(*action);
                }
            }
        }
        resize
    }

    fn create_target(&mut self, children: Vec<MissingChild>, deferred: &DeferredCreations) {
        for child in children {
            self.actions.extend(child.create(deferred));
        }
        if self.revisions.target.is_empty() && !deferred.suppresses_start_event {
            self.events.push(SliceEvent::Started);
        }
    }

    fn sync_sub_roles(&mut self, children: Vec<(&ChildSummary, ChildSync)>) {
        for (child, sync) in children {
            match sync {
                ChildSync::NoSubRoles | ChildSync::Converged => {}
                ChildSync::Write(action) => self.actions.push(*action),
                ChildSync::Wait => {
                    let name = &child.name;
                    self.report_blocked(&format!("waiting for {name} to reach its replica count"));
                }
                ChildSync::Invalid(error) => self.errors.push(error),
            }
        }
    }

    fn report_blocked(&mut self, reason: &str) {
        let reason = if self.verdict == SliceVerdict::AwaitingMinReady {
            format!("{reason} (waiting for minReadySeconds)")
        } else {
            reason.to_owned()
        };
        self.events.push(SliceEvent::Blocked { reason });
    }

    /// Sets a missing or invalid `initial-replicas` annotation of an old child to its current
    /// replicas. Children with sub-roles are repaired by the sub-role sync instead.
    // Test: `missing_baseline_is_repaired_with_an_event`.
    fn repair_old_baselines(&mut self) {
        for child in self.revisions.old_children() {
            if child.initial.is_some() || child.sub_role_state.is_some() {
                continue;
            }
            self.baselines.insert(child.name.clone(), child.replicas);
            self.events.push(SliceEvent::InitialReplicasMissing {
                child: child.name.clone(),
                replicas: child.replicas,
            });
        }
    }

    /// Records each new LeaderWorkerSet's desired replicas in its `initial-replicas` annotation. If
    /// another update interrupts the rollout, the spec no longer shows this revision's intended
    /// size.
    // Test: `target_baseline_follows_the_desired_replicas`.
    fn update_target_baselines(&mut self) {
        for child in self.revisions.target.values() {
            if child.sub_role_state.is_some() {
                continue;
            }
            let desired = units::desired_of(self.units, &child.role);
            if child.initial != Some(desired) {
                self.baselines.insert(child.name.clone(), desired);
            }
        }
    }

    /// Deletes the LeaderWorkerSets of old revisions that already had 0 replicas before this
    /// reconcile.
    fn delete_retired(&mut self) {
        let old = self.revisions.old.as_slice();
        // Keep one old revision until the new one is ready. Without an old LeaderWorkerSet, the
        // next reconcile would treat the rollout as finished although the new groups are not ready.
        // Test: `newest_retired_revision_remains_until_completion`.
        let keeps_newest =
            self.verdict != SliceVerdict::Complete && old.iter().all(|old| old.is_retired());
        let deletable = match old {
            [_newest, older @ ..] if keeps_newest => older,
            all => all,
        };
        let is_in_progress = !matches!(
            self.verdict,
            SliceVerdict::Complete | SliceVerdict::TooLarge
        );
        for revision in deletable.iter().filter(|old| old.is_retired()) {
            // If the revision has PVCs to delete, keep it until the rollout completes. The PVCs are
            // deleted only then, together with their LeaderWorkerSet. A slice that is `TooLarge`
            // to plan does not count as in progress, so its retired revisions go at once.
            // Test: `retired_revision_with_deletable_claims_remains_until_completion`.
            if is_in_progress && revision.children.iter().any(|it| it.has_deletable_claims) {
                continue;
            }
            for child in &revision.children {
                // Keep a LeaderWorkerSet that still owns a PVC, because the garbage collector would
                // delete the PVC with it.
                // Test: `retired_child_is_not_deleted_while_it_owns_a_claim`.
                if !child.awaits_claims {
                    let child = child.name.clone();
                    self.actions.push(SliceAction::Delete { child });
                }
            }
        }
    }

    /// Builds the plan. The `initial-replicas` annotations are written first, so that a crash
    /// cannot leave new replica counts with an outdated annotation.
    // Test: `target_baseline_follows_the_desired_replicas`.
    fn finish(self) -> SlicePlan {
        let baselines = self
            .baselines
            .into_iter()
            .map(|(child, replicas)| SliceAction::Update {
                child,
                initial: Some(replicas),
                replicas: None,
            });
        SlicePlan {
            verdict: self.verdict,
            actions: baselines.chain(self.actions).collect(),
            events: self.events,
            errors: self.errors,
        }
    }
}

/// Returns the message for a blocked rollout. It lists the roles with unready new groups as
/// `role: ready/replicas`.
fn blocked_message(units: &[RolloutUnit<'_>], rollout: &SliceRollout) -> String {
    let waiting: Vec<String> = zip(units, &rollout.roles)
        .filter(|(_, role)| role.is_starting())
        .map(|(unit, role)| {
            let target = role.target;
            format!("{}: {}/{}", unit.key, target.committed, target.replicas)
        })
        .collect();
    if waiting.is_empty() {
        "no role can be scaled safely yet".to_owned()
    } else {
        format!(
            "waiting for new groups to be ready ({})",
            waiting.join(", ")
        )
    }
}
