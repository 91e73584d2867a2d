//! Groups the children of a slice by revision.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use lws_model::was_rolled_back;

use super::state::{ChildSummary, Slice};

/// One child LeaderWorkerSet per role name.
pub(super) type ByRole<'a> = BTreeMap<&'a Arc<str>, &'a ChildSummary>;

/// The child LeaderWorkerSets of a slice, grouped by revision.
pub(super) struct Revisions<'a> {
    /// Children of the target (new) revision, including terminating ones.
    pub target: ByRole<'a>,
    /// The old revisions, newest first.
    pub old: Vec<OldRevision<'a>>,
}

/// The LeaderWorkerSets of an old revision. Terminating ones are omitted, because they need no
/// scaling or deletion.
// Tests: `terminating_old_children_are_ignored`, `terminating_old_child_is_not_deleted_again`.
pub(super) struct OldRevision<'a> {
    pub revision: &'a Arc<str>,
    /// The newest child of each role.
    pub by_role: ByRole<'a>,
    /// All children, including duplicates of a role.
    pub children: Vec<&'a ChildSummary>,
}

impl OldRevision<'_> {
    /// Checks whether every role has 0 replicas.
    pub fn is_retired(&self) -> bool {
        self.by_role.values().all(|child| child.replicas == 0)
    }
}

impl<'a> Revisions<'a> {
    /// Groups the children. Old revisions are ordered by their newest child and then by name.
    pub fn new(slice: &'a Slice) -> Self {
        let mut target = Vec::new();
        let mut old: BTreeMap<&Arc<str>, Vec<&ChildSummary>> = BTreeMap::new();
        for child in &slice.children {
            if child.revision == slice.revision {
                target.push(child);
            } else if !child.is_terminating {
                old.entry(&child.revision).or_default().push(child);
            }
        }
        let mut old: Vec<OldRevision<'_>> = old
            .into_iter()
            .map(|(revision, children)| OldRevision {
                revision,
                by_role: by_role(&children),
                children,
            })
            .collect();
        old.sort_by_key(|old| Reverse(old.children.iter().map(|child| child.created).max()));
        Self {
            target: by_role(&target),
            old,
        }
    }

    /// Counts the old revisions that the user has [rolled back](was_rolled_back) from. They are the
    /// first entries of `old`.
    pub fn rolled_back(&self) -> usize {
        let target = self.target.values().filter_map(|child| child.created).max();
        self.old.partition_point(|old| {
            old.children
                .iter()
                .any(|child| was_rolled_back(child.created, target))
        })
    }

    pub fn old_children(&self) -> impl Iterator<Item = &'a ChildSummary> {
        self.old.iter().flat_map(|old| old.children.iter().copied())
    }
}

/// Picks the newest child of each role, and the greatest name on ties. Duplicates exist only if a
/// user copied or relabeled a child.
// Test: `newest_duplicate_child_is_used`.
fn by_role<'a>(children: &[&'a ChildSummary]) -> ByRole<'a> {
    let mut children = children.to_vec();
    children.sort_by_key(|child| (child.created, &child.name));
    children
        .into_iter()
        .map(|child| (&child.role, child))
        .collect()
}
