//! Scales a slice that has no old revision. Rollout limits do not apply, so each role moves
//! directly to its desired replicas.

use super::actions::{MissingChild, SlicePlan, SliceVerdict};
use super::creation::DeferredCreations;
use super::revisions::Revisions;
use super::state::{ChildSummary, Slice};
use super::sync::{ChildSync, sync_child};
use crate::sub_roles::SyncRequest;
use crate::targets::RoleTarget;

/// The next change of one role.
enum RoleScaling<'a> {
    Create(MissingChild),
    /// Wait for the terminating LeaderWorkerSet, because its replacement needs the same name.
    // Test: `terminating_child_is_recreated_after_its_deletion`.
    AwaitDeletion,
    /// Scale a LeaderWorkerSet without sub-roles to these replicas, in one patch.
    Resize(&'a ChildSummary, u64),
    SyncSubRoles(ChildSync),
}

/// Creates or scales the child of each role, in spec order.
pub(super) fn plan(
    slice: &Slice,
    revisions: &Revisions<'_>,
    deferred: &DeferredCreations,
) -> SlicePlan {
    let roles: Vec<_> = slice
        .roles
        .iter()
        .map(|role| assess(role, revisions))
        .collect();
    let verdict = SliceVerdict::Scaling {
        is_unfinished: roles.iter().any(RoleScaling::is_unfinished),
    };

    let (mut actions, mut errors) = (Vec::new(), Vec::new());
    for role in roles {
        match role {
            RoleScaling::Create(child) => actions.extend(child.create(deferred)),
            RoleScaling::AwaitDeletion => {}
            // Also update `initial-replicas`, which the next rollout uses as this revision's full
            // size.
            // Test: `baseline_and_replicas_change_in_one_write`.
            RoleScaling::Resize(child, desired) => actions.extend(child.resize(desired, desired)),
            RoleScaling::SyncSubRoles(sync) => match sync {
                ChildSync::Write(action) => actions.push(*action),
                ChildSync::Invalid(error) => errors.push(error),
                ChildSync::NoSubRoles | ChildSync::Converged | ChildSync::Wait => {}
            },
        }
    }
    SlicePlan {
        verdict,
        actions,
        events: Vec::new(),
        errors,
    }
}

fn assess<'a>(role: &RoleTarget, revisions: &Revisions<'a>) -> RoleScaling<'a> {
    let Some(&child) = revisions.target.get(&role.role) else {
        return RoleScaling::Create(MissingChild::new(role, revisions));
    };
    if child.is_terminating {
        return RoleScaling::AwaitDeletion;
    }
    match sync_child(child, &sync_request(role), false) {
        ChildSync::NoSubRoles => RoleScaling::Resize(child, role.replicas),
        sync => RoleScaling::SyncSubRoles(sync),
    }
}

impl RoleScaling<'_> {
    /// Checks whether the role needs another reconcile after this one.
    fn is_unfinished(&self) -> bool {
        match self {
            Self::Create(_) | Self::Resize(..) => false,
            Self::AwaitDeletion => true,
            Self::SyncSubRoles(sync) => matches!(sync, ChildSync::Write(_) | ChildSync::Wait),
        }
    }
}

/// Builds the request that sets each sub-role's replicas and full size to the values in the spec.
fn sync_request(role: &RoleTarget) -> SyncRequest {
    let counts = role.sub_role_counts();
    SyncRequest {
        target: counts.clone().non_empty(),
        baseline: counts.clone().non_empty(),
        spec_counts: Some(counts),
        is_only_revision: true,
    }
}
