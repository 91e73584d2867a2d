//! `cargo xtask bench`: what the controller costs, beside bare StatefulSets of the same shape.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, bail};
use clap::Args;
use lws_testenv::Progress;
use serde_json::{Value, json};

use self::audit::Tally;
use self::figure::{Figure, table};
use self::in_process::Growth;
use self::plant::Bench;
use self::row::Row;
use self::sessions::Findings;
use crate::{interrupt, repository};

mod audit;
mod docs;
mod figure;
mod in_process;
mod lag;
mod manifest;
mod plant;
mod plot;
mod process;
mod row;
mod sessions;
mod watch;

/// The bare StatefulSets of the first row took so long where the limits come from.
const REFERENCE_SECONDS: f64 = 9.0;
const EXAMPLES: &str = "Examples:
  cargo xtask bench                             all rows; about a quarter of an hour on a quiet machine
  cargo xtask bench --small --row groups-200    a tenth of the groups: to try it, not to judge by it
  cargo xtask bench --row rollout --json out.json
  cargo xtask bench --write-docs                all rows, into docs/performance.md
  cargo xtask bench --command './other-manager --zap-log-level=error'

Every row has a local cluster of its own, with fake nodes (KWOK) and request limits lifted. Requests are counted in the
API server's audit log, without watches and the Lease; CPU and memory come from /proc. The same work is done with bare
StatefulSets in the same run. What is given with --command is started with --config=FILE and --kubeconfig=FILE after its
own arguments, and finds the CRDs and webhook configurations of this checkout; the rows in process are left out then.";

/// Arguments of `cargo xtask bench`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Measure this row only; may be given several times.
    #[arg(long = "row", value_name = "ROW")]
    rows: Vec<Row>,
    /// A tenth of the groups. Limits are not judged.
    #[arg(long)]
    small: bool,
    /// Measure what needs a control plane so often: medians are shown, and of counts the largest.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Measure another controller in place of ours.
    #[arg(long, value_name = "COMMAND")]
    command: Option<String>,
    /// Also write the figures, with all requests by verb and resource, into this file.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Put the table and the plot into docs/performance.md.
    #[arg(long, conflicts_with_all = ["rows", "small", "command"])]
    write_docs: bool,
}

/// Runs the command.
pub fn run(arguments: &Arguments) -> Result<()> {
    if !cfg!(target_os = "linux") {
        bail!("the benchmark reads /proc, so it needs Linux");
    }
    let start = Instant::now();
    let rows: BTreeSet<Row> = if arguments.rows.is_empty() {
        Row::all().into_iter().collect()
    } else {
        arguments.rows.iter().copied().collect()
    };
    let bench = bench(arguments)?;
    let mut findings = sessions::run(&bench, &rows)?;
    if arguments.command.is_none() {
        in_process::run(&bench, &rows, &mut findings)?;
    }
    findings.figures.sort_by_key(|figure| figure.row);
    if arguments.small {
        findings
            .figures
            .iter_mut()
            .for_each(|figure| figure.limit = None);
    }
    let bare = reference(&findings.figures);
    if let Some(bare) = bare {
        let slowness = bare / REFERENCE_SECONDS;
        findings
            .figures
            .iter_mut()
            .for_each(|figure| figure.on_machine(slowness));
    }
    let machine = machine(start, arguments.runs, bare);
    println!("\n{}\n{machine}", table(&findings.figures, arguments.small));
    if let Some(file) = &arguments.json {
        write_json(file, arguments, &findings)?;
    }
    if arguments.write_docs {
        docs::write(&findings, &machine)?;
    }
    judge(&findings.figures)
}

/// Seconds that the bare StatefulSets of the first row took, if that row is judged.
fn reference(figures: &[Figure]) -> Option<f64> {
    let mut judged = figures.iter().filter(|figure| figure.limit.is_some());
    judged.find(|figure| figure.row == Row::Groups200)?.bare
}

/// Where and how long it was measured, and what that means for limits of time.
fn machine(start: Instant, runs: u32, reference: Option<f64>) -> String {
    let (cores, minutes) = (cores(), start.elapsed().as_secs_f64() / 60.0);
    let runs = if runs == 1 {
        "one run".to_owned()
    } else {
        format!("{runs} runs")
    };
    let text = format!("Measured on {cores} cores in {minutes:.0} minutes, {runs}.");
    let limits = match reference {
        Some(bare) => format!(
            "Limits of time are {:.2} times those for a machine where the bare StatefulSets of the first row take \
             {REFERENCE_SECONDS:.1} s, as they took {bare:.1} s here.",
            bare / REFERENCE_SECONDS
        ),
        None => format!(
            "Limits of time are for a machine where the bare StatefulSets of the row groups-200 take {REFERENCE_SECONDS:.1} s."
        ),
    };
    format!("{text} {limits}")
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(0, std::num::NonZero::get)
}

fn bench(arguments: &Arguments) -> Result<Bench> {
    let (binary, more) = match &arguments.command {
        // As in its Deployment.
        None => (
            repository::build_release("lws", "lws-manager")?,
            vec!["--zap-log-level=2".to_owned()],
        ),
        Some(command) => split(command)?,
    };
    Ok(Bench {
        binary,
        arguments: more,
        is_small: arguments.small,
        runs: arguments.runs,
        progress: Progress::stderr(),
        interrupt: interrupt::on_signal()?,
    })
}

/// Program and arguments; the program is looked for from here, since it is started elsewhere.
fn split(command: &str) -> Result<(PathBuf, Vec<String>)> {
    let mut words = command.split_whitespace().map(str::to_owned);
    let program = words.next().context("--command is empty")?;
    let binary = Path::new(&program)
        .canonicalize()
        .with_context(|| format!("no program {program}"))?;
    Ok((binary, words.collect()))
}

fn judge(figures: &[Figure]) -> Result<()> {
    let over = figures
        .iter()
        .filter(|figure| figure.is_kept() == Some(false))
        .count();
    if over > 0 {
        bail!("{over} figures are over their limits");
    }
    Ok(())
}

fn write_json(file: &Path, arguments: &Arguments, findings: &Findings) -> Result<()> {
    let text = serde_json::to_string_pretty(&document(arguments, findings))?;
    std::fs::write(file, text + "\n").with_context(|| format!("cannot write {}", file.display()))
}

fn document(arguments: &Arguments, findings: &Findings) -> Value {
    let requests = findings
        .requests
        .iter()
        .map(|(row, tally)| (row.name(), requests(tally)));
    json!({
        "controller": arguments.command.as_deref().unwrap_or("lws-manager"),
        "cores": cores(),
        "small": arguments.small,
        "figures": findings.figures.iter().map(|figure| figure.json(arguments.small)).collect::<Vec<_>>(),
        "requests": requests.collect::<serde_json::Map<_, _>>(),
        "growth": findings.growth.iter().map(growth).collect::<Vec<_>>(),
    })
}

fn requests(tally: &Tally) -> Value {
    let Tally(counts) = tally;
    let rows = counts.iter().map(
        |((verb, resource), count)| json!({"verb": verb, "resource": resource, "count": count}),
    );
    rows.collect()
}

fn growth(point: &Growth) -> Value {
    json!({"groups": point.groups, "memoryMiB": point.memory_mib, "onceMilliseconds": point.once_milliseconds})
}

#[cfg(test)]
mod tests {
    use super::figure::{Limit, Unit};
    use super::*;

    #[test]
    fn speed_of_the_machine_is_that_of_the_first_row() {
        let wall = Figure::new(Row::Groups200, "wall", Unit::Seconds, 18.0).beside(15.7);
        assert_eq!(reference(std::slice::from_ref(&wall)), None);
        let judged = wall.limit(Limit::TimesBare(1.25));
        assert_eq!(reference(&[judged]), Some(15.7));
        let text = machine(Instant::now(), 3, Some(18.0));
        assert!(
            text.contains("3 runs. Limits of time are 2.00 times"),
            "{text}"
        );
    }

    #[test]
    fn command_is_program_and_arguments() {
        let (program, arguments) = split("/bin/sh -c --x=1").unwrap();
        assert!(program.is_absolute());
        assert_eq!(arguments, ["-c", "--x=1"]);
        assert!(split("  ").is_err());
        assert!(split("/no/such/program").is_err());
    }
}
