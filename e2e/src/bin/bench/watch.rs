//! Watches workloads until they are ready. Polling would add load to the cluster under test.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use lws_testenv::{Interrupt, Target};

use crate::objects::NAMESPACE;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The output format, with one line per watch event.
const FIELDS: &str = "jsonpath={.metadata.name}|{.metadata.generation}|{.status.observedGeneration}|\
    {.spec.replicas}|{.status.readyReplicas}|{.status.updatedReplicas}|\
    {.status.conditions[?(@.type==\"Available\")].status}{\"\\n\"}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    Lws,
    StatefulSet,
}

impl Workload {
    pub fn resource(self) -> &'static str {
        match self {
            Self::Lws => "leaderworkersets",
            Self::StatefulSet => "statefulsets",
        }
    }

    /// Returns the object's name if `line` shows it fully ready at `generation` or later.
    fn ready_name(self, line: &str, generation: u64) -> Option<&str> {
        let [name, current, observed, desired, ready, updated, available] =
            *line.split('|').collect::<Vec<_>>()
        else {
            return None;
        };
        let is_current = current
            .parse()
            .is_ok_and(|current: u64| current >= generation);
        let is_available = self == Self::StatefulSet || available == "True";
        let is_ready = observed == current && ready == desired && updated == desired;
        (is_current && is_available && is_ready).then_some(name)
    }
}

/// A `kubectl get --watch` process, which is killed on drop.
#[derive(Debug)]
pub struct Watch {
    target: Target,
    workload: Workload,
    process: Child,
    lines: Receiver<(Timestamp, String)>,
}

impl Watch {
    pub fn start(target: &Target, workload: Workload) -> Result<Self> {
        let arguments = [
            "get",
            workload.resource(),
            "-n",
            NAMESPACE,
            "--watch",
            "--chunk-size=0",
            "-o",
            FIELDS,
        ];
        let mut command = target.command(&arguments);
        let mut process = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .spawn()
            .context("failed to start kubectl")?;
        let output = process.stdout.take().context("kubectl has no output")?;
        Ok(Self {
            target: target.clone(),
            workload,
            process,
            lines: follow(output),
        })
    }

    /// Waits until `count` objects of at least this generation are ready. Returns each
    /// `readyReplicas` value with the time at which it arrived.
    pub fn wait_until_ready(
        mut self,
        count: usize,
        generation: u64,
        timeout: Duration,
        interrupt: &Interrupt,
    ) -> Result<Vec<(Timestamp, usize)>> {
        let mut counts = Vec::new();
        let start = Instant::now();
        let mut ready = BTreeSet::new();
        while ready.len() < count {
            interrupt.check()?;
            if start.elapsed() > timeout {
                bail!(
                    "{} of {count} {} are ready after {timeout:?}",
                    ready.len(),
                    self.workload.resource()
                );
            }
            match self.lines.recv_timeout(POLL_INTERVAL) {
                Ok((time, line)) => {
                    counts.extend(ready_replicas(&line).map(|count| (time, count)));
                    let name = self.workload.ready_name(&line, generation);
                    ready.extend(name.map(str::to_owned));
                }
                Err(RecvTimeoutError::Timeout) => {}
                // The API server closes a watch that falls behind. A new one lists the objects
                // first.
                Err(RecvTimeoutError::Disconnected) => {
                    self = Self::start(&self.target, self.workload)?;
                }
            }
        }
        Ok(counts)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // If this fails, kubectl exits when the cluster stops.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn ready_replicas(line: &str) -> Option<usize> {
    line.split('|').nth(4)?.parse().ok()
}

/// Forwards each line with its arrival time.
fn follow(output: ChildStdout) -> Receiver<(Timestamp, String)> {
    let (sender, receiver) = channel();
    thread::spawn(move || {
        let lines = BufReader::new(output).lines().map_while(Result::ok);
        for line in lines {
            if sender.send((Timestamp::now(), line)).is_err() {
                break;
            }
        }
    });
    receiver
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_requires_a_current_status_with_all_groups_ready_and_updated() {
        // name|generation|observedGeneration|desired|ready|updated|Available
        let lws = |line, generation| Workload::Lws.ready_name(line, generation);
        assert_eq!(lws("a|1|1|4|4|4|True", 1), Some("a"));
        for line in [
            "a|1|1|4|4|4|False",
            "a|1|1|4|3|4|True",
            "a|1|1|4|4|3|True",
            "a|2|1|4|4|4|True",
            "a|1||4|||",
            "",
        ] {
            assert_eq!(lws(line, 1), None, "{line}");
        }
        assert_eq!(lws("a|1|1|4|4|4|True", 2), None, "before the update");
        assert_eq!(
            Workload::StatefulSet.ready_name("a|1|1|4|4|4|", 1),
            Some("a")
        );
    }
}
