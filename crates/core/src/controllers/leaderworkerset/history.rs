//! Lists the revisions of a LeaderWorkerSet and builds the patch that returns to one.

use std::sync::Arc;

use lws_api::failure::FailurePolicy;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;
use lws_api::names::annotation::{CHANGE_CAUSE, EXCLUSIVE_TOPOLOGY, SUBGROUP_EXCLUSIVE_TOPOLOGY};
use lws_api::names::label;
use serde_json::{Value, json};

use super::revision::{eligible, placement_of, restore};
use crate::model::{Lws, Pod, Revision};
use crate::resources::revision::revision_data;
use crate::revision::normalize;

/// A revision that a LeaderWorkerSet can return to.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// The ControllerRevision, with its number and change cause.
    pub revision: Arc<Revision>,
    /// The live spec with the fields that this revision stores.
    pub spec: LeaderWorkerSetSpec,
    /// The live spec matches this revision. No entry does while a new template is rejected.
    pub is_current: bool,
    /// Number of groups that run this revision.
    pub groups: usize,
}

/// Returns the decodable revisions of `lws`, oldest first. `leaders` are its leader pods.
pub fn entries(lws: &Lws, revisions: &[Arc<Revision>], leaders: &[Arc<Pod>]) -> Vec<Entry> {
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
        Some(Entry {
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
    entries
}

/// Removes the live settings that admission rejects together with `restartPolicy: None`.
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

/// Builds the JSON Patch (RFC 6902) that restores the templates, network configuration, placement
/// and change cause of `entry`. It fails if the spec has changed since `lws` was read.
pub fn undo_patch(lws: &Lws, entry: &Entry) -> Value {
    let (spec, stored) = (&entry.spec, &lws.meta.annotations);
    let add = |path: &str, value: Value| json!({"op": "add", "path": path, "value": value});
    let mut patch = vec![
        json!({"op": "test", "path": "/metadata/uid", "value": lws.meta.uid.as_str()}),
        json!({"op": "test", "path": "/metadata/generation", "value": lws.meta.generation}),
        add(
            "/spec/leaderWorkerTemplate",
            json!(spec.leader_worker_template),
        ),
    ];
    if spec.subdomain_policy() != lws.spec.subdomain_policy() {
        patch.push(add("/spec/networkConfig", json!(spec.network_config)));
    }
    if spec.failure_policy != lws.spec.failure_policy {
        patch.push(add("/spec/failurePolicy", json!(spec.failure_policy)));
    }
    // A disruption policy can add a readiness gate, and with a different one the remaining groups
    // would restart. A revision does not store the policy's limit, so a cautious one is used.
    let mut with_live_policy = spec.clone();
    with_live_policy
        .disruption_policy
        .clone_from(&lws.spec.disruption_policy);
    if with_live_policy.adds_leader_gate() != spec.adds_leader_gate() {
        let policy = spec
            .adds_leader_gate()
            .then(|| json!({"maxUnavailable": 1}));
        patch.push(add("/spec/disruptionPolicy", json!(policy)));
    }
    let mut annotations = vec![(CHANGE_CAUSE, entry.revision.change_cause())];
    if spec.placement_policy != lws.spec.placement_policy {
        // Keep the notation of the user's manifest, or applying it again could be denied because
        // the field contradicts the annotations. The API server drops a field that is null.
        let levels = [
            (EXCLUSIVE_TOPOLOGY, spec.group_topology()),
            (SUBGROUP_EXCLUSIVE_TOPOLOGY, spec.subgroup_topology()),
        ];
        let is_annotated = levels.iter().any(|(key, _)| stored.get(key).is_some());
        let field = spec.placement_policy.as_ref().filter(|_| !is_annotated);
        patch.push(add("/spec/placementPolicy", json!(field)));
        if is_annotated {
            annotations.extend(levels);
        }
    }
    annotations.retain(|(key, value)| stored.get(key) != *value);
    if !annotations.is_empty() && stored.iter().next().is_none() {
        patch.push(add("/metadata/annotations", json!({})));
    }
    for (key, value) in annotations {
        let path = format!("/metadata/annotations/{}", key.replace('/', "~1"));
        patch.push(match value {
            Some(value) => add(&path, value.into()),
            None => json!({"op": "remove", "path": path}),
        });
    }
    patch.into()
}
