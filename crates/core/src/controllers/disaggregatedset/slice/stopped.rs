//! Plans one reconcile of a slice whose rollout is [stopped](SliceStop): it is only scaled.

use std::iter::zip;

use super::actions::{SliceError, SliceEvent, SlicePlan, SliceVerdict};
use super::creation::{self, DeferredCreations};
use super::revisions::Revisions;
use super::running::{self, RevisionChildren};
use super::state::{ChildSummary, Slice, SliceStop};
use super::sync::{ChildSync, sync_child};
use super::units::{self, RolloutUnit};
use crate::controllers::disaggregatedset::planner::StoppedSize;
use crate::controllers::disaggregatedset::sub_roles::{SubRoleCounts, SyncRequest};
use crate::controllers::disaggregatedset::targets::RoleTarget;

/// The message for a rollout that is stopped by its target.
const AWAITS_RECOVERY: &str = "the new revision is failing, lacks room or is past its progress \
                               deadline, so no group is replaced until it recovers";

/// The next change of one child.
enum StoppedChange<'a> {
    /// The child has no sub-roles, so one patch brings it to this size.
    Resize(&'a ChildSummary, StoppedSize),
    SyncSubRoles(ChildSync),
}

/// The changes that a stopped slice needs.
struct StoppedScaling<'a> {
    changes: Vec<StoppedChange<'a>>,
    /// More may be needed once the groups have been observed, for which no watch event is certain.
    is_unsettled: bool,
}

/// Scales the children of all revisions, and creates the missing ones of a rollout that has begun.
pub(super) fn plan(
    slice: &Slice,
    revisions: &Revisions<'_>,
    deferred: &DeferredCreations,
    stop: SliceStop,
) -> SlicePlan {
    let units = units::list(slice, revisions);
    let by_age = running::by_age(slice, revisions);
    // Such a slice cannot be scaled. Without the error, it would be requeued forever, and the user
    // would not learn why. Test: `stopped_slice_with_too_many_revisions_is_only_reported`.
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
            is_unfinished: scaling.is_unsettled || stop == SliceStop::AwaitingOtherSlices,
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
    // Readiness per sub-role is reliable only once the labels match the recorded counts. Until
    // then, no role is scaled. Test: `no_role_is_scaled_until_every_group_has_its_sub_role_label`.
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
                is_unsettled: true,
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
        is_unsettled: !running.is_settled(),
    }
}

/// Requests the current size. Only the target follows the sub-roles of the spec.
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
