//! Bounded exhaustive search over interleavings, optionally with a manager crash at any point.
//!
//! A sample of the states at the depth limit is also run to convergence.

use std::collections::HashMap;
use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::actors::user::UserAction;
use crate::fingerprint::Fingerprint;
use crate::invariants::Violation;
use crate::random::Rng;
use crate::world::{Setup, World};

/// One in this many states at the depth limit is run to convergence.
const SAMPLE: u64 = 128;

/// The limits of a search.
#[derive(Clone, Copy, Debug)]
pub struct Bound {
    /// Steps from the start.
    pub depth: u8,
    /// Maximum number of manager crashes on a path.
    pub crashes: u8,
}

/// Statistics of a search.
#[derive(Clone, Copy, Debug, Default)]
pub struct Explored {
    /// Distinct states that were expanded.
    pub states: u64,
    /// Transitions taken.
    pub steps: u64,
    /// States at the depth limit.
    pub leaves: u64,
    /// Elapsed time.
    pub time: Duration,
}

impl fmt::Display for Explored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            states,
            steps,
            leaves,
            time,
        } = self;
        write!(
            f,
            "{states} states, {steps} steps, {leaves} at the depth limit, {time:.1?}"
        )
    }
}

/// A counterexample.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The violation.
    pub violation: Violation,
    /// The steps that lead to it.
    pub path: Vec<String>,
}

struct Search {
    bound: Bound,
    /// The greatest remaining depth with which each state was visited.
    visited: Mutex<HashMap<u64, u8>>,
    steps: AtomicU64,
    leaves: AtomicU64,
    found: Mutex<Option<Counterexample>>,
}

/// Runs `setup` to convergence, then explores every interleaving that follows `user_actions`.
///
/// # Errors
/// The first counterexample found.
pub fn explore(
    setup: &Setup,
    user_actions: &[UserAction],
    bound: Bound,
) -> Result<Explored, Box<Counterexample>> {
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
        bound,
        visited: Mutex::new(HashMap::new()),
        steps: AtomicU64::new(0),
        leaves: AtomicU64::new(0),
        found: Mutex::new(None),
    };
    search.all(&start);
    if let Some(found) = search.found.into_inner().ok().flatten() {
        return Err(Box::new(found));
    }
    Ok(Explored {
        states: search
            .visited
            .into_inner()
            .map_or(0, |visited| visited.len() as u64),
        steps: search.steps.into_inner(),
        leaves: search.leaves.into_inner(),
        time: started.elapsed(),
    })
}

impl Search {
    /// Expands the first levels breadth-first and distributes the subtrees over all cores.
    fn all(&self, start: &World) {
        let mut roots = vec![(start.clone(), self.bound.crashes, Vec::new())];
        let mut depth_left = self.bound.depth;
        while roots.len() < 64 && depth_left > 0 && !roots.is_empty() {
            depth_left -= 1;
            let next = roots
                .iter()
                .flat_map(|(world, crashes, path)| self.next(world, *crashes, path))
                .filter(|(world, crashes, _)| self.is_new(world, *crashes, depth_left))
                .collect();
            roots = next;
        }
        let next = AtomicUsize::new(0);
        let work = || {
            while let Some((world, crashes, path)) = roots.get(next.fetch_add(1, Ordering::Relaxed))
            {
                self.visit(world, *crashes, depth_left, path);
            }
        };
        thread::scope(|scope| {
            for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
                scope.spawn(work);
            }
        });
    }

    fn visit(&self, world: &World, crashes: u8, depth_left: u8, path: &[String]) {
        if depth_left == 0 {
            return self.visit_leaf(world, path);
        }
        for (next, crashes, path) in self.next(world, crashes, path) {
            if self.found.lock().is_ok_and(|found| found.is_some()) {
                return;
            }
            // Most states are leaves, and hashing them would save no further exploration.
            if depth_left == 1 || self.is_new(&next, crashes, depth_left - 1) {
                self.visit(&next, crashes, depth_left - 1, &path);
            }
        }
    }

    /// Returns the successors of a state, each with its remaining crashes and its path.
    fn next(&self, world: &World, crashes: u8, path: &[String]) -> Vec<(World, u8, Vec<String>)> {
        let longer = |step: String| path.iter().cloned().chain([step]).collect::<Vec<_>>();
        let mut all = Vec::new();
        let mut world = world.clone();
        for number in 0..world.choices() {
            let mut next = world.clone();
            let (step, result) = next.choose(number);
            self.steps.fetch_add(1, Ordering::Relaxed);
            match result {
                Ok(()) => all.push((next, crashes, longer(step))),
                Err(violation) => self.record(violation, longer(step)),
            }
        }
        if crashes > 0 && world.active_manager().is_some() {
            let mut next = world.clone();
            next.crash_active_manager();
            all.push((next, crashes - 1, longer("crash".to_owned())));
        }
        all
    }

    fn is_new(&self, world: &World, crashes: u8, depth_left: u8) -> bool {
        let mut hasher = Fingerprint::default();
        hasher.hash(&crashes);
        world.fingerprint(&mut hasher);
        let Ok(mut visited) = self.visited.lock() else {
            return false;
        };
        let hash = hasher.finish();
        let is_new = visited.get(&hash).is_none_or(|before| *before < depth_left);
        if is_new {
            visited.insert(hash, depth_left);
        }
        is_new
    }

    /// Runs a sample of the leaves to convergence.
    fn visit_leaf(&self, world: &World, path: &[String]) {
        let number = self.leaves.fetch_add(1, Ordering::Relaxed);
        if !number.is_multiple_of(SAMPLE) {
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
        if let Ok(mut found) = self.found.lock() {
            found.get_or_insert(Counterexample { violation, path });
        }
    }
}
