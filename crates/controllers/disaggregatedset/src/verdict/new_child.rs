//! Builds the object for a missing child.

use lws_model::ComputeDomain;
use lws_resources::child_lws::{self, ChildLws};
use lws_resources::compute_domain::add_claim;
use lws_resources::templates::ds_hash::templates;
use serde_json::Value;

use super::limits::{resolve_limits, role_and_replicas, saturating_u32};
use crate::slice::MissingChild;
use crate::snapshot::DsSnapshot;
use crate::targets::RoleTarget;

/// A child LeaderWorkerSet to create, whose name is not in use.
pub(crate) struct NewChild<'a> {
    pub name: String,
    pub input: ChildLws<'a>,
    /// The object that is built from `input`.
    pub body: Value,
}

impl<'a> NewChild<'a> {
    /// Builds the LeaderWorkerSet for `missing`. Returns `None` if the spec lacks the role.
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
        if snapshot.ds.shares_slice_domain(role) {
            claim_slice_domain(&mut body, snapshot, slice, input.revision);
        }
        Some(Self { name, input, body })
    }
}

/// Makes the pods of `child` join the ComputeDomain of a slice and revision.
///
/// If another child of the slice and revision has a domain, its name is reused. The computed name
/// depends on the set's UID, so it differs once a recreated set has adopted the children.
pub(super) fn claim_slice_domain(
    child: &mut Value,
    snapshot: &DsSnapshot,
    slice: u32,
    revision: &str,
) {
    let domain = snapshot
        .children
        .in_slice(slice)
        .filter(|sibling| sibling.revision() == revision)
        .find_map(|sibling| sibling.lws.slice_domain())
        .unwrap_or_else(|| ComputeDomain::slice_name(&snapshot.ds.meta, slice, revision));
    for template in child.get_mut("spec").into_iter().flat_map(templates) {
        add_claim(template, &domain);
    }
}
