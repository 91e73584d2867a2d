//! Chooses the next replicas and partition of the leader StatefulSet in a rollout of a
//! LeaderWorkerSet (LWS) with `groupIdentity: Ordinal`.
//!
//! The [floor](RolloutLimits::floor) is the minimum number of ready groups. As in a Deployment, no
//! step takes either of two counts below the floor:
//!
//! - *Serving*: the groups that serve or may be serving.
//! - *Kept*: the old groups, ready or not, plus the ready new groups. This count paces the
//!   replacement of unready groups, which may only be loading. It excludes old groups that lws
//!   deletes to free capacity.
//!
//! An old group at or above the partition is *exposed*: Kubernetes may delete it at any moment, so
//! it is in neither count. See `docs/design/rollouts.md` for an example.
//!
//! After a leader election, a lagging pod cache can show a ready old group as unready. The rollout
//! then replaces that group early and may restart another group twice, but still finishes. The
//! simulator allows for this in `random_rollout`.
//!
//! The module `stopped` takes over while the rollout is paused or past its progress deadline.

pub(super) mod stopped;

use std::collections::BTreeMap;
use std::ops::Range;

use lws_model::numbers;

use crate::limits::{API_MAX, RolloutLimits};

/// The rollout state stored in the leader StatefulSet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StsState {
    /// `spec.replicas` of the StatefulSet, including surge groups.
    pub replicas: u32,
    /// The partition of the StatefulSet. Equals `replicas` under `OnDelete`, which updates no pod.
    pub partition: u32,
    /// The LWS's `spec.replicas` at the time when the StatefulSet was last written.
    pub desired_replicas: u32,
    /// How many of `replicas` were added to replace groups, beyond what `maxSurge` allows a
    /// rollout.
    pub eviction_surge: u32,
    /// The recorded number of groups before the rollout.
    pub baseline: Option<u32>,
    /// Whether the update strategy of the StatefulSet is `OnDelete`.
    pub on_delete: bool,
    /// Whether the StatefulSet's status is older than its spec. It is then unknown which leaders
    /// match the template.
    pub is_unobserved: bool,
    /// Whether the StatefulSet's template changed without a new revision, as in
    /// `kubectl rollout restart`.
    pub is_edited: bool,
    /// Whether this is a rollback: the revision being rolled out is older than that of every group
    /// it replaces.
    pub is_rollback: bool,
    /// Whether every surge group is unschedulable or blocked by a ResourceQuota, so that unready
    /// old groups may be replaced without surge. Stays false while all those old groups [may still
    /// recover](lws_model::recovery).
    pub surge_lacks_capacity: bool,
    /// Whether there are unready old groups below `spec.replicas`, and all of them [cannot
    /// serve](lws_policies::capacity::cannot_serve). False if one is merely loading or has a
    /// Ready leader.
    pub old_groups_cannot_serve: bool,
    /// Whether admission rejects the leaders that the StatefulSet creates from the old template.
    pub rejects_old_leaders: bool,
}

/// The settings to apply to the leader StatefulSet next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RolloutStep {
    /// Lowest group index that is updated.
    pub partition: u32,
    /// Number of groups to run, including surge groups.
    pub replicas: u32,
    /// Number of groups before the rollout; `None` without a rollout.
    pub baseline: Option<u32>,
    /// Whether to use the `OnDelete` strategy, in order to replace an unready group below the
    /// partition. Under `RollingUpdate`, its leader would be recreated from the old template.
    pub on_delete: bool,
}

/// The state of an existing group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupState {
    /// Whether all pods of the group are ready and it is not being deleted. An updated group must
    /// have been ready for `minReadySeconds`.
    pub is_ready: bool,
    /// Whether the leader was created from the current template.
    pub is_updated: bool,
    /// Whether the group exceeded its restart limit, and is no longer recreated.
    pub is_exhausted: bool,
    /// Whether the group is old and unready, but its leader is Ready and so gets requests. The
    /// group may still answer them, for example if only a worker's sidecar is unready. Under
    /// `maxUnavailable: 0`, this is also set for an old group that keeps its capacity, such as one
    /// that is loading.
    pub may_be_serving: bool,
    /// Whether the group is old and [does not serve](lws_policies::capacity::NonServingGroup),
    /// and must be deleted because a new group needs its capacity.
    pub must_release_capacity: bool,
}

impl GroupState {
    fn is_done(self) -> bool {
        self.is_ready && self.is_updated
    }

    fn is_old(self) -> bool {
        !self.is_updated
    }

    fn is_old_and_ready(self) -> bool {
        self.is_ready && !self.is_updated
    }

    /// Returns whether the group is known not to serve.
    fn is_down(self) -> bool {
        !self.is_ready && !self.may_be_serving
    }
}

/// A lower and an upper bound on the number of serving groups. They differ by the unready old
/// groups whose leader is Ready. The rollout keeps both bounds at the required minimum, so it
/// neither deletes such groups freely nor relies on them.
// Test: `old_group_with_a_ready_leader_is_replaced_only_within_the_limits`.
#[derive(Clone, Copy)]
struct ServingCounts {
    /// The number of ready groups.
    ready: u32,
    /// The number of ready groups plus unready old groups with a Ready leader.
    at_most: u32,
}

impl ServingCounts {
    /// Returns whether each count is at least `floor`, or at least its value in `before`.
    fn keeps(self, floor: u32, before: Self) -> bool {
        self.ready >= floor.min(before.ready) && self.at_most >= floor.min(before.at_most)
    }
}

/// The existing groups below the leader StatefulSet's replica count, by index.
pub type GroupStates = BTreeMap<u32, GroupState>;

/// Returns the next replicas and partition of the leader StatefulSet. `current` is `None` if that
/// StatefulSet does not exist.
///
/// All input comes from cluster objects, so a restarted manager continues where it stopped.
pub fn next_step(
    limits: RolloutLimits,
    current: Option<StsState>,
    template_changed: bool,
    groups: &GroupStates,
) -> RolloutStep {
    let Some(current) = current else {
        // Groups can exist here if their StatefulSet was deleted with `--cascade=orphan`. Set the
        // partition above them until it is known whether they match the template.
        // Test: `recreated_stateful_set_gets_a_partition_above_the_existing_leaders`.
        let existing = groups
            .keys()
            .next_back()
            .map_or(0, |last| last.saturating_add(1));
        return RolloutStep {
            partition: existing.max(limits.user_partition),
            replicas: limits.desired_replicas,
            ..RolloutStep::default()
        };
    };
    let baseline = baseline(limits, current, template_changed, groups);
    // Once no old group is left, keep no higher index in place of an exhausted group. That group
    // does not return by itself, so the higher index would stay forever.
    // Test: `exhausted_group_keeps_no_higher_index_once_no_old_group_is_left`.
    let exhausted = if template_changed || groups.values().any(|group| group.is_old()) {
        0
    } else {
        count(groups, 0..limits.desired_replicas, |group| {
            group.is_exhausted
        })
    };
    let floor = limits.floor(Some(baseline)).saturating_sub(exhausted);
    let rollout = Rollout {
        limits,
        groups,
        exhausted,
        floor: floor.max(limits.min_serving),
        // A group that serves in place of an evicted index counts as one of the rollout's surge
        // groups, even with `maxSurge: 0`.
        // Test: `rollout_keeps_the_replacements_that_its_limits_need`.
        replicas: current
            .replicas
            .min(limits.max_replicas().saturating_add(current.eviction_surge)),
    };
    let next = if template_changed {
        rollout.start(current)
    } else {
        rollout.advance(current)
    };
    let is_rolling =
        next.partition > limits.user_partition || groups.values().any(|group| group.is_old());
    RolloutStep {
        partition: next.partition.max(limits.user_partition),
        baseline: if is_rolling { Some(baseline) } else { None },
        ..next
    }
}

/// Returns the indexes of the old groups that may be deleted once the StatefulSet has the settings
/// `applied`. Unready groups come first.
pub fn replaceable(limits: RolloutLimits, applied: RolloutStep, groups: &GroupStates) -> Vec<u32> {
    let RolloutStep {
        replicas,
        baseline,
        on_delete,
        ..
    } = applied;
    let rollout = Rollout {
        limits,
        groups,
        exhausted: 0,
        floor: limits.floor(baseline),
        replicas,
    };
    let partition = applied.partition.min(replicas);
    let old = |range: Range<u32>, matches: fn(GroupState) -> bool, limit: u32| {
        let candidates = groups.range(range).rev();
        candidates
            .filter(|(_, group)| group.is_old() && matches(**group))
            .filter(|(index, group)| !group.must_release_capacity || **index >= partition)
            .map(|(index, _)| *index)
            .take(usize::try_from(limit).unwrap_or(usize::MAX))
            .collect::<Vec<u32>>()
    };
    // Old groups at or above the partition that are down can always be deleted, because they serve
    // nothing.
    let mut indexes = old(partition..replicas, GroupState::is_down, u32::MAX);
    // A group may have failed since the partition was lowered. So recount how many groups can be
    // deleted without going below `floor`, the required minimum.
    // Test: `unready_group_is_replaced_before_an_exposed_group_that_the_floor_needs`.
    let serving = rollout.serving(replicas);
    let mut above_floor = serving.at_most.saturating_sub(rollout.floor);
    let mut leader_only_ready = old(partition..replicas, |it| it.may_be_serving, above_floor);
    if on_delete {
        // Under `OnDelete`, also replace unready groups below the partition, as many as
        // `maxUnavailable` allows. A missing group is already being replaced, so it counts against
        // that number. An old group that must free its nodes for a new group is always deleted.
        // Tests: `unready_old_groups_are_replaced_out_of_order`,
        // `only_a_reclaimable_group_is_replaced_below_the_floor`.
        let below = limits.user_partition.min(partition)..partition;
        let missing = count_except(groups, below.clone(), |_| true);
        indexes.extend(
            groups
                .range(below.clone())
                .filter(|(_, group)| group.must_release_capacity)
                .map(|(index, _)| *index),
        );
        let kept_above_minimum = rollout.kept(partition).saturating_sub(rollout.min_kept());
        let kept_above_minimum = kept_above_minimum.saturating_sub(missing);
        let down = old(below.clone(), GroupState::is_down, kept_above_minimum);
        let limit = u32::min(
            kept_above_minimum - numbers::count(down.iter()),
            above_floor - numbers::count(leader_only_ready.iter()),
        );
        leader_only_ready.extend(old(below, |it| it.may_be_serving, limit));
        indexes.extend(down);
    }
    above_floor = u32::min(
        above_floor - numbers::count(leader_only_ready.iter()),
        serving.ready.saturating_sub(rollout.floor),
    );
    indexes.extend(leader_only_ready);
    indexes.extend(old(partition..replicas, |it| it.is_ready, above_floor));
    indexes
}

/// Returns the baseline: the number of groups before the rollout.
///
/// If the LWS is scaled up while the user's partition pauses its rollout, the baseline grows too.
/// Otherwise resuming would replace all the added groups at once.
// Test: `groups_added_while_paused_are_not_all_replaced_at_once`.
fn baseline(
    limits: RolloutLimits,
    current: StsState,
    template_changed: bool,
    groups: &GroupStates,
) -> u32 {
    let is_paused = limits.user_partition > 0
        && current.partition <= limits.user_partition
        && count(groups, limits.user_partition..u32::MAX, GroupState::is_old) == 0;
    let ready = count(groups, 0..u32::MAX, |group| {
        group.is_ready && (template_changed || is_paused || group.is_old())
    });
    limits.raise_baseline(current.baseline.unwrap_or(current.desired_replicas), ready)
}

/// The inputs from which the next replicas and partition are computed.
#[derive(Clone, Copy)]
struct Rollout<'a> {
    limits: RolloutLimits,
    groups: &'a GroupStates,
    /// The exhausted groups that count as done, although they are not ready.
    exhausted: u32,
    floor: u32,
    /// The number of groups to consider. Groups at or above this index are being removed, or do not
    /// exist yet.
    replicas: u32,
}

impl Rollout<'_> {
    /// Returns the replicas and partition to write together with a new template.
    ///
    /// The partition is set above every existing desired group, so that this write replaces none of
    /// them. Surge groups of an interrupted rollout are protected only if `maxUnavailable` requires
    /// them. Added groups start on the new template.
    fn start(self, current: StsState) -> RolloutStep {
        let desired = self.limits.desired_replicas;
        let replicas = if self.replicas < desired {
            desired
        } else if self.has_only_old_surge() || self.must_replace_in_place(current) {
            // Add no surge group if no desired group needs an update. Also add none if the old
            // groups cannot serve and `maxUnavailable` is 0, because they are then replaced on
            // their own nodes.
            // Test: `rollout_of_broken_groups_begins_without_surge`.
            self.retain_serving(desired, self.replicas)
        } else {
            self.retain_serving(self.limits.replicas_for(desired), self.replicas)
        };
        RolloutStep {
            partition: self
                .limited_to(replicas)
                .safe_partition()
                .max(desired.min(self.replicas)),
            replicas,
            ..RolloutStep::default()
        }
    }

    /// Returns whether all desired groups already have the current template, as after an early
    /// rollback. Leftover surge groups should then be removed rather than updated, because they
    /// could take the nodes of a failed desired group.
    // Test: `undo_removes_a_surge_group_instead_of_updating_it_unless_it_serves`.
    fn has_only_old_surge(self) -> bool {
        let desired = 0..self.limits.desired_replicas;
        count_except(self.groups, desired, |group| group.is_updated) == 0
    }

    /// Returns the next replicas and partition for a StatefulSet that already has the current
    /// template.
    fn advance(self, current: StsState) -> RolloutStep {
        let desired = self.limits.desired_replicas;
        // Keep the partition at or below the existing replicas, so that a scale-up creates groups
        // from the current template.
        let mut partition = current.partition.min(self.replicas);
        if current.is_edited && !current.is_unobserved {
            // After an edit such as `kubectl rollout restart`, raise the partition to protect the
            // ready groups. Our admission webhook normally does that, but it may have been
            // unavailable.
            // Test: `partition_changes_only_once_the_stateful_set_is_observed`.
            partition = partition.max(self.safe_partition());
        }
        // When scaling, do not also lower the partition. The next reconcile decides that from the
        // resized StatefulSet.
        // Test: `scaling_during_a_rollout_exposes_no_further_old_group`.
        let is_scaled = self.replicas < desired || current.desired_replicas != desired;
        if is_scaled {
            // Outside a rollout, remove the unready groups of a scale-down at once, rather than
            // keep them as surge groups. The next revision of a DisaggregatedSet may need their
            // nodes.
            // Test: `scale_down_outside_a_rollout_leaves_no_unready_surge_group`.
            let is_rolling =
                current.baseline.is_some() || current.replicas > current.desired_replicas;
            let replicas = if is_rolling || self.replicas < desired {
                self.next_replicas(partition)
            } else {
                self.retain_serving(desired, partition)
            };
            return RolloutStep {
                partition,
                replicas,
                ..RolloutStep::default()
            };
        }
        // Change nothing until the StatefulSet controller has seen the last write. Before that, old
        // leaders may look updated, and the rollout could delete too many groups.
        // Test: `partition_changes_only_once_the_stateful_set_is_observed`.
        if current.is_unobserved {
            return RolloutStep {
                partition,
                replicas: self.replicas,
                on_delete: current.on_delete,
                baseline: None,
            };
        }
        // Choose the replicas before the partition, so that a surge group that this write removes
        // is not counted as serving.
        let replicas = if self.replaces_in_place(current) {
            desired
        } else {
            self.next_replicas(partition)
        };
        let next = self.limited_to(replicas);
        let partition = next.next_partition(partition.min(replicas), current.is_rollback);
        RolloutStep {
            partition,
            replicas,
            on_delete: next.needs_on_delete(partition, current),
            baseline: None,
        }
    }

    /// Returns whether a rollout with `maxUnavailable: 0` should drop its surge groups until the
    /// desired groups are ready. Old groups that are down are then replaced on their own nodes.
    ///
    /// Otherwise a surge group could take those nodes. The last desired group would then lack
    /// nodes, and `maxUnavailable: 0` would forbid removing the serving surge group.
    // Test: `unready_old_groups_are_replaced_in_place_if_the_surge_lacks_capacity`.
    fn replaces_in_place(self, current: StsState) -> bool {
        let desired = self.limits.desired_replicas;
        let updatable = self.limits.user_partition..desired;
        if self.floor < desired && !self.must_replace_in_place(current) {
            return false;
        }
        if self.replicas == desired {
            return count_except(self.groups, updatable, |group| !group.is_down()) > 0;
        }
        // Test: `fix_while_the_old_group_terminates`.
        let groups = || self.groups.values();
        let is_needed =
            groups().all(|it| it.is_down()) && groups().any(|it| it.must_release_capacity);
        // A crashing group is missing between two starts. Its index must be updated then, before
        // the surge group takes its nodes.
        let has_down_group = current.old_groups_cannot_serve
            || count(self.groups, updatable, |it| it.is_old() && it.is_down()) > 0;
        (current.surge_lacks_capacity || is_needed)
            && count(self.groups, desired..self.replicas, |group| group.is_ready) == 0
            && has_down_group
    }

    /// Returns whether the old groups cannot serve, and `maxUnavailable` is 0. During a scale-up,
    /// the floor does not show the latter, because it counts from the old size.
    // Test: `scaling_beside_a_mistyped_tag`.
    fn must_replace_in_place(self, current: StsState) -> bool {
        let has_no_slack =
            self.floor >= self.limits.desired_replicas || self.limits.max_unavailable == 0;
        current.old_groups_cannot_serve && has_no_slack
    }

    /// Returns how many groups the rollout must keep, counting old groups and ready new groups
    /// together (see [`Self::kept`]). Without surge groups, the result is at most `replicas - 1`,
    /// so that a rollout with `maxUnavailable: 0` can still replace an unready group.
    // Test: `unready_old_groups_are_replaced_in_place_if_the_surge_lacks_capacity`.
    fn min_kept(self) -> u32 {
        if self.replicas == self.limits.desired_replicas {
            self.floor.min(self.replicas.saturating_sub(1))
        } else {
            self.floor
        }
    }

    /// Returns the rollout without the groups that scaling to `replicas` removes.
    fn limited_to(self, replicas: u32) -> Self {
        Self {
            replicas: self.replicas.min(replicas),
            ..self
        }
    }

    /// Returns the next replica count. Surge groups are added only while an old group below
    /// `partition` still waits for its update.
    // Test: `surge_is_added_only_to_replace_old_groups`.
    fn next_replicas(self, partition: u32) -> u32 {
        let desired = self.limits.desired_replicas;
        // Desired groups are created before surge groups, which compete for the same resources.
        // Test: `scale_up_adds_desired_groups_before_surge_groups`.
        if self.replicas < desired {
            return desired;
        }
        let waiting = count_except(
            self.groups,
            self.limits.user_partition..partition,
            |group| group.is_updated,
        );
        let limit = if waiting > 0 { API_MAX } else { self.replicas };
        let unready = unready(desired, self.groups).saturating_sub(self.exhausted);
        let needed = self.limits.replicas_for(unready);
        self.retain_serving(needed.min(limit), partition)
    }

    /// Returns the lowest replica count, at least `replicas`, that removes no surge group that is
    /// needed to keep enough groups serving.
    // Test: `surge_groups_that_the_floor_needs_stay`.
    fn retain_serving(self, replicas: u32, partition: u32) -> u32 {
        let before = self.serving(partition);
        first_accepted(replicas..self.replicas, |replicas| {
            let after = self.limited_to(replicas).serving(partition);
            after.keeps(self.floor, before)
        })
    }

    /// Returns the lowest partition at which enough groups keep serving, even if Kubernetes deletes
    /// all old groups at or above it.
    fn safe_partition(self) -> u32 {
        let before = self.serving(self.replicas);
        first_accepted(0..self.replicas, |partition| {
            self.serving(partition).keeps(self.floor, before)
        })
    }

    /// Returns the next partition, lowered from `current` as far as `maxUnavailable` allows.
    ///
    /// The partition never rises, because updated leaders below it would restart on the old
    /// template.
    fn next_partition(self, current: u32, is_rollback: bool) -> u32 {
        // Failures may already have left fewer groups serving than required. Still allow steps that
        // lose no further serving group, so that a failed revision can be replaced.
        // Test: `unready_groups_are_replaced_gradually`.
        let before = self.serving(current);
        // If only the restored revision has ready groups after a rollback, assume that the unready
        // old groups have failed and are not just loading. Replace them all at once.
        // Test: `rollback_replaces_a_failed_revision_despite_unready_restored_groups`.
        let is_restored = is_rollback && self.done() > 0 && before.ready == self.done();
        let kept = if is_restored {
            0
        } else {
            self.min_kept().min(self.kept(current))
        };
        first_accepted(self.limits.user_partition..current, |partition| {
            self.serving(partition).keeps(self.floor, before) && self.kept(partition) >= kept
        })
    }

    /// Returns whether the StatefulSet needs `OnDelete`, so that lws can replace an unready old
    /// group below the partition.
    ///
    /// The unready group uses up `maxUnavailable`, so the ready groups above it cannot be replaced,
    /// and the partition would never reach it. Replacing the unready group first loses no serving
    /// group.
    // Test: `unready_old_groups_are_replaced_out_of_order`.
    fn needs_on_delete(self, partition: u32, current: StsState) -> bool {
        let user_partition = self.limits.user_partition;
        // A missing leader below the partition in the spec must return on the old template.
        // `OnDelete` would recreate it from the new template, so do not use that strategy yet.
        // Test: `unready_old_groups_are_replaced_out_of_order`.
        if count_except(self.groups, 0..user_partition, |_| true) > 0 {
            return false;
        }
        // lws does not delete a ready old group that `maxUnavailable` requires, even above the
        // partition. So judge by the lowest partition that protects such groups.
        // Test: `unready_group_is_replaced_before_an_exposed_group_that_the_floor_needs`.
        let partition = partition.max(self.safe_partition());
        let below = || user_partition..partition;
        if count(self.groups, below(), |group| group.must_release_capacity) > 0 {
            return true;
        }
        // A StatefulSet creates pods in order, and stops at the first that is rejected. So if
        // admission rejects an old leader, use `OnDelete` to create it from the new template.
        // Test: `rejected_old_leader_is_created_from_the_new_template`.
        if current.rejects_old_leaders && count_except(self.groups, below(), |_| true) > 0 {
            return true;
        }
        let has_leader_above_floor = self.serving(self.replicas).at_most > self.floor;
        let down = count_except(self.groups, below(), |group| {
            group.is_ready || group.is_updated || (group.may_be_serving && !has_leader_above_floor)
        });
        down > 0 && self.kept(partition) > self.min_kept()
    }

    /// Counts the groups that keep serving if all old groups at or above `partition` are deleted.
    fn serving(self, partition: u32) -> ServingCounts {
        let below = || 0..partition.min(self.replicas);
        let old = count(self.groups, below(), GroupState::is_old_and_ready);
        let ready = old.saturating_add(self.done());
        ServingCounts {
            ready,
            at_most: ready.saturating_add(count(self.groups, below(), |it| it.may_be_serving)),
        }
    }

    /// Counts the old or missing groups below `partition`, plus the ready new groups.
    ///
    /// A missing group counts as old because the StatefulSet recreates it from the old template.
    fn kept(self, partition: u32) -> u32 {
        count_except(self.groups, 0..partition, |group| {
            group.is_updated || group.must_release_capacity
        })
        .saturating_add(self.done())
    }

    /// Counts the groups that are updated and ready.
    fn done(self) -> u32 {
        count(self.groups, 0..self.replicas, GroupState::is_done)
    }
}

/// Counts the desired groups that are missing, not ready or not updated.
fn unready(desired: u32, groups: &GroupStates) -> u32 {
    count_except(groups, 0..desired, GroupState::is_done)
}

fn count(groups: &GroupStates, indexes: Range<u32>, matches: impl Fn(GroupState) -> bool) -> u32 {
    if indexes.is_empty() {
        return 0;
    }
    numbers::count(groups.range(indexes).filter(|(_, group)| matches(**group)))
}

/// Counts the indexes whose group is missing or does not match.
fn count_except(
    groups: &GroupStates,
    indexes: Range<u32>,
    matches: impl Fn(GroupState) -> bool,
) -> u32 {
    let all = indexes.end.saturating_sub(indexes.start);
    all.saturating_sub(count(groups, indexes, matches))
}

/// Returns the first number in `range` for which `accepts` is true, or the larger bound if there is
/// none. `accepts` must be monotonic. Uses binary search, because the replica count can be huge.
fn first_accepted(mut range: Range<u32>, accepts: impl Fn(u32) -> bool) -> u32 {
    while !range.is_empty() {
        let middle = range.start.midpoint(range.end);
        if accepts(middle) {
            range.end = middle;
        } else {
            range.start = middle + 1;
        }
    }
    range.start
}

#[cfg(test)]
mod tests;
