//! Chooses the next replicas and partition of the leader StatefulSet in a rollout of a
//! LeaderWorkerSet (LWS) with `groupIdentity: Ordinal`.
//!
//! As in a Deployment, no step takes either of two counts below the [floor](RolloutLimits::floor):
//!
//! - *Serving*: the groups that serve, or may. This preserves capacity.
//! - *Kept*: the old groups, ready or not, plus the ready new ones. This paces the replacement of
//!   unready groups, which may only be loading. It leaves out those that give way, and
//!   `Rollout::min_kept` has one exception.
//!
//! An old group at or above the partition is *exposed*: Kubernetes may delete it at any moment, so
//! it is in neither count. See `docs/design/rollouts.md` for a worked example.
//!
//! A standby manager that takes over while its watch of pods lags can take a ready old group for an
//! unready one. The rollout then replaces that group early, can restart another one twice, and
//! still finishes. The simulator allows for this in `random_rollout`.
//!
//! The module `stopped` takes over while the rollout is paused or past its progress deadline.

pub(super) mod stopped;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::controllers::leaderworkerset::limits::{API_MAX, RolloutLimits};
use crate::model::numbers;

/// The rollout state stored in the leader StatefulSet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StsState {
    /// Its `spec.replicas`, including surge.
    pub replicas: u32,
    /// Its partition; under `OnDelete`, its replicas.
    pub partition: u32,
    /// `spec.replicas` of the LWS as of the last apply.
    pub desired_replicas: u32,
    /// The recorded baseline of the rollout.
    pub baseline: Option<u32>,
    /// Its update strategy is `OnDelete`.
    pub on_delete: bool,
    /// Its status is older than its spec, so it is unknown which leaders match its template.
    pub is_unobserved: bool,
    /// Its template changed without a new revision, as in `kubectl rollout restart`.
    pub is_edited: bool,
    /// Its template was restored, and the old groups have later revisions.
    pub is_rollback: bool,
    /// Every surge group is unschedulable, or lacks pods because of a ResourceQuota. This is false
    /// while all old groups that are down are [newly unready](crate::model::recovery).
    pub surge_lacks_capacity: bool,
    /// A desired group [cannot serve](crate::policies::capacity::cannot_serve), and no unready one
    /// is merely loading or has a Ready leader.
    pub are_non_serving_groups_broken: bool,
    /// It tries to create leaders from an old template, which admission rejects.
    pub rejects_old_leaders: bool,
}

/// The settings to apply to the leader StatefulSet next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RolloutStep {
    /// Lowest group index that is updated.
    pub partition: u32,
    /// Groups to run.
    pub replicas: u32,
    /// Number of groups before the rollout; `None` without a rollout.
    pub baseline: Option<u32>,
    /// An unready group below the partition is replaced. That needs the `OnDelete` strategy:
    /// otherwise its leader would be recreated from the old template.
    pub on_delete: bool,
}

/// The state of an existing group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupState {
    /// All of its pods are ready, for `minReadySeconds` if it is updated. It is not being deleted.
    pub is_ready: bool,
    /// Its leader was created from the current template.
    pub is_updated: bool,
    /// It is old and unready, but its leader is Ready and so gets requests. An unready sidecar of
    /// a worker, for example, does not keep it from answering them.
    pub may_be_serving: bool,
    /// It is old and unready, and [gives way](crate::policies::capacity::NonServingGroup) to a new
    /// group.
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

/// Two counts of the groups that serve. The floor applies to each, so a group that may be serving
/// is protected like a ready one, but does not justify the removal of a ready one.
// Test: `old_group_with_a_ready_leader_is_replaced_only_within_the_limits`.
#[derive(Clone, Copy)]
struct Serving {
    /// The ready groups.
    ready: u32,
    /// Those, and the groups that [may be serving](GroupState::may_be_serving).
    at_most: u32,
}

impl Serving {
    /// Returns whether each count is at the `floor`, or no lower than it was `before`.
    fn keeps(self, floor: u32, before: Self) -> bool {
        self.ready >= floor.min(before.ready) && self.at_most >= floor.min(before.at_most)
    }
}

/// The existing groups below the leader StatefulSet's replica count, by index.
pub type GroupStates = BTreeMap<u32, GroupState>;

/// Returns the next step. `current` is `None` if the leader StatefulSet does not exist.
///
/// All input comes from cluster objects, so a restarted manager continues where it stopped.
pub fn next_step(
    limits: RolloutLimits,
    current: Option<StsState>,
    template_changed: bool,
    groups: &GroupStates,
) -> RolloutStep {
    let Some(current) = current else {
        // Groups exist only if their StatefulSet was deleted without them. The partition protects
        // them until it is known whether they match the template.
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
    let rollout = Rollout {
        limits,
        groups,
        floor: limits.floor(Some(baseline)),
        replicas: current.replicas.min(limits.max_replicas()),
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

/// Returns the old groups that may be deleted once the step `applied` is written, unready first.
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
    // Deleting an exposed group that is down lowers no count.
    let mut indexes = old(partition..replicas, GroupState::is_down, u32::MAX);
    // A group may have failed since the partition was lowered, so check the floor again.
    // Test: `unready_group_is_replaced_before_an_exposed_group_that_the_floor_needs`.
    let serving = rollout.serving(replicas);
    let mut surge_group = serving.at_most.saturating_sub(rollout.floor);
    let mut leader_only_ready = old(partition..replicas, |it| it.may_be_serving, surge_group);
    if on_delete {
        // A missing group is already being replaced, so it counts against the limit. A group that
        // gives way is deleted regardless of the limit, because a new group needs its room.
        // Tests: `unready_old_groups_are_replaced_out_of_order`,
        // `only_a_group_that_gives_way_is_replaced_below_the_floor`.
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
            surge_group - numbers::count(leader_only_ready.iter()),
        );
        leader_only_ready.extend(old(below, |it| it.may_be_serving, limit));
        indexes.extend(down);
    }
    surge_group = u32::min(
        surge_group - numbers::count(leader_only_ready.iter()),
        serving.ready.saturating_sub(rollout.floor),
    );
    indexes.extend(leader_only_ready);
    indexes.extend(old(partition..replicas, |it| it.is_ready, surge_group));
    indexes
}

/// Returns the baseline: the number of groups before the rollout.
///
/// An LWS can be scaled up while the user's partition pauses its rollout. The baseline grows with
/// it. Otherwise resuming would replace all the added groups at the same time.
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

/// The inputs from which a step is computed.
#[derive(Clone, Copy)]
struct Rollout<'a> {
    limits: RolloutLimits,
    groups: &'a GroupStates,
    floor: u32,
    /// Groups from this index on are being removed, or do not exist yet.
    replicas: u32,
}

impl Rollout<'_> {
    /// Returns the step that is written together with a new template.
    ///
    /// The partition is above every existing desired group, so the write replaces none of them. It
    /// is also above those surge groups of an interrupted rollout that are needed to stay at the
    /// floor. Added groups are at or above it and start on the new template.
    fn start(self, current: StsState) -> RolloutStep {
        let desired = self.limits.desired_replicas;
        let replicas = if self.replicas < desired {
            desired
        } else if self.has_only_old_surge()
            || (current.are_non_serving_groups_broken && self.floor >= desired)
        {
            // In the second case, the old groups cannot serve and `maxUnavailable` is 0. They are
            // replaced [in place](Self::replaces_in_place), so no surge group is added.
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

    /// Returns whether a rollout is undone before it has replaced a desired group. Its surge groups
    /// then need no update, and could take the room of a desired group that has failed.
    // Test: `undo_removes_a_surge_group_instead_of_updating_it_unless_it_serves`.
    fn has_only_old_surge(self) -> bool {
        let desired = 0..self.limits.desired_replicas;
        count_except(self.groups, desired, |group| group.is_updated) == 0
    }

    /// Returns the next step for a StatefulSet that already has the current template.
    fn advance(self, current: StsState) -> RolloutStep {
        let desired = self.limits.desired_replicas;
        // Clamping the partition makes added groups start on the current template.
        let mut partition = current.partition.min(self.replicas);
        if current.is_edited && !current.is_unobserved {
            // An admission webhook normally raises the partition together with such an edit, but it
            // may have been unavailable.
            // Test: `partition_changes_only_once_the_stateful_set_is_observed`.
            partition = partition.max(self.safe_partition());
        }
        // Scaling is a step of its own and exposes no group. The next reconcile decides that from
        // the resized StatefulSet. Test: `scaling_during_a_rollout_exposes_no_further_old_group`.
        let is_scaled = self.replicas < desired || current.desired_replicas != desired;
        if is_scaled {
            // Outside a rollout, a removed group must not stay as a surge group. It would keep its
            // nodes from the next revision of a DisaggregatedSet for as long as others are unready.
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
        // Until the StatefulSet controller has seen the last write, outdated leaders may look
        // updated and would be counted as serving, so wait.
        // Test: `partition_changes_only_once_the_stateful_set_is_observed`.
        if current.is_unobserved {
            return RolloutStep {
                partition,
                replicas: self.replicas,
                on_delete: current.on_delete,
                baseline: None,
            };
        }
        // Choose the replicas first, so that the partition does not rely on a surge group that the
        // same write removes.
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

    /// Returns whether a rollout with `maxUnavailable: 0` runs no surge groups for now, so that old
    /// groups that are down are replaced on their own nodes.
    ///
    /// A surge group must not get those nodes: once it served, it could never give them back to the
    /// last desired group. So the surge returns only when the desired groups are ready.
    // Test: `unready_old_groups_are_replaced_in_place_if_the_surge_lacks_room`.
    fn replaces_in_place(self, current: StsState) -> bool {
        let desired = self.limits.desired_replicas;
        let updatable = self.limits.user_partition..desired;
        if self.floor < desired {
            return false;
        }
        if self.replicas == desired {
            return count_except(self.groups, updatable, |group| !group.is_down()) > 0;
        }
        current.surge_lacks_capacity
            && count(self.groups, desired..self.replicas, |group| group.is_ready) == 0
            && count(self.groups, updatable, |group| {
                group.is_old() && group.is_down()
            }) > 0
    }

    /// Returns the floor of the kept count. Without surge groups, one unready group at a time may
    /// be replaced, or a rollout with `maxUnavailable: 0` could never advance in place.
    // Test: `unready_old_groups_are_replaced_in_place_if_the_surge_lacks_room`.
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

    /// Returns the next replica count. Surge is added only while an old group is not yet exposed.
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
        let needed = self.limits.replicas_for(unready(desired, self.groups));
        self.retain_serving(needed.min(limit), partition)
    }

    /// Raises `replicas` so that no surge group is removed that the floor depends on.
    // Test: `surge_groups_that_the_floor_needs_stay`.
    fn retain_serving(self, replicas: u32, partition: u32) -> u32 {
        let before = self.serving(partition);
        first_accepted(replicas..self.replicas, |replicas| {
            let after = self.limited_to(replicas).serving(partition);
            after.keeps(self.floor, before)
        })
    }

    /// Returns the lowest partition that exposes no ready group that the floor depends on.
    fn safe_partition(self) -> u32 {
        let before = self.serving(self.replicas);
        first_accepted(0..self.replicas, |partition| {
            self.serving(partition).keeps(self.floor, before)
        })
    }

    /// Lowers the partition as far as the serving and kept counts allow.
    ///
    /// The partition never rises, because updated leaders below it would restart on the old
    /// template.
    fn next_partition(self, current: u32, is_rollback: bool) -> u32 {
        // Failures can push a count below the floor. Steps that do not lower it further are still
        // allowed, so that a broken revision can be replaced.
        // Test: `unready_groups_are_replaced_gradually`.
        let before = self.serving(current);
        // After a rollback (see `revisions::rollback`), only groups of the restored revision may
        // serve. The unready old groups are then broken and not loading, so all may go at once.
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

    /// Returns whether an unready old group may be replaced although the partition cannot reach it.
    ///
    /// Such a group consumes `maxUnavailable`, so the partition cannot pass the ready groups above
    /// it, and the rollout would deadlock. Replacing it first costs no serving capacity.
    // Test: `unready_old_groups_are_replaced_out_of_order`.
    fn needs_on_delete(self, partition: u32, current: StsState) -> bool {
        let user_partition = self.limits.user_partition;
        // `OnDelete` would also update a missing leader below the user's partition.
        // Test: `unready_old_groups_are_replaced_out_of_order`.
        if count_except(self.groups, 0..user_partition, |_| true) > 0 {
            return false;
        }
        // An exposed group is not deleted while the floor depends on it, so it blocks as well.
        // Test: `unready_group_is_replaced_before_an_exposed_group_that_the_floor_needs`.
        let partition = partition.max(self.safe_partition());
        let below = || user_partition..partition;
        if count(self.groups, below(), |group| group.must_release_capacity) > 0 {
            return true;
        }
        // A StatefulSet creates its leaders in order, and stops at the first that is rejected. No
        // new group could start. Test: `rejected_old_leader_is_created_from_the_new_template`.
        if current.rejects_old_leaders && count_except(self.groups, below(), |_| true) > 0 {
            return true;
        }
        let has_leader_above_floor = self.serving(self.replicas).at_most > self.floor;
        let broken = count_except(self.groups, below(), |group| {
            group.is_ready || group.is_updated || (group.may_be_serving && !has_leader_above_floor)
        });
        broken > 0 && self.kept(partition) > self.min_kept()
    }

    /// Counts the serving groups that `partition` leaves running.
    fn serving(self, partition: u32) -> Serving {
        let below = || 0..partition.min(self.replicas);
        let old = count(self.groups, below(), GroupState::is_old_and_ready);
        let ready = old.saturating_add(self.done());
        Serving {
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

/// Bisects for the first number that a monotonic predicate accepts; returns the larger bound if
/// there is none. A scan would take time in proportion to the requested replicas.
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
