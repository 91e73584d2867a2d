//! Steps that satisfy and that violate each property. The roles are named `a`, `b` and `c`.

use lws_sim::invariants::ds::properties::{
    Property, availability_fallback_lowers_the_floor_by_one_group, bootstrap_surge_adds_one_group,
    check, immediate_scale_ups_do_not_wait, old_revisions_keep_all_roles_or_none,
    old_revisions_shrink_one_at_a_time, roles_keep_their_floor, roles_retire_in_proportion,
    roles_stay_within_their_ceiling, scale_downs_are_deferred,
};
use lws_sim::invariants::ds::rollout_step::{Count, Groups, Revision, Role, RolloutStep};

const NAMES: [&str; 3] = ["a", "b", "c"];

/// The groups of a role that a revision does not have.
const NONE: Groups = ready(0);

/// Builds a full-sized role whose groups are all ready.
const fn ready(groups: i64) -> Groups {
    let count = Count {
        before: groups,
        after: groups,
    };
    Groups {
        full_size: groups,
        replicas: count,
        ready: count,
        stays_down: false,
    }
}

trait GroupsBuilder {
    /// Sets the size that an old role had before the rollout.
    fn of(self, full_size: i64) -> Self;
    /// Makes groups unready, those that a scale-down reaches last.
    fn unready(self, groups: i64) -> Self;
    /// Sets the replicas after the step.
    fn to(self, replicas: i64) -> Self;
}

impl GroupsBuilder for Groups {
    fn of(self, full_size: i64) -> Self {
        Self { full_size, ..self }
    }

    fn unready(self, groups: i64) -> Self {
        Self {
            ready: ready(self.replicas.before - groups).ready,
            ..self
        }
    }

    fn to(mut self, replicas: i64) -> Self {
        self.replicas.after = replicas;
        self.ready.after = (self.ready.before - self.replicas.removed()).max(0);
        self
    }
}

fn revision(groups: &[Groups]) -> Revision {
    Revision(
        NAMES
            .map(str::to_owned)
            .into_iter()
            .zip(groups.iter().copied())
            .collect(),
    )
}

/// Starts a step of roles with these replicas and the default limits.
fn desired(replicas: &[i64]) -> RolloutStep {
    let role = |(name, replicas): (&str, &i64)| Role {
        name: name.to_owned(),
        replicas: *replicas,
        max_surge: 0,
        max_unavailable: 1,
    };
    let roles = NAMES.into_iter().zip(replicas).map(role).collect();
    RolloutStep {
        roles,
        ..RolloutStep::default()
    }
    .updated(&[NONE; 3])
}

trait RolloutStepBuilder {
    /// Sets `maxSurge` and `maxUnavailable` of the roles in the spec.
    fn limits(self, max_surge: i64, max_unavailable: i64) -> Self;
    /// Adds an old revision.
    fn old(self, groups: &[Groups]) -> Self;
    /// Sets the groups of the new revision.
    fn updated(self, groups: &[Groups]) -> Self;
    fn immediate(self) -> Self;
    fn bootstrap(self) -> Self;
    fn unschedulable(self) -> Self;
    fn fallback(self) -> Self;
}

impl RolloutStepBuilder for RolloutStep {
    fn limits(mut self, max_surge: i64, max_unavailable: i64) -> Self {
        for role in self.roles.iter_mut().filter(|role| role.replicas > 0) {
            (role.max_surge, role.max_unavailable) = (max_surge, max_unavailable);
        }
        self
    }

    fn old(mut self, groups: &[Groups]) -> Self {
        self.old.push(revision(groups));
        self
    }

    fn updated(mut self, groups: &[Groups]) -> Self {
        let sized = groups
            .iter()
            .zip(&self.roles)
            .map(|(groups, role)| groups.of(role.replicas));
        self.new = revision(&Vec::from_iter(sized));
        self
    }

    fn immediate(self) -> Self {
        Self {
            scales_down_immediately: true,
            ..self
        }
    }

    fn bootstrap(self) -> Self {
        Self {
            announces_bootstrap: true,
            ..self
        }
    }

    fn unschedulable(self) -> Self {
        Self {
            lacks_capacity: true,
            ..self
        }
    }

    fn fallback(self) -> Self {
        Self {
            announces_fallback: true,
            ..self
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Expect {
    /// The step satisfies all properties.
    Kept,
    /// The step violates the property under test.
    Broken,
}

use Expect::{Broken, Kept};

fn assert_steps<const N: usize>(property: Property, rows: [(Expect, &str, RolloutStep); N]) {
    for (expected, name, step) in rows {
        match expected {
            Kept => assert_eq!(check(&step), Ok(()), "{name}"),
            Broken => {
                let broken = property(&step).expect_err(name);
                let reported = check(&step).expect_err(name).message;
                assert!(reported.starts_with(&broken.message), "{name}: {reported}");
            }
        }
    }
}

#[test]
#[rustfmt::skip]
fn growing_or_retiring_several_old_revisions_is_reported() {
    let slice = || desired(&[2]).updated(&[ready(2)]);
    assert_steps(old_revisions_shrink_one_at_a_time, [
        (Kept, "one shrinks", slice().old(&[ready(1).to(0)]).old(&[ready(1)])),
        (Broken, "two shrink", slice().old(&[ready(1).to(0)]).old(&[ready(1).to(0)])),
        (Broken, "one grows", slice().old(&[ready(1).to(2)])),
    ]);
}

#[test]
#[rustfmt::skip]
fn old_revision_without_one_of_its_roles_is_reported() {
    let slice = || desired(&[2, 2]).updated(&[ready(1), ready(1)]);
    assert_steps(old_revisions_keep_all_roles_or_none, [
        (Kept, "both stop", slice().old(&[ready(1).to(0), ready(1).to(0)])),
        (Broken, "one stops", slice().old(&[ready(1).to(0), ready(1)])),
        (Kept, "outage allowed", slice().limits(0, 2).old(&[ready(1).to(0), ready(1)])),
        (Broken, "only one role allows it", desired(&[1, 4]).old(&[ready(1).to(0), ready(4).to(3)])),
        (Kept, "lacks capacity", desired(&[1, 4]).old(&[ready(1).to(0), ready(4).to(3)]).unschedulable()),
    ]);
}

#[test]
#[rustfmt::skip]
fn outage_for_a_role_that_is_only_briefly_unready_is_reported() {
    let retire = |stays_down| {
        let unready = Groups { stays_down, ..ready(1).unready(1) };
        let mut step = desired(&[1, 1]).old(&[unready.to(0), ready(1)]).unschedulable();
        (step.roles[1].max_surge, step.roles[1].max_unavailable) = (1, 0);
        step
    };
    assert_steps(old_revisions_keep_all_roles_or_none, [
        (Kept, "it stays down", retire(true)),
        (Broken, "it may recover", retire(false)),
    ]);
}

#[test]
#[rustfmt::skip]
fn step_below_the_floor_is_reported() {
    let both = |groups| [groups; 2];
    assert_steps(roles_keep_their_floor, [
        (Kept, "down to the floor", desired(&[4]).old(&[ready(4).to(3)])),
        (Broken, "below the floor", desired(&[4]).old(&[ready(4).to(2)])),
        (Broken, "no event", desired(&[4]).old(&[ready(4).to(2)]).unschedulable()),
        (Kept, "replaced", desired(&[4]).old(&[ready(3).to(2)]).updated(&[ready(1)])),
        (Broken, "replacement is unready",
            desired(&[4]).old(&[ready(3).to(2)]).updated(&[ready(1).unready(1)])),
        (Broken, "replacement cannot serve",
            desired(&[4, 4]).old(&[ready(3).to(2), ready(3)]).updated(&[ready(1), NONE])),
        (Kept, "replacement serves",
            desired(&[4, 4]).old(&both(ready(3).to(2))).updated(&both(ready(1)))),
        (Broken, "already below", desired(&[4]).old(&[ready(4).unready(2).to(3)])),
        (Kept, "only unready groups", desired(&[4]).old(&[ready(4).unready(4).to(0)])),
        (Broken, "ready groups that do not serve",
            desired(&[4, 4]).old(&[ready(4).to(2), ready(4).unready(4).to(2)])),
        (Kept, "all roles allow an outage", desired(&[1, 1]).old(&both(ready(1).to(0)))),
        (Broken, "an outage keeps the ready groups",
            desired(&[1, 4]).old(&[ready(1).to(0), ready(4).to(2)]).unschedulable()),
        (Broken, "scale-up", desired(&[8]).old(&[ready(4).to(3)])),
        (Broken, "the new revision shrinks",
            desired(&[3]).old(&[ready(1).unready(1)]).updated(&[ready(4).to(1)]).immediate()),
    ]);
}

#[test]
#[rustfmt::skip]
fn renamed_role_that_falls_below_its_floor_is_reported() {
    let rename = |old, new| desired(&[0, 4]).old(&[old, NONE]).updated(&[NONE, new]).with_new_names();
    assert_steps(roles_keep_their_floor, [
        (Kept, "maxUnavailable", rename(ready(4).to(3), NONE)),
        (Broken, "nothing replaced", rename(ready(4).to(2), NONE)),
        (Kept, "half replaced", rename(ready(4).to(1), ready(2))),
        (Kept, "removed", desired(&[0, 2]).updated(&[NONE, ready(2)])
            .old(&[ready(4).to(0), ready(2).to(0)])),
    ]);
}

#[test]
#[rustfmt::skip]
fn step_above_the_ceiling_is_reported() {
    let surge = |replicas, old, new| desired(&[replicas]).limits(1, 1).old(&[old]).updated(&[new]);
    assert_steps(roles_stay_within_their_ceiling, [
        (Kept, "up to the ceiling", surge(4, ready(4), NONE.to(1))),
        (Broken, "above the ceiling", surge(4, ready(4), NONE.to(2))),
        (Broken, "relies on the retirement", surge(4, ready(4).to(3), NONE.to(2))),
        (Broken, "more than replicas", surge(4, ready(0), ready(4).to(5))),
        (Kept, "deferred scale-down", surge(2, ready(4), NONE.to(1))),
        (Broken, "immediate scale-down", surge(2, ready(4), NONE.to(1)).immediate()),
        (Kept, "above, but not growing", surge(2, ready(4).to(3), ready(2)).immediate()),
    ]);
}

#[test]
#[rustfmt::skip]
fn fallback_beyond_one_group_is_reported() {
    let full = |step: RolloutStep| step.unschedulable().fallback();
    let last_group = |b| desired(&[2, 2]).old(&[ready(1).to(0), b]);
    assert_steps(availability_fallback_lowers_the_floor_by_one_group, [
        (Kept, "one group", full(desired(&[4]).old(&[ready(4).to(2)]))),
        (Broken, "two groups", full(desired(&[4]).old(&[ready(4).to(1)]))),
        (Broken, "a second time", full(desired(&[4]).old(&[ready(2).to(1)]))),
        (Broken, "capacity is available", desired(&[4]).old(&[ready(4).to(2)]).fallback()),
        (Broken, "last serving group", full(last_group(ready(1).to(0)))),
        (Kept, "not serving anyway", full(last_group(ready(1).unready(1).to(0)))),
    ]);
}

#[test]
#[rustfmt::skip]
fn bootstrap_beyond_one_group_is_reported() {
    let stuck = |new| desired(&[4]).old(&[ready(4).unready(2)]).updated(&[new]).bootstrap();
    assert_steps(bootstrap_surge_adds_one_group, [
        (Kept, "one group", stuck(NONE.to(1))),
        (Broken, "two groups", stuck(NONE.to(2))),
        (Kept, "another once the first is ready", stuck(ready(1).to(2))),
        (Broken, "another while the first is starting", stuck(ready(1).unready(1).to(2))),
    ]);
}

#[test]
#[rustfmt::skip]
fn role_that_retires_far_ahead_is_reported() {
    let slice = |new| desired(&[8, 4]).limits(2, 8).updated(&[new; 2]);
    let (starting, started) = (ready(1).unready(1), ready(1));
    assert_steps(roles_retire_in_proportion, [
        (Kept, "a quarter ahead", slice(starting).old(&[ready(8).to(6), ready(4)])),
        (Broken, "further ahead", slice(starting).old(&[ready(8).to(5), ready(4)])),
        (Kept, "the other follows", slice(starting).old(&[ready(8).to(4), ready(4).to(3)])),
        (Kept, "one group when stuck", slice(started).old(&[ready(6).of(8).to(5), ready(4)])),
        (Broken, "two groups when stuck", slice(started).old(&[ready(6).of(8).to(4), ready(4)])),
        (Broken, "one group while waiting", slice(starting).old(&[ready(6).of(8).to(5), ready(4)])),
        (Kept, "surplus groups", desired(&[2, 4]).old(&[ready(8).to(2), ready(4)]).immediate()),
    ]);
}

#[test]
#[rustfmt::skip]
fn shrinking_the_new_revision_is_reported() {
    let slice = |replicas| desired(&[replicas]).old(&[ready(4)]).updated(&[ready(3).to(2)]);
    assert_steps(scale_downs_are_deferred, [
        (Broken, "deferred", slice(2)),
        (Kept, "immediate", slice(2).immediate()),
        (Broken, "no scale-down", slice(4).immediate()),
    ]);
}

#[test]
#[rustfmt::skip]
fn immediate_scale_up_that_waits_is_reported() {
    let immediate = |step| RolloutStep { scales_up_immediately: true, ..step };
    let slice = |new| desired(&[10]).limits(1, 0).old(&[ready(4)]).updated(&[NONE.to(new)]);
    assert_steps(immediate_scale_ups_do_not_wait, [
        (Kept, "deferred", slice(1)),
        (Broken, "some of the groups", immediate(slice(5))),
        (Kept, "all of them", immediate(slice(6))),
        (Kept, "full cluster", immediate(slice(1)).unschedulable()),
        (Kept, "renamed role", immediate(desired(&[0, 4]).limits(1, 0).old(&[ready(4), NONE])
            .updated(&[NONE, NONE.to(1)]).with_new_names())),
    ]);
}
