//! Identifies processes through `ps`, for systems without `/proc` and pidfds, such as macOS.

use std::process::Command;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use crate::interrupt::Interrupt;

/// The start time of a process, which distinguishes it from others that had the same PID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StartTime {
    /// Date and time as printed by `ps`.
    started: String,
}

impl StartTime {
    /// Returns `None` if the process has exited.
    pub(super) fn read(pid: Pid) -> Option<Self> {
        let mut ps = Command::new("ps");
        ps.args(["-o", "stat=", "-o", "lstart=", "-p"])
            .arg(pid.as_raw_nonzero().to_string())
            .envs([("LC_ALL", "C"), ("TZ", "UTC")]);
        let output = super::output(&mut ps).ok()?;
        let (state, started) = output.trim().split_once(' ')?;
        (!state.starts_with('Z')).then(|| Self {
            started: started.trim().to_owned(),
        })
    }
}

pub(super) struct Handle {
    pid: Pid,
    start: StartTime,
}

impl Handle {
    pub(super) fn open(pid: Pid) -> Option<Self> {
        StartTime::read(pid).map(|start| Self { pid, start })
    }

    pub(super) fn signal(&self, signal: Signal) -> rustix::io::Result<()> {
        if self.has_exited() {
            return Err(Errno::SRCH);
        }
        kill_process(self.pid, signal)
    }

    /// Returns whether the process exited within `timeout`.
    pub(super) fn wait(&self, timeout: Duration) -> bool {
        Interrupt::default()
            .wait_until("the process exits", timeout, || Ok(self.has_exited()))
            .is_ok()
    }

    fn has_exited(&self) -> bool {
        StartTime::read(self.pid).as_ref() != Some(&self.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_only_the_process_with_the_recorded_start_time() {
        let mut child = Command::new("sleep").arg("60").spawn().unwrap();
        let pid = Pid::from_child(&child);
        let handle = Handle::open(pid).unwrap();

        let start = StartTime {
            started: "Thu Jan  1 00:00:00 1970".to_owned(),
        };
        assert_eq!(Handle { pid, start }.signal(Signal::KILL), Err(Errno::SRCH));
        assert!(!handle.wait(Duration::ZERO));

        handle.signal(Signal::TERM).unwrap();
        assert!(
            handle.wait(Duration::from_secs(30)),
            "a zombie counts as exited"
        );
        child.wait().unwrap();
        assert!(Handle::open(pid).is_none());
    }
}
