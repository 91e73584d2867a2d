//! Stops the groups of an example in the planned ways, under traffic.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use lws_testenv::{Traffic, Vllm};
use serde_json::{Value, json};

use super::serving::{evict_only_group, kubectl};

const SIZE: usize = 2;
/// Each poll starts kubectl, which competes with the engines.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A planned stop of groups.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stop {
    /// `kubectl drain` for a worker. It cordons the only node, so no surge group can start.
    WorkerDrain,
    WorkerEviction,
    LeaderEviction,
    Rollout,
    ScaleDown,
    /// The eviction of the only group, after adding `waitForReplacementSeconds`.
    SurgeEviction,
}

/// A LeaderWorkerSet with Ordinal identity and groups of [`SIZE`] pods.
pub(super) struct Set {
    pub name: &'static str,
    /// The pods of a group that are endpoints of the Service.
    pub serving_pods: usize,
}

impl Set {
    /// Plays one stop after the other. Returns the failed requests of the first that has any.
    pub fn failed_requests(&self, vllm: &Vllm, stops: &[Stop]) -> Result<Vec<String>> {
        for &stop in stops {
            let traffic = Traffic::to_every_endpoint(vllm, || self.play(vllm, stop))?;
            println!("{stop:?}: {traffic}");
            if !traffic.failures.is_empty() {
                return Ok(traffic.failures);
            }
        }
        Ok(Vec::new())
    }

    /// Waits until exactly `groups` groups exist and serve, of which `kept` have `old` pods.
    pub fn wait_for_groups(
        &self,
        vllm: &Vllm,
        groups: usize,
        kept: usize,
        old: &[String],
    ) -> Result<()> {
        let surge_group = format!("{}-{groups}", self.name);
        vllm.wait_until("the desired groups serve", || {
            thread::sleep(POLL_INTERVAL);
            let pods = vllm.pods()?;
            let survivors = pods.iter().filter(|uid| old.contains(uid)).count();
            ensure!(survivors >= kept * SIZE, "an unaffected group was replaced");
            Ok(survivors == kept * SIZE
                && pods.len() == groups * SIZE
                && vllm.endpoints()?.len() == groups * self.serving_pods
                && !kubectl(vllm, "get pods -oname")?.contains(&surge_group))
        })
    }

    /// Stops the groups, and waits until only the desired ones are left and serve.
    fn play(&self, vllm: &Vllm, stop: Stop) -> Result<()> {
        let (name, old) = (self.name, vllm.pods()?);
        let before = old.len() / SIZE;
        let others = before - 1;
        let worker = format!("{name}-{others}-1");
        let patch = |spec: Value| {
            let patch = json!({"spec": spec});
            kubectl(vllm, &format!("patch lws/{name} --type=merge -p={patch}"))
        };
        let (groups, kept) = match stop {
            Stop::WorkerDrain => {
                let only = format!("--pod-selector=statefulset.kubernetes.io/pod-name={worker}");
                let drain = format!("drain real-0 --delete-emptydir-data --timeout=10m {only}");
                kubectl(vllm, &drain)?;
                kubectl(vllm, "uncordon real-0")?;
                (before, others)
            }
            Stop::WorkerEviction => {
                vllm.evict(&worker)?;
                (before, others)
            }
            Stop::LeaderEviction => {
                vllm.evict(&format!("{name}-0"))?;
                (before, others)
            }
            Stop::Rollout => {
                let template = json!({"metadata": {"labels": {"version": "2"}}});
                patch(json!({"leaderWorkerTemplate": {"workerTemplate": template}}))?;
                (before, 0)
            }
            Stop::ScaleDown => {
                patch(json!({"replicas": others}))?;
                (others, others)
            }
            Stop::SurgeEviction => {
                evict_only_group(vllm, name)?;
                (1, 0)
            }
        };
        self.wait_for_groups(vllm, groups, kept, &old)
    }
}
