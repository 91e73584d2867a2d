//! Stores the roles of each revision in a ControllerRevision, for `kubectl lws rollout undo`.
//!
//! A rollout does not wait for these writes. It reads the history only to recognize that the spec
//! is equivalent to a running revision. A revision that has children but no ControllerRevision, as
//! after an upgrade during a rollout, is rebuilt from those children.

use std::collections::BTreeSet;
use std::sync::Arc;

use lws_api::disaggregatedset::Role;
use lws_api::names::ds_label;
use lws_api::packed::Packed;
use lws_model::{Ds, Revision, state};
use lws_resources::ds_revision;
use lws_resources::templates::ds_hash;

use super::adoption::original_role;
use super::slice_domains::without_ineffective_request;
use super::target::TargetRevision;
use crate::children::{DsChild, DsChildren, newest_first};

/// The maximum number of revisions to rebuild from children. It bounds the work, because a user can
/// create any number of LeaderWorkerSets with the DisaggregatedSet's owner reference.
const MAX_REBUILT: usize = 16;

/// One revision of a DisaggregatedSet.
#[derive(Clone, Debug, PartialEq)]
pub struct DsHistoryEntry {
    /// The position in the history. A rollback gives its revision the next free number.
    pub number: i64,
    /// The revision label of the children at the time when the revision was recorded.
    pub revision: String,
    /// Whether the revision matches the spec.
    pub is_current: bool,
    /// Whether the revision is current or still has LeaderWorkerSets.
    pub is_in_use: bool,
    /// The ControllerRevision, or `None` if the controller has yet to create it.
    pub object: Option<Arc<Revision>>,
    /// The content hash of the roles, which names the ControllerRevision.
    pub(crate) hash: String,
    /// The `data` field of the ControllerRevision.
    pub(crate) data: Packed,
}

impl DsHistoryEntry {
    fn stored(object: &Arc<Revision>) -> Self {
        Self {
            number: object.number,
            revision: object.meta.label(ds_label::REVISION).to_owned(),
            is_current: false,
            is_in_use: false,
            object: Some(object.clone()),
            hash: state::content_hash(&object.meta)
                .unwrap_or_default()
                .to_owned(),
            data: object.data.clone(),
        }
    }

    /// Builds the entry of a revision that has no ControllerRevision yet.
    fn unrecorded(revision: &str, roles: &[Role]) -> Self {
        Self {
            number: 0,
            revision: revision.to_owned(),
            is_current: false,
            is_in_use: true,
            object: None,
            hash: ds_hash::hash(roles),
            data: Packed::new(&ds_revision::data(roles)),
        }
    }

    /// Checks whether `child` belongs to this revision.
    pub(super) fn describes(&self, child: &DsChild) -> bool {
        child.revision() == self.revision || child.content_hash() == Some(&self.hash)
    }
}

/// Lists the revisions by ascending number. The last entry is the current revision.
///
/// Entries have the numbers that the controller will assign, even if it has not written them yet.
/// ControllerRevisions that `ds` does not control are ignored.
///
/// For example, after updates from A to B to C, the history is 1 A, 2 B, 3 C. An undo to A gives 2
/// B, 3 C, 4 A, as for a Deployment.
pub fn list(ds: &Ds, children: &DsChildren, revisions: &[Arc<Revision>]) -> Vec<DsHistoryEntry> {
    let effective = without_ineffective_request(ds, children, revisions, true);
    let ds = effective.as_ref().unwrap_or(ds);
    entries(
        ds,
        children,
        &TargetRevision::resolve_with_history(ds, children, revisions),
        revisions,
    )
}

/// Lists the revisions like [`list`], for a caller that has already determined the current
/// (`target`) revision.
pub(crate) fn entries(
    ds: &Ds,
    children: &DsChildren,
    target: &TargetRevision,
    revisions: &[Arc<Revision>],
) -> Vec<DsHistoryEntry> {
    let mut entries: Vec<DsHistoryEntry> = revisions
        .iter()
        .filter(|object| object.meta.is_controlled_by(&ds.meta.uid))
        .map(DsHistoryEntry::stored)
        .collect();
    entries.sort_by_key(|entry| entry.number);
    let mut used = BTreeSet::new();
    for child in &children.list {
        used.insert(child.revision());
        used.extend(child.content_hash());
    }
    for entry in &mut entries {
        entry.is_in_use = used.contains(&*entry.revision) || used.contains(&*entry.hash);
    }

    // Find the current revision by its content hash, or else by its revision label. Equivalent
    // roles can have different hashes, so the stored hash may not be the spec's.
    let position = entries
        .iter()
        .rposition(|entry| entry.hash == target.hash)
        .or_else(|| {
            entries
                .iter()
                .rposition(|entry| entry.revision == target.revision)
        });
    let mut current = match position {
        Some(position) => entries.remove(position),
        None => DsHistoryEntry::unrecorded(&target.revision, &ds.spec.roles),
    };
    (current.is_current, current.is_in_use) = (true, true);

    // Add the old revisions that have children but no ControllerRevision, oldest first.
    let old = children
        .list
        .iter()
        .filter(|child| child.revision() != target.revision);
    for (revision, children) in newest_first(old).into_iter().take(MAX_REBUILT).rev() {
        let known = || entries.iter().chain([&current]);
        if children
            .first()
            .is_some_and(|child| known().any(|entry| entry.describes(child)))
        {
            continue;
        }
        // Skip a revision whose content hash is already listed. Upstream (the Go controller) can
        // create two revisions that differ only in fields that the content hash ignores.
        if let Some(rebuilt) = rebuild(ds, revision, children)
            && known().all(|entry| entry.hash != rebuilt.hash)
        {
            append(&mut entries, rebuilt);
        }
    }
    append(&mut entries, current);
    entries
}

/// Appends `entry`, and raises its revision number above the previous entry's if necessary.
fn append(entries: &mut Vec<DsHistoryEntry>, mut entry: DsHistoryEntry) {
    let next = entries
        .last()
        .map_or(1, |last| last.number.saturating_add(1));
    entry.number = entry.number.max(next);
    entries.push(entry);
}

/// Rebuilds a history entry from the children of `revision`. Returns `None` if all are terminating,
/// or if one has unknown fields.
fn rebuild(ds: &Ds, revision: &str, mut children: Vec<&DsChild>) -> Option<DsHistoryEntry> {
    if children.iter().all(|child| child.is_terminating())
        || children
            .iter()
            .any(|child| child.lws.unsupported.blocks_rollout())
    {
        return None;
    }
    children.sort_by(|a, b| a.role().cmp(b.role()));
    children.dedup_by(|a, b| a.role() == b.role());
    let roles: Vec<Role> = children
        .into_iter()
        .map(|child| original_role(ds, child))
        .collect::<Option<_>>()?;
    Some(DsHistoryEntry::unrecorded(revision, &roles))
}
