//! Reports the progress of slow operations on stderr.
//!
//! Tasks run concurrently, so each report is a whole line that names its task.

use std::time::{Duration, Instant};

/// How often a long task reports that it is still running.
const INTERVAL: Duration = Duration::from_secs(10);

/// The style of progress output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    /// No output.
    #[default]
    Quiet,
    /// One line per report.
    Lines,
    /// One line per report, starting with the number of the command's current step.
    Step {
        /// The current step, counted from 1.
        number: usize,
        /// The number of steps.
        total: usize,
    },
}

impl Progress {
    /// Prints one line.
    pub fn report(self, message: &str) {
        match self {
            Self::Quiet => {}
            Self::Lines => eprintln!("  {message}"),
            Self::Step { number, total } => eprintln!("  [{number}/{total}] {message}"),
        }
    }

    /// Starts reporting a long task.
    pub(crate) fn start_task(self, message: String) -> Task {
        self.report(&message);
        Task {
            progress: self,
            message,
            start: Instant::now(),
            last_report: Instant::now(),
        }
    }
}

/// A long task. Call [`Task::tick`] while it runs and [`Task::done`] when it finishes.
pub(crate) struct Task {
    progress: Progress,
    message: String,
    start: Instant,
    last_report: Instant,
}

impl Task {
    /// Prints the elapsed time and what the task is doing, at most once per interval.
    pub(crate) fn tick(&mut self, detail: impl FnOnce() -> Option<String>) {
        if self.last_report.elapsed() < INTERVAL {
            return;
        }
        self.last_report = Instant::now();
        let (message, seconds) = (&self.message, self.start.elapsed().as_secs());
        self.progress.report(&match detail() {
            Some(detail) => format!("{message} ({seconds} s so far): {detail}"),
            None => format!("{message} ({seconds} s so far)"),
        });
    }

    /// Prints the total time.
    pub(crate) fn done(self) {
        let (message, seconds) = (&self.message, self.start.elapsed().as_secs());
        self.progress
            .report(&format!("{message}: done in {seconds} s"));
    }
}
