//! Finds the current ControllerRevision of a LeaderWorkerSet (LWS) and detects template changes.
//!
//! Revisions are compared semantically, because the upstream controller (kubernetes-sigs/lws) or
//! another version of this one may have serialized the same template differently, and an upgrade
//! must not restart pods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lws_api::names::label;
use lws_model::state::compute_domain::is_per_group;
use lws_model::{CompactMap, GroupView, Lws, Pod, Revision, Uid, state};
use lws_plan::ownership::is_named_after;
use lws_resources::revision::{hash_of, revision_data, revision_name, with_compute_domains};
use lws_resources::stored_revisions::{by_key, eligible, placement_of, restore};
use lws_resources::templates::normalize;
use serde_json::Value;

use super::list_order;

/// The reason for creating a revision, reported in the `CreatingRevision` event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RevisionReason {
    /// The leader workload does not exist or has no revision label.
    NewLws,
    /// The leader workload refers to a revision that does not exist.
    Missing,
    /// The spec differs from the revision of the leader workload.
    Changed,
}

/// A revision to create.
#[derive(Clone, Debug, PartialEq)]
pub struct NewRevision {
    /// The name of the ControllerRevision, made from the LWS's name, the hash and `number`.
    pub name: String,
    /// The `revision` field: one more than that of any other revision of the LWS.
    pub number: i64,
    /// The `data` field: the parts of the spec whose change starts a rollout.
    pub data: Value,
    /// Why the revision is created, for the `CreatingRevision` event.
    pub reason: RevisionReason,
}

/// The ControllerRevision for a revision key, which exists or has to be created.
#[derive(Clone, Debug, PartialEq)]
pub enum RevisionObject {
    /// A revision in the cache.
    Existing(Arc<Revision>),
    /// A revision that has to be created.
    New(NewRevision),
}

/// The revision of the live spec.
#[derive(Clone, Debug, PartialEq)]
pub struct CurrentRevision {
    /// The [key](Revision::key) that identifies the revision on workloads and pods.
    pub key: String,
    /// Whether the leader StatefulSet or Deployment has yet to be updated to this revision's
    /// template.
    pub template_changed: bool,
    /// The existing or planned ControllerRevision.
    pub object: RevisionObject,
}

/// Returns the revision of the live spec.
///
/// A new key restarts every group, so an existing one is used whenever its template is equivalent:
///
/// | The spec matches | Key | Rollout |
/// |---|---|---|
/// | The revision of the leader workload | That of the workload | No |
/// | The workload's template, but its revision is missing | That of the workload | No |
/// | An earlier revision | That of the earlier revision | Yes |
/// | A revision, but the workload is missing | That of the revision | No |
/// | None of these | The hash of the spec | Yes |
///
/// `workload_key` is the revision label of the leader workload, and `leader` holds the annotations
/// of its pod template. Both are `None` without a workload. `matches_spec` compares that template
/// with the live spec, and is called only if the workload's revision is missing.
pub fn current(
    lws: &Lws,
    revisions: &[Arc<Revision>],
    workload_key: Option<&str>,
    leader: Option<&CompactMap>,
    matches_spec: impl FnOnce() -> bool,
) -> CurrentRevision {
    let desired = DesiredData(with_compute_domains(
        revision_data(&lws.spec),
        is_per_group(&lws.meta),
    ));
    let key = workload_key.unwrap_or_default();
    if workload_key.is_none()
        && let Some(revision) = desired.newest_equivalent(lws, revisions)
    {
        return CurrentRevision {
            key: revision.key().to_owned(),
            template_changed: false,
            object: RevisionObject::Existing(revision.clone()),
        };
    }
    let Some(stored) = by_key(revisions, &lws.meta.uid, key) else {
        return desired.replace_missing(lws, revisions, key, matches_spec);
    };
    let same_placement = placement_of(lws, stored, leader) == lws.spec.placement_policy;
    if same_placement && desired.semantic_eq(lws, stored) {
        return CurrentRevision {
            key: key.to_owned(),
            template_changed: false,
            object: RevisionObject::Existing(stored.clone()),
        };
    }
    // In a rollback, reuse the key of the earlier revision that equals the spec, so that its
    // remaining groups do not restart. That key differs from the hash of the spec if the revision
    // was serialized differently.
    //
    // If `placementPolicy` has changed, skip revisions that may have been stored without that
    // field.
    let earlier = revisions
        .iter()
        .filter(|revision| revision.meta.is_controlled_by(&lws.meta.uid))
        .filter(|revision| !revision.key().is_empty() && revision.key() != key)
        .filter(|revision| same_placement || state::records_placement(&revision.meta))
        .filter(|revision| desired.semantic_eq(lws, revision))
        .max_by_key(|revision| revision.number);
    if let Some(earlier) = earlier {
        return CurrentRevision {
            key: earlier.key().to_owned(),
            template_changed: true,
            object: RevisionObject::Existing(earlier.clone()),
        };
    }
    desired.get_or_create(lws, revisions, &desired.hash(), RevisionReason::Changed)
}

/// The revision data of the live spec.
struct DesiredData(Value);

impl DesiredData {
    fn hash(&self) -> String {
        hash_of(&self.0)
    }

    fn semantic_eq(&self, lws: &Lws, stored: &Revision) -> bool {
        stored.data.unpack() == self.0
            || restore(lws, stored).is_ok_and(|restored| {
                let has_domains = stored.has_compute_domains();
                let data = with_compute_domains(revision_data(&restored), has_domains);
                list_order::sorted(normalize(&data)) == list_order::sorted(normalize(&self.0))
            })
    }

    /// Returns the newest revision that is equivalent to the spec. Reusing its key, which can
    /// differ from the spec's hash, avoids restarting leaders that outlived their StatefulSet or
    /// Deployment.
    fn newest_equivalent<'a>(
        &self,
        lws: &Lws,
        revisions: &'a [Arc<Revision>],
    ) -> Option<&'a Arc<Revision>> {
        revisions
            .iter()
            .filter(|revision| {
                revision.meta.is_controlled_by(&lws.meta.uid) || is_adoptable(lws, revision)
            })
            .filter(|revision| !revision.key().is_empty())
            .filter(|revision| state::records_placement(&revision.meta))
            .filter(|revision| self.semantic_eq(lws, revision))
            .max_by_key(|revision| revision.number)
    }

    /// Chooses a revision when the ControllerRevision of the leader StatefulSet or Deployment is
    /// missing.
    ///
    /// Normally it is recreated under the same key, so that no pod restarts. If the workload's pod
    /// template differs from the spec, a regular rollout starts instead, because one key must not
    /// denote two templates.
    fn replace_missing(
        &self,
        lws: &Lws,
        revisions: &[Arc<Revision>],
        workload_key: &str,
        matches_spec: impl FnOnce() -> bool,
    ) -> CurrentRevision {
        let hash = self.hash();
        let (key, reason) = if workload_key.is_empty() {
            (hash.as_str(), RevisionReason::NewLws)
        } else if workload_key == hash || matches_spec() {
            (workload_key, RevisionReason::Missing)
        } else {
            (hash.as_str(), RevisionReason::Changed)
        };
        self.get_or_create(lws, revisions, key, reason)
    }

    /// Reuses an identical revision, as in a rollback or after an orphaning deletion, or else plans
    /// a new one.
    fn get_or_create(
        &self,
        lws: &Lws,
        revisions: &[Arc<Revision>],
        key: &str,
        reason: RevisionReason,
    ) -> CurrentRevision {
        let identical = revisions.iter().find(|revision| {
            (revision.meta.is_controlled_by(&lws.meta.uid) || is_adoptable(lws, revision))
                && revision.key() == key
                && revision.data.unpack() == self.0
        });
        let object = match identical {
            Some(revision) => RevisionObject::Existing(revision.clone()),
            None => RevisionObject::New(self.next(lws, revisions, reason)),
        };
        CurrentRevision {
            key: key.to_owned(),
            template_changed: reason == RevisionReason::Changed,
            object,
        }
    }

    fn next(&self, lws: &Lws, revisions: &[Arc<Revision>], reason: RevisionReason) -> NewRevision {
        let number = eligible(revisions, &lws.meta.uid)
            .map(|revision| revision.number)
            .max()
            .unwrap_or(0)
            .saturating_add(1);
        NewRevision {
            name: revision_name(&lws.key().name, &self.hash(), number),
            number,
            data: self.0.clone(),
            reason,
        }
    }
}

/// Returns whether an update to `revision_key` is a [rollback](lws_model::is_rollback), and which
/// revisions of the `leaders` it rolls back. Revisions are compared by creation time, because a
/// restored revision gets a new number.
///
/// For example, take revisions A, B and C, created in that order. If B and C are running, an update
/// to A is a rollback. If A and C are running, an update to B is not, but it rolls back C.
///
/// A normal rollout waits for unready new groups, because the new revision may be faulty. In a
/// rollback, the groups being replaced are the faulty ones, and may occupy the nodes that restored
/// groups need. So a rollback does not wait if only the restored revision has ready groups, or if a
/// restored group lacks capacity.
pub(crate) fn rollback<'a>(
    lws: &Lws,
    revisions: &[Arc<Revision>],
    leaders: &'a [Arc<Pod>],
    revision_key: &str,
) -> Rollback<'a> {
    // Look only at revisions that the LWS owns. The ControllerRevisions of worker StatefulSets have
    // the same key, but a later creation time.
    let created = |key: &str| {
        by_key(revisions, &lws.meta.uid, key)?
            .meta
            .creation_timestamp
    };
    // Deduplicate the keys first, because each lookup scans all revisions, whose number grows with
    // the groups.
    let mut old: BTreeSet<&str> = leaders
        .iter()
        .filter(|leader| !GroupView::of_leader(leader).is_recreating())
        .map(|leader| leader.meta.label(label::REVISION))
        .filter(|key| *key != revision_key)
        .collect();
    let target = created(revision_key);
    let is_rollback = lws_model::is_rollback(old.iter().map(|key| created(key)), target);
    old.retain(|key| lws_model::was_rolled_back(created(key), target));
    Rollback {
        is_rollback,
        rolled_back: old,
    }
}

/// The result of [`rollback`].
pub(crate) struct Rollback<'a> {
    /// Whether old groups exist, and all their revisions are newer than the revision being rolled
    /// out.
    pub is_rollback: bool,
    /// The keys of the revisions that the user has [rolled back](lws_model::was_rolled_back) from.
    pub rolled_back: BTreeSet<&'a str>,
}

/// Returns whether an [`eligible`] revision is an orphan that the LWS adopts.
pub(crate) fn is_adoptable(lws: &Lws, revision: &Revision) -> bool {
    revision.meta.is_adoptable()
        && !revision.key().is_empty()
        && is_named_after(lws, &revision.meta.key.name)
}

/// Returns a log message for each key that several revisions share.
pub fn ambiguous_keys(revisions: &[Arc<Revision>], lws_uid: &Uid) -> Vec<String> {
    let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for revision in eligible(revisions, lws_uid) {
        let same_key = names.entry(revision.key()).or_default();
        same_key.push(&revision.meta.key.name);
    }
    names
        .into_iter()
        .filter(|(key, names)| !key.is_empty() && names.len() > 1)
        .map(|(key, names)| format!("several revisions have key {key}: {}", names.join(", ")))
        .collect()
}

#[cfg(test)]
mod tests;
