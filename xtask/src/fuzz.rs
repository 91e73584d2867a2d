//! `cargo xtask fuzz`: runs the targets of `testing/fuzz` under libFuzzer on stable Rust.
//!
//! Workspace packages are instrumented by `rustc-with-coverage`; dependencies are not.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::repository::{self, cargo};

const EXAMPLES: &str = "Examples:
  cargo xtask fuzz                      runs every target for a minute
  cargo xtask fuzz pod --seconds 600    runs one target for longer
  cargo xtask fuzz pod --keep           also adds failing and coverage-raising inputs to the corpus

The targets are the directories of testing/fuzz/corpus. Building libFuzzer needs a C++ compiler.";

const PACKAGE: &str = "testing/fuzz";
/// The limits on the time, memory and length of one input. They allow for instrumentation and the
/// fake API server. The length is measured before `$repeat` and `$nest` directives are expanded.
const LIMITS: [&str; 4] = [
    "-timeout=10",
    "-rss_limit_mb=1024",
    "-malloc_limit_mb=64",
    "-max_len=16384",
];

/// Arguments of `cargo xtask fuzz`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Run only this target.
    target: Option<String>,
    /// Duration of each target, in seconds.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Add minimized failures and inputs with new coverage to the corpus.
    #[arg(long)]
    keep: bool,
}

/// Runs `cargo xtask fuzz`.
pub fn run(arguments: &Arguments) -> Result<()> {
    let targets = select_targets(arguments.target.as_deref())?;
    let binary = build()?;
    for target in &targets {
        Fuzzer::new(&binary, target)?.run(arguments)?;
    }
    Ok(())
}

/// Runs every target for a minute.
pub fn all() -> Result<()> {
    run(&Arguments {
        target: None,
        seconds: 60,
        keep: false,
    })
}

/// Builds the instrumented binary and returns its path.
fn build() -> Result<PathBuf> {
    let wrapper = repository::root().join(PACKAGE).join("rustc-with-coverage");
    let mut command = cargo(&["build", "--bin=lws-fuzz", "--features=lws-fuzz/libfuzzer"]);
    command.arg(repository::OPTIMIZED);
    repository::run(command.env("RUSTC_WORKSPACE_WRAPPER", wrapper.canonicalize()?))?;
    Ok(repository::target_dir()?.join("debug/lws-fuzz"))
}

/// Returns the requested target, or all targets if none is requested.
fn select_targets(requested: Option<&str>) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(repository::root().join(PACKAGE).join("corpus"))? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    match requested {
        None => Ok(names),
        Some(name) if names.iter().any(|known| known == name) => Ok(vec![name.to_owned()]),
        Some(name) => bail!("unknown target {name:?}; use one of {}", names.join(", ")),
    }
}

/// A libFuzzer session for one target.
struct Fuzzer<'a> {
    binary: &'a Path,
    target: &'a str,
    /// The checked-in corpus.
    corpus: PathBuf,
    /// Inputs with new coverage from this and earlier runs.
    new_inputs: PathBuf,
    /// Inputs that failed in this run.
    failures: PathBuf,
}

impl<'a> Fuzzer<'a> {
    fn new(binary: &'a Path, target: &'a str) -> Result<Self> {
        let scratch = repository::target_dir()?.join("fuzz").join(target);
        let fuzzer = Self {
            binary,
            target,
            corpus: repository::root().join(PACKAGE).join("corpus").join(target),
            new_inputs: scratch.join("found"),
            failures: scratch.join("failures"),
        };
        fs::create_dir_all(&fuzzer.new_inputs)?;
        if fuzzer.failures.exists() {
            fs::remove_dir_all(&fuzzer.failures)?;
        }
        fs::create_dir_all(&fuzzer.failures)?;
        Ok(fuzzer)
    }

    fn run(&self, arguments: &Arguments) -> Result<()> {
        let time = format!("-max_total_time={}", arguments.seconds);
        let failures = format!("-artifact_prefix={}/", self.failures.display());
        let options = [time.as_str(), &failures, "-print_final_stats=1"];
        let (passed, log) = self.run_libfuzzer(&options, &[&self.new_inputs, &self.corpus])?;
        println!("  {}: {}", self.target, summary(&log));
        if arguments.keep {
            self.update_corpus()?;
        }
        if !passed {
            bail!("{} failed:\n{}", self.target, failure_report(&log));
        }
        Ok(())
    }

    /// Adds failures and inputs with new coverage to the corpus.
    fn update_corpus(&self) -> Result<()> {
        self.run_libfuzzer(
            &["-merge=1", "-use_counters=0"],
            &[&self.corpus, &self.new_inputs],
        )?;
        for entry in fs::read_dir(&self.failures)? {
            let entry = entry?;
            let kept = self.corpus.join(entry.file_name());
            fs::copy(entry.path(), &kept)?;
            let smaller = format!("-exact_artifact_path={}", kept.display());
            let options = ["-minimize_crash=1", "-runs=10000", &smaller];
            self.run_libfuzzer(&options, &[&entry.path()])?;
            println!("  kept {}", kept.display());
        }
        Ok(())
    }

    /// Runs libFuzzer and returns whether it succeeded, and its log.
    fn run_libfuzzer(&self, options: &[&str], paths: &[&Path]) -> Result<(bool, String)> {
        let mut command = Command::new(self.binary);
        command.env("LWS_FUZZ_TARGET", self.target);
        command.args(LIMITS).args(options).args(paths);
        let output = command.output().context("cannot start libFuzzer")?;
        let log = String::from_utf8_lossy(&output.stderr).into_owned();
        Ok((output.status.success(), log))
    }
}

/// Summarizes the statistics of a run.
fn summary(log: &str) -> String {
    let number = |name: &str| {
        let line = log.lines().rev().find_map(|line| line.split_once(name));
        let number = line.and_then(|(_, rest)| rest.split_whitespace().next());
        number.unwrap_or("?").to_owned()
    };
    format!(
        "{} inputs, {} per second, {} edges covered, {} new corpus entries",
        number("stat::number_of_executed_units:"),
        number("stat::average_exec_per_sec:"),
        number(" cov: "),
        number("stat::new_units_added:"),
    )
}

/// Returns the log without progress lines.
fn failure_report(log: &str) -> String {
    let lines = log.lines().filter(|line| !line.starts_with(['#', '\t']));
    let lines: Vec<_> = lines.skip_while(|line| line.starts_with("INFO")).collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: &str = "INFO: Seed: 1
#2\tINITED cov: 10 ft: 11 corp: 1/1b exec/s: 0 rss: 40Mb
#8\tNEW    cov: 12 ft: 14 corp: 2/3b lim: 4 exec/s: 0 rss: 40Mb L: 2/2 MS: 1 Custom-

thread 'main' panicked at testing/fuzz/src/main.rs:17:5:
an admitted pod is changed again
stat::number_of_executed_units: 4711
stat::average_exec_per_sec:     15
stat::new_units_added:          2";

    #[test]
    fn summary_uses_the_final_statistics() {
        assert_eq!(
            summary(LOG),
            "4711 inputs, 15 per second, 12 edges covered, 2 new corpus entries"
        );
    }

    #[test]
    fn failure_report_omits_progress() {
        let failure_report = failure_report(LOG);
        assert!(failure_report.contains("changed again"), "{failure_report}");
        assert!(!failure_report.contains("NEW"), "{failure_report}");
    }

    #[test]
    fn targets_are_the_corpus_directories() {
        assert!(select_targets(None).unwrap().contains(&"pod".to_owned()));
        assert_eq!(select_targets(Some("pod")).unwrap(), ["pod"]);
        let error = select_targets(Some("pods")).unwrap_err().to_string();
        assert!(error.starts_with("unknown target \"pods\""), "{error}");
    }
}
