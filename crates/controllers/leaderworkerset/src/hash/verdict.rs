//! Decides on the Deployment of a LeaderWorkerSet (LWS) with `groupIdentity: Hash`.

use jiff::Timestamp;
use lws_api::names::label;
use lws_model::numbers::{count, unsigned};
use lws_model::state::reclaims;
use lws_model::{Pod, PodGroupRef, Timers};
use lws_plan::events::{Action, Event};
use lws_policies::disruption::surge_evictions::{Replacements, RolloutRestriction};
use lws_resources::leader_deployment::{self, DeploymentParameters, leader_deployment};

use super::baseline::{baseline, lowered_floor};
use super::min_ready;
use super::replacement::{ReplacementInput, start_decisions, unreplaced_groups};
use super::status::HashStatusInput;
use super::stopped::{HashStop, has_old_replicas, has_several_revisions, would_lose_serving_group};
use crate::context::LwsContext;
use crate::events::scaled_while_stopped;
use crate::eviction_surge::{self, HashEvictionSurge, for_hash};
use crate::leader_workload::create_retry::CreateRetry;
use crate::leader_workload::verdict::{WorkloadVerdict, assess_workload};
use crate::leader_workload::{record_baseline, record_replacements};
use crate::start::Starts;
use crate::template::stored_template::TemplateWrite;

/// The decisions that pace and scale the leader Deployment in one reconcile.
pub(crate) struct HashRollout<'a> {
    /// The number of groups before the rollout, or `None` without a rollout.
    baseline: Option<u32>,
    /// The number of groups that the Deployment must keep available.
    floor: u32,
    /// The ready new leaders whose group still waits for `minReadySeconds`.
    not_yet_available: Vec<&'a Pod>,
    stop: Option<HashStop<'a>>,
    eviction_surge: HashEvictionSurge<'a>,
    pub replacements: Replacements,
}

impl<'a> HashRollout<'a> {
    /// Determines how many groups must stay available.
    pub fn decide(context: &LwsContext<'a>, timers: &Timers) -> Self {
        let (snapshot, limits, revision) = (context.snapshot, context.limits, &context.revision);
        let running = baseline(snapshot, limits, revision);
        let baseline = running.or(context.pending_baseline());
        let not_yet_available = min_ready::not_yet_available(snapshot, &revision.key, timers);
        let floor = lowered_floor(
            snapshot,
            revision,
            limits.floor(baseline),
            not_yet_available.len(),
            timers,
        );
        let cause = HashStop::cause(context, timers);
        // A rejected template records a baseline too, although no rollout begins.
        let is_rolling = revision.template_changed
            || has_old_replicas(context)
            || (running.is_some() && !context.reports_rejection());
        let (replacements, eviction_surge) = match cause {
            None if is_rolling => (
                eviction_surge::replacements(context, RolloutRestriction::Active, 0, timers),
                HashEvictionSurge::default(),
            ),
            Some(_) if has_several_revisions(snapshot) => beside_two_revisions(context, timers),
            Some(_) | None => {
                let next =
                    eviction_surge::replacements(context, RolloutRestriction::AtRest, 0, timers);
                let surge = for_hash(&snapshot.surge_evictions, next.surge_groups, timers);
                (next, surge)
            }
        };
        let stop = cause.and_then(|it| HashStop::decide(context, it, eviction_surge.replicas));
        Self {
            baseline,
            floor,
            not_yet_available,
            stop,
            eviction_surge,
            replacements,
        }
    }

    /// Returns the next `status.unreplacedGroups`: the terminating groups that get no replacement.
    pub fn unreplaced_groups(&self, context: &LwsContext<'_>, timers: &Timers) -> Vec<String> {
        let mut input = self.replacement_input(context, timers);
        // After a scale-up or a template change, a terminating group may get a replacement after
        // all. So discard the stored list of groups without a replacement.
        // Test: `unreplaced_groups_are_forgotten_after_a_scale_up_or_a_new_template`.
        let deployment = context.snapshot.deployment.as_ref();
        let grows = deployment.is_some_and(|stored| context.lws.spec.replicas() > stored.replicas);
        if grows || context.revision.template_changed {
            input.unreplaced = &[];
        }
        // During a rollout, the set may run `maxSurge` more groups, so that many more terminating
        // groups can get a replacement.
        // Test: `surge_slot_counts_as_vacant_only_during_a_rollout`.
        let slots = if self.baseline.is_some() || has_old_replicas(context) {
            input.max_groups
        } else {
            input.replicas
        };
        unreplaced_groups(&input, slots)
    }

    pub fn status_input(context: &LwsContext<'_>) -> HashStatusInput {
        HashStatusInput {
            replicas: context.limits.desired_replicas,
            owns_deployment: context.workload.owned().is_some(),
        }
    }

    /// Decides for each leader with a scheduling gate whether it may start, in order of priority.
    pub fn start_decisions<'s>(&self, context: &LwsContext<'s>, timers: &Timers) -> Starts<'s> {
        let is_shrinking = |leader: &Pod| self.stop.as_ref().is_some_and(|it| it.defers(leader));
        start_decisions(&self.replacement_input(context, timers), is_shrinking)
    }

    /// Returns the Deployment settings that control scaling and the pace of the rollout.
    fn parameters(&self, context: &LwsContext<'_>, now: Timestamp) -> DeploymentParameters {
        let (limits, stop) = (context.limits, self.stop.as_ref());
        let has_grown = self
            .baseline
            .is_some_and(|groups| groups < limits.desired_replicas);
        let max_unavailable = if has_grown || self.floor < limits.floor(self.baseline) {
            // Raise `maxUnavailable` so that only `floor` groups must stay available.
            // Test: `scale_up_with_a_new_template_lets_added_groups_be_unavailable`.
            Some(limits.desired_replicas.saturating_sub(self.floor))
        } else {
            None
        };
        // Raise `minReadySeconds` only during a rollout, where it delays the deletion of the next
        // old group.
        // Test: `min_ready_seconds_is_raised_until_all_pods_of_a_new_group_are_available`.
        let not_yet_available: &[&Pod] = match self.baseline {
            Some(_) => &self.not_yet_available,
            None => &[],
        };
        DeploymentParameters {
            replicas: stop.map_or(limits.desired_replicas, |it| {
                it.replicas().saturating_sub(self.eviction_surge.replicas)
            }),
            eviction_surge: self.eviction_surge.replicas,
            max_unavailable,
            min_ready_seconds: min_ready::seconds(context.snapshot, not_yet_available, now),
            is_paused: stop.is_some(),
        }
    }

    /// Builds the desired leader Deployment, and decides whether it must be written.
    pub fn workload(
        &self,
        context: &LwsContext<'a>,
        pod_group: Option<&PodGroupRef>,
        retry: Option<&CreateRetry<'_>>,
        timers: &Timers,
    ) -> WorkloadVerdict<'a> {
        let leaders = context.leader_template(pod_group);
        let template =
            TemplateWrite::decide(context, &leader_deployment::template(&leaders), timers);
        let mut desired = leader_deployment(&leaders, self.parameters(context, timers.now));
        record_baseline(&mut desired, self.baseline);
        let entries = &self.replacements.entries;
        record_replacements(&mut desired, entries, self.eviction_surge.replicas);
        if let Some(stop) = &self.stop {
            stop.record(&mut desired);
        }
        if let Some(retry) = retry {
            retry.annotate_leader_workload(&mut desired);
        }
        let deployment = context.snapshot.deployment.as_ref();
        if let Some(stored) = deployment {
            leader_deployment::keep_delegation(&stored.meta, &mut desired);
        }
        let scales_down =
            deployment.is_some_and(|stored| context.lws.spec.replicas() < stored.replicas);
        let was_paused = deployment.is_some_and(|stored| stored.is_paused);
        WorkloadVerdict {
            // During a rollout, any write can delete groups, because `maxUnavailable` and
            // `maxSurge` decide how many old groups the Deployment removes.
            // Test: `stale_spec_removes_no_group`.
            removes_groups: scales_down || was_paused || self.baseline.is_some(),
            on_update: Vec::from_iter(self.update_event(context)),
            unneeded_surge_groups: self.eviction_surge.unneeded.clone(),
            workarounds: Vec::from_iter(self.stop.as_ref().and_then(HashStop::shrink)),
            ..assess_workload(context, desired, template, timers)
        }
    }

    /// Returns the event to emit once the Deployment has been updated.
    fn update_event(&self, context: &LwsContext<'_>) -> Option<Event> {
        let (lws, stored) = (context.lws, context.snapshot.deployment.as_ref()?);
        match &self.stop {
            Some(stop) if stop.replicas() != unsigned(stored.replicas) => {
                Some(scaled_while_stopped(lws, stop.cause))
            }
            None if self.floor < context.limits.floor(Some(self.baseline?)) => {
                let note = "Replacing unready old groups beyond maxUnavailable, because they \
                            cannot serve or their rollout was undone";
                Some(Event::normal(lws, "GroupsUpdating", Action::Update, note))
            }
            Some(_) | None => None,
        }
    }

    fn replacement_input<'s>(
        &self,
        context: &LwsContext<'s>,
        timers: &Timers,
    ) -> ReplacementInput<'s> {
        let deployment = context.workload.owned();
        let groups = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
        let stored = context.snapshot.deployment.as_ref();
        let min_ready = if stored.is_some_and(|stored| stored.is_paused) {
            // A paused Deployment removes no old group, so treat its minimum of ready groups as
            // unlimited.
            // Test: `failed_old_group_is_replaced_while_the_deployment_is_paused`.
            usize::MAX
        } else {
            // For each new group that still waits for `minReadySeconds`, the Deployment keeps one
            // more old group. So add those new groups to the minimum.
            // Test: `failed_old_group_is_replaced_while_the_new_one_is_not_available`.
            groups(self.floor).saturating_add(self.not_yet_available.len())
        };
        let (limits, eviction_surge) = (context.limits, &self.eviction_surge);
        let without_eviction_surge = match self.stop {
            Some(_) => limits.max_replicas(),
            None => limits.desired_replicas,
        };
        let with_eviction_surge = without_eviction_surge.saturating_add(eviction_surge.replicas);
        ReplacementInput {
            pods: &context.snapshot.pods,
            stuck: context.snapshot.stuck_pods.at(timers),
            revision: deployment.map_or("", |found| found.meta.label(label::REVISION)),
            replicas: groups(limits.desired_replicas.saturating_add(eviction_surge.slots)),
            max_groups: groups(limits.max_replicas().max(with_eviction_surge)),
            min_ready,
            policy: context.lws.spec.group_replacement_policy(),
            reclaimed: reclaims::in_round(context.lws, timers.now)
                .map(|it| (it.group.as_str(), it.revision.as_str()))
                .collect(),
            unreplaced: &context.lws.status.unreplaced_groups,
        }
    }
}

/// Decides the replacements while a stopped rollout has groups of several revisions.
// Test: `drain_of_the_old_group_of_a_paused_rollout`.
fn beside_two_revisions<'a>(
    context: &LwsContext<'a>,
    timers: &Timers,
) -> (Replacements, HashEvictionSurge<'a>) {
    let (set, max_surge) = (&context.snapshot.surge_evictions, context.limits.max_surge);
    let next = eviction_surge::replacements(context, RolloutRestriction::AtRest, max_surge, timers);
    // Use the surge groups of the rollout before adding any.
    let live = set
        .groups
        .iter()
        .filter(|it| !it.leader.meta.is_terminating());
    let of_rollout = count(live.filter(|it| it.has_proven_revision))
        .saturating_sub(set.desired.saturating_add(set.eviction_surge));
    let mut slots = next.surge_groups.saturating_sub(of_rollout);
    // The surge group can have another revision than the evicted group. It then stays until the
    // ReplicaSet of the evicted group has a serving group again.
    if would_lose_serving_group(context) {
        slots = slots.max(set.eviction_surge);
    }
    (next, for_hash(set, slots, timers))
}
