//! Creates missing LeaderWorkerSets of an old revision in a slice that must stay on that revision
//! for now. An example is a slice added while the rollout is paused.
//!
//! The spec no longer describes that revision, so the LeaderWorkerSets are copied from another
//! slice.

use lws_api::names::ds_annotation;
use lws_api::packed::Packed;
use lws_model::state;
use lws_plan::batch::CreateBatch;
use lws_resources::child_lws::{self, ChildLws};
use serde_json::Value;

use super::limits::{resolve_limits, saturating_u32};
use super::new_child::claim_slice_domain;
use crate::children::DsChild;
use crate::revision::original_role;
use crate::snapshot::DsSnapshot;
use crate::sub_roles;

/// A child of an old revision that is to be created.
pub(crate) struct ChildCopy {
    pub name: String,
    pub body: Value,
}

/// Builds the children of `revision` that slice `to` lacks, by copying them from slice `from`. They
/// count against `batch`, the limit on creates per reconcile. Copies nothing if slice `to` runs
/// another revision.
pub(super) fn decide(
    snapshot: &DsSnapshot,
    revision: &str,
    from: u32,
    to: u32,
    batch: &mut CreateBatch,
) -> Vec<ChildCopy> {
    let existing = || snapshot.children.in_slice(to);
    let runs_another =
        existing().any(|child| child.revision() != revision && !child.is_terminating());
    if runs_another || batch.is_full() {
        return Vec::new();
    }
    let mut copies = Vec::new();
    for original in snapshot.children.in_slice(from) {
        let is_copied = original.revision() == revision
            && !original.is_terminating()
            // Skip a child with fields or values that this version does not know, because its copy
            // would lose them.
            && !original.lws.unsupported.blocks_rollout()
            && !existing()
                .any(|child| child.revision() == revision && child.role() == original.role());
        if is_copied && let Some(copy) = copy(snapshot, original, to) {
            batch.record(&copy.body);
            copies.push(copy);
        }
    }
    copies
}

/// Builds the equivalent of `original` in another slice, at its full size.
fn copy(snapshot: &DsSnapshot, original: &DsChild, slice: u32) -> Option<ChildCopy> {
    let ds = &*snapshot.ds;
    let mut role = original_role(ds, original)?;
    let mut replicas = original.full_size();
    let mut metadata = role.unpack_metadata();
    let annotations = metadata.annotations.get_or_insert_default();
    if let Some(created) = state::original_created(&original.lws.meta) {
        let (key, value) = state::encode_original_created(created);
        annotations.insert(key.to_owned(), value);
    }
    // Copy the sub-role counts from the original's annotation, because the spec no longer describes
    // this revision.
    if let Some(counts) = sub_roles::recorded_baseline(original) {
        replicas = saturating_u32(counts.sum());
        for key in [
            ds_annotation::SUBROLE_REPLICAS,
            ds_annotation::INITIAL_SUBROLE_REPLICAS,
        ] {
            annotations.insert(key.to_owned(), counts.to_json());
        }
    }
    role.metadata = Some(Packed::new(&metadata));
    let revision = original.revision();
    let mut body = child_lws::child_lws(&ChildLws {
        // Ignore the spec's request for ComputeDomains. The copy gets one below only if the
        // original has one.
        ds: &ds.without_slice_domains(),
        role: &role,
        slice,
        revision,
        content_hash: original.content_hash(),
        replicas,
        initial_replicas: replicas,
        limits: resolve_limits(Some((&role, replicas.into()))),
    });
    if original.lws.slice_domain().is_some() {
        claim_slice_domain(&mut body, snapshot, slice, revision);
    }
    let name = child_lws::name(&ds.key().name, slice, revision, &role.name);
    Some(ChildCopy { name, body })
}
