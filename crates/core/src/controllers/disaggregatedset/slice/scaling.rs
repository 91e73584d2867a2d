//! Scales a slice that has no old revision. Rollout limits do not apply, so each role moves
//! directly to its desired replicas.
//!
//! See `docs/design/disaggregatedset.md#terms` for *slice*, *child* and related terms.

use super::revisions::Revisions;
use super::sub_roles::{SyncAction, sync_sub_roles};
use super::{Child, Scale, Slice, SliceAction, SlicePlan};
use crate::controllers::disaggregatedset::sub_roles::SyncRequest;
use crate::controllers::disaggregatedset::targets::RoleTarget;
use crate::plan::OnError;

/// Creates or scales the child of each role, in spec order.
pub(super) fn plan(slice: &Slice) -> SlicePlan {
    let revisions = Revisions::new(slice);
    let mut slice_plan = SlicePlan {
        actions: Vec::new(),
        on_error: OnError::Continue,
        events: Vec::new(),
        needs_requeue: false,
        errors: Vec::new(),
    };
    for target in &slice.roles {
        match revisions.target.get(&target.role) {
            None => slice_plan.actions.push(SliceAction::Create {
                role: target.role.clone(),
                replicas: target.replicas,
                initial_replicas: target.replicas,
            }),
            // The new child needs the same name, so it can be created only after the deletion.
            Some(child) if child.is_terminating => slice_plan.needs_requeue = true,
            Some(child) => scale_child(child, target, &mut slice_plan),
        }
    }
    slice_plan
}

fn scale_child(child: &Child, target: &RoleTarget, slice_plan: &mut SlicePlan) {
    let counts = target.counts();
    let has_sub_roles = !counts.is_empty();
    let request = SyncRequest {
        target: has_sub_roles.then(|| counts.clone()),
        baseline: has_sub_roles.then(|| counts.clone()),
        spec_counts: Some(counts),
        is_only_revision: true,
    };
    match sync_sub_roles(child, &request, false) {
        SyncAction::NoSubRoles => slice_plan.actions.extend(resize(child, target.replicas)),
        SyncAction::Converged => {}
        SyncAction::InProgress(action) => {
            slice_plan.actions.extend(action);
            slice_plan.needs_requeue = true;
        }
        SyncAction::Invalid(error) => slice_plan.errors.push(error),
    }
}

/// Sets `spec.replicas` and `initial-replicas`, which the next rollout measures its drain against.
fn resize(child: &Child, desired: u64) -> Option<SliceAction> {
    let initial = (child.initial != Some(desired)).then_some(desired);
    let replicas = (child.replicas != desired).then_some(Scale {
        from: child.replicas,
        to: desired,
        emits_event: false,
    });
    (initial.is_some() || replicas.is_some()).then(|| SliceAction::Update {
        child: child.name.clone(),
        initial,
        replicas,
    })
}
