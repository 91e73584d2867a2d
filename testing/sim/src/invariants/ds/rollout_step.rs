//! One step of a rollout, described by what a user can observe: the spec, the groups before and
//! after the step, and the events.

use std::collections::BTreeMap;
use std::iter::Sum;

/// The changes that one reconcile makes to the replicas of a slice during a rollout.
#[derive(Clone, Debug, Default)]
pub struct RolloutStep {
    /// The roles of the spec, and the removed roles that old revisions still have.
    pub roles: Vec<Role>,
    /// The revisions that are being replaced.
    pub old: Vec<Revision>,
    /// The revision of the current spec.
    pub new: Revision,
    /// `scaleDownDuringRollout` is `Immediate`.
    pub scales_down_immediately: bool,
    /// `scaleUpDuringRollout` is `Immediate`.
    pub scales_up_immediately: bool,
    /// A new pod has been unschedulable, or rejected by a ResourceQuota, for a minute.
    pub lacks_capacity: bool,
    /// The step comes with the Warning event `BootstrapSurge`.
    pub announces_bootstrap: bool,
    /// The step comes with the Warning event `AvailabilityFallback`.
    pub announces_fallback: bool,
    /// The step comes with the Warning event `ReleasingCapacity`.
    pub releases_capacity: bool,
}

/// The desired size and the rollout limits of a role, in groups.
#[derive(Clone, Debug, Default)]
pub struct Role {
    pub name: String,
    /// Desired replicas; 0 for a role that was removed from the spec.
    pub replicas: i64,
    pub max_surge: i64,
    pub max_unavailable: i64,
}

/// The groups of one revision, by role name.
#[derive(Clone, Debug, Default)]
pub struct Revision(pub BTreeMap<String, Groups>);

/// The groups of one role in one revision.
#[derive(Clone, Copy, Debug, Default)]
pub struct Groups {
    /// The replicas before the rollout in an old revision, and after it in the new one.
    pub full_size: i64,
    /// The `spec.replicas` of the LeaderWorkerSet.
    pub replicas: Count,
    /// Ready groups that are not about to be removed. New groups count after `minReadySeconds`.
    pub ready: Count,
    /// No group is ready, and that is more than a restart or a failed probe.
    pub stays_down: bool,
}

/// A number of groups before and after the step.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    pub before: i64,
    pub after: i64,
}

impl RolloutStep {
    /// Returns a role's replicas over all revisions.
    pub fn replicas(&self, role: &Role) -> Count {
        self.total(|revision| revision.groups(role).replicas)
    }

    /// Returns a role's ready groups over all revisions.
    pub fn ready(&self, role: &Role) -> Count {
        self.total(|revision| revision.groups(role).ready)
    }

    /// Returns a role's [serving](Revision::serving) groups over all revisions.
    pub fn serving(&self, role: &Role) -> Count {
        self.total(|revision| revision.serving(role))
    }

    fn total(&self, count: impl Fn(&Revision) -> Count) -> Count {
        self.old.iter().chain([&self.new]).map(count).sum()
    }

    /// Returns whether any revision can serve requests before the step.
    pub fn is_serving(&self) -> bool {
        self.roles.iter().any(|role| self.serving(role).before > 0)
    }

    /// Lists the old revisions that have replicas before the step.
    pub fn running(&self) -> impl Iterator<Item = &Revision> {
        self.old
            .iter()
            .filter(|old| old.0.values().any(|groups| groups.replicas.before > 0))
    }

    /// Lists the old revisions that the step scales down.
    pub fn retired(&self) -> impl Iterator<Item = &Revision> {
        self.old
            .iter()
            .filter(|old| old.0.values().any(|groups| groups.replicas.removed() > 0))
    }

    /// Returns the step with the old groups of each renamed role under its new name. Removed and
    /// added roles are paired by size, and then by `maxUnavailable`.
    pub fn with_new_names(&self) -> Self {
        let mut step = self.clone();
        for old in &mut step.old {
            let changed = self
                .roles
                .iter()
                .filter(|role| old.has(role) == (role.replicas == 0));
            let mut changed = Vec::from_iter(changed);
            changed.sort_by_key(|role| {
                (
                    -role.replicas.max(old.groups(role).full_size),
                    role.max_unavailable,
                )
            });
            let (removed, added): (Vec<&Role>, Vec<_>) =
                changed.into_iter().partition(|role| old.has(role));
            for (from, to) in removed.into_iter().zip(added) {
                let groups = old.0.remove(&from.name).unwrap();
                old.0.insert(to.name.clone(), groups);
            }
        }
        step
    }
}

impl Revision {
    /// Returns the groups of a role, which are all 0 if the revision lacks it.
    pub fn groups(&self, role: &Role) -> Groups {
        self.0.get(&role.name).copied().unwrap_or_default()
    }

    /// Returns whether a role is part of the revision and was not scaled to 0 by the user.
    pub fn has(&self, role: &Role) -> bool {
        self.groups(role).full_size > 0
    }

    /// Returns a role's *serving* groups: its ready groups, provided that every other role of the
    /// revision has one too.
    pub fn serving(&self, role: &Role) -> Count {
        let serving = |at: fn(Count) -> i64| {
            let mut required = self.0.values().filter(|groups| groups.full_size > 0);
            if self.has(role) && required.all(|groups| at(groups.ready) > 0) {
                at(self.groups(role).ready)
            } else {
                0
            }
        };
        Count {
            before: serving(|ready| ready.before),
            after: serving(|ready| ready.after),
        }
    }
}

impl Count {
    /// Returns how many groups the step adds.
    pub fn added(self) -> i64 {
        (self.after - self.before).max(0)
    }

    /// Returns how many groups the step removes.
    pub fn removed(self) -> i64 {
        (self.before - self.after).max(0)
    }

    /// Returns whether the step takes the count below `limit`, or lowers it further.
    pub fn falls_below(self, limit: i64) -> bool {
        self.after < self.before.min(limit)
    }
}

impl Sum for Count {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        counts.fold(Self::default(), |sum, count| Self {
            before: sum.before + count.before,
            after: sum.after + count.after,
        })
    }
}
