//! Decides whether the request for a [ComputeDomain](crate::model::ComputeDomain) per slice applies
//! to the target revision.

use std::sync::Arc;

use super::target::TargetRevision;
use crate::controllers::disaggregatedset::children::DsChildren;
use crate::model::state::compute_domain;
use crate::model::{Ds, Revision};

/// Returns `ds` without its request for slice domains if that has no effect yet, or else `None`.
/// `is_enabled` is the feature gate.
///
/// | Case | Effect |
/// |---|---|
/// | The roles already run with domains | Yes, so that disabling the feature gate restarts no pod |
/// | The feature gate is disabled | No, because the pods would wait for a domain forever |
/// | The annotation is older than the support for it | With the next new revision, so that an upgrade restarts no pod |
/// | Otherwise | Yes |
pub(crate) fn without_ineffective_request(
    ds: &Ds,
    children: &DsChildren,
    history: &[Arc<Revision>],
    is_enabled: bool,
) -> Option<Ds> {
    let is_running = |ds: &Ds| {
        let target = TargetRevision::resolve_with_history(ds, children, history);
        let mut revisions = children.list.iter().map(|child| child.revision());
        revisions.any(|revision| revision == target.revision)
    };
    if !compute_domain::is_per_slice(&ds.meta) || is_running(ds) {
        return None;
    }
    let plain = ds.without_slice_domains();
    if !is_enabled {
        return Some(plain);
    }
    let mut domains = children.list.iter().map(|child| child.lws.slice_domain());
    let was_supported = compute_domain::is_requested(&ds.meta) || domains.any(|it| it.is_some());
    if !was_supported && is_running(&plain) {
        return Some(plain);
    }
    None
}
