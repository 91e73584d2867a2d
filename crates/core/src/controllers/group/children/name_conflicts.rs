//! Checks that the pod names of a new worker StatefulSet are free.
//!
//! A new leader usually exists long before the old workers have terminated. If its StatefulSet were
//! created immediately, the StatefulSet controller would hit name conflicts and back off, which
//! stalls large rollouts.

use crate::controllers::group::context::GroupContext;
use crate::model::Pod;

/// The availability of a group's worker names.
#[derive(Debug, PartialEq)]
pub(super) enum NameAvailability<'a> {
    Free,
    /// Pods that will be removed hold some names. Their deletion triggers a reconcile.
    AwaitingDeletion,
    /// A pod of another, existing controller holds a name.
    Foreign(&'a Pod),
}

/// Checks the names `<StatefulSet>-1` to `<StatefulSet>-<size - 1>`. Ownerless pods are ignored,
/// because the StatefulSet controller adopts or reports them.
pub(super) fn check_worker_names<'a>(group: &GroupContext<'a>) -> NameAvailability<'a> {
    let pods = group.snapshot.pods_with_worker_names.iter();
    let conflicting = pods.filter(|(ordinal, pod)| {
        (1..group.size()).contains(ordinal) && pod.meta.controller_ref.is_some()
    });
    let mut names = NameAvailability::Free;
    for (_, pod) in conflicting {
        if will_be_removed(group, pod) {
            names = NameAvailability::AwaitingDeletion;
        } else {
            return NameAvailability::Foreign(pod);
        }
    }
    names
}

/// Returns whether the pod is terminating or its StatefulSet no longer exists.
fn will_be_removed(group: &GroupContext<'_>, pod: &Pod) -> bool {
    let is_sts_deleted = pod.meta.controller_ref.as_ref().is_some_and(|owner| {
        owner.kind == "StatefulSet" && group.snapshot.controller_sts(owner).is_none()
    });
    pod.meta.is_terminating() || is_sts_deleted
}
