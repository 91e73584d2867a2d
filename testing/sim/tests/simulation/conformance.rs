//! Checks that conformance traces are independent of timing and detect API server bugs.
//!
//! A [`Trace`] is a generated sequence of API operations that runs on simulated and real clusters.

use lws_sim::conformance::{ApiServerBug, Simulated, Trace, differences};

/// Number of traces that are compared with a real cluster in CI.
const CI_TRACES: u64 = 50;

/// Returns the first difference between two clusters that execute the same trace.
fn difference(trace: &Trace, mut clusters: [Simulated; 2]) -> Option<String> {
    trace
        .operations
        .iter()
        .enumerate()
        .find_map(|(number, operation)| {
            let [first, second] = clusters.each_mut().map(|cluster| {
                let response = cluster.execute(operation);
                (response, cluster.converge())
            });
            let lines = match (&first.1, &second.1) {
                (Ok(one), Ok(other)) => differences(one, other).join("\n"),
                (Err(error), _) | (_, Err(error)) => error.clone(),
            };
            let is_same = first.0 == second.0 && lines.is_empty();
            let location = format!("trace {}, {number}. {operation:?}", trace.seed);
            (!is_same).then(|| format!("{location}: {} and {}\n{lines}", first.0, second.0))
        })
}

fn cluster(seed: u64, trace: &Trace) -> Simulated {
    Simulated::new(seed, "ns", trace.needs_manager)
}

#[test]
fn traces_are_independent_of_interleaving() {
    for trace in lws_sim::level::seeds(0, 120, 120).map(Trace::generate) {
        let clusters = [1, 2].map(|seed| cluster(seed, &trace));
        let found = difference(&trace, clusters);
        assert!(found.is_none(), "{}", found.unwrap_or_default());
    }
}

#[test]
fn traces_detect_every_api_server_bug() {
    for bug in ApiServerBug::ALL {
        let found = (0..CI_TRACES).map(Trace::generate).find_map(|trace| {
            difference(
                &trace,
                [cluster(1, &trace), cluster(1, &trace).with_bug(bug)],
            )
        });
        println!("{bug:?}: {}", found.as_deref().unwrap_or("not noticed"));
        assert!(found.is_some(), "{bug:?}");
    }
}
