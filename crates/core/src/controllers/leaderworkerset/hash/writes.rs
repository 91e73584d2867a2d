//! Plans the writes for a LeaderWorkerSet (LWS) with `groupIdentity: Hash`.

use std::sync::Arc;

use jiff::Timestamp;
use lws_api::names::label;

use super::baseline::{apply_baseline, baseline, restored_groups};
use super::min_ready;
use super::replacement::{ReplacementInput, places, unreplaced_groups};
use super::restart_counts::{inherit, prune};
use super::status::HashStatusInput;
use super::stopped::{HashStop, has_old_replicas};
use crate::controllers::leaderworkerset::builder::{LwsPlanBuilder, write_restart_counts};
use crate::controllers::leaderworkerset::children::{self, WorkloadWrite};
use crate::controllers::leaderworkerset::context::LwsContext;
use crate::controllers::leaderworkerset::create_retry::CreateRetry;
use crate::controllers::leaderworkerset::start::Starts;
use crate::controllers::leaderworkerset::stored_template::TemplateWrite;
use crate::model::state::yields;
use crate::model::{Kind, Pod, PodGroupRef};
use crate::plan::Reason;
use crate::plan::ownership::check_owner;
use crate::resources::leader_deployment::leader_deployment;

/// The number of groups that the Deployment must keep, with the observations that it follows from.
pub(crate) struct HashRollout<'a> {
    /// See [`baseline()`]. `None` without a rollout.
    baseline: Option<u32>,
    /// The number of groups that the Deployment must keep available.
    floor: u32,
    /// See [`min_ready::unconfirmed`].
    unconfirmed: Vec<&'a Pod>,
    stop: Option<HashStop<'a>>,
}

impl<'a> HashRollout<'a> {
    /// Determines how many groups must stay available.
    pub fn decide(context: &LwsContext<'a>, now: Timestamp) -> Self {
        let (snapshot, limits, revision) = (context.snapshot, context.limits, &context.revision);
        let baseline = baseline(snapshot, limits, revision).or(context.pending_baseline());
        let unconfirmed = min_ready::unconfirmed(snapshot, &revision.key, now);
        let floor = match restored_groups(snapshot, &revision.key, unconfirmed.len()) {
            Some(restored) => limits.floor(baseline).min(restored),
            None => limits.floor(baseline),
        };
        Self {
            baseline,
            floor,
            unconfirmed,
            stop: HashStop::decide(context, now),
        }
    }

    /// Returns the next `status.unreplacedGroups`.
    pub fn unreplaced_groups(&self, context: &LwsContext<'_>, now: Timestamp) -> Vec<String> {
        let mut input = self.replacement_input(context, now);
        // The leaders of a scale-up or a rollout take the place of groups that are still leaving.
        let deployment = context.snapshot.deployment.as_ref();
        let grows = deployment.is_some_and(|stored| context.lws.spec.replicas() > stored.replicas);
        if grows || context.revision.template_changed {
            input.unreplaced = &[];
        }
        let places = if self.baseline.is_some() || has_old_replicas(context) {
            input.max_groups
        } else {
            input.replicas
        };
        unreplaced_groups(&input, places)
    }

    pub fn status_input(context: &LwsContext<'_>) -> HashStatusInput {
        HashStatusInput {
            replicas: context.limits.desired_replicas,
            owns_deployment: context.workload.owned().is_some(),
        }
    }

    /// Returns whether the place of each gated leader is free, in the order in which they start.
    pub fn places<'s>(&self, context: &LwsContext<'s>, now: Timestamp) -> Starts<'s> {
        let is_shrinking = |leader: &Pod| self.stop.as_ref().is_some_and(|it| it.withholds(leader));
        places(&self.replacement_input(context, now), is_shrinking)
    }

    /// Writes the Deployment and the shared Service.
    pub fn write_leaders(
        &self,
        context: &LwsContext<'_>,
        builder: &mut LwsPlanBuilder<'_>,
        pod_group: Option<&PodGroupRef>,
        retry: Option<&CreateRetry<'_>>,
        now: Timestamp,
    ) -> WorkloadWrite {
        let leaders = context.leader_template(pod_group);
        let replicas = match &self.stop {
            Some(stop) => stop.replicas(),
            None => context.limits.desired_replicas,
        };
        let mut desired = leader_deployment(&leaders, replicas);
        apply_baseline(&mut desired, context.limits, self.baseline, self.floor);
        // A higher `minReadySeconds` is needed only during a rollout.
        let unconfirmed: &[&Pod] = match self.baseline {
            Some(_) => &self.unconfirmed,
            None => &[],
        };
        if let Some(stop) = &self.stop {
            stop.apply(&mut desired);
            stop.emit(context, builder);
        }
        min_ready::apply(&mut desired, context.snapshot, unconfirmed, now);
        let deployment = context.snapshot.deployment.as_ref();
        let scales_down =
            deployment.is_some_and(|stored| context.lws.spec.replicas() < stored.replicas);
        // During a rollout, the limits decide how many old groups the Deployment removes.
        let was_paused = deployment.is_some_and(|stored| stored.is_paused);
        let removes_groups = scales_down || was_paused || self.baseline.is_some();
        if let Some(retry) = retry {
            retry.mark_leader_workload(&mut desired);
        }
        let template = TemplateWrite::decide(context, &desired, now);
        let verdict = children::assess_workload(context, desired, template, now);
        let workload =
            children::write_workload(context, builder, verdict, Vec::new(), removes_groups);
        children::ensure_service(context, builder);
        workload
    }

    fn replacement_input<'s>(
        &self,
        context: &LwsContext<'s>,
        now: Timestamp,
    ) -> ReplacementInput<'s> {
        let deployment = context.workload.owned();
        let groups = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
        let stored = context.snapshot.deployment.as_ref();
        let min_ready = if stored.is_some_and(|stored| stored.is_paused) {
            // A paused Deployment keeps every old group.
            usize::MAX
        } else {
            // The Deployment does not count new groups that are ready but not yet available, so it
            // keeps one more old group for each.
            groups(self.floor).saturating_add(self.unconfirmed.len())
        };
        ReplacementInput {
            pods: &context.snapshot.pods,
            revision: deployment.map_or("", |found| found.meta.label(label::REVISION)),
            replicas: groups(context.limits.desired_replicas),
            max_groups: groups(context.limits.max_replicas()),
            min_ready,
            policy: context.lws.spec.group_replacement_policy(),
            yielded: yields::unreleased(context.lws, now)
                .map(|it| it.group.as_str())
                .collect(),
            unreplaced: &context.lws.status.unreplaced_groups,
        }
    }
}

/// Prunes the restart counts, and transfers those of deleted groups to the `admitted` leaders.
pub(crate) fn update_restart_counts(
    context: &LwsContext<'_>,
    builder: &mut LwsPlanBuilder<'_>,
    admitted: &[&Arc<Pod>],
) {
    let (lws, leaders) = (context.lws, &context.snapshot.leaders);
    let Some(mut counts) = builder.read_restart_counts() else {
        return;
    };
    let invalid_keys = counts.keys_without_revision();
    builder.warn(invalid_keys.map(|key| format!("invalid group restart count key {key:?}")));
    let template = &lws.spec.leader_worker_template;
    let pruned = prune(&mut counts, leaders, &context.revision.key, context.limits);
    let mut inherited = false;
    let is_counting = template.max_group_restarts.is_some() || template.restart_backoff.is_some();
    if is_counting {
        for leader in admitted {
            inherited |= inherit(&mut counts, leaders, leader);
        }
    }
    let patch = if inherited {
        write_restart_counts(&lws.meta, &counts, Reason::CountInherited)
    } else if pruned {
        write_restart_counts(&lws.meta, &counts, Reason::CountsObsolete)
    } else if is_counting && !admitted.is_empty() {
        // The cached LWS may lack a count that the group controller has just stored, so check that
        // it is current.
        check_owner(Kind::LeaderWorkerSet, &lws.meta)
    } else {
        return;
    };
    builder.push_counts_patch(patch);
}
