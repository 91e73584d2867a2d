//! Safety and termination of rollouts with random sizes, limits and interruptions.
//!
//! See `docs/design/disaggregatedset.md#terms` for *target*, *drain* and related terms.

use std::iter::zip;

use fastrand::Rng;

use super::super::bounds::Bounds;
use super::super::*;

fn one_in(count: u64, rng: &mut Rng) -> bool {
    rng.u64(..count) == 0
}

/// A revision and how many of its groups are Ready.
#[derive(Clone, Debug)]
struct Revision {
    initial: Vec<u64>,
    replicas: Vec<u64>,
    ready: Vec<u64>,
}

impl Revision {
    fn all_ready(initial: &[u64], replicas: &[u64]) -> Self {
        Self {
            initial: initial.to_vec(),
            replicas: replicas.to_vec(),
            ready: replicas.to_vec(),
        }
    }

    fn empty(roles: usize) -> Self {
        Self::all_ready(&vec![0; roles], &vec![0; roles])
    }

    fn groups(&self, role: usize) -> Groups {
        Groups {
            replicas: self.replicas[role],
            ready: self.ready[role],
            committed: self.ready[role],
            unready: self.replicas[role] - self.ready[role],
            unready_tail: 0,
        }
    }

    fn set(&mut self, replicas: &[u64]) {
        self.replicas = replicas.to_vec();
        for (ready, replicas) in self.ready.iter_mut().zip(replicas) {
            *ready = (*ready).min(*replicas);
        }
    }

    fn is_ready(&self) -> bool {
        self.ready == self.replicas
    }

    fn is_drained(&self) -> bool {
        self.replicas.iter().all(|replicas| *replicas == 0)
    }

    /// Checks whether some, but not all, required roles have replicas.
    fn is_incomplete(&self) -> bool {
        let required = || (0..self.replicas.len()).filter(|role| self.initial[*role] > 0);
        required().any(|role| self.replicas[role] == 0)
            && required().any(|role| self.replicas[role] > 0)
    }
}

#[derive(Clone, Debug)]
struct Model {
    policy: ScaleDownPolicy,
    desired: Vec<u64>,
    /// The `(maxSurge, maxUnavailable)` of each role.
    limits: Vec<(u64, u64)>,
    target: Revision,
    /// Newest first.
    old: Vec<Revision>,
}

impl Model {
    /// Generates a template change, possibly after interrupted rollouts.
    fn random(rng: &mut Rng) -> Self {
        let roles = rng.usize(1..=4);
        let is_scaled_to_zero = one_in(20, rng);
        let size = |rng: &mut Rng| {
            if is_scaled_to_zero || one_in(6, rng) {
                0
            } else {
                rng.u64(1..=12)
            }
        };
        let desired: Vec<u64> = (0..roles).map(|_| size(rng)).collect();
        let role_limits = (0..roles).map(|_| match (rng.u64(..=3), rng.u64(..=3)) {
            (0, 0) => (1, 0),
            limits => limits,
        });
        let role_limits = role_limits.collect();
        let mut old = Vec::new();
        for _ in 0..=rng.u64(..=2) {
            let initial: Vec<u64> = if one_in(2, rng) {
                desired.clone()
            } else {
                (0..roles)
                    .map(|_| rng.u64(..=12).saturating_sub(2))
                    .collect()
            };
            let part = |size: &u64| rng.u64(u64::from(*size > 0)..=*size);
            let replicas: Vec<u64> = initial.iter().map(part).collect();
            old.push(Revision::all_ready(&initial, &replicas));
        }
        Self {
            policy: if one_in(3, rng) {
                ScaleDownPolicy::Immediate
            } else {
                ScaleDownPolicy::Deferred
            },
            limits: role_limits,
            target: Revision::empty(roles),
            old,
            desired,
        }
    }

    fn rollout(&self) -> Rollout {
        let roles = 0..self.desired.len();
        let role = |role: usize| Role {
            desired: self.desired[role],
            max_surge: self.limits[role].0,
            max_unavailable: self.limits[role].1,
            is_unschedulable: false,
            is_unscheduled: false,
            target: self.target.groups(role),
        };
        let old_roles = |old: &Revision| {
            let old_role = |role| OldRole {
                initial: old.initial[role],
                groups: old.groups(role),
            };
            roles.clone().map(old_role).collect()
        };
        Rollout {
            policy: self.policy,
            old: self.old.iter().map(old_roles).collect(),
            roles: roles.clone().map(role).collect(),
            is_rollback: false,
        }
    }

    fn apply(&mut self, step: &Step) {
        if let Some(active) = step.active {
            self.old[active].set(&step.old);
        }
        self.target.set(&step.target);
    }

    /// Returns the planner's decision. If that is a step, checks its invariants and applies it.
    fn advance(&mut self, seed: u64) -> Decision {
        let decision = decide(&self.rollout());
        if let Decision::Step(step) = &decision {
            assert_invariants(self, step, seed);
            self.apply(step);
        }
        decision
    }

    /// Marks all groups ready.
    fn mark_all_ready(&mut self) {
        for revision in self.old.iter_mut().chain([&mut self.target]) {
            revision.ready.clone_from(&revision.replicas);
        }
    }

    /// Marks a random number of groups ready.
    fn mark_some_ready(&mut self, rng: &mut Rng) {
        for revision in self.old.iter_mut().chain([&mut self.target]) {
            for (ready, replicas) in revision.ready.iter_mut().zip(&revision.replicas) {
                *ready += rng.u64(..=*replicas - *ready);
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

    fn change_sizes(&mut self, rng: &mut Rng) {
        for desired in &mut self.desired {
            *desired = rng.u64(..=12);
        }
    }
}

/// Yields the seeds, more of them with `LWS_TEST_LEVEL=full`.
fn seeds() -> impl Iterator<Item = (u64, Rng)> {
    let is_full = std::env::var("LWS_TEST_LEVEL").is_ok_and(|level| level == "full");
    let count = if is_full { 6_000 } else { 400 };
    (1..=count).map(|seed| (seed, Rng::with_seed(seed)))
}

/// Asserts the invariants of one step.
fn assert_invariants(before: &Model, step: &Step, seed: u64) {
    let rollout = before.rollout();
    assert_eq!(check(&rollout, step), Ok(()), "seed {seed}: {before:?}");
    let mut after = before.clone();
    after.apply(step);
    if before.policy == ScaleDownPolicy::Deferred {
        let is_rename = Bounds::new(&rollout, None).rename.is_some();
        for (role, count) in step.target.iter().enumerate() {
            let is_trimmed = is_rename && *count >= before.desired[role];
            let is_kept = *count >= before.target.replicas[role];
            assert!(is_kept || is_trimmed, "target shrinks, seed {seed}");
        }
    }
    let mut changed = 0;
    for (now, was) in zip(&after.old, &before.old) {
        let grew = zip(&now.replicas, &was.replicas).any(|(now, was)| now > was);
        assert!(!grew, "an old revision grew, seed {seed}");
        changed += u32::from(now.replicas != was.replicas);
    }
    assert!(changed <= 1, "several old revisions changed, seed {seed}");
    assert_drain_order(&rollout, step, seed);
    for (role, desired) in before.desired.iter().enumerate() {
        let floor = desired.saturating_sub(before.limits[role].1);
        assert!(
            after.ready(role) >= floor.min(before.ready(role)),
            "seed {seed}: {before:?} {step:?}"
        );
    }
    if Bounds::new(&rollout, step.active).allows_outage {
        return;
    }
    for (now, was) in zip(&after.old, &before.old) {
        assert!(
            !now.is_incomplete() || was.is_incomplete(),
            "only some roles of a revision reached 0, seed {seed}: {before:?} {step:?}"
        );
    }
    assert_available(before, &after, step, seed);
}

/// Asserts that no newer revision could have been drained instead. Revisions with ready groups are
/// compared only with each other, and so are those without.
fn assert_drain_order(rollout: &Rollout, step: &Step, seed: u64) {
    let Some(active) = step.active else {
        return;
    };
    let has = |index: usize, count: fn(&Groups) -> u64| {
        rollout.old[index]
            .iter()
            .any(|old_role| count(&old_role.groups) > 0)
    };
    let is_ready = has(active, |groups| groups.ready);
    for newer in (0..active).filter(|newer| has(*newer, |groups| groups.replicas)) {
        if has(newer, |groups| groups.ready) == is_ready {
            let drained = drain::next_replicas(&Bounds::new(rollout, Some(newer)));
            let replicas = rollout.old[newer]
                .iter()
                .map(|old_role| old_role.groups.replicas);
            assert!(
                drained.into_iter().eq(replicas),
                "wrong drain order, seed {seed}: {rollout:?} {step:?}"
            );
        }
    }
}

/// Asserts that, once new groups are ready, each role is at its floor or no worse off than before.
fn assert_available(before: &Model, after: &Model, step: &Step, seed: u64) {
    let mut after = after.clone();
    after.mark_all_ready();
    let serving = |model: &Model| {
        let rows = Bounds::new(&model.rollout(), step.active).rows;
        let serving = rows
            .iter()
            .map(|row| row.active_serving + row.serving_elsewhere());
        serving.collect::<Vec<_>>()
    };
    let floors = Bounds::new(&before.rollout(), step.active).rows;
    for ((was, now), row) in serving(before).iter().zip(serving(&after)).zip(floors) {
        assert!(
            now >= row.floor.min(*was),
            "too few serving groups, seed {seed}: {before:?} {step:?}"
        );
    }
}

/// Runs the rollout, and asserts that it completes within [`max_steps`].
fn finish(model: &mut Model, seed: u64) {
    let start = model.clone();
    for _ in 0..=max_steps(&start) {
        model.drop_drained();
        match model.advance(seed) {
            Decision::Complete => return,
            Decision::Step(_) => model.mark_all_ready(),
            Decision::AwaitingReadiness | Decision::Blocked => break,
        }
    }
    panic!("seed {seed}: {start:?} stops at {model:?}");
}

fn max_steps(model: &Model) -> u64 {
    let old = model.old.iter().flat_map(|old| &old.initial).sum::<u64>();
    old + model.desired.iter().sum::<u64>() + 10
}

#[test]
fn every_rollout_completes_in_bounded_steps() {
    for (seed, mut rng) in seeds() {
        let mut model = Model::random(&mut rng);
        finish(&mut model, seed);
        assert!(model.old.iter().all(Revision::is_drained), "seed {seed}");
        let mut sizes = zip(&model.target.replicas, &model.desired);
        assert!(sizes.all(|(size, desired)| size >= desired), "seed {seed}");
    }
}

/// The broken old groups have the lowest indexes, so a scale-down removes the ready groups first.
#[test]
fn rollouts_complete_despite_broken_old_groups() {
    for (seed, mut rng) in seeds() {
        let mut model = Model::random(&mut rng);
        let pick = |old: &Revision| old.replicas.iter().map(|max| rng.u64(..=*max)).collect();
        let broken: Vec<Vec<u64>> = model.old.iter().map(pick).collect();
        let start = model.clone();
        let mut steps_left = 3 * max_steps(&start);
        loop {
            for (old, broken) in model.old.iter_mut().zip(&broken) {
                let groups = old.ready.iter_mut().zip(&old.replicas).zip(broken);
                for ((ready, replicas), broken) in groups {
                    *ready = replicas.saturating_sub(*broken);
                }
            }
            match decide(&model.rollout()) {
                Decision::Complete => break,
                Decision::Step(step) => {
                    assert_eq!(
                        check(&model.rollout(), &step),
                        Ok(()),
                        "seed {seed}: {model:?}"
                    );
                    model.apply(&step);
                    model.target.ready.clone_from(&model.target.replicas);
                }
                Decision::AwaitingReadiness | Decision::Blocked => {
                    panic!("seed {seed}: {start:?} broken {broken:?} stops at {model:?}")
                }
            }
            steps_left -= 1;
            assert!(
                steps_left > 0,
                "seed {seed}: {start:?} does not complete at {model:?}"
            );
        }
    }
}

#[test]
fn limits_hold_while_groups_start_slowly() {
    for (seed, mut rng) in seeds() {
        let mut model = Model::random(&mut rng);
        let start = model.clone();
        let mut steps_left = 60 * max_steps(&start);
        loop {
            model.drop_drained();
            match model.advance(seed) {
                Decision::Complete => break,
                Decision::Step(_) => {}
                Decision::AwaitingReadiness | Decision::Blocked => {
                    assert!(
                        !model.is_ready(),
                        "seed {seed}: {start:?} stops at {model:?}"
                    );
                }
            }
            model.mark_some_ready(&mut rng);
            steps_left -= 1;
            assert!(
                steps_left > 0,
                "seed {seed}: {start:?} does not complete at {model:?}"
            );
        }
    }
}

#[test]
fn broken_target_preserves_availability_and_can_be_replaced() {
    for (seed, mut rng) in seeds() {
        let mut model = Model::random(&mut rng);
        model.old.truncate(1);
        let serving = |model: &Model| {
            let rows = Bounds::new(&model.rollout(), None).rows;
            rows.iter()
                .map(|row| row.parked_serving)
                .collect::<Vec<_>>()
        };
        let before = serving(&model);
        let bounds = Bounds::new(&model.rollout(), Some(0));
        let mut steps_left = max_steps(&model);
        while let Decision::Step(_) = model.advance(seed) {
            steps_left -= 1;
            assert!(steps_left > 0, "seed {seed}: {model:?}");
        }
        for ((was, now), row) in before.iter().zip(serving(&model)).zip(bounds.rows) {
            assert!(
                bounds.allows_outage || now >= row.floor.min(*was),
                "seed {seed}: {model:?}"
            );
        }
        model.change_template();
        model.drop_drained();
        finish(&mut model, seed);
    }
}

/// Several revisions in a row each have a role that never becomes ready.
#[test]
fn stalled_rollouts_keep_their_floors_while_original_groups_fail_and_recover() {
    for (seed, mut rng) in seeds() {
        let sizes = [(); 3].map(|()| rng.u64(1..=8));
        let limits = [(); 3].map(|()| random_limits(&mut rng));
        let mut model = Model::from_steady_state(&sizes, &sizes, &limits);
        // If maxUnavailable allows an outage, the working roles of a broken revision replace
        // original groups. That revision then stays, and its unready groups count toward the floors.
        let allows_outage = Bounds::new(&model.rollout(), Some(0)).allows_outage;
        let revisions = if allows_outage { 1 } else { 3 };
        for _ in 0..revisions {
            let mut works = [(); 3].map(|()| rng.bool());
            works[rng.usize(..3)] = false;
            while let Decision::Step(step) = decide(&model.rollout()) {
                model.apply(&step);
                for role in (0..3).filter(|role| works[*role]) {
                    model.target.ready[role] = model.target.replicas[role];
                }
            }
            for _ in 0..20 {
                let mut rollout = model.rollout();
                for OldRole { groups, .. } in rollout.old.last_mut().unwrap() {
                    let failed = rng.u64(..=groups.replicas);
                    (groups.unready, groups.unready_tail) = (failed, failed);
                    groups.ready -= failed;
                    groups.committed -= failed;
                }
                if let Decision::Step(step) = decide(&rollout) {
                    model.apply(&step);
                }
            }
            for (role, (size, (_, unavailable))) in zip(sizes, limits).enumerate() {
                assert!(
                    model.ready(role) + unavailable >= size,
                    "seed {seed}: {model:?}"
                );
            }
            model.change_template();
        }
    }
}

#[test]
fn rollouts_complete_after_interruptions() {
    for (seed, mut rng) in seeds() {
        let mut model = Model::random(&mut rng);
        for _ in 0..=rng.u64(..=4) {
            for _ in 0..=rng.u64(..=6) {
                model.advance(seed);
                model.mark_some_ready(&mut rng);
                model.drop_drained();
            }
            match rng.u64(..=3) {
                0 => model.change_template(),
                1 if !model.old.is_empty() => model.roll_back(),
                _ => model.change_sizes(&mut rng),
            }
        }
        model.mark_all_ready();
        finish(&mut model, seed);
    }
}

impl Model {
    fn from_steady_state(before: &[u64], desired: &[u64], limits: &[(u64, u64)]) -> Self {
        Self {
            policy: ScaleDownPolicy::Deferred,
            desired: desired.to_vec(),
            limits: limits.to_vec(),
            target: Revision::empty(desired.len()),
            old: vec![Revision::all_ready(before, before)],
        }
    }

    /// Runs the rollout while groups become ready at random. Asserts that it never has more than
    /// `capacity` groups, and that `holds` is true after every decision.
    fn finish_within(mut self, capacity: u64, rng: &mut Rng, holds: impl Fn(&Self) -> bool) {
        loop {
            match decide(&self.rollout()) {
                Decision::Complete => break,
                Decision::Step(step) => {
                    assert_eq!(check(&self.rollout(), &step), Ok(()), "{self:?}");
                    assert_ne!(step.kind, StepKind::Bootstrap, "{self:?}");
                    self.apply(&step);
                }
                Decision::AwaitingReadiness | Decision::Blocked => {
                    assert!(!self.is_ready(), "{self:?}")
                }
            }
            let groups: u64 = self.old[0]
                .replicas
                .iter()
                .chain(&self.target.replicas)
                .sum();
            assert!(groups <= capacity && holds(&self), "{self:?}");
            self.mark_some_ready(rng);
        }
    }
}

fn random_limits(rng: &mut Rng) -> (u64, u64) {
    let surge = rng.u64(..=2);
    (surge, rng.u64(..=2).max((surge == 0).into()))
}

#[test]
fn template_change_and_scale_up_fit_into_replicas_plus_surge() {
    for (_, mut rng) in seeds() {
        let before = [(); 3].map(|()| rng.u64(1..=8));
        let desired = before.map(|size| size + rng.u64(..=8).saturating_sub(4));
        let limits = [(); 3].map(|()| random_limits(&mut rng));
        let capacity = desired
            .iter()
            .zip(limits)
            .map(|(size, (surge, _))| size + surge)
            .sum();
        let model = Model::from_steady_state(&before, &desired, &limits);
        model.finish_within(capacity, &mut rng, |_| true);
    }
}

#[test]
fn any_resize_with_default_limits_needs_no_spare_capacity() {
    for (_, mut rng) in seeds() {
        let [before, desired] = [(); 2].map(|()| [(); 3].map(|()| rng.u64(1..=8)));
        let capacity = u64::max(before.iter().sum(), desired.iter().sum());
        let model = Model::from_steady_state(&before, &desired, &[(0, 1); 3]);
        model.finish_within(capacity, &mut rng, |_| true);
    }
}

#[test]
fn renamed_role_stays_within_max_surge_and_max_unavailable() {
    for (_, mut rng) in seeds() {
        let (kept, renamed) = (rng.u64(1..=8), rng.u64(2..=8));
        let (other, (surge, unavailable)) = (random_limits(&mut rng), random_limits(&mut rng));
        let limits = [other, (surge, unavailable), (0, unavailable)];
        let capacity = kept + other.0 + renamed + surge;
        let model = Model::from_steady_state(&[kept, 0, renamed], &[kept, renamed, 0], &limits);
        model.finish_within(capacity, &mut rng, |model| {
            model.ready(1) + model.ready(2) + unavailable >= renamed
        });
    }
}
