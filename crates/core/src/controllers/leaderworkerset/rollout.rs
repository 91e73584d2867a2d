//! Rollout arithmetic: how many groups the leader StatefulSet runs, and which of them are replaced.
//!
//! A rollout keeps a *floor* of whole groups. As in a Deployment, two limits follow from it: the
//! ready groups, and the old groups plus the ready new ones, must not drop below the floor. The
//! second limit paces the replacement of unready groups, which may only be loading.

use std::collections::BTreeMap;
use std::ops::Range;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use lws_api::leaderworkerset::LeaderWorkerSetSpec;

use crate::model::{IntOrPercent, Round};

/// Largest number that an `int32` of the API holds.
pub(super) const API_MAX: u32 = i32::MAX.unsigned_abs();

/// What the user allows, in numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// Wanted groups (L).
    pub desired_replicas: u32,
    /// The user's partition (P): groups below it keep their revision.
    pub user_partition: u32,
    /// Groups that may be missing (U).
    pub max_unavailable: u32,
    /// `maxUnavailable`, if it is a percentage.
    pub unavailable_percent: Option<u32>,
    /// Groups that may be there in addition (S), never more than wanted.
    pub max_surge: u32,
}

/// ORD-58: a percentage that is none.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: invalid value {text:?}: neither a number nor a percentage")]
pub struct BudgetError {
    field: &'static str,
    text: String,
}

impl Budget {
    /// ORD-22, ORD-58, ORD-59: the budget of a spec; what is negative counts as zero.
    pub fn of(spec: &LeaderWorkerSetSpec) -> Result<Self, BudgetError> {
        let desired_replicas = not_negative(spec.replicas());
        let unavailable = resolve(
            "maxUnavailable",
            &spec.max_unavailable(),
            desired_replicas,
            Round::Down,
        )?;
        let max_surge = resolve("maxSurge", &spec.max_surge(), desired_replicas, Round::Up)?
            .min(desired_replicas);
        let stands_still = unavailable == 0 && max_surge == 0 && desired_replicas > 0;
        let max_unavailable = if stands_still { 1 } else { unavailable };
        Ok(Self {
            desired_replicas,
            user_partition: not_negative(spec.partition()),
            max_unavailable,
            unavailable_percent: match &spec.max_unavailable() {
                IntOrString::Int(_) => None,
                percent => IntOrPercent::resolve(percent, 100, Round::Down),
            },
            max_surge,
        })
    }

    /// Returns how many groups must stay ready in a rollout that started with `baseline` groups.
    ///
    /// Groups added since then do not count: they may need the resources of the old ones.
    pub fn floor(self, baseline: Option<u32>) -> u32 {
        let groups = baseline.unwrap_or(u32::MAX).min(self.desired_replicas);
        let unavailable = self
            .unavailable_percent
            .map_or(self.max_unavailable, |percent| {
                u32::try_from(u64::from(percent) * u64::from(groups) / 100).unwrap_or(u32::MAX)
            });
        groups.saturating_sub(unavailable.max(u32::from(self.max_surge == 0)))
    }

    /// Raises a rollout's baseline to `ready` groups, but not beyond the desired replicas.
    pub(crate) fn raise_baseline(self, baseline: u32, ready: u32) -> u32 {
        baseline.max(ready.min(self.desired_replicas))
    }

    /// Wanted groups and surge (B).
    pub fn burst_replicas(self) -> u32 {
        self.desired_replicas
            .saturating_add(self.max_surge)
            .min(API_MAX)
    }

    /// ORD-52: groups to run while `unready` of the wanted ones are missing, not ready or not updated.
    pub fn replicas_for(self, unready: u32) -> u32 {
        if unready > self.max_surge {
            return self.burst_replicas();
        }
        self.desired_replicas
            .saturating_add(unready.saturating_sub(self.max_unavailable))
            .min(API_MAX)
    }

    /// ORD-63: leaders that the StatefulSet controller may replace at a time.
    pub fn replaced_at_once(self) -> u32 {
        self.max_unavailable
            .saturating_add(self.max_surge)
            .clamp(1, API_MAX)
    }
}

fn not_negative(number: i32) -> u32 {
    u32::try_from(number).unwrap_or_default()
}

fn resolve(
    field: &'static str,
    value: &IntOrString,
    of: u32,
    round: Round,
) -> Result<u32, BudgetError> {
    IntOrPercent::resolve(value, of, round).ok_or_else(|| BudgetError {
        field,
        text: match value {
            IntOrString::Int(number) => number.to_string(),
            IntOrString::String(text) => text.clone(),
        },
    })
}

/// What the leader set has before this pass writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Current {
    /// `spec.replicas` (R).
    pub replicas: u32,
    /// Its partition; under `OnDelete`, its replicas.
    pub partition: u32,
    /// ORD-54: wanted groups as of the last apply.
    pub desired_replicas: u32,
    /// The recorded baseline of the rollout.
    pub baseline: Option<u32>,
    /// Its update strategy is `OnDelete`.
    pub on_delete: bool,
    /// Its status is older than its spec, so it is unknown which leaders match its template.
    pub is_unobserved: bool,
    /// Its template changed without a new revision, as in `kubectl rollout restart`.
    pub is_edited: bool,
}

/// What the leader set shall have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Parameters {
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

/// A group that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupState {
    /// ORD-45: all of its pods serve.
    pub is_ready: bool,
    /// Its leader was created from the current template.
    pub is_updated: bool,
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
}

/// States of the groups that exist, by index below the replicas of the leader set.
pub type GroupStates = BTreeMap<u32, GroupState>;

/// Returns what the leader StatefulSet is set to next.
pub fn parameters(
    budget: Budget,
    current: Option<Current>,
    template_changed: bool,
    groups: &GroupStates,
) -> Parameters {
    let Some(current) = current else {
        // Groups exist only if their StatefulSet was deleted without them. The partition protects
        // them until it is known whether they match the template.
        let existing = groups
            .keys()
            .next_back()
            .map_or(0, |last| last.saturating_add(1));
        return Parameters {
            partition: existing.max(budget.user_partition),
            replicas: budget.desired_replicas,
            ..Parameters::default()
        };
    };
    let baseline = baseline(budget, current, template_changed, groups);
    let rollout = Rollout {
        budget,
        groups,
        floor: budget.floor(Some(baseline)),
        replicas: current.replicas.min(budget.burst_replicas()),
    };
    let next = if template_changed {
        rollout.start()
    } else {
        rollout.advance(current)
    };
    let is_rolling =
        next.partition > budget.user_partition || groups.values().any(|group| group.is_old());
    Parameters {
        partition: next.partition.max(budget.user_partition),
        baseline: is_rolling.then_some(baseline),
        ..next
    }
}

/// Returns the old groups that may be deleted once the StatefulSet has `applied`, unready first.
pub fn replaceable(budget: Budget, applied: Parameters, groups: &GroupStates) -> Vec<u32> {
    let Parameters {
        replicas,
        baseline,
        on_delete,
        ..
    } = applied;
    let rollout = Rollout {
        budget,
        groups,
        floor: budget.floor(baseline),
        replicas,
    };
    let partition = applied.partition.min(replicas);
    let old = |range: Range<u32>, is_ready: bool, limit: u32| {
        groups
            .range(range)
            .rev()
            .filter(move |(_, group)| group.is_old() && group.is_ready == is_ready)
            .map(|(index, _)| *index)
            .take(usize::try_from(limit).unwrap_or(usize::MAX))
    };
    let spare = rollout.serving(replicas).saturating_sub(rollout.floor);
    let mut indexes: Vec<u32> = old(partition..replicas, false, u32::MAX).collect();
    if on_delete {
        // Missing groups are being replaced already.
        let below = budget.user_partition.min(partition)..partition;
        let missing = count_others(groups, below.clone(), |_| true);
        let slots = rollout.kept(partition).saturating_sub(rollout.floor);
        indexes.extend(old(below, false, slots.saturating_sub(missing)));
    }
    indexes.extend(old(partition..replicas, true, spare));
    indexes
}

/// Returns the number of groups that the floor refers to.
///
/// A set can grow for days while the user's partition holds its rollout. The baseline follows, or
/// resuming would take down all the added capacity at once.
fn baseline(budget: Budget, current: Current, template_changed: bool, groups: &GroupStates) -> u32 {
    let is_held = budget.user_partition > 0
        && current.partition <= budget.user_partition
        && count(groups, budget.user_partition..u32::MAX, GroupState::is_old) == 0;
    let ready = count(groups, 0..u32::MAX, |group| {
        group.is_ready && (template_changed || is_held || group.is_old())
    });
    budget.raise_baseline(current.baseline.unwrap_or(current.desired_replicas), ready)
}

#[derive(Clone, Copy)]
struct Rollout<'a> {
    budget: Budget,
    groups: &'a GroupStates,
    floor: u32,
    /// Groups from this index on are being removed, or do not exist yet.
    replicas: u32,
}

impl Rollout<'_> {
    /// Returns the first write of a new template. Added and surge groups start on it.
    fn start(self) -> Parameters {
        let desired = self.budget.desired_replicas;
        let replicas = if self.replicas < desired {
            desired
        } else {
            self.retain_serving(self.budget.replicas_for(desired), self.replicas)
        };
        Parameters {
            partition: self
                .limited_to(replicas)
                .safe_partition()
                .max(desired.min(self.replicas)),
            replicas,
            ..Parameters::default()
        }
    }

    fn advance(self, current: Current) -> Parameters {
        let desired = self.budget.desired_replicas;
        let mut partition = current.partition.min(self.replicas);
        if current.is_edited && !current.is_unobserved {
            // Without our webhook, nothing raised the partition together with the edit.
            partition = partition.max(self.safe_partition());
        }
        let is_scaled = self.replicas < desired || current.desired_replicas != desired;
        if is_scaled {
            return Parameters {
                partition,
                replicas: self.next_replicas(partition),
                ..Parameters::default()
            };
        }
        if current.is_unobserved {
            return Parameters {
                partition,
                replicas: self.replicas,
                on_delete: current.on_delete,
                baseline: None,
            };
        }
        let replicas = self.next_replicas(partition);
        let next = self.limited_to(replicas);
        let partition = next.next_partition(partition.min(replicas));
        Parameters {
            partition,
            replicas,
            on_delete: next.skips_ahead(partition),
            baseline: None,
        }
    }

    fn limited_to(self, replicas: u32) -> Self {
        Self {
            replicas: self.replicas.min(replicas),
            ..self
        }
    }

    /// Returns the next replica count. Surge is added only while an old group waits for its turn.
    fn next_replicas(self, partition: u32) -> u32 {
        let desired = self.budget.desired_replicas;
        if self.replicas < desired {
            return desired;
        }
        let waiting = count_others(
            self.groups,
            self.budget.user_partition..partition,
            |group| group.is_updated,
        );
        let limit = if waiting > 0 { API_MAX } else { self.replicas };
        let needed = self.budget.replicas_for(unready(desired, self.groups));
        self.retain_serving(needed.min(limit), partition)
    }

    /// Raises `replicas` so that no surge group is removed that the floor depends on.
    fn retain_serving(self, replicas: u32, partition: u32) -> u32 {
        let needed = self.floor.min(self.serving(partition));
        lowest(replicas..self.replicas, |replicas| {
            self.limited_to(replicas).serving(partition) >= needed
        })
    }

    /// Returns the lowest partition that releases no ready group that the floor depends on.
    fn safe_partition(self) -> u32 {
        let needed = self.floor.min(self.serving(self.replicas));
        lowest(0..self.replicas, |partition| {
            self.serving(partition) >= needed
        })
    }

    /// Lowers the partition as far as both limits allow.
    ///
    /// It does not rise, because updated leaders below it would restart on the old template.
    fn next_partition(self, current: u32) -> u32 {
        let serving = self.floor.min(self.serving(current));
        let kept = self.floor.min(self.kept(current));
        lowest(self.budget.user_partition..current, |partition| {
            self.serving(partition) >= serving && self.kept(partition) >= kept
        })
    }

    /// Returns whether an unready old group may be replaced although the partition cannot reach it.
    fn skips_ahead(self, partition: u32) -> bool {
        let held = self.budget.user_partition;
        let broken = count_others(self.groups, held..partition, |group| {
            group.is_ready || group.is_updated
        });
        // `OnDelete` would also update a missing leader that the user's partition holds back.
        broken > 0
            && self.kept(partition) > self.floor
            && count_others(self.groups, 0..held, |_| true) == 0
    }

    /// Counts the ready groups that `partition` leaves running.
    fn serving(self, partition: u32) -> u32 {
        count(
            self.groups,
            0..partition.min(self.replicas),
            GroupState::is_old_and_ready,
        )
        .saturating_add(self.done())
    }

    /// Counts the old or missing groups below `partition`, plus the ready new groups.
    fn kept(self, partition: u32) -> u32 {
        count_others(self.groups, 0..partition, |group| group.is_updated)
            .saturating_add(self.done())
    }

    fn done(self) -> u32 {
        count(self.groups, 0..self.replicas, GroupState::is_done)
    }
}

/// Counts the desired groups that are missing, not ready or not updated.
fn unready(desired: u32, groups: &GroupStates) -> u32 {
    count_others(groups, 0..desired, GroupState::is_done)
}

fn count(groups: &GroupStates, indexes: Range<u32>, matches: impl Fn(GroupState) -> bool) -> u32 {
    if indexes.is_empty() {
        return 0;
    }
    let matching = groups.range(indexes).filter(|(_, group)| matches(**group));
    u32::try_from(matching.count()).unwrap_or(u32::MAX)
}

/// Counts the indexes whose group is missing or does not match.
fn count_others(
    groups: &GroupStates,
    indexes: Range<u32>,
    matches: impl Fn(GroupState) -> bool,
) -> u32 {
    let all = indexes.end.saturating_sub(indexes.start);
    all.saturating_sub(count(groups, indexes, matches))
}

/// Bisects for the first number that a monotonic predicate accepts; returns the larger bound if
/// there is none. A scan would take time in proportion to the requested replicas.
fn lowest(mut range: Range<u32>, accepts: impl Fn(u32) -> bool) -> u32 {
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
