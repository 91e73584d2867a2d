//! Runs the scenarios of a suite on all cores, and minimizes and reports failures.
//!
//! | Variable | Effect |
//! |---|---|
//! | `LWS_SIM_CASE` | runs only `suite/scenario` or `suite/scenario:seed` |
//! | `LWS_SIM_TRACE` | prints every step, and then every write with its reason |
//! | `LWS_SIM_FIRST`, `LWS_SIM_SEEDS` | set the first seed and the number of seeds |
//! | `LWS_SIM_MINUTES` | runs new seeds of each selected scenario for this long |

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, thread};

use crate::invariants::Invariant;
use crate::level;
use crate::scenarios::{self, Case, Scenario};
use crate::world::{Faults, Setup, World, simulate};

/// The number of failures after which a scenario's remaining seeds are skipped.
const MAX_FAILURES: usize = 2;

/// Runs the scenarios of a suite that the environment selects, by default all of them.
///
/// # Panics
/// If a run fails, or if `LWS_SIM_CASE` is invalid.
pub fn run_suite(suite: &str) {
    let selection = env::var("LWS_SIM_CASE").unwrap_or_default();
    let (path, seed) = match selection.split_once(':') {
        Some((path, seed)) => (path, Some(seed.parse::<u64>().expect("a numeric seed"))),
        None => (selection.as_str(), None),
    };
    let mut selected = match path {
        "" => scenarios::suite(suite),
        path => vec![scenarios::find(path)],
    };
    selected.retain(|scenario| scenario.name.split('/').next() == Some(suite));
    let timeout =
        level::env_number("LWS_SIM_MINUTES").map(|minutes| Duration::from_secs(60 * minutes));
    let first = level::env_number("LWS_SIM_FIRST").unwrap_or(0);
    let count = level::env_number("LWS_SIM_SEEDS");
    let mut failures = Vec::new();
    for (position, scenario) in selected.iter().enumerate() {
        let seeds: Box<dyn Iterator<Item = u64> + Send> = match (seed, timeout, count) {
            (Some(seed), _, _) => Box::new(seed..=seed),
            (None, Some(_), _) => Box::new(first..),
            (None, None, Some(count)) => Box::new(first..first + count),
            (None, None, None) => {
                let seeds = level::seeds(position, scenario.standard_seeds, scenario.full_seeds);
                Box::new(seeds.map(move |seed| first + seed))
            }
        };
        failures.extend(run_seeds(scenario, seeds, timeout));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[derive(Default)]
struct Summary {
    runs: u64,
    steps: u64,
    /// The fault coverage: each injected fault, with the reason of the request that it affected.
    faults: BTreeSet<(&'static str, &'static str)>,
    failures: Vec<String>,
}

/// Runs seeds in parallel, prints a summary and returns a report for each failure.
pub fn run_seeds(
    scenario: &Scenario,
    seeds: impl Iterator<Item = u64> + Send,
    timeout: Option<Duration>,
) -> Vec<String> {
    let (name, started) = (&scenario.name, Instant::now());
    let seeds = Mutex::new(seeds);
    let summary = Mutex::new(Summary::default());
    let next_seed = || {
        let is_done = timeout.is_some_and(|timeout| started.elapsed() >= timeout)
            || summary.lock().unwrap().failures.len() >= MAX_FAILURES;
        seeds.lock().unwrap().next().filter(|_| !is_done)
    };
    let worker = || {
        while let Some(seed) = next_seed() {
            let (world, result) = run_case(scenario.case(seed));
            let mut summary = summary.lock().unwrap();
            summary.runs += 1;
            summary.steps += world.steps;
            summary.faults.extend(&world.coverage);
            if let Err(report) = result {
                let replay = format!("replay: cargo xtask replay {name}:{seed}");
                summary.failures.push(format!("{report}\n{replay}"));
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(worker);
        }
    });
    let summary = summary.into_inner().unwrap();
    println!(
        "{name}: {} runs, {} steps, {} combinations of fault and request, {:.1?}",
        summary.runs,
        summary.steps,
        summary.faults.len(),
        started.elapsed()
    );
    summary.failures
}

/// Runs a case. After a violation, it returns the run of the minimized setup.
pub fn run_case(mut case: Case) -> (World, Result<(), String>) {
    case.setup.trace = env::var_os("LWS_SIM_TRACE").is_some();
    let (mut world, mut result) = simulate(&case.setup);
    if let Err(violation) = &result
        && !case.setup.trace
    {
        (world, result) = simulate(&shrink(case.setup.clone(), violation.invariant));
    }
    if case.setup.trace {
        print!("{}", world.last_commits(usize::MAX));
    }
    let result = result
        .map_err(|violation| format!("{:?}: {}", violation.invariant, violation.message))
        .and_then(|()| case.verify(&world))
        .map_err(|error| format!("{:?}\n{}{error}", world.setup(), world.last_commits(40)));
    (world, result)
}

/// Minimizes a failing setup: disables faults and shortens fault injection as long as the same
/// invariant fails.
fn shrink(mut setup: Setup, invariant: Invariant) -> Setup {
    if setup.fault_steps == 0 {
        return setup;
    }
    let disablers: [fn(&mut Faults); 20] = [
        |f| f.crash = 0.0,
        |f| f.lag = 0.0,
        |f| f.stale_lists = 0.0,
        |f| f.coalesce = 0.0,
        |f| f.disconnect = 0.0,
        |f| f.hang = 0.0,
        |f| f.conflict = 0.0,
        |f| f.error = 0.0,
        |f| f.lost_response = 0.0,
        |f| f.two_leaders = 0.0,
        |f| f.slow = false,
        |f| f.pod_failure = 0.0,
        |f| f.tampering = 0.0,
        |f| f.edit = 0.0,
        |f| f.server_restart = 0.0,
        |f| f.reject_pods = 0.0,
        |f| f.clock = 0.0,
        |f| f.pause = 0.0,
        |f| f.latency = 0.0,
        |f| f.node_outage = 0.0,
    ];
    let mut attempt = |simplify: &dyn Fn(&mut Setup)| {
        let mut smaller = setup.clone();
        simplify(&mut smaller);
        let still_fails = simulate(&smaller)
            .1
            .is_err_and(|found| found.invariant == invariant);
        if still_fails {
            setup = smaller;
        }
        still_fails
    };
    for disable in disablers {
        attempt(&|setup| disable(&mut setup.faults));
    }
    for _ in 0..8 {
        if !attempt(&|setup| setup.fault_steps = setup.fault_steps * 3 / 4) {
            break;
        }
    }
    setup
}
