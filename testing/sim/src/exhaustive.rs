//! Bounded exhaustive search over interleavings, optionally with a manager crash at any point.
//!
//! A sample of the states at the depth limit is also run to convergence.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use crate::actors::user::UserAction;
use crate::fingerprint::Fingerprint;
use crate::invariants::Violation;
use crate::random::Rng;
use crate::world::{Setup, World};

/// One in this many states at the depth limit is run to convergence.
const SAMPLE_INTERVAL: u64 = 128;

/// The limits of a search.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of steps on a path.
    pub depth: u8,
    /// Maximum number of manager crashes on a path.
    pub crashes: u8,
}

/// Statistics of a search.
#[derive(Clone, Copy, Debug, Default)]
pub struct SearchStats {
    /// Distinct states that were expanded.
    pub states: u64,
    /// Transitions taken.
    pub steps: u64,
    /// States at the depth limit.
    pub leaves: u64,
    /// Elapsed time.
    pub time: Duration,
}

/// A sequence of steps that violates an invariant.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The invariant that fails at the end of `path`, and why.
    pub violation: Violation,
    /// The steps that lead to it.
    pub path: Vec<String>,
}

struct Search {
    limits: Limits,
    /// The greatest remaining depth with which each state was visited.
    visited: Mutex<HashMap<u64, u8>>,
    steps: AtomicU64,
    leaves: AtomicU64,
    counterexample: OnceLock<Counterexample>,
}

/// Runs `setup` to convergence, then explores every interleaving that follows `user_actions`.
///
/// # Errors
/// The first counterexample found.
pub fn explore(
    setup: &Setup,
    user_actions: &[UserAction],
    limits: Limits,
) -> Result<SearchStats, Box<Counterexample>> {
    let started = Instant::now();
    let without_path = |violation| {
        Box::new(Counterexample {
            violation,
            path: Vec::new(),
        })
    };
    let mut start = World::new(setup.clone());
    start.run().map_err(without_path)?;
    start.explore_with(user_actions);
    let search = Search {
        limits,
        visited: Mutex::new(HashMap::new()),
        steps: AtomicU64::new(0),
        leaves: AtomicU64::new(0),
        counterexample: OnceLock::new(),
    };
    search.run(&start);
    if let Some(counterexample) = search.counterexample.into_inner() {
        return Err(Box::new(counterexample));
    }
    Ok(SearchStats {
        states: search.visited.into_inner().unwrap().len() as u64,
        steps: search.steps.into_inner(),
        leaves: search.leaves.into_inner(),
        time: started.elapsed(),
    })
}

impl Search {
    /// Expands the first levels breadth-first and distributes the subtrees over all cores.
    fn run(&self, start: &World) {
        let mut roots = vec![(start.clone(), self.limits.crashes, Vec::new())];
        let mut depth_left = self.limits.depth;
        while roots.len() < 64 && depth_left > 0 && !roots.is_empty() {
            depth_left -= 1;
            let next = roots
                .iter()
                .flat_map(|(world, crashes, path)| self.next_states(world, *crashes, path))
                .filter(|(world, crashes, _)| self.is_new(world, *crashes, depth_left))
                .collect();
            roots = next;
        }
        let next = AtomicUsize::new(0);
        let worker = || {
            while let Some((world, crashes, path)) = roots.get(next.fetch_add(1, Ordering::Relaxed))
            {
                self.visit(world, *crashes, depth_left, path);
            }
        };
        thread::scope(|scope| {
            for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
                scope.spawn(worker);
            }
        });
    }

    fn visit(&self, world: &World, crashes: u8, depth_left: u8, path: &[String]) {
        if depth_left == 0 {
            return self.visit_leaf(world, path);
        }
        for (next, crashes, path) in self.next_states(world, crashes, path) {
            if self.counterexample.get().is_some() {
                return;
            }
            // Most states are at the depth limit, where deduplicating them would save no work.
            if depth_left == 1 || self.is_new(&next, crashes, depth_left - 1) {
                self.visit(&next, crashes, depth_left - 1, &path);
            }
        }
    }

    /// Returns the next states of a state, each with its remaining crashes and its path.
    fn next_states(
        &self,
        world: &World,
        crashes: u8,
        path: &[String],
    ) -> Vec<(World, u8, Vec<String>)> {
        let extended_path = |step: String| path.iter().cloned().chain([step]).collect::<Vec<_>>();
        let mut next_states = Vec::new();
        let mut world = world.clone();
        for index in 0..world.choices() {
            let mut next = world.clone();
            let (step, result) = next.choose(index);
            self.steps.fetch_add(1, Ordering::Relaxed);
            match result {
                Ok(()) => next_states.push((next, crashes, extended_path(step))),
                Err(violation) => self.record(violation, extended_path(step)),
            }
        }
        if crashes > 0 && world.active_manager().is_some() {
            let mut next = world.clone();
            next.crash_active_manager();
            next_states.push((next, crashes - 1, extended_path("crash".to_owned())));
        }
        next_states
    }

    fn is_new(&self, world: &World, crashes: u8, depth_left: u8) -> bool {
        let mut hasher = Fingerprint::default();
        hasher.hash(&crashes);
        world.fingerprint(&mut hasher);
        let mut visited = self.visited.lock().unwrap();
        let hash = hasher.finish();
        let is_new = visited.get(&hash).is_none_or(|before| *before < depth_left);
        if is_new {
            visited.insert(hash, depth_left);
        }
        is_new
    }

    /// Counts a state at the depth limit, and runs a sample of those to convergence.
    fn visit_leaf(&self, world: &World, path: &[String]) {
        let number = self.leaves.fetch_add(1, Ordering::Relaxed);
        if !number.is_multiple_of(SAMPLE_INTERVAL) {
            return;
        }
        let mut world = world.clone();
        world.resume_randomly(Rng::new(number));
        let result = world.run().and_then(|()| world.check_converged());
        if let Err(violation) = result {
            self.record(violation, path.to_vec());
        }
    }

    fn record(&self, violation: Violation, path: Vec<String>) {
        self.counterexample
            .get_or_init(|| Counterexample { violation, path });
    }
}
