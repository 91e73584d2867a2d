//! Polling that Ctrl-C can cancel, so that callers still stop the processes they started.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A cancellation flag. The default value is never set.
#[derive(Clone, Debug, Default)]
pub struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Returns a flag that the first SIGINT or SIGTERM sets. A second signal exits the process.
    /// Closing the terminal also sets the flag.
    pub fn on_signal() -> Result<Self> {
        let interrupt = Self::default();
        for signal in [SIGINT, SIGTERM] {
            flag::register_conditional_shutdown(signal, 1, interrupt.0.clone())
                .and_then(|_| flag::register(signal, interrupt.0.clone()))
                .context("failed to register a signal handler")?;
        }
        // Closing the terminal can send SIGHUP twice, so it never forces an exit. Under `nohup`,
        // stdout is not a terminal and the signal stays ignored.
        if io::stdout().is_terminal() {
            flag::register(SIGHUP, interrupt.0.clone())
                .context("failed to register a signal handler")?;
        }
        Ok(interrupt)
    }

    /// Returns whether the flag is set.
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Fails if the flag is set.
    pub fn check(&self) -> Result<()> {
        ensure!(!self.is_set(), "interrupted");
        Ok(())
    }

    /// Polls `condition` until it returns true. `description` is a clause such as "etcd is ready".
    ///
    /// Fails if the flag is set, `timeout` expires or `condition` fails.
    pub fn wait_until(
        &self,
        description: &str,
        timeout: Duration,
        mut condition: impl FnMut() -> Result<bool>,
    ) -> Result<()> {
        let start = Instant::now();
        loop {
            self.check()?;
            if condition()? {
                return Ok(());
            }
            ensure!(
                start.elapsed() < timeout,
                "timed out after {timeout:?} waiting until {description}"
            );
            thread::sleep(POLL_INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_returns_on_success_timeout_or_interrupt() {
        let interrupt = Interrupt::default();
        let wait = |timeout| {
            let mut polls = [false, true].into_iter();
            let result =
                interrupt.wait_until("etcd is ready", timeout, || Ok(polls.next().unwrap()));
            result.map_err(|error| error.to_string())
        };
        assert_eq!(wait(Duration::MAX), Ok(()));
        assert!(wait(Duration::ZERO).unwrap_err().ends_with("etcd is ready"));
        interrupt.0.store(true, Ordering::Relaxed);
        assert_eq!(wait(Duration::MAX).unwrap_err(), "interrupted");
    }
}
