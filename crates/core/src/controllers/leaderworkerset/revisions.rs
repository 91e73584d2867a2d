//! Finds the current ControllerRevision of a LeaderWorkerSet (LWS) and detects template changes.
//!
//! Revisions are compared semantically, because the upstream controller (kubernetes-sigs/lws) or
//! another version of this one may have serialized the same template differently, and an upgrade
//! must not restart pods.

use std::collections::BTreeMap;
use std::sync::Arc;

use lws_api::leaderworkerset::{LeaderWorkerSetSpec, LeaderWorkerTemplate, NetworkConfig};
use lws_api::names::{annotation, label};
use lws_api::placement::GroupPlacement;
use serde::Deserialize as _;
use serde_json::Value;

use crate::model::{CompactMap, GroupView, Lws, Pod, Revision, Uid, state};
use crate::plan::ownership::is_named_after;
use crate::resources::revision::{canonical, revision_data, revision_hash, revision_name};
use crate::revision::{LEADER_GATE, normalize};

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
    /// The reason, which selects the message of the event.
    pub reason: RevisionReason,
}

/// The ControllerRevision behind a key.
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
    /// The *revision key*: the value of the `template-revision-hash` label, which identifies the
    /// revision on workloads and pods.
    pub key: String,
    /// The leader workload still has another template.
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
    let desired = DesiredData(revision_data(&lws.spec));
    let key = workload_key.unwrap_or_default();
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
    // A rollback must return to the key that the remaining groups have. That is not the hash of the
    // spec if their revision was serialized differently.
    //
    // If the placement has changed, a revision that does not record it cannot be shown to match.
    let earlier = revisions
        .iter()
        .filter(|revision| revision.meta.is_controlled_by(&lws.meta.uid))
        .filter(|revision| !revision.key().is_empty() && revision.key() != key)
        .filter(|revision| same_placement || records_placement(revision))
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
        revision_hash(&canonical(&self.0))
    }

    fn semantic_eq(&self, lws: &Lws, stored: &Revision) -> bool {
        *stored.data == self.0
            || restore(lws, stored)
                .is_ok_and(|restored| normalize(&revision_data(&restored)) == normalize(&self.0))
    }

    /// Chooses a revision when that of the leader workload is not in the cache.
    ///
    /// It is normally recreated under the same key, so that no pod restarts. But the spec may have
    /// changed since. One key would then denote two templates, and Kubernetes would replace leaders
    /// that count as updated. So a regular rollout starts if the workload's pod template differs
    /// from the spec.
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
                && *revision.data == self.0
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
        let numbers = eligible(revisions, &lws.meta.uid).map(|revision| revision.number);
        let number = numbers.max().unwrap_or(0).saturating_add(1);
        NewRevision {
            name: revision_name(&lws.key().name, &self.hash(), number),
            number,
            data: self.0.clone(),
            reason,
        }
    }
}

/// Returns whether the rollout to `revision_key` is a *rollback*: old leaders exist, and all of
/// them have a revision that was created later. A restored revision keeps its creation time, unlike
/// its number.
///
/// A rollout waits for unready updated groups before it replaces further old ones, because the new
/// revision may be broken. After a failed rollout is undone, the old groups are the broken ones.
/// They would stay for as long as a restored group is unready, and that group may be waiting for
/// their resources. So they do not wait if only the restored revision has ready groups. It needs at
/// least one: otherwise it may be the broken revision, and the old groups may only be restarting.
///
/// For example, with revisions A, B and C created in that order, a return to A from leaders of B
/// and C is a rollback. A return to B is not one while a leader of A remains.
pub(super) fn is_rollback(
    lws: &Lws,
    revisions: &[Arc<Revision>],
    leaders: &[Arc<Pod>],
    revision_key: &str,
) -> bool {
    // The revisions of StatefulSets have the same key, but are created with each group.
    let created = |key: &str| {
        by_key(revisions, &lws.meta.uid, key)?
            .meta
            .creation_timestamp
    };
    let Some(restored) = created(revision_key) else {
        return false;
    };
    let mut old = leaders
        .iter()
        .filter(|leader| !GroupView::of_leader(leader).is_recreating())
        .map(|leader| leader.meta.label(label::REVISION))
        .filter(|key| *key != revision_key)
        .peekable();
    old.peek().is_some() && old.all(|key| created(key) > Some(restored))
}

/// A failure to decode the data of a ControllerRevision.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The data has no `spec.leaderWorkerTemplate`.
    #[error("revision {name} stores no template")]
    NoTemplate {
        /// The name of the ControllerRevision.
        name: String,
    },
    /// A field does not match the API schema.
    #[error("reading revision {name}")]
    Unreadable {
        /// The name of the ControllerRevision.
        name: String,
        /// The error, which names the expected type.
        source: serde_json::Error,
    },
}

/// Returns the live spec with the template, network configuration and placement of `revision`.
///
/// `maxGroupRestarts` and `restartBackoff` keep their live values: they apply without a rollout. A
/// revision records only whether `disruptionPolicy` added a readiness gate to the leaders. If so,
/// the result has an empty policy.
///
/// # Errors
/// Fails if the revision has no template or cannot be decoded.
pub fn restore(lws: &Lws, revision: &Revision) -> Result<LeaderWorkerSetSpec, RestoreError> {
    let name = || revision.meta.key.name.to_string();
    let unreadable = |source| RestoreError::Unreadable {
        name: name(),
        source,
    };
    let stored = |field: &str| {
        revision
            .data
            .pointer(&format!("/spec/{field}"))
            .filter(|value| !value.is_null())
    };
    let template =
        stored("leaderWorkerTemplate").ok_or_else(|| RestoreError::NoTemplate { name: name() })?;
    // Deserialization ignores the stored `$patch` directive.
    let template = LeaderWorkerTemplate::deserialize(template).map_err(unreadable)?;
    let network_config = match stored("networkConfig") {
        Some(network) => Some(NetworkConfig::deserialize(network).map_err(unreadable)?),
        None => lws.spec.network_config.clone(),
    };
    let live = &lws.spec.leader_worker_template;
    let leader_worker_template = LeaderWorkerTemplate {
        max_group_restarts: live.max_group_restarts,
        restart_backoff: live.restart_backoff.clone(),
        ..template
    };
    Ok(LeaderWorkerSetSpec {
        leader_worker_template,
        network_config,
        placement_policy: placement_of(lws, revision, None),
        disruption_policy: revision.data.get(LEADER_GATE).map(|_| Default::default()),
        ..lws.spec.clone()
    })
}

/// Returns the `placementPolicy` of a revision.
///
/// Revisions written by upstream v1.0.0 do not record it. It is then read from `leader`, the
/// annotations of a leader or leader template of that revision, so that a migration restarts
/// nothing. Without them, the live placement is assumed.
pub fn placement_of(
    lws: &Lws,
    revision: &Revision,
    leader: Option<&CompactMap>,
) -> Option<GroupPlacement> {
    let recorded = revision.data.pointer("/spec/placementPolicy");
    if recorded.is_some() || records_placement(revision) {
        let policy = GroupPlacement::deserialize(recorded?).ok()?;
        return GroupPlacement::exclusive(policy.group_topology(), policy.subgroup_topology());
    }
    let Some(leader) = leader else {
        return lws.spec.placement_policy.clone();
    };
    let group = revision.data.pointer("/spec/leaderWorkerTemplate")?;
    let template = group.get("leaderTemplate").or(group.get("workerTemplate"));
    let in_template = template.and_then(|template| template.pointer("/metadata/annotations"));
    // A value from the user's own pod template was not set through the LWS's placement.
    let level = |key: &str, live: Option<&str>| {
        let in_template = in_template.and_then(|in_template| in_template.get(key)?.as_str());
        leader
            .get(key)
            .filter(|value| Some(*value) != in_template || Some(*value) == live)
    };
    GroupPlacement::exclusive(
        level(annotation::EXCLUSIVE_TOPOLOGY, lws.spec.group_topology()),
        level(
            annotation::SUBGROUP_EXCLUSIVE_TOPOLOGY,
            lws.spec.subgroup_topology(),
        ),
    )
}

/// Returns whether a revision is annotated to show that its data includes `placementPolicy` if one
/// was set. See [`placement_of`].
fn records_placement(revision: &Revision) -> bool {
    state::records_placement(&revision.meta)
}

/// Returns the revisions that the LWS controls or can adopt.
///
/// A StatefulSet deleted with `--cascade=orphan` leaves its own revisions behind, with the same
/// labels. They are recognized by their missing `leaderWorkerTemplate`.
pub fn eligible<'a>(
    revisions: &'a [Arc<Revision>],
    lws_uid: &Uid,
) -> impl Iterator<Item = &'a Arc<Revision>> {
    revisions
        .iter()
        .filter(move |revision| match &revision.meta.controller_ref {
            Some(owner) => owner.uid == *lws_uid,
            None => revision
                .data
                .pointer("/spec/leaderWorkerTemplate")
                .is_some(),
        })
}

/// Returns whether an [`eligible`] revision is an orphan that the LWS adopts.
pub(super) fn is_adoptable(lws: &Lws, revision: &Revision) -> bool {
    revision.meta.is_adoptable()
        && !revision.key().is_empty()
        && is_named_after(lws, &revision.meta.key.name)
}

/// Returns the newest eligible revision with `key`.
pub fn by_key<'a>(
    revisions: &'a [Arc<Revision>],
    lws_uid: &Uid,
    key: &str,
) -> Option<&'a Arc<Revision>> {
    if key.is_empty() {
        return None;
    }
    eligible(revisions, lws_uid)
        .filter(|revision| revision.key() == key)
        .max_by_key(|revision| revision.number)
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
