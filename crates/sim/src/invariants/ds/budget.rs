//! An independent check of the replicas that one step of a DisaggregatedSet rollout adds and
//! removes. It shares no code with the controller.
//!
//! All vectors are indexed by role.
//!
//! - The *target* is the revision of the current spec. A step *drains* (scales down) at most one
//!   old revision, the *active* one. The other old revisions are *parked*.
//! - A ready group is *serving* if its revision has a ready group of every role that it requires.
//! - A role's *budget* is its `maxSurge` and `maxUnavailable`, and its *floor* is the number of
//!   groups that must stay ready, normally `replicas - maxUnavailable`.
//! - The *window* limits how far one role may get ahead of the slowest role.
//! - A *rename* removes some roles and adds others, their *successors*.
//! - A *bootstrap* adds one group beyond `maxSurge` to break a deadlock.
//!
//! `docs/design/disaggregatedset.md` explains the rules.

use jiff::Timestamp;

use crate::invariants::{Invariant, Violation};

/// The desired size and the limits of a role.
#[derive(Clone, Debug, Default)]
pub struct RoleLimits {
    /// The role's name.
    pub name: String,
    /// Desired replicas.
    pub desired: i64,
    /// The resolved `maxSurge`.
    pub surge: i64,
    /// The resolved `maxUnavailable`.
    pub unavailable: i64,
    /// A pod of the target revision has been unschedulable for at least a minute.
    pub is_unschedulable: bool,
}

/// A revision, with an entry for every role.
#[derive(Clone, Debug, Default)]
pub struct Revision {
    /// The revision hash.
    pub name: String,
    /// Creation time of the revision's newest LeaderWorkerSet.
    pub created: Option<Timestamp>,
    /// Replicas before draining began.
    pub baseline: Vec<i64>,
    /// The current `spec.replicas`.
    pub spec: Vec<i64>,
    /// Ready groups.
    pub ready: Vec<i64>,
    /// Ready groups that no pending scale-down removes.
    pub committed: Vec<i64>,
    /// Unready groups that a scale-down removes first.
    pub unready_tail: Vec<i64>,
}

impl Revision {
    /// Returns how many ready groups of a role the step can remove.
    fn ready_removed(&self, step: &Step, role: usize) -> i64 {
        (self.spec[role] - step.old_replicas[role] - self.unready_tail[role]).max(0)
    }

    fn has_replicas(&self) -> bool {
        self.spec.iter().any(|groups| *groups > 0)
    }
}

/// The state of one slice (an independent copy of all roles) during a rollout.
#[derive(Clone, Debug, Default)]
pub struct Slice {
    /// True if `scaleDownDuringRollout` is `Immediate`.
    pub is_immediate: bool,
    /// The roles.
    pub roles: Vec<RoleLimits>,
    /// Old revisions, newest first.
    pub old: Vec<Revision>,
    /// The target revision.
    pub target: Revision,
}

/// The replicas after a step.
#[derive(Clone, Debug)]
pub struct Step {
    /// Position of the old revision that shrinks.
    pub active: Option<usize>,
    /// Remaining replicas of that revision.
    pub old_replicas: Vec<i64>,
    /// Replicas of the target revision.
    pub target_replicas: Vec<i64>,
}

/// Returns a role's ready groups, or 0 unless every role with a positive size has a ready group.
fn serving_groups(sizes: &[i64], ready: &[i64], role: usize) -> i64 {
    let required = || sizes.iter().zip(ready).filter(|(size, _)| **size > 0);
    let is_serving = required().next().is_some() && required().all(|(_, count)| *count > 0);
    if is_serving { ready[role] } else { 0 }
}

/// Returns each role's maximum progress: the slowest role's fraction plus one replica of the
/// smallest role.
fn max_progress(sizes: &[i64], progress: &[i64]) -> Option<Vec<i64>> {
    let live = || sizes.iter().zip(progress).filter(|(size, _)| **size > 0);
    let smallest = live().map(|(size, _)| *size).min()?;
    // Compares the fractions `done / size` by cross-multiplication.
    let (slowest_size, done) = live().min_by(|(size_a, done_a), (size_b, done_b)| {
        (*done_a * *size_b).cmp(&(*done_b * *size_a))
    })?;
    let max_progress = |size: &i64| {
        (size * (done * smallest + slowest_size))
            .div_euclid(slowest_size * smallest)
            .min(*size)
    };
    Some(sizes.iter().map(max_progress).collect())
}

impl Slice {
    fn role_indexes(&self) -> std::ops::Range<usize> {
        0..self.roles.len()
    }

    fn desired_replicas(&self) -> Vec<i64> {
        self.roles.iter().map(|limits| limits.desired).collect()
    }

    fn old_groups(&self, role: usize) -> i64 {
        self.old.iter().map(|old| old.spec[role]).sum()
    }

    fn target_serving(&self, role: usize) -> i64 {
        serving_groups(&self.desired_replicas(), &self.target.committed, role)
    }

    fn has_unschedulable_pods(&self) -> bool {
        self.roles.iter().any(|limits| limits.is_unschedulable)
    }

    fn fail(&self, invariant: Invariant, problem: &str, step: &Step) -> Result<(), Violation> {
        invariant.fail(format!("{problem}: {step:?} of {self:?}"))
    }

    /// Returns a role's largest initial size among the running old revisions.
    fn initial_size(&self, role: usize) -> i64 {
        let running = self.old.iter().filter(|old| old.has_replicas());
        running.map(|old| old.baseline[role]).max().unwrap_or(0)
    }

    /// Checks whether the target drops a role of the revision and adds another.
    fn is_renamed(&self, old: &Revision) -> bool {
        let sizes = || self.roles.iter().zip(&old.baseline);
        old.has_replicas()
            && sizes().any(|(limits, size)| limits.desired == 0 && *size > 0)
            && sizes().any(|(limits, size)| limits.desired > 0 && *size == 0)
    }

    fn renamed(&self) -> impl Iterator<Item = &Revision> {
        self.old.iter().filter(|old| self.is_renamed(old))
    }

    /// Checks whether `maxUnavailable` covers all groups of a role. For a removed role, that counts
    /// only while new pods are unschedulable.
    fn allows_outage(&self, active: &Revision) -> bool {
        self.roles
            .iter()
            .zip(&active.baseline)
            .any(|(limits, size)| match limits.desired {
                0 => {
                    self.has_unschedulable_pods() && (1..=limits.unavailable.max(1)).contains(size)
                }
                desired => *size > 0 && limits.unavailable >= desired,
            })
    }

    /// Returns the groups of a role that must stay ready if the budget is exceeded by `excess`.
    fn floor(&self, active: &Revision, role: usize, excess: i64) -> i64 {
        let limits = &self.roles[role];
        let is_down = serving_groups(&self.desired_replicas(), &self.target.ready, role) == 0
            && self
                .old
                .iter()
                .all(|old| serving_groups(&old.baseline, &old.ready, role) == 0);
        if excess > 0 && limits.is_unschedulable && is_down && self.allows_outage(active) {
            let ready = self
                .old
                .iter()
                .chain([&self.target])
                .map(|revision| revision.ready[role]);
            return ready.sum::<i64>().min(limits.desired - limits.unavailable) - excess;
        }
        if limits.desired > 0 || !self.is_renamed(active) || active.spec[role] == 0 {
            let floor = limits.desired - limits.unavailable;
            return if floor > 1 { floor - excess } else { floor };
        }
        // A renamed role drains in proportion to the serving groups of the roles that replace it.
        let is_new = |role: usize| self.renamed().any(|old| old.baseline[role] == 0);
        let successors = || {
            self.roles
                .iter()
                .enumerate()
                .filter(|(role, limits)| limits.desired > 0 && is_new(*role))
        };
        let size = active.baseline[role];
        let replaced =
            successors().map(|(role, limits)| size * self.target_serving(role) / limits.desired);
        let must_drain = successors().all(|(_, limits)| limits.surge == 0);
        size - replaced.min().unwrap_or(0) - limits.unavailable.max(must_drain.into()) - excess
    }

    /// Checks a step.
    ///
    /// # Errors
    /// The first violation.
    pub fn check(&self, step: &Step) -> Result<(), Violation> {
        if let Some(active) = step.active.and_then(|index| self.old.get(index)) {
            self.check_whole_revision(active, step)?;
            self.check_window(active, step)?;
            let keeps_floors = self.keeps_floors(active, step, 0)
                || (self.has_unschedulable_pods() && self.keeps_floors(active, step, 1));
            if !keeps_floors {
                return self.fail(Invariant::RoleBudgets, "a role falls below its floor", step);
            }
            self.check_max_unavailable(step, active)?;
        }
        self.check_growth(step)
    }

    /// Checks that an old revision keeps all roles or none, unless a budget allows an outage.
    fn check_whole_revision(&self, active: &Revision, step: &Step) -> Result<(), Violation> {
        let required = || {
            let is_running = |role: &usize| active.baseline[*role] > 0 && active.spec[*role] > 0;
            self.role_indexes()
                .filter(is_running)
                .map(|role| step.old_replicas[role])
        };
        if self.allows_outage(active)
            || required().all(|left| left == 0)
            || required().all(|left| left > 0)
        {
            Ok(())
        } else {
            self.fail(Invariant::WholeRevisions, "only some roles remain", step)
        }
    }

    /// Checks that no role drains too far ahead of the others.
    fn check_window(&self, active: &Revision, step: &Step) -> Result<(), Violation> {
        let drained: Vec<i64> = self
            .role_indexes()
            .map(|role| (active.baseline[role] - step.old_replicas[role]).max(0))
            .collect();
        let max_drained =
            max_progress(&active.baseline, &drained).unwrap_or(vec![0; drained.len()]);
        for (role, limits) in self.roles.iter().enumerate() {
            let current = active.spec[role];
            let mut min = (active.baseline[role] - max_drained[role])
                .max(0)
                .min(current);
            if step.target_replicas == self.target.spec && self.is_stalled() {
                min = min.min(current - 1);
            }
            let grows = |role: usize| self.roles[role].desired > self.initial_size(role);
            if self.is_immediate || self.role_indexes().any(grows) {
                let all = self.old_groups(role) + self.target.spec[role];
                min = min.min(current - (all - limits.desired - limits.surge).max(0));
            }
            if step.old_replicas[role] < min {
                let problem = format!("role {} drains too far ahead", limits.name);
                return self.fail(Invariant::RolesAdvanceTogether, &problem, step);
            }
        }
        Ok(())
    }

    /// Checks that each role keeps its floor of ready groups, and of serving ones.
    fn keeps_floors(&self, active: &Revision, step: &Step, excess: i64) -> bool {
        if self
            .role_indexes()
            .all(|role| active.ready_removed(step, role) == 0)
        {
            return true;
        }
        let mut after = active.clone();
        for (role, groups) in after.committed.iter_mut().enumerate() {
            *groups = (*groups - active.ready_removed(step, role)).max(0);
        }
        let target = Revision {
            baseline: self.desired_replicas(),
            ..self.target.clone()
        };
        let parked = self.old.iter().filter(|old| old.name != active.name);
        let all: Vec<&Revision> = parked.chain([&after, &target]).collect();
        self.roles.iter().enumerate().all(|(role, limits)| {
            let (mut ready_before, mut ready_after) = (0_i64, 0_i64);
            let (mut serving_before, mut serving_after) = (0_i64, 0_i64);
            for revision in &all {
                if limits.desired > 0 || self.is_renamed(revision) {
                    ready_before += revision.ready[role];
                    ready_after += revision.committed[role];
                    serving_before += serving_groups(&revision.baseline, &revision.ready, role);
                    serving_after += serving_groups(&revision.baseline, &revision.committed, role);
                }
            }
            let floor = self.floor(active, role, excess);
            let is_untouched = active.ready_removed(step, role) == 0;
            let keeps_serving = self.allows_outage(active)
                || (is_untouched && serving_groups(&after.baseline, &after.committed, role) > 0)
                || serving_after >= serving_before.min(floor);
            keeps_serving && (is_untouched || ready_after >= ready_before.min(floor))
        })
    }

    /// Checks that the target grows within `maxSurge`, and shrinks only for a rename or
    /// `Immediate`.
    fn check_growth(&self, step: &Step) -> Result<(), Violation> {
        let drains = step.active.is_some();
        for (role, limits) in self.roles.iter().enumerate() {
            let (current, next) = (self.target.spec[role], step.target_replicas[role]);
            let is_idle_new_role = self.initial_size(role) == 0
                && self.renamed().next().is_some()
                && self.target_serving(role) == 0;
            let may_shrink = is_idle_new_role || (self.is_immediate && current > limits.desired);
            if next < current && (drains || !may_shrink) {
                let problem = format!("role {} of the target shrinks", limits.name);
                return self.fail(Invariant::RolesAdvanceTogether, &problem, step);
            }
            if next <= current {
                continue;
            }
            let active = step.active.and_then(|index| self.old.get(index));
            let all = self
                .old
                .iter()
                .filter(|old| active.is_none_or(|active| active.name == old.name));
            let baseline = all.map(|old| old.baseline[role]).max().unwrap_or(0);
            let base = if self.is_immediate {
                limits.desired
            } else {
                baseline.max(limits.desired)
            };
            let old = self.old_groups(role);
            let may_bootstrap = !drains && (current == 0 || self.is_target_ready());
            let highest = (base + limits.surge).max(old + current) + i64::from(may_bootstrap);
            if old + next > highest || next > limits.desired {
                let problem = format!("role {} exceeds maxSurge", limits.name);
                return self.fail(Invariant::RoleBudgets, &problem, step);
            }
        }
        Ok(())
    }

    fn is_target_ready(&self) -> bool {
        self.target.committed == self.target.spec
    }

    /// Checks whether the rollout cannot progress by waiting for groups of the target to become
    /// ready.
    fn is_stalled(&self) -> bool {
        let mut roles = self.roles.iter().zip(&self.target.spec);
        self.is_target_ready() || roles.any(|(limits, groups)| limits.desired > 0 && *groups == 0)
    }

    /// Checks that a step exceeds a role's `maxUnavailable` only because of unschedulable pods.
    fn check_max_unavailable(&self, step: &Step, active: &Revision) -> Result<(), Violation> {
        let shortfalls = self.roles.iter().enumerate().map(|(role, limits)| {
            let committed = |old: &Revision| old.committed[role];
            let ready = self.old.iter().map(committed).sum::<i64>() + committed(&self.target);
            let taken = active.ready_removed(step, role);
            let left = ready - taken.min(committed(active));
            let floor = limits.desired - limits.unavailable;
            if ready < floor { 0 } else { floor - left }
        });
        if shortfalls.max().unwrap_or(0) > 0 && !self.has_unschedulable_pods() {
            return self.fail(Invariant::RoleBudgets, "maxUnavailable is exceeded", step);
        }
        Ok(())
    }
}
