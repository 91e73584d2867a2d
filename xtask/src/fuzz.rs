//! `cargo xtask fuzz`: libFuzzer on the targets of `crates/fuzz`, with stable Rust.
//!
//! The packages of this repository are compiled by `rustc-with-coverage`, everything else as ever.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use clap::Args;

use crate::repository::{self, cargo};

const EXAMPLES: &str = "Examples:
  cargo xtask fuzz                          every target for a minute
  cargo xtask fuzz pod --seconds 600        one of them for longer
  cargo xtask fuzz pod --keep               and keep in the corpus what reaches more, or breaks a promise

The targets are the folders of crates/fuzz/corpus. It needs a C++ compiler, for libFuzzer.";

const PACKAGE: &str = "crates/fuzz";
/// What a single input may take, in the units of libFuzzer: seconds, MiB, bytes.
const LIMITS: [&str; 3] = ["-timeout=60", "-rss_limit_mb=2048", "-max_len=16384"];

/// Arguments of `cargo xtask fuzz`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct Arguments {
    /// Only this target.
    target: Option<String>,
    /// For how long each.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Keep what was found in the corpus, as few and small inputs as will do.
    #[arg(long)]
    keep: bool,
}

/// Runs `cargo xtask fuzz`.
pub fn run(arguments: &Arguments) -> Result<()> {
    let program = build()?;
    for target in targets()? {
        if arguments
            .target
            .as_ref()
            .is_none_or(|wanted| *wanted == target)
        {
            Fuzzer::new(&program, &target)?.run(arguments)?;
        }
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

/// The program around all targets.
fn build() -> Result<PathBuf> {
    let wrapper = repository::root().join(PACKAGE).join("rustc-with-coverage");
    let mut command = cargo(&["build", "--bin=lws-fuzz", "--features=lws-fuzz/libfuzzer"]);
    command.args(repository::OPTIMIZED);
    repository::run(command.env("RUSTC_WORKSPACE_WRAPPER", wrapper.canonicalize()?))?;
    Ok(repository::target_folder()?.join("debug/lws-fuzz"))
}

fn targets() -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(repository::root().join(PACKAGE).join("corpus"))? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

/// libFuzzer on one target.
struct Fuzzer<'a> {
    program: &'a Path,
    target: &'a str,
    /// What is kept.
    corpus: PathBuf,
    /// What was found since the target folder was made.
    found: PathBuf,
    /// Inputs that broke a promise in this run.
    broken: PathBuf,
}

impl<'a> Fuzzer<'a> {
    fn new(program: &'a Path, target: &'a str) -> Result<Self> {
        let scratch = repository::target_folder()?.join("fuzz").join(target);
        let fuzzer = Self {
            program,
            target,
            corpus: repository::root().join(PACKAGE).join("corpus").join(target),
            found: scratch.join("found"),
            broken: scratch.join("broken"),
        };
        fs::create_dir_all(&fuzzer.found)?;
        if fuzzer.broken.exists() {
            fs::remove_dir_all(&fuzzer.broken)?;
        }
        fs::create_dir_all(&fuzzer.broken)?;
        Ok(fuzzer)
    }

    fn run(&self, arguments: &Arguments) -> Result<()> {
        let time = format!("-max_total_time={}", arguments.seconds);
        let broken = format!("-artifact_prefix={}/", self.broken.display());
        let options = [time.as_str(), &broken, "-print_final_stats=1"];
        let (passed, log) = self.start(&options, &[&self.found, &self.corpus])?;
        println!("  {}: {}", self.target, figures(&log));
        if arguments.keep {
            self.keep()?;
        }
        if !passed {
            bail!("{} breaks a promise:\n{}", self.target, complaint(&log));
        }
        Ok(())
    }

    /// Adds to the corpus what reaches more than it does, and what breaks a promise.
    fn keep(&self) -> Result<()> {
        self.start(
            &["-merge=1", "-use_counters=0"],
            &[&self.corpus, &self.found],
        )?;
        for entry in fs::read_dir(&self.broken)? {
            let entry = entry?;
            let kept = self.corpus.join(entry.file_name());
            fs::copy(entry.path(), &kept)?;
            let smaller = format!("-exact_artifact_path={}", kept.display());
            let options = ["-minimize_crash=1", "-runs=10000", &smaller];
            self.start(&options, &[&entry.path()])?;
            println!("  kept {}", kept.display());
        }
        Ok(())
    }

    /// Runs libFuzzer to its end; whether it was content, and what it said.
    fn start(&self, options: &[&str], places: &[&Path]) -> Result<(bool, String)> {
        let mut command = Command::new(self.program);
        command.env("LWS_FUZZ_TARGET", self.target);
        command.args(LIMITS).args(options).args(places);
        let output = command.output().context("cannot start libFuzzer")?;
        let log = String::from_utf8_lossy(&output.stderr).into_owned();
        Ok((output.status.success(), log))
    }
}

/// What a run came to.
fn figures(log: &str) -> String {
    let number = |name: &str| {
        let line = log.lines().rev().find_map(|line| line.split_once(name));
        let number = line.and_then(|(_, rest)| rest.split_whitespace().next());
        number.unwrap_or("?").to_owned()
    };
    format!(
        "{} inputs, {} a second, {} places reached, {} inputs found that reach more",
        number("stat::number_of_executed_units:"),
        number("stat::average_exec_per_sec:"),
        number(" cov: "),
        number("stat::new_units_added:"),
    )
}

/// What libFuzzer says beside its progress.
fn complaint(log: &str) -> String {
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

thread 'main' panicked at crates/fuzz/src/main.rs:17:5:
an admitted pod is changed again
stat::number_of_executed_units: 4711
stat::average_exec_per_sec:     15
stat::new_units_added:          2";

    #[test]
    fn figures_are_the_last_ones() {
        assert_eq!(
            figures(LOG),
            "4711 inputs, 15 a second, 12 places reached, 2 inputs found that reach more"
        );
    }

    #[test]
    fn complaint_is_told_without_progress() {
        let complaint = complaint(LOG);
        assert!(complaint.contains("changed again"), "{complaint}");
        assert!(!complaint.contains("NEW"), "{complaint}");
    }

    #[test]
    fn every_target_has_a_folder() {
        assert!(targets().unwrap().contains(&"pod".to_owned()));
    }
}
