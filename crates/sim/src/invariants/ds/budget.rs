//! An independent oracle for the replicas that one rollout step may add and remove.
//!
//! All vectors are indexed by role.

use jiff::Timestamp;

use crate::invariants::{Invariant, Violation, violated};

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

impl RoleLimits {
    /// Creates a role that was removed from the spec.
    pub fn removed(name: &str, unavailable: i64) -> Self {
        Self {
            name: name.to_owned(),
            unavailable,
            ..Self::default()
        }
    }
}

/// A revision, with an entry for every role.
#[derive(Clone, Debug, Default)]
pub struct Revision {
    /// The revision hash.
    pub name: String,
    /// Creation time of the newest child.
    pub created: Option<Timestamp>,
    /// Replicas before draining began.
    pub baseline: Vec<i64>,
    /// The current `spec.replicas`.
    pub spec: Vec<i64>,
    /// Ready groups.
    pub raw: Vec<i64>,
    /// Ready groups that no pending scale-down removes.
    pub committed: Vec<i64>,
    /// Unready groups that a scale-down removes first.
    pub unready_tail: Vec<i64>,
}

impl Revision {
    /// Returns how many ready groups of a role the step can remove.
    fn lost(&self, step: &Step, role: usize) -> i64 {
        (at(&self.spec, role) - at(&step.left, role) - at(&self.unready_tail, role)).max(0)
    }

    fn runs(&self) -> bool {
        self.spec.iter().any(|groups| *groups > 0)
    }
}

/// A slice in a rollout.
#[derive(Clone, Debug, Default)]
pub struct Slice {
    /// True if `scaleDownDuringRollout` is `Immediate`.
    pub is_immediate: bool,
    /// The roles.
    pub rows: Vec<RoleLimits>,
    /// Old revisions, newest first.
    pub old: Vec<Revision>,
    /// The target revision.
    pub new: Revision,
}

/// The replicas after a step.
#[derive(Clone, Debug)]
pub struct Step {
    /// Position of the old revision that shrinks.
    pub active: Option<usize>,
    /// Remaining replicas of that revision.
    pub left: Vec<i64>,
    /// Replicas of the target revision.
    pub grown: Vec<i64>,
}

type Part = fn(&Revision) -> &[i64];

fn raw(revision: &Revision) -> &[i64] {
    &revision.raw
}

fn committed(revision: &Revision) -> &[i64] {
    &revision.committed
}

fn at(list: &[i64], role: usize) -> i64 {
    list.get(role).copied().unwrap_or(0)
}

/// Returns `counts` if `full` is positive for every non-empty role, and zeros otherwise. A revision
/// serves only with all of its roles.
fn if_all_roles_present(sizes: &[i64], full: &[i64], counts: &[i64]) -> Vec<i64> {
    let required = || sizes.iter().zip(full).filter(|(size, _)| **size > 0);
    let is_full = required().next().is_some() && required().all(|(_, count)| *count > 0);
    let factor = i64::from(is_full);
    counts.iter().map(|count| count * factor).collect()
}

/// Returns each role's maximum progress: the slowest role's fraction plus one replica of the
/// smallest role.
fn max_progress(sizes: &[i64], progress: &[i64]) -> Option<Vec<i64>> {
    let live = || sizes.iter().zip(progress).filter(|(size, _)| **size > 0);
    let smallest = live().map(|(size, _)| *size).min()?;
    let (of, done) = live().reduce(|min, next| {
        let is_less = next.1 * min.0 < min.1 * next.0;
        if is_less { next } else { min }
    })?;
    let max_progress = |size: &i64| {
        (size * (done * smallest + of))
            .div_euclid(of * smallest)
            .min(*size)
    };
    Some(
        sizes
            .iter()
            .map(|size| if *size > 0 { max_progress(size) } else { 0 })
            .collect(),
    )
}

impl Slice {
    fn roles(&self) -> std::ops::Range<usize> {
        0..self.rows.len()
    }

    fn desired_replicas(&self) -> Vec<i64> {
        self.rows.iter().map(|row| row.desired).collect()
    }

    fn old_groups(&self, role: usize) -> i64 {
        self.old.iter().map(|old| at(&old.spec, role)).sum()
    }

    fn target_usable(&self) -> Vec<i64> {
        if_all_roles_present(
            &self.desired_replicas(),
            &self.new.committed,
            &self.new.committed,
        )
    }

    /// Returns a role's largest initial size among the running old revisions.
    fn serving_size(&self, role: usize) -> i64 {
        let running = self.old.iter().filter(|old| old.runs());
        running
            .map(|old| at(&old.baseline, role))
            .max()
            .unwrap_or(0)
    }

    /// Checks whether the target drops a role of the revision and adds another.
    fn is_renamed(&self, old: &Revision) -> bool {
        let sizes = || self.rows.iter().zip(&old.baseline);
        old.runs()
            && sizes().any(|(row, size)| row.desired == 0 && *size > 0)
            && sizes().any(|(row, size)| row.desired > 0 && *size == 0)
    }

    fn renamed(&self) -> impl Iterator<Item = &Revision> {
        self.old.iter().filter(|old| self.is_renamed(old))
    }

    /// Checks whether a budget lets a role go down completely. That of a removed role counts only
    /// while new pods are unschedulable.
    fn allows_outage(&self, active: &Revision) -> bool {
        let is_stuck = self.rows.iter().any(|row| row.is_unschedulable);
        self.rows
            .iter()
            .zip(&active.baseline)
            .any(|(row, size)| match row.desired {
                0 => is_stuck && (1..=row.unavailable.max(1)).contains(size),
                desired => *size > 0 && row.unavailable >= desired,
            })
    }

    /// Returns the groups of a role that must stay ready if the budget is exceeded by `more`.
    fn floor(&self, active: &Revision, role: usize, more: i64) -> i64 {
        let row = &self.rows[role];
        let serves = |sizes: &[i64], of: &Revision| {
            at(&if_all_roles_present(sizes, &of.raw, &of.raw), role) > 0
        };
        let is_down = !serves(&self.desired_replicas(), &self.new)
            && !self.old.iter().any(|old| serves(&old.baseline, old));
        if more > 0 && row.is_unschedulable && is_down && self.allows_outage(active) {
            let ready = self
                .old
                .iter()
                .chain([&self.new])
                .map(|of| at(&of.raw, role));
            return ready.sum::<i64>().min(row.desired - row.unavailable) - more;
        }
        if row.desired > 0 || !self.is_renamed(active) || at(&active.spec, role) == 0 {
            let floor = row.desired - row.unavailable;
            return if floor > 1 { floor - more } else { floor };
        }
        let is_new = |role: usize| self.renamed().any(|old| at(&old.baseline, role) == 0);
        let successors = || {
            self.rows
                .iter()
                .enumerate()
                .filter(|(role, row)| row.desired > 0 && is_new(*role))
        };
        let size = at(&active.baseline, role);
        let usable = self.target_usable();
        let replaced = successors().map(|(role, row)| size * at(&usable, role) / row.desired);
        let must_drain = successors().all(|(_, row)| row.surge == 0);
        size - replaced.min().unwrap_or(0) - row.unavailable.max(must_drain.into()) - more
    }

    /// Checks a step.
    ///
    /// # Errors
    /// The first violation.
    pub fn check(&self, step: &Step) -> Result<(), Violation> {
        if let Some(active) = step.active.and_then(|index| self.old.get(index)) {
            self.complete(active, step)?;
            self.within_window(active, step)?;
            let is_stuck = self.rows.iter().any(|row| row.is_unschedulable);
            let is_safe =
                self.is_safe(active, step, 0) || (is_stuck && self.is_safe(active, step, 1));
            if !is_safe {
                return Err(violated(
                    Invariant::RoleBudgets,
                    format!("unsafe step {step:?} of {self:?}"),
                ));
            }
            self.keeps_budgets(step, active)?;
        }
        self.growth(step)
    }

    /// Checks that an old revision keeps all roles or none, unless a budget allows an outage.
    fn complete(&self, active: &Revision, step: &Step) -> Result<(), Violation> {
        let required = || {
            let is_running =
                |role: &usize| at(&active.baseline, *role) > 0 && at(&active.spec, *role) > 0;
            self.roles()
                .filter(is_running)
                .map(|role| at(&step.left, role))
        };
        if self.allows_outage(active)
            || required().all(|left| left == 0)
            || required().all(|left| left > 0)
        {
            Ok(())
        } else {
            Err(violated(
                Invariant::WholeRevisions,
                format!(
                    "{} keeps only some of its roles: {step:?} of {self:?}",
                    active.name
                ),
            ))
        }
    }

    /// Checks that no role drains too far ahead of the others.
    fn within_window(&self, active: &Revision, step: &Step) -> Result<(), Violation> {
        let gone: Vec<i64> = self
            .roles()
            .map(|role| (at(&active.baseline, role) - at(&step.left, role)).max(0))
            .collect();
        let reach = max_progress(&active.baseline, &gone).unwrap_or_default();
        for role in self.roles() {
            let has = at(&active.spec, role);
            let mut min = (at(&active.baseline, role) - at(&reach, role))
                .max(0)
                .min(has);
            if step.grown == self.new.spec && self.is_stalled() {
                min = min.min(has - 1);
            }
            let grows = |role| at(&self.desired_replicas(), role) > self.serving_size(role);
            if self.is_immediate || self.roles().any(grows) {
                let row = self.rows.get(role).cloned().unwrap_or_default();
                let all = self.old_groups(role) + at(&self.new.spec, role);
                min = min.min(has - (all - row.desired - row.surge).max(0));
            }
            if at(&step.left, role) < min {
                return Err(violated(
                    Invariant::RolesAdvanceTogether,
                    format!("role {role} drains too far ahead: {step:?} of {self:?}"),
                ));
            }
        }
        Ok(())
    }

    /// Checks that each role keeps its floor of ready groups, and of serving ones.
    fn is_safe(&self, active: &Revision, step: &Step, more: i64) -> bool {
        if self.roles().all(|role| active.lost(step, role) == 0) {
            return true;
        }
        let mut after = active.clone();
        for (role, groups) in after.committed.iter_mut().enumerate() {
            *groups = (*groups - active.lost(step, role)).max(0);
        }
        let target = Revision {
            baseline: self.desired_replicas(),
            ..self.new.clone()
        };
        let parked = self.old.iter().filter(|old| old.name != active.name);
        let all: Vec<&Revision> = parked.chain([&after, &target]).collect();
        self.rows.iter().enumerate().all(|(role, row)| {
            let counted = || {
                all.iter()
                    .filter(|of| row.desired > 0 || self.is_renamed(of))
            };
            let usable = |of: &Revision, part: Part| {
                at(
                    &if_all_roles_present(&of.baseline, part(of), part(of)),
                    role,
                )
            };
            let ready = |part: Part| counted().map(|of| at(part(of), role)).sum::<i64>();
            let serving = |part: Part| counted().map(|of| usable(of, part)).sum::<i64>();
            let floor = self.floor(active, role, more);
            let is_untouched = active.lost(step, role) == 0;
            let keeps_serving = self.allows_outage(active)
                || (is_untouched && usable(&after, committed) > 0)
                || serving(committed) >= serving(raw).min(floor);
            keeps_serving && (is_untouched || ready(committed) >= ready(raw).min(floor))
        })
    }

    /// Checks that the target grows within `maxSurge`, and shrinks only for a rename or
    /// `Immediate`.
    fn growth(&self, step: &Step) -> Result<(), Violation> {
        let drains = step.active.is_some();
        for role in self.roles() {
            let (has, gets) = (at(&self.new.spec, role), at(&step.grown, role));
            let Some(row) = self.rows.get(role) else {
                continue;
            };
            let is_trim = self.serving_size(role) == 0
                && self.renamed().next().is_some()
                && at(&self.target_usable(), role) == 0;
            let may_shrink = is_trim || (self.is_immediate && has > row.desired);
            if gets < has && (drains || !may_shrink) {
                return Err(violated(
                    Invariant::RolesAdvanceTogether,
                    format!(
                        "role {} of the target shrinks: {step:?} of {self:?}",
                        row.name
                    ),
                ));
            }
            if gets <= has {
                continue;
            }
            let active = step.active.and_then(|index| self.old.get(index));
            let all = self
                .old
                .iter()
                .filter(|old| active.is_none_or(|active| active.name == old.name));
            let baseline = all.map(|old| at(&old.baseline, role)).max().unwrap_or(0);
            let base = if self.is_immediate {
                row.desired
            } else {
                baseline.max(row.desired)
            };
            let old = self.old_groups(role);
            let may_bootstrap = !drains && (has == 0 || self.is_target_ready());
            let highest = (base + row.surge).max(old + has) + i64::from(may_bootstrap);
            if old + gets > highest || gets > row.desired {
                return Err(violated(
                    Invariant::RoleBudgets,
                    format!(
                        "role {} grows beyond its budget: {step:?} of {self:?}",
                        row.name
                    ),
                ));
            }
        }
        Ok(())
    }

    fn is_target_ready(&self) -> bool {
        self.new.committed == self.new.spec
    }

    /// Checks whether waiting for the target's groups cannot move the rollout on.
    fn is_stalled(&self) -> bool {
        let mut roles = self.rows.iter().zip(&self.new.spec);
        self.is_target_ready() || roles.any(|(row, groups)| row.desired > 0 && *groups == 0)
    }

    /// Checks that a step goes below a role's budget only because of unschedulable pods.
    fn keeps_budgets(&self, step: &Step, active: &Revision) -> Result<(), Violation> {
        let depths = self.rows.iter().enumerate().map(|(role, row)| {
            let committed = |old: &Revision| at(&old.committed, role);
            let ready = self.old.iter().map(committed).sum::<i64>() + committed(&self.new);
            let taken = active.lost(step, role);
            let left = ready - taken.min(committed(active));
            let kept = row.desired - row.unavailable;
            if ready < kept { 0 } else { kept - left }
        });
        let deepest = depths.max().unwrap_or(0);
        if deepest <= 0 {
            return Ok(());
        }
        if self.rows.iter().any(|row| row.is_unschedulable) {
            Ok(())
        } else {
            Err(violated(
                Invariant::RoleBudgets,
                format!("the step exceeds maxUnavailable: {step:?} of {self:?}"),
            ))
        }
    }
}
