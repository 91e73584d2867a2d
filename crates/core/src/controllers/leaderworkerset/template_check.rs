//! Checks a new template with a server-side dry run, and keeps the LeaderWorkerSet (LWS) on its
//! previous revision while the API server rejects it.
//!
//! The *leader workload* is the StatefulSet or Deployment that runs the leader pods.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::{GroupIdentity, RollingUpdateConfiguration};
use lws_api::names::label;
use serde::Deserialize;

use super::claims::with_stored_templates;
use super::leader_workload::{LeaderWorkload, WorkloadOwnership};
use super::ordinal::effective_partition;
use super::plan::{Blocked, LwsPlan, plan_by_identity};
use super::plan_builder::PlanBuilder;
use super::revision::{by_key, placement_of, restore};
use super::snapshot::Snapshot;
use crate::model::{Deployment, Lws};
use crate::plan::Reason;
use crate::plan::conditions::{STALLED, find_true};
use crate::resources::dry_run;

impl PlanBuilder<'_> {
    /// Checks a changed template before anything is written for it.
    pub fn check_template(&mut self) {
        // A new leader workload adopts the leaders of a deleted one and replaces those that differ.
        let replaces_orphans = matches!(self.workload, WorkloadOwnership::Missing)
            && self.snapshot.leaders.iter().any(|leader| {
                !leader.meta.is_terminating()
                    && leader.meta.label(label::REVISION) != self.revision.key
            });
        if (self.revision.template_changed || replaces_orphans)
            && !dry_run::is_skipped(&self.lws.meta)
        {
            self.plan.steps.extend(dry_run::steps(
                self.lws,
                &with_stored_templates(self.snapshot),
                &self.revision.key,
            ));
        }
    }

    /// Returns the baseline (the number of groups before the rollout) to keep while a rollout waits
    /// for a valid template. Replicas that were added together with the rejected one do not count
    /// against `maxUnavailable` until they are ready.
    pub fn pending_baseline(&self) -> Option<u32> {
        find_true(&self.lws.status.conditions, STALLED)
            .filter(|stalled| stalled.reason == dry_run::TEMPLATE_REJECTED)?;
        let workload = self.workload.owned()?;
        let recorded = workload.baseline().or(workload.desired_replicas())?;
        Some(recorded.max(u32::try_from(self.lws.status.ready_replicas).unwrap_or_default()))
    }
}

/// Plans an LWS. If its template is known to be rejected, the previous revision is reconciled
/// instead, so that scaling and repairs continue. The status still refers to the spec.
pub(super) fn plan(snapshot: &Snapshot, now: Timestamp) -> Result<LwsPlan, Blocked> {
    let lws = &*snapshot.lws;
    let mut desired = plan_by_identity(snapshot, now)?;
    let status_input = desired
        .status_input
        .as_ref()
        .filter(|_| has_dry_run(&desired));
    let Some(status_input) = status_input else {
        return Ok(desired);
    };
    let key = &status_input.revision_key;
    let failure = lws.status.dry_run_failure.as_ref();
    let Some(rejection) = dry_run::recorded(&lws.meta, &lws.status.conditions, failure, key) else {
        return Ok(desired);
    };
    let previous =
        with_previous_template(snapshot).and_then(|old| plan_by_identity(&old, now).ok());
    let Some(mut previous) = previous.filter(|plan| !has_dry_run(plan)) else {
        desired.rejection = Some(rejection);
        return Ok(desired);
    };
    if !rejection.is_permanent {
        let retries = dry_run::steps(lws, &with_stored_templates(snapshot), key);
        previous.plan.steps.extend(retries);
    }
    if let Some(reported) = &mut previous.status_input {
        reported.revision_key.clone_from(key);
        reported.group_input.clone_from(&status_input.group_input);
    }
    previous.rejection = Some(rejection);
    Ok(previous)
}

fn has_dry_run(plan: &LwsPlan) -> bool {
    plan.plan
        .steps
        .iter()
        .any(|step| step.reason == Reason::TemplateChanged)
}

/// Returns the snapshot with the spec reverted to the revision of the leader workload.
fn with_previous_template(snapshot: &Snapshot) -> Option<Snapshot> {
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
