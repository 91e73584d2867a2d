//! Identifies processes through `/proc` and signals them through pidfds.

use std::fs;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StartTime {
    /// Clock ticks since boot, field 22 of `/proc/<pid>/stat`.
    pub(super) started: u64,
    /// The boot ID, because ticks restart at each boot.
    pub(super) boot: String,
}

impl StartTime {
    /// Returns `None` if the process has exited.
    pub(super) fn of(pid: Pid) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero())).ok()?;
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        Some(Self {
            started: start_time(&stat)?,
            boot: boot.trim().to_owned(),
        })
    }
}

pub(super) struct Handle(OwnedFd);

impl Handle {
    pub(super) fn open(pid: Pid) -> Option<Self> {
        pidfd_open(pid, PidfdFlags::empty()).ok().map(Self)
    }

    pub(super) fn signal(&self, signal: Signal) -> rustix::io::Result<()> {
        pidfd_send_signal(&self.0, signal)
    }

    /// Returns whether the process exited within `limit`.
    pub(super) fn wait(&self, limit: Duration) -> bool {
        let mut descriptors = [PollFd::new(&self.0, PollFlags::IN)];
        let timeout = Timespec::try_from(limit).ok();
        matches!(poll(&mut descriptors, timeout.as_ref()), Ok(1))
    }
}

/// Start time from `/proc/<pid>/stat`; `None` for a process that ended. The command name in it may hold spaces
/// and brackets, so the fields are counted from its closing bracket.
fn start_time(stat: &str) -> Option<u64> {
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace();
    let status = fields.next()?;
    let ended = matches!(status, "Z" | "X");
    let started = fields.nth(18)?.parse().ok()?;
    (!ended).then_some(started)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_time_is_field_22_whatever_the_command_is_called() {
        let rest = "S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4711 20 21";
        assert_eq!(start_time(&format!("12 (cat) {rest}")), Some(4711));
        assert_eq!(start_time(&format!("12 (a) b (c)) {rest}")), Some(4711));
        assert_eq!(start_time("12 (cat) S 1"), None);
        assert_eq!(start_time(""), None);
    }

    #[test]
    fn ended_process_has_no_start_time() {
        let rest = "1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4711 20 21";
        assert_eq!(start_time(&format!("12 (cat) Z {rest}")), None);
    }
}
