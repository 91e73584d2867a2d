//! Builds the desired leader StatefulSet from the replicas and partition that [`rollout`] chooses.

use std::collections::BTreeSet;

use lws_model::{Pod, PodGroupRef, StatefulSet, Timers};
use lws_plan::events::Event;
use lws_policies::disruption::surge_evictions::Replacements;
use lws_resources::leader_sts::{self, LeaderSts, leader_sts, on_delete_patch};

use super::events;
use super::groups::{self, OrdinalGroup};
use super::rollout::{self, GroupStates, RolloutStep, StsState, stopped};
use super::status::OrdinalStatusInput;
use super::surge::{Surge, SurgeInput};
use crate::context::LwsContext;
use crate::events::scaled_while_stopped;
use crate::leader_workload::create_retry::CreateRetry;
use crate::leader_workload::mutated_write::{self, UPDATE_STRATEGY};
use crate::leader_workload::verdict::{
    Workaround, WorkloadChange, WorkloadVerdict, assess_workload,
};
use crate::leader_workload::{record_baseline, record_replacements};
use crate::ownership::claims;
use crate::stop::cause::StopCause;
use crate::template::stored_template::TemplateWrite;

/// The next replicas and partition of the leader StatefulSet, with the state that they were derived
/// from.
pub(crate) struct OrdinalRollout<'a> {
    /// The leader StatefulSet, if the LeaderWorkerSet controls or adopts it.
    sts: Option<&'a StatefulSet>,
    groups: Vec<OrdinalGroup>,
    states: GroupStates,
    /// The current rollout state of `sts`.
    current: Option<StsState>,
    stop: Option<StopCause>,
    /// How many of `next.replicas` are temporary groups that stand in for evicted groups.
    eviction_surge: u32,
    pub replacements: Replacements,
    pub next: RolloutStep,
}

impl<'a> OrdinalRollout<'a> {
    /// Chooses the next replicas and partition of the leader StatefulSet.
    pub fn decide(context: &LwsContext<'a>, timers: &Timers) -> Self {
        let (snapshot, limits, revision) = (context.snapshot, context.limits, &context.revision);
        let sts = context.workload.owned().and(snapshot.leader_sts.as_deref());
        let is_waiting = |leader: &Pod| snapshot.availability.is_waiting(leader, timers);
        let groups = groups::groups(snapshot, &revision.key, is_waiting, timers);
        let current =
            sts.map(|sts| groups::sts_state(snapshot, sts, limits, &revision.key, timers));
        let replicas = current.map_or(limits.desired_replicas, |current| current.replicas);
        let states = groups::states(&groups, replicas);
        let changed = revision.template_changed;
        // Also check whether the StatefulSet's `currentRevision` and `updateRevision` differ,
        // because a rollout can be in progress while no old group exists.
        let is_rolling = changed
            || states.values().any(|group| !group.is_updated)
            || sts.is_some_and(|sts| !sts.has_one_revision());
        let stop = match current {
            Some(current) if is_rolling => {
                StopCause::assess(context, stopped::new_groups(current, &states), timers)
            }
            _ => None,
        };
        let Surge {
            next,
            eviction_surge,
            replacements,
        } = match current {
            Some(current) => {
                let rollout = SurgeInput {
                    context,
                    current,
                    states: &states,
                    is_rolling,
                    is_stopped: stop.is_some(),
                };
                rollout.decide(timers)
            }
            None => Surge {
                next: rollout::next_step(limits, None, changed, &states),
                ..Surge::default()
            },
        };
        Self {
            eviction_surge,
            replacements,
            sts,
            groups,
            states,
            current,
            stop,
            next,
        }
    }

    pub fn status_input(&self, context: &LwsContext<'_>) -> OrdinalStatusInput {
        OrdinalStatusInput {
            groups: self.groups.clone(),
            limits: context.limits,
            replicas: self.sts.map_or(0, |sts| sts.status.replicas),
        }
    }

    /// Builds the desired leader StatefulSet for the next rollout step, and lists the leaders that
    /// lws must delete itself.
    // Test: `blocked_leader_is_deleted_only_if_the_stateful_set_would_recreate_it_as_updated`.
    pub fn workload(
        &self,
        context: &LwsContext<'a>,
        pod_group: Option<&PodGroupRef>,
        retry: Option<&CreateRetry<'a>>,
        timers: &Timers,
    ) -> WorkloadVerdict<'a> {
        let leaders = context.leader_template(pod_group);
        let template = TemplateWrite::decide(context, &leader_sts::template(&leaders), timers);
        let next = match self.current {
            // If the write repairs a pod template that differs from its revision, raise the
            // partition above all groups. Kubernetes would otherwise start to replace them at once.
            // Test: `template_of_another_revision_is_not_relabeled_but_replaced`.
            Some(current) if template.restores() => RolloutStep {
                partition: self.next.partition.max(current.replicas),
                ..self.next
            },
            _ => self.next,
        };
        let mut desired = leader_sts(&LeaderSts {
            leaders,
            desired_replicas: context.limits.desired_replicas,
            replicas: next.replicas,
            partition: next.partition,
            max_unavailable: context.limits.sts_max_unavailable(),
        });
        let mut on_update = self.update_events(context, next);
        if let Some(sts) = self.sts {
            on_update.extend(claims::keep_templates(context.lws, sts, &mut desired));
        }
        record_baseline(&mut desired, next.baseline.or(context.pending_baseline()));
        record_replacements(
            &mut desired,
            &self.replacements.entries,
            self.eviction_surge,
        );
        if let Some(cause) = self.stop {
            cause.record(&mut desired);
        }
        // Keep `OnDelete` in the server-side apply only if the StatefulSet already has it. A
        // separate patch (`Workaround::SwitchToOnDelete`) makes the switch.
        if next.on_delete && self.sts.is_some_and(|sts| sts.on_delete) {
            json_patch::merge(&mut desired, &on_delete_patch());
        }
        if let Some(retry) = retry {
            retry.annotate_leader_workload(&mut desired);
        }
        let verdict = assess_workload(context, desired, template, timers);
        WorkloadVerdict {
            on_update,
            removes_groups: self.current.is_some_and(|current| {
                next.replicas < current.replicas || next.partition < current.partition
            }),
            // Delete leaders only once the StatefulSet is up to date. Otherwise it would recreate
            // them from the old template.
            workarounds: match (&verdict.change, self.sts) {
                (WorkloadChange::Unchanged, Some(sts)) => self.workarounds(context, sts, retry),
                _ => Vec::new(),
            },
            ..verdict
        }
    }

    /// Returns whether a deleted leader would be recreated from the new template. That holds if
    /// admission did not alter the last write, or only forced the `OnDelete` strategy.
    // Test: `leader_is_not_deleted_if_a_mutated_write_would_bring_it_back_outdated`.
    fn is_step_in_effect(&self, context: &LwsContext<'_>) -> bool {
        mutated_write::last(context).is_none_or(|mutated| {
            mutated.field == UPDATE_STRATEGY && self.sts.is_some_and(|sts| sts.on_delete)
        })
    }

    /// Returns the writes that lws must make because the StatefulSet controller would not make
    /// progress.
    ///
    /// That controller deletes no old or scaled-down leader while another leader is unready or
    /// cannot be created. Yet the blocked leader may need their nodes. The controller also never
    /// updates a leader below the partition.
    // Tests: `leader_below_the_partition_is_deleted_only_under_on_delete`,
    // `exposed_leader_is_deleted_while_the_stateful_set_waits_for_a_terminating_one`.
    fn workarounds(
        &self,
        context: &LwsContext<'a>,
        sts: &'a StatefulSet,
        retry: Option<&CreateRetry<'a>>,
    ) -> Vec<Workaround<'a>> {
        let mut workarounds = Vec::new();
        if self.stop.is_none() && sts.is_observed() && self.is_step_in_effect(context) {
            if self.next.on_delete && !sts.on_delete {
                return vec![Workaround::SwitchToOnDelete(sts)];
            }
            let skipped = self.skipped_leaders(context, sts);
            if !skipped.is_empty() {
                workarounds.push(Workaround::ReplaceLeaders(sts, skipped));
            }
        }
        if let Some((sts, surplus)) = retry.and_then(|retry| retry.surplus.clone()) {
            workarounds.push(Workaround::RemoveLeaders(sts, surplus));
        }
        workarounds
    }

    /// Returns the old leaders that are due for replacement, but that the StatefulSet controller
    /// would not delete.
    // Test: `blocked_leader_is_deleted_only_if_the_stateful_set_would_recreate_it_as_updated`.
    fn skipped_leaders<'s>(&self, context: &LwsContext<'s>, sts: &StatefulSet) -> Vec<&'s Pod> {
        let leaders = context.snapshot.leaders.iter().filter(|leader| {
            leader.meta.is_controlled_by(&sts.meta.uid) && !leader.meta.is_terminating()
        });
        let ready = leaders
            .clone()
            .filter(|leader| leader.is_running_and_ready());
        // While all leaders are ready, the StatefulSet controller replaces old leaders by itself,
        // so lws deletes none.
        // Test: `old_leader_above_the_partition_is_deleted_only_while_a_leader_is_unready`.
        if !sts.on_delete && i32::try_from(ready.count()) == Ok(sts.replicas) {
            return Vec::new();
        }
        let indexes = BTreeSet::from_iter(rollout::replaceable(
            context.limits,
            self.next,
            &self.states,
        ));
        let mut skipped = Vec::new();
        for leader in leaders {
            // Skip a group that exceeded `maxGroupRestarts`, because the group controller removes
            // it.
            if !leader.is_exhausted()
                && let Some(index) = leader.meta.group_index()
                && indexes.contains(&index)
            {
                skipped.push(&**leader);
            }
        }
        skipped
    }

    /// Returns the events to emit once the StatefulSet has been updated.
    fn update_events(&self, context: &LwsContext<'_>, next: RolloutStep) -> Vec<Event> {
        let lws = context.lws;
        let Some(current) = self.current else {
            return Vec::new();
        };
        let mut on_update = Vec::from_iter(events::scaling_down(lws, current, next));
        if let Some(cause) = self.stop
            && current.desired_replicas != context.limits.desired_replicas
        {
            on_update.push(scaled_while_stopped(lws, cause));
        }
        // Report groups as updating only if Kubernetes will replace them, which requires a lowered
        // partition under `RollingUpdate`.
        if !context.revision.template_changed && !current.on_delete && self.stop.is_none() {
            on_update.extend(events::updating(
                lws,
                current,
                next,
                context.revision_reference(),
            ));
        }
        on_update
    }
}
