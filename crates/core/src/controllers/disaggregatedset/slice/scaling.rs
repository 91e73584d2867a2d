//! Scales a slice that has no old revision. Rollout limits do not apply, so each role moves
//! directly to its desired replicas.

use super::actions::{Scale, SliceAction, SlicePlan, SliceVerdict};
use super::revisions::Revisions;
use super::state::{ChildSummary, Slice};
use super::sync::{ChildSync, sync_child};
use crate::controllers::disaggregatedset::sub_roles::SyncRequest;
use crate::controllers::disaggregatedset::targets::RoleTarget;

/// Creates or scales the child of each role, in spec order.
pub(super) fn plan(slice: &Slice, revisions: &Revisions<'_>) -> SlicePlan {
    let (mut actions, mut errors) = (Vec::new(), Vec::new());
    let (mut creates_children, mut is_unfinished) = (false, false);
    for role in &slice.roles {
        let Some(child) = revisions.target.get(&role.role) else {
            creates_children = true;
            actions.push(SliceAction::Create {
                role: role.role.clone(),
                replicas: role.replicas,
                initial_replicas: role.replicas,
            });
            continue;
        };
        if child.is_terminating {
            // The new child needs the same name, so it can be created only after the deletion.
            is_unfinished = true;
            continue;
        }
        match sync_child(child, &sync_request(role), false) {
            ChildSync::NoSubRoles => actions.extend(resize(child, role.replicas)),
            ChildSync::Converged => {}
            ChildSync::Write(action) => {
                is_unfinished = true;
                actions.push(*action);
            }
            ChildSync::Wait => is_unfinished = true,
            ChildSync::Invalid(error) => errors.push(error),
        }
    }
    SlicePlan {
        verdict: SliceVerdict::Scaling {
            creates_children,
            is_unfinished,
        },
        actions,
        events: Vec::new(),
        errors,
    }
}

/// Requests the sub-roles of the spec, as both the current and the full size.
fn sync_request(role: &RoleTarget) -> SyncRequest {
    let counts = role.sub_role_counts();
    SyncRequest {
        target: counts.clone().non_empty(),
        baseline: counts.clone().non_empty(),
        spec_counts: Some(counts),
        is_only_revision: true,
    }
}

/// Sets `spec.replicas` and `initial-replicas`, which the next rollout measures its drain against.
fn resize(child: &ChildSummary, desired: u64) -> Option<SliceAction> {
    let (mut initial, mut replicas) = (None, None);
    if child.initial != Some(desired) {
        initial = Some(desired);
    }
    if child.replicas != desired {
        replicas = Some(Scale {
            from: child.replicas,
            to: desired,
            emits_event: false,
        });
    }
    if initial.is_none() && replicas.is_none() {
        return None;
    }
    Some(SliceAction::Update {
        child: child.name.clone(),
        initial,
        replicas,
    })
}
