//! Combines the surge groups of an Ordinal rollout with those that replace evicted groups. Both
//! kinds take the indexes above `spec.replicas`.

use lws_model::numbers::{count, unsigned};
use lws_model::{Kind, Timers};
use lws_policies::disruption::surge_evictions::{Replacements, RolloutRestriction};

use super::rollout::{self, GroupStates, RolloutStep, StsState, stopped};
use crate::context::LwsContext;
use crate::eviction_surge::{ordinal_replicas, replacements};

/// The state of an existing leader StatefulSet and its groups.
pub(super) struct SurgeInput<'a, 's> {
    pub context: &'a LwsContext<'s>,
    pub current: StsState,
    pub states: &'a GroupStates,
    /// Whether a rollout has begun and is not complete.
    pub is_rolling: bool,
    pub is_stopped: bool,
}

/// The next settings of the leader StatefulSet, including the groups that replace evicted ones.
#[derive(Default)]
pub(super) struct Surge {
    pub next: RolloutStep,
    /// How many of `next.replicas` the rollout would not run by itself.
    pub eviction_surge: u32,
    pub replacements: Replacements,
}

impl SurgeInput<'_, '_> {
    pub fn decide(&self, timers: &Timers) -> Surge {
        let (limits, changed) = (self.context.limits, self.context.revision.template_changed);
        let set = &self.context.snapshot.surge_evictions;
        // A surge group above the user's partition would get the new template. If no group of that
        // template serves, treat the rollout as stopped, so that the surge group gets the old one.
        // Test: `replacement_in_a_stopped_rollout_gets_a_revision_that_serves`.
        let needs_old_revision = self.is_at_partition()
            && set.needs_surge_group(timers)
            && stopped::new_groups(self.current, self.states).available == 0;
        if self.is_stopped || needs_old_revision {
            return self.beside_stopped_rollout(timers);
        }
        let step = rollout::next_step(limits, Some(self.current), changed, self.states);
        let phase = self.phase(step, timers);
        let replacements = replacements(self.context, phase, 0, timers);
        if phase == RolloutRestriction::Active {
            return Surge {
                next: step,
                eviction_surge: step.replicas.saturating_sub(limits.max_replicas()),
                replacements,
            };
        }
        // A rollout that has reached the user's partition keeps its surge groups, which now become
        // replacements.
        let kept = if phase == RolloutRestriction::AtRest && self.current.eviction_surge == 0 {
            step.replicas
        } else {
            limits.desired_replicas
        };
        let replicas = self.needed(&replacements).max(kept);
        Surge {
            next: RolloutStep { replicas, ..step },
            eviction_surge: replicas - limits.desired_replicas,
            replacements,
        }
    }

    fn beside_stopped_rollout(&self, timers: &Timers) -> Surge {
        let (limits, changed) = (self.context.limits, self.context.revision.template_changed);
        let step = stopped::next_step(limits, self.current, changed, self.states);
        let surge_groups = step.replicas.saturating_sub(limits.desired_replicas);
        let replacements = replacements(
            self.context,
            RolloutRestriction::AtRest,
            surge_groups,
            timers,
        );
        let replicas = self.needed(&replacements);
        let next =
            stopped::with_replacements(step, replicas, limits, self.current, changed, self.states);
        Surge {
            next,
            eviction_surge: next.replicas - step.replicas,
            replacements,
        }
    }

    /// Returns the replicas that the replacements and the last serving group need.
    fn needed(&self, replacements: &Replacements) -> u32 {
        let (snapshot, current) = (self.context.snapshot, self.current);
        let needed = ordinal_replicas(&snapshot.surge_evictions, replacements)
            .max(snapshot.last_group.replicas_with_replacements());
        // If the pod cache lacks some leaders, remove no surge group. An uncached one may be the
        // only group that serves.
        // Test: `ordinal_surge_group_stays_while_the_pod_cache_lacks_it`.
        let existing = snapshot
            .leader_sts
            .as_ref()
            .map(|it| unsigned(it.status.replicas));
        if current.eviction_surge > 0 && existing > Some(count(snapshot.leaders.iter())) {
            let desired = self.context.limits.desired_replicas;
            return needed.max(
                current
                    .replicas
                    .min(desired.saturating_add(current.eviction_surge)),
            );
        }
        needed
    }

    /// Returns whether the rollout has updated all groups that the user's partition allows.
    fn is_at_partition(&self) -> bool {
        let (limits, current) = (self.context.limits, self.current);
        let updatable = limits.user_partition.min(limits.desired_replicas)..limits.desired_replicas;
        self.is_rolling
            && limits.user_partition > 0
            && (current.partition <= limits.user_partition || current.eviction_surge > 0)
            && self.states.range(updatable).all(|(_, it)| it.is_updated)
    }

    /// Returns the phase of a rollout that is not stopped, and whose next step is `step`.
    fn phase(&self, step: RolloutStep, timers: &Timers) -> RolloutRestriction {
        let desired = self.context.limits.desired_replicas;
        if self.context.revision.template_changed
            || (step.baseline.is_some() && !self.is_at_partition())
        {
            return RolloutRestriction::Active;
        }
        // Test: `drain_beside_a_partition_gets_a_replacement`.
        let is_held_in_drain = self.is_at_partition()
            && self
                .context
                .snapshot
                .surge_evictions
                .needs_surge_group(timers);
        if step.replicas <= desired || self.current.eviction_surge > 0 || is_held_in_drain {
            return RolloutRestriction::AtRest;
        }
        // A rollout keeps its surge groups until the last new group is ready. They may occupy the
        // very capacity that this group lacks, so the rollout could wait forever.
        // Tests: `surge_group_stays_until_the_last_new_group_is_ready`,
        // `surge_group_completes_a_rollout_whose_last_group_lacks_capacity`.
        let (lws, snapshot) = (self.context.lws, self.context.snapshot);
        let available = snapshot.surge_evictions.available(timers);
        let is_stuck = snapshot.shortages.since().is_some()
            && count(available.filter(|it| it.index < Some(step.replicas))) >= desired
            // The child of a DisaggregatedSet has no rollout of its own.
            && lws.meta.controller_of_kind(Kind::DisaggregatedSet).is_none();
        if is_stuck {
            RolloutRestriction::LacksCapacity
        } else {
            RolloutRestriction::Active
        }
    }
}
