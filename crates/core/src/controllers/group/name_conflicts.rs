//! Checks that the pod names of a new worker StatefulSet are free.
//!
//! A new leader usually exists long before the old workers have terminated. If its StatefulSet were
//! created immediately, the StatefulSet controller would hit name conflicts and back off, which
//! stalls large rollouts.

use super::Group;
use crate::model::{Pod, Uid};

/// The availability of a group's worker names.
#[derive(Debug, PartialEq)]
pub(super) enum Names<'a> {
    Free,
    /// Pods that will be removed hold some names. Their deletion triggers a reconcile.
    Held,
    /// A pod of another, existing controller holds a name.
    Foreign(&'a Pod),
}

/// Checks the names `<StatefulSet>-1` to `<StatefulSet>-<size - 1>`. Ownerless pods are ignored,
/// because the StatefulSet controller adopts or reports them.
pub(super) fn names<'a>(group: &Group<'a>) -> Names<'a> {
    let holders =
        group.snapshot.holders.iter().filter(|(ordinal, pod)| {
            (1..group.size()).contains(ordinal) && pod.meta.owner.is_some()
        });
    let mut names = Names::Free;
    for (_, pod) in holders {
        if is_passing(group, pod) {
            names = Names::Held;
        } else {
            return Names::Foreign(pod);
        }
    }
    names
}

/// Returns whether the pod is terminating or its StatefulSet no longer exists.
fn is_passing(group: &Group<'_>, pod: &Pod) -> bool {
    let exists = |uid: &Uid| {
        group
            .snapshot
            .controllers
            .iter()
            .any(|set| set.meta.uid == *uid)
    };
    let lost_its_set = pod
        .meta
        .owner
        .as_ref()
        .is_some_and(|owner| owner.kind == "StatefulSet" && !exists(&owner.uid));
    pod.meta.is_terminating() || lost_its_set
}
