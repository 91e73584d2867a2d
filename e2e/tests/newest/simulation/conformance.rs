//! Checks the simulator against a real cluster.
//!
//! A trace is a seeded sequence of random requests that is sent to both. After each request, the
//! responses and the resulting objects must match. To run a single trace:
//!
//! ```sh
//! LWS_TRACE=<seed> LWS_KUBERNETES=1.38 \
//!     cargo test --features lws-e2e/e2e --test newest conformance::
//! ```

mod real;

use std::fmt::Write;

use anyhow::{Result, bail};
use futures::{StreamExt, stream};
use lws_e2e::{TestContext, on_shared_cluster};
use lws_sim::conformance::{Simulated, Trace, differences};
use lws_testenv::Kubernetes;

use real::RealCluster;

/// Traces spend most of their time waiting, so several run concurrently.
const CONCURRENCY: usize = 8;
const TRACES: u64 = 50;
/// The number of traces in `cargo xtask test --suite simulation`.
const FULL_LEVEL_TRACES: u64 = 200;

fn seeds() -> Vec<u64> {
    match std::env::var("LWS_TRACE") {
        Ok(seed) => seed
            .split(',')
            .filter_map(|seed| seed.parse().ok())
            .collect(),
        Err(_) if lws_sim::level::is_full() => (0..FULL_LEVEL_TRACES).collect(),
        Err(_) => (0..TRACES).collect(),
    }
}

#[tokio::test]
async fn simulator_matches_the_real_cluster() -> Result<()> {
    let traces = stream::iter(seeds().into_iter().map(Trace::generate));
    let outcomes =
        traces.map(async |trace| on_shared_cluster(async |ctx| run(&trace, ctx).await).await);
    let outcomes: Vec<Result<()>> = outcomes.buffer_unordered(CONCURRENCY).collect().await;
    let total = outcomes.len();
    let failures: Vec<String> = outcomes
        .into_iter()
        .filter_map(|outcome| outcome.err().map(|error| format!("{error:#}")))
        .collect();
    if !failures.is_empty() {
        bail!(
            "{} of {total} traces differ:\n\n{}",
            failures.len(),
            failures.join("\n")
        );
    }
    println!("{total} traces match");
    Ok(())
}

async fn run(trace: &Trace, ctx: &TestContext) -> Result<()> {
    let mut real = RealCluster::new(ctx);
    let mut simulated = Simulated::new(trace.seed, ctx.namespace(), trace.needs_manager);
    for (number, operation) in trace.operations.iter().enumerate() {
        let expected = simulated.execute(operation);
        let view = simulated.converge().map_err(anyhow::Error::msg)?;
        let response = real.execute(operation).await?;
        let mut lines = Vec::new();
        if response != expected {
            lines.push(format!(
                "  response\n    simulated  {expected}\n    real       {response}"
            ));
        }
        let observed = real.wait_for_convergence(&view).await?;
        lines.extend(differences(&view, &observed));
        if !lines.is_empty() {
            bail!(report(trace, number, &lines.join("\n")));
        }
    }
    Ok(())
}

/// Formats the operations up to the one at index `number`, followed by the differences it caused.
fn report(trace: &Trace, number: usize, lines: &str) -> String {
    let mut text = format!("trace {} ({}):\n", trace.seed, trace.generator);
    for (step, operation) in trace.operations.iter().take(number + 1).enumerate() {
        let _ = writeln!(text, "  {step}. {operation:?}");
    }
    let _ = writeln!(text, "After the last operation:\n{lines}");
    let _ = writeln!(
        text,
        "  LWS_TRACE={} LWS_KUBERNETES={} \
         cargo test --features lws-e2e/e2e --test newest conformance::",
        trace.seed,
        Kubernetes::NEWEST.name()
    );
    text
}
