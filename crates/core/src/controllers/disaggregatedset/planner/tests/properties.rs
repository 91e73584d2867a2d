//! Safety and termination of rollouts with random sizes, limits and interruptions.

use super::super::bounds::View;
use super::super::*;

/// A seeded xorshift generator.
struct Dice(u64);

impl Dice {
    fn up_to(&mut self, most: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % (most + 1)
    }

    fn one_in(&mut self, many: u64) -> bool {
        self.up_to(many - 1) == 0
    }
}

/// A revision and how many of its groups are Ready.
#[derive(Clone, Debug)]
struct Revision {
    initial: Vec<u64>,
    spec: Vec<u64>,
    ready: Vec<u64>,
}

impl Revision {
    fn empty(roles: usize) -> Self {
        Self {
            initial: vec![0; roles],
            spec: vec![0; roles],
            ready: vec![0; roles],
        }
    }

    fn groups(&self, role: usize) -> Groups {
        Groups {
            spec: self.spec[role],
            raw: self.ready[role],
            committed: self.ready[role],
            unready: self.spec[role] - self.ready[role],
            unready_tail: 0,
        }
    }

    fn set(&mut self, spec: &[u64]) {
        self.spec = spec.to_vec();
        for (ready, spec) in self.ready.iter_mut().zip(spec) {
            *ready = (*ready).min(*spec);
        }
    }

    fn is_ready(&self) -> bool {
        self.ready == self.spec
    }

    fn is_drained(&self) -> bool {
        self.spec.iter().all(|spec| *spec == 0)
    }

    /// Checks whether some, but not all, required roles have replicas.
    fn is_orphaned(&self) -> bool {
        let required = || (0..self.spec.len()).filter(|role| self.initial[*role] > 0);
        required().any(|role| self.spec[role] == 0) && required().any(|role| self.spec[role] > 0)
    }
}

#[derive(Clone, Debug)]
struct World {
    policy: ScaleDownPolicy,
    desired: Vec<u64>,
    budgets: Vec<(u64, u64)>,
    target: Revision,
    /// Newest first.
    old: Vec<Revision>,
}

impl World {
    /// Generates a template change, possibly after interrupted rollouts.
    fn random(dice: &mut Dice) -> Self {
        let roles = usize::try_from(1 + dice.up_to(3)).unwrap();
        let paused = dice.one_in(20);
        let size = |dice: &mut Dice| {
            if paused || dice.one_in(6) {
                0
            } else {
                1 + dice.up_to(11)
            }
        };
        let desired: Vec<u64> = (0..roles).map(|_| size(dice)).collect();
        let budgets = (0..roles).map(|_| match (dice.up_to(3), dice.up_to(3)) {
            (0, 0) => (1, 0),
            budget => budget,
        });
        let budgets = budgets.collect();
        let mut old = Vec::new();
        for _ in 0..=dice.up_to(2) {
            let initial: Vec<u64> = if dice.one_in(2) {
                desired.clone()
            } else {
                (0..roles)
                    .map(|_| dice.up_to(12).saturating_sub(2))
                    .collect()
            };
            let part = |all: &u64| {
                if *all == 0 {
                    0
                } else {
                    1 + dice.up_to(*all - 1)
                }
            };
            let spec: Vec<u64> = initial.iter().map(part).collect();
            old.push(Revision {
                initial,
                ready: spec.clone(),
                spec,
            });
        }
        Self {
            policy: if dice.one_in(3) {
                ScaleDownPolicy::Immediate
            } else {
                ScaleDownPolicy::Deferred
            },
            budgets,
            target: Revision::empty(roles),
            old,
            desired,
        }
    }

    fn rollout(&self) -> Rollout {
        let roles = 0..self.desired.len();
        let role = |role: usize| Role {
            desired: self.desired[role],
            surge: self.budgets[role].0,
            unavailable: self.budgets[role].1,
            is_unschedulable: false,
            is_unscheduled: false,
            target: self.target.groups(role),
        };
        let shares = |old: &Revision| {
            let share = |role| Share {
                initial: old.initial[role],
                groups: old.groups(role),
            };
            roles.clone().map(share).collect()
        };
        Rollout {
            policy: self.policy,
            old: self.old.iter().map(shares).collect(),
            roles: roles.clone().map(role).collect(),
        }
    }

    fn apply(&mut self, step: &Step) {
        if let Some(active) = step.active {
            self.old[active].set(&step.old);
        }
        self.target.set(&step.target);
    }

    /// Marks all groups ready.
    fn settle(&mut self) {
        for revision in self.old.iter_mut().chain([&mut self.target]) {
            revision.ready.clone_from(&revision.spec);
        }
    }

    /// Marks a random number of groups ready.
    fn warm_up(&mut self, dice: &mut Dice) {
        for revision in self.old.iter_mut().chain([&mut self.target]) {
            for (ready, spec) in revision.ready.iter_mut().zip(&revision.spec) {
                *ready += dice.up_to(*spec - *ready);
            }
        }
    }

    fn is_ready(&self) -> bool {
        self.target.is_ready() && self.old.iter().all(Revision::is_ready)
    }

    fn ready(&self, role: usize) -> u64 {
        self.old
            .iter()
            .chain([&self.target])
            .map(|revision| revision.ready[role])
            .sum()
    }

    fn drop_drained(&mut self) {
        if self.old.iter().any(|old| !old.is_drained()) {
            self.old.retain(|old| !old.is_drained());
        }
    }

    /// Turns the target into the newest old revision.
    fn change_template(&mut self) {
        let roles = self.desired.len();
        let mut interrupted = std::mem::replace(&mut self.target, Revision::empty(roles));
        interrupted.initial.clone_from(&self.desired);
        self.old.insert(0, interrupted);
    }

    /// Swaps the target with the newest old revision.
    fn roll_back(&mut self) {
        let mut interrupted = std::mem::replace(&mut self.target, self.old.remove(0));
        interrupted.initial.clone_from(&self.desired);
        self.old.insert(0, interrupted);
    }

    fn change_sizes(&mut self, dice: &mut Dice) {
        for desired in &mut self.desired {
            *desired = dice.up_to(12);
        }
    }

    fn has_orphans(&self) -> Vec<bool> {
        self.old.iter().map(Revision::is_orphaned).collect()
    }
}

/// Yields the seeds, more of them with `LWS_TEST_LEVEL=full`.
fn seeds() -> impl Iterator<Item = (u64, Dice)> {
    let is_full = std::env::var("LWS_TEST_LEVEL").is_ok_and(|level| level == "full");
    let many = if is_full { 6_000 } else { 400 };
    (1..=many).map(|seed| (seed, Dice(0x9e37_79b9_7f4a_7c15_u64.wrapping_mul(seed))))
}

/// Asserts the invariants of one step.
fn judge(before: &World, step: &Step, seed: u64) {
    let rollout = before.rollout();
    assert_eq!(check(&rollout, step), Ok(()), "seed {seed}: {before:?}");
    let mut after = before.clone();
    after.apply(step);
    for (role, count) in step.target.iter().enumerate() {
        let has = before.target.spec[role];
        match before.policy {
            ScaleDownPolicy::Deferred => {
                let is_rename = View::of(&rollout, None).rename.is_some();
                let lowest = if is_rename {
                    has.min(before.desired[role])
                } else {
                    has
                };
                assert!(*count >= lowest, "target shrinks, seed {seed}");
            }
            ScaleDownPolicy::Immediate => {}
        }
    }
    for (old, was) in after.old.iter().zip(&before.old) {
        assert!(
            old.spec.iter().zip(&was.spec).all(|(now, was)| now <= was),
            "an old revision grew, seed {seed}"
        );
    }
    let changed = after
        .old
        .iter()
        .zip(&before.old)
        .filter(|(now, was)| now.spec != was.spec);
    assert!(
        changed.count() <= 1,
        "several old revisions changed, seed {seed}"
    );
    keeps_order(&rollout, step, seed);
    for (role, desired) in before.desired.iter().enumerate() {
        let floor = desired.saturating_sub(before.budgets[role].1);
        assert!(
            after.ready(role) >= floor.min(before.ready(role)),
            "seed {seed}: {before:?} {step:?}"
        );
    }
    if View::of(&rollout, step.active).allows_outage {
        return;
    }
    for (now, was) in after.has_orphans().into_iter().zip(before.has_orphans()) {
        assert!(
            !now || was,
            "a revision lost a role, seed {seed}: {before:?} {step:?}"
        );
    }
    keeps_available(before, &after, step, seed);
}

/// Asserts that no newer revision of the same readiness could have been drained instead.
fn keeps_order(rollout: &Rollout, step: &Step, seed: u64) {
    let Some(active) = step.active else {
        return;
    };
    let has = |index: usize, count: fn(&Groups) -> u64| {
        rollout.old[index]
            .iter()
            .any(|share| count(&share.groups) > 0)
    };
    let is_ready = has(active, |groups| groups.raw);
    for newer in (0..active).filter(|newer| has(*newer, |groups| groups.spec)) {
        if has(newer, |groups| groups.raw) == is_ready {
            let drained = drain::drained(&View::of(rollout, Some(newer)));
            let spec = rollout.old[newer].iter().map(|share| share.groups.spec);
            assert!(
                drained.into_iter().eq(spec),
                "wrong drain order, seed {seed}: {rollout:?} {step:?}"
            );
        }
    }
}

/// Asserts that, once new groups are ready, each role is at its floor or no worse off than before.
fn keeps_available(before: &World, after: &World, step: &Step, seed: u64) {
    let mut after = after.clone();
    after.settle();
    let usable = |world: &World| {
        let rows = View::of(&world.rollout(), step.active).rows;
        let usable = rows.iter().map(|row| row.active_usable + row.replacement());
        usable.collect::<Vec<_>>()
    };
    let floors = View::of(&before.rollout(), step.active).rows;
    for ((was, is), row) in usable(before).iter().zip(usable(&after)).zip(floors) {
        assert!(
            is >= row.floor.min(*was),
            "too few serving groups, seed {seed}: {before:?} {step:?}"
        );
    }
}

/// Runs the rollout and counts its steps. Returns `None` if it stalls or exceeds the limit.
fn finish(world: &mut World, most: u64, seed: u64) -> Option<u64> {
    for steps in 0..=most {
        world.drop_drained();
        match decide(&world.rollout()) {
            Decision::Complete => return Some(steps),
            Decision::Step(step) => {
                judge(world, &step, seed);
                world.apply(&step);
                world.settle();
            }
            Decision::Settling | Decision::Blocked => return None,
        }
    }
    None
}

fn bound(world: &World) -> u64 {
    let old = world.old.iter().flat_map(|old| &old.initial).sum::<u64>();
    old + world.desired.iter().sum::<u64>() + 10
}

#[test]
fn every_rollout_completes_in_bounded_steps() {
    for (seed, mut dice) in seeds() {
        let mut world = World::random(&mut dice);
        let start = world.clone();
        let steps = finish(&mut world, bound(&start), seed);
        assert!(steps.is_some(), "seed {seed}: {start:?} stops at {world:?}");
        assert!(world.old.iter().all(Revision::is_drained), "seed {seed}");
        let has_all = |(spec, desired): (&u64, &u64)| spec >= desired;
        assert!(
            world.target.spec.iter().zip(&world.desired).all(has_all),
            "seed {seed}"
        );
    }
}

/// The lowest groups of old revisions are broken, so that a drain takes the others first.
#[test]
fn rollouts_complete_despite_broken_old_groups() {
    for (seed, mut dice) in seeds() {
        let mut world = World::random(&mut dice);
        let broken: Vec<Vec<u64>> = world
            .old
            .iter()
            .map(|old| old.spec.iter().map(|spec| dice.up_to(*spec)).collect())
            .collect();
        let start = world.clone();
        let mut patience = 3 * bound(&start);
        loop {
            for (old, broken) in world.old.iter_mut().zip(&broken) {
                let groups = old.ready.iter_mut().zip(&old.spec).zip(broken);
                for ((ready, spec), broken) in groups {
                    *ready = spec.saturating_sub(*broken);
                }
            }
            match decide(&world.rollout()) {
                Decision::Complete => break,
                Decision::Step(step) => {
                    assert_eq!(
                        check(&world.rollout(), &step),
                        Ok(()),
                        "seed {seed}: {world:?}"
                    );
                    world.apply(&step);
                    world.target.ready.clone_from(&world.target.spec);
                }
                Decision::Settling | Decision::Blocked => {
                    panic!("seed {seed}: {start:?} broken {broken:?} stops at {world:?}")
                }
            }
            patience -= 1;
            assert!(
                patience > 0,
                "seed {seed}: {start:?} does not complete at {world:?}"
            );
        }
    }
}

#[test]
fn limits_hold_while_groups_start_slowly() {
    for (seed, mut dice) in seeds() {
        let mut world = World::random(&mut dice);
        let start = world.clone();
        let mut patience = 60 * bound(&start);
        loop {
            world.drop_drained();
            match decide(&world.rollout()) {
                Decision::Complete => break,
                Decision::Step(step) => {
                    judge(&world, &step, seed);
                    world.apply(&step);
                }
                Decision::Settling | Decision::Blocked => {
                    assert!(
                        !world.is_ready(),
                        "seed {seed}: {start:?} stops at {world:?}"
                    );
                }
            }
            world.warm_up(&mut dice);
            patience -= 1;
            assert!(
                patience > 0,
                "seed {seed}: {start:?} does not complete at {world:?}"
            );
        }
    }
}

#[test]
fn broken_target_preserves_availability_and_can_be_replaced() {
    for (seed, mut dice) in seeds() {
        let mut world = World::random(&mut dice);
        world.old.truncate(1);
        let usable = |world: &World| {
            let rows = View::of(&world.rollout(), None).rows;
            rows.iter().map(|row| row.parked_usable).collect::<Vec<_>>()
        };
        let before = usable(&world);
        let view = View::of(&world.rollout(), Some(0));
        let mut patience = bound(&world);
        while let Decision::Step(step) = decide(&world.rollout()) {
            judge(&world, &step, seed);
            world.apply(&step);
            patience -= 1;
            assert!(patience > 0, "seed {seed}: {world:?}");
        }
        for ((was, is), row) in before.iter().zip(usable(&world)).zip(view.rows) {
            assert!(
                view.allows_outage || is >= row.floor.min(*was),
                "seed {seed}: {world:?}"
            );
        }
        world.change_template();
        world.drop_drained();
        let start = world.clone();
        let steps = finish(&mut world, bound(&start), seed);
        assert!(steps.is_some(), "seed {seed}: {start:?} stops at {world:?}");
    }
}

#[test]
fn rollouts_complete_after_interruptions() {
    for (seed, mut dice) in seeds() {
        let mut world = World::random(&mut dice);
        for _ in 0..=dice.up_to(4) {
            for _ in 0..=dice.up_to(6) {
                if let Decision::Step(step) = decide(&world.rollout()) {
                    judge(&world, &step, seed);
                    world.apply(&step);
                }
                world.warm_up(&mut dice);
                world.drop_drained();
            }
            match dice.up_to(3) {
                0 => world.change_template(),
                1 if !world.old.is_empty() => world.roll_back(),
                _ => world.change_sizes(&mut dice),
            }
        }
        world.settle();
        let start = world.clone();
        let steps = finish(&mut world, bound(&start), seed);
        assert!(steps.is_some(), "seed {seed}: {start:?} stops at {world:?}");
    }
}

impl World {
    fn from_rest(before: &[u64], desired: &[u64], budgets: &[(u64, u64)]) -> Self {
        Self {
            policy: ScaleDownPolicy::Deferred,
            desired: desired.to_vec(),
            budgets: budgets.to_vec(),
            target: Revision::empty(desired.len()),
            old: vec![Revision {
                initial: before.to_vec(),
                spec: before.to_vec(),
                ready: before.to_vec(),
            }],
        }
    }

    /// Runs the rollout with slow pods, and asserts that it never needs more than `capacity`.
    fn finish_within(mut self, capacity: u64, dice: &mut Dice, holds: impl Fn(&Self) -> bool) {
        loop {
            match decide(&self.rollout()) {
                Decision::Complete => break,
                Decision::Step(step) => {
                    assert_eq!(check(&self.rollout(), &step), Ok(()), "{self:?}");
                    assert_ne!(step.kind, Kind::Bootstrap, "{self:?}");
                    self.apply(&step);
                }
                Decision::Settling | Decision::Blocked => assert!(!self.is_ready(), "{self:?}"),
            }
            let groups: u64 = self.old[0].spec.iter().chain(&self.target.spec).sum();
            assert!(groups <= capacity && holds(&self), "{self:?}");
            self.warm_up(dice);
        }
    }
}

fn budget(dice: &mut Dice) -> (u64, u64) {
    let surge = dice.up_to(2);
    (surge, dice.up_to(2).max((surge == 0).into()))
}

#[test]
fn template_change_and_scale_up_fit_into_replicas_plus_surge() {
    for (_, mut dice) in seeds() {
        let before = [(); 3].map(|()| 1 + dice.up_to(7));
        let desired = before.map(|size| size + dice.up_to(8).saturating_sub(4));
        let budgets = [(); 3].map(|()| budget(&mut dice));
        let capacity = desired
            .iter()
            .zip(budgets)
            .map(|(size, (surge, _))| size + surge)
            .sum();
        World::from_rest(&before, &desired, &budgets).finish_within(capacity, &mut dice, |_| true);
    }
}

#[test]
fn any_resize_with_default_budgets_needs_no_spare_capacity() {
    for (_, mut dice) in seeds() {
        let [before, desired] = [(); 2].map(|()| [(); 3].map(|()| 1 + dice.up_to(7)));
        let capacity = u64::max(before.iter().sum(), desired.iter().sum());
        World::from_rest(&before, &desired, &[(0, 1); 3]).finish_within(
            capacity,
            &mut dice,
            |_| true,
        );
    }
}

#[test]
fn renamed_role_stays_within_both_budgets() {
    for (_, mut dice) in seeds() {
        let (kept, renamed) = (1 + dice.up_to(7), 2 + dice.up_to(6));
        let (other, (surge, unavailable)) = (budget(&mut dice), budget(&mut dice));
        let budgets = [other, (surge, unavailable), (0, unavailable)];
        let capacity = kept + other.0 + renamed + surge;
        World::from_rest(&[kept, 0, renamed], &[kept, renamed, 0], &budgets).finish_within(
            capacity,
            &mut dice,
            |world| world.ready(1) + world.ready(2) + unavailable >= renamed,
        );
    }
}
