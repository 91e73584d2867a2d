//! Derives the per-role sums, floors and ceilings that apply while one old revision drains.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target*, *baseline* and related terms.

use lws_api::disaggregatedset::ScaleDownPolicy;

use super::rename::Rename;
use super::{Groups, OldRole, Role, Rollout};

/// A revision with an entry for every role.
#[derive(Clone, Debug)]
pub(crate) struct Revision {
    /// Full sizes, before any drain. The revision requires the roles whose size is above 0.
    pub baselines: Vec<u64>,
    /// Current groups.
    pub groups: Vec<Groups>,
}

impl Revision {
    fn old(old_roles: &[OldRole], roles: usize) -> Self {
        let old_roles = (0..roles).map(|role| old_roles.get(role).copied().unwrap_or_default());
        let (baselines, groups) = old_roles
            .map(|old_role| (old_role.baseline(), old_role.groups))
            .unzip();
        Self { baselines, groups }
    }

    fn has_replicas(&self) -> bool {
        self.groups.iter().any(|groups| groups.replicas > 0)
    }

    /// Returns `count` for each role, or zeros if it is 0 for a required role: such a revision
    /// cannot serve.
    pub fn serving(&self, count: fn(&Groups) -> u64) -> impl Iterator<Item = u64> {
        let required = self.groups.iter().zip(&self.baselines);
        let mut required = required.filter(|(_, size)| **size > 0).peekable();
        let serves = required.peek().is_some() && required.all(|(groups, _)| count(groups) > 0);
        self.groups
            .iter()
            .map(move |groups| u64::from(serves) * count(groups))
    }

    /// Checks whether the target both drops a role of this revision and adds another one.
    pub fn is_renamed(&self, roles: &[Role]) -> bool {
        let sizes = || roles.iter().zip(&self.baselines);
        self.has_replicas()
            && sizes().any(|(role, size)| *size > 0 && role.desired == 0)
            && sizes().any(|(role, size)| *size == 0 && role.desired > 0)
    }
}

impl Rollout {
    pub(crate) fn old_revisions(&self) -> Vec<Revision> {
        let old = self.old.iter();
        old.map(|old_roles| Revision::old(old_roles, self.roles.len()))
            .collect()
    }

    pub(crate) fn target_revision(&self) -> Revision {
        Revision {
            baselines: self.roles.iter().map(|role| role.desired).collect(),
            groups: self.roles.iter().map(|role| role.target).collect(),
        }
    }

    /// Checks whether unready old groups are more likely to serve again than their replacements.
    fn keeps_unready(&self) -> bool {
        let roles = || self.roles.iter();
        let is_pending = roles().any(|role| role.target.committed < role.target.replicas);
        let lacks_capacity = roles().any(|role| role.is_unschedulable);
        let target = self.target_revision();
        let serves = target
            .serving(|groups| groups.committed)
            .any(|count| count > 0);
        // A target that has worked may need the capacity that the unready groups hold.
        let is_starved = lacks_capacity && (serves || self.is_rollback);
        let is_old_down = (self.old.iter().flatten()).all(|role| role.groups.ready == 0);
        let has_available = roles().any(|role| role.target.committed > 0);
        let is_restored = self.is_rollback && (serves || is_old_down && has_available);
        is_pending && !is_starved && !is_restored
    }
}

/// The part that a revision plays in a step.
enum Position {
    Active,
    Parked,
    Target,
}

/// The counts and limits of one role. The *active* revision is the one to drain; the other old ones
/// are *parked*.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoleBounds {
    /// Desired size, `maxSurge` and `maxUnavailable`.
    pub role: Role,
    /// Full size in the active revision.
    pub baseline: u64,
    /// Groups of the active revision.
    pub active: Groups,
    /// Groups of the target.
    pub target: Groups,
    /// Replicas of all old revisions.
    pub old_replicas: u64,
    /// Committed serving groups of the active revision.
    pub active_serving: u64,
    /// Committed serving groups of the parked revisions.
    pub parked_serving: u64,
    /// Committed serving groups of the target.
    pub target_serving: u64,
    /// Serving groups of all revisions, including those that are terminating.
    pub total_serving: u64,
    /// Committed groups outside the active revision, whether or not their revision serves.
    pub committed_elsewhere: u64,
    /// Ready groups of all revisions, whether or not their revision serves.
    pub total_ready: u64,
    /// Largest baseline among the old revisions that have replicas.
    pub old_size: u64,
    /// Baseline of a role that a rename removes; 0 for other roles.
    pub replaced_size: u64,
    /// Replicas that a rename has yet to drain.
    pub replaced_replicas: u64,
    /// The role is added by a rename, to take over from a removed role.
    pub is_successor: bool,
    /// The size that `maxSurge` is added to.
    pub surge_base: u64,
    /// Groups that must stay available.
    pub floor: u64,
}

impl RoleBounds {
    /// Returns the serving groups outside the active revision.
    pub fn serving_elsewhere(&self) -> u64 {
        self.parked_serving + self.target_serving
    }

    /// Returns the replicas of all revisions.
    pub fn total_replicas(&self) -> u64 {
        self.old_replicas + self.target.replicas
    }

    /// Returns the most replicas that `maxSurge` allows over all revisions.
    pub fn ceiling(&self) -> u64 {
        self.surge_base + self.role.max_surge
    }
}

/// The bounds of all roles, for one choice of the active revision.
#[derive(Clone, Debug)]
pub(crate) struct Bounds {
    /// One row per role, indexed like `Rollout::roles`.
    pub rows: Vec<RoleBounds>,
    /// The active revision may stop serving. Each role still keeps its own floor of ready groups.
    pub allows_outage: bool,
    /// The active revision keeps the unready groups that a floor depends on, because they may
    /// recover, whereas some groups of the target may never become available.
    pub keeps_unready: bool,
    /// Replicas above a role's ceiling may drain ahead of the other roles.
    drains_excess_first: bool,
    /// Set while new roles replace removed ones.
    pub rename: Option<Rename>,
}

impl Bounds {
    /// Computes the bounds for draining the old revision at index `active`, if any.
    pub fn new(rollout: &Rollout, active: Option<usize>) -> Self {
        let mut parked = rollout.old_revisions();
        let active = active.filter(|index| *index < parked.len()).map_or_else(
            || Revision::old(&[], rollout.roles.len()),
            |index| parked.remove(index),
        );
        let mut bounds = Self::sum(rollout, &active, &parked, &rollout.target_revision());
        // Without surge, a role with one group can only be replaced by stopping that group, and the
        // revision with it. A maxUnavailable that covers the whole role permits this.
        bounds.allows_outage = bounds
            .rows
            .iter()
            .any(|row| row.baseline > 0 && row.role.allows_outage());
        bounds.keeps_unready = rollout.keeps_unready();
        bounds.set_ceilings(rollout.policy);
        let old = parked.iter().chain([&active]);
        let renamed = old.filter(|revision| revision.is_renamed(&rollout.roles));
        bounds.rename = Rename::detect(&mut bounds.rows, renamed);
        if let Some(rename) = bounds.rename.filter(|_| active.is_renamed(&rollout.roles)) {
            for row in bounds.rows.iter_mut().filter(|row| row.replaced_size > 0) {
                row.floor = rename.floor(row);
            }
        }
        bounds
    }

    /// Computes the bounds for shrinking the target. It takes the place of the active revision, so
    /// that the availability rules of a drain apply to it.
    pub fn for_target(rollout: &Rollout) -> Self {
        let nothing = Revision::old(&[], rollout.roles.len());
        let parked = rollout.old_revisions();
        let mut bounds = Self::sum(rollout, &rollout.target_revision(), &parked, &nothing);
        // Only `Self::new` identifies the successors of a rename.
        let regular = Self::new(rollout, None).rows;
        for (row, successor) in bounds.rows.iter_mut().zip(&regular) {
            if successor.is_successor {
                row.floor = row.floor.max(Rename::successor_floor(successor, &regular));
            }
        }
        bounds
    }

    /// Returns how many groups of a role may drain regardless of the other roles' progress.
    pub fn excess(&self, row: &RoleBounds) -> u64 {
        if self.drains_excess_first && row.role.desired > 0 {
            row.total_replicas().saturating_sub(row.ceiling())
        } else {
            0
        }
    }

    /// Adds up the groups of each role over the revisions.
    fn sum(rollout: &Rollout, active: &Revision, parked: &[Revision], target: &Revision) -> Self {
        let ready = |groups: &Groups| groups.ready;
        let committed = |groups: &Groups| groups.committed;
        let groups = active.groups.iter().zip(&target.groups);
        let rows = rollout
            .roles
            .iter()
            .zip(groups)
            .map(|(role, (active, target))| RoleBounds {
                role: *role,
                active: *active,
                target: *target,
                // Based on the desired size, so that old groups keep serving during a scale-up.
                floor: role.desired.saturating_sub(role.max_unavailable),
                ..RoleBounds::default()
            });
        let mut rows: Vec<RoleBounds> = rows.collect();
        let sizes = active.baselines.iter().zip(active.serving(committed));
        for (row, (baseline, serving)) in rows.iter_mut().zip(sizes) {
            row.baseline = *baseline;
            row.active_serving = serving;
        }
        let old = parked.iter().chain([active]);
        for revision in old.filter(|old| old.has_replicas()) {
            let sizes = revision.groups.iter().zip(&revision.baselines);
            for (row, (groups, size)) in rows.iter_mut().zip(sizes) {
                row.old_replicas += groups.replicas;
                row.old_size = row.old_size.max(*size);
            }
        }
        let parked = parked.iter().map(|revision| (revision, Position::Parked));
        let others = [(active, Position::Active), (target, Position::Target)];
        for (revision, position) in parked.chain(others) {
            let is_renamed = revision.is_renamed(&rollout.roles);
            let serving = revision.serving(ready).zip(revision.serving(committed));
            let counts = revision.groups.iter().zip(serving);
            for (row, (groups, (serving, committed_serving))) in rows.iter_mut().zip(counts) {
                // A removed role counts only in revisions in which a successor replaces it.
                if row.role.desired == 0 && !is_renamed {
                    continue;
                }
                row.total_serving += serving;
                row.total_ready += groups.ready;
                match position {
                    Position::Active => continue,
                    Position::Parked => row.parked_serving += committed_serving,
                    Position::Target => row.target_serving += committed_serving,
                }
                row.committed_elsewhere += groups.committed;
            }
        }
        Self {
            rows,
            allows_outage: false,
            keeps_unready: false,
            drains_excess_first: false,
            rename: None,
        }
    }

    fn set_ceilings(&mut self, policy: ScaleDownPolicy) {
        let is_immediate = policy == ScaleDownPolicy::Immediate;
        let grows = self.rows.iter().any(|row| row.role.desired > row.old_size);
        self.drains_excess_first = is_immediate || grows;
        for row in &mut self.rows {
            // Without surge the cluster may be full, and then the role that grows needs the
            // capacity of the role that shrinks.
            row.surge_base = if is_immediate || (grows && row.role.max_surge == 0) {
                row.role.desired
            } else {
                row.baseline.max(row.role.desired)
            };
        }
    }
}
