//! Checks a new template with a server-side dry run, and reverts a snapshot to an earlier template.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::{GroupIdentity, RollingUpdateConfiguration};
use lws_api::names::label;
use lws_model::state::compute_domain::is_per_group;
use lws_model::{Deployment, Kind, Lws};
use lws_plan::Plan;
use lws_resources::stored_revisions::{by_key, placement_of, restore};
use lws_status::template_check::{self, Rejection};
use serde::Deserialize;

use crate::context::LwsContext;
use crate::leader_workload::{LeaderWorkload, WorkloadOwnership};
use crate::ordinal::groups::effective_partition;
use crate::ownership::claims::with_stored_templates;
use crate::snapshot::LwsSnapshot;

/// Returns whether the template needs a server-side dry run.
pub(crate) fn is_needed(context: &LwsContext<'_>) -> bool {
    if template_check::is_skipped(&context.lws.meta) || context.kept_stop.is_some() {
        return false;
    }
    replaces_groups(context) || has_unchecked_workers(context)
}

/// Returns whether a new set could get leaders although its worker StatefulSet is invalid. If the
/// leader StatefulSet has the same template, its creation fails first.
fn has_unchecked_workers(context: &LwsContext<'_>) -> bool {
    let spec = &context.lws.spec;
    matches!(context.workload, WorkloadOwnership::Missing)
        && context.snapshot.leaders.is_empty()
        && spec.size() > 1
        && (spec.leader_worker_template.leader_template.is_some()
            || spec.group_identity() == GroupIdentity::Hash)
}

/// Returns whether applying the template would replace groups.
fn replaces_groups(context: &LwsContext<'_>) -> bool {
    if context.revision.template_changed {
        return true;
    }
    // A missing StatefulSet or Deployment also needs a dry run if leaders of another revision
    // remain, because the recreated workload would adopt and replace them.
    matches!(context.workload, WorkloadOwnership::Missing)
        && context.snapshot.leaders.iter().any(|leader| {
            !leader.meta.is_terminating()
                && leader.meta.label(label::REVISION) != context.revision.key
        })
}

/// Returns the stored rejection of a template that has yet to be rolled out.
pub(crate) fn known_rejection(context: &LwsContext<'_>) -> Option<Rejection> {
    if !is_needed(context) {
        return None;
    }
    let (meta, status) = (&context.lws.meta, &context.lws.status);
    let failure = status.dry_run_failure.as_ref();
    template_check::recorded(
        status.record.phase,
        failure,
        &context.revision.key,
        &status.conditions,
    )
    .filter(|_| status.observed_generation == meta.generation)
}

/// Adds the server-side dry runs of the template to `plan`. If one fails, all later steps are
/// skipped.
pub(crate) fn dry_run(context: &LwsContext<'_>, plan: &mut Plan) {
    let effective = with_stored_templates(context.snapshot);
    let previous = with_previous_template(context.snapshot);
    let running = previous.as_ref().map(|it| &it.lws.spec);
    let mut steps = template_check::steps(context.lws, &effective, &context.revision.key, running);
    // A new set has no group to protect. Do not check its pods, because the ServiceAccount or the
    // quota that they need may be created together with the set.
    if !replaces_groups(context) {
        steps.retain(|step| {
            step.intent.target().kind == Kind::StatefulSet
                && template_check::is_of_workers(context.lws, step)
        });
    }
    plan.steps.extend(steps);
}

/// Returns the snapshot with the spec reverted to the revision of the leader workload.
pub(crate) fn with_previous_template(snapshot: &LwsSnapshot) -> Option<LwsSnapshot> {
    let workload = snapshot.leader_workload()?;
    with_template_of(snapshot, workload.meta.label(label::REVISION))
}

/// Returns the snapshot with the spec reverted to the revision `key`.
pub(crate) fn with_template_of(snapshot: &LwsSnapshot, key: &str) -> Option<LwsSnapshot> {
    let lws = &*snapshot.lws;
    let workload = snapshot.leader_workload()?;
    let revision = by_key(&snapshot.revisions, &lws.meta.uid, key)?;
    let mut spec = restore(lws, revision).ok()?;
    spec.placement_policy = placement_of(lws, revision, Some(workload.template_annotations));
    // Keep the partition or rollout limits that the workload has now. Those in the spec are meant
    // for the new template. They could roll the reverted template, which may be a canary, out to
    // more groups.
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
    // Also revert the annotation that requests ComputeDomains. If a workload has that annotation
    // but its revision does not, lws assumes that an earlier controller ignored the request, and
    // creates no ComputeDomains.
    let has_domains = revision.has_compute_domains()
        || (workload.meta.label(label::REVISION) == key && is_per_group(workload.meta));
    Some(LwsSnapshot {
        lws: Arc::new(Lws {
            spec,
            ..lws.with_group_domains(has_domains)
        }),
        ..snapshot.clone()
    })
}

/// Recovers the user's `maxUnavailable` and `maxSurge` from a Deployment. After a scale-up during a
/// rollout, lws raises the Deployment's `maxUnavailable` by the number of added groups, so this
/// subtracts that number.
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
