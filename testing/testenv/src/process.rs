//! Runs commands, and manages background processes that outlive their parent.

#[cfg_attr(not(target_os = "linux"), path = "process/portable_identity.rs")]
mod identity;

use std::ffi::OsStr;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow, ensure};
use procfs_core::FromRead;
use procfs_core::process::{Stat, Status};
use rustix::param::clock_ticks_per_second;
use rustix::process::{Pid, Signal, WaitOptions, waitpid};
use serde::{Deserialize, Serialize};

use self::identity::{Handle, StartTime};
use crate::files;

/// The maximum size of a log excerpt in an error.
const TAIL_BYTES: u64 = 4_000;
const TAIL_LINES: usize = 12;

/// A PID and a start time. The PID alone is ambiguous, because the system reuses it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessId {
    pub(crate) pid: u32,
    #[serde(flatten)]
    start: StartTime,
}

impl ProcessId {
    /// Returns the process that currently has this PID, unless it is a zombie.
    pub(crate) fn find(pid: u32) -> Option<Self> {
        let start = StartTime::read(to_pid(pid)?)?;
        Some(Self { pid, start })
    }

    pub(crate) fn current() -> Option<Self> {
        Self::find(std::process::id())
    }

    pub(crate) fn is_running(&self) -> bool {
        Self::find(self.pid).as_ref() == Some(self)
    }

    /// Stops the process with SIGTERM and, if that takes longer than `grace`, with SIGKILL.
    pub(crate) fn stop(&self, name: &str, grace: Duration) -> Result<()> {
        if !self.signal_and_wait(Signal::TERM, grace) {
            return self.kill(name);
        }
        Ok(())
    }

    /// Stops the process with SIGKILL.
    pub(crate) fn kill(&self, name: &str) -> Result<()> {
        let exited = self.signal_and_wait(Signal::KILL, Duration::from_secs(10));
        ensure!(exited, "{name} (PID {}) survived SIGKILL", self.pid);
        Ok(())
    }

    /// Fails with the last lines of `log` if the process has exited.
    pub(crate) fn check_running(&self, name: &str, log: &Path) -> Result<()> {
        ensure!(
            self.is_running(),
            error_with_log(&format!("{name} exited"), log)
        );
        Ok(())
    }

    /// Sends a signal without waiting for its effect.
    pub(crate) fn send(&self, name: &str, signal: Signal) -> Result<()> {
        let sent = self.open().and_then(|handle| handle.signal(signal).ok());
        sent.with_context(|| format!("failed to signal {name} (PID {})", self.pid))
    }

    /// Sends a signal and returns whether the process exited within `timeout`.
    fn signal_and_wait(&self, signal: Signal, timeout: Duration) -> bool {
        let Some(handle) = self.open() else {
            return true;
        };
        // An error means that the process has just exited, which the wait detects.
        let _ = handle.signal(signal);
        let exited = handle.wait(timeout);
        self.reap();
        exited
    }

    fn open(&self) -> Option<Handle> {
        // Open before comparing start times, so that the handle cannot refer to a later process.
        let handle = Handle::open(to_pid(self.pid)?)?;
        self.is_running().then_some(handle)
    }

    /// Reaps the process if it is a child of this one.
    fn reap(&self) {
        if let Some(pid) = to_pid(self.pid) {
            let _ = waitpid(Some(pid), WaitOptions::NOHANG);
        }
    }
}

/// The CPU and memory usage of a process.
#[derive(Clone, Copy, Debug)]
pub struct ResourceUsage {
    /// The user and system CPU time of all threads since the process started.
    pub cpu_seconds: f64,
    /// The current resident set size.
    pub rss_mib: f64,
    /// The highest resident set size since the process started.
    pub peak_rss_mib: f64,
}

impl ResourceUsage {
    /// Reads the usage from `/proc`. Fails if the process has exited.
    pub fn read(pid: u32) -> Result<Self> {
        let stat = Stat::from_file(format!("/proc/{pid}/stat"))?;
        let status = Status::from_file(format!("/proc/{pid}/status"))?;
        let float = |value: u64| u32::try_from(value).map(f64::from);
        Ok(Self {
            cpu_seconds: float(stat.utime + stat.stime)? / float(clock_ticks_per_second())?,
            rss_mib: float(status.vmrss.context("the process has exited")?)? / 1024.0,
            peak_rss_mib: float(status.vmhwm.context("the process has exited")?)? / 1024.0,
        })
    }
}

fn to_pid(pid: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(pid).ok()?)
}

/// Starts a process that appends its output to `log`. It gets its own process group, so that Ctrl-C
/// does not reach it.
pub(crate) fn spawn(argv: &[String], env: &[(String, String)], log: &Path) -> Result<ProcessId> {
    let output = File::options()
        .create(true)
        .append(true)
        .open(log)
        .map_err(files::error("open", log))?;
    let errors = output.try_clone().map_err(files::error("open", log))?;
    let (program, arguments) = argv.split_first().context("empty command line")?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env_remove("KUBECONFIG")
        .envs(env.iter().map(|(name, value)| (name, value)))
        .stdin(Stdio::null())
        .stdout(output)
        .stderr(errors)
        .process_group(0);
    let child = command
        .spawn()
        .map_err(files::error("start", program.as_ref()))?;
    ProcessId::find(child.id()).ok_or_else(|| error_with_log(&format!("{program} exited"), log))
}

/// Runs a command and returns its stdout. On failure, the error contains its stderr.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    output_with(command, "")
}

/// Runs a command like [`output`], with `input` on stdin.
pub(crate) fn output_with(command: &mut Command, input: &str) -> Result<String> {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .map_err(files::error("start", command.get_program().as_ref()))?;
    let mut stdin = child.stdin.take().context("stdin is not a pipe")?;
    let output = thread::scope(|scope| {
        // Write and read concurrently, or both pipes could fill up and deadlock. A write error
        // means that the child exited early, which its status reports.
        scope.spawn(move || stdin.write_all(input.as_bytes()));
        child.wait_with_output()
    })?;
    let arguments: Vec<_> = command.get_args().map(OsStr::to_string_lossy).collect();
    ensure!(
        output.status.success(),
        "{} {} failed: {}",
        command.get_program().display(),
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns an error that consists of `message` and the last lines of `log`.
pub(crate) fn error_with_log(message: &str, log: &Path) -> Error {
    anyhow!("{message}; last lines of {}:\n{}", log.display(), tail(log))
}

/// Returns the last lines of a log, or an empty string if it is unreadable.
pub(crate) fn tail(log: &Path) -> String {
    let text = read_tail(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let skipped = lines.len().saturating_sub(TAIL_LINES);
    lines.get(skipped..).unwrap_or_default().join("\n")
}

fn read_tail(log: &Path) -> std::io::Result<String> {
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
pub(crate) fn spawn_sleep() -> ProcessId {
    spawn(&["sleep".into(), "600".into()], &[], Path::new("/dev/null")).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
    fn reads_resource_usage() {
        let usage = ResourceUsage::read(std::process::id()).unwrap();
        assert!((1.0..=usage.peak_rss_mib).contains(&usage.rss_mib));
    }

    #[test]
    fn zombie_is_not_running() {
        let process = spawn_sleep();
        let handle = process.open().unwrap();
        handle.signal(Signal::KILL).unwrap();
        assert!(handle.wait(Duration::from_secs(30)) && !process.is_running());
    }

    #[test]
    fn stop_is_idempotent() {
        let process = spawn_sleep();
        assert!(process.is_running());
        process.stop("sleep", Duration::from_secs(5)).unwrap();
        assert!(!process.is_running());
        process.stop("sleep", Duration::from_secs(5)).unwrap();
    }

    #[test]
    fn stop_escalates_to_sigkill() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let script = "trap '' TERM; echo ready; while :; do sleep 1; done";
        let argv = ["sh", "-c", script].map(str::to_owned);
        let process = spawn(&argv, &[], &log).unwrap();
        while !tail(&log).contains("ready") {
            std::thread::yield_now();
        }
        process.stop("sh", Duration::from_millis(200)).unwrap();
        assert!(!process.is_running());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn reused_pid_is_not_signaled() {
        let process = spawn_sleep();
        let (mut earlier, mut other_boot) = (process.clone(), process.clone());
        earlier.start.started -= 1;
        other_boot.start.boot = "other".to_owned();
        for stale in [earlier, other_boot] {
            assert!(!stale.is_running());
            stale.kill("stale").unwrap();
            assert!(process.is_running());
        }
        process.kill("sleep").unwrap();
    }

    #[test]
    fn large_input_and_output_do_not_deadlock() {
        let input = "line\n".repeat(1_000_000);
        let (sender, receiver) = std::sync::mpsc::channel();
        thread::spawn(move || {
            let printed = output_with(&mut Command::new("cat"), &input);
            sender.send(printed.is_ok_and(|text| text == input))
        });
        let is_complete = receiver.recv_timeout(Duration::from_secs(30));
        assert_eq!(is_complete, Ok(true));
    }

    #[test]
    fn child_may_exit_without_reading_stdin() {
        let input = "line\n".repeat(1_000_000);
        let printed = output_with(Command::new("echo").arg("done"), &input).unwrap();
        assert_eq!(printed, "done\n");
    }

    #[test]
    fn tail_keeps_the_last_lines() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let lines: Vec<String> = (0..1000).map(|line| format!("line {line}")).collect();
        std::fs::write(&log, lines.join("\n")).unwrap();
        assert_eq!(tail(&log), lines[1000 - TAIL_LINES..].join("\n"));
        assert_eq!(tail(&dir.path().join("absent")), "");
    }
}
