//! Finds the ControllerRevisions of a LeaderWorkerSet (LWS), and restores the spec that is stored
//! in a revision.

use std::sync::Arc;

use lws_api::leaderworkerset::{LeaderWorkerSetSpec, LeaderWorkerTemplate, NetworkConfig};
use lws_api::names::annotation;
use lws_api::placement::GroupPlacement;
use lws_api::template::PodTemplate;
use lws_model::{CompactMap, Lws, Revision, Uid, state};
use serde::Deserialize;
use serde_json::value::RawValue;

/// The `data` of a revision, with its large fields still undecoded.
#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredData<'a> {
    #[serde(borrow)]
    spec: StoredSpec<'a>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct StoredSpec<'a> {
    #[serde(borrow)]
    leader_worker_template: Option<&'a RawValue>,
    #[serde(borrow)]
    network_config: Option<&'a RawValue>,
    #[serde(borrow)]
    placement_policy: Option<&'a RawValue>,
}

impl<'a> StoredData<'a> {
    fn of(revision: &'a Revision) -> Self {
        revision.data.get("").unwrap_or_default()
    }
}

/// The pod templates of a stored `leaderWorkerTemplate`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredTemplates {
    leader_template: Option<PodTemplate>,
    worker_template: Option<PodTemplate>,
}

/// Returns the newest ControllerRevision with the revision hash `key` that the LeaderWorkerSet
/// controls or can adopt.
pub fn by_key<'a>(
    revisions: impl IntoIterator<Item = &'a Arc<Revision>>,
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

/// Returns the revisions that the LWS controls or can adopt.
///
/// A StatefulSet deleted with `--cascade=orphan` leaves its own revisions behind, with the same
/// labels. They are recognized by their missing `leaderWorkerTemplate`.
// Test: `orphaned_stateful_set_revisions_are_ignored`.
pub fn eligible<'a>(
    revisions: impl IntoIterator<Item = &'a Arc<Revision>>,
    lws_uid: &Uid,
) -> impl Iterator<Item = &'a Arc<Revision>> {
    revisions
        .into_iter()
        .filter(move |revision| match &revision.meta.controller_ref {
            Some(owner) => owner.uid == *lws_uid,
            None => revision.has_template,
        })
}

/// Returns the live spec with the template, network configuration and placement of `revision`.
///
/// `maxGroupRestarts` and `restartBackoff` keep their live values: they apply without a rollout.
///
/// # Errors
/// Fails if the revision has no template or cannot be decoded.
pub fn restore(lws: &Lws, revision: &Revision) -> Result<LeaderWorkerSetSpec, RestoreError> {
    let name = || revision.meta.key.name.to_string();
    let unreadable = |source| RestoreError::Unreadable {
        name: name(),
        source,
    };
    let stored = StoredData::of(revision);
    let Some(template) = stored.spec.leader_worker_template else {
        return Err(RestoreError::NoTemplate { name: name() });
    };
    // Deserialization ignores the stored `$patch` directive.
    let template = LeaderWorkerTemplate::deserialize(template).map_err(unreadable)?;
    let network_config = match stored.spec.network_config {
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
        ..lws.spec.clone()
    })
}

/// Returns the `placementPolicy` of a revision.
///
/// The upstream Go controller (v1.0.0) does not store the policy in its revisions. The policy is
/// then read from `leader`, the annotations of that revision's leader pod or template, so that
/// migrating from upstream restarts no pods. If `leader` is `None`, the policy in the current spec
/// is assumed.
// Test: `revision_without_recorded_placement_is_compared_by_its_leaders`.
pub fn placement_of(
    lws: &Lws,
    revision: &Revision,
    leader: Option<&CompactMap>,
) -> Option<GroupPlacement> {
    let stored = StoredData::of(revision).spec;
    let recorded = stored.placement_policy;
    if recorded.is_some() || state::records_placement(&revision.meta) {
        let policy = GroupPlacement::deserialize(recorded?).ok()?;
        return GroupPlacement::exclusive(policy.group_topology(), policy.subgroup_topology());
    }
    let Some(leader) = leader else {
        return lws.spec.placement_policy.clone();
    };
    let group = StoredTemplates::deserialize(stored.leader_worker_template?).ok();
    let template = group.and_then(|group| group.leader_template.or(group.worker_template));
    let in_template = template.unwrap_or_default().annotations();
    // Ignore a topology annotation that the user wrote in the pod template, because it did not come
    // from `placementPolicy`. The exception is a value that the current `placementPolicy` also has.
    let level = |key: &str, live: Option<&str>| {
        let in_template = in_template.get(key).map(String::as_str);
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
