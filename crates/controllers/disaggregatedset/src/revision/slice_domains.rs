//! Decides whether to honor the annotation that requests a
//! [ComputeDomain](lws_model::ComputeDomain) per slice.

use std::sync::Arc;

use lws_model::state::compute_domain;
use lws_model::{Ds, Revision};

use super::target::TargetRevision;
use crate::children::DsChildren;

/// Returns a copy of `ds` without its request for a ComputeDomain per slice, if that request must
/// be ignored. Otherwise returns `None`. `is_enabled` is the feature gate.
///
/// | Case | The request is |
/// |---|---|
/// | The roles already run with domains | Honored, so that disabling the feature gate restarts no pod |
/// | The feature gate is disabled | Ignored, because the pods would wait for a domain forever |
/// | It was made before the controller supported it | Ignored until the next revision, so that an upgrade restarts no pod |
/// | Otherwise | Honored |
pub fn without_ineffective_request(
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
