//! Checks a new template with a server-side dry run, and keeps the LeaderWorkerSet (LWS) on its
//! previous revision while the API server rejects it.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::{GroupIdentity, RollingUpdateConfiguration};
use lws_api::names::label;
use serde::Deserialize;

use super::claims::with_stored_templates;
use super::leader_workload::{LeaderWorkload, WorkloadOwnership};
use super::ordinal::effective_partition;
use super::plan_builder::PlanBuilder;
use super::revision::{by_key, placement_of, restore};
use super::snapshot::Snapshot;
use crate::model::{Deployment, Lws};
use crate::plan::Step;
use crate::status::conditions::{STALLED, find_true};
use crate::status::template_check::{self, Rejection};

impl PlanBuilder<'_> {
    /// Returns whether the template would replace groups, and so must be checked first.
    pub fn needs_dry_run(&self) -> bool {
        // A new leader workload adopts the leaders of a deleted one and replaces those that differ.
        let replaces_orphans = matches!(self.workload, WorkloadOwnership::Missing)
            && self.snapshot.leaders.iter().any(|leader| {
                !leader.meta.is_terminating()
                    && leader.meta.label(label::REVISION) != self.revision.key
            });
        (self.revision.template_changed || replaces_orphans)
            && !template_check::is_skipped(&self.lws.meta)
    }

    /// Returns the stored rejection of a template that has yet to be rolled out.
    pub fn known_rejection(&self) -> Option<Rejection> {
        if !self.needs_dry_run() {
            return None;
        }
        let (meta, status) = (&self.lws.meta, &self.lws.status);
        let failure = status.dry_run_failure.as_ref();
        template_check::recorded(meta, &status.conditions, failure, &self.revision.key)
    }

    /// Checks a changed template before anything is written for it.
    pub fn check_template(&mut self) {
        if self.needs_dry_run() {
            self.plan
                .steps
                .extend(dry_runs(self.snapshot, &self.revision.key));
        }
    }

    /// Returns the baseline (the number of groups before the rollout) to keep while a rollout waits
    /// for a valid template. Replicas that were added together with the rejected one do not count
    /// against `maxUnavailable` until they are ready.
    pub fn pending_baseline(&self) -> Option<u32> {
        let stalled = find_true(&self.lws.status.conditions, STALLED)?;
        if stalled.reason != template_check::TEMPLATE_REJECTED {
            return None;
        }
        let workload = self.workload.owned()?;
        let recorded = workload.baseline().or(workload.desired_replicas())?;
        Some(recorded.max(u32::try_from(self.lws.status.ready_replicas).unwrap_or_default()))
    }
}

/// Returns the dry runs of the template in the spec.
pub(super) fn dry_runs(snapshot: &Snapshot, revision_key: &str) -> Vec<Step> {
    template_check::steps(
        &*snapshot.lws,
        &with_stored_templates(snapshot),
        revision_key,
    )
}

/// Returns the snapshot with the spec reverted to the revision of the leader workload.
pub(super) fn with_previous_template(snapshot: &Snapshot) -> Option<Snapshot> {
    let lws = &*snapshot.lws;
    let workload = match lws.spec.group_identity() {
        GroupIdentity::Ordinal => LeaderWorkload::from(snapshot.leader_sts.as_deref()?),
        GroupIdentity::Hash => LeaderWorkload::from(snapshot.deployment.as_deref()?),
    };
    let revision = by_key(
        &snapshot.revisions,
        &lws.meta.uid,
        workload.meta.label(label::REVISION),
    )?;
    let mut spec = restore(lws, revision).ok()?;
    spec.placement_policy = placement_of(lws, revision, Some(workload.template_annotations));
    // The limits in the spec are meant for the rejected template. They must not cause more groups
    // to be updated to the previous one, which may be a canary or broken.
    let strategy = spec.rollout_strategy.get_or_insert_default();
    let limits = strategy
        .rolling_update_configuration
        .get_or_insert_default();
    match lws.spec.group_identity() {
        GroupIdentity::Ordinal => {
            let reached = effective_partition(snapshot.leader_sts.as_deref()?);
            limits.partition = Some(reached.max(lws.spec.partition()));
        }
        GroupIdentity::Hash => *limits = stored_limits(snapshot.deployment.as_deref()?)?,
    }
    Some(Snapshot {
        lws: Arc::new(Lws {
            spec,
            ..lws.clone()
        }),
        ..snapshot.clone()
    })
}

/// Returns the limits that a Deployment was built from. Its `maxUnavailable` includes the groups
/// added since the baseline, which must not be counted twice.
fn stored_limits(deployment: &Deployment) -> Option<RollingUpdateConfiguration> {
    let stored = deployment.strategy.get("rollingUpdate")?;
    let mut limits = RollingUpdateConfiguration::deserialize(stored).ok()?;
    if let Some(IntOrString::Int(unavailable)) = &mut limits.max_unavailable
        && let Some(baseline) = LeaderWorkload::from(deployment).baseline()
    {
        let added = deployment.replicas.saturating_sub_unsigned(baseline).max(0);
        *unavailable = unavailable.saturating_sub(added).max(0);
    }
    Some(limits)
}
