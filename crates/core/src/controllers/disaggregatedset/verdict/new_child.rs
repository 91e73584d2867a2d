//! Builds the object for a missing child.

use serde_json::Value;

use super::limits::{resolve_limits, role_and_replicas, saturating_u32};
use crate::controllers::disaggregatedset::slice::MissingChild;
use crate::controllers::disaggregatedset::snapshot::DsSnapshot;
use crate::controllers::disaggregatedset::targets::RoleTarget;
use crate::resources::child_lws::{self, ChildLws};
use crate::resources::compute_domain::add_claim;
use crate::revision::ds_hash::templates;

/// A missing child whose name is free.
pub(crate) struct NewChild<'a> {
    pub name: String,
    pub input: ChildLws<'a>,
    /// The object that is built from `input`.
    pub body: Value,
}

impl<'a> NewChild<'a> {
    /// Returns `None` if the spec lacks the role.
    pub(super) fn new(
        snapshot: &'a DsSnapshot,
        targets: &[RoleTarget],
        slice: u32,
        name: String,
        missing: &MissingChild,
    ) -> Option<Self> {
        let (role, desired) = role_and_replicas(snapshot, targets, &missing.role)?;
        let input = ChildLws {
            ds: &snapshot.ds,
            role,
            slice,
            revision: &snapshot.target.revision,
            content_hash: Some(&snapshot.target.hash),
            replicas: saturating_u32(missing.replicas),
            initial_replicas: saturating_u32(missing.initial_replicas),
            limits: resolve_limits(Some((role, desired))),
        };
        let mut body = child_lws::child_lws(&input);
        // The name of a ComputeDomain depends on the UID of the set. If the set has adopted the
        // other children of the slice, their domain has another name, and this one must join it.
        if snapshot.ds.shares_slice_domain(role)
            && let Some(domain) = running_domain(snapshot, slice)
            && let Some(spec) = body.get_mut("spec")
        {
            for template in templates(spec) {
                add_claim(template, &domain);
            }
        }
        Some(Self { name, input, body })
    }
}

/// Returns the ComputeDomain that the existing children of the target revision claim in `slice`.
fn running_domain(snapshot: &DsSnapshot, slice: u32) -> Option<String> {
    snapshot
        .target_children()
        .filter(|child| child.slice == slice)
        .find_map(|child| child.lws.slice_domain())
}
