//! Reports the progress of slow operations on stderr.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

const LINE_INTERVAL: Duration = Duration::from_secs(15);
const LIVE_INTERVAL: Duration = Duration::from_secs(1);

/// The style of progress output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    /// No output.
    #[default]
    Quiet,
    /// One line per step, repeated periodically for long tasks.
    Lines,
    /// One line per step, updated in place for long tasks.
    Live,
}

impl Progress {
    /// Returns `Live` on a terminal outside CI, and `Lines` otherwise.
    pub fn stderr() -> Self {
        let ci = std::env::var("CI").is_ok_and(|value| value == "true");
        if io::stderr().is_terminal() && !ci {
            Self::Live
        } else {
            Self::Lines
        }
    }

    /// Reports a step.
    pub fn step(self, message: &str) {
        if self != Self::Quiet {
            eprintln!("  {message}");
        }
    }

    /// Starts reporting a long task.
    pub(crate) fn start_task(self, message: String) -> Task {
        if self == Self::Lines {
            eprintln!("  {message}");
        }
        Task {
            progress: self,
            message,
            start: Instant::now(),
            last_printed: None,
        }
    }
}

/// A long task. Call [`Task::tick`] while it runs and [`Task::done`] when it finishes.
pub(crate) struct Task {
    progress: Progress,
    message: String,
    start: Instant,
    last_printed: Option<Instant>,
}

impl Task {
    /// Prints the elapsed time, at most once per interval.
    pub(crate) fn tick(&mut self) {
        let interval = match self.progress {
            Progress::Quiet => return,
            Progress::Lines => LINE_INTERVAL,
            Progress::Live => LIVE_INTERVAL,
        };
        if self.last_printed.unwrap_or(self.start).elapsed() < interval {
            return;
        }
        self.last_printed = Some(Instant::now());
        let seconds = self.start.elapsed().as_secs();
        match self.progress {
            Progress::Quiet => {}
            Progress::Lines => eprintln!("  {} ({seconds} s so far)", self.message),
            Progress::Live => self.overwrite(&format!("{} ({seconds} s)", self.message)),
        }
    }

    /// Prints the total time.
    pub(crate) fn done(self) {
        let seconds = self.start.elapsed().as_secs();
        let line = format!("{}: done in {seconds} s", self.message);
        match self.progress {
            Progress::Quiet => {}
            Progress::Lines => eprintln!("  {line}"),
            Progress::Live => {
                self.overwrite(&line);
                eprintln!();
            }
        }
    }

    fn overwrite(&self, line: &str) {
        let mut stderr = io::stderr().lock();
        // A closed stderr must not fail the task.
        let _ = write!(stderr, "\r\x1b[2K  {line}");
        let _ = stderr.flush();
    }
}
