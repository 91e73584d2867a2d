//! Runs the steps of `cargo xtask test` and summarizes their results.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use lws_testenv::Interrupt;

use crate::repository;

struct Step {
    name: String,
    elapsed: Duration,
    passed: bool,
}

/// The results of the steps that have run so far.
#[derive(Default)]
pub struct Report {
    /// Set by Ctrl-C, after which no further step starts.
    pub interrupt: Interrupt,
    steps: Vec<Step>,
    /// The reason for each ignored test.
    ignored: BTreeMap<String, String>,
    /// The tests that ran. One suite runs tests that another ignores.
    executed: BTreeSet<String>,
}

impl Report {
    /// Creates an empty report.
    pub fn new(interrupt: Interrupt) -> Self {
        Self {
            interrupt,
            ..Self::default()
        }
    }

    /// Runs a step and records its result.
    pub fn step(&mut self, name: &str, action: impl FnOnce(&mut Self) -> Result<()>) {
        if self.interrupt.is_set() {
            return;
        }
        println!("\n== {name}");
        let start = Instant::now();
        let outcome = action(self).inspect_err(|error| println!("FAILED: {error:#}"));
        self.steps.push(Step {
            name: name.to_owned(),
            elapsed: start.elapsed(),
            passed: outcome.is_ok(),
        });
    }

    /// Runs a `cargo test` command and forwards its output. Fails if it selects no test.
    pub fn tests(&mut self, command: &mut Command) -> Result<()> {
        let command_line = repository::command_line(command);
        let mut child = command.stdout(Stdio::piped()).spawn()?;
        let stdout = child.stdout.take().context("cargo has no stdout")?;
        let mut any_ran = false;
        for line in BufReader::new(stdout).split(b'\n') {
            let line = String::from_utf8_lossy(&line?).into_owned();
            println!("{line}");
            any_ran |= self.record(&line);
        }
        ensure!(child.wait()?.success(), "{command_line} failed");
        ensure!(any_ran, "{command_line} ran no test");
        Ok(())
    }

    /// Records a line of the test harness and returns whether it reports a test that ran.
    fn record(&mut self, line: &str) -> bool {
        let parsed = line
            .strip_prefix("test ")
            .and_then(|rest| rest.split_once(" ... "));
        let Some((name, result)) = parsed else {
            return false;
        };
        if let Some(rest) = result.strip_prefix("ignored") {
            let reason = rest.strip_prefix(", ").unwrap_or("no reason given");
            self.ignored.insert(name.to_owned(), reason.to_owned());
            return false;
        }
        self.executed.insert(name.to_owned());
        true
    }

    /// Returns whether every step ran and passed.
    pub fn passed(&self) -> bool {
        !self.interrupt.is_set() && self.steps.iter().all(|step| step.passed)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\n== summary")?;
        for (name, reason) in &self.ignored {
            if !self.executed.contains(name) {
                writeln!(f, "ignored {name} ({reason})")?;
            }
        }
        for step in &self.steps {
            let result = if step.passed { "passed" } else { "FAILED" };
            writeln!(
                f,
                "{result}  {:>6.1} s  {}",
                step.elapsed.as_secs_f64(),
                step.name
            )?;
        }
        let total: Duration = self.steps.iter().map(|step| step.elapsed).sum();
        writeln!(f, "        {:>6.1} s  total", total.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(report: &mut Report, output: &str) {
        report.step("step", |report| {
            report.tests(Command::new("echo").arg(output))
        });
    }

    #[test]
    fn summary_lists_ignored_tests_that_no_other_step_ran() {
        let mut report = Report::default();
        run(
            &mut report,
            "test a ... ok\ntest b ... ignored, slow\ntest c ... ignored, needs root",
        );
        run(&mut report, "test b ... ok");
        let summary = report.to_string();
        assert!(report.passed());
        assert!(summary.contains("ignored c (needs root)"), "{summary}");
        assert!(!summary.contains("ignored b"), "{summary}");
    }

    #[test]
    fn step_that_runs_no_test_fails_and_later_steps_still_run() {
        let mut report = Report::default();
        run(&mut report, "test a ... ignored, slow");
        run(&mut report, "test b ... ok");
        let results: Vec<bool> = report.steps.iter().map(|step| step.passed).collect();
        assert_eq!(results, [false, true]);
        assert!(!report.passed());
    }
}
