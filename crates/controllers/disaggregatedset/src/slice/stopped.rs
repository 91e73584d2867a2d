//! Plans one reconcile of a slice whose rollout is [stopped](SliceStop). The slice is scaled, but
//! no group is replaced.

use std::iter::zip;

use super::actions::{SliceError, SliceEvent, SlicePlan, SliceVerdict};
use super::creation::{self, DeferredCreations};
use super::revisions::Revisions;
use super::running::{self, RevisionChildren};
use super::state::{ChildSummary, Slice, SliceStop};
use super::sync::{ChildSync, sync_child};
use super::units::{self, RolloutUnit};
use crate::planner::StoppedSize;
use crate::sub_roles::{SubRoleCounts, SyncRequest};
use crate::targets::RoleTarget;

/// The event message for a rollout that waits for its new revision to recover.
const AWAITS_RECOVERY: &str = "the new revision is failing, lacks capacity or is past its \
                               progress deadline, so no group is replaced until it recovers, or \
                               you correct the template or undo the rollout";

/// The next change of one child.
enum StoppedChange<'a> {
    /// Scale a LeaderWorkerSet without sub-roles to this size, in one patch.
    Resize(&'a ChildSummary, StoppedSize),
    SyncSubRoles(ChildSync),
}

/// The changes that a stopped slice needs.
struct StoppedScaling<'a> {
    changes: Vec<StoppedChange<'a>>,
    /// Whether to requeue because the last replica change has not been observed yet. Without a
    /// requeue, scaling could stall, because no watch event may follow.
    awaits_observation: bool,
}

/// Scales the LeaderWorkerSets of all revisions. If the rollout has already started, also creates
/// the missing ones of the new revision.
pub(super) fn plan(
    slice: &Slice,
    revisions: &Revisions<'_>,
    deferred: &DeferredCreations,
    stop: SliceStop,
) -> SlicePlan {
    let units = units::list(slice, revisions);
    let by_age = running::by_age(slice, revisions);
    // Report an error if the slice is too large to plan. Otherwise it would be requeued forever
    // without explanation.
    // Test: `stopped_slice_with_too_many_revisions_is_only_reported`.
    if units::is_too_large(by_age.len(), units.len()) {
        return SlicePlan {
            verdict: SliceVerdict::TooLarge,
            actions: Vec::new(),
            events: Vec::new(),
            errors: vec![SliceError::TooLarge {
                revisions: revisions.old.len(),
                roles: units.len(),
            }],
        };
    }
    let missing = creation::missing(slice, revisions);
    let scaling = assess(slice, &by_age, &units);

    let mut events = Vec::new();
    let verdict = if !missing.is_empty() {
        if revisions.target.is_empty() && !deferred.suppresses_start_event {
            events.push(SliceEvent::Started);
        }
        SliceVerdict::CreatingTarget
    } else if stop == SliceStop::AwaitingTarget {
        let reason = AWAITS_RECOVERY.to_owned();
        events.push(SliceEvent::Blocked { reason });
        SliceVerdict::Blocked
    } else {
        SliceVerdict::Scaling {
            is_unfinished: scaling.awaits_observation || stop == SliceStop::AwaitingOtherSlices,
        }
    };

    let (mut actions, mut errors) = (Vec::new(), Vec::new());
    for change in scaling.changes {
        match change {
            StoppedChange::Resize(child, size) => {
                actions.extend(child.resize(size.replicas, size.baseline));
            }
            StoppedChange::SyncSubRoles(sync) => match sync {
                ChildSync::Write(action) => actions.push(*action),
                ChildSync::Invalid(error) => errors.push(error),
                ChildSync::NoSubRoles | ChildSync::Converged | ChildSync::Wait => {}
            },
        }
    }
    actions.extend(
        missing
            .into_iter()
            .filter_map(|child| child.create(deferred)),
    );
    SlicePlan {
        verdict,
        actions,
        events,
        errors,
    }
}

fn assess<'a>(
    slice: &Slice,
    revisions: &[RevisionChildren<'a>],
    units: &[RolloutUnit<'_>],
) -> StoppedScaling<'a> {
    // Scale no role until the pods' sub-role labels match the recorded counts. Before that,
    // readiness per sub-role is unreliable.
    // Test: `no_role_is_scaled_until_every_group_has_its_sub_role_label`.
    let unsynced: Vec<_> = revisions
        .iter()
        .flat_map(|revision| revision.by_role.values())
        .map(|child| sync_child(child, &sync_request(slice, child), false))
        .filter(|sync| !matches!(sync, ChildSync::NoSubRoles | ChildSync::Converged))
        .map(StoppedChange::SyncSubRoles)
        .collect();
    let running = match running::count(slice, revisions, units) {
        Some(running) if unsynced.is_empty() => running,
        Some(_) | None => {
            return StoppedScaling {
                changes: unsynced,
                awaits_observation: true,
            };
        }
    };

    let mut changes = Vec::new();
    for (revision, sizes) in zip(revisions, running.next_sizes()) {
        for &child in revision.by_role.values() {
            let own: Vec<(&RolloutUnit<'_>, StoppedSize)> = zip(units, &sizes)
                .filter(|(unit, _)| unit.key.role == child.role)
                .filter_map(|(unit, size)| Some((unit, (*size)?)))
                .collect();
            if child.sub_role_state.is_none() {
                changes.extend(
                    own.first()
                        .map(|(_, size)| StoppedChange::Resize(child, *size)),
                );
                continue;
            }
            let by_sub_role = |count: fn(&StoppedSize) -> u64| -> SubRoleCounts {
                own.iter()
                    .filter_map(|(unit, size)| Some((unit.key.sub_role.clone()?, count(size))))
                    .collect()
            };
            let request = SyncRequest {
                target: Some(by_sub_role(|size| size.replicas)),
                baseline: Some(by_sub_role(|size| size.baseline)),
                is_only_revision: revisions.len() == 1,
                ..sync_request(slice, child)
            };
            let sync = sync_child(child, &request, false);
            changes.push(StoppedChange::SyncSubRoles(sync));
        }
    }
    StoppedScaling {
        changes,
        awaits_observation: !running.is_observed(),
    }
}

/// Builds the request for syncing the sub-role labels of `child` without scaling it. Only the new
/// revision adopts the spec's sub-roles; old revisions keep their own.
fn sync_request(slice: &Slice, child: &ChildSummary) -> SyncRequest {
    if child.revision != slice.revision {
        return SyncRequest::default();
    }
    let in_spec = slice.roles.iter().find(|role| role.role == child.role);
    SyncRequest {
        spec_counts: in_spec.map(RoleTarget::sub_role_counts),
        ..SyncRequest::default()
    }
}
