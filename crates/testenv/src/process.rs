//! Processes that outlive the command that started them, known by id *and* start time.
//!
//! A PID alone is not enough, because the system reuses it after the process exits.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
mod portable;

use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, waitpid};
use serde::{Deserialize, Serialize};

use crate::{Error, Result};
#[cfg(target_os = "linux")]
use linux::{Handle, StartTime};
#[cfg(not(target_os = "linux"))]
use portable::{Handle, StartTime};

/// How much of a log is shown when its process ended.
const TAIL_BYTES: u64 = 4_000;
const TAIL_LINES: usize = 12;

/// A process of this boot of this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessId {
    pub(crate) pid: u32,
    #[serde(flatten)]
    start: StartTime,
}

impl ProcessId {
    /// The process that has this id now; `None` if none has, or if it ended and only waits to be collected.
    pub(crate) fn of(pid: u32) -> Option<Self> {
        let start = StartTime::of(to_pid(pid)?)?;
        Some(Self { pid, start })
    }

    /// The process that runs this code.
    pub(crate) fn this() -> Option<Self> {
        Self::of(std::process::id())
    }

    /// Whether this very process still runs.
    pub(crate) fn is_running(&self) -> bool {
        Self::of(self.pid).as_ref() == Some(self)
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
        if self.signal_and_wait(Signal::KILL, Duration::from_secs(10)) {
            return Ok(());
        }
        Err(Error::Stop {
            name: name.to_owned(),
            pid: self.pid,
        })
    }

    /// Sends a signal that does not end the process.
    pub(crate) fn send(&self, name: &str, signal: Signal) -> Result<()> {
        let sent = self.open().map(|handle| handle.signal(signal));
        match sent {
            Some(Ok(())) => Ok(()),
            Some(Err(_)) | None => Err(Error::Signal {
                name: name.to_owned(),
                pid: self.pid,
            }),
        }
    }

    /// Sends a signal and waits for the end; true if the process is gone.
    fn signal_and_wait(&self, signal: Signal, limit: Duration) -> bool {
        let Some(handle) = self.open() else {
            return true;
        };
        // A failure means that it ended in between, which the wait finds out.
        let _ = handle.signal(signal);
        let gone = handle.wait(limit);
        self.collect();
        gone
    }

    fn open(&self) -> Option<Handle> {
        // Open before comparing start times, so that the handle cannot refer to a later process.
        let handle = Handle::open(to_pid(self.pid)?)?;
        self.is_running().then_some(handle)
    }

    /// Collects the exit status if the process is a child of this one; no zombie stays behind.
    fn collect(&self) {
        if let Some(pid) = to_pid(self.pid) {
            let _ = waitpid(Some(pid), WaitOptions::NOHANG);
        }
    }
}

fn to_pid(pid: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(pid).ok()?)
}

/// Starts a program in a process group of its own (so that Ctrl-C does not reach it), with its output in `log`.
pub(crate) fn spawn(argv: &[String], env: &[(String, String)], log: &Path) -> Result<ProcessId> {
    let output = File::options()
        .create(true)
        .append(true)
        .open(log)
        .map_err(Error::file("open", log))?;
    let errors = output.try_clone().map_err(Error::file("open", log))?;
    let (program, arguments) = argv.split_first().ok_or_else(|| nothing_to_start(log))?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env_remove("KUBECONFIG")
        .envs(env.iter().map(|(name, value)| (name, value)))
        .stdin(Stdio::null())
        .stdout(output)
        .stderr(errors)
        .process_group(0);
    let child = command.spawn().map_err(|source| Error::Start {
        program: program.into(),
        source,
    })?;
    ProcessId::of(child.id()).ok_or_else(|| Error::Ended {
        name: file_name(program),
        log: log.to_path_buf(),
        tail: tail(log),
    })
}

/// Runs a program to its end and returns what it printed.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    output_with(command, None)
}

/// As [`output`], with what the program is given to read.
pub(crate) fn output_with(command: &mut Command, input: Option<&str>) -> Result<String> {
    let program = Path::new(command.get_program()).to_path_buf();
    let output = run(command, input).map_err(|source| Error::Start {
        program: program.clone(),
        source,
    })?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(Error::Program {
        program,
        message: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
    })
}

fn run(command: &mut Command, input: Option<&str>) -> std::io::Result<Output> {
    command.stdin(if input.is_some() {
        Stdio::piped()
    } else {
        Stdio::null()
    });
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let stdin = child.stdin.take();
    thread::scope(|scope| {
        // Beside reading: a program that cannot get rid of its output may stop reading its input.
        if let (Some(mut stdin), Some(input)) = (stdin, input) {
            // The program may end before it has read everything; its own message then says why.
            scope.spawn(move || stdin.write_all(input.as_bytes()));
        }
        child.wait_with_output()
    })
}

fn file_name(program: &str) -> String {
    program.rsplit('/').next().unwrap_or(program).to_owned()
}

fn nothing_to_start(log: &Path) -> Error {
    let source = std::io::Error::from(std::io::ErrorKind::InvalidInput);
    Error::Start {
        program: log.to_path_buf(),
        source,
    }
}

/// The last lines of a log.
pub(crate) fn tail(log: &Path) -> String {
    let text = end_of(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let skipped = lines.len().saturating_sub(TAIL_LINES);
    lines
        .into_iter()
        .skip(skipped)
        .collect::<Vec<_>>()
        .join("\n")
}

fn end_of(log: &Path) -> std::io::Result<String> {
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper(log: &Path) -> ProcessId {
        spawn(&["sleep".to_owned(), "600".to_owned()], &[], log).unwrap()
    }

    #[test]
    fn stop_ends_the_process() {
        let folder = tempfile::tempdir().unwrap();
        let process = sleeper(&folder.path().join("log"));
        assert!(process.is_running());
        process.stop("sleep", Duration::from_secs(5)).unwrap();
        assert!(!process.is_running());
        process.stop("sleep", Duration::from_secs(5)).unwrap();
    }

    #[test]
    fn kill_ends_a_process_that_ignores_sigterm() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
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
    fn reused_id_is_another_process() {
        let folder = tempfile::tempdir().unwrap();
        let process = sleeper(&folder.path().join("log"));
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

    /// Far more than what fits into two pipes.
    #[test]
    fn program_that_answers_while_it_reads_is_read_while_it_is_written_to() {
        let input = "line\n".repeat(1_000_000);
        let (sender, ended) = std::sync::mpsc::channel();
        thread::spawn(move || {
            let printed = output_with(&mut Command::new("cat"), Some(&input));
            sender.send(printed.is_ok_and(|text| text == input))
        });
        let is_whole = ended.recv_timeout(Duration::from_secs(30));
        assert_eq!(is_whole, Ok(true));
    }

    #[test]
    fn program_may_end_without_reading() {
        let input = "line\n".repeat(1_000_000);
        let printed = output_with(Command::new("echo").arg("done"), Some(&input)).unwrap();
        assert_eq!(printed, "done\n");
    }

    #[test]
    fn tail_keeps_the_last_lines() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let lines: Vec<String> = (0..1000).map(|line| format!("line {line}")).collect();
        std::fs::write(&log, lines.join("\n")).unwrap();
        assert_eq!(tail(&log), lines[1000 - TAIL_LINES..].join("\n"));
        assert_eq!(tail(&folder.path().join("absent")), "");
    }
}
