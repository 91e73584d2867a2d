//! Runs the steps of `cargo xtask test` and summarizes their results.

use std::collections::BTreeSet;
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
    passed_tests: usize,
    failed_tests: usize,
    ignored: BTreeSet<String>,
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
        let elapsed = start.elapsed();
        // A run that is killed for its duration never prints the summary.
        println!("== {name} took {:.1} s", elapsed.as_secs_f64());
        self.steps.push(Step {
            name: name.to_owned(),
            elapsed,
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
        // Count from the totals, because a test's own output can separate its name and its result.
        if let Some(totals) = line.strip_prefix("test result: ") {
            let mut numbers = totals
                .split(' ')
                .filter_map(|word| word.parse::<usize>().ok());
            self.passed_tests += numbers.next().unwrap_or_default();
            self.failed_tests += numbers.next().unwrap_or_default();
        }
        let parsed = line
            .strip_prefix("test ")
            .and_then(|rest| rest.split_once(" ... "));
        let Some((name, result)) = parsed else {
            return false;
        };
        if result.starts_with("ignored") {
            self.ignored.insert(name.to_owned());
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
        writeln!(
            f,
            "{} tests passed, {} failed, {} ignored, in {} s",
            self.passed_tests,
            self.failed_tests,
            self.ignored.difference(&self.executed).count(),
            total.as_secs()
        )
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
    fn summary_adds_up_the_steps_and_counts_as_ignored_what_no_step_ran() {
        let mut report = Report::default();
        run(
            &mut report,
            "test a ... ok\ntest b ... ignored, slow\ntest c ... ignored, needs root\n\
             test result: ok. 1 passed; 0 failed; 2 ignored",
        );
        run(
            &mut report,
            "test b ... ok\ntest result: FAILED. 2 passed; 4 failed; 0 ignored",
        );
        let summary = report.to_string();
        assert!(
            summary.contains("\n3 tests passed, 4 failed, 1 ignored"),
            "{summary}"
        );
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
