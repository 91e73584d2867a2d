//! Builds the input for scaling a slice whose rollout is stopped.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::revisions::{ByRole, Revisions};
use super::state::{ChildSummary, Slice, SliceStop};
use super::units::{self, RolloutUnit};
use crate::planner::{RunningLimits, RunningRevision, RunningSlice};
use crate::targets::ScalingUnit;

/// The children of one revision that are not terminating.
pub(super) struct RevisionChildren<'a> {
    pub revision: &'a Arc<str>,
    pub by_role: ByRole<'a>,
}

/// Lists the revisions that have children, longest-running first.
pub(super) fn by_age<'a>(slice: &'a Slice, revisions: &Revisions<'a>) -> Vec<RevisionChildren<'a>> {
    let mut list: Vec<RevisionChildren<'a>> = revisions
        .old
        .iter()
        .rev()
        .map(|old| RevisionChildren {
            revision: old.revision,
            by_role: old.by_role.clone(),
        })
        .collect();
    let mut by_role = revisions.target.clone();
    by_role.retain(|_, child| !child.is_terminating);
    if !by_role.is_empty() {
        // Insert the current revision by age. After a rollback, it is older than the revisions that
        // it replaces.
        // Test: `scale_up_uses_the_longest_running_revision_that_serves`.
        let position = list.len() - revisions.rolled_back();
        let revision = &slice.revision;
        list.insert(position, RevisionChildren { revision, by_role });
    }
    list
}

/// Counts the groups of `revisions`. Returns `None` while any child's readiness is unknown, or if
/// the slice is too large to be planned.
pub(super) fn count(
    slice: &Slice,
    revisions: &[RevisionChildren<'_>],
    units: &[RolloutUnit<'_>],
) -> Option<RunningSlice> {
    if units::is_too_large(revisions.len(), units.len()) {
        return None;
    }
    let in_spec: BTreeMap<&ScalingUnit, u64> = slice
        .roles
        .iter()
        .flat_map(|role| &role.units)
        .map(|unit| (&unit.key, unit.replicas))
        .collect();
    // Apply a scale-down at once, because a paused or failed rollout may never end. But if an
    // autoscaler asks for 0, keep one group, or a bad revision would count as fully rolled out.
    // Test: `autoscaler_cannot_scale_a_stopped_rollout_to_0`.
    let desired = |unit: &RolloutUnit<'_>| {
        let replicas = *in_spec.get(&unit.key)?;
        Some(replicas.max(unit.desired.min(1)))
    };
    let mut running = Vec::new();
    for revision in revisions {
        let mut roles = Vec::new();
        for unit in units {
            let sub_role = unit.key.sub_role.as_deref();
            roles.push(match revision.by_role.get(&unit.key.role) {
                Some(child) if has_unit(child, sub_role) => Some(child.counts_of(sub_role)?),
                Some(_) | None => None,
            });
        }
        let mut children = revision.by_role.values();
        running.push(RunningRevision {
            has_served: children.all(|it| it.was_ever_available || it.initial == Some(0)),
            is_target: *revision.revision == slice.revision,
            roles,
        });
    }
    let limit = |unit: &RolloutUnit<'_>| RunningLimits {
        max_surge: unit.limits.max_surge,
        max_unavailable: unit.limits.max_unavailable,
    };
    Some(RunningSlice {
        limits: units.iter().map(limit).collect(),
        desired: units.iter().map(desired).collect(),
        revisions: running,
        awaits_target: slice.stop == Some(SliceStop::AwaitingTarget),
    })
}

/// Checks whether `child` has the given sub-role. For `None`, checks that it has no sub-roles.
pub(super) fn has_unit(child: &ChildSummary, sub_role: Option<&str>) -> bool {
    match sub_role {
        Some(name) => child
            .sub_role_replicas()
            .is_some_and(|counts| counts.contains(name)),
        None => child.sub_role_state.is_none(),
    }
}
