//! Lists the revisions of a LeaderWorkerSet and builds the patch that rolls back to one.

use std::sync::Arc;

use json_patch::jsonptr::PointerBuf;
use json_patch::{
    AddOperation, CopyOperation, Patch, PatchOperation, RemoveOperation, TestOperation,
};
use lws_api::failure::FailurePolicy;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::annotation::{
    AUTO_COMPUTE_DOMAIN, CHANGE_CAUSE, EXCLUSIVE_TOPOLOGY, PAUSED, SUBGROUP_EXCLUSIVE_TOPOLOGY,
    UNDONE_VERSION,
};
use lws_api::names::label;
use lws_model::state::compute_domain::{ENABLED, is_per_group};
use lws_model::{Lws, Pod, Revision};
use lws_resources::revision::revision_data;
use lws_resources::stored_revisions::{eligible, placement_of, restore};
use lws_resources::templates::normalize;
use lws_resources::to_json;
use serde::Serialize;
use serde_json::{Map, Value};

/// A revision that a LeaderWorkerSet can roll back to.
#[derive(Clone, Debug, PartialEq)]
pub struct LwsHistoryEntry {
    /// The ControllerRevision, with its number and change cause.
    pub revision: Arc<Revision>,
    /// The current spec, with the fields that this revision stores reverted to their values in the
    /// revision.
    pub spec: LeaderWorkerSetSpec,
    /// Whether the live spec matches this revision. No entry matches while a new template is
    /// rejected, or while its rollout waits for an eviction.
    pub is_current: bool,
    /// Number of groups that run this revision.
    pub groups: usize,
}

/// Returns the decodable revisions of `lws`, oldest first. `leaders` are its leader pods.
pub fn entries(
    lws: &Lws,
    revisions: &[Arc<Revision>],
    leaders: &[Arc<Pod>],
) -> Vec<LwsHistoryEntry> {
    let live = normalize(&revision_data(&lws.spec));
    let entry = |revision: &Arc<Revision>| {
        let own = leaders
            .iter()
            .filter(|leader| leader.meta.label(label::REVISION) == revision.key());
        let annotations = own.clone().next().map(|leader| &leader.meta.annotations);
        let mut spec = restore(lws, revision).ok()?;
        spec.placement_policy = placement_of(lws, revision, annotations);
        if !spec.leader_worker_template.recreates_groups() {
            remove_restart_settings(&mut spec);
        }
        Some(LwsHistoryEntry {
            revision: revision.clone(),
            is_current: normalize(&revision_data(&spec)) == live,
            groups: own.filter(|leader| !leader.meta.is_terminating()).count(),
            spec,
        })
    };
    let mut entries: Vec<_> = eligible(revisions, &lws.meta.uid)
        .filter_map(entry)
        .collect();
    entries.sort_by_key(|entry| entry.revision.number);
    // Among the revisions that match the spec, prefer those that also match its ComputeDomain
    // annotation. If none does, the annotation has not taken effect yet, and is ignored.
    let has_same_domains =
        |entry: &LwsHistoryEntry| entry.revision.has_compute_domains() == is_per_group(&lws.meta);
    if entries
        .iter()
        .any(|it| it.is_current && has_same_domains(it))
    {
        for entry in &mut entries {
            entry.is_current = entry.is_current && has_same_domains(entry);
        }
    }
    entries
}

/// Removes the restart settings that admission would reject or warn about in combination with
/// `restartPolicy: None`.
fn remove_restart_settings(spec: &mut LeaderWorkerSetSpec) {
    spec.leader_worker_template.max_group_restarts = None;
    spec.leader_worker_template.restart_backoff = None;
    let node_lost = spec
        .failure_policy
        .take()
        .and_then(|policy| policy.node_lost);
    spec.failure_policy = node_lost.map(|node_lost| FailurePolicy {
        node_lost: Some(node_lost),
        ..FailurePolicy::default()
    });
}

/// Builds the JSON Patch (RFC 6902) that restores the templates, network configuration, placement,
/// ComputeDomains and change cause of `entry`, and resumes a paused rollout. It fails if the spec
/// has changed since `lws` was read.
pub fn undo_patch(lws: &Lws, entry: &LwsHistoryEntry) -> Patch {
    let (spec, stored) = (&entry.spec, &lws.meta.annotations);
    let test = |field: &str, value: Value| {
        let path = PointerBuf::from_tokens(["metadata", field]);
        PatchOperation::Test(TestOperation { path, value })
    };
    let mut patch = vec![
        test("uid", lws.meta.uid.as_str().into()),
        test("generation", lws.meta.generation.into()),
        add(
            ["spec", "leaderWorkerTemplate"],
            &spec.leader_worker_template,
        ),
    ];
    if spec.subdomain_policy() != lws.spec.subdomain_policy() {
        patch.push(add(["spec", "networkConfig"], &spec.network_config));
    }
    if spec.failure_policy != lws.spec.failure_policy {
        patch.push(add(["spec", "failurePolicy"], &spec.failure_policy));
    }
    let mut annotations = vec![
        (CHANGE_CAUSE, entry.revision.change_cause()),
        (PAUSED, None),
    ];
    match (
        entry.revision.has_compute_domains(),
        is_per_group(&lws.meta),
    ) {
        (true, false) => annotations.push((AUTO_COMPUTE_DOMAIN, Some(ENABLED))),
        (false, true) => annotations.push((AUTO_COMPUTE_DOMAIN, None)),
        (true, true) | (false, false) => {}
    }
    if spec.placement_policy != lws.spec.placement_policy {
        // Placement can be set by a field or by annotations. Use the form that the live object has.
        // Otherwise reapplying the user's manifest could be denied, because the field would
        // contradict the annotations. Setting the field to null removes it.
        let levels = [
            (EXCLUSIVE_TOPOLOGY, spec.group_topology()),
            (SUBGROUP_EXCLUSIVE_TOPOLOGY, spec.subgroup_topology()),
        ];
        let is_annotated = levels.iter().any(|(key, _)| stored.get(key).is_some());
        if is_annotated {
            patch.push(add(["spec", "placementPolicy"], Value::Null));
            annotations.extend(levels);
        } else {
            patch.push(add(["spec", "placementPolicy"], &spec.placement_policy));
        }
    }
    annotations.retain(|(key, value)| stored.get(key) != *value);
    if stored.iter().next().is_none() {
        patch.push(add(["metadata", "annotations"], Map::new()));
    }
    // Record the current resource version in an annotation, by which the webhook recognizes an
    // undo. Let the API server copy the version, because a status write may have changed it since
    // `lws` was read.
    patch.push(PatchOperation::Copy(CopyOperation {
        from: PointerBuf::from_tokens(["metadata", "resourceVersion"]),
        path: PointerBuf::from_tokens(["metadata", "annotations", UNDONE_VERSION]),
    }));
    for (key, value) in annotations {
        let path = ["metadata", "annotations", key];
        patch.push(match value {
            Some(value) => add(path, value),
            None => PatchOperation::Remove(RemoveOperation {
                path: PointerBuf::from_tokens(path),
            }),
        });
    }
    Patch(patch)
}

fn add<const N: usize>(path: [&str; N], value: impl Serialize) -> PatchOperation {
    let (path, value) = (PointerBuf::from_tokens(path), to_json(value));
    PatchOperation::Add(AddOperation { path, value })
}
