//! Turns the step that [`rollout`] chooses into writes.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::events;
use super::groups::{self, OrdinalGroup};
use super::rollout::{self, GroupStates, RolloutStep, StsState, stopped};
use super::status::OrdinalStatusInput;
use crate::controllers::leaderworkerset::builder::{LwsPlanBuilder, write_restart_counts};
use crate::controllers::leaderworkerset::children::{self, WorkloadWrite};
use crate::controllers::leaderworkerset::claims;
use crate::controllers::leaderworkerset::context::LwsContext;
use crate::controllers::leaderworkerset::create_retry::CreateRetry;
use crate::controllers::leaderworkerset::leader_workload::{WorkloadOwnership, record_baseline};
use crate::controllers::leaderworkerset::overruled::{self, UPDATE_STRATEGY};
use crate::controllers::leaderworkerset::stop_cause::StopCause;
use crate::controllers::leaderworkerset::stored_template::TemplateWrite;
use crate::controllers::removal::Removal;
use crate::model::{Kind, Pod, PodGroupRef, StatefulSet};
use crate::plan::events::Event;
use crate::plan::{Intent, OnError, Reason, Step};
use crate::resources::leader_sts::{LeaderSts, leader_sts};

/// The next rollout step, with the observations that it follows from.
pub(crate) struct OrdinalRollout<'a> {
    /// The leader StatefulSet, if the LeaderWorkerSet controls or adopts it.
    sts: Option<&'a StatefulSet>,
    groups: Vec<OrdinalGroup>,
    states: GroupStates,
    /// The step that `sts` is in.
    current: Option<StsState>,
    stop: Option<StopCause>,
    pub next: RolloutStep,
}

impl<'a> OrdinalRollout<'a> {
    /// Chooses the next rollout step.
    pub fn decide(context: &LwsContext<'a>, now: Timestamp) -> Self {
        let (snapshot, limits, revision) = (context.snapshot, context.limits, &context.revision);
        let sts = match context.workload {
            WorkloadOwnership::Owned(_) => snapshot.leader_sts.as_deref(),
            WorkloadOwnership::Missing | WorkloadOwnership::Foreign => None,
        };
        let is_waiting = |leader: &Pod| snapshot.availability.is_waiting(leader, now);
        let groups = groups::groups(snapshot, &revision.key, is_waiting);
        let current = sts.map(|sts| groups::sts_state(snapshot, sts, limits, &revision.key));
        let replicas = current.map_or(limits.desired_replicas, |current| current.replicas);
        let states = groups::states(&groups, replicas);
        let changed = revision.template_changed;
        // The StatefulSet still knows the old revision while no group of it exists.
        let is_rolling = changed
            || states.values().any(|group| !group.is_updated)
            || sts.is_some_and(|sts| !sts.has_one_revision());
        let stop = match current {
            Some(current) if is_rolling => {
                StopCause::assess(context, stopped::new_groups(current, &states), now)
            }
            _ => None,
        };
        let next = match current.zip(stop) {
            Some((current, cause)) => stopped::next_step(limits, current, changed, &states, cause),
            None => rollout::next_step(limits, current, changed, &states),
        };
        Self {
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

    /// Writes the leader StatefulSet and the shared Service, and replaces the old groups that the
    /// StatefulSet controller skips.
    pub fn write_leaders(
        &self,
        context: &LwsContext<'_>,
        builder: &mut LwsPlanBuilder<'_>,
        pod_group: Option<&PodGroupRef>,
        retry: Option<&CreateRetry<'_>>,
        now: Timestamp,
    ) -> WorkloadWrite {
        let mut desired = leader_sts(&LeaderSts {
            leaders: context.leader_template(pod_group),
            desired_replicas: context.limits.desired_replicas,
            replicas: self.next.replicas,
            partition: self.next.partition,
            max_unavailable: context.limits.sts_max_unavailable(),
        });
        let template = TemplateWrite::decide(context, &desired, now);
        // Like a new template, a restored one must release no group in the same write.
        let mut next = self.next;
        if template.restores()
            && let Some(current) = self.current
        {
            next.partition = next.partition.max(current.replicas);
            json_patch::merge(&mut desired, &partition_patch(next.partition));
        }
        let mut on_update = self.update_events(context, next);
        if let Some(sts) = self.sts {
            on_update.extend(claims::keep_templates(context.lws, sts, &mut desired));
        }
        record_baseline(
            &mut desired,
            self.next.baseline.or(context.pending_baseline()),
        );
        if let Some(cause) = self.stop {
            cause.record(&mut desired);
        }
        // The server-side apply only preserves `OnDelete`. See `switch_to_on_delete` for the switch
        // itself.
        if self.next.on_delete && self.sts.is_some_and(|sts| sts.on_delete) {
            json_patch::merge(&mut desired, &on_delete_patch());
        }
        let removes_groups = self.current.is_some_and(|current| {
            next.replicas < current.replicas || next.partition < current.partition
        });
        if let Some(retry) = retry {
            retry.mark_leader_workload(&mut desired);
        }
        let verdict = children::assess_workload(context, desired, template, now);
        // Delete leaders only once the StatefulSet is known to have this step's template and
        // strategy. Otherwise they could be recreated from the old template.
        let may_delete_leaders = !verdict.needs_write() && self.is_step_in_effect(context);
        let workload =
            children::write_workload(context, builder, verdict, on_update, removes_groups);
        children::ensure_service(context, builder);
        if may_delete_leaders && self.stop.is_none() {
            self.replace_blocked_groups(context, builder);
        }
        workload
    }

    /// Returns whether the last write took effect as far as deleting a leader depends on it. If a
    /// policy forces `OnDelete`, a deleted leader still returns on the new template.
    fn is_step_in_effect(&self, context: &LwsContext<'_>) -> bool {
        overruled::last(context).is_none_or(|overruled| {
            overruled.field == UPDATE_STRATEGY && self.sts.is_some_and(|sts| sts.on_delete)
        })
    }

    /// Drops the restart counts of scaled-down groups, so that a later scale-up starts them with a
    /// count of 0.
    pub fn prune_restart_counts(&self, context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>) {
        let Some(mut counts) = builder.read_restart_counts() else {
            return;
        };
        builder.warn(
            counts
                .invalid_keys()
                .map(|key| format!("invalid group restart count key {key:?}")),
        );
        let active = self.next.replicas.max(context.limits.desired_replicas);
        if !counts.keep_groups_below(active) {
            return;
        }
        let step = write_restart_counts(&context.lws.meta, &counts, Reason::CountsObsolete);
        builder.push_counts_patch(step);
    }

    /// Replaces old groups that are due for an update but that the StatefulSet controller skips.
    ///
    /// That controller waits while leaders are unready or cannot be created, even if they need the
    /// resources of the old groups. It also never updates a leader below the partition.
    fn replace_blocked_groups(&self, context: &LwsContext<'_>, builder: &mut LwsPlanBuilder<'_>) {
        let Some(sts) = self.sts else {
            return;
        };
        if !sts.is_observed() {
            return;
        }
        if self.next.on_delete && !sts.on_delete {
            builder.push(switch_to_on_delete(sts));
            return;
        }
        let blocked = self.blocked_groups(context, sts);
        if blocked.is_empty() {
            return;
        }
        builder.require_current_spec();
        for step in Removal::BlocksRollout(sts).steps(context.lws, &blocked) {
            builder.push(step.on_error(OnError::SkipToStatus));
        }
    }

    /// Returns the leaders of the old groups that the controller has to delete itself.
    fn blocked_groups<'s>(&self, context: &LwsContext<'s>, sts: &StatefulSet) -> Vec<&'s Pod> {
        let leaders = context.snapshot.leaders.iter().filter(|leader| {
            leader.meta.is_controlled_by(&sts.meta.uid) && !leader.meta.is_terminating()
        });
        let ready = leaders
            .clone()
            .filter(|leader| leader.is_running_and_ready());
        // While all leaders are ready, the StatefulSet controller makes progress by itself.
        if !sts.on_delete && i32::try_from(ready.count()) == Ok(sts.replicas) {
            return Vec::new();
        }
        let indexes = BTreeSet::from_iter(rollout::replaceable(
            context.limits,
            self.next,
            &self.states,
        ));
        let mut blocked = Vec::new();
        for leader in leaders {
            // The group controller itself removes a group that has exceeded `maxGroupRestarts`.
            if !leader.is_exhausted()
                && let Some(index) = leader.meta.group_index()
                && indexes.contains(&index)
            {
                blocked.push(&**leader);
            }
        }
        blocked
    }

    /// Returns the events to emit once the StatefulSet has been updated.
    fn update_events(&self, context: &LwsContext<'_>, next: RolloutStep) -> Vec<Event> {
        let lws = context.lws;
        let Some(current) = self.current else {
            return Vec::new();
        };
        let mut on_update = Vec::new();
        if let Some(event) = events::scaling_down(lws, current, next) {
            on_update.push(event);
        }
        // Only a lower partition under `RollingUpdate` makes Kubernetes update groups.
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

fn partition_patch(partition: u32) -> Value {
    json!({"spec": {"updateStrategy": {"rollingUpdate": {"partition": partition}}}})
}

fn on_delete_patch() -> Value {
    json!({"spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}}})
}

/// Switches the update strategy to `OnDelete` with a merge patch. Server-side apply cannot remove
/// `rollingUpdate` if another field manager shares it, such as the tool that restored the
/// StatefulSet from a backup.
fn switch_to_on_delete(sts: &StatefulSet) -> Step {
    let intent = Intent::patch_unchanged(Kind::StatefulSet, &sts.meta, on_delete_patch());
    Step::new(Reason::GroupBlocksRollout, intent).on_error(OnError::SkipToStatus)
}
