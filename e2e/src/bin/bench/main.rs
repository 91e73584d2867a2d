//! Measures the manager on a local cluster and compares it with plain StatefulSets.
//!
//! `docs/reference/performance.md` shows the headline measurements, and defines their baselines.
//! Each workload size gets a new control plane. The other measurements are:
//!
//! - Requests and pod patches: the manager's requests in the audit log, including conflicts, but
//!   not watches or Lease renewals.
//! - CPU and peak RSS: read from `/proc`. The control plane's CPU time includes KWOK.
//! - Baseline with metadata: plain StatefulSets whose pods have as many labels, annotations and
//!   variables as those of a LeaderWorkerSet.
//! - "object is being deleted" errors: how often kube-controller-manager tried to create an object
//!   while a terminating one still had its name.
//! - Idle GPU-seconds: the GPUs that no serving group uses, summed over the measured seconds.

mod cases;
mod forecast;
mod full_cluster;
mod isolation;
mod lag;
mod node_upgrade;
mod objects;
mod recorder;
mod recovery;
mod report;
mod scaling;
mod watch;

use std::fs;
use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use lws_testenv::{Interrupt, ManagerOptions, Options, Progress, ReleaseBuild, workspace_root};
use serde_json::json;

use crate::cases::{Benchmark, Case};

const PAGE: &str = "docs/reference/performance.md";
const BEGIN: &str = "<!-- written by `cargo xtask bench --write-docs`: begin -->\n";
const END: &str = "<!-- written by `cargo xtask bench --write-docs`: end -->\n";
/// The names of the measurements that [`PAGE`] shows.
const HEADLINES: [&str; 12] = [
    "wall time",
    "wall time vs. baseline creation",
    "peak RSS",
    "requests in 60 s",
    "worker DELETE → leader DELETE, median",
    "process start → first write",
    "time to replace a group, median",
    "time with maxGroupRestarts",
    "requests with maxGroupRestarts",
    "start: groups serving",
    "serving time lost, 1 group",
    "serving time lost, 3 groups",
];
const EXAMPLES: &str = "Examples:
  cargo xtask bench                              the default cases, in about 20 minutes
  cargo xtask bench --small --case groups-200    a quick smoke test
  cargo xtask bench --case rollout --json out.json
  cargo xtask bench --case vllm-recovery --chart docs/images/recovery.svg
  cargo xtask bench --manager ./other-manager --manager-arg=--zap-log-level=error

Relative paths are resolved from the repository root. Requires Linux.";

/// Measures the manager on a local cluster and compares it with plain StatefulSets.
#[derive(Parser)]
#[command(bin_name = "cargo xtask bench", after_help = EXAMPLES)]
struct Arguments {
    /// Run only this case. Can be repeated.
    #[arg(long = "case", value_name = "CASE", value_delimiter = ',')]
    cases: Vec<Case>,
    /// Use a tenth of the groups and check no limits.
    #[arg(long)]
    small: bool,
    /// Repeat each case, and report the maximum of counts and the median of other values.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Measure this binary instead of a release build. It must accept --config and --kubeconfig,
    /// and runs with the CRDs and webhook configurations of this checkout.
    #[arg(long, value_name = "PATH")]
    manager: Option<PathBuf>,
    /// Pass this argument to the manager. Can be repeated.
    #[arg(long, value_name = "ARG", default_value = "--zap-log-level=2")]
    manager_arg: Vec<String>,
    /// Measure this binary of the kubectl plugin instead of a release build.
    #[arg(long, value_name = "PATH")]
    plugin: Option<PathBuf>,
    /// Also write the results to a file, with request counts by verb and resource.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Draw the results of vllm-recovery as an SVG file.
    #[arg(long, value_name = "FILE", requires = "cases")]
    chart: Option<PathBuf>,
    /// Update the table in docs/reference/performance.md.
    #[arg(long, conflicts_with_all = ["cases", "small", "manager", "plugin"])]
    write_docs: bool,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let benchmark = configure(&arguments)?;
    let start = Instant::now();
    let runs: Result<Vec<_>> = (0..arguments.runs).map(|_| benchmark.run()).collect();
    let mut results = report::combine(&runs?);

    for result in &mut results {
        result.limit = result.limit.filter(|_| !arguments.small);
    }
    let cores = std::thread::available_parallelism()?;
    let minutes = start.elapsed().as_secs().div_ceil(60);
    let summary = format!(
        "Cores: {cores}. Runs: {}. Duration: {minutes} min.",
        arguments.runs
    );
    println!("\n{summary}\n\n{}", report::table(&results));

    if let Some(path) = &arguments.json {
        let json = json!({"manager": benchmark.manager.binary, "cores": cores, "results": results});
        fs::write(path, format!("{json:#}\n"))
            .with_context(|| format!("failed to write {}", path.display()))?;
    }
    if let Some(path) = &arguments.chart {
        fs::write(path, recovery::chart(&results)?)
            .with_context(|| format!("failed to write {}", path.display()))?;
    }
    if arguments.write_docs {
        let mut headlines = results.clone();
        headlines.retain(|result| HEADLINES.contains(&result.name));
        let report = format!("{summary}\n\n{}", report::table(&headlines));
        let path = workspace_root().join(PAGE);
        let page = replace_report(&fs::read_to_string(&path)?, &report);
        fs::write(
            path,
            page.with_context(|| format!("{PAGE} lacks the marker comments"))?,
        )?;
    }
    let failed = results.iter().filter(|result| result.is_failure()).count();
    ensure!(failed == 0, "{failed} measurements exceed their limits");
    Ok(())
}

fn configure(arguments: &Arguments) -> Result<Benchmark> {
    let binary = match &arguments.manager {
        Some(path) => path.canonicalize().context("invalid --manager")?,
        None => ReleaseBuild::host()?.build_manager()?,
    };
    let needs_plugin = arguments.cases.is_empty()
        || arguments
            .cases
            .iter()
            .any(|it| matches!(it, Case::Forecast | Case::Scaling));
    let plugin = match &arguments.plugin {
        Some(path) => Some(path.canonicalize().context("invalid --plugin")?),
        // The release build of the manager also builds the plugin.
        None if needs_plugin => {
            let manager = ReleaseBuild::host()?.build_manager()?;
            Some(manager.with_file_name("kubectl-lws"))
        }
        None => None,
    };
    Ok(Benchmark {
        plugin,
        cases: match arguments.cases.as_slice() {
            [] => Case::value_variants()
                .iter()
                .copied()
                .filter(|case| *case != Case::VllmRecovery)
                .collect(),
            cases => cases.to_vec(),
        },
        small: arguments.small,
        cluster: Options {
            progress: Progress::Lines,
            interrupt: Interrupt::on_signal()?,
            ..Options::new(&format!("bench-{}", std::process::id()))
        },
        manager: ManagerOptions {
            arguments: arguments.manager_arg.clone(),
            // Match the control plane's rate limits, so that throttling is not what is measured.
            config: json!({"clientConnection": {"qps": 2_000, "burst": 4_000}}),
            ..ManagerOptions::new(&binary)
        },
    })
}

fn replace_report(page: &str, report: &str) -> Option<String> {
    let (before, rest) = page.split_once(BEGIN)?;
    let (_, after) = rest.split_once(END)?;
    Some(format!("{before}{BEGIN}\n{report}\n{END}{after}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_replaces_the_marked_section_of_the_page() {
        let page = fs::read_to_string(workspace_root().join(PAGE)).unwrap();
        let updated = replace_report(&page, "new").unwrap();
        assert!(updated.starts_with('#') && updated.contains(&format!("{BEGIN}\nnew\n{END}")));
        assert_eq!(replace_report("no markers", "new"), None);
    }
}
