//! Identifies processes through `/proc` and signals them through pidfds.

use std::fs;
use std::os::fd::OwnedFd;
use std::time::Duration;

use procfs_core::FromRead;
use procfs_core::process::Stat;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};

/// The start time of a process, which distinguishes it from others that had the same PID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StartTime {
    /// Clock ticks since boot, field 22 of `/proc/<pid>/stat`.
    pub(super) started: u64,
    /// The boot ID, because ticks restart at each boot.
    pub(super) boot: String,
}

impl StartTime {
    /// Returns `None` if the process has exited.
    pub(super) fn read(pid: Pid) -> Option<Self> {
        let stat = Stat::from_file(format!("/proc/{}/stat", pid.as_raw_nonzero())).ok()?;
        if matches!(stat.state, 'Z' | 'X') {
            return None;
        }
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        Some(Self {
            started: stat.starttime,
            boot: boot.trim().to_owned(),
        })
    }
}

/// A pidfd. Unlike a PID, it never refers to a later process.
pub(super) struct Handle(OwnedFd);

impl Handle {
    pub(super) fn open(pid: Pid) -> Option<Self> {
        pidfd_open(pid, PidfdFlags::empty()).ok().map(Self)
    }

    pub(super) fn signal(&self, signal: Signal) -> rustix::io::Result<()> {
        pidfd_send_signal(&self.0, signal)
    }

    /// Returns whether the process exited within `timeout`.
    pub(super) fn wait(&self, timeout: Duration) -> bool {
        let mut descriptors = [PollFd::new(&self.0, PollFlags::IN)];
        let timeout = Timespec::try_from(timeout).ok();
        matches!(poll(&mut descriptors, timeout.as_ref()), Ok(1))
    }
}
