//! Builds the object for a missing child.

use serde_json::Value;

use super::limits::{resolve_limits, role_and_replicas, saturating_u32};
use crate::controllers::disaggregatedset::slice::MissingChild;
use crate::controllers::disaggregatedset::snapshot::DsSnapshot;
use crate::controllers::disaggregatedset::targets::RoleTarget;
use crate::resources::child_lws::{self, ChildLws};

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
            content_hash: &snapshot.target.hash,
            replicas: saturating_u32(missing.replicas),
            initial_replicas: saturating_u32(missing.initial_replicas),
            limits: resolve_limits(Some((role, desired))),
        };
        let body = child_lws::child_lws(&input);
        Some(Self { name, input, body })
    }
}
