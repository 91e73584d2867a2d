//! Decides whether the leaders of a revision get [ComputeDomains](ComputeDomain) of their own.
//!
//! This depends on neither the feature gate nor the CRD, so that a change of the installation never
//! changes a pod template.

use lws_api::names::label;
use lws_model::state::compute_domain;
use lws_model::{CompactMap, ComputeDomain, Lws, Meta};
use lws_resources::compute_domain::needs_domain;
use lws_resources::stored_revisions::by_key;

use super::revisions::{CurrentRevision, RevisionObject};
use crate::leader_workload::LeaderWorkload;
use crate::snapshot::LwsSnapshot;

/// Returns whether the annotation that requests ComputeDomains is *dormant*: it was set while an
/// earlier controller ran, which ignored it. A dormant annotation takes effect only with the next
/// new revision, so that upgrading the controller restarts no pod.
///
/// It is dormant if the workload has it, but the workload's revision has no ComputeDomains.
pub(crate) fn is_dormant(snapshot: &LwsSnapshot, workload: LeaderWorkload<'_>) -> bool {
    let lws = &snapshot.lws.meta;
    let key = workload.meta.label(label::REVISION);
    compute_domain::is_per_group(lws)
        && compute_domain::is_per_group(workload.meta)
        && compute_domain::prefix(workload.template_annotations).is_none()
        && !by_key(&snapshot.revisions, &lws.uid, key)
            .is_some_and(|stored| stored.has_compute_domains())
}

/// Returns the [name prefix](compute_domain::prefix) of the ComputeDomains for the groups of
/// `revision`, or `None` if they get none.
pub(crate) fn prefix_of(
    snapshot: &LwsSnapshot,
    workload: Option<LeaderWorkload<'_>>,
    revision: &CurrentRevision,
) -> Option<String> {
    let has_domains = match &revision.object {
        RevisionObject::Existing(stored) => stored.has_compute_domains(),
        RevisionObject::New(new) => compute_domain::is_per_group(&new.data),
    };
    if !has_domains {
        return None;
    }
    let is_current = |meta: &Meta| meta.label(label::REVISION) == revision.key;
    let running = match workload {
        Some(workload) if is_current(workload.meta) => Some(workload.template_annotations),
        Some(_) | None => snapshot
            .leaders
            .iter()
            .find(|leader| is_current(&leader.meta))
            .map(|leader| &leader.meta.annotations),
    };
    prefix(&snapshot.lws, running)
}

/// Returns the name prefix for the ComputeDomains of `lws`. A prefix in `running`, the annotations
/// of existing leaders, is kept. New prefixes depend on the LWS's UID, so a recreated LWS would
/// otherwise restart the leaders that it adopts.
pub(crate) fn prefix(lws: &Lws, running: Option<&CompactMap>) -> Option<String> {
    if let Some(annotations) = running
        && let Some(stored) = compute_domain::prefix(annotations)
    {
        return Some(stored.to_owned());
    }
    if !needs_domain(&lws.spec.leader_worker_template) {
        return None;
    }
    Some(ComputeDomain::prefix(
        &lws.key().name,
        lws.meta.uid.as_str(),
    ))
}
