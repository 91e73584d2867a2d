//! Identifies processes through `ps`, on systems that have neither `/proc` nor pidfds.

use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};

use crate::interrupt::Interrupt;

/// The start time of a process, which distinguishes it from others that had the same PID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StartTime {
    started: String,
}

impl StartTime {
    /// Returns `None` if the process has exited.
    pub(super) fn read(pid: Pid) -> Option<Self> {
        let pid = pid.as_raw_nonzero().to_string();
        let mut ps = Command::new("ps");
        ps.args(["-o", "stat=", "-o", "lstart=", "-p", &pid]);
        // The time is compared as text, also by commands that run in another shell.
        ps.env("LC_ALL", "C").env("TZ", "UTC");
        let output = super::output(&mut ps).ok()?;
        let (state, started) = output.trim().split_once(' ')?;
        if state.starts_with('Z') {
            return None;
        }
        Some(Self {
            started: started.trim().to_owned(),
        })
    }
}

/// A PID. The caller compares start times just before it sends a signal.
pub(super) struct Handle(Pid);

impl Handle {
    pub(super) fn open(pid: Pid) -> Option<Self> {
        Some(Self(pid))
    }

    pub(super) fn signal(&self, signal: Signal) -> rustix::io::Result<()> {
        kill_process(self.0, signal)
    }

    /// Returns whether the process exited within `timeout`.
    pub(super) fn wait(&self, timeout: Duration) -> bool {
        let has_exited = || Ok(StartTime::read(self.0).is_none());
        Interrupt::default()
            .wait_until("the process exits", timeout, has_exited)
            .is_ok()
    }
}
